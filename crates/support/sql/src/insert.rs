//! Writing many rows with few statements.

use crate::{dialect::Dialect, value::Value};

/// Type of the values in a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    /// A whole number with 64 bits.
    Int,
    /// A string.
    Text,
    /// A time.
    Time,
    /// JSON. Its values are strings.
    Json,
}

/// What happens to a row whose primary key exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfExists {
    /// The statement fails with [`SqlError::Duplicate`](crate::SqlError::Duplicate).
    Fail,
    /// The row is replaced.
    Replace,
}

/// Where rows are written, and how.
#[derive(Clone, Copy, Debug)]
pub struct Insert<'a> {
    /// Name of the table, quoted.
    pub table: &'a str,
    /// Name and type of each column, with the primary key first.
    pub columns: &'a [(&'a str, Type)],
    /// Number of columns in the primary key.
    pub key: usize,
    /// What happens to a row whose primary key exists.
    pub if_exists: IfExists,
}

impl Insert<'_> {
    /// Quoted names of the columns.
    pub(crate) fn names(&self, dialect: Dialect) -> Vec<String> {
        self.columns.iter().map(|(name, _)| dialect.quote(name)).collect()
    }

    /// The end of the statement, which replaces existing rows.
    pub(crate) fn replacement(&self, dialect: Dialect) -> String {
        if self.if_exists == IfExists::Fail {
            return String::new();
        }
        let names = self.names(dialect);
        let (key, others) = names.split_at(self.key);
        let set = |value: fn(&str) -> String| {
            others.iter().map(|name| format!("{name} = {}", value(name))).collect::<Vec<_>>().join(", ")
        };
        if dialect.is_mysql() {
            format!(" ON DUPLICATE KEY UPDATE {}", set(|name| format!("VALUES({name})")))
        } else {
            let set = set(|name| format!("excluded.{name}"));
            format!(" ON CONFLICT ({}) DO UPDATE SET {set}", key.join(", "))
        }
    }

    /// Inserts a number of rows. Each value is a `?`.
    pub(crate) fn with_placeholders(&self, dialect: Dialect, rows: usize) -> String {
        self.statement(dialect, &vec![vec!["?"; self.columns.len()].join(", "); rows])
    }

    /// The statement for a [script](crate::Connection::run_script). `values` are the rows, one after the
    /// other.
    pub fn with_literals(&self, dialect: Dialect, values: &[Value<'_>]) -> String {
        let list =
            |row: &[Value<'_>]| Vec::from_iter(row.iter().map(|value| value.literal(dialect))).join(", ");
        self.statement(dialect, &Vec::from_iter(values.chunks(self.columns.len()).map(list)))
    }

    fn statement(&self, dialect: Dialect, rows: &[String]) -> String {
        format!(
            "INSERT INTO {} ({}) VALUES ({}){}",
            self.table,
            self.names(dialect).join(", "),
            rows.join("), ("),
            self.replacement(dialect)
        )
    }
}
