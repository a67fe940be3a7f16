//! Submits the claims of one partition of an intake topic.
//!
//! Many claims are in flight at once. If one of them is lost or meets a pause, no later one may be appended before it is repeated.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use dibs_decide::Claim;
use dibs_model::{CampaignId, Offset, Verdict};
use tokio::sync::watch;

use super::{
    IntakePartition, blocking,
    source::{Press, Source},
};
use crate::{
    flow::Flow,
    gate::Gate,
    intake::{ClaimRecord, Waiter},
    partition::Partition,
    queue::Submitted,
};

/// Claims of one partition of a topic that are in flight, at most.
const IN_FLIGHT: usize = 4_096;
/// Delay before a failed step is retried.
const RETRY: Duration = Duration::from_millis(100);

pub(super) struct Feeder {
    flow: Arc<Flow>,
    campaign: CampaignId,
    /// The partition of the topic.
    number: u32,
    /// `None` while a thread reads.
    source: Option<Source>,
    /// Everything before this offset was read.
    read_to: Offset,
    /// The position that was set last.
    position: Option<Offset>,
    /// Read and not submitted, in the topic's order.
    unsubmitted: VecDeque<Press>,
    /// Submitted and not answered, in the topic's order.
    unanswered: VecDeque<(Press, Waiter)>,
    /// The intake's count of abandoned commands, from before the first unanswered claim.
    abandoned: u64,
}

/// A step failed, and may succeed later.
struct Retry;

impl Feeder {
    pub(super) fn new(flow: &Arc<Flow>, source: Source, partition: &IntakePartition) -> Feeder {
        Feeder {
            flow: flow.clone(),
            campaign: partition.campaign.clone(),
            number: partition.number,
            read_to: source.reader.next_offset(),
            source: Some(source),
            position: None,
            unsubmitted: VecDeque::new(),
            unanswered: VecDeque::new(),
            abandoned: 0,
        }
    }

    /// Submits claims until `stop` is true.
    pub(super) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        while !*stop.borrow() {
            let step = self.step().await;
            self.publish();
            match step {
                Ok(true) => {}
                Ok(false) => tokio::select! {
                    () = self.source().reader.readable() => {}
                    _ = stop.wait_for(|stop| *stop) => {}
                },
                Err(Retry) => tokio::time::sleep(RETRY).await,
            }
        }
        let _ = self.settle(0).await;
        self.publish();
    }

    fn source(&mut self) -> &mut Source {
        self.source.as_mut().expect("one read at a time")
    }

    /// Reads a chunk and submits its claims. Returns false if there is nothing to read.
    async fn step(&mut self) -> Result<bool, Retry> {
        if self.unsubmitted.is_empty() {
            self.read().await?;
        }
        if self.unsubmitted.is_empty() {
            self.settle(0).await?;
            return Ok(false);
        }
        while !self.unsubmitted.is_empty() {
            self.settle(IN_FLIGHT - 1).await?;
            self.submit_next().await?;
        }
        Ok(true)
    }

    async fn read(&mut self) -> Result<(), Retry> {
        let mut source = self.source.take().expect("one read at a time");
        let (source, read) = blocking(move || {
            let read = source.read();
            (source, read)
        })
        .await;
        self.read_to = source.reader.next_offset();
        self.source = Some(source);
        self.unsubmitted = read.map_err(|error| {
            tracing::warn!(campaign = %self.campaign, error, "the intake topic cannot be read, trying again");
            Retry
        })?;
        Ok(())
    }

    /// Submits the next claim. If that fails, the claim stays the next one.
    async fn submit_next(&mut self) -> Result<(), Retry> {
        let Some(press) = self.unsubmitted.front() else { return Ok(()) };
        let (user, wish) = (press.user.clone(), press.wish.clone());
        let key = format!("{}-{}", self.number, press.offset);
        let claim = Claim { user: &user, key: &key, wish: wish.as_deref() };
        let partition = self.flow.partition(self.campaign.as_str()).clone();
        let submitted = match self.submit_behind_unanswered(&partition, claim) {
            Some(submitted) => submitted,
            None => {
                self.settle(0).await?;
                self.abandoned = partition.intake().abandoned();
                partition.submit(self.campaign.as_str(), claim, "").await.map_err(|_| Retry)?
            }
        };
        match submitted {
            // Nobody presses again for this user, so the claim waits for the end of the pause.
            Submitted::Refused(Verdict::Paused) => return Err(Retry),
            // Decided before, too early or too late, as for any user who presses.
            Submitted::Refused(_) => drop(self.unsubmitted.pop_front()),
            Submitted::Appended(waiter) => {
                self.unanswered.extend(self.unsubmitted.pop_front().map(|press| (press, waiter)));
            }
        }
        Ok(())
    }

    /// Submits a claim while earlier ones are in flight. `None` if it needs their answers first, or if there are none.
    fn submit_behind_unanswered(&self, partition: &Partition, claim: Claim<'_>) -> Option<Submitted> {
        if self.unanswered.is_empty() {
            return None;
        }
        match partition.peek(self.campaign.as_str(), claim) {
            Gate::Admit => {
                // One lock covers the check and the append, so that no commit can fail between them.
                let mut intake = partition.intake();
                if intake.abandoned() != self.abandoned {
                    return None;
                }
                intake
                    .try_claim(ClaimRecord::new(self.campaign.as_str(), claim, ""))
                    .ok()
                    .map(Submitted::Appended)
            }
            // In a cluster, a refusal needs the end of the log.
            Gate::Refuse(verdict) if verdict != Verdict::Paused && partition.cluster.is_none() => {
                partition.counters.refused(verdict);
                Some(Submitted::Refused(verdict))
            }
            Gate::Refuse(_) | Gate::Wait => None,
        }
    }

    /// Takes the answers that have arrived, and waits until at most `most` claims are unanswered. If an outcome is unknown, or the
    /// campaign was paused, the claims from there on are submitted again.
    async fn settle(&mut self, most: usize) -> Result<(), Retry> {
        while self.unanswered.len() > most
            || self.unanswered.front().is_some_and(|(_, waiter)| !waiter.is_empty())
        {
            let Some((press, waiter)) = self.unanswered.pop_front() else { break };
            let answer = self.flow.partition(self.campaign.as_str()).answer(waiter).await;
            if !answer.is_ok_and(|answer| answer.verdict != Verdict::Paused) {
                let again = std::iter::once(press).chain(self.unanswered.drain(..).map(|(press, _)| press));
                self.unsubmitted = again.chain(self.unsubmitted.drain(..)).collect();
                return Err(Retry);
            }
        }
        Ok(())
    }

    /// Sets the campaign's position to the first record whose claim is not answered.
    fn publish(&mut self) {
        let unanswered = self.unanswered.front().map(|(press, _)| press);
        let position = unanswered.or(self.unsubmitted.front()).map_or(self.read_to, |press| press.offset);
        if self.position != Some(position) {
            self.source().reader.set_position(position);
            self.position = Some(position);
        }
    }
}
