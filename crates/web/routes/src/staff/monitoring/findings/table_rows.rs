//! The probes that compare the shop's table with what Dibs has issued.

use std::{collections::BTreeSet, sync::Arc};

use dibs_api::{
    campaigns::CampaignState,
    findings::{Finding, FindingKind as Kind},
    table_rows::TableRows,
};

use super::{Subject, counted};
use crate::{
    RouteState,
    staff::planning::plan,
    table_reader::{Demand, NotCounted},
};

/// Counts the rows of the campaigns. Rows that a rebuild has not found are reported for old campaigns too.
pub(super) async fn count(app: &Arc<RouteState>, subjects: &[Subject], demand: Demand) -> Vec<Finding> {
    if app.host.coupon_table.is_none() {
        return Vec::new();
    }
    let ids = subjects.iter().map(|subject| subject.id.as_str().into()).collect();
    let ((undecided, undecided_failure), (counts, outcome)) =
        tokio::join!(app.count_undecided(demand), app.count_rows(ids, demand));
    let mut found =
        Vec::from_iter(undecided.iter().map(|(id, rows)| counted(Kind::MissingRows, *rows).of(id)));

    let upcoming = BTreeSet::from_iter(
        subjects.iter().filter(|subject| is_upcoming(subject)).map(|subject| subject.id.as_str()),
    );
    found.extend(counts.iter().filter(|rows| !upcoming.contains(&*rows.campaign)).flat_map(find_in_count));
    for subject in subjects {
        found.extend(find_earlier_rows(app, subject, &outcome));
        found.extend(find_in_recall(app, subject));
    }

    // A rush is no news, and its count follows.
    if !app.is_in_rush() {
        let gap = describe_gap(&counts).or(undecided_failure.map(|why| why.to_string()));
        found.extend(gap.map(|why| Kind::TableNotCounted.with(why)));
    }
    found
}

/// Finds the rows that have the keys of a scheduled campaign. `outcome` is that of the count.
fn find_earlier_rows(
    app: &RouteState,
    subject: &Subject,
    outcome: &Result<(), NotCounted>,
) -> Option<Finding> {
    let id = subject.id.as_str();
    let keys =
        plan::keys_to_search(app, id, &subject.spec).filter(|_| subject.state == CampaignState::Scheduled)?;
    let rows = match (app.latest_rows_with(id, &keys), outcome) {
        (Some(rows), _) => Ok(rows),
        (None, Err(NotCounted::Failed(why))) => Err(why.clone()),
        (None, _) => return None,
    };
    Some(plan::judge_earlier_rows(app, id, &subject.spec, rows)?.of(id))
}

/// Like [`count`] for one campaign, without reading the table.
pub(super) fn find_in_latest_count(app: &RouteState, subject: &Subject) -> Vec<Finding> {
    let id = subject.id.as_str();
    let mut found = if is_upcoming(subject) { Vec::new() } else { find_in_count(&app.latest_rows(id)) };
    found.extend(app.latest_undecided(id).map(|rows| counted(Kind::MissingRows, rows).of(id)));
    found.extend(find_in_recall(app, subject));
    found
}

/// Before a campaign opens, any row with its keys is an earlier row, and no difference.
fn is_upcoming(subject: &Subject) -> bool {
    !subject.has_wins && subject.opens_at > dibs_flow::now()
}

fn find_in_count(rows: &TableRows) -> Vec<Finding> {
    let revived = rows.revived.map(|count| counted(Kind::RevivedRows, count));
    let spent = rows.spent.map(|count| counted(Kind::SpentRows, count));
    let difference = rows.differs().then(|| Kind::TableRows.with(rows));
    [revived, spent, difference].into_iter().flatten().map(|finding| finding.of(&rows.campaign)).collect()
}

/// Finds the usable coupons that a recall has left behind.
fn find_in_recall(app: &RouteState, Subject { id, is_recalled, .. }: &Subject) -> Vec<Finding> {
    if !is_recalled {
        return Vec::new();
    }
    let id = id.as_str();
    let counts = [
        (Kind::NotRecalled, app.latest_unreachable(id)),
        (Kind::UsableAfterRecall, app.latest_usable_after_recall(id)),
    ];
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
