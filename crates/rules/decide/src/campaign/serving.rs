//! Gives free units to the waitlist, without scanning the lines of thousands of stores for each returned
//! unit.
//!
//! Each line of the waitlist is *parked* at one counter that has no capacity for it. Only a return to that
//! counter wakes it. Parking is an optimisation. It changes no verdict, and snapshots omit it.

use alloc::{
    collections::{BTreeMap, BTreeSet, BinaryHeap},
    vec::Vec,
};
use core::{cmp::Reverse, mem::take};

use dibs_model::{Command, Rank, Rule, Timestamp, Verdict, allotment::Demand};

use super::{Campaign, admission::Claim};
use crate::{
    encoding::{Encoded, Reader},
    event::Event,
    queue::{Shape, Ticket},
    record::Context,
};

/// The index of a limit and its combination, in the current round. `None` is the stock.
pub(super) type Barrier = Option<(u8, u32)>;

#[derive(Default)]
pub(super) struct Parking {
    /// Whether the other fields cover all lines. Otherwise the next serving checks each line.
    is_complete: bool,
    /// Ordered by counter, quantity and ticket. The ticket is that of the line's first claim when it was
    /// parked.
    parked: BTreeSet<(Barrier, u32, Ticket, Shape)>,
    places: BTreeMap<Shape, (Barrier, Ticket)>,
    /// Lines that a claim has joined.
    unparked: BTreeSet<Shape>,
    /// Counters to which units have returned.
    raised: BTreeSet<Barrier>,
}

impl Encoded for Parking {
    fn encode_into(&self, _: &mut Vec<u8>) {}

    fn read(_: &mut Reader<'_>) -> Option<Parking> {
        Some(Parking::default())
    }
}

impl Parking {
    /// Resets the parking, unless the command can only free capacity by returning units. Call it before and
    /// after each command.
    pub(super) fn reset_unless_tracked(&mut self, command: &Command<'_>) {
        let is_tracked = matches!(
            command,
            Command::Claim { .. }
                | Command::Confirm { .. }
                | Command::Extend { .. }
                | Command::Cancel { .. }
                | Command::Leave { .. }
                | Command::Release { .. }
                | Command::Expire { .. }
                | Command::Dequeue { .. }
                | Command::Redeem { .. }
                | Command::RedeemFor { .. }
        );
        if !is_tracked {
            *self = Parking::default();
        }
    }

    /// Makes the next serving look at a line that a claim has joined.
    pub(super) fn wake_line(&mut self, shape: Shape) {
        if self.is_complete {
            self.unpark(shape);
            self.unparked.insert(shape);
        }
    }

    fn park(&mut self, shape: Shape, barrier: Barrier, ticket: Ticket) {
        self.places.insert(shape, (barrier, ticket));
        self.parked.insert((barrier, shape.quantity, ticket, shape));
    }

    fn unpark(&mut self, shape: Shape) {
        if let Some((barrier, ticket)) = self.places.remove(&shape) {
            self.parked.remove(&(barrier, shape.quantity, ticket, shape));
        }
    }
}

/// A line to look at, with the counter at which it was parked. The one with the smallest ticket comes first.
type Candidate = Reverse<(Ticket, Shape, Option<Barrier>)>;

impl Campaign {
    /// Makes the next serving look at the counters to which a win gives its units back.
    pub(super) fn wake_counters_of(&mut self, rank: Rank) {
        if !self.parking.is_complete {
            return;
        }

        let share = self.winners.get(rank).and_then(|win| self.share(&win));
        let combination = share.map_or(0, |share| share.combination);
        let limits = Vec::from_iter(
            self.shared_limits().map(|(index, limit)| Some((index, limit.combination(combination)))),
        );
        self.parking.raised.extend(limits.into_iter().chain([None]));
    }

    /// Gives free units to the waitlist, unless its round is over.
    pub(super) fn serve_waitlist(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) {
        if self.spec().round_at(context.now) == self.round() {
            self.serve_in_order(context, emit);
        }
    }

