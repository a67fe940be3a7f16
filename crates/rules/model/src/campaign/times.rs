//! The times that follow from a definition. Rounds count from 1. A campaign without rounds has the one
//! round 0.

use super::settings::CampaignSpec;
use crate::{Timestamp, allotment::Times};

/// The start of a time in which claims can win.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Opening {
    /// Its round.
    pub round: u32,
    /// The start of that round, or the later opening of a value.
    pub at: Timestamp,
}

impl CampaignSpec {
    /// Whether people can have pressed by this time.
    pub fn has_begun(&self, now: Timestamp) -> bool {
        !self.draft && now >= self.opens_at
    }

    /// Whether the schedule lets a claim win by this time, if the campaign is published.
    pub fn is_winnable_by(&self, time: Timestamp) -> bool {
        self.opens_at <= time && self.draw_end(1).is_none_or(|first_draw| first_draw <= time)
    }

    /// First time at which no claim can win any more: `closes_at`, or the end of the last round.
    pub fn ends_at(&self) -> Timestamp {
        let last_end = self.allotment.rounds().map(|rounds| rounds.end(self.opens_at, rounds.count()));
        last_end.map_or(self.closes_at, |end| end.min(self.closes_at))
    }

    /// Number of rounds, without regard to `closes_at`.
    pub fn round_count(&self) -> u32 {
        self.allotment.rounds().map_or(0, |rounds| rounds.count())
    }

    /// The latest round that has begun at this time. 0 before the first one.
    pub fn round_at(&self, now: Timestamp) -> u32 {
        self.scheduled_round_at(now.min(Timestamp(self.closes_at.0.saturating_sub(1))))
    }

    /// Like [`CampaignSpec::round_at`], without regard to `closes_at`.
    pub fn scheduled_round_at(&self, now: Timestamp) -> u32 {
        self.allotment.rounds().map_or(0, |rounds| rounds.begun(self.opens_at, now))
    }

    /// When a round begins. [`Timestamp::NEVER`] if there is no such round before `closes_at`.
    pub fn round_start(&self, round: u32) -> Timestamp {
        let start = match self.allotment.rounds() {
            Some(rounds) if (1..=rounds.count()).contains(&round) => rounds.start(self.opens_at, round),
            None if round == 0 => self.opens_at,
            _ => Timestamp::NEVER,
        };
        if start < self.closes_at { start } else { Timestamp::NEVER }
    }

    /// When a round ends, without regard to `closes_at`. Round 0 never does.
    pub fn round_end(&self, round: u32) -> Timestamp {
        let rounds = self.allotment.rounds().filter(|rounds| (1..=rounds.count()).contains(&round));
        rounds.map_or(Timestamp::NEVER, |rounds| rounds.end(self.opens_at, round))
    }

    /// Whether this time is before the opening or between two rounds.
    pub fn is_before_round(&self, now: Timestamp) -> bool {
        match self.allotment.rounds().map(|_| self.round_at(now)) {
            None => now < self.opens_at,
            Some(round) => round == 0 || now >= self.round_end(round),
        }
    }

    /// The round that is open at this time, or else the next one, or else the last one.
    pub fn round_to_claim(&self, now: Timestamp) -> u32 {
        let round = if self.draft { 0 } else { self.round_at(now) };
        let waits = round == 0 || self.is_before_round(now);
        round + u32::from(waits && self.round_start(round + 1) != Timestamp::NEVER)
    }

    /// The next time after `now` at which the campaign, a round or a value opens.
    pub fn next_opening(&self, now: Timestamp) -> Option<Timestamp> {
        let round = self.allotment.rounds().map_or(0, |_| self.round_at(now) + 1);
        let of_value = Some(self.allotment.next_opening(now)).filter(|at| *at < self.ends_at());
        let starts = of_value.into_iter().chain([self.round_start(round)]);
        starts.filter(|start| now < *start && *start != Timestamp::NEVER).min()
    }

    /// The opening of a combination with these times that is in effect at `from`, or else its next one.
    /// `None` if it never opens again.
    pub fn opening_from(&self, times: Times, from: Timestamp) -> Option<Opening> {
        let from = from.max(times.opens_at).max(self.opens_at);
        let round = self.round_at(from) + u32::from(self.is_before_round(from));
        let at = self.round_start(round).max(times.opens_at);
        let end = times.claims_end().min(self.closes_at).min(self.validity.until);
        (at.max(from) < end).then_some(Opening { round, at })
    }

    /// When a combination with these times opens for the first time, without regard to any end.
    pub fn first_opening(&self, times: Times) -> Timestamp {
        let first_round = self.allotment.rounds().map(|rounds| rounds.start(self.opens_at, 1));
        first_round.unwrap_or(self.opens_at).max(times.opens_at)
    }

    /// Whether `choice_times` lets no value be open from this time on.
    #[inline]
    pub fn have_values_closed(&self, now: Timestamp) -> bool {
        self.allotment.has_times() && self.opening_from(self.allotment.span(), now).is_none()
    }

    /// First time at which a coupon can no longer be redeemed, apart from the times of its choice.
    /// [`Timestamp::NEVER`] if it always can.
    pub fn coupon_end(&self, round: u32, won_at: Timestamp) -> Timestamp {
        if self.valid_for_round {
            self.round_end(round)
        } else {
            self.validity.end(won_at, self.valid_zone.as_ref())
        }
    }

    /// Last time at which a reservation can be confirmed, if it has these seconds.
    pub fn deadline(&self, round: u32, won_at: Timestamp, seconds: u32) -> Timestamp {
        let earliest = Some(self.hold_until).filter(|at| *at != Timestamp::NEVER);
        let deadline = won_at.plus_seconds(seconds).max(earliest.unwrap_or(won_at));
        // A reservation that ends with its round must be free when the next one begins.
        if self.hold_for_round { deadline.min(Timestamp(self.round_end(round).0 - 1)) } else { deadline }
    }

    /// First time after which an attempt cannot take part in the draw of a round. `None` if nothing is drawn.
    pub fn draw_end(&self, round: u32) -> Option<Timestamp> {
        let start = match self.allotment.rounds() {
            Some(rounds) => rounds.start(self.opens_at, round.clamp(1, rounds.count())),
            None => self.opens_at,
        };
        (self.draw_seconds > 0).then(|| start.plus_seconds(self.draw_seconds))
    }
}
