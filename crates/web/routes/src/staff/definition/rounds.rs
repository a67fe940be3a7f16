//! The times of rounds as people write them. The log has a list in ms, because `decide` knows no time zones.

use std::collections::BTreeSet;

use dibs_api::daily::DailySchedule;
use dibs_model::{Timestamp, Zone, limits::ROUNDS};
use jiff::civil::{Date, Time};
use serde::Deserialize;
use serde_json::Value;

/// Longest `days` (10 years).
const DAYS: usize = 3_660;
/// The fields of [`DailySchedule`]. The log keeps them beside its list.
pub(super) const FIELDS: [&str; 5] = ["daily", "zone", "from", "days", "weekdays"];
pub(super) const MIDNIGHT_ZONE: &str = "midnight_zone";
const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

/// Turns `at` and `daily` into the list of the log. The model checks the rest. Also returns the end of daily rounds whose last one would
/// stay open.
pub(super) fn for_log(mut rounds: Value) -> Result<(Value, Option<Timestamp>), String> {
    let Some(fields) = rounds.as_object_mut() else { return Ok((rounds, None)) };
    let mut end = None;
    if let Some(Value::String(zone)) = fields.get_mut(MIDNIGHT_ZONE) {
        *zone = zone_for_log(zone)?;
    }
    let listed = fields.get("at").map(listed_times).transpose()?;
    let times = if FIELDS.iter().any(|name| fields.contains_key(*name)) {
        let daily = FIELDS.iter().filter_map(|name| Some((*name, fields.get(*name)?.clone())));
        let schedule = DailySchedule::deserialize(Value::from_iter(daily))
            .map_err(|error| format!("daily needs a list of times, zone, from and days: {error}"))?;
        let mut times = daily_times(&schedule)?;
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

/// The start of each round, and the first time of the day after `days`. A time that the clocks skip comes so much later, and
/// merges with a round that starts then. Of a time that occurs twice, the first counts.
fn daily_times(schedule: &DailySchedule) -> Result<Vec<i64>, String> {
    let zone = dibs_api::zone(&schedule.zone)?;
    let from: Date = schedule.from.parse().map_err(|_| "from must be a date, such as 2027-05-01")?;
    if !(1..=DAYS).contains(&schedule.days)
        || !(1..=ROUNDS as usize).contains(&(schedule.days * schedule.daily.len()))
    {
        return Err(format!(
            "days must be 1 to {DAYS}, and give 1 to {ROUNDS} rounds with the times of daily"
        ));
    }
    // People write 9:00.
    let time = |text: &String| format!("{text:0>5}").parse::<Time>().ok().filter(|_| text.contains(':'));
    let mut times: Vec<Time> = schedule
        .daily
        .iter()
        .map(time)
        .collect::<Option<_>>()
        .ok_or("daily must have times such as 10:00")?;
    times.sort();
    if !times.is_sorted_by(|a, b| a < b) {
        return Err("daily has a time twice".into());
    }
    let dates = dates(schedule, from)?;
    let after = from.saturating_add(jiff::Span::new().days(schedule.days as i64)).to_datetime(times[0]);
    let local = dates.iter().flat_map(|day| times.iter().map(|time| day.to_datetime(*time)));
    let starts = local.chain([after]).map(|time| zone.to_timestamp(time).map(|at| at.as_millisecond()));
    starts.collect::<Result<BTreeSet<i64>, _>>().map(Vec::from_iter).map_err(|error| error.to_string())
}

/// The days that have rounds.
fn dates(schedule: &DailySchedule, from: Date) -> Result<Vec<Date>, String> {
    if let Some(unknown) = schedule.weekdays.iter().flatten().find(|day| !WEEKDAYS.contains(&day.as_str())) {
        return Err(format!("weekdays has {unknown:?}. Use {}", WEEKDAYS.join(", ")));
    }
    let is_listed = |date: &Date| {
        let name = WEEKDAYS[date.weekday().to_monday_zero_offset() as usize];
        schedule.weekdays.as_ref().is_none_or(|days| days.iter().any(|day| day == name))
    };
    let dates = Vec::from_iter(from.series(jiff::Span::new().days(1)).take(schedule.days).filter(is_listed));
    if dates.is_empty() { Err("none of the days is one of weekdays".into()) } else { Ok(dates) }
}
