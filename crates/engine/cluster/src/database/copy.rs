//! The replica of the log in a data folder.

use std::sync::Arc;

use dibs_flow::remove_snapshots;
use dibs_log::{
    PartitionLog, Store,
    batch::BatchHeader,
    folder::{COPIED_POSITION_FILE, MOVED_FILE},
};

use super::{
    block::Layout,
    reader::Position,
    tables::{Head, Tables},
};
use crate::{
    ClusterError,
    identity::{self, CopiedTopic},
    local::{append, commit},
};

/// The partitions of a folder, and how far the log has been copied into them.
pub(super) struct LocalCopy {
    /// By slot.
    pub(super) logs: Vec<Arc<PartitionLog>>,
    pub(super) position: Position,
}

impl LocalCopy {
    /// Updates the replica of a node, or makes it again if an erasure has replaced the log. Nothing may read it meanwhile.
    pub(super) async fn of_node(tables: &mut Tables, store: &Store) -> Result<LocalCopy, ClusterError> {
        loop {
            let head = tables.head().await?;
            identity::prepare(store, &topics_of(head))?;
            mark_as_copy(store, tables)?;
            let saved = load_position(store);
            if saved.as_ref().is_some_and(|saved| saved.stream < head.stream) {
                tracing::info!("an erasure has replaced the log: copying it again");
                empty(store, head)?;
            }
            if saved.as_ref().is_some_and(|saved| saved.stream > head.stream) {
                return Err(ClusterError::LostCommits);
            }
            let mut copy = LocalCopy::open(store, head)?;
            let start = copy.position.clone();
            // A power cut can have shortened the files.
            match saved.filter(|saved| saved.stream == head.stream && copy.has_all_before(saved)) {
                Some(saved) => copy.position = saved,
                None => save_position(store, &start)?,
            }
            let mut copied = copy.catch_up(tables).await;
            if matches!(copied, Err(ClusterError::LostCommits)) {
                // `dibs migrate` may have restored the same records, in other blocks.
                copy.position = start;
                copied = copy.catch_up(tables).await;
            }
            match copied {
                Err(ClusterError::OtherErasure) => {}
                Err(error) => return Err(error),
                Ok(()) => return save_position(store, &copy.position).map(|()| copy),
            }
        }
    }

    /// Creates the topics that are missing. The position is the start of the log.
    pub(super) fn open(store: &Store, head: Head) -> Result<LocalCopy, ClusterError> {
        identity::create_topics(store, &topics_of(head))?;
        let layout = Layout::new(head.partitions);
        let log = |(topic, partition)| store.partition(topic, partition).expect("the topic was created");
        Ok(LocalCopy {
            logs: layout.slots().map(log).collect(),
            position: Position::start(head.stream, &layout),
        })
    }

    /// Whether the partitions have every record before a position.
    pub(super) fn has_all_before(&self, position: &Position) -> bool {
        self.logs.len() == position.ends.len()
            && self.logs.iter().zip(&position.ends).all(|(log, end)| log.log_end_offset() >= *end)
    }

    /// Copies and commits everything that the database has now. Compares the batches that the folder has already.
    ///
    /// # Errors
    /// [`ClusterError::LostCommits`] if the folder has a batch that the database lacks.
    pub(super) async fn catch_up(&mut self, tables: &mut Tables) -> Result<(), ClusterError> {
        let logs = &self.logs;
        let copy = async |_: &mut Tables, slot: usize, batch: &[u8]| {
            let log = &logs[slot];
            match own_batch(log, batch)? {
                Some(own) if own == batch => Ok(()),
                Some(_) => Err(ClusterError::LostCommits),
                None => append(log, batch),
            }
        };
        let copied = self.position.read_to_end(tables, copy).await;
        logs.iter().try_for_each(|log| commit(log))?;
        copied?;
        let is_whole = logs.iter().zip(&self.position.ends).all(|(log, end)| log.high_watermark() == *end);
        if is_whole { Ok(()) } else { Err(ClusterError::LostCommits) }
    }
}

/// Keeps a single server from starting on a folder. It would give out the same coupons as the nodes.
pub(super) fn mark_as_copy(store: &Store, tables: &Tables) -> Result<(), ClusterError> {
    store.put(MOVED_FILE, tables.session.url().to_string().as_bytes()).map_err(ClusterError::copy)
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
    store.put(COPIED_POSITION_FILE, &json).map_err(ClusterError::copy)
}
