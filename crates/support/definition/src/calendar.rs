//! Rounds as people write them. The log has a list of instants, and zones with their offsets, because
//! `decide` has no database of zones.

use dibs_api::{
    Time,
    daily::DailySchedule,
    rounds::{RoundsSetting, daily_schedule},
};
use dibs_model::{CampaignSpec, Setting, Timestamp, Zone, campaign::Value};
use serde_json::{Value as Json, json};

use crate::{Definition, Invalid};

/// A zone as the log has it, with its offsets from 2020 to 2070. The last one holds for ever.
pub fn zone_for_log(name: &str) -> Result<String, String> {
    const YEARS: [jiff::Timestamp; 2] =
        [jiff::Timestamp::constant(1_577_836_800, 0), jiff::Timestamp::constant(3_155_760_000, 0)];
    let zone = dibs_api::zone(name)?;
    let changes = zone.following(YEARS[0]).take_while(|change| change.timestamp() < YEARS[1]);
    let changes =
        changes.map(|change| (Timestamp(change.timestamp().as_millisecond()), change.offset().seconds()));
    let offsets = [(Timestamp(0), zone.to_offset(YEARS[0]).seconds())].into_iter().chain(changes);
    Ok(Zone::text_of(zone.iana_name().unwrap_or(name), offsets))
}

/// The zone in which the rounds have their dates. `None` unless they are daily.
pub fn zone_of_rounds(spec: &CampaignSpec) -> Option<Zone> {
    Zone::parse(&zone_for_log(&daily_schedule(spec)?.zone).ok()?)
}

/// Gives listed times one spelling. A response has `at` beside `daily`, which a definition leaves out.
pub(crate) fn canonical(rounds: Json) -> Result<Json, String> {
    let Json::Object(mut fields) = rounds else { return Ok(rounds) };
    if !fields.contains_key("at") {
        return Ok(fields.into());
    }
    if fields.contains_key("daily") && !fields.contains_key("zone") {
        return Err("set only one of daily and at".into());
    }

    let read = RoundsSetting::from_api(fields.clone())?;
    if read.daily.is_some() {
        fields.remove("at");
    } else {
        fields["at"] = read.starts.into_iter().flatten().map(|ms| json!(Time::from_ms(ms))).collect();
    }
    Ok(fields.into())
}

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
