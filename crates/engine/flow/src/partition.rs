//! One partition of `dibs.claims` in this process: its log, its state and the callers that wait.
//!
//! `claims` takes a claim through the steps before the log: its place in the `line`, the [`gate`] and its
//! `queue`, and the [`append_queue`].

pub mod append_queue;
mod claims;
mod counters;
pub(crate) mod due;
pub mod gate;
pub(crate) mod issuance;
pub(crate) mod line;
mod outage;
pub(crate) mod queue;
pub(crate) mod spans;
pub(crate) mod user_column;

use std::{
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, RwLock, RwLockReadGuard,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use dibs_coupon::{CodeIndex, CodeLists, Codes};
use dibs_decide::{Archive, Campaign, Listing, State};
use dibs_health::Task;
use dibs_ledger::Ledger;
use dibs_log::{Closed, PartitionLog};
use dibs_model::{CampaignId, Command, Offset, Rank, Timestamp, Verdict, alias::without_entry};
use tokio::{
    runtime::Handle,
    sync::{Notify, oneshot},
    time::Instant,
};

pub use self::claims::{ClaimForm, ClaimOutcome};
use self::{
    append_queue::{Answer, AppendQueue, CommandError, Waiter},
    counters::Counters,
    due::due_commands,
    issuance::Issuance,
    outage::{Observation, OutageWatch},
    queue::Queues,
};
use crate::{
    clock::Clock,
    config::FlowConfig,
    continuity::identity::{CompareError, Mismatch, Origin, read_record},
    storage::{
        remote::{Appender, RemoteLog, Tickets, end_offset},
        topics::{CLAIMS_TOPIC, Place},
    },
};

/// How long a caller waits for the verdict if the log is shared. Kafka elects a new leader in less time.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(12);
/// How long the cluster may leave commands without an answer before the node is not ready. Load balancers
/// wait for several failed checks, and a new leader is elected meanwhile.
const MAX_SILENCE: Duration = Duration::from_secs(5);
/// How long a reader waits for the records that the cluster has.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a cancellation waits for the shop's table.
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of commands that [`Partition::finish_due`] has in flight.
const DUE_IN_FLIGHT: usize = 1_000;

/// A partition that this process decides.
pub struct Partition {
    /// Its number, from 0.
    pub number: u32,
    pub(crate) place: Place,
    /// The log, or a replica of the cluster's.
    pub(crate) log: Arc<PartitionLog>,
    /// The end of the log when this process opened it.
    pub(crate) first_end: Offset,
    pub(crate) cluster: Option<Arc<dyn RemoteLog>>,
    pub(crate) tickets: Tickets,
    /// Whether the partition is assigned to this process, which then writes its coupons and expires its
    /// reservations.
    pub(crate) is_active: AtomicBool,
    /// Written by the decider only, a chunk of log at a time.
    pub(crate) state: RwLock<State>,
    /// The next offset of the state, for readers that need nothing else of it.
    pub(crate) decided_to: AtomicU64,
    /// See [`crate::Flow::answer_in`].
    pub(crate) workers: OnceLock<Handle>,
    /// Takes the old campaigns of the state.
    pub(crate) archive: Arc<dyn Archive>,
    /// The imported codes of all partitions. Those of old campaigns leave memory with them.
    pub(crate) code_lists: Arc<CodeLists>,
    /// Lock order: this, then the state, then the append queue.
    queues: Queues,
    append_queue: Mutex<AppendQueue>,
    /// Notified after each group of records that was decided.
    pub(crate) moved: Notify,
    pub(crate) caught_up: AtomicBool,
    /// The offset that the state must reach before the partition is ready.
    pub(crate) required: AtomicU64,
    pub(crate) stopping: AtomicBool,
    /// Set after a failed sync: the log accepts no more records until a restart.
    pub(crate) broken: AtomicBool,
    pub(crate) counters: Counters,
    pub(crate) clock: Clock,
    /// The health of the decider.
    pub(crate) task: Task,
    /// Progress of the issuer.
    pub issuance: Issuance,
    /// Longest wait at the gate, in milliseconds.
    gate_wait_ms: AtomicU64,
    /// Number of nodes that share the limit of claims in flight.
    nodes: AtomicU64,
    code_index: CodeIndex,
    /// See [`FlowConfig::is_checkout_in_shop`].
    pub(crate) is_checkout_in_shop: Option<bool>,
    /// See [`FlowConfig::has_filled_table`].
    has_filled_table: bool,
    /// Locked before the state and the append queue.
    pub(crate) outages: OutageWatch,
}

impl Partition {
    pub(crate) fn new(
        place: Place,
        log: Arc<PartitionLog>,
        cluster: Option<Arc<dyn RemoteLog>>,
        state: State,
        archive: Arc<dyn Archive>,
        code_lists: Arc<CodeLists>,
        config: &FlowConfig,
    ) -> Self {
        let appender = Appender::new(&log, cluster.as_ref());
        Partition {
            number: place.number,
            place,
            first_end: log.high_watermark(),
            log,
            tickets: appender.tickets(),
            is_active: AtomicBool::new(cluster.is_none()),
            decided_to: AtomicU64::new(state.next_offset()),
            workers: OnceLock::new(),
            state: RwLock::new(state),
            archive,
            code_lists,
            append_queue: Mutex::new(AppendQueue::new(appender, config.in_flight)),
            queues: Queues::default(),
            moved: Notify::new(),
            caught_up: AtomicBool::new(false),
            required: AtomicU64::new(if cluster.is_none() { 0 } else { Offset::MAX }),
            stopping: AtomicBool::new(false),
            broken: AtomicBool::new(false),
            counters: Counters::new(place.number),
            clock: config.clock.clone(),
            task: Task::default(),
            issuance: Issuance::default(),
            gate_wait_ms: AtomicU64::new(config.gate_wait.as_millis() as u64),
            nodes: AtomicU64::new(1),
            code_index: CodeIndex::default(),
            is_checkout_in_shop: config.is_checkout_in_shop,
            has_filled_table: config.has_filled_table,
            outages: OutageWatch::new(config.last_seen),
            cluster,
        }
    }

    /// The decided state. The decider waits while it is locked: copy what you need, and release it.
    pub fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().expect("no panic while locked")
    }

    /// Finds the coupons with a code, in any accepted spelling, for which `is_meant` holds.
    pub fn find_code(
        self: &Arc<Partition>,
        codes: &Codes,
        code: &str,
        is_meant: impl Fn(&Campaign, Rank) -> bool,
    ) -> Vec<(CampaignId, Rank)> {
        let search = self.code_index.find(&self.state(), codes, code, is_meant);
        if search.must_grow {
            let partition = self.clone();
            let codes = codes.clone();
            tokio::task::spawn_blocking(move || {
                partition.code_index.grow(|| partition.state(), &codes, || partition.clock.now());
            });
        }
        search.found
    }

    pub(crate) fn append_queue(&self) -> MutexGuard<'_, AppendQueue> {
        self.append_queue.lock().expect("no panic while locked")
    }

    /// Number of commands that are appended and not decided.
    pub fn in_flight(&self) -> u64 {
        self.append_queue().len() as u64
    }

    /// The offset below which coupons may have got a row in the shop's table, from an earlier process or from
    /// this one. In a cluster, the partition must be ready.
    pub(crate) fn end_of_earlier_rows(&self, has_table: bool) -> Offset {
        let end_at_start =
            if self.cluster.is_some() { self.required.load(Ordering::Acquire) } else { self.first_end };
        let of_earlier_process = if self.has_filled_table { end_at_start } else { 0 };
        let of_this_process = if has_table { self.issuance.next_offset() } else { 0 };
        of_earlier_process.max(of_this_process)
    }

    /// Whether the cluster answers commands, as far as this node knows.
    pub(crate) fn is_answering(&self) -> bool {
        let is_short = |since: Instant| since.elapsed() < MAX_SILENCE;
        self.cluster.is_none() || self.append_queue().silent_since().is_none_or(is_short)
    }

    /// Appends an `outage` if this node was down. Call it before any command that can find a reservation
    /// overdue.
    pub(crate) fn report_outage(&self) {
        let observe = || {
            let state = self.state();
            Observation { now: self.clock.now(), log_time: state.now(), has_deadlines: state.has_deadlines() }
        };
        let is_left_to_cluster = self.cluster.as_ref().is_some_and(|cluster| cluster.records_outages());
        if !self.stopping.load(Ordering::Acquire) && !is_left_to_cluster {
            self.outages.report(observe, &self.append_queue);
        }
    }

    /// The time of a record. `None` if the log does not have it.
    pub fn time_of(&self, offset: Offset) -> Option<Timestamp> {
        read_record(&self.log, offset, |entry| entry.timestamp).ok()?
    }

    /// Whether the log has been replayed since the start.
    pub fn is_ready(&self) -> bool {
        self.caught_up.load(Ordering::Acquire)
    }

    /// Waits until the log has been replayed.
    pub(crate) async fn ready(&self) {
        self.moved_until(|| self.is_ready()).await;
    }

    /// Whether the state has every record below `end`.
    pub(crate) fn has_decided(&self, end: Offset) -> bool {
        self.decided_to.load(Ordering::Acquire) >= end
    }

    /// Waits until the state has every record below `end`.
    pub(crate) async fn decided(&self, end: Offset) {
        self.moved_until(|| self.has_decided(end)).await;
    }

    /// Waits until a condition holds that depends on decided records.
    async fn moved_until(&self, holds: impl Fn() -> bool) {
        while !holds() {
            let mut moved = std::pin::pin!(self.moved.notified());
            // Registered before the check, so that no notification is missed.
            moved.as_mut().enable();
            if holds() {
                return;
            }
            moved.await;
        }
    }

    /// Waits until the state has every record that is in the log now. Other nodes may have appended some that
    /// they have answered already.
    ///
    /// Without a cluster it returns at once, because the state has every answered record. A claim that waited
    /// here would lose its place. After a coupon event, use [`Partition::catch_up_with_issuer`] too.
    pub async fn catch_up(&self) -> Result<(), CommandError> {
        let Some(cluster) = &self.cluster else { return Ok(()) };
        let decided = async |end| {
            self.decided(end).await;
            Ok(())
        };
        reach_end(&**cluster, CLAIMS_TOPIC, self.number, decided).await
    }

    /// Waits until the state has every committed record. The issuer reads the log by itself, so it can
    /// publish a coupon before the state has its win.
    pub async fn catch_up_with_issuer(&self) {
        self.decided(self.high_watermark()).await;
    }

    /// Makes the partition ready as soon as the state has every record that the cluster has now.
    pub async fn become_ready(&self) {
        let Some(cluster) = &self.cluster else { return };
        let end = end_offset(&**cluster, CLAIMS_TOPIC, self.number).await;
        self.required.store(end, Ordering::Release);
        self.log.wake();
    }

    /// Shows the progress of an issuer on another node, which has written everything below `next`.
    pub fn follow_issuer(&self, next: Offset) {
        let coupons: Option<Vec<_>> = {
            let state = self.state();
            let of_campaign = |campaign: &Listing| (campaign.id().clone(), campaign.summary().coupons);
            (next >= state.next_offset()).then(|| state.campaigns().iter().map(of_campaign).collect())
        };
        match coupons {
            Some(coupons) => {
                self.issuance.start(next, coupons.into_iter());
                self.issuance.task.stand_by();
            }
            // The state has coupons that are not written yet.
            None if next == self.issuance.next_offset() => self.issuance.task.begin(),
            None => self.issuance.publish(next),
        }
    }

    /// Why a ledger was not written from this log. `None` if it was.
    pub(crate) async fn compare_ledger<L: Ledger>(
        &self,
        ledger: &L,
        installation: &str,
    ) -> Result<Option<Mismatch>, CompareError> {
        Origin::read(ledger, self.number).await?.compare(ledger, &self.log, installation).await
    }

    /// Whether this log was restored from a backup of the log that wrote the ledger. Waits until the log has
    /// been replayed.
    pub(crate) async fn is_restored_from(&self, mismatch: &Mismatch) -> bool {
        self.ready().await;
        mismatch.restore(&self.state(), self.clock.now()).is_some()
    }

    /// Whether a stopping decider may end: no caller can still get an answer.
    pub(crate) fn is_drained(&self) -> bool {
        self.cluster.is_none() || !self.append_queue().has_callers()
    }

    /// Whether the log accepts no more records until a restart.
    pub fn is_broken(&self) -> bool {
        self.broken.load(Ordering::Acquire)
    }

    /// The offset after the last durable record.
    pub fn high_watermark(&self) -> Offset {
        self.log.high_watermark()
    }

    /// The partition among all of them.
    pub fn place(&self) -> Place {
        self.place
    }

    /// The partition's log.
    pub fn log(&self) -> &Arc<PartitionLog> {
        &self.log
    }

    /// Waits for the answer to an appended command.
    pub(crate) async fn answer(&self, waiter: Waiter) -> Result<Answer, CommandError> {
        self.receive(waiter).await?
    }

    /// In a cluster, the outcome is unknown after a while.
    async fn receive<T>(&self, receiver: oneshot::Receiver<T>) -> Result<T, CommandError> {
        let received = match self.cluster {
            None => Some(receiver.await),
            Some(_) => Box::pin(tokio::time::timeout(ANSWER_TIMEOUT, receiver)).await.ok(),
        };
        received.and_then(Result::ok).ok_or(CommandError::Unknown)
    }

    /// Lets waiting claims pass, and wakes all that wait for decided records. Call it whenever the gate may
    /// answer differently.
    pub(crate) fn announce_progress(&self) {
        self.queues.advance(|claim| self.try_pass(claim));
        self.moved.notify_waiters();
    }

    pub(crate) fn share_limit(&self, nodes: u64) {
        if self.nodes.swap(nodes.max(1), Ordering::Relaxed) > nodes {
            // More claims may be in flight now.
            self.announce_progress();
        }
    }

    /// Changes the longest wait at the gate.
    pub(crate) fn set_gate_wait(&self, limit: Duration) {
        self.gate_wait_ms.store(limit.as_millis() as u64, Ordering::Relaxed);
    }

    /// Sends any other command. `actor` is the name of the API key that sent it, or empty; the log records
    /// it.
    pub async fn command(
        &self,
        campaign: &str,
        command: &Command<'_>,
        actor: &str,
    ) -> Result<Answer, CommandError> {
        self.send(campaign, command, actor)?.await
    }

    /// Like [`Partition::command`]. The verdict is [`Verdict::Stale`] if the campaign has another revision by
    /// then.
    pub async fn command_at(
        &self,
        campaign: &str,
        command: &Command<'_>,
        actor: &str,
        revision: Option<u64>,
    ) -> Result<Answer, CommandError> {
        if self.is_ready() {
            self.report_outage();
        }
        let waiter = self.append_queue().command_at(campaign, command, actor, revision)?;
        self.answer(waiter).await
    }

    /// Waits for the final verdict of a `cancel` or a `grant`.
    /// It stays [`Verdict::Withdrawing`] only if the shop's table does not respond in time.
    pub async fn finish_cancel(&self, campaign: &str, verdict: Verdict) -> Verdict {
        let Verdict::Withdrawing { rank } = verdict else { return verdict };
        self.issuance.awaited.notify_one();

        let result =
            || self.state().campaign(campaign).map_or(verdict, |found| found.withdrawal_verdict(rank));
        let _ = tokio::time::timeout(WITHDRAWAL_TIMEOUT, self.moved_until(|| result() != verdict)).await;
        result()
    }

    /// Rank and user of the live coupon that has replaced this one, directly or through other replacements.
    ///
    /// The log accepts the `cancel` of a replaced coupon as a repeat. So ask this after that verdict, which
    /// is final.
    pub fn live_successor(&self, campaign: &str, rank: Rank) -> Option<(Rank, String)> {
        let state = self.state();
        let campaign = state.campaign(campaign)?;
        let last = campaign.last_replacement(campaign.replaced_by(rank)?);
        let win = campaign.win_by_rank(last).filter(|win| win.status.is_live())?;
        Some((last, without_entry(win.user).to_owned()))
    }

    /// Like [`Partition::command`], but appends at once. So several commands in flight keep their order.
    pub fn send(
        &self,
        campaign: &str,
        command: &Command<'_>,
        actor: &str,
    ) -> Result<impl Future<Output = Result<Answer, CommandError>> + use<'_>, CommandError> {
        let waiter = self.append_queue().command(campaign, command, actor)?;
        Ok(self.answer(waiter))
    }

    /// Sends the commands that are due at this time, until none is left. The decider does the same, but only
    /// now and then.
    pub async fn finish_due(&self, now: Timestamp) -> Result<(), CommandError> {
        loop {
            let due: Vec<_> = due_commands(&self.state(), now, self.issuance.next_offset())
                .take(DUE_IN_FLIGHT)
                .map(|(id, command)| (id.clone(), command))
                .collect();
            let mut last = None;
            for (id, command) in &due {
                match self.append_queue().command(id.as_str(), command, "") {
                    Ok(waiter) => last = Some(waiter),
                    Err(CommandError::Overloaded) if last.is_some() => break,
                    Err(error) => return Err(error),
                }
            }
            let Some(last) = last else { return Ok(()) };
            self.answer(last).await?;
        }
    }

    /// Tells all callers that the outcome of their commands is unknown. For the cluster's client, after it
    /// has given up on a record.
    pub fn abandon(&self) {
        self.append_queue().abandon();
        self.announce_progress();
    }

    /// Tells the decider to answer the commands in flight, then to end.
    pub(crate) fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
        self.outages.abandon();
        self.log.wake();
    }
}

/// Asks the cluster for the end of a partition, and waits until this node has `reached` it.
pub(crate) async fn reach_end(
    cluster: &dyn RemoteLog,
    topic: &'static str,
    partition: u32,
    reached: impl AsyncFnOnce(Offset) -> Result<(), Closed>,
) -> Result<(), CommandError> {
    let reach = async {
        let end = cluster.end_offset(topic, partition).await?;
        reached(end).await.ok()
    };
    let done = tokio::time::timeout(CATCH_UP_TIMEOUT, reach).await.ok().flatten();
    done.ok_or_else(|| CommandError::Unavailable("the shared log does not respond in time".into()))
}
