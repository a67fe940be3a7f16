//! The wins of one campaign, by rank and by user.

use alloc::{collections::BTreeMap, string::String, vec::Vec};
use core::{
    hash::{BuildHasher, Hasher},
    ops::Bound,
};

use dibs_model::{Offset, Rank, Timestamp};
use hashbrown::{HashTable, hash_table::Entry};

use crate::encoding::{Encoded, Reader, encode_bytes};

/// State of a win.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Status {
    /// Reservation (`held` in the API): the win waits for `confirm` and has no coupon yet.
    Reserved = 0,
    /// The win has a valid coupon.
    Won = 1,
    /// The coupon was redeemed.
    Redeemed = 2,
    /// The user gave up the win, and its unit was released.
    Cancelled = 3,
    /// The reservation was not confirmed in time, or the coupon has returned unused. Its units were released.
    Expired = 4,
    /// The win has its units, and waits until the pace admits it.
    Queued = 5,
}

impl Status {
    /// Stable name, as used in the API.
    pub fn name(self) -> &'static str {
        match self {
            Status::Reserved => "held",
            Status::Won => "won",
            Status::Redeemed => "redeemed",
            Status::Cancelled => "cancelled",
            Status::Expired => "expired",
            Status::Queued => "queued",
        }
    }

    /// Whether the win uses a unit of the stock.
    pub fn is_live(self) -> bool {
        matches!(self, Status::Queued | Status::Reserved | Status::Won | Status::Redeemed)
    }

    /// Whether the win has its units, but no coupon yet.
    pub fn is_pending(self) -> bool {
        matches!(self, Status::Queued | Status::Reserved)
    }

    fn from_byte(byte: u8) -> Option<Status> {
        [Status::Reserved, Status::Won, Status::Redeemed, Status::Cancelled, Status::Expired, Status::Queued]
            .into_iter()
            .find(|status| *status as u8 == byte)
    }
}

/// A win. Its strings are borrowed from the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Win<'a> {
    /// Position in the order of wins, from 1.
    pub rank: Rank,
    /// Number of wins up to this one in the log. It equals the rank, unless a restore has set ranks aside.
    pub ordinal: u32,
    /// Winner's user id.
    pub user: &'a str,
    /// Idempotency key of the winning claim.
    pub key: &'a str,
    /// Offset of the claim.
    pub offset: Offset,
    /// Append time of the claim, from the log.
    pub timestamp: Timestamp,
    /// Offset of the record that issued the coupon: the claim, its `confirm`, a `dequeue`, or the record that
    /// released a unit to the waitlist. For a reservation, the record that created it. The ledger has the
    /// coupon once the issuer has passed this offset.
    pub decided: Offset,
    /// Current state.
    pub status: Status,
    /// Whether a coupon was ever issued, so that the ledger has a row for it.
    pub issued: bool,
    /// Whether the claim waited on the waitlist or for a draw before it won.
    pub is_promoted: bool,
}

impl Win<'_> {
    /// Whether it is a coupon that is not cancelled. One that has expired counts, even after its return to
    /// the stock.
    pub fn counts_as_won(&self) -> bool {
        self.issued && self.status != Status::Cancelled
    }
}

/// Fixed part of a win, 40 bytes. With its share of `by_user` (at most 9 × 16/7 bytes), a win needs at most
/// 64 bytes plus its strings.
struct StoredWin {
    /// Start of the user id in `arena`. The idempotency key follows it.
    text: u64,
    offset: Offset,
    timestamp: Timestamp,
    decided: Offset,
    /// Index + 1 of the user's previous win, 0 if there is none. The chain has at most `per_user_limit`
    /// entries, and [`SPENT_WINS`](dibs_model::limits::SPENT_WINS) more.
    previous: u32,
    user_len: u8,
    key_len: u8,
    status: Status,
    /// Bit set of [`ISSUED`], [`LEFT_WAITLIST`] and [`PROMOTED`].
    flags: u8,
}

/// A coupon was issued for this win.
const ISSUED: u8 = 1;
/// A later claim of this user left the waitlist without a win.
const LEFT_WAITLIST: u8 = 2;
/// See [`Win::is_promoted`].
const PROMOTED: u8 = 4;

const _: () = assert!(size_of::<StoredWin>() <= 40);

/// Latest win of a user. Contains the hash so that lookups and table growth rarely read user ids from
/// memory.
#[derive(Clone, Copy)]
struct LatestWin {
    hash: u32,
    index: u32,
}

