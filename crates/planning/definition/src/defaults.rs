//! The value of each setting that nobody has written.

use dibs_calendar::RoundsSetting;
use dibs_model::{
    Allotment, CampaignSpec, RULES, Setting, Timestamp, Zone,
    allotment::{Limit, Rounds},
    campaign::{SettingValues, Value},
};

use crate::{
    Definition, Invalid, dates,
    values::{self, AT_ONCE},
    zones::zone_for_log,
};

/// Days before the expiry of a coupon at which an event reminds of it.
const REMIND_DAYS: u32 = 3;

/// What a spec depends on, apart from its definition and its past.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The id of the campaign.
    pub id: &'a str,
    /// The present time.
    pub now: Timestamp,
    /// Whether the shop's table can hold only one row for each user, in a campaign with this `data`.
    pub has_one_row_per_user: &'a dyn Fn(&str) -> bool,
}

/// The spec of a new campaign with this definition. `rounds` are those of the log. It is not checked, and
/// does not depend on the time. `stored` is the campaign, if it exists.
pub(crate) fn new_spec(
    definition: &Definition,
    rounds: Value,
    stored: Option<&CampaignSpec>,
    context: Context<'_>,
) -> Result<CampaignSpec, Invalid> {
    let mut given =
        SettingValues::from([(Setting::Title, Value::text(context.id)), (Setting::Rounds, rounds)]);
    for (&setting, json) in definition.0.iter().filter(|(setting, _)| **setting != Setting::Rounds) {
        given.insert(setting, values::for_log(setting, json)?);
    }
    dates::to_numbers(&mut given, definition, stored)?;

    let daily_end = RoundsSetting::find(&given).and_then(|rounds| rounds.default_closing());
    let mut spec = CampaignSpec::from_values(RULES, given)?;
    let is_unwritten = |setting| !definition.has(setting);

    if is_unwritten(Setting::OpensAt) {
        spec.opens_at = first_listed_round(&spec);
    }
    if is_unwritten(Setting::ClosesAt) {
        spec.closes_at = daily_end.unwrap_or(Timestamp::NEVER);
    }

    if is_unwritten(Setting::PerUserLimit) {
        spec.per_user_limit = per_user_limit(&spec.allotment);
    }
    // A release gives back to every limit, unless the shop's table has no room for a user's second row.
    if is_unwritten(Setting::ClaimAgainAfterCancel) {
        spec.claim_again_after_cancel =
            has_personal_limit(&spec) && !(context.has_one_row_per_user)(&spec.data);
    }

    // The log omits a flag that is off, so a default that is on must be stored.
    spec.customers_claim.get_or_insert(false);
    if is_unwritten(Setting::ServiceConfirms) {
        spec.service_confirms = true;
    }
    if is_unwritten(Setting::ServiceCancels) {
        spec.service_cancels = spec.cancel_until == Timestamp::NEVER;
    }

    if is_unwritten(Setting::RemindDays) {
        spec.validity.remind_days = remind_days(&spec);
    }
    if is_unwritten(Setting::ValidZone) && spec.validity.days > 0 && !spec.zone.is_empty() {
        let zone = zone_for_log(&spec.zone).map_err(|why| Invalid::within(Setting::Zone, why))?;
        spec.valid_zone = Zone::parse(&zone);
    }
    Ok(spec)
}

/// The opening that a list of rounds implies, or else at once.
pub(crate) fn first_listed_round(spec: &CampaignSpec) -> Timestamp {
    spec.allotment.rounds().and_then(Rounds::first_listed).unwrap_or(AT_ONCE)
}

/// A user can make one claim, unless a limit says otherwise.
pub(crate) fn per_user_limit(allotment: &Allotment) -> u32 {
    if allotment.limits().iter().any(Limit::names_user) { 0 } else { allotment.max_quantity() }
}

pub(crate) fn has_personal_limit(spec: &CampaignSpec) -> bool {
    spec.allotment.limits().iter().any(Limit::is_personal)
}

pub(crate) fn remind_days(spec: &CampaignSpec) -> u32 {
    if spec.validity.has_end() || spec.allotment.has_expiries() { REMIND_DAYS } else { 0 }
}
