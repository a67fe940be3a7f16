//! Takes attempts from the threads that answer them.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, AtomicUsize, Ordering},
        mpsc::{Receiver, SyncSender, sync_channel},
    },
};

pub use dibs_clock::now_us;
use dibs_model::Keys;
use tokio::sync::{Notify, watch};

use crate::{
    index::Index,
    latest::Latest,
    record::{PressRecord, TOO_LATE, TokenRefusal},
    rejections::NOT_ELIGIBLE,
};

/// How long the writer waits for the answers to earlier attempts, in µs. A win is answered later than a
/// refusal, because it must be on disk first.
pub(crate) const LATE_ANSWERS_US: i64 = 500_000;
/// Attempts in a chunk.
const CHUNK: usize = 1_024;
/// Full chunks that can wait for the writer. It gets little processor time during a rush, so they have
/// capacity for a million attempts. These need about 50 MB.
const WAITING_CHUNKS: usize = 1_024;
/// Minimum number of late people who can learn their place in the line. They need up to 30 MB.
const LATE_PEOPLE: usize = 450_000;

/// Takes attempts without waiting. Each thread has a chunk of its own, because a shared one would cost more
/// than a refusal can afford.
pub struct Recorder {
    open: Box<[OpenChunk]>,
    full: SyncSender<Chunk>,
    lost: AtomicU64,
    /// The writer counts the attempts of each campaign, so that the threads that answer have no work with it.
    counts: Mutex<HashMap<Box<str>, PressCounts>>,
    late: Mutex<Latest<LatePress, LATE_PEOPLE>>,
    index: Mutex<Index>,
    recorded_until_us: watch::Sender<i64>,
    /// Ends the pause of the writer.
    pub(crate) wake: Notify,
    started_us: i64,
}

/// An attempt that came after the last coupon.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LatePress {
    /// When it arrived, in microseconds since the epoch.
    pub at_us: i64,
    /// Place among the attempts for the coupons of the campaign that this server has answered, from 1.
    pub number: u64,
}

/// The attempts of a campaign that this process has answered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PressCounts {
    /// Number of people by the answer that they got.
    pub people: BTreeMap<&'static str, u64>,
    /// Number of attempts of people who had the same answer, or their coupon, already.
    pub repeated: u64,
}

/// The alignment keeps the chunks of two threads in different cache lines.
#[derive(Default)]
#[repr(align(128))]
struct OpenChunk(Mutex<Chunk>);

/// Some attempts. Their strings are together, so that an attempt needs no allocation.
#[derive(Default)]
pub(crate) struct Chunk {
    presses: Vec<ChunkEntry>,
    /// Campaign, user, choice and fact of each attempt. A NUL ends each name and value of the choice.
    texts: String,
}

struct ChunkEntry {
    at_us: i64,
    answer: PressAnswer,
    campaign_bytes: u8,
    user_bytes: u8,
    choice_bytes: u16,
    fact_bytes: u16,
}

/// The recorded outcome of an attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct PressAnswer {
    /// Name of the verdict.
    pub verdict: &'static str,
    /// Tells a new answer from a repeated one: the rank of a win, and else the round or 0.
    pub rank: u32,
    /// See [`PressRecord::limit_of_others`].
    pub limit_of_others: Option<u8>,
    /// See [`PressRecord::full_limit`].
    pub full_limit: Option<u8>,
}

/// An attempt that was answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Press {
    pub(crate) at_us: i64,
    pub(crate) answer: PressAnswer,
    pub(crate) campaign: Box<str>,
    pub(crate) user: Box<str>,
    pub(crate) choice: Keys,
    pub(crate) fact: Option<Box<str>>,
}

impl Press {
    /// Returns the record of this attempt alone, without its repeats.
    pub(crate) fn record(&self, number: Option<u64>) -> PressRecord<'_> {
        let PressAnswer { verdict, limit_of_others, full_limit, .. } = self.answer;
        PressRecord {
            user: (&*self.user).into(),
            verdict: verdict.into(),
            at_us: self.at_us,
            number,
            count: 1,
            last_at_us: None,
            limit_of_others,
            choice: self.choice.clone(),
            full_limit,
            fact: self.fact.clone(),
        }
    }
}

