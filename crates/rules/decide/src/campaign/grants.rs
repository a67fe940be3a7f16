//! Coupons that staff issue to one user: `grant` (docs/decisions/0048).
//!
//! A grant ignores the opening times, pauses and `require`. It respects the stock and every limit that does
//! not name a fact. Its coupon needs no confirmation.

use alloc::{boxed::Box, collections::BTreeMap};

use dibs_model::{
    Canceller, ClaimParams, Grant, GrantReason, Rank, Timestamp, Verdict,
    allotment::{Demand, Times},
    limits::STOCK,
};

use super::withdrawals::Withdrawal;
use super::{Campaign, history::ChangeKind};
use crate::{
    encoding::{encode_by_index, encode_fields},
    event::Event,
    record::Context,
    requests::{Action, NO_RANK},
    winners::{Status, Win},
};

/// How a granted coupon came about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Granted {
    /// Why staff have issued it.
    pub reason: GrantReason,
    /// The coupon that it replaces, and whose units it takes over.
    pub replaces: Option<Rank>,
    /// Whether the stock has grown for it.
    pub has_added_unit: bool,
}

#[derive(Default)]
pub(super) struct Grants {
    /// By the rank of the new coupon.
    granted: BTreeMap<Rank, Granted>,
    /// The new rank of each replaced coupon.
    successors: BTreeMap<Rank, Rank>,
    /// The replacements that wait for the shop's table, by the rank of the old coupon.
    pending: BTreeMap<Rank, Replacement>,
}

/// What a replacement needs of its [`Grant`].
struct Replacement {
    user: Box<str>,
    reason: GrantReason,
    counts_from_opening: bool,
}

encode_fields!(Grants { granted, successors, pending });
encode_fields!(Replacement { user, reason, counts_from_opening });
encode_fields!(Granted { reason, replaces, has_added_unit });
encode_by_index!(GrantReason);

impl Campaign {
    /// How this win was granted. `None` if a claim has won it.
    pub fn granted(&self, rank: Rank) -> Option<Granted> {
        self.grants.granted.get(&rank).copied()
    }

