//! Detects retried claims, so that one request never wins twice. A *plain* campaign has no rounds, choices,
//! `limits` or quantities. There, a claim beyond `per_user_limit` is a retry too.
//!
//! Example: Kim's claim with the idempotency key `k1` wins rank 7, and the response is lost.
//! The retry with `k1` gets rank 7 again, and takes no second unit.

use dibs_model::{
    CampaignSpec, Rule, Timestamp, UnusedCoupons, Verdict, allotment::Demand, limits::SPENT_WINS,
};

use super::Campaign;
use crate::{
    requests::Action,
    winners::{Status, Win},
};

impl Campaign {
    /// Returns the verdict if this claim was decided earlier, even if the campaign is now paused or closed.
    /// It is [`Verdict::AlreadyWon`], or [`Verdict::Cancelled`] if the earlier claim left the waitlist (rules
    /// 2, with an idempotency key).
    pub fn earlier_verdict(&self, user: &str, key: &str) -> Option<Verdict> {
        if let Some(win) = self.win_for_claim(user, key) {
            return Some(Verdict::AlreadyWon { rank: win.rank });
        }
        self.requests.users.get(Action::Claim, user, key).map(|_| Verdict::Cancelled)
    }

    /// Returns the win that a repeated claim refers to: the win with the same idempotency key, or the latest
    /// win if the user has reached `per_user_limit` in a plain campaign.
    pub fn win_for_claim(&self, user: &str, key: &str) -> Option<Win<'_>> {
        if !self.spec().allotment.is_plain() {
            return self.win_with_key(user, key);
        }

        // A win is "counted" while it counts towards `per_user_limit`, and "spent" after that.
        let mut counted = 0;
        let mut spent = 0;
        let mut latest_counted = None;
        let mut latest_spent = None;
        for win in self.winners.wins_of(user) {
            let counts = self.counts_for_owner(&win);
            // An empty key matches too, unless the earlier win is spent or was a grant. Then the claim is
            // new.
            if win.key == key && (!key.is_empty() || (counts && self.granted(win.rank).is_none())) {
                return Some(win);
            }

            if counts {
                counted += 1;
                latest_counted.get_or_insert(win);
            } else {
                spent += 1;
                latest_spent.get_or_insert(win);
            }
        }

        if latest_counted.is_some() && counted >= self.spec().per_user_limit as usize {
            return latest_counted;
        }
        // Wins that no longer count have a cap of their own, which bounds the work of a claim.
        if spent >= SPENT_WINS { latest_spent } else { None }
    }

    /// The win of the claim with this idempotency key. A claim without a key has none.
    pub fn win_with_key(&self, user: &str, key: &str) -> Option<Win<'_>> {
        if key.is_empty() { None } else { self.winners.win_with_key(user, key) }
    }

    /// Whether this idempotency key has won another choice or quantity.
    pub(super) fn has_won_other(&self, user: &str, key: &str, demand: &Demand<'_>) -> bool {
        let allotment = &self.spec().allotment;
        if allotment.is_plain() {
            return false;
        }

        let Some(share) = self.win_for_claim(user, key).and_then(|win| self.share(&win)) else {
            return false;
        };
        allotment.choice_in(share.combination) != allotment.choice_in(demand.combination)
            || share.quantity != demand.quantity
    }

    /// The verdict if a claim with this idempotency key waits. In a plain campaign, no later claim of its
    /// user can win.
    pub(super) fn waiting_verdict(&self, user: &str, key: &str, demand: &Demand<'_>) -> Option<Verdict> {
        if key.is_empty() || self.spec().allotment.is_plain() {
            return None;
        }

        let waiting = self.waitlist.claim_of(user).filter(|waiting| *waiting.key == *key)?;
        Some(if waiting.shape.has_same_params(self.shape_of(demand)) {
            Verdict::Waitlisted { position: self.position_of(user)? }
        } else {
            Verdict::KeyReused
        })
    }

    /// The wins with the round, choice and quantity of a claim that count for their owner, latest first. A
    /// claim without an idempotency key repeats the first of them.
    pub(super) fn same_wins(
        &self,
        user: &str,
        demand: &Demand<'_>,
        now: Timestamp,
    ) -> impl Iterator<Item = Win<'_>> {
        let spec = self.spec();
        let allotment = &spec.allotment;
        let has_no_round =
            allotment.rounds().is_some() && (spec.is_before_round(now) || now >= spec.closes_at);
        if allotment.is_plain() || has_no_round {
            return None.into_iter().flatten();
        }

        let wanted = (spec.round_at(now), allotment.choice_in(demand.combination), demand.quantity);
        let is_same = move |win: &Win<'_>| {
            self.share(win).is_some_and(|share| {
                (share.round, allotment.choice_in(share.combination), share.quantity) == wanted
            })
        };
        let recent = self.recent_wins_of(user, move |round| round >= wanted.0);
        Some(recent.filter(move |win| is_same(win) && self.counts_for_owner(win))).into_iter().flatten()
    }

    /// The wins of a user, latest first, up to the first whose round fails `is_recent`.
    /// Returns all of them if the campaign has recovered or granted wins, because those are not ordered by
    /// round.
    pub(super) fn recent_wins_of(
        &self,
        user: &str,
        is_recent: impl Fn(u32) -> bool,
    ) -> impl Iterator<Item = Win<'_>> {
        let is_unordered = self.has_recovered_wins() || self.grant_count() > 0;
        self.winners.wins_of(user).take_while(move |win| is_unordered || is_recent(self.round_of(win)))
    }

    /// Whether a win counts towards `per_user_limit` and the limits that name a person.
    pub fn counts_for_owner(&self, win: &Win<'_>) -> bool {
        self.counts_for_owner_under(self.spec(), win)
    }

    pub(super) fn counts_for_owner_under(&self, spec: &CampaignSpec, win: &Win<'_>) -> bool {
        match win.status {
            _ if !spec.has(Rule::SecondChance) => true,
            Status::Expired => win.issued && spec.unused_coupons == UnusedCoupons::Forfeit,
            Status::Cancelled if !win.issued && spec.has(Rule::CancelledReservationIsFree) => false,
            Status::Cancelled => {
                (!spec.claim_again_after_cancel || self.is_cancelled_for_abuse(win.rank))
                    && !self.is_reissued(win)
            }
            Status::Queued | Status::Reserved | Status::Won | Status::Redeemed => true,
        }
    }
}
