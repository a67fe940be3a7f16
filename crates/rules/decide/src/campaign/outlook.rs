//! Computes how many units can still be won, for the status, the choices and the refusals.
//!
//! The result is 0 if and only if no claim could win. It is exact for nested limits, such as per store, and
//! per store and item. For overlapping limits, such as per store and per item, it is an upper bound.

use alloc::vec::Vec;

use dibs_model::{Offset, Opening, Timestamp};
use once_cell::sync::OnceCell;

use super::{Campaign, parts::Stop};
use crate::encoding::{Encoded, Reader};

/// Maximum number of combinations that one query visits. With more, only the limits of the fixed choices
/// count.
pub(super) const COMBINATIONS: u64 = 250_000;

/// Caches the first result of each query until the next command, by round or time. Refusals in a rush repeat
/// the same queries.
#[derive(Default)]
pub(super) struct Outlook {
    left: OnceCell<((u32, Timestamp), Left)>,
    pub(super) next: OnceCell<(Timestamp, Option<Opening>)>,
    pub(super) opens_later: OnceCell<(Timestamp, bool)>,
    /// The quantity of the whole campaign, by [`Campaign::quantity_version`]. It outlasts the commands of
    /// customers.
    quantity: OnceCell<((Offset, u64), u64)>,
}

impl Encoded for Outlook {
    fn encode_into(&self, _: &mut Vec<u8>) {}

    fn read(_: &mut Reader<'_>) -> Option<Outlook> {
        Some(Outlook::default())
    }
}

/// Units that can still be won.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Left {
    /// Including the units of paused parts.
    pub all: u64,
    /// Excluding the units of paused parts.
    pub unpaused: u64,
}

impl Left {
    fn at_most(self, units: u64) -> Left {
        Left { all: self.all.min(units), unpaused: self.unpaused.min(units) }
    }
}

/// Returns the cached result for this key, or computes it. Only the first key is cached.
pub(super) fn cached<K: Copy + Eq, T: Copy>(cache: &OnceCell<(K, T)>, key: K, compute: impl Fn() -> T) -> T {
    let (cached_key, result) = *cache.get_or_init(|| (key, compute()));
    if cached_key == key { result } else { compute() }
}

impl Campaign {
    /// Drops the cached results that a command may have changed.
    pub(super) fn reset_outlook(&mut self) {
        let Outlook { quantity, .. } = core::mem::take(&mut self.outlook);
        if quantity.get().is_some_and(|(version, _)| *version == self.quantity_version()) {
            self.outlook.quantity = quantity;
        }
    }

    /// The latest change, and the stock. A grant adds units without an entry in the history.
    fn quantity_version(&self) -> (Offset, u64) {
        (self.changes().next_back().map_or(0, |change| change.offset), self.stock)
    }

    pub(super) fn cached_quantity(&self, compute: impl FnOnce() -> u64) -> u64 {
        self.outlook.quantity.get_or_init(|| (self.quantity_version(), compute())).1
    }

    /// What can still be won in a round, by whatever choice. It counts the values that are open now, or at
    /// the start of a later round.
    pub fn left(&self, now: Timestamp, round: u32) -> Left {
        let until = self.spec().allotment.next_boundary(now);
        cached(&self.outlook.left, (round, until), || self.left_with(now, round, 0, 0))
    }

    /// Like [`Campaign::left_with`], as shown to customers. It is 0 once the campaign has closed.
    pub fn offered(&self, now: Timestamp, round: u32, combination: u32, fixed: u32) -> Left {
        match fixed {
            _ if self.is_over(now) => Left::default(),
            0 => self.left(now, round),
            _ => self.left_with(now, round, combination, fixed),
        }
    }

    /// What can still be won in a round with the values that `combination` has in some axes. `fixed` has a
    /// bit for each of them.
    pub fn left_with(&self, now: Timestamp, round: u32, combination: u32, fixed: u32) -> Left {
        let at = now.max(self.spec().round_start(round));
        self.add_up((round, at), combination, fixed, &self.axes_to_try(fixed), self.available(round))
    }

