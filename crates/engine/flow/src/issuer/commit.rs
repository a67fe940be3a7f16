//! Gets a transaction into the ledger, in spite of outages and of rows that the database rejects.

use std::collections::BTreeMap;

use dibs_ledger::{Change, Ledger, LedgerBatch, LedgerError, Position};
use dibs_model::Offset;
use tokio::time::Instant;

use super::{IssueError, Issuer, backoff::Backoff, empty_batch, throttle::Turn};
use crate::partition::Partition;

impl<L: Ledger> Issuer<L> {
    /// Waits until the rate limits allow a transaction with this many coupons.
    pub(super) async fn wait_for_throttle(
        &self,
        coupons: u64,
        turn: Turn,
        partition: Option<&Partition>,
    ) -> Result<(), IssueError> {
        // All nodes reserve their share of the rate in the ledger, so even this wait can fail.
        let mut backoff = Backoff::new();
        loop {
            match self.throttle.wait(&*self.ledger, coupons, turn, &self.task).await {
                Ok(()) => return Ok(()),
                Err(error @ LedgerError::Closed) => return Err(IssueError::Ledger(error)),
                Err(error) => {
                    self.report_retry(&error, partition);
                    backoff.wait().await;
                }
            }
        }
    }

    /// Commits a batch, and retries until it is committed.
    ///
    /// One row that the database rejects must not hold up all others. So a rejected coupon is put on the
    /// ledger's waiting list for a later retry, and any other rejected change is left out. Afterwards,
    /// `batch` is what was committed.
    pub(super) async fn commit(
        &mut self,
        batch: &mut LedgerBatch,
        partition: Option<&Partition>,
    ) -> Result<(), IssueError> {
        let position_after = Position { epoch: batch.epoch, next_offset: batch.to };
        let mut backoff = Backoff::new();
        let mut rejections = BTreeMap::new();

        loop {
            match self.try_commit(batch).await {
                Ok(()) => {
                    self.task.progress();
                    return Ok(());
                }

                // The ledger is already where this batch ends. So an earlier try with an unknown outcome has
                // succeeded.
                Err(LedgerError::Fenced { found, .. }) if found == position_after => return Ok(()),
                Err(LedgerError::Fenced { expected, found, .. }) => {
                    return Err(IssueError::fenced(self.place.number, expected, found));
                }
                Err(error @ LedgerError::Closed) => return Err(IssueError::Ledger(error)),

                Err(ref error @ LedgerError::Permanent { offset, ref reason })
                    if batch.changes.iter().any(|change| is_change_of(offset, change)) =>
                {
                    // Events that bypass the outbox are computed from the log again after a crash. That would
                    // also publish the event of the rejected change, so this batch uses the outbox.
                    self.use_outbox(batch)?;
                    let has_deferred_coupon = self.defer_rejected(batch, offset, reason, &mut rejections);
                    if !has_deferred_coupon {
                        self.leave_out(batch, offset, error, partition).await?;
                    }
                }

                Err(error) => {
                    self.report_retry(&error, partition);
                    backoff.wait().await;
                }
            }
        }
    }

    /// Sends a batch once, and tells the throttle how long the database took.
    async fn try_commit(&self, batch: &mut LedgerBatch) -> Result<(), LedgerError> {
        if self.storage.as_ref().is_some_and(|storage| !storage.stores_events) {
            batch.fills_outbox = false;
        }

        let started = Instant::now();
        let result = self.ledger.commit(batch).await;
        // The wait for a lock or a connection says nothing about the load, and its retry has a delay anyway.
        if !matches!(result, Err(LedgerError::Transient { .. })) {
            self.throttle.adapt(batch.changes.len(), started.elapsed());
        }
        result
    }

    /// Takes the changes of a rejected record out of a batch, and dead-letters the record.
    async fn leave_out(
        &mut self,
        batch: &mut LedgerBatch,
        offset: Offset,
        error: &LedgerError,
        partition: Option<&Partition>,
    ) -> Result<(), IssueError> {
        tracing::error!(partition = self.place.number, %error, "left out; `dibs audit` names it");
        self.dead_letter_rejected(offset, error).await?;
        if let Some(partition) = partition {
            partition.counters.dead_letters.increment(1);
        }

        batch.changes.retain(|change| !is_change_of(offset, change));
        Ok(())
    }

    /// Checks that the ledger still has everything that this issuer has written. Its database may have failed
    /// over since.
    pub(super) async fn check_position(&self) -> Result<(), IssueError> {
        match self.ledger.commit(&empty_batch(self.lease)).await {
            Ok(()) => self.task.progress(),
            Err(LedgerError::Fenced { expected, found, .. }) => {
                return Err(IssueError::fenced(self.place.number, expected, found));
            }
            Err(error) => self.report_retry(&error, None),
        }
        Ok(())
    }

    pub(super) fn report_retry(&self, error: &LedgerError, partition: Option<&Partition>) {
        tracing::warn!(partition = self.place.number, %error, "the ledger is not available, trying again");
        self.task.fail(error);
        if let Some(partition) = partition {
            partition.counters.ledger_retries.increment(1);
        }
    }
}

/// Whether a change comes from this record. The issuer's own list of waiting coupons does not count.
fn is_change_of(record: Offset, (offset, change): &(Offset, Change)) -> bool {
    *offset == record && !matches!(change, Change::Waits(_) | Change::WaitEnded { .. })
}
