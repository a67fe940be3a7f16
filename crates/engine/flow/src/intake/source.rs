//! Reads one partition of an intake topic for one campaign. Each record is accepted, skipped or
//! dead-lettered.

use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::{Duration, Instant},
};

use dibs_decide::Claim;
use dibs_log::{batch::Header, records::Entry};
use dibs_model::{ClaimParams, IdempotencyKey, Offset, Timestamp, Verdict};

use super::{
    attempts::{Attempt, Attempts},
    campaigns::Subscription,
    held::HeldClaims,
    message,
    position::{Counts, Position, Progress, RecordError, shorten},
    topics::{FoundTopic, IntakeError, IntakeReader},
};
use crate::{
    flow::Flow,
    input::params::{Asked, Unfit},
    partition::ClaimForm,
    storage::{
        batch_writer::WriteError,
        dead_letter::{Cause, DeadLetters},
    },
};

/// Header with the idempotency key of a dead-lettered record. A replay keeps it, so that one record cannot
/// win twice.
///
/// Example: offset 120 of partition 0 is dead-lettered, and replayed at offset 500.
/// If corrected settings make the campaign read both, they share the key `0-120`.
const KEY_HEADER: &str = "dibs-intake-key";
/// How many offsets campaigns can be apart, and still dead-letter an invalid record only once.
const DEDUPLICATION_OFFSETS: Offset = 1_000_000;
/// Shortest time between two warnings about the invalid records of a partition.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Writes the dead-letter topic of one partition. Opened at the first invalid record, and again after a
/// failure.
type SharedWriter = Mutex<Option<DeadLetters>>;

/// The dead-letter writers by topic and partition. The campaigns of a topic share them.
#[derive(Default)]
pub(super) struct DeadLetterWriters(HashMap<(FoundTopic, u32), Weak<SharedWriter>>);

impl DeadLetterWriters {
    fn share(&mut self, topic: &FoundTopic, partition: u32) -> Arc<SharedWriter> {
        self.0.retain(|_, writer| writer.strong_count() > 0);
        let known = self.0.entry((topic.clone(), partition)).or_default();
        let writer = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&writer);
        writer
    }
}

/// An accepted record.
pub(super) struct TopicClaim {
    pub(super) partition: u32,
    pub(super) offset: Offset,
    pub(super) timestamp: Timestamp,
    /// When it was last submitted, in µs since the epoch.
    pub(super) submitted_us: i64,
    /// The counts of the partition before this record.
    pub(super) counts_before: Counts,
    pub(super) user: Box<str>,
    /// Idempotency key.
    pub(super) key: String,
    pub(super) params: Option<Box<ClaimParams>>,
}

/// What the sources of one campaign have in common.
pub(super) struct Reading {
    pub(super) flow: Arc<Flow>,
    pub(super) subscription: Subscription,
    pub(super) topic: FoundTopic,
    /// Earlier records are not claims.
    pub(super) since: Option<Timestamp>,
    pub(super) attempts: Option<Arc<Attempts>>,
}

/// One partition of an intake topic.
pub(super) struct Source {
    pub(super) partition: u32,
    pub(super) reader: Box<dyn IntakeReader>,
    /// Claims that are read and not submitted, in the partition's order.
    pub(super) claims: VecDeque<TopicClaim>,
    pub(super) held: HeldClaims,
    /// The position after the last chunk.
    pub(super) read_to: Position,
    /// Timestamp of the last record that was read.
    pub(super) read_until: Timestamp,
    /// False if the last look at the partition has found no further records.
    pub(super) may_have_backlog: bool,
    writer: Arc<SharedWriter>,
    warned_at: Option<Instant>,
}

impl Source {
    pub(super) fn new(
        topic: &FoundTopic,
        partition: u32,
        reader: Box<dyn IntakeReader>,
        start: Position,
        writers: &mut DeadLetterWriters,
    ) -> Source {
        Source::at(start, partition, reader, writers.share(topic, partition))
    }

    /// Reads the partition again. `reader` is at the offset of `start`.
    pub(super) fn rewind(&mut self, start: Position, reader: Box<dyn IntakeReader>) {
        *self = Source::at(start, self.partition, reader, self.writer.clone());
    }

    fn at(
        mut start: Position,
        partition: u32,
        reader: Box<dyn IntakeReader>,
        writer: Arc<SharedWriter>,
    ) -> Source {
        Source {
            partition,
            may_have_backlog: true,
            reader,
            claims: VecDeque::new(),
            held: HeldClaims::new(start.progress.held.take()),
            read_to: start,
            read_until: Timestamp(0),
            writer,
            warned_at: None,
        }
    }

