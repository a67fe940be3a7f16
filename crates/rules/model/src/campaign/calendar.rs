//! Names rounds by their local date and time, which stay when other rounds are added or removed.

use core::ops::{Range, RangeInclusive};

use serde::{Deserialize, Serialize};

use super::settings::CampaignSpec;
use crate::{Zone, ids::DAY_MS};

/// A name of some rounds. Its JSON is a format of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum When {
    /// The round with this number.
    Number(u32),
    /// All rounds of a local day, in days since 1970-01-01.
    Date(i64),
    /// The round that starts at a local time, in ms since 1970-01-01 00:00.
    Time(i64),
}

impl When {
    /// The date of a time. A date and a number stay as they are.
    #[must_use]
    pub fn date(self) -> When {
        if let When::Time(ms) = self { When::Date(ms.div_euclid(DAY_MS)) } else { self }
    }

    /// The first and the last local time that it covers, in ms. `None` for a number.
    pub fn local_times(self) -> Option<RangeInclusive<i64>> {
        match self {
            When::Number(_) => None,
            When::Date(day) => {
                Some(day.saturating_mul(DAY_MS)..=day.saturating_mul(DAY_MS).saturating_add(DAY_MS - 1))
            }
            When::Time(ms) => Some(ms..=ms),
        }
    }
}

impl CampaignSpec {
    /// The local time of a round that the campaign has. Without a zone, it has only its number.
    pub fn when(&self, round: u32, zone: Option<&Zone>) -> When {
        match (self.allotment.rounds(), zone) {
            (Some(rounds), Some(zone)) => When::Time(zone.local_ms(rounds.start(self.opens_at, round))),
            _ => When::Number(round),
        }
    }

    /// The numbers of the rounds with this name, without regard to `closes_at`.
    pub fn rounds_at(&self, when: When, zone: Option<&Zone>) -> Range<u32> {
        let end = self.round_count() + 1;
        match (when, when.local_times(), zone) {
            (When::Number(round), ..) if (1..end).contains(&round) => round..round + 1,
            (_, Some(times), Some(_)) => {
                let first = first_where(1..end, |round| self.when(round, zone) >= When::Time(*times.start()));
                first..first_where(first..end, |round| self.when(round, zone) > When::Time(*times.end()))
            }
            _ => 0..0,
        }
    }
}

/// A binary search for the number from which on a condition holds.
fn first_where(mut numbers: Range<u32>, holds: impl Fn(u32) -> bool) -> u32 {
    while !numbers.is_empty() {
        let middle = numbers.start.midpoint(numbers.end);
        if holds(middle) { numbers.end = middle } else { numbers.start = middle + 1 }
    }
    numbers.start
}