/// Wins by rank and by user. Wins are never removed.
pub(crate) struct Winners {
    /// In the order of the log. Up to the first rank that was set aside, rank `r` is at index `r - 1`.
    stored: Vec<StoredWin>,
    /// Ranks of the wins after those.
    later_ranks: Vec<Rank>,
    /// The inverse of `later_ranks`.
    later_indexes: BTreeMap<Rank, u32>,
    /// Highest rank that a win has or that is set aside.
    last_used: Rank,
    arena: String,
    /// Latest win of each user. Never iterated, because the order depends on the seed.
    by_user: HashTable<LatestWin>,
    /// Number of wins of each user who has several, by the index of the latest one.
    counts: BTreeMap<u32, u32>,
    hasher: foldhash::quality::FixedState,
    /// Number of wins that use a unit.
    live: u64,
    /// Number of wins with the flag [`ISSUED`].
    issued: u64,
}

impl Winners {
    pub(crate) fn new(seed: u64) -> Winners {
        Winners {
            stored: Vec::new(),
            later_ranks: Vec::new(),
            later_indexes: BTreeMap::new(),
            last_used: 0,
            arena: String::new(),
            by_user: HashTable::new(),
            counts: BTreeMap::new(),
            hasher: foldhash::quality::FixedState::with_seed(seed),
            live: 0,
            issued: 0,
        }
    }

    /// Records at the user's latest win that a later claim left the waitlist.
    pub(crate) fn mark_left_waitlist(&mut self, user: &str) {
        if let Some(index) = self.latest(user) {
            self.stored[index as usize].flags |= LEFT_WAITLIST;
        }
    }

    /// Whether a later claim of this winner left the waitlist. `rank` must be the user's latest win.
    pub(crate) fn has_left_waitlist(&self, rank: Rank) -> bool {
        self.index(rank).is_some_and(|index| self.stored[index as usize].flags & LEFT_WAITLIST != 0)
    }

    pub(crate) fn len(&self) -> u64 {
        self.stored.len() as u64
    }

    pub(crate) fn live(&self) -> u64 {
        self.live
    }

    pub(crate) fn issued(&self) -> u64 {
        self.issued
    }

