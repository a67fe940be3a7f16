//! The fourth step: writes what was decided into the ledger, at the database's pace.
//!
//! The issuer reads the log from where the ledger stands and decides it again. Rows and position are
//! committed in one transaction under an epoch. So every win ends as one row, whatever crashes, and an issuer
//! that was replaced writes nothing more (ARCHITECTURE: invariants 6 and 7).
//!
//! Example: issuer A stalls with epoch 3, and issuer B acquires epoch 4 and writes ranks 61 to 70.
//! When A resumes, the ledger rejects its transaction, so those coupons are not issued twice.
//!
//! [`Issuer::run`] is the loop, and `write` is one transaction. The modules have the details of their steps.
//! `supervisor` starts an issuer for each partition, and replaces it after an error.

mod backoff;
mod cancellations;
mod commit;
mod decisions;
mod error;
mod events;
mod lost_commits;
mod other_node;
mod rebuild;
mod reminders;
pub mod rows;
mod run_mode;
mod rush;
mod start;
mod storage;
pub(crate) mod supervisor;
mod tail;
pub(crate) mod throttle;
pub(crate) mod transit;
mod waiting;
mod withdrawals;

use std::{collections::BTreeSet, mem, sync::Arc, time::Duration};

use dibs_coupon::Codes;
use dibs_decide::State;
use dibs_health::Task;
use dibs_ledger::{Lease, Ledger, LedgerBatch};
use dibs_log::{
    PartitionLog,
    records::{CHUNK_BYTES, RecordError, RecordReader},
};
use dibs_model::Offset;
use futures_util::future::OptionFuture;
use tokio::{sync::watch, time::Instant};

use self::{
    decisions::Decisions,
    lost_commits::PositionFile,
    run_mode::{is_running, stop_requested},
    rush::RushWatch,
    storage::OpenStorage,
    tail::TailWriter,
    throttle::{IssueLimit, OBSERVATION, Throttle, Turn},
    waiting::Backlog,
    withdrawals::Postponed,
};
pub use self::{error::IssueError, rebuild::note_earlier_rows, storage::IssuerStorage};
pub(crate) use self::{run_mode::RunMode, tail::SharedLedger};
use crate::{
    continuity::identity::identity_of,
    partition::{Partition, issuance::Issuance, spans},
    storage::topics::Place,
};

/// Maximum number of changes in one ledger transaction.
const BATCH_CHANGES: usize = 5_000;

/// Time between two transactions of an issuer that keeps up.
///
/// A transaction costs two syncs, however many coupons it has. A caller who waits for one ends the pause.
const WRITE_INTERVAL: Duration = Duration::from_millis(50);

/// Writes the decisions of one partition into a ledger.
///
/// Some methods take the [`Partition`], to report progress and metrics. A rebuild of the ledger has none.
pub struct Issuer<L> {
    place: Place,
    log: Arc<PartitionLog>,
    reader: RecordReader,
    /// The issuer's own state. It follows the ledger, so it can be far behind that of the decider.
    state: State,
    codes: Arc<Codes>,

    ledger: Arc<L>,
    /// The epoch of this issuer, and the first offset that the ledger lacks.
    lease: Lease,
    throttle: Arc<Throttle>,
    /// See [`LedgerBatch::known_end`].
    known_end: Offset,
    /// See [`LedgerBatch::earlier_rows_end`].
    earlier_rows_end: Offset,

    /// The coupons whose rows must be written again.
    backlog: Backlog,
    /// The withdrawals that must be tried again.
    postponed: Postponed,
    /// See [`Issuer::find_cancelled_ahead`].
    cancelled_ahead: BTreeSet<Offset>,

    /// `None` in a rebuild, which writes nothing into the data directory.
    storage: Option<OpenStorage>,
    /// `None` unless a standby shares the ledger.
    tail_writer: Option<TailWriter>,
    /// `None` unless the shop's table owns the use of its coupons.
    position_file: Option<PositionFile>,
    task: Task,
}

/// What has ended the wait of an idle issuer.
enum Wakeup {
    NewRecords,
    /// A retry is due, the decider has caught up, or the shared ledger lacks a setting or a code.
    OtherWork,
    Stop,
}

