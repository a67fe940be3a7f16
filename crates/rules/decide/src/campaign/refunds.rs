//! Only the order that has paid for a coupon refunds it, and each payment has one refunder
//! (docs/decisions/0068).
//!
//! A payment provider's notices arrive late, twice, and in any sequence.
//!
//! Example: Kim's first card is declined, and order 1002 pays for rank 7 with her second one.
//! The notice of the first card then cancels rank 7 without an order, and gets `WrongOrder`.

use dibs_model::{Canceller, Command, Rank, Verdict, alias};

use super::Campaign;
use crate::{
    encoding::encode_fields,
    requests::{Action, RequestHistory},
    winners::Status,
};

#[derive(Default)]
pub(super) struct Refunds {
    /// Refunded orders that have not paid for their win: second payments, and those whose refund has
    /// overtaken their `confirm`.
    unconfirmed: RequestHistory,
}

encode_fields!(Refunds { unconfirmed });

/// What a `cancel` says about its sender and the payment.
#[derive(Clone, Copy)]
pub(super) struct CancelRequest<'a> {
    pub(super) by: Option<Canceller>,
    pub(super) order: Option<&'a str>,
    pub(super) names_refund: bool,
}

impl Campaign {
    /// Whether a coupon has ended, and the shop must now refund its [paying order](Campaign::paying_order).
    pub fn is_refund_due(&self, rank: Rank) -> bool {
        let is_cancelled = self.winners.get(rank).is_some_and(|win| win.status == Status::Cancelled);
        is_cancelled
            && self.cancellation(rank).is_some_and(|cancellation| cancellation.asks_for_refund)
            && self.replaced_by(rank).is_none()
            && self.paying_order(rank).is_some()
    }

    /// Whether a command would make a refund due, if it is accepted.
    pub fn would_owe_refund(&self, command: &Command<'_>) -> bool {
        let Command::Cancel { rank: Some(rank), by, order, names_refund, .. } = command else { return false };
        let request = CancelRequest { by: *by, order: order.as_deref(), names_refund: *names_refund };
        self.cancellation(*rank).is_none()
            && self.paying_order(*rank).is_some()
            && self.asks_for_refund(*rank, request)
    }

    /// Whether a `cancel` leaves the refund to whoever reads its event. A backend that names the paying order
    /// gives the money back itself, also if it acts for a customer. Staff never do.
    pub(super) fn asks_for_refund(&self, rank: Rank, request: CancelRequest<'_>) -> bool {
        let is_from_staff = matches!(request.by, Some(Canceller::Staff | Canceller::StaffForAbuse));
        let names_payment = request.order.is_some() && request.order == self.paying_order(rank);
        request.names_refund && (is_from_staff || !names_payment)
    }

    /// Whether an order needs no further refund. A `cancel` has named it, or the coupon that it has paid for
    /// has ended, whose event names it. A replacement is no end.
    pub fn is_refunded(&self, rank: Rank, order: &str) -> bool {
        if self.paying_order(rank) != Some(order) {
            return self.refunds.unconfirmed.get(Action::Cancel, rank, order).is_some();
        }
        self.winners.get(self.last_replacement(rank)).is_some_and(|win| !win.status.is_live())
    }

    /// The order that has paid for a coupon, or for one that it replaces. After a transfer, that is the order
    /// of an earlier owner, so only the shop may see it.
    pub fn paying_order(&self, rank: Rank) -> Option<&str> {
        self.with_replaced_ranks(rank).find_map(|rank| self.confirming_order(rank))
    }

    /// The user's win that this order has paid for, or for which it was refunded.
    pub(super) fn rank_of_payment(&self, user: &str, order: &str) -> Option<Rank> {
        let mut ranks = self.winners.wins_of(user).map(|win| win.rank);
        self.rank_confirmed_by(user, order).or_else(|| ranks.find(|rank| self.is_refunded(*rank, order)))
    }

    /// Whether another order has paid for a coupon that still exists, perhaps as its replacement.
    pub(super) fn is_paid_by_other(&self, rank: Rank, request: CancelRequest<'_>) -> bool {
        let Some(order) = request.order else { return false };
        // Under the older rules, a transfer has hidden the payment.
        let paying = if request.names_refund { self.paying_order(rank) } else { self.confirming_order(rank) };

        self.has_coupon(rank) && paying.is_some_and(|paying| paying != order)
    }

    /// Whether a payment's command names a paid coupon whose winner or order is erased. Its verdict would say
    /// that the payment has bought nothing, so the shop would refund a coupon that stays valid.
    pub fn names_erased_payment(&self, command: &Command<'_>) -> bool {
        let (Command::Confirm { user, rank: Some(rank), order, .. }
        | Command::Cancel { user, rank: Some(rank), order: Some(order), .. }) = command
        else {
            return false;
        };
        let (Some(win), Some(paying)) = (self.winners.get(*rank), self.paying_order(*rank)) else {
            return false;
        };
        let hides = |stored: &str, named: &str| alias::is_alias(stored) && stored != named;
        !order.is_empty() && self.has_coupon(*rank) && (hides(win.user, user) || hides(paying, order))
    }

    /// Whether the coupon of a win exists, perhaps as its replacement.
    fn has_coupon(&self, rank: Rank) -> bool {
        let current = self.winners.get(self.last_replacement(rank));
        current.is_some_and(|win| matches!(win.status, Status::Won | Status::Redeemed))
    }

    /// Remembers the order of a `cancel`. After any other `refusal` than these, the customer keeps the coupon
    /// for this order.
    pub(super) fn record_refund(&mut self, rank: Rank, order: &str, refusal: Option<Verdict>) {
        let has_no_coupon = matches!(refusal, None | Some(Verdict::WrongOrder | Verdict::Expired { .. }));
        if has_no_coupon && self.paying_order(rank) != Some(order) {
            self.refunds.unconfirmed.insert(Action::Cancel, rank, order, rank);
        }
    }
}
