//! The recall of all unused coupons. Tills refuse them at once, and each `sweep` cancels a few of them.

use alloc::{boxed::Box, vec::Vec};

use dibs_model::{Canceller, Offset, Rank, Timestamp, Verdict, limits::SWEPT_WINS};

use super::{Campaign, withdrawals::Withdrawal};
use crate::{
    encoding::encode_fields,
    event::Event,
    record::Context,
    winners::{Status, Win},
};

#[derive(Default)]
pub(super) struct Recall {
    /// Empty without a recall.
    reason: Box<str>,
    /// [Ordinal](Win::ordinal) of the last win that a `sweep` has looked at.
    swept: u32,
    /// Earlier wins that became unused afterwards.
    again: Vec<Rank>,
    /// The record of the recall, or of its latest `sweep`.
    offset: Offset,
}

encode_fields!(Recall { reason, swept, again, offset });

impl Win<'_> {
    /// Whether it is an unused coupon or a pending win.
    pub fn is_unused(&self) -> bool {
        self.status == Status::Won || self.status.is_pending()
    }
}

impl Campaign {
    /// Why the coupons were recalled. `None` if they were not.
    pub fn recall_reason(&self) -> Option<&str> {
        Some(&*self.recall.reason).filter(|reason| !reason.is_empty())
    }

    /// Whether the recall has cancelled this win, or will. A coupon that is used in the shop's table is not
    /// cancelled.
    pub fn is_recalled(&self, win: &Win<'_>) -> bool {
        if self.recall_reason().is_none() {
            return false;
        }

        let canceller = self.cancellation(win.rank).and_then(|cancellation| cancellation.by);
        if canceller == Some(Canceller::Recall) {
            return true;
        }
        win.is_unused() && (win.ordinal > self.recall.swept || self.recall.again.contains(&win.rank))
    }

    /// Number of waitlisted users who have no unused win. A recall costs them only their place.
    pub fn waiting_without_unused_win(&self) -> u64 {
        self.waiting_users().filter(|user| !self.wins_of(user).any(|win| win.is_unused())).count() as u64
    }

    /// Number of wins that the recall has yet to look at, or that the shop's table has yet to withdraw.
    pub fn wins_to_recall(&self) -> u64 {
        self.recall_reason().map_or(0, |_| self.unswept() + self.withdrawal_count() as u64)
    }

    /// Whether Dibs must append a `sweep`. The ledger has all records before `issued`. Other campaigns share
    /// its issuer, so each `sweep` of a recall waits until the last one is written.
    pub fn is_due_to_sweep(&self, issued: Offset) -> bool {
        self.can_continue_draw()
            || self.is_recalling() && self.recall.offset < issued && self.withdrawal_count() < SWEPT_WINS
    }

    pub(super) fn next_sweep(&self) -> Timestamp {
        if self.is_recalling() || self.can_continue_draw() { Timestamp(0) } else { Timestamp::NEVER }
    }

    /// Whether the recall has wins left to cancel. It need not wait for a `settle`, because a closed campaign
    /// resells no unit.
    fn is_recalling(&self) -> bool {
        self.recall_reason().is_some() && self.unswept() > 0
    }

    fn unswept(&self) -> u64 {
        u64::from(self.win_count() - self.recall.swept) + self.recall.again.len() as u64
    }

    /// Returns whether the recall is new. A repeated one looks at all wins again, because the shop can undo a
    /// use in its own table.
    pub(super) fn begin_recall(&mut self, reason: &str, offset: Offset) -> bool {
        let is_new = self.recall_reason().is_none();
        self.recall = Recall { reason: reason.into(), offset, ..Recall::default() };
        is_new
    }

    pub(super) fn sweep(
        &mut self,
        context: Context<'_>,
        names_refunds: bool,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        let withdrawal =
            Withdrawal::Cancellation { by: Some(Canceller::Recall), asks_for_refund: names_refunds };
        for _ in 0..SWEPT_WINS {
            if !self.is_recalling() {
                break;
            }
            self.recall.offset = context.offset;
            let rank = self.recall.again.pop().unwrap_or_else(|| {
                self.recall.swept += 1;
                self.winners.nth(self.recall.swept).expect("it was due").rank
            });
            if self.winners.get(rank).is_some_and(|win| win.is_unused()) {
                self.withdraw(context, rank, withdrawal, emit);
            }
        }
        Verdict::Done
    }

    /// Lets the recall look at a coupon again that has become unused.
    pub(super) fn recall_if_swept(&mut self, rank: Rank) {
        if self.winners.get(rank).is_some_and(|win| win.ordinal <= self.recall.swept) {
            self.recall.again.push(rank);
        }
    }
}
