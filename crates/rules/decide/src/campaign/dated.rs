//! Reminders and returns of *dated* wins: their choice has its own expiry, or their validity counts from the
//! opening or from their admission.
//!
//! Other wins expire in the order of the log, so a cursor is enough for them. Dated wins need queues that are
//! sorted by time.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use dibs_model::{Rank, Timestamp, UnusedCoupons, Validity};

use super::Campaign;
use crate::encoding::encode_fields;

#[derive(Default)]
pub(super) struct Dated {
    /// Each dated win, with the expiry whose reminder was due. A win stays here if a change removes its
    /// expiry.
    wins: BTreeMap<Rank, Option<Timestamp>>,
    reminders: BTreeSet<(Timestamp, Rank)>,
    returns: BTreeSet<(Timestamp, Rank)>,
}

encode_fields!(Dated { wins, reminders, returns });

impl Dated {
    pub(super) fn contains(&self, rank: Rank) -> bool {
        self.wins.contains_key(&rank)
    }

    pub(super) fn next_reminder(&self) -> Timestamp {
        self.reminders.first().map_or(Timestamp::NEVER, |(at, _)| *at)
    }

    pub(super) fn next_return(&self) -> Timestamp {
        self.returns.first().map_or(Timestamp::NEVER, |(at, _)| *at)
    }

    pub(super) fn pop_return(&mut self, now: Timestamp) -> Option<Rank> {
        pop_due(&mut self.returns, now)
    }
}

fn pop_due(queue: &mut BTreeSet<(Timestamp, Rank)>, now: Timestamp) -> Option<Rank> {
    let (at, _) = queue.first()?;
    if now < *at {
        return None;
    }
    queue.pop_first().map(|(_, rank)| rank)
}

impl Campaign {
    /// Schedules the reminder and the return of a new win, if it is dated.
    pub(super) fn add_if_dated(&mut self, rank: Rank) {
        let has_own_expiry = self.spec().allotment.has_times()
            && self.winners.get(rank).is_some_and(|win| self.times_of(&win).valid_until != Timestamp::NEVER);
        if has_own_expiry || self.counts_from_opening(rank) {
            self.add_dated(rank);
        }
    }

    pub(super) fn add_dated(&mut self, rank: Rank) {
        self.dated.wins.insert(rank, None);
        self.schedule_dated(rank);
    }

    pub(super) fn schedule_dated(&mut self, rank: Rank) {
        let Some((reminder, until)) = self.reminder_and_expiry(rank) else { return };
        if reminder != Timestamp::NEVER && self.dated.wins[&rank] != Some(until) {
            self.dated.reminders.insert((reminder, rank));
        }

        if self.spec().unused_coupons != UnusedCoupons::Keep {
            self.dated.returns.insert((until, rank));
        }
    }

    /// Removes the reminder and the return of a win, before its expiry moves.
    pub(super) fn unschedule_dated(&mut self, rank: Rank) {
        if let Some((reminder, until)) = self.reminder_and_expiry(rank) {
            self.dated.reminders.remove(&(reminder, rank));
            self.dated.returns.remove(&(until, rank));
        }
    }

    /// `None` if the win has ended, never expires, or has yet to start its validity.
    fn reminder_and_expiry(&self, rank: Rank) -> Option<(Timestamp, Timestamp)> {
        let win = self.winners.get(rank).expect("a dated win exists");
        let start = self.validity_start(&win);
        if !win.status.is_live() || start == Timestamp::NEVER {
            return None;
        }

        let until = self.valid_until(&win)?;
        let validity = Validity { until, ..self.spec().validity };
        Some((validity.reminder(start, self.spec().valid_zone.as_ref()), until))
    }

    /// Rebuilds the queues after a change of the definition.
    pub(super) fn reschedule_dated(&mut self) {
        self.dated.reminders.clear();
        self.dated.returns.clear();
        for rank in Vec::from_iter(self.dated.wins.keys().copied()) {
            self.schedule_dated(rank);
        }
    }

    pub(super) fn pop_dated_reminder(&mut self, now: Timestamp) -> Option<Rank> {
        let rank = pop_due(&mut self.dated.reminders, now)?;
        self.dated.wins.insert(rank, self.valid_until(&self.winners.get(rank)?));
        Some(rank)
    }
}
