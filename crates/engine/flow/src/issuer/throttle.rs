//! Limits the load of the issuers on the ledger's database.
//!
//! All processes that write to the same ledger share a fixed rate, if one is configured. There is also an
//! adaptive limit, and the lower of the two applies. It keeps a database responsive that other applications
//! use too:
//!
//! - Transactions use the database for at most a quarter of the time, whatever the number of partitions. In a
//!   cluster, a node gets a part of this time for each partition that it issues. Reads of many rows of the
//!   shop's table share that time.
//! - Time that no transaction has used is saved. A small one without new coupons spends that instead of
//!   waiting for its turn, because a refund waits for two of them.
//! - A large transaction may take longer than a small one, by the configured latency. Its size grows by a few
//!   changes while that is so, and is halved when two in a row take longer (additive increase, multiplicative
//!   decrease). What a small one takes depends on disks and synchronous replicas, and says nothing about the
//!   load.

mod rate;

use std::{
    collections::VecDeque,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use dibs_health::Task;
use dibs_ledger::{Ledger, LedgerError};
use metrics::gauge;
use tokio::time::Instant;

use self::rate::Batching;

/// With the adaptive limit, the time between the starts of two transactions is this multiple of their
/// latency.
const PAUSE_FACTOR: f64 = 4.0;
/// Longest latency that counts, beyond the configured one. A longer call has waited for a lock or a
/// connection.
const LONGEST_CALL: Duration = Duration::from_millis(500);
/// Latency before the first measurement. It is high, because transactions that grow can exceed the rate for a
/// moment.
const ASSUMED_LATENCY: Duration = Duration::from_millis(100);
/// Smallest size of a transaction under the adaptive limit, in changes.
const MIN_CHANGES: usize = 64;
/// Number of small transactions whose latency is remembered.
const SMALL_TRANSACTIONS: usize = 16;
/// Growth after each transaction that was fast enough, in changes.
const GROWTH: usize = 64;
/// Maximum of the unused time that the adaptive limit saves.
const SAVINGS: Duration = Duration::from_secs(60);
/// Time after which the strongest limit is determined again.
pub(crate) const OBSERVATION: Duration = Duration::from_secs(5);

/// What limits issuing at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IssueLimit {
    /// Nothing. The issuers wait for new coupons.
    Nothing,
    /// The configured rate.
    Rate,
    /// The adaptive limit.
    Latency,
    /// The speed of the database.
    Database,
}

impl IssueLimit {
    const ALL: [IssueLimit; 4] =
        [IssueLimit::Nothing, IssueLimit::Rate, IssueLimit::Latency, IssueLimit::Database];

    /// Stable name, for metrics.
    pub fn name(self) -> &'static str {
        match self {
            IssueLimit::Nothing => "nothing",
            IssueLimit::Rate => "rate",
            IssueLimit::Latency => "latency",
            IssueLimit::Database => "database",
        }
    }
}

/// How a transaction gets its time under the adaptive limit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Turn {
    /// It waits for the earlier ones.
    Next,
    /// It starts at once while the savings last.
    FromSavings,
}

impl Turn {
    /// Returns the turn of a transaction without new coupons. From [`MIN_CHANGES`] on, it may be part of a
    /// backlog, so it must wait.
    pub(crate) fn of_changes(changes: usize) -> Turn {
        if changes < MIN_CHANGES { Turn::FromSavings } else { Turn::Next }
    }
}

/// The limits of a process, shared by the issuers of all partitions.
pub struct Throttle {
    /// Coupons per second. 0 for no limit.
    rate: AtomicU64,
    /// How much longer than a small transaction a large one may take. `None` switches the adaptive limit off.
    latency: Option<Duration>,
    /// See [`Throttle::delay`].
    delay: Duration,
    adaptive: Mutex<Adaptive>,
    observed: Mutex<Observed>,
}

struct Adaptive {
    /// Size of the next transactions, in changes.
    changes: usize,
    /// Average latency of the last transactions.
    latency: Duration,
    /// Latencies of the last transactions with at most [`MIN_CHANGES`].
    small: VecDeque<Duration>,
    /// Whether the last transaction took too long. A single one may have met a lock.
    was_slow: bool,
    /// Earliest start of the next transaction.
    next: Option<Instant>,
    /// Time before `next` that no transaction has used.
    savings: Duration,
    /// Part of the partitions that this process issues, at most 1.
    share: f64,
}

impl Adaptive {
    fn add_latency(&mut self, latency: Duration) {
        self.latency = if self.latency.is_zero() { latency } else { (self.latency * 3 + latency) / 4 };
    }

