//! What an operator declares about a log that waits.

use dibs_log::Store;
use dibs_model::Timestamp;

use super::{
    block::Layout,
    copy::LocalCopy,
    repair::append_loss_time,
    session::Database,
    storage::{Head, LogState, LogStorage, StorageFuture, read_head},
    tables::Tables,
    vitals::{last_worked_ms, outage_batch},
    witness::Returned,
};
use crate::{ClusterError, identity};

/// A log that may have lost commits, with its replica in a store of its own.
pub struct RestoredLog {
    storage: Box<dyn LogStorage>,
    copy: LocalCopy,
    /// The log before this process has sealed it.
    head: Head,
    /// Whether nodes wait for it.
    pub waits: bool,
    /// The directories that have come back, by name.
    pub returned: Vec<Returned>,
}

/// Why the directories that have come back do not prove that the log is complete.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    /// Every node has a new directory, or none has started.
    #[error("no node has come back with the data directory that it has used")]
    NoWitness,
    /// The log has records that no such directory had.
    #[error("the data directories that have come back are older than the database")]
    Stale,
    /// A directory has seen more nodes.
    #[error("{seen} nodes have run together, and only {returned} with its data directory has come back")]
    Absent {
        /// Number of the nodes that have run.
        seen: u64,
        /// Number of those that are back.
        returned: u64,
    },
    /// Two histories cannot be joined.
    #[error("a node has records that the log cannot take")]
    Diverged,
}

impl RestoredLog {
    /// Copies the log into an empty store, and changes nothing.
    pub fn read(mut storage: Box<dyn LogStorage>, store: &Store) -> StorageFuture<'_, RestoredLog> {
        Box::pin(async move {
            let head = read_head(&mut *storage).await?;
            if head.state == LogState::Moved {
                return Err(ClusterError::Migrating);
            }

            // The reports come first, so that the replica has all records that they tell of.
            let places = storage.find_places().await?;
            let leases = storage.members().await?;
            let mut returned = Vec::from_iter(leases.iter().filter_map(Returned::in_lease));
            returned.retain(|directory| places.current.matches(directory.place));
            returned.sort_by(|left, right| left.name.cmp(&right.name));

            let mut copy = LocalCopy::open(store, head)?;
            copy.catch_up(&mut *storage).await?;
            dibs_flow::check_log_version(store).map_err(ClusterError::Unreadable)?;
            Ok(RestoredLog { storage, copy, head, waits: head.waits_in(places), returned })
        })
    }

    /// `None` if the log is complete, unless a node has run of which no directory here knows.
    pub fn find_doubt(&self) -> Option<Doubt> {
        if self.head.state == LogState::DIVERGED {
            return Some(Doubt::Diverged);
        }

        let witnesses = Vec::from_iter(self.returned.iter().filter(|directory| directory.is_witness));
        let Some(records) = witnesses.iter().map(|directory| directory.records).max() else {
            return Some(Doubt::NoWitness);
        };
        let seen = witnesses.iter().map(|directory| directory.nodes).max().unwrap_or(1);
        let returned = witnesses.len() as u64;
        if returned < seen {
            return Some(Doubt::Absent { seen, returned });
        }
        (records < self.copy.position.records()).then_some(Doubt::Stale)
    }

    /// Whether a folder is a replica of this log, and has records beyond its end.
    pub fn lacks_records_of(&self, folder: &Store) -> Result<bool, ClusterError> {
        if identity::copied_id(folder)? != Some(self.head.log_id) || self.head.state == LogState::DIVERGED {
            return Ok(false);
        }

        let layout = Layout::new(self.head.partitions);
        let mut partitions = layout.partitions().zip(&self.copy.position.ends);
        Ok(partitions.any(|((topic, number), end)| {
            folder.partition(topic, number).is_some_and(|own| own.high_watermark() > *end)
        }))
    }

    /// Fails if a node has found that the log lacked records.
    pub fn check_move(&self) -> Result<(), ClusterError> {
        self.head.state.ensure_open().map_err(|_| ClusterError::NotMoved)
    }

    /// Lets the log go on in its present place, as it is.
    pub fn accept_move(mut self) -> StorageFuture<'static, ()> {
        Box::pin(async move {
            self.head.state = read_head(&mut *self.storage).await?.state;
            self.check_move()?;
            self.adopt_place().await
        })
    }

    /// Seals the log, and reads its last records. Then append the records of the restore to the store, and
    /// call [`RestoredLog::record_outage`] and [`RestoredLog::open`].
    pub fn seal(&mut self) -> StorageFuture<'_, ()> {
        Box::pin(async move {
            self.change_state(self.head.state, self.own_seal()).await?;
            self.head.now_ms = read_head(&mut *self.storage).await?.now_ms;
            self.copy.catch_up(&mut *self.storage).await
        })
    }

    /// The time of the restore, by the clock of the database.
    pub fn time(&self) -> Timestamp {
        Timestamp(self.head.now_ms)
    }

    /// Gives reservations their time back. The records of the restore end the gap in the log, so a node would
    /// report this outage too late.
    pub fn record_outage(&mut self) -> StorageFuture<'_, ()> {
        Box::pin(async move {
            let Some(since_ms) = last_worked_ms(&self.storage.members().await?) else { return Ok(()) };
            for index in Layout::new(self.head.partitions).all_claims() {
                let log = &self.copy.logs[index];
                log.append_batch(&outage_batch(since_ms)).map_err(ClusterError::copy)?;
                log.commit(self.head.now_ms).map_err(ClusterError::copy)?;
            }
            Ok(())
        })
    }

    /// Writes the new records of the store to the database, and opens the log.
    pub fn open(mut self) -> StorageFuture<'static, ()> {
        Box::pin(async move {
            let position = &self.copy.position;
            self.copy.write_back(&mut *self.storage, position).await?;
            // Some coupons can have two winners, so the status reports this until somebody acknowledges it.
            if self.head.state == LogState::DIVERGED {
                let known = position.last().expect("a stream has a block");
                let time = Some(self.time());
                append_loss_time(&mut *self.storage, position.stream, known, time).await?;
            }

            self.adopt_place().await?;
            self.change_state(self.own_seal(), LogState::Open { restored_ms: self.head.now_ms }).await
        })
    }

    fn own_seal(&self) -> LogState {
        if self.head.state == LogState::DIVERGED { LogState::DIVERGED } else { LogState::DECLARING }
    }

    async fn adopt_place(&mut self) -> Result<(), ClusterError> {
        let place = self.storage.find_places().await?.current;
        self.storage.store_place(place).await
    }

    async fn change_state(&mut self, from: LogState, to: LogState) -> Result<(), ClusterError> {
        let is_changed = from == to || self.storage.change_state(from, to).await?;
        is_changed.then_some(()).ok_or(ClusterError::OtherWriter)
    }
}

/// Removes the report of lost commits from the status of all nodes.
pub fn acknowledge_loss(database: &Database) -> StorageFuture<'_, ()> {
    Box::pin(async move {
        let mut tables = Tables::new(database);
        let stream = tables.head().await?.stream;
        // This checks the secret. A block that was encrypted with another one would stop all nodes.
        tables.read(stream, -1, 0).await?.state.ensure_open()?;

        let last = tables.last(stream).await?.ok_or(ClusterError::OtherErasure)?;
        append_loss_time(&mut tables, stream, last, None)
            .await?
            .then_some(())
            .ok_or(ClusterError::OtherWriter)
    })
}
