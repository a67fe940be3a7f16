//! The key of a row.

use std::{borrow::Cow, fmt};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// How NULL is printed.
const NULL: &str = "NULL";

/// The values of a row's key columns, in the order of `key=`. `None` is NULL.
///
/// In JSON, a key of one column is a string, and a composite key is an array.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "JsonKey", into = "JsonKey")]
pub struct Key(pub Vec<Option<String>>);

impl Key {
    /// The values, with `NULL` as a word.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|value| value.as_deref().unwrap_or(NULL))
    }

    pub(crate) fn has_null(&self) -> bool {
        self.0.contains(&None)
    }

    /// The keys that have the same JSON as this one. In a key of one column, NULL looks like the word.
    pub(crate) fn with_same_json(&self) -> Vec<Key> {
        match self.texts().eq([NULL]) {
            true => vec![Key(vec![None]), NULL.into()],
            false => vec![self.clone()],
        }
    }

    /// The string that is hashed. Lengths keep the values of a composite key apart, whatever they contain.
    pub(crate) fn hash_input(&self) -> Option<Cow<'_, str>> {
        let with_length = |value: &Option<String>| match value {
            Some(text) => format!("{}:{text}", text.len()),
            None => "-1:".to_owned(),
        };
        match &self.0[..] {
            [value] => value.as_deref().map(Cow::Borrowed),
            values => Some(values.iter().map(with_length).collect()),
        }
    }
}

impl From<&str> for Key {
    fn from(value: &str) -> Key {
        Key(vec![Some(value.to_owned())])
    }
}

/// Joins the values with commas, and quotes those that would be ambiguous: `4711,"a,b"`.
impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let needs_quotes = |text: &str| self.0.len() > 1 && (text == NULL || text.contains([',', '"']));
        let print = |value: &Option<String>| match value.as_deref() {
            Some(text) if needs_quotes(text) => Value::from(text).to_string(),
            text => text.unwrap_or(NULL).to_owned(),
        };
        f.write_str(&self.0.iter().map(print).collect::<Vec<_>>().join(","))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum JsonKey {
    Single(String),
    Composite(Vec<Option<String>>),
}

impl From<JsonKey> for Key {
    fn from(json: JsonKey) -> Key {
        match json {
            JsonKey::Single(value) => Key(vec![Some(value)]),
            JsonKey::Composite(values) => Key(values),
        }
    }
}

impl From<Key> for JsonKey {
    fn from(key: Key) -> JsonKey {
        if key.0.len() == 1 { JsonKey::Single(key.to_string()) } else { JsonKey::Composite(key.0) }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_composite_key_is_quoted_or_an_array() {
        for (values, printed, json) in [
            (&[Some("a,b")][..], "a,b", json!("a,b")),
            (&[None], "NULL", json!("NULL")),
            (&[Some("NULL")], "NULL", json!("NULL")),
            (&[Some("7"), Some("a,b")], r#"7,"a,b""#, json!(["7", "a,b"])),
            (&[None, Some("NULL")], r#"NULL,"NULL""#, json!([null, "NULL"])),
        ] {
            let key = Key(values.iter().map(|value| value.map(str::to_owned)).collect());
            assert_eq!((key.to_string().as_str(), &json!(key)), (printed, &json));
            assert!(serde_json::from_value::<Key>(json).unwrap().with_same_json().contains(&key));
        }
    }
}
