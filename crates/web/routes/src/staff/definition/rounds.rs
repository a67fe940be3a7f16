//! The times of rounds as people write them. The log has a list in ms, because `decide` knows no time zones.

use dibs_api::daily::DailySchedule;
use dibs_model::{Timestamp, Zone};
use serde::Deserialize;
use serde_json::Value;

pub(super) const MIDNIGHT_ZONE: &str = "midnight_zone";

/// Turns `at` and `daily` into the list of the log. The model checks the rest. Also returns the end of daily rounds whose last one would
/// stay open.
pub(super) fn for_log(mut rounds: Value) -> Result<(Value, Option<Timestamp>), String> {
    let Some(fields) = rounds.as_object_mut() else { return Ok((rounds, None)) };
    let mut end = None;
    if let Some(Value::String(zone)) = fields.get_mut(MIDNIGHT_ZONE) {
        *zone = zone_for_log(zone)?;
    }
    let listed = fields.get("at").map(listed_times).transpose()?;
    let times = if DailySchedule::FIELDS.iter().any(|name| fields.contains_key(*name)) {
        let daily = DailySchedule::FIELDS.iter().filter_map(|name| Some((*name, fields.get(*name)?.clone())));
        let schedule = DailySchedule::deserialize(Value::from_iter(daily))
            .map_err(|error| format!("daily needs a list of times, zone, from and days: {error}"))?;
        let mut times = schedule.times()?;
        let has_ends = ["open_seconds", MIDNIGHT_ZONE].iter().any(|name| fields.contains_key(*name));
        end = times.pop().map(Timestamp).filter(|_| !has_ends);
        // A response has both.
        if listed.is_some_and(|listed| listed != times) {
            return Err("daily and at give different times. Set only one of them".into());
        }
        times
    } else if let Some(times) = listed {
        times
    } else {
        return Ok((rounds, None));
    };
    fields.insert("at".into(), times.into());
    Ok((rounds, end))
}

/// A zone as the log has it, with its offsets from 2020 to 2070. The last one holds for ever.
pub(super) fn zone_for_log(name: &str) -> Result<String, String> {
    const YEARS: [jiff::Timestamp; 2] =
        [jiff::Timestamp::constant(1_577_836_800, 0), jiff::Timestamp::constant(3_155_760_000, 0)];
    let zone = dibs_api::zone(name)?;
    let changes = zone.following(YEARS[0]).take_while(|change| change.timestamp() < YEARS[1]);
    let changes =
        changes.map(|change| (Timestamp(change.timestamp().as_millisecond()), change.offset().seconds()));
    let offsets = [(Timestamp(0), zone.to_offset(YEARS[0]).seconds())].into_iter().chain(changes);
    Ok(Zone::text_of(zone.iana_name().unwrap_or(name), offsets))
}

fn listed_times(at: &Value) -> Result<Vec<i64>, String> {
    const NO_LIST: &str = "at must be a list of times";
    let time = |text: &Value| dibs_api::Time::parse(text.as_str().ok_or(NO_LIST)?).map(|time| time.0);
    at.as_array().ok_or(NO_LIST)?.iter().map(time).collect()
}