    /// Time in which three of four small transactions finish. The others met a lock or a checkpoint.
    fn small_latency(&self) -> Duration {
        let mut latencies: Vec<Duration> = self.small.iter().copied().collect();
        latencies.sort_unstable();
        latencies.get(latencies.len() * 3 / 4).copied().unwrap_or_default()
    }
}

/// How long the issuers waited for what.
struct Observed {
    since: Option<Instant>,
    /// In the order of [`IssueLimit::ALL`].
    waits: [Duration; 4],
    strongest: IssueLimit,
}

impl Throttle {
    /// Limits issuing to `rate` coupons per second, and transactions to about `latency` more than small ones
    /// take. `None` switches a limit off.
    pub fn new(rate: Option<u64>, latency: Option<Duration>) -> Throttle {
        let adaptive = Adaptive {
            changes: 4 * MIN_CHANGES,
            latency: Duration::ZERO,
            small: VecDeque::new(),
            was_slow: false,
            next: None,
            savings: SAVINGS,
            share: 1.0,
        };
        let observed = Observed { since: None, waits: [Duration::ZERO; 4], strongest: IssueLimit::Nothing };
        publish(IssueLimit::Nothing);
        Throttle {
            rate: AtomicU64::new(rate.unwrap_or(0)),
            latency,
            delay: Duration::ZERO,
            adaptive: Mutex::new(adaptive),
            observed: Mutex::new(observed),
        }
    }

    /// Sets how long coupons wait during a rush.
    pub(crate) fn with_delay(self, delay: Duration) -> Throttle {
        Throttle { delay, ..self }
    }

    /// Longest time for which coupons wait during a rush. It is zero for a throttled ledger, which is slow to
    /// catch up.
    pub(crate) fn delay(&self) -> Duration {
        if self.rate().is_none() && self.latency.is_none() { self.delay } else { Duration::ZERO }
    }

    /// Shares the adaptive limit with the other processes. This one issues `assigned` of `total` partitions.
    pub(crate) fn share(&self, assigned: usize, total: usize) {
        self.adaptive().share = assigned.max(1) as f64 / total.max(1) as f64;
    }

    pub(crate) fn own_share(&self) -> f64 {
        self.adaptive().share
    }

    /// Changes the rate, from the next batch on.
    pub fn set_rate(&self, rate: Option<u64>) {
        self.rate.store(rate.unwrap_or(0), Ordering::Relaxed);
    }

    /// Coupons per second, if limited.
    pub fn rate(&self) -> Option<u64> {
        Some(self.rate.load(Ordering::Relaxed)).filter(|rate| *rate > 0)
    }

    /// How the rate is divided into transactions. Full ones use the database for a quarter of the time.
    fn batching(&self) -> Option<Batching> {
        let rate = self.rate()?;
        let measured = self.adaptive().latency;
        let latency = if measured.is_zero() { ASSUMED_LATENCY } else { measured };
        Some(Batching::new(rate, latency.mul_f64(PAUSE_FACTOR)))
    }

    /// Largest number of changes in the next transaction, at most `max`.
    pub(crate) fn max_changes(&self, max: usize) -> usize {
        self.latency.map_or(max, |_| self.adaptive().changes.min(max))
    }

    /// Largest number of coupons among them. The rate counts nothing else.
    pub(crate) fn max_coupons(&self, max: usize) -> usize {
        self.max_changes(self.batching().map_or(max, |batching| max.min(batching.size as usize)))
    }

    /// Waits until a transaction with this many new coupons may start.
    pub(crate) async fn wait<L: Ledger>(
        &self,
        ledger: &L,
        coupons: u64,
        turn: Turn,
        task: &Task,
    ) -> Result<(), LedgerError> {
        // `batching` is the size and spacing of transactions under the fixed rate. That rate counts only
        // coupons.
        let batching = if coupons > 0 { self.batching() } else { None };

        // First the adaptive limit. A transaction that is as large as the fixed rate allows skips it: the
        // fixed rate is then the stricter limit, and its wait is long enough for both.
        let is_full = batching.is_some_and(|batching| coupons >= batching.size);
        if self.latency.is_some() && !is_full {
            let start = Instant::now();
            let begin = self.reserve_adaptive_turn(start, turn);
            // Even for a time in the past, the timer can wait for its next millisecond.
            if begin > start {
                task.rest(tokio::time::sleep_until(begin)).await;
            }
            self.observe(IssueLimit::Latency, start.elapsed());
        }

        // The fixed rate comes last. Any wait after it would delay this transaction, and bring it too close
        // to the next one.
        if let Some(batching) = batching {
            let start = Instant::now();
            let delay = ledger.reserve(batching.time_for(coupons)).await?;
            task.rest(tokio::time::sleep(delay)).await;
            self.observe(IssueLimit::Rate, start.elapsed());
        }
        Ok(())
    }

