//! Topics and partitions, on top of `dibs-log`. The rest of the broker uses the log through this module.

use std::{
    collections::BTreeSet,
    fmt, io,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering::*},
    },
};

use dibs_log::{
    Aborted, AppendError, Appended, Committer, FileRange, Lost, Marker, Origin, PartitionLog, ProducerInfo,
    ReadError, Store, TimestampType, TopicError, TopicId,
    batch::{Batch, Batches},
};
use kafka_protocol::ResponseError;
use uuid::Uuid;

use crate::{
    clock,
    config::{BrokerConfig, ConfigError, TOPIC_SETTINGS, TopicConfig, topic_setting},
    data_folder::DataFolder,
    group::consumer::Catalog,
};

/// The internal topic for groups and their offsets.
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The internal topic for transactional ids.
pub(crate) const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// Threads that commit partitions. They mostly wait for the disk.
const COMMITTERS: usize = 2;

/// Bytes of a log that a replay reads at a time.
const REPLAY_BYTES: usize = 1 << 20;

/// A topic that belongs to the program around the broker. That program creates the topic and commits its
/// partitions. Clients cannot create, change, delete or shorten it.
#[derive(Clone)]
pub struct OwnedTopic {
    /// The topic's name.
    pub topic: String,
    /// Whether clients may read its records.
    pub read: bool,
    /// Whether clients may append to it. Transactions are always rejected, because the program reads a record
    /// as soon as it is durable.
    pub produce: bool,
    /// Restricts what clients without a login may append.
    pub check_anonymous: Option<BatchCheck>,
}

/// Accepts the bytes of a record batch, or tells the client why not.
pub type BatchCheck = Arc<dyn Fn(&[u8]) -> Result<(), String> + Send + Sync>;

/// All topics of a store.
pub(crate) struct Topics {
    store: Arc<Store>,
    owned: Arc<[OwnedTopic]>,
    /// See [`crate::Broker::add_placeholder`].
    placeholders: Mutex<BTreeSet<String>>,
    committer: Mutex<Option<Committer>>,
    /// Grows when a topic is created or deleted, or gets more partitions.
    version: AtomicU64,
}

/// A snapshot of one topic. It does not show partitions that are added later.
#[derive(Clone)]
pub(crate) struct Topic(Arc<dibs_log::Topic>);

/// One partition of a topic.
#[derive(Clone)]
pub(crate) struct Partition(Arc<PartitionLog>);

impl Topics {
    /// Starts threads that commit all partitions, except those of owned topics.
    pub(crate) fn open(store: Arc<Store>, owned: Vec<OwnedTopic>) -> io::Result<Topics> {
        let topics = Topics::uncommitted(store, owned);
        let owned = topics.owned.clone();
        let commits = move |topic: &str| !owned.iter().any(|o| o.topic == topic);
        let committer = topics.store.start_committer(COMMITTERS, clock::append_ms, commits)?;
        Ok(Topics { committer: Mutex::new(Some(committer)), ..topics })
    }

    /// Starts no threads. The caller must commit all partitions.
    pub(crate) fn uncommitted(store: Arc<Store>, owned: Vec<OwnedTopic>) -> Topics {
        Topics {
            store,
            owned: owned.into(),
            placeholders: Mutex::default(),
            committer: Mutex::new(None),
            version: AtomicU64::new(1),
        }
    }

    /// Returns the rules for an owned topic, or `None` for any other topic.
    pub(crate) fn owned(&self, name: &str) -> Option<&OwnedTopic> {
        self.owned.iter().find(|o| o.topic == name)
    }

    /// Returns an error if clients must not change the topic.
    fn check_changeable(&self, name: &str) -> Result<(), ResponseError> {
        if self.owned(name).is_some() { Err(ResponseError::PolicyViolation) } else { Ok(()) }
    }

    pub(crate) fn get(&self, name: &str) -> Option<Topic> {
        self.store.topic(name).map(Topic)
    }

    pub(crate) fn by_id(&self, id: Uuid) -> Option<Topic> {
        self.store.topic_by_id(TopicId(*id.as_bytes())).map(Topic)
    }

    /// All topics, sorted by name.
    pub(crate) fn all(&self) -> Vec<Topic> {
        self.store.all_topics().into_iter().map(Topic).collect()
    }

    pub(crate) fn partition(&self, topic: &str, partition: i32) -> Option<Partition> {
        self.get(topic)?.partition(partition)
    }

