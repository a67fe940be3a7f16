//! Rounds as people write them. The log has a list of instants.

use dibs_calendar::{DailySchedule, RoundsSetting};
use dibs_model::{CampaignSpec, Setting, campaign::Value};
use serde_json::{Value as Json, json};

use crate::{Definition, Invalid, zones::zone_for_log};

/// The written rounds. Daily ones get the campaign's zone, unless they have their own.
pub(crate) fn with_zone(definition: &Definition) -> Json {
    let mut rounds = definition.get(Setting::Rounds).cloned().unwrap_or_else(|| json!({}));
    if let Some(zone) = definition.get(Setting::Zone).filter(|zone| *zone != "")
        && let Some(fields) = rounds.as_object_mut()
        && fields.contains_key("daily")
    {
        fields.entry("zone").or_insert_with(|| zone.clone());
    }
    rounds
}

/// The rounds as the log has them, without the past. `stored` is the campaign that gets them, if it exists.
pub(crate) fn for_log(definition: &Definition, stored: Option<&CampaignSpec>) -> Result<Value, Invalid> {
    let invalid = |why| Invalid::within(Setting::Rounds, why);
    let fields = match with_zone(definition) {
        Json::Object(fields) => fields,
        // The model rejects it.
        other => return Ok(Value::json(&other)),
    };
    if fields.contains_key("daily") && !fields.contains_key("zone") {
        let detail = "daily times need a time zone. Set zone (--zone), such as Asia/Seoul";
        return Err(Invalid::new(Setting::Zone.name(), detail));
    }

    let mut rounds = RoundsSetting::from_api(fields).map_err(invalid)?;
    if let Some(schedule) = &rounds.daily
        && !rounds.has_own_end()
        && !stored.is_some_and(|stored| keeps_its_hours(stored, schedule))
    {
        rounds.midnight_zone = Some(schedule.zone.clone());
    }
    if let Some(zone) = &mut rounds.midnight_zone {
        *zone = zone_for_log(zone).map_err(invalid)?;
    }
    Ok(rounds.to_log())
}

/// Up to 0.8.0, a daily round lasted until the next one. A stored campaign keeps that until it gets days off,
/// through which such a round would stay open.
fn keeps_its_hours(stored: &CampaignSpec, new: &DailySchedule) -> bool {
    let Some(old) = RoundsSetting::find(&stored.values()) else { return false };
    let gets_weekdays = new.weekdays.is_some() && !old.lasts_through_days_off();
    let gets_holidays = !new.split_holidays().0.is_empty();
    old.daily.is_some() && !old.has_own_end() && !gets_weekdays && !gets_holidays
}
