//! The settings of a definition that can cost money or data. `table` has those that depend on the shop's
//! table.

use dibs_api::{
    findings::{Finding, FindingKind as Kind},
    plan::StatementValue as Value,
};
use dibs_calendar::RoundsSetting;
use dibs_definition::lengthens_last_period;
use dibs_model::{CampaignSpec, CodeSource, Timestamp};

use super::has_endless_rounds;
use crate::{RouteState, shop::stores::store_choices};

/// The longest day, at the end of daylight saving time.
const DAY_SECONDS: u32 = 25 * 3_600;

/// Returns those that the definition has on this server.
pub(super) fn find(app: &RouteState, id: &str, spec: &CampaignSpec) -> Vec<Finding> {
    let mut found = find_unpaid_paths(app, spec);
    if lacks_share_per_round(spec) {
        found.push(Kind::StockInFirstRound.found());
    }
    if is_open_on_days_off(spec) {
        found.push(Kind::OpenOnDaysOff.found());
    }

    let is_endless = has_endless_rounds(spec) || spec.ends_at() == Timestamp::NEVER;
    if app.host.has_retention && is_endless {
        found.push(Kind::NeverErased.found());
    }
    if app.flow.partition(id).state().is_checkout_in_shop() {
        found.extend(not_enforced(spec));
    }
    found.extend(codes_ignore_choice(app, id, spec));
    found.extend(starts_no_saga(app, spec));
    found
}

/// Winners get imported codes in the order of their import, whatever they choose. A partner's code is valid
/// in all of its stores, but not for all of its gifts.
fn codes_ignore_choice(app: &RouteState, id: &str, spec: &CampaignSpec) -> Vec<Finding> {
    if spec.codes != CodeSource::Imported {
        return Vec::new();
    }

    let stores = store_choices(spec, &app.offer(id));
    let choices = spec.allotment.choices().filter(|axis| axis.parts().count() > 1);
    let gifts = choices.filter(|axis| !stores.contains(&axis.name()));
    Vec::from_iter(gifts.map(|axis| {
        let found = Kind::CodesIgnoreChoice.with(format!("the campaign has the choice {}", axis.name()));
        found.valued(Value { field: Some(axis.name().into()), ..Value::default() })
    }))
}

fn starts_no_saga(app: &RouteState, spec: &CampaignSpec) -> Option<Finding> {
    let data = serde_json::from_str(&spec.data).ok()?;
    let field = dibs_saga::find_unselected_field(&app.host.saga_definitions, &data)?;
    let found = Kind::StartsNoSaga.with(format!("no saga selects its {field}"));
    Some(found.valued(Value { field: Some(field.into()), ..Value::default() }))
}

/// Returns what customers can do with a reservation and its coupon, without the shop that takes the payment.
fn find_unpaid_paths(app: &RouteState, spec: &CampaignSpec) -> Vec<Finding> {
    let mut found = Vec::new();
    if spec.hold_seconds == 0 || !app.lets_customers_act() {
        return found;
    }

    if !spec.service_confirms {
        found.push(Kind::CustomersConfirm.found());
    }
    if !spec.service_cancels && spec.cancel_until == Timestamp::NEVER {
        found.push(Kind::CustomersCancel.found());
    }
    found
}

/// The hazard that only a comparison with the earlier definition shows.
pub(super) fn find_in_change(before: &CampaignSpec, after: &CampaignSpec) -> Option<Finding> {
    lengthens_last_period(before, after).then(|| Kind::PeriodsShifted.found())
}

fn lacks_share_per_round(spec: &CampaignSpec) -> bool {
    let mut shared = spec.allotment.limits().iter().filter(|limit| !limit.is_personal());
    *spec.open_rounds().end() > 1 && shared.all(|limit| limit.period(1) == 0)
}

fn is_open_on_days_off(spec: &CampaignSpec) -> bool {
    let end = |round| spec.round_end(round).min(spec.closes_at).min(spec.validity.until);
    RoundsSetting::find(&spec.values()).is_some_and(|rounds| rounds.lasts_through_days_off())
        && spec.open_rounds().any(|round| end(round) > spec.round_start(round).plus_seconds(DAY_SECONDS))
}

/// The settings that only a redemption through Dibs obeys.
fn not_enforced(spec: &CampaignSpec) -> impl Iterator<Item = Finding> {
    let starts_later = spec.valid_from != Timestamp::NEVER
        || spec.allotment.timed_values().any(|(.., times)| times.valid_from > Timestamp(0));
    let settings = [("valid_from", starts_later), ("max_redemptions", spec.max_redemptions > 0)];
    settings.into_iter().filter(|(_, is_set)| *is_set).map(|(field, _)| {
        let found = Kind::NotEnforced.with(format!("the campaign has {field}"));
        found.valued(Value { field: Some(field.into()), ..Value::default() })
    })
}
