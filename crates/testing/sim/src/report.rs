//! Results of a simulation.

use std::fmt;

/// Totals of a world without violations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Number of wins that clients received.
    pub wins: u64,
    /// Number of answers that clients received.
    pub answers: u64,
    /// Number of requests without a known outcome.
    pub unknown: u64,
    /// Number of restarts after a kill or a power failure.
    pub restarts: u64,
    /// Number of times that an issuer was started or killed.
    pub issuers: u64,
    /// Number of requests to the Kafka cluster that were lost, delayed, duplicated or not acknowledged.
    pub faults: u64,
    /// Number of coupon rows at the end.
    pub rows: u64,
    /// Number of draws.
    pub draws: u64,
    /// Number of changed definitions.
    pub changes: u64,
    /// Number of commands that reminded of coupons.
    pub reminders: u64,
    /// Number of commands that admitted queued wins.
    pub admissions: u64,
}

impl std::ops::AddAssign for Summary {
    fn add_assign(&mut self, other: Summary) {
        self.wins += other.wins;
        self.answers += other.answers;
        self.unknown += other.unknown;
        self.restarts += other.restarts;
        self.issuers += other.issuers;
        self.faults += other.faults;
        self.rows += other.rows;
        self.draws += other.draws;
        self.changes += other.changes;
        self.reminders += other.reminders;
        self.admissions += other.admissions;
    }
}

/// A broken invariant.
#[derive(Clone, Debug)]
pub struct Violation {
    /// Seed of the world.
    pub seed: u64,
    /// Description of the broken invariant.
    pub what: String,
    /// All steps before the violation.
    pub transcript: Vec<String>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.transcript {
            writeln!(f, "  {line}")?;
        }
        write!(f, "SEED={} {}", self.seed, self.what)
    }
}

impl std::error::Error for Violation {}
