//! The request of `change`, which replaces each setting that it names.

use dibs_model::Setting;
use serde::Deserialize;
use serde_json::{Map, Value as Json};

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
}

impl Edit {
    /// Reads the request.
    pub fn read(mut fields: Map<String, Json>) -> Result<Edit, Invalid> {
        let names = Option::<Vec<String>>::deserialize(fields.remove(UNSET).unwrap_or_default())
            .map_err(|_| Invalid::new(UNSET, "unset must be a list of the names of settings"))?;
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
        Ok(Edit { set, unset })
    }

    /// The edit that publishes a draft.
    pub fn publication() -> Edit {
        Edit { set: Definition([(Setting::Draft, false.into())].into()), unset: Vec::new() }
    }

    /// The settings to which it gives a value.
    pub fn named(&self) -> Vec<Setting> {
        self.set.0.keys().copied().collect()
    }

    /// The definition of a campaign after this edit.
    pub fn apply_to(&self, stored: &Stored) -> Definition {
        let mut definition = definition_of(stored);
        for setting in &self.unset {
            definition.set(*setting, None);
        }

        // A new source of codes replaces the old one.
        if self.set.has(Setting::CodePattern) || self.set.get(Setting::ImportedCodes) == Some(&true.into()) {
            definition.set(Setting::CodePattern, None);
            definition.set(Setting::ImportedCodes, None);
        }

        let current = stored.spec.values();
        for (&setting, json) in &self.set.0 {
            // A program may send back the rounds or limits of a response, which have the past in them.
            let is_sent_back = matches!(setting, Setting::Rounds | Setting::Limits)
                && definition.has(setting)
                && *json == as_written(setting, &current[&setting]);
            if !is_sent_back {
                definition.set(setting, Some(json.clone()));
            }
        }

        if self.drops_opening(stored, &definition) {
            definition.set(Setting::OpensAt, Some(as_written(Setting::OpensAt, &current[&Setting::OpensAt])));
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
