//! Writes the attempts to the topic, in the order of their arrival.

use std::{
    collections::HashMap,
    hash::BuildHasher,
    sync::{Arc, mpsc::Receiver},
    time::Duration,
};

use dibs_client::{
    ClientConfig, ClientError, Cluster, TopicDescription, TopicPartition, batch::BatchBuilder,
};
use dibs_health::Task;
use foldhash::quality::RandomState;
use futures_util::future::BoxFuture;
use metrics::counter;
use tokio::{sync::watch, time::sleep};

use crate::{
    index::Contents,
    line::Line,
    record::{Gap, PRESSES_TOPIC, PressRecord},
    recorder::{Chunk, LATE_ANSWERS_US, Press, Recorder, now_us},
    shared::{SharedPresses, gap_batch},
    topic::{self, Found, TopicLimits},
};

/// Delay between two looks at the attempts.
const INTERVAL: Duration = Duration::from_millis(250);
/// Largest number of full chunks that are taken at once. Their attempts need more memory than in the chunks.
const CHUNKS_AT_ONCE: usize = 64;
/// Attempts that go through each table together. The tables are large, and the cache misses of a short loop
/// overlap.
const GROUP: usize = 128;
/// Delay between two records about the repeated attempts of a user, in µs.
const REPEATED_EVERY_US: i64 = 10_000_000;
/// How long a running process may take to write an attempt, in µs.
const LONGEST_LAG_US: i64 = 5_000_000;
/// Delay before a failed connection is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Size of a batch, in bytes.
const BATCH_BYTES: usize = 256 * 1024;
/// Fewest bytes of a record.
const SHORTEST_RECORD: u64 = 50;

/// Writes what a [`Recorder`] takes.
pub struct Writer {
    recorder: Arc<Recorder>,
    chunks: Receiver<Chunk>,
    client: ClientConfig,
    limits: TopicLimits,
    shared: Option<Arc<dyn SharedPresses>>,
}

impl Writer {
    /// Returns the writer, and the recorder for the threads that answer attempts.
    pub fn new(client: ClientConfig, limits: TopicLimits) -> (Writer, Arc<Recorder>) {
        let (recorder, chunks) = Recorder::new();
        let recorder = Arc::new(recorder);
        (Writer { recorder: recorder.clone(), chunks, client, limits, shared: None }, recorder)
    }

    /// Writes to `shared` instead of the topic.
    #[must_use]
    pub fn with_shared(self, shared: Option<Arc<dyn SharedPresses>>) -> Writer {
        Writer { shared, ..self }
    }

    /// Writes until `stop` is true and all attempts are written.
    ///
    /// Attempts are numbered per campaign. `last_end` has the last numbers, as the previous process returned
    /// them. Without it, a record says that earlier attempts may be missing. That process still ran at
    /// `last_seen_us`.
    ///
    /// Returns the `last_end` for the next process, or `None` if this process could not write all of its
    /// attempts.
    pub fn run(
        self,
        last_end: Option<Vec<u8>>,
        last_seen_us: i64,
        task: Task,
        mut stop: watch::Receiver<bool>,
    ) -> BoxFuture<'static, Option<Vec<u8>>> {
        Box::pin(async move {
            let _running = task.running();

            let numbers = last_end.and_then(|end| serde_json::from_slice(&end).ok());
            let mut output = tokio::select! {
                output = Output::open(self.client.clone(), self.limits, self.recorder.clone(), task.clone()) => output,
                _ = stop.wait_for(|s| *s) => return None,
            };

            output.shared.clone_from(&self.shared);
            let numbers = match numbers {
                Some(numbers) => numbers,
                // In a cluster, the other nodes have recorded attempts meanwhile, and readers renumber all
                // attempts anyway.
                None if self.shared.is_some() => HashMap::new(),
                None => output.recover(last_seen_us, self.recorder.started_us()).await,
            };

            let line = self.write_until_stopped(&mut output, Line::new(numbers), stop).await;
            let numbers = serde_json::to_vec(line.numbers()).expect("numbers are JSON");
            output.gap.is_none().then_some(numbers)
        })
    }

    /// Writes the attempts at intervals. `line` numbers them and counts repeats. Returns it once `stop` is
    /// true and no attempt is left.
    async fn write_until_stopped(
        self,
        output: &mut Output,
        mut line: Line,
        mut stop: watch::Receiver<bool>,
    ) -> Line {
        let mut waiting = Vec::new();
        let mut repeated_at_us = self.recorder.started_us();
        let mut is_drained = true;
        loop {
            let is_last = tokio::select! {
                () = sleep(if is_drained { INTERVAL } else { Duration::ZERO }) => false,
                () = self.recorder.wake.notified() => false,
                _ = stop.wait_for(|stop| *stop) => true,
            };
            let now = now_us();
            is_drained = self.take(&mut waiting);

            // Attempts arrive here when they are answered. Hold the latest ones back, because an earlier
            // attempt may still be unanswered.
            let until = if is_last { i64::MAX } else { now - LATE_ANSWERS_US };
            let ready_count = waiting.partition_point(|press| press.at_us <= until);
            output.push_presses(&waiting[..ready_count], &mut line).await;
            waiting.drain(..ready_count);

            // Repeated attempts are written less often, as counts. A clock that was set back also makes them
            // due.
            if is_last || !(0..REPEATED_EVERY_US).contains(&(now - repeated_at_us)) {
                output.push_repeated(&mut line).await;
                repeated_at_us = now;
            }

            output.record_lost(self.recorder.take_lost());
            let is_written = output.write().await;
            if is_written && is_drained {
                self.recorder.set_recorded_until(until.min(now_us()));
            }
            if is_last && is_drained {
                return line;
            }
        }
    }

    /// Adds new attempts to those that wait, and sorts them by their arrival. Returns whether these are all.
    fn take(&self, waiting: &mut Vec<Press>) -> bool {
        let mut taken = 0;
        for chunk in self.chunks.try_iter().take(CHUNKS_AT_ONCE) {
            waiting.extend(chunk.presses());
            taken += 1;
        }
        let is_drained = taken < CHUNKS_AT_ONCE;
        if is_drained {
            waiting.extend(self.recorder.take_open().flat_map(|chunk| chunk.presses().collect::<Vec<_>>()));
        }
        waiting.sort_by_key(|press| press.at_us);
        is_drained
    }
}

