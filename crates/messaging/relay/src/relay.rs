//! The loop of a relay: publish all visible events, delete or mark them, wait for new ones.

use std::{
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use dibs_health::{STALL, Task};
use dibs_sql::Connection;
use futures_util::future::BoxFuture;
use metrics::{counter, gauge};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep},
};

use crate::{
    Event, KafkaTarget, Outbox, RelayError, WebhookTarget,
    event::{Outcome, RowId},
    refused::Refused,
    source::{BATCH, KEEP_ALIVE, Knowledge, Source},
    table::check_topic,
    throttle::Throttle,
    unread,
};

/// Maximum number of events that are published again after a crash.
pub const MAX_DUPLICATES: usize = 2 * BATCH;
/// Delay before a relay without the lock or its database tries again, and the first delay for a target.
const RETRY: Duration = Duration::from_secs(1);
/// If more aggregates are blocked, the fault is not in the events. Then new ones are tried slowly.
const MAX_REFUSED: usize = 10_000;
/// Delay between two batches if too many events are rejected.
const PAUSE_IF_REFUSED: Duration = Duration::from_secs(60);
/// How long a delivery may go on after the relay was told to stop.
const GRACE: Duration = Duration::from_secs(5);
/// How much longer the database may take to delete or mark the last events.
const COMPLETION_GRACE: Duration = Duration::from_secs(2);
/// A delivery to Kafka counts as failing after this time. The client itself retries for minutes.
const SLOW_DELIVERY: Duration = Duration::from_secs(1);
/// A target that fails for so long is reported as an error.
const PATIENCE: Duration = Duration::from_secs(15 * 60);

/// Where events go.
pub enum Target {
    /// Kafka topics.
    Kafka(Box<KafkaTarget>),
    /// An HTTP endpoint.
    Webhook(WebhookTarget),
}

/// What became of a batch.
pub(crate) struct Delivered {
    /// One for each event.
    pub(crate) outcomes: Vec<Outcome>,
    /// Set if the target takes no events now.
    pub(crate) failure: Option<Failure>,
}

/// Why a target takes no events.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) reason: String,
    /// When the target wants to be asked again.
    pub(crate) retry_after: Option<Duration>,
}

impl Target {
    /// Sends no more events once `is_lost` is true. Another relay sends them then.
    async fn deliver(
        &mut self,
        events: &[Event],
        source: &str,
        is_lost: &Arc<AtomicBool>,
        task: &Task,
    ) -> Delivered {
        match self {
            Target::Kafka(kafka) => kafka.deliver(events, source, is_lost).await,
            Target::Webhook(webhook) => webhook.deliver(events, source, is_lost, task).await,
        }
    }

    /// Longest delay between two attempts while the target takes no events.
    fn max_pause(&self) -> Duration {
        match self {
            // The client has its own delays.
            Target::Kafka(_) => RETRY,
            Target::Webhook(_) => WebhookTarget::MAX_PAUSE,
        }
    }
}

/// Publishes the events of an outbox.
pub struct Relay {
    outbox: Outbox,
    target: Target,
    knowledge: Knowledge,
    /// Events that are published and not deleted or marked yet.
    published: Vec<RowId>,
    refused: Refused,
    /// Whether the table has passed the checks at the start.
    is_checked: bool,
    /// Since when the target takes no events, and how often it was asked.
    failing: Option<(Instant, u32)>,
    task: Task,
}

impl Relay {
    /// Prepares a relay.
    pub fn new(outbox: Outbox, target: Target) -> Relay {
        Relay {
            outbox,
            target,
            knowledge: Knowledge::default(),
            published: Vec::new(),
            refused: Refused::default(),
            is_checked: false,
            failing: None,
            task: Task::default(),
        }
    }

    /// Sets where the relay reports its health.
    #[must_use]
    pub fn report_to(self, task: Task) -> Relay {
        Relay { task, ..self }
    }

    /// Sets a function that returns the JSON of a payload as the service wrote it, or `None` to keep the
    /// text. MySQL changes the spaces and the order of fields in its type `json`.
    #[must_use]
    pub fn restore_payloads(mut self, restore: fn(&str) -> Option<String>) -> Relay {
        self.knowledge.restore = Some(restore);
        self
    }

    /// Sets a function that returns the time of an event with this id. For a table without a column for it.
    #[must_use]
    pub fn read_times(
        mut self,
        time_of: impl Fn(&str) -> Option<jiff::Timestamp> + Send + Sync + 'static,
    ) -> Relay {
        self.knowledge.times = Some(Arc::new(time_of));
        self
    }

