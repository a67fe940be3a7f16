//! One partition of `dibs.claims` in this process: its log, its state and the callers that wait.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, RwLock, RwLockReadGuard,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use dibs_coupon::{CodeIndex, CodeLists, Codes};
use dibs_decide::{Archive, Campaign, Claim, Listing, State};
use dibs_ledger::Ledger;
use dibs_log::PartitionLog;
use dibs_model::{Allotment, CampaignId, Command, Offset, Rank, Rule, Timestamp, Verdict};
use tokio::{sync::Notify, time::Instant};

use crate::{
    clock::Clock,
    config::FlowConfig,
    counters::Counters,
    due::due_commands,
    gate::{self, Gate},
    identity::{CompareError, Mismatch, Origin, read_record},
    intake::{Answer, CommandError, Intake, Waiter},
    issuance::Issuance,
    line::Arrival,
    queue::{Passed, Queued, Queues, Submitted},
    remote::{Appender, RemoteLog, Tickets, end_offset},
    topics::{CLAIMS_TOPIC, Place},
};

/// How long a caller waits for the verdict if the log is a Kafka cluster. A new leader is elected in less time.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(12);
/// How long the cluster may leave commands without an answer before the node is not ready. Load balancers wait for several
/// failed checks, and a new leader is elected meanwhile.
const MAX_SILENCE: Duration = Duration::from_secs(5);
/// How long a reader waits for the records that the cluster has.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay before a claim whose time at the gate is over looks again whether it is at the front of its queue.
const OVERDUE: Duration = Duration::from_millis(50);
/// How long a cancellation waits for the shop's table.
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Most commands that [`Partition::finish_due`] has in flight.
const DUE_IN_FLIGHT: usize = 1_000;

/// A partition that this process decides.
pub struct Partition {
    /// Its number, from 0.
    pub number: u32,
    pub(crate) place: Place,
    /// The log, or a copy of the cluster's.
    pub(crate) log: Arc<PartitionLog>,
    /// The end of the log when this process opened it.
    pub(crate) first_end: Offset,
    pub(crate) cluster: Option<Arc<dyn RemoteLog>>,
    pub(crate) tickets: Tickets,
    /// Whether this process does what only one may do: it writes coupons and ends reservations.
    pub(crate) is_active: AtomicBool,
    /// Written by the decider only, a chunk of log at a time.
    pub(crate) state: RwLock<State>,
    /// Takes the old campaigns of the state.
    pub(crate) archive: Arc<dyn Archive>,
    /// The imported codes of all partitions. Those of old campaigns leave memory with them.
    pub(crate) code_lists: Arc<CodeLists>,
    /// Locked before the state and the intake.
    queues: Queues,
    intake: Mutex<Intake>,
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
    /// Progress of the issuer.
    pub issuance: Issuance,
    /// Longest wait at the gate, in milliseconds.
    gate_wait_ms: AtomicU64,
    /// Number of nodes that share the limit of claims in flight.
    nodes: AtomicU64,
    code_index: CodeIndex,
    /// See [`FlowConfig::is_checkout_in_shop`].
    pub(crate) is_checkout_in_shop: Option<bool>,
}

/// What a claim must name.
pub enum Form {
    /// The campaign does not exist, or is a draft.
    Unknown,
    /// The campaign's rules know no wishes.
    UserOnly,
    /// What this allotment asks for.
    Of(Arc<Allotment>),
}

/// What the decided records say about a claim.
#[derive(Clone, Copy)]
enum Judgement {
    Replaying,
    Refused(Verdict),
    Possible(Room),
}

#[derive(Clone, Copy)]
struct Room {
    /// Most claims in flight.
    claims: u64,
    /// The judgement holds until the record at this offset is decided.
    as_of: Offset,
}

