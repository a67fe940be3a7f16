//! One sum of a [`Forecast`].

use alloc::vec::Vec;
use core::{iter::successors, ops::RangeInclusive};

use dibs_model::{
    Timestamp,
    allotment::{Limit, Part},
};

use super::Forecast;

/// A number of units.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Units {
    /// The number.
    pub count: u64,
    /// Whether the true number can be lower, because limits overlap or have too many counters
    /// (docs/decisions/0041).
    pub is_bound: bool,
}

impl Units {
    pub(super) const NONE: Units = Units { count: 0, is_bound: false };
}

/// What a counter contributes.
#[derive(Clone, Copy)]
pub(super) enum Measure {
    /// Its maximum.
    Quantity,
    /// What it has left.
    Left,
}

/// Consecutive rounds, and one value of some axes.
#[derive(Clone, Copy)]
pub(super) struct Region {
    first_round: u32,
    last_round: u32,
    combination: u32,
    /// A bit for each axis that has a value in `combination`.
    fixed: u32,
}

impl Region {
    /// A part, as far as it lies in these rounds.
    pub(super) fn new(part: Part, rounds: RangeInclusive<u32>) -> Region {
        let (combination, fixed) = part.fixed_combination();
        let (first, last) = rounds.into_inner();
        match part.round {
            0 => Region { first_round: first, last_round: last, combination, fixed },
            round => {
                Region { first_round: first.max(round), last_round: last.min(round), combination, fixed }
            }
        }
    }

    fn fixes(self, axis: usize) -> bool {
        self.fixed & 1 << axis != 0
    }

    /// The axes by which a limit divides the region.
    fn axes_of(self, limit: &Limit) -> impl Iterator<Item = usize> {
        limit.axes().filter(move |axis| !self.fixes(*axis))
    }

    /// How often a limit resets within the region.
    fn resets_of(self, limit: &Limit) -> u32 {
        limit.period(self.last_round) - limit.period(self.first_round)
    }

    /// Whether each counter of `inner` lies within one counter of `outer`.
    fn nests(self, outer: &Limit, inner: &Limit) -> bool {
        let has_axes = self.axes_of(outer).all(|axis| inner.axes().any(|own| own == axis));
        let mut resets = successors(outer.next_round(self.first_round), |round| outer.next_round(*round))
            .take_while(|round| *round <= self.last_round);

        has_axes
            && (inner.is_per_round() || resets.all(|round| inner.period(round) > inner.period(round - 1)))
    }
}

/// How a region is divided.
#[derive(Clone, Copy)]
enum Split<'a> {
    Values(usize),
    Periods(&'a Limit),
    Rounds,
}

pub(super) struct Sum<'a> {
    forecast: &'a Forecast<'a>,
    measure: Measure,
    /// The limits that cap the sum, each with its index.
    limits: Vec<(u8, &'a Limit)>,
    steps_left: u64,
}

