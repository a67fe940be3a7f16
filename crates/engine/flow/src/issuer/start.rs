//! How an issuer takes a partition over.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    sync::Arc,
};

use dibs_coupon::Codes;
use dibs_decide::State;
use dibs_ledger::{Lease, Ledger, LedgerBatch, LedgerError};
use dibs_log::{
    PartitionLog,
    records::{CHUNK_BYTES, RecordError},
};
use dibs_model::Offset;

use super::{
    IssueError, Issuer, IssuerStorage,
    backoff::Backoff,
    empty_batch,
    lost_commits::report_lost_commits,
    rebuild::{end_of_earlier_rows, end_of_rebuild, note_earlier_rows},
    storage::OpenStorage,
    throttle::Throttle,
    waiting::Backlog,
};
use crate::{
    continuity::identity::{CompareError, Mismatch, Origin, compare_unnamed, identity_of},
    storage::{
        remote::{RemoteLog, end_offset},
        snapshot::{initial_state, state_up_to},
        topics::{CLAIMS_TOPIC, Place},
        versions::command_reader,
    },
};

impl<L: Ledger> Issuer<L> {
    /// Takes the partition over from any other issuer of this log, and starts where the ledger stands.
    ///
    /// A `snapshot` saves replaying the log up to there. It is not used if it is ahead of the ledger.
    pub async fn start(
        place: Place,
        log: Arc<PartitionLog>,
        ledger: Arc<L>,
        codes: Arc<Codes>,
        throttle: Arc<Throttle>,
        snapshot: Option<State>,
        storage: Option<IssuerStorage>,
    ) -> Result<Self, IssueError> {
        // If this ledger is being rebuilt, an earlier one may have written the records below `known_end` to
        // the shop's table. Read it before `acquire`, which can take long, because records that arrive
        // meanwhile are certainly new.
        let known_end =
            storage.as_ref().and_then(|storage| storage.known_end).unwrap_or(log.high_watermark());
        let (lease, origin) = acquire(&*ledger, &log, storage.as_ref(), &codes.installation()).await?;
        let known_end = end_of_rebuild(&*ledger, lease, known_end).await.map_err(IssueError::Ledger)?;
        let earlier_rows_end =
            end_of_earlier_rows(&*ledger, place.number).await.map_err(IssueError::Ledger)?;

        let position_file = match &storage {
            Some(storage) => report_lost_commits(&*ledger, storage, lease, earlier_rows_end)?,
            None => None,
        };

        let is_in_cluster = storage.as_ref().is_some_and(|storage| storage.cluster.is_some());
        let task = storage.as_ref().map(|storage| storage.task.clone()).unwrap_or_default();
        let tail_writer = storage.as_ref().and_then(|storage| storage.tail_writer(place.number));

        // A coupon that a later record cancels must get no row in the shop's table. Finding those needs a
        // separate pass over the rest of the log.
        let must_look_ahead = ledger.table_settings().is_some() && lease.next_offset < log.high_watermark();
        let state_to_look_ahead = must_look_ahead.then(|| state_before(lease, &log, storage.as_ref()));

        let storage = match storage {
            Some(storage) => Some(OpenStorage::open(storage, place, &log, lease.next_offset).await?),
            None => None,
        };
        let in_transit = match &storage {
            Some(storage) => storage.transit_file.read().map_err(IssueError::TransitFile)?,
            None => None,
        };

        // Events "in transit" were committed, but perhaps not published before a crash. They are computed
        // again, so the state must not be past their records either.
        let first_in_transit = in_transit.as_ref().map_or(Offset::MAX, |records| records.start);
        let first_needed = first_in_transit.min(lease.next_offset);
        let state =
            snapshot.filter(|state| state.next_offset() <= first_needed).unwrap_or_else(initial_state);

        let waiting = ledger.waiting(place.number).await.map_err(IssueError::Ledger)?;
        let mut issuer = Issuer {
            place,
            reader: command_reader(log.clone(), state.next_offset()),
            log,
            state,
            codes,
            ledger,
            lease,
            throttle,
            known_end,
            earlier_rows_end,
            backlog: Backlog::new(&waiting),
            postponed: BTreeMap::new(),
            cancelled_ahead: BTreeSet::new(),
            storage,
            tail_writer: None,
            position_file,
            task,
        };

        if let Some(state) = state_to_look_ahead {
            issuer.cancelled_ahead = issuer.find_cancelled_ahead(state)?;
        }
        if let Some(records) = in_transit {
            issuer.recover_events(records).await?;
        }
        if !origin.is_current() {
            issuer.write_identity().await?;
        }

        // The tail is the end of the log, which a shared ledger stores for a failover. A cluster needs none.
        if let Some(writer) = tail_writer {
            issuer.start_tail(writer).await?;
        } else if is_in_cluster {
            issuer.delete_tail().await?;
        }
        Ok(issuer)
    }

