//! Claims that wait for units. Each choice has a list of its own, and all lists belong to the current round.

use dibs_model::{Allotment, ClaimParams, Rule, allotment::Demand, limits::WAITLIST};

use super::{Campaign, admission::Claim};
use crate::{
    queue::{Shape, WaitingClaim},
    record::Context,
    requests::{Action, NO_RANK},
    winners::Win,
};

impl Campaign {
    /// Number of claims on the waitlist.
    pub fn waiting(&self) -> u64 {
        self.waitlist.len()
    }

    /// Whether the waitlist has capacity for another claim.
    pub fn has_waitlist_capacity(&self) -> bool {
        self.free_places() > 0 && self.unused_ranks() > 0
    }

    /// What a user waits for, without the facts.
    pub fn awaited_params(&self, user: &str) -> Option<ClaimParams> {
        if self.spec().allotment.is_plain() {
            return None;
        }
        let shape = self.waitlist.claim_of(user)?.shape;
        let (choice, _) = self.spec().allotment.keys_of(shape.combination);
        Some(ClaimParams { choice, quantity: shape.quantity, ..ClaimParams::default() })
    }

    pub(super) fn shape_of(&self, demand: &Demand<'_>) -> Shape {
        Shape {
            choice: self.spec().allotment.choice_in(demand.combination),
            combination: demand.combination,
            quantity: demand.quantity,
        }
    }

    pub(super) fn has_place_for(&self, choice: u32) -> bool {
        self.has_waitlist_capacity()
            && (self.awaits_draw() || self.waitlist.len_of(choice) < self.spec().waitlist)
    }

    /// Position of a user among those who wait for the same choice, from 1.
    pub fn position_of(&self, user: &str) -> Option<u64> {
        self.waitlist.position(user)
    }

    /// Removes the user from the waitlist. Returns whether the user was on it.
    pub(super) fn leave_waitlist(&mut self, user: &str) -> bool {
        let Some(waiting) = self.waitlist.remove(user) else { return false };
        self.count_entered(&waiting, u32::saturating_sub);
        self.mark_left(&waiting);
        self.leave_draw(user);
        if self.spec().has(Rule::RetriesHaveNoEffect) {
            self.requests.users.insert(Action::Claim, user, &waiting.key, NO_RANK);
        }
        true
    }

    fn mark_left(&mut self, waiting: &WaitingClaim) {
        if self.is_latest(waiting) {
            self.winners.mark_left_waitlist(&waiting.user);
        }
    }

    /// Whether the user waits, and has won no other choice since.
    pub(super) fn is_waiting_last(&self, user: &str) -> bool {
        self.waitlist.claim_of(user).is_some_and(|waiting| self.is_latest(waiting))
    }

    fn is_latest(&self, waiting: &WaitingClaim) -> bool {
        let is_older = |win: Win<'_>| win.offset < waiting.offset;
        self.spec().allotment.is_plain() || self.winners.wins_of(&waiting.user).next().is_none_or(is_older)
    }

    /// Users on the waitlist, in order.
    pub(crate) fn waiting_users(&self) -> impl Iterator<Item = &str> {
        self.waitlist.iter().map(|claim| &*claim.user)
    }

    /// Number of claims that the waitlist can still take. Before a draw, everybody waits there.
    pub(super) fn free_places(&self) -> u64 {
        let capacity = if self.awaits_draw() {
            WAITLIST
        } else {
            self.spec().waitlist * u64::from(self.spec().allotment.choice_count())
        };
        // The losers of a draw can be more than `waitlist`, and must not take the places of other choices.
        if self.spec().draw_seconds > 0 && self.spec().allotment.choice_count() > 1 {
            return capacity.min(WAITLIST - self.waitlist.len());
        }
        capacity.min(WAITLIST).saturating_sub(self.waitlist.len())
    }

    /// Appends a claim, and returns its position.
    pub(super) fn join_waitlist(
        &mut self,
        context: Context<'_>,
        claim: Claim<'_>,
        demand: &Demand<'_>,
    ) -> u64 {
        let waiting = WaitingClaim {
            user: claim.user.into(),
            key: claim.key.into(),
            offset: context.offset,
            timestamp: context.now,
            shape: self.shape_of(demand),
            persons: demand.persons[..self.spec().allotment.persons().len()]
                .iter()
                .map(|value| (*value).into())
                .collect(),
        };

        self.enter_draw(claim.user, waiting.shape, context.now);
        self.count_entered(&waiting, u32::saturating_add);
        self.record_round_with_waitlist();
        self.parking.wake_line(waiting.shape);
        self.waitlist.push(waiting)
    }

    /// Gives the waiting claims their combinations in an allotment that has replaced `before`.
    pub(super) fn renumber_waitlist(&mut self, before: &Allotment) {
        let mut waitlist = core::mem::take(&mut self.waitlist);
        waitlist.reshape(|Shape { combination, quantity, .. }| {
            let combination =
                self.spec().allotment.combination_from(before, combination).expect("all values stay");
            self.shape_of(&Demand { combination, quantity, ..Demand::PLAIN })
        });
        self.waitlist = waitlist;
    }

    pub(super) fn empty_waitlist(&mut self) {
        self.forget_entered();
        for waiting in self.waitlist.take() {
            self.mark_left(&waiting);
            self.leave_draw(&waiting.user);
        }
    }
}
