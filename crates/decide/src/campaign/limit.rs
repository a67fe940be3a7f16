//! The limit of wins per user, and claims that repeat an earlier one. The user's wins are its only state.

use dibs_model::{Rule, Verdict, limits::SPENT_WINS};

use super::Campaign;
use crate::{
    requests::Action,
    winners::{Status, Win},
};

impl Campaign {
    /// Returns the verdict if this claim was decided earlier, even if the campaign is now paused or closed.
    /// It is [`Verdict::AlreadyWon`], or [`Verdict::Cancelled`] if the earlier claim left the waitlist (rules
    /// 2, with a request key).
    pub fn earlier_verdict(&self, user: &str, key: &str) -> Option<Verdict> {
        if let Some(win) = self.win_for_claim(user, key) {
            return Some(Verdict::AlreadyWon { rank: win.rank });
        }
        self.requests.users.get(Action::Claim, user, key).map(|_| Verdict::Cancelled)
    }

    /// Returns the win that a repeated claim refers to: the win with the same request key, or the latest win
    /// if the user has reached `per_user_limit`.
    pub fn win_for_claim(&self, user: &str, key: &str) -> Option<Win<'_>> {
        let (mut counted, mut spent) = (0, 0);
        let (mut latest_counted, mut latest_spent) = (None, None);
        for win in self.winners.wins_of(user) {
            let counts = self.counts_towards_limit(win.status);
            // Without a key, a claim after a spent win is a new attempt.
            if win.key == key && (counts || !key.is_empty()) {
                return Some(win);
            }
            let (count, latest) =
                if counts { (&mut counted, &mut latest_counted) } else { (&mut spent, &mut latest_spent) };
            *count += 1;
            *latest = latest.or(Some(win));
        }
        let is_spent = || latest_spent.filter(|_| spent >= SPENT_WINS);
        latest_counted.filter(|_| counted >= self.spec().per_user_limit as usize).or_else(is_spent)
    }

    /// Whether a win in this state keeps the user from another one.
    fn counts_towards_limit(&self, status: Status) -> bool {
        match status {
            _ if !self.spec().has(Rule::SecondChance) => true,
            Status::Expired => false,
            Status::Cancelled => !self.spec().claim_again_after_cancel,
            Status::Reserved | Status::Won | Status::Redeemed => true,
        }
    }
}
