//! Whether a claim wins, waits or is refused. The log and the gate both ask [`Campaign::admit`].
//!
//! A claim can have several reasons for a refusal, and the first one is its verdict. So the order of the
//! checks is part of the rules, and must not change.

use dibs_model::{ClaimParams, Counter, Rule, Shortage, Timestamp, Verdict, allotment::Demand};

use super::{Campaign, schedule::Phase};
use crate::{event::Event, record::Context};

/// What a claim asks for.
#[derive(Clone, Copy, Debug)]
pub struct Claim<'a> {
    /// User id.
    pub user: &'a str,
    /// Idempotency key. Empty if there is none.
    pub key: &'a str,
    /// `None` asks for one unit, without a choice.
    pub params: Option<&'a ClaimParams>,
}

/// What the log does with a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The claim wins.
    Win,
    /// The claim joins the waitlist.
    Waitlist,
    /// The claim changes nothing, and gets this verdict.
    Refuse(Verdict),
}

impl<'a> Claim<'a> {
    /// A claim for one unit, without a choice.
    pub fn new(user: &'a str, key: &'a str) -> Claim<'a> {
        Claim { user, key, params: None }
    }
}

impl Campaign {
    /// Judges a claim that the log has at this time, and changes nothing.
    ///
    /// From [`Campaign::next_chance`] on, the log may admit a claim that this refuses.
    pub fn admit(&self, claim: Claim<'_>, now: Timestamp) -> Admission {
        match self.demand(claim) {
            Ok(demand) => self.judge(claim, &demand, now),
            Err(refusal) => Admission::Refuse(refusal),
        }
    }

    /// Judges a claim in the log, and carries the result out.
    pub(super) fn claim(
        &mut self,
        context: Context<'_>,
        claim: Claim<'_>,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        let demand = match self.demand(claim) {
            Ok(demand) => demand,
            Err(refusal) => return refusal,
        };