    pub(crate) fn get(&self, rank: Rank) -> Option<Win<'_>> {
        self.index(rank).map(|index| self.win(index))
    }

    /// The win with this [ordinal](Win::ordinal).
    pub(crate) fn nth(&self, ordinal: u32) -> Option<Win<'_>> {
        let index = ordinal.checked_sub(1)?;
        self.stored.get(index as usize).map(|_| self.win(index))
    }

    /// Wins with a higher rank, by rank.
    pub(crate) fn after(&self, rank: Rank) -> impl Iterator<Item = Win<'_>> {
        let later = self.later_indexes.range((Bound::Excluded(rank), Bound::Unbounded));
        (rank..self.contiguous()).chain(later.map(|(_, index)| *index)).map(|index| self.win(index))
    }

    /// Highest rank of a win.
    pub(crate) fn highest(&self) -> Rank {
        self.later_indexes.last_key_value().map_or(0, |(rank, _)| *rank).max(self.contiguous())
    }

    pub(crate) fn last_used(&self) -> Rank {
        self.last_used
    }

    /// Sets the next ranks aside.
    pub(crate) fn skip(&mut self, ranks: u32) {
        self.last_used += ranks;
    }

    /// Number of the first wins, whose ranks follow from their indexes.
    fn contiguous(&self) -> u32 {
        (self.stored.len() - self.later_ranks.len()) as u32
    }

    fn index(&self, rank: Rank) -> Option<u32> {
        if rank <= self.contiguous() { rank.checked_sub(1) } else { self.later_indexes.get(&rank).copied() }
    }

    /// Allocates memory for `wins` additional wins.
    fn reserve(&mut self, wins: usize) {
        self.stored.reserve(wins);
        self.by_user.reserve(wins, |latest| spread_hash(latest.hash));
    }

    /// Wins of a user, latest first.
    pub(crate) fn wins_of<'a>(&'a self, user: &str) -> impl Iterator<Item = Win<'a>> + use<'a> {
        self.indexes_of(user).map(|index| self.win(index))
    }

    fn indexes_of<'a>(&'a self, user: &str) -> impl Iterator<Item = u32> + use<'a> {
        self.chain(self.latest(user))
    }

    /// Earlier wins of the owner of a win, latest first.
    pub(crate) fn wins_before(&self, ordinal: u32) -> impl Iterator<Item = Win<'_>> {
        self.chain(ordinal.checked_sub(1)).skip(1).map(|index| self.win(index))
    }

    fn chain(&self, latest: Option<u32>) -> impl Iterator<Item = u32> {
        core::iter::successors(latest, |index| self.stored[*index as usize].previous.checked_sub(1))
    }

    pub(crate) fn count_of(&self, user: &str) -> usize {
        self.latest(user).map_or(0, |index| self.counts.get(&index).map_or(1, |count| *count as usize))
    }

    /// The latest win of a user with this idempotency key.
    pub(crate) fn win_with_key(&self, user: &str, key: &str) -> Option<Win<'_>> {
        let has_key = |index: &u32| {
            let stored = &self.stored[*index as usize];
            let start = stored.text as usize + usize::from(stored.user_len);
            self.arena[start..][..usize::from(stored.key_len)] == *key
        };
        self.indexes_of(user).find(has_key).map(|index| self.win(index))
    }

    /// Index of the user's latest win.
    fn latest(&self, user: &str) -> Option<u32> {
        let hash = self.hash(user.as_bytes());
        let same = |latest: &LatestWin| latest.hash == hash && self.user(latest.index) == user.as_bytes();
        self.by_user.find(spread_hash(hash), same).map(|latest| latest.index)
    }

    /// Adds a win with the next rank and returns the rank.
    pub(crate) fn push(
        &mut self,
        user: &str,
        key: &str,
        claim: (Offset, Timestamp),
        decided: Offset,
        status: Status,
    ) -> Rank {
        self.last_used += 1;
        self.insert(self.last_used, (user, key), claim, decided, status);
        self.last_used
    }

    /// Adds a win with a rank that no other has. `claim` is the offset and time of its claim, and `decided`
    /// the offset of the record that made it win. That is a later one for a claim from the waitlist.
    pub(crate) fn insert(
        &mut self,
        rank: Rank,
        (user, key): (&str, &str),
        claim: (Offset, Timestamp),
        decided: Offset,
        status: Status,
    ) {
        // A win's rank is normally its index + 1. From the first exception on, the ranks are stored.
        let index = self.stored.len() as u32;
        if rank != index + 1 || !self.later_ranks.is_empty() {
            self.later_ranks.push(rank);
            self.later_indexes.insert(rank, index);
        }

        let text_start = self.arena.len() as u64;
        self.arena.push_str(user);
        self.arena.push_str(key);

        // The wins of a user form a chain. Its length is stored at the latest win, if it is more than 1.
        let previous = self.replace_latest(user, index);
        if let Some(previous) = previous {
            let count = self.counts.remove(&previous).unwrap_or(1) + 1;
            self.counts.insert(index, count);
        }

        let (offset, timestamp) = claim;
        self.live += u64::from(status.is_live());
        self.issued += u64::from(status == Status::Won);
        let issued = if status == Status::Won { ISSUED } else { 0 };
        let promoted = if offset < decided { PROMOTED } else { 0 };
        self.stored.push(StoredWin {
            text: text_start,
            offset,
            timestamp,
            decided,
            previous: previous.map_or(0, |previous| previous + 1),
            user_len: user.len() as u8,
            key_len: key.len() as u8,
            status,
            flags: issued | promoted,
        });
    }

    /// Makes the win at this index the user's latest. Returns the index of the previous one.
    fn replace_latest(&mut self, user: &str, index: u32) -> Option<u32> {
        let hash = self.hash(user.as_bytes());
        let is_same_user = |known: &LatestWin| {
            known.hash == hash && user_of(&self.stored[known.index as usize], &self.arena) == user.as_bytes()
        };

        let latest = LatestWin { hash, index };
        match self.by_user.entry(spread_hash(hash), is_same_user, |known| spread_hash(known.hash)) {
            Entry::Occupied(mut entry) => Some(core::mem::replace(entry.get_mut(), latest).index),
            Entry::Vacant(entry) => {
                entry.insert(latest);
                None
            }
        }
    }

    /// Changes the state of a win. If this issues its coupon, `decided` is the offset of the record that
    /// caused it.
    pub(crate) fn set(&mut self, rank: Rank, status: Status, decided: Option<Offset>) {
        let index = self.index(rank).expect("the win exists");
        let stored = &mut self.stored[index as usize];
        self.live += u64::from(status.is_live());
        self.live -= u64::from(stored.status.is_live());
        stored.status = status;
        if status == Status::Won {
            self.issued += u64::from(stored.flags & ISSUED == 0);
            stored.flags |= ISSUED;
        }
        stored.decided = decided.unwrap_or(stored.decided);
    }

    fn win(&self, index: u32) -> Win<'_> {
        let stored = &self.stored[index as usize];
        let text = &self.arena[stored.text as usize..];
        let (user, rest) = text.split_at(usize::from(stored.user_len));
        Win {
            rank: index
                .checked_sub(self.contiguous())
                .map_or(index + 1, |later| self.later_ranks[later as usize]),
            ordinal: index + 1,
            user,
            key: &rest[..usize::from(stored.key_len)],
            offset: stored.offset,
            timestamp: stored.timestamp,
            decided: stored.decided,
            status: stored.status,
            issued: stored.flags & ISSUED != 0,
            is_promoted: stored.flags & PROMOTED != 0,
        }
    }

    fn user(&self, index: u32) -> &[u8] {
        user_of(&self.stored[index as usize], &self.arena)
    }

    fn hash(&self, user: &[u8]) -> u32 {
        let mut hasher = self.hasher.build_hasher();
        hasher.write(user);
        hasher.finish() as u32
    }
}

