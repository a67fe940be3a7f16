//! The probes that compare the shop's table with what Dibs has issued.

use std::sync::Arc;

use dibs_api::{
    findings::{Finding, FindingKind as Kind},
    table_rows::TableRows,
};

use super::{Subject, counted};
use crate::RouteState;

/// Counts the rows of the campaigns that have wins. Rows that a rebuild has not found are reported for old
/// campaigns too.
pub(super) async fn count(app: &Arc<RouteState>, subjects: &[Subject]) -> Vec<Finding> {
    if app.host.coupon_table.is_none() {
        return Vec::new();
    }
    let (undecided, undecided_failure) = app.count_undecided().await;
    let mut found =
        Vec::from_iter(undecided.iter().map(|(id, rows)| counted(Kind::MissingRows, *rows).of(id)));

    // Before its first win, a scheduled campaign has the probe of `rows_exist` instead.
    let begun = subjects.iter().filter(|subject| subject.has_wins || subject.opens_at <= dibs_flow::now());
    let counts = app.count_rows(begun.map(|subject| subject.id.as_str().into()).collect()).await;
    found.extend(counts.iter().flat_map(find_in_count));
    found.extend(subjects.iter().flat_map(|subject| find_in_recall(app, subject)));

    // A rush is no news, and its count follows.
    if !app.is_in_rush() {
        let gap = describe_gap(&counts).or(undecided_failure.map(|why| why.to_string()));
        found.extend(gap.map(|why| Kind::TableNotCounted.with(why)));
    }
    found
}

/// Like [`count`] for one campaign, without reading the table.
pub(super) fn find_in_latest_count(app: &RouteState, subject: &Subject) -> Vec<Finding> {
    let id = subject.id.as_str();
    let mut found = find_in_count(&app.latest_rows(id));
    found.extend(app.latest_undecided(id).map(|rows| counted(Kind::MissingRows, rows).of(id)));
    found.extend(find_in_recall(app, subject));
    found
}

fn find_in_count(rows: &TableRows) -> Vec<Finding> {
    let revived = rows.revived.map(|count| counted(Kind::RevivedRows, count));
    let difference = rows.differs().then(|| Kind::TableRows.with(rows));
    revived.into_iter().chain(difference).map(|finding| finding.of(&rows.campaign)).collect()
}

/// Finds the usable coupons that a recall has left behind.
fn find_in_recall(app: &RouteState, Subject { id, is_recalled, .. }: &Subject) -> Vec<Finding> {
    if !is_recalled {
        return Vec::new();
    }
    let id = id.as_str();
    let counts =
        [(Kind::NotRecalled, app.latest_unreachable(id)), (Kind::UsableAfterRecall, app.latest_usable(id))];
    let found = counts.into_iter().filter_map(|(kind, count)| Some(counted(kind, count.filter(|n| *n > 0)?)));
    found.map(|finding| finding.of(id)).collect()
}

/// Says that the count is old or unknown, so that no finding about a difference is mistaken for no
/// difference.
fn describe_gap(counts: &[TableRows]) -> Option<String> {
    let why = counts.iter().find_map(|rows| rows.not_counted.as_deref())?;
    let times: Option<Vec<_>> = counts.iter().map(|rows| rows.other_rows.and(rows.counted_at)).collect();
    Some(match times.and_then(|times| times.into_iter().min()) {
        Some(at) => format!("it was last counted at {at}, and {why}"),
        None => why.to_owned(),
    })
}
