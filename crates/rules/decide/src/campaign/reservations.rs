//! Wins that must be confirmed in time: `confirm`, `extend`, `expire` and `outage` (docs/decisions/0047).

use alloc::{collections::BTreeMap, vec::Vec};

use dibs_model::{
    Rank, Rule, Timestamp, Verdict,
    limits::{EXTENSION_SECONDS, HOLD_SECONDS},
};

use super::Campaign;
use crate::{encoding::encode_fields, event::Event, record::Context, requests::Action, winners::Status};

#[derive(Default)]
pub(super) struct Reservations {
    /// Deadlines of the reservations that have just `hold_seconds`. The order of ranks is also the order of
    /// deadlines: log time never decreases, and a later win never has an earlier deadline.
    deadlines: BTreeMap<Rank, Timestamp>,
    /// Deadlines of the others: offers to the waitlist, and reservations that have got more time or began out
    /// of order.
    extended: BTreeMap<Rank, Timestamp>,
    /// The deadline before any `extend`, for each reservation in `extended`. Sorted by the current deadline.
    first_deadlines: BTreeMap<(Timestamp, Rank), Timestamp>,
    /// The full deadline of each reservation in `extended` whose coupon expires first. A longer validity
    /// gives that time back.
    shortened: BTreeMap<Rank, Timestamp>,
    /// See [`Campaign::lapsed_at`].
    lapsed: BTreeMap<Rank, Timestamp>,
    units: u64,
}

encode_fields!(Reservations { deadlines, extended, first_deadlines, shortened, lapsed, units });

impl Reservations {
    /// Removes a deadline, and returns the first one that the reservation had.
    fn remove(&mut self, rank: Rank) -> Option<Timestamp> {
        self.shortened.remove(&rank);
        self.deadlines
            .remove(&rank)
            .or_else(|| self.first_deadlines.remove(&(self.extended.remove(&rank)?, rank)))
    }
}

impl Campaign {
    /// Number of units in reservations: wins that wait for `confirm`.
    pub fn reserved(&self) -> u64 {
        self.reservations.units
    }

    /// Deadline for the confirmation of a reservation.
    pub fn confirm_by(&self, rank: Rank) -> Option<Timestamp> {
        self.reservations.deadlines.get(&rank).or_else(|| self.reservations.extended.get(&rank)).copied()
    }

    /// For an expired reservation: the expiry of its coupon, if that has ended it early.
    pub fn lapsed_at(&self, rank: Rank) -> Option<Timestamp> {
        let pending = || self.confirm_by(rank).filter(|_| self.reservations.shortened.contains_key(&rank));
        self.reservations.lapsed.get(&rank).copied().or_else(pending)
    }

    /// Keeps [`Campaign::lapsed_at`] for a win that expires now.
    pub(super) fn remember_lapse(&mut self, rank: Rank) {
        self.reservations.lapsed.extend(self.lapsed_at(rank).map(|at| (rank, at)));
    }

    /// Reservation that expires first, and its deadline.
    pub fn first_deadline(&self) -> Option<(Rank, Timestamp)> {
        self.deadlines().next()
    }

    /// Reservations and their deadlines, earliest first. Empty between a restore and its `settle`, to prevent
    /// overselling.
    ///
    /// Example: the backup has rank 7 as reserved until 12:10, and its `confirm` at 12:05 is lost.
    /// If it expired at 12:10, a unit that is already paid would be sold again.
    pub fn deadlines(&self) -> impl Iterator<Item = (Rank, Timestamp)> {
        let mut plain = self.reservations.deadlines.iter().map(|(rank, at)| (*rank, *at)).peekable();
        let mut extended = self.reservations.first_deadlines.keys().map(|(at, rank)| (*rank, *at)).peekable();
        let earliest = move || {
            let other = extended.peek().map_or(Timestamp::NEVER, |(_, at)| *at);
            plain.next_if(|(_, at)| *at <= other).or_else(|| extended.next())
        };
        core::iter::from_fn(earliest).take_while(|_| !self.awaits_settlement())
    }

    /// Turns a reservation into a coupon. `key` is the idempotency key, and `order` the shop's order or
    /// empty. Without `rank`, it finds the win that the user means.
    pub(super) fn confirm(
        &mut self,
        context: Context<'_>,
        user: &str,
        rank: Option<Rank>,
        (key, order): (&str, &str),
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        // Without a rank, a retry finds its win by the order that has paid for it.
        let mut rank = rank.or_else(|| self.rank_confirmed_by(user, order));
        if rank.is_none() && self.spec().has(Rule::LatestClaimIsMeant) {
            let Some(latest) = self.win_to_confirm(user, key) else { return Verdict::NoSuchWin };
            rank = Some(latest);
        }
        let Some((rank, status)) = self.find_win(user, rank, |status| status == Status::Reserved) else {
            return Verdict::NoSuchWin;
        };

        match status {
            Status::Queued | Status::Reserved | Status::Cancelled
                if self.winners.get(rank).is_some_and(|win| self.is_recalled(&win)) =>
            {
                Verdict::Recalled
            }
            Status::Queued => Verdict::Queued,
            Status::Reserved => self.confirm_reservation(context, rank, (key, order), emit),
            Status::Won | Status::Redeemed => {
                // Without reservations, the first `confirm` with an order is recorded as the payment of the
                // win.
                if self.spec().hold_seconds == 0 && !order.is_empty() && self.confirming_order(rank).is_none()
                {
                    self.set_confirmation(rank, key, order);
                }
                Verdict::Confirmed { rank }
            }
            Status::Expired => Verdict::Expired { rank },
            Status::Cancelled => Verdict::NoSuchWin,
        }
    }

