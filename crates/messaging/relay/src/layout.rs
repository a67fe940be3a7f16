//! What the database tells about an outbox table, and the queries that follow from it.

use std::collections::HashMap;

use dibs_sql::{Connection, Dialect, Sql, SqlError};

use crate::{
    Outbox, RelayError, cascade,
    column::Column,
    mark::Mark,
    order::{Order, Rows},
    table::{PARTS, PAYLOAD, find_columns, mentions},
};

/// Largest payload in bytes that is read together with the other columns. So a batch of large ones does not
/// fill the memory.
pub(crate) const INLINE_BYTES: usize = 16 << 10;

/// An outbox table.
pub(crate) struct Layout {
    pub(crate) dialect: Dialect,
    /// Name of the table, quoted.
    pub(crate) table: String,
    /// Names of all its columns.
    pub(crate) column_names: Vec<String>,
    pub(crate) id: Column,
    /// Column with the aggregate.
    pub(crate) aggregate: Column,
    pub(crate) rows: Rows,
    pub(crate) order: Order,
    /// Expressions for [`PARTS`], the payload, its size and the version of the row.
    pub(crate) select: String,
    /// Expression for the payload, whatever its size.
    pub(crate) payload: String,
    /// Expression for a string that changes with a row. `None` if rows never change.
    pub(crate) version: Option<String>,
    /// Condition for the events to publish.
    pub(crate) condition: Option<String>,
    /// `None` if published rows are deleted.
    pub(crate) mark: Option<Mark>,
    /// Whether the times of events have no time zone.
    pub(crate) has_local_times: bool,
    /// Whether the relay reads or compares any times without a time zone.
    pub(crate) needs_zone: bool,
}

impl Layout {
    /// Reads the columns, keys and sequences of the table.
    ///
    /// # Errors
    ///
    /// If an event could be lost or damaged: it is not clear what a column means, or a deletion cascades.
    pub(crate) async fn read(db: &mut Connection, outbox: &Outbox) -> Result<Layout, RelayError> {
        let dialect = db.dialect();
        let place = outbox.place();
        let table = place.quoted(dialect);
        let table_columns = db.columns(&place).await?;
        let columns = find_columns(dialect, outbox, &table_columns)?;
        // With a mark, published rows are updated and kept. Without one, they are deleted.
        let mark = Mark::prepare(db, outbox).await?;

        // `outbox.table` is `None` for Dibs' own outbox, which needs none of these checks.
        let is_shop_table = outbox.table.is_some();
        if let Some(condition) = &outbox.condition {
            check_condition(db, &table, condition).await?;
        }
        if is_shop_table && mark.is_none() {
            cascade::check(db, outbox).await?;
        }
        if dialect.is_mysql() {
            warn_of_missing_transactions(db, outbox).await?;
        }

        let rows = Rows::read(db, &place, &columns["id"]).await?;
        let mut order = Order::find(db, outbox, &columns, rows).await?;
        // An index on the order would lead the database through all published rows.
        if mark.is_some() {
            order = order.without_index(dialect, &columns["id"]);
        }

        let (payload, size) = payload(dialect, &columns[PAYLOAD]);
        // The version is an SQL expression that tells a row from a later one with the same id. PostgreSQL's
        // `ctid` is the row's physical location.
        let version = if rows.have_ctids {
            Some("ctid::text".to_owned())
        } else {
            is_shop_table.then(|| content_hash(dialect, &columns))
        };

        let has_local_times = columns.get("time").is_some_and(|column| is_local_time(dialect, column));

        Ok(Layout {
            needs_zone: has_local_times || compares_local_times(dialect, outbox, &table_columns),
            column_names: table_columns.into_iter().map(|column| column.name).collect(),
            dialect,
            select: select(dialect, &columns, version.as_deref().unwrap_or("NULL"), &payload, &size),
            version,
            table,
            id: columns["id"].clone(),
            aggregate: columns.get("aggregateid").unwrap_or(&columns["id"]).clone(),
            rows,
            order,
            mark,
            payload,
            has_local_times,
            condition: outbox.condition.as_ref().map(|condition| format!("({condition})")),
        })
    }

    /// Narrows a condition for known rows to those that are still to be published.
    pub(crate) fn still_selected(&self, rows: Sql<'static>) -> Sql<'static> {
        match &self.condition {
            None => rows,
            // CASE keeps a server off the index of the condition. There it would read the whole backlog for
            // each batch, and MySQL would wait for uncommitted rows.
            Some(condition) if self.mark.is_some() && self.dialect != Dialect::Sqlite => {
                rows.text(&format!(" AND CASE WHEN {condition} THEN 1 ELSE 0 END = 1"))
            }
            Some(condition) => rows.text(" AND ").text(condition),
        }
    }

    /// Condition for rows, by their places or their ids.
    pub(crate) fn are(&self, rows: &[&str]) -> Sql<'static> {
        if self.rows.have_ctids {
            let places = crate::column::array(rows.iter().copied());
            return Sql::new("ctid = ANY (").param(places).text("::tid[])");
        }
        self.id.is_among(self.dialect, rows)
    }
}

