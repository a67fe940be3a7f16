//! Moves the log between a data directory and a database. Every batch keeps its bytes, and so its offsets and
//! its time.
//!
//! Only one side may be served. A move ends by sealing its source, and then opens the other side.
//!
//! A *stream* is one numbered version of the log in the database. Each erasure writes a new stream.

use std::sync::Arc;

use dibs_flow::{CLAIMS_TOPIC, check_log_version};
use dibs_log::{
    PartitionLog, Store,
    batch::BatchHeader,
    folder::{COPIED_POSITION_FILE, MOVED_FILE},
};
use dibs_model::{Offset, Timestamp};
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;

use super::{
    block::{Layout, PartitionIndex},
    copy::{LocalCopy, load_position, mark_as_copy, own_batch, save_position},
    reader::Position,
    restore::set_loss_time,
    session::Database,
    storage::{LogState, LogStorage},
    tables::Tables,
    writer::CopyWriter,
};
use crate::{ClusterError, identity};

/// Copies the records of `store` that the database lacks, and returns their number. This also restores lost
/// commits from the folder of a node.
///
/// It can be interrupted and repeated. `is_complete` says that the folder will get no more records. The log
/// in the database is then opened, so that nodes can start.
///
/// # Errors
/// [`ClusterError::NoPrefix`] if the database has a record that the folder lacks, and
/// [`ClusterError::Forked`] if the folder is a replica that also has records of its own.
/// [`ClusterError::UnsyncedCommits`] if a database without a log can lose commits.
pub fn copy_to_database<'a>(
    store: &'a Store,
    database: &'a Database,
    is_complete: bool,
    accepts_unsynced_commits: bool,
) -> LocalBoxFuture<'a, Result<u64, ClusterError>> {
    Box::pin(async move {
        let claims = store
            .topic(CLAIMS_TOPIC)
            .ok_or_else(|| ClusterError::copy("the data directory has no claims"))?;
        let partitions = claims.partitions().len() as u32;

        let mut tables = Tables::new(database);
        let log_id = identity::copied_id(store)?.unwrap_or(Uuid::from_bytes(claims.id().0));
        let head = match tables.find_head().await? {
            Some(head) => head,
            None => {
                database.check_durability(accepts_unsynced_commits).await?;
                tables.create(log_id, partitions, LogState::Moved).await?
            }
        };
        if head.partitions != partitions {
            return Err(ClusterError::NoPrefix);
        }

        let layout = Layout::new(partitions);
        // `None` for the dead-letter topic of a server that has never reached its ledger.
        let logs =
            Vec::from_iter(layout.partitions().map(|(topic, partition)| store.partition(topic, partition)));

        // The folder has a later stream if the database was restored from a backup that is older than an
        // erasure.
        let later_stream =
            load_position(store).map(|saved| saved.stream).filter(|stream| *stream > head.stream);
        let is_erased_since = later_stream.is_some();
        let start = Position::start(head.stream, &layout);
        let is_older_stream = load_position(store).is_some_and(|saved| saved.stream < head.stream);
        let position = match check_prefix(&mut tables, start, &logs, is_erased_since).await {
            // The records of another server, or those from before an erasure, differ without any loss.
            Err(ClusterError::Forked) if log_id != head.log_id || is_older_stream => {
                Err(ClusterError::NoPrefix)
            }
            checked => checked,
        }?;
        let last = position.last().expect("a stream has a block");

        // Normally, append to the database's stream. If the folder has a later one, copy everything into
        // that.
        let (mut writer, starts) = match later_stream {
            None => (CopyWriter::new(head.stream, last), position.ends),
            Some(stream) => {
                // An interrupted attempt may have left a part of this stream.
                tables.delete_stream(stream).await?;
                let first = tables.create_stream(stream).await?.ok_or(ClusterError::OtherWriter)?;
                (CopyWriter::new(stream, first), vec![0; logs.len()])
            }
        };

        let mut copied = 0;
        for (index, (log, from)) in logs.iter().zip(starts).enumerate() {
            let Some(log) = log else { continue };
            copied += writer.push_partition(&mut tables, index, log, from).await?;
        }
        writer.flush(&mut tables).await?;

        // Make the later stream the current one. A node then finishes this erasure in the ledger, as it does
        // for an interrupted erasure.
        if is_erased_since && !writer.replace(&mut tables, head.stream, last).await? {
            return Err(ClusterError::OtherWriter);
        }

        if is_complete {
            mark_as_copy(store, &database.url)?;
            let folder_records: Offset = logs.iter().flatten().map(|log| log.high_watermark()).sum();
            open(&mut tables, head.state, folder_records).await?;
        }
        Ok(copied)
    })
}

