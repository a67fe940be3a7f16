//! The single values in which two definitions differ, under the names that people have written.

use std::collections::{BTreeMap, BTreeSet};

use dibs_model::Setting;
use serde_json::Value as Json;

use crate::Definition;

/// A single value in two definitions. It is `null` where it is not written.
#[derive(Clone, Debug, PartialEq)]
pub struct Difference {
    /// Its name, such as `rounds.days`.
    pub field: String,
    /// Its value in the first definition.
    pub from: Json,
    /// Its value in the second one.
    pub to: Json,
}

/// Single values by their names, such as `rounds.days` or `limits[round,store].max.Mapo`.
pub(crate) type SingleValues = BTreeMap<String, Json>;

pub(crate) fn differences(before: &Definition, after: &Definition) -> Vec<Difference> {
    let mut found = Vec::new();
    for &setting in Setting::ALL {
        let [mut old, mut new] = [before, after].map(|definition| single_values(definition, setting));
        for field in BTreeSet::from_iter(old.keys().chain(new.keys()).cloned()) {
            let [from, to] = [&mut old, &mut new].map(|values| values.remove(&field).unwrap_or_default());
            if from != to {
                found.push(Difference { field, from, to });
            }
        }
    }
    found
}

/// Leaves the differences in rounds and limits, whose written form differs from that of the campaign.
pub(crate) fn keep_rounds_and_limits(differences: &mut Vec<Difference>) {
    let settings = [Setting::Rounds, Setting::Limits];
    differences.retain(|one| settings.iter().any(|setting| one.field.starts_with(setting.name())));
}

/// Neither the order of limits nor that of their keys shows in the result.
pub(crate) fn single_values(definition: &Definition, setting: Setting) -> SingleValues {
    let mut values = SingleValues::new();
    match definition.get(setting) {
        Some(Json::Array(limits)) if setting == Setting::Limits => {
            for limit in limits {
                add_limit(&mut values, limit);
            }
        }
        Some(json) => add(&mut values, setting.name().into(), json),
        None => {}
    }
    values
}

fn add_limit(values: &mut SingleValues, limit: &Json) {
    let keys = BTreeSet::from_iter(limit["per"].as_array().into_iter().flatten().filter_map(Json::as_str));
    let mut name = format!("limits[{}]", Vec::from_iter(keys).join(","));
    // Two limits can have the same keys.
    while values.keys().any(|known| known.starts_with(&format!("{name}."))) {
        name.push('\'');
    }

    for (field, json) in limit.as_object().into_iter().flatten().filter(|(field, _)| *field != "per") {
        add(values, format!("{name}.{field}"), json);
    }
}

fn add(values: &mut SingleValues, name: String, json: &Json) {
    let Json::Object(fields) = json else {
        values.insert(name, json.clone());
        return;
    };
    for (field, json) in fields {
        add(values, format!("{name}.{}", field.escape_debug()), json);
    }
}
