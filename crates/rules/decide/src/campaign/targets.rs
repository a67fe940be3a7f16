//! Finds what a request without a rank means (docs/decisions/0011).
//!
//! In the log, a command without a rank acts on the user's latest claim. A late request must not do that.
//!
//! Example: Kim's reservation of one seat expires, and she reserves four.
//! The payment for the one seat arrives late, and would confirm the four.
//!
//! So Dibs appends only commands that name their target. A win that comes between the request and its record
//! cannot change what they mean.

use dibs_model::{Command, Rank};

use super::{Campaign, LatestClaim};
use crate::requests::Action;

/// Why a request without a rank has no target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoTarget {
    /// The user has no win that it can mean.
    NoWin,
    /// The user has had several wins, so the caller must name one.
    SeveralWins,
}

impl Campaign {
    /// Gives a `confirm`, `extend` or `cancel` without a rank that of the user's only win. A `cancel` of a
    /// user on the waitlist becomes a `leave`. Other commands stay as they are.
    pub fn name_target<'c>(&self, command: &Command<'c>) -> Result<Command<'c>, NoTarget> {
        let (action, user, key) = match command {
            Command::Confirm { user, rank: None, key, .. } => (Action::Confirm, user, key),
            Command::Extend { user, rank: None, key, .. } => (Action::Extend, user, key),
            Command::Cancel { user, rank: None, key, .. } => (Action::Cancel, user, key),
            _ => return Ok(command.clone()),
        };

        // A retry keeps the target of its first attempt, whatever the user has won since. If the log has that
        // attempt without a rank, it remembers the target.
        let is_retry = |command: &Command<'_>| self.is_retry(command) == Some(true);
        if is_retry(command) && self.requests.users.get(action, user, key).is_some() {
            return Ok(command.clone());
        }
        let for_first_win = self.wins_of(user).last().map(|win| with_rank(command, win.rank));
        if let Some(retry) = for_first_win.as_ref().filter(|named| is_retry(named)) {
            return Ok(retry.clone());
        }

        match command {
            Command::Confirm { order, .. } | Command::Cancel { order: Some(order), .. }
                if let Some(rank) = self.rank_of_payment(user, order) =>
            {
                return Ok(with_rank(command, rank));
            }
            // The payment may be for the claim that waits.
            Command::Confirm { .. } if self.is_waiting_last(user) => return Err(NoTarget::NoWin),
            // A refund never gives up a place on the waitlist.
            Command::Cancel { order: Some(order), .. } if !order.is_empty() => {
                if self.is_waiting_last(user) {
                    return Err(NoTarget::NoWin);
                }
            }
            Command::Cancel { .. } => {
                let leave = Command::Leave { user: user.clone(), key: key.clone() };
                let has_left = self.latest_claim(user) == Some(LatestClaim::Left);
                if self.position_of(user).is_some() || has_left || is_retry(&leave) {
                    return Ok(leave);
                }
            }
            _ => {}
        }

        if self.wins_of(user).nth(1).is_some() {
            return Err(NoTarget::SeveralWins);
        }
        for_first_win.ok_or(NoTarget::NoWin)
    }
}

fn with_rank<'c>(command: &Command<'c>, named: Rank) -> Command<'c> {
    let mut command = command.clone();
    if let Command::Confirm { rank, .. } | Command::Extend { rank, .. } | Command::Cancel { rank, .. } =
        &mut command
    {
        *rank = Some(named);
    }
    command
}