    /// The granted coupons, including cancelled ones, by rank.
    pub fn granted_wins(&self) -> impl DoubleEndedIterator<Item = Win<'_>> {
        self.grants.granted.keys().filter_map(|rank| self.winners.get(*rank))
    }

    /// Whether this win is a grant that took no free unit.
    pub fn brings_own_unit(&self, rank: Rank) -> bool {
        self.granted(rank).is_some_and(|granted| granted.replaces.is_some() || granted.has_added_unit)
    }

    /// Number of granted coupons, including cancelled ones.
    pub fn grant_count(&self) -> u64 {
        self.grants.granted.len() as u64
    }

    /// Number of replacements that wait for the shop's table.
    pub(super) fn pending_replacements(&self) -> u64 {
        self.grants.pending.len() as u64
    }

    /// Rank of the coupon that has replaced this one.
    pub fn replaced_by(&self, rank: Rank) -> Option<Rank> {
        self.grants.successors.get(&rank).copied()
    }

    /// Rank of the coupon that stands for this one now. It is `rank` itself if nothing has replaced it.
    pub fn last_replacement(&self, mut rank: Rank) -> Rank {
        while let Some(next) = self.replaced_by(rank) {
            rank = next;
        }
        rank
    }

    /// The rank of a win, followed by those of the coupons that it has replaced, directly or not.
    pub fn with_replaced_ranks(&self, rank: Rank) -> impl Iterator<Item = Rank> {
        core::iter::successors(Some(rank), |rank| self.granted(*rank)?.replaces)
    }

    /// Whether the owner has got a new coupon in place of this one. Only the new one counts towards limits.
    pub(super) fn is_reissued(&self, win: &Win<'_>) -> bool {
        self.replaced_by(win.rank)
            .and_then(|new| self.winners.get(new))
            .is_some_and(|new| new.user == win.user)
    }

    /// The current verdict of the accepted grant with this idempotency key.
    pub fn earlier_grant(&self, user: &str, key: &str, grant: &Grant) -> Option<Verdict> {
        let rank = self.requests.operators.get(Action::Grant, user, key)?;
        Some(if grant.replaces.is_some() {
            self.replacement_verdict(rank, user)
        } else {
            Verdict::Granted { rank }
        })
    }

    /// The current verdict of a grant that has begun to replace the coupon `old`.
    pub fn replacement_verdict(&self, old: Rank, user: &str) -> Verdict {
        let is_own = |rank: &Rank| self.winners.get(*rank).is_some_and(|win| win.user == user);
        match (self.replaced_by(old).filter(is_own), self.withdrawal_verdict(old)) {
            (Some(rank), _) => Verdict::Granted { rank },
            (None, verdict @ (Verdict::Withdrawing { .. } | Verdict::InUse)) => verdict,
            (None, _) => Verdict::NoSuchWin,
        }
    }

    /// The verdict with which the log rejects a new grant at this time.
    pub(super) fn check_grant(
        &self,
        user: &str,
        grant: &Grant,
        now: Timestamp,
        timeline: u32,
    ) -> Result<(), Verdict> {
        match grant.replaces.map(|rank| (rank, self.winners.get(rank).map(|win| win.status))) {
            None => self.check_new_units(user, grant, now, timeline),
            Some((rank, _)) if self.is_withdrawing_rank(rank) => Err(Verdict::Conflict),
            Some((rank, Some(Status::Won))) => {
                self.check_replacement(user, rank, grant.counts_from_opening, now, timeline)
            }
            Some((_, Some(Status::Queued | Status::Reserved))) => Err(Verdict::Unconfirmed),
            Some((_, Some(Status::Redeemed))) => Err(Verdict::InUse),
            Some(_) => Err(Verdict::NoSuchWin),
        }
    }

    /// Like [`Campaign::check_usable_coupon`], and its rank must be safe after a restore.
    fn check_issuing(
        &self,
        round: u32,
        times: Times,
        counts_from_opening: bool,
        now: Timestamp,
        timeline: u32,
    ) -> Result<(), Verdict> {
        self.check_usable_coupon(round, times, counts_from_opening, now)?;
        if self.may_reuse_lost_rank(timeline) { Err(Verdict::Paused) } else { Ok(()) }
    }

    /// Checks that the campaign can issue a usable coupon of this round, for a choice with these times.
    fn check_usable_coupon(
        &self,
        round: u32,
        times: Times,
        counts_from_opening: bool,
        now: Timestamp,
    ) -> Result<(), Verdict> {
        if self.recall_reason().is_some() {
            return Err(Verdict::Recalled);
        }
        if self.spec().draft {
            return Err(Verdict::NotOpen);
        }
        // After a restore, nothing is issued until an operator declares how many wins are missing.
        if self.awaits_settlement() {
            return Err(Verdict::Paused);
        }
        // Units must not change hands between the entry deadline of a draw and its result.
        if self.is_list_fixed(now) {
            return Err(Verdict::DrawPending);
        }

        let usable_from = now.max(times.valid_from);
        let start = if counts_from_opening { now.max(self.spec().first_opening(times)) } else { now };
        let expiry = self.spec().coupon_end(round, start).min(times.valid_until);
        if expiry <= usable_from {
            return Err(Verdict::Closed);
        }

        if self.unused_ranks() == 0 {
            return Err(Verdict::StockLimit);
        }
        Ok(())
    }

    /// Whether a grant could replace this coupon now, for a user whose limits allow it. It may have expired.
    pub fn is_replaceable(&self, win: &Win<'_>, now: Timestamp) -> bool {
        let counts_from_opening = true;
        win.status == Status::Won
            && !self.is_withdrawing_rank(win.rank)
            && self
                .check_usable_coupon(self.round_of(win), self.times_of(win), counts_from_opening, now)
                .is_ok()
    }

    fn check_replacement(
        &self,
        user: &str,
        old: Rank,
        counts_from_opening: bool,
        now: Timestamp,
        timeline: u32,
    ) -> Result<(), Verdict> {
        let win = self.winners.get(old).expect("the caller has found it");
        self.check_issuing(self.round_of(&win), self.times_of(&win), counts_from_opening, now, timeline)?;
        let demand = Demand {
            combination: self.share(&win).map_or(0, |share| share.combination),
            quantity: self.quantity(&win),
            ..Demand::PLAIN
        };
        self.check_user_limits(user, &demand, self.round_of(&win), old)
    }

    /// Checks a grant that replaces no coupon, and therefore needs units of its own.
    fn check_new_units(
        &self,
        user: &str,
        grant: &Grant,
        now: Timestamp,
        timeline: u32,
    ) -> Result<(), Verdict> {
        // An obstacle of the whole campaign is reported before an invalid choice.
        let round = self.draw_number();
        let demand = self.demand_of_grant(grant);
        let times = demand.map_or(Times::ALWAYS, |demand| self.spec().allotment.times_of(demand.combination));
        self.check_issuing(round, times, grant.counts_from_opening, now, timeline)?;
        let demand = demand?;
        self.check_user_limits(user, &demand, round, NO_RANK)?;

        let units = u64::from(demand.quantity);
        if !grant.adds_unit && self.narrowest_barrier(round, demand.combination, demand.quantity).is_some() {
            return Err(Verdict::SoldOut);
        }
        if grant.adds_unit && (self.stock + units > STOCK || !self.has_codes_for(units)) {
            return Err(Verdict::StockLimit);
        }

        // Staff must ask explicitly to serve a user ahead of people who wait for the same choice.
        let people_ahead = match self.place_for(user, &demand) {
            Some(position) => position - 1,
            None => self.waitlist.len_of(self.shape_of(&demand).choice),
        };
        if people_ahead > 0 && !grant.skips_waitlist {
            Err(Verdict::PassesWaitlist { people: people_ahead })
        } else {
            Ok(())
        }
    }

    /// A grant has no facts that identify a person, so it counts in no limit that names one.
    fn demand_of_grant(&self, grant: &Grant) -> Result<Demand<'static>, Verdict> {
        let params = grant.params.as_ref().unwrap_or(ClaimParams::PLAIN);
        self.spec().allotment.demand_without_persons(params).map_err(|_| Verdict::InvalidWish)
    }

    /// The user's position on the waitlist of this choice.
    fn place_for(&self, user: &str, demand: &Demand<'_>) -> Option<u64> {
        let own = self.waitlist.claim_of(user)?;
        if own.shape.choice == self.shape_of(demand).choice { self.position_of(user) } else { None }
    }

    /// Issues a coupon to a user, with new units or in place of another coupon.
    pub(super) fn grant(
        &mut self,
        context: Context<'_>,
        (user, key): (&str, &str),
        grant: &Grant,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if let Some(verdict) = self.earlier_grant(user, key, grant) {
            return verdict;
        }
        if let Err(verdict) = self.check_grant(user, grant, context.now, context.timeline) {
            return verdict;
        }

        let Some(old) = grant.replaces else {
            let rank = self.grant_new_units(context, user, grant, emit);
            self.requests.operators.insert(Action::Grant, user, key, rank);
            return Verdict::Granted { rank };
        };

        // The new coupon has no rank until the old one is withdrawn, so a retry finds it by the old rank.
        self.requests.operators.insert(Action::Grant, user, key, old);
        self.set_actor(old, context.actor);
        let Grant { reason, counts_from_opening, .. } = *grant;
        self.grants.pending.insert(old, Replacement { user: user.into(), reason, counts_from_opening });

        // If the shop's table must cancel the old coupon first, the replacement finishes later.
        let withdrawal =
            Withdrawal::Cancellation { by: Some(Canceller::Grant), asks_for_refund: grant.names_refund };
        let is_cancelled = self.begin_cancellation(context, old, withdrawal);
        if is_cancelled {
            self.finish_replacement(context, old, emit);
        }
        self.replacement_verdict(old, user)
    }

    /// Issues the coupon of a checked grant that replaces no other coupon, and returns its rank.
    fn grant_new_units(
        &mut self,
        context: Context<'_>,
        user: &str,
        grant: &Grant,
        emit: &mut impl FnMut(Event),
    ) -> Rank {
        let round = self.draw_number();
        let demand = self.demand_of_grant(grant).expect("it was checked");

        if grant.adds_unit {
            if grant.adds_on_top {
                self.add_units_on_top(round, &demand);
            } else {
                self.add_units_for(round, &demand);
            }
            self.record_change(context, ChangeKind::Restock { units: demand.quantity.into() });
            emit(Event::Campaign);
        }
        // A user who waits for this choice gets it now, and so stops waiting.
        if self.place_for(user, &demand).is_some() {
            self.leave_waitlist(user);
        }

        let rank = self.winners.push(user, "", (context.offset, context.now), context.offset, Status::Won);
        self.add_terms(round, &demand);
        let granted = Granted { reason: grant.reason, replaces: None, has_added_unit: grant.adds_unit };
        self.issue_grant(rank, granted, grant.counts_from_opening, emit);
        rank
    }

    /// Moves the units of a coupon to its replacement in one step. Otherwise a claim could win them in
    /// between, and oversell.
    ///
    /// Example: 100 of 100 units are sold, and staff replace rank 7.
    /// One record cancels rank 7 and issues rank 101, so the waitlist never sees a free unit.
    ///
    /// Returns false if no replacement is pending, or if it became impossible during the wait for the shop's
    /// table.
    pub(super) fn finish_replacement(
        &mut self,
        context: Context<'_>,
        old: Rank,
        emit: &mut impl FnMut(Event),
    ) -> bool {
        let Some(Replacement { user, reason, counts_from_opening }) = self.grants.pending.remove(&old) else {
            return false;
        };
        if self.check_replacement(&user, old, counts_from_opening, context.now, context.timeline).is_err() {
            return false;
        }

        let win = self.winners.get(old).expect("it was checked");
        let is_same_user = win.user == &*user;
        // A new owner no longer needs a place on the waitlist of this choice.
        let combination = self.share(&win).map_or(0, |share| share.combination);
        let demand = Demand { combination, ..Demand::PLAIN };
        if !is_same_user && self.place_for(&user, &demand).is_some() {
            self.leave_waitlist(&user);
        }

        // The counters follow a win's status, so the old win leaves them here and is counted again as
        // cancelled.
        self.uncount(old);
        self.winners.set(old, Status::Cancelled, None);
        let no_key = "";
        let arrival = (context.offset, context.now);
        let decided_offset = context.offset;
        let rank = self.winners.push(&user, no_key, arrival, decided_offset, Status::Won);
        self.copy_terms(old, rank, is_same_user);
        self.grants.successors.insert(old, rank);
        self.count(old);

        // A refund must still find the payment. A new owner must not see it.
        if is_same_user && let Some(order) = self.confirming_order(old).map(Box::<str>::from) {
            self.set_confirmation(rank, no_key, &order);
        }

        // For the ledger, this is a cancellation and a grant. Issuing the grant counts the new win.
        emit(Event::Release { rank: old, issued: true });
        let granted = Granted { reason, replaces: Some(old), has_added_unit: false };
        self.issue_grant(rank, granted, counts_from_opening, emit);
        true
    }

    /// Drops the pending replacement of a coupon that the shop has used. Otherwise one unit could be spent
    /// twice.
    ///
    /// Example: staff replace rank 7, but the shop's table shows it as used.
    /// Rank 7 keeps its unit, and no new coupon is issued.
    pub(super) fn drop_replacement(&mut self, old: Rank) {
        self.grants.pending.remove(&old);
    }

    fn issue_grant(
        &mut self,
        rank: Rank,
        granted: Granted,
        counts_from_opening: bool,
        emit: &mut impl FnMut(Event),
    ) {
        self.count(rank);
        assert!(self.live() <= self.stock, "a grant without free units");
        self.grants.granted.insert(rank, granted);
        if counts_from_opening {
            self.start_validity_at_opening(rank);
        }
        self.add_if_dated(rank);
        self.give_code(rank);
        self.exclude_wins_from_draw();
        emit(Event::Issue { rank });
    }
}
