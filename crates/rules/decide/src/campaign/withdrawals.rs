//! Cancels or returns unused coupons (docs/decisions/0039).
//!
//! If the shop uses coupons in its own table, the log cannot know that a coupon is unused. Freeing its unit
//! at once could oversell. So a cancellation or a return only begins a *withdrawal*. The issuer tries to
//! cancel the row, and appends `release` or `keep`.
//!
//! Example: 100 of 100 units are sold. Kim uses rank 7 at the shop's checkout, and then cancels it in Dibs.
//! The issuer finds the used row and appends `keep`, so there is no 101st winner.

use alloc::collections::BTreeMap;

use dibs_model::{Canceller, Offset, Rank, Timestamp, Verdict};

use super::Campaign;
use crate::{
    encoding::{encode_by_index, encode_fields},
    event::Event,
    record::Context,
    winners::Status,
};

/// When a win was cancelled or has returned unused, and who has caused that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cancellation {
    /// Time of the log.
    pub at: Timestamp,
    /// `None` if the command does not say.
    pub by: Option<Canceller>,
    /// Whether the shop must refund the order that has paid, if there is one.
    pub(super) asks_for_refund: bool,
}

/// Why a win gives its unit back.
#[derive(Clone, Copy)]
pub(super) enum Withdrawal {
    Cancellation {
        by: Option<Canceller>,
        asks_for_refund: bool,
    },
    /// The coupon has expired unused. A no-show gets no refund.
    Return {
        by: Option<Canceller>,
    },
}

impl Withdrawal {
    fn final_status(self) -> Status {
        match self {
            Withdrawal::Cancellation { .. } => Status::Cancelled,
            Withdrawal::Return { .. } => Status::Expired,
        }
    }
}

#[derive(Default)]
pub(super) struct Withdrawals {
    /// Includes the coupons in `pending`.
    cancellations: BTreeMap<Rank, Cancellation>,
    /// The record that has begun each withdrawal, and whether it is a return.
    pending: BTreeMap<Rank, (Offset, bool)>,
}

encode_fields!(Withdrawals { cancellations, pending });
encode_fields!(Cancellation { at, by, asks_for_refund });
encode_by_index!(Canceller);

impl Campaign {
    /// The cancellation of a win, even if its withdrawal is still pending.
    pub fn cancellation(&self, rank: Rank) -> Option<Cancellation> {
        self.withdrawals.cancellations.get(&rank).copied()
    }

    pub(super) fn is_cancelled_for_abuse(&self, rank: Rank) -> bool {
        self.cancellation(rank)
            .is_some_and(|cancellation| cancellation.by.is_some_and(Canceller::is_for_abuse))
    }

    /// The coupons that the shop's table has yet to withdraw, each with the offset of the record that asks
    /// for it.
    pub fn withdrawals(&self) -> impl Iterator<Item = (Rank, Offset)> {
        self.withdrawals.pending.iter().map(|(rank, (offset, _))| (*rank, *offset))
    }

    /// Whether this coupon is among the [withdrawals](Campaign::withdrawals).
    pub fn is_withdrawing_rank(&self, rank: Rank) -> bool {
        self.withdrawals.pending.contains_key(&rank)
    }

    /// The current verdict of the `cancel` that began the withdrawal of this coupon.
    pub fn withdrawal_verdict(&self, rank: Rank) -> Verdict {
        match self.winners.get(rank).map(|win| win.status) {
            _ if self.is_withdrawing_rank(rank) => Verdict::Withdrawing { rank },
            Some(Status::Cancelled) => Verdict::Cancelled,
            Some(Status::Expired) => Verdict::Expired { rank },
            _ => Verdict::InUse,
        }
    }

    pub(super) fn withdrawal_count(&self) -> usize {
        self.withdrawals.pending.len()
    }

    pub(crate) fn is_withdrawing(&self) -> bool {
        !self.withdrawals.pending.is_empty()
    }

    /// Gives a live, unredeemed win its final status, or begins its withdrawal. The caller serves the
    /// waitlist.
    pub(super) fn withdraw(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        withdrawal: Withdrawal,
        emit: &mut impl FnMut(Event),
    ) {
        if !self.is_withdrawing_rank(rank) && self.begin_cancellation(context, rank, withdrawal) {
            self.give_back(rank, withdrawal.final_status(), context.now, emit);
        }
    }

    /// Records a cancellation or a return. Returns whether it takes effect at once, without the shop's table.
    pub(super) fn begin_cancellation(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        withdrawal: Withdrawal,
    ) -> bool {
        let (by, asks_for_refund) = match withdrawal {
            Withdrawal::Cancellation { by, asks_for_refund } => (by, asks_for_refund),
            Withdrawal::Return { by } => (by, false),
        };
        self.withdrawals.cancellations.insert(rank, Cancellation { at: context.now, by, asks_for_refund });

        let needs_table = context.is_checkout_in_shop && self.is_unused_coupon(rank);
        if needs_table {
            self.withdrawals
                .pending
                .insert(rank, (context.offset, withdrawal.final_status() == Status::Expired));
        }
        !needs_table
    }

    pub(super) fn finish_withdrawal(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if let Some((_, is_return)) = self.withdrawals.pending.remove(&rank)
            && !self.finish_replacement(context, rank, emit)
        {
            self.release(context, rank, if is_return { Status::Expired } else { Status::Cancelled }, emit);
        }
        Verdict::Done
    }

    pub(super) fn keep(&mut self, rank: Rank) -> Verdict {
        if self.withdrawals.pending.remove(&rank).is_some() {
            self.withdrawals.cancellations.remove(&rank);
            self.drop_replacement(rank);
            self.forget_actor(rank);
        }
        Verdict::Done
    }

    pub(super) fn is_unused_coupon(&self, rank: Rank) -> bool {
        self.winners.get(rank).is_some_and(|win| win.status == Status::Won)
    }
}
