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
    folder::{COPIED_POSITION_FILE, MOVED_FILE},
};
use dibs_model::Offset;
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;

use super::{
    admission::Admission,
    block::{Layout, PartitionIndex},
    copy::{LocalCopy, own_batch, save_position},
    reader::Position,
    session::Database,
    storage::{LogState, LogStorage, random_id},
    tables::Tables,
    writer::CopyWriter,
};
use crate::{ClusterError, identity};

/// Copies the records of `store` that the database lacks, and returns their number.
///
/// It can be interrupted and repeated. `is_complete` says that the folder will get no more records. The log
/// in the database is then opened, so that nodes can start.
///
/// # Errors
/// [`ClusterError::NoPrefix`] if the database has a record that the folder lacks.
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

        let position = check_prefix(&mut tables, Position::start(head.stream, &layout), &logs).await?;
        let mut writer = CopyWriter::new(head.stream, position.last().expect("a stream has a block"));
        let mut copied = 0;
        for (index, (log, from)) in logs.iter().zip(position.ends).enumerate() {
            let Some(log) = log else { continue };
            copied += writer.push_partition(&mut tables, index, log, from).await?;
        }
        writer.flush(&mut tables).await?;

        if is_complete {
            identity::mark_as_copy(store, &database.url)?;
            if head.state == LogState::Moved {
                let place = tables.find_places().await?.current;
                tables.store_place(place).await?;
                tables.change_state(LogState::Moved, LogState::OPEN).await?;
            }
            tables.head().await?.state.ensure_open()?;
        }
        Ok(copied)
    })
}

/// Gives a restored database the records of an export, or of a node's data directory, as a starting node
/// does. Returns their number. `name` tells the operator which folder it was.
///
/// # Errors
/// [`ClusterError::Forked`] if the log has gone on without records of the folder.
pub fn write_back_folder<'a>(
    store: &'a Store,
    database: &'a Database,
    name: &'a str,
    accepts_unsynced_commits: bool,
) -> LocalBoxFuture<'a, Result<u64, ClusterError>> {
    Box::pin(async move {
        let claims = store
            .topic(CLAIMS_TOPIC)
            .ok_or_else(|| ClusterError::copy("the data directory has no claims"))?;
        let partitions = claims.partitions().len() as u32;
        let copied_id = identity::copied_id(store)?;

        let mut tables = Tables::new(database);
        let head = match tables.find_head().await? {
            Some(head) => head,
            None => {
                database.check_durability(accepts_unsynced_commits).await?;
                let log_id = copied_id.unwrap_or(Uuid::from_bytes(claims.id().0));
                tables.create(log_id, partitions, LogState::needing(1)).await?
            }
        };
        if head.partitions != partitions || copied_id.is_some_and(|id| id != head.log_id) {
            return Err(ClusterError::NoPrefix);
        }
        Admission::begin(&mut tables, store, random_id()).await?.bring_back(name).await
    })
}

/// Checks that the folder has every batch of the database from `position` on. Returns the end of the log.
async fn check_prefix(
    tables: &mut Tables,
    mut position: Position,
    logs: &[Option<Arc<PartitionLog>>],
) -> Result<Position, ClusterError> {
    let compare = async |_: &mut dyn LogStorage, index: PartitionIndex, batch: &[u8]| {
        let own = logs[index].as_ref().map(|log| own_batch(log, batch)).transpose()?.flatten();
        if own.as_deref() == Some(batch) { Ok(()) } else { Err(ClusterError::NoPrefix) }
    };
    position.read_to_end(tables, compare).await?;
    Ok(position)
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
            identity::mark_as_copy(store, &database.url)?;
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
