//! The settings of a definition that can cost money or data. `table` has those that depend on the shop's
//! table.

use dibs_api::{
    hazards::{FoundHazard, Hazard},
    plan::{PlanStatement, StatementKind as Kind, StatementValue as Value},
    rounds::RoundsSetting,
};
use dibs_model::{CampaignSpec, Timestamp};

use super::{bounds, has_endless_rounds, periods, state};
use crate::RouteState;

/// The longest day, at the end of daylight saving time.
const DAY_SECONDS: u32 = 25 * 3_600;

pub(super) fn mistake(kind: Kind, found: impl Into<FoundHazard>, value: Value) -> PlanStatement {
    let found = found.into();
    PlanStatement { hazard: Some(found.hazard), ..state(kind, found.to_string(), value) }
}

/// Returns those that the definition has on this server.
pub(super) fn find(app: &RouteState, id: &str, spec: &CampaignSpec) -> Vec<PlanStatement> {
    let mut found = find_unpaid_paths(app, spec);
    if spec.service_confirms && spec.hold_seconds == 0 {
        let text = "service_confirms has no effect without hold_seconds. Winners get their coupons at once. \
                    Set the time to pay, such as `\"hold_seconds\": 600` (--hold-seconds).";
        found.push(state(Kind::NothingToConfirm, text, Value::default()));
    }

    if lacks_share_per_round(spec) {
        found.push(mistake(Kind::StockInFirstRound, Hazard::StockInFirstRound, Value::default()));
    }
    if is_open_on_days_off(spec) {
        let text = "A round stays open until the next one begins, so Friday's lasts all weekend. \
                    Add your zone to rounds, such as `\"midnight_zone\": \"Asia/Seoul\"`.";
        found.push(state(Kind::OpenOnDaysOff, text, Value::default()));
    }

    let is_endless = has_endless_rounds(spec) || spec.ends_at() == Timestamp::NEVER;
    if app.host.has_retention && is_endless {
        found.push(mistake(Kind::NeverErased, Hazard::NeverErased, Value::default()));
    }
    if app.flow.partition(id).state().is_checkout_in_shop() {
        found.extend(not_enforced(spec));
    }
    found
}

/// Returns what customers can do with a reservation and its coupon, without the shop that takes the payment.
pub(crate) fn find_unpaid_paths(app: &RouteState, spec: &CampaignSpec) -> Vec<PlanStatement> {
    let mut found = Vec::new();
    if spec.hold_seconds == 0 || !app.lets_customers_act() {
        return found;
    }

    if !spec.service_confirms {
        let text = "Winners can confirm their own reservations without paying. \
                    To prevent that, set `\"service_confirms\": true` (--service-confirms).";
        found.push(state(Kind::CustomersConfirm, text, Value::default()));
    }
    if !spec.service_cancels && spec.cancel_until == Timestamp::NEVER {
        let text = "Customers can cancel a paid coupon themselves, at any time. To prevent that, \
                    set `\"service_cancels\": true` (--service-cancels), or a deadline in cancel_until.";
        found.push(state(Kind::CustomersCancel, text, Value::default()));
    }
    found
}

/// The hazard that only a comparison with the earlier definition shows.
pub(super) fn find_in_change(before: &CampaignSpec, after: &CampaignSpec) -> Option<PlanStatement> {
    periods::are_shifted(before, after)
        .then(|| mistake(Kind::PeriodsShifted, Hazard::PeriodsShifted, Value::default()))
}

fn lacks_share_per_round(spec: &CampaignSpec) -> bool {
    let mut shared = spec.allotment.limits().iter().filter(|limit| !limit.is_personal());
    *bounds::open_rounds(spec).end() > 1 && shared.all(|limit| limit.period(1) == 0)
}

fn is_open_on_days_off(spec: &CampaignSpec) -> bool {
    let end = |round| spec.round_end(round).min(spec.closes_at).min(spec.validity.until);
    RoundsSetting::find(&spec.values()).is_some_and(|rounds| rounds.lasts_through_days_off())
        && bounds::open_rounds(spec)
            .any(|round| end(round) > spec.round_start(round).plus_seconds(DAY_SECONDS))
}

/// The settings that only a redemption through Dibs obeys.
fn not_enforced(spec: &CampaignSpec) -> impl Iterator<Item = PlanStatement> {
    let starts_later = spec.valid_from != Timestamp::NEVER
        || spec.allotment.timed_values().any(|(.., times)| times.valid_from > Timestamp(0));
    let settings = [("valid_from", starts_later), ("max_redemptions", spec.max_redemptions > 0)];
    settings.into_iter().filter(|(_, is_set)| *is_set).map(|(field, _)| {
        let found = Hazard::NotEnforced.at(format!("The campaign has {field}"));
        mistake(Kind::NotEnforced, found, Value { field: Some(field), ..Value::default() })
    })
}
