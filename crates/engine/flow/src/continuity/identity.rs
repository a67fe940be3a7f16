//! Proves that a ledger was written from this log, before anything is written to it (docs/decisions/0029).
//!
//! For each partition, the ledger stores an *identity*: the fingerprint of the installation's secret, an
//! offset, and the time of the record before that offset.

use std::{ops::ControlFlow, sync::Arc};

use dibs_decide::{Restore, State};
use dibs_ledger::{Identity, Ledger, LedgerError};
use dibs_log::{
    PartitionLog, Store,
    folder::REPLACED_FILE,
    records::{CHUNK_BYTES, Entry, RecordError, RecordReader},
};
use dibs_model::{Offset, Timestamp};

use crate::storage::topics::{CLAIMS_TOPIC, places};

/// Rows that are read at a time from a ledger without an identity.
const PAGE: u32 = 1_000;

/// Records before a win that can have a later time than its own.
const EARLIER_RECORDS: u64 = 100_000;

/// What to do with a ledger that may have wins which the log lacks.
const NEXT_STEP: &str = "Leave the ledger as it is: it may have the only record of some wins. Check --ledger and --data: is the data \
                         disk mounted? If this folder is an older state of the server that wrote the ledger, run \
                         `dibs take-over declare` and start again (docs/disaster-recovery.md). Several servers must share their log: see --log";

/// A restore that is this far in the future was made with a wrong clock, in days.
pub const WRONG_CLOCK_DAYS: u32 = 1;

/// Why a ledger does not belong to a log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    /// The ledger names another secret.
    #[error(
        "the ledger belongs to another installation: it was written with the secret {ledger}, and this one has {log} \
         (fingerprints). Nothing was written. Check --ledger and --data: is the data disk mounted? If that disk is lost, recover \
         it first (docs/disaster-recovery.md): a new installation does not know the coupons that were issued, and would issue their \
         stock again. Only a separate installation, such as staging, needs tables of its own. Several servers must share their log: \
         see --log"
    )]
    Installation {
        /// The beginning of the fingerprint in the ledger.
        ledger: String,
        /// The same for the log.
        log: String,
    },
    /// The ledger has rows of records that the log lacks. Continuing would issue their ranks and units twice.
    ///
    /// Example: the ledger has ranks 1 to 70, and the log ends at rank 60.
    /// The next winner would get rank 61 and its code, which another customer already has.
    #[error(
        "the ledger has written partition {partition} up to offset {ledger}, but the log ends at {log}: the log is older than its \
         ledger. {NEXT_STEP}"
    )]
    LogBehind {
        /// The partition.
        partition: u32,
        /// Offset that the ledger has reached.
        ledger: Offset,
        /// The log's high watermark.
        log: Offset,
        /// See [`Identity::restored_at`].
        restored_at: Timestamp,
    },
    /// The log has another record than the one from which the ledger was written.
    #[error(
        "the ledger was written from another log: it has another record at offset {offset} of partition {partition}. {NEXT_STEP}"
    )]
    Diverged {
        /// The partition.
        partition: u32,
        /// Offset of the record.
        offset: Offset,
        /// See [`Identity::restored_at`].
        restored_at: Timestamp,
    },
    /// A server has continued the ledger from a backup.
    #[error(
        "another server has taken over this ledger from a backup, {0} minutes ago. This one must stay stopped. To use this machine \
         again, restore a new backup of that server into an empty folder"
    )]
    TakenOver(i64),
    /// The ledger keeps records that the log lacks, and the operator has not agreed to discard them.
    #[error(
        "the ledger keeps records of {0} that this log lacks, and the log has gone on without them, as in a drill. Nothing was \
         changed. Restore the backup again into an empty folder, which then gets them. For an older snapshot of the disk, run \
         `dibs take-over declare` first. See docs/disaster-recovery.md"
    )]
    Records(Box<str>),
    /// Another server writes its heartbeat to the ledger.
    #[error(
        "another server is using this ledger right now: {0}. Nothing was changed. To take over, stop that server, or add --displace. \
         For a drill, give this one a ledger of its own (docs/disaster-recovery.md). Several servers must share their log: see --log"
    )]
    Alive(Box<str>),
    /// The server of the ledger has stopped cleanly, so a standby has no failure to recover from.
    #[error(
        "the server of this ledger has stopped cleanly, as for an upgrade, and its folder has the whole log. Nothing was changed. \
         Start that server again. To continue on this backup instead, start once with --displace. See docs/disaster-recovery.md"
    )]
    Stopped,
    /// A ledger without an identity has campaigns in a partition that the log does not have.
    #[error(
        "the ledger belongs to another installation: it has campaigns in partition {0}, which this log does not have. Nothing was \
         written. Check --ledger and --data: is the data disk mounted?"
    )]
    Partition(u32),
}

