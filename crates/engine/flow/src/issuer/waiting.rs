//! Coupons that wait: the database has rejected their rows, or their campaign has changed
//! (docs/decisions/0031).
//!
//! The ledger puts them on its waiting list, in the transaction that moves its position past their records.
//! When the issuer has nothing new to write, it writes their present state.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
    time::Duration,
};

use dibs_decide::Campaign;
use dibs_ledger::{
    Change, CouponStatus, EventKind, Ledger, LedgerBatch, OutboxRow, Poison, Waiting, without_word,
};
use dibs_model::{Offset, Rank};
use tokio::time::Instant;

use super::{
    BATCH_CHANGES, IssueError, Issuer, empty_batch,
    rows::{campaign_row, issued_event_offset, repeat_of, row_with_details},
    throttle::Turn,
};
use crate::partition::Partition;

/// Rejections of one campaign after which its other coupons in a batch wait untried. Each rejection costs
/// several transactions.
const REFUSALS: usize = 8;
/// Delay before rejected coupons are tried again.
const RETRY: Duration = Duration::from_secs(2);

/// The work that the ledger's table `waiting_coupons` stands for.
pub(super) struct Backlog {
    refused: BTreeSet<(Arc<str>, Rank)>,
    /// The rejected coupon after which the next retry begins.
    cursor: Option<(Arc<str>, Rank)>,
    /// Coupons in the next retry. Doubles while the database accepts all.
    retry_size: usize,
    retry_at: Instant,
    /// Campaigns whose coupons all wait, with the last rank that was written again.
    outdated: BTreeMap<Arc<str>, Rank>,
    /// The events of the decided changes of existing coupons. They are published even if the row waits.
    pub(super) events: BTreeMap<(Offset, Rank, EventKind), OutboxRow>,
}

impl Backlog {
    pub(super) fn new(waiting: &[Waiting]) -> Backlog {
        let mut backlog = Backlog {
            refused: BTreeSet::new(),
            cursor: None,
            retry_size: REFUSALS,
            retry_at: Instant::now(),
            outdated: BTreeMap::new(),
            events: BTreeMap::new(),
        };
        waiting.iter().for_each(|one| backlog.add(one));
        backlog
    }

    fn add(&mut self, waiting: &Waiting) {
        if waiting.rank == Waiting::ALL {
            self.outdated.insert(waiting.campaign.clone(), 0);
        } else {
            self.refused.insert((waiting.campaign.clone(), waiting.rank));
        }
    }

    /// Follows a committed batch.
    pub(super) fn apply(&mut self, batch: &LedgerBatch) {
        self.events.clear();
        for (_, change) in &batch.changes {
            match change {
                Change::Waits(waiting) => self.add(waiting),
                Change::WaitEnded { campaign, rank: Waiting::ALL } => drop(self.outdated.remove(campaign)),
                Change::WaitEnded { campaign, rank } => drop(self.refused.remove(&(campaign.clone(), *rank))),
                _ => {}
            }
        }
    }

    pub(super) fn is_refused(&self, campaign: &Arc<str>, rank: Rank) -> bool {
        !self.refused.is_empty() && self.refused.contains(&(campaign.clone(), rank))
    }

    /// Whether the shop's table may lack any row of a campaign.
    pub(super) fn is_outdated(&self, campaign: &str) -> bool {
        self.outdated.contains_key(campaign)
    }

    pub(super) fn has_refused(&self) -> bool {
        !self.refused.is_empty()
    }

    pub(super) fn is_due(&self) -> bool {
        !self.outdated.is_empty() || self.is_retry_due()
    }

    fn is_retry_due(&self) -> bool {
        self.next_retry().is_some_and(|at| at <= Instant::now())
    }

    pub(super) fn next_retry(&self) -> Option<Instant> {
        (!self.refused.is_empty()).then_some(self.retry_at)
    }