/// The topic, and the records for its next batch.
struct Output {
    cluster: Cluster,
    partition: TopicPartition,
    shared: Option<Arc<dyn SharedPresses>>,
    batch: BatchBuilder,
    /// What the batch has.
    contents: Contents,
    hasher: RandomState,
    recorder: Arc<Recorder>,
    limits: TopicLimits,
    task: Task,
    topic_id: Option<u128>,
    /// When attempts may be missing, if the topic does not say so yet.
    gap: Option<Gap>,
    /// Until when all attempts are in the topic or in a gap.
    written_until_us: i64,
}

/// Connects and creates the topic. Returns the connection, and the id of the topic.
async fn connect(client: &ClientConfig, limits: TopicLimits) -> Result<(Cluster, Option<u128>), ClientError> {
    let cluster = Cluster::connect(client.clone()).await?;
    topic::create(&cluster, limits).await?;
    let topic = cluster.topic(PRESSES_TOPIC, true).await?;
    Ok((cluster, topic.id.map(|id| id.as_u128())))
}

impl Output {
    /// Connects and creates the topic. Tries again until it succeeds.
    async fn open(client: ClientConfig, limits: TopicLimits, recorder: Arc<Recorder>, task: Task) -> Output {
        let hasher = recorder.index().hasher();
        let mut is_reported = false;
        let (cluster, topic_id) = loop {
            match task.track(connect(&client, limits)).await {
                Ok(connected) => break connected,
                Err(_) if is_reported => {}
                Err(error) => {
                    tracing::warn!(%error, "attempts are not recorded yet: the topic {PRESSES_TOPIC} cannot be created");
                    is_reported = true;
                }
            }
            sleep(RETRY_DELAY).await;
        };

        Output {
            cluster,
            partition: TopicPartition::new(PRESSES_TOPIC, 0),
            shared: None,
            batch: BatchBuilder::new(),
            contents: Contents::default(),
            hasher,
            recorder,
            limits,
            task,
            topic_id,
            gap: None,
            written_until_us: now_us(),
        }
    }

    /// Continues after a crash, or after a time without a writer. Returns the last number of each campaign,
    /// and records that attempts may be missing between the crash and the start.
    async fn recover(&mut self, last_seen_us: i64, started_us: i64) -> HashMap<Box<str>, u64> {
        let mut numbers = HashMap::<Box<str>, u64>::new();
        let mut last_at = 0;
        let read = async {
            let topic = self.cluster.topic(PRESSES_TOPIC, false).await?;
            topic::read(&self.cluster, topic, None, None, &mut topic::Position::default(), |found| {
                let Found::Press(campaign, press) = found else { return };
                last_at = press.at_us.max(last_at);
                let number = press.number.unwrap_or(0);
                match numbers.get_mut(campaign) {
                    Some(last) => *last = number.max(*last),
                    None => drop(numbers.insert(campaign.into(), number)),
                }
            })
            .await
        };
        if let Err(error) = read.await {
            tracing::warn!(%error, "{PRESSES_TOPIC} cannot be read: the numbers of its records start again");
        }
        let missing_from_us = last_at.max(last_seen_us - LONGEST_LAG_US);
        self.gap = Some(Gap { missing_from_us, missing_until_us: started_us });
        numbers
    }