    /// Reads the next chunk. Its invalid records are durable in the dead-letter topic before this returns.
    /// Blocks for the disk.
    ///
    /// After an error, the chunk does not count, and the source must be opened again.
    pub(super) fn read(&mut self, reading: &Reading) -> Result<(), IntakeError> {
        let campaign = reading.subscription.campaign.as_str();
        let form = reading.flow.partition(campaign).known_form(campaign);
        let partition = self.partition;

        // The position changes only after the flush, so the chunk is counted in a copy.
        let mut progress = self.read_to.progress.clone();
        let mut claims = Vec::new();
        let mut last_error = None;
        let mut dead_letters = ChunkDeadLetters::new(&self.writer, reading, partition);

        self.reader.read(&mut |record, has_append_time| {
            self.read_until = record.timestamp;
            match reading.claim_of(&form, partition, record, progress.counts) {
                Ok(None) => progress.counts.skipped += 1,
                Ok(Some(claim)) => {
                    progress.counts.accepted += 1;
                    progress.invalid_in_a_row = 0;
                    progress.accepted_at = Some(claim.timestamp.0);
                    if !self.held.was_answered(claim.offset, claim.params.as_deref()) {
                        claims.push(claim);
                    }
                }
                Err(why) => {
                    progress.counts.dead_lettered += 1;
                    progress.invalid_in_a_row += 1;

                    let message = shorten(&why);
                    dead_letters.add(record, has_append_time, &message);
                    let place = format!("{}-{partition}@{}", reading.topic.name, record.offset);
                    last_error = Some(RecordError { timestamp: record.timestamp.0, record: place, message });
                }
            }
        })?;
        let next = self.reader.next_offset();
        dead_letters.flush(next).map_err(IntakeError::unavailable)?;

        let invalid_records = progress.counts.dead_lettered - self.read_to.progress.counts.dead_lettered;
        self.read_to = Position { next, progress: Progress { failure: None, ..progress } };
        self.claims.extend(claims);
        self.may_have_backlog = self.reader.has_backlog();
        if let Some(error) = last_error {
            self.report(reading, invalid_records, error);
        }
        Ok(())
    }

    /// Takes the first of the claims that are read. There must be one.
    pub(super) fn take_next(&mut self) -> TopicClaim {
        let claim = self.claims.pop_front().expect("the feeder has selected it");
        // Records may have arrived since the chunk was read, during a pause for example.
        self.may_have_backlog |= self.claims.is_empty();
        claim
    }

    /// The position before the first claim that is not answered. `in_flight` is the earliest submitted one.
    pub(super) fn position(&self, in_flight: Option<&TopicClaim>) -> Position {
        let mut position = self.read_to.clone();
        let open = in_flight.or(self.claims.front()).map(|claim| (claim.offset, claim.counts_before));
        let (front, counts) = open.unwrap_or((position.next, position.progress.counts));
        position.progress.held = self.held.summarize(front, counts);

        // A restart must read the held claims again.
        let held = self.held.earliest().filter(|(offset, _)| *offset < front);
        (position.next, position.progress.counts) = held.unwrap_or((front, counts));
        position
    }

    /// Reports the dead-lettered records of a chunk to the metrics, the server's log and the status.
    fn report(&mut self, reading: &Reading, records: u64, last: RecordError) {
        let campaign = reading.subscription.campaign.as_str();
        reading.flow.partition(campaign).counters.dead_letters.increment(records);
        if self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(
                campaign,
                records,
                last = last.record,
                error = last.message,
                "invalid records of the intake topic were dead-lettered"
            );
        }
        self.read_to.progress.last_error = Some(last);
    }
}

impl Reading {
    /// Turns a record into a claim. Returns `None` if the record is skipped, and the reason as `Err` if it
    /// must be dead-lettered. A request that gets no claim is recorded as a rejected attempt.
    fn claim_of(
        &self,
        form: &ClaimForm,
        partition: u32,
        record: &Entry<'_>,
        counts_before: Counts,
    ) -> Result<Option<TopicClaim>, String> {
        // The record's own time decides, because it may be read much later, such as after a pause. A producer
        // without a clock writes the timestamp -1.
        let is_too_early =
            record.timestamp.0 >= 0 && self.since.is_some_and(|since| record.timestamp < since);
        if is_too_early {
            if let Ok(Some((user, _))) = self.request_of(record) {
                self.record_unsubmitted(&user, Ok(Verdict::NotOpen));
            }
            return Ok(None);
        }

        let Some((user, body)) = self.request_of(record)? else { return Ok(None) };
        let key = idempotency_key(partition, record);
        let params = self.params_of(&user, form, body.json())?;

        // A user id that does not fit the column of the shop's table must not win. A retry of an earlier
        // claim still passes.
        let campaign = &self.subscription.campaign;
        if let Some(misfit) = self.flow.user_misfit(campaign.as_str(), &user) {
            let claim = Claim { user: &user, key: &key, params: params.as_deref() };
            if self.flow.partition(campaign.as_str()).verdict_of_retry(campaign.as_str(), claim).is_none() {
                return Err(misfit);
            }
        }

        Ok(Some(TopicClaim {
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            submitted_us: 0,
            counts_before,
            key,
            params,
            user,
        }))
    }