    /// The rejected coupons whose turn it is.
    fn take_turn(&mut self, limit: usize) -> Vec<(Arc<str>, Rank)> {
        let cursor =
            self.cursor.take().filter(|cursor| self.refused.last().is_some_and(|last| cursor < last));
        let after = cursor.map_or(Bound::Unbounded, Bound::Excluded);
        let turn = self.refused.range((after, Bound::Unbounded)).take(limit.min(self.retry_size));
        let turn: Vec<_> = turn.cloned().collect();
        self.cursor = turn.last().cloned();
        turn
    }

    /// Removes the changes of some coupons from `changes`, and leaves only their events. `is_deferred`
    /// selects them by the offset of the change, the campaign and the rank.
    ///
    /// With a `reason`, it also adds the changes that put these coupons on the waiting list.
    pub(super) fn defer(
        &self,
        changes: &mut Vec<(Offset, Change)>,
        reason: Option<&Arc<str>>,
        is_deferred: impl Fn(Offset, &Arc<str>, Rank) -> bool,
    ) {
        let mut deferred = BTreeSet::new();
        for (offset, change) in std::mem::take(changes) {
            // A coupon that is deferred again must stay on the waiting list, so drop the change that removes
            // it.
            if let Change::WaitEnded { campaign, rank } = &change
                && deferred.contains(&(campaign.clone(), *rank))
            {
                continue;
            }
            let Some((campaign, rank)) = change.coupon().map(|(id, rank)| (id.clone(), rank)) else {
                changes.push((offset, change));
                continue;
            };

            // The later changes of a coupon need the earlier ones, so they are deferred too.
            if !is_deferred(offset, &campaign, rank) && !deferred.contains(&(campaign.clone(), rank)) {
                changes.push((offset, change));
                continue;
            }

            // The change's event is published even though its row waits.
            if let Some(kind) = change.event_kind()
                && let Some(event) = self.events.get(&(offset, rank, kind))
            {
                changes.push((offset, Change::Event(event.clone())));
            }

            let is_first_change = deferred.insert((campaign.clone(), rank));
            if is_first_change && let Some(reason) = reason {
                changes.push((offset, Change::Waits(Waiting { campaign, rank, reason: reason.clone() })));
            }
        }
    }
}

impl<L: Ledger> Issuer<L> {
    /// Takes the changes of waiting coupons out of a batch, and keeps their events. Returns false if there
    /// are none.
    ///
    /// A coupon that the batch cancels needs no row in the shop's table any more. So it gets its ledger row,
    /// and stops waiting.
    pub(super) fn defer_changes_of_waiting(&self, batch: &mut LedgerBatch) -> bool {
        let mut has_waiting = false;
        let mut cancelled = Vec::new();
        for (_, change) in &batch.changes {
            if let Some((id, rank)) = change.coupon()
                && self.backlog.is_refused(id, rank)
            {
                has_waiting = true;
                if matches!(change, Change::Cancelled { .. }) {
                    cancelled.push((id.clone(), rank));
                }
            }
        }
        if !has_waiting {
            return false;
        }

        self.backlog.defer(&mut batch.changes, None, |_, id, rank| self.backlog.is_refused(id, rank));
        let first_added = batch.changes.len();
        for (id, rank) in cancelled {
            self.end_wait(id, rank, batch);
        }
        // The ledger requires offsets in order and within the batch, so the added changes get its last one.
        for (offset, _) in &mut batch.changes[first_added..] {
            *offset = batch.to - 1;
        }
        true
    }

    /// Adds the present state of a waiting coupon to a batch, and ends its wait.
    fn end_wait(&self, id: Arc<str>, rank: Rank, batch: &mut LedgerBatch) {
        // A failover can remove a coupon.
        let offset = self.state.campaign(&id).and_then(|campaign| self.rewrite(campaign, rank, batch));
        batch.changes.push((offset.unwrap_or(0), Change::WaitEnded { campaign: id, rank }));
    }

