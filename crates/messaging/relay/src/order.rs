//! In which order events are published.
//!
//! The events of one aggregate must arrive in the order in which their transactions took effect. These
//! transactions wait for each other, because they change the same rows. So a number that the database assigns
//! when an event is inserted has this order. Most times do not: PostgreSQL's `now()` is the start of the
//! transaction, and MySQL's `DATETIME` has whole seconds.

use std::collections::HashMap;

use dibs_sql::{Connection, Dialect, Sql, Table, Value};

use crate::{Outbox, RelayError, column::Column, table::ORDER};

/// What matters about the rows of a table.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rows {
    /// Whether PostgreSQL's `ctid` names a row. In partitioned tables, several rows have the same one, and
    /// views have none.
    pub(crate) have_ctids: bool,
    /// Whether PostgreSQL knows which transaction has inserted a row.
    have_transactions: bool,
    /// Whether SQLite numbers the rows.
    have_rowids: bool,
    /// Whether SQLite uses the ids of deleted rows again.
    pub(crate) reuse_ids: bool,
}

/// How events are sorted.
pub(crate) struct Order {
    /// Expressions to sort by.
    pub(crate) expression: String,
    /// Whether this is the id, whose index has the order.
    pub(crate) is_id: bool,
}

impl Rows {
    pub(crate) async fn read(db: &mut Connection, table: &Table, id: &Column) -> Result<Rows, RelayError> {
        match db.dialect() {
            Dialect::Mysql | Dialect::MariaDb => Ok(Rows::default()),
            Dialect::Postgres => Rows::read_postgres(db, table).await,
            Dialect::Sqlite => Rows::read_sqlite(db, table, id).await,
        }
    }

    async fn read_postgres(db: &mut Connection, table: &Table) -> Result<Rows, RelayError> {
        let sql = Sql::new("SELECT relkind::text, relhassubclass FROM pg_class WHERE oid = to_regclass(");
        let about = db.query(&sql.param(table.quoted(Dialect::Postgres)).text(")")).await?.concat();

        // `r` is an ordinary table, and `p` a partitioned one. A `ctid` is unique only within one table.
        let kind = about.first().cloned().and_then(Value::into_text).unwrap_or_default();
        let has_no_children = about.get(1) == Some(&Value::Int(0));
        Ok(Rows {
            have_ctids: kind == "r" && has_no_children,
            have_transactions: ["r", "p"].contains(&&*kind),
            ..Rows::default()
        })
    }

    async fn read_sqlite(db: &mut Connection, table: &Table, id: &Column) -> Result<Rows, RelayError> {
        let sql = Sql::new("SELECT lower(sql) FROM sqlite_schema WHERE type = 'table' AND lower(name) = ");
        let sql = sql.param(table.name.to_lowercase());
        let definition = db.query(&sql).await?.concat().pop().and_then(Value::into_text).unwrap_or_default();

        // This fails for views, and for tables without row numbers.
        let quoted = table.quoted(Dialect::Sqlite);
        let have_rowids = db.query(&Sql::new(format!("SELECT rowid FROM {quoted} LIMIT 0"))).await.is_ok();

        // An INTEGER PRIMARY KEY is the row number, and SQLite reuses those unless it is AUTOINCREMENT.
        let sql = Sql::new("SELECT 1 FROM pragma_table_info(").param(table.name.as_str());
        let sql = sql.text(") WHERE pk = 1 AND lower(type) = 'integer' AND lower(name) = ");
        let sql = sql.param(id.quoted.replace('`', "").to_lowercase());
        let is_row_number = have_rowids && !db.query(&sql).await?.is_empty();
        let reuse_ids = is_row_number && !definition.contains("autoincrement");
        Ok(Rows { have_rowids, reuse_ids, ..Rows::default() })
    }

    /// The order in which rows were inserted, as well as the database knows it.
    fn insertion_order(self, id: &str, time: Option<&str>) -> String {
        let time = time.map(|time| format!("{time}, ")).unwrap_or_default();
        // PostgreSQL has the transactions in the order of their first change. Within one, a time says more
        // than the statement's number, which the recovery from a crash resets for some rows. Their places say
        // least, because new rows fill gaps.
        match self {
            Rows { have_ctids: true, .. } => format!("age(xmin) DESC, {time}cmin::text::bigint, ctid"),
            Rows { have_transactions: true, .. } => format!("age(xmin) DESC, {time}cmin::text::bigint, {id}"),
            Rows { have_rowids: true, .. } => "rowid".to_owned(),
            _ => time + id,
        }
    }
}

impl Order {
    /// The same order in a form that no index has: its first key is always false. Otherwise the database may
    /// walk the primary key through all published rows, instead of using the index for the unpublished ones.
    pub(crate) fn without_index(self, dialect: Dialect, id: &Column) -> Order {
        Order { expression: format!("length({}) < 0, {}", id.text(dialect), self.expression), is_id: false }
    }