    pub(super) fn rank_confirmed_by(&self, user: &str, order: &str) -> Option<Rank> {
        self.winners
            .wins_of(user)
            .map(|win| win.rank)
            .find(|rank| self.confirming_order(*rank) == Some(order))
    }

    /// Issues the coupon of a win that is still reserved, unless the reservation or the coupon has expired.
    fn confirm_reservation(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        (key, order): (&str, &str),
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if self.is_overdue(rank, context.now) {
            return self.expire(context, rank, emit);
        }
        if self.spec().has(Rule::CouponsAreUsable)
            && let Some(at) = self.ended_at(rank, context.now)
        {
            return Verdict::CouponExpired { rank, at };
        }

        self.end_reservation(rank);
        self.set_confirmation(rank, key, order);
        self.winners.set(rank, Status::Won, Some(context.offset));

        // The code comes only now, so that a reservation that is never confirmed uses up none.
        if self.spec().has(Rule::CodeComesWithCoupon) {
            self.give_code(rank);
        }
        emit(Event::Issue { rank });
        Verdict::Confirmed { rank }
    }

    /// Lets a reservation last until `seconds` from now.
    pub(super) fn extend(
        &mut self,
        context: Context<'_>,
        (user, rank): (&str, Option<Rank>),
        seconds: u32,
        key: &str,
    ) -> Verdict {
        // A retry means the win that its first attempt extended.
        let extended_rank = self.requests.users.get(Action::Extend, user, key);
        let is_retry = extended_rank.is_some();
        let found = self.find_win(user, extended_rank.or(rank), |status| status == Status::Reserved);
        let Some((rank, status)) = found else { return Verdict::NoSuchWin };

        match status {
            Status::Cancelled => Verdict::NoSuchWin,
            Status::Won | Status::Redeemed => Verdict::Confirmed { rank },
            Status::Queued => Verdict::Queued,
            Status::Expired => Verdict::Expired { rank },
            Status::Reserved if self.is_overdue(rank, context.now) => Verdict::Expired { rank },
            Status::Reserved if is_retry => Verdict::Extended { rank },
            Status::Reserved => {
                if let Err(refusal) = self.extend_deadline(rank, context.now.plus_seconds(seconds)) {
                    return refusal;
                }
                self.requests.users.insert(Action::Extend, user, key, rank);
                Verdict::Extended { rank }
            }
        }
    }

    /// Moves the deadline of a reservation to `wanted`, but never to an earlier time.
    fn extend_deadline(&mut self, rank: Rank, wanted: Timestamp) -> Result<(), Verdict> {
        let deadline = self.confirm_by(rank).expect("a reservation has a deadline");
        let first = self.reservations.first_deadlines.get(&(deadline, rank)).map_or(deadline, |at| *at);

        // The cap counts from the first deadline, so repeated extensions cannot hold a unit for ever.
        let has_long_extensions = self.spec().has(Rule::LongExtensions);
        let latest = first.plus_seconds(if has_long_extensions { HOLD_SECONDS } else { EXTENSION_SECONDS });
        if wanted > latest {
            return Err(Verdict::HoldLimit { at: latest });
        }

        // More time is useless if the coupon expires first.
        if has_long_extensions && (wanted <= deadline || self.ended_at(rank, deadline).is_some()) {
            return Err(Verdict::NotExtended { rank });
        }

        if wanted > deadline {
            self.reservations.remove(rank);
            self.set_deadline(rank, wanted, first);
        }
        Ok(())
    }

    /// Refuses a `confirm` that would issue a coupon that has expired. Up to rules 4, the log does not check
    /// this.
    pub(super) fn refuse_ended_coupon(
        &self,
        user: &str,
        rank: Option<Rank>,
        now: Timestamp,
    ) -> Option<Verdict> {
        let (rank, status) = self.find_win(user, rank, |status| status == Status::Reserved)?;
        if status != Status::Reserved {
            return None;
        }
        let at = self.ended_at(rank, now)?;
        Some(Verdict::CouponExpired { rank, at })
    }

