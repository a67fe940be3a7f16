//! Statements that send rows again, through an outbox table.

use std::str::FromStr;

use dibs_relay::recognize_column;
use dibs_sql::{Column, ColumnRules, Dialect};
use futures_util::future::BoxFuture;

use crate::{
    Difference, Options, ReconcileError, Side,
    changes::{Change, comment, key_comment, read_changes},
    compare::connect,
    dialect::HashDialect,
    execution::Statements,
    kind::{Clock, Kind},
    table::TableSource,
};

/// The form of an [`Outbox`].
const FORM: &str = "TABLE?aggregatetype=TEXT&type=TEXT&set.COLUMN=VALUE";
/// The columns and types of Debezium's outbox, which are assumed for a table that cannot be inspected.
const ASSUMED: [(&str, &str); 5] = [
    ("id", "uuid"),
    ("aggregatetype", "text"),
    ("aggregateid", "text"),
    ("type", "text"),
    ("payload", "json"),
];

/// An outbox table whose columns the relay recognises: `TABLE?aggregatetype=TEXT&type=TEXT&set.COLUMN=VALUE`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outbox {
    table: String,
    /// Decides the topic. The default is the name of the left table.
    aggregate_type: Option<String>,
    /// Type of the events. The default is `reconciled`.
    event_type: Option<String>,
    /// Names and values of further columns.
    constants: Vec<(String, String)>,
}

impl FromStr for Outbox {
    type Err = String;

    fn from_str(text: &str) -> Result<Outbox, String> {
        let (table, query) = text.split_once('?').unwrap_or((text, ""));
        if table.is_empty() {
            return Err("the name of the table is missing".to_owned());
        }
        let mut outbox = Outbox { table: table.to_owned(), ..Outbox::default() };
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            match parameter.split_once('=') {
                Some(("aggregatetype", value)) => outbox.aggregate_type = Some(value.to_owned()),
                Some(("type", value)) => outbox.event_type = Some(value.to_owned()),
                Some((name, value)) if let Some(column) = name.strip_prefix("set.") => {
                    outbox.constants.push((column.to_owned(), value.to_owned()));
                }
                _ => return Err(format!("{parameter} is unknown: {FORM}")),
            }
        }
        Ok(outbox)
    }
}

/// The columns that an event fills.
struct Layout<'a> {
    aggregate_id: Option<&'a Column>,
    payload: &'a Column,
    /// The others, with their expressions. These are the same for all events.
    common: Vec<(&'a Column, String)>,
}

impl Outbox {
    /// Decides what each column of the table gets.
    fn layout<'a>(
        &self,
        left: &TableSource,
        columns: &'a [Column],
        rules: &[ColumnRules],
    ) -> Result<Layout<'a>, ReconcileError> {
        let table = &self.table;
        let sql = left.dialect.sql;
        let missing =
            |name: &str| ReconcileError::Table(format!("the outbox table {table} has no column {name}"));
        let find = |part: &str| {
            recognize_column(part, columns).map_err(|[one, other]| {
                ReconcileError::Table(format!(
                    "{one} and {other} of the outbox table {table} can both be the {part}"
                ))
            })
        };
        let payload = find("payload")?.ok_or_else(|| missing("payload"))?;

        // The columns that get the same expression in all events.
        let mut common = Vec::new();
        if let Some(id) = find("id")?
            && let Some(expression) = new_id(sql, Kind::of(id))
        {
            common.push((id, expression.to_owned()));
        }
        let types = [
            ("aggregatetype", &self.aggregate_type, &*left.table.name),
            ("type", &self.event_type, "reconciled"),
        ];
        for (part, given, default) in types {
            match find(part)? {
                Some(column) => common.push((column, sql.quote_text(given.as_deref().unwrap_or(default)))),
                None if given.is_some() => return Err(missing(part)),
                None => {}
            }
        }

        // JPA sets the time in Java, so its tables have no default for it. A default would take the local
        // time from the zone of this session, which need not be that of the table.
        let event_time = find("time")?;
        for column in columns {
            let Some(rules) = rules.iter().find(|rules| rules.name == column.name) else { continue };
            let kind = Kind::of(column);
            let is_local_now = rules.defaults_to_now && matches!(kind, Kind::Time(Clock::Local, _));
            if is_local_now || rules.is_required && event_time == Some(column) {
                common.extend(left.now(kind).map(|now| (column, now)));
            }
        }

        // The user's constants replace all of those.
        for (name, value) in &self.constants {
            let column = columns
                .iter()
                .find(|column| column.name.eq_ignore_ascii_case(name))
                .ok_or_else(|| missing(name))?;
            common.retain(|(other, _)| *other != column);
            common.push((column, constant(left, column, value)));
        }
        Ok(Layout { aggregate_id: find("aggregateid")?, payload, common })
    }
}