    pub(crate) fn add_placeholder(&self, name: &str, partitions: u32) -> Result<(), ResponseError> {
        self.check_changeable(name)?;
        let topic = self.get(name).map_or_else(|| self.create(name, partitions, TopicConfig::new()), Ok)?;
        // A placeholder of an earlier start has the default settings too.
        if topic.partition_count() == partitions as usize && topic.config().is_empty() {
            self.placeholders().insert(name.to_owned());
        }
        Ok(())
    }

    pub(crate) fn is_placeholder(&self, topic: &Topic) -> bool {
        self.placeholders().contains(topic.name())
            && topic.partitions().iter().all(|log| log.is_settled() && log.high_watermark() == 0)
    }

    fn placeholders(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.placeholders.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Creates a topic durably, in place of its placeholder if there is one.
    pub(crate) fn create(
        &self,
        name: &str,
        partitions: u32,
        own: TopicConfig,
    ) -> Result<Topic, ResponseError> {
        let placeholder = self.get(name).filter(|topic| self.is_placeholder(topic));
        if self.placeholders().remove(name)
            && let Some(placeholder) = placeholder
        {
            // Its consumers continue if the topic keeps its id.
            if placeholder.partition_count() <= partitions as usize {
                self.configure(name, own)?;
                self.add_partitions(name, partitions)?;
                return self.get(name).ok_or(ResponseError::UnknownTopicOrPartition);
            }
            self.delete(name)?;
        }
        let created = self.store.create_topic_with(name, partitions, own).map(Topic);
        self.version.fetch_add(1, AcqRel);
        created.map_err(|e| topic_error(&e))
    }

    /// Creates an internal, compacted topic if it does not exist.
    pub(crate) fn create_internal(
        &self,
        name: &str,
        partitions: u32,
        own: [(&str, &str); 2],
    ) -> Result<(), ResponseError> {
        let all = own.into_iter().chain([("cleanup.policy", "compact")]);
        match self.create(name, partitions, all.map(|(n, v)| (n.to_owned(), v.to_owned())).collect()) {
            Ok(_) | Err(ResponseError::TopicAlreadyExists) => Ok(()),
            Err(e) => {
                tracing::error!("cannot create the topic {name}: {e}");
                Err(ResponseError::CoordinatorNotAvailable)
            }
        }
    }

    /// Durably adds partitions until the topic has `count`.
    pub(crate) fn add_partitions(&self, name: &str, count: u32) -> Result<(), ResponseError> {
        self.check_changeable(name)?;
        self.placeholders().remove(name);
        let added = self.store.add_partitions(name, count);
        self.version.fetch_add(1, AcqRel);
        added.map_err(|e| topic_error(&e))
    }

    pub(crate) fn delete(&self, name: &str) -> Result<(), ResponseError> {
        self.check_changeable(name)?;
        let deleted = self.store.delete_topic(name);
        self.version.fetch_add(1, AcqRel);
        deleted.map_err(|e| topic_error(&e))
    }

    /// Durably replaces the settings that are set for one topic.
    pub(crate) fn configure(&self, name: &str, own: TopicConfig) -> Result<(), ResponseError> {
        self.check_changeable(name)?;
        self.store.alter_configs(name, |configs| *configs = own).map(drop).map_err(|e| topic_error(&e))
    }

    /// Changes the defaults for all topics. A topic's own settings take precedence.
    pub(crate) fn set_defaults(&self, defaults: TopicConfig) -> Result<(), ConfigError> {
        self.store.set_defaults(defaults).map_err(|e| ConfigError::Value(e.to_string()))
    }

    /// The folder that contains the store.
    pub(crate) fn data_folder(&self) -> DataFolder {
        DataFolder::new(self.store.clone())
    }

    /// Deletes old segments, and forgets producers that were idle for `producer_idle_ms`.
    pub(crate) fn delete_old(&self, producer_idle_ms: i64) {
        if let Err(e) = self.store.delete_old(clock::retention_ms(), producer_idle_ms) {
            tracing::error!("cannot delete old segments: {e}");
        }
    }

    /// Compacts the topics that need it. This reads and writes whole segments.
    pub(crate) fn compact(&self) {
        if let Err(e) = self.store.compact(clock::retention_ms()) {
            tracing::error!("cannot compact a topic: {e}");
        }
    }

    /// Commits all pending records and ends the committer threads.
    pub(crate) fn stop(&self) {
        drop(self.committer.lock().unwrap_or_else(PoisonError::into_inner).take());
    }
}

impl Catalog for Topics {
    fn version(&self) -> u64 {
        self.version.load(Acquire)
    }

    fn topic(&self, name: &str) -> Option<(Uuid, i32)> {
        let topic = self.get(name)?;
        Some((topic.id(), topic.partition_count() as i32))
    }