    /// Finds the win for a `confirm` without a rank (rules 2). It is the user's latest win, or none while the
    /// user is on the waitlist. So a repeated `confirm` never confirms a second win, unless the user claims
    /// again. A retry with the same idempotency key always gets the same win.
    fn win_to_confirm(&mut self, user: &str, key: &str) -> Option<Rank> {
        if let Some(rank) = self.requests.users.get(Action::Confirm, user, key) {
            return Some(rank);
        }
        if self.is_waiting_last(user) {
            return None;
        }

        let rank = self.winners.wins_of(user).next()?.rank;
        self.requests.users.insert(Action::Confirm, user, key, rank);
        Some(rank)
    }

    pub(super) fn expire(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if !self.is_overdue(rank, context.now) {
            return Verdict::NotExpired;
        }
        self.release(context, rank, Status::Expired, emit);
        Verdict::Expired { rank }
    }

    /// Expires all overdue reservations, so that a new round has their units.
    pub(super) fn expire_overdue(&mut self, now: Timestamp, emit: &mut impl FnMut(Event)) {
        while let Some((rank, _)) = self.first_deadline().filter(|(_, deadline)| *deadline < now) {
            self.give_back(rank, Status::Expired, now, emit);
        }
    }

    fn is_overdue(&self, rank: Rank, now: Timestamp) -> bool {
        self.confirm_by(rank).is_some_and(|deadline| deadline < now) && !self.awaits_settlement()
    }

    /// Starts the time in which a new win must be confirmed.
    pub(super) fn reserve(&mut self, rank: Rank, now: Timestamp) {
        // After a restore, ranks can be reserved out of order. Example: a receipt recovers rank 90 while rank
        // 7 is still queued.
        let next = self.reservations.deadlines.range(rank..).next().map_or(Timestamp::NEVER, |(_, at)| *at);
        let deadline = self.spec().deadline(self.spec().round_at(now), now, self.spec().hold_seconds);
        let is_out_of_order = deadline > next && self.spec().has(Rule::FullReservationTime);
        if is_out_of_order || deadline > self.latest_deadline(rank) {
            self.set_deadline(rank, deadline, deadline);
        } else {
            self.reservations.deadlines.insert(rank, deadline.min(next));
        }
        self.reservations.units += self.units_of(rank);
    }

    /// Like [`Campaign::reserve`], for a win from the waitlist.
    pub(super) fn offer(&mut self, rank: Rank, now: Timestamp) {
        let deadline = self.spec().deadline(self.spec().round_at(now), now, self.spec().offer_seconds);
        self.set_deadline(rank, deadline, deadline);
        self.reservations.units += self.units_of(rank);
    }

    /// Adds the length of an outage to the deadline of each reservation that was open when it began.
    pub(crate) fn postpone_deadlines(&mut self, from: Timestamp, to: Timestamp) {
        let was_open = |rank: Rank, deadline: Timestamp| {
            deadline >= from && self.winners.get(rank).is_some_and(|win| self.won_at(&win) <= from)
        };
        let all = self.reservations.deadlines.iter().chain(&self.reservations.extended);
        let full = all.map(|(rank, at)| (*rank, *self.reservations.shortened.get(rank).unwrap_or(at)));
        let open: Vec<_> = full.filter(|(rank, at)| was_open(*rank, *at)).collect();

        let postponed = |time: Timestamp| Timestamp(time.0.saturating_add(to.0 - from.0));
        for (rank, deadline) in open {
            let first = self.reservations.remove(rank).expect("a reservation has a deadline");
            self.set_deadline(rank, postponed(deadline), postponed(first));
        }
    }

    /// Moves the deadlines that follow the expiry of their coupons, after a change of the validity.
    pub(super) fn reschedule_shortened(&mut self) {
        for (rank, full) in core::mem::take(&mut self.reservations.shortened) {
            let first = self.reservations.remove(rank).expect("a reservation has a deadline");
            self.set_deadline(rank, full, first);
        }
    }

    /// Stores a deadline that need not follow the order of ranks.
    fn set_deadline(&mut self, rank: Rank, full: Timestamp, first: Timestamp) {
        let deadline = full.min(self.latest_deadline(rank));
        if deadline < full {
            self.reservations.shortened.insert(rank, full);
        }
        self.reservations.extended.insert(rank, deadline);
        self.reservations.first_deadlines.insert((deadline, rank), first);
    }

    fn latest_deadline(&self, rank: Rank) -> Timestamp {
        if !self.spec().has(Rule::ReservationEndsWithCoupon) {
            return Timestamp::NEVER;
        }
        self.winners.get(rank).and_then(|win| self.valid_until(&win)).unwrap_or(Timestamp::NEVER)
    }

    /// Returns whether the win was a reservation.
    pub(super) fn end_reservation(&mut self, rank: Rank) -> bool {
        let was_reserved = self.reservations.remove(rank).is_some();
        self.reservations.units -= if was_reserved { self.units_of(rank) } else { 0 };
        was_reserved
    }
}
