//! The outbox table: where it is, and which column has which part of an event.

use std::{collections::HashMap, str::FromStr};

use dibs_sql::{Connection, DatabaseUrl, Dialect, Password, Sql, SqlError, Table};
use jiff::tz::TimeZone;
use tokio::sync::watch;

use crate::{RelayError, column::Column};

/// Where an outbox table is.
#[derive(Clone, Debug)]
pub struct Outbox {
    /// The database.
    pub url: DatabaseUrl,
    /// Replaces the password in the URL.
    pub password: Option<Password>,
    /// Name of the table, with the schema before it if necessary. `None` is the outbox of Dibs.
    pub table: Option<String>,
    /// Names of its columns.
    pub columns: Columns,
    /// SQL condition for the rows that are published. `None` publishes all.
    pub condition: Option<String>,
    /// SQL assignments that mark a published row, so that `condition` no longer selects it. `None` deletes
    /// the row.
    pub mark: Option<String>,
    /// Whether the user has said to delete published rows. A table with unread columns needs this or `mark`.
    pub confirms_deletion: bool,
    /// Time zone of times that the database stores without one.
    pub time_zone: Option<TimeZone>,
    /// Attribute `source` of CloudEvents. By default, it is the name of the table with a random part.
    pub source: Option<String>,
    /// Changes when this process has written events. Only for an SQLite file that no other process writes:
    /// then the relay need not look for events all the time.
    pub written: Option<watch::Receiver<()>>,
}

/// Columns of an outbox table that the relay does not find by itself. Parsed from `id=event_id,payload=body`.
/// `-` is no column.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Columns(HashMap<&'static str, String>);

/// Parts of an event, in the order of the relay's queries. The first four and the payload are those of
/// Debezium's outbox event router.
pub(crate) const PARTS: [&str; 8] =
    ["id", "aggregatetype", "aggregateid", "type", "topic", "time", "traceparent", "headers"];
pub(crate) const PAYLOAD: &str = "payload";
/// The column that sorts the events.
pub(crate) const ORDER: &str = "order";

/// Other names in public examples. Capitals and underscores do not matter.
const OTHER_NAMES: [(&str, &[&str]); 9] = [
    ("id", &["eventid", "outboxid", "messageid"]),
    ("aggregatetype", &["entitytype"]),
    (
        "aggregateid",
        &[
            "entityid",
            "aggregatekey",
            "partitionkey",
            "messagekey",
            "eventkey",
            "shardkey",
            "key",
            "recordkey",
            "kafkakey",
        ],
    ),
    ("headers", &["eventheaders", "messageheaders", "kafkaheaders"]),
    ("type", &["eventtype", "messagetype", "eventname"]),
    (PAYLOAD, &["eventpayload", "eventdata", "data", "body", "message", "content"]),
    ("traceparent", &["tracingspancontext"]),
    ("topic", &["topicname", "kafkatopic", "destination"]),
    (
        "time",
        &[
            "createdat",
            "occurredat",
            "occurredon",
            "createdon",
            "createddate",
            "eventtime",
            "timestamp",
            "created",
        ],
    ),
];

impl Columns {
    /// Whether the user has said that no column has this part of an event.
    pub(crate) fn declares_none(&self, part: &str) -> bool {
        self.0.get(part).is_some_and(|name| name == "-")
    }
}

impl FromStr for Columns {
    type Err = String;

    fn from_str(text: &str) -> Result<Columns, String> {
        let parts = || PARTS.into_iter().chain([PAYLOAD, ORDER]);
        let mut columns = HashMap::new();
        for pair in text.split(',').map(str::trim).filter(|pair| !pair.is_empty()) {
            let (name, column) =
                pair.split_once('=').ok_or_else(|| format!("{pair:?} is not ROLE=COLUMN"))?;
            let part = parts().find(|part| *part == name.trim()).ok_or_else(|| {
                format!("{pair:?}: a column is one of {}", parts().collect::<Vec<_>>().join(", "))
            })?;
            if column.trim().is_empty() {
                return Err(format!("{pair:?} names no column"));
            }
            columns.insert(part, column.trim().to_owned());
        }
        Ok(Columns(columns))
    }
}

impl Outbox {
    /// Name of the table, as the user wrote it.
    pub(crate) fn name(&self) -> &str {
        self.table.as_deref().unwrap_or("outbox")
    }

