//! What a database does with the values of a column.

use futures_util::future::BoxFuture;

use crate::{
    connection::Connection, dialect::Dialect, error::SqlError, statement::Sql, table::Table, value::Value,
};

/// Properties of a column that its type does not tell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ColumnRules {
    /// Name.
    pub name: String,
    /// The database computes the value from other columns, and accepts no other.
    pub is_generated: bool,
    /// PostgreSQL counts: `GENERATED ALWAYS AS IDENTITY`. Only `INSERT … OVERRIDING SYSTEM VALUE` can set the
    /// value.
    pub is_identity: bool,
    /// Whether `a` equals `A`.
    pub ignores_case: bool,
    /// MariaDB's `json` is a string with a constraint.
    pub is_json_text: bool,
    /// `NOT NULL` without a default, so an `INSERT` must give it a value.
    pub is_required: bool,
    /// Its default is the current time, in the zone of the session. Always false in SQLite.
    pub defaults_to_now: bool,
    /// MySQL's `ON UPDATE CURRENT_TIMESTAMP`: an `UPDATE` changes it, unless it assigns it.
    pub changes_on_update: bool,
}

impl Connection {
    /// Returns the rules of a table's columns, in their order.
    ///
    /// # Errors
    ///
    /// If the connection is lost.
    pub fn column_rules<'a>(
        &'a mut self,
        table: &'a Table,
    ) -> BoxFuture<'a, Result<Vec<ColumnRules>, SqlError>> {
        Box::pin(async move {
            let sql = rules_query(self.dialect(), table);
            let rules = |row: Vec<Value<'static>>| {
                let is_true = |index: usize| row.get(index).is_some_and(|value| *value == Value::Int(1));
                ColumnRules {
                    is_generated: is_true(1),
                    is_identity: is_true(2),
                    ignores_case: is_true(3),
                    is_json_text: is_true(4),
                    is_required: is_true(5),
                    defaults_to_now: is_true(6),
                    changes_on_update: is_true(7),
                    name: row.into_iter().next().and_then(Value::into_text).unwrap_or_default(),
                }
            };
            Ok(self.query(&sql).await?.into_iter().map(rules).collect())
        })
    }
}

fn rules_query(dialect: Dialect, table: &Table) -> Sql<'_> {
    if dialect == Dialect::Postgres {
        return Sql::new(
            "SELECT attname::text, attgenerated <> '', attidentity = 'a', \
             COALESCE(NOT collisdeterministic, false) OR format_type(atttypid, NULL) = 'citext', false, \
             attnotnull AND NOT atthasdef AND attidentity = '', \
             pg_get_expr(adbin, adrelid) ~ '^((now|[a-z]+_timestamp)[(][)]|(CURRENT_|LOCAL)TIMESTAMP([(][0-6][)])?)$' \
             FROM pg_attribute LEFT JOIN pg_collation ON pg_collation.oid = attcollation \
             LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum \
             WHERE attnum > 0 AND NOT attisdropped AND attrelid = to_regclass(",
        )
        .param(table.quoted(dialect))
        .text(") ORDER BY attnum");
    }

    if dialect == Dialect::Sqlite {
        return Sql::new("SELECT name, hidden > 1, 0, 0, 0, [notnull] AND dflt_value IS NULL AND NOT pk FROM pragma_table_xinfo(")
            .param(table.name.as_str())
            .text(")");
    }

    // Only MariaDB tells the table of a constraint.
    let is_json = match dialect {
        Dialect::MariaDb => {
            "EXISTS (SELECT 1 FROM information_schema.check_constraints AS checks WHERE constraint_schema = table_schema \
             AND checks.table_name = columns.table_name AND check_clause = CONCAT('json_valid(`', column_name, '`)'))"
        }
        _ => "0",
    };
    let sql = Sql::new(format!(
        "SELECT column_name, COALESCE(generation_expression, '') <> '', 0, \
         COALESCE(RIGHT(collation_name, 3) = '_ci', 0), {is_json}, \
         is_nullable = 'NO' AND column_default IS NULL AND LOCATE('auto_increment', extra) = 0 \
         AND COALESCE(generation_expression, '') = '', \
         LOWER(CONVERT(column_default USING utf8mb4)) REGEXP '^(current_timestamp|now|sysdate)([(][0-6]{{0,1}}[)]){{0,1}}$', \
         LOCATE('on update', LOWER(extra)) > 0 FROM information_schema.columns AS columns WHERE table_schema = "
    ));
    sql.append(table.mysql_schema())
        .text(" AND table_name = ")
        .param(table.name.as_str())
        .text(" ORDER BY ordinal_position")
}
