//! Stores and rounds that an operator has paused or ended.

use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};

use dibs_model::{
    Allotment, CampaignSpec, Counter, Keys, Shortage, Timestamp, Verdict, Zone, allotment::Part,
    limits::STOPPED_PARTS,
};

use super::{Campaign, futility::Futility};
use crate::{
    encoding::{Encoded, Reader, encode_fields},
    queue::WaitingClaim,
};

/// How a part is stopped. `Closed` takes precedence over `Paused`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stop {
    /// Its claims are refused, and its waitlist waits.
    Paused,
    /// It has no units any more.
    Closed,
}

#[derive(Default)]
pub(super) struct Parts {
    stops: BTreeMap<Part, Stop>,
    /// When staff added a value with a change. The definition also gives it units in earlier rounds.
    added_at: BTreeMap<Part, Timestamp>,
    /// When staff ended a part. Only reports read this and `added_at`.
    ended_at: BTreeMap<Part, Timestamp>,
}

encode_fields!(Parts { stops, added_at, ended_at });

impl Encoded for Part {
    fn encode_into(&self, out: &mut Vec<u8>) {
        (self.round, self.value.unwrap_or((u8::MAX, 0))).encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<Part> {
        let (round, value): (u32, (u8, u32)) = from.read()?;
        Some(Part { round, value: Some(value).filter(|(axis, _)| *axis != u8::MAX) })
    }
}

impl Encoded for Stop {
    fn encode_into(&self, out: &mut Vec<u8>) {
        (*self == Stop::Closed).encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<Stop> {
        Some(if from.read()? { Stop::Closed } else { Stop::Paused })
    }
}

impl Campaign {
    /// The parts that are paused or have ended.
    pub fn stopped_parts(&self) -> impl Iterator<Item = (Part, Stop)> {
        self.parts.stops.iter().map(|(part, stop)| (*part, *stop))
    }

    /// When staff ended this part, or one that contains it.
    pub fn part_ended_at(&self, part: Part) -> Option<Timestamp> {
        part.and_wider().iter().filter_map(|part| self.parts.ended_at.get(part)).min().copied()
    }

    /// Whether a part was added only after its round, or was ended before it opened at this time.
    pub(super) fn was_absent(&self, part: Part, opening: Timestamp) -> bool {
        let added_at = self.parts.added_at.get(&Part { round: 0, ..part });
        added_at.is_some_and(|at| self.spec().round_end(part.round) <= *at)
            || self.part_ended_at(part).is_some_and(|at| at < opening)
    }

    /// The times at which staff added or ended a part.
    pub(super) fn times_of_parts(&self) -> impl Iterator<Item = Timestamp> {
        self.parts.added_at.values().chain(self.parts.ended_at.values()).copied()
    }

    /// Whether staff have ever added or ended a part, or one is paused.
    pub(super) fn has_parts(&self) -> bool {
        self.has_stops() || self.times_of_parts().next().is_some()
    }

    pub(super) fn has_stops(&self) -> bool {
        !self.parts.stops.is_empty()
    }

    /// Number of people who wait for a part.
    pub fn waiting_for(&self, part: Part) -> u64 {
        self.waiting_in(part).count() as u64
    }

    fn waiting_in(&self, part: Part) -> impl Iterator<Item = &WaitingClaim> {
        let is_current = part.round == 0 || part.round == self.round();
        self.waitlist.iter().filter(move |claim| {
            is_current
                && part.value.is_none_or(|value| value == self.value_in(value.0, claim.shape.combination))
        })
    }

    /// The value that a combination has in an axis, as a [`Part`] names it.
    fn value_in(&self, axis: u8, combination: u32) -> (u8, u32) {
        (axis, self.spec().allotment.axes()[usize::from(axis)].part_in(combination))
    }

    /// The strongest stop on a part, or on a part that contains it. In a tie, the stop for all rounds wins.
    pub(super) fn stop_of_part(&self, part: Part) -> Option<(Stop, Part)> {
        part.and_wider()
            .into_iter()
            .filter_map(|part| Some((*self.parts.stops.get(&part)?, part)))
            .max_by_key(|(stop, _)| *stop)
    }

