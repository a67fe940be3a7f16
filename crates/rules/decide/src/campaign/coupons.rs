//! The use of coupons: `redeem` and `unredeem`.

use alloc::collections::BTreeMap;

use dibs_model::{Rank, Rule, Timestamp, Verdict};

use super::{Campaign, Till};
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
    /// Units of all redeemed coupons.
    units: u64,
    are_redemptions_stopped: bool,
}

encode_fields!(Coupons { redemptions, units, are_redemptions_stopped });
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

    /// Spends a coupon, or says why the till must not accept it.
    pub(super) fn redeem(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        till: Till<'_>,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        let Some(win) = self.winners.get(rank) else { return Verdict::NoSuchWin };
        match win.status {
            Status::Won => self.redeem_unused(context, rank, till, key, emit),
            Status::Redeemed => self.verdict_of_redeemed(rank, till, key),
            Status::Expired if let Some(at) = self.returned_at(rank) => Verdict::CouponExpired { rank, at },
            Status::Cancelled | Status::Queued | Status::Reserved if self.is_recalled(&win) => {
                Verdict::Recalled
            }
            Status::Cancelled | Status::Expired => Verdict::NoSuchWin,
            Status::Queued | Status::Reserved => Verdict::Unconfirmed,
        }
    }

    fn redeem_unused(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        till: Till<'_>,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        // A late retry must not spend the coupon again. From rules 2 on, the key of an undone redemption is
        // stored. Example: a till redeems rank 7 with key `k1`, and undoes that. A delayed retry with `k1` is
        // rejected, and rank 7 stays unused.
        if self.requests.coupons.get(Action::Redeem(till.by), rank, key).is_some() {
            return Verdict::NotRedeemed;
        }
        if let Some(refusal) = self.refuse_redemption(rank, context.now) {
            return refusal;
        }

        let redemption = Redemption { by: till.by.into(), key: key.into(), at: context.now };
        self.mark_redeemed(rank, redemption, emit);
        self.set_actor(rank, context.actor);
        self.set_sender(rank, till);
        Verdict::Redeemed { rank, at: context.now }
    }

    /// The verdict for a coupon that is already spent. Only a retry of that redemption succeeds.
    fn verdict_of_redeemed(&self, rank: Rank, till: Till<'_>, key: &str) -> Verdict {
        let earlier = &self.coupons.redemptions[&rank];
        let has_same_key = !key.is_empty() && *earlier.key == *key;
        let is_same_till = *earlier.by == *till.by && self.is_sender(rank, till);

        if has_same_key && is_same_till {
            Verdict::Redeemed { rank, at: earlier.at }
        } else {
            Verdict::AlreadyRedeemed { rank, at: earlier.at }
        }
    }

    /// Whether a new redemption of this coupon would succeed.
    pub fn can_redeem(&self, rank: Rank, now: Timestamp) -> bool {
        self.is_unused_coupon(rank) && self.refuse_redemption(rank, now).is_none()
    }

    /// Why an unused coupon cannot be redeemed at this time.
    pub fn refuse_redemption(&self, rank: Rank, now: Timestamp) -> Option<Verdict> {
        if self.recall_reason().is_some() {
            return Some(Verdict::Recalled);
        }
        if let Some(at) = self.ended_at(rank, now) {
            return Some(Verdict::CouponExpired { rank, at });
        }
        if self.is_withdrawing_rank(rank) {
            return Some(Verdict::Withdrawing { rank });
        }
        if self.are_redemptions_stopped() {
            return Some(Verdict::RedemptionsStopped);
        }

        let valid_from = self.winners.get(rank).and_then(|win| self.valid_from(&win));
        if let Some(at) = valid_from.filter(|from| now < *from) {
            return Some(Verdict::NotYetValid { at });
        }
        self.exceeds_redemptions(rank).then_some(Verdict::SoldOut)
    }

    /// Whether an operator has stopped the redemptions.
    pub fn are_redemptions_stopped(&self) -> bool {
        self.coupons.are_redemptions_stopped
    }

    /// Returns whether anything has changed.
    pub(super) fn stop_redemptions(&mut self, is_stopped: bool) -> bool {
        core::mem::replace(&mut self.coupons.are_redemptions_stopped, is_stopped) != is_stopped
    }

    /// Whether a redemption of this coupon would exceed `max_redemptions`.
    pub fn exceeds_redemptions(&self, rank: Rank) -> bool {
        let most = self.spec().max_redemptions;
        most > 0 && self.redeemed() + self.units_of(rank) > most
    }

    /// The expiry of a coupon that has returned unused.
    fn returned_at(&self, rank: Rank) -> Option<Timestamp> {
        let win = self.winners.get(rank).filter(|win| win.issued)?;
        Some(self.valid_until(&win).unwrap_or(win.timestamp))
    }

    pub(super) fn mark_redeemed(&mut self, rank: Rank, redemption: Redemption, emit: &mut impl FnMut(Event)) {
        // A failover can recover the redemption of a coupon that is being withdrawn. Abort that, or a spent
        // unit is sold again. Example: rank 7 was redeemed in the lost records, and its `cancel` now waits
        // for the shop's table. After the recovery, a `release` of rank 7 frees nothing.
        self.keep(rank);
        self.winners.set(rank, Status::Redeemed, None);
        self.coupons.redemptions.insert(rank, redemption.clone());
        self.coupons.units += self.units_of(rank);
        emit(Event::Redeem { rank, redemption });
    }

    pub(super) fn refuse_unredeem(&self, rank: Rank, key: &str) -> Option<Verdict> {
        match self.winners.get(rank).map(|win| win.status) {
            _ if self.is_undone_by(rank, key) => None,
            Some(Status::Redeemed) => None,
            Some(Status::Won) => Some(Verdict::NotRedeemed),
            _ => Some(Verdict::NoSuchWin),
        }
    }

    pub(super) fn is_undone_by(&self, rank: Rank, key: &str) -> bool {
        self.requests.coupons.get(Action::Unredeem, rank, key).is_some()
    }

    /// Undoes a redemption, so that the coupon is unused again. `key` is the idempotency key.
    pub(super) fn unredeem(&mut self, rank: Rank, key: &str, emit: &mut impl FnMut(Event)) -> Verdict {
        if let Some(refusal) = self.refuse_unredeem(rank, key) {
            return refusal;
        }
        let is_retry = self.is_undone_by(rank, key);
        if is_retry {
            return Verdict::Unredeemed { rank };
        }

        self.winners.set(rank, Status::Won, None);
        let redemption = self.coupons.redemptions.remove(&rank).expect("a redeemed win has a redemption");
        self.forget_order(rank, &redemption.by);
        self.coupons.units -= self.units_of(rank);

        // The sweeps for expiry and recall skip redeemed coupons. If one has passed this coupon already, it
        // must look at it again.
        self.return_if_ended(rank);
        self.recall_if_swept(rank);

        self.forget_actor(rank);
        if self.spec().has(Rule::RetriesHaveNoEffect) {
            // Remember both idempotency keys, so that a late retry of either command has no effect.
            self.requests.coupons.insert(Action::Redeem(&redemption.by), rank, &redemption.key, rank);
            self.requests.coupons.insert(Action::Unredeem, rank, key, rank);
        }
        emit(Event::Unredeem { rank });
        Verdict::Unredeemed { rank }
    }
}
