//! A win takes a unit, and `cancel` gives it back.

use dibs_model::{Canceller, Offset, Rank, Rule, Timestamp, Verdict, allotment::Demand};

use super::{Campaign, admission::Claim, refunds::CancelRequest, withdrawals::Withdrawal};
use crate::{
    event::Event,
    record::Context,
    requests::{Action, NO_RANK},
    winners::{Status, Win},
};

/// State of a user's latest claim. Refused claims do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LatestClaim<'a> {
    /// The claim is on the waitlist.
    Waiting {
        /// Position on the waitlist, from 1.
        position: u64,
    },
    /// The claim left the waitlist without a win, because the user cancelled it or the campaign closed. Only
    /// known for users who have an earlier win.
    Left,
    /// The claim won.
    Won(Win<'a>),
}

impl Campaign {
    /// Highest rank of a win. After a restore, some ranks below it have no win.
    pub fn ranks(&self) -> Rank {
        self.winners.highest()
    }

    /// Number of wins, including those that gave their unit back.
    pub fn win_count(&self) -> u32 {
        self.winners.len() as u32
    }

    /// Wins with a higher rank, by rank.
    pub fn wins_after(&self, rank: Rank) -> impl Iterator<Item = Win<'_>> {
        self.winners.after(rank)
    }

    /// The win with this [ordinal](Win::ordinal).
    pub fn nth_win(&self, ordinal: u32) -> Option<Win<'_>> {
        self.winners.nth(ordinal)
    }

    /// Finds a win by rank.
    pub fn win_by_rank(&self, rank: Rank) -> Option<Win<'_>> {
        self.winners.get(rank)
    }

    /// Wins of a user, latest first.
    pub fn wins_of<'a>(&'a self, user: &str) -> impl Iterator<Item = Win<'a>> + use<'a> {
        self.winners.wins_of(user)
    }

    /// Earlier wins of the same user, latest first. Unlike [`Campaign::wins_of`], it needs no lookup.
    pub fn wins_before(&self, win: &Win<'_>) -> impl Iterator<Item = Win<'_>> {
        self.winners.wins_before(win.ordinal)
    }

    /// State of the user's latest claim. `None` if the user has no win and is not on the waitlist. Under
    /// rules 2 a `cancel` without a rank refers to this claim.
    pub fn latest_claim(&self, user: &str) -> Option<LatestClaim<'_>> {
        if let Some(position) = self.waitlist.position(user)
            && self.is_waiting_last(user)
        {
            return Some(LatestClaim::Waiting { position });
        }
        let win = self.winners.wins_of(user).next()?;
        Some(if self.winners.has_left_waitlist(win.rank) { LatestClaim::Left } else { LatestClaim::Won(win) })
    }

    /// Win that a `cancel` without a rank gave up: the one stored for the idempotency key, or else the user's
    /// latest win. `None` if the `cancel` gave up a place on the waitlist.
    pub fn cancelled_win(&self, user: &str, key: &str) -> Option<Win<'_>> {
        match self.requests.users.get(Action::Cancel, user, key) {
            Some(NO_RANK) => None,
            Some(rank) => self.winners.get(rank),
            None => match self.latest_claim(user) {
                Some(LatestClaim::Won(win)) => Some(win),
                _ => None,
            },
        }
    }

    /// Assigns the next rank, in the current round, and admits or queues the win. `claimed` is the offset and
    /// time of the claim. A claim from the waitlist is older than `context`.
    pub(super) fn add_win(
        &mut self,
        context: Context<'_>,
        claim: Claim<'_>,
        demand: &Demand<'_>,
        claimed: (Offset, Timestamp),
        emit: &mut impl FnMut(Event),
    ) -> Rank {
        assert!(self.live() + u64::from(demand.quantity) <= self.stock, "a win without free units");
        let (claim_offset, claimed_at) = claimed;

        // A new win must not overtake the queued ones.
        let is_admitted = self.queued() == 0 && self.take_turn(context.now);
        let status = if is_admitted { self.admitted_status() } else { Status::Queued };
        let rank = self.winners.push(claim.user, claim.key, claimed, context.offset, status);

        self.add_terms(self.round(), demand);
        self.count(rank);
        if claimed_at != context.now {
            self.set_won_at(rank, context.now);
        }
        self.add_if_dated(rank);

        // An offer is a win for a claim that has waited on the waitlist, outside a draw.
        let is_offer = claim_offset < context.offset && !context.is_draw;
        if is_admitted {
            self.issue_or_reserve(rank, is_offer, context.now, emit);
        } else {
            self.enqueue(rank, is_offer);
            emit(Event::Queue { rank });
        }
        rank
    }

    pub(super) fn admitted_status(&self) -> Status {
        if self.spec().hold_seconds == 0 { Status::Won } else { Status::Reserved }
    }

    /// Gives an admitted win its coupon, or starts its reservation. An offer is a win from the waitlist.
    pub(super) fn issue_or_reserve(
        &mut self,
        rank: Rank,
        is_offer: bool,
        now: Timestamp,
        emit: &mut impl FnMut(Event),
    ) {
        if self.spec().hold_seconds == 0 {
            self.give_code(rank);
            emit(Event::Issue { rank });
        } else {
            self.give_code_to_reservation(rank);
            if is_offer && self.spec().offer_seconds > 0 {
                self.offer(rank, now);
            } else {
                self.reserve(rank, now);
            }
            emit(Event::Hold { rank });
        }
    }

    /// Gives up a win, or a place on the waitlist.
    pub(super) fn cancel(
        &mut self,
        context: Context<'_>,
        (user, rank): (&str, Option<Rank>),
        key: &str,
        request: CancelRequest<'_>,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if self.is_fixed_entry(user, context.now) {
            return Verdict::DrawPending;
        }

        // Without a rank, the user may mean a place on the waitlist. Both `claim_to_cancel` and
        // `leave_waitlist` remove such a place, and the former then returns `NO_RANK`.
        let rank = match rank {
            None if self.spec().has(Rule::LatestClaimIsMeant) => match self.claim_to_cancel(user, key) {
                None => return Verdict::NoSuchWin,
                Some(NO_RANK) => return Verdict::Cancelled,
                rank => rank,
            },
            None if self.leave_waitlist(user) => return Verdict::Cancelled,
            rank => rank,
        };
        let Some((rank, status)) = self.find_win(user, rank, Status::is_live) else {
            return Verdict::NoSuchWin;
        };
        let refusal = self.refuse_cancel(user, rank, request, context.now);
        if let Some(order) = request.order {
            self.record_refund(rank, order, refusal);
        }
        if let Some(refusal) = refusal {
            return refusal;
        }

        let is_repeated = status == Status::Cancelled || self.is_withdrawing_rank(rank);
        if !is_repeated {
            self.set_actor(rank, context.actor);
            let asks_for_refund = self.asks_for_refund(rank, request);
            self.withdraw(context, rank, Withdrawal::Cancellation { by: request.by, asks_for_refund }, emit);
            self.serve_waitlist(context, emit);
        }
        if self.is_withdrawing_rank(rank) { Verdict::Withdrawing { rank } } else { Verdict::Cancelled }
    }

    /// Gives up a place on the waitlist. A user who has won meanwhile keeps that win.
    pub(super) fn leave(&mut self, user: &str, now: Timestamp) -> Verdict {
        if self.is_fixed_entry(user, now) {
            return Verdict::DrawPending;
        }
        if self.leave_waitlist(user) {
            // A repeated request must not go on to a win of another choice.
            self.winners.mark_left_waitlist(user);
            return Verdict::Cancelled;
        }
        if self.latest_claim(user) == Some(LatestClaim::Left) {
            Verdict::Cancelled
        } else {
            Verdict::NoSuchWin
        }
    }

    pub(super) fn refuse_cancel(
        &self,
        user: &str,
        rank: Rank,
        request: CancelRequest<'_>,
        now: Timestamp,
    ) -> Option<Verdict> {
        let is_forbidden = request.by == Some(Canceller::Customer) && !self.spec().lets_customers_cancel(now);
        match self.find_win(user, Some(rank), Status::is_live) {
            _ if self.is_fixed_entry(user, now) => Some(Verdict::DrawPending),
            None => Some(Verdict::NoSuchWin),
            Some(_) if self.is_paid_by_other(rank, request) => Some(Verdict::WrongOrder),
            Some((_, Status::Redeemed)) => Some(Verdict::InUse),
            Some((_, Status::Won)) if is_forbidden && !self.is_withdrawing_rank(rank) => {
                Some(Verdict::NotCancellable)
            }
            Some((_, Status::Expired)) => Some(Verdict::Expired { rank }),
            Some((_, Status::Queued | Status::Reserved | Status::Won | Status::Cancelled)) => None,
        }
    }

    /// Finds the win for a `cancel` without a rank (rules 2). It refers to the user's latest claim, so a
    /// repeated `cancel` never gives up a second one. If that claim is on the waitlist, it is removed here
    /// and the result is [`NO_RANK`]. A retry with the same idempotency key always gets the same result.
    fn claim_to_cancel(&mut self, user: &str, key: &str) -> Option<Rank> {
        if let Some(rank) = self.requests.users.get(Action::Cancel, user, key) {
            return Some(rank);
        }
        // Otherwise a user who has won another choice since could never leave the waitlist.
        if !self.spec().allotment.is_plain() && self.leave_waitlist(user) {
            self.winners.mark_left_waitlist(user);
            self.requests.users.insert(Action::Cancel, user, key, NO_RANK);
            return Some(NO_RANK);
        }
        let rank = match self.latest_claim(user)? {
            LatestClaim::Won(win) => win.rank,
            LatestClaim::Waiting { .. } | LatestClaim::Left => {
                self.leave_waitlist(user);
                NO_RANK
            }
        };
        self.requests.users.insert(Action::Cancel, user, key, rank);
        Some(rank)
    }

    /// Takes the units back from a win and offers them to the waitlist.
    pub(super) fn release(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        status: Status,
        emit: &mut impl FnMut(Event),
    ) {
        self.give_back(rank, status, context.now, emit);
        self.serve_waitlist(context, emit);
    }

    /// Releases the units of a win, and gives it its final `status`, such as cancelled or expired.
    pub(super) fn give_back(
        &mut self,
        rank: Rank,
        status: Status,
        now: Timestamp,
        emit: &mut impl FnMut(Event),
    ) {
        self.keep_out_of_draw(rank, now);
        if status == Status::Expired {
            self.remember_lapse(rank);
        }

        let was_queued = self.leave_queue(rank).is_some();
        let was_reserved = self.end_reservation(rank);
        let issued = !was_queued && !was_reserved;

        // The counters follow a win's status, so it leaves them before the change and enters them again
        // after.
        self.uncount(rank);
        self.winners.set(rank, status, None);
        self.start_validity(rank, now);
        self.spend_if_it_has_code(rank);
        self.count(rank);
        self.wake_counters_of(rank);
        self.withhold_if_lost(rank, issued);
        self.note_end(rank);

        if !was_queued {
            emit(Event::Release { rank, issued });
        }
    }

    /// Finds the user's win with this rank. Without a rank: the latest win that `wanted` accepts, or else the
    /// latest win.
    pub(super) fn find_win(
        &self,
        user: &str,
        rank: Option<Rank>,
        wanted: fn(Status) -> bool,
    ) -> Option<(Rank, Status)> {
        let win = match rank {
            Some(rank) => self.winners.get(rank).filter(|win| win.user == user),
            None => self
                .winners
                .wins_of(user)
                .find(|win| wanted(win.status))
                .or_else(|| self.winners.wins_of(user).next()),
        }?;
        Some((win.rank, win.status))
    }

    /// Number of issued coupons, including cancelled ones.
    pub(crate) fn issued(&self) -> u64 {
        self.winners.issued()
    }
}
