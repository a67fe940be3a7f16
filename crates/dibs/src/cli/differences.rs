//! The old and new values of a change, as text.

use std::collections::BTreeSet;

use dibs_api::journal::Difference;
use dibs_calendar::DailySchedule;
use dibs_model::Setting;
use serde_json::{Map, Value};

use super::fields::format_value;

/// An indented line for each field, or each part of a field, that differs.
pub(super) fn format_changes(changes: &[Difference]) -> String {
    changes.iter().map(|Difference { field, from, to }| format_parts(field, from, to)).collect()
}

/// Puts the `edits` of rounds and limits in place of their changes. The campaign's own values have the past
/// in them, and numbers in place of dates.
pub(super) fn as_written(changes: &[Difference], edits: &[Difference]) -> Vec<Difference> {
    let is_compiled = |change: &Difference| {
        !edits.is_empty() && [Setting::Rounds, Setting::Limits].iter().any(|one| change.field == one.name())
    };
    changes.iter().filter(|change| !is_compiled(change)).chain(edits).cloned().collect()
}

fn format_line(field: &str, from: &Value, to: &Value) -> String {
    let [from, to] =
        [from, to].map(|value| if value.is_null() { "(none)".into() } else { format_value(field, value) });
    format!("  {field}: {from} -> {to}\n")
}

fn format_parts(field: &str, from: &Value, to: &Value) -> String {
    match (from, to) {
        (Value::Array(old), Value::Array(new)) if field == "rounds.at" => (0..old.len().max(new.len()))
            .filter(|index| from[index] != to[index])
            .map(|index| format_line(&format!("round {} opens_at", index + 1), &from[index], &to[index]))
            .collect(),
        (Value::Object(old), Value::Object(new)) if !is_omitted(old) && !is_omitted(new) => {
            // Moved daily rounds become a list. Their schedule is not lost, but moves to `daily_schedule`.
            let is_list = field == "rounds" && new.contains_key("at") && !new.contains_key("daily");
            BTreeSet::from_iter(old.keys().chain(new.keys()))
                .into_iter()
                .filter(|name| !(is_list && DailySchedule::FIELDS.contains(&name.as_str())))
                .filter(|name| from[name] != to[name])
                .map(|name| format_parts(&format!("{field}.{}", name.escape_debug()), &from[name], &to[name]))
                .collect()
        }
        _ => format_line(field, from, to),
    }
}

/// Whether the journal has only the size of a long value.
fn is_omitted(value: &Map<String, Value>) -> bool {
    value.contains_key("omitted_bytes")
}
