//! The use of coupons: `redeem` and `unredeem`, also for an order.

use alloc::{boxed::Box, collections::BTreeMap};

use dibs_model::{Rank, Rule, Timestamp, Verdict};

use super::Campaign;
use crate::{
    encoding::encode_fields,
    event::{Event, Redemption},
    record::Context,
    requests::Action,
    winners::Status,
};

#[derive(Default)]
pub(super) struct Coupons {
    redemptions: BTreeMap<Rank, Redemption>,
    /// The orders of those redemptions that name one.
    orders: BTreeMap<Rank, Box<str>>,
    /// Units of all redeemed coupons.
    units: u64,
}

encode_fields!(Coupons { redemptions, orders, units });
encode_fields!(Redemption { by, key, at });

impl Campaign {
    /// Redemption of the coupon with this rank.
    pub fn redemption(&self, rank: Rank) -> Option<&Redemption> {
        self.coupons.redemptions.get(&rank)
    }

    /// Number of units that are redeemed.
    pub fn redeemed(&self) -> u64 {
        self.coupons.units
    }

    /// The order that has redeemed the coupon with this rank.
    pub fn order(&self, rank: Rank) -> Option<&str> {
        self.coupons.orders.get(&rank).map(|order| &**order)
    }

    /// Whether the coupon is redeemed by somebody else or for another order. An empty text matches all.
    pub(super) fn is_used_by_other(&self, rank: Rank, by: &str, order: &str) -> bool {
        self.redemption(rank).is_some_and(|used| {
            !by.is_empty() && *used.by != *by || !order.is_empty() && self.order(rank) != Some(order)
        })
    }

    pub(super) fn redeem_for(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        by: &str,
        order: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        match self.redeem(context, rank, by, "", emit) {
            Verdict::AlreadyRedeemed { rank, at } if self.order(rank) == Some(order) => {
                Verdict::Redeemed { rank, at }
            }
            verdict @ Verdict::Redeemed { .. } => {
                self.coupons.orders.insert(rank, order.into());
                verdict
            }
            refusal => refusal,
        }
    }

    pub(super) fn redeem(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        by: &str,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        match self.winners.get(rank).map(|w| w.status) {
            Some(Status::Expired) if let Some(at) = self.returned_at(rank) => {
                Verdict::CouponExpired { rank, at }
            }
            None | Some(Status::Cancelled | Status::Expired) => Verdict::NoSuchWin,
            Some(Status::Reserved) => Verdict::Unconfirmed,
            Some(Status::Redeemed) => {
                let earlier = &self.coupons.redemptions[&rank];
                if !key.is_empty() && *earlier.key == *key && *earlier.by == *by {
                    Verdict::Redeemed { rank, at: earlier.at }
                } else {
                    Verdict::AlreadyRedeemed { rank, at: earlier.at }
                }
            }
            // Late retry of a redemption that was undone. Only rules 2 store its key.
            Some(Status::Won) if self.requests.coupons.get(Action::Redeem(by), rank, key).is_some() => {
                Verdict::NotRedeemed
            }
            Some(Status::Won) => {
                if let Some(at) = self.ended_at(rank, context.now) {
                    return Verdict::CouponExpired { rank, at };
                }
                if self.exceeds_redemptions(rank) {
                    return Verdict::SoldOut;
                }
                let redemption = Redemption { by: by.into(), key: key.into(), at: context.now };
                self.mark_redeemed(rank, redemption, emit);
                self.set_actor(rank, context.actor);
                Verdict::Redeemed { rank, at: context.now }
            }
        }
    }

    /// Whether a new redemption of this coupon would succeed.
    pub fn can_redeem(&self, rank: Rank, now: Timestamp) -> bool {
        self.winners.get(rank).is_some_and(|win| win.status == Status::Won)
            && self.ended_at(rank, now).is_none()
            && !self.exceeds_redemptions(rank)
    }

    fn exceeds_redemptions(&self, rank: Rank) -> bool {
        (1..self.redeemed() + self.units_of(rank)).contains(&self.spec().max_redemptions)
    }

    /// The end of a coupon that has returned unused. The campaign may have a later end by now.
    fn returned_at(&self, rank: Rank) -> Option<Timestamp> {
        let win = self.winners.get(rank).filter(|win| win.issued)?;
        Some(self.valid_until(&win).unwrap_or(win.timestamp))
    }

    pub(super) fn mark_redeemed(&mut self, rank: Rank, redemption: Redemption, emit: &mut impl FnMut(Event)) {
        self.winners.set(rank, Status::Redeemed, None);
        self.coupons.redemptions.insert(rank, redemption.clone());
        self.coupons.units += self.units_of(rank);
        emit(Event::Redeem { rank, redemption });
    }

    pub(super) fn refuse_unredeem(&self, rank: Rank, key: &str) -> Option<Verdict> {
        match self.winners.get(rank).map(|w| w.status) {
            _ if self.is_undone_by(rank, key) => None,
            Some(Status::Redeemed) => None,
            Some(Status::Won) => Some(Verdict::NotRedeemed),
            _ => Some(Verdict::NoSuchWin),
        }
    }

    fn is_undone_by(&self, rank: Rank, key: &str) -> bool {
        self.requests.coupons.get(Action::Unredeem, rank, key).is_some()
    }

    pub(super) fn unredeem(&mut self, rank: Rank, key: &str, emit: &mut impl FnMut(Event)) -> Verdict {
        if let Some(refusal) = self.refuse_unredeem(rank, key) {
            return refusal;
        }
        if !self.is_undone_by(rank, key) {
            self.winners.set(rank, Status::Won, None);
            let used = self.coupons.redemptions.remove(&rank).expect("a redeemed win has a redemption");
            self.coupons.orders.remove(&rank);
            self.coupons.units -= self.units_of(rank);
            self.return_if_ended(rank);
            self.forget_actor(rank);
            if self.spec().has(Rule::RetriesHaveNoEffect) {
                self.requests.coupons.insert(Action::Redeem(&used.by), rank, &used.key, rank);
                self.requests.coupons.insert(Action::Unredeem, rank, key, rank);
            }
            emit(Event::Unredeem { rank });
        }
        Verdict::Unredeemed { rank }
    }
}
