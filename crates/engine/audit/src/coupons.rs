//! Compares every coupon row of a partition with the log, and with the shop's table.

use std::collections::BTreeMap;

use dibs_decide::Campaign;
use dibs_ledger::{Counts, Coupon, CouponStatus, CouponTable, Ledger, UncancelledRows, Waiting};

use super::{
    Audit, AuditError, PAGE, describe,
    replay::Replay,
    row_count::RowCount,
    tables::{Sums, WaitingCoupons},
};

/// Compares the coupons of a partition. Returns the counts and checksums that the ledger must have.
///
/// Reads the rows in the order of their claims. This also finds rows whose campaign does not exist.
///
/// Removes the cancelled coupons without a row from `waiting`. No customer misses such a row, and release
/// 0.5.0 has left them there.
pub(super) async fn compare_coupons<L: Ledger>(
    replay: &Replay,
    waiting: &mut WaitingCoupons,
    ledger: &L,
    uncancelled_rows: &mut UncancelledRows,
    audit: &mut Audit,
) -> Result<Sums, AuditError> {
    let mut comparison = CouponComparison::new(replay, waiting, audit);
    if let Some(table) = ledger.table_settings() {
        comparison.list_campaigns_of(table);
    }

    let mut from = 0;
    loop {
        let page = ledger.coupons_claimed(replay.place.number, from, PAGE).await?;
        let Some(last) = page.last() else { break };
        from = last.offset + 1;

        let may_be_newer = has_advanced(ledger, replay).await?;
        for row in &page {
            comparison.compare_row(row, may_be_newer);
        }
        comparison.compare_shop_table(ledger, uncancelled_rows).await?;
    }

    if ledger.table_settings().is_some_and(CouponTable::has_state) {
        comparison.report_usable_after_recall();
    }
    comparison.report_missing_rows();
    comparison.report_not_compared();
    Ok(comparison.sums)
}

/// Whether the ledger has written records that the replayed state lacks.
async fn has_advanced<L: Ledger>(ledger: &L, replay: &Replay) -> Result<bool, AuditError> {
    Ok(ledger.next_offset(replay.place.number).await?.unwrap_or(0) > replay.reached)
}

/// The comparison of one partition. Its lists have one entry for each campaign, in the order of the state.
struct CouponComparison<'a> {
    replay: &'a Replay,
    waiting: &'a mut WaitingCoupons,
    audit: &'a mut Audit,
    campaigns: Vec<&'a Campaign>,
    /// The index of each campaign, by its id.
    indexes: BTreeMap<&'a str, usize>,
    /// Whether a row was found for each win, by its ordinal.
    has_row: Vec<Vec<bool>>,
    row_counts: Vec<RowCount>,
    sums: Sums,
    /// The coupons of the current page that the shop's table must have.
    for_shop_table: Vec<Coupon>,
    /// Differences that a record after the replayed state can explain.
    newer: u64,
    /// See [`dibs_ledger::TableComparison::skipped`].
    skipped: u64,
    /// Cancelled coupons whose rows the database has never accepted.
    unwritten: u64,
}

impl<'a> CouponComparison<'a> {
    fn new(replay: &'a Replay, waiting: &'a mut WaitingCoupons, audit: &'a mut Audit) -> Self {
        let campaigns: Vec<&Campaign> =
            replay.state.campaigns().iter().map(|listing| listing.load()).collect();
        CouponComparison {
            replay,
            waiting,
            audit,
            indexes: campaigns.iter().map(|campaign| campaign.id().as_str()).zip(0..).collect(),
            has_row: campaigns.iter().map(|campaign| vec![false; campaign.win_count() as usize]).collect(),
            row_counts: campaigns.iter().map(|_| RowCount::default()).collect(),
            sums: Sums { counts: vec![Counts::default(); campaigns.len()], windows: BTreeMap::new() },
            campaigns,
            for_shop_table: Vec::new(),
            newer: 0,
            skipped: 0,
            unwritten: 0,
        }
    }

    /// Lists the campaigns whose coupons go into the shop's table. One without a coupon can have other rows.
    fn list_campaigns_of(&mut self, table: &CouponTable) {
        for campaign in &self.campaigns {
            let id = campaign.id().as_str();
            let spec = campaign.spec();
            if !spec.draft && !table.lacks_data(&spec.data) {
                self.audit.own_rows.add_campaign(id, table.key.of_campaign(id, spec));
            }
        }
    }

    /// Counts a row against the limits, and compares it with its win. `may_be_newer` says that the ledger may
    /// have written it after the replayed state.
    fn compare_row(&mut self, row: &Coupon, may_be_newer: bool) {
        self.audit.rows += 1;
        let index = self.indexes.get(&*row.campaign).copied();
        let expected = index.and_then(|index| self.replay.row(self.campaigns[index], row.rank));

        // A newer row is not even counted. It can have the unit of a row that an earlier page has shown
        // before its cancellation.
        if expected.is_none() && may_be_newer {
            return;
        }

        if let Some(index) = index {
            let campaign = self.campaigns[index];
            let is_restored = campaign.timeline() < self.replay.state.timeline()
                || campaign.lost_offset(row.rank).is_some();
            self.row_counts[index].add(campaign, row, is_restored, self.audit);
        }

        match index.zip(expected) {
            Some((index, expected)) => self.compare_with_win(index, expected, row, may_be_newer),
            None => self.audit.differ(describe::extra(row)),
        }
    }

