//! Work that requests share.

use tokio::{sync::Mutex, time::Instant};

use crate::host::Unavailable;

/// Runs one piece of work at a time. It has the start and the outcome of the last one.
#[derive(Default)]
pub(super) struct SharedWork(Mutex<Option<(Instant, Result<(), Unavailable>)>>);

impl SharedWork {
    /// Returns the outcome of a run that has begun after `asked`. So all requests that wait for one run share
    /// the next.
    pub(super) async fn run(
        &self,
        asked: Instant,
        work: impl Future<Output = Result<(), Unavailable>>,
    ) -> Result<(), Unavailable> {
        let mut last = self.0.lock().await;
        if let Some((start, outcome)) = &*last
            && *start >= asked
        {
            return outcome.clone();
        }

        let start = Instant::now();
        let outcome = work.await;
        *last = Some((start, outcome.clone()));
        outcome
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, time::Duration};

    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_requests_that_arrive_during_a_run_share_the_next_one() {
        let shared = SharedWork::default();
        let runs = Cell::new(0);
        let request = async |second| {
            sleep(Duration::from_secs(second)).await;
            let work = async {
                runs.set(runs.get() + 1);
                let outcome = Err(Unavailable::new(runs.get()));
                sleep(Duration::from_secs(10)).await;
                outcome
            };
            shared.run(Instant::now(), work).await.unwrap_err().to_string()
        };
        assert_eq!(join_all([0, 1, 2, 9, 11].map(request)).await, ["1", "2", "2", "2", "3"]);
    }
}
