//! The path of a claim through the gate.
//!
//! A claim is judged and encoded in the thread of its caller. If it cannot win, it is refused at once. In its
//! turn, any other claim is appended, and its caller wakes for the verdict. Only a claim beyond the in-flight
//! limit goes to the queue of its campaign, where it is judged again.
//!
//! Rare waits are in boxes, because each request copies the whole future.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use dibs_decide::Claim;
use dibs_model::{Allotment, Offset, Rule, Timestamp, Verdict};
use tokio::{sync::oneshot, time::Instant};

use super::{
    Partition,
    append_queue::{Answer, AppendQueue, ClaimRecord, CommandError, Reply},
    gate::{self, Gate},
    line::Arrival,
    queue::{Passed, QueuePlace, Submitted},
};

/// Delay before a claim that has timed out at the gate checks again whether it is first in its queue.
const OVERDUE_INTERVAL: Duration = Duration::from_millis(50);

/// Outcome of a claim.
pub enum ClaimOutcome {
    /// The gate refused it. It is not in the log.
    Refused(Verdict),
    /// It is in the log and decided.
    Answered(Answer),
}

impl ClaimOutcome {
    /// The verdict, whether the gate or the log has given it.
    pub fn verdict(&self) -> Verdict {
        match self {
            ClaimOutcome::Refused(verdict) => *verdict,
            ClaimOutcome::Answered(answer) => answer.verdict,
        }
    }

    /// The time of its record. `None` if the gate has refused it.
    pub fn decided_at(&self) -> Option<Timestamp> {
        match self {
            ClaimOutcome::Refused(_) => None,
            ClaimOutcome::Answered(answer) => Some(answer.timestamp),
        }
    }
}

/// What a claim must name in a campaign.
pub enum ClaimForm {
    /// The campaign does not exist, or is a draft.
    Unknown,
    /// The campaign's rules version has no choices, quantities or facts.
    UserOnly,
    /// What this allotment asks for.
    Of(Arc<Allotment>),
}

/// What the decided records say about a claim.
#[derive(Clone, Copy)]
enum Judgement {
    Refused(Verdict),
    /// It can win, unless the claims in flight take the rest.
    Possible(InFlightLimit),
}

/// How many claims of a campaign may be appended and not yet decided. More of them could not win.
#[derive(Clone, Copy, Default)]
struct InFlightLimit {
    claims: u64,
    /// The next offset of the state that was judged.
    as_of: Offset,
}

impl InFlightLimit {
    /// The limit for a later state, without locking it. Each record in between may have been a win.
    fn at(self, next_offset: Offset) -> InFlightLimit {
        let records_since = next_offset - self.as_of;
        InFlightLimit { claims: self.claims.saturating_sub(records_since), as_of: next_offset }
    }
}

/// What the caller of a claim hears after its turn.
enum AfterTurn {
    /// The claim was appended at once, and this is its answer.
    Answered(Result<Answer, CommandError>),
    Queued(QueuePlace),
}

impl Partition {
    /// Submits a user's claim and waits for its outcome. `arrival` is its place in the order of arrival: the
    /// claim gets its *turn* to be appended after all earlier ones.
    ///
    /// `actor` is the name of the API key that sent the claim, or empty. The log records it.
    pub async fn claim_in_turn(
        self: &Arc<Partition>,
        arrival: Arrival,
        campaign: &str,
        claim: Claim<'_>,
        actor: &str,
    ) -> Result<ClaimOutcome, CommandError> {
        let submitted = match self.judge(campaign, claim) {
            Judgement::Refused(verdict) => {
                // A refusal takes nothing from earlier claims, so it needs no turn.
                drop(arrival);
                Submitted::Refused(verdict)
            }
            Judgement::Possible(limit) => {
                // Encoded before its turn, because all later claims wait during a turn.
                let record = ClaimRecord::new(campaign, claim, actor);
                let (caller, after_turn) = oneshot::channel();
                let partition = self.clone();
                arrival.in_turn(move || partition.take_turn(record, limit, caller));

                match self.receive(after_turn).await? {
                    AfterTurn::Answered(answer) => return answer.map(ClaimOutcome::Answered),
                    AfterTurn::Queued(place) => Box::pin(self.wait_in_queue(campaign, place)).await?,
                }
            }
        };

        // In a cluster, a refusal may come from an outdated state, and is then judged again.
        match self.confirm_refusal(submitted, campaign, claim, actor).await? {
            Submitted::Refused(verdict) => Ok(ClaimOutcome::Refused(verdict)),
            Submitted::Appended(waiter) => self.answer(waiter).await.map(ClaimOutcome::Answered),
        }
    }

