//! What the shop's coupon table cannot hold of a campaign.

use std::{sync::Arc, time::Duration};

use dibs_api::{
    findings::{Finding, FindingKind as Kind},
    plan::StatementValue as Value,
};
use dibs_decide::Listing;
use dibs_flow::{
    now,
    rows::{CampaignKeys, Coupon, CouponTable, ReferenceProblem, largest_row},
};
use dibs_model::{CampaignSpec, UnusedCoupons};

use super::can_win_again;
use crate::{
    RouteState,
    host::{RowError, Unavailable},
    view,
};

/// How long a new campaign waits for the table, because the response decides the write.
const CREATION_WAIT: Duration = Duration::from_secs(8);

/// An edit of a published campaign can be urgent, so it waits less.
const EDIT_WAIT: Duration = Duration::from_secs(2);

fn longest_wait(app: &RouteState, id: &str) -> Duration {
    let is_new = app.flow.partition(id).state().campaign(id).is_none_or(|campaign| campaign.spec().draft);
    if is_new { CREATION_WAIT } else { EDIT_WAIT }
}

/// Returns what the mapping alone tells: why the campaign's coupons would not fit into the shop's table.
pub(super) fn find_in_mapping(app: &RouteState, spec: &CampaignSpec) -> Vec<Finding> {
    let Some(table) = &app.host.coupon_table else { return Vec::new() };
    if table.skips(&spec.data) {
        return vec![Kind::NoRows.found()];
    }

    let mut found = Vec::new();
    if table.lacks_data(&spec.data) {
        found.push(missing_data(table));
    }
    if table.key.can_repeat_in(spec) {
        found.push(Kind::KeyRepeats.found());
    }

    let wins_again = spec.unused_coupons == UnusedCoupons::Return || can_win_again(spec);
    if wins_again && table.key.is_per_user() {
        found.push(Kind::KeyRepeatsAfterCancel.found());
    }
    if spec.unused_coupons != UnusedCoupons::Keep {
        found.extend(table.cancellation_obstacle().map(|obstacle| Kind::CannotReturn.with(obstacle)));
    }
    found
}

/// Returns what the table itself, and the other campaigns that write to it, would do to these coupons.
pub(crate) async fn find_in_rows(app: &RouteState, id: &str, spec: &CampaignSpec) -> Vec<Finding> {
    let Some(table) = app.host.table_of(spec).filter(|table| !table.lacks_data(&spec.data)) else {
        return Vec::new();
    };
    let (rejected, narrow, parents) = tokio::join!(
        rejected_rows(app, id, spec),
        narrow_index(app, table, id, spec),
        missing_parents(app, table, id, spec)
    );

    // One finding is enough for a table that cannot be read.
    let is_unread = rejected.as_ref().is_some_and(|found| found.kind == Kind::Unchecked);
    let parents = parents.into_iter().filter(|found| !is_unread || found.kind != Kind::Unchecked);
    [shared_key(app, table, id, spec), rejected, narrow].into_iter().flatten().chain(parents).collect()
}

/// Reports each foreign key that the campaign's `data` breaks, and each that Dibs could not check.
async fn missing_parents(
    app: &RouteState,
    table: &CouponTable,
    id: &str,
    spec: &CampaignSpec,
) -> Vec<Finding> {
    if table.data_fields().next().is_none() {
        return Vec::new();
    }
    let Some(row) = planned_row(app, id, spec) else { return Vec::new() };

    let wait = longest_wait(app, id);
    let checked = tokio::time::timeout(wait, app.host.shop_table.check_references(row)).await;
    let to_finding = |problem| match problem {
        ReferenceProblem::Missing(row) => Kind::ParentMissing.with(row),
        ReferenceProblem::Unread(why) => Kind::ParentMissing.unchecked(why),
    };
    match checked.unwrap_or_else(|_| Err(Unavailable::after(wait))) {
        Ok(problems) => problems.into_iter().map(to_finding).collect(),
        Err(why) => vec![Kind::ParentMissing.unchecked(why)],
    }
}

/// Reports a unique index that rejects a user's second coupon, although the key allows it. `rejected_rows`
/// reports a table that cannot be read.
async fn narrow_index(
    app: &RouteState,
    table: &CouponTable,
    id: &str,
    spec: &CampaignSpec,
) -> Option<Finding> {
    if spec.per_user_limit == 1 || table.key.can_repeat_in(spec) {
        return None;
    }
    let keys =
        tokio::time::timeout(longest_wait(app, id), app.host.shop_table.unique_keys()).await.ok()?.ok()?;
    let (name, _) = keys.iter().find(|(_, key)| key.can_repeat_in(spec))?;
    Some(Kind::KeyRepeats.with(format!("the unique index {name} lacks a column of the key")))
}

