//! The shop's orders: the one that confirmed a reservation, and the one that redeemed a coupon.
//!
//! Each point of sale (till) numbers its own orders. Mistaking another till's order for a retry would spend a
//! coupon twice. So a redemption is a retry only if the order, `by` and the API key all match.
//!
//! Example: till A redeems rank 7 for its order 1001, and till B then presents rank 7 for its own order 1001.
//! Till B gets `AlreadyRedeemed`, while a retry from till A gets `Redeemed`.
//!
//! An undo may use another API key, unless that key has presented its own order with the same number.

use alloc::{boxed::Box, collections::BTreeMap};

use dibs_model::{
    Command, Rank, Verdict,
    alias::{REDEEMER, names_owner},
};

use super::Campaign;
use crate::{
    encoding::encode_fields,
    event::Event,
    record::Context,
    requests::{Action, RequestHistory},
};

/// Who redeems a coupon, or undoes that.
#[derive(Clone, Copy, Debug)]
pub struct Till<'a> {
    /// The name that it gives itself. An undo may leave it empty.
    pub by: &'a str,
    /// The name of its API key. Without it, the command is interpreted as in format 4.
    pub sender: Option<&'a str>,
}

#[derive(Default)]
pub(super) struct Orders {
    /// The orders of those redemptions that name one.
    redeeming: BTreeMap<Rank, Box<str>>,
    /// The senders of those redemptions that name one.
    senders: BTreeMap<Rank, Box<str>>,
    /// Idempotency key and order of each confirmation. Both can be empty.
    confirming: BTreeMap<Rank, (Box<str>, Box<str>)>,
    /// The published order of the latest redemption that was undone. It is only for events, and changes no
    /// verdict.
    undone: BTreeMap<Rank, Box<str>>,
    /// What is known about orders that do not have the coupon. A fact holds if its value is [`YES`].
    facts: RequestHistory,
}

const YES: u32 = 1;
const NO: u32 = 0;

encode_fields!(Orders { redeeming, senders, confirming, undone, facts });

impl Campaign {
    /// The order that has redeemed the coupon with this rank.
    pub fn order(&self, rank: Rank) -> Option<&str> {
        self.orders.redeeming.get(&rank).map(|order| &**order)
    }

    /// Like [`Campaign::order`], for events and rows. Those of earlier formats had none, and must stay the
    /// same.
    pub fn published_order(&self, rank: Rank) -> Option<&str> {
        self.order(rank).filter(|_| self.orders.senders.contains_key(&rank))
    }

    /// The order that has confirmed the win with this rank.
    pub fn confirming_order(&self, rank: Rank) -> Option<&str> {
        self.orders.confirming.get(&rank).map(|(_, order)| &**order).filter(|order| !order.is_empty())
    }

    /// Whether an order has confirmed any win.
    pub fn has_payments(&self) -> bool {
        self.orders.confirming.values().any(|(_, order)| !order.is_empty())
    }

    /// The [`Campaign::published_order`] of the latest redemption of this coupon that was undone.
    pub fn undone_order(&self, rank: Rank) -> Option<&str> {
        self.orders.undone.get(&rank).map(|order| &**order)
    }

    /// Ranks of the wins that an order with this name has redeemed or confirmed. It reads all orders.
    pub fn ranks_of_order(&self, order: &str) -> impl Iterator<Item = Rank> {
        let confirming = self.orders.confirming.iter().map(|(rank, (_, own))| (rank, own));
        let all = self.orders.redeeming.iter().chain(confirming);
        all.filter(move |(_, own)| ***own == *order && !order.is_empty()).map(|(rank, _)| *rank)
    }

    /// Whether another payment has confirmed a reservation, so that one unit would be paid twice.
    ///
    /// Example: order 1001 has confirmed rank 7. This is true for order 1002, and false for a retry of
    /// order 1001. It is also false for a request that has neither an order nor an idempotency key.
    pub fn is_confirmed_by_other(&self, rank: Rank, key: &str, order: &str) -> bool {
        self.orders.confirming.get(&rank).is_some_and(|(first_key, first_order)| match (key, order) {
            ("", "") => false,
            (key, "") => **first_key != *key,
            (_, order) => **first_order != *order,
        })
    }

    /// Whether the order of a till is known not to have the coupon.
    pub fn is_free_of_order(&self, rank: Rank, till: Till<'_>, order: &str) -> bool {
        let is_told_apart =
            !self.is_sender(rank, till) || !till.by.is_empty() && !self.is_redeemer(rank, till.by);
        self.order(rank) != Some(order) || self.is_rival(rank, till, order) && is_told_apart
    }

    /// Whether another till or order has redeemed the coupon. An empty `by` or `order` matches any.
    ///
    /// An undo must then fail, or the coupon could be spent twice. Example: order 1001 redeems rank 7, and
    /// order 1002 is rejected. The rollback of order 1002 must not make rank 7 usable again.
    pub(super) fn is_used_by_other(&self, rank: Rank, till: Till<'_>, order: &str) -> bool {
        let Some(used) = self.redemption(rank) else { return false };

        let is_other_till = !till.by.is_empty() && *used.by != *till.by;
        let is_other_order = !order.is_empty() && self.order(rank) != Some(order);
        let may_be_rival =
            self.is_rival(rank, till, order) && (till.by.is_empty() || !self.is_sender(rank, till));
        is_other_till || is_other_order || may_be_rival
    }

