//! Statements with parameters.

use crate::{dialect::Dialect, value::Value};

/// A statement, or a part of one, with its parameters.
///
/// Text and parameters are separate until the connection sends them. So no character has a special meaning in
/// the text, and no value needs quotes. Quote names with [`Dialect::quote`].
///
/// ```
/// # use dibs_sql::Sql;
/// let sql = Sql::new("SELECT name FROM users WHERE id = ").param(17).text(" AND city = ").param("서울");
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Sql<'a> {
    text: String,
    values: Vec<Value<'a>>,
    /// Position of each value in the text, in bytes.
    places: Vec<usize>,
}

impl<'a> Sql<'a> {
    /// Starts with a string.
    pub fn new(text: impl Into<String>) -> Sql<'a> {
        Sql { text: text.into(), ..Sql::default() }
    }

    /// Adds a string.
    #[must_use]
    pub fn text(mut self, text: &str) -> Sql<'a> {
        self.text.push_str(text);
        self
    }

    /// Adds a parameter.
    #[must_use]
    pub fn param(mut self, value: impl Into<Value<'a>>) -> Sql<'a> {
        self.places.push(self.text.len());
        self.values.push(value.into());
        self
    }

    /// Adds another part with its parameters.
    #[must_use]
    pub fn append(mut self, other: Sql<'a>) -> Sql<'a> {
        let start = self.text.len();
        self.text.push_str(&other.text);
        self.places.extend(other.places.iter().map(|place| start + place));
        self.values.extend(other.values);
        self
    }

    /// Adds parts, separated by a string.
    #[must_use]
    pub fn join(mut self, parts: impl IntoIterator<Item = Sql<'a>>, separator: &str) -> Sql<'a> {
        for (index, part) in parts.into_iter().enumerate() {
            if index > 0 {
                self.text.push_str(separator);
            }
            self = self.append(part);
        }
        self
    }

    /// Parameters, in the order of the text.
    pub(crate) fn values(&self) -> &[Value<'a>] {
        &self.values
    }

    /// The text with a placeholder for each parameter.
    pub(crate) fn render(&self, dialect: Dialect) -> String {
        self.fill(|number, _| match dialect {
            Dialect::Postgres => format!("${number}"),
            Dialect::Mysql | Dialect::MariaDb | Dialect::Sqlite => "?".to_owned(),
        })
    }

    /// The text with the value of each parameter, for a [script](crate::Connection::run_script).
    pub fn with_literals(&self, dialect: Dialect) -> String {
        self.fill(|_, value| value.literal(dialect))
    }

    /// `text_of` gets each parameter with its number, from 1.
    fn fill(&self, text_of: impl Fn(usize, &Value<'a>) -> String) -> String {
        let mut sql = String::with_capacity(self.text.len() + 4 * self.places.len());
        let mut end = 0;
        for (number, (place, value)) in (1..).zip(self.places.iter().zip(&self.values)) {
            sql.push_str(&self.text[end..*place]);
            sql.push_str(&text_of(number, value));
            end = *place;
        }
        sql.push_str(&self.text[end..]);
        sql
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_parameters_become_placeholders() {
        let ids = [1, 2].map(|id| Sql::default().param(id).text("::bigint"));
        let sql = Sql::new("SELECT '?@$1' FROM \"a?\" WHERE name = ").param("?").text(" AND id IN (");
        let sql = sql.join(ids, ", ").text(")");
        let start = "SELECT '?@$1' FROM \"a?\" WHERE name =";
        assert_eq!(sql.render(Dialect::Postgres), format!("{start} $1 AND id IN ($2::bigint, $3::bigint)"));
        assert_eq!(sql.render(Dialect::Mysql), format!("{start} ? AND id IN (?::bigint, ?::bigint)"));
        assert_eq!(sql.values(), ["?".into(), Value::Int(1), Value::Int(2)]);
    }
}