    /// Like [`Partition::claim_in_turn`], for a claim that has no place in the line.
    pub async fn claim(
        self: &Arc<Partition>,
        campaign: &str,
        claim: Claim<'_>,
        actor: &str,
    ) -> Result<ClaimOutcome, CommandError> {
        self.claim_in_turn(Arrival::unordered(), campaign, claim, actor).await
    }

    /// Appends a claim without waiting for its verdict. Claims of one task are appended in the order of the
    /// calls.
    pub(crate) async fn submit(&self, campaign: &str, claim: Claim<'_>, actor: &str) -> Passed {
        let submitted = self.pass_gate(campaign, claim, actor).await?;
        self.confirm_refusal(submitted, campaign, claim, actor).await
    }

    /// The gate's answer to a claim at this moment. Appends nothing.
    pub fn peek(&self, campaign: &str, claim: Claim<'_>) -> Gate {
        match self.judge(campaign, claim) {
            Judgement::Refused(verdict) => Gate::Refuse(verdict),
            Judgement::Possible(limit) if self.has_capacity(&self.append_queue(), campaign, limit) => {
                Gate::Admit
            }
            Judgement::Possible(_) => Gate::Wait,
        }
    }

    /// Judges a claim without regard to those in flight.
    fn judge(&self, id: &str, claim: Claim<'_>) -> Judgement {
        // The state is out of date while the log is replayed. A limit of 0 makes every claim wait.
        if !self.is_ready() {
            return Judgement::Possible(InFlightLimit::default());
        }

        let state = self.state();
        let Some(campaign) = state.campaign(id) else {
            return Judgement::Refused(Verdict::UnknownCampaign);
        };

        // The claims in flight count later, under the lock of the append queue.
        match gate::judge(campaign, claim, self.clock.now(), state.now(), || 0) {
            Gate::Refuse(verdict) => Judgement::Refused(verdict),
            Gate::Admit | Gate::Wait => Judgement::Possible(InFlightLimit {
                claims: gate::most_in_flight(campaign),
                as_of: state.next_offset(),
            }),
        }
    }

    /// Appends a claim if the limit of its judgement still allows it. Otherwise the claim joins the queue.
    fn take_turn(&self, record: ClaimRecord, limit: InFlightLimit, caller: oneshot::Sender<AfterTurn>) {
        // No claim may overtake one that waits.
        if !self.queues.has(record.campaign()) {
            let mut append_queue = self.append_queue();
            let limit = limit.at(self.decided_to.load(Ordering::Acquire));
            if self.has_capacity(&append_queue, record.campaign(), limit) {
                append_queue.claim(record, Box::new(caller));
                return;
            }
        }

        // A caller that has gone can ask again.
        let _ = caller.send(AfterTurn::Queued(self.join_queue(record)));
    }

    fn has_capacity(&self, append_queue: &AppendQueue, campaign: &str, limit: InFlightLimit) -> bool {
        // The other nodes have about as many claims in flight.
        append_queue.in_flight(campaign) * self.nodes.load(Ordering::Relaxed) < limit.claims
    }

    /// Refuses a claim, or appends it as soon as the queue of its campaign allows.
    async fn pass_gate(&self, campaign: &str, claim: Claim<'_>, actor: &str) -> Passed {
        if let Judgement::Refused(verdict) = self.judge(campaign, claim) {
            return Ok(Submitted::Refused(verdict));
        }
        let place = self.join_queue(ClaimRecord::new(campaign, claim, actor));
        self.wait_in_queue(campaign, place).await
    }

    fn join_queue(&self, record: ClaimRecord) -> QueuePlace {
        let deadline = Instant::now() + Duration::from_millis(self.gate_wait_ms.load(Ordering::Relaxed));
        let place = self.queues.join(record, deadline, |record| self.try_pass(record));
        if place.waits {
            self.counters.waits.increment(1);
        }
        place
    }

