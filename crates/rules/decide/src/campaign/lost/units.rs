//! The units that stay unsold for missing wins.

use alloc::collections::BTreeMap;

use dibs_model::{Rank, Timestamp};

use crate::encoding::encode_fields;

/// Counts the missing units separately for each restore.
///
/// Example: a first restore lost 3 wins, and a second one 2. A recovered win of the first takes one of its 3
/// units. If a fourth win of the first turns up, the 2 units of the second still stay withheld.
#[derive(Default)]
pub(super) struct MissingUnits {
    /// Units that no new win gets.
    withheld: u64,
    /// Missing units that could not be withheld, because too few were free.
    ///
    /// Example: 5 wins are missing and 3 units are free, so the lost records also had 2 cancellations.
    /// Then 3 units are withheld and 2 are owed. The next 2 units that return are withheld too.
    owed: u64,
    /// The withheld and owed units of each earlier restore, by the last rank before the next restore.
    /// `settle` does not change them.
    earlier: BTreeMap<Rank, u64>,
    /// Withheld units that each recovered win has taken. They are withheld again if that win is cancelled.
    ///
    /// Example: in the lost records, Kim won and cancelled, and Lee won that unit. One unit is missing, and
    /// Kim's receipt takes it. When Kim cancels again, the unit must stay withheld for Lee.
    taken: BTreeMap<Rank, u64>,
    /// The time of the latest restore, if the limits withhold its units too.
    restored_at: Option<Timestamp>,
    /// The same for each entry of `earlier`.
    earlier_restored_at: BTreeMap<Rank, Timestamp>,
}

encode_fields!(MissingUnits { withheld, owed, earlier, taken, restored_at, earlier_restored_at });

impl MissingUnits {
    pub(super) fn withheld(&self) -> u64 {
        self.withheld
    }

    /// Begins to count for another restore, whose lost ranks follow `last`.
    pub(super) fn begin_restore(&mut self, last: Rank) {
        let latest = self.of_latest();
        *self.earlier.entry(last).or_default() += latest;
        if let Some(at) = self.restored_at.take() {
            self.earlier_restored_at.insert(last, at);
        }
    }

    /// Makes the limits withhold the units of the latest restore too.
    pub(super) fn cover_limits(&mut self, restored_at: Timestamp) {
        self.restored_at = Some(restored_at);
    }

    /// The time and the missing units of each restore that the limits withhold units for.
    pub(super) fn in_limits(&self) -> impl Iterator<Item = (Timestamp, u64)> {
        let earlier = self.earlier_restored_at.iter().map(|(last, at)| (*at, self.earlier[last]));
        earlier.chain(self.restored_at.map(|at| (at, self.of_latest()))).filter(|(_, units)| *units > 0)
    }

    /// Sets the missing units of the latest restore, and returns whether anything changed.
    ///
    /// The total of all restores is capped at `most`. Up to `available` units are withheld, and the rest is
    /// owed.
    pub(super) fn settle(&mut self, units: u64, most: u64, available: u64) -> bool {
        let before = (self.withheld, self.owed);
        let all = units.saturating_add(self.earlier.values().sum()).min(most);
        self.withheld = all.min(available);
        self.owed = all - self.withheld;
        before != (self.withheld, self.owed)
    }

    /// Counts further units as missing in the latest restore.
    pub(super) fn withhold(&mut self, units: u64) {
        self.withheld += units;
    }

    /// Takes the units of a recovered win from the restore that lost it. Takes fewer if that restore has
    /// fewer left.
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

    /// Withholds the units that a coupon returns, up to the number that is owed.
    ///
    /// Example: 1 unit is owed, and a coupon of 3 units is cancelled. Then 1 is withheld, and 2 go on sale.
    pub(super) fn withhold_from_coupon(&mut self, rank: Rank, quantity: u64) {
        self.owed += self.put_back(rank);
        let units = self.owed.min(quantity);
        self.owed -= units;
        self.withheld += units;
    }

    /// Withholds the units of a recovered reservation that expires or is cancelled.
    ///
    /// Example: Kim reserved and paid in the lost records, but the receipt proves only the reservation.
    /// It expires here although Kim has a coupon, so its unit must not be sold again.
    pub(super) fn withhold_from_reservation(&mut self, rank: Rank, quantity: u64, available: u64) {
        self.put_back(rank);
        self.withheld = (self.withheld + quantity).min(available);
    }

    fn take(&mut self, units: u64) {
        self.owed = self.owed.saturating_sub(units.saturating_sub(self.withheld));
        self.withheld = self.withheld.saturating_sub(units);
    }

    /// Credits the units that a recovered win took back to their restore. Returns their number.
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
