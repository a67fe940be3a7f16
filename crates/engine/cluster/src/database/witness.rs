//! What a data directory knows about the log, beside its records, and what it tells a log that waits.

use dibs_log::{
    Store,
    batch::BatchHeader,
    folder::{OTHER_NODES_FILE, WITNESS_FILE},
};
use serde::{Deserialize, Serialize};

use super::{
    block::Layout,
    storage::{Head, Lease, LogStorage, Place},
    vitals::WORKED,
};
use crate::ClusterError;

/// What follows this in the report of a lease is a [`Returned`].
const RETURNED: &str = " returned:";

/// The content of [`WITNESS_FILE`].
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Witness {
    /// The id of the node that has last used the directory.
    pub(super) node: i64,
    /// Where that node has last seen the log. `None` for a new directory, and for a copy of one.
    pub(super) place: Option<Place>,
    /// What the directory had when it found the log waiting. It has read more since.
    pub(super) returned: Option<Returned>,
}

impl Witness {
    pub(super) fn load(store: &Store) -> Option<Witness> {
        serde_json::from_slice(&store.get(WITNESS_FILE).ok()??).ok()
    }

    pub(super) fn save(&self, store: &Store) -> Result<(), ClusterError> {
        let json = serde_json::to_vec(self).expect("it has only numbers and strings");
        store.put_file(WITNESS_FILE, &json).map_err(ClusterError::copy)
    }
}

/// A data directory that has come back to a log that waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Returned {
    /// Its machine and its path.
    pub name: String,
    /// Number of the records that it had.
    pub records: u64,
    /// The time of its last record, in ms. 0 without one.
    pub last_ms: i64,
    /// Number of the records that it has given the database.
    pub written_back: u64,
    /// Whether a node has used it until that node stopped. A new directory or a copy proves nothing.
    pub is_witness: bool,
    /// The largest number of nodes that it has seen running.
    pub nodes: u64,
    /// Whether it has records that the log cannot take, because it has others in their place.
    pub has_diverged: bool,
    /// The place of the log at its return. A dump can have the reports of an earlier restore.
    pub(super) place: Place,
}

impl Returned {
    /// Describes a directory before it reads anything of the log.
    pub(super) fn of(store: &Store, head: Head, name: &str, is_used: bool) -> Result<Returned, ClusterError> {
        let mut records = 0;
        let mut last_ms = 0;
        for (topic, number) in Layout::new(head.partitions).partitions() {
            let Some(log) = store.partition(topic, number).filter(|log| log.high_watermark() > 0) else {
                continue;
            };
            let mut batch = Vec::new();
            log.read(log.high_watermark() - 1, 1, &mut batch).map_err(ClusterError::copy)?;
            last_ms = last_ms.max(BatchHeader::parse(&batch).map_err(ClusterError::copy)?.max_timestamp);
            records += log.high_watermark();
        }

        Ok(Returned {
            name: name.to_owned(),
            records,
            last_ms,
            written_back: 0,
            is_witness: is_used && records > 0,
            nodes: nodes_seen(store),
            has_diverged: false,
            place: Place::default(),
        })
    }

    /// `None` for the lease of a node that has run.
    pub(super) fn in_lease(lease: &Lease) -> Option<Returned> {
        serde_json::from_str(lease.report.split_once(RETURNED)?.1).ok()
    }

    /// Leaves this in the database, as a lease that has ended. Nodes remove it once the log is open.
    pub(super) async fn report(&self, storage: &mut dyn LogStorage, id: i64) -> Result<(), ClusterError> {
        let json = serde_json::to_string(self).expect("it has only numbers and strings");
        let report = format!("{WORKED}:{}{RETURNED}{json}", self.last_ms);
        let is_there = |lease: &Lease| lease.node == id && lease.report == report && lease.seen_ms == 0;
        if !storage.members().await?.iter().any(is_there) {
            storage.renew(id, &report).await?;
            storage.leave(id, &report).await?;
        }
        Ok(())
    }
}

/// The largest number of nodes that have run together, with that of this directory.
pub(super) fn nodes_seen(store: &Store) -> u64 {
    match store.get(OTHER_NODES_FILE) {
        Ok(None) => 1,
        // The file of release 0.7.0 is empty.
        Ok(Some(text)) => String::from_utf8_lossy(&text).trim().parse().unwrap_or(2),
        Err(_) => 2,
    }
}
