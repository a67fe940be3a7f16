//! What a running node does when the database has lost commits (docs/decisions/0049).
//!
//! It first *seals* the log: it sets a state in the database that stops all nodes, and that outlives this
//! node. Then it writes its records back. The node with the most records writes the time of the loss into the
//! log, and opens it again. If a partition has other records by then, the log has *diverged* and stays
//! sealed.

use std::time::Duration;

use dibs_flow::lost_commits_batch;
use dibs_model::Timestamp;
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    block::{BlockBuilder, Layout, SETTINGS_INDEX},
    copy::LocalCopy,
    reader::Position,
    storage::{BlockId, Head, LogState, LogStorage, NewBlock, Page, Placement, read_head},
    writer::CopyWriter,
};
use crate::ClusterError;

/// How long a repaired log stays sealed. A node with more records may still be connecting.
const GRACE: Duration = Duration::from_secs(2);

/// One node's part in repairs.
pub(super) struct Repair {
    /// The log as the node has found it at its start.
    head: Head,
    has_diverged: bool,
    /// The seal that this node may lift, and from when. It is kept, because a repeated seal can commit late.
    own_seal: Option<(LogState, Instant)>,
    /// Whether this node has written records back, and has yet to record the loss in the log.
    must_record_loss: bool,
}

impl Repair {
    pub(super) fn new(head: Head) -> Repair {
        Repair { head, has_diverged: false, own_seal: None, must_record_loss: false }
    }

    /// Seals the log, and writes the records back that only the replica `copy` still has. The replica's
    /// position is valid again afterwards.
    pub(super) async fn write_back(
        &mut self,
        storage: &mut dyn LogStorage,
        copy: &mut LocalCopy,
    ) -> Result<(), ClusterError> {
        let own_seal = LogState::needing(copy.position.records());
        let seal = Seal { log_id: self.head.log_id, seen_ms: copy.position.written_ms() };
        let head = seal.set(storage, if self.has_diverged { LogState::DIVERGED } else { own_seal }).await?;
        if self.has_diverged {
            return Err(ClusterError::Diverged);
        }

        let has_uncommitted_records =
            copy.logs.iter().any(|log| log.high_watermark() != log.log_end_offset());
        if has_uncommitted_records {
            return Err(ClusterError::Incomplete);
        }

        let position = match exchange_records(storage, copy, head).await {
            Ok((position, records)) => {
                tracing::error!(
                    records,
                    "the database has lost commits, and now has all records of this node again"
                );
                position
            }
            // Another node writes the same records.
            Err(ClusterError::OtherWriter) => return Err(ClusterError::Incomplete),
            // A partition has other records at the same offsets by now.
            Err(ClusterError::LostCommits) => {
                self.has_diverged = true;
                seal.set(storage, LogState::DIVERGED).await?;
                return Err(ClusterError::Diverged);
            }
            Err(error) => return Err(error),
        };

        if copy.logs.iter().zip(&position.ends).any(|(log, end)| log.log_end_offset() > *end) {
            // The database still lacks records of the replica, so a second failover has lost them again.
            return Err(ClusterError::Incomplete);
        }

        copy.position = position;
        // This node lifts its seal only after a pause, because a node with more records may still be
        // connecting.
        let lift_at = Instant::now() + GRACE;
        self.own_seal = Some((own_seal, lift_at));
        self.must_record_loss = true;
        Ok(())
    }

    /// Records the loss and opens the log, if that is due. `page` was read at `position`.
    pub(super) async fn finish(
        &mut self,
        storage: &mut dyn LogStorage,
        position: &Position,
        page: &Page,
    ) -> Result<(), ClusterError> {
        let may_open = self.own_seal.is_some_and(|(seal, from)| seal == page.state && from <= Instant::now());

        // If another node has opened the log, the loss is recorded all the same.
        let is_open = page.state.ensure_open().is_ok();
        if may_open || (self.must_record_loss && is_open) {
            let last = position.last().expect("a stream has a block");
            let is_recorded =
                append_loss_time(storage, position.stream, last, Some(Timestamp(page.now_ms))).await?;
            self.must_record_loss = !is_recorded;
        }

        if may_open && !self.must_record_loss {
            storage.change_state(page.state, LogState::OPEN).await?;
        }
        Ok(())
    }
}

/// The right of a replica to seal its log.
#[derive(Clone, Copy)]
pub(super) struct Seal {
    pub(super) log_id: Uuid,
    /// The time of the replica's last record.
    pub(super) seen_ms: i64,
}

impl Seal {
    /// Sets the log's state to `seal`, unless another seal demands at least as many records. Returns the head
    /// as it was read before.
    pub(super) async fn set(
        self,
        storage: &mut dyn LogStorage,
        seal: LogState,
    ) -> Result<Head, ClusterError> {
        loop {
            let head = read_head(storage).await?;
            if head.log_id != self.log_id {
                return Err(ClusterError::OtherLog(self.log_id.to_string()));
            }

            let is_sealed = match (head.state, seal) {
                (LogState::Moved, _) => return Err(ClusterError::Migrating),
                // An operator has declared a restore since the replica's last record.
                (LogState::Open { restored_ms }, _) if restored_ms > self.seen_ms.max(1) => {
                    return Err(ClusterError::Forked);
                }
                (LogState::Incomplete { records }, LogState::Incomplete { records: own_records })
                    if records >= own_records =>
                {
                    true
                }
                // This fails if another node has changed the state meanwhile. Then look again.
                (state, _) => storage.change_state(state, seal).await?,
            };
            if is_sealed {
                return Ok(head);
            }
        }
    }
}

/// Gives the replica and the database each other's records. Returns the end of the log, and the number of
/// records that the database has lacked.
///
/// If the database is older than an erasure, the replica's stream replaces that of the database. A node then
/// finishes this erasure in the ledger, as it does for an interrupted one.
///
/// # Errors
/// [`ClusterError::LostCommits`] if the two have diverged, and [`ClusterError::OtherWriter`] if another
/// replica writes at the same time.
pub(super) async fn exchange_records(
    storage: &mut dyn LogStorage,
    copy: &LocalCopy,
    head: Head,
) -> Result<(Position, u64), ClusterError> {
    let layout = Layout::new(head.partitions);
    let stream = copy.position.stream.max(head.stream);
    let mut replaced = None;
    if stream > head.stream {
        replaced = Some(copy.check_covers(storage, Position::start(head.stream, &layout)).await?);
        storage.ensure_stream(stream).await?;
    }

    let mut position = Position::start(stream, &layout);
    copy.merge(storage, &mut position).await?;
    let mut records = copy.write_back(storage, &position).await?;
    // Read past the blocks that were just written.
    copy.merge(storage, &mut position).await?;

    if let Some(old) = replaced {
        let [own_last, old_last] = [&position, &old].map(|end| end.last().expect("a stream has a block"));
        if !CopyWriter::new(stream, own_last).replace(storage, old.stream, old_last).await? {
            return Err(ClusterError::OtherWriter);
        }
        records = position.records() - old.records();
    }
    Ok((position, records))
}

/// Sets or clears the time of a loss that `dibs status` reports. Returns false if the stream no longer has
/// the block `known`.
pub(super) async fn append_loss_time(
    storage: &mut dyn LogStorage,
    stream: i64,
    known: BlockId,
    at: Option<Timestamp>,
) -> Result<bool, ClusterError> {
    let mut block = BlockBuilder::of_new_batches();
    block.push(SETTINGS_INDEX, &lost_commits_batch(at));
    storage.append(&NewBlock::new(stream, block.bytes()), Placement::Behind(known)).await
}
