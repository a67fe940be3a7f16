//! Lists who waits and who has entered a draw. Both lists can have millions of users, so a reader continues
//! after a cursor, at a cost that does not depend on their length.

use alloc::string::String;
use core::ops::Bound;

use dibs_model::{Keys, Rank, Timestamp};

use super::Campaign;

/// A user on the waitlist or in a draw, and what the user has claimed.
pub struct Participant<'c> {
    /// The user's id.
    pub user: &'c str,
    /// The round of the claim. 0 without rounds.
    pub round: u32,
    /// The value of each choice.
    pub choice: Keys,
    /// Number of units.
    pub quantity: u32,
    /// The user's line in the public list of this round's draw.
    pub draw_entry: Option<String>,
    /// Position among those who wait for the same choice, from 1. `None` if the user does not wait, or if a
    /// draw has yet to decide the order.
    pub position: Option<u64>,
}

/// A claim on the waitlist.
pub struct Waiter<'c> {
    /// Who waits, and for what.
    pub participant: Participant<'c>,
    /// Increases along the waitlist of a round. A draw gives all claims higher ones.
    pub ticket: u64,
    /// Time of the claim.
    pub joined_at: Timestamp,
}

/// An entry of a draw.
pub struct Entrant<'c> {
    /// Who has entered, and for what.
    pub participant: Participant<'c>,
    /// Whether the draw has happened.
    pub is_drawn: bool,
    /// The win of this entry, from the draw itself or later from the waitlist.
    pub rank: Option<Rank>,
}

impl Campaign {
    /// The claims on the waitlist in their order, from the first one whose ticket is at least `from`.
    pub fn waiters_from(&self, from: u64) -> impl Iterator<Item = Waiter<'_>> {
        self.waitlist.iter_from(from).map(|(ticket, claim)| {
            let participant = Participant {
                user: &claim.user,
                round: self.round(),
                choice: self.spec().allotment.keys_of(claim.shape.combination).0,
                quantity: claim.shape.quantity,
                draw_entry: self.draw_entry(&claim.user),
                position: self.final_position(&claim.user),
            };
            Waiter { participant, ticket, joined_at: claim.timestamp }
        })
    }

    /// The entries of all draws after this round and user, ordered by round and then by user.
    pub fn entrants_after(&self, first_round: u32, after: &str) -> impl Iterator<Item = Entrant<'_>> {
        let draws = self.entries_by_round().filter(move |(round, _)| *round >= first_round);
        let entries = draws.flat_map(move |(round, entries)| {
            let start = if round == first_round { Bound::Excluded(after) } else { Bound::Unbounded };
            entries.range::<str, _>((start, Bound::Unbounded)).map(move |entry| (round, entry))
        });

        entries.map(|(round, (user, entry))| {
            let is_current = round == self.draw_number();
            let participant = Participant {
                user,
                round,
                choice: self.spec().allotment.keys_of(entry.combination).0,
                quantity: entry.quantity,
                draw_entry: Some(self.entry(user, entry.number)),
                position: if is_current { self.final_position(user) } else { None },
            };
            let win = self.winners.wins_of(user).find(|win| self.number_of(win) == Some(entry.number));
            Entrant { participant, is_drawn: self.drawn(round).is_some(), rank: win.map(|win| win.rank) }
        })
    }

    fn final_position(&self, user: &str) -> Option<u64> {
        if self.awaits_draw() { None } else { self.position_of(user) }
    }
}
