//! Edits of single limits. Its keys and what it counts identify a limit.

use dibs_model::Setting;
use serde::Deserialize;
use serde_json::{Map, Value as Json, json};

use crate::{Definition, Invalid, merge::key_of_limit};

const SET: &str = "set_limits";
const ADD: &str = "add_limits";
const REMOVE: &str = "remove_limits";

/// The limits that a request sets, adds or removes. Setting never adds, because a slip in the keys would
/// leave the old maximum in force, beside a second limit.
#[derive(Debug, Default)]
pub(super) struct LimitEdits {
    set: Vec<Json>,
    add: Vec<Json>,
    remove: Vec<Json>,
}

impl LimitEdits {
    /// Takes its fields out of a request.
    pub(super) fn take_from(fields: &mut Map<String, Json>) -> Result<LimitEdits, Invalid> {
        let edits = LimitEdits {
            set: take_limits(fields, SET)?,
            add: take_limits(fields, ADD)?,
            remove: take_limits(fields, REMOVE)?,
        };

        let all = [&edits.set[..], &edits.add, &edits.remove].concat();
        if let Some((field, limit)) = edits.by_field().find(|(_, limit)| count_like(limit, &all) > 1) {
            return Err(Invalid::new(field, format!("the request names the limit {} twice", name_of(limit))));
        }
        Ok(edits)
    }

    /// The first of its fields that has a limit.
    pub(super) fn first_field(&self) -> Option<&'static str> {
        self.by_field().next().map(|(field, _)| field)
    }

    fn by_field(&self) -> impl Iterator<Item = (&'static str, &Json)> {
        let lists = [(SET, &self.set), (ADD, &self.add), (REMOVE, &self.remove)];
        lists.into_iter().flat_map(|(field, limits)| limits.iter().map(move |limit| (field, limit)))
    }

    /// Rejects a new limit that exists, and any other edit unless it fits exactly one of the written limits.
    pub(super) fn check(&self, before: &Definition) -> Result<(), Invalid> {
        let written = before.limits();
        for (field, limit) in self.by_field() {
            let name = name_of(limit);
            let missing = || format!("the campaign has no limit {name}. Its limits are {}", json!(written));
            let detail = match (field, count_like(limit, written)) {
                (ADD, 0) | (SET | REMOVE, 1) => continue,
                (ADD, _) => format!("the campaign has a limit {name}. To change it, use {SET} (--set-limit)"),
                (SET, 0) => {
                    format!("{}. Write the keys of one of them, or use {ADD} (--add-limit)", missing())
                }
                (_, 0) => missing(),
                _ => format!("the campaign has several limits {name}. Send all limits, or apply a file"),
            };
            return Err(Invalid::new(field, detail));
        }
        Ok(())
    }

    pub(super) fn apply_to(&self, definition: &mut Definition) {
        if self.first_field().is_none() {
            return;
        }

        let mut limits = definition.limits().to_vec();
        limits.retain(|limit| count_like(limit, &self.remove) == 0);
        // A retry finds the limits that it has added.
        for new in self.set.iter().chain(&self.add) {
            match limits.iter_mut().find(|old| key_of_limit(old) == key_of_limit(new)) {
                Some(old) => *old = new.clone(),
                None => limits.push(new.clone()),
            }
        }
        definition.set(Setting::Limits, if limits.is_empty() { None } else { Some(limits.into()) });
    }
}

/// Rejects a whole list that leaves out one of the written limits.
pub(super) fn check_none_is_lost(before: &Definition, after: &Definition) -> Result<(), Invalid> {
    let (old, new) = (before.limits(), after.limits());
    let lost = Vec::from_iter(old.iter().filter(|limit| count_like(limit, new) < count_like(limit, old)));
    let Some(first) = lost.first() else { return Ok(()) };

    let detail = format!(
        "limits replaces all limits, so the campaign would lose {}. To change one limit, use {SET} \
         (--set-limit). To remove one, use {REMOVE} (--remove-limit '{}')",
        Vec::from_iter(lost.iter().map(ToString::to_string)).join(" and "),
        name_of(first),
    );
    Err(Invalid::new(Setting::Limits.name(), detail))
}

/// Checks only what identifies each limit. The model checks the rest.
fn take_limits(fields: &mut Map<String, Json>, field: &str) -> Result<Vec<Json>, Invalid> {
    let is_identified = |limit: &Json| {
        let has_keys = limit["per"].as_array().is_some_and(|keys| keys.iter().all(Json::is_string));
        has_keys && (limit["counts"].is_null() || limit["counts"] == "units" || limit["counts"] == "wins")
    };

    match Option::<Vec<Json>>::deserialize(fields.remove(field).unwrap_or_default()) {
        Ok(limits) if limits.iter().flatten().all(is_identified) => Ok(limits.unwrap_or_default()),
        _ => Err(Invalid::new(
            field,
            format!(
                r#"{field} must be a list of limits. Each needs per, such as {{"per":["user","round"]}}, and its counts can be units or wins"#
            ),
        )),
    }
}

fn count_like(limit: &Json, list: &[Json]) -> usize {
    list.iter().filter(|other| key_of_limit(other) == key_of_limit(limit)).count()
}

/// A limit as `remove_limits` names it.
fn name_of(limit: &Json) -> Json {
    let mut name = json!({ "per": limit["per"] });
    if limit["counts"] == "wins" {
        name["counts"] = "wins".into();
    }
    name
}
