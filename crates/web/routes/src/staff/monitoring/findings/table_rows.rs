//! Reports where the shop's table has other rows than Dibs has issued.

use std::sync::Arc;

use dibs_api::{
    campaigns::{Campaign, CampaignState},
    health::Finding,
    table_rows::TableRows,
};

use super::kind::{MISSING_ROWS, REVIVED_ROWS, TABLE_ROWS};
use crate::RouteState;

/// Maximum number of campaigns that get a line of their own, or that one line names.
const NAMED_CAMPAIGNS: usize = 10;

/// Counts the rows of the running and recent campaigns. Rows that a rebuild has not found are reported for
/// old campaigns too.
pub(super) async fn check(app: &Arc<RouteState>, campaigns: &[Campaign]) -> Vec<Finding> {
    if app.host.coupon_table.is_none() {
        return Vec::new();
    }
    let (undecided, undecided_failure) = app.count_undecided().await;
    let mut findings = Vec::from_iter(describe_undecided(&Vec::from_iter(undecided)));

    // Before its first win, a scheduled campaign has the pre-launch checks instead.
    let begun =
        campaigns.iter().filter(|campaign| campaign.state != CampaignState::Scheduled || campaign.issued > 0);
    let counts = app.count_rows(begun.map(|campaign| campaign.id.as_str().into()).collect()).await;

    findings.extend(counts.iter().filter_map(describe_revived).take(NAMED_CAMPAIGNS));

    let recalled = campaigns.iter().filter(|campaign| campaign.recall.is_some());
    let mut lines = Vec::from_iter(recalled.flat_map(|campaign| describe_recall(app, campaign)));
    let differing = counts.iter().filter(|rows| rows.differs());
    lines.extend(differing.map(|rows| format!("In your coupon table, {rows}")));
    if lines.len() > NAMED_CAMPAIGNS {
        let more = lines.split_off(NAMED_CAMPAIGNS).len();
        lines.push(format!("Your coupon table has {more} more such differences. `dibs audit` lists them"));
    }

    // A rush is no news, and its count follows.
    if !app.is_in_rush() {
        lines.extend(
            describe_gap(&counts)
                .or(undecided_failure.map(|why| format!("Your coupon table is not counted: {why}"))),
        );
    }
    findings.extend(lines.into_iter().map(|line| TABLE_ROWS.with(line)));
    findings
}

fn describe_undecided(campaigns: &[(Arc<str>, u64)]) -> Option<Finding> {
    let (first, _) = campaigns.first()?;
    let mut named =
        Vec::from_iter(campaigns.iter().take(NAMED_CAMPAIGNS).map(|(id, rows)| format!("{rows} of {id}")));
    if campaigns.len() > NAMED_CAMPAIGNS {
        named.push(format!("and those of {} more campaigns", campaigns.len() - NAMED_CAMPAIGNS));
    }
    Some(MISSING_ROWS.with(format!(
        "The rebuild of the ledger has found no row in your coupon table for some coupons: {}. You may have deleted them, or they \
         were never written. Decide with `dibs campaign missing-rows {first}`",
        named.join(", ")
    )))
}

fn describe_revived(TableRows { campaign, revived, .. }: &TableRows) -> Option<Finding> {
    Some(REVIVED_ROWS.with(format!(
        "Cancelled coupons of {campaign} whose rows are usable in your coupon table, as after a restore: {}. \
         `dibs campaign missing-rows {campaign} --leave-out` cancels those rows again, and inserts none",
        revived.as_ref()?
    )))
}

/// Names the usable coupons that a recall has left behind.
fn describe_recall(app: &RouteState, Campaign { id, recall, .. }: &Campaign) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(coupons @ 1..) = app.latest_unreachable(id) {
        lines.push(format!(
            "Coupons that the recall of {id} cannot cancel in your coupon table: {coupons}. They may still be usable. `dibs audit` lists them"
        ));
    }
    if recall.as_ref().is_some_and(|recall| recall.pending == 0)
        && let Some(coupons @ 1..) = app.latest_usable(id)
    {
        lines.push(format!(
            "Coupons of {id} that have become usable since its recall, as by a refund or a restore: {coupons}. Repeat the recall"
        ));
    }
    lines
}

/// Says that the count is old or unknown, so that no line about a difference is mistaken for no difference.
fn describe_gap(counts: &[TableRows]) -> Option<String> {
    let why = counts.iter().find_map(|rows| rows.not_counted.as_deref())?;
    let times: Option<Vec<_>> = counts.iter().map(|rows| rows.other_rows.and(rows.counted_at)).collect();
    Some(match times.and_then(|times| times.into_iter().min()) {
        Some(at) => format!("Your coupon table was last counted at {at}: {why}"),
        None => format!("Your coupon table is not fully counted: {why}"),
    })
}