    /// Returns when the next transaction may start under the adaptive limit, and pushes the one after it
    /// back.
    fn reserve_adaptive_turn(&self, now: Instant, turn: Turn) -> Instant {
        let mut adaptive = self.adaptive();
        let next = adaptive.next.unwrap_or(now);
        adaptive.savings = SAVINGS.min(adaptive.savings + now.saturating_duration_since(next));
        let start = next.max(now);

        let cost = adaptive.latency.mul_f64(PAUSE_FACTOR / adaptive.share);
        if turn == Turn::FromSavings
            && let Some(rest) = adaptive.savings.checked_sub(cost)
        {
            adaptive.savings = rest;
            adaptive.next = Some(start);
            return now;
        }
        adaptive.next = Some(start + cost);
        start
    }

    /// Runs a read within the adaptive limit. Later transactions and reads wait for its share of the time.
    pub(crate) async fn read<T>(&self, read: impl Future<Output = T>) -> T {
        if self.latency.is_none() {
            return read.await;
        }
        let turn = self.adaptive().next;
        tokio::time::sleep_until(turn.unwrap_or_else(Instant::now)).await;
        let start = Instant::now();
        let result = read.await;
        let mut adaptive = self.adaptive();
        let pause = start.elapsed().min(LONGEST_CALL).mul_f64(PAUSE_FACTOR / adaptive.share);
        adaptive.next = Some(adaptive.next.map_or(start, |next| next.max(start)) + pause);
        result
    }

    /// Adapts the limit to a transaction with this many changes.
    pub(crate) fn adapt(&self, changes: usize, latency: Duration) {
        self.observe(IssueLimit::Database, latency);
        let mut adaptive = self.adaptive();
        let Some(allowed) = self.latency else { return adaptive.add_latency(latency.min(LONGEST_CALL)) };
        if changes <= MIN_CHANGES {
            adaptive.small.truncate(SMALL_TRANSACTIONS - 1);
            adaptive.small.push_front(latency.min(LONGEST_CALL));
        }
        let target = allowed + adaptive.small_latency();
        // One transaction that waited for a lock must not stop all partitions for long.
        adaptive.add_latency(latency.min(target * 4).min(allowed + LONGEST_CALL));
        let is_slow = latency > target;
        if is_slow && adaptive.was_slow {
            adaptive.changes = (changes / 2).max(MIN_CHANGES);
        } else if !is_slow && changes >= adaptive.changes {
            adaptive.changes += GROWTH;
        }
        adaptive.was_slow = is_slow;
    }

    /// What limits issuing at present.
    pub fn strongest_limit(&self) -> IssueLimit {
        self.observed().strongest
    }

    /// Records how long an issuer has waited for what. Reports the strongest limit when it changes.
    pub(crate) fn observe(&self, limit: IssueLimit, waited: Duration) {
        let now = Instant::now();
        let mut observed = self.observed();
        observed.waits[limit as usize] += waited;
        if now - *observed.since.get_or_insert(now) < OBSERVATION {
            return;
        }

        let longest = IssueLimit::ALL.into_iter().max_by_key(|limit| observed.waits[*limit as usize]);
        let strongest = longest.expect("there are limits");
        let waits = std::mem::take(&mut observed.waits);
        observed.since = Some(now);

        if observed.strongest != strongest {
            observed.strongest = strongest;
            publish(strongest);
            tracing::info!(limited_by = strongest.name(), "the bottleneck of ledger writes has changed");
        }
        drop(observed);

        if strongest != IssueLimit::Nothing {
            self.explain_limit(strongest, waits);
        }
    }

    /// Logs where the issuers have spent their time, and the numbers behind each limit.
    fn explain_limit(&self, strongest: IssueLimit, waits: [Duration; 4]) {
        let adaptive = self.adaptive();
        tracing::debug!(
                    limited_by = strongest.name(),
                    waited_for_rate = ?waits[IssueLimit::Rate as usize],
                    waited_for_latency = ?waits[IssueLimit::Latency as usize],
                    in_database = ?waits[IssueLimit::Database as usize],
                    issue_rate = self.rate(),
                    transaction_latency = ?adaptive.latency,
                    transaction_size = self.latency.map(|_| adaptive.changes),
                    "coupons wait for the ledger"
        );
    }