    /// Gives free units to the first claims that they fit. A claim that needs more keeps its place. A claim
    /// whose person has reached a limit meanwhile leaves the waitlist.
    pub(super) fn serve_in_order(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) {
        if !self.can_serve(context.now) {
            return;
        }

        let mut candidates = self.wake_lines();
        while let Some(Reverse((ticket, shape, parked_at))) = candidates.pop() {
            if self.waitlist.first(shape).is_some_and(|(first, _)| first == ticket) {
                self.serve_or_park(context, (ticket, shape), emit);
            }

            // Next in turn can be the following claim of this line, or another line at the same counter.
            let next = self.waitlist.first(shape).filter(|(first, _)| *first != ticket);
            candidates.extend(next.map(|(first, _)| Reverse((first, shape, None))));
            candidates.extend(parked_at.and_then(|barrier| self.wake_first(barrier, shape.quantity)));
        }
    }

    pub(super) fn can_serve(&self, now: Timestamp) -> bool {
        let is_too_late = self.spec().has(Rule::CouponsAreUsable) && self.have_coupons_ended(now)
            || self.have_wins_of_round_ended(now);
        !(is_too_late || self.is_closed() || self.awaits_draw() || self.awaits_settlement())
    }

    /// The lines that are not parked, and the first ones at each counter that has got units.
    fn wake_lines(&mut self) -> BinaryHeap<Candidate> {
        let mut unparked = take(&mut self.parking.unparked);
        if !core::mem::replace(&mut self.parking.is_complete, true) {
            unparked.extend(self.waitlist.shapes());
        }

        let candidate = |shape| Some(Reverse((self.waitlist.first(shape)?.0, shape, None)));
        let mut candidates: BinaryHeap<_> = unparked.into_iter().filter_map(candidate).collect();

        for barrier in take(&mut self.parking.raised) {
            let most = self.left_at(barrier).min(self.spec().allotment.max_quantity().into()) as u32;
            candidates.extend((1..=most).filter_map(|quantity| self.wake_first(barrier, quantity)));
        }
        candidates
    }

    /// Takes the first line of this quantity from a counter, if that has capacity for it.
    fn wake_first(&mut self, barrier: Barrier, quantity: u32) -> Option<Candidate> {
        let &(own, needed, ticket, shape) =
            self.parking.parked.range((barrier, quantity, 0, Shape::default())..).next()?;
        let is_woken = (own, needed) == (barrier, quantity) && self.left_at(barrier) >= quantity.into();
        if !is_woken {
            return None;
        }

        self.parking.unpark(shape);
        Some(Reverse((ticket, shape, Some(barrier))))
    }

    fn left_at(&self, barrier: Barrier) -> u64 {
        let Some((index, combination)) = barrier else { return self.free() };
        let period = self.spec().allotment.limits()[usize::from(index)].period(self.round());
        self.left_in((index, period, combination))
    }

    /// Serves the first claim of a line, or parks the line at an exhausted counter.
    /// A stopped or expired line that has capacity is not parked, because returned units cannot unblock it.
    fn serve_or_park(
        &mut self,
        context: Context<'_>,
        (ticket, shape): (Ticket, Shape),
        emit: &mut impl FnMut(Event),
    ) {
        match self.narrowest_barrier(self.round(), shape.combination, shape.quantity) {
            Some(barrier) => self.parking.park(shape, barrier, ticket),
            // A draw ignores the expiry. Its result must depend only on the entry list and the seed, even if
            // the seed is late.
            None if !context.is_draw && self.has_combination_expired(shape.combination, context.now) => {}
            None if self.stop_of(self.round(), shape.combination).is_none() => {
                self.serve_first(context, shape, emit)
            }
            None => {}
        }
    }

    fn serve_first(&mut self, context: Context<'_>, shape: Shape, emit: &mut impl FnMut(Event)) {
        let first = self.waitlist.first(shape).expect("the line has a claim").1.clone();
        let mut demand = Demand { combination: shape.combination, quantity: shape.quantity, ..Demand::PLAIN };
        for (person, value) in demand.persons.iter_mut().zip(&first.persons) {
            *person = value;
        }

        if let Some(Verdict::LimitReached(_)) = self.shortage(&first.user, &demand, self.round()) {
            self.leave_waitlist(&first.user);
        } else {
            self.waitlist.remove(&first.user);
            let claim = Claim::new(&first.user, &first.key);
            self.add_win(context, claim, &demand, (first.offset, first.timestamp), emit);
        }
    }
}
