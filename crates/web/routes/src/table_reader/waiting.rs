//! Lets the lookups that wait share one read, which begins after they have arrived.
//!
//! One read runs at a time, so a crowd costs the database larger queries, and no more connections.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use dibs_flow::now;
use dibs_model::Timestamp;
use futures_util::future::BoxFuture;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use super::{BATCH, WAIT};
use crate::host::Unavailable;

/// Longest time that the backlog of reads may take. Beyond it, a new lookup fails at once.
const BACKLOG: Duration = Duration::from_secs(1);
/// How long a lookup that has failed is reported, in ms.
const REPORTED_MS: i64 = 60_000;
const TOO_SLOW: &str = "the database does not answer in time";

/// A read that gives one answer for each of its questions.
pub(super) type Read<Answer> = BoxFuture<'static, Result<Vec<Answer>, Unavailable>>;

/// Lookups of some questions, each of which gets one answer.
pub(super) struct WaitingLookups<Question, Answer>(Mutex<State<Question, Answer>>);

struct State<Question, Answer> {
    lookups: VecDeque<Lookup<Question, Answer>>,
    /// Number of questions in `lookups`.
    questions: usize,
    /// `None` while no task reads.
    reading_since: Option<Instant>,
    /// How long the last read has taken.
    read_time: Duration,
    failures: Option<Failures>,
}

/// Lookups that have failed, without a pause of [`REPORTED_MS`] between them.
#[derive(Clone)]
pub(crate) struct Failures {
    pub(crate) count: u64,
    /// Why the latest lookup has failed.
    pub(crate) cause: Unavailable,
    last_at: Timestamp,
}

struct Lookup<Question, Answer> {
    questions: Vec<Question>,
    reply: oneshot::Sender<Result<Vec<Answer>, Unavailable>>,
}

impl<Question, Answer> Default for WaitingLookups<Question, Answer> {
    fn default() -> Self {
        WaitingLookups(Mutex::new(State {
            lookups: VecDeque::new(),
            questions: 0,
            reading_since: None,
            read_time: Duration::ZERO,
            failures: None,
        }))
    }
}

impl<Question, Answer> State<Question, Answer> {
    /// Whether a new lookup would time out, or wait for more than [`BACKLOG`].
    fn is_overloaded(&self) -> bool {
        let Some(since) = self.reading_since else { return false };

        // A lookup waits for the running read, and then for its own, which is likely to be as slow.
        let is_too_slow = since.elapsed() > WAIT / 2;
        let full_reads = (self.questions / BATCH) as u32;
        is_too_slow || self.read_time * full_reads > BACKLOG
    }

    /// Takes the lookups of the next read, and drops those whose callers have left.
    fn begin_read(&mut self) -> Vec<Lookup<Question, Answer>> {
        let mut taken = Vec::new();
        let mut questions = 0;
        while questions < BATCH
            && let Some(lookup) = self.lookups.pop_front()
        {
            self.questions -= lookup.questions.len();
            if !lookup.reply.is_closed() {
                questions += lookup.questions.len();
                taken.push(lookup);
            }
        }
        self.reading_since = (!taken.is_empty()).then(Instant::now);
        taken
    }

    fn recent_failures(&self) -> Option<&Failures> {
        self.failures.as_ref().filter(|failures| now().0 - failures.last_at.0 < REPORTED_MS)
    }

    /// Logs only the first of a series, because a page can make thousands of lookups a second.
    fn note_failure(&mut self, cause: &Unavailable) {
        let earlier = self.recent_failures().map_or(0, |failures| failures.count);
        if earlier == 0 {
            log_failure(cause);
        }
        self.failures = Some(Failures { count: earlier + 1, cause: cause.clone(), last_at: now() });
    }
}

impl<Question: Send + 'static, Answer: Send + 'static> WaitingLookups<Question, Answer> {
    /// Returns the answers within [`WAIT`]. It fails at once if the reads cannot keep up. `read` must be the
    /// same for all callers.
    pub(super) async fn look_up(
        self: &Arc<Self>,
        questions: Vec<Question>,
        read: impl Fn(Vec<Question>) -> Read<Answer> + Send + 'static,
    ) -> Result<Vec<Answer>, Unavailable> {
        let answers = match self.join(questions, read) {
            Some(answers) => timeout(WAIT, answers).await.ok().and_then(Result::ok),
            None => None,
        };
        let answers = answers.unwrap_or_else(|| Err(Unavailable::new(TOO_SLOW)));
        answers.inspect_err(|cause| self.state().note_failure(cause))
    }

    pub(super) fn recent_failures(&self) -> Option<Failures> {
        self.state().recent_failures().cloned()
    }