    /// The strongest stop that a claim meets.
    pub(super) fn stop_of(&self, round: u32, combination: u32) -> Option<(Stop, Part)> {
        if !self.has_stops() {
            return None;
        }
        let values = (0..)
            .zip(self.spec().allotment.choices())
            .map(|(axis, _)| Some(self.value_in(axis, combination)));
        let stops = values.chain([None]).filter_map(|value| self.stop_of_part(Part { round, value }));
        stops.max_by_key(|(stop, part)| (*stop, part.round == 0))
    }

    /// The strongest stop of the values that a combination has in the fixed axes.
    pub fn stop_with(&self, round: u32, combination: u32, fixed: u32) -> Option<Stop> {
        if !self.has_stops() {
            return None;
        }
        self.parts_with(round, combination, fixed).filter_map(|part| Some(self.stop_of_part(part)?.0)).max()
    }

    /// A round as a whole, and with each value that a combination has in the fixed axes.
    pub(super) fn parts_with(&self, round: u32, combination: u32, fixed: u32) -> impl Iterator<Item = Part> {
        let axes = (0..self.spec().allotment.axes().len() as u8).filter(move |axis| fixed & 1 << axis != 0);
        let values = axes.map(move |axis| Some(self.value_in(axis, combination)));
        values.chain([None]).map(move |value| Part { round, value })
    }

    /// Combines `shortage`, the refusal by limits if there is one, with the state of the claim's part (its
    /// store or round). Returns `None` if neither refuses the claim.
    ///
    /// A pause comes first, then a personal limit, then a closed part, then a shared limit. The refusal's
    /// `next_round` skips rounds that are closed for the claim.
    pub(super) fn with_stop(
        &self,
        shortage: Option<Verdict>,
        round: u32,
        combination: u32,
    ) -> Option<Verdict> {
        match (self.stop_of(round, combination), shortage) {
            (Some((Stop::Paused, _)), _) => Some(Verdict::Paused),
            (_, Some(Verdict::LimitReached(full))) => {
                Some(Verdict::LimitReached(self.skip_closed_rounds(full, 0, combination)))
            }
            // A closed part is reported like a limit of 0.
            (Some((Stop::Closed, part)), shortage) => {
                let next_round =
                    if let Some(Verdict::Full(full)) = shortage { full.next_round } else { round + 1 };
                let counter =
                    Counter::Part { axis: part.value.map(|(axis, _)| axis), has_round: part.round > 0 };
                let closed = Shortage { counter, max: 0, left: 0, next_round };
                Some(Verdict::Full(self.skip_closed_rounds(closed, round + 1, combination)))
            }
            (None, Some(Verdict::Full(full))) => {
                Some(Verdict::Full(self.skip_closed_rounds(full, 0, combination)))
            }
            (None, shortage) => shortage,
        }
    }

    /// Moves `next_round` to the first round from `from` on that is not closed for a combination. 0 means
    /// that there is none.
    fn skip_closed_rounds(&self, shortage: Shortage, from: u32, combination: u32) -> Shortage {
        let mut next = shortage.next_round.max(from);
        while next > 0
            && let Some((Stop::Closed, part)) = self.stop_of(next, combination)
        {
            let is_closed_in_all_rounds = part.round == 0;
            next = if is_closed_in_all_rounds { 0 } else { next + 1 };
        }

        let is_coming = shortage.next_round > 0 && self.spec().round_start(next) != Timestamp::NEVER;
        Shortage { next_round: if is_coming { next } else { 0 }, ..shortage }
    }

    /// The part that these keys name at this time.
    pub fn part(&self, per: &Keys, now: Timestamp) -> Result<Part, Futility> {
        self.spec().allotment.part(per, self.spec().round_to_claim(now)).map_err(Futility::Keys)
    }

    /// Whether the keys of a restock name a part that has ended.
    pub fn has_ended_for(&self, per: &Keys, now: Timestamp) -> bool {
        // A limit without a round keeps the units for later rounds.
        let counts_by_round =
            self.shared_limits().any(|(_, limit)| limit.per().iter().any(|key| key == "round"));
        let round = if counts_by_round {
            per.get("round").and_then(|round| round.parse().ok()).unwrap_or(self.spec().round_to_claim(now))
        } else {
            0
        };

        let values = per.iter().filter_map(|pair| self.part(&Keys::from_iter([pair]), now).ok());
        values
            .filter_map(|part| self.stop_of_part(Part { round, ..part }))
            .any(|(stop, _)| stop == Stop::Closed)
    }

