//! Runs a randomized test for many seeds. A seed always gives the same run, so a failure can be repeated.

use std::{
    ops::Range,
    panic::{AssertUnwindSafe, catch_unwind},
};

/// The seeds to test. `WORLD=17` selects one seed, `WORLDS=10000` sets their number.
pub(crate) fn seeds(default_count: u64) -> Range<u64> {
    let set = |name| std::env::var(name).ok().and_then(|n| n.parse().ok());
    set("WORLD").map_or(0..set("WORLDS").unwrap_or(default_count), |seed| seed..seed + 1)
}

/// Calls `run` for each seed and returns the sum of the results. Names the seed of a panic.
pub(crate) fn run_each(seeds: Range<u64>, run: impl Fn(u64) -> usize) -> usize {
    let run = |seed| {
        let done = catch_unwind(AssertUnwindSafe(|| run(seed)));
        done.unwrap_or_else(|_| panic!("WORLD={seed} repeats this run"))
    };
    seeds.map(run).sum()
}