    /// Publishes events until `stop` is true. Waits while another relay has the outbox, and while the
    /// database or the target is not available. Ends some seconds after `stop`, even if they do not respond.
    ///
    /// # Errors
    /// If the table cannot be used.
    pub fn run(self, stop: watch::Receiver<bool>) -> BoxFuture<'static, Result<(), RelayError>> {
        Box::pin(async move {
            let mut stopping = stop.clone();
            let too_late = async {
                grace_is_over(&mut stopping).await;
                sleep(COMPLETION_GRACE).await;
                tracing::warn!("the outbox does not respond, so the last events may be published again");
                Ok(())
            };
            tokio::select! {
                ended = self.run_until(stop) => ended,
                ended = too_late => ended,
            }
        })
    }

    /// Relays until the stop, and connects again after each failure. Only a wrong table of the shop ends it
    /// with an error.
    async fn run_until(mut self, mut stop: watch::Receiver<bool>) -> Result<(), RelayError> {
        // The alert needs the series even if the relay never reaches its database.
        gauge!("dibs_relay_active").set(0);

        if let Target::Kafka(kafka) = &mut self.target {
            tokio::select! {
                created = kafka.create_topic() => if let Err(error) = created {
                    // The first event tries it again.
                    tracing::debug!(%error, "the topic of the events was not created yet");
                },
                never = report_wait(&mut self.failing, &self.task) => match never {},
                () = stopped(&mut stop) => {}
            }
        }

        // While another relay has the outbox, this keeps the connection between the attempts to lock it.
        let mut idle = None;
        let mut warnings = Throttle::default();
        while !*stop.borrow() {
            let error = match self.relay(&mut idle, &mut stop).await {
                Ok(()) => continue,
                // An unusable table of the shop is fatal. Dibs' own outbox (`table` is `None`) is retried,
                // because Dibs creates it once it reaches its ledger.
                Err(error @ RelayError::Table(_)) if self.outbox.table.is_some() => return Err(error),
                Err(error) => error,
            };

            self.task.fail(&error);
            publish_gauge(&self.task);
            if warnings.admit(&error, Instant::now().into_std()) {
                tracing::warn!(%error, "events wait in the outbox, trying again");
            }
            tokio::select! {
                () = sleep(RETRY) => {}
                () = stopped(&mut stop) => {}
            }
        }
        Ok(())
    }

    /// Tries to lock the outbox, and publishes its events over one connection to the database. If another
    /// relay has the lock, waits a moment and returns. `idle` then keeps the connection for the next attempt.
    async fn relay(
        &mut self,
        idle: &mut Option<Connection>,
        stop: &mut watch::Receiver<bool>,
    ) -> Result<(), RelayError> {
        let open = async {
            // This comes before the lock, so a standby relay fails at its start, and not at a failover.
            if self.outbox.table.is_some() && !self.is_checked {
                let mut db = self.outbox.connect().await?;
                unread::check(&mut db, &self.outbox).await?;
                if let Target::Kafka(kafka) = &self.target
                    && let Some(topic) = kafka.topic_pattern().map(str::to_owned)
                {
                    check_topic(&mut db, &self.outbox, &topic).await?;
                }
                self.is_checked = true;
                *idle = Some(db);
            }
            Source::open(&self.outbox, self.knowledge.clone(), idle).await
        };
        let opened = tokio::select! {
            opened = open => opened?,
            never = report_silence(&self.task) => match never {},
        };

        let Some(mut source) = opened else {
            gauge!("dibs_relay_active").set(0);
            // The active relay reports the target, and the events that it rejects.
            gauge!("dibs_relay_blocked").set(0);
            self.failing = None;
            self.task.stand_by();
            publish_gauge(&self.task);
            tokio::select! {
                () = sleep(RETRY) => {}
                () = stopped(stop) => {}
            }
            return Ok(());
        };

        self.task.begin();
        gauge!("dibs_relay_active").set(1);
        publish_gauge(&self.task);
        tracing::debug!("this relay publishes the events of the outbox");

        // Delivered rows are deleted or marked ("completed") also after an error, so that they are not sent
        // twice.
        let result = self.publish(&mut source, stop).await;
        let completed = self.complete_published(&mut source).await;
        source.close().await;
        gauge!("dibs_relay_active").set(0);
        result.and(completed)
    }

    /// Publishes events as long as this relay holds the lock of the outbox. Returns at the stop, or if
    /// another relay has taken over.
    async fn publish(
        &mut self,
        source: &mut Source,
        stop: &mut watch::Receiver<bool>,
    ) -> Result<(), RelayError> {
        // Deletes or marks rows that were delivered before. Then loads the stored list of the events that the
        // target has rejected. An operator can take events off that list, which releases their aggregates.
        self.complete_published(source).await?;
        self.refused.adopt_listed(source).await;

        while !*stop.borrow() {
            self.refused.release_unlisted(source).await;
            let retry_after = self.pass(source, stop).await?;
            self.complete_published(source).await?;

            if let Some(pause) = retry_after {
                tokio::select! {
                    paused = self.task.rest(source.pause(pause)) => paused?,
                    () = stopped(stop) => return Ok(()),
                }
                continue;
            }

            // The lock must be given up and taken again from time to time, and another relay may get it then.
            tokio::select! {
                is_active = source.relock_if_due() => if !is_active? {
                    tracing::info!("another relay has taken over the outbox");
                    return Ok(());
                },
                () = stopped(stop) => return Ok(()),
            }

            // Only events that the target has refused are left, so wait for a new one.
            let waiting = self.refused.waiting_aggregates();
            tokio::select! {
                waited = self.task.rest(source.wait(&waiting)) => waited?,
                never = report_silence(&self.task) => match never {},
                () = stopped(stop) => return Ok(()),
            }
        }
        Ok(())
    }

    /// Publishes the events of the outbox from the first one on. While a batch is on its way, it reads the
    /// next one, and deletes or marks the rows of the previous one.
    ///
    /// If the target has rejected an event, the later events of the same aggregate wait, to keep their order.
    ///
    /// Returns the pause before the next pass if events remain, and `None` if the outbox is drained.
    async fn pass(
        &mut self,
        source: &mut Source,
        stop: &mut watch::Receiver<bool>,
    ) -> Result<Option<Duration>, RelayError> {
        // The waiting aggregates are fixed now. One that is released during the pass starts in the next pass,
        // because this one may already be past its rejected event.
        let mut waiting = self.refused.waiting_aggregates();
        // Rejected rows that are due for a retry, and that this pass has not seen yet.
        let mut unseen_retries = self.refused.due_rows();
        let mut batch = source.read(None, &waiting).await?;
        // Reports that the relay works. But if the target has been failing and there are events, only a
        // delivery proves that.
        if self.failing.is_none() || batch.is_empty() {
            self.recover();
        }

        while !batch.is_empty() {
            let reads_next = source.goes_on() && !*stop.borrow() && self.refused.len() < MAX_REFUSED;
            let read_after = if reads_next { batch.last().map(|last| &*last.row.id) } else { None };
            let (delivered, next) = self.deliver(source, &batch, read_after, &waiting, stop).await;

            for event in &batch {
                unseen_retries.remove(&event.row.id);
            }
            let published_before = self.published.len();
            let is_complete = self.record_outcomes(batch, delivered.outcomes, &mut waiting);
            let published = self.published.len() - published_before;
            counter!("dibs_relay_events_total").increment(published as u64);
            self.refused.write_list(source).await;

            if let Some(failure) = delivered.failure {
                return Ok(Some(self.pause(&failure)));
            }
            if published > 0 {
                self.recover();
            }
            // An event was skipped although its aggregate does not wait, so a new pass must begin at once.
            if !is_complete {
                return Ok(Some(Duration::ZERO));
            }
            if self.refused.len() >= MAX_REFUSED {
                tracing::error!("more than {MAX_REFUSED} events are rejected, so new ones are tried slowly");
                return Ok(Some(PAUSE_IF_REFUSED));
            }

            batch = next?;
            batch.retain(|event| !waiting.contains(&event.aggregate));
        }

        if !source.has_more() {
            // The whole outbox was read without finding these rejected rows, so someone has deleted them.
            self.refused.forget(unseen_retries);
            self.refused.write_list(source).await;
        }
        Ok(None)
    }

    /// Remembers what became of each event. A rejected one makes its aggregate wait.
    ///
    /// Returns false if an event was skipped although its aggregate does not wait. The pass must then begin
    /// again.
    fn record_outcomes(
        &mut self,
        batch: Vec<Event>,
        outcomes: Vec<Outcome>,
        waiting: &mut HashSet<String>,
    ) -> bool {
        let mut is_complete = true;
        for (event, outcome) in batch.into_iter().zip(outcomes) {
            match outcome {
                Outcome::Skipped => is_complete &= waiting.contains(&event.aggregate),
                Outcome::Delivered => {
                    self.refused.accept(&event);
                    self.published.push(event.row);
                }
                Outcome::Refused(reason) => {
                    waiting.insert(event.aggregate.clone());
                    self.refused.refuse(event, reason);
                }
            }
        }
        is_complete
    }

    /// Delivers a batch. Meanwhile deletes or marks the rows that were delivered before, and reads the events
    /// after the row id `after`, without those of the `waiting` aggregates. If `after` is `None`, it reads
    /// nothing.
    ///
    /// Returns the outcomes of the batch, and the next batch or the error of the database.
    async fn deliver(
        &mut self,
        source: &mut Source,
        batch: &[Event],
        after: Option<&str>,
        waiting: &HashSet<String>,
        stop: &mut watch::Receiver<bool>,
    ) -> (Delivered, Result<Vec<Event>, RelayError>) {
        let name = source.name().to_owned();
        let delivery_ended = Notify::new();
        let is_lost = Arc::new(AtomicBool::new(false));

        // The Kafka producer retries silently, so a long wait counts as a failure. A webhook reports its own
        // failures.
        let retries_silently = matches!(self.target, Target::Kafka(_));
        let failing = &mut self.failing;
        let delivering = async {
            let outcomes = tokio::select! {
                never = report_wait(failing, &self.task), if retries_silently => match never {},
                outcomes = self.target.deliver(batch, &name, &is_lost, &self.task) => outcomes,
                () = grace_is_over(stop) => Delivered {
                    outcomes: vec![Outcome::Skipped; batch.len()],
                    failure: Some(Failure { reason: "it did not respond before the relay stopped".into(), retry_after: None }),
                },
            };
            delivery_ended.notify_one();
            outcomes
        };

        let published = &mut self.published;
        let reading = async {
            source.complete(published).await?;
            published.clear();
            let next = match after {
                Some(after) => source.read(Some(after), waiting).await?,
                None => Vec::new(),
            };
            // Keeps the connection busy until the delivery ends. An idle one would be closed, and lose its
            // lock.
            loop {
                tokio::select! {
                    () = delivery_ended.notified() => return Ok(next),
                    () = sleep(KEEP_ALIVE) => source.keep_alive().await?,
                }
            }
        };
        let reading = async {
            let next = reading.await;
            // Without its connection, this relay has no lock on the outbox, so the delivery must stop.
            is_lost.store(next.is_err(), Ordering::Release);
            next
        };

        // `reading` is polled first, so the database works while this task encodes the events. If the
        // database fails, the outcomes still tell which rows to delete or mark later.
        let (next, delivered) = tokio::join!(reading, delivering);
        (delivered, next)
    }

    /// Reports a target that takes no events. Returns when to ask it again.
    fn pause(&mut self, failure: &Failure) -> Duration {
        let (since, attempts) = self.failing.get_or_insert((Instant::now(), 0));
        let backoff = RETRY * 2_u32.saturating_pow(*attempts);
        let pause = backoff.min(self.target.max_pause()).max(failure.retry_after.unwrap_or_default());
        *attempts += 1;

        self.task.fail(format!("the target takes no events: {}", failure.reason));
        publish_gauge(&self.task);

        let reason = &failure.reason;
        let seconds = pause.as_secs();
        if since.elapsed() >= PATIENCE || failure.retry_after.is_some_and(|after| after >= PATIENCE) {
            tracing::error!(
                reason,
                "the target takes no events. They wait in the outbox. Next attempt in {seconds} s"
            );
        } else {
            tracing::warn!(reason, "the target takes no events now. Next attempt in {seconds} s");
        }
        pause
    }

    /// Reports that the relay works.
    fn recover(&mut self) {
        if self.failing.take().is_some() {
            tracing::info!("the target takes events again");
        }
        self.task.progress();
        publish_gauge(&self.task);
    }

    async fn complete_published(&mut self, source: &mut Source) -> Result<(), RelayError> {
        source.complete(&self.published).await?;
        self.published.clear();
        Ok(())
    }
}

/// Counts a long wait for Kafka as a failure of the target.
async fn report_wait(failing: &mut Option<(Instant, u32)>, task: &Task) -> ! {
    let began = Instant::now();
    loop {
        sleep(SLOW_DELIVERY).await;
        failing.get_or_insert((began, 0));
        // An earlier error names the cause more precisely.
        if task.failing_for().is_none() {
            task.fail("the Kafka brokers of the events do not respond");
        }
        publish_gauge(task);
    }
}

/// Reports a database that hangs while the relay has no work. Even a wait for events ends after about two
/// seconds.
async fn report_silence(task: &Task) -> ! {
    sleep(STALL).await;
    task.fail("the database of the outbox does not respond");
    std::future::pending().await
}

fn publish_gauge(task: &Task) {
    gauge!("dibs_relay_failing_seconds").set(task.failing_for().unwrap_or_default().as_secs_f64());
}

async fn stopped(stop: &mut watch::Receiver<bool>) {
    // An error means that the sender is gone, and with it the process.
    let _ = stop.wait_for(|stop| *stop).await;
}

async fn grace_is_over(stop: &mut watch::Receiver<bool>) {
    stopped(stop).await;
    sleep(GRACE).await;
}
