//! The most units that a definition lets people win, without those that come back.
//!
//! Each round takes what the tightest limit has left. No other order gives more, because each counter covers
//! consecutive rounds. The counters of a limit are added up over its choices. So the result is an upper bound
//! if limits count by different choices.
//!
//! It is the stock of a campaign that has none of its own, so verdicts depend on it.

use alloc::{collections::BTreeSet, vec::Vec};
use core::ops::RangeInclusive;

use super::settings::CampaignSpec;
use crate::{Timestamp, allotment::Limit, limits};

impl CampaignSpec {
    /// The rounds in which a claim can win. Round 0 in a campaign without rounds.
    pub fn open_rounds(&self) -> RangeInclusive<u32> {
        let last = self.round_at(Timestamp(self.validity.until.0 - 1));
        self.allotment.rounds().map_or(0, |_| 1)..=last
    }

    /// Its `stock`, or else the sum of its rows. Above [`limits::STOCK`] if it has neither.
    pub fn total(&self) -> u64 {
        self.stock.unwrap_or_else(|| self.sum_of_rows(|_, _| 0))
    }

    /// What the limits without a person give out together. Above [`limits::STOCK`] if they have no such sum.
    /// `added` gives what own quantities add to a limit in a period.
    pub fn sum_of_rows(&self, added: impl Fn(u8, u32) -> i64) -> u64 {
        let shared = (0..).zip(self.allotment.limits()).filter(|(_, limit)| !limit.is_personal());
        self.fill_rounds(limits::STOCK + 1, shared, Limit::capacity, added)
    }

    /// Lets each round in turn give out as many units as its tightest limit has left. Returns their sum,
    /// which is at most `most`.
    pub fn fill_rounds<'a>(
        &self,
        most: u64,
        limits: impl Iterator<Item = (u8, &'a Limit)>,
        capacity: impl Fn(&Limit, u32) -> u64,
        added: impl Fn(u8, u32) -> i64,
    ) -> u64 {
        let mut tallies = Vec::from_iter(limits.map(Tally::new));
        let mut left = most;
        for round in self.open_rounds() {
            for tally in &mut tallies {
                tally.enter(round, &capacity, &added);
            }

            let taken = tallies.iter().map(|tally| tally.left).fold(left, u64::min);
            for tally in &mut tallies {
                tally.left -= taken;
            }
            left -= taken;
            if left == 0 {
                break;
            }
        }
        most - left
    }
}

/// The sum of a limit's counters in its current round or period.
struct Tally<'a> {
    index: u8,
    limit: &'a Limit,
    named_periods: BTreeSet<u32>,
    /// The capacity of all other periods, once it is needed.
    usual_capacity: Option<u64>,
    period: Option<u32>,
    left: u64,
}

impl<'a> Tally<'a> {
    fn new((index, limit): (u8, &'a Limit)) -> Tally<'a> {
        Tally {
            index,
            limit,
            named_periods: limit.named_periods(),
            usual_capacity: None,
            period: None,
            left: 0,
        }
    }

    /// Refills the limit if this round begins a new period of it.
    fn enter(&mut self, round: u32, capacity: impl Fn(&Limit, u32) -> u64, added: impl Fn(u8, u32) -> i64) {
        let period = self.limit.period(round);
        if self.period.replace(period) == Some(period) {
            return;
        }

        let capacity = if self.named_periods.contains(&period) {
            capacity(self.limit, period)
        } else {
            *self.usual_capacity.get_or_insert_with(|| capacity(self.limit, period))
        };
        self.left = capacity.saturating_add_signed(added(self.index, period));
    }
}
