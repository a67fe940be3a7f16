//! A change of a definition. `dibs_decide::Campaign::check_change` decides whether it is allowed.

use alloc::boxed::Box;

use super::{
    data,
    info::Value,
    settings::{CampaignSpec, Setting, SettingValues},
};
use crate::{SpecError, Zone};

/// New values for some settings. The others stay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpecChange {
    values: SettingValues,
    upgrades: bool,
    zone: Option<Zone>,
    written: Box<str>,
}

impl SpecChange {
    /// The objects in a `change` record for settings that earlier releases could not change.
    pub(crate) const WRAPPERS: [&str; 2] = ["change_intake", "change_terms"];

    /// Of two values for one setting, the later one counts.
    pub fn new(values: impl IntoIterator<Item = (Setting, Value)>) -> SpecChange {
        SpecChange { values: values.into_iter().collect(), ..SpecChange::default() }
    }

    /// The change as Dibs writes it. It [upgrades](crate::Command::Upgrade) an older campaign, and has the
    /// zone in which the rounds have their dates.
    #[must_use]
    pub fn upgrading(self, zone: Option<Zone>) -> SpecChange {
        SpecChange { upgrades: true, zone, ..self }
    }

    /// Says [what people have written](CampaignSpec::written) after this change. Such a change upgrades too.
    #[must_use]
    pub fn written_as(self, written: Box<str>) -> SpecChange {
        SpecChange { upgrades: true, written, ..self }
    }

    /// See [`SpecChange::written_as`].
    pub fn written(&self) -> &str {
        &self.written
    }

    /// Adds a value, or replaces it.
    #[must_use]
    pub fn with(mut self, setting: Setting, value: Value) -> SpecChange {
        self.values.insert(setting, value);
        self
    }

    /// See [`SpecChange::upgrading`].
    pub fn upgrades(&self) -> bool {
        self.upgrades
    }

    /// See [`SpecChange::upgrading`].
    pub fn zone(&self) -> Option<&Zone> {
        self.zone.as_ref()
    }

    /// The new values.
    pub fn values(&self) -> &SettingValues {
        &self.values
    }

    /// Whether it has a new value for this setting.
    pub fn has(&self, setting: Setting) -> bool {
        self.values.contains_key(&setting)
    }

    /// Returns the changed definition, if it is valid.
    pub fn apply(&self, spec: &CampaignSpec) -> Result<CampaignSpec, SpecError> {
        let changed = self.apply_unchecked(spec)?;
        changed.check().map(|()| changed)
    }

    /// Like [`SpecChange::apply`], but the settings may contradict each other.
    pub fn apply_unchecked(&self, spec: &CampaignSpec) -> Result<CampaignSpec, SpecError> {
        let mut values = spec.values();
        // A new source of codes replaces the old one.
        if self.has(Setting::CodePattern)
            || self.values.get(&Setting::ImportedCodes) == Some(&Value::Flag(true))
        {
            values.remove(&Setting::CodePattern);
            values.remove(&Setting::ImportedCodes);
        }
        values.extend(self.values.clone());
        let changed = CampaignSpec::from_values(spec.rules, values)?;
        Ok(CampaignSpec { salt: spec.salt, written: self.written.clone(), ..changed })
    }
}

impl Setting {
    /// Whether a new value gives customers less, or turns a flag off. Apart from `hold_seconds`, the number 0
    /// means no limit.
    pub fn is_less(self, new: &Value, old: &Value) -> bool {
        match (new, old) {
            // A `Commitment` compares the times of each value.
            _ if self == Setting::ChoiceTimes => false,
            (Value::Flag(new), Value::Flag(old)) => new < old,
            (Value::Time(new), Value::Time(old)) => new < old,
            (Value::Number(new), Value::Number(old)) if self == Setting::HoldSeconds => new < old,
            (Value::Number(new), Value::Number(old)) => *new != 0 && (*old == 0 || new < old),
            (Value::Text(new), Value::Text(old)) => !data::includes(new, old),
            _ => new != old,
        }
    }

    /// Whether no campaign up to rules 8 can change it.
    pub fn was_fixed_at_creation(self) -> bool {
        use Setting::{ClaimAgainAfterCancel, CodePattern, DrawBeacon, ImportedCodes, ServiceConfirms};
        matches!(self, CodePattern | ImportedCodes | ClaimAgainAfterCancel | ServiceConfirms | DrawBeacon)
    }

    /// The object of a `change` record that contains it. Old logs may have it at the top level, where it must
    /// stay ignored.
    pub(crate) fn wrapper(self) -> Option<&'static str> {
        let of_intake = self.is_of_intake().then_some(SpecChange::WRAPPERS[0]);
        of_intake.or(self.was_fixed_at_creation().then_some(SpecChange::WRAPPERS[1]))
    }
}

impl CampaignSpec {
    /// Whether the round with this number is still the same one: in `changed`, no other round begins as near
    /// to its time.
    pub fn keeps_round(&self, changed: &CampaignSpec, round: u32) -> bool {
        let distance = |other: u32| changed.round_start(other).0.abs_diff(self.round_start(round).0);
        distance(round) == 0
            || [round - 1, round + 1].into_iter().all(|other| distance(round) < distance(other))
    }

    /// Whether a coupon can expire at another time than under `before`. It names all that
    /// [`CampaignSpec::coupon_end`] and the times of a choice depend on.
    pub fn moves_expiries_of(&self, before: &CampaignSpec) -> bool {
        let [rounds, .., choice_times] = self.allotment.texts();
        let [rounds_before, .., choice_times_before] = before.allotment.texts();
        let moves_rounds = self.opens_at != before.opens_at || rounds != rounds_before;
        self.validity != before.validity
            || self.valid_zone != before.valid_zone
            || self.valid_for_round != before.valid_for_round
            || self.valid_for_round && moves_rounds
            || choice_times != choice_times_before
    }
}
