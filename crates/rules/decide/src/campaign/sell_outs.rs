//! When units first ran out. Only reports read this, and no verdict depends on it.
//!
//! Example: 1,000 coupons are gone after 22 s. Six days later, one is cancelled and won again.
//! That win is a *refill*, and the campaign has still sold out in 22 s.

use alloc::{collections::BTreeMap, vec::Vec};

use dibs_model::{Allotment, Rank, Timestamp};

use super::Campaign;
use crate::{encoding::encode_fields, winners::Win};

/// A round, the index of a limit, and the combination of one of its counters.
type Supply = (u32, (u8, u32));

/// Stands for the stock, in place of a limit.
const STOCK: u8 = u8::MAX;

#[derive(Default)]
pub(super) struct SellOuts {
    /// The highest rank at the time when each supply first ran out.
    emptied_by: BTreeMap<Supply, Rank>,
    /// The time and the live units after the latest win that was no refill, if it emptied a supply.
    latest: Option<(Timestamp, u64)>,
    /// The same, as it was when a win first left the whole campaign without units.
    first: Option<(Timestamp, u64)>,
    /// Where the [search for a unit](Campaign::find_unit) goes on. No result depends on it.
    searched_to: u64,
}

encode_fields!(SellOuts { emptied_by, latest, first, searched_to });

impl Campaign {
    /// Whether a win took a unit that came back or was added after a sell-out in its round.
    pub fn is_refill(&self, win: &Win<'_>) -> bool {
        let emptied_by = &self.sell_outs.emptied_by;
        !emptied_by.is_empty()
            && self
                .supplies_of(win)
                .any(|supply| emptied_by.get(&supply).is_some_and(|rank| *rank < win.rank))
    }

    /// Whether a win was the first to leave the stock or one of its counters empty.
    pub fn has_emptied(&self, win: &Win<'_>) -> bool {
        let emptied_by = &self.sell_outs.emptied_by;
        !emptied_by.is_empty()
            && self.supplies_of(win).any(|supply| emptied_by.get(&supply) == Some(&win.rank))
    }

    /// When the campaign first had no units left, and the units that were taken by then. Unlike
    /// [`Campaign::sold_out_at`], it stays when units come back or are added.
    pub fn first_sell_out(&self, now: Timestamp) -> Option<(Timestamp, u64)> {
        self.sell_outs.first.or_else(|| {
            let sold_out_at = self.sold_out_at(now)?;
            // Without a mark, a reduction has taken the last free units.
            Some(self.sell_outs.latest.unwrap_or((sold_out_at, self.live())))
        })
    }

    /// Notes what the wins of one command have emptied. `earlier` is the number of wins before it.
    pub(super) fn note_sell_outs(&mut self, earlier: u32, now: Timestamp) {
        let mut has_emptied = false;
        for ordinal in earlier + 1..=self.win_count() {
            let win = self.winners.nth(ordinal).expect("ordinals have no gaps");
            let emptied = Vec::from_iter(self.supplies_of(&win).filter(|supply| self.is_empty(*supply)));
            has_emptied |= !emptied.is_empty();
            if self.brings_own_unit(win.rank) || self.is_refill(&win) {
                continue;
            }

            self.sell_outs.latest = (!emptied.is_empty()).then(|| (self.won_at(&win), self.live()));
            for supply in emptied {
                let last_rank = self.ranks();
                self.sell_outs.emptied_by.entry(supply).or_insert(last_rank);
            }
        }

        // `first_sell_out` adds up all combinations. With seats, each win would pay for that.
        if has_emptied && self.sell_outs.first.is_none() {
            match self.find_unit(now, self.sell_outs.searched_to) {
                Some(found) => self.sell_outs.searched_to = found,
                None => self.sell_outs.first = self.first_sell_out(now),
            }
        }
    }

    /// The stock, and the counters that a win shares with other users.
    fn supplies_of(&self, win: &Win<'_>) -> impl Iterator<Item = Supply> {
        let (round, combination) = self.share(win).map_or((0, 0), |share| (share.round, share.combination));
        let counters =
            self.shared_limits().map(move |(index, limit)| (index, limit.combination(combination)));
        counters.chain([(STOCK, 0)]).map(move |counter| (round, counter))
    }

    fn is_empty(&self, (round, (index, combination)): Supply) -> bool {
        match self.spec().allotment.limits().get(usize::from(index)) {
            Some(limit) => self.left_in((index, limit.period(round), combination)) == 0,
            None => self.free() == 0,
        }
    }

    /// Gives the supplies their combinations in an allotment that has replaced `before`.
    pub(super) fn renumber_sell_outs(&mut self, before: &Allotment) {
        let allotment = &self.definition.spec.allotment;
        let moved = |((round, (index, combination)), rank): (Supply, Rank)| {
            let combination = match allotment.limits().get(usize::from(index)) {
                Some(limit) => allotment.combination_with(before, combination, limit.axes())?,
                None => combination,
            };
            Some(((round, (index, combination)), rank))
        };
        self.sell_outs.emptied_by =
            core::mem::take(&mut self.sell_outs.emptied_by).into_iter().filter_map(moved).collect();
    }
}
