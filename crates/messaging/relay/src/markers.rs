//! Keeps a relay from sending or deleting the history of an outbox. A *marker* is a column in which a table
//! notes which rows are published.

use dibs_sql::{Column, Connection, Dialect, Sql, SqlError, Value};

use crate::{
    Outbox, RelayError,
    schedule::{can_hold_time, is_time},
    table::{mentions, simple},
};

/// Columns that other relays set after publishing, or that tell the state of a row. Capitals and underscores
/// do not matter.
const MARKERS: [&str; 7] =
    ["published", "processed", "sent", "delivered", "dispatched", "completed", "completion"];
/// Strings in such a column for events that are not published.
const UNPUBLISHED: [&str; 7] = ["", "0", "f", "false", "n", "no", "\0"];
/// Parts of the strings for events that are published.
const PUBLISHED: [&str; 7] = ["publish", "process", "sent", "done", "complete", "deliver", "success"];

/// Fails if the relay would send published rows again, or delete rows that the table is meant to keep.
/// `others` are the columns that hold no part of an event.
pub(crate) async fn check(
    db: &mut Connection,
    outbox: &Outbox,
    all: &[Column],
    others: &[Column],
) -> Result<(), RelayError> {
    let Some(condition) = &outbox.condition else {
        return check_nothing_is_published(db, outbox, others).await;
    };
    if outbox.mark.is_some() || outbox.confirms_deletion {
        return Ok(());
    }

    for column in others {
        let can_mark = if !mentions(condition, column) {
            looks_like_marker(column)
        } else if can_hold_time(db.dialect(), column) {
            !is_schedule(db, outbox, condition, all, column).await?
        } else {
            true
        };
        if can_mark {
            return Err(RelayError::Table(format!(
                "the column {0} of the table {1} can mark published rows, but without --mark the relay deletes each row \
                 that it has sent. To keep the rows, add --mark, such as --mark \"{0} = {2}\". To delete them, add --delete",
                column.name,
                outbox.name(),
                examples(column).published
            )));
        }
    }
    Ok(())
}

