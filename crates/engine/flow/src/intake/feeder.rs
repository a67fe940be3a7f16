//! Submits the claims that one campaign takes from its intake topic.
//!
//! Each partition keeps its order. A backlog in several partitions is merged by timestamp, so that the
//! partition that is read first does not take the whole stock.
//!
//! Many claims are in flight at once. If one of them is lost or meets a pause, no later one may be appended
//! before it is repeated. Only a claim for a paused part is held while later ones go on.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use dibs_decide::Claim;
use dibs_health::Task;
use dibs_model::Verdict;
use futures_util::{
    FutureExt,
    future::{join_all, select_all},
};
use metrics::{Counter, counter};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use super::{
    held::is_in_paused_part,
    position::{Position, shorten},
    source::{DeadLetterWriters, Reading, Source, TopicClaim},
    topics::{IntakeError, IntakeTopics, blocking},
};
use crate::partition::{
    Partition,
    append_queue::{ClaimRecord, Waiter},
    gate::Gate,
    queue::Submitted,
};

/// Maximum number of claims of one campaign in flight.
const IN_FLIGHT: usize = 4_096;
/// Delay before a claim is submitted again.
const RETRY: Duration = Duration::from_millis(100);
/// How often an idle feeder checks that its settings are current.
const IDLE_CHECK: Duration = Duration::from_millis(250);
/// How often an idle feeder checks that its positions were not overwritten.
const POSITION_CHECK: Duration = Duration::from_secs(5);
const POSITION_TIMEOUT: Duration = Duration::from_secs(1);
/// Longest wait for the backlog of one partition. The other partitions then continue without it.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Feeder {
    reading: Arc<Reading>,
    topics: Arc<dyn IntakeTopics>,
    /// By partition. Empty while a thread reads them.
    sources: Vec<Source>,
    /// The positions that were set last, by partition.
    published: Vec<Option<Position>>,
    positions_checked_at: Instant,
    /// Submitted and not answered, oldest first.
    unanswered: VecDeque<(TopicClaim, Waiter)>,
    /// The append queue's count of abandoned commands, from before the first unanswered claim.
    abandoned: u64,
    delays: Delays,
    task: Task,
}

/// Sums up the time from the timestamp of a record to its verdict.
struct Delays {
    verdicts: Counter,
    milliseconds: Counter,
}

impl Delays {
    fn new() -> Delays {
        Delays {
            verdicts: counter!("dibs_intake_verdicts_total"),
            milliseconds: counter!("dibs_intake_delay_milliseconds_total"),
        }
    }

    fn record(&self, claim: &TopicClaim) {
        // Producers without a clock write -1, and the clock of others can be ahead.
        if claim.timestamp.0 >= 0 {
            self.verdicts.increment(1);
            self.milliseconds.increment(u64::try_from(crate::real_now().0 - claim.timestamp.0).unwrap_or(0));
        }
    }
}

/// Why a step ends early.
enum Interruption {
    /// A claim must be submitted again.
    Retry,
    /// The campaign has ended, has other settings, or has moved to another node.
    Outdated,
    /// This partition cannot be read. A new feeder continues at the saved positions.
    Unreadable(u32, IntakeError),
}

impl Feeder {
    pub(super) async fn open(
        reading: Reading,
        topics: &Arc<dyn IntakeTopics>,
        task: Task,
        writers: &mut DeadLetterWriters,
    ) -> Result<Feeder, IntakeError> {
        let Reading { flow, subscription, topic, .. } = &reading;
        let mut sources = Vec::new();
        for (partition, start) in (0..).zip(subscription.positions(flow, &**topics, topic).await?) {
            let reader = topics.open(topic, partition, start.next).await?;
            sources.push(Source::new(topic, partition, reader, start, writers));
        }
        Ok(Feeder {
            reading: Arc::new(reading),
            task,
            topics: topics.clone(),
            published: vec![None; sources.len()],
            positions_checked_at: Instant::now(),
            sources,
            unanswered: VecDeque::new(),
            abandoned: 0,
            delays: Delays::new(),
        })
    }

