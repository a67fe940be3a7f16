//! Claims that wait for a unit.

use dibs_model::{Rule, limits::WAITLIST};

use super::Campaign;
use crate::{
    event::Event,
    queue::WaitingClaim,
    record::Context,
    requests::{Action, NO_RANK},
};

impl Campaign {
    /// Number of claims on the waitlist.
    pub fn waiting(&self) -> u64 {
        self.waitlist.len()
    }

    /// Whether the waitlist has room for another claim.
    pub fn has_waitlist_room(&self) -> bool {
        self.free_places() > 0 && self.unused_ranks() > 0
    }

    /// Position of a user on the waitlist, from 1.
    pub fn position_of(&self, user: &str) -> Option<u64> {
        self.waitlist.position(user)
    }

    /// Removes the user from the waitlist. Returns whether the user was on it.
    pub(super) fn leave_waitlist(&mut self, user: &str) -> bool {
        let Some(waiting) = self.waitlist.remove(user) else { return false };
        self.winners.mark_left_waitlist(user);
        self.leave_draw(user);
        if self.spec().has(Rule::RetriesHaveNoEffect) {
            self.requests.users.insert(Action::Claim, user, &waiting.key, NO_RANK);
        }
        true
    }

    /// Gives free units to the waitlist in order.
    pub(super) fn serve_waitlist(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) {
        if self.spec().has(Rule::CouponsAreUsable) && self.have_coupons_ended(context.now) {
            return;
        }
        while !self.is_closed() && !self.awaits_draw() && !self.awaits_settlement() && self.free() > 0 {
            let Some(first) = self.waitlist.pop() else { return };
            self.add_win(context, &first.user, &first.key, (first.offset, first.timestamp), emit);
        }
    }

    /// Users on the waitlist, in order.
    pub(crate) fn waiting_users(&self) -> impl Iterator<Item = &str> {
        self.waitlist.iter().map(|claim| &*claim.user)
    }

    /// Number of claims that the waitlist can still take. Before a draw, everybody waits there.
    pub(super) fn free_places(&self) -> u64 {
        let capacity = if self.awaits_draw() { WAITLIST } else { self.spec().waitlist };
        capacity.saturating_sub(self.waitlist.len())
    }

    /// Appends a claim, and returns its position.
    pub(super) fn join_waitlist(&mut self, context: Context<'_>, user: &str, key: &str) -> u64 {
        let (offset, timestamp) = (context.offset, context.now);
        self.enter_draw(user, timestamp);
        self.waitlist.push(WaitingClaim { user: user.into(), key: key.into(), offset, timestamp })
    }

    pub(super) fn empty_waitlist(&mut self) {
        for waiting in self.waitlist.take() {
            self.winners.mark_left_waitlist(&waiting.user);
            self.leave_draw(&waiting.user);
        }
    }
}