    async fn wait_in_queue(&self, campaign: &str, mut place: QueuePlace) -> Passed {
        loop {
            if let Ok(passed) = tokio::time::timeout_at(place.deadline, &mut place.passed).await {
                return passed.unwrap_or(Err(CommandError::Unknown));
            }

            // The callers end their own waits, because the decider may be stuck at the disk.
            self.queues.end_overdue_waits(campaign);
            place.deadline = Instant::now() + OVERDUE_INTERVAL;
        }
    }

    /// Appends or refuses the claim at the front of a queue. `None` if it must wait.
    pub(super) fn try_pass(&self, record: &ClaimRecord) -> Option<Passed> {
        let limit = match record.with_claim(|claim| self.judge(record.campaign(), claim)) {
            Judgement::Refused(verdict) => return Some(Ok(Submitted::Refused(verdict))),
            Judgement::Possible(limit) => limit,
        };

        let mut append_queue = self.append_queue();
        if !self.has_capacity(&append_queue, record.campaign(), limit) {
            return None;
        }
        Some(append_queue.try_claim(record.clone()).map(Submitted::Appended))
    }

    /// Counts a refusal. In a cluster, it first judges the claim again at the end of the log (ARCHITECTURE:
    /// invariant 11).
    async fn confirm_refusal(
        &self,
        mut submitted: Submitted,
        campaign: &str,
        claim: Claim<'_>,
        actor: &str,
    ) -> Passed {
        // A moment ago, another node may have created the campaign, or decided an earlier try of this claim.
        if let Submitted::Refused(refusal) = submitted
            && self.cluster.is_some()
            && self.may_be_outdated(campaign, refusal)
        {
            let judged_again = async {
                self.catch_up().await?;
                self.pass_gate(campaign, claim, actor).await
            };
            submitted = Box::pin(judged_again).await?;
        }

        if let Submitted::Refused(verdict) = submitted {
            self.counters.refused(verdict);
        }
        Ok(submitted)
    }

    /// Whether records that this node has not decided yet can change a refusal.
    fn may_be_outdated(&self, id: &str, refusal: Verdict) -> bool {
        if refusal != Verdict::NotOpen {
            return true;
        }

        // Nobody has won before the first opening, so early crowds cause no question to the cluster. Later,
        // the user may have confirmed or cancelled a win at another node.
        let state = self.state();
        let Some(campaign) = state.campaign(id) else { return false };
        let spec = campaign.spec();
        let now = self.clock.now();
        spec.round_at(now) > 0
            || campaign.reopens_at().is_some()
            || (spec.allotment.has_times() && spec.has_begun(now))
    }

    /// What a claim must name in a campaign.
    ///
    /// A claim to an unknown campaign counts as refused, and must not be submitted. The campaign could appear
    /// meanwhile, with conditions that nobody has checked.
    pub async fn claim_form(&self, campaign: &str) -> Result<ClaimForm, CommandError> {
        let mut form = self.known_form(campaign);
        if matches!(form, ClaimForm::Unknown) {
            // Another node may have just created it.
            Box::pin(self.catch_up()).await?;
            form = self.known_form(campaign);
        }

        if matches!(form, ClaimForm::Unknown) {
            self.counters.refused(Verdict::UnknownCampaign);
        }
        Ok(form)
    }

    /// The form by the records that this node has decided.
    pub(crate) fn known_form(&self, campaign: &str) -> ClaimForm {
        match self.state().campaign(campaign).map(|campaign| campaign.spec()) {
            None => ClaimForm::Unknown,
            Some(spec) if spec.draft => ClaimForm::Unknown,
            Some(spec) if spec.has(Rule::Allotment) => ClaimForm::Of(spec.allotment.clone()),
            Some(_) => ClaimForm::UserOnly,
        }
    }
}

impl Reply for oneshot::Sender<AfterTurn> {
    fn deliver(self: Box<Self>, answer: Result<Answer, CommandError>) {
        let _ = self.send(AfterTurn::Answered(answer));
    }

    fn is_awaited(&self) -> bool {
        !self.is_closed()
    }
}
