//! Decides whether a starting node may use the log (docs/decisions/0065).
//!
//! A log *waits* for the operator while it is sealed, or while it is in another place than its head
//! remembers. A directory then gives the database the records that it lacks, reports that, and appends
//! nothing of its own. So the order in which nodes start loses no win.
//!
//! No directory ends the wait. Another node may have sold while it was idle, and a restored database has no
//! trace of that.

use dibs_log::Store;

use super::{
    copy::{LocalCopy, load_position, save_position},
    repair::{Seal, exchange_records},
    storage::{Head, LogState, LogStorage, Places, read_head},
    witness::{Returned, Witness},
};
use crate::ClusterError;

/// A data directory that is about to be used with a log.
pub(super) struct Admission<'a> {
    storage: &'a mut dyn LogStorage,
    store: &'a Store,
    head: Head,
    places: Places,
    witness: Witness,
}

impl<'a> Admission<'a> {
    /// `id` names the directory's report, unless a node has used it before.
    pub(super) async fn begin(
        storage: &'a mut dyn LogStorage,
        store: &'a Store,
        id: i64,
    ) -> Result<Admission<'a>, ClusterError> {
        let head = read_head(storage).await?;
        if head.state == LogState::Moved {
            return Err(ClusterError::Migrating);
        }
        let places = storage.find_places().await?;
        let witness = Witness::load(store).unwrap_or(Witness { node: id, ..Witness::default() });
        Ok(Admission { storage, store, head, places, witness })
    }

    /// Updates the replica of a node that may start.
    ///
    /// # Errors
    /// [`ClusterError::Waits`] until the log is open. [`ClusterError::Forked`] if the directory has records
    /// that the log does not take.
    pub(super) async fn admit(mut self, node: i64, name: &str) -> Result<LocalCopy, ClusterError> {
        let waits = self.waits();
        let own = self.describe(name, self.witness.place.is_some())?;
        if waits {
            self.remember(&own)?;
        }

        match LocalCopy::of_node(self.storage, self.store).await {
            Ok(copy) if !waits => self.join(node).await.map(|()| copy),
            Ok(_) => self.report(own).await.and(Err(ClusterError::Waits)),
            // Any other directory may be that of a test, which must not change production.
            Err(ClusterError::LostCommits) if waits || self.has_seen_place() => {
                self.write_back(own).await.and(Err(ClusterError::Waits))
            }
            Err(ClusterError::LostCommits) => Err(ClusterError::Forked),
            Err(error) => Err(error),
        }
    }

    /// Like a starting node, for a directory that an operator has named. Returns the number of records that
    /// the database has lacked.
    pub(super) async fn bring_back(mut self, name: &str) -> Result<u64, ClusterError> {
        let is_used = true;
        let own = self.describe(name, is_used)?;
        let mut copy = self.open_copy()?;
        let compared = if copy.position.stream > self.head.stream {
            Err(ClusterError::LostCommits)
        } else if load_position(self.store).is_some_and(|saved| saved.stream < self.head.stream) {
            // An erasure has converted all its records since.
            Ok(())
        } else {
            self.remember(&own)?;
            copy.catch_up(self.storage).await
        };

        match compared {
            Ok(()) if self.waits() => self.report(own).await.map(|()| 0),
            Ok(()) => Ok(0),
            Err(ClusterError::LostCommits) => self.write_back(own).await,
            Err(error) => Err(error),
        }
    }

    fn waits(&self) -> bool {
        self.head.waits_in(self.places)
    }

    fn has_seen_place(&self) -> bool {
        self.witness.place.is_some_and(|seen| self.places.current.matches(seen))
    }

    /// What the directory had when it first found the log waiting.
    fn describe(&self, name: &str, is_used: bool) -> Result<Returned, ClusterError> {
        let own = match &self.witness.returned {
            Some(earlier) => earlier.clone(),
            None => Returned::of(self.store, self.head, name, is_used)?,
        };
        Ok(Returned { name: name.to_owned(), has_diverged: false, place: self.places.current, ..own })
    }

    fn remember(&mut self, own: &Returned) -> Result<(), ClusterError> {
        if self.witness.returned.replace(own.clone()).as_ref() == Some(own) {
            return Ok(());
        }
        self.witness.save(self.store)
    }

    async fn report(&mut self, own: Returned) -> Result<(), ClusterError> {
        self.remember(&own)?;
        // The dump can have the node's own lease, which says when the outage began. The report gets the
        // complement of that id, so that it does not replace this lease.
        let report_id = !self.witness.node;
        own.report(self.storage, report_id).await
    }

    /// Stores the log's place in its head and in the directory.
    async fn join(&mut self, node: i64) -> Result<(), ClusterError> {
        let place = self.places.current;
        if self.places.stored != Some(place) {
            self.storage.store_place(place).await?;
        }
        Witness { node, place: Some(place), returned: None }.save(self.store)
    }

    /// The replica as it is, at the start of its own stream.
    fn open_copy(&self) -> Result<LocalCopy, ClusterError> {
        let stream = load_position(self.store).map_or(self.head.stream, |saved| saved.stream);
        LocalCopy::open(self.store, Head { stream: stream.max(self.head.stream), ..self.head })
    }

    /// Seals the log, and gives it the records of the directory. The seal stays, because another directory
    /// may have later ones.
    async fn write_back(&mut self, mut own: Returned) -> Result<u64, ClusterError> {
        let seal = Seal { log_id: self.head.log_id, seen_ms: own.last_ms };
        let head = seal.set(self.storage, LogState::needing(own.records)).await?;
        self.remember(&own)?;

        let copy = self.open_copy()?;
        match exchange_records(self.storage, &copy, head).await {
            Ok((position, records)) => {
                save_position(self.store, &position)?;
                own.written_back += records;
                tracing::warn!(
                    records,
                    "the database has lost commits, and now has the records of this directory"
                );
                self.report(own).await.map(|()| records)
            }
            Err(ClusterError::LostCommits) => {
                seal.set(self.storage, LogState::DIVERGED).await?;
                self.report(Returned { has_diverged: true, ..own }).await.and(Err(ClusterError::Forked))
            }
            Err(error) => Err(error),
        }
    }
}
