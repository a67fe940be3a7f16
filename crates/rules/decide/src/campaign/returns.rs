//! Coupons that expire unused, and return to the stock.

use alloc::vec::Vec;

use dibs_model::{Canceller, Rank, Rule, Timestamp, UnusedCoupons};

use super::{Campaign, withdrawals::Withdrawal};
use crate::{encoding::encode_fields, event::Event, record::Context};

#[derive(Default)]
pub(super) struct Returns {
    /// [Ordinal](crate::Win::ordinal) of the last win whose coupon has expired. Later wins expire later,
    /// unless they are dated.
    checked: u32,
    /// Earlier wins whose redemption was undone afterwards.
    undone: Vec<Rank>,
}

encode_fields!(Returns { checked, undone });

impl Campaign {
    /// When the next unused coupon returns to the stock. Never between a restore and its `settle`, to prevent
    /// overselling.
    ///
    /// Example: rank 7 expires at 18:00, and its `redeem` at 17:55 is lost.
    /// If it returned at 18:00, a unit that is already spent would be sold again.
    pub(super) fn next_return(&self) -> Timestamp {
        if self.spec().unused_coupons == UnusedCoupons::Keep || self.awaits_settlement() {
            Timestamp::NEVER
        } else if self.returns.undone.is_empty() {
            // The cursor counts from the win, so that a dated coupon that expires later does not hold it up.
            let next = self.winners.nth(self.returns.checked + 1);
            let at_cursor = next.map_or(Timestamp::NEVER, |win| self.expiry_from(&win, self.won_at(&win)));
            at_cursor.min(self.dated.next_return())
        } else {
            Timestamp(0)
        }
    }

    pub(super) fn return_unused(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) {
        while self.next_return() <= context.now {
            let due = self.dated.pop_return(context.now).or_else(|| self.returns.undone.pop());
            if let Some(rank) = due.or_else(|| self.advance_returns())
                && self.is_unused_coupon(rank)
            {
                let by = self.spec().has(Rule::ExpiryIsNamed).then_some(Canceller::Expiry);
                self.freeze_expiry(rank);
                self.withdraw(context, rank, Withdrawal::Return { by }, emit);
            }
        }
    }

    /// Moves the cursor to the next win, and returns it unless it is dated.
    fn advance_returns(&mut self) -> Option<Rank> {
        self.returns.checked += 1;
        let rank = self.winners.nth(self.returns.checked).expect("it was due").rank;
        (!self.dated.contains(rank)).then_some(rank)
    }

    /// Schedules the return of a coupon again, after its redemption was undone.
    pub(super) fn return_if_ended(&mut self, rank: Rank) {
        if self.dated.contains(rank) {
            self.schedule_dated(rank);
        } else if self.winners.get(rank).is_some_and(|win| win.ordinal <= self.returns.checked) {
            self.returns.undone.push(rank);
        }
    }

    /// Resets the cursor after a change of the validity, so that all coupons are checked against their new
    /// expiry.
    pub(super) fn restart_returns(&mut self) {
        self.returns = Returns::default();
    }
}
