//! The rounds of a campaign, and their periods.

use alloc::{boxed::Box, format, vec::Vec};

use serde_json::Value as Json;

use super::json::{Parsed, number, object, word};
use crate::{Timestamp, Zone, limits};

/// Longest round and longest distance between rounds, in seconds (366 days).
const LONGEST: u32 = 366 * 86_400;

/// When a campaign opens again. Rounds count from 1, and never overlap.
#[derive(Debug)]
pub struct Rounds {
    starts: Starts,
    /// `None` if a round lasts until the next one begins.
    open_seconds: Option<u32>,
    /// No round stays open beyond midnight in this zone.
    midnight_zone: Option<Zone>,
    periods: Vec<(Box<str>, Periods)>,
}

#[derive(Debug)]
enum Starts {
    Every { seconds: u32, count: u32 },
    At(Vec<Timestamp>),
}

/// Rounds that a limit counts together. Periods count from 1.
#[derive(Clone, Debug)]
pub(super) enum Periods {
    /// Each has so many rounds.
    Every(u32),
    /// They begin with these rounds. The first is 1.
    From(Vec<u32>),
}

/// The fields of the setting `rounds`. The last six only record how people have written `at`.
const FIELDS: [&str; 12] = [
    "every_seconds",
    "count",
    "at",
    "open_seconds",
    "midnight_zone",
    "periods",
    "daily",
    "zone",
    "from",
    "days",
    "weekdays",
    "except",
];

impl Rounds {
    /// Parses the setting `rounds`. Rounds start at a fixed interval or at listed times, and must not
    /// overlap.
    pub(super) fn parse(json: &Json) -> Parsed<Rounds> {
        let fields = object(json, &FIELDS)?;
        let field =
            |name: &str, most: u32| fields.get(name).map(|json| number(json, name, 1..=most)).transpose();
        let count = field("count", limits::ROUNDS)?;
        let open_seconds = field("open_seconds", LONGEST)?;

        let starts = match (field("every_seconds", LONGEST)?, fields.get("at")) {
            (Some(seconds), None) => Starts::Every { seconds, count: count.unwrap_or(limits::ROUNDS) },
            (None, Some(times)) => Starts::At(parse_times(times, count)?),
            _ => return Err("give the whole schedule, with one of daily, every_seconds and at".into()),
        };

        let shortest_ms = match &starts {
            Starts::Every { seconds, .. } => i64::from(*seconds) * 1_000,
            Starts::At(times) => times.windows(2).map(|pair| pair[1].0 - pair[0].0).min().unwrap_or(i64::MAX),
        };
        if open_seconds.is_some_and(|open| i64::from(open) * 1_000 > shortest_ms) {
            return Err(format!(
                "open_seconds can be {} at most, because rounds cannot overlap",
                shortest_ms / 1_000
            ));
        }

        let periods = fields.get("periods").map(parse_periods).transpose()?.unwrap_or_default();
        let midnight_zone = match fields.get("midnight_zone") {
            Some(json) => {
                Some(json.as_str().and_then(Zone::parse).ok_or("midnight_zone must be a time zone")?)
            }
            None => None,
        };
        Ok(Rounds { starts, open_seconds, midnight_zone, periods })
    }

    /// Number of rounds.
    pub fn count(&self) -> u32 {
        match &self.starts {
            Starts::Every { count, .. } => *count,
            Starts::At(times) => times.len() as u32,
        }
    }

    /// The first time of a list. `None` for regular rounds, which begin at `opens_at`.
    pub fn first_listed(&self) -> Option<Timestamp> {
        if let Starts::At(times) = &self.starts { Some(times[0]) } else { None }
    }

    /// Whether only the start of the next round can make a round end earlier in one of these than in the
    /// other.
    pub(crate) fn both_last_until_next(&self, other: &Rounds) -> bool {
        self.open_seconds.or(other.open_seconds).is_none() && self.midnight_zone == other.midnight_zone
    }

    /// The end that a round of these would have if, like those of `other`, it ended at midnight.
    pub(crate) fn end_with_midnight_of(&self, other: &Rounds, opens_at: Timestamp, round: u32) -> Timestamp {
        let end = self.end(opens_at, round);
        other
            .midnight_zone
            .as_ref()
            .map_or(end, |zone| end.min(zone.end_of_days(self.start(opens_at, round), 1)))
    }

    pub(crate) fn start(&self, opens_at: Timestamp, round: u32) -> Timestamp {
        match &self.starts {
            Starts::Every { seconds, .. } => {
                Timestamp(opens_at.0.saturating_add(i64::from(round - 1) * i64::from(*seconds) * 1_000))
            }
            Starts::At(times) => times.get(round as usize - 1).copied().unwrap_or(Timestamp::NEVER),
        }
    }