    /// The table in the database.
    pub(crate) fn place(&self) -> Table {
        self.table.as_deref().map_or_else(|| self.url.own_table("outbox"), |name| self.url.table(name))
    }
}

/// Finds the column for each part of an event, such as `id` or `payload`. It is the one that the user has
/// named with `--columns`, or else one that is recognised among `all` columns of the table. Only those two
/// parts are required.
pub(crate) fn find_columns(
    dialect: Dialect,
    outbox: &Outbox,
    all: &[dibs_sql::Column],
) -> Result<HashMap<&'static str, Column>, RelayError> {
    let table = outbox.name();
    if all.is_empty() {
        return Err(RelayError::Table(format!("there is no table {table}, or this user cannot read it")));
    }

    let mut found = HashMap::new();
    for part in PARTS.into_iter().chain([PAYLOAD, ORDER]) {
        let column = match outbox.columns.0.get(part) {
            Some(_) if outbox.columns.declares_none(part) => None,
            Some(name) => {
                let column = all.iter().find(|column| column.name.eq_ignore_ascii_case(name));
                let missing = || RelayError::Table(format!("the table {table} has no column {name}"));
                Some(column.ok_or_else(missing)?)
            }
            None if part == ORDER => None,
            None => recognize_column(part, all).map_err(|[one, other]| {
                RelayError::Table(format!(
                    "{one} and {other} of the table {table} can both be the {part}. Name the right one with --columns {part}=COLUMN"
                ))
            })?,
        };
        found.extend(column.map(|column| (part, Column::new(dialect, column))));
    }

    if let Some(part) = ["id", PAYLOAD].into_iter().find(|part| !found.contains_key(part)) {
        let names: Vec<&str> = all.iter().map(|column| &*column.name).collect();
        return Err(RelayError::Table(format!(
            "it is not clear which column of the table {table} is the {part}: it has {}. Name it with --columns \
             {part}=COLUMN",
            names.join(", ")
        )));
    }
    Ok(found)
}

/// Fails if no row can have a topic. `pattern` is a topic whose name has the type of the aggregate.
pub(crate) async fn check_topic(
    db: &mut Connection,
    outbox: &Outbox,
    pattern: &str,
) -> Result<(), RelayError> {
    let all = db.columns(&outbox.place()).await?;
    let columns = find_columns(db.dialect(), outbox, &all)?;
    if columns.contains_key("aggregatetype") || columns.contains_key("topic") {
        return Ok(());
    }
    Err(RelayError::Table(format!(
        "the topic {pattern} needs a column that the table {} does not have. Name a topic with --topic, or the column \
         with --columns aggregatetype=COLUMN",
        outbox.name()
    )))
}

/// The columns that have no role. `found` is the result of [`find_columns`].
pub(crate) fn other_columns(
    dialect: Dialect,
    all: &[dibs_sql::Column],
    found: &HashMap<&'static str, Column>,
) -> Vec<dibs_sql::Column> {
    let is_part = |column: &dibs_sql::Column| {
        let quoted = dialect.quote(&column.name);
        found.values().any(|found| found.quoted == quoted)
    };
    all.iter().filter(|column| !is_part(column)).cloned().collect()
}

/// Whether the user's SQL has the name of a column as a whole word.
pub(crate) fn mentions(sql: &str, column: &dibs_sql::Column) -> bool {
    let sql = sql.to_lowercase();
    let is_word = |char: char| char.is_alphanumeric() || char == '_';
    sql.match_indices(&column.name.to_lowercase())
        .any(|(at, name)| !sql[..at].ends_with(is_word) && !sql[at + name.len()..].starts_with(is_word))
}

/// Finds the column for a part of an event, such as `aggregateid`, by its usual names.
///
/// # Errors
/// The names of two columns that both fit.
pub fn recognize_column<'a>(
    part: &str,
    all: &'a [dibs_sql::Column],
) -> Result<Option<&'a dibs_sql::Column>, [&'a str; 2]> {
    if let Some(column) = all.iter().find(|column| simple(&column.name) == part) {
        return Ok(Some(column));
    }
    let names = OTHER_NAMES.iter().find(|(known, _)| *known == part).map_or(&[][..], |(_, names)| names);
    let mut columns = all.iter().filter(|column| names.contains(&&*simple(&column.name)));
    match (columns.next(), columns.next()) {
        // The first one that the list names: an event can have several times.
        (Some(_), Some(_)) if part == "time" => {
            Ok(names.iter().find_map(|name| all.iter().find(|column| simple(&column.name) == *name)))
        }
        (Some(one), Some(other)) => Err([&one.name, &other.name]),
        (column, _) => Ok(column),
    }
}