impl Recorder {
    /// Returns a recorder, and the end of its channel for the writer.
    pub(crate) fn new() -> (Recorder, Receiver<Chunk>) {
        let (full, chunks) = sync_channel(WAITING_CHUNKS);
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let open = (0..threads).map(|_| OpenChunk::default()).collect();
        let recorder = Recorder {
            open,
            full,
            lost: AtomicU64::new(0),
            counts: Mutex::default(),
            late: Mutex::default(),
            index: Mutex::default(),
            recorded_until_us: watch::Sender::new(0),
            wake: Notify::new(),
            started_us: now_us(),
        };
        (recorder, chunks)
    }

    pub(crate) fn index(&self) -> std::sync::MutexGuard<'_, Index> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Since when attempts are taken, in µs since the epoch.
    pub fn started_us(&self) -> i64 {
        self.started_us
    }

    /// Counts of a campaign. They are about a second old.
    pub fn counts(&self, campaign: &str) -> PressCounts {
        let counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        counts.get(campaign).cloned().unwrap_or_default()
    }

    /// Counts attempts, and remembers those that came too late. A repeated attempt has no record.
    pub(crate) fn count(&self, presses: &[(&Press, Option<PressRecord<'_>>)]) {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        for same in presses.chunk_by(|(one, _), (other, _)| one.campaign == other.campaign) {
            let of_campaign = counts.entry(same[0].0.campaign.clone()).or_default();
            for (press, record) in
                same.iter().filter(|(press, _)| !TokenRefusal::has_name(press.answer.verdict))
            {
                if record.is_none() || press.answer.verdict == "already_won" {
                    of_campaign.repeated += 1;
                } else {
                    *of_campaign.people.entry(press.answer.verdict).or_default() += 1;
                }
            }
        }

        let mut late = self.late.lock().unwrap_or_else(PoisonError::into_inner);
        for (press, record) in presses.iter().filter(|(press, _)| press.answer.verdict == TOO_LATE) {
            if let Some(number) = record.as_ref().and_then(|record| record.number) {
                late.add(&press.campaign, &press.user, LatePress { at_us: press.at_us, number });
            }
        }
    }

    /// Returns the attempt of a user who came too late. It is known about a second after its answer, as long
    /// as this process runs.
    pub fn late_press(&self, campaign: &str, user: &str) -> Option<LatePress> {
        self.late.lock().unwrap_or_else(PoisonError::into_inner).find(campaign, user)
    }

    /// Until when the topic has all attempts of this process, in µs since the epoch. 0 before the first
    /// write.
    pub(crate) fn recorded_until_us(&self) -> i64 {
        *self.recorded_until_us.borrow()
    }

    pub(crate) fn set_recorded_until(&self, until_us: i64) {
        self.recorded_until_us.send_replace(until_us);
    }

    /// Wakes the writer, and waits until it has written the attempts that are due now.
    pub async fn flush(&self) {
        let due_us = now_us() - LATE_ANSWERS_US;
        self.wake.notify_one();
        self.written(due_us).await;
    }

    /// Waits until the attempts up to this time are written.
    pub async fn written(&self, due_us: i64) {
        // Fails only without a sender, and the recorder has it.
        let _ = self.recorded_until_us.subscribe().wait_for(|until| *until >= due_us).await;
    }

    /// Records an attempt that arrived at this time. Campaign and user must be valid ids.
    pub fn record(
        &self,
        campaign: &str,
        (user, choice): (&str, Option<&Keys>),
        at_us: i64,
        answer: PressAnswer,
    ) {
        self.push(|chunk| chunk.push(campaign, (user, choice, ""), at_us, answer));
    }

    /// Records an attempt that the fact with this name has disqualified.
    pub fn record_ineligible(&self, campaign: &str, user: &str, fact: &str, at_us: i64) {
        let answer = PressAnswer { verdict: NOT_ELIGIBLE, ..PressAnswer::default() };
        self.push(|chunk| chunk.push(campaign, (user, None, fact), at_us, answer));
    }

    /// Records that an attempt has got no verdict, so that the history has a gap.
    pub fn record_unanswered(&self) {
        self.lost.fetch_add(1, Ordering::Relaxed);
    }

    fn push(&self, add: impl FnOnce(&mut Chunk)) {
        let mut chunk = self.open[THREAD.with(|number| *number) % self.open.len()].lock();
        add(&mut chunk);
        if chunk.presses.len() >= CHUNK {
            let full = std::mem::take(&mut *chunk);
            drop(chunk);
            self.pass_on(full);
        }
    }

    fn pass_on(&self, chunk: Chunk) {
        if let Err(refused) = self.full.try_send(chunk) {
            let (std::sync::mpsc::TrySendError::Full(chunk)
            | std::sync::mpsc::TrySendError::Disconnected(chunk)) = refused;
            self.lost.fetch_add(chunk.presses.len() as u64, Ordering::Relaxed);
        }
    }

    /// Takes the attempts that fill no chunk yet.
    pub(crate) fn take_open(&self) -> impl Iterator<Item = Chunk> {
        self.open.iter().map(|open| std::mem::take(&mut *open.lock()))
    }

    /// Number of attempts that were left out since the last call.
    pub(crate) fn take_lost(&self) -> u64 {
        self.lost.swap(0, Ordering::Relaxed)
    }
}

impl OpenChunk {
    fn lock(&self) -> std::sync::MutexGuard<'_, Chunk> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Chunk {
    fn push(
        &mut self,
        campaign: &str,
        (user, choice, fact): (&str, Option<&Keys>, &str),
        at_us: i64,
        answer: PressAnswer,
    ) {
        self.texts.extend([campaign, user]);
        let before = self.texts.len();
        self.texts.extend(
            choice.into_iter().flat_map(Keys::iter).flat_map(|(name, value)| [name, "\0", value, "\0"]),
        );

        let campaign_bytes = campaign.len() as u8;
        let user_bytes = user.len() as u8;
        let choice_bytes = (self.texts.len() - before) as u16;
        let fact_bytes = fact.len() as u16;
        self.texts.push_str(fact);
        self.presses.push(ChunkEntry { at_us, answer, campaign_bytes, user_bytes, choice_bytes, fact_bytes });
    }

