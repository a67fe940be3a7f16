//! What the shop's coupon table cannot hold of a campaign.

use std::time::Duration;

use dibs_api::{
    hazards::Hazard,
    plan::{PlanStatement, StatementKind as Kind, StatementValue as Value},
};
use dibs_decide::Listing;
use dibs_flow::{
    now,
    rows::{CouponTable, largest_row},
};
use dibs_model::{CampaignSpec, UnusedCoupons};

use super::{can_win_again, hazards::mistake, state};
use crate::{RouteState, earlier_rows::WAIT, host::RowError, view};

/// How long a new campaign waits for the table, because the response decides the write.
const CREATION_WAIT: Duration = Duration::from_secs(8);

/// How long a plan waits for the number of the rows that exist already.
const COUNT_WAIT: Duration = Duration::from_secs(1);

/// An edit of a published campaign can be urgent, so it never waits longer.
fn longest_wait(app: &RouteState, id: &str) -> Duration {
    let is_new = app.flow.partition(id).state().campaign(id).is_none_or(|campaign| campaign.spec().draft);
    if is_new { CREATION_WAIT } else { WAIT }
}

/// Returns the reasons why the campaign's coupons would not fit into the shop's table.
pub(super) async fn find_mistakes(app: &RouteState, id: &str, spec: &CampaignSpec) -> Vec<PlanStatement> {
    let Some(table) = app.host.table_of(spec) else { return Vec::new() };
    let mut mistakes = repeated_keys(table, spec);

    if table.lacks_data(&spec.data) {
        mistakes.insert(0, missing_data(table));
    } else {
        let (earlier, rejected) =
            tokio::join!(earlier_rows(app, table, id, spec), rejected_rows(app, id, spec));
        mistakes.extend(
            [cannot_return(table, spec), earlier, shared_key(app, table, id, spec), rejected]
                .into_iter()
                .flatten(),
        );
    }
    mistakes
}

/// Returns the ways in which one user can win two coupons with the same key.
fn repeated_keys(table: &CouponTable, spec: &CampaignSpec) -> Vec<PlanStatement> {
    const OTHER_KEY: &str = "Or add code or rank to the key. See \"Change the key\" in docs/coupon-table.md.";
    let mut found = Vec::new();

    if table.key.can_repeat_in(spec) {
        let text = format!(
            "A user can win two coupons with the same key in your coupon table, and the second gets no row. \
             Set `\"per_user_limit\": 1`. {OTHER_KEY}"
        );
        found.push(state(Kind::KeyRepeats, text, Value::default()));
    }

    let wins_again = spec.unused_coupons == UnusedCoupons::Return || can_win_again(spec);
    if wins_again && table.key.is_per_user() {
        let text = format!(
            "A user who wins again after a cancellation or a return gets no row in your coupon table, because the first has its \
             key. Set `\"claim_again_after_cancel\": false`, and give unused_coupons the value forfeit instead of return. {OTHER_KEY}"
        );
        found.push(state(Kind::KeyRepeatsAfterCancel, text, Value::default()));
    }
    found
}

fn missing_data(table: &CouponTable) -> PlanStatement {
    let fields: Vec<String> = table.data_fields().map(str::to_owned).collect();
    let example = Vec::from_iter(fields.iter().map(|field| format!("{field:?}: VALUE"))).join(", ");
    let text = format!(
        "Your coupon table needs data. Without it, winners get no rows. Set `\"data\": {{{example}}}` (--data). \
         Only if such campaigns should never get rows, set skip_without_data = true in the mapping."
    );
    state(Kind::DataMissing, text, Value { data_fields: Some(fields), ..Value::default() })
}

fn cannot_return(table: &CouponTable, spec: &CampaignSpec) -> Option<PlanStatement> {
    if spec.unused_coupons == UnusedCoupons::Keep {
        return None;
    }

    let obstacle = table.cancellation_obstacle()?;
    Some(state(
        Kind::CannotReturn,
        format!("Unused coupons cannot return to the stock: {obstacle}."),
        Value::default(),
    ))
}

/// Reports a mistake if the shop's table already has rows under this campaign's keys, or cannot be searched.
async fn earlier_rows(
    app: &RouteState,
    table: &CouponTable,
    id: &str,
    spec: &CampaignSpec,
) -> Option<PlanStatement> {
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
        Err(why) => {
            tracing::debug!(campaign = id, error = %why, "the coupon table cannot be searched for earlier rows");
            let text = format!(
                "Dibs cannot tell whether your coupon table already has rows of this campaign: {why}. Try again later. [{}]",
                Hazard::RowsExist.info().name
            );
            // With a test clock, the table may be created later, and is empty then. That is no hazard.
            let hazard = (!table.may_be_missing).then_some(Hazard::RowsExist);
            Some(PlanStatement { hazard, ..state(Kind::RowsUnknown, text, Value::default()) })
        }
    }
}

fn rows_exist(rows: Option<u64>, spec: &CampaignSpec) -> PlanStatement {
    let found = match rows {
        Some(rows) => {
            Hazard::RowsExist.at(format!("It has {rows} rows now, and the stock adds {}", spec.stock))
        }
        None => Hazard::RowsExist.into(),
    };
    mistake(Kind::RowsExist, found, Value { rows, ..Value::default() })
}

fn shared_key(app: &RouteState, table: &CouponTable, id: &str, spec: &CampaignSpec) -> Option<PlanStatement> {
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

    let found = Hazard::KeyShared.at(format!("That campaign is {other}"));
    Some(mistake(Kind::KeyShared, found, Value { campaign: Some(other), ..Value::default() }))
}

/// Reports a mistake if the shop's table would reject the largest row that this campaign can write. Returns
/// `None` also if the database does not respond, because the pre-launch checks report that. A test server
/// that still waits for its table counts as such a database.
async fn rejected_rows(app: &RouteState, id: &str, spec: &CampaignSpec) -> Option<PlanStatement> {
    let row = largest_row(
        view::planned_state(app, id, spec).campaign(id)?,
        app.flow.codes(),
        spec.opens_at.max(now()),
    );
    let reason = match tokio::time::timeout(longest_wait(app, id), app.host.shop_table.inspect(row)).await {
        Ok(Ok(())) => return None,
        Ok(Err(RowError::Unavailable(_))) | Err(_) => {
            tracing::debug!(
                campaign = id,
                "the coupon table cannot be inspected, so the plan lacks its check"
            );
            return None;
        }
        Ok(Err(rejection)) => rejection.to_string(),
    };

    let text = format!(
        "The coupons of this campaign do not fit a column of your coupon table, so winners can get no row. \
         Cause: {reason}. Change the campaign or that column."
    );
    Some(state(Kind::RowsRejected, text, Value { reason: Some(reason), ..Value::default() }))
}
