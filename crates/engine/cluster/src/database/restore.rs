//! What an operator declares after the database has lost commits.

use dibs_log::Store;
use dibs_model::Timestamp;

use super::{
    block::Layout,
    copy::LocalCopy,
    repair::append_loss_time,
    session::Database,
    storage::{Head, LogState, LogStorage, StorageFuture},
    tables::Tables,
    vitals::{last_worked_ms, outage_batch},
};
use crate::{ClusterError, identity};

/// A sealed log that continues without its lost commits. It stays sealed until [`DeclaredRestore::commit`].
pub struct DeclaredRestore {
    tables: Tables,
    copy: LocalCopy,
    /// The log before it was sealed.
    head: Head,
}

impl DeclaredRestore {
    /// Seals the log, and copies it into an empty store. Append the records of the restore there.
    ///
    /// # Errors
    /// [`ClusterError::NotWrittenBack`] if `node_folder` has records that `dibs migrate` could still restore.
    pub fn begin<'a>(
        database: &'a Database,
        store: &'a Store,
        node_folder: Option<&'a Store>,
    ) -> StorageFuture<'a, DeclaredRestore> {
        Box::pin(async move {
            let mut tables = Tables::new(database);
            let mut copy = LocalCopy::open(store, tables.head().await?)?;
            // First, so that a wrong secret or an older release seals nothing.
            copy.catch_up(&mut tables).await?;
            dibs_flow::check_log_version(store).map_err(ClusterError::Unreadable)?;

            let head = tables.head().await?;
            if let Some(folder) = node_folder
                && head.state != LogState::DIVERGED
                && is_ahead(folder, &copy, head)?
            {
                return Err(ClusterError::NotWrittenBack);
            }

            match head.state {
                LogState::Moved => return Err(ClusterError::Migrating),
                LogState::DIVERGED => {}
                state => change_state(&mut tables, state, LogState::DIVERGED).await?,
            }

            copy.catch_up(&mut tables).await?;
            Ok(DeclaredRestore { tables, copy, head })
        })
    }

    /// The time of the restore, by the clock of the database.
    pub fn time(&self) -> Timestamp {
        Timestamp(self.head.now_ms)
    }

    /// Writes the new records of the store to the database, and opens the log.
    pub fn commit(self) -> StorageFuture<'static, ()> {
        let DeclaredRestore { mut tables, copy, head } = self;
        Box::pin(async move {
            // The records of the restore end the gap in the log, so a node would report this outage too late.
            if let Some(since_ms) = last_worked_ms(&tables.members().await?) {
                for index in Layout::new(head.partitions).all_claims() {
                    copy.logs[index].append_batch(&outage_batch(since_ms)).map_err(ClusterError::copy)?;
                    copy.logs[index].commit(head.now_ms).map_err(ClusterError::copy)?;
                }
            }

            copy.write_back(&mut tables, &copy.position).await?;
            if head.state.ensure_open().is_err() {
                set_loss_time(&mut tables, head.stream, Some(Timestamp(head.now_ms))).await?;
            }
            change_state(&mut tables, LogState::DIVERGED, LogState::Open { restored_ms: head.now_ms }).await
        })
    }
}

/// Whether a folder is a replica of this log, and has records beyond its end.
fn is_ahead(folder: &Store, log: &LocalCopy, head: Head) -> Result<bool, ClusterError> {
    if identity::copied_id(folder)? != Some(head.log_id) {
        return Ok(false);
    }

    let layout = Layout::new(head.partitions);
    let mut partitions = layout.partitions().zip(&log.position.ends);
    Ok(partitions.any(|((topic, number), end)| {
        folder.partition(topic, number).is_some_and(|own| own.high_watermark() > *end)
    }))
}

/// Removes the report of lost commits from the status of all nodes.
pub fn acknowledge_loss(database: &Database) -> StorageFuture<'_, ()> {
    Box::pin(async move {
        let mut tables = Tables::new(database);
        let stream = tables.head().await?.stream;
        // This checks the secret. A block that was encrypted with another one would stop all nodes.
        tables.read(stream, -1, 0).await?.state.ensure_open()?;
        set_loss_time(&mut tables, stream, None).await
    })
}

pub(super) async fn set_loss_time(
    tables: &mut Tables,
    stream: i64,
    lost_at: Option<Timestamp>,
) -> Result<(), ClusterError> {
    let last = tables.last(stream).await?.ok_or(ClusterError::OtherErasure)?;
    append_loss_time(tables, stream, last, lost_at).await?.then_some(()).ok_or(ClusterError::OtherWriter)
}

async fn change_state(tables: &mut Tables, from: LogState, to: LogState) -> Result<(), ClusterError> {
    tables.change_state(from, to).await?.then_some(()).ok_or(ClusterError::OtherWriter)
}
