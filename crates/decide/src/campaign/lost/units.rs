//! The units that stay unsold for missing wins.

use alloc::collections::BTreeMap;

use dibs_model::Rank;

use crate::encoding::encode_fields;

/// Counts the units of each restore apart, so that a win which is proved never frees a unit of another loss.
#[derive(Default)]
pub(super) struct MissingUnits {
    /// Units that no new win gets.
    withheld: u64,
    /// Further units, which were not free. Coupons whose cancellation or return is lost too still have them.
    owed: u64,
    /// The part of both that is for each earlier restore, by the last rank before the next restore. No `settle` changes it.
    earlier: BTreeMap<Rank, u64>,
    /// Units that each recovered win has taken. If it ends, it may have ended in the lost log too, and was not the missing one.
    taken: BTreeMap<Rank, u64>,
}

encode_fields!(MissingUnits { withheld, owed, earlier, taken });

impl MissingUnits {
    pub(super) fn withheld(&self) -> u64 {
        self.withheld
    }

    /// Begins to count for another restore, whose lost ranks follow `last`.
    pub(super) fn begin_restore(&mut self, last: Rank) {
        let latest = self.of_latest();
        *self.earlier.entry(last).or_default() += latest;
    }

    /// Sets the units of the latest restore. All restores keep `most` at most, of which `available` are there now.
    /// Returns whether that is a change.
    pub(super) fn settle(&mut self, units: u64, most: u64, available: u64) -> bool {
        let before = (self.withheld, self.owed);
        let all = units.saturating_add(self.earlier.values().sum()).min(most);
        self.withheld = all.min(available);
        self.owed = all - self.withheld;
        before != (self.withheld, self.owed)
    }

    /// Gives a recovered win the units of the restore that has lost it, as far as there are some.
    pub(super) fn take_for_win(&mut self, rank: Rank, quantity: u64) {
        let mut latest = self.of_latest();
        let kept = self.of_earlier(rank).unwrap_or(&mut latest);
        let units = quantity.min(*kept);
        *kept -= units;
        self.take(units);
        self.taken.insert(rank, units);
    }

    /// Gives units of the latest restore to a reservation whose confirmation was lost.
    pub(super) fn take_for_confirmation(&mut self, quantity: u64) {
        self.take(quantity.min(self.of_latest()));
    }

    /// Keeps the units of a coupon that has ended, as far as missing wins have none.
    pub(super) fn keep_of_coupon(&mut self, rank: Rank, quantity: u64) {
        self.owed += self.put_back(rank);
        let units = self.owed.min(quantity);
        self.owed -= units;
        self.withheld += units;
    }

    /// Keeps the units of a recovered reservation that has ended, because its confirmation may be lost too.
    pub(super) fn keep_of_reservation(&mut self, rank: Rank, quantity: u64, available: u64) {
        self.put_back(rank);
        self.withheld = (self.withheld + quantity).min(available);
    }

    fn take(&mut self, units: u64) {
        self.owed = self.owed.saturating_sub(units.saturating_sub(self.withheld));
        self.withheld = self.withheld.saturating_sub(units);
    }

    /// Counts the units that a win has taken for their restore again, and returns them.
    fn put_back(&mut self, rank: Rank) -> u64 {
        let units = self.taken.remove(&rank).unwrap_or(0);
        if let Some(kept) = self.of_earlier(rank) {
            *kept += units;
        }
        units
    }

    /// Units of the latest restore.
    pub(super) fn of_latest(&self) -> u64 {
        (self.withheld + self.owed).saturating_sub(self.earlier.values().sum())
    }

    fn of_earlier(&mut self, rank: Rank) -> Option<&mut u64> {
        self.earlier.range_mut(rank..).next().map(|(_, units)| units)
    }
}
