//! JSON values as text for people.

use serde_json::Value;

/// Formats `{"max":5,"per":["round","store"]}` as `max=5, per=(round, store)`.
pub fn format_plain(value: &Value) -> String {
    let nested = |value: &Value| match value {
        Value::Array(_) | Value::Object(_) => format!("({})", format_plain(value)),
        _ => format_plain(value),
    };
    let parts = match value {
        Value::Null => Vec::new(),
        Value::Array(items) => items.iter().map(nested).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| format!("{}={}", name.escape_debug(), nested(value))).collect()
        }
        // The others stay quoted, so that control characters do not reach the terminal.
        Value::String(text) if !text.is_empty() && !text.contains(char::is_control) => return text.clone(),
        _ => return value.to_string(),
    };
    if parts.is_empty() { "none".into() } else { parts.join(", ") }
}