/// Checks that the folder has every batch of the database from `position` on. Returns the end of the log.
///
/// With `is_erased_since`, an erasure has changed the folder's records, so only offsets and times must match.
async fn check_prefix(
    tables: &mut Tables,
    mut position: Position,
    logs: &[Option<Arc<PartitionLog>>],
    is_erased_since: bool,
) -> Result<Position, ClusterError> {
    let is_same = if is_erased_since { has_same_place } else { <[u8]>::eq };

    // A partition that is only behind must not hide another one that differs.
    let mut is_behind = false;
    let compare = async |_: &mut dyn LogStorage, index: PartitionIndex, batch: &[u8]| {
        let own = logs[index].as_ref().map(|log| own_batch(log, batch)).transpose()?.flatten();
        match own {
            Some(own) if !is_same(&own, batch) => return Err(ClusterError::Forked),
            Some(_) => {}
            None => is_behind = true,
        }
        Ok(())
    };
    position.read_to_end(tables, compare).await?;
    if !is_behind {
        return Ok(position);
    }

    let mut partitions = logs.iter().zip(&position.ends);
    let is_ahead = partitions.any(|(log, end)| log.as_ref().is_some_and(|log| log.high_watermark() > *end));
    Err(if is_ahead { ClusterError::Forked } else { ClusterError::NoPrefix })
}

/// Lifts the seal `state`, if a folder with this many records has completed the log.
async fn open(tables: &mut Tables, state: LogState, records: Offset) -> Result<(), ClusterError> {
    let is_repaired =
        matches!(state, LogState::Incomplete { records: needed } if records >= needed.cast_unsigned());
    if is_repaired {
        let head = tables.head().await?;
        set_loss_time(tables, head.stream, Some(Timestamp(head.now_ms))).await?;
    }
    if is_repaired || state == LogState::Moved {
        tables.change_state(state, LogState::OPEN).await?;
    }
    tables.head().await?.state.ensure_open()
}

/// Whether two batches have the same offsets and time. An erasure keeps these.
fn has_same_place(one: &[u8], other: &[u8]) -> bool {
    let place = |batch| {
        BatchHeader::parse(batch)
            .map(|header| (header.base_offset, header.next_offset(), header.max_timestamp))
    };
    place(one) == place(other)
}

/// What happens to a log in a database after it was copied into a folder.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Transfer {
    /// The nodes keep it.
    Export,
    /// It is sealed, which stops all nodes.
    Move,
}

/// Copies the log into a folder. It can be interrupted and repeated.
///
/// Returns the number of copied records.
pub fn copy_from_database<'a>(
    database: &'a Database,
    store: &'a Store,
    transfer: Transfer,
) -> LocalBoxFuture<'a, Result<u64, ClusterError>> {
    Box::pin(async move {
        if identity::copied_id(store)?.is_some() {
            return Err(ClusterError::UsedFolder);
        }

        let mut tables = Tables::new(database);
        let head = tables.head().await?;
        if store.topics().is_empty() {
            mark_as_copy(store, &database.url)?;
        }

        let mut copy = LocalCopy::open(store, head)?;
        let records_before: Offset = copy.logs.iter().map(|log| log.high_watermark()).sum();
        catch_up(&mut copy, &mut tables).await?;

        if transfer == Transfer::Move {
            // Refuse to move a log that this release cannot read. Sealing it would stop the nodes that can.
            check_log_version(store).map_err(ClusterError::Unreadable)?;
            seal_as_moved(&mut tables).await?;

            // Nodes may have appended more records before the seal.
            catch_up(&mut copy, &mut tables).await?;

            // The folder is no replica any more, so a single server can start on it.
            store.remove(COPIED_POSITION_FILE).map_err(ClusterError::copy)?;
            store.remove(MOVED_FILE).map_err(ClusterError::copy)?;
        } else if store.get(MOVED_FILE).map_err(ClusterError::copy)?.is_some() {
            // The saved position names the stream. It later tells whether a restored database is older than
            // an erasure.
            save_position(store, &copy.position)?;
        }
        Ok(copy.position.records() - records_before)
    })
}

/// Copies what the folder lacks. Here, records that only the folder has mean that it is the wrong folder.
async fn catch_up(copy: &mut LocalCopy, tables: &mut Tables) -> Result<(), ClusterError> {
    match copy.catch_up(tables).await {
        Err(ClusterError::LostCommits) => Err(ClusterError::UsedFolder),
        copied => copied,
    }
}

async fn seal_as_moved(tables: &mut Tables) -> Result<(), ClusterError> {
    loop {
        let state = tables.head().await?.state;
        if state == LogState::Moved {
            return Ok(());
        }

        // An incomplete log must not move, because the folder would not know that commits were lost.
        state.ensure_open()?;
        tables.change_state(state, LogState::Moved).await?;
    }
}