/// Whether the condition leaves out a row for a future time in this column, but not for a past one. That
/// tells a schedule (`due_at <= now()`) from a marker (`sent_at IS NULL`).
async fn is_schedule(
    db: &mut Connection,
    outbox: &Outbox,
    condition: &str,
    all: &[Column],
    time: &Column,
) -> Result<bool, RelayError> {
    let dialect = db.dialect();
    let place = outbox.place();

    for (date, must_be_left_out) in [("2000-01-01", false), ("9000-01-01", true)] {
        let value = |column: &Column| {
            let name = dialect.quote(&column.name);
            match dialect {
                _ if column != time => format!("no_row.{name}"),
                Dialect::Postgres => format!("CAST('{date}' AS {}) AS {name}", time.kind),
                Dialect::Mysql | Dialect::MariaDb => format!("CAST('{date}' AS DATETIME) AS {name}"),
                Dialect::Sqlite => format!("'{date} 00:00:00' AS {name}"),
            }
        };
        // The join makes all other columns NULL, so their comparisons are neither true nor false.
        let sql = format!(
            "SELECT 1 FROM (SELECT {} FROM (SELECT 1 AS dibs_one) AS one_row LEFT JOIN {} AS no_row ON 1 = 0) AS {} \
             WHERE NOT ({condition})",
            Vec::from_iter(all.iter().map(value)).join(", "),
            place.quoted(dialect),
            dialect.quote(&place.name)
        );

        let is_left_out = match db.query(&Sql::new(sql)).await {
            Ok(rows) => !rows.is_empty(),
            Err(error @ SqlError::Transient { .. }) => return Err(error.into()),
            // The condition needs the real table, for example its system columns. Then the user must decide.
            Err(_) => return Ok(false),
        };
        if is_left_out != must_be_left_out {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Fails if the table keeps rows that another relay has published, because this one would send them again.
/// The smallest and largest values of a marker show whether any has.
async fn check_nothing_is_published(
    db: &mut Connection,
    outbox: &Outbox,
    others: &[Column],
) -> Result<(), RelayError> {
    let dialect = db.dialect();
    let table = outbox.place().quoted(dialect);
    for column in others.iter().filter(|column| looks_like_marker(column)) {
        let quoted = dialect.quote(&column.name);
        let value = match dialect {
            Dialect::Postgres | Dialect::Sqlite => format!("CAST({quoted} AS text)"),
            // The text of a bit is a control character.
            _ if column.base_kind() == "bit" => format!("CAST({quoted} + 0 AS CHAR)"),
            _ => format!("CAST({quoted} AS CHAR)"),
        };
        let sql = Sql::new(format!("SELECT MIN({value}), MAX({value}) FROM {table}"));
        let values = db.query(&sql).await?.into_iter().flatten();
        let values: Vec<String> = values.filter_map(Value::into_text).collect();

        if let [first, last] = &values[..]
            && marks_published(first, last, is_state(column))
        {
            let Examples { unpublished, published } = examples(column);
            return Err(RelayError::Table(format!(
                "the column {0} of the table {1} has the value {last}, so the table may keep events that were published \
                 before. Say which rows to publish and how to mark them, such as --where \"{0} {unpublished}\" --mark \
                 \"{0} = {published}\". To publish and delete all rows, add --where 1=1 --delete",
                column.name,
                outbox.name()
            )));
        }
    }
    Ok(())
}

/// SQL for a marker of some type, to show in a message.
struct Examples {
    unpublished: &'static str,
    published: &'static str,
}

fn examples(column: &Column) -> Examples {
    let (unpublished, published) = match column.base_kind() {
        "boolean" | "bool" => ("= false", "true"),
        "tinyint" | "smallint" | "int" | "integer" | "bigint" | "bit" => ("= 0", "1"),
        _ if is_time(column) => ("IS NULL", "CURRENT_TIMESTAMP"),
        _ => ("= 'PENDING'", "'SENT'"),
    };
    Examples { unpublished, published }
}

/// Whether a column can be a marker although no condition says so.
fn looks_like_marker(column: &Column) -> bool {
    let is_flag = ["boolean", "bool", "tinyint(1)", "bit(1)"].contains(&&*column.kind);
    is_flag || is_marker(column)
}

fn is_state(column: &Column) -> bool {
    simple(&column.name).ends_with("status") || column.name.eq_ignore_ascii_case("state")
}

/// Whether relays use a column of this name to remember what they have published.
pub fn is_marker(column: &Column) -> bool {
    let name = simple(&column.name);
    let stem = name.strip_prefix("is").unwrap_or(&name);
    let stem = ["at", "on", "date", "time"].iter().find_map(|end| stem.strip_suffix(end)).unwrap_or(stem);
    MARKERS.contains(&stem) || is_state(column)
}

/// Whether the smallest and largest value of a marker mean that some rows are published.
fn marks_published(first: &str, last: &str, is_state: bool) -> bool {
    let first = first.to_lowercase();
    let last = last.to_lowercase();
    if UNPUBLISHED.contains(&&*first) && UNPUBLISHED.contains(&&*last) {
        return false;
    }
    // As long as nobody publishes, all rows have the same state.
    let is_done = |state: &str| {
        !state.starts_with("un")
            && !state.starts_with("not")
            && PUBLISHED.iter().any(|done| state.contains(done))
    };
    !is_state || first != last || is_done(&last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_is_a_column_that_relays_set_after_publishing() {
        let is_marker = |name: &str| is_marker(&Column { name: name.into(), kind: "text".into() });
        for name in [
            "published",
            "is_sent",
            "publishedAt",
            "PROCESSED_ON",
            "completion_date",
            "event_status",
            "state",
        ] {
            assert!(is_marker(name), "{name}");
        }
        for name in ["id", "payload", "created_at", "type", "version", "sender"] {
            assert!(!is_marker(name), "{name}");
        }
    }

    #[test]
    fn a_state_that_all_rows_share_marks_nothing() {
        assert!(!marks_published("PENDING", "PENDING", true));
        assert!(!marks_published("UNPROCESSED", "UNPROCESSED", true));
        assert!(marks_published("PENDING", "PUBLISHED", true));
        assert!(marks_published("SENT", "SENT", true));
        assert!(!marks_published("0", "0", false));
        assert!(marks_published("0", "1", false));
        assert!(marks_published("2026-12-01 10:00:00", "2026-12-02 10:00:00", false));
    }
}