    /// Numbers and counts attempts, and adds those that are no repetitions to the batch.
    async fn push_presses(&mut self, presses: &[Press], line: &mut Line) {
        for group in presses.chunks(GROUP) {
            let group: Vec<_> = group.iter().map(|press| (press, line.add(press))).collect();
            self.recorder.count(&group);
            for (press, record) in &group {
                if let Some(record) = record {
                    self.push(&press.campaign, record).await;
                }
            }

            if line.is_full() {
                self.push_repeated(line).await;
            }
        }
    }

    async fn push(&mut self, campaign: &str, record: &PressRecord<'_>) {
        let value = serde_json::to_vec(record).expect("an attempt is JSON");
        self.batch.push_at(record.at_us / 1_000, Some(campaign.as_bytes()), Some(&value));
        self.contents.users.push(self.hasher.hash_one(&*record.user));
        if self.batch.size() >= BATCH_BYTES {
            self.write().await;
        }
    }

    async fn push_repeated(&mut self, line: &mut Line) {
        for (campaign, record) in line.take_repeated() {
            self.push(&campaign, &record).await;
        }
    }

    /// Counts claim attempts that were dropped unrecorded, and marks the time since the last write as a gap
    /// in the records.
    fn record_lost(&mut self, presses: u64) {
        if presses > 0 {
            counter!("dibs_presses_lost_total").increment(presses);
            let missing_from_us = self.gap.map_or(self.written_until_us, |gap| gap.missing_from_us);
            self.gap = Some(Gap { missing_from_us, missing_until_us: now_us() });
        }
    }

    /// Writes the batch. If this fails, its attempts are lost, and the result is false.
    async fn write(&mut self) -> bool {
        let now = now_us();
        // If attempts were lost earlier, a record of that gap goes with the batch.
        if let Some(gap) = &self.gap {
            let gap = serde_json::to_vec(gap).expect("a gap is JSON");
            self.batch.push_at(now / 1_000, None, Some(&gap));
        }

        if self.batch.is_empty() {
            self.written_until_us = now - LATE_ANSWERS_US;
            return true;
        }

        let batch = std::mem::take(&mut self.batch).finish(now / 1_000);
        let contents = Contents { has_gap: self.gap.is_some(), ..std::mem::take(&mut self.contents) };
        let presses = contents.users.len() as u64;
        match self.task.clone().track(self.store(batch, &contents)).await {
            Ok(()) => {
                counter!("dibs_presses_recorded_total").increment(presses);
                self.gap = None;
                self.written_until_us = now - LATE_ANSWERS_US;
                true
            }
            Err(error) => {
                tracing::warn!(%error, presses, "attempts are missing in {PRESSES_TOPIC}: it cannot be written");
                self.record_lost(presses);
                false
            }
        }
    }

    async fn store(&mut self, batch: Vec<u8>, contents: &Contents) -> Result<(), String> {
        if let Some(shared) = &self.shared {
            return if shared.push(batch) { Ok(()) } else { Err("the database is too slow".to_owned()) };
        }

        self.restore_topic().await.map_err(|error| error.to_string())?;
        let offset = self
            .cluster
            .write_batch(&self.partition, batch.into())
            .await
            .map_err(|error| error.to_string())?;

        let mut index = self.recorder.index();
        index.add(offset..offset + contents.users.len() as i64 + i64::from(contents.has_gap), contents);
        // The topic cannot keep more records than these.
        index.forget_before(offset - (self.limits.bytes / SHORTEST_RECORD) as i64);
        Ok(())
    }

    /// Creates the topic again if it was deleted, and records that the earlier attempts are missing.
    async fn restore_topic(&mut self) -> Result<(), ClientError> {
        let id_of = |topic: TopicDescription| topic.id.map(|id| id.as_u128());
        if self.cluster.find_topic(PRESSES_TOPIC).await?.map(id_of) == Some(self.topic_id) {
            return Ok(());
        }
        tracing::warn!(
            "the topic {PRESSES_TOPIC} was deleted, so earlier attempts are missing. Creating it again"
        );
        topic::create(&self.cluster, self.limits).await?;
        let topic = self.cluster.topic(PRESSES_TOPIC, true).await?;
        self.recorder.index().forget_before(i64::MAX);
        self.cluster.write_batch(&self.partition, gap_batch(0, self.written_until_us / 1_000).into()).await?;
        self.topic_id = id_of(topic);
        Ok(())
    }
}
