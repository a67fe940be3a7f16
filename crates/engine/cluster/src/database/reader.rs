//! Reads the log in the order of its blocks, and gives the batches their offsets and times.

use dibs_log::batch::{Batch, set_append_time, set_base_offset};
use dibs_model::Offset;
use serde::{Deserialize, Serialize};

use super::{
    block::{Content, Layout, Slot, decode},
    tables::{Block, BlockId, Tables},
};
use crate::ClusterError;

/// Blocks that one statement reads.
const PAGE_BLOCKS: i64 = 512;

/// How far the log has been read.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) stream: i64,
    /// The last block, and its time. `None` at the start.
    last: Option<(BlockId, i64)>,
    /// For each slot, the offset after its last record.
    pub(super) ends: Vec<Offset>,
}

/// The blocks after a position.
pub(super) struct Page {
    pub(super) blocks: Vec<Block>,
    /// Whether the log had no further block when the statement began.
    pub(super) is_last: bool,
}

impl Position {
    pub(super) fn start(stream: i64, layout: &Layout) -> Position {
        Position { stream, last: None, ends: vec![0; layout.slots().count()] }
    }

    /// The last block that was read.
    pub(super) fn last(&self) -> Option<BlockId> {
        self.last.map(|(id, _)| id)
    }

    /// Reads the next blocks. Pass each one to [`Position::advance`].
    ///
    /// # Errors
    /// [`ClusterError::LostCommits`] if the database no longer has the last block. [`ClusterError::OtherErasure`] if an erasure has deleted it.
    pub(super) async fn fetch(&self, tables: &mut Tables) -> Result<Page, ClusterError> {
        let after = self.last().map_or(-1, |id| id.number);
        let mut blocks = tables.read(self.stream, after, after + PAGE_BLOCKS).await?;
        let first = blocks.first().map(|block| (block.id, block.written_ms));
        let is_continued = first.is_some() && self.last.is_none_or(|last| first == Some(last));
        if !is_continued || !(after.max(0)..).zip(&blocks).all(|(number, block)| block.id.number == number) {
            let is_replaced = tables.find_head().await?.is_some_and(|head| head.stream > self.stream);
            return Err(if is_replaced { ClusterError::OtherErasure } else { ClusterError::LostCommits });
        }
        blocks.drain(..usize::from(self.last.is_some()));
        Ok(Page { is_last: (blocks.len() as i64) < PAGE_BLOCKS, blocks })
    }

    /// Moves past the next block, and returns its batches. After an error, the position is unchanged.
    ///
    /// # Errors
    /// [`ClusterError::OtherErasure`] if the block ends the stream. The head names the new stream then.
    pub(super) async fn advance(
        &mut self,
        tables: &mut Tables,
        block: Block,
    ) -> Result<Vec<(Slot, Vec<u8>)>, ClusterError> {
        let (id, written_ms, stream) = (block.id, block.written_ms, self.stream);
        let damaged = || ClusterError::Damaged { stream, number: id.number };
        let bytes = tables.open(stream, block)?;
        match decode(&bytes).ok_or_else(damaged)? {
            Content::ReplacedBy(new) => {
                tables.note_replacement(stream, new).await?;
                Err(ClusterError::OtherErasure)
            }
            Content::Batches { are_new, batches } => {
                let mut ends = self.ends.clone();
                let place = |(slot, batch): (Slot, &[u8])| {
                    Some((slot, place(batch, ends.get_mut(slot)?, are_new.then_some(written_ms))?))
                };
                let placed = batches.into_iter().map(place).collect::<Option<_>>().ok_or_else(damaged)?;
                (self.last, self.ends) = (Some((id, written_ms)), ends);
                Ok(placed)
            }
        }
    }

    /// Passes on all batches up to the end of the log.
    pub(super) async fn read_to_end(
        &mut self,
        tables: &mut Tables,
        mut each: impl AsyncFnMut(&mut Tables, Slot, &[u8]) -> Result<(), ClusterError>,
    ) -> Result<(), ClusterError> {
        loop {
            let Page { blocks, is_last } = self.fetch(tables).await?;
            for block in blocks {
                for (slot, batch) in self.advance(tables, block).await? {
                    each(tables, slot, &batch).await?;
                }
            }
            if is_last {
                return Ok(());
            }
        }
    }
}

/// Puts a batch at the `end` of its partition, and moves that. A new batch gets the offset and the `time`. A copied one must have the offset.
fn place(batch: &[u8], end: &mut Offset, time: Option<i64>) -> Option<Vec<u8>> {
    let mut batch = batch.to_vec();
    if let Some(time) = time {
        set_base_offset(&mut batch, *end);
        set_append_time(&mut batch, time);
    }
    *end = Some(Batch::parse(&batch).ok()?.header).filter(|header| header.base_offset == *end)?.next_offset();
    Some(batch)
}
