//! Fields of the API as people type and read them.

use std::collections::BTreeMap;

use dibs_api::format_plain;
use serde_json::Value;

use super::{local_time::local_time, outcome::InvalidConfig};

/// Reads `NAME=VALUE`.
pub(super) fn parse_pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=')
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .ok_or("write it as NAME=VALUE")
}

/// Collects pairs for a request.
pub(super) fn by_name<V: From<String>>(pairs: &[(String, String)]) -> anyhow::Result<BTreeMap<String, V>> {
    let mut values = BTreeMap::new();
    for (name, value) in pairs {
        if values.insert(name.clone(), value.clone().into()).is_some() {
            return Err(
                anyhow::anyhow!("{name} is given twice. Give one value for it").context(InvalidConfig)
            );
        }
    }
    Ok(values)
}

/// Formats a JSON object with one field per line. The fields of nested objects get names such as
/// `claim.offset`.
pub(super) fn format_fields(body: &Value) -> String {
    format_nested(body, "")
}

fn format_nested(body: &Value, prefix: &str) -> String {
    let line = |(name, value): (&String, &Value)| {
        let name = format!("{prefix}{name}");
        match value {
            // It is for forms, and would be longer than the campaign itself.
            Value::Object(_) if name == "can_change" => String::new(),
            Value::Object(_) => format_nested(value, &format!("{name}.")),
            _ => format!("{name:<18} {}\n", format_value(&name, value)),
        }
    };
    body.as_object().into_iter().flatten().map(line).collect()
}

/// Formats the value of the field with this name.
pub(super) fn format_value(name: &str, value: &Value) -> String {
    let is_users_text =
        ["data.", "choice.", "facts.", "title", "note", "user"].iter().any(|own| name.starts_with(own));
    match value {
        // The API represents a missing opening time as the Unix epoch.
        Value::String(time) if name == "opens_at" && time.starts_with("1970-01-01T00:00:00") => {
            "at once".into()
        }
        Value::String(text) if text.is_empty() => String::new(),
        Value::Array(times) if name == "rounds.at" => {
            times.iter().map(|time| format_value("at", time)).collect::<Vec<_>>().join(" ")
        }
        other if is_users_text => format_plain(other),
        other => local_time(format_plain(other)),
    }
}