    fn adaptive(&self) -> MutexGuard<'_, Adaptive> {
        self.adaptive.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn observed(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sets the metric of the strongest limit to 1, and those of the others to 0.
fn publish(strongest: IssueLimit) {
    for limit in IssueLimit::ALL {
        gauge!("dibs_issue_limit", "limited_by" => limit.name()).set(f64::from(u8::from(limit == strongest)));
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use dibs_ledger::SqliteLedger;
    use futures_util::future::join_all;
    use tokio::time::{sleep, timeout};

    use super::*;

    const TARGET: Duration = Duration::from_millis(10);

    #[test]
    fn transactions_grow_while_they_are_fast_and_shrink_when_slow() {
        let throttle = Throttle::new(None, Some(TARGET));
        let first = throttle.max_changes(5_000);
        for _ in 0..200 {
            throttle.adapt(throttle.max_changes(5_000), TARGET / 2);
        }
        assert_eq!(throttle.max_changes(5_000), 5_000);
        throttle.adapt(5_000, TARGET * 2);
        assert_eq!(throttle.max_changes(5_000), 5_000);
        throttle.adapt(5_000, TARGET * 2);
        assert_eq!(throttle.max_changes(5_000), 2_500);
        // A small transaction says nothing about a larger one.
        throttle.adapt(1, TARGET / 2);
        assert_eq!(throttle.max_changes(5_000), 2_500);
        for _ in 0..20 {
            throttle.adapt(throttle.max_changes(5_000).max(MIN_CHANGES + 1), TARGET * 2);
        }
        assert_eq!(throttle.max_changes(5_000), MIN_CHANGES);
        assert!(first > MIN_CHANGES && Throttle::new(None, None).max_changes(5_000) == 5_000);
    }

    #[test]
    fn one_wait_for_a_lock_delays_the_next_transactions_little() {
        let throttle = Throttle::new(None, Some(TARGET));
        throttle.adapt(1, Duration::from_secs(25));
        assert!(throttle.adaptive().latency <= LONGEST_CALL + TARGET);
    }

    /// A synchronous replica in another region answers every commit after 30 ms.
    #[test]
    fn only_the_time_that_grows_with_a_transaction_limits_its_size() {
        for (per_change, sizes) in [(Duration::from_micros(1), 5_000..=5_000), (TARGET / 1_000, 500..=1_200)]
        {
            let throttle = Throttle::new(None, Some(TARGET));
            for round in 0..300 {
                let size = throttle.max_changes(5_000);
                assert!(round < 200 || sizes.contains(&size), "{size}");
                throttle.adapt(size, TARGET * 3 + per_change * size as u32);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn transactions_of_all_partitions_use_a_quarter_of_the_time() {
        let (throttle, ledger) = (Throttle::new(None, Some(TARGET)), SqliteLedger::open_in_memory().unwrap());
        for _ in 0..100 {
            throttle.adapt(1, TARGET);
        }
        let partition = async || {
            for _ in 0..100 {
                throttle.wait(&ledger, 1, Turn::Next, &Task::default()).await.unwrap();
            }
        };
        // A node that issues one of four partitions has a quarter of the fleet's time.
        for (assigned, factor) in [(4, 4), (1, 16)] {
            throttle.share(assigned, 4);
            let start = Instant::now();
            tokio::join!(partition(), partition(), partition());
            let expected = TARGET * factor * 299;
            assert!(start.elapsed().abs_diff(expected) < expected / 20, "{:?}", start.elapsed());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn small_transactions_spend_the_savings_and_then_use_a_quarter_of_the_time() {
        let latency = Duration::from_millis(100);
        let throttle = Throttle::new(None, Some(latency));
        throttle.adapt(1, latency);
        let count_within = async |time: Duration| {
            let end = Instant::now() + time;
            let mut count = 0;
            while Instant::now() < end {
                tokio::time::sleep_until(throttle.reserve_adaptive_turn(Instant::now(), Turn::of_changes(1)))
                    .await;
                sleep(latency).await;
                count += 1;
            }
            count
        };

        for _ in 0..2 {
            assert_eq!(count_within(SAVINGS / 4).await, 150);
            count_within(SAVINGS).await;
            assert!((149..=151).contains(&count_within(SAVINGS).await));
            // A long rest saves no more than a short one.
            sleep(10 * SAVINGS).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn reads_use_a_quarter_of_the_time_and_transactions_wait_for_them() {
        let (throttle, ledger) = (Throttle::new(None, Some(TARGET)), SqliteLedger::open_in_memory().unwrap());
        let start = Instant::now();
        for _ in 0..100 {
            throttle.read(async { sleep(TARGET).await }).await;
        }
        throttle.wait(&ledger, 1, Turn::Next, &Task::default()).await.unwrap();
        assert!(start.elapsed().abs_diff(TARGET * 400) < TARGET * 20, "{:?}", start.elapsed());
    }

    /// Nodes that write an endless backlog to one database.
    #[derive(Clone, Copy, Debug)]
    struct Fleet {
        nodes: usize,
        partitions: usize,
        /// Partitions with a backlog. One more gets single coupons.
        busy: usize,
        latency: Duration,
        target: Option<Duration>,
    }

    /// Time in which the adaptive limit grows, with or without a rate.
    const WARM_UP: Duration = Duration::from_secs(50);
    const MEASURED: Duration = Duration::from_secs(60);

    impl Fleet {
        /// Returns the time and the coupons of each commit, and the limit that the first node reports.
        async fn run(self, ledger: &SqliteLedger, rate: Option<u64>) -> (Vec<(Duration, u64)>, IssueLimit) {
            sleep(ledger.reserve(Duration::ZERO).await.unwrap()).await;
            let nodes = Vec::from_iter((0..self.nodes).map(|_| Throttle::new(rate, self.target)));
            let (start, commits) = (Instant::now(), RefCell::new(Vec::new()));
            let issue = async |partition: usize| {
                let (throttle, task) = (&nodes[partition % self.nodes], Task::default());
                throttle.share(self.partitions / self.nodes, self.partitions);
                for percent in [100, 92, 106, 97, 110, 90, 105].into_iter().cycle().skip(partition) {
                    let coupons = if partition < self.busy { throttle.max_coupons(5_000) } else { 1 };
                    throttle.wait(ledger, coupons as u64, Turn::Next, &task).await.unwrap();
                    // The reservation is a transaction too.
                    sleep(self.latency * u32::from(rate.is_some())).await;
                    let latency = self.latency * percent / 100 + Duration::from_micros(10 * coupons as u64);
                    sleep(latency).await;
                    throttle.adapt(coupons, latency);
                    commits.borrow_mut().push((start.elapsed(), coupons as u64));
                }
            };
            let issuers = join_all((0..self.partitions.min(self.busy + 1)).map(&issue));
            timeout(WARM_UP + MEASURED, issuers).await.unwrap_err();
            (commits.take(), nodes[0].strongest_limit())
        }

        /// Returns the goals that it misses.
        async fn check_rates(self, ledger: &SqliteLedger) -> Vec<String> {
            let count = |commits: &[(Duration, u64)], from: Duration, length: Duration| {
                let later = &commits[commits.partition_point(|(at, _)| *at < from)..];
                later
                    .iter()
                    .take_while(|(at, _)| *at <= from + length)
                    .map(|(_, coupons)| coupons)
                    .sum::<u64>()
            };
            let (unlimited, mut misses) =
                (count(&self.run(ledger, None).await.0, WARM_UP, MEASURED), Vec::new());
            // The last rate is above the adaptive limit.
            for rate in [1, 3, 10, 100, 500, 2_000].into_iter().chain(self.target.map(|_| 1_000_000)) {
                let (commits, limit) = self.run(ledger, Some(rate)).await;
                let percent =
                    100 * count(&commits, WARM_UP, MEASURED) / unlimited.min(rate * MEASURED.as_secs());
                let peak =
                    commits.iter().map(|(at, _)| count(&commits, *at, Duration::from_secs(5))).max().unwrap();
                let used = (self.latency * commits.len() as u32).div_duration_f64(WARM_UP + MEASURED);
                let allowed = if self.target.is_some() && self.busy == self.partitions { 0.26 } else { 0.5 };
                let is_named = rate > 100 || self.busy < self.partitions || limit == IssueLimit::Rate;
                if percent < 90 || peak > 5 * rate || used > allowed || !is_named {
                    misses.push(format!(
                        "{self:?} at {rate}/s: {percent}%, {peak} in 5 s, load {used:.2}, {limit:?}"
                    ));
                }
            }
            misses
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_lower_limit_is_reached_and_the_rate_holds_in_every_five_seconds() {
        let (ledger, mut misses) = (SqliteLedger::open_in_memory().unwrap(), Vec::new());
        for (nodes, partitions, busy) in [(1, 1, 1), (1, 8, 8), (2, 4, 1), (3, 6, 6), (4, 8, 2)] {
            for latency in [1, 15, 40, 100].map(Duration::from_millis) {
                for target in [Some(Duration::from_millis(25)), None] {
                    misses.extend(
                        Fleet { nodes, partitions, busy, latency, target }.check_rates(&ledger).await,
                    );
                }
            }
        }
        assert!(misses.is_empty(), "{misses:#?}");
    }
}