    /// Queues a lookup for the next read. Returns `None` if the reads are overloaded.
    fn join(
        self: &Arc<Self>,
        questions: Vec<Question>,
        read: impl Fn(Vec<Question>) -> Read<Answer> + Send + 'static,
    ) -> Option<oneshot::Receiver<Result<Vec<Answer>, Unavailable>>> {
        let mut state = self.state();
        if state.is_overloaded() {
            return None;
        }

        let (reply, answers) = oneshot::channel();
        state.questions += questions.len();
        state.lookups.push_back(Lookup { questions, reply });
        if state.reading_since.is_none() {
            state.reading_since = Some(Instant::now());
            tokio::spawn(self.clone().read_while_any_wait(read));
        }
        Some(answers)
    }

    async fn read_while_any_wait(self: Arc<Self>, read: impl Fn(Vec<Question>) -> Read<Answer>) {
        loop {
            let mut lookups = self.state().begin_read();
            if lookups.is_empty() {
                return;
            }

            let counts = Vec::from_iter(lookups.iter().map(|lookup| lookup.questions.len()));
            let questions = lookups.iter_mut().flat_map(|lookup| lookup.questions.drain(..)).collect();
            let start = Instant::now();
            let mut answers = read(questions).await.map(Vec::into_iter);
            self.state().read_time = start.elapsed();

            for (lookup, count) in lookups.into_iter().zip(counts) {
                let own = answers.as_mut().map(|answers| answers.take(count).collect());
                // An error means that the caller has left.
                let _ = lookup.reply.send(own.map_err(|error| error.clone()));
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State<Question, Answer>> {
        self.0.lock().expect("no panic while locked")
    }
}

pub(super) fn log_failure(error: &Unavailable) {
    tracing::warn!(%error, "the coupon table cannot be read, so uses are unknown");
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// A table whose reads take a time. Each answer is its question, with the number of its read.
    #[derive(Default)]
    struct Table {
        lookups: Arc<WaitingLookups<u32, (u32, usize)>>,
        reads: Arc<Mutex<Vec<Vec<u32>>>>,
        time: Duration,
    }

    impl Table {
        fn failures(&self) -> u64 {
            self.lookups.recent_failures().map_or(0, |failures| failures.count)
        }

        async fn look_up(&self, after: Duration, questions: Vec<u32>) -> Option<Vec<(u32, usize)>> {
            sleep(after).await;
            let (reads, time) = (self.reads.clone(), self.time);
            let read = move |questions: Vec<u32>| -> Read<_> {
                let mut reads = reads.lock().unwrap();
                reads.push(questions.clone());
                let number = reads.len();
                Box::pin(async move {
                    sleep(time).await;
                    Ok(questions.into_iter().map(|question| (question, number)).collect())
                })
            };
            self.lookups.look_up(questions, read).await.ok()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn lookups_share_the_read_that_begins_next_and_none_is_read_for_a_caller_who_has_left() {
        let table = Table { time: 10 * MS, ..Table::default() };
        let (first, second, left, third, later) = tokio::join!(
            table.look_up(Duration::ZERO, vec![1]),
            table.look_up(2 * MS, vec![1, 2]),
            timeout(5 * MS, table.look_up(3 * MS, vec![3])),
            table.look_up(9 * MS, vec![4]),
            table.look_up(50 * MS, vec![1]),
        );
        assert!(left.is_err());
        let expected = [vec![(1, 1)], vec![(1, 2), (2, 2)], vec![(4, 2)], vec![(1, 3)]];
        assert_eq!([first, second, third, later], expected.map(Some));
        assert_eq!(*table.reads.lock().unwrap(), [vec![1], vec![1, 2, 4], vec![1]]);
        assert_eq!(table.failures(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn past_the_capacity_the_surplus_fails_at_once_and_the_rest_is_answered() {
        // For 10 s, twice as many questions arrive as the reads take.
        let table = Table { time: 100 * MS, ..Table::default() };
        let start = Instant::now();
        let waits = join_all((0..1_000).map(async |index| {
            let answers = table.look_up(index * 10 * MS, vec![index; BATCH / 5]).await;
            (answers.is_some(), start.elapsed() - index * 10 * MS)
        }))
        .await;

        let failed = waits.iter().filter(|(is_answered, _)| !is_answered).count();
        assert!((400..500).contains(&failed), "{failed}");
        assert_eq!(table.failures(), failed as u64);
        for (is_answered, wait) in waits {
            assert!(if is_answered { wait < 2 * BACKLOG } else { wait.is_zero() }, "{wait:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_queues_behind_a_read_that_hangs() {
        let table = Table { time: 10 * WAIT, ..Table::default() };
        assert_eq!(table.look_up(Duration::ZERO, vec![1]).await, None);

        let asked = Instant::now();
        assert_eq!(table.look_up(Duration::ZERO, vec![2]).await, None);
        assert_eq!((asked.elapsed(), table.failures()), (Duration::ZERO, 2));
    }
}
