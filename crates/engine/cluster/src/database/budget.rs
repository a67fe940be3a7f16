//! Limits the statements that the follower sends to the shop's database (docs/decisions/0062).
//!
//! A rush lasts seconds, and its claims wait for each pause. So the follower may spend what it has saved
//! while it was idle, and slows down only under a lasting load.

use std::time::Duration;

use tokio::time::Instant;

/// A token bucket, counted in time.
#[derive(Clone, Copy)]
struct Limit {
    /// What one statement takes from the bucket. The bucket refills in real time.
    cost: Duration,
    /// The size of the bucket.
    savings: Duration,
}

/// 167 statements a second, after 10,000 saved ones. With leases and attempts, a node stays below the
/// manual's average of 200 in any ten minutes.
const LASTING: Limit = Limit { cost: Duration::from_millis(6), savings: Duration::from_secs(60) };
/// 2,000 statements a second. The small savings even out the timer, which cannot wait for less than 1 ms.
const PEAK: Limit = Limit { cost: Duration::from_micros(500), savings: Duration::from_millis(25) };

/// Each limit, with the time at which its bucket is full again.
pub(super) struct StatementBudget([(Limit, Instant); 2]);

impl StatementBudget {
    pub(super) fn new(now: Instant) -> StatementBudget {
        StatementBudget([(LASTING, now), (PEAK, now)])
    }

    /// Counts the statements of a round. Returns when the next round may begin.
    pub(super) fn spend(&mut self, began: Instant, statements: u32) -> Instant {
        let mut pause = Duration::ZERO;
        for (limit, refilled_at) in &mut self.0 {
            *refilled_at = began.max(*refilled_at) + limit.cost * statements;
            pause = pause.max((*refilled_at - began).saturating_sub(limit.savings));
        }
        began + pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Runs rounds of one append and one read as fast as the budget allows. Returns the statements' times.
    fn run_flat_out(budget: &mut StatementBudget, start: Instant, length: Duration) -> Vec<Instant> {
        let mut statements = Vec::new();
        let mut now = start;
        while now < start + length {
            statements.extend([now, now]);
            now = budget.spend(now, 2);
        }
        statements
    }

    fn most_within(statements: &[Instant], length: Duration) -> usize {
        let count_from = |(index, start): (usize, &Instant)| {
            statements[index..].partition_point(|at| *at < *start + length)
        };
        statements.iter().enumerate().map(count_from).max().unwrap()
    }

    #[test]
    fn a_lasting_load_stays_within_the_limits_of_the_manual() {
        let start = Instant::now();
        // A long rest saves no more than a short one.
        let statements =
            run_flat_out(&mut StatementBudget::new(start), start + 86_400 * SECOND, 1_800 * SECOND);

        // The rest is for leases and attempts.
        assert!(most_within(&statements, SECOND) <= 2_100 - 15);
        assert!(most_within(&statements, 600 * SECOND) <= 600 * (200 - 15));
    }

    #[test]
    fn a_minute_after_any_load_a_rush_has_the_peak_rate_for_five_seconds() {
        let start = Instant::now();
        let mut budget = StatementBudget::new(start);
        run_flat_out(&mut budget, start, 600 * SECOND);

        let rush = run_flat_out(&mut budget, start + 660 * SECOND, 5 * SECOND);
        assert!(rush.len() >= 10_000, "{}", rush.len());
    }
}
