//! The times of single values. The twin tries each round, and reads the times from the JSON.

use serde_json::Value;

use super::{Asked, Twin, is_personal, max_of, time_keys};

impl Twin {
    fn times<'a>(&'a self, asked: &'a Asked, field: &'a str) -> impl Iterator<Item = i64> {
        asked
            .keys
            .iter()
            .filter_map(move |(name, value)| self.create["choice_times"][name][value][field].as_i64())
    }

    pub(super) fn latest(&self, asked: &Asked, field: &str) -> i64 {
        self.times(asked, field).max().unwrap_or(0)
    }

    pub(super) fn earliest(&self, asked: &Asked, field: &str) -> i64 {
        self.times(asked, field).min().unwrap_or(i64::MAX)
    }

    pub(super) fn expiry(&self, asked: &Asked) -> i64 {
        let round = asked.keys["round"].parse().unwrap();
        let end =
            if self.create["valid_for_round"] == true { self.round_end(round) } else { self.valid_until() };
        end.min(self.earliest(asked, "valid_until"))
    }

    /// Whether the choice is open at some time of a round, from now on.
    pub(super) fn is_open_in(&self, asked: &Asked, round: i64) -> bool {
        let start = (1_000 + (round - 1).max(0) * 5_000).max(self.now).max(self.latest(asked, "opens_at"));
        let expiry = self.earliest(asked, "valid_until");
        let ends = [self.round_end(round), self.valid_until(), self.earliest(asked, "closes_at"), expiry];
        ends.iter().all(|end| start < *end) && self.latest(asked, "valid_from") < expiry
    }

    pub(super) fn has_closed(&self, asked: &Asked) -> bool {
        let last = self.number("/campaign_rounds/count");
        self.create["choice_times"].is_object()
            && !(last.min(1)..=last).any(|round| self.is_open_in(asked, round))
    }

    pub(super) fn has_zero_limit(&self, asked: &Asked) -> bool {
        self.limits().iter().any(|(_, limit)| {
            (self.was_resized || max_of(limit, &asked.keys) == 0) && self.counter(limit, asked).0 == 0
        })
    }

    /// The first later round in which the claim would win, as things are.
    pub(super) fn next_round(&self, asked: &Asked) -> Option<i64> {
        (self.round + 1..=self.number("/campaign_rounds/count")).find(|round| {
            let keys = asked.keys.clone().into_iter().chain(time_keys(*round)).collect();
            let next = Asked { keys, ..asked.clone() };
            self.stop(&next.keys) != Some(true)
                && self.is_open_in(asked, *round)
                && self.full(&next).is_empty()
        })
    }

    pub(super) fn can_be_served(&self, asked: &Asked) -> bool {
        self.now < self.earliest(asked, "valid_until")
            && self.stop(&asked.keys).is_none()
            && self.full(asked).iter().all(|(_, limit)| is_personal(limit))
    }

    pub(super) fn end_expired_places(&mut self) {
        while let Some(place) =
            self.waitlist.iter().position(|asked| self.earliest(asked, "valid_until") <= self.now)
        {
            self.left.push(self.waitlist.remove(place));
            self.reached.insert("a place for an expired value");
        }
    }

    pub(super) fn keeps_times(&self, changed: &Value) -> bool {
        let is_kept = |(name, value): &(&str, &str)| {
            let both = |field: &str, default| {
                [&self.create, changed]
                    .map(|create| create["choice_times"][name][value][field].as_i64().unwrap_or(default))
            };
            let opens = both("opens_at", 0);
            let (from, until) = (both("valid_from", 0), both("valid_until", i64::MAX));
            self.now < opens[0]
                || !self.is_claimed(name, value)
                || opens[0] == opens[1] && from[1] <= from[0] && until[0] <= until[1]
        };
        let after = Twin::new(changed);
        super::super::TIMED_VALUES.iter().all(is_kept)
            && self.wins.iter().all(|win| {
                after.latest(&win.asked, "valid_from") <= self.latest(&win.asked, "valid_from")
                    && after.earliest(&win.asked, "valid_until") >= self.earliest(&win.asked, "valid_until")
            })
    }
}
