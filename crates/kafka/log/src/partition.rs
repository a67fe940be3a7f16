//! One partition: its parts, and how it is opened and closed.
//!
//! Each kind of use has its own interface: [`LogReader`] reads, `appender.rs` appends and commits, and
//! [`Maintenance`](crate::Maintenance) deletes and compacts.

use std::{
    fmt, io,
    ops::Deref,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, RwLock, Weak},
};

use dibs_model::Offset;

use crate::{
    CommitError, LogReader, OpenError, RecoveryReport, TopicId,
    config::TopicConfig,
    data_folder::DataFolder,
    pending::{Mode, Pending},
    reader::ReaderStart,
    recover::{OpenedPartition, PartitionOpener},
    shutdown::CleanPartition,
    storage::{read_file, write_file},
    writer::{Writer, WriterStart},
};

/// File in a partition's folder that names the topic's id.
const METADATA: &str = "partition.metadata";

/// One partition of a topic. All methods may be called from any thread.
///
/// A `PartitionLog` dereferences to its [`LogReader`], which contains the reading methods.
///
/// An appended record is durable and readable when the high watermark has passed its offset. But after a
/// failed commit, another record gets the same offset. So compare [`PartitionLog::failures`] before the
/// append and after the wait, or wait with [`LogReader::durable`].
pub struct PartitionLog {
    /// For the committer's queue.
    pub(crate) weak_self: Weak<PartitionLog>,
    folder: Arc<DataFolder>,
    topic_id: TopicId,
    /// The partition's folder.
    dir: Arc<str>,
    config: RwLock<Arc<TopicConfig>>,
    reader: LogReader,
    pending: Mutex<Pending>,
    /// Notified when something is pending, by `wake`, and when the partition is closed.
    pub(crate) work_available: Condvar,
    writer: Mutex<Writer>,
    /// Held while segments are deleted or compacted.
    cleaning: Mutex<()>,
}

/// Identifies one partition.
pub(crate) struct PartitionId<'a> {
    pub(crate) topic: &'a Arc<str>,
    pub(crate) topic_id: TopicId,
    pub(crate) partition: u32,
}

impl PartitionLog {
    /// Opens a partition, and repairs what a crash has left. `foreign` means that another program wrote its
    /// files. `clean` describes the files if the last shutdown was clean.
    pub(crate) fn open(
        folder: Arc<DataFolder>,
        id: &PartitionId<'_>,
        config: Arc<TopicConfig>,
        foreign: bool,
        clean: Option<CleanPartition>,
    ) -> Result<(Arc<Self>, RecoveryReport), OpenError> {
        let PartitionId { topic, partition, .. } = *id;
        let dir: Arc<str> = partition_dir(topic, partition).into();
        let log_start = folder.log_starts.get(topic, partition).unwrap_or(0);
        let recovery_point = folder.recovery_points.get(topic, partition).unwrap_or(0);
        let gaps = folder.gaps.get(topic, partition).unwrap_or(0);
        let opener = PartitionOpener {
            files: &folder.files,
            dir: &dir,
            recovery_point,
            log_start,
            index_interval: config.index_interval_bytes,
            // Another program may have compacted its files anywhere, so gaps in the offsets are valid
            // everywhere.
            gaps_before: if foreign { Offset::MAX } else { gaps },
            sync_writes: folder.config.sync_writes,
            max_batch: config.max_message_bytes,
        };

        let opened_clean = match clean {
            Some(clean) => opener.open_clean(clean)?,
            None => None,
        };
        let was_clean = opened_clean.is_some();
        let recovered = match opened_clean {
            Some(opened) => opened,
            None => opener.recover()?,
        };

        let report = RecoveryReport { topic: topic.to_string(), partition, ..recovered.report.clone() };
        let is_dirty = !was_clean;
        let log = PartitionLog::new(folder, id, config, dir, log_start, recovered, is_dirty);
        if was_clean {
            return Ok((log, report));
        }

        // Recovery has rebuilt the state of the producers from the log. A snapshot saves the next start that
        // work. It is optional, so a full disk must not make this start fail.
        let saved = log.writer().save_producers(&log);
        match saved {
            Err(source) if source.kind() != io::ErrorKind::StorageFull => Err(OpenError::Io {
                folder: log.folder.storage.describe(),
                path: log.dir.to_string(),
                source,
            }),
            _ => Ok((log, report)),
        }
    }

