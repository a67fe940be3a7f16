//! Runs a randomized test for many seeds. A seed always gives the same run, so a failure can be repeated.

use std::{
    ops::Range,
    panic::{AssertUnwindSafe, catch_unwind},
};

/// Calls `run` for each seed and returns the sum of the results. Names the seed of a panic.
pub(crate) fn run_each(seeds: Range<u64>, run: impl Fn(u64) -> usize) -> usize {
    let run = |seed| {
        let done = catch_unwind(AssertUnwindSafe(|| run(seed)));
        done.unwrap_or_else(|_| panic!("SEED={seed} repeats this run"))
    };
    seeds.map(run).sum()
}
