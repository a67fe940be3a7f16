//! Records the attempts of `dibs serve`, on a thread with a low priority.

use std::{sync::Arc, thread::JoinHandle, time::Duration};

use anyhow::{Context, anyhow};
use dibs_client::ClientConfig;
use dibs_flow::Flow;
use dibs_health::TaskKind;
use dibs_http::Presses;
use dibs_ledger::lower_thread_priority;
use dibs_log::folder::PRESSES_FILE;
use dibs_model::Timestamp;
use dibs_presses::{PressReader, SharedPresses, TopicLimits, Writer};
use tokio::sync::watch;

/// How long a stopping server waits for the last attempts to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// The thread that writes the attempts. `None` if they are not recorded.
pub(crate) struct PressThread(Option<(watch::Sender<bool>, JoinHandle<()>)>);

impl PressThread {
    /// Starts the thread that records attempts ("presses"). Returns the thread, and the recorder and reader
    /// for the API. If `limits` is `None`, recording is off, and both results are empty.
    pub(crate) fn start(
        flow: &Flow,
        limits: Option<TopicLimits>,
        kafka: ClientConfig,
        shared: Option<Arc<dyn SharedPresses>>,
        last_seen: Option<Timestamp>,
    ) -> anyhow::Result<(PressThread, Option<Presses>)> {
        let store = flow.store().clone();

        // The writer saves its state in this file at an orderly stop. Remove the file now, so that after a
        // crash the next start finds none, and knows that attempts may be missing.
        let saved_state = store.get(PRESSES_FILE).with_context(|| format!("cannot read {PRESSES_FILE}"))?;
        store.remove(PRESSES_FILE).with_context(|| format!("cannot remove {PRESSES_FILE}"))?;
        let Some(limits) = limits else { return Ok((PressThread(None), None)) };

        let (writer, recorder) = Writer::new(kafka.clone(), limits);
        let writer = writer.with_shared(shared.clone());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = watch::channel(false);
        let task = flow.health().register(TaskKind::Attempts, "");

        let last_seen_us = last_seen.map_or(0, |time| time.0 * 1_000);
        let write = move || {
            lower_thread_priority();
            let final_state = runtime.block_on(writer.run(saved_state, last_seen_us, task, stopped));
            if let Some(state) = final_state
                && let Err(error) = store.put_file(PRESSES_FILE, &state)
            {
                tracing::warn!(%error, "cannot write {PRESSES_FILE}: the last attempts will count as incomplete");
            }
            runtime.shutdown_background();
        };
        let thread = std::thread::Builder::new().name("dibs-presses".into()).spawn(write)?;

        let reader = PressReader::new(kafka, recorder.clone(), flow.is_in_cluster()).with_shared(shared);
        Ok((PressThread(Some((stop, thread))), Some(Presses { recorder, reader: Arc::new(reader) })))
    }

    /// Writes the last attempts. Call it after all requests are answered.
    pub(crate) async fn stop(self) -> anyhow::Result<()> {
        let Some((stop, thread)) = self.0 else { return Ok(()) };
        stop.send_replace(true);
        // A cluster that does not answer must not hold up the stop.
        if tokio::time::timeout(FLUSH_TIMEOUT, stop.closed()).await.is_err() {
            tracing::warn!("the last attempts are not recorded: Kafka does not respond");
            return Ok(());
        }
        let joined = tokio::task::spawn_blocking(move || thread.join()).await?;
        joined.map_err(|_| anyhow!("recording attempts failed"))
    }
}
