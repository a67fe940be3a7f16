//! The rounds and values that customers rely on, and whether a new definition keeps them
//! (docs/decisions/0054).

use super::settings::{CampaignSpec, Setting};
use crate::{
    Rule, Timestamp,
    allotment::{Kept, Limit},
};

/// What a change must keep of a campaign that customers rely on.
pub struct Commitment<'a> {
    spec: &'a CampaignSpec,
    now: Timestamp,
    rounds: u32,
    kept: Kept,
}

impl<'a> Commitment<'a> {
    /// Covers the first `rounds`, and the values of these combinations. Without a combination, it covers all
    /// values.
    pub fn new(
        spec: &'a CampaignSpec,
        now: Timestamp,
        rounds: u32,
        combinations: impl IntoIterator<Item = u32>,
    ) -> Self {
        Commitment {
            spec,
            now,
            rounds,
            kept: Kept::new(&spec.allotment, combinations, spec.has(Rule::Replanning)),
        }
    }

    /// Covers all values, and all rounds that have begun.
    pub fn whole(spec: &'a CampaignSpec, now: Timestamp) -> Self {
        Commitment::new(spec, now, spec.round_at(now), [])
    }

    /// Lets the maximums of existing limits fall. The caller must compare them with the wins.
    #[must_use]
    pub fn with_lower_limits(mut self, are_allowed: bool) -> Self {
        self.kept.can_shrink = are_allowed;
        self
    }

    /// The setting in which `changed` breaks it.
    pub fn broken_by(&self, changed: &CampaignSpec) -> Option<Setting> {
        let before = &self.spec.allotment;
        let after = &changed.allotment;
        if before == after {
            // A later end could reopen a round after its entry deadline, and the fastest would win.
            let misses_draw = changed.draw_seconds > 0 && changed.round_at(self.now) > self.rounds;
            (misses_draw && changed.has(Rule::Replanning)).then_some(Setting::ClosesAt)
        } else if !self.keeps_rounds(changed) {
            Some(Setting::Rounds)
        } else if !after.has_choices_of(before, &self.kept) {
            Some(Setting::Choices)
        } else if !after.keeps_times_of(before, &self.kept, self.now) {
            Some(Setting::ChoiceTimes)
        } else {
            (!after.has_limits_of(before, &self.kept, self.rounds)).then_some(Setting::Limits)
        }
    }

    fn keeps_rounds(&self, changed: &CampaignSpec) -> bool {
        let before = &self.spec.allotment;
        let after = &changed.allotment;
        let mut limits =
            before.limits().iter().zip(after.limits()).filter(|(old, new)| old.per() == new.per());
        let are_times_kept = if self.spec.has(Rule::Replanning) && self.spec.draw_seconds == 0 {
            (1..=self.rounds).all(|round| self.covers_round(changed, round))
        } else {
            changed.round_at(self.now) == self.rounds
                && (1..=self.rounds).all(|round| self.has_same_round(changed, round))
        };

        before.rounds().is_some() == after.rounds().is_some()
            && are_times_kept
            && limits.all(|(old, new)| self.keeps_period(changed, old, new))
    }

    fn has_same_round(&self, changed: &CampaignSpec, round: u32) -> bool {
        changed.round_start(round) == self.spec.round_start(round)
            && (changed.round_end(round) == self.spec.round_end(round)
                || self.is_open_until_next(changed, round))
    }

    /// Ignores `closes_at`, which can move back and forth.
    fn covers_round(&self, changed: &CampaignSpec, round: u32) -> bool {
        let start = |spec: &CampaignSpec| {
            let rounds = spec.allotment.rounds().filter(|rounds| round <= rounds.count());
            rounds.map(|rounds| rounds.start(spec.opens_at, round))
        };
        start(changed) == start(self.spec)
            && (changed.round_end(round) >= self.spec.round_end(round)
                || (self.is_open_until_next(changed, round)
                    || self.lasts_until_closing(changed, round)
                    || self.lasts_until_midnight(changed, round))
                    && !changed.valid_for_round)
    }

    /// Rounds can begin to end at midnight, as they do when a weekday is taken out.
    fn lasts_until_midnight(&self, changed: &CampaignSpec, round: u32) -> bool {
        let rounds = self.spec.allotment.rounds().zip(changed.allotment.rounds());
        self.spec.has(Rule::LateMidnight)
            && rounds.is_some_and(|(old, new)| {
                changed.round_end(round) >= old.end_with_midnight_of(new, self.spec.opens_at, round)
            })
    }

    /// The last round of an ended campaign may have no end of its own. More rounds can follow it from
    /// `closes_at` on.
    fn lasts_until_closing(&self, changed: &CampaignSpec, round: u32) -> bool {
        self.spec.has(Rule::ReversibleChanges)
            && self.spec.closes_at <= self.now.min(changed.round_end(round))
    }

    /// The latest round can stay open until the next one begins, whenever that is.
    fn is_open_until_next(&self, changed: &CampaignSpec, round: u32) -> bool {
        let rounds = self.spec.allotment.rounds().zip(changed.allotment.rounds());
        rounds.is_some_and(|(old, new)| old.both_last_until_next(new))
            && self.now < self.spec.round_end(round).min(changed.round_end(round))
    }

    /// More rounds a day would shorten a week of 7 rounds.
    fn keeps_period(&self, changed: &CampaignSpec, old: &Limit, new: &Limit) -> bool {
        let Commitment { spec, rounds, .. } = *self;
        let last =
            old.next_round(rounds).map_or(u32::MAX, |next| next - 1).min(spec.round_at(Timestamp::NEVER));
        last <= rounds
            || new.next_round(rounds).is_none_or(|next| changed.round_start(next) > spec.round_start(last))
    }
}