fn missing_data(table: &CouponTable) -> Finding {
    let fields: Vec<String> = table.data_fields().map(str::to_owned).collect();
    let example = Vec::from_iter(fields.iter().map(|field| format!("{field:?}: VALUE"))).join(", ");
    let found = Kind::DataMissing.with(format!("`\"data\": {{{example}}}`"));
    found.valued(Value { data_fields: Some(fields), ..Value::default() })
}

/// The keys of a campaign, if a row that has one must be an earlier row. After the first win, it can be the
/// campaign's own.
pub(crate) fn keys_to_search(app: &RouteState, id: &str, spec: &CampaignSpec) -> Option<CampaignKeys> {
    let table =
        app.host.table_of(spec).filter(|table| !table.lacks_data(&spec.data) && !table.key.has_code())?;
    let has_wins = app.flow.partition(id).state().campaign(id).is_some_and(|campaign| campaign.ranks() > 0);
    table.key.of_campaign(id, spec).filter(|_| !has_wins)
}

/// Searches the shop's table for rows that have this campaign's keys.
pub(crate) async fn search_earlier_rows(
    app: &Arc<RouteState>,
    id: &str,
    spec: &CampaignSpec,
) -> Option<Finding> {
    let keys = keys_to_search(app, id, spec)?;
    let rows = app.search_rows(id, keys, longest_wait(app, id)).await;
    judge_earlier_rows(app, id, spec, rows)
}

/// Reports a mistake if the table has such `rows`, or if their number is unknown.
pub(crate) fn judge_earlier_rows(
    app: &RouteState,
    id: &str,
    spec: &CampaignSpec,
    rows: Result<u64, Unavailable>,
) -> Option<Finding> {
    // The campaign can have got its first win meanwhile.
    keys_to_search(app, id, spec)?;
    match rows {
        Ok(0) => None,
        Ok(count) => {
            let found =
                Kind::RowsExist.with(format!("it has {count} rows now, and the stock adds {}", spec.total()));
            Some(found.valued(Value { count: Some(count), ..Value::default() }))
        }
        // With a test clock, the table may be created later, and is empty then.
        Err(_) if app.host.table_of(spec)?.may_be_missing => None,
        Err(why) => Some(Kind::RowsUnknown.with(why)),
    }
}

fn shared_key(app: &RouteState, table: &CouponTable, id: &str, spec: &CampaignSpec) -> Option<Finding> {
    let collides = table.key.collides_with(spec);
    // A draft is judged when it is published.
    let can_have_rows = |other: &Listing| {
        other.summary().wins > 0 || !other.spec().draft && other.summary().closes_at > now()
    };

    let other = app.flow.partitions().iter().find_map(|partition| {
        let state = partition.state();
        let mut others = state.current_after("", now()).filter(|other| other.id().as_str() != id);
        let found = others.find(|other| {
            !table.lacks_data(&other.spec().data) && collides(other.spec()) && can_have_rows(other)
        });
        found.map(|other| other.id().to_string())
    })?;

    let found = Kind::KeyShared.with(format!("that campaign is {other}"));
    Some(found.valued(Value { campaign: Some(other), ..Value::default() }))
}

/// The largest row that this campaign can write.
fn planned_row(app: &RouteState, id: &str, spec: &CampaignSpec) -> Option<Coupon> {
    let state = view::planned_state(app, id, spec);
    Some(largest_row(state.campaign(id)?, app.flow.codes(), spec.opens_at.max(now())))
}

/// Reports a mistake if the shop's table would reject the largest row that this campaign can write.
async fn rejected_rows(app: &RouteState, id: &str, spec: &CampaignSpec) -> Option<Finding> {
    let row = planned_row(app, id, spec)?;
    let wait = longest_wait(app, id);
    let inspected = tokio::time::timeout(wait, app.host.shop_table.inspect(row)).await;
    match inspected.unwrap_or_else(|_| Err(Unavailable::after(wait).into())) {
        Ok(()) => None,
        Err(RowError::Unavailable(why)) => Some(Kind::RowsRejected.unchecked(why)),
        Err(rejection) => Some(Kind::RowsRejected.with(rejection)),
    }
}
