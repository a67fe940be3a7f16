//! Copies records that cannot be processed to the dead-letter topic `<topic>-dlt`, under the same partition
//! number. Processing then continues with the next record.

use std::{collections::BTreeSet, fmt::Display, sync::Arc};

use dibs_log::{
    PartitionLog, Store, TimestampType, TopicError,
    batch::{
        BatchBuilder, DEAD_LETTER_RETENTION, DEAD_LETTER_SUFFIX, Failure, Header, ORIGINAL_OFFSET, Record,
    },
    records::{Entry, Isolation, RecordError, RecordReader},
};
use dibs_model::{Offset, Verdict};

use super::{
    batch_writer::{BATCH_BYTES, BatchWriter, WriteError},
    remote::RemoteLog,
    topics::CLAIMS_TOPIC,
};
use crate::clock::Clock;

/// Why a record is dead-lettered. The name is written where Spring has the class of an exception.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// It is not a command, or not one for this partition.
    Malformed,
    /// Its campaign does not exist.
    UnknownCampaign,
    /// The ledger rejects its event, or the row of its campaign.
    Ledger,
    /// It does not name a user, or the campaign does not accept its choice, quantity or facts.
    User,
}

impl Cause {
    /// The cause for a command with this verdict. `None` for regular verdicts.
    pub(crate) fn of(verdict: Verdict) -> Option<Cause> {
        match verdict {
            Verdict::Malformed | Verdict::InvalidWish => Some(Cause::Malformed),
            Verdict::UnknownCampaign => Some(Cause::UnknownCampaign),
            _ => None,
        }
    }

    fn class(self) -> &'static str {
        match self {
            Cause::Malformed => "dibs.Malformed",
            Cause::UnknownCampaign => "dibs.UnknownCampaign",
            Cause::Ledger => "dibs.LedgerRefused",
            Cause::User => "dibs.MalformedUser",
        }
    }
}

/// Writes the dead-lettered records of one partition.
pub(crate) struct DeadLetters {
    /// The original topic.
    topic: String,
    timestamp_type: &'static str,
    writer: BatchWriter,
    /// Offsets of the records that are dead-lettered or about to be. They prevent duplicates if the caller
    /// reads a record again.
    kept: BTreeSet<Offset>,
    /// Dead-lettered records that are not written yet.
    open: BatchBuilder,
    /// A batch whose write failed. It is written before anything else.
    unwritten: Option<Vec<u8>>,
}

impl DeadLetters {
    /// Opens the dead-letter topic. Creates it with as many partitions as the original, if necessary. `from`
    /// is the first original record that the caller may read again.
    pub(crate) fn open(
        store: &Store,
        cluster: Option<Arc<dyn RemoteLog>>,
        topic: &str,
        number: u32,
        partitions: u32,
        from: Offset,
        clock: Clock,
    ) -> Result<DeadLetters, WriteError> {
        let name = format!("{topic}{DEAD_LETTER_SUFFIX}");
        let log = open_partition(store, &name, number, partitions)?;

        // A restart reads some records again, and they must not be dead-lettered twice.
        let kept = originals(&log, from).map_err(|error| write_error(&name, error, false))?;

        let has_append_time = store
            .topic(topic)
            .is_some_and(|topic| topic.config().timestamp_type == TimestampType::LogAppendTime);
        Ok(DeadLetters {
            topic: topic.to_owned(),
            timestamp_type: timestamp_type(has_append_time),
            writer: BatchWriter::new(log, cluster, clock),
            kept,
            open: BatchBuilder::new(),
            unwritten: None,
        })
    }

    /// Creates a writer for a topic that only the cluster has. A record that is read again after a restart is
    /// dead-lettered again.
    pub(crate) fn in_cluster(
        cluster: Arc<dyn RemoteLog>,
        topic: &str,
        number: u32,
        has_append_time: bool,
        clock: Clock,
    ) -> DeadLetters {
        let name = format!("{topic}{DEAD_LETTER_SUFFIX}");
        DeadLetters {
            topic: topic.to_owned(),
            timestamp_type: timestamp_type(has_append_time),
            writer: BatchWriter::in_cluster(cluster, name, number, clock),
            kept: BTreeSet::new(),
            open: BatchBuilder::new(),
            unwritten: None,
        }
    }

