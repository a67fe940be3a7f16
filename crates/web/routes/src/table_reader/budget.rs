//! Limits what reads of the shop's table cost its database.
//!
//! Only the database's [work](Metered::work) counts. Waiting for a turn, a connection or a lock does not.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard},
};

use dibs_api::Time;
use dibs_flow::{now, rows::Metered};
use tokio::time::{Duration, Instant, sleep_until};

use crate::host::Unavailable;

/// Reads work for at most one part in this many of the time.
const SHARE_FACTOR: u32 = 4;
/// How far reads of [`Demand::Now`] may run ahead of that share.
const ADVANCE: Duration = Duration::from_secs(30);
/// Work that nobody has asked for, or that fails or is slow, is followed by a pause of this multiple.
const PAUSE_FACTOR: u32 = 100;

/// Work of a count above which it costs too much to repeat for each report.
const SLOW_COUNT: Duration = Duration::from_secs(2);
/// Time after which the database ends a search. The write that needs it waits a little longer.
pub(super) const SEARCH_LIMIT: Duration = Duration::from_secs(6);

/// Who wants a read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Demand {
    /// A request that no earlier result can serve, such as the check of a write.
    Now,
    /// A report that somebody has asked for.
    Report,
    /// Nobody. A scrape of the metrics has started it.
    Scrape,
    /// A view that the latest result serves, such as the badge of the console's menu. It starts no read.
    Latest,
}

/// What a read does. Each kind pauses alone, because they need different indexes.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Query {
    /// Finds the rows of some coupons.
    Coupons,
    /// Counts the rows with the keys of some campaigns.
    Count,
    /// The same for all campaigns, in an audit.
    CountAll,
    /// The same for the keys that a write wants to use.
    Search,
    /// Counts the rows that a rebuild has not found.
    Undecided,
}

impl Query {
    /// Whether it must pause although it has succeeded.
    fn is_slow_with(self, work: Duration) -> bool {
        match self {
            Query::Coupons => false,
            Query::Search => work > SEARCH_LIMIT,
            Query::Count | Query::CountAll | Query::Undecided => work > SLOW_COUNT,
        }
    }
}

#[derive(Default)]
pub(super) struct Budget {
    /// Held by one read of [`Demand::Now`].
    urgent_turn: Arc<tokio::sync::Mutex<()>>,
    /// Held by one of the other reads.
    turn: Arc<tokio::sync::Mutex<()>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// When the work so far is within its share of the time.
    free_at: Option<Instant>,
    /// When a scrape may start reads again.
    rests_until: Option<Instant>,
    /// The end of each pause, and its reason.
    pauses: HashMap<Query, (Instant, String)>,
}

impl Budget {
    /// Runs a read in its turn. Once it has begun, it is charged even if the caller stops waiting. `share`
    /// is this node's part of the time that all nodes have.
    pub(super) async fn spend<T: Send + 'static>(
        self: &Arc<Budget>,
        query: Query,
        demand: Demand,
        share: f64,
        read: impl Future<Output = Metered<T>> + Send + 'static,
    ) -> Result<T, Unavailable> {
        let (turn, advance) =
            if demand == Demand::Now { (&self.urgent_turn, ADVANCE) } else { (&self.turn, Duration::ZERO) };
        let turn = turn.clone().lock_owned().await;
        self.check_pause(query)?;
        while let Some(wait) = self.debt().checked_sub(advance).filter(|wait| !wait.is_zero()) {
            sleep_until(Instant::now() + wait).await;
        }

        let budget = self.clone();
        let task = tokio::spawn(async move {
            let _turn = turn;
            let Metered { result, work } = read.await;
            let result = result.map_err(Unavailable::new);
            budget.charge(query, demand, share, work, result.as_ref().err());
            result
        });
        task.await.map_err(Unavailable::new)?
    }

    /// Fails while this kind of query pauses.
    pub(super) fn check_pause(&self, query: Query) -> Result<(), Unavailable> {
        match self.state().pauses.get(&query) {
            Some((end, reason)) if Instant::now() < *end => Err(Unavailable::new(format!(
                "{reason}. To spare your database, Dibs does not repeat that query before {}",
                time_of(*end)
            ))),
            _ => Ok(()),
        }
    }

    /// The time before which a scrape starts no reads. `None` if it may.
    pub(super) fn rests_until(&self) -> Option<Time> {
        self.state().rests_until.filter(|end| Instant::now() < *end).map(time_of)
    }

    pub(super) fn end_rest(&self) {
        self.state().rests_until = None;
    }

    /// Forgets what earlier queries have cost, because the table has got their index.
    pub(super) fn reset(&self) {
        *self.state() = State::default();
    }

    fn debt(&self) -> Duration {
        self.state().free_at.map_or(Duration::ZERO, |at| at.saturating_duration_since(Instant::now()))
    }

    fn charge(
        &self,
        query: Query,
        demand: Demand,
        share: f64,
        work: Duration,
        failure: Option<&Unavailable>,
    ) {
        let start = Instant::now() - work;
        let extend = |end: Option<Instant>, time| Some(end.map_or(start, |end| end.max(start)) + time);

        let mut state = self.state();
        state.free_at = extend(state.free_at, work.div_f64(share) * SHARE_FACTOR);
        if demand == Demand::Scrape {
            state.rests_until = extend(state.rests_until, work * PAUSE_FACTOR);
        }

        if failure.is_some() || query.is_slow_with(work) {
            let seconds = work.as_secs_f64();
            let reason = match failure {
                Some(error) => {
                    format!("a query of your coupon table has failed after {seconds:.1} s ({error})")
                }
                None => format!("a query of your coupon table has taken {seconds:.1} s"),
            };
            state.pauses.insert(query, (start + work * PAUSE_FACTOR, reason));
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic while locked")
    }
}

