//! The request of `change`, which replaces each setting, limit or holiday that it names.

mod holidays;
mod limits;
mod sent_back;

use dibs_model::{Setting, Timestamp};
use serde::Deserialize;
use serde_json::{Map, Value as Json};

use self::{holidays::HolidayEdits, limits::LimitEdits};
use crate::{
    Definition, Invalid, Stored,
    defaults::first_listed_round,
    definition::parse_setting,
    definition_of,
    merge::kind_of_rounds,
    values::{AT_ONCE, as_written},
};

/// The field of a change that takes settings out of the definition.
pub const UNSET: &str = "unset";

/// New values for some settings of a definition.
#[derive(Debug, Default)]
pub struct Edit {
    set: Definition,
    unset: Vec<Setting>,
    limits: LimitEdits,
    holidays: HolidayEdits,
}

impl Edit {
    /// Reads the request.
    pub fn read(mut fields: Map<String, Json>) -> Result<Edit, Invalid> {
        let names = Option::<Vec<String>>::deserialize(fields.remove(UNSET).unwrap_or_default())
            .map_err(|_| Invalid::new(UNSET, "unset must be a list of the names of settings"))?;
        let limits = LimitEdits::take_from(&mut fields)?;
        let holidays = HolidayEdits::take_from(&mut fields)?;
        let set = Definition::of_fields(fields)?;

        let mut unset = Vec::new();
        for name in names.unwrap_or_default() {
            let setting = parse_setting(&name)?;
            if setting == Setting::Draft {
                return Err(Invalid::new(UNSET, "unset cannot have draft. Publish the campaign instead"));
            }
            if set.has(setting) {
                return Err(Invalid::new(&name, format!("{name} has a value, and is in unset too")));
            }
            unset.push(setting);
        }

        let edit = Edit { set, unset, limits, holidays };
        edit.check_unmixed()?;
        Ok(edit)
    }

    /// Rejects a whole list beside edits of its items.
    fn check_unmixed(&self) -> Result<(), Invalid> {
        let mixed = |field, list| {
            Invalid::new(
                field,
                format!("{list} is the whole list, and {field} edits a part of it. Send one of them"),
            )
        };

        if let Some(field) = self.limits.first_field()
            && (self.set.has(Setting::Limits) || self.unset.contains(&Setting::Limits))
        {
            return Err(mixed(field, "limits"));
        }
        if let Some(field) = self.holidays.first_field()
            && self.set.get(Setting::Rounds).is_some_and(|rounds| !rounds["except"].is_null())
        {
            return Err(mixed(field, "rounds.except"));
        }
        Ok(())
    }

    /// The edit that publishes a draft.
    pub fn publication() -> Edit {
        Edit { set: Definition([(Setting::Draft, false.into())].into()), ..Edit::default() }
    }

    /// The settings to which it gives a value.
    pub fn named(&self) -> Vec<Setting> {
        self.set.0.keys().copied().collect()
    }

    /// Rejects edits of single limits or holidays that do not fit the campaign.
    pub fn check_single_edits(&self, stored: &Stored) -> Result<(), Invalid> {
        let before = definition_of(stored);
        self.limits.check(&before)?;
        self.holidays.check(&before, &self.apply_to(stored))
    }

    /// Rejects a whole list that leaves out a limit or a future holiday. Call it unless the sender has read
    /// the campaign, because it may not know what it drops.
    pub fn check_whole_lists(&self, stored: &Stored, now: Timestamp) -> Result<(), Invalid> {
        let before = definition_of(stored);
        let after = self.apply_to(stored);

        if self.set.has(Setting::Limits) {
            limits::check_none_is_lost(&before, &after)?;
        }
        if self.holidays.first_field().is_none() {
            holidays::check_none_is_lost(&before, &after, now)?;
        }
        Ok(())
    }

    /// The definition of a campaign after this edit.
    pub fn apply_to(&self, stored: &Stored) -> Definition {
        let before = definition_of(stored);
        let mut definition = before.clone();
        for setting in &self.unset {
            definition.set(*setting, None);
        }

        // A new source of codes replaces the old one.
        if self.set.has(Setting::CodePattern) || self.set.get(Setting::ImportedCodes) == Some(&true.into()) {
            definition.set(Setting::CodePattern, None);
            definition.set(Setting::ImportedCodes, None);
        }

        for (&setting, json) in &self.set.0 {
            definition.set(setting, Some(sent_back::in_written_form(setting, json, &before, &stored.spec)));
        }

        self.limits.apply_to(&mut definition);
        self.holidays.apply_to(&before, &mut definition);

        if self.drops_opening(stored, &definition) {
            let opening = &stored.spec.values()[&Setting::OpensAt];
            definition.set(Setting::OpensAt, Some(as_written(Setting::OpensAt, opening)));
        }
        definition
    }

    /// Whether it replaces the listed rounds that have given a scheduled campaign its opening, and says
    /// nothing about that. The campaign would open at once, which nobody has asked for.
    fn drops_opening(&self, stored: &Stored, after: &Definition) -> bool {
        let is_listed = |rounds: &Json| matches!(kind_of_rounds(rounds), Some("daily" | "at"));
        let has_opening = after.has(Setting::OpensAt) || after.get(Setting::Rounds).is_some_and(is_listed);
        let had_listed_rounds = first_listed_round(&stored.spec) != AT_ONCE;
        had_listed_rounds && !has_opening && !self.unset.contains(&Setting::OpensAt)
    }
}
