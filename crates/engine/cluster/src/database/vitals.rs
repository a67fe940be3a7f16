//! What a node knows about its own use of the log: whether it is current, whether it can write, and when an
//! outage began.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dibs_log::batch::BatchBuilder;
use dibs_model::{Command, Timestamp, limits::MIN_OUTAGE_MS};
use tokio::time::Instant;

use super::{storage::Lease, tenure::Tenure};

/// How long reads or writes may fail before the node is not ready.
const PATIENCE: Duration = Duration::from_secs(5);
/// The follower counts as working for this long after a round that has left nothing to do. It polls more
/// often.
const WORKING_TIME: Duration = Duration::from_secs(1);
/// Name of [`Vitals::worked_ms`] in the report of a lease.
pub(super) const WORKED: &str = "worked";

/// Shared by the follower, the member and the pipeline.
#[derive(Clone, Default)]
pub(super) struct SharedVitals(Arc<Mutex<Vitals>>);

impl SharedVitals {
    pub(super) fn lock(&self) -> MutexGuard<'_, Vitals> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Each instant is the start of its statement.
#[derive(Default)]
pub(super) struct Vitals {
    /// The last read that has reached the end of the open log.
    pub(super) read_at: Option<Instant>,
    /// The last such read after which no block was in flight.
    pub(super) drained_at: Option<Instant>,
    /// The last renewal of the lease since the replay of the log. It proves that the database commits.
    pub(super) renewed_at: Option<Instant>,
    pub(super) is_sealed: bool,
    /// Up to this time of the database, the log has taken commands, or has a record of the outage.
    pub(super) worked_ms: i64,
    /// Number of nodes that renew their leases.
    pub(super) running_nodes: u64,
    pub(super) tenure: Tenure,
}

impl Vitals {
    pub(super) fn is_current(&self) -> bool {
        !self.is_sealed && is_within(self.read_at, PATIENCE)
    }

    pub(super) fn can_write(&self) -> bool {
        is_within(self.renewed_at, PATIENCE)
    }

    /// Learns until when the nodes of these leases have worked. Returns false if none has.
    pub(super) fn inherit_uptime(&mut self, leases: &[Lease]) -> bool {
        let inherited = last_worked_ms(leases);
        self.worked_ms = self.worked_ms.max(inherited.unwrap_or(0));
        inherited.is_some()
    }

    /// Records a renewal that the database has dated `seen_ms`. After a longer gap, only an `outage` record
    /// moves `worked_ms`.
    pub(super) fn record_renewal(&mut self, began: Instant, seen_ms: i64) {
        self.renewed_at = Some(began);
        if is_within(self.drained_at, WORKING_TIME) && !self.tenure.is_waiting() {
            self.worked_ms = extend(self.worked_ms, seen_ms);
        }
    }
}

fn is_within(at: Option<Instant>, limit: Duration) -> bool {
    at.is_some_and(|at| at.elapsed() < limit)
}

fn extend(worked_ms: i64, seen_ms: i64) -> i64 {
    if seen_ms - worked_ms < MIN_OUTAGE_MS { worked_ms.max(seen_ms) } else { worked_ms }
}

/// The latest [`Vitals::worked_ms`] of all nodes, dead ones included. Nodes of version 0.3 report none.
pub(super) fn last_worked_ms(leases: &[Lease]) -> Option<i64> {
    let worked_ms = |lease: &Lease| extend(lease.reported(WORKED).unwrap_or(lease.seen_ms), lease.seen_ms);
    leases.iter().map(worked_ms).filter(|ms| *ms > 0).max()
}

/// The record that gives open reservations the time since `since_ms` back.
pub(super) fn outage_batch(since_ms: i64) -> Vec<u8> {
    let mut batch = BatchBuilder::new();
    batch.push(Some(b""), Some(&Command::Outage { since: Timestamp(since_ms) }.to_json()));
    batch.finish(0)
}