        match self.judge(claim, &demand, context.now) {
            Admission::Win => {
                let claimed = (context.offset, context.now);
                Verdict::Won { rank: self.add_win(context, claim, &demand, claimed, emit) }
            }
            Admission::Waitlist => {
                Verdict::Waitlisted { position: self.join_waitlist(context, claim, &demand) }
            }
            Admission::Refuse(verdict) => verdict,
        }
    }

    /// Checks the choice, quantity and facts of a claim against the definition.
    pub(super) fn demand<'a>(&self, claim: Claim<'a>) -> Result<Demand<'a>, Verdict> {
        let spec = self.spec();
        let is_plain = claim.params.is_none() && spec.allotment.is_plain();
        if is_plain || !spec.has(Rule::Allotment) {
            return Ok(Demand::PLAIN);
        }

        // Customers must not learn that a draft exists.
        let refusal = if spec.draft { Verdict::UnknownCampaign } else { Verdict::InvalidWish };
        spec.allotment.demand(claim.params.unwrap_or(ClaimParams::PLAIN)).map_err(|_| refusal)
    }

    /// Runs the checks in their fixed order: retries, the schedule, earlier waiting claims, and limits.
    ///
    /// `Admission::Refuse` means that the claim changes nothing. So it also carries the verdict of a retry,
    /// which can be a win.
    pub(super) fn judge(&self, claim: Claim<'_>, demand: &Demand<'_>, now: Timestamp) -> Admission {
        // A retry comes first. It must find its win even if the campaign has closed since.
        if let Some(verdict) = self.verdict_of_repeat(claim, demand, now) {
            return Admission::Refuse(verdict);
        }

        let round = self.spec().round_at(now);
        if let Some(refusal) = self.refusal_by_schedule(demand, round, now) {
            return Admission::Refuse(refusal);
        }

        // A user who already waits must not get a second chance.
        if self.spec().has(Rule::KeyNamesOneRequest)
            && let Some(verdict) = self.waiting_verdict(claim.user, claim.key, demand)
        {
            return Admission::Refuse(verdict);
        }
        if let Some(verdict) = self.verdict_of_entrant(claim.user, demand) {
            return Admission::Refuse(verdict);
        }

        match self.refusal_by_limits(claim.user, demand, round) {
            // Before a draw, free units belong to nobody yet. Claims enter it through the waitlist.
            None if self.awaits_draw() => self.wait_or_refuse(claim.user, demand, Verdict::SoldOut),
            None => Admission::Win,
            Some(refusal) if self.is_worth_waiting(refusal, demand, round) => {
                self.wait_or_refuse(claim.user, demand, refusal)
            }
            Some(refusal) => Admission::Refuse(refusal),
        }
    }

    /// The verdict of a claim that repeats an earlier one, or that reuses its idempotency key.
    fn verdict_of_repeat(&self, claim: Claim<'_>, demand: &Demand<'_>, now: Timestamp) -> Option<Verdict> {
        let Claim { user, key, .. } = claim;
        if self.spec().has(Rule::KeyNamesOneRequest) && self.has_won_other(user, key, demand) {
            return Some(Verdict::KeyReused);
        }
        if let Some(verdict) = self.earlier_verdict(user, key) {
            return Some(verdict);
        }

        // Without a key, only the same round, choice and quantity show that a claim is a retry.
        if key.is_empty()
            && let Some(win) = self.same_wins(user, demand, now).next()
        {
            return Some(Verdict::AlreadyWon { rank: win.rank });
        }
        None
    }

    /// Why the campaign, the round or the chosen value takes no claims at this time.
    fn refusal_by_schedule(&self, demand: &Demand<'_>, round: u32, now: Timestamp) -> Option<Verdict> {
        if self.spec().draft {
            return Some(Verdict::UnknownCampaign);
        }

        match self.phase_at(now) {
            Phase::Paused => Some(Verdict::Paused),
            Phase::Closed => Some(Verdict::Closed),
            // A value with its own times may already be over, while the campaign waits for its next round.
            Phase::Draft | Phase::Scheduled => {
                self.refusal_by_times(demand.combination, now).or(Some(Verdict::NotOpen))
            }
            Phase::Open | Phase::SoldOut => {
                if let Some(refusal) = self.refusal_by_times(demand.combination, now) {
                    return Some(refusal);
                }
                let waits_for_earlier_draw = round > self.round() && self.is_held_by_draw();
                waits_for_earlier_draw.then_some(Verdict::DrawPending)
            }
        }
    }

    /// The verdict for a user who has already entered the draw. Each user has one entry, which counts in the
    /// limits per fact.
    fn verdict_of_entrant(&self, user: &str, demand: &Demand<'_>) -> Option<Verdict> {
        if !self.awaits_draw() || !self.spec().has(Rule::WholeDraws) {
            return None;
        }

        let entry = self.waitlist.claim_of(user)?.shape;
        if entry.has_same_params(self.shape_of(demand)) {
            return Some(Verdict::Waitlisted { position: self.position_of(user)? });
        }
        let shortage = Shortage { counter: Counter::PerUser, max: entry.quantity, left: 0, next_round: 0 };
        Some(Verdict::LimitReached(shortage))
    }

    /// Why the units are not there: the stock or a limit is used up, or staff have stopped that part.
    fn refusal_by_limits(&self, user: &str, demand: &Demand<'_>, round: u32) -> Option<Verdict> {
        let shortage = self.shortage(user, demand, round);
        let refusal = self.with_stop(shortage, round, demand.combination)?;
        Some(self.with_next_opening(refusal, demand, round))
    }

    /// Whether a unit that comes back could cure a refusal. It cures neither a personal limit, nor a part
    /// that is shut, stopped or without units.
    fn is_worth_waiting(&self, refusal: Verdict, demand: &Demand<'_>, round: u32) -> bool {
        !matches!(refusal, Verdict::LimitReached(_) | Verdict::NotOpen)
            && !self.is_combination_empty(round, demand.combination)
            && self.stop_of(round, demand.combination).is_none()
    }

    /// Lets a claim join the waitlist if there is room. A user has one place there.
    fn wait_or_refuse(&self, user: &str, demand: &Demand<'_>, refusal: Verdict) -> Admission {
        let shape = self.shape_of(demand);
        match self.waitlist.claim_of(user) {
            Some(waiting) if waiting.shape.has_same_params(shape) => {
                let position = self.position_of(user).expect("the user waits");
                Admission::Refuse(Verdict::Waitlisted { position })
            }
            None if self.has_place_for(shape.choice) => Admission::Waitlist,
            _ => Admission::Refuse(refusal),
        }
    }

    /// Checks the idempotency key as the newest rules do, for a campaign with older rules. Returns the
    /// refusal, if any.
    pub fn legacy_key_verdict(&self, claim: Claim<'_>) -> Option<Verdict> {
        if self.spec().has(Rule::KeyNamesOneRequest) {
            return None;
        }

        let demand = self.demand(claim).ok()?;
        if self.has_won_other(claim.user, claim.key, &demand) {
            return Some(Verdict::KeyReused);
        }
        self.waiting_verdict(claim.user, claim.key, &demand)
    }

    /// Number of claims that can still win or wait.
    pub fn remaining_capacity(&self) -> u64 {
        self.free().saturating_add(self.free_places())
    }
}
