//! Stores the *tail*, the recent records of the log, in a shared ledger (docs/decisions/0040). A standby
//! recovers from it what its backup lacks.
//!
//! A *track* is the tail of one partition of a topic. It consists of *pieces*, which are encrypted runs of
//! consecutive records.
//!
//! Claims go into the transaction that writes their rows. Settings and codes go before it, so the ledger has
//! what its claims refer to.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use dibs_ledger::{Ledger, LedgerBatch, TailChange, Track, outbox::record_of};
use dibs_log::{PartitionLog, Store};
use dibs_model::{Offset, Timestamp};
use futures_util::future::select_all;
use tokio::{sync::Mutex, time::Instant};

use super::{IssueError, Issuer, empty_batch, throttle::OBSERVATION, transit::PublishedFile};
use crate::{
    clock::{Clock, real_now},
    continuity::{
        heartbeat::Heartbeat,
        identity::{CompareError, Mismatch},
        tail::{KEPT_DAYS, Tail, erasures_track, last_piece, settings_and_codes, track_of, vital_logs},
    },
    storage::topics::{CLAIMS_TOPIC, CODES_TOPIC, SETTINGS_TOPIC},
};

const DAY_MS: i64 = 86_400_000;
/// Time between two deletions of old pieces.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(24 * 3_600);

/// What the issuers of a server with a shared ledger have in common.
pub(crate) struct SharedLedger {
    pub(crate) tail: Tail,
    heartbeat: Arc<Heartbeat>,
    /// The logs that must contain the ledger's records. Empty if the operator has agreed to discard missing
    /// records.
    guarded: Vec<Arc<PartitionLog>>,
    /// Settings and codes, each with the offset up to which the ledger has them.
    others: Vec<(Arc<PartitionLog>, AtomicU64)>,
    /// Held by the issuer that writes those.
    turn: Mutex<()>,
}

impl SharedLedger {
    pub(crate) fn new(
        store: &Store,
        tail: Tail,
        heartbeat: Arc<Heartbeat>,
        may_discard: bool,
    ) -> SharedLedger {
        let guarded = if may_discard { Vec::new() } else { vital_logs(store) };
        let others = settings_and_codes(store).into_iter().map(|log| (log, AtomicU64::new(0))).collect();
        SharedLedger { tail, heartbeat, guarded, others, turn: Mutex::new(()) }
    }

    /// Why this server must leave the ledger alone: another one is alive, or records would be lost. With a
    /// `partition`, the claims of the others are not compared.
    pub(crate) async fn find_obstacle<L: Ledger>(
        &self,
        ledger: &L,
        partition: Option<u32>,
    ) -> Result<Option<Mismatch>, CompareError> {
        if let Some(rival) = self.heartbeat.find_rival(ledger).await? {
            return Ok(Some(rival));
        }
        let is_meant = |log: &&Arc<PartitionLog>| {
            log.topic() != CLAIMS_TOPIC || partition.is_none_or(|own| own == log.partition())
        };
        for log in self.guarded.iter().filter(is_meant) {
            if self.tail.has_foreign_records(log, ledger).await? {
                return Ok(Some(Mismatch::Records(log.topic().into())));
            }
        }
        Ok(None)
    }

    /// Waits until the ledger lacks a setting or a code.
    pub(super) async fn changed(&self) -> Result<(), dibs_log::Closed> {
        let (committed, ..) = select_all(
            self.others.iter().map(|(log, kept)| Box::pin(log.committed(kept.load(Ordering::Acquire)))),
        )
        .await;
        committed
    }
}

/// How far one issuer has come with the tail.
pub(super) struct TailWriter {
    pub(super) shared_ledger: Arc<SharedLedger>,
    clock: Clock,
    /// The next claim that the ledger needs.
    next: Offset,
    published_file: PublishedFile,
    /// The offset in that file, if this issuer has written it.
    saved_offset: Option<Offset>,
    next_save_at: Instant,
    expires_at: Instant,
}

impl TailWriter {
    pub(super) fn new(
        shared_ledger: Arc<SharedLedger>,
        clock: Clock,
        published_file: PublishedFile,
    ) -> TailWriter {
        let now = Instant::now();
        TailWriter {
            shared_ledger,
            clock,
            next: 0,
            published_file,
            saved_offset: None,
            next_save_at: now,
            expires_at: now,
        }
    }

    /// The pieces with the claims up to `to` that the ledger lacks. They count as written.
    pub(super) fn take_pieces(
        &mut self,
        log: &PartitionLog,
        to: Offset,
    ) -> Result<Vec<(Track, TailChange)>, IssueError> {
        let mut pieces = Vec::new();
        while self.next < to {
            let piece = self.shared_ledger.tail.cut(log, self.next..to)?;
            self.next = piece.offsets.end;
            pieces.push((track_of(log), TailChange::Put(piece)));
        }
        Ok(pieces)
    }
}

impl<L: Ledger> Issuer<L> {
    /// Makes the tail reach the ledger's position. A new ledger, or one of an earlier release, gets the
    /// records of the last days.
    pub(super) async fn start_tail(&mut self, mut writer: TailWriter) -> Result<(), IssueError> {
        let shared_ledger = writer.shared_ledger.clone();
        let log = self.log.clone();
        writer.next =
            self.copy_log_to_ledger(&shared_ledger.tail, &writer.clock, &log, self.lease.next_offset).await?;
        self.tail_writer = Some(writer);
        // The ledger may have lost its last commits.
        self.write_other_logs(true).await
    }

