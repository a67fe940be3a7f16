//! Which sagas follow a win, and which record the state of that win needs (docs/decisions/0069).
//!
//! Example: Kim's saga has charged her and shipped the last pair. The shop cancels her win, and Lee gets the
//! pair. So her saga recalls the parcel, and refunds her.

use std::ops::Range;

use crate::{Coupon, CouponState, Follower, LogRecord, Machine, SagaState, stored::StoredSaga};

impl Machine {
    fn follower(&self, row: u32) -> Option<Follower> {
        let saga = StoredSaga(Some(self.table.get(row)).filter(|bytes| !bytes.is_empty())?);
        let coupon = Coupon::followed_by(serde_json::from_slice(&self.input_of(saga)).ok()?)?;
        Some(Follower { id: saga.id().to_owned(), coupon })
    }

    fn followers_in(
        &self,
        rows: impl Iterator<Item = u32>,
        campaign: &str,
        rank: u32,
    ) -> impl Iterator<Item = Follower> {
        // Two wins can have the same hash.
        let followers = rows.filter_map(|row| self.follower(row));
        followers.filter(move |saga| saga.coupon.campaign == campaign && saga.coupon.rank == rank)
    }

    /// All sagas that follow the win with this rank.
    pub(crate) fn followers(&self, campaign: &str, rank: u32) -> impl Iterator<Item = Follower> {
        self.followers_in(self.wins.rows_of(campaign, rank), campaign, rank)
    }

    /// Those of them that a cancellation would undo.
    pub fn undoable_followers(&self, campaign: &str, rank: u32) -> impl Iterator<Item = Follower> {
        let can_be_undone = |row: &u32| {
            let bytes = self.table.get(*row);
            !bytes.is_empty() && self.open(bytes).can_be_undone()
        };
        self.followers_in(self.wins.rows_of(campaign, rank).filter(can_be_undone), campaign, rank)
    }

    /// The sagas that wait for news of their wins.
    pub fn withheld_followers(&self) -> impl Iterator<Item = Follower> {
        self.wins.withheld.iter().filter_map(|row| self.follower(*row))
    }

    /// The sagas that go forward, in some rows of the table.
    pub(crate) fn running_followers(&self, rows: Range<u32>) -> impl Iterator<Item = Follower> {
        let is_running = |row: &u32| {
            let state = StoredSaga(self.table.get(*row)).header().state;
            matches!(state, SagaState::Running | SagaState::Retrying)
        };
        rows.filter(is_running).filter_map(|row| self.follower(row))
    }

    /// The record that tells a saga the state of its win. `None` if that changes nothing.
    pub fn win_record(&self, id: &str, state: CouponState) -> Option<LogRecord> {
        let saga = self.open(self.table.get(self.table.find(id)?));
        match state {
            CouponState::Cancelled { at, by } => {
                let is_followed = by.is_some() && self.wins.followed_since.is_some_and(|since| at >= since);
                let undoes = saga.is_withheld() || (is_followed && saga.can_be_undone());
                undoes.then(|| LogRecord::win_cancelled(id, by.unwrap_or_default()))
            }
            CouponState::Expired if saga.goes_forward() && !saga.knows_of_expiry() => {
                Some(LogRecord::win_expired(id))
            }
            CouponState::Lost if saga.goes_forward() => Some(LogRecord::win_lost(id)),
            _ if state.permits_commands() && saga.is_withheld() => Some(LogRecord::win_kept(id)),
            _ => None,
        }
    }
}