    /// Submits claims until `stop` is true, the subscription is outdated, or reading fails.
    pub(super) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        while !*stop.borrow() {
            match self.step(&mut stop).await {
                Ok(()) => {}
                Err(Interruption::Retry) => sleep(RETRY).await,
                Err(Interruption::Outdated) => break,
                Err(Interruption::Unreadable(partition, error)) => {
                    let error = error.to_string();
                    tracing::warn!(
                        campaign = self.campaign(),
                        partition,
                        error,
                        "the intake topic cannot be read, trying again"
                    );
                    self.task.fail(format!("the topic {} cannot be read: {error}", self.reading.topic.name));
                    self.sources[partition as usize].read_to.progress.failure = Some(shorten(&error));
                    break;
                }
            }
            self.publish();
        }
        let _ = self.settle(0).await;
        self.publish();
    }

    fn campaign(&self) -> &str {
        self.reading.subscription.campaign.as_str()
    }

    fn check_current(&self) -> Result<(), Interruption> {
        let is_current = self.reading.subscription.is_current(&self.reading.flow);
        if is_current { Ok(()) } else { Err(Interruption::Outdated) }
    }

    /// Reads the next records of the topic, and submits their claims. Waits if there are none.
    async fn step(&mut self, stop: &mut watch::Receiver<bool>) -> Result<(), Interruption> {
        self.check_current()?;
        self.task.begin();
        self.rewind_if_resumed().await?;

        let has_read = self.refill().await?;
        if has_read {
            self.task.progress();
        }

        if self.next_partition().is_some() {
            // In a cluster, the gate may refuse a claim only from a state that is newer than the claim.
            // Catching up once covers all claims that have been read.
            self.reading.flow.partition(self.campaign()).catch_up().await.map_err(|_| Interruption::Retry)?;
        }
        while let Some(partition) = self.next_partition()
            && !*stop.borrow()
        {
            // Wait until there is room for one more claim in flight.
            self.settle(IN_FLIGHT - 1).await?;
            self.check_current()?;
            self.submit_next(partition).await?;
        }

        if has_read || self.sources.iter().any(|source| source.may_have_backlog) {
            return Ok(());
        }
        self.wait_for_records(stop).await
    }

    /// Returns to the held claims once one of their parts is no longer paused.
    async fn rewind_if_resumed(&mut self) -> Result<(), Interruption> {
        let is_resumed = |source: &Source| source.held.is_any_resumed(&self.reading.flow, self.campaign());
        if !self.sources.iter().any(is_resumed) {
            return Ok(());
        }

        self.settle(0).await?;
        for source in self.sources.iter_mut().filter(|source| !source.held.is_empty()) {
            let start = source.position(None);
            let reader = self.topics.open(&self.reading.topic, source.partition, start.next).await;
            source.rewind(start, reader.map_err(|error| Interruption::Unreadable(source.partition, error))?);
        }
        Ok(())
    }

    /// Finishes the claims in flight, and waits until a partition has records or the settings need a check.
    async fn wait_for_records(&mut self, stop: &mut watch::Receiver<bool>) -> Result<(), Interruption> {
        self.settle(0).await?;
        self.forget_overwritten().await;
        self.publish();
        self.task.idle();

        let any_readable = select_all(self.sources.iter_mut().map(|source| source.reader.readable()));
        tokio::select! {
            (readable, partition, _) = any_readable => {
                readable.map_err(|error| Interruption::Unreadable(partition as u32, error))
            }
            () = sleep(IDLE_CHECK) => {
                self.task.progress();
                Ok(())
            }
            _ = stop.wait_for(|stop| *stop) => Ok(()),
        }
    }

    /// Reads a chunk of each partition that has records and no unsubmitted claims. Returns whether there was
    /// one.
    async fn refill(&mut self) -> Result<bool, Interruption> {
        let due = join_all(self.sources.iter_mut().map(poll_chunk)).await;
        let due = due.into_iter().collect::<Result<Vec<bool>, _>>()?;
        if !due.contains(&true) {
            return Ok(false);
        }
        let mut sources = std::mem::take(&mut self.sources);
        let reading = self.reading.clone();
        let (sources, read) = blocking(move || {
            let read =
                sources.iter_mut().filter(|source| due[source.partition as usize]).try_for_each(|source| {
                    source.read(&reading).map_err(|error| Interruption::Unreadable(source.partition, error))
                });
            (sources, read)
        })
        .await;
        self.sources = sources;
        read.map(|()| true)
    }

    /// The partition with the earliest claim. `None` if there is no claim, or if an unread backlog may have
    /// an earlier one.
    fn next_partition(&self) -> Option<usize> {
        let earliest = self
            .sources
            .iter()
            .filter_map(|source| source.claims.front())
            .min_by_key(|claim| claim.timestamp)?;
        let may_be_earlier = |source: &Source| {
            source.claims.is_empty() && source.may_have_backlog && source.read_until < earliest.timestamp
        };
        (!self.sources.iter().any(may_be_earlier)).then_some(earliest.partition as usize)
    }

    /// Submits the next claim of the topic partition with the index `source`. If that fails, the claim stays
    /// the next one.
    async fn submit_next(&mut self, source: usize) -> Result<(), Interruption> {
        let next = &mut self.sources[source].claims[0];
        next.submitted_us = dibs_clock::now_us();

        // Copies, because waiting for answers can put other claims back in front of this one.
        let user = next.user.clone();
        let key = next.key.clone();
        let params = next.params.clone();
        let claim = Claim { user: &user, key: &key, params: params.as_deref() };

        let follows_held = self.sources.iter().any(|source| source.held.has_choice(claim.params));
        if follows_held || is_in_paused_part(&self.reading.flow, self.campaign(), claim) {
            let TopicClaim { offset, counts_before, params, .. } = self.sources[source].take_next();
            self.sources[source].held.hold(offset, counts_before, params);
            return Ok(());
        }

        let partition = self.reading.flow.partition(self.campaign()).clone();
        let submitted = match self.try_submit(&partition, claim) {
            Some(submitted) => submitted,
            None => {
                // The claim cannot follow those in flight. Wait for all their answers, and then submit it
                // alone.
                self.settle(0).await?;
                // `try_submit` compares this count to notice that the log has lost a claim since.
                self.abandoned = partition.append_queue().abandoned();
                partition.submit(self.campaign(), claim, "").await.map_err(|_| Interruption::Retry)?
            }
        };

        if matches!(submitted, Submitted::Refused(Verdict::Paused)) {
            // The campaign is paused. The topic's producer will not retry, so the feeder keeps the claim
            // until the pause ends.
            self.task.progress();
            self.task.idle();
            return Err(Interruption::Retry);
        }

        let claim = self.sources[source].take_next();
        match submitted {
            // The gate has refused it, as it would over HTTP: already decided, too early or too late.
            Submitted::Refused(verdict) => self.record(&claim, verdict),
            Submitted::Appended(waiter) => self.unanswered.push_back((claim, waiter)),
        }
        Ok(())
    }

    /// Refuses a claim, or appends it behind those in flight. `None` if it needs their answers first, or is
    /// the first in flight.
    fn try_submit(&self, partition: &Partition, claim: Claim<'_>) -> Option<Submitted> {
        match partition.peek(self.campaign(), claim) {
            Gate::Admit if !self.unanswered.is_empty() => {
                // One lock covers the check and the append, so that no commit can fail between them.
                let mut queue = partition.append_queue();
                if queue.abandoned() != self.abandoned {
                    return None;
                }
                queue.try_claim(ClaimRecord::new(self.campaign(), claim, "")).ok().map(Submitted::Appended)
            }
            Gate::Refuse(verdict) if verdict != Verdict::Paused => {
                partition.counters.refused(verdict);
                Some(Submitted::Refused(verdict))
            }
            Gate::Admit | Gate::Refuse(_) | Gate::Wait => None,
        }
    }

    /// Takes the answers that have arrived, and waits until at most `most` claims are unanswered. If an
    /// outcome is unknown, or the campaign was paused, the claims from there on are submitted again.
    async fn settle(&mut self, most: usize) -> Result<(), Interruption> {
        while self.unanswered.len() > most
            || self.unanswered.front().is_some_and(|(_, waiter)| !waiter.is_empty())
        {
            let Some((claim, waiter)) = self.unanswered.pop_front() else { break };
            let answer = self.reading.flow.partition(self.campaign()).answer(waiter).await;
            match answer {
                Ok(answer) if answer.verdict != Verdict::Paused => self.record(&claim, answer.verdict),
                _ => {
                    self.put_back(claim);
                    return Err(Interruption::Retry);
                }
            }
        }
        Ok(())
    }

    /// Returns a failed claim and all later ones to their partitions, in their order.
    fn put_back(&mut self, failed: TopicClaim) {
        let later = self.unanswered.drain(..).map(|(claim, _)| claim);
        for claim in later.rev().chain([failed]) {
            self.sources[claim.partition as usize].claims.push_front(claim);
        }
    }

    fn record(&self, answered: &TopicClaim, verdict: Verdict) {
        let TopicClaim { user, key, params, submitted_us, .. } = answered;
        self.reading.record(Claim { user, key, params: params.as_deref() }, *submitted_us, Ok(verdict));
        self.delays.record(answered);
        self.task.progress();
    }

    /// Makes the next [`Feeder::publish`] repair the positions that another node has overwritten.
    ///
    /// Nothing fences the last commit of the campaign's former node. On a quiet topic, its old position would
    /// show as lag for ever.
    async fn forget_overwritten(&mut self) {
        if self.positions_checked_at.elapsed() < POSITION_CHECK {
            return;
        }
        self.positions_checked_at = Instant::now();
        let Reading { subscription, topic, .. } = &*self.reading;
        // After a failure, the next check tries again.
        let Ok(Ok(stored)) =
            timeout(POSITION_TIMEOUT, self.topics.positions(&subscription.campaign, topic)).await
        else {
            return;
        };
        // An operator's reset with Kafka's tools has no settings, and stays.
        for (partition, position) in
            stored.into_iter().filter(|(_, position)| position.progress.settings.is_some())
        {
            self.published[partition as usize] = Some(position);
        }
    }

    /// Sets the position in each partition to the first record whose claim is not answered.
    fn publish(&mut self) {
        let mut in_flight = vec![None; self.sources.len()];
        for (claim, _) in self.unanswered.iter().rev() {
            in_flight[claim.partition as usize] = Some(claim);
        }
        for ((source, in_flight), published) in self.sources.iter().zip(in_flight).zip(&mut self.published) {
            let position = source.position(in_flight);
            if published.as_ref() != Some(&position) {
                let Reading { subscription, topic, .. } = &*self.reading;
                self.topics.set_position(&subscription.campaign, topic, source.partition, position.clone());
                *published = Some(position);
            }
        }
    }
}

/// Whether a source needs its next chunk and can read it. Waits only for records that are known to exist.
async fn poll_chunk(source: &mut Source) -> Result<bool, Interruption> {
    if !source.claims.is_empty() {
        return Ok(false);
    }
    let readable = match source.may_have_backlog && source.reader.has_backlog() {
        true => timeout(BACKLOG_TIMEOUT, source.reader.readable()).await.ok(),
        false => source.reader.readable().now_or_never(),
    };
    source.may_have_backlog = readable.is_some();
    Ok(readable.transpose().map_err(|error| Interruption::Unreadable(source.partition, error))?.is_some())
}