    /// Deletes the tail that a single server wrote before the move to a cluster. A cluster would never erase
    /// or expire it.
    pub(super) async fn delete_tail(&mut self) -> Result<(), IssueError> {
        let claims = track_of(&self.log);
        if last_piece(&*self.ledger, &claims).await.map_err(IssueError::Ledger)?.is_none() {
            return Ok(());
        }
        let others = [SETTINGS_TOPIC, CODES_TOPIC].map(|topic| Track { topic: topic.into(), partition: 0 });
        let tracks = others.into_iter().chain([claims, erasures_track()]);
        self.commit_tail(tracks.map(|track| (track, TailChange::DELETE_ALL)).collect()).await
    }

    /// Writes new settings and codes, and does what has become due.
    pub(super) async fn maintain_tail(&mut self) -> Result<(), IssueError> {
        self.write_settings_and_codes().await?;
        self.save_published_offset().await;
        self.expire_pieces().await
    }

    /// Writes the settings and codes that the shared ledger lacks.
    pub(super) async fn write_settings_and_codes(&mut self) -> Result<(), IssueError> {
        self.write_other_logs(false).await
    }

    /// With `doubts_ledger`, asks the ledger what it has, even if this process believes that it has all.
    async fn write_other_logs(&mut self, doubts_ledger: bool) -> Result<(), IssueError> {
        let Some(writer) = &self.tail_writer else { return Ok(()) };
        let shared_ledger = writer.shared_ledger.clone();
        let clock = writer.clock.clone();

        for (log, stored_to) in &shared_ledger.others {
            let end = log.high_watermark();
            if doubts_ledger || end > stored_to.load(Ordering::Acquire) {
                let _turn = shared_ledger.turn.lock().await;
                let next = self.copy_log_to_ledger(&shared_ledger.tail, &clock, log, end).await?;
                stored_to.store(next, Ordering::Release);
            }
        }
        Ok(())
    }

    /// Copies the records of `log` before `end` into the ledger's tail, unless it has them already. Returns
    /// the offset at which the next piece begins.
    async fn copy_log_to_ledger(
        &mut self,
        tail: &Tail,
        clock: &Clock,
        log: &PartitionLog,
        end: Offset,
    ) -> Result<Offset, IssueError> {
        let track = track_of(log);
        let last = last_piece(&*self.ledger, &track).await.map_err(IssueError::Ledger)?;

        // Continue after the last stored piece if it belongs to this log. Otherwise start a new track.
        let mut next = match last {
            Some(last) if tail.is_in(log, &last)? => last.offsets.end,
            Some(_) => {
                tracing::warn!(
                    topic = log.topic(),
                    "the ledger has kept records that this log lacks. They are deleted"
                );
                self.commit_tail(vec![(track.clone(), TailChange::DELETE_ALL)]).await?;
                first_offset_to_keep(log, clock)
            }
            None => first_offset_to_keep(log, clock),
        };

        while next < end {
            let piece = tail.cut(log, next..end)?;
            next = piece.offsets.end;
            self.commit_tail(vec![(track.clone(), TailChange::Put(piece))]).await?;
        }
        Ok(next)
    }

    async fn commit_tail(&mut self, tail: Vec<(Track, TailChange)>) -> Result<(), IssueError> {
        self.commit(&mut LedgerBatch { tail, ..empty_batch(self.lease) }, None).await
    }

    async fn expire_pieces(&mut self) -> Result<(), IssueError> {
        let Some(writer) = &mut self.tail_writer else { return Ok(()) };
        if Instant::now() < writer.expires_at {
            return Ok(());
        }
        writer.expires_at = Instant::now() + EXPIRY_INTERVAL;

        let time = Timestamp(real_now().0 - i64::from(KEPT_DAYS) * DAY_MS);
        let mut changes = vec![(track_of(&self.log), TailChange::Delete(writer.next, time))];

        // All partitions share the other tracks, so one issuer is enough.
        if self.place.number == 0 {
            for (log, kept) in &writer.shared_ledger.others {
                changes.push((track_of(log), TailChange::Delete(kept.load(Ordering::Acquire), time)));
            }
            // An erasure must not outlast the records that it has converted.
            changes.push((erasures_track(), TailChange::Delete(Offset::MAX, time.plus_days(1))));
        }
        self.commit_tail(changes).await
    }

    /// Saves how far the events are published. After an error the old offset stays, and a standby publishes
    /// more of them twice.
    async fn save_published_offset(&mut self) {
        let Some(writer) = &mut self.tail_writer else { return };
        let position = self.lease.next_offset;
        let is_due = writer.saved_offset != Some(position) && writer.next_save_at <= Instant::now();
        // A coupon that waits gets its event later.
        if !is_due || self.backlog.has_refused() {
            return;
        }
        writer.next_save_at = Instant::now() + OBSERVATION;

        let Ok(unpublished) = self.ledger.outbox(self.place.number, "", 1).await else { return };
        let first_unpublished = unpublished.first().and_then(|row| record_of(&row.id));
        let end = first_unpublished.map_or(position, |(_, offset)| offset.min(position));
        if writer.saved_offset != Some(end) && writer.published_file.write(end).is_ok() {
            writer.saved_offset = Some(end);
        }
    }
}

/// Where a new tail begins: at the first record of the last days.
fn first_offset_to_keep(log: &PartitionLog, clock: &Clock) -> Offset {
    let since = clock.now().0 - i64::from(KEPT_DAYS) * DAY_MS;
    // The next read reports a damaged log.
    let first_young = log.offset_for_timestamp(since).unwrap_or_default();
    // The last batch always stays, so that a standby notices a backup that is too old.
    first_young.map_or(log.high_watermark().saturating_sub(1), |(offset, _)| offset)
}