    /// Stores the proof that the ledger was written from this log.
    async fn write_identity(&mut self) -> Result<(), IssueError> {
        self.skip_written()?;
        let identity = identity_of(&self.log, &self.state, &self.codes.installation())?;
        let mut batch = LedgerBatch { identity: Some(identity), ..empty_batch(self.lease) };
        self.commit(&mut batch, None).await
    }

    /// Decides up to the offset that the ledger has reached.
    pub(super) fn skip_written(&mut self) -> Result<(), IssueError> {
        let mut events = Vec::new();
        while self.reader.next_offset() < self.lease.next_offset {
            self.reader.fill(CHUNK_BYTES)?;
            self.task.progress();

            self.reader.pass(|entry| {
                self.place.apply(&mut self.state, entry, &mut events);
                events.clear();
                let is_last = entry.offset + 1 >= self.lease.next_offset;
                if is_last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
        }
        Ok(())
    }
}

/// A state that is not ahead of the ledger: that of a snapshot, or the empty one.
fn state_before(lease: Lease, log: &Arc<PartitionLog>, storage: Option<&IssuerStorage>) -> State {
    match storage {
        Some(storage) => state_up_to(&storage.store, log, lease.next_offset, storage.clock.now()),
        None => initial_state(),
    }
}

/// Acquires the partition of a ledger that was written from this log. Retries while the ledger is not
/// available.
async fn acquire<L: Ledger>(
    ledger: &L,
    log: &Arc<PartitionLog>,
    storage: Option<&IssuerStorage>,
    installation: &str,
) -> Result<(Lease, Origin), IssueError> {
    let mut backoff = Backoff::new();
    loop {
        match try_acquire(ledger, log, storage, installation).await {
            Err(IssueError::Ledger(error)) if !matches!(error, LedgerError::Closed) => {
                let partition = log.partition();
                tracing::warn!(partition, %error, "the ledger is not available, trying again");
                if let Some(storage) = storage {
                    storage.task.fail(error);
                }
                backoff.wait().await;
            }
            outcome => return outcome,
        }
    }
}

async fn try_acquire<L: Ledger>(
    ledger: &L,
    log: &Arc<PartitionLog>,
    storage: Option<&IssuerStorage>,
    installation: &str,
) -> Result<(Lease, Origin), IssueError> {
    // Check first, because `acquire` would fence the issuer of a ledger that belongs to another log.
    check_origin(ledger, log, storage, installation).await?;
    let earlier_rows_end = storage.map_or(0, |storage| storage.earlier_rows_end);
    note_earlier_rows(ledger, log.partition(), earlier_rows_end).await.map_err(IssueError::Ledger)?;
    let lease = ledger.acquire(log.partition()).await.map_err(IssueError::Ledger)?;

    // Check again, because the previous issuer could write until it was fenced.
    let origin = check_origin(ledger, log, storage, installation).await?;
    Ok((lease, origin))
}

/// Reads which log has written the ledger. Fails unless this server may continue it.
async fn check_origin<L: Ledger>(
    ledger: &L,
    log: &Arc<PartitionLog>,
    storage: Option<&IssuerStorage>,
    installation: &str,
) -> Result<Origin, IssueError> {
    let origin = Origin::read(ledger, log.partition()).await.map_err(IssueError::Ledger)?;
    if let Some(cluster) = storage.and_then(|storage| storage.cluster.as_deref()) {
        wait_for_replica(log, cluster, origin.next_offset).await?;
    }
    require_match(origin.compare(ledger, log, installation).await)?;

    if let Some(storage) = storage {
        let is_in_cluster = storage.cluster.is_some();
        require_match(compare_unnamed(ledger, &storage.store, installation, is_in_cluster).await)?;
        if let Some(shared_ledger) = &storage.shared_ledger {
            require_match(shared_ledger.find_obstacle(ledger, Some(log.partition())).await)?;
        }
    }
    Ok(origin)
}

fn require_match(comparison: Result<Option<Mismatch>, CompareError>) -> Result<(), IssueError> {
    match comparison {
        Ok(None) => Ok(()),
        Ok(Some(mismatch)) => Err(IssueError::Mismatch(mismatch)),
        Err(CompareError::Ledger(error)) => Err(IssueError::Ledger(error)),
        Err(CompareError::Log(error)) => Err(error.into()),
    }
}

/// Waits until the replica of the log has everything below `next`. The last issuer may have been on a node
/// whose replica is ahead. Returns at once if the cluster does not have it either.
async fn wait_for_replica(
    log: &PartitionLog,
    cluster: &dyn RemoteLog,
    next: Offset,
) -> Result<(), RecordError> {
    // Always asked. If the cluster has lost records of this replica, they must not reach the ledger.
    let end = end_offset(cluster, CLAIMS_TOPIC, log.partition()).await;
    if log.high_watermark() < next && next <= end {
        log.committed(next - 1).await?;
    }
    Ok(())
}
