//! From the spec back to the definition.
//!
//! Each `create` and `change` has a JSON object with the names of the written settings. A name has `null` if
//! the spec has its value as written. Otherwise it has that value: limits without those of past rounds, or
//! rounds without their list of instants. This is a stored format.

use dibs_model::{CampaignSpec, Setting};
use serde_json::{Map, Value as Json};

use crate::{
    Definition, Difference, Stored,
    differences::{differences, keep_rounds_and_limits},
    older,
    values::as_written,
};

/// What was written for a campaign. [`compile`](crate::compile) turns it into the campaign's present spec.
pub fn definition_of(stored: &Stored) -> Definition {
    let mut definition = read(&stored.spec).unwrap_or_else(|| {
        older::infer_definition(&stored.spec, &stored.first, stored.committed_rounds.unwrap_or(0))
    });
    definition.set(Setting::Draft, stored.spec.draft.then_some(true.into()));
    definition
}

/// Whether both specs say that people have written the same for a setting.
pub fn is_written_alike(setting: Setting, one: &CampaignSpec, other: &CampaignSpec) -> bool {
    read(one).zip(read(other)).is_some_and(|(one, other)| one.get(setting) == other.get(setting))
}

/// The single values in which the written rounds and limits of two specs differ.
pub fn list_written_edits(before: &CampaignSpec, after: &CampaignSpec) -> Vec<Difference> {
    let Some((before, after)) = read(before).zip(read(after)) else { return Vec::new() };
    let mut edits = differences(&before, &after);
    keep_rounds_and_limits(&mut edits);
    edits
}

/// `None` if the log does not say what was written.
pub(crate) fn read(spec: &CampaignSpec) -> Option<Definition> {
    let names: Map<String, Json> = serde_json::from_str(&spec.written).ok()?;
    let values = spec.values();

    let mut definition = Definition::default();
    for (name, own) in names {
        let setting = Setting::parse(&name)?;
        let json = if own.is_null() { as_written(setting, values.get(&setting)?) } else { own };
        definition.set(setting, Some(json).filter(|json| !json.is_null()));
    }
    Some(definition)
}

/// The text from which [`definition_of`] gives this definition of a spec.
pub(crate) fn record(definition: &Definition, spec: &CampaignSpec) -> Box<str> {
    let values = spec.values();

    let mut names = Map::new();
    for (&setting, json) in &definition.0 {
        // `null` has removed the setting, and the spec alone says whether it is a draft.
        if json.is_null() || setting == Setting::Draft {
            continue;
        }
        let is_in_spec = values.get(&setting).is_some_and(|value| as_written(setting, value) == *json);
        names.insert(setting.name().into(), if is_in_spec { Json::Null } else { json.clone() });
    }
    Json::from(names).to_string().into()
}
