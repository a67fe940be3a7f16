//! Finds the next opening at which a sold-out choice has units, assuming that nothing changes.

use dibs_model::{
    Opening, Rule, Shortage, Timestamp, Verdict,
    allotment::{Demand, Times},
};

use super::{Campaign, admission::Claim, outlook::cached, parts::Stop};

/// Maximum number of rounds that a search tries for one combination. Verdicts depend on it.
const ROUNDS: usize = 1_000;
/// The value of `fixed` for a whole combination.
const ALL_AXES: u32 = u32::MAX;

impl Campaign {
    /// The opening that a claim with the verdict `not_open` waits for.
    pub fn opening_for(&self, claim: Claim<'_>, now: Timestamp) -> Opening {
        let now = self.after_pause(now);
        let opening = self.opening_of_choice(claim, now).unwrap_or_else(|| {
            let round = self.round_to_show(now);
            Opening { round, at: self.spec().round_start(round) }
        });
        Opening { at: self.after_pause(opening.at), ..opening }
    }

    /// The next opening of the claim's own choice. One with enough units is preferred.
    fn opening_of_choice(&self, claim: Claim<'_>, now: Timestamp) -> Option<Opening> {
        let spec = self.spec();
        if !spec.has(Rule::ChoiceTimes) {
            return None;
        }

        let demand = self.demand(claim).ok()?;
        self.first_opening_with_units(now, demand.combination, ALL_AXES, demand.quantity)
            .or_else(|| spec.opening_from(spec.allotment.times_of(demand.combination), now))
    }

    /// The next opening with units for values that have none now. `combination` and `fixed` are those of
    /// [`Campaign::left_with`].
    pub fn next_units(&self, now: Timestamp, combination: u32, fixed: u32) -> Option<Opening> {
        let now = self.after_pause(now);
        let from = self.spec().next_opening(now)?;
        let find = || self.search(from, combination, fixed, &|_, _| true);
        let found = if fixed == 0 { cached(&self.outlook.next, from, find) } else { find() };
        found.filter(|opening| now < opening.at)
    }

    /// Like [`Campaign::is_round_empty`], for one combination.
    pub(super) fn is_combination_empty(&self, round: u32, combination: u32) -> bool {
        self.shuts_empty_rows() && self.has_zero_limit(round, combination, ALL_AXES)
    }

    /// The start of the first round after this one that is not [empty](Campaign::is_round_empty). `None` if
    /// the coupons expire before it.
    pub fn opening_after_round(&self, round: u32) -> Option<Timestamp> {
        let next = (round + 1..).take(ROUNDS).find(|next| !self.is_round_empty(*next))?;
        Some(self.spec().round_start(next)).filter(|start| *start < self.spec().validity.until)
    }

    /// Whether a combination with these values is not open yet, and will have units.
    pub fn opens_later(&self, now: Timestamp, combination: u32, fixed: u32) -> bool {
        let spec = self.spec();
        if !spec.has(Rule::ChoiceTimes) {
            return false;
        }
        let Some(from) = spec.next_opening(now) else { return false };

        let round = spec.round_at(now);
        let is_early = |combination, fixed| {
            now < spec.allotment.times_with(combination, fixed).opens_at
                || self.offers_nothing(round, combination, fixed)
        };
        let find = || self.search(from, combination, fixed, &is_early).is_some();
        if fixed == 0 { cached(&self.outlook.opens_later, from, find) } else { find() }
    }

    /// Sets `next_round` of a refusal to a round that has capacity for the claim.
    /// If such a round exists and the current one has a limit of 0, a sold-out verdict becomes `NotOpen`.
    pub(super) fn with_next_opening(&self, refusal: Verdict, demand: &Demand<'_>, round: u32) -> Verdict {
        let (Verdict::Full(shortage) | Verdict::LimitReached(shortage)) = refusal else { return refusal };
        if shortage.next_round == 0 || !self.spec().has(Rule::ChoiceTimes) {
            return refusal;
        }

        let from = self.spec().round_start(shortage.next_round);
        let next = self.first_opening_with_units(from, demand.combination, ALL_AXES, demand.quantity);
        let shortage = Shortage { next_round: next.map_or(0, |opening| opening.round), ..shortage };

        match refusal {
            Verdict::LimitReached(_) => Verdict::LimitReached(shortage),
            _ if next.is_some() && self.has_zero_limit(round, demand.combination, ALL_AXES) => {
                Verdict::NotOpen
            }
            _ => Verdict::Full(shortage),
        }
    }

    /// The first opening with a unit, among the combinations that have these values and that `accepts`
    /// selects.
    fn search(
        &self,
        from: Timestamp,
        combination: u32,
        fixed: u32,
        accepts: &dyn Fn(u32, u32) -> bool,
    ) -> Option<Opening> {
        let round = self.first_round_with_units(self.spec().opening_from(Times::ALWAYS, from)?.round)?;
        let from = from.max(self.spec().round_start(round));
        self.search_axes(from, (combination, fixed), &self.axes_to_try(fixed), accepts)
    }

    /// Finds the earliest opening from `from` on at which a combination that `accepts` allows has a unit.
    ///
    /// `combination` has the values chosen so far, and `fixed` has a bit for each of their axes. `open` lists
    /// the axes that have no value yet. Each level of the recursion tries all values of one of them.
    fn search_axes(
        &self,
        from: Timestamp,
        (combination, fixed): (u32, u32),
        open: &[usize],
        accepts: &dyn Fn(u32, u32) -> bool,
    ) -> Option<Opening> {
        let Some((axis, rest)) = open.split_first() else {
            if !accepts(combination, fixed) {
                return None;
            }
            return self.first_opening_with_units(from, combination, fixed, 1);
        };

        // Choosing more values cannot make the opening earlier. So the search can stop at this lower bound.
        let lower_bound = self.first_opening_with_units(from, combination, fixed, 1)?;
        let mut earliest = None;
        for (_, part) in self.spec().allotment.axes()[*axis].parts() {
            let found = self.search_axes(
                from.max(lower_bound.at),
                (combination + part, fixed | 1 << axis),
                rest,
                accepts,
            );
            earliest = found.into_iter().chain(earliest).min();
            if earliest == Some(lower_bound) {
                break;
            }
        }
        earliest
    }

    /// The first opening, from the one in effect at `from`, in which the times, limits and stops of the fixed
    /// axes allow a quantity.
    fn first_opening_with_units(
        &self,
        mut from: Timestamp,
        combination: u32,
        fixed: u32,
        quantity: u32,
    ) -> Option<Opening> {
        let times = self.spec().allotment.times_with(combination, fixed);
        let has_ended = |round| self.stop_with(round, combination, fixed) == Some(Stop::Closed);
        if self.free() < quantity.into() || has_ended(0) {
            return None;
        }

        for _ in 0..ROUNDS {
            let opening = self.spec().opening_from(times, from)?;
            let next = self.round_after_full_limits(opening.round, combination, fixed, quantity)?;
            if next == opening.round && !has_ended(next) {
                return Some(opening);
            }
            from = self.spec().round_start(next.max(opening.round + 1));
        }
        None
    }
}