    /// Checks that a part can be paused, closed, or with `None` resumed.
    pub(super) fn check_stop(
        &self,
        per: &Keys,
        stop: Option<Stop>,
        now: Timestamp,
    ) -> Result<Part, Futility> {
        let part = self.part(per, now)?;
        let is_full = self.parts.stops.len() >= STOPPED_PARTS && !self.parts.stops.contains_key(&part);
        let has_draw_begun = self.spec().draw_seconds > 0
            && self.spec().has_begun(now)
            && part.round <= self.spec().round_at(now);

        match (stop, self.stop_of_part(part)) {
            (None | Some(Stop::Paused), Some((Stop::Closed, _))) => Err(Futility::Ended),
            (None, Some((_, wider))) if wider != part => Err(Futility::StillPaused),
            (Some(_), _) if has_draw_begun => Err(Futility::DrawHasBegun),
            (Some(_), _) if is_full => Err(Futility::TooManyParts),
            _ => Ok(part),
        }
    }

    /// Returns whether anything has changed.
    pub(super) fn set_stop(&mut self, per: &Keys, stop: Option<Stop>, now: Timestamp) -> bool {
        let part = self.part(per, now).expect("it was checked");
        if stop == Some(Stop::Closed) {
            self.parts.ended_at.entry(part).or_insert(now);
            let users: Vec<Box<str>> = self.waiting_in(part).map(|claim| claim.user.clone()).collect();
            for user in users {
                self.leave_waitlist(&user);
            }
        }

        let before = match stop {
            Some(stop) => self.parts.stops.insert(part, stop),
            None => self.parts.stops.remove(&part),
        };
        stop != before
    }

    /// Returns whether the part was paused. The pause of a round has begun before its draw did.
    pub(super) fn resume_part(&mut self, per: &Keys, now: Timestamp) -> bool {
        let was_paused = self.set_stop(per, None, now);
        if was_paused && self.part(per, now) == Ok(Part { round: self.spec().round_at(now), value: None }) {
            self.postpone_draw(Timestamp(0), now);
        }
        was_paused
    }

    /// Ends a round that nobody waits for.
    pub(super) fn close_round(&mut self, round: u32, now: Timestamp) {
        let part = Part { round, value: None };
        self.parts.stops.insert(part, Stop::Closed);
        self.parts.ended_at.insert(part, now);
    }

    /// Renumbers the parts for a new allotment, and drops those that no longer exist. With a `zone`, a round
    /// keeps its date and its place in that day.
    pub(super) fn move_parts(&mut self, before: &CampaignSpec, zone: Option<&Zone>) {
        let after = &self.definition.spec;
        let moved = |mut part: Part| {
            if part.round > 0 && zone.is_some() {
                let date = before.when(part.round, zone).date();
                let earlier_that_day = part.round.checked_sub(before.rounds_at(date, zone).start)?;
                part.round = after.rounds_at(date, zone).nth(earlier_that_day as usize)?;
            }
            after.allotment.part(&before.allotment.keys_of_part(part), 1).ok()
        };
        renumber(&mut self.parts.stops, moved);
        renumber(&mut self.parts.added_at, moved);
        renumber(&mut self.parts.ended_at, moved);
    }

    /// Records the values that a change has added to the existing choices.
    pub(super) fn record_added_values(&mut self, before: &Allotment, now: Timestamp) {
        for (index, axis) in (0..).zip(self.definition.spec.allotment.choices()) {
            let Some(earlier) = before.choices().find(|earlier| earlier.name() == axis.name()) else {
                continue;
            };
            for (_, combination) in axis.parts().filter(|(value, _)| earlier.index_of(value).is_none()) {
                self.parts.added_at.insert(Part { round: 0, value: Some((index, combination)) }, now);
            }
        }
    }
}

fn renumber<T>(parts: &mut BTreeMap<Part, T>, moved: impl Fn(Part) -> Option<Part>) {
    *parts =
        core::mem::take(parts).into_iter().filter_map(|(part, value)| Some((moved(part)?, value))).collect();
}
