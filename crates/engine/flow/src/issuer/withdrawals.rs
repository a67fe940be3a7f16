//! Asks the shop's table whether cancelled and returning coupons are unused, and tells the log
//! (docs/decisions/0039).
//!
//! It happens between two batches, so the table has every earlier change of a coupon, and gets no other one
//! meanwhile.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dibs_ledger::{ChangeDetails, Coupon, CouponStatus, Ledger, LedgerError, Withdrawal};
use dibs_model::{Command, Rank};
use tokio::time::Instant;

use super::{IssueError, Issuer, rows::current_row, throttle::Turn};
use crate::partition::Partition;

/// Maximum number of coupons of one call of the ledger.
const COUPONS: usize = 1_000;
/// Delay before a coupon without an outcome is tried again.
const RETRY: Duration = Duration::from_secs(1);

/// The coupons that had no outcome, each with the time of its next try.
pub(super) type Postponed = BTreeMap<(Arc<str>, Rank), Instant>;

impl<L: Ledger> Issuer<L> {
    /// Completes some withdrawals. Returns false if none was due.
    pub(super) async fn withdraw(&mut self, partition: &Partition) -> Result<bool, IssueError> {
        self.postponed.retain(|_, at| *at > Instant::now());
        let coupons = self.due_withdrawals(partition);
        if coupons.is_empty() {
            return Ok(false);
        }

        self.wait_for_throttle(coupons.len() as u64, Turn::of_changes(coupons.len()), Some(partition))
            .await?;
        let outcomes = match self.ask_table(&coupons).await {
            Ok(outcomes) => {
                self.task.progress();
                outcomes
            }
            Err(error @ LedgerError::Closed) => return Err(IssueError::Ledger(error)),
            Err(error) => {
                self.report_retry(&error, Some(partition));
                vec![Withdrawal::Postponed; coupons.len()]
            }
        };

        self.tell_log(partition, coupons, outcomes).await;
        Ok(true)
    }

    /// Appends the outcomes of withdrawals. A coupon without a recorded outcome is tried again later.
    async fn tell_log(&mut self, partition: &Partition, coupons: Vec<Coupon>, outcomes: Vec<Withdrawal>) {
        // All commands are appended before the first wait, so that they share a commit.
        let mut answers = Vec::new();
        for (coupon, outcome) in coupons.iter().zip(outcomes) {
            let command = match outcome {
                Withdrawal::Done => Some(Command::Release { rank: coupon.rank }),
                Withdrawal::Kept => Some(Command::Keep { rank: coupon.rank }),
                Withdrawal::Postponed => None,
            };
            answers.push(command.and_then(|command| partition.send(&coupon.campaign, &command, "").ok()));
        }

        for (coupon, answer) in coupons.into_iter().zip(answers) {
            let is_recorded = match answer {
                // A log that stops gives no response.
                Some(answer) => matches!(tokio::time::timeout(RETRY, answer).await, Ok(Ok(_))),
                None => false,
            };
            if !is_recorded {
                self.postponed.insert((coupon.campaign, coupon.rank), Instant::now() + RETRY);
            }
        }
    }

    async fn ask_table(&self, coupons: &[Coupon]) -> Result<Vec<Withdrawal>, LedgerError> {
        let mut outcomes = self.ledger.withdraw(coupons.to_vec()).await?;
        for (Coupon { campaign, rank, offset, .. }, outcome) in coupons.iter().zip(&mut outcomes) {
            // This ledger wrote no row, but the one before a rebuild may have. Releasing the unit could
            // oversell. Example: the old ledger wrote rank 7 to the shop's table, and the rebuild's write of
            // rank 7 was rejected. The old row may be used or still usable, so rank 7 keeps its unit.
            if *offset < self.known_end && self.backlog.is_refused(campaign, *rank) {
                let stored = self.ledger.coupons_claimed(self.place.number, *offset, 1).await?;
                if stored.first().is_none_or(|row| row.offset != *offset) {
                    *outcome = Withdrawal::Kept;
                }
            }
        }
        Ok(outcomes)
    }

    /// The coupons to withdraw, as cancelled rows. The decider's state selects them, because the issuer's may
    /// list finished withdrawals.
    fn due_withdrawals(&self, partition: &Partition) -> Vec<Coupon> {
        let limit = self.throttle.max_coupons(COUPONS);
        let mut due = Vec::new();
        for campaign in partition.state().withdrawing() {
            // The table may still lack the present rows of a changed campaign.
            if self.backlog.is_outdated(campaign.id().as_str()) {
                continue;
            }

            let id: Arc<str> = campaign.id().as_str().into();
            let written = campaign.withdrawals().filter(|(_, offset)| *offset < self.lease.next_offset);
            let coupons = written
                .map(|(rank, _)| (id.clone(), rank))
                .filter(|coupon| !self.postponed.contains_key(coupon));
            due.extend(coupons.take(limit - due.len()));
        }

        due.into_iter().filter_map(|(id, rank)| self.row_after_withdrawal(&id, rank)).collect()
    }

    fn row_after_withdrawal(&self, id: &str, rank: Rank) -> Option<Coupon> {
        let campaign = self.state.campaign(id)?;
        let cancellation = campaign.cancellation(rank)?;
        let details = ChangeDetails {
            cancelled_at: Some(cancellation.at),
            cancelled_by: cancellation.by,
            ..ChangeDetails::default()
        };
        let row = current_row(campaign, rank, self.place.number, &self.codes)?;
        Some(Coupon { status: CouponStatus::Cancelled, details, ..row })
    }
}
