//! What a user can get now, for a shop's page. This is a view: it asks the checks that judge a claim.
//!
//! The page asks before its user has chosen everything. An axis without a value then stands for any value.

use alloc::vec::Vec;

use dibs_model::{
    ClaimParams, Counter, Shortage, Timestamp, Verdict,
    allotment::{Demand, ParamsError},
};

use super::{
    Campaign,
    admission::{Admission, Claim},
    outlook::COMBINATIONS,
    schedule::Phase,
};

/// An idempotency key that no request can have, so that the claim is no retry.
const NEW_KEY: &str = "\0";

/// What a new claim of one user would meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Availability {
    /// What the log would do with the claim, or with the best one that the open axes allow.
    pub admission: Admission,
    /// Units that anybody can win now. It is 0 outside the opening times.
    pub remaining: u64,
    /// The next opening with units. At a personal limit, it is the first one at which that limit has room.
    pub next_opening: Option<Timestamp>,
}

impl Campaign {
    /// Judges a new claim at this time, and changes nothing. `params` may lack choices and facts.
    pub fn availability(
        &self,
        user: &str,
        params: &ClaimParams,
        now: Timestamp,
    ) -> Result<Availability, ParamsError> {
        let (demand, fixed) = self.spec().allotment.partial_demand(params)?;
        let admission = self.best_admission(user, demand, fixed, now);

        let next_opening = match admission {
            _ if self.is_over(now) || self.is_paused() => None,
            Admission::Refuse(Verdict::AlreadyWon { .. }) => None,
            Admission::Refuse(Verdict::LimitReached(Shortage { next_round, .. })) => {
                (next_round > 0).then(|| self.spec().round_start(next_round))
            }
            _ => self.next_opening_with_units(now, demand.combination, fixed),
        };
        Ok(Availability { admission, remaining: self.units_at(now, demand.combination, fixed), next_opening })
    }

    /// Tries the values of the open axes, and returns the admission that promises most.
    fn best_admission(&self, user: &str, demand: Demand<'_>, fixed: u32, now: Timestamp) -> Admission {
        let open =
            Vec::from_iter((0..self.spec().allotment.axes().len()).filter(|axis| fixed & 1 << axis == 0));
        let judge = |number| {
            let combination = demand.combination + self.nth_combination(&open, number);
            self.judge(Claim::new(user, NEW_KEY), &Demand { combination, ..demand }, now)
        };

        let mut best = judge(0);
        for number in 1..self.combinations(&open).min(COMBINATIONS) {
            if !self.may_other_value_do_better(best, fixed, now) {
                break;
            }
            best = core::cmp::min_by_key(best, judge(number), distance_from_win);
        }
        best
    }

    /// Ends the search early, because a crowd reloads the page before the opening and after the last unit.
    fn may_other_value_do_better(&self, best: Admission, fixed: u32, now: Timestamp) -> bool {
        let allotment = &self.spec().allotment;
        let counts_by_open_axis = |counter| match counter {
            Counter::Stock | Counter::PerUser => false,
            Counter::Part { axis, .. } => axis.is_some_and(|axis| fixed & 1 << axis == 0),
            Counter::Limit(index) => {
                allotment.limits()[usize::from(index)].axes().any(|axis| fixed & 1 << axis == 0)
            }
        };

        match best {
            Admission::Win => false,
            Admission::Waitlist => !self.awaits_draw() && self.free() > 0,
            Admission::Refuse(Verdict::LimitReached(full)) => counts_by_open_axis(full.counter),
            Admission::Refuse(Verdict::Full(full)) => {
                counts_by_open_axis(full.counter) || self.has_waitlist_capacity()
            }
            Admission::Refuse(_) => {
                allotment.has_times() || matches!(self.phase_at(now), Phase::Open | Phase::SoldOut)
            }
        }
    }

    /// Like [`Campaign::offered`], but without the units of a round that has yet to open.
    fn units_at(&self, at: Timestamp, combination: u32, fixed: u32) -> u64 {
        let round = self.spec().round_at(at);
        let waits_for_earlier_draw = round > self.round() && self.is_held_by_draw();
        if self.phase_at(at) != Phase::Open || waits_for_earlier_draw {
            return 0;
        }
        self.offered(at, round, combination, fixed).unpaused
    }

    /// Like [`Campaign::next_units`], but the end of a pause is an opening too.
    fn next_opening_with_units(&self, now: Timestamp, combination: u32, fixed: u32) -> Option<Timestamp> {
        if let Some(at) = self.reopens_after(now)
            && self.units_at(at, combination, fixed) > 0
        {
            return Some(at);
        }
        self.next_units(now, combination, fixed).map(|opening| opening.at)
    }
}

/// Orders the admissions of several choices. A refusal that time will lift comes before a final one.
fn distance_from_win(admission: &Admission) -> u8 {
    match admission {
        Admission::Win => 0,
        Admission::Waitlist => 1,
        Admission::Refuse(Verdict::Waitlisted { .. }) => 2,
        Admission::Refuse(Verdict::LimitReached(_)) => 3,
        Admission::Refuse(Verdict::Paused | Verdict::DrawPending) => 4,
        Admission::Refuse(Verdict::NotOpen) => 5,
        Admission::Refuse(Verdict::SoldOut | Verdict::Full(_)) => 6,
        Admission::Refuse(_) => 7,
    }
}
