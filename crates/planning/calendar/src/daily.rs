//! Rounds at the same local times of each day.

use std::{collections::BTreeSet, ops::Range};

use dibs_model::{Timestamp, limits::ROUNDS};
use jiff::civil::{Date, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

/// Longest `days` (10 years).
const DAYS: usize = 3_660;
/// The names of the days, from Monday.
pub const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

/// The same local times on each day.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DailySchedule {
    /// Local times of each day, such as `10:00`.
    pub daily: Vec<String>,
    /// The time zone, such as `Asia/Seoul`.
    pub zone: String,
    /// The first day, such as `2027-05-01`.
    pub from: String,
    /// Number of calendar days.
    pub days: usize,
    /// The days that have rounds. Absent means all.
    pub weekdays: Option<Vec<String>>,
    /// Dates without rounds, such as `2027-05-05`.
    pub except: Option<Vec<String>>,
}

/// The times that a schedule gives.
pub struct DailyTimes {
    /// The start of each round, in ms.
    pub starts: Vec<i64>,
    /// The first daily time after the last day.
    pub end: Timestamp,
}

impl DailySchedule {
    /// The names of its fields in `rounds`.
    pub const FIELDS: [&str; 6] = ["daily", "zone", "from", "days", "weekdays", "except"];

    /// The local day that contains a time, in ms.
    pub fn day_of(&self, ms: i64) -> Option<Range<i64>> {
        let local =
            jiff::Timestamp::from_millisecond(ms).ok()?.to_zoned_datetime(crate::zone(&self.zone).ok()?);
        let start = local.start_of_day().ok()?;
        let end = local.tomorrow().ok()?.start_of_day().ok()?;
        Some(start.timestamp().as_millisecond()..end.timestamp().as_millisecond())
    }

    /// The date of `except` that contains a time, in ms.
    pub fn holiday_at(&self, ms: i64) -> Option<Date> {
        let local =
            jiff::Timestamp::from_millisecond(ms).ok()?.to_zoned_datetime(crate::zone(&self.zone).ok()?);
        self.holidays().ok()?.into_iter().find(|holiday| *holiday == local.date())
    }

    /// Computes its times. One that the clocks skip comes so much later, and merges with a round that starts
    /// then. Of a time that occurs twice, the first counts.
    pub fn times(&self) -> Result<DailyTimes, String> {
        let zone = crate::zone(&self.zone)?;
        let from: Date = self.from.parse().map_err(|_| "from must be a date, such as 2027-05-01")?;
        if !(1..=DAYS).contains(&self.days)
            || !(1..=ROUNDS as usize).contains(&(self.days * self.daily.len()))
        {
            return Err(format!(
                "days must be 1 to {DAYS}, and give 1 to {ROUNDS} rounds with the times of daily"
            ));
        }

        let mut times: Vec<Time> = self
            .daily
            .iter()
            .map(|text| time_of_day(text))
            .collect::<Option<_>>()
            .ok_or("daily must have times such as 10:00")?;
        times.sort();
        if !times.is_sorted_by(|a, b| a < b) {
            return Err("daily has a time twice".into());
        }

        // The last round ends when the first one of the day after would start.
        let dates = self.dates(from)?;
        let after = from.saturating_add(jiff::Span::new().days(self.days as i64)).to_datetime(times[0]);
        let local = dates.iter().flat_map(|day| times.iter().map(|time| day.to_datetime(*time)));
        let starts = local.chain([after]).map(|time| zone.to_timestamp(time).map(|at| at.as_millisecond()));
        let mut starts = starts.collect::<Result<BTreeSet<i64>, _>>().map_err(|error| error.to_string())?;

        let end = Timestamp(starts.pop_last().expect("it has the time after the last day"));
        Ok(DailyTimes { starts: Vec::from_iter(starts), end })
    }

    /// The days that have rounds.
    fn dates(&self, from: Date) -> Result<Vec<Date>, String> {
        if let Some(unknown) = self.weekdays.iter().flatten().find(|day| !WEEKDAYS.contains(&day.as_str())) {
            return Err(format!("weekdays has {unknown:?}. Use {}", WEEKDAYS.join(", ")));
        }
        let holidays = self.holidays()?;
        let is_listed = |date: &Date| {
            self.weekdays.as_ref().is_none_or(|days| days.iter().any(|day| day == weekday_of(*date)))
        };
        let mut dates =
            Vec::from_iter(from.series(jiff::Span::new().days(1)).take(self.days).filter(is_listed));
        if dates.is_empty() {
            return Err("none of the days is one of weekdays".into());
        }

        dates.retain(|date| !holidays.contains(date));
        if dates.is_empty() { Err("except leaves no day".into()) } else { Ok(dates) }
    }

    /// The dates of `except`.
    fn holidays(&self) -> Result<BTreeSet<Date>, String> {
        let texts = self.except.as_deref().unwrap_or_default();
        if texts.len() > DAYS {
            return Err(format!("except can have up to {DAYS} dates"));
        }
        let parse = |text: &String| {
            Date::strptime("%F", text)
                .map_err(|_| format!("except has {text:?}. Use dates such as 2027-05-05"))
        };
        texts.iter().map(parse).collect()
    }

    /// Whether a weekday, or a holiday among its days, has no rounds.
    pub fn has_days_off(&self) -> bool {
        let lacks_weekday =
            |days: &Vec<String>| WEEKDAYS.iter().any(|name| days.iter().all(|day| day != name));
        self.weekdays.as_ref().is_some_and(lacks_weekday) || !self.split_holidays().0.is_empty()
    }

    /// The dates of `except` that are among its days, and the others.
    pub fn split_holidays(&self) -> (Vec<Date>, Vec<Date>) {
        let Ok(from) = self.from.parse::<Date>() else { return (Vec::new(), Vec::new()) };
        let days = from..from.saturating_add(jiff::Span::new().days(self.days.min(DAYS) as i64));
        self.holidays().unwrap_or_default().into_iter().partition(|date| days.contains(date))
    }
}

pub(crate) fn weekday_of(date: Date) -> &'static str {
    WEEKDAYS[date.weekday().to_monday_zero_offset() as usize]
}

/// Reads a time such as 10:00. People also write 9:00.
fn time_of_day(text: &str) -> Option<Time> {
    if text.contains(':') { format!("{text:0>5}").parse().ok() } else { None }
}
