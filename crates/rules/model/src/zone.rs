//! A time zone as a campaign stores it. It has its own offsets, so that no later database of zones changes a
//! verdict.

use alloc::{boxed::Box, format, string::String, sync::Arc, vec::Vec};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

use crate::{Timestamp, ids::DAY_MS};

const MINUTE_MS: i64 = 60_000;

/// The offsets of a time zone. Its text is the name, and then `FROM:OFFSET` for each offset, both in minutes:
/// `Asia/Seoul 0:540`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Zone {
    text: Box<str>,
    /// The time from which each offset holds, and the offset in ms. In order, and not empty.
    offsets: Arc<[(Timestamp, i64)]>,
}

impl Zone {
    /// The text of a zone with these offsets, each with the time from which it holds, and in seconds.
    pub fn text_of(name: &str, offsets: impl Iterator<Item = (Timestamp, i32)>) -> String {
        offsets.fold(name.into(), |text, (from, seconds)| {
            format!("{text} {}:{}", from.0 / MINUTE_MS, seconds / 60)
        })
    }

    /// The name in the text of a zone.
    pub fn name_in(text: &str) -> &str {
        text.split(' ').next().unwrap_or_default()
    }

    /// Reads the text of a zone.
    pub fn parse(text: &str) -> Option<Zone> {
        let offset = |word: &str| {
            let (from, minutes) = word.split_once(':')?;
            let minutes = minutes.parse::<i64>().ok().filter(|minutes| (-1_440..=1_440).contains(minutes))?;
            Some((Timestamp(i64::from(from.parse::<u32>().ok()?) * MINUTE_MS), minutes * MINUTE_MS))
        };
        let offsets: Vec<_> = text.split(' ').skip(1).map(offset).collect::<Option<_>>()?;
        let is_valid = !offsets.is_empty() && offsets.is_sorted_by(|a, b| a.0 < b.0);
        is_valid.then(|| Zone { text: text.into(), offsets: offsets.into() })
    }

    /// The text that [`Zone::parse`] reads.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Such as `Asia/Seoul`.
    pub fn name(&self) -> &str {
        Zone::name_in(&self.text)
    }

    /// What the local clocks show at a time, in ms since their 1970-01-01 00:00.
    pub(crate) fn local_ms(&self, at: Timestamp) -> i64 {
        at.0.saturating_add(self.offsets[self.index_at(at)].1)
    }

    fn index_at(&self, at: Timestamp) -> usize {
        self.offsets.partition_point(|(since, _)| *since <= at).saturating_sub(1)
    }

    /// The end of so many local days, of which the day of `from` is the first.
    pub fn end_of_days(&self, from: Timestamp, days: u32) -> Timestamp {
        let current = self.index_at(from);
        let day = self.local_ms(from).div_euclid(DAY_MS);
        let midnight = (day + i64::from(days)).saturating_mul(DAY_MS);
        let mut end = Timestamp(midnight.saturating_sub(self.offsets[current].1));
        for (since, offset) in &self.offsets[current + 1..] {
            if end < *since {
                break;
            }
            // If the clocks skip midnight, the day begins with their change.
            end = Timestamp(midnight.saturating_sub(*offset)).max(*since);
        }
        end
    }
}

impl Serialize for Zone {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for Zone {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Zone, D::Error> {
        Zone::parse(&String::deserialize(from)?)
            .ok_or_else(|| Error::custom("expected a zone with its offsets"))
    }
}
