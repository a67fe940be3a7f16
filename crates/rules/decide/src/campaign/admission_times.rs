//! `valid_days` counts from the admission of a queued win (docs/decisions/0050).
//!
//! Grants pass the queue, so such wins do not expire in the order of the log. They are [dated](super::dated).

use alloc::collections::BTreeMap;

use dibs_model::{LostWin, Rank, Rule, Timestamp};

use super::Campaign;
use crate::{encoding::encode_fields, winners::Win};

const HOUR_MS: i64 = 3_600_000;

#[derive(Default)]
pub(super) struct AdmissionTimes {
    /// Whether a `dequeue` has given an older campaign [`Rule::ValidFromAdmission`].
    is_adopted: bool,
    /// When each win has left the queue. [`Timestamp::NEVER`] while it is queued.
    by_rank: BTreeMap<Rank, Timestamp>,
}

encode_fields!(AdmissionTimes { is_adopted, by_rank });

impl AdmissionTimes {
    pub(super) fn of(&self, rank: Rank) -> Option<Timestamp> {
        self.by_rank.get(&rank).copied()
    }
}

impl Campaign {
    /// Whether `valid_days` has yet to start for this win, so that its expiry is still unknown.
    pub fn awaits_validity(&self, win: &Win<'_>) -> bool {
        self.spec().validity.days > 0 && self.admission_times.of(win.rank) == Some(Timestamp::NEVER)
    }

    fn counts_from_admission(&self) -> bool {
        let has_rule = self.spec().has(Rule::ValidFromAdmission) || self.admission_times.is_adopted;
        has_rule && self.spec().validity.days > 0
    }

    /// Gives an older campaign the rule. Coupons that are issued keep their expiry.
    pub(super) fn adopt_admission_rule(&mut self) {
        if self.spec().has(Rule::ValidFromAdmission) || self.admission_times.is_adopted {
            return;
        }

        self.admission_times.is_adopted = true;
        for rank in self.queued_ranks() {
            self.defer_validity(rank);
        }
    }

    /// Keeps `valid_days` from counting while a win is queued.
    pub(super) fn defer_validity(&mut self, rank: Rank) {
        if self.counts_from_admission() {
            self.set_admission_time(rank, Timestamp::NEVER);
        }
    }

    /// Starts a deferred validity, when its win leaves the queue.
    pub(super) fn start_validity(&mut self, rank: Rank, now: Timestamp) {
        if self.admission_times.of(rank) == Some(Timestamp::NEVER) {
            self.set_admission_time(rank, now);
        }
    }

    /// Starts the validity of a recovered win, whose admission was lost with the end of the log.
    ///
    /// A ledger row has the expiry that its owner knows. A receipt tells no admission, so in a paced campaign
    /// the win is admitted now.
    pub(super) fn recover_validity(&mut self, lost: &LostWin, now: Timestamp) {
        let win = self.winners.get(lost.rank).expect("a recovered win exists");
        let was_queued = self.admission_times.of(lost.rank).is_some();

        match lost.coupon_expiry.map(Timestamp) {
            Some(expiry) if self.spec().validity.days > 0 => {
                if was_queued || self.defined_expiry(&win) < expiry {
                    self.set_admission_time(lost.rank, self.start_for(&win, expiry));
                }
            }
            None if self.counts_from_admission() && self.is_paced() && !was_queued && !lost.confirmed => {
                self.set_admission_time(lost.rank, now.max(self.validity_start(&win)));
            }
            _ => self.start_validity(lost.rank, now),
        }
    }

    /// A time from which `valid_days` gives a win this expiry.
    fn start_for(&self, win: &Win<'_>, expiry: Timestamp) -> Timestamp {
        let earliest = Timestamp(expiry.0 - i64::from(self.spec().validity.days) * 24 * HOUR_MS);
        // In a zone, the first day can begin later, and have 25 hours.
        let mut starts = (0..=25).map(|hours| Timestamp(earliest.0 + hours * HOUR_MS));
        let start = starts.find(|start| self.expiry_from(win, *start) >= expiry);
        start.unwrap_or(earliest).max(self.won_at(win))
    }

    fn set_admission_time(&mut self, rank: Rank, at: Timestamp) {
        self.unschedule_dated(rank);
        self.admission_times.by_rank.insert(rank, at);
        self.add_dated(rank);
    }
}
