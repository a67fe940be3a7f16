//! Values of rows and parameters.

use std::borrow::Cow;

/// A value of a row, or a parameter of a statement.
#[derive(Clone, Debug, PartialEq)]
pub enum Value<'a> {
    /// NULL.
    Null,
    /// A whole number or a truth value.
    Int(i64),
    /// A string, and every type without a variant of its own.
    Text(Cow<'a, str>),
    /// Bytes that are not UTF-8, or a binary column.
    Bytes(Vec<u8>),
    /// A time.
    Time(jiff::Timestamp),
}

/// A row, with each column as text. `None` is NULL.
pub type TextRow = Vec<Option<String>>;

impl Value<'_> {
    /// The value as a string. `None` is NULL.
    pub fn into_text(self) -> Option<String> {
        match self {
            Value::Null => None,
            Value::Int(number) => Some(number.to_string()),
            Value::Text(text) => Some(text.into_owned()),
            Value::Bytes(bytes) => Some(String::from_utf8_lossy_owned(bytes)),
            Value::Time(time) => Some(time.to_string()),
        }
    }
}

impl From<i64> for Value<'_> {
    fn from(number: i64) -> Self {
        Value::Int(number)
    }
}

impl<'a> From<&'a str> for Value<'a> {
    fn from(text: &'a str) -> Self {
        Value::Text(text.into())
    }
}

impl From<String> for Value<'_> {
    fn from(text: String) -> Self {
        Value::Text(text.into())
    }
}