/// A name without capitals and underscores.
fn simple(name: &str) -> String {
    name.chars().filter(|char| *char != '_').flat_map(char::to_lowercase).collect()
}

/// Commits after a success, and rolls back after an error.
pub(crate) async fn end_transaction<T, E: From<SqlError>>(
    db: &mut Connection,
    result: Result<T, E>,
) -> Result<T, E> {
    let ended = match result {
        Ok(value) => db.run("COMMIT").await.map(|()| value).map_err(E::from),
        failed => failed,
    };
    if ended.is_err() {
        // The first error tells the cause.
        let _ = db.run("ROLLBACK").await;
    }
    ended
}

/// The rejection of a table in which an id does not name one event.
pub(crate) fn shared_ids(outbox: &Outbox) -> RelayError {
    RelayError::Table(format!(
        "several rows of the table {} have the same id, so their events cannot be told apart. Give each row an id of its own, \
         or name a unique column with --columns id=COLUMN",
        outbox.name()
    ))
}

/// Whether an event is still in the outbox.
pub(crate) async fn has_event(db: &mut Connection, outbox: &Outbox, id: &str) -> Result<bool, RelayError> {
    let dialect = db.dialect();
    let is_event = id_column(db, outbox).await?.is_among(dialect, &[id]);
    let sql = Sql::new(format!("SELECT 1 FROM {} WHERE ", outbox.place().quoted(dialect)));
    Ok(!db.query(&sql.append(is_event)).await?.is_empty())
}

/// Reads which column has the ids.
pub(crate) async fn id_column(db: &mut Connection, outbox: &Outbox) -> Result<Column, RelayError> {
    let all = db.columns(&outbox.place()).await?;
    Ok(find_columns(db.dialect(), outbox, &all)?["id"].clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find_in(columns: &str, names: &[&str]) -> Result<HashMap<&'static str, String>, String> {
        let outbox = Outbox {
            url: "sqlite:shop.db".parse().unwrap(),
            password: None,
            table: Some("events".into()),
            columns: columns.parse().unwrap(),
            condition: None,
            mark: None,
            confirms_deletion: false,
            time_zone: None,
            source: None,
            written: None,
        };
        let column = |name: &&str| dibs_sql::Column { name: (*name).into(), kind: "text".into() };
        let all: Vec<dibs_sql::Column> = names.iter().map(column).collect();
        let found = find_columns(Dialect::Postgres, &outbox, &all).map_err(|error| error.to_string())?;
        Ok(found.into_iter().map(|(part, column)| (part, column.quoted.replace('"', ""))).collect())
    }

    #[test]
    fn columns_are_found_by_the_names_of_public_examples() {
        let found = find_in("", &["ID", "aggregate_type", "aggregateId", "event_type", "data", "created_at"])
            .unwrap();
        let expected = [
            ("id", "ID"),
            ("aggregatetype", "aggregate_type"),
            ("aggregateid", "aggregateId"),
            ("type", "event_type"),
            ("payload", "data"),
            ("time", "created_at"),
        ];
        assert_eq!(found, expected.map(|(part, name)| (part, name.to_owned())).into());
    }

    #[test]
    fn a_column_can_be_left_out() {
        assert!(!find_in("headers=-", &["id", "payload", "headers"]).unwrap().contains_key("headers"));
    }

    #[test]
    fn an_unclear_column_must_be_named() {
        let error = find_in("", &["id", "body", "data"]).unwrap_err();
        assert!(error.contains("body and data") && error.contains("--columns payload="), "{error}");
        assert_eq!(find_in("payload=body", &["id", "body", "data"]).unwrap()["payload"], "body");
        let error = find_in("", &["id", "json"]).unwrap_err();
        assert!(error.contains("it has id, json"), "{error}");
    }
}
