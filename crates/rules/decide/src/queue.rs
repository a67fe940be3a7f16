//! The claims on a waitlist. Each user has at most one place.
//!
//! Claims of one [`Shape`] stand in one line, so a unit that becomes free needs only a look at the first
//! claim of each line.

mod reorder;

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BinaryHeap},
    vec::Vec,
};
use core::cmp::Reverse;

use dibs_model::{Offset, Timestamp};

use self::reorder::Reorder;
pub(crate) use self::reorder::SortKey;
use crate::encoding::{Encoded, Reader, encode_fields};

/// log2 of the number of tickets in a block, and of the number of blocks in a block of the next level.
const BLOCK_BITS: u32 = 8;
/// Number of block levels. Beyond 2^32 tickets, positions are still correct but slower to compute.
const LEVELS: usize = 3;

/// The order of all claims. Tickets only increase.
pub(crate) type Ticket = u64;

/// What a claim waits for. Claims of one shape need capacity in the same counters, apart from those of
/// persons.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Shape {
    /// The part of the combination that the customer has chosen. Positions count within a choice.
    pub(crate) choice: u32,
    pub(crate) combination: u32,
    pub(crate) quantity: u32,
}

impl Shape {
    /// Whether both ask for the same choice and quantity. Their listed facts can differ.
    pub(crate) fn has_same_params(self, other: Shape) -> bool {
        (self.choice, self.quantity) == (other.choice, other.quantity)
    }
}

/// A claim on the waitlist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WaitingClaim {
    pub(crate) user: Box<str>,
    pub(crate) key: Box<str>,
    pub(crate) offset: Offset,
    pub(crate) timestamp: Timestamp,
    pub(crate) shape: Shape,
    /// Values of the facts that identify a person.
    pub(crate) persons: Vec<Box<str>>,
}

/// Queue from which any user can leave. Memory is proportional to the current length, and all operations on
/// one line take logarithmic time.
#[derive(Default)]
pub(crate) struct Queue {
    /// No line is empty.
    lines: BTreeMap<Shape, Line>,
    places: BTreeMap<Box<str>, (Shape, Ticket)>,
    next: Ticket,
    reorder: Reorder,
}

#[derive(Default)]
struct Line {
    claims: BTreeMap<Ticket, WaitingClaim>,
    /// Number of claims per block, for each level. Empty blocks have no entry.
    blocks: [BTreeMap<u64, u64>; LEVELS],
}

impl Queue {
    pub(crate) fn len(&self) -> u64 {
        self.places.len() as u64
    }

    /// Number of claims for a choice.
    pub(crate) fn len_of(&self, choice: u32) -> u64 {
        self.lines_of(choice).map(|line| line.claims.len() as u64).sum()
    }

    /// Position of a user among the claims for the same choice, from 1.
    pub(crate) fn position(&self, user: &str) -> Option<u64> {
        let (shape, ticket) = self.places.get(user)?;
        Some(self.lines_of(shape.choice).map(|line| line.count_before(*ticket)).sum::<u64>() + 1)
    }

    pub(crate) fn claim_of(&self, user: &str) -> Option<&WaitingClaim> {
        let (shape, ticket) = self.places.get(user)?;
        self.lines[shape].claims.get(ticket)
    }

    /// Appends a claim and returns its position. Panics if the user is already on the waitlist.
    pub(crate) fn push(&mut self, waiting: WaitingClaim) -> u64 {
        let choice = waiting.shape.choice;
        self.insert(self.next, waiting);
        self.next += 1;
        self.len_of(choice)
    }

    fn insert(&mut self, ticket: Ticket, waiting: WaitingClaim) {
        let shape = waiting.shape;
        let earlier = self.places.insert(waiting.user.clone(), (shape, ticket));
        assert!(earlier.is_none(), "a user has at most one place on the waitlist");
        self.lines.entry(shape).or_default().insert(ticket, waiting);
    }

    /// The shapes for which claims wait.
    pub(crate) fn shapes(&self) -> impl Iterator<Item = Shape> {
        self.lines.keys().copied()
    }

    /// The first claim of a line.
    pub(crate) fn first(&self, shape: Shape) -> Option<(Ticket, &WaitingClaim)> {
        self.lines.get(&shape)?.claims.first_key_value().map(|(ticket, claim)| (*ticket, claim))
    }