impl Encoded for Winners {
    fn encode_into(&self, out: &mut Vec<u8>) {
        (self.len(), self.last_used).encode_into(out);
        for (index, stored) in (0..).zip(&self.stored) {
            let win = self.win(index);
            (win.status as u8, stored.flags).encode_into(out);
            (win.offset, win.timestamp).encode_into(out);
            (win.decided, win.rank).encode_into(out);
            encode_bytes(out, win.user.as_bytes());
            encode_bytes(out, win.key.as_bytes());
        }
    }

    fn read(from: &mut Reader<'_>) -> Option<Winners> {
        let mut winners = Winners::new(from.seed);
        let wins: u64;
        (wins, winners.last_used) = from.read()?;
        // Limits the allocation for a corrupt count: every win has more than 20 bytes.
        winners.reserve((wins as usize).min(from.rest.len() / 20));
        for _ in 0..wins {
            let (status, flags): (Status, u8) = (Status::from_byte(from.read()?)?, from.read()?);
            let (claim, (decided, rank)) = from.read()?;
            winners.insert(rank, (from.text()?, from.text()?), claim, decided, status);
            winners.issued += u64::from(status != Status::Won && flags & ISSUED != 0);
            winners.stored.last_mut()?.flags = flags;
        }
        Some(winners)
    }
}

/// Spreads a 32-bit hash over 64 bits (Fibonacci hashing), because the table uses both the low and the high
/// bits.
fn spread_hash(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(32)
}

fn user_of<'a>(stored: &StoredWin, arena: &'a str) -> &'a [u8] {
    &arena.as_bytes()[stored.text as usize..stored.text as usize + usize::from(stored.user_len)]
}

#[cfg(test)]
mod tests {
    use alloc::{collections::BTreeMap, format, string::String, vec};

    use super::*;

    fn win(winners: &mut Winners, user: &str) -> Rank {
        winners.push(user, "", (0, Timestamp(0)), 0, Status::Won)
    }

    /// Finds two user ids with the same hash.
    fn users_with_equal_hashes(winners: &Winners) -> (String, String) {
        let mut users = BTreeMap::new();
        (0..)
            .map(|n| format!("u{n}"))
            .find_map(|user| {
                let earlier = users.insert(winners.hash(user.as_bytes()), user.clone())?;
                Some((earlier, user))
            })
            .expect("32 bits collide soon")
    }

    #[test]
    fn users_with_equal_hashes_have_separate_wins() {
        let mut winners = Winners::new(1);
        let (ann, bob) = users_with_equal_hashes(&winners);
        assert_eq!(win(&mut winners, &ann), 1);
        assert_eq!(winners.wins_of(&bob).count(), 0);
        assert_eq!((win(&mut winners, &bob), win(&mut winners, &ann)), (2, 3));
        let ranks = |user: &str| winners.wins_of(user).map(|w| w.rank).collect::<Vec<_>>();
        assert_eq!((ranks(&ann), ranks(&bob)), (vec![3, 1], vec![2]));
    }

    #[test]
    fn every_user_is_found_after_the_table_grows() {
        let mut winners = Winners::new(1);
        for n in 1..=10_000 {
            assert_eq!(win(&mut winners, &format!("u{n}")), n);
        }
        assert!((1..=10_000).all(|n| winners.wins_of(&format!("u{n}")).map(|w| w.rank).eq([n])));
    }
}