    /// The user and the body of a record. `None` if the record does not belong to the campaign.
    fn request_of<'r>(&self, record: &Entry<'r>) -> Result<Option<(Box<str>, message::Body<'r>)>, String> {
        let Subscription { campaign, intake, .. } = &self.subscription;
        let Some(body) = message::select(intake, record)? else { return Ok(None) };
        let given = body.user(&intake.user_field)?;
        let user = self.flow.user_id(campaign.as_str(), &given).map_err(|error| error.to_string())?.into();
        Ok(Some((user, body)))
    }

    /// Reads the claim parameters from a JSON object. Producers are backends, so they may send facts.
    /// A plain campaign ignores the choice and the quantity.
    fn params_of(
        &self,
        user: &str,
        form: &ClaimForm,
        object: Option<&[u8]>,
    ) -> Result<Option<Box<ClaimParams>>, String> {
        let ClaimForm::Of(allotment) = form else { return Ok(None) };
        if allotment.is_plain() && !allotment.needs_facts() {
            return Ok(None);
        }
        let mut asked =
            object.map_or(Ok(Asked::default()), serde_json::from_slice).map_err(|error| error.to_string())?;
        if allotment.is_plain() {
            asked = Asked { facts: asked.facts, ..Asked::default() };
        }
        let params = self.flow.params(self.subscription.campaign.as_str(), allotment, &asked);
        if let Err(unfit) = &params {
            self.record_unsubmitted(user, Err(unfit));
        }
        params.map_err(|unfit| unfit.to_string())
    }

    /// Records the result of a request as an attempt of its user.
    pub(super) fn record(&self, claim: Claim<'_>, at_us: i64, result: Result<Verdict, &Unfit>) {
        if let Some(attempts) = &self.attempts {
            (attempts.record)(Attempt {
                campaign: self.subscription.campaign.as_str(),
                claim,
                at_us,
                result,
            });
        }
    }

    fn record_unsubmitted(&self, user: &str, result: Result<Verdict, &Unfit>) {
        self.record(Claim { user, key: "", params: None }, dibs_clock::now_us(), result);
    }

    fn open_writer(
        &self,
        partition: u32,
        offset: Offset,
        has_append_time: bool,
    ) -> Result<DeadLetters, WriteError> {
        let FoundTopic { name, partitions, .. } = &self.topic;
        let clock = self.flow.clock().clone();
        match self.flow.cluster() {
            Some(cluster) => {
                Ok(DeadLetters::in_cluster(cluster.clone(), name, partition, has_append_time, clock))
            }
            None => {
                let from = offset.saturating_sub(DEDUPLICATION_OFFSETS);
                DeadLetters::open(self.flow.store(), None, name, partition, *partitions, from, clock)
            }
        }
    }
}

/// Dead-letters the invalid records of one chunk. It locks the shared writer from the first one until the
/// flush.
struct ChunkDeadLetters<'a> {
    shared: &'a SharedWriter,
    reading: &'a Reading,
    partition: u32,
    /// `None` before the first invalid record.
    locked: Option<LockedWriter<'a>>,
}

/// A writer that was taken out of its lock. Only a successful flush puts it back.
struct LockedWriter<'a> {
    lock: MutexGuard<'a, Option<DeadLetters>>,
    opened: Result<DeadLetters, WriteError>,
}

impl<'a> ChunkDeadLetters<'a> {
    fn new(shared: &'a SharedWriter, reading: &'a Reading, partition: u32) -> ChunkDeadLetters<'a> {
        ChunkDeadLetters { shared, reading, partition, locked: None }
    }

    /// Adds a record. An error is kept for [`ChunkDeadLetters::flush`], because the reader cannot stop within
    /// a chunk.
    fn add(&mut self, record: &Entry<'_>, has_append_time: bool, why: &str) {
        let LockedWriter { opened, .. } = self.locked.get_or_insert_with(|| {
            let mut lock = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
            let opened = match lock.take() {
                Some(writer) => Ok(writer),
                None => self.reading.open_writer(self.partition, record.offset, has_append_time),
            };
            LockedWriter { lock, opened }
        });
        let Ok(writer) = opened else { return };

        let key = idempotency_key(self.partition, record);
        let header = Header { name: KEY_HEADER, value: Some(key.as_bytes()) };
        writer.keep_with(record, Cause::User, why, Some(header));

        // With their headers, the small records of one chunk can exceed the largest batch.
        if writer.is_full()
            && let Err(error) = writer.flush()
        {
            *opened = Err(error);
        }
    }

    /// Makes the records durable. `next` is the offset after the chunk.
    fn flush(self, next: Offset) -> Result<(), WriteError> {
        let Some(LockedWriter { mut lock, opened }) = self.locked else { return Ok(()) };
        let mut writer = opened?;
        writer.flush()?;
        writer.forget_before(next.saturating_sub(DEDUPLICATION_OFFSETS));
        *lock = Some(writer);
        Ok(())
    }
}

fn idempotency_key(partition: u32, record: &Entry<'_>) -> String {
    match message::header(record, KEY_HEADER).map(std::str::from_utf8) {
        Some(Ok(original)) if !original.is_empty() && IdempotencyKey::check(original).is_ok() => {
            original.to_owned()
        }
        _ => format!("{partition}-{}", record.offset),
    }
}
