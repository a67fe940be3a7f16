//! The hazards of a definition. `table` has those that depend on the shop's table.

use dibs_api::{
    hazards::{FoundHazard, Hazard},
    plan::{PlanStatement, StatementKind as Kind, StatementValue as Value},
    rounds::daily_schedule,
    settings::json_of,
};
use dibs_model::{CampaignSpec, Setting, Timestamp};

use super::{bounds, can_win_again, has_endless_rounds, periods, state};
use crate::{RouteState, caller::user::UserSource};

/// The longest day, at the end of daylight saving time.
const DAY_SECONDS: u32 = 25 * 3_600;

pub(super) fn mistake(kind: Kind, found: impl Into<FoundHazard>, value: Value) -> PlanStatement {
    let found = found.into();
    PlanStatement { hazard: Some(found.hazard), ..state(kind, found.to_string(), value) }
}

/// The statements of the hazards that apply, and that have no values.
pub(super) fn those_that_apply(hazards: &[(Kind, Hazard, bool)]) -> Vec<PlanStatement> {
    let found = hazards.iter().filter(|(.., applies)| *applies);
    found.map(|(kind, hazard, _)| mistake(*kind, *hazard, Value::default())).collect()
}

/// Returns a statement for each hazard that the definition has on this server.
pub(super) fn find(app: &RouteState, id: &str, spec: &CampaignSpec) -> Vec<PlanStatement> {
    let customers_pay = spec.hold_seconds > 0 && !app.is_backend_only();
    let can_always_cancel = !spec.service_cancels && spec.cancel_until == Timestamp::NEVER;
    let lacks_login = matches!(app.users, UserSource::Body);
    let is_endless = has_endless_rounds(spec) || spec.ends_at() == Timestamp::NEVER;

    // Each entry has the kind of the statement, its hazard, and whether it applies.
    let mut found = those_that_apply(&[
        (Kind::CustomersConfirm, Hazard::CustomersConfirm, customers_pay && !spec.service_confirms),
        (Kind::CustomersCancel, Hazard::CustomersCancel, customers_pay && can_always_cancel),
        (Kind::NothingToConfirm, Hazard::NothingToConfirm, spec.service_confirms && spec.hold_seconds == 0),
        // The campaign has the right setting, but this server cannot enforce it.
        (Kind::CustomersCancel, Hazard::NoLogin, customers_pay && !can_always_cancel && lacks_login),
        (Kind::StockInFirstRound, Hazard::StockInFirstRound, lacks_share_per_round(spec)),
        (Kind::OpenOnDaysOff, Hazard::OpenOnDaysOff, is_open_on_days_off(spec)),
        (Kind::NeverErased, Hazard::NeverErased, app.host.has_retention && is_endless),
    ]);

    if customers_pay && spec.service_confirms && !app.has_keys() {
        let hazard = Hazard::NoAdminKey.at("Winners can confirm their reservations without paying");
        found.insert(0, mistake(Kind::CustomersConfirm, hazard, Value::default()));
    }
    found.extend(cancelled_wins_again(spec));
    if app.flow.partition(id).state().is_checkout_in_shop() {
        found.extend(not_enforced(spec));
    }
    found
}

/// The hazards that only a comparison with the earlier definition shows.
pub(super) fn find_in_change(before: &CampaignSpec, after: &CampaignSpec) -> Vec<PlanStatement> {
    those_that_apply(&[(Kind::PeriodsShifted, Hazard::PeriodsShifted, periods::are_shifted(before, after))])
}

fn lacks_share_per_round(spec: &CampaignSpec) -> bool {
    let mut shared = spec.allotment.limits().iter().filter(|limit| !limit.is_personal());
    *bounds::open_rounds(spec).end() > 1 && shared.all(|limit| limit.period(1) == 0)
}

fn is_open_on_days_off(spec: &CampaignSpec) -> bool {
    let Some(rounds) = spec.allotment.rounds().and_then(|_| spec.values().remove(&Setting::Rounds)) else {
        return false;
    };
    let rounds = json_of(Setting::Rounds, rounds);
    let end = |round| spec.round_end(round).min(spec.closes_at).min(spec.validity.until);
    daily_schedule(spec).is_some_and(|schedule| schedule.weekdays.is_some())
        && rounds["open_seconds"].is_null()
        && bounds::open_rounds(spec)
            .any(|round| end(round) > spec.round_start(round).plus_seconds(DAY_SECONDS))
}

/// A limit per card or device exists against abuse. Elsewhere, a second try after a refund is usual.
fn cancelled_wins_again(spec: &CampaignSpec) -> Option<PlanStatement> {
    let facts: Vec<String> = spec.allotment.persons().iter().map(ToString::to_string).collect();
    (can_win_again(spec) && !facts.is_empty()).then(|| {
        let found = Hazard::CancelledWinsAgain.at(format!("The limits count by {}", facts.join(" and ")));
        mistake(Kind::CancelledWinsAgain, found, Value { facts: Some(facts), ..Value::default() })
    })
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