    pub(crate) fn presses(&self) -> impl Iterator<Item = Press> {
        let mut rest = &*self.texts;
        self.presses.iter().map(move |entry| {
            let (campaign, after) = rest.split_at(entry.campaign_bytes.into());
            let (user, after) = after.split_at(entry.user_bytes.into());
            let (choice, after) = after.split_at(entry.choice_bytes.into());
            let (fact, after) = after.split_at(entry.fact_bytes.into());
            rest = after;
            let mut words = choice.split_terminator('\0');
            let choice = std::iter::from_fn(|| words.next().zip(words.next())).collect();
            Press {
                at_us: entry.at_us,
                answer: entry.answer,
                campaign: campaign.into(),
                user: user.into(),
                choice,
                fact: (!fact.is_empty()).then(|| fact.into()),
            }
        })
    }
}

static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// Number of this thread among those that record attempts.
    static THREAD: usize = THREADS.fetch_add(1, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn presses_beyond_the_limit_are_counted_and_do_not_wait() {
        let (recorder, chunks) = Recorder::new();
        let (capacity, choice) = (CHUNK * WAITING_CHUNKS, Keys::from_iter([("item", "컵"), ("store", "a")]));
        let answer = PressAnswer { verdict: "sold_out", ..PressAnswer::default() };
        for number in 0..capacity + CHUNK + 1 {
            recorder.record("c", ("김", Some(&choice)), number as i64, answer);
        }
        assert_eq!((recorder.take_lost(), recorder.take_lost()), (CHUNK as u64, 0));
        let mut taken: Vec<Press> =
            chunks.try_iter().flat_map(|chunk| chunk.presses().collect::<Vec<_>>()).collect();
        assert_eq!(taken.len(), capacity);
        taken.extend(recorder.take_open().flat_map(|chunk| chunk.presses().collect::<Vec<_>>()));
        let last = Press {
            at_us: (capacity + CHUNK) as i64,
            answer,
            campaign: "c".into(),
            user: "김".into(),
            choice,
            fact: None,
        };
        assert_eq!(taken.last(), Some(&last));
    }
}
