//! A change of a definition, and until when it is allowed.

use super::{
    data,
    info::{Changes, Value},
    settings::{CampaignSpec, Setting, SettingValues},
};
use crate::{Rule, SpecError, Timestamp, allotment::Limit};

/// New values for some settings. The others stay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpecChange(SettingValues);

impl SpecChange {
    /// Takes the values of the settings that [can change](Setting::can_change), and ignores the others.
    pub fn new(values: impl IntoIterator<Item = (Setting, Value)>) -> SpecChange {
        SpecChange(values.into_iter().filter(|(setting, _)| setting.can_change()).collect())
    }

    /// The new values.
    pub fn values(&self) -> &SettingValues {
        &self.0
    }

    /// Whether it has a new value for this setting.
    pub fn has(&self, setting: Setting) -> bool {
        self.0.contains_key(&setting)
    }

    /// Returns the changed definition, if it is valid.
    pub fn apply(&self, spec: &CampaignSpec) -> Result<CampaignSpec, SpecError> {
        let mut values = spec.values();
        values.extend(self.0.clone());
        let changed = CampaignSpec::from_values(spec.rules, values)?;
        changed.check().map(|()| changed)
    }

    /// The first setting that cannot change like this after the opening.
    pub fn fixed_setting(&self, spec: &CampaignSpec) -> Option<Setting> {
        let promised = spec.values();
        let with = |changes| self.0.iter().filter(move |(setting, _)| setting.info().changes == changes);
        let shortened = with(Changes::OnlyLonger).filter(|(setting, new)| {
            **setting != Setting::ChoiceTimes && is_shorter(new, &promised[setting])
        });
        let too_old = with(Changes::FromNextRound).filter(|_| !spec.has(Rule::Corrections));
        with(Changes::UntilOpening).chain(too_old).chain(shortened).map(|(setting, _)| *setting).next()
    }

    /// Whether the change is allowed after the campaign was closed.
    pub fn is_allowed_after_closing(&self) -> bool {
        self.0.keys().all(|setting| setting.can_change_after_closing())
    }
}

impl CampaignSpec {
    /// Whether the round with this number is still the same one: in `changed`, no other round begins as near to its time.
    pub fn keeps_round(&self, changed: &CampaignSpec, round: u32) -> bool {
        let distance = |other: u32| changed.round_start(other).0.abs_diff(self.round_start(round).0);
        distance(round) == 0
            || [round - 1, round + 1].into_iter().all(|other| distance(round) < distance(other))
    }

    /// Whether a coupon can expire, be reminded of or return at another time than under `before`.
    pub fn moves_expiries_of(&self, before: &CampaignSpec) -> bool {
        (
            self.validity,
            &self.valid_zone,
            self.valid_for_round,
            self.unused_coupons,
            self.opens_at,
            &self.allotment,
        ) != (
            before.validity,
            &before.valid_zone,
            before.valid_for_round,
            before.unused_coupons,
            before.opens_at,
            &before.allotment,
        )
    }

    /// The setting in which `changed` alters the conditions under which people can have pressed by this time.
    pub fn broken_promise(&self, changed: &CampaignSpec, now: Timestamp) -> Option<Setting> {
        let (before, after, begun) = (&self.allotment, &changed.allotment, self.round_at(now));
        // The latest round can stay open until the next one begins, whenever that is.
        let is_kept = |round| {
            let ends = [self, changed].map(|spec| spec.round_end(round));
            let lasts =
                |spec: &CampaignSpec| spec.allotment.rounds().is_some_and(|rounds| rounds.last_until_next());
            changed.round_start(round) == self.round_start(round)
                && (ends[0] == ends[1] || lasts(self) && lasts(changed) && now < ends[0].min(ends[1]))
        };
        // More rounds a day would shorten a week of 7 rounds.
        let is_period_kept = |(old, new): (&Limit, &Limit)| {
            let last =
                old.next_round(begun).map_or(u32::MAX, |next| next - 1).min(self.round_at(Timestamp::NEVER));
            last <= begun
                || new.next_round(begun).is_none_or(|next| changed.round_start(next) > self.round_start(last))
        };
        if before == after {
            None
        } else if before.rounds().is_some() != after.rounds().is_some()
            || changed.round_at(now) != begun
            || !(1..=begun).all(is_kept)
            || !before
                .limits()
                .iter()
                .zip(after.limits())
                .filter(|(old, new)| old.per() == new.per())
                .all(is_period_kept)
        {
            Some(Setting::Rounds)
        } else if !after.has_choices_of(before) {
            Some(Setting::Choices)
        } else if !after.keeps_times_of(before, now) {
            Some(Setting::ChoiceTimes)
        } else {
            (!after.has_limits_of(before, begun)).then_some(Setting::Limits)
        }
    }
}

/// See [`Changes::OnlyLonger`].
fn is_shorter(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (Value::Time(new), Value::Time(old)) => new < old,
        (Value::Number(new), Value::Number(old)) => *new != 0 && (*old == 0 || new < old),
        (Value::Text(new), Value::Text(old)) => !data::includes(new, old),
        _ => new != old,
    }
}
