//! The replica of the log in a data directory.
//!
//! A *stream* is one numbered version of the log in the database. Each erasure writes a new stream.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use dibs_flow::{CLAIMS_TOPIC, Flow, remove_snapshots};
use dibs_log::{AppendError, PartitionLog, Store, batch::BatchHeader, folder::COPIED_POSITION_FILE};
use tokio::time::timeout;

use super::{
    block::{Layout, PartitionIndex},
    reader::Position,
    storage::{Head, LogStorage, read_head},
    writer::CopyWriter,
};
use crate::{
    ClusterError,
    identity::{self, CopiedTopic},
    local::{append, commit},
};

/// Longest wait for a decider before an append to its full partition is repeated.
const FULL_RETRY: Duration = Duration::from_millis(100);

/// The partitions of a folder, and how far the log has been copied into them.
pub(super) struct LocalCopy {
    /// By [`PartitionIndex`].
    pub(super) logs: Vec<Arc<PartitionLog>>,
    pub(super) position: Position,
    /// The pipeline that reads the replica, once it has started.
    pub(super) flow: Arc<OnceLock<Arc<Flow>>>,
}

impl LocalCopy {
    /// Updates the replica of a node, or makes it again if an erasure has replaced the log. Nothing may read
    /// it meanwhile.
    pub(super) async fn of_node(
        storage: &mut dyn LogStorage,
        store: &Store,
    ) -> Result<LocalCopy, ClusterError> {
        loop {
            let head = read_head(storage).await?;
            identity::prepare(store, &topics_of(head))?;

            let saved = load_position(store);
            if let Some(saved) = &saved {
                if saved.stream > head.stream {
                    // The database was restored from a backup that is older than an erasure.
                    return Err(ClusterError::LostCommits);
                }
                if saved.stream < head.stream {
                    tracing::info!("an erasure has replaced the log: copying it again");
                    empty(store, head)?;
                }
            }

            // Continue at the saved position, unless a power cut has shortened the files.
            let mut copy = LocalCopy::open(store, head)?;
            let start = copy.position.clone();
            match saved {
                Some(saved) if saved.stream == head.stream && copy.has_all_before(&saved) => {
                    copy.position = saved
                }
                _ => save_position(store, &start)?,
            }

            let mut copied = copy.catch_up(storage).await;
            if matches!(copied, Err(ClusterError::LostCommits)) {
                // The saved block is gone. But `dibs migrate` may have restored the same records in other
                // blocks, so compare again from the start.
                copy.position = start;
                copied = copy.catch_up(storage).await;
            }

            match copied {
                Ok(()) => {
                    save_position(store, &copy.position)?;
                    return Ok(copy);
                }
                // An erasure has replaced the log meanwhile, so begin again.
                Err(ClusterError::OtherErasure) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Creates the topics that are missing. The position is the start of the log.
    pub(super) fn open(store: &Store, head: Head) -> Result<LocalCopy, ClusterError> {
        identity::create_topics(store, &topics_of(head))?;
        let layout = Layout::new(head.partitions);
        let log = |(topic, partition)| store.partition(topic, partition).expect("the topic was created");
        Ok(LocalCopy {
            logs: layout.partitions().map(log).collect(),
            position: Position::start(head.stream, &layout),
            flow: Arc::default(),
        })
    }

    /// Whether the partitions have every record before a position.
    pub(super) fn has_all_before(&self, position: &Position) -> bool {
        self.logs.len() == position.ends.len()
            && self.logs.iter().zip(&position.ends).all(|(log, end)| log.log_end_offset() >= *end)
    }

    /// Copies and commits everything that the database has now. Compares the batches that the folder has
    /// already.
    ///
    /// # Errors
    /// [`ClusterError::LostCommits`] if the folder has a batch that the database lacks.
    pub(super) async fn catch_up(&mut self, storage: &mut dyn LogStorage) -> Result<(), ClusterError> {
        let mut position = self.position.clone();
        let copied = self.merge(storage, &mut position).await;
        self.position = position;

        // What was copied before a failure is committed too.
        self.logs.iter().try_for_each(|log| commit(log))?;
        copied?;

        let is_whole =
            self.logs.iter().zip(&self.position.ends).all(|(log, end)| log.high_watermark() == *end);
        if is_whole { Ok(()) } else { Err(ClusterError::LostCommits) }
    }

    /// Reads from a position to the end of the log, and adds the batches that the replica lacks.
    ///
    /// # Errors
    /// [`ClusterError::LostCommits`] if a batch differs from that of the replica.
    pub(super) async fn merge(
        &self,
        storage: &mut dyn LogStorage,
        position: &mut Position,
    ) -> Result<(), ClusterError> {
        // The future of `read_to_end` is not `Send`.
        loop {
            let page = position.fetch(storage).await?;
            let is_last = page.is_last();
            for block in page.blocks {
                for (index, batch) in position.advance(storage, block).await? {
                    match own_batch(&self.logs[index], &batch)? {
                        Some(own) if own == batch => {}
                        Some(_) => return Err(ClusterError::LostCommits),
                        None if self.flow.get().is_none() => append(&self.logs[index], &batch)?,
                        None => self.add(index, &batch).await?,
                    }
                }
            }
            if self.flow.get().is_none() {
                self.logs.iter().try_for_each(|log| commit(log))?;
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Checks that the replica has every record of a stream from before an erasure, and returns the end of
    /// that stream. An erasure keeps the offsets and the time of each batch.
    ///
    /// # Errors
    /// [`ClusterError::LostCommits`] if it lacks one.
    pub(super) async fn check_covers(
        &self,
        storage: &mut dyn LogStorage,
        mut position: Position,
    ) -> Result<Position, ClusterError> {
        let outline = |batch: &[u8]| {
            let header = BatchHeader::parse(batch).ok()?;
            Some((header.base_offset, header.next_offset(), header.max_timestamp))
        };
        loop {
            let page = position.fetch(storage).await?;
            let is_last = page.is_last();
            for block in page.blocks {
                for (index, batch) in position.advance(storage, block).await? {
                    if own_batch(&self.logs[index], &batch)?
                        .is_none_or(|own| outline(&own) != outline(&batch))
                    {
                        return Err(ClusterError::LostCommits);
                    }
                }
            }
            if is_last {
                return Ok(position);
            }
        }
    }

    /// Adds a batch to the replica. The deciders commit the claims. Settings and codes apply before any later
    /// claim.
    pub(super) async fn add(&self, index: PartitionIndex, batch: &[u8]) -> Result<(), ClusterError> {
        let log = &self.logs[index];
        let flow = self.flow.get();
        if flow.is_none() || log.topic() != CLAIMS_TOPIC {
            append(log, batch)?;
            commit(log)?;
            if let Some(flow) = flow {
                flow.catch_up_settings().map_err(ClusterError::copy)?;
            }
            return Ok(());
        }

        loop {
            let committed = log.high_watermark();
            match log.append_copy(batch) {
                Err(AppendError::Full) => {
                    // Wait until the decider has made room.
                    let waited = timeout(FULL_RETRY, log.committed(committed)).await.unwrap_or(Ok(()));
                    waited.map_err(ClusterError::copy)?;
                }
                appended => return appended.map_err(ClusterError::copy),
            }
        }
    }

    /// Appends the records that the replica has beyond the `end` of the log. Returns their number.
    pub(super) async fn write_back(
        &self,
        storage: &mut dyn LogStorage,
        end: &Position,
    ) -> Result<u64, ClusterError> {
        let mut writer = CopyWriter::new(end.stream, end.last().expect("a stream has a block"));
        let mut records = 0;
        for (index, log) in self.logs.iter().enumerate() {
            records += writer.push_partition(storage, index, log, end.ends[index]).await?;
        }
        writer.flush(storage).await?;
        Ok(records)
    }
}

/// Reads what a log has at the offset of a batch. `None` if the log ends before it.
pub(super) fn own_batch(log: &PartitionLog, batch: &[u8]) -> Result<Option<Vec<u8>>, ClusterError> {
    let offset = BatchHeader::parse(batch).map_err(ClusterError::copy)?.base_offset;
    if offset >= log.high_watermark() {
        return Ok(None);
    }
    let mut own = Vec::new();
    log.read(offset, 1, &mut own).map_err(ClusterError::copy)?;
    Ok(Some(own))
}

fn topics_of(head: Head) -> Vec<CopiedTopic> {
    let topic = |(name, partitions): &(String, u32)| CopiedTopic {
        name: name.clone(),
        id: head.log_id,
        partitions: *partitions,
    };
    Layout::new(head.partitions).topics().iter().map(topic).collect()
}

/// Deletes all records of the replica.
fn empty(store: &Store, head: Head) -> Result<(), ClusterError> {
    // First, because a snapshot of the old log would fit the offsets of the new one.
    remove_snapshots(store).map_err(ClusterError::copy)?;
    topics_of(head).iter().try_for_each(|topic| store.delete_topic(&topic.name).map_err(ClusterError::copy))
}

pub(super) fn load_position(store: &Store) -> Option<Position> {
    serde_json::from_slice(&store.get(COPIED_POSITION_FILE).ok()??).ok()
}

/// Lets the next start skip the blocks before a position. Blocks for the disk.
pub(super) fn save_position(store: &Store, position: &Position) -> Result<(), ClusterError> {
    let json = serde_json::to_vec(position).expect("a position is JSON");
    store.put_file(COPIED_POSITION_FILE, &json).map_err(ClusterError::copy)
}