    /// Removes and returns the claim of a user.
    pub(crate) fn remove(&mut self, user: &str) -> Option<WaitingClaim> {
        let (shape, ticket) = self.places.remove(user)?;
        let line = self.lines.get_mut(&shape).expect("a place is in a line");
        let claim = line.remove(ticket);
        if line.claims.is_empty() {
            self.lines.remove(&shape);
        }
        claim
    }

    /// Removes and returns all claims, in order.
    pub(crate) fn take(&mut self) -> impl Iterator<Item = WaitingClaim> + use<> {
        in_order(core::mem::take(self).lines.into_values().flat_map(|line| line.claims))
    }

    /// Gives each claim a new shape. The tickets stay, because readers of the list continue after one.
    pub(crate) fn reshape(&mut self, new_shape: impl Fn(Shape) -> Shape) {
        let before = core::mem::take(self);
        self.next = before.next;
        for (ticket, claim) in before.lines.into_values().flat_map(|line| line.claims) {
            self.insert(ticket, WaitingClaim { shape: new_shape(claim.shape), ..claim });
        }
    }

    /// Sorts the claims, and keeps the first `keep` of them. Equal ones keep their order.
    pub(crate) fn sort_and_truncate<K: Ord>(&mut self, key: impl Fn(&WaitingClaim) -> K, keep: usize) {
        let mut claims: Vec<_> = self.take().collect();
        claims.sort_by_cached_key(key);
        for claim in claims.into_iter().take(keep) {
            self.push(claim);
        }
    }

    /// All claims, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &WaitingClaim> {
        in_order(self.unordered().map(|(ticket, claim)| (*ticket, claim)))
    }

    /// The claims whose ticket is at least `from`, in order. It reads only as many as the caller takes.
    pub(crate) fn iter_from(&self, from: Ticket) -> impl Iterator<Item = (Ticket, &WaitingClaim)> {
        let head = |shape: Shape, from: Ticket| {
            self.lines[&shape].claims.range(from..).next().map(|(ticket, _)| Reverse((*ticket, shape)))
        };
        let mut heads = BinaryHeap::from_iter(self.shapes().filter_map(|shape| head(shape, from)));
        core::iter::from_fn(move || {
            let Reverse((ticket, shape)) = heads.pop()?;
            heads.extend(head(shape, ticket + 1));
            Some((ticket, &self.lines[&shape].claims[&ticket]))
        })
    }

    /// All claims with their tickets, in an unspecified order.
    pub(crate) fn unordered(&self) -> impl Iterator<Item = (&Ticket, &WaitingClaim)> {
        self.lines.values().flat_map(|line| &line.claims)
    }

    fn lines_of(&self, choice: u32) -> impl Iterator<Item = &Line> {
        let lines = self.lines.range(Shape { choice, combination: 0, quantity: 0 }..);
        lines.take_while(move |(shape, _)| shape.choice == choice).map(|(_, line)| line)
    }
}

/// Merges lines. The sort finds their sorted runs, so one line takes linear time.
fn in_order<T>(claims: impl Iterator<Item = (Ticket, T)>) -> impl Iterator<Item = T> {
    let mut claims: Vec<_> = claims.collect();
    claims.sort_by_key(|(ticket, _)| *ticket);
    claims.into_iter().map(|(_, claim)| claim)
}

impl Line {
    fn count_before(&self, ticket: Ticket) -> u64 {
        let siblings = |block: u64| block >> BLOCK_BITS << BLOCK_BITS..block;
        let mut before = self.claims.range(siblings(ticket)).count() as u64;
        for ((level, blocks), block) in self.blocks.iter().enumerate().zip(blocks_of(ticket)) {
            let earlier = if level + 1 < LEVELS { siblings(block) } else { 0..block };
            before += blocks.range(earlier).map(|(_, claims)| claims).sum::<u64>();
        }
        before
    }

    fn insert(&mut self, ticket: Ticket, claim: WaitingClaim) {
        self.claims.insert(ticket, claim);
        for (blocks, block) in self.blocks.iter_mut().zip(blocks_of(ticket)) {
            *blocks.entry(block).or_default() += 1;
        }
    }

