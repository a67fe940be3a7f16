//! Counts and latencies of one load thread.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use crate::outcome::Outcome;
use crate::refusal::Refusal;
use crate::wire::Share;

/// Longest latency that is recorded, in microseconds.
const MAX_LATENCY_US: u64 = 120_000_000;
/// Number of unexpected responses to keep as text.
const MAX_UNEXPECTED: usize = 2;

/// An acknowledged win. If a user claims again, the server returns the same win, which adds another entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Win {
    pub(crate) user: u32,
    pub(crate) nth: u16,
    pub(crate) rank: u32,
    pub(crate) offset: u64,
    /// Absent until the win is confirmed.
    pub(crate) code: Option<Box<str>>,
    /// Absent in a plain campaign.
    pub(crate) share: Option<Box<Share>>,
}

/// An attempt of a crowd that has competed for a coupon.
#[derive(Clone, Copy)]
pub(crate) struct Pressed {
    pub(crate) at: Instant,
    pub(crate) has_won: bool,
}

impl Pressed {
    /// `None` for other outcomes, such as the coupon of an earlier run.
    pub(crate) fn of(at: Instant, outcome: Outcome, is_retry: bool) -> Option<Pressed> {
        match outcome {
            Outcome::Won => Some(Pressed { at, has_won: true }),
            Outcome::AlreadyWon if is_retry => Some(Pressed { at, has_won: true }),
            Outcome::SoldOut | Outcome::Waitlisted => Some(Pressed { at, has_won: false }),
            _ => None,
        }
    }
}

/// Requests of open event pages.
pub(crate) struct PageTally {
    /// Number of pages that were loaded with their files.
    pub(crate) opened: u64,
    /// Number of requests for the status.
    pub(crate) polls: u64,
    /// Number of requests for the own result.
    pub(crate) own_results: u64,
    /// Number of requests without the expected response.
    pub(crate) failed: u64,
    /// Latencies of all these requests, in microseconds.
    pub(crate) latencies: Histogram<u64>,
}

impl PageTally {
    pub(crate) fn record(&mut self, took: Duration) {
        self.latencies.saturating_record((took.as_micros() as u64).clamp(1, MAX_LATENCY_US));
    }

    fn merge(&mut self, other: &PageTally) {
        self.opened += other.opened;
        self.polls += other.polls;
        self.own_results += other.own_results;
        self.failed += other.failed;
        self.latencies += &other.latencies;
    }
}

/// Counts and latencies of one load thread.
pub(crate) struct Tally {
    /// Latencies of all requests by outcome, in microseconds.
    pub(crate) by_outcome: Vec<Histogram<u64>>,
    /// Latencies of verdicts after the opening, in microseconds.
    pub(crate) verdicts: Histogram<u64>,
    /// Number of responses by HTTP status.
    pub(crate) statuses: BTreeMap<u16, u64>,
    /// Acknowledged wins.
    pub(crate) wins: Vec<Win>,
    /// Claims that met a full counter. Empty in a plain campaign.
    pub(crate) refusals: Vec<Refusal>,
    /// The rank in each response `won`. Attempts of one user at the same moment share this response.
    pub(crate) won_ranks: Vec<u32>,
    /// Number of attempts that were sent at least once.
    pub(crate) pressed: u64,
    /// Number of retries.
    pub(crate) retries: u64,
    /// Number of connections closed on purpose.
    pub(crate) drops: u64,
    /// Number of attempts without a verdict after all retries.
    pub(crate) given_up: u64,
    /// The first responses that do not match `docs/api.md`.
    pub(crate) unexpected: Vec<String>,
    /// Number of responses that do not match `docs/api.md`.
    pub(crate) unexpected_count: u64,
    /// Reason why the latest lost request had no response.
    pub(crate) last_error: Option<String>,
    /// Time of the last verdict.
    pub(crate) last_verdict: Option<Instant>,
    /// Requests of open event pages.
    pub(crate) pages: PageTally,
    /// The attempts of a crowd, in the order of their responses.
    pub(crate) line: Vec<Pressed>,
}

impl Tally {
    pub(crate) fn new() -> Tally {
        Tally {
            by_outcome: (0..Outcome::COUNT).map(|_| histogram()).collect(),
            verdicts: histogram(),
            statuses: BTreeMap::new(),
            wins: Vec::new(),
            refusals: Vec::new(),
            won_ranks: Vec::new(),
            pressed: 0,
            retries: 0,
            drops: 0,
            given_up: 0,
            unexpected: Vec::new(),
            unexpected_count: 0,
            last_error: None,
            last_verdict: None,
            line: Vec::new(),
            pages: PageTally { opened: 0, polls: 0, own_results: 0, failed: 0, latencies: histogram() },
        }
    }

    /// Records the outcome of a request. `status` is absent without a response. `opened`: the request was
    /// sent after the opening.
    pub(crate) fn record(
        &mut self,
        outcome: Outcome,
        status: Option<u16>,
        took: Duration,
        now: Instant,
        opened: bool,
    ) {
        let micros = (took.as_micros() as u64).clamp(1, MAX_LATENCY_US);
        self.by_outcome[outcome as usize].saturating_record(micros);
        if let Some(status) = status {
            *self.statuses.entry(status).or_default() += 1;
        }
        if opened && outcome.is_verdict() {
            self.verdicts.saturating_record(micros);
            self.last_verdict = Some(now);
        }
    }

    pub(crate) fn add_unexpected(&mut self, text: impl FnOnce() -> String) {
        self.unexpected_count += 1;
        if self.unexpected.len() < MAX_UNEXPECTED {
            self.unexpected.push(text());
        }
    }

    pub(crate) fn count(&self, outcome: Outcome) -> u64 {
        self.by_outcome[outcome as usize].len()
    }

    /// Number of responses `won` for a coupon that another one has named too.
    pub(crate) fn count_repeated_wins(&self) -> u64 {
        let mut ranks = self.won_ranks.clone();
        ranks.sort_unstable();
        ranks.dedup();
        (self.won_ranks.len() - ranks.len()) as u64
    }

    /// Adds the results of another thread.
    pub(crate) fn merge(&mut self, other: Tally) {
        for (mine, theirs) in self.by_outcome.iter_mut().zip(&other.by_outcome) {
            *mine += theirs;
        }
        self.verdicts += &other.verdicts;
        for (status, count) in other.statuses {
            *self.statuses.entry(status).or_default() += count;
        }
        self.wins.extend(other.wins);
        self.refusals.extend(other.refusals);
        self.won_ranks.extend(other.won_ranks);
        self.pressed += other.pressed;
        self.retries += other.retries;
        self.drops += other.drops;
        self.given_up += other.given_up;
        self.unexpected.extend(other.unexpected);
        self.unexpected.truncate(MAX_UNEXPECTED);
        self.unexpected_count += other.unexpected_count;
        self.last_error = other.last_error.or(self.last_error.take());
        self.last_verdict = self.last_verdict.max(other.last_verdict);
        self.line.extend(other.line);
        self.pages.merge(&other.pages);
    }
}

pub(crate) fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, MAX_LATENCY_US, 3).expect("the bounds are valid constants")
}

/// Locks a tally. A poisoned lock is harmless, because all updates are simple additions.
pub(crate) fn lock(tally: &Mutex<Tally>) -> MutexGuard<'_, Tally> {
    tally.lock().unwrap_or_else(PoisonError::into_inner)
}