    /// Puts the coupons of the record at `offset` on the waiting list, because the database has rejected it
    /// with `poison`. Returns false if the record changes no coupon.
    ///
    /// `refusals` counts the rejections of each campaign in this batch. After [`REFUSALS`] of them, all
    /// coupons of the campaign in the batch wait.
    pub(super) fn defer_rejected(
        &self,
        batch: &mut LedgerBatch,
        offset: Offset,
        poison: &Poison,
        refusals: &mut BTreeMap<Arc<str>, usize>,
    ) -> bool {
        let of_record = batch.changes.iter().filter(|(at, _)| *at == offset);
        let coupons: Vec<_> = of_record.filter_map(|(_, change)| change.coupon()).collect();
        let Some((campaign, rank)) = coupons.first().map(|(id, rank)| (Arc::clone(id), *rank)) else {
            return false;
        };

        let reason = self.reason_without_users(poison, &coupons);
        if self.backlog.is_refused(&campaign, rank) {
            tracing::trace!(%campaign, rank, "the database still rejects a coupon");
        } else {
            tracing::error!(%campaign, rank, %reason, "the database rejects a coupon. It waits, and is tried again");
        }

        let count = refusals.entry(campaign.clone()).or_default();
        *count += 1;
        let gives_up_campaign = *count >= REFUSALS;
        if gives_up_campaign {
            tracing::debug!(%campaign, %reason, "too many rejections, so its other coupons wait untried");
        }

        self.backlog.defer(&mut batch.changes, Some(&reason), |at, id, _| {
            at == offset || (gives_up_campaign && *id == campaign)
        });
        true
    }

    /// The database's reason for a rejection, as the ledger can store it. It may quote a user id, which an
    /// erasure would miss.
    fn reason_without_users(&self, poison: &Poison, coupons: &[(&Arc<str>, Rank)]) -> Arc<str> {
        let mut reason = poison.to_string();
        for (id, rank) in coupons {
            if let Some(win) = self.state.campaign(id).and_then(|campaign| campaign.win_by_rank(*rank)) {
                reason = without_word(&reason, win.user);
            }
        }
        String::from_iter(reason.chars().take(Waiting::REASON_CHARS)).into()
    }

    /// Writes one batch of waiting coupons. Every decided record must be in the ledger.
    pub(super) async fn write_waiting(&mut self, partition: Option<&Partition>) -> Result<(), IssueError> {
        let limit = self.throttle.max_coupons(BATCH_CHANGES);
        if self.backlog.is_retry_due() {
            self.retry_rejected(limit, partition).await
        } else {
            self.rewrite_outdated(limit, partition).await
        }
    }

    /// Tries again to write the rows of up to `limit` coupons that the database has rejected.
    async fn retry_rejected(
        &mut self,
        limit: usize,
        partition: Option<&Partition>,
    ) -> Result<(), IssueError> {
        let mut batch = empty_batch(self.lease);
        for (id, rank) in self.backlog.take_turn(limit) {
            // Skip a coupon that is being cancelled. The cancellation may have found no row in the shop's
            // table, and will then release the unit. Inserting a valid row now would oversell.
            //
            // Example: the insert of rank 7 was rejected, and rank 7 is being cancelled. If the retry
            // succeeded, both rank 7 and the next winner of its unit would be usable.
            if self.state.campaign(&id).is_some_and(|campaign| campaign.is_withdrawing_rank(rank)) {
                self.backlog.retry_at = Instant::now() + RETRY;
                continue;
            }
            self.end_wait(id, rank, &mut batch);
        }
        self.commit_waiting(&mut batch, partition).await?;

        // While the database still rejects coupons, retry only a few, and after a delay. Once it accepts
        // them, each retry takes twice as many.
        let reason = batch.changes.iter().find_map(|(_, change)| match change {
            Change::Waits(waiting) => Some(&waiting.reason),
            _ => None,
        });
        let waiting = self.backlog.refused.len();
        if let Some(reason) = reason {
            tracing::debug!(waiting, %reason, "the database still rejects coupons, trying again later");
            self.backlog.retry_size = REFUSALS;
            self.backlog.retry_at = Instant::now() + RETRY;
        } else {
            tracing::debug!(waiting, "the database has rejected no coupon of this retry");
            self.backlog.retry_size = (2 * self.backlog.retry_size).min(BATCH_CHANGES);
        }
        Ok(())
    }