    fn remove(&mut self, ticket: Ticket) -> Option<WaitingClaim> {
        for (blocks, block) in self.blocks.iter_mut().zip(blocks_of(ticket)) {
            let claims = blocks.get_mut(&block).expect("every claim on the waitlist is counted");
            *claims -= 1;
            if *claims == 0 {
                blocks.remove(&block);
            }
        }
        self.claims.remove(&ticket)
    }
}

/// Returns the number of the ticket's block at each level.
fn blocks_of(ticket: Ticket) -> impl Iterator<Item = u64> {
    (1..).map(move |level| ticket >> (BLOCK_BITS * level))
}

encode_fields!(Shape { choice, combination, quantity });
encode_fields!(WaitingClaim { user, key, offset, timestamp, shape, persons });

impl Encoded for Queue {
    fn encode_into(&self, out: &mut Vec<u8>) {
        self.next.encode_into(out);
        self.reorder.encode_into(out);
        self.len().encode_into(out);
        for (ticket, claim) in self.unordered() {
            ticket.encode_into(out);
            claim.encode_into(out);
        }
    }

    fn read(from: &mut Reader<'_>) -> Option<Queue> {
        let mut queue = Queue { next: from.read()?, reorder: from.read()?, ..Queue::default() };
        from.read_each(|(ticket, claim)| queue.insert(ticket, claim))?;
        Some(queue)
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use proptest::prelude::*;

    use super::*;

    /// Two choices, each with two quantities.
    fn waiting(user: u32) -> WaitingClaim {
        let shape = Shape { choice: user % 2, combination: user % 2, quantity: 1 + user % 3 % 2 };
        let user = format!("u{user}").into();
        WaitingClaim { user, key: "".into(), offset: 0, timestamp: Timestamp(0), shape, persons: Vec::new() }
    }

    /// Number of entries in all maps, as a measure of memory.
    fn map_entries(waitlist: &Queue) -> usize {
        let of_line =
            |line: &Line| 1 + line.claims.len() + line.blocks.iter().map(BTreeMap::len).sum::<usize>();
        waitlist.places.len() + waitlist.lines.values().map(of_line).sum::<usize>()
    }

    #[test]
    fn claims_that_left_use_no_memory() {
        let mut waitlist = Queue::default();
        waitlist.push(waiting(0));
        for _ in 0..100_000 {
            assert_eq!(waitlist.push(waiting(4)), 2);
            assert_eq!(waitlist.position("u4"), Some(2));
            assert!(waitlist.remove("u4").is_some());
        }
        assert_eq!(map_entries(&waitlist), 3 + LEVELS);
        waitlist.remove("u0");
        assert_eq!(map_entries(&waitlist), 0);
    }

    proptest! {
        /// Starts just before the ticket number enters a new block, once for each level.
        #[test]
        fn waitlist_behaves_like_a_plain_vector(
            next in prop_oneof![Just(0u64), Just(1 << 16), Just(1 << 24), Just(1 << 32)],
            steps in proptest::collection::vec((0u32..900, 0u8..8), 1..3_000),
        ) {
            let mut waitlist = Queue { next: next.saturating_sub(300), ..Queue::default() };
            let mut plain = Vec::new();
            for (user, action) in steps {
                let name = format!("u{user}");
                let of_choice = |users: &[u32]| users.iter().filter(|other| *other % 2 == user % 2).count() as u64;
                let place = plain.iter().position(|u| *u == user);
                prop_assert_eq!(waitlist.position(&name), place.map(|p| of_choice(&plain[..=p])));
                match (action, place) {
                    (0, _) => {
                        let shape = waiting(user).shape;
                        let first = plain.iter().copied().map(waiting).find(|claim| claim.shape == shape);
                        prop_assert_eq!(waitlist.first(shape).map(|(_, claim)| claim.clone()), first);
                    }
                    (1 | 2, Some(place)) => {
                        plain.remove(place);
                        prop_assert_eq!(waitlist.remove(&name), Some(waiting(user)));
                    }
                    (_, Some(_)) => {}
                    (_, None) => {
                        plain.push(user);
                        prop_assert_eq!(waitlist.push(waiting(user)), of_choice(&plain));
                    }
                }
            }
            let left: Vec<_> = waitlist.iter().cloned().collect();
            prop_assert!(waitlist.iter_from(0).map(|(_, claim)| claim).eq(&left));
            prop_assert_eq!(left, plain.into_iter().map(waiting).collect::<Vec<_>>());
        }
    }
}
