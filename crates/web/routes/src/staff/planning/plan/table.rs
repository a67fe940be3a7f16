//! What the shop's coupon table cannot hold of a campaign.

use std::time::Duration;

use dibs_api::{
    findings::{Finding, FindingKind as Kind},
    plan::StatementValue as Value,
};
use dibs_decide::Listing;
use dibs_flow::{
    now,
    rows::{CouponTable, largest_row},
};
use dibs_model::{CampaignSpec, UnusedCoupons};

use super::can_win_again;
use crate::{
    RouteState,
    earlier_rows::WAIT,
    host::{RowError, Unavailable},
    view,
};

/// How long a new campaign waits for the table, because the response decides the write.
const CREATION_WAIT: Duration = Duration::from_secs(8);

/// How long a plan waits for the number of the rows that exist already.
const COUNT_WAIT: Duration = Duration::from_secs(1);

/// An edit of a published campaign can be urgent, so it never waits longer.
fn longest_wait(app: &RouteState, id: &str) -> Duration {
    let is_new = app.flow.partition(id).state().campaign(id).is_none_or(|campaign| campaign.spec().draft);
    if is_new { CREATION_WAIT } else { WAIT }
}

/// Returns what the mapping alone tells: why the campaign's coupons would not fit into the shop's table.
pub(super) fn find_in_mapping(app: &RouteState, spec: &CampaignSpec) -> Vec<Finding> {
    let Some(table) = app.host.table_of(spec) else { return Vec::new() };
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
    let (earlier, rejected) = tokio::join!(earlier_rows(app, table, id, spec), rejected_rows(app, id, spec));
    [earlier, shared_key(app, table, id, spec), rejected].into_iter().flatten().collect()
}

fn missing_data(table: &CouponTable) -> Finding {
    let fields: Vec<String> = table.data_fields().map(str::to_owned).collect();
    let example = Vec::from_iter(fields.iter().map(|field| format!("{field:?}: VALUE"))).join(", ");
    let found = Kind::DataMissing.with(format!("`\"data\": {{{example}}}`"));
    found.valued(Value { data_fields: Some(fields), ..Value::default() })
}

/// Reports a mistake if the shop's table already has rows under this campaign's keys, or cannot be searched.
async fn earlier_rows(
    app: &RouteState,
    table: &CouponTable,
    id: &str,
    spec: &CampaignSpec,
) -> Option<Finding> {
    // After the first win, a row can be the campaign's own. So this is asked before the search, and again
    // after it.
    let has_no_win =
        || app.flow.partition(id).state().campaign(id).is_none_or(|campaign| campaign.ranks() == 0);
    let keys = table.key.of_campaign(id, spec)?;
    if table.key.has_code() || !has_no_win() {
        return None;
    }

    match app.has_earlier_rows(keys.clone(), longest_wait(app, id)).await {
        Ok(false) => None,
        Ok(true) => {
            let rows = app.count_earlier_rows(id, keys, COUNT_WAIT).await;
            has_no_win().then(|| rows_exist(rows, spec))
        }
        // With a test clock, the table may be created later, and is empty then.
        Err(_) if table.may_be_missing => None,
        Err(why) => Some(Kind::RowsUnknown.with(why)),
    }
}

fn rows_exist(rows: Option<u64>, spec: &CampaignSpec) -> Finding {
    let Some(count) = rows else { return Kind::RowsExist.found() };
    let found = Kind::RowsExist.with(format!("it has {count} rows now, and the stock adds {}", spec.total()));
    found.valued(Value { count: rows, ..Value::default() })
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

/// Reports a mistake if the shop's table would reject the largest row that this campaign can write.
async fn rejected_rows(app: &RouteState, id: &str, spec: &CampaignSpec) -> Option<Finding> {
    let row = largest_row(
        view::planned_state(app, id, spec).campaign(id)?,
        app.flow.codes(),
        spec.opens_at.max(now()),
    );
    let wait = longest_wait(app, id);
    let inspected = tokio::time::timeout(wait, app.host.shop_table.inspect(row)).await;
    match inspected.unwrap_or_else(|_| Err(Unavailable::after(wait).into())) {
        Ok(()) => None,
        Err(RowError::Unavailable(why)) => Some(Kind::RowsRejected.unchecked(why)),
        Err(rejection) => Some(Kind::RowsRejected.with(rejection)),
    }
}