    /// Dead-letters a record, unless that was done before. The next [`DeadLetters::flush`] writes it.
    pub(crate) fn keep(&mut self, entry: &Entry<'_>, cause: Cause, why: &str) {
        self.keep_with(entry, cause, why, None);
    }

    /// Dead-letters a record, unless that was done before. `extra` is one more header for it. The next
    /// [`DeadLetters::flush`] writes it.
    pub(crate) fn keep_with(
        &mut self,
        entry: &Entry<'_>,
        cause: Cause,
        why: &str,
        extra: Option<Header<'_>>,
    ) {
        let is_new = self.kept.insert(entry.offset);
        if !is_new {
            return;
        }

        let record = Record {
            offset: entry.offset,
            timestamp: entry.timestamp.0,
            key: entry.key,
            value: entry.value,
            headers: entry.headers.unwrap_or_default(),
        };
        let failure = Failure {
            topic: &self.topic,
            partition: self.writer.partition().1 as i32,
            timestamp_type: Some(self.timestamp_type),
            class: cause.class(),
            message: why,
        };
        self.open.push_dead_letter_with(&record, &failure, extra);
    }

    /// Whether it is time for a flush.
    pub(crate) fn is_full(&self) -> bool {
        self.open.size() >= BATCH_BYTES
    }

    /// Makes all dead-lettered records durable. After an error, the next call retries.
    pub(crate) fn flush(&mut self) -> Result<(), WriteError> {
        loop {
            if self.unwritten.is_none() && !self.open.is_empty() {
                self.unwritten = Some(self.writer.encode(std::mem::take(&mut self.open)));
            }
            let Some(batch) = &self.unwritten else { return Ok(()) };
            self.writer.write(batch)?;
            self.unwritten = None;
        }
    }

    /// Forgets the records before an offset. The caller does not read them again.
    pub(crate) fn forget_before(&mut self, offset: Offset) {
        self.kept = self.kept.split_off(&offset);
    }
}

/// The value of Kafka's setting `message.timestamp.type`.
fn timestamp_type(has_append_time: bool) -> &'static str {
    if has_append_time { "LogAppendTime" } else { "CreateTime" }
}

/// The original offsets of the records in a dead-letter partition, starting at `from`.
fn originals(log: &Arc<PartitionLog>, from: Offset) -> Result<BTreeSet<Offset>, RecordError> {
    let mut found = BTreeSet::new();
    RecordReader::new(log.clone(), 0, Isolation::All).pass_all(|letter| {
        let headers = letter.headers.iter().flat_map(|headers| headers.iter());
        let original = headers.filter(|h| h.name == ORIGINAL_OFFSET).last();
        let offset = original.and_then(|h| h.value?.try_into().ok()).map(u64::from_be_bytes);
        found.extend(offset.filter(|offset| *offset >= from));
    })?;
    Ok(found)
}

/// Opens one partition of a dead-letter topic. Creates the topic or adds partitions if necessary.
fn open_partition(
    store: &Store,
    name: &str,
    number: u32,
    partitions: u32,
) -> Result<Arc<PartitionLog>, WriteError> {
    let created = match store.topic(name).map_or(0, |topic| topic.partitions().len() as u32) {
        // The dead letters of the claims are part of the log, which never expires.
        0 if name.strip_suffix(DEAD_LETTER_SUFFIX) == Some(CLAIMS_TOPIC) => {
            store.create_topic(name, partitions)
        }
        0 => {
            let (setting, value) = DEAD_LETTER_RETENTION;
            match store.create_topic_with(name, partitions, [(setting.into(), value.into())].into()) {
                // The writer of another partition can be faster.
                Err(_) if store.partition(name, number).is_some() => Ok(()),
                created => created.map(drop),
            }
        }
        existing if existing < partitions => store.add_partitions(name, partitions),
        _ => Ok(()),
    };
    created.map_err(|error| write_error(name, &error, matches!(error, TopicError::Io { .. })))?;
    store.partition(name, number).ok_or_else(|| write_error(name, "it was deleted", false))
}

fn write_error(topic: &str, why: impl Display, transient: bool) -> WriteError {
    WriteError { topic: topic.to_owned(), why: why.to_string(), transient, is_too_large: false }
}