    /// The number of a combination with a unit that can be won now. The search starts at `from`, and wraps
    /// around. So a caller that passes its last result visits a sold-out combination once, and not each time.
    pub(super) fn find_unit(&self, now: Timestamp, from: u64) -> Option<u64> {
        let round = self.spec().round_at(now);
        if self.available(round) == 0 {
            return None;
        }

        let axes = self.axes_to_try(0);
        let fixed = axes.iter().map(|axis| 1 << axis).sum();
        let count = self.combinations(&axes);
        (from..from + count).map(|number| number % count).find(|number| {
            self.add_up((round, now), self.nth_combination(&axes, *number), fixed, &[], 1).all > 0
        })
    }

    /// Counts through the values of some axes like an odometer.
    pub(super) fn nth_combination(&self, axes: &[usize], mut number: u64) -> u32 {
        let mut combination = 0;
        for axis in axes.iter().map(|axis| &self.spec().allotment.axes()[*axis]) {
            combination += axis.nth_part((number % u64::from(axis.len())) as u32);
            number /= u64::from(axis.len());
        }
        combination
    }

    pub(super) fn axes_to_try(&self, fixed: u32) -> Vec<usize> {
        // The caller may ask for each value of an axis.
        if self.combinations(&self.open_axes(0)) > COMBINATIONS { Vec::new() } else { self.open_axes(fixed) }
    }

    /// The axes that a limit without a person, a stop or `choice_times` names, apart from the fixed ones.
    /// Those of wider limits come first.
    pub(super) fn open_axes(&self, fixed: u32) -> Vec<usize> {
        let allotment = &self.spec().allotment;
        let width = |axis: usize| {
            let limits = self.shared_limits().filter(|(_, limit)| limit.axes().any(|own| own == axis));
            let can_be_shut =
                self.has_stops() && !allotment.axes()[axis].is_fact() || allotment.is_timed(axis);
            limits.map(|(_, limit)| limit.axes().count()).chain(can_be_shut.then_some(usize::MAX)).min()
        };

        let mut open: Vec<usize> = (0..allotment.axes().len())
            .filter(|axis| fixed & 1 << axis == 0 && width(*axis).is_some())
            .collect();
        open.sort_by_key(|axis| width(*axis));
        open
    }

    pub(super) fn combinations(&self, axes: &[usize]) -> u64 {
        axes.iter().map(|axis| u64::from(self.spec().allotment.axes()[*axis].len())).product()
    }

    /// Counts the units that can still be won in a round at the time `at`, up to `most`.
    ///
    /// `combination` has the values chosen so far, such as store A, and `fixed` has a bit for each of their
    /// axes. `open` lists the axes that have no value yet. Each level of the recursion adds up all values of
    /// one of them, and caps the sum by the limits of the chosen values.
    pub(super) fn add_up(
        &self,
        (round, at): (u32, Timestamp),
        combination: u32,
        fixed: u32,
        open: &[usize],
        most: u64,
    ) -> Left {
        let times = self.spec().allotment.times_with(combination, fixed);
        if self.spec().allotment.has_times() && !(times.opens_at..times.claims_end()).contains(&at) {
            return Left::default();
        }
        let stop = self.stop_with(round, combination, fixed);
        if stop == Some(Stop::Closed) {
            return Left::default();
        }
        let is_paused = stop == Some(Stop::Paused);
        let most = most.min(self.available_in(round, combination, |axis| fixed & 1 << axis != 0));

        let mut sum = Left { all: most, unpaused: most };
        if let Some((axis, rest)) = open.split_first() {
            sum = Left::default();
            for (_, value) in self.spec().allotment.axes()[*axis].parts() {
                let has_reached_cap = sum.unpaused >= most || (is_paused && sum.all >= most);
                if has_reached_cap {
                    break;
                }
                let left = self.add_up((round, at), combination + value, fixed | 1 << axis, rest, most);
                sum.all += left.all;
                sum.unpaused += left.unpaused;
            }
        }

        if is_paused {
            sum.unpaused = 0;
        }
        sum.at_most(most)
    }

    /// The round that customers claim or wait for at this time. Between rounds, it skips rounds without
    /// units.
    pub fn round_to_show(&self, now: Timestamp) -> u32 {
        let now = self.after_pause(now);
        let round = self.spec().round_to_claim(now);
        let is_coming = round > self.spec().round_at(now);
        if is_coming && let Some(opening) = self.next_units(now, 0, 0) {
            return opening.round;
        }
        round
    }
}
