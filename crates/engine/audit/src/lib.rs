//! The audit compares the log with the ledger.
//!
//! It decides all records again, from the first one, and compares the result with all tables of the ledger:
//! campaigns and their counts, coupons, outbox, windows and progress, and the shop's coupon table. It also
//! counts the rows against every limit. It changes nothing.
//!
//! [`draw`] checks the seed and the order of a draw.

mod coupons;
mod describe;
pub mod draw;
mod late_event;
pub mod limits;
mod outbox;
mod replay;
mod row_count;
mod tables;

use std::sync::Arc;

use dibs_api::table_rows::TableRows;
use dibs_coupon::{Codes, receipt};
use dibs_decide::State;
use dibs_flow::{CLAIMS_TOPIC, places};
use dibs_ledger::{CouponRows, Ledger, LedgerError, OutboxRow, OwnRows, UncancelledRows};
use dibs_log::{Store, records::RecordError};

use self::{coupons::compare_coupons, outbox::Outbox, replay::Replay, tables::SmallTables};

/// Rows per page that is read from the ledger.
const PAGE: u32 = 10_000;
/// Maximum number of differences that are described. All are counted.
const MAX_DESCRIBED: usize = 1_000;

/// The result of an audit.
#[derive(Clone, Debug, Default)]
pub struct Audit {
    /// Records read from the log.
    pub records: u64,
    /// Campaigns in the log.
    pub campaigns: u64,
    /// Coupons that the log says are issued.
    pub coupons: u64,
    /// Coupons that staff have granted.
    pub granted: u64,
    /// Coupon rows in the ledger.
    pub rows: u64,
    /// Events that the log has caused.
    pub events: u64,
    /// Events that are no longer in the outbox, because a relay has published them.
    pub published: u64,
    /// Coupons that the issuer has not written yet. They are not compared.
    pub not_yet_issued: u64,
    /// Coupons that the shop has used in its own table, without Dibs.
    pub used_in_shop: u64,
    /// Rows of the shop's table that the shop has changed in another way, or deleted. They are no
    /// differences.
    pub changed_in_shop: u64,
    /// Descriptions of the first 1000 of them.
    pub shop_changes: Vec<String>,
    /// Receipts checked.
    pub receipts: u64,
    /// Number of differences.
    pub differences: u64,
    /// Descriptions of the first 1000 differences.
    pub named: Vec<String>,
    /// Descriptions of what was not compared, each with its reason. Another audit can compare it.
    pub not_compared: Vec<String>,
    /// Descriptions of what has nothing to be compared with, such as the rows of erased winners.
    pub left_out: Vec<String>,
    /// Descriptions of the first 1000 rows that exceed a limit after a failover. Recovered wins may do so
    /// (invariant 5).
    pub beyond_limits: Vec<String>,
    /// The rows of the coupons in the shop's table.
    pub own_rows: OwnRows,
    /// The same by campaign. The caller adds the other rows, because their count may read the whole table.
    pub table_rows: Vec<TableRows>,
}

impl Audit {
    /// The result as the API and the command line show it.
    pub fn shown(&self) -> dibs_api::operations::Audit {
        let Audit {
            records,
            campaigns,
            coupons,
            granted,
            rows,
            events,
            published,
            not_yet_issued,
            used_in_shop,
            changed_in_shop,
            shop_changes,
            receipts,
            differences,
            named,
            not_compared,
            left_out,
            beyond_limits,
            own_rows: _,
            table_rows,
        } = self.clone();

        dibs_api::operations::Audit {
            exact: self.agrees() && not_yet_issued == 0 && not_compared.is_empty(),
            records,
            campaigns,
            coupons,
            granted,
            rows,
            events,
            published,
            not_yet_issued,
            used_in_shop,
            changed_in_shop,
            shop_changes,
            receipts,
            differences,
            named,
            not_compared,
            left_out,
            beyond_limits,
            table_rows,
        }
    }

    /// Whether the log, the ledger and the receipts agree in all that was compared.
    pub fn agrees(&self) -> bool {
        self.differences == 0
    }

    fn add_work_of_shop(&mut self, used: u64, changes: Vec<String>) {
        self.used_in_shop += used;
        self.changed_in_shop += changes.len() as u64;
        self.shop_changes.extend(changes.into_iter().take(MAX_DESCRIBED - self.shop_changes.len()));
    }

    fn differ(&mut self, what: String) {
        self.differ_by(1, what);
    }

    /// Counts several differences that share one description.
    fn differ_by(&mut self, differences: u64, what: String) {
        self.differences += differences;
        if self.named.len() < MAX_DESCRIBED {
            self.named.push(what);
        }
    }
}

