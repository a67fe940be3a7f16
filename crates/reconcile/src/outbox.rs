//! Statements that send rows again, through an outbox table.

use std::str::FromStr;

use dibs_sql::Dialect;
use futures_util::future::BoxFuture;

use crate::{
    Difference, Options, ReconcileError, Side,
    changes::{Change, key_comment, read_changes},
    compare::connect,
    kind::Kind,
    table::TableSource,
};

/// An outbox table in Debezium's form, with the columns `id`, `aggregatetype`, `aggregateid`, `type` and `payload`:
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

/// Returns a statement for each difference that sends the left row again: it inserts an event with the whole row into an
/// outbox table of the left database. It is a comment if there is no row to send.
///
/// # Errors
/// If the left side is no table, or if it cannot be read.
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
        Ok(changes.iter().map(|change| left.event(outbox, change)).collect())
    })
}

impl TableSource {
    fn event(&self, outbox: &Outbox, change: &Change<'_>) -> String {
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
        let (uuid, payload) = match dialect.sql {
            Dialect::Postgres => ("gen_random_uuid()", "row_to_json(sent)".to_owned()),
            _ => {
                let pair = |(column, kind): (&str, Kind)| {
                    format!("{}, {}", text(column), dialect.json_value(column, kind))
                };
                let pairs: Vec<String> = self.all_columns().map(pair).collect();
                ("UUID()", format!("JSON_OBJECT({})", pairs.join(", ")))
            }
        };
        format!(
            "INSERT INTO {} (id, aggregatetype, aggregateid, type, payload) SELECT {uuid}, {}, {}, {}, {payload} FROM {} AS sent \
             WHERE {};",
            dialect.quote_table(&outbox.table),
            text(outbox.aggregate_type.as_deref().unwrap_or(name)),
            aggregate_id,
            text(&outbox.event_type),
            dialect.quote_table(name),
            is_key,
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