    /// Writes the next coupons of a campaign that was changed.
    async fn rewrite_outdated(
        &mut self,
        limit: usize,
        partition: Option<&Partition>,
    ) -> Result<(), IssueError> {
        let mut batch = empty_batch(self.lease);
        let mut progress = None;
        if let Some((id, after)) = self.backlog.outdated.first_key_value() {
            tracing::debug!(campaign = %id, after_rank = after, "writing rows of a changed campaign again");
            progress = self.rewrite_next(id, *after, limit, &mut batch).map(|rank| (id.clone(), rank));
        }

        self.commit_waiting(&mut batch, partition).await?;
        self.backlog.outdated.extend(progress);
        Ok(())
    }

    async fn commit_waiting(
        &mut self,
        batch: &mut LedgerBatch,
        partition: Option<&Partition>,
    ) -> Result<(), IssueError> {
        let coupons = batch.changes.iter().filter(|(_, change)| change.coupon().is_some()).count();
        self.wait_for_throttle(coupons as u64, Turn::Next, partition).await?;
        self.expect_rows_in_outbox();
        batch.earlier_rows_end = self.earlier_rows_end;
        self.commit(batch, partition).await?;

        self.backlog.apply(batch);
        if let Some(partition) = partition {
            partition.issuance.update_waiting(&batch.changes);
        }
        Ok(())
    }

    /// Adds up to `limit` coupons of a changed campaign to a batch, from those after the rank `after`.
    /// `after` is 0 for the first page, which also has the campaign's own row.
    ///
    /// Returns the rank to continue after, or `None` if the campaign is complete and stops waiting.
    fn rewrite_next(
        &self,
        id: &Arc<str>,
        after: Rank,
        limit: usize,
        batch: &mut LedgerBatch,
    ) -> Option<Rank> {
        let campaign = self.state.campaign(id);
        let mut ranks = Vec::new();
        if let Some(campaign) = campaign {
            if after == 0 {
                let row = campaign_row(campaign, self.place.number);
                batch.changes.push((campaign.created(), Change::Campaign(row)));
            }

            // Rejected coupons are skipped, because `retry_rejected` writes them.
            ranks.extend(campaign.wins_after(after).take(limit).map(|win| win.rank));
            for rank in ranks.iter().filter(|rank| !self.backlog.is_refused(id, **rank)) {
                self.rewrite(campaign, *rank, batch);
            }
        }

        // A full page may have a successor.
        if ranks.len() == limit {
            return ranks.last().copied();
        }
        let offset = campaign.map_or(0, Campaign::created);
        batch.changes.push((offset, Change::WaitEnded { campaign: id.clone(), rank: Waiting::ALL }));
        None
    }

    /// Adds the present state of a coupon to a batch, and returns the offset of its claim. `None` if there is
    /// no such coupon.
    fn rewrite(&self, campaign: &Campaign, rank: Rank, batch: &mut LedgerBatch) -> Option<Offset> {
        let coupon = row_with_details(campaign, rank, self.place.number, &self.codes)?;
        let win = campaign.win_by_rank(rank)?;
        let offset = coupon.offset;
        // After `redeemed` or `cancelled`, this event would say that the coupon is valid.
        let event = (coupon.status == CouponStatus::Issued).then(|| {
            OutboxRow::new(issued_event_offset(&self.state, campaign, &win), EventKind::Issued, &coupon)
        });
        batch.repeats.extend(repeat_of(campaign, rank).map(|repeat| (offset, repeat)));
        batch.changes.push((offset, Change::Rewritten { coupon: Box::new(coupon), event }));
        Some(offset)
    }
}
