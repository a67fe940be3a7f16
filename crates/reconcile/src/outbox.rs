//! Statements that send rows again, through an outbox table.

use std::str::FromStr;

use dibs_sql::{Column, Dialect};
use futures_util::future::BoxFuture;

use crate::{
    Difference, Options, ReconcileError, Side,
    changes::{Change, comment, key_comment, read_changes},
    compare::connect,
    kind::Kind,
    table::TableSource,
};

/// The columns that an event fills, besides `id`.
const COLUMNS: [&str; 4] = ["aggregatetype", "aggregateid", "type", "payload"];

/// An outbox table with the columns `id`, `aggregatetype`, `aggregateid`, `type` and `payload`:
/// `TABLE?aggregatetype=TEXT&type=TEXT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outbox {
    table: String,
    /// Decides the topic. The default is the name of the left table.
    aggregate_type: Option<String>,
    /// Type of the events.
    event_type: String,
}

impl FromStr for Outbox {
    type Err = String;

    fn from_str(text: &str) -> Result<Outbox, String> {
        let (table, query) = text.split_once('?').unwrap_or((text, ""));
        if table.is_empty() {
            return Err("the name of the table is missing".to_owned());
        }
        let mut outbox =
            Outbox { table: table.to_owned(), aggregate_type: None, event_type: "reconciled".to_owned() };
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            match parameter.split_once('=') {
                Some(("aggregatetype", value)) => outbox.aggregate_type = Some(value.to_owned()),
                Some(("type", value)) => value.clone_into(&mut outbox.event_type),
                _ => return Err(format!("{parameter} is unknown: TABLE?aggregatetype=TEXT&type=TEXT")),
            }
        }
        Ok(outbox)
    }
}

impl Outbox {
    /// Checks the columns of the table, and returns the kind of `id` if it has one.
    fn check(&self, columns: &[Column]) -> Result<Option<Kind>, ReconcileError> {
        let find = |name: &str| columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
        match COLUMNS.into_iter().find(|name| find(name).is_none()) {
            Some(missing) => Err(ReconcileError::Table(format!(
                "the outbox table {} has no column {missing}. It needs: {}",
                self.table,
                COLUMNS.join(", ")
            ))),
            None => Ok(find("id").map(Kind::of)),
        }
    }
}

/// Expression for the id of a new event. `None` for a number, which the database assigns.
fn new_id(dialect: Dialect, kind: Kind) -> Option<&'static str> {
    match (dialect, kind) {
        (_, Kind::Integer | Kind::Decimal) => None,
        (Dialect::Postgres, _) => Some("gen_random_uuid()"),
        (_, Kind::BinaryUuid) => Some("UNHEX(REPLACE(UUID(), '-', ''))"),
        _ => Some("UUID()"),
    }
}

/// Returns a statement for each difference that sends the left row again: it inserts an event with the whole row into an
/// outbox table of the left database. It is a comment if there is no row to send.
///
/// # Errors
/// If the left side is no table, if it cannot be read, or if the outbox lacks a column.
pub fn outbox_statements<'a>(
    left: &'a Side,
    right: &'a Side,
    options: &'a Options,
    outbox: &'a Outbox,
    differences: &'a [Difference],
) -> BoxFuture<'a, Result<Vec<String>, ReconcileError>> {
    Box::pin(async move {
        let (mut left, mut right, pairs) = connect(left, right, options).await?;
        let changes =
            read_changes(&mut left, &mut right, &pairs.columns, differences, options.max_changes).await?;
        let left = left.table("an outbox")?;
        let columns = left.columns_of(&outbox.table).await?;
        // A read-only user can print statements for a table that MySQL hides from them.
        let is_hidden = columns.is_empty();
        let id = if is_hidden { Some(Kind::Uuid) } else { outbox.check(&columns)? };
        let id = id.and_then(|kind| new_id(left.dialect.sql, kind));
        let mut statements: Vec<String> =
            changes.iter().map(|change| left.event(outbox, id, change)).collect();
        if is_hidden {
            statements.push(comment(&format!(
                "the table {} does not exist, or this user cannot see it. These statements assume that its id is a UUID",
                outbox.table
            )));
        }
        Ok(statements)
    })
}

impl TableSource {
    fn event(&self, outbox: &Outbox, id: Option<&str>, change: &Change<'_>) -> String {
        let name = &self.table.name;
        let (dialect, Difference { key, left, right }) = (&self.dialect, change.difference);
        let text = |text: &str| dialect.sql.quote_text(text);
        let why = match (left, right) {
            _ if !change.is_current => "it was changed during the comparison".to_owned(),
            _ if key.has_null() => "a row without a key cannot be found again".to_owned(),
            (0, _) => "there is no row to send".to_owned(),
            // Events for several rows, or for one that is there already, would add too many.
            (1, 0 | 1) => String::new(),
            _ => format!("{right} rows instead of {left}"),
        };
        let is_key = dialect.is_key(&self.key, key).filter(|_| why.is_empty());
        let Some(is_key) = is_key else {
            return key_comment(self, key, &why);
        };
        let aggregate_id = match &self.key[..] {
            [(column, kind)] => dialect.text(column, *kind),
            _ => text(&key.to_string()),
        };
        let payload = match dialect.sql {
            Dialect::Postgres => "row_to_json(sent)".to_owned(),
            _ => {
                let pair = |(column, kind): (&str, Kind)| {
                    format!("{}, {}", text(column), dialect.json_value(column, kind))
                };
                let pairs: Vec<String> = self.all_columns().map(pair).collect();
                format!("JSON_OBJECT({})", pairs.join(", "))
            }
        };
        let aggregate_type = text(outbox.aggregate_type.as_deref().unwrap_or(name));
        let values = [aggregate_type, aggregate_id, text(&outbox.event_type), payload];
        let id = id.map(|id| ("id", id.to_owned()));
        let (columns, values): (Vec<_>, Vec<_>) =
            id.into_iter().chain(COLUMNS.into_iter().zip(values)).unzip();
        format!(
            "INSERT INTO {} ({}) SELECT {} FROM {} AS sent WHERE {is_key};",
            dialect.quote_table(&outbox.table),
            columns.join(", "),
            values.join(", "),
            dialect.quote_table(name),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outbox_has_a_table_and_optional_types() {
        let outbox: Outbox = "shop.outbox?aggregatetype=user&type=UserCreated".parse().unwrap();
        assert_eq!((&*outbox.table, outbox.aggregate_type.as_deref()), ("shop.outbox", Some("user")));
        assert_eq!(
            (outbox.event_type.as_str(), "outbox".parse::<Outbox>().unwrap().event_type.as_str()),
            ("UserCreated", "reconciled")
        );
        assert!("outbox?topic=x".parse::<Outbox>().is_err() && "?type=x".parse::<Outbox>().is_err());
    }
}