/// Outcome of a claim.
pub enum ClaimOutcome {
    /// The gate refused it. It is not in the log.
    Refused(Verdict),
    /// It is in the log and decided.
    Answered(Answer),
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
            state: RwLock::new(state),
            archive,
            code_lists,
            intake: Mutex::new(Intake::new(appender, config.in_flight)),
            queues: Queues::default(),
            moved: Notify::new(),
            caught_up: AtomicBool::new(false),
            required: AtomicU64::new(if cluster.is_none() { 0 } else { Offset::MAX }),
            stopping: AtomicBool::new(false),
            broken: AtomicBool::new(false),
            counters: Counters::new(place.number),
            clock: config.clock.clone(),
            issuance: Issuance::default(),
            gate_wait_ms: AtomicU64::new(config.gate_wait.as_millis() as u64),
            nodes: AtomicU64::new(1),
            code_index: CodeIndex::default(),
            is_checkout_in_shop: config.is_checkout_in_shop,
            cluster,
        }
    }

    /// The decided state. The decider waits while it is locked: copy what you need, and release it.
    pub fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().expect("no panic while locked")
    }

    /// Finds the coupons with a code, as somebody may type it, for which `is_meant` holds.
    pub fn find_code(
        self: &Arc<Partition>,
        codes: &Codes,
        code: &str,
        is_meant: impl Fn(&Campaign, Rank) -> bool,
    ) -> Vec<(CampaignId, Rank)> {
        let search = self.code_index.find(&self.state(), codes, code, is_meant);
        if search.must_grow {
            let (partition, codes) = (self.clone(), codes.clone());
            tokio::task::spawn_blocking(move || {
                partition.code_index.grow(|| partition.state(), &codes, || partition.clock.now());
            });
        }
        search.found
    }

    pub(crate) fn intake(&self) -> MutexGuard<'_, Intake> {
        self.intake.lock().expect("no panic while locked")
    }

    /// Number of commands that are appended and not decided.
    pub fn in_flight(&self) -> u64 {
        self.intake().len() as u64
    }

    /// Whether the cluster answers commands, as far as this node knows.
    pub(crate) fn is_answering(&self) -> bool {
        let is_short = |since: Instant| since.elapsed() < MAX_SILENCE;
        self.cluster.is_none() || self.intake().silent_since().is_none_or(is_short)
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

    /// Waits until a condition holds that depends on decided records.
    async fn moved_until(&self, holds: impl Fn() -> bool) {
        loop {
            let mut moved = std::pin::pin!(self.moved.notified());
            // Registered before the check, so that no notification is missed.
            moved.as_mut().enable();
            if holds() {
                return;
            }
            moved.await;
        }
    }

    /// Waits until the state has every record that is in the log now. Other nodes may have appended some that they have
    /// answered already. Without a cluster the state always has them.
    pub async fn catch_up(&self) -> Result<(), CommandError> {
        let Some(cluster) = &self.cluster else { return Ok(()) };
        let decided = async |end| self.moved_until(|| self.state().next_offset() >= end).await;
        reach_end(&**cluster, CLAIMS_TOPIC, self.number, decided).await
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
            Some(coupons) => self.issuance.start(next, coupons.into_iter()),
            // The state has coupons that are not written yet.
            None if next == self.issuance.next_offset() => self.issuance.wait_for_ledger(),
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

    /// Whether this log was restored from a copy of the log that wrote the ledger. Waits until the log has been replayed.
    pub(crate) async fn is_restored_from(&self, mismatch: &Mismatch) -> bool {
        self.ready().await;
        mismatch.restore(&self.state(), self.clock.now()).is_some()
    }

    /// Whether a stopping decider may end: no caller can still get an answer.
    pub(crate) fn is_drained(&self) -> bool {
        self.cluster.is_none() || !self.intake().has_callers()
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

    /// The gate's answer to a claim at this moment. Appends nothing. While the log is replayed every claim waits,
    /// because the state is out of date.
    pub fn peek(&self, campaign: &str, claim: Claim<'_>) -> Gate {
        match self.judge(campaign, claim) {
            Judgement::Refused(verdict) => Gate::Refuse(verdict),
            Judgement::Possible(room) if self.has_room(&self.intake(), campaign, room) => Gate::Admit,
            _ => Gate::Wait,
        }
    }

    /// Judges a claim without regard to those in flight.
    fn judge(&self, campaign: &str, claim: Claim<'_>) -> Judgement {
        if !self.is_ready() {
            return Judgement::Replaying;
        }
        let state = self.state();
        let Some(found) = state.campaign(campaign) else {
            return Judgement::Refused(Verdict::UnknownCampaign);
        };
        match gate::judge(found, claim, self.clock.now(), state.now(), || 0) {
            Gate::Refuse(verdict) => Judgement::Refused(verdict),
            _ => {
                Judgement::Possible(Room { claims: gate::most_in_flight(found), as_of: state.next_offset() })
            }
        }
    }

    fn has_room(&self, intake: &Intake, campaign: &str, room: Room) -> bool {
        // The other nodes have about as many claims in flight.
        intake.in_flight(campaign) * self.nodes.load(Ordering::Relaxed) < room.claims
    }

    /// What a claim must name in a campaign. A claim to an unknown campaign counts as refused, and must not be submitted: the campaign
    /// could appear meanwhile, with conditions that nobody has checked.
    pub async fn claim_form(&self, campaign: &str) -> Result<Form, CommandError> {
        let mut form = self.form(campaign);
        if matches!(form, Form::Unknown) {
            self.catch_up().await?;
            form = self.form(campaign);
        }
        if matches!(form, Form::Unknown) {
            self.counters.refused(Verdict::UnknownCampaign);
        }
        Ok(form)
    }

    pub(crate) fn form(&self, campaign: &str) -> Form {
        match self.state().campaign(campaign).map(Campaign::spec).filter(|spec| !spec.draft) {
            None => Form::Unknown,
            Some(spec) if spec.has(Rule::Allotment) => Form::Of(spec.allotment.clone()),
            Some(_) => Form::UserOnly,
        }
    }

    /// Whether records that this node has not decided yet can change the answer. The user may have confirmed or cancelled a win
    /// at another node a moment ago. Nobody has won before the first opening.
    fn may_be_outdated(&self, campaign: &str, refusal: Verdict) -> bool {
        let has_begun = |campaign: &Campaign| campaign.spec().round_at(self.clock.now()) > 0;
        refusal != Verdict::NotOpen || self.state().campaign(campaign).is_some_and(has_begun)
    }

    /// Claims for a user who arrives now. `actor` is the name of the API key that sent the claim, or empty; the log records it.
    pub async fn claim(
        self: &Arc<Partition>,
        campaign: &str,
        claim: Claim<'_>,
        actor: &str,
    ) -> Result<ClaimOutcome, CommandError> {
        self.claim_in_turn(Arrival::unordered(), campaign, claim, actor).await
    }

    /// Like [`Partition::claim`], after all claims that arrived earlier.
    pub async fn claim_in_turn(
        self: &Arc<Partition>,
        arrival: Arrival,
        campaign: &str,
        claim: Claim<'_>,
        actor: &str,
    ) -> Result<ClaimOutcome, CommandError> {
        match self.submit(arrival, campaign, claim, actor).await? {
            Submitted::Refused(verdict) => Ok(ClaimOutcome::Refused(verdict)),
            Submitted::Appended(waiter) => self.answer(waiter).await.map(ClaimOutcome::Answered),
        }
    }

    /// Waits for the answer to an appended command. In a cluster, its outcome is unknown after a while.
    pub(crate) async fn answer(&self, waiter: Waiter) -> Result<Answer, CommandError> {
        let answered = match self.cluster {
            None => waiter.await,
            Some(_) => {
                tokio::time::timeout(ANSWER_TIMEOUT, waiter).await.map_err(|_| CommandError::Unknown)?
            }
        };
        answered.unwrap_or(Err(CommandError::Unknown))
    }

    /// Appends a claim without waiting for its verdict. Claims of one task are appended in the order of the calls.
    pub(crate) async fn submit(
        self: &Arc<Partition>,
        arrival: Arrival,
        campaign: &str,
        claim: Claim<'_>,
        actor: &str,
    ) -> Result<Submitted, CommandError> {
        let mut submitted = self.pass_gate(arrival, campaign, claim, actor).await?;
        if let (Some(_), Submitted::Refused(refusal)) = (&self.cluster, &submitted)
            && self.may_be_outdated(campaign, *refusal)
        {
            // Another node may have created the campaign, or decided an earlier try of this claim, a moment ago.
            self.catch_up().await?;
            submitted = self.pass_gate(Arrival::unordered(), campaign, claim, actor).await?;
        }
        if let Submitted::Refused(verdict) = submitted {
            self.counters.refused(verdict);
        }
        Ok(submitted)
    }

    /// Appends a claim after those that arrived earlier, or refuses it.
    async fn pass_gate(
        self: &Arc<Partition>,
        arrival: Arrival,
        campaign: &str,
        claim: Claim<'_>,
        actor: &str,
    ) -> Passed {
        // A refusal takes nothing from earlier claims, so it needs no turn.
        let judged = self.judge(campaign, claim);
        if let Judgement::Refused(verdict) = judged {
            return Ok(Submitted::Refused(verdict));
        }
        let mut deadline = Instant::now() + Duration::from_millis(self.gate_wait_ms.load(Ordering::Relaxed));
        let (queued, mut passed) = Queued::new(campaign, claim, actor, deadline);
        let partition = self.clone();
        arrival.in_turn(move || {
            let try_pass = |queued: &Queued| match judged {
                Judgement::Possible(room) if room.as_of == partition.state().next_offset() => {
                    partition.try_append(queued, room)
                }
                _ => partition.try_pass(queued),
            };
            if partition.queues.join(queued, try_pass) {
                partition.counters.waits.increment(1);
            }
        });
        loop {
            if let Ok(passed) = tokio::time::timeout_at(deadline, &mut passed).await {
                return passed.unwrap_or(Err(CommandError::Unknown));
            }
            // The decider cannot do this, because it may wait for the disk.
            self.queues.end_overdue_waits(campaign);
            deadline = Instant::now() + OVERDUE;
        }
    }

    /// Appends or refuses a claim. `None` if it must wait.
    fn try_pass(&self, queued: &Queued) -> Option<Passed> {
        match self.judge(&queued.campaign, queued.claim()) {
            Judgement::Replaying => None,
            Judgement::Refused(verdict) => Some(Ok(Submitted::Refused(verdict))),
            Judgement::Possible(room) => self.try_append(queued, room),
        }
    }

    fn try_append(&self, queued: &Queued, room: Room) -> Option<Passed> {
        let mut intake = self.intake();
        let has_room = self.has_room(&intake, &queued.campaign, room);
        let append =
            |scratch: &mut _| intake.claim(scratch, &queued.campaign, queued.claim(), queued.sender());
        has_room.then(|| SCRATCH.with_borrow_mut(append).map(Submitted::Appended))
    }

    /// Lets waiting claims pass, and wakes all that wait for decided records. Call it whenever the gate may answer differently.
    pub(crate) fn announce_progress(&self) {
        self.queues.advance(|queued| self.try_pass(queued));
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

    /// Sends any other command. `actor` is the name of the API key that sent it, or empty; the log records it.
    pub async fn command(
        &self,
        campaign: &str,
        command: &Command<'_>,
        actor: &str,
    ) -> Result<Answer, CommandError> {
        self.send(campaign, command, actor)?.await
    }

    /// Like [`Partition::command`]. The verdict is [`Verdict::Stale`] if the campaign has another revision by then.
    pub async fn command_at(
        &self,
        campaign: &str,
        command: &Command<'_>,
        actor: &str,
        revision: Option<u64>,
    ) -> Result<Answer, CommandError> {
        let waiter = self.intake().command_at(&campaign.into(), command, actor, revision)?;
        self.answer(waiter).await
    }

    /// The result of a `cancel` with this verdict. It stays [`Verdict::Withdrawing`] only if the shop's table does not answer in time.
    pub async fn finish_cancel(&self, campaign: &str, verdict: Verdict) -> Verdict {
        let Verdict::Withdrawing { rank } = verdict else { return verdict };
        let result =
            || self.state().campaign(campaign).map_or(verdict, |found| found.withdrawal_verdict(rank));
        let _ = tokio::time::timeout(WITHDRAWAL_TIMEOUT, self.moved_until(|| result() != verdict)).await;
        result()
    }

    /// Like [`Partition::command`], but appends at once. So several commands in flight keep their order.
    pub fn send(
        &self,
        campaign: &str,
        command: &Command<'_>,
        actor: &str,
    ) -> Result<impl Future<Output = Result<Answer, CommandError>> + use<'_>, CommandError> {
        let waiter = self.intake().command(&campaign.into(), command, actor)?;
        Ok(self.answer(waiter))
    }

    /// Sends the commands that are due at this time, until none is left. The decider does the same, but only now and then.
    pub async fn finish_due(&self, now: Timestamp) -> Result<(), CommandError> {
        loop {
            let due: Vec<_> = due_commands(&self.state(), now, self.issuance.next_offset())
                .take(DUE_IN_FLIGHT)
                .map(|(id, command)| (id.clone(), command))
                .collect();
            let mut last = None;
            for (id, command) in &due {
                match self.intake().command(&id.as_str().into(), command, "") {
                    Ok(waiter) => last = Some(waiter),
                    Err(CommandError::Overloaded) if last.is_some() => break,
                    Err(error) => return Err(error),
                }
            }
            let Some(last) = last else { return Ok(()) };
            self.answer(last).await?;
        }
    }

    /// Tells all callers that the outcome of their commands is unknown. For the cluster's client, after it has given up on
    /// a record.
    pub fn abandon(&self) {
        self.intake().abandon();
        self.announce_progress();
    }

    /// Tells the decider to answer the commands in flight, then to end.
    pub(crate) fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
        self.log.wake();
    }
}

/// Asks the cluster for the end of a partition, and waits until this node has `reached` it.
pub(crate) async fn reach_end(
    cluster: &dyn RemoteLog,
    topic: &'static str,
    partition: u32,
    reached: impl AsyncFnOnce(Offset),
) -> Result<(), CommandError> {
    let reach = async {
        let end = cluster.end_offset(topic, partition).await?;
        reached(end).await;
        Some(())
    };
    let done = tokio::time::timeout(CATCH_UP_TIMEOUT, reach).await.ok().flatten();
    done.ok_or_else(|| CommandError::Unavailable("the Kafka cluster does not answer in time".into()))
}

thread_local! {
    static SCRATCH: std::cell::RefCell<Vec<u8>> = const { std::cell::RefCell::new(Vec::new()) };
}