    pub(crate) fn end(&self, opens_at: Timestamp, round: u32) -> Timestamp {
        let start = self.start(opens_at, round);
        let end = match self.open_seconds {
            Some(seconds) => start.plus_seconds(seconds),
            None => self.start(opens_at, round + 1),
        };
        self.midnight_zone.as_ref().map_or(end, |zone| end.min(zone.end_of_days(start, 1)))
    }

    /// Reads the number of a round from `first` on.
    pub(super) fn coming(&self, text: &str, first: u32) -> Parsed<u32> {
        let number = text.parse().ok().filter(|number| (first..=self.count()).contains(number));
        number.ok_or_else(|| format!("round must be {first} to {}. Earlier rounds have ended", self.count()))
    }

    /// Number of rounds that have begun.
    pub(crate) fn begun(&self, opens_at: Timestamp, now: Timestamp) -> u32 {
        match &self.starts {
            Starts::Every { .. } if now < opens_at => 0,
            Starts::Every { seconds, count } => {
                (now.0.abs_diff(opens_at.0) / (u64::from(*seconds) * 1_000) + 1).min((*count).into()) as u32
            }
            Starts::At(times) => times.partition_point(|start| *start <= now) as u32,
        }
    }

    /// The period that a key names. `round` is the period of one round.
    pub(super) fn period(&self, key: &str) -> Option<Periods> {
        let named = self.periods.iter().find(|(name, _)| **name == *key).map(|(_, period)| period.clone());
        named.or((key == "round").then_some(Periods::Every(1)))
    }

    pub(super) fn period_names(&self) -> impl Iterator<Item = &str> {
        self.periods.iter().map(|(name, _)| &**name)
    }
}

impl Periods {
    /// Number of the period that has this round.
    pub(super) fn of(&self, round: u32) -> u32 {
        match self {
            Periods::Every(rounds) => round.div_ceil(*rounds),
            Periods::From(firsts) => firsts.partition_point(|first| *first <= round) as u32,
        }
    }

    /// First round of the period after that of this round.
    pub(super) fn next(&self, round: u32) -> Option<u32> {
        self.first_round(self.of(round) + 1)
    }

    /// First round of the period with this number.
    pub(super) fn first_round(&self, number: u32) -> Option<u32> {
        let earlier = number.checked_sub(1)?;
        match self {
            Periods::Every(rounds) => Some(earlier * rounds + 1),
            Periods::From(firsts) => firsts.get(earlier as usize).copied(),
        }
    }
}

/// The log has times in ms.
fn parse_times(json: &Json, count: Option<u32>) -> Parsed<Vec<Timestamp>> {
    let time = |json: &Json| json.as_i64().filter(|ms| *ms >= 0).map(Timestamp);
    let times: Option<Vec<Timestamp>> = json.as_array().and_then(|list| list.iter().map(time).collect());
    match times.filter(|times| !times.is_empty()) {
        None => Err("at must be a list of times".into()),
        Some(times) if !times.is_sorted_by(|a, b| a < b) => {
            Err("each time of at must be later than the one before".into())
        }
        Some(times) if count.is_some_and(|count| count as usize != times.len()) => {
            Err("count differs from the number of times in at".into())
        }
        Some(times) => Ok(times),
    }
}

fn parse_periods(json: &Json) -> Parsed<Vec<(Box<str>, Periods)>> {
    let most = limits::PERIODS;
    let fields = json.as_object().filter(|fields| fields.len() <= most);
    let fields = fields.ok_or_else(|| {
        format!("periods must be an object with up to {most} names, such as {{\"week\":7}}")
    })?;
    fields.iter().map(|(name, json)| Ok((name.as_str().into(), parse_period(name, json)?))).collect()
}

/// Parses the number of rounds in each period, or the list of their first rounds.
fn parse_period(name: &str, json: &Json) -> Parsed<Periods> {
    if matches!(word(name)?, "round" | "user") {
        return Err(format!("a period cannot have the name {name}"));
    }

    let round = |json| number(json, name, 1..=limits::ROUNDS);
    let Some(list) = json.as_array() else { return Ok(Periods::Every(round(json)?)) };

    let firsts: Vec<u32> = list.iter().map(round).collect::<Parsed<_>>()?;
    if firsts.first() != Some(&1) || !firsts.is_sorted_by(|earlier, later| earlier < later) {
        return Err(format!("{name} must list the first round of each period in order, such as [1,4,11]"));
    }
    Ok(Periods::From(firsts))
}