    /// Selects the column that sorts the events. Warns if there is none with the right order.
    pub(crate) async fn find(
        db: &mut Connection,
        outbox: &Outbox,
        columns: &HashMap<&'static str, Column>,
        rows: Rows,
    ) -> Result<Order, RelayError> {
        let dialect = db.dialect();
        let id = &columns["id"];
        let by_id = || Order { expression: id.quoted.clone(), is_id: true };
        let by = |expression: String| Order { expression, is_id: false };

        // Dibs' own outbox has ids in the order of the log.
        if outbox.table.is_none() {
            return Ok(by_id());
        }

        let time = columns.get("time").map(|column| &*column.quoted);
        // An SQL expression for the order of insertion, as well as the database knows it.
        let insertion = rows.insertion_order(&id.quoted, time);

        // The user's choice comes first, then whatever the database numbers.
        if let Some(column) = columns.get(ORDER) {
            if !column.is_number() && !numbered_columns(db, &outbox.place()).await?.contains(&column.quoted) {
                warn(outbox, dialect, "times can be equal, and need not have the order of the transactions");
            }
            return Ok(by(format!("{}, {insertion}", column.quoted)));
        }
        if let Some(column) = find_numbered_order(db, outbox, columns).await? {
            return Ok(if column == id.quoted { by_id() } else { by(column) });
        }
        if rows.have_rowids && id.is_number() {
            return Ok(by_id());
        }
        if rows.have_rowids {
            return Ok(by(insertion));
        }

        // The rest are guesses.
        if id.is_number() {
            warn(outbox, dialect, "the database does not number its rows one by one");
            return Ok(by_id());
        }
        warn(outbox, dialect, "its ids have no order");
        Ok(by(insertion))
    }
}

/// The quoted name of the column that sorts the events because the database numbers it. `None` if there is
/// none, or if the user has named the order.
pub(crate) async fn find_numbered_order(
    db: &mut Connection,
    outbox: &Outbox,
    columns: &HashMap<&'static str, Column>,
) -> Result<Option<String>, RelayError> {
    if columns.contains_key(ORDER) {
        return Ok(None);
    }
    let numbered = numbered_columns(db, &outbox.place()).await?;
    let id = &columns["id"].quoted;
    Ok(if numbered.contains(id) { Some(id.clone()) } else { numbered.into_iter().next() })
}

fn warn(outbox: &Outbox, dialect: Dialect, why: &str) {
    let table = outbox.name();
    let advice = numbering_advice(&outbox.place(), dialect);
    tracing::warn!(
        "events of one aggregate can arrive in the wrong order, because the table {table} does not tell it: {why}. This helps, \
         without another setting: {advice}"
    );
}

/// How a table gets a column that the database numbers.
fn numbering_advice(table: &Table, dialect: Dialect) -> String {
    let definition = match dialect {
        Dialect::Postgres => "bigint GENERATED ALWAYS AS IDENTITY",
        Dialect::Mysql | Dialect::MariaDb => "BIGINT NOT NULL AUTO_INCREMENT UNIQUE",
        Dialect::Sqlite => return "create the table without WITHOUT ROWID".to_owned(),
    };
    format!("ALTER TABLE {} ADD COLUMN position {definition}", table.quoted(dialect))
}

/// The quoted names of the columns that the database numbers in the order of the insertions: one by one,
/// without blocks for each session.
async fn numbered_columns(db: &mut Connection, table: &Table) -> Result<Vec<String>, RelayError> {
    let sql = match db.dialect() {
        // A sequence belongs to an identity column, or to the default of another one.
        Dialect::Postgres => Sql::new(
            "SELECT a.attname::text FROM pg_attribute a LEFT JOIN pg_attrdef f ON f.adrelid = a.attrelid AND f.adnum = \
             a.attnum JOIN pg_depend d ON d.refclassid = 'pg_class'::regclass AND ((d.classid = 'pg_attrdef'::regclass AND \
             d.objid = f.oid) OR (d.classid = 'pg_class'::regclass AND d.deptype = 'i' AND d.refobjid = a.attrelid AND \
             d.refobjsubid = a.attnum)) JOIN pg_sequence s ON s.seqrelid = CASE WHEN d.classid = 'pg_attrdef'::regclass THEN \
             d.refobjid ELSE d.objid END WHERE s.seqcache = 1 AND s.seqincrement = 1 AND a.attrelid = to_regclass(",
        )
        .param(table.quoted(Dialect::Postgres))
        .text(") ORDER BY a.attnum"),
        Dialect::Mysql | Dialect::MariaDb => {
            let sql = Sql::new(
                "SELECT column_name FROM information_schema.columns WHERE extra LIKE '%auto_increment%' AND table_schema = ",
            );
            sql.append(table.mysql_schema()).text(" AND table_name = ").param(table.name.as_str())
        }
        Dialect::Sqlite => return Ok(Vec::new()),
    };
    let names = db.query(&sql).await?.into_iter().flatten();
    Ok(names.filter_map(Value::into_text).map(|name| db.dialect().quote(&name)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_numbering_advice_quotes_the_table() {
        let advice = numbering_advice(&Table::parse("Shop.OutboxMessages"), Dialect::Postgres);
        assert!(advice.starts_with(r#"ALTER TABLE "Shop"."OutboxMessages" ADD"#), "{advice}");
    }
}
