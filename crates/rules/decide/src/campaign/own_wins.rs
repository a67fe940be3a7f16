//! The wins that count against a user's own limits. These are views, so no verdict depends on them.
//!
//! Example: Kim has reserved size 260, and may have one pair. The log refuses her next claim, and the
//! response leads her back to that reservation.

use dibs_model::Timestamp;

use super::{Campaign, admission::Claim};
use crate::winners::Win;

/// The win to show to a user whose claim has reached a personal limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WinAtLimit<'a> {
    /// The user has what the claim asks for: the same round, choice and quantity.
    Same(Win<'a>),
    /// The user's latest win that counts in a full limit.
    Other(Win<'a>),
}

impl Campaign {
    /// Finds the live win behind the verdict `limit_reached`. `None` if other users have filled the limit, as
    /// on a shared device, or only wins that have ended.
    pub fn win_at_limit(&self, claim: Claim<'_>, now: Timestamp) -> Option<WinAtLimit<'_>> {
        let demand = self.demand(claim).ok()?;
        if let Some(win) = self.same_wins(claim.user, &demand, now).find(|win| win.status.is_live()) {
            return Some(WinAtLimit::Same(win));
        }
        self.latest_win_in_full_limit(claim.user, &demand, self.spec().round_at(now)).map(WinAtLimit::Other)
    }

    /// The live wins that count against a user's next claim, whatever its choice, latest first.
    ///
    /// Between two rounds, the next claim belongs to the coming one. So yesterday's coupon of a daily event
    /// stops counting when its round ends.
    pub fn counting_wins(&self, user: &str, now: Timestamp) -> impl Iterator<Item = Win<'_>> {
        let spec = self.spec();
        let round = spec.round_to_claim(now);
        let counts = move |won_in: u32| {
            let mut personal = spec.allotment.limits().iter().filter(|limit| limit.is_personal());
            spec.per_user_limit > 0
                || won_in == round
                || personal.any(|limit| limit.period(won_in) == limit.period(round))
        };
        self.recent_wins_of(user, counts)
            .filter(move |win| win.status.is_live() && counts(self.round_of(win)))
    }
}
