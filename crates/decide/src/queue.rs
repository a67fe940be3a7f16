//! The claims on a waitlist. Each user has at most one place.

use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};

use dibs_model::{Offset, Timestamp};

use crate::encoding::{Encoded, Reader, encode_fields};

/// log2 of the number of tickets in a block, and of the number of blocks in a block of the next level.
const BLOCK_BITS: u32 = 8;
/// Number of block levels. Beyond 2^32 tickets, positions are still correct but slower to compute.
const LEVELS: usize = 3;

/// A claim on the waitlist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WaitingClaim {
    pub(crate) user: Box<str>,
    pub(crate) key: Box<str>,
    pub(crate) offset: Offset,
    pub(crate) timestamp: Timestamp,
}

/// Queue from which any user can leave. Memory is proportional to the current length, and all operations take
/// logarithmic time.
#[derive(Default)]
pub(crate) struct Queue {
    /// Claims by ticket number. Ticket numbers only increase.
    claims: BTreeMap<u64, WaitingClaim>,
    /// Next ticket number.
    next: u64,
    /// Ticket number by user.
    tickets: BTreeMap<Box<str>, u64>,
    /// Number of claims per block, for each level. Empty blocks have no entry.
    blocks: [BTreeMap<u64, u64>; LEVELS],
}

impl Queue {
    pub(crate) fn len(&self) -> u64 {
        self.claims.len() as u64
    }

    /// Position of a user, from 1.
    pub(crate) fn position(&self, user: &str) -> Option<u64> {
        let ticket = *self.tickets.get(user)?;
        let siblings = |block: u64| block >> BLOCK_BITS << BLOCK_BITS..block;
        let mut before = self.claims.range(siblings(ticket)).count() as u64;
        let mut block = ticket;
        for (level, blocks) in self.blocks.iter().enumerate() {
            block >>= BLOCK_BITS;
            let earlier = if level + 1 < LEVELS { siblings(block) } else { 0..block };
            before += blocks.range(earlier).map(|(_, claims)| claims).sum::<u64>();
        }
        Some(before + 1)
    }

    /// Appends a claim and returns its position. Panics if the user is already on the waitlist.
    pub(crate) fn push(&mut self, waiting: WaitingClaim) -> u64 {
        let ticket = self.next;
        self.next += 1;
        let earlier = self.tickets.insert(waiting.user.clone(), ticket);
        assert!(earlier.is_none(), "a user has at most one place on the waitlist");
        self.claims.insert(ticket, waiting);
        for (blocks, block) in self.blocks.iter_mut().zip(blocks_of(ticket)) {
            *blocks.entry(block).or_default() += 1;
        }
        self.len()
    }

    /// Removes and returns the first claim.
    pub(crate) fn pop(&mut self) -> Option<WaitingClaim> {
        let (ticket, first) = self.claims.pop_first()?;
        self.tickets.remove(&first.user);
        self.remove_from_blocks(ticket);
        Some(first)
    }

    /// Removes and returns the claim of a user.
    pub(crate) fn remove(&mut self, user: &str) -> Option<WaitingClaim> {
        let ticket = self.tickets.remove(user)?;
        self.remove_from_blocks(ticket);
        self.claims.remove(&ticket)
    }

    /// Removes and returns all claims, in order.
    pub(crate) fn take(&mut self) -> impl Iterator<Item = WaitingClaim> + use<> {
        core::mem::take(self).claims.into_values()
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
        self.claims.values()
    }

    fn remove_from_blocks(&mut self, ticket: u64) {
        for (blocks, block) in self.blocks.iter_mut().zip(blocks_of(ticket)) {
            let claims = blocks.get_mut(&block).expect("every claim on the waitlist is counted");
            *claims -= 1;
            if *claims == 0 {
                blocks.remove(&block);
            }
        }
    }
}

/// Returns the number of the ticket's block at each level.
fn blocks_of(ticket: u64) -> impl Iterator<Item = u64> {
    (1..).map(move |level| ticket >> (BLOCK_BITS * level))
}

encode_fields!(WaitingClaim { user, key, offset, timestamp });

impl Encoded for Queue {
    fn put(&self, out: &mut Vec<u8>) {
        self.len().put(out);
        self.iter().for_each(|claim| claim.put(out));
    }

    fn read(from: &mut Reader<'_>) -> Option<Queue> {
        let mut queue = Queue::default();
        from.read_each(|claim| _ = queue.push(claim))?;
        Some(queue)
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use proptest::prelude::*;

    use super::*;

    fn waiting(user: u32) -> WaitingClaim {
        WaitingClaim { user: format!("u{user}").into(), key: "".into(), offset: 0, timestamp: Timestamp(0) }
    }

    /// Number of entries in all maps, as a measure of memory.
    fn map_entries(waitlist: &Queue) -> usize {
        waitlist.claims.len()
            + waitlist.tickets.len()
            + waitlist.blocks.iter().map(BTreeMap::len).sum::<usize>()
    }

    #[test]
    fn claims_that_left_use_no_memory() {
        let mut waitlist = Queue::default();
        waitlist.push(waiting(0));
        for _ in 0..100_000 {
            assert_eq!(waitlist.push(waiting(1)), 2);
            assert_eq!(waitlist.position("u1"), Some(2));
            assert!(waitlist.remove("u1").is_some());
        }
        assert_eq!(map_entries(&waitlist), 2 + LEVELS);
        waitlist.pop();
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
                let place = plain.iter().position(|u| *u == user);
                prop_assert_eq!(waitlist.position(&name), place.map(|p| p as u64 + 1));
                match (action, place) {
                    (0, _) => {
                        let first = (!plain.is_empty()).then(|| plain.remove(0));
                        prop_assert_eq!(waitlist.pop(), first.map(waiting));
                    }
                    (1 | 2, Some(place)) => {
                        plain.remove(place);
                        prop_assert_eq!(waitlist.remove(&name), Some(waiting(user)));
                    }
                    (_, Some(_)) => {}
                    (_, None) => {
                        plain.push(user);
                        prop_assert_eq!(waitlist.push(waiting(user)), plain.len() as u64);
                    }
                }
            }
            let left: Vec<_> = waitlist.iter().cloned().collect();
            prop_assert_eq!(left, plain.into_iter().map(waiting).collect::<Vec<_>>());
        }
    }
}
