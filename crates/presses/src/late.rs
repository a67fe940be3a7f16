//! Remembers the latest people who came too late, so that each of them can learn the own place in the line. The topic has all of
//! them, but reading it takes too long for a crowd.

use std::{collections::HashMap, hash::BuildHasher};

use foldhash::quality::RandomState;

/// Number of people after which the older half is forgotten. Both halves need about 30 MB, and only after so many attempts.
const HALF: usize = 450_000;

/// An attempt that came after the last coupon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LatePress {
    /// When it arrived, in microseconds since the epoch.
    pub at_us: i64,
    /// Place among the attempts for the coupons of the campaign that this server has answered, from 1.
    pub number: u64,
}

/// The latest late attempts, by the hash of campaign and user.
#[derive(Default)]
pub(crate) struct LatePresses {
    newer: HashMap<u64, LatePress, RandomState>,
    older: HashMap<u64, LatePress, RandomState>,
    hasher: RandomState,
}

impl LatePresses {
    pub(crate) fn add(&mut self, campaign: &str, user: &str, press: LatePress) {
        if self.newer.len() >= HALF {
            std::mem::swap(&mut self.older, &mut self.newer);
            self.newer.clear();
        }
        self.newer.insert(self.hasher.hash_one((campaign, user)), press);
    }

    pub(crate) fn find(&self, campaign: &str, user: &str) -> Option<LatePress> {
        let hash = self.hasher.hash_one((campaign, user));
        self.newer.get(&hash).or_else(|| self.older.get(&hash)).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_bounded_and_the_latest_people_are_known() {
        let mut late = LatePresses::default();
        let press = |number| LatePress { at_us: 5, number };
        for number in 0..3 * HALF as u64 {
            late.add("c", &number.to_string(), press(number));
        }
        assert_eq!(late.newer.len() + late.older.len(), 2 * HALF);
        let last = 3 * HALF as u64 - 1;
        assert_eq!(late.find("c", &last.to_string()), Some(press(last)));
        assert_eq!((late.find("c", "0"), late.find("d", &last.to_string())), (None, None));
    }
}