    /// Compares a ledger row with the row that the log implies, for the campaign with this index.
    ///
    /// `may_be_newer` says that the ledger has advanced beyond the replayed records, which can explain some
    /// differences.
    fn compare_with_win(&mut self, index: usize, mut expected: Coupon, row: &Coupon, may_be_newer: bool) {
        let campaign = self.campaigns[index];
        let win = campaign.win_by_rank(row.rank).expect("it has a row");
        self.has_row[index][win.ordinal as usize - 1] = true;
        self.audit.coupons += 1;

        // A waiting coupon is one that the ledger could not write yet. It is reported separately, so its row
        // is not compared, and counts in the sums as it is.
        if self.waiting.has(&row.campaign, row.rank) {
            self.sums.add(index, row);
            return;
        }
        self.sums.add(index, &expected);

        // While a whole campaign waits, its expiries and the shop's table are out of date.
        if self.waiting.has(&row.campaign, Waiting::ALL) {
            expected.valid_until = row.valid_until;
        } else if !campaign.is_withdrawing_rank(row.rank) {
            self.for_shop_table.extend(self.replay.row_with_details(campaign, row.rank));
        }

        match describe::coupon(&expected, row) {
            Some((_, later_record_can_explain)) if later_record_can_explain && may_be_newer => {
                self.newer += 1
            }
            Some((what, _)) => self.audit.differ(format!("{} rank {}: {what}", row.campaign, row.rank)),
            None => {}
        }
    }

    /// Compares the coupons of the current page with the shop's table.
    async fn compare_shop_table<L: Ledger>(
        &mut self,
        ledger: &L,
        uncancelled_rows: &mut UncancelledRows,
    ) -> Result<(), AuditError> {
        let table = ledger.compare_table(std::mem::take(&mut self.for_shop_table)).await?;
        self.skipped += table.skipped;
        uncancelled_rows.merge(table.uncancelled_rows);
        self.audit.own_rows.merge(table.own_rows);
        self.audit.add_work_of_shop(table.used_in_shop, table.shop_changes);

        if !table.differences.is_empty() && has_advanced(ledger, self.replay).await? {
            self.newer += table.differences.len() as u64;
            return Ok(());
        }
        for difference in table.differences {
            self.audit.differ(difference);
        }
        Ok(())
    }

    /// Reports the coupons that a recall has left because they were used, and whose rows are usable now.
    fn report_usable_after_recall(&mut self) {
        let recalled =
            self.campaigns.iter().filter(|one| one.recall_reason().is_some() && one.wins_to_recall() == 0);
        for id in recalled.map(|campaign| campaign.id().as_str()) {
            let usable = self.audit.own_rows.campaigns().get(id).map_or(0, |rows| rows.usable);
            if usable > 0 {
                self.audit.differ_by(
                    usable,
                    format!("{id}: {usable} coupons have become usable since the recall. Repeat it"),
                );
            }
        }
    }

    /// Reports the coupons of the log for which no row was found.
    fn report_missing_rows(&mut self) {
        for (index, row_count) in std::mem::take(&mut self.row_counts).into_iter().enumerate() {
            let campaign = self.campaigns[index];
            row_count.finish(campaign, self.audit);

            let without_row =
                campaign.wins_after(0).filter(|win| !self.has_row[index][win.ordinal as usize - 1]);
            for row in without_row.filter_map(|win| self.replay.row(campaign, win.rank)) {
                self.audit.coupons += 1;
                if !self.waiting.has(&row.campaign, row.rank) {
                    self.sums.add(index, &row);
                    self.audit.differ(describe::missing(&row));
                } else if row.status == CouponStatus::Cancelled {
                    self.waiting.0.remove(&(row.campaign, row.rank));
                    self.unwritten += 1;
                }
            }
        }
    }

    fn report_not_compared(&mut self) {
        let number = self.replay.place.number;
        let withdrawing =
            self.replay.state.withdrawing().map(|campaign| campaign.withdrawals().count() as u64).sum();

        let describe = |(count, which): (u64, &str)| {
            (count > 0).then(|| format!("partition {number}: {count} coupons {which}"))
        };
        let for_now = [
            (withdrawing, "with the coupon table, which has yet to cancel them"),
            (self.newer, "that were redeemed or changed meanwhile"),
        ];
        self.audit.not_compared.extend(for_now.into_iter().filter_map(describe));

        let for_good = [
            (
                self.skipped,
                "in the coupon table, because their campaign has no data or their winner was erased",
            ),
            (self.unwritten, "that are cancelled, and whose rows the database has never accepted"),
        ];
        self.audit.left_out.extend(for_good.into_iter().filter_map(describe));
    }
}