impl Mismatch {
    /// Finds the restore that explains the mismatch. The ledger may then have records that the backup lacked.
    pub fn restore(&self, state: &State, now: Timestamp) -> Option<Restore> {
        let restored_at = self.restored_at()?;
        if restored_at > now.plus_days(WRONG_CLOCK_DAYS) {
            return state.restores().next_back().filter(|own| own.at != restored_at).copied();
        }
        state.restores().find(|own| own.at > restored_at).copied()
    }

    /// Names the cause if it is a restore that the log does not have.
    pub(crate) fn explain(self, state: &State, now: Timestamp) -> Mismatch {
        let own = state.restores().next_back().map_or(Timestamp(0), |own| own.at);
        match self.restored_at().filter(|at| (own.0 + 1..=now.plus_days(WRONG_CLOCK_DAYS).0).contains(&at.0))
        {
            Some(at) => Mismatch::TakenOver((now.0 - at.0).max(0) / 60_000),
            None => self,
        }
    }

    /// Marks the data directory as replaced after a failover, because the ledger may be unavailable at the
    /// next start.
    pub(crate) fn remember(self, store: &Store) -> Mismatch {
        if matches!(self, Mismatch::TakenOver(_))
            && let Err(error) = store.put_file(REPLACED_FILE, b"")
        {
            tracing::error!(%error, "cannot note that this server was replaced. Disable its service");
        }
        self
    }

    fn restored_at(&self) -> Option<Timestamp> {
        match self {
            Mismatch::LogBehind { restored_at, .. } | Mismatch::Diverged { restored_at, .. } => {
                Some(*restored_at)
            }
            Mismatch::Installation { .. }
            | Mismatch::TakenOver(_)
            | Mismatch::Records(_)
            | Mismatch::Alive(_)
            | Mismatch::Stopped
            | Mismatch::Partition(_) => None,
        }
    }
}

/// Why a ledger cannot be compared with a log.
#[derive(Debug, thiserror::Error)]
pub enum CompareError {
    /// The ledger cannot be read.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// The log cannot be read.
    #[error(transparent)]
    Log(#[from] RecordError),
}

/// What a ledger says about one partition of its log.
pub struct Origin {
    /// Offset that the ledger has reached.
    pub next_offset: Offset,
    /// The identities of all partitions. Releases before schema version 2 neither write nor update them.
    identities: Vec<Identity>,
    partition: u32,
}

impl Origin {
    /// Reads it. Changes nothing.
    pub async fn read<L: Ledger>(ledger: &L, partition: u32) -> Result<Origin, LedgerError> {
        let identities = ledger.identities().await?;
        let next_offset = ledger.next_offset(partition).await?.unwrap_or(0);
        let first = Origin { next_offset, identities, partition };
        if first.is_current() {
            return Ok(first);
        }
        // Another server may have committed between the two queries. Its identity then has the matching
        // position. Example: a standby commits offset 14. Beside the old identity, that looks like an
        // outdated log and hides the failover.
        let second = Origin { next_offset, identities: ledger.identities().await?, partition };
        Ok(match second.identity() {
            Some(new) if Some(new) != first.identity() => Origin { next_offset: new.next_offset, ..second },
            _ => first,
        })
    }

