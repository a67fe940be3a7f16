//! Paced wins: a win waits in a queue with its units, until `dequeue` admits it (docs/decisions/0050).

use alloc::{collections::BTreeMap, vec::Vec};

use dibs_model::{Rank, Timestamp, Verdict, limits::DEQUEUED_WINS};

use super::Campaign;
use crate::{
    encoding::encode_fields,
    event::Event,
    record::Context,
    token_bucket::TokenBucket,
    winners::{Status, Win},
};

#[derive(Default)]
pub(super) struct Pace {
    /// The [ordinal](Win::ordinal) of each queued win, and whether it is an offer to the waitlist.
    queue: BTreeMap<u32, bool>,
    units: u64,
    bucket: TokenBucket,
}

encode_fields!(Pace { queue, units, bucket });

impl Campaign {
    /// Number of wins that wait for their turn.
    pub fn queued(&self) -> u64 {
        self.pace.queue.len() as u64
    }

    /// Units of the [pending](Status::is_pending) wins.
    pub fn pending_units(&self) -> u64 {
        self.pace.units + self.reserved()
    }

    /// Whether the campaign has a pace, or wins that an earlier pace has queued.
    pub fn is_paced(&self) -> bool {
        self.spec().pace_per_minute.is_some() || self.queued() > 0
    }

    /// The [ordinal](Win::ordinal) up to which no win is queued. It never decreases.
    pub fn admitted(&self) -> u32 {
        self.pace.queue.first_key_value().map_or(self.win_count(), |(first, _)| first - 1)
    }

    /// Whether a `dequeue` at this time would shorten the queue.
    pub fn is_due_to_dequeue(&self, now: Timestamp) -> bool {
        self.next_dequeue() <= now
    }

    pub(super) fn next_dequeue(&self) -> Timestamp {
        match self.first_queued() {
            None => Timestamp::NEVER,
            Some(_) => {
                self.spec().pace_per_minute.map_or(Timestamp(0), |pace| self.pace.bucket.ready_at(pace))
            }
        }
    }

    /// The win whose turn is next. The queue stands still after a recall, and between a restore and its
    /// `settle`.
    fn first_queued(&self) -> Option<Win<'_>> {
        if self.recall_reason().is_some() || self.awaits_settlement() {
            return None;
        }
        let (ordinal, _) = self.pace.queue.first_key_value()?;
        self.winners.nth(*ordinal)
    }

    /// Counts one win against the pace. Returns false if the rate has no capacity.
    pub(super) fn take_turn(&mut self, now: Timestamp) -> bool {
        self.spec().pace_per_minute.is_none_or(|pace| self.pace.bucket.take(pace, now))
    }

    /// Appends the latest win to the queue.
    pub(super) fn enqueue(&mut self, rank: Rank, is_offer: bool) {
        self.pace.queue.insert(self.win_count(), is_offer);
        self.pace.units += self.units_of(rank);
        self.defer_validity(rank);
    }

    pub(super) fn queued_ranks(&self) -> Vec<Rank> {
        self.pace.queue.keys().filter_map(|ordinal| Some(self.winners.nth(*ordinal)?.rank)).collect()
    }

    /// Removes a win from the queue. Returns whether it is an offer, or `None` if it was not queued.
    pub(super) fn leave_queue(&mut self, rank: Rank) -> Option<bool> {
        let is_offer = self.pace.queue.remove(&self.winners.get(rank)?.ordinal)?;
        self.pace.units -= self.units_of(rank);
        Some(is_offer)
    }

    /// Admits queued wins in their order, as many as the pace allows now. One command handles at most
    /// [`DEQUEUED_WINS`] of them.
    pub(super) fn dequeue(
        &mut self,
        context: Context<'_>,
        counts_from_admission: bool,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if counts_from_admission {
            self.adopt_admission_rule();
        }
        if !self.is_due_to_dequeue(context.now) {
            return Verdict::Done;
        }

        let live_before = self.live();
        for _ in 0..DEQUEUED_WINS {
            let has_expired = self.expire_first_queued(context.now, emit);
            if has_expired {
                continue;
            }
            let Some(rank) = self.first_queued().map(|win| win.rank) else { break };
            let is_within_pace = self.take_turn(context.now);
            if !is_within_pace {
                break;
            }
            let is_offer = self.leave_queue(rank).expect("it was first in the queue");
            self.winners.set(rank, self.admitted_status(), Some(context.offset));
            self.start_validity(rank, context.now);
            self.issue_or_reserve(rank, is_offer, context.now, emit);
        }

        // Wins that expired in the queue have freed their units.
        if self.live() < live_before {
            self.serve_waitlist(context, emit);
        }
        Verdict::Done
    }

    /// Expires the first queued win if its coupon or reservation would already have expired. Returns whether
    /// it did.
    pub(super) fn expire_first_queued(&mut self, now: Timestamp, emit: &mut impl FnMut(Event)) -> bool {
        let is_over = |win: &Win<'_>| {
            self.ended_at(win.rank, now).is_some()
                || self.spec().hold_for_round && now >= self.spec().round_end(self.round_of(win))
        };
        let Some(rank) = self.first_queued().filter(is_over).map(|win| win.rank) else { return false };
        self.give_back(rank, Status::Expired, now, emit);
        true
    }
}