    /// Builds the reader, the writer and the buffer of pending records from the opened files. `dirty` says
    /// that the files may differ from what a clean shutdown leaves.
    fn new(
        folder: Arc<DataFolder>,
        id: &PartitionId<'_>,
        config: Arc<TopicConfig>,
        dir: Arc<str>,
        log_start: Offset,
        recovered: OpenedPartition,
        dirty: bool,
    ) -> Arc<Self> {
        let end = recovered.end;
        let active = recovered.segments[recovered.segments.len() - 1].clone();

        let max_pending = folder.config.max_pending_bytes;
        let mut pending = Pending::new(end, recovered.producers.clone(), &config, max_pending);
        pending.background_commit = folder.commits_in_background(id.topic);

        let reader = LogReader::new(ReaderStart {
            topic: id.topic.clone(),
            partition: id.partition,
            segments: recovered.segments,
            high_watermark: end,
            log_start: log_start.max(recovered.start),
            first_open_transaction: recovered.producers.first_open_transaction(),
        });

        let writer = Writer::new(WriterStart {
            active,
            files_exist: recovered.files_exist,
            indexer: recovered.indexer,
            next: end,
            last_time: recovered.last_time,
            producers: recovered.producers,
            snapshots: recovered.snapshots,
            dirty,
        });

        Arc::new_cyclic(|weak_self| PartitionLog {
            weak_self: weak_self.clone(),
            folder,
            topic_id: id.topic_id,
            dir,
            config: RwLock::new(config),
            reader,
            pending: Mutex::new(pending),
            work_available: Condvar::new(),
            writer: Mutex::new(writer),
            cleaning: Mutex::new(()),
        })
    }

    /// The topic's current configuration.
    pub fn config(&self) -> Arc<TopicConfig> {
        self.config.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Applies a new configuration to later appends, commits and cleanings.
    pub(crate) fn configure(&self, config: &Arc<TopicConfig>) {
        let mut current = self.config.write().unwrap_or_else(PoisonError::into_inner);
        self.pending().configure(config);
        *current = config.clone();
    }

    /// Rejects new appends, discards pending ones, and completes the files. Returns the high watermark.
    pub(crate) fn close(&self) -> Result<Offset, CommitError> {
        let mut writer = self.writer();
        {
            let mut pending = self.pending();
            pending.mode = Mode::Closed;
            pending.discard(self.high_watermark());
        }
        self.work_available.notify_all();
        self.notifier().close();
        writer.close(self)?;
        Ok(self.high_watermark())
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.pending().mode == Mode::Closed
    }

    /// Describes the files after [`PartitionLog::close`]. `None` if there are none.
    pub(crate) fn describe_clean(&self) -> Option<CleanPartition> {
        self.writer().describe_clean(&self.segment_list())
    }

    /// Writes the topic's id into the partition's folder.
    pub(crate) fn write_metadata(&self) -> io::Result<()> {
        let text = format!("version: 0\ntopic_id: {}", self.topic_id);
        write_file(&*self.folder.storage, &format!("{}/{METADATA}", self.dir), text.as_bytes())
    }

    pub(crate) fn folder(&self) -> &DataFolder {
        &self.folder
    }

    pub(crate) fn dir(&self) -> &Arc<str> {
        &self.dir
    }

    pub(crate) fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn writer(&self) -> MutexGuard<'_, Writer> {
        self.writer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Excludes other deletions and compactions of this partition.
    pub(crate) fn lock_cleaning(&self) -> MutexGuard<'_, ()> {
        self.cleaning.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Deref for PartitionLog {
    type Target = LogReader;

    fn deref(&self) -> &LogReader {
        &self.reader
    }
}

impl fmt::Debug for PartitionLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.reader.fmt(f)
    }
}

/// Reads the topic's id from a partition's folder.
pub(crate) fn read_topic_id(storage: &dyn crate::Storage, dir: &str) -> io::Result<Option<TopicId>> {
    let text = read_file(storage, &format!("{dir}/{METADATA}"))?.unwrap_or_default();
    let text = String::from_utf8_lossy_owned(text);
    Ok(text.lines().find_map(|line| TopicId::parse(line.strip_prefix("topic_id: ")?.trim())))
}

/// Name of a partition's folder, as in Kafka.
pub(crate) fn partition_dir(topic: &str, partition: u32) -> String {
    format!("{topic}-{partition}")
}