    fn identity(&self) -> Option<&Identity> {
        self.identities.iter().find(|identity| identity.partition == self.partition)
    }

    /// Time of the last record that the ledger has. `None` if it does not tell.
    pub fn record_at(&self) -> Option<Timestamp> {
        if !self.is_current() {
            return None;
        }
        self.identity().map(|identity| identity.record_at)
    }

    /// See [`Identity::restored_at`].
    pub fn restored_at(&self) -> Timestamp {
        self.identity().map_or(Timestamp(0), |own| own.restored_at)
    }

    /// Whether the ledger names an installation.
    pub fn is_named(&self) -> bool {
        !self.identities.is_empty()
    }

    /// Whether the identity describes the ledger's position.
    pub(crate) fn is_current(&self) -> bool {
        self.identity().is_some_and(|identity| identity.next_offset == self.next_offset)
    }

    /// Compares what the ledger says about this partition with `log`. Returns `None` if the ledger was
    /// written from this log.
    pub async fn compare<L: Ledger>(
        &self,
        ledger: &L,
        log: &Arc<PartitionLog>,
        installation: &str,
    ) -> Result<Option<Mismatch>, CompareError> {
        if let Some(other) = self.identities.iter().find(|other| *other.installation != *installation) {
            return Ok(Some(Mismatch::Installation {
                ledger: shorten_fingerprint(&other.installation),
                log: shorten_fingerprint(installation),
            }));
        }

        let partition = self.partition;
        let restored_at = self.restored_at();
        if self.next_offset > log.high_watermark() {
            return Ok(Some(Mismatch::LogBehind {
                partition,
                ledger: self.next_offset,
                log: log.high_watermark(),
                restored_at,
            }));
        }

        // Another log can reach the same offset, but its record there hardly has the same millisecond.
        if let Some(identity) = self.identity()
            && last_record_time(log, identity.next_offset)? != identity.record_at
        {
            let offset = identity.next_offset.saturating_sub(1);
            return Ok(Some(Mismatch::Diverged { partition, offset, restored_at }));
        }
        // The identity covers all rows if it is at the ledger's position.
        if self.is_current() {
            return Ok(None);
        }

        // An earlier release has written rows without an identity, so the rows themselves must tell.
        let foreign_row = self.find_foreign_row(ledger, log).await?;
        Ok(foreign_row.map(|offset| Mismatch::Diverged { partition, offset, restored_at }))
    }

    /// Looks up the records of some campaigns and of a late coupon. Returns the offset of one that is not in
    /// the log.
    async fn find_foreign_row<L: Ledger>(
        &self,
        ledger: &L,
        log: &Arc<PartitionLog>,
    ) -> Result<Option<Offset>, CompareError> {
        let coupon = self.find_late_coupon(ledger).await?;
        for (campaign, _) in ledger.campaigns("", PAGE).await? {
            let is_written =
                campaign.partition == self.partition && campaign.created_offset < self.next_offset;
            if is_written && !is_record_of(log, campaign.created_offset, &campaign.id)? {
                return Ok(Some(campaign.created_offset));
            }
        }

        let Some(coupon) = coupon else { return Ok(None) };
        let is_in_log = is_record_of(log, coupon.offset, &coupon.campaign)?
            && highest_time(log, coupon.offset)? == coupon.timestamp;
        Ok((!is_in_log).then_some(coupon.offset))
    }