/// The columns of a query for events. Their names must differ from those of the table. Otherwise the events
/// would be sorted by the text of their ids.
fn select(
    dialect: Dialect,
    columns: &HashMap<&'static str, Column>,
    version: &str,
    payload: &str,
    size: &str,
) -> String {
    let part = |part: &&str| {
        let value = columns.get(part).map_or_else(
            || "NULL".to_owned(),
            |column| if *part == "time" { time(dialect, column) } else { column.text(dialect) },
        );
        format!("{value} AS event_{part}")
    };
    let parts: Vec<String> = PARTS.iter().map(part).collect();
    format!(
        "{}, CASE WHEN {size} <= {INLINE_BYTES} THEN {payload} END AS event_payload, {size} AS event_size, {version} AS event_version",
        parts.join(", ")
    )
}

/// Expression for a hash of an event. It leaves out the time, for which a view can have `now()`.
fn content_hash(dialect: Dialect, columns: &HashMap<&'static str, Column>) -> String {
    let list = |each: fn(&str) -> String| {
        let parts = PARTS.into_iter().chain([PAYLOAD]).filter(|part| *part != "time");
        parts.filter_map(|part| Some(each(&columns.get(part)?.quoted))).collect::<Vec<_>>().join(", ")
    };
    match dialect {
        Dialect::Postgres => format!("hashtextextended(ROW({})::text, 0)::text", list(str::to_owned)),
        Dialect::Mysql | Dialect::MariaDb => {
            let values = list(|name| format!("{name} IS NULL, CAST({name} AS BINARY)"));
            format!("LEFT(SHA2(CONCAT_WS(X'00', {values}), 256), 16)")
        }
        Dialect::Sqlite => format!("dibs_hash({})", list(|name| format!("CAST({name} AS BLOB)"))),
    }
}

/// Expressions for the payload and its size. The size of PostgreSQL's JSON is that on the disk, because this
/// costs nothing.
fn payload(dialect: Dialect, column: &Column) -> (String, String) {
    let name = &column.quoted;
    match dialect {
        Dialect::Postgres => {
            let (value, size) = match &*column.kind {
                "bytea" => (name.clone(), format!("octet_length({name})")),
                // A large object, as Hibernate stores `@Lob`.
                "oid" => (format!("lo_get({name})"), format!("octet_length(lo_get({name}))")),
                kind if kind == "text" || kind.starts_with("character varying") => {
                    (format!("{name}::text"), format!("octet_length({name})"))
                }
                _ => (format!("{name}::text"), format!("pg_column_size({name})")),
            };
            (value, size + "::bigint")
        }
        Dialect::Mysql | Dialect::MariaDb => (name.clone(), format!("LENGTH({name})")),
        Dialect::Sqlite => (name.clone(), format!("octet_length({name})")),
    }
}

/// Expression for a time. If the database stores no time zone, it is returned as if it were UTC.
fn time(dialect: Dialect, column: &Column) -> String {
    match dialect {
        Dialect::Postgres if is_local_time(dialect, column) => {
            format!("timezone('UTC', {}::timestamp)", column.quoted)
        }
        Dialect::Postgres if column.kind.starts_with("timestamp") => {
            format!("{}::timestamptz", column.quoted)
        }
        Dialect::Mysql | Dialect::MariaDb if column.is_number() => column.quoted.clone(),
        // The session can have the user's zone.
        Dialect::Mysql | Dialect::MariaDb if column.kind.starts_with("timestamp") => {
            format!("CONVERT_TZ({}, @@session.time_zone, '+00:00')", column.quoted)
        }
        _ => column.text(dialect),
    }
}

/// Whether the column has times without a time zone.
fn is_local_time(dialect: Dialect, column: &Column) -> bool {
    match dialect {
        Dialect::Postgres => {
            column.kind.starts_with("timestamp") && column.kind.ends_with("without time zone")
        }
        Dialect::Mysql | Dialect::MariaDb => column.kind.starts_with("datetime"),
        Dialect::Sqlite => false,
    }
}

/// Whether the condition can compare times without a zone with the clock. In PostgreSQL, a condition sees the
/// server's zone, as the user's own sessions do.
fn compares_local_times(dialect: Dialect, outbox: &Outbox, all: &[dibs_sql::Column]) -> bool {
    let Some(condition) = &outbox.condition else { return false };
    let is_local = |column: &dibs_sql::Column| {
        column.kind == "date" || is_local_time(dialect, &Column::new(dialect, column))
    };
    dialect.is_mysql() && all.iter().any(|column| is_local(column) && mentions(condition, column))
}

async fn check_condition(db: &mut Connection, table: &str, condition: &str) -> Result<(), RelayError> {
    let sql = Sql::new(format!("SELECT 1 FROM {table} WHERE ({condition}) LIMIT 0"));
    match db.query(&sql).await {
        Ok(_) => Ok(()),
        Err(error @ SqlError::Transient { .. }) => Err(error.into()),
        Err(error) => {
            Err(RelayError::Table(format!("--where {condition:?} is not a condition for {table}: {error}")))
        }
    }
}

/// Engines such as MyISAM ignore a rollback.
async fn warn_of_missing_transactions(db: &mut Connection, outbox: &Outbox) -> Result<(), SqlError> {
    let place = outbox.place();
    let name = outbox.name();
    let sql = Sql::new(
        "SELECT 1 FROM information_schema.tables WHERE engine IN ('MyISAM', 'Aria', 'MEMORY') AND table_schema = ",
    );
    let sql = sql.append(place.mysql_schema()).text(" AND table_name = ").param(place.name.as_str());
    if !db.query(&sql).await?.is_empty() {
        tracing::warn!(
            "the table {name} has no transactions: rolled-back events are sent, and rows with the same id can be lost. \
             This helps: ALTER TABLE {} ENGINE = InnoDB",
            place.quoted(db.dialect())
        );
    }
    Ok(())
}
