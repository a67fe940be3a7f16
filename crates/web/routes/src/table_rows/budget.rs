//! Limits the time spent on counts, because each can read the shop's whole table.

use std::sync::Arc;

use dibs_api::Time;
use dibs_flow::now;
use tokio::{
    sync::Mutex,
    time::{Duration, Instant, timeout},
};

use crate::{
    earlier_rows::{REUSE_FACTOR, WAIT},
    host::Unavailable,
};

/// Runs one count at a time. After one that takes longer than [`WAIT`], it pauses for [`REUSE_FACTOR`] times
/// its duration. The value is the end of that pause.
#[derive(Default)]
pub(super) struct Budget(Arc<Mutex<Option<Instant>>>);

impl Budget {
    /// Runs a count that stores its own result. It goes on for later requests after `wait` has passed.
    pub(super) async fn run(
        &self,
        wait: Duration,
        count: impl Future<Output = Result<(), Unavailable>> + Send + 'static,
    ) -> Result<(), Unavailable> {
        let turn = self.0.clone();
        let attempt = async move {
            let mut paused_until = turn.lock_owned().await;
            let started = Instant::now();
            if let Some(end) = *paused_until
                && started < end
            {
                let next = Time::from_ms(now().0 + (end - started).as_millis() as i64);
                return Err(Unavailable::new(format!(
                    "the count is slow, so the next one waits until {next}"
                )));
            }

            let task = tokio::spawn(async move {
                let result = count.await;
                // A failure counts too. A query that has timed out was the most expensive of all.
                let took = started.elapsed();
                *paused_until = (took > WAIT).then(|| started + took * REUSE_FACTOR);
                result
            });
            task.await.map_err(Unavailable::new)?
        };
        timeout(wait, attempt).await.map_err(|_| Unavailable::new("the count is still running"))?
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::time::sleep;

    use super::*;

    /// Asks for a count every second for an hour, and returns how many have run.
    async fn count_runs(duration: Duration, result: Result<(), Unavailable>) -> u32 {
        let budget = Budget::default();
        let runs = Arc::new(AtomicU32::new(0));
        let start = Instant::now();
        while start.elapsed() < Duration::from_secs(3_600) {
            let runs = runs.clone();
            let result = result.clone();
            let count = async move {
                runs.fetch_add(1, Ordering::Relaxed);
                sleep(duration).await;
                result
            };
            drop(budget.run(WAIT, count).await);
            sleep(Duration::from_secs(1)).await;
        }
        runs.load(Ordering::Relaxed)
    }

    #[tokio::test(start_paused = true)]
    async fn slow_counts_take_a_hundredth_of_the_time_even_if_they_fail() {
        assert_eq!(count_runs(Duration::from_secs(10), Ok(())).await, 4);
        assert_eq!(count_runs(Duration::from_secs(10), Err(Unavailable::new("timeout"))).await, 4);
    }

    #[tokio::test(start_paused = true)]
    async fn a_quick_count_runs_for_each_request() {
        assert_eq!(count_runs(Duration::from_secs(1), Ok(())).await, 1_800);
    }
}
