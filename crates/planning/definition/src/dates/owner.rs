//! Tells the dates and weekdays in an object of `max` from the values of choices and facts.

use std::collections::{BTreeMap, BTreeSet};

use dibs_calendar::{Moment, WEEKDAYS};
use dibs_model::{CampaignSpec, Setting, allotment::text_of};
use serde_json::{Map, Value as Json};

use super::parse_number;
use crate::{Definition, Invalid};

/// Stands for all values that an object of `max` does not name.
pub(super) const OTHERS: &str = "*";
/// With a string, it names the key whose values the object lists.
pub(crate) const BY: &str = "by";

/// The keys of a definition that are no periods.
pub(super) struct Owners<'a> {
    definition: &'a Definition,
    /// The values of each choice, and of each fact that `require` or the stored campaign lists.
    values: BTreeMap<&'a str, BTreeSet<String>>,
}

impl<'a> Owners<'a> {
    pub(super) fn new(definition: &'a Definition, stored: Option<&'a CampaignSpec>) -> Owners<'a> {
        let facts = stored.into_iter().flat_map(|spec| spec.allotment.axes()).filter(|axis| axis.is_fact());
        let mut values = BTreeMap::from_iter(
            facts.map(|axis| (axis.name(), axis.parts().map(|(value, _)| value.to_owned()).collect())),
        );

        let settings = [Setting::Require, Setting::Choices].map(|setting| definition.get(setting));
        for (name, json) in settings.into_iter().flatten().filter_map(Json::as_object).flatten() {
            let listed = json.as_array().map_or(std::slice::from_ref(json), Vec::as_slice);
            if !json.is_object() {
                values.insert(name, listed.iter().filter_map(text_of).map(String::from).collect());
            }
        }
        Owners { definition, values }
    }

    /// Whether `day`, `week` or `month` can mean the calendar's. A choice of that name wins.
    pub(super) fn is_free(&self, key: &str) -> Result<bool, Invalid> {
        let is_in = |setting| self.definition.get(setting).is_some_and(|json| json.get(key).is_some());
        if is_in(Setting::Require) && !is_in(Setting::Choices) {
            let why = format!("{key} is a fact in require, so no limit can count per {key}. Rename the fact");
            return Err(Invalid::within(Setting::Limits, why));
        }
        Ok(!is_in(Setting::Choices))
    }

    /// The one of `keys` whose values an object names. `period` is among them, and has `count` values.
    ///
    /// As in the model, that is the key in `by`, or else the first with the most names as its values. Other
    /// names belong to a fact whose values nothing lists.
    pub(super) fn find<'k>(
        &self,
        fields: &'k Map<String, Json>,
        keys: &[&'k str],
        (period, count): (&'k str, usize),
    ) -> Result<&'k str, String> {
        if let Some(by) = named_key(fields) {
            return Ok(by);
        }

        let has_value = |key: &str, name: &str| match self.values.get(key) {
            Some(values) => values.contains(name),
            None => key == period && parse_number(name).is_some_and(|number| number as usize <= count),
        };
        let matches = |key: &&str| names_in(fields).filter(|name| has_value(key, name)).count();
        // `max_by_key` takes the last of equals, so the order is reversed.
        if let Some(key) = keys.iter().copied().rev().max_by_key(matches).filter(|key| matches(key) > 0) {
            return Ok(key);
        }

        let others = || keys.iter().copied().filter(|key| *key != period && *key != "user");
        let is_dated = names_in(fields).any(|name| WEEKDAYS.contains(&name) || Moment::parse(name).is_some());
        match others().find(|key| !self.values.contains_key(key)) {
            Some(fact) if is_dated => Err(format!(
                "max can name days or values of {fact}. Add \"{BY}\":\"{period}\" or \"{BY}\":\"{fact}\" to it"
            )),
            Some(fact) => Ok(fact),
            None if is_dated => Ok(period),
            None => match (others().next(), names_in(fields).find(|name| parse_number(name).is_none())) {
                (Some(key), Some(name)) => {
                    Err(format!("max names {name:?}, which is no value of {key}, and no day"))
                }
                // Either one rejects the names.
                (key, _) => Ok(key.unwrap_or(period)),
            },
        }
    }
}

fn named_key(max: &Map<String, Json>) -> Option<&str> {
    max.get(BY)?.as_str()
}

/// The values that an object of `max` names.
pub(crate) fn names_in(max: &Map<String, Json>) -> impl Iterator<Item = &str> {
    max.keys().map(String::as_str).filter(|name| *name != OTHERS && (*name != BY || named_key(max).is_none()))
}