impl<L: Ledger> Issuer<L> {
    /// Writes until it is told to stop. Then it writes what is committed, and ends.
    pub(crate) async fn run(
        mut self,
        partition: &Partition,
        mode: &mut watch::Receiver<RunMode>,
    ) -> Result<(), IssueError> {
        self.report_start(&partition.issuance).await?;

        let mut next_write_at = Instant::now();
        let mut rush = RushWatch::default();
        loop {
            self.task.begin();
            self.archive_if_due(&partition.clock);
            self.maintain_tail().await?;

            // `withdraw` reads the decider's state, so it must run again if the decider is behind. Check that
            // first: a decider that catches up after `withdraw` would otherwise go unnoticed.
            let is_decider_behind = !partition.has_decided(self.lease.next_offset);

            // A withdrawal cancels a coupon in the shop's table. It goes before new records, because a caller
            // waits for each one.
            let has_withdrawn = is_running(mode) && self.withdraw(partition).await?;

            if self.reader.is_at_end() {
                if has_withdrawn {
                    continue;
                }
                if self.backlog.is_due() && is_running(mode) {
                    self.write_waiting(Some(partition)).await?;
                    continue;
                }

                rush = RushWatch::default();
                match self.wait_for_work(partition, mode, next_write_at, is_decider_behind).await? {
                    Wakeup::NewRecords => {}
                    Wakeup::OtherWork => continue,
                    Wakeup::Stop => return self.finish(partition).await,
                }
            }

            // The claims of a rush get the processor first.
            let calm = rush.wait_for_calm(partition, self.reader.next_offset(), self.throttle.delay());
            tokio::select! {
                biased;
                () = self.task.rest(calm) => {}
                () = stop_requested(mode) => {}
            }

            next_write_at = Instant::now() + WRITE_INTERVAL;
            let bytes_read = self.step(Some(partition)).await?;
            self.save_snapshot_if_due(bytes_read);
        }
    }

    /// Writes everything that is committed. Returns the number of coupons, cancelled ones included.
    pub async fn run_to_end(mut self) -> Result<u64, IssueError> {
        while !self.reader.is_at_end() {
            self.step(None).await?;
        }
        while self.backlog.is_due() {
            self.write_waiting(None).await?;
        }
        Ok(self.state.campaigns().iter().map(|campaign| campaign.summary().coupons).sum())
    }

    /// Reads a chunk of the log, decides it and writes it. Returns the number of bytes that it has read.
    ///
    /// After an error, or if the future is dropped, the state may be ahead of the ledger. Start another
    /// issuer then.
    pub async fn step(&mut self, partition: Option<&Partition>) -> Result<usize, IssueError> {
        let bytes_read = self.reader.fill(CHUNK_BYTES)?;
        if let Some(storage) = &self.storage {
            // The chunk may announce codes that another node has imported.
            storage.import.reach_end().await?;
        }

        // A chunk can have thousands of records, so it can take several transactions.
        while self.reader.has_records() {
            let bypasses_outbox = self.may_bypass_outbox().await;
            let decisions = self.decide_next_records(bypasses_outbox, partition)?;
            self.write(decisions, partition).await?;
        }
        Ok(bytes_read)
    }

    /// Writes decisions and the offset after their last record, in one transaction. Then publishes the events
    /// that bypass the outbox.
    async fn write(
        &mut self,
        mut decisions: Decisions,
        partition: Option<&Partition>,
    ) -> Result<(), IssueError> {
        // After a start, the state replays records that the ledger already has. There is nothing to write for
        // them.
        let end = self.state.next_offset();
        if end <= self.lease.next_offset {
            return Ok(());
        }

        let started = Instant::now();
        let new_coupons = decisions.campaigns_of_new_coupons();
        self.drop_obsolete_reminders(&mut decisions).await?;
        let turn =
            if new_coupons.is_empty() { Turn::of_changes(decisions.changes.len()) } else { Turn::Next };
        self.wait_for_throttle(new_coupons.len() as u64, turn, partition).await?;

        // Flush first, because a restart does not dead-letter a record that the ledger's position has passed.
        self.flush_dead_letters().await?;
        // A standby needs the settings and codes that these records refer to.
        self.write_settings_and_codes().await?;

        let events = mem::take(&mut decisions.events_to_publish);
        let mut batch = self.build_batch(decisions, end)?;
        if self.defer_changes_of_waiting(&mut batch) {
            // The events of waiting coupons go through the outbox, and the others must not overtake them.
            self.expect_rows_in_outbox();
        } else if !events.is_empty() {
            self.bypass_outbox(&mut batch)?;
        }

        self.commit(&mut batch, partition).await?;
        self.lease.next_offset = end;
        self.backlog.apply(&batch);
        if !new_coupons.is_empty()
            && let Some(file) = &self.position_file
        {
            file.write(end);
        }

        if !batch.fills_outbox && !events.is_empty() {
            self.publish(events, &batch.traces).await?;
        }
        if let Some(storage) = &mut self.storage {
            storage.dead_letters.forget_before(end);
        }
        if let Some(partition) = partition {
            report_written(partition, &batch, &new_coupons, started.elapsed());
        }
        Ok(())
    }

    /// Makes the transaction that takes the ledger from its position to `end`.
    fn build_batch(&mut self, decisions: Decisions, end: Offset) -> Result<LedgerBatch, IssueError> {
        // A standby finds the end of the log in the ledger, in encrypted pieces. They commit with the
        // coupons.
        let tail = match &mut self.tail_writer {
            Some(writer) => writer.take_pieces(&self.log, end)?,
            None => Vec::new(),
        };
        let identity = identity_of(&self.log, &self.state, &self.codes.installation())?;

        // `known_end` is the offset below which the shop's table may already have the row of a new coupon.
        // That also holds for a recovered win, which the failed server may have written.
        let known_end = if decisions.has_recovered_win(&self.state) { end } else { self.known_end };

        let mut batch = LedgerBatch {
            to: end,
            changes: decisions.changes,
            traces: decisions.traces,
            renumberings: decisions.renumberings,
            repeats: decisions.repeats,
            identity: Some(identity),
            known_end,
            earlier_rows_end: self.earlier_rows_end,
            tail,
            ..empty_batch(self.lease)
        };
        self.flag_cancelled_ahead(&mut batch);
        Ok(batch)
    }

