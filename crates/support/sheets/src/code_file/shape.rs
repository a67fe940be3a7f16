//! What the codes of one partner have in common.

use std::{collections::HashMap, hash::Hash};

/// Maximum number of different values that are counted. A file can have a new shape in each row.
const COUNTED: usize = 10_000;

/// The length of a code, and the places of its separators.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Shape {
    pub(super) length: usize,
    /// One bit for each place.
    hyphens: u64,
    underscores: u64,
}

const _: () = assert!(dibs_model::limits::CODE_BYTES <= u64::BITS as usize);

impl Shape {
    /// Takes a valid code.
    pub(super) fn of(code: &str) -> Shape {
        let places = |sign: u8| code.bytes().fold(0, |places, byte| places << 1 | u64::from(byte == sign));
        Shape { length: code.len(), hyphens: places(b'-'), underscores: places(b'_') }
    }

    /// Number of letters and digits.
    pub(super) fn symbols(self) -> usize {
        self.length - (self.hyphens | self.underscores).count_ones() as usize
    }

    pub(super) fn has_separators(self) -> bool {
        self.hyphens | self.underscores != 0
    }
}

/// How many rows have each value, such as a shape.
pub(super) struct Tally<T>(HashMap<T, usize>);

impl<T: Copy + Eq + Hash> Tally<T> {
    pub(super) fn of(values: impl Iterator<Item = T>) -> Tally<T> {
        let mut counts = HashMap::new();
        for value in values {
            if counts.len() < COUNTED || counts.contains_key(&value) {
                *counts.entry(value).or_default() += 1;
            }
        }
        Tally(counts)
    }

    pub(super) fn count(&self, value: T) -> usize {
        self.0.get(&value).copied().unwrap_or_default()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (T, usize)> {
        self.0.iter().map(|(value, count)| (*value, *count))
    }

    /// The value that has more rows than any other. After a tie, each of the values can be the mistake.
    pub(super) fn most_common(&self) -> Option<T> {
        let most = *self.0.values().max()?;
        let mut leaders = self.iter().filter(|(_, count)| *count == most);
        let (leader, _) = leaders.next()?;
        leaders.next().is_none().then_some(leader)
    }
}
