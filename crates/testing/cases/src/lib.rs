//! How many generated cases a test runs, and with which seeds.
//!
//! | variable | effect |
//! | --- | --- |
//! | none | a tenth of each test's full count |
//! | `CASES=full` | the full count |
//! | `SEEDS=100000` | this number of seeds |
//! | `SEED=17` | only this seed |

use std::{env, ops::Range};

/// The number of cases for a test with this full count.
pub fn count(full: u32) -> u32 {
    match env::var("CASES").as_deref() {
        Ok("full") => full,
        Ok(other) => panic!("CASES is `full` or unset, and not {other:?}"),
        Err(_) => full.div_ceil(10),
    }
}

/// The seeds for a test with this full count. They start at 0, so each run has the same cases.
pub fn seeds(full: u32) -> Range<u64> {
    number("SEED").map_or(0..number("SEEDS").unwrap_or(count(full).into()), |seed| seed..seed + 1)
}

/// The seed that was selected alone. One case need not reach everything that a whole run must.
pub fn single_seed() -> Option<u64> {
    number("SEED")
}

fn number(name: &str) -> Option<u64> {
    Some(env::var(name).ok()?.parse().unwrap_or_else(|_| panic!("{name} must be a whole number")))
}