    fn names(&self) -> Vec<String> {
        self.all().iter().map(|topic| topic.name().to_owned()).collect()
    }
}

impl fmt::Debug for Topics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.store.fmt(f)
    }
}

impl Topic {
    pub(crate) fn name(&self) -> &str {
        self.0.name()
    }

    pub(crate) fn id(&self) -> Uuid {
        Uuid::from_bytes(self.0.id().0)
    }

    pub(crate) fn partition(&self, partition: i32) -> Option<Partition> {
        self.0.partition(u32::try_from(partition).ok()?).cloned().map(Partition)
    }

    pub(crate) fn partitions(&self) -> Vec<Partition> {
        self.0.partitions().iter().cloned().map(Partition).collect()
    }

    pub(crate) fn partition_count(&self) -> usize {
        self.0.partitions().len()
    }

    /// The settings that are set for this topic. All others have the broker's defaults.
    pub(crate) fn config(&self) -> TopicConfig {
        self.0.configs().clone()
    }

    /// Whether the topic is compacted and has no retention limit.
    pub(crate) fn only_compacts(&self) -> bool {
        self.0.config().compact && !self.0.config().delete
    }

    /// Whether only the broker itself writes to the topic.
    pub(crate) fn is_internal(&self) -> bool {
        is_internal(self.name())
    }
}

impl fmt::Debug for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Partition {
    /// Appends a client's batch. A committer thread makes it durable soon after.
    pub(crate) fn append(&self, batch: &[u8]) -> Result<Appended, AppendError> {
        self.0.produce(batch, Some(clock::validation_ms()), Origin::Client)
    }

    /// Appends a client's batch that may begin a transaction here, because the transaction coordinator knows
    /// about this partition.
    pub(crate) fn append_verified(&self, batch: &[u8]) -> Result<Appended, AppendError> {
        self.0.produce(batch, Some(clock::validation_ms()), Origin::Verified)
    }

    /// Appends a batch of the group coordinator or the transaction coordinator.
    pub(crate) fn append_own(&self, batch: &[u8]) -> Result<Appended, AppendError> {
        self.0.produce(batch, None, Origin::Coordinator)
    }

    /// Appends the end marker of a transaction.
    pub(crate) fn append_marker(&self, marker: &Marker) -> Result<Appended, AppendError> {
        self.0.append_marker(marker, clock::wall_ms())
    }

    /// The idempotent and transactional producers that wrote here recently, by id.
    pub(crate) fn producers(&self) -> Vec<ProducerInfo> {
        self.0.producers()
    }

    /// Waits until appended records are durable or lost. Returns the time of their commit in ms, or −1 if it
    /// is unknown.
    pub(crate) async fn durable(&self, appended: Appended) -> Result<i64, Lost> {
        self.0.durable(appended).await
    }

    /// Waits until pending records are durable or lost. Either way they no longer fill the buffer.
    pub(crate) async fn wait_for_space(&self, pending: Appended) {
        let _ = self.0.durable(pending).await;
    }

    /// Waits until there are durable records after an offset.
    pub(crate) async fn wait_for_records(self, after: u64) -> Result<(), dibs_log::Closed> {
        self.0.committed(after).await
    }

    /// Reads whole batches into `out`, starting with the batch that contains `from`. Stops before the first
    /// batch with a base offset of `until` or more. Reads at most `max_bytes`, but always at least one batch.
    pub(crate) fn read(
        &self,
        from: u64,
        until: u64,
        max_bytes: usize,
        out: &mut Vec<u8>,
    ) -> Result<usize, ReadError> {
        self.0.read_until(from, until, max_bytes, out)
    }

    /// Finds the same batches as [`Partition::read`], but returns their position in the file.
    pub(crate) fn range(
        &self,
        from: u64,
        until: u64,
        max_bytes: usize,
    ) -> Result<Option<FileRange>, ReadError> {
        self.0.read_range(from, until, max_bytes)
    }