/// Why an audit failed.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    /// The log cannot be read.
    #[error(transparent)]
    Log(#[from] RecordError),
    /// The ledger cannot be read.
    #[error("the ledger cannot be read: {0}")]
    Ledger(#[from] LedgerError),
}

/// Compares the whole log with a ledger.
///
/// The server may continue meanwhile. Each partition is compared up to the offset that the ledger had reached
/// when its comparison began.
pub async fn audit<L: Ledger>(store: &Arc<Store>, ledger: &L, codes: &Codes) -> Result<Audit, AuditError> {
    let mut audit = Audit::default();
    let mut uncancelled_rows = UncancelledRows::default();
    for place in places(store) {
        let number = place.number;
        let mut tables = SmallTables::read(ledger, number).await?;
        let log = store.partition(CLAIMS_TOPIC, number).expect("the topic has this partition");
        if tables.reached > log.high_watermark() {
            audit.differ(format!(
                "partition {number}: the ledger is written up to offset {}, the log ends at {}",
                tables.reached,
                log.high_watermark()
            ));
        }

        let mut replay = Replay::new(log, place, tables.reached, codes.clone());
        let mut outbox = Outbox::new(number, tables.reached);
        while !replay.is_done() {
            let events;
            (replay, events) = match replay_chunk(replay).await {
                // This release cannot know what the log says from here on.
                Err(newer @ RecordError::Unsupported { .. }) => {
                    audit.differ(newer.to_string());
                    return Ok(audit);
                }
                stepped => stepped?,
            };
            outbox.compare(&events, ledger, &mut audit).await?;
        }
        outbox.finish(&replay, ledger, &mut audit).await?;

        audit.records += replay.records;
        audit.not_yet_issued += replay.not_yet_issued;
        audit.campaigns += replay.state.campaign_count() as u64;
        audit.granted +=
            replay.state.campaigns().iter().map(|listing| listing.load().grant_count()).sum::<u64>();

        let sums =
            compare_coupons(&replay, &mut tables.waiting, ledger, &mut uncancelled_rows, &mut audit).await?;
        tables.waiting.report(&mut audit);
        tables.compare(&replay, &sums, &mut audit);
    }

    // In the shop's table, a later win of any partition can own the row of a cancelled coupon. So uncancelled
    // rows can be judged only after all partitions.
    for difference in uncancelled_rows.into_differences() {
        audit.differ(difference);
    }
    audit.table_rows = audit.own_rows.campaigns().iter().map(|(id, rows)| show_rows(id, *rows)).collect();
    Ok(audit)
}

/// The rows of a campaign's coupons as the API shows them, without the other rows.
pub fn show_rows(campaign: &str, rows: CouponRows) -> TableRows {
    TableRows {
        campaign: campaign.into(),
        coupons: Some(rows.found + rows.missing),
        rows_found: Some(rows.found),
        erased: (rows.erased > 0).then_some(rows.erased),
        revived: (rows.revived > 0).then_some(rows.revived),
        spent: (rows.spent > 0).then_some(rows.spent),
        ..TableRows::default()
    }
}

/// Runs [`Replay::step`] on a thread that may block.
async fn replay_chunk(mut replay: Replay) -> Result<(Replay, Vec<OutboxRow>), RecordError> {
    let step = tokio::task::spawn_blocking(move || replay.step().map(|events| (replay, events)));
    step.await.expect("replaying does not panic")
}

/// Verifies the signature of each receipt, and compares the receipts with the log.
pub fn check_receipts<'text>(
    store: &Arc<Store>,
    receipts: impl Iterator<Item = &'text str>,
    public_key: &str,
    audit: &mut Audit,
) -> Result<(), AuditError> {
    let states = decide_log(store)?;

    for text in receipts.filter(|text| !text.trim().is_empty()) {
        audit.receipts += 1;
        let number = audit.receipts;
        let signed = match receipt::verify(text, public_key) {
            Ok(signed) => signed,
            Err(error) => {
                audit.differ(format!("receipt {number}: {error}"));
                continue;
            }
        };

        let state = states.get(signed.partition as usize);
        let campaign = state.and_then(|state| state.campaign(&signed.campaign));
        if !campaign.is_some_and(|campaign| signed.is_in(campaign)) {
            audit.differ(format!(
                "receipt {number}: it says {} rank {} for {} at offset {}, the log does not",
                signed.campaign, signed.rank, signed.user, signed.offset
            ));
        }
    }
    Ok(())
}

/// Decides the whole log again. Returns the state of each partition.
pub fn decide_log(store: &Store) -> Result<Vec<State>, RecordError> {
    places(store).map(|place| replay::decide_all(store, place)).collect()
}
