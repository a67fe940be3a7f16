//! Reads the log in the order of its blocks, and gives the batches their offsets and times.

use dibs_log::batch::{Batch, set_append_time, set_base_offset};
use dibs_model::Offset;
use serde::{Deserialize, Serialize};

use super::{
    block::{Content, Layout, PartitionIndex, decode},
    storage::{Block, BlockId, LogStorage, NewBlock, Page},
};
use crate::ClusterError;

/// Blocks that one statement reads.
const PAGE_BLOCKS: i64 = 256;

/// How far the log has been read.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) stream: i64,
    /// The last block, and its time. `None` at the start.
    last: Option<(BlockId, i64)>,
    /// The offset after the last record of each partition, by [`PartitionIndex`].
    pub(super) ends: Vec<Offset>,
}

impl Page {
    /// Whether the log had no block after those that [`Position::fetch`] has returned.
    pub(super) fn is_last(&self) -> bool {
        (self.blocks.len() as i64) < PAGE_BLOCKS
    }
}

impl Position {
    pub(super) fn start(stream: i64, layout: &Layout) -> Position {
        Position { stream, last: None, ends: vec![0; layout.partitions().count()] }
    }

    /// The last block that was read.
    pub(super) fn last(&self) -> Option<BlockId> {
        self.last.map(|(id, _)| id)
    }

    /// The time of the last block that was read.
    pub(super) fn written_ms(&self) -> i64 {
        self.last.map_or(0, |(_, written_ms)| written_ms)
    }

    /// Number of records before the position.
    pub(super) fn records(&self) -> u64 {
        self.ends.iter().sum()
    }

    /// Reads the next blocks. Pass each one to [`Position::advance`].
    ///
    /// # Errors
    /// [`ClusterError::LostCommits`] if the database no longer has the last block.
    /// [`ClusterError::OtherErasure`] if an erasure has deleted it.
    pub(super) async fn fetch(&self, storage: &mut dyn LogStorage) -> Result<Page, ClusterError> {
        self.append_and_fetch(storage, None).await
    }

    /// Like [`Position::fetch`], after an attempt to append a block at the end. Only its tag in this page or
    /// a later one tells that it is stored.
    pub(super) async fn append_and_fetch(
        &self,
        storage: &mut dyn LogStorage,
        block: Option<&NewBlock>,
    ) -> Result<Page, ClusterError> {
        let after = self.last().map_or(-1, |id| id.number);
        let mut page = match block.zip(self.last()) {
            Some((block, known)) => storage.append_and_read(block, known, after + PAGE_BLOCKS).await?,
            None => storage.read(self.stream, after, after + PAGE_BLOCKS).await?,
        };

        // The page begins with the last block that was read, which proves that the database still has it.
        let first = page.blocks.first().map(|block| (block.id, block.written_ms));
        let is_continued = first.is_some() && self.last.is_none_or(|last| first == Some(last));
        let has_gap = (after.max(0)..).zip(&page.blocks).any(|(number, block)| block.id.number != number);
        if !is_continued || has_gap {
            let is_replaced = storage.find_head().await?.is_some_and(|head| head.stream > self.stream);
            return Err(if is_replaced { ClusterError::OtherErasure } else { ClusterError::LostCommits });
        }

        if self.last.is_some() {
            page.blocks.remove(0);
        }
        Ok(page)
    }

    /// Moves past the next block, and returns its batches. After an error, the position is unchanged.
    ///
    /// # Errors
    /// [`ClusterError::OtherErasure`] if the block says that an erasure has replaced this stream of blocks.
    /// The log's head row names the new stream then.
    pub(super) async fn advance(
        &mut self,
        storage: &mut dyn LogStorage,
        block: Block,
    ) -> Result<Vec<(PartitionIndex, Vec<u8>)>, ClusterError> {
        let stream = self.stream;
        let damaged = || ClusterError::Damaged { stream, number: block.id.number };

        match decode(&block.content).ok_or_else(damaged)? {
            Content::ReplacedBy(new) => {
                storage.record_replacement(stream, new).await?;
                Err(ClusterError::OtherErasure)
            }
            Content::Batches { are_new, batches } => {
                // New batches get the time of their block. Copied batches keep their own.
                let time = are_new.then_some(block.written_ms);
                let mut ends = self.ends.clone();
                let mut placed = Vec::new();
                for (index, batch) in batches {
                    let end = ends.get_mut(index).ok_or_else(damaged)?;
                    placed.push((index, place(batch, end, time).ok_or_else(damaged)?));
                }

                self.last = Some((block.id, block.written_ms));
                self.ends = ends;
                Ok(placed)
            }
        }
    }

    /// Passes on all batches up to the end of the log.
    pub(super) async fn read_to_end(
        &mut self,
        storage: &mut dyn LogStorage,
        mut each: impl AsyncFnMut(&mut dyn LogStorage, PartitionIndex, &[u8]) -> Result<(), ClusterError>,
    ) -> Result<(), ClusterError> {
        loop {
            let page = self.fetch(storage).await?;
            let is_last = page.is_last();
            for block in page.blocks {
                for (index, batch) in self.advance(storage, block).await? {
                    each(storage, index, &batch).await?;
                }
            }
            if is_last {
                return Ok(());
            }
        }
    }
}

/// Puts a batch at the `end` of its partition, and moves that. A new batch gets the offset and the `time`. A
/// copied one must have the offset.
fn place(batch: &[u8], end: &mut Offset, time: Option<i64>) -> Option<Vec<u8>> {
    let mut batch = batch.to_vec();
    if let Some(time) = time {
        set_base_offset(&mut batch, *end);
        set_append_time(&mut batch, time);
    }

    let header = Batch::parse(&batch).ok()?.header;
    if header.base_offset != *end {
        return None;
    }
    *end = header.next_offset();
    Some(batch)
}