    /// Calls `apply` for each durable batch. Returns false after a read error, which it writes to the log of
    /// the process.
    pub(crate) fn replay(&self, mut apply: impl FnMut(&Batch<'_>)) -> bool {
        let mut at = self.start();
        let end = self.high_watermark();
        let mut bytes = Vec::new();

        while at < end {
            bytes.clear();
            let read = self.read(at, end, REPLAY_BYTES, &mut bytes).map_err(|e| e.to_string());
            if let Err(e) = read.and_then(|_| apply_batches(&bytes, &mut at, &mut apply)) {
                tracing::error!(partition = ?self, "cannot replay from offset {at}: {e}");
                return false;
            }
            if bytes.is_empty() {
                break;
            }
        }
        true
    }

    /// The aborted transactions that have records in an offset range.
    pub(crate) fn aborted(&self, from: u64, until: u64) -> Result<Vec<Aborted>, ReadError> {
        self.0.aborted(from, until)
    }

    /// Offset and timestamp of the first record with this timestamp (ms) or a later one.
    pub(crate) fn by_time(&self, timestamp: i64) -> Result<Option<(u64, i64)>, ReadError> {
        self.0.offset_for_timestamp(timestamp)
    }

    /// Offset and timestamp of the first record with the largest timestamp.
    pub(crate) fn max_timestamp(&self) -> Result<Option<(u64, i64)>, ReadError> {
        self.0.max_timestamp()
    }

    /// Durably deletes all records before an offset.
    pub(crate) fn delete_before(&self, offset: u64) -> Result<(), ReadError> {
        self.0.maintenance().delete_before(offset)
    }

    /// The first offset that can be read.
    pub(crate) fn start(&self) -> u64 {
        self.0.log_start_offset()
    }

    /// The offset after the last durable record.
    pub(crate) fn high_watermark(&self) -> u64 {
        self.0.high_watermark()
    }

    /// The first offset of the oldest open transaction. Without open transactions, the high watermark.
    pub(crate) fn last_stable(&self) -> u64 {
        self.0.last_stable_offset()
    }

    /// Size of all segments in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.0.segments().iter().map(|s| s.bytes).sum()
    }

    /// Whether record timestamps are set at the append (`LogAppendTime`).
    pub(crate) fn has_append_time(&self) -> bool {
        self.0.config().timestamp_type == TimestampType::LogAppendTime
    }

    /// Whether there are no pending records.
    pub(crate) fn is_settled(&self) -> bool {
        self.0.log_end_offset() == self.0.high_watermark()
    }

    /// How many commits have failed.
    pub(crate) fn failures(&self) -> u64 {
        self.0.failures()
    }

    /// The largest batch that a client may append, in bytes.
    pub(crate) fn max_message_bytes(&self) -> usize {
        self.0.config().max_message_bytes
    }

    /// The last pending record, for [`Partition::wait_for_space`].
    pub(crate) fn newest_pending(&self) -> Option<Appended> {
        let last_offset = self.0.log_end_offset().checked_sub(1)?;
        let failures = self.0.failures();
        Some(Appended { base_offset: last_offset, last_offset, duplicate: false, failures })
    }
}

impl fmt::Debug for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Whether only the broker itself writes to a topic.
pub(crate) fn is_internal(name: &str) -> bool {
    name == OFFSETS_TOPIC || name == TRANSACTIONS_TOPIC
}

/// A setting's value for a topic. The topic's own value wins over the broker's value, and that over Kafka's
/// default.
pub(crate) fn effective(broker: &BrokerConfig, own: &TopicConfig, name: &str) -> String {
    let Some(setting) = topic_setting(name) else { return String::new() };
    let of_broker = || setting.broker.and_then(|b| broker.get(b));
    own.get(name).map(String::as_str).or_else(of_broker).unwrap_or(setting.default).to_owned()
}

/// Checks topic settings. The error is the message that Kafka sends.
pub(crate) fn check_config(own: &TopicConfig) -> Result<(), String> {
    for (name, value) in own {
        let Some(setting) = TOPIC_SETTINGS.iter().find(|s| s.name == name) else {
            return Err(format!("Unknown topic config name: {name}"));
        };
        crate::config::check(name, setting.kind, value)?;
        if let Some(key) = dibs_log::ConfigKey::find(name) {
            key.check(value).map_err(|e| e.to_string())?;
        }
    }
    Ok(())
}

fn topic_error(error: &TopicError) -> ResponseError {
    match error {
        TopicError::Name { .. } => ResponseError::InvalidTopicException,
        TopicError::Exists { .. } => ResponseError::TopicAlreadyExists,
        TopicError::Unknown(_) => ResponseError::UnknownTopicOrPartition,
        TopicError::Partitions(_) => ResponseError::InvalidPartitions,
        TopicError::Closed => ResponseError::BrokerNotAvailable,
        TopicError::Config(_) => ResponseError::InvalidConfig,
        TopicError::Io { .. } => {
            tracing::error!("{error}");
            ResponseError::KafkaStorageError
        }
    }
}

/// Calls `apply` for each batch in `bytes`, and moves `next_offset` past it.
fn apply_batches(
    bytes: &[u8],
    next_offset: &mut u64,
    mut apply: impl FnMut(&Batch<'_>),
) -> Result<(), String> {
    for batch in Batches::new(bytes) {
        let batch = batch.map_err(|e| e.to_string())?;
        *next_offset = batch.header.next_offset();
        apply(&batch);
    }
    Ok(())
}
