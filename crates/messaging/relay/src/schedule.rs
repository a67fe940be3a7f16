//! Keeps a relay from sending an event before its time. A future time beside an event can be a schedule or an
//! expiry, and only the user's `--where` can say which.

use dibs_sql::{Column, Dialect};
use jiff::{Timestamp, tz::TimeZone};

use crate::{Outbox, RelayError};

/// How far the clock of a service may be ahead of the database's, in seconds.
const CLOCK_TOLERANCE: u32 = 5;

/// The columns in which a future time stops the relay.
#[derive(Default)]
pub(crate) struct Schedule(Vec<Column>);

impl Schedule {
    /// `others` are the columns that hold no part of an event.
    pub(crate) fn new(dialect: Dialect, others: &[Column]) -> Schedule {
        let times = others.iter().filter(|column| can_hold_time(dialect, column));
        Schedule(times.cloned().collect())
    }

    pub(crate) fn columns(&self) -> &[Column] {
        &self.0
    }

    /// Expression for the name of the first column with a future time, or NULL. `zone` is that of times
    /// without one. A session on a server has it already.
    pub(crate) fn find_future(&self, dialect: Dialect, zone: &TimeZone) -> String {
        if self.0.is_empty() {
            return "NULL".to_owned();
        }
        let case = |column: &Column| {
            format!("WHEN {} THEN {}", is_future(dialect, column, zone), dialect.quote_text(&column.name))
        };
        format!("CASE {} END", Vec::from_iter(self.0.iter().map(case)).join(" "))
    }
}

/// Explains why the relay stops at the event with this id. `column` has a future time.
pub(crate) fn not_due(outbox: &Outbox, id: &str, column: &str) -> RelayError {
    let condition = match outbox.url.dialect() {
        // The comparison depends on the form in which the service writes its times.
        Dialect::Sqlite => format!("a --where that compares {column} with the current time"),
        _ => format!("--where \"{column} IS NULL OR {column} <= now()\""),
    };
    RelayError::Table(format!(
        "the event {id} of the table {} has a future time in the column {column}, so it may not be due yet. To send each \
         event at its time, add {condition}. To send all at once, add --where 1=1. If the time is not in the future, \
         name its zone with --time-zone",
        outbox.name()
    ))
}

/// Whether a column's type is a date, with or without a time of day.
pub(crate) fn is_time(column: &Column) -> bool {
    ["timestamp", "timestamptz", "datetime", "date"].contains(&column.base_kind())
}

/// SQLite has no type for times, so any of its columns can hold one.
pub(crate) fn can_hold_time(dialect: Dialect, column: &Column) -> bool {
    dialect == Dialect::Sqlite || is_time(column)
}

/// Condition for a future time in a column.
fn is_future(dialect: Dialect, column: &Column, zone: &TimeZone) -> String {
    let name = dialect.quote(&column.name);
    match dialect {
        // `now()` is the start of the transaction, which can be older than the row.
        Dialect::Postgres => format!("{name} > clock_timestamp() + interval '{CLOCK_TOLERANCE} seconds'"),
        Dialect::Mysql | Dialect::MariaDb => format!("{name} > NOW() + INTERVAL {CLOCK_TOLERANCE} SECOND"),
        Dialect::Sqlite => {
            // A second offset makes a time invalid, so one with its own offset keeps it. So does a date.
            let offset = Timestamp::now().to_zoned_datetime(zone.clone()).strftime("%:z").to_string();
            let of_text = format!(
                "coalesce(unixepoch({name} || '{offset}'), unixepoch({name} || ' 00:00{offset}'), unixepoch({name}))"
            );
            // JDBC stores a time as milliseconds.
            let of_number = if is_time(column) { format!("{name} / 1000") } else { "NULL".to_owned() };
            format!(
                "CASE WHEN typeof({name}) = 'integer' THEN {of_number} WHEN {name} GLOB '????-??-??*' THEN {of_text} END \
                 > unixepoch() + {CLOCK_TOLERANCE}"
            )
        }
    }
}