    /// Searches backwards from the ledger's position, in ever longer steps.
    async fn find_late_coupon<L: Ledger>(
        &self,
        ledger: &L,
    ) -> Result<Option<dibs_ledger::Coupon>, LedgerError> {
        let mut from = self.next_offset;
        let mut distance = u64::from(PAGE);
        while from > 0 {
            from = self.next_offset.saturating_sub(distance);
            distance *= 2;

            // Another node may have written more meanwhile.
            let page = ledger.coupons_claimed(self.partition, from, PAGE).await?;
            if let Some(coupon) = page.into_iter().rfind(|coupon| coupon.offset < self.next_offset) {
                return Ok(Some(coupon));
            }
        }
        Ok(None)
    }
}

fn shorten_fingerprint(fingerprint: &str) -> String {
    fingerprint.chars().take(12).collect()
}

/// Whether the log has a record of this campaign at this offset.
fn is_record_of(log: &Arc<PartitionLog>, offset: Offset, campaign: &str) -> Result<bool, RecordError> {
    Ok(read_record(log, offset, |entry| entry.key == Some(campaign.as_bytes()))? == Some(true))
}

/// Compares all partitions of a ledger that has no identity yet. The first identity that is written ties the
/// whole ledger to this installation, so all partitions must match before that.
///
/// Returns `None` if they do, or if the ledger has an identity.
///
/// A log that `may_lag`, as a replica in a cluster does, can be shorter than the ledger.
pub(crate) async fn compare_unnamed<L: Ledger>(
    ledger: &L,
    store: &Store,
    installation: &str,
    may_lag: bool,
) -> Result<Option<Mismatch>, CompareError> {
    if !ledger.identities().await?.is_empty() {
        return Ok(None);
    }

    // A campaign in a partition that this log lacks would escape the comparison below.
    let partitions = places(store).count() as u32;
    let mut after = Arc::from("");
    loop {
        let page = ledger.campaigns(&after, PAGE).await?;
        if let Some((foreign, _)) = page.iter().find(|(row, _)| row.partition >= partitions) {
            return Ok(Some(Mismatch::Partition(foreign.partition)));
        }
        let Some((last, _)) = page.last() else { break };
        after = last.id.clone();
    }

    for log in (0..partitions).filter_map(|number| store.partition(CLAIMS_TOPIC, number)) {
        match Origin::read(ledger, log.partition()).await?.compare(ledger, &log, installation).await? {
            Some(Mismatch::LogBehind { .. }) if may_lag => {}
            Some(mismatch) => return Ok(Some(mismatch)),
            None => {}
        }
    }
    Ok(None)
}

/// The time that a win at this offset has: the highest so far. In a Kafka cluster, times can go back by some
/// milliseconds.
fn highest_time(log: &Arc<PartitionLog>, offset: Offset) -> Result<Timestamp, RecordError> {
    let mut reader = RecordReader::of_all_records(log.clone(), offset.saturating_sub(EARLIER_RECORDS));
    let mut time = Timestamp(0);
    while reader.next_offset() <= offset && !reader.is_at_end() {
        reader.fill(CHUNK_BYTES)?;
        reader.pass(|entry| {
            time = time.max(entry.timestamp);
            if entry.offset < offset { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
    }
    Ok(time)
}

/// The identity of a ledger that has everything of this state.
pub fn identity_of(
    log: &Arc<PartitionLog>,
    state: &State,
    installation: &str,
) -> Result<Identity, RecordError> {
    Ok(Identity {
        partition: log.partition(),
        installation: installation.into(),
        next_offset: state.next_offset(),
        record_at: last_record_time(log, state.next_offset())?,
        restored_at: state.restores().next_back().map_or(Timestamp(0), |restore| restore.at),
    })
}

/// The time of the record before an offset. 0 if there is none.
fn last_record_time(log: &Arc<PartitionLog>, next: Offset) -> Result<Timestamp, RecordError> {
    let Some(last) = next.checked_sub(1) else { return Ok(Timestamp(0)) };
    Ok(read_record(log, last, |entry| entry.timestamp)?.unwrap_or(Timestamp(0)))
}

/// Reads one record. `None` if the log does not have it.
pub(crate) fn read_record<T>(
    log: &Arc<PartitionLog>,
    offset: Offset,
    read: impl Fn(&Entry<'_>) -> T,
) -> Result<Option<T>, RecordError> {
    let mut reader = RecordReader::of_all_records(log.clone(), offset);
    let mut found = None;
    // A limit of one byte reads exactly one batch.
    reader.fill(1)?;
    reader.pass(|entry| {
        found = (entry.offset == offset).then(|| read(entry));
        ControlFlow::Break(())
    })?;
    Ok(found)
}
