//! Adds up units over several rounds: those that the limits offer, and those that can still be won.
//!
//! [`Campaign::left`] answers for one round. Rounds can share the stock or a limit, so their sum can be too
//! high. This module splits a campaign along its limits, from the widest to the narrowest, and caps each sum
//! by its limit.
//!
//! Example: three days with 100 units each remain, and the week has 250 left. Each day has 100 left, and all
//! have 250.
//!
//! No verdict depends on this module.

mod sum;

use alloc::{collections::BTreeSet, vec::Vec};
use core::{iter::successors, ops::RangeInclusive};

use dibs_model::{
    Timestamp,
    allotment::{Limit, Part, Times},
};

pub use self::sum::Units;
use self::sum::{Measure, Region, Sum};
use super::Campaign;

/// Most regions that one sum visits. It is enough for 365 different days of 2,000 stores.
const SUM_STEPS: u64 = 2_000_000;
/// Most regions that the sums of one table visit together.
const TABLE_STEPS: u64 = 10 * SUM_STEPS;

/// The quantities of a campaign at one time. A [`Part`] selects a round, a value, both, or the whole
/// campaign.
pub struct Forecast<'a> {
    campaign: &'a Campaign,
    /// The first time at which a claim could win, after a timed pause.
    from: Timestamp,
    rounds: RangeInclusive<u32>,
    /// The rounds that can differ from the one before. Those between two of them are alike, and are counted
    /// once.
    turning_rounds: BTreeSet<u32>,
    steps: u64,
}

impl Campaign {
    /// Prepares the quantities at this time.
    pub fn forecast(&self, now: Timestamp) -> Forecast<'_> {
        let from = self.after_pause(now);
        Forecast {
            campaign: self,
            from,
            rounds: self.claimable_rounds(),
            turning_rounds: self.turning_rounds(from),
            steps: SUM_STEPS,
        }
    }

    /// The rounds that begin before claims end. Only round 0 in a campaign without rounds.
    pub fn claimable_rounds(&self) -> RangeInclusive<u32> {
        let first = u32::from(self.spec().allotment.rounds().is_some());
        let last = self.spec().round_at(Timestamp(self.claims_end().0 - 1));
        first..=last.max(self.last_round_with_wins())
    }

    /// The first time at which no claim can win, by the definition or because staff have closed the campaign.
    pub fn claims_end(&self) -> Timestamp {
        self.summary().closes_at.min(self.spec().ends_at()).min(self.spec().validity.until)
    }

    fn turning_rounds(&self, from: Timestamp) -> BTreeSet<u32> {
        let spec = self.spec();
        let boundaries = successors(Some(Timestamp(0)), |at| Some(spec.allotment.next_boundary(*at)))
            .take_while(|at| *at != Timestamp::NEVER);
        let timed = self.times_of_parts().chain(boundaries).chain([from]).map(|at| spec.round_at(at));
        let stopped = self.stopped_parts().map(|(part, _)| part.round);
        let mut turning = BTreeSet::from_iter(timed.chain(stopped).flat_map(|round| [round, round + 1]));

        for (index, limit) in self.shared_limits() {
            let mut special = limit.named_periods();
            special.extend(self.quantities.periods(index));
            special.insert(limit.period(self.last_round_with_wins()));
            special.extend(self.rounds_with_lost_wins().map(|round| limit.period(round)));

            let edges = special.into_iter().flat_map(|period| [period, period + 1]);
            turning.extend(edges.filter_map(|period| limit.first_round(period)));
        }
        turning
    }
}

impl Forecast<'_> {
    /// Shares the bounded work among the rows of a table.
    pub fn for_rows(self, rows: usize) -> Self {
        Forecast { steps: (TABLE_STEPS / rows.max(1) as u64).min(SUM_STEPS), ..self }
    }

    /// The units of a part that can still be won, now or later, if none comes back. Paused units count.
    pub fn left(&self, part: Part) -> Units {
        let campaign = self.campaign;
        let next = campaign.spec().opening_from(Times::ALWAYS, self.from);
        let Some(next) = next else { return Units::NONE };
        if campaign.is_closed() {
            return Units::NONE;
        }

        let region = Region::new(part, next.round..=*self.rounds.end());
        let limits = campaign.shared_limits().collect();
        Sum::new(self, Measure::Left, limits).total(region, campaign.free())
    }

    /// The units that the limits of a part offer, whether or not they are won.
    ///
    /// `None` if no limit counts by its round and value, or if there are too many counters to add up.
    pub fn quantity(&self, part: Part) -> Option<u64> {
        let campaign = self.campaign;
        let limits = Vec::from_iter(campaign.shared_limits().filter(|(_, limit)| counts_by(limit, part)));
        let region = Region::new(part, self.rounds.clone());

        if part == Part::default() {
            let mut sum = Sum::new(self, Measure::Quantity, limits);
            return Some(campaign.cached_quantity(|| sum.total(region, campaign.stock()).count));
        }
        if limits.is_empty() {
            return None;
        }
        let quantity = Sum::new(self, Measure::Quantity, limits).total(region, u64::MAX).count;
        (quantity < u64::MAX).then_some(quantity)
    }

    /// What the rows within a part add up to, whatever its own quantity is. For the whole campaign, that is
    /// the stock. `None` if no narrower limit divides it, or if there are too many counters to add up.
    pub fn sum_of_rows(&self, part: Part) -> Option<u64> {
        let own_keys = usize::from(part.round > 0) + usize::from(part.value.is_some());
        let is_narrower =
            |limit: &Limit| counts_by(limit, part) && (own_keys == 0 || limit.per().len() > own_keys);
        let limits = self.campaign.shared_limits().filter(|(_, limit)| is_narrower(limit)).collect();

        let region = Region::new(part, self.rounds.clone());
        let sum = Sum::new(self, Measure::Quantity, limits).total(region, u64::MAX).count;
        (sum < u64::MAX).then_some(sum)
    }

    /// Whether a restock that names this part raises every limit that its claims meet.
    pub fn is_restockable(&self, part: Part) -> bool {
        let axis = part.value.map(|(axis, _)| usize::from(axis));
        self.campaign.shared_limits().all(|(_, limit)| {
            let resets = limit.period(1) > 0;
            limit.axes().all(|own| Some(own) == axis) && (part.round > 0 || !resets)
        })
    }
}

/// Whether each counter of a limit lies inside or outside of a part.
fn counts_by(limit: &Limit, part: Part) -> bool {
    let has_round = part.round == 0 || limit.is_per_round();
    let has_value = part.value.is_none_or(|(axis, _)| limit.axes().any(|own| own == usize::from(axis)));
    has_round && has_value
}