/// A literal for the user's value of a column.
fn constant(table: &TableSource, column: &Column, value: &str) -> String {
    // MySQL's flags are numbers or bits. It takes no `false` in quotes, and a digit for the bits of its
    // character.
    let unquoted = match (column.base_kind(), value) {
        ("bit" | "tinyint", "true" | "false") if table.dialect.sql.is_mysql() => Some(value.to_owned()),
        ("bit", _) => table.dialect.literal(Some(value), Kind::Bits),
        _ => None,
    };
    unquoted.unwrap_or_else(|| table.dialect.sql.quote_text(value))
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

/// Returns a statement for each difference that sends the left row again: it inserts an event with the whole
/// row into an outbox table of the left database. It is a comment if there is no row to send.
///
/// # Errors
/// If the left side is no table, if it cannot be read, or if the outbox lacks a column.
pub fn outbox_statements<'a>(
    left: &'a Side,
    right: &'a Side,
    options: &'a Options,
    outbox: &'a Outbox,
    differences: &'a [Difference],
) -> BoxFuture<'a, Result<Statements, ReconcileError>> {
    Box::pin(async move {
        let (mut left, mut right, pairs) = connect(left, right, options).await?;
        let changes =
            read_changes(&mut left, &mut right, &pairs.columns, differences, options.max_changes).await?;

        let left = left.table("an outbox")?;
        let (mut columns, rules) = left.columns_of(&outbox.table).await?;

        // A read-only user can print statements for a table that MySQL hides from them.
        let is_hidden = columns.is_empty();
        if is_hidden {
            let constants = outbox.constants.iter().map(|(name, _)| (name.as_str(), "text"));
            let column = |(name, kind): (&str, &str)| Column { name: name.to_owned(), kind: kind.to_owned() };
            columns.extend(ASSUMED.into_iter().chain(constants).map(column));
        }

        let layout = outbox.layout(left, &columns, &rules)?;
        let mut statements: Vec<String> =
            changes.iter().map(|change| left.event(outbox, &layout, change)).collect();
        if is_hidden {
            statements.push(comment(&format!(
                "the table {} does not exist, or this user cannot see it. These statements assume that its id is a UUID",
                outbox.table
            )));
        }
        Ok(Statements::unchecked(statements))
    })
}

impl TableSource {
    /// An expression for the current time, in the zone of this side. `None` if the column is no time.
    fn now(&self, kind: Kind) -> Option<String> {
        let Kind::Time(clock, precision) = kind else { return None };
        if clock == Clock::Moment {
            return Some("CURRENT_TIMESTAMP(6)".to_owned());
        }
        if let Some(zone) = self.zone() {
            let dialect = HashDialect { sql: self.dialect.sql, zone: Some(zone) };
            let ms = jiff::Timestamp::now().as_millisecond();
            return dialect.time_literal(ms, Kind::Time(Clock::Zoned, precision));
        }

        // Only the server knows its zone, which can have a name such as KST.
        let in_mysql = "CONVERT_TZ(UTC_TIMESTAMP(6), '+00:00', @@global.time_zone)";
        Some(if self.dialect.is_postgres() { "LOCALTIMESTAMP" } else { in_mysql }.to_owned())
    }

    /// The statement that inserts an event with the row of this change into the outbox, or a comment that
    /// says why there is none.
    fn event(&self, outbox: &Outbox, layout: &Layout<'_>, change: &Change<'_>) -> String {
        let dialect = &self.dialect;
        let Difference { key, left, right } = change.difference;
        let obstacle = match (left, right) {
            _ if !change.is_current => Some("it was changed during the comparison".to_owned()),
            _ if key.has_null() => Some("a row without a key cannot be found again".to_owned()),
            (0, _) => Some("there is no row to send".to_owned()),
            (1, 0 | 1) => None,
            // Events for several rows, or for one that is there already, would add too many.
            _ => Some(format!("{right} rows instead of {left}")),
        };
        let (Some(is_key), None) = (dialect.is_key(&self.key, key), &obstacle) else {
            return key_comment(self, key, &obstacle.unwrap_or_default());
        };

        let mut assigned = layout.common.clone();
        if let Some(column) = layout.aggregate_id {
            assigned.push((column, self.aggregate_id(key, column)));
        }
        assigned.push((layout.payload, self.payload(layout.payload)));

        let (columns, values): (Vec<_>, Vec<_>) =
            assigned.into_iter().map(|(column, value)| (dialect.quote(&column.name), value)).unzip();
        format!(
            "INSERT INTO {} ({}) SELECT {} FROM {} AS sent WHERE {is_key};",
            dialect.quote_table(&outbox.table),
            columns.join(", "),
            values.join(", "),
            dialect.quote_table(&self.table.name),
        )
    }

    /// Expression for the key of a row, in the type of the outbox's column.
    fn aggregate_id(&self, key: &crate::Key, target: &Column) -> String {
        let text = match &self.key[..] {
            [(column, kind)] => self.dialect.text(column, *kind),
            _ => self.dialect.sql.quote_text(&key.to_string()),
        };
        let needs_cast = self.dialect.is_postgres() && !Kind::of(target).is_text();
        if needs_cast { format!("CAST({text} AS {})", target.kind) } else { text }
    }

    /// Expression for the row `sent` as JSON.
    fn payload(&self, target: &Column) -> String {
        let dialect = &self.dialect;
        match dialect.sql {
            // Hibernate stores `@Lob` as a large object.
            Dialect::Postgres if target.kind == "oid" => {
                "lo_from_bytea(0, convert_to(row_to_json(sent)::text, 'UTF8'))".to_owned()
            }
            Dialect::Postgres => "row_to_json(sent)".to_owned(),
            _ => {
                let fields = self.all_columns().map(|(column, kind)| {
                    format!("{}, {}", dialect.sql.quote_text(column), dialect.json_value(column, kind))
                });
                format!("JSON_OBJECT({})", Vec::from_iter(fields).join(", "))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outbox_has_a_table_and_optional_types() {
        let outbox: Outbox = "shop.outbox?aggregatetype=user&type=UserCreated".parse().unwrap();
        assert_eq!((&*outbox.table, outbox.aggregate_type.as_deref()), ("shop.outbox", Some("user")));
        assert_eq!(outbox.event_type.as_deref(), Some("UserCreated"));
        assert!("outbox?topic=x".parse::<Outbox>().is_err() && "?type=x".parse::<Outbox>().is_err());
    }
}
