//! Divides daily rounds into the periods of the local calendar. A round belongs to the day on which it opens.

use std::{fmt, ops::Range};

use dibs_model::When;
use jiff::{
    ToSpan,
    civil::{Date, DateTime, Time},
};

use crate::daily::weekday_of;

/// A local date or time that names rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// Such as `2027-05-05`.
    Date(Date),
    /// Such as `2027-05-05T14:00`.
    Time(DateTime),
}

impl Moment {
    /// `None` for any other text, also for a time with an offset.
    pub fn parse(text: &str) -> Option<Moment> {
        if let Ok(date) = Date::strptime("%F", text) {
            return Some(Moment::Date(date));
        }
        // TOML writes a time with its seconds.
        ["%FT%R", "%FT%T"].iter().find_map(|format| DateTime::strptime(format, text).ok()).map(Moment::Time)
    }

    /// Its first instant.
    pub fn start(self) -> DateTime {
        match self {
            Moment::Date(date) => date.into(),
            Moment::Time(time) => time,
        }
    }

    /// The same name in the log.
    pub fn when(self) -> When {
        let since_1970 = self.start().duration_since(DateTime::constant(1970, 1, 1, 0, 0, 0, 0));
        let time = When::Time(since_1970.as_millis() as i64);
        if matches!(self, Moment::Date(_)) { time.date() } else { time }
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Moment::Date(date) => write!(f, "{date}"),
            Moment::Time(time) => {
                write!(f, "{}", time.strftime(if time.second() == 0 { "%FT%R" } else { "%FT%T" }))
            }
        }
    }
}

/// A way to divide rounds into periods.
#[derive(Clone, Debug, PartialEq)]
pub enum Division {
    /// By day.
    Days,
    /// By week, from Monday.
    Weeks,
    /// By month.
    Months,
    /// Periods begin at these moments, which are in order. Earlier rounds form a period too.
    From(Vec<Moment>),
    /// Each period has so many rounds.
    Every(u32),
    /// Periods begin with these rounds, which are in order.
    Firsts(Vec<u32>),
}

impl Division {
    /// The one that `day`, `week` or `month` means.
    pub fn of_calendar(key: &str) -> Option<Division> {
        match key {
            "day" => Some(Division::Days),
            "week" => Some(Division::Weeks),
            "month" => Some(Division::Months),
            _ => None,
        }
    }
}

/// Rounds that a limit counts together. It has at least one.
#[derive(Clone, Debug, PartialEq)]
pub struct Period {
    /// The numbers of its rounds.
    pub rounds: Range<u32>,
    /// Its beginning, which can be a day without rounds.
    pub name: Moment,
    end: DateTime,
}

impl Period {
    /// The day on which it begins.
    pub fn date(&self) -> Date {
        self.name.start().date()
    }

    /// The name of that day, such as `sat`.
    pub fn weekday(&self) -> &'static str {
        weekday_of(self.date())
    }
}

/// The local start of each round.
pub struct LocalRounds(Vec<DateTime>);

impl LocalRounds {
    /// `starts` are in ms, and in order.
    pub fn new(zone: &str, starts: &[i64]) -> Result<LocalRounds, String> {
        let zone = crate::zone(zone)?;
        let local = |ms: &i64| jiff::Timestamp::from_millisecond(*ms).map(|at| zone.to_datetime(at));
        starts.iter().map(local).collect::<Result<_, _>>().map(LocalRounds).map_err(|error| error.to_string())
    }

    /// The numbers of the rounds on a date, or of the one at a time.
    pub fn rounds_at(&self, moment: Moment) -> Range<u32> {
        let end = match moment {
            Moment::Date(date) => self.0.partition_point(|start| start.date() <= date),
            Moment::Time(time) => self.0.partition_point(|start| *start <= time),
        };
        self.0.partition_point(|start| *start < moment.start()) as u32 + 1..end as u32 + 1
    }

    /// The date of a round, with its time if that day has several.
    pub fn name_of(&self, round: u32) -> Moment {
        let start = self.0[round as usize - 1];
        let date = Moment::Date(start.date());
        if self.rounds_at(date).len() == 1 { date } else { Moment::Time(start) }
    }

    /// The periods that have rounds, in order.
    pub fn divide(&self, division: &Division) -> Vec<Period> {
        let mut periods: Vec<Period> = Vec::new();
        for (round, start) in (1..).zip(&self.0) {
            match periods.last_mut() {
                Some(period) if *start < period.end => period.rounds.end += 1,
                _ => {
                    let (name, end) = self.span_around(round, division);
                    periods.push(Period { rounds: round..round + 1, name, end });
                }
            }
        }
        periods
    }

    /// The beginning and the end of the period that has this first round.
    fn span_around(&self, round: u32, division: &Division) -> (Moment, DateTime) {
        let start = self.0[round as usize - 1];
        let date = start.date();
        let from = |first: Date, length| (Moment::Date(first), first.saturating_add(length).into());
        let until = |next: Option<Moment>| next.map_or(DateTime::MAX, Moment::start);
        let up_to_round = |next: Option<u32>| {
            (
                self.beginning_of(round).unwrap_or(Moment::Date(date)),
                until(next.and_then(|n| self.beginning_of(n))),
            )
        };

        match division {
            Division::Days => from(date, 1.day()),
            Division::Weeks => {
                from(date.saturating_sub(date.weekday().to_monday_zero_offset().days()), 1.week())
            }
            Division::Months => from(date.first_of_month(), 1.month()),
            Division::From(moments) => {
                let (begun, coming) =
                    moments.split_at(moments.partition_point(|first| first.start() <= start));
                (begun.last().copied().unwrap_or(Moment::Date(date)), until(coming.first().copied()))
            }
            Division::Every(length) => up_to_round(Some(round.saturating_add(*length))),
            Division::Firsts(firsts) => {
                up_to_round(firsts.get(firsts.partition_point(|first| *first <= round)).copied())
            }
        }
    }

    /// The moment from which a period with this first round counts: its date, if it is the first of that day.
    fn beginning_of(&self, round: u32) -> Option<Moment> {
        let start = *self.0.get(round as usize - 1)?;
        let date = Moment::Date(start.date());
        let is_first_of_day = start.time() == Time::midnight() || self.rounds_at(date).start == round;
        Some(if is_first_of_day { date } else { Moment::Time(start) })
    }
}

/// The index of the period that has a moment, even if that is on a day off.
pub fn find_period(periods: &[Period], moment: Moment) -> Option<usize> {
    let index = periods.partition_point(|period| period.end <= moment.start());
    (periods.get(index)?.name.start() <= moment.start()).then_some(index)
}
