//! Appends batches that already have their offsets, for a migration or an erasure.

use super::{
    block::{BlockBuilder, FULL_BYTES, Slot, replaced_by},
    tables::{BlockId, Placement, Tables},
};
use crate::ClusterError;

/// Writes to a stream that nothing else writes to. Any other block would take the offsets of these batches.
pub(super) struct CopyWriter {
    pub(super) stream: i64,
    last: BlockId,
    block: BlockBuilder,
}

impl CopyWriter {
    /// Continues a stream after its last block.
    pub(super) fn new(stream: i64, last: BlockId) -> CopyWriter {
        CopyWriter { stream, last, block: BlockBuilder::of_copied_batches() }
    }

    pub(super) async fn push(
        &mut self,
        tables: &mut Tables,
        slot: Slot,
        batch: &[u8],
    ) -> Result<(), ClusterError> {
        self.block.push(slot, batch);
        if self.block.bytes().len() >= FULL_BYTES { self.flush(tables).await } else { Ok(()) }
    }

    pub(super) async fn flush(&mut self, tables: &mut Tables) -> Result<(), ClusterError> {
        if self.block.is_empty() {
            return Ok(());
        }
        let block = tables.seal(self.stream, self.block.bytes());
        if !tables.append(&block, Placement::NextTo(self.last)).await? {
            return Err(ClusterError::OtherWriter);
        }
        *self = CopyWriter::new(self.stream, BlockId { number: self.last.number + 1, tag: block.tag });
        Ok(())
    }

    /// Ends another stream after its block `last`, and makes this one the log. Returns false if that stream has a later block.
    pub(super) async fn replace(
        &self,
        tables: &mut Tables,
        old: i64,
        last: BlockId,
    ) -> Result<bool, ClusterError> {
        let end = tables.seal(old, &replaced_by(self.stream));
        let is_replaced = tables.append(&end, Placement::NextTo(last)).await?;
        if is_replaced {
            tables.note_replacement(old, self.stream).await?;
        }
        Ok(is_replaced)
    }
}