    /// Tells the rest of the server what the ledger has at the start.
    async fn report_start(&mut self, issuance: &Issuance) -> Result<(), IssueError> {
        let waiting = self.ledger.waiting(self.place.number).await.map_err(IssueError::Ledger)?;
        tracing::debug!(
            partition = self.place.number,
            epoch = self.lease.epoch,
            ledger_offset = self.lease.next_offset,
            log_end = self.log.high_watermark(),
            waiting_coupons = waiting.len(),
            "the issuer continues at the ledger's position"
        );
        issuance.set_waiting(waiting);

        // Only the state knows how many coupons each campaign had at that position.
        self.skip_written()?;
        let campaigns = self.state.campaigns().iter();
        let coupons = campaigns.map(|campaign| (campaign.id().clone(), campaign.summary().coupons));
        issuance.start(self.lease.next_offset, coupons);
        issuance.set_fenced(false);
        Ok(())
    }

    /// Waits at the end of the log. New records end the wait no earlier than `next_write_at`.
    async fn wait_for_work(
        &mut self,
        partition: &Partition,
        mode: &mut watch::Receiver<RunMode>,
        next_write_at: Instant,
        is_decider_behind: bool,
    ) -> Result<Wakeup, IssueError> {
        let next_retry = self.postponed.values().copied().chain(self.backlog.next_retry()).min();
        let retry_is_due = OptionFuture::from(next_retry.map(tokio::time::sleep_until));
        let decider_caught_up = partition.decided(self.lease.next_offset);

        // With a standby, the ledger also gets a copy of each change of the settings and codes. All
        // partitions share those, so only the issuer of partition 0 watches them.
        let shared_ledger = match &self.tail_writer {
            Some(writer) if self.place.number == 0 => Some(writer.shared_ledger.clone()),
            _ => None,
        };
        let settings_changed = OptionFuture::from(shared_ledger.as_deref().map(SharedLedger::changed));

        tokio::select! {
            idled = self.idle_until_records(partition, next_write_at) => idled.map(|()| Wakeup::NewRecords),
            Some(()) = retry_is_due => Ok(Wakeup::OtherWork),
            () = decider_caught_up, if is_decider_behind => Ok(Wakeup::OtherWork),
            Some(changed) = settings_changed => {
                changed.map_err(RecordError::from)?;
                Ok(Wakeup::OtherWork)
            }
            () = stop_requested(mode) => Ok(Wakeup::Stop),
        }
    }

    /// Waits until the log has more records, and until `next_write_at`. Does the periodic work meanwhile.
    async fn idle_until_records(
        &mut self,
        partition: &Partition,
        next_write_at: Instant,
    ) -> Result<(), IssueError> {
        while !self.wait_for_records(OBSERVATION).await? {
            self.check_position().await?;
            self.archive_if_due(&partition.clock);
            self.maintain_tail().await?;
        }
        let _ = tokio::time::timeout_at(next_write_at, partition.issuance.awaited.notified()).await;
        Ok(())
    }

    /// Waits until the log has more records. Returns false after the timeout.
    async fn wait_for_records(&self, timeout: Duration) -> Result<bool, RecordError> {
        let started = Instant::now();
        let committed = self.log.committed(self.reader.next_offset());
        let waited = self.task.rest(tokio::time::timeout(timeout, committed)).await;

        // The throttle reports what the issuer waits for most, and idle time counts too.
        self.throttle.observe(IssueLimit::Nothing, started.elapsed());

        let Ok(committed) = waited else { return Ok(false) };
        committed?;
        Ok(true)
    }

    /// Writes the rest of the log. Then saves the state, so that the next start replays nothing.
    async fn finish(mut self, partition: &Partition) -> Result<(), IssueError> {
        self.write_settings_and_codes().await?;
        while !self.reader.is_at_end() {
            self.step(Some(partition)).await?;
        }
        self.save_snapshot();
        Ok(())
    }
}

/// Shows a committed batch in the metrics, in the traces and in the responses of the API.
fn report_written(partition: &Partition, batch: &LedgerBatch, new_coupons: &[Arc<str>], took: Duration) {
    partition.counters.issued.increment(new_coupons.len() as u64);
    spans::send_rows(partition, batch);

    // Waits come first. With only the new offset, a coupon that waits would look issued.
    partition.issuance.update_waiting(&batch.changes);
    partition.issuance.add(batch.to, new_coupons, new_coupons.len() as u64, took);
}

/// A batch without changes that keeps the ledger's position.
fn empty_batch(lease: Lease) -> LedgerBatch {
    LedgerBatch {
        partition: lease.partition,
        epoch: lease.epoch,
        from: lease.next_offset,
        to: lease.next_offset,
        fills_outbox: true,
        ..LedgerBatch::default()
    }
}