impl<'a> Sum<'a> {
    pub(super) fn new(forecast: &'a Forecast<'a>, measure: Measure, limits: Vec<(u8, &'a Limit)>) -> Sum<'a> {
        Sum { forecast, measure, limits, steps_left: forecast.steps }
    }

    /// The units of a region, up to `most`.
    pub(super) fn total(&mut self, region: Region, most: u64) -> Units {
        if region.first_round > region.last_round {
            return Units::NONE;
        }

        self.limits.sort_by_key(|(_, limit)| (region.axes_of(limit).count(), region.resets_of(limit)));
        let are_nested = self.limits.windows(2).all(|pair| region.nests(pair[0].1, pair[1].1));
        let mut count = self.add_up(region, &self.splits(region), most);

        // With overlapping limits, each order gives another upper bound. So each limit comes first once.
        if !are_nested {
            for _ in 1..self.limits.len() {
                self.limits.rotate_left(1);
                count = self.add_up(region, &self.splits(region), count);
            }
        }

        let is_exact = are_nested && self.steps_left > 0;
        Units { count, is_bound: !is_exact && count > 0 }
    }

    /// Divides by each limit in turn. The last splits find out whether a counter has a value and a round that
    /// are open.
    fn splits(&self, mut region: Region) -> Vec<Split<'a>> {
        let mut splits = Vec::new();
        let mut has_several_rounds = region.first_round < region.last_round;

        for (_, limit) in &self.limits {
            if has_several_rounds && region.resets_of(limit) > 0 {
                has_several_rounds = !limit.is_per_round();
                splits.push(if has_several_rounds { Split::Periods(limit) } else { Split::Rounds });
            }
            for axis in region.axes_of(limit) {
                splits.push(Split::Values(axis));
                region.fixed |= 1 << axis;
            }
        }

        splits.extend(self.forecast.campaign.open_axes(region.fixed).into_iter().map(Split::Values));
        if has_several_rounds {
            splits.push(Split::Rounds);
        }
        splits
    }

    fn add_up(&mut self, region: Region, splits: &[Split<'a>], most: u64) -> u64 {
        let most = most.min(self.smallest_counter(region));
        if most == 0 || self.steps_left == 0 {
            return most;
        }
        self.steps_left -= 1;

        let sum = match splits {
            [] => self.units_in_round(region, most),
            [Split::Values(axis), rest @ ..] => {
                self.capacity_in(region).unwrap_or_else(|| self.add_values(region, *axis, rest, most))
            }
            [Split::Periods(limit), rest @ ..] => self.add_periods(region, limit, rest, most),
            [Split::Rounds, rest @ ..] => self.add_rounds(region, rest, most),
        };
        sum.min(most)
    }

    /// The units of a whole round without a visit to each value, if one limit alone divides them. So the time
    /// does not grow with the values that have their own quantity.
    fn capacity_in(&self, Region { first_round: round, last_round, fixed, .. }: Region) -> Option<u64> {
        let campaign = self.forecast.campaign;
        let mut dividing = self.limits.iter().filter(|(_, limit)| limit.axes().next().is_some());
        let (index, limit) = *dividing.next()?;

        let may_have_wins = limit.period(round) == limit.period(campaign.last_round_with_wins());
        let are_all_open = !campaign.spec().allotment.has_times() && !campaign.has_parts();
        let is_simple = round == last_round && fixed == 0 && are_all_open && !may_have_wins;
        (is_simple && dividing.next().is_none()).then(|| campaign.capacity_of((index, limit), round))
    }

    fn add_values(&mut self, region: Region, axis: usize, rest: &[Split<'a>], most: u64) -> u64 {
        let mut sum: u64 = 0;
        for (_, value) in self.forecast.campaign.spec().allotment.axes()[axis].parts() {
            let of_value =
                Region { combination: region.combination + value, fixed: region.fixed | 1 << axis, ..region };
            sum = sum.saturating_add(self.add_up(of_value, rest, most));
            if sum >= most {
                break;
            }
        }
        sum
    }

    fn add_periods(&mut self, region: Region, limit: &Limit, rest: &[Split<'a>], most: u64) -> u64 {
        let mut sum: u64 = 0;
        let mut first_round = region.first_round;
        while first_round <= region.last_round && sum < most {
            let next = limit.next_round(first_round).unwrap_or(u32::MAX).min(region.last_round + 1);
            let period = Region { first_round, last_round: next - 1, ..region };

            sum = sum.saturating_add(self.add_up(period, rest, most));
            first_round = next;
        }
        sum
    }

    fn add_rounds(&mut self, region: Region, rest: &[Split<'a>], most: u64) -> u64 {
        let end = region.last_round + 1;
        let turning_rounds = self.forecast.turning_rounds.range(region.first_round + 1..end);

        let mut sum: u64 = 0;
        let mut round = region.first_round;
        for next in turning_rounds.copied().chain([end]) {
            let each = self.add_up(Region { first_round: round, last_round: round, ..region }, rest, most);
            sum = sum.saturating_add(each.saturating_mul((next - round).into()));
            if sum >= most {
                break;
            }
            round = next;
        }
        sum
    }

    /// The smallest of the counters that contain the whole region.
    fn smallest_counter(&self, region: Region) -> u64 {
        let campaign = self.forecast.campaign;
        let mut smallest = u64::MAX;
        for (index, limit) in &self.limits {
            if region.axes_of(limit).next().is_none() && region.resets_of(limit) == 0 {
                let counter =
                    (*index, limit.period(region.first_round), limit.combination(region.combination));
                smallest = smallest.min(match self.measure {
                    Measure::Quantity => campaign.max_of(counter),
                    Measure::Left => campaign.left_in(counter),
                });
            }
        }
        smallest
    }

    /// The units of a region that is not divided any further.
    fn units_in_round(&self, region: Region, most: u64) -> u64 {
        let Forecast { campaign, from, .. } = *self.forecast;
        let Region { first_round: round, combination, fixed, .. } = region;
        let start = campaign.spec().round_start(round);

        match self.measure {
            Measure::Left => match self.first_open_time(region, start.max(from)) {
                Some(at) => campaign.add_up((round, at), combination, fixed, &[], most).all,
                None => 0,
            },
            Measure::Quantity => match self.first_open_time(region, start) {
                Some(at) if !self.was_absent(region, at) => most,
                _ => 0,
            },
        }
    }

    /// The first time from `from` on at which the values of a region are open in its round.
    fn first_open_time(&self, region: Region, from: Timestamp) -> Option<Timestamp> {
        let spec = self.forecast.campaign.spec();
        if !spec.allotment.has_times() {
            return Some(from);
        }
        let opening = spec.opening_from(spec.allotment.times_with(region.combination, region.fixed), from)?;
        (opening.round == region.first_round).then(|| opening.at.max(from))
    }

    fn was_absent(&self, region: Region, opening: Timestamp) -> bool {
        let campaign = self.forecast.campaign;
        let mut parts = campaign.parts_with(region.first_round, region.combination, region.fixed);
        parts.any(|part| campaign.was_absent(part, opening))
    }
}
