//! Rejects specs that the log would accept, but that cannot do what their authors mean.

mod effects;

use dibs_decide::Campaign;
use dibs_model::{CampaignSpec, Rule, Setting, SpecChange, Timestamp, allotment::Limit, campaign::Value};

pub use self::effects::check_effect;
use crate::{Invalid, Obstacle, choice_times, dates, values::AT_ONCE, written};

/// `existing` is the campaign that has this id already.
pub(crate) fn check_creation(
    spec: &CampaignSpec,
    existing: Option<&CampaignSpec>,
    now: Timestamp,
) -> Result<(), Invalid> {
    spec.check()?;
    check_meaning(spec, existing, now)?;
    check_first_round(spec)
}

/// Rejects a setting that older rules have fixed at the creation. The log judges `opens_at`, which is fixed
/// only if it differs.
pub fn check_changeable(change: &SpecChange, campaign: &Campaign) -> Result<(), Invalid> {
    let is_fixed =
        |setting: &&Setting| campaign.is_fixed_at_creation(**setting) && **setting != Setting::OpensAt;
    let Some(fixed) = change.values().keys().find(is_fixed) else { return Ok(()) };

    let name = fixed.name();
    let detail = format!(
        "{name} cannot change, because this campaign was created by an earlier release. Create a new one"
    );
    Err(Invalid { obstacle: Some(Obstacle::OlderRules), ..Invalid::new(name, detail) })
}

/// Returns the changed spec, if it is valid and the rules of the campaign know its settings.
pub fn check_change(
    change: &SpecChange,
    spec: &CampaignSpec,
    now: Timestamp,
) -> Result<CampaignSpec, Invalid> {
    if let Some(new) = change.values().keys().find(|setting| setting.info().since > spec.rules) {
        let name = new.name();
        return Err(Invalid::new(name, format!("this campaign is older than {name}. Create a new one")));
    }

    let changed = change.apply(spec).map_err(|error| {
        // The pattern stays, so the stock is too large for it.
        let keeps_pattern = error.field() == "code_pattern" && !change.has(Setting::CodePattern);
        Invalid::new(if keeps_pattern { "stock" } else { error.field() }, &error)
    })?;

    check_meaning(&changed, Some(spec), now)?;
    check_first_round(&changed).map(|()| changed)
}

/// Completes the change that publishes a draft as `spec`. Rejects a draft whose times have passed meanwhile.
pub fn complete_publication(
    change: SpecChange,
    spec: &CampaignSpec,
    now: Timestamp,
) -> Result<SpecChange, Invalid> {
    let passed = [
        (Setting::ClosesAt, spec.closes_at <= now, "nobody could win"),
        (Setting::Rounds, spec.ends_at() <= now, "nobody could win"),
        (Setting::ValidUntil, spec.validity.until <= now, "no coupon could be used"),
        (Setting::ChoiceTimes, spec.have_values_closed(now), "nobody could win"),
        (Setting::OpensAt, spec.draw_seconds > 0 && spec.opens_at <= now, "people would miss the draw"),
    ];
    if let Some((setting, _, effect)) = passed.into_iter().find(|(_, has_passed, _)| *has_passed) {
        let name = setting.name();
        return Err(Invalid::new(name, format!("{name} is in the past, so {effect}. Change it first")));
    }

    // Reports count from the opening, which would otherwise be the creation.
    Ok(if spec.opens_at == AT_ONCE { change.with(Setting::OpensAt, Value::Time(now)) } else { change })
}

/// The written dates and times of `periods` and `max` that select no round, apart from holidays.
pub fn unused_dates(spec: &CampaignSpec) -> Vec<String> {
    written::read(spec).map(|definition| dates::find_unused(&definition, spec)).unwrap_or_default()
}

/// Without an opening time, regular rounds would begin in 1970.
fn check_first_round(spec: &CampaignSpec) -> Result<(), Invalid> {
    if spec.round_start(1) == AT_ONCE {
        return Err(Invalid::new("opens_at", "these rounds need opens_at, the time of the first one"));
    }
    Ok(())
}

fn check_store_choice(spec: &CampaignSpec) -> Result<(), Invalid> {
    let name = &*spec.store_choice;
    if name.is_empty() || spec.allotment.choices().any(|axis| axis.name() == name) {
        return Ok(());
    }
    Err(Invalid::within(Setting::StoreChoice, format!("{name:?} is none of the campaign's choices")))
}

/// Rejects settings that are unclear or that contradict each other. `before` is the stored definition, if the
/// campaign exists. A campaign that has such settings already may keep them.
fn check_meaning(spec: &CampaignSpec, before: Option<&CampaignSpec>, now: Timestamp) -> Result<(), Invalid> {
    let has_new_allotment = before.is_none_or(|before| before.allotment != spec.allotment);
    if has_new_allotment && let Some(why) = spec.allotment.limits().iter().find_map(Limit::ambiguity) {
        return Err(Invalid::within(Setting::Limits, why));
    }
    choice_times::check(spec, before, now).map_err(|why| Invalid::within(Setting::ChoiceTimes, why))?;
    check_store_choice(spec)?;

    // For a campaign that has begun, the checks below apply only if it changes `valid_zone` or `valid_from`,
    // and its rules version allows that.
    if let Some(before) = before
        && before.has_begun(now)
    {
        let has_same_days = before.valid_zone == spec.valid_zone && before.valid_from == spec.valid_from;
        if has_same_days || !spec.has(Rule::Replanning) {
            return Ok(());
        }
    }

    if spec.valid_zone.is_some() && spec.validity.days == 0 {
        return Err(Invalid::new(
            "valid_zone",
            "valid_zone needs valid_days. With 1, a coupon is valid on the day of the win",
        ));
    }
    if spec.valid_from != Timestamp::NEVER && spec.coupon_end(1, spec.opens_at.max(now)) <= spec.valid_from {
        return Err(Invalid::new("valid_from", "valid_from must be before the end of the first coupons"));
    }
    Ok(())
}