    /// Whether an undo must name the order that has redeemed its coupon, and names none. The retry of an
    /// accepted undo passes, because it changes nothing.
    pub(super) fn omits_redeeming_order(&self, undo: &Command<'_>) -> bool {
        let Command::UnredeemFor { rank, order, key, is_order_exact: true, .. } = undo else { return false };
        order.is_empty() && self.order(*rank).is_some() && !self.is_undone_by(*rank, key)
    }

    /// Redeems a coupon for an order. The order takes the place of an idempotency key.
    pub(super) fn redeem_for(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        till: Till<'_>,
        order: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        // The till's `sender` is the name of its API key. Commands up to format 4 have none, and keep their
        // old meaning: no order is blocked, and the order alone identifies a retry.
        let has_sender = till.sender.is_some();

        // An undo that arrives before its redemption blocks the order. The shop has given that order up, so
        // it must not spend the coupon.
        let this_till = self.till_name(rank, till.by);
        let any_till = "";
        let is_blocked_for = |name| self.has_recorded(Action::Block(name), rank, order);
        if has_sender && (is_blocked_for(this_till) || is_blocked_for(any_till)) {
            return Verdict::NotRedeemed;
        }

        let is_same_till = !has_sender || (self.is_redeemer(rank, till.by) && self.is_sender(rank, till));
        let is_retry = is_same_till && self.order(rank) == Some(order);
        let no_key = "";
        let verdict = self.redeem(context, rank, till, no_key, emit);

        match verdict {
            Verdict::AlreadyRedeemed { rank, at } if is_retry => return Verdict::Redeemed { rank, at },
            Verdict::Redeemed { .. } => self.record_redeeming_order(rank, till, order),
            _ => self.record_rejected_order(rank, till, order),
        }
        verdict
    }

    fn record_redeeming_order(&mut self, rank: Rank, till: Till<'_>, order: &str) {
        self.orders.redeeming.insert(rank, order.into());

        // This API key has the coupon now, so it is no rival any more.
        if let Some(sender) = till.sender
            && self.is_rival(rank, till, order)
        {
            self.orders.facts.insert(Action::Rival(sender), rank, order, NO);
        }
    }

    /// Remembers an order that did not get the coupon, so that its undo is understood.
    fn record_rejected_order(&mut self, rank: Rank, till: Till<'_>, order: &str) {
        let Some(sender) = till.sender else { return };
        self.record_presented(rank, self.till_name(rank, till.by), order);

        // Another till has redeemed the coupon for an order with the same number.
        if self.order(rank) == Some(order) {
            self.orders.facts.insert(Action::Rival(sender), rank, order, YES);
        }
    }

    /// Undoes the redemption of an order, unless another order has the coupon.
    pub(super) fn unredeem_for(
        &mut self,
        rank: Rank,
        till: Till<'_>,
        order: &str,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        // An undo can overtake its redemption, which must then be rejected.
        let name = self.till_name(rank, till.by);
        let has_coupon =
            self.order(rank) == Some(order) && (till.by.is_empty() || self.is_redeemer(rank, till.by));
        if till.sender.is_some() && !has_coupon && !self.has_recorded(Action::Present(name), rank, order) {
            self.orders.facts.insert(Action::Block(name), rank, order, YES);
        }

        if self.is_used_by_other(rank, till, order) {
            Verdict::NotRedeemed
        } else {
            self.unredeem(rank, key, emit)
        }
    }

    pub(super) fn set_confirmation(&mut self, rank: Rank, key: &str, order: &str) {
        self.orders.confirming.insert(rank, (key.into(), order.into()));
    }

    pub(super) fn set_sender(&mut self, rank: Rank, till: Till<'_>) {
        self.orders.senders.extend(till.sender.map(|sender| (rank, sender.into())));
    }

    /// Whether the redemption used this till's API key. True if either key is unknown.
    pub(super) fn is_sender(&self, rank: Rank, till: Till<'_>) -> bool {
        till.sender.zip(self.orders.senders.get(&rank)).is_none_or(|(own, first)| *own == **first)
    }

    /// Forgets the order of a redemption that is undone. That order may redeem the coupon again.
    pub(super) fn forget_order(&mut self, rank: Rank, by: &str) {
        match self.published_order(rank).map(Box::from) {
            Some(order) => self.orders.undone.insert(rank, order),
            None => self.orders.undone.remove(&rank),
        };
        self.orders.senders.remove(&rank);
        if let Some(order) = self.orders.redeeming.remove(&rank) {
            self.record_presented(rank, self.till_name(rank, by), &order);
        }
    }

    fn record_presented(&mut self, rank: Rank, name: &str, order: &str) {
        for by in [name, ""] {
            self.orders.facts.insert(Action::Present(by), rank, order, YES);
        }
    }

    fn has_recorded(&self, fact: Action<'_>, rank: Rank, order: &str) -> bool {
        self.orders.facts.get(fact, rank, order) == Some(YES)
    }

    fn is_rival(&self, rank: Rank, till: Till<'_>, order: &str) -> bool {
        till.sender.is_some_and(|sender| self.has_recorded(Action::Rival(sender), rank, order))
    }

    fn is_redeemer(&self, rank: Rank, by: &str) -> bool {
        self.redemption(rank).is_some_and(|used| self.till_name(rank, &used.by) == self.till_name(rank, by))
    }

    /// Maps all names that identify the coupon's owner to one name, as an erasure does. So an erasure changes
    /// no verdict.
    fn till_name<'n>(&self, rank: Rank, by: &'n str) -> &'n str {
        if self.winners.get(rank).is_some_and(|win| names_owner(by, win.user)) { REDEEMER } else { by }
    }
}