fn time_of(instant: Instant) -> Time {
    Time::from_ms(now().0 + instant.saturating_duration_since(Instant::now()).as_millis() as i64)
}

#[cfg(test)]
mod tests {
    use dibs_flow::rows::LedgerError;
    use tokio::time::sleep;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[derive(Clone, Copy)]
    struct Client {
        query: Query,
        demand: Demand,
        work: Duration,
        /// Time before the work begins, as behind a lock.
        wait: Duration,
        fails: bool,
    }

    const REPORTS: Client = Client {
        query: Query::Count,
        demand: Demand::Report,
        work: Duration::from_secs(1),
        wait: Duration::ZERO,
        fails: false,
    };

    impl Client {
        /// Repeats its read for an hour. Returns the part of that time in which the database has worked.
        async fn percent(self, budget: &Arc<Budget>) -> f64 {
            let start = Instant::now();
            let worked = Arc::new(Mutex::new(Duration::ZERO));
            while start.elapsed() < HOUR {
                let worked = worked.clone();
                let read = async move {
                    sleep(self.wait + self.work).await;
                    *worked.lock().unwrap() += self.work;
                    Metered {
                        result: if self.fails { Err(LedgerError::Closed) } else { Ok(()) },
                        work: self.work,
                    }
                };
                if self.demand != Demand::Scrape || budget.rests_until().is_none() {
                    drop(budget.spend(self.query, self.demand, 1.0, read).await);
                }
                sleep(Duration::from_millis(50)).await;
            }
            100.0 * worked.lock().unwrap().div_duration_f64(start.elapsed())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn all_reads_together_work_for_a_quarter_of_the_time() {
        let writes = Client { query: Query::Search, demand: Demand::Now, ..REPORTS };
        let scans = Client { query: Query::Coupons, work: Duration::from_secs(3), ..REPORTS };
        for clients in [vec![REPORTS], vec![writes], vec![scans, REPORTS, scans], vec![writes, scans]] {
            let budget = Arc::default();
            let parts = futures_util::future::join_all(clients.iter().map(|client| client.percent(&budget)));
            let total: f64 = parts.await.into_iter().sum();
            assert!((24.0..25.5).contains(&total), "{total}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn unasked_failed_and_slow_reads_work_for_a_hundredth_of_the_time() {
        for client in [
            Client { demand: Demand::Scrape, ..REPORTS },
            Client { fails: true, ..REPORTS },
            Client { fails: true, query: Query::Search, demand: Demand::Now, ..REPORTS },
            Client { work: Duration::from_secs(3), ..REPORTS },
        ] {
            let percent = client.percent(&Arc::default()).await;
            assert!((0.9..1.1).contains(&percent), "{percent}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_for_a_lock_causes_no_pause() {
        let budget = Arc::<Budget>::default();
        let locked =
            Client { demand: Demand::Scrape, work: Duration::ZERO, wait: HOUR, fails: true, ..REPORTS };
        locked.percent(&budget).await;
        assert!(budget.rests_until().is_none() && budget.check_pause(Query::Count).is_ok());
    }
}
