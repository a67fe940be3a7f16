//! Values of rows and parameters.

use std::borrow::Cow;

use data_encoding::{BASE64, HEXLOWER};

use crate::dialect::Dialect;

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

/// The result of a query.
pub type Rows = Vec<Vec<Value<'static>>>;

/// Converts all values of a result to strings.
pub fn into_texts(rows: Rows) -> Vec<TextRow> {
    rows.into_iter().map(|row| row.into_iter().map(Value::into_text).collect()).collect()
}

impl Value<'_> {
    /// The value in the text of a statement.
    pub(crate) fn literal(&self, dialect: Dialect) -> String {
        match (self, dialect) {
            (Value::Null, _) => "NULL".to_owned(),
            (Value::Int(number), _) => number.to_string(),
            (Value::Text(text), _) => dialect.quote_text(text),
            (Value::Bytes(bytes), Dialect::Postgres) => {
                format!("decode('{}', 'base64')", BASE64.encode(bytes))
            }
            (Value::Bytes(bytes), _) => format!("X'{}'", HEXLOWER.encode(bytes)),
            (Value::Time(time), Dialect::Postgres) => format!("'{time}'"),
            (Value::Time(time), Dialect::Sqlite) => time.as_millisecond().to_string(),
            (Value::Time(time), _) => time.strftime("'%Y-%m-%d %H:%M:%S%.6f'").to_string(),
        }
    }

    /// The value as a whole number, also in the result of a script.
    pub fn as_int(&self) -> Option<i64> {
        match self {
            Value::Int(number) => Some(*number),
            Value::Text(text) => text.parse().ok(),
            Value::Null | Value::Bytes(_) | Value::Time(_) => None,
        }
    }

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
