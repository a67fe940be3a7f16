//! One connection to the shop's database.

use dibs_sql::{Connection, DatabaseUrl, Sql, SqlError, Value};

use super::RUNTIME;

pub(crate) struct Database(Connection);

impl Database {
    pub(crate) fn open(url: &DatabaseUrl) -> Result<Database, SqlError> {
        RUNTIME.block_on(Connection::open(url, None)).map(Database)
    }

    /// Runs a statement with a `?` for each value. Returns the number of changed rows.
    pub(crate) fn execute(&mut self, statement: &str, values: &[Value<'_>]) -> Result<u64, SqlError> {
        RUNTIME.block_on(self.0.execute(&bind(statement, values)))
    }

    /// The first value that a query returns.
    pub(crate) fn text(&mut self, query: &str, values: &[Value<'_>]) -> Result<Option<String>, SqlError> {
        let rows = RUNTIME.block_on(self.0.query(&bind(query, values)))?;
        Ok(rows.into_iter().flatten().next().and_then(Value::into_text))
    }

    /// Counts the rows of a table, which a `WHERE` can follow.
    pub(crate) fn count(&mut self, rows: &str) -> anyhow::Result<i64> {
        Ok(self.text(&format!("SELECT count(*) FROM {rows}"), &[])?.unwrap_or_default().parse()?)
    }

    pub(crate) fn begin(&mut self) -> Result<(), SqlError> {
        RUNTIME.block_on(self.0.begin())
    }

    pub(crate) fn commit(&mut self) -> Result<(), SqlError> {
        RUNTIME.block_on(self.0.run("COMMIT"))
    }

    pub(crate) fn roll_back(&mut self) -> Result<(), SqlError> {
        RUNTIME.block_on(self.0.run("ROLLBACK"))
    }
}

fn bind<'v>(statement: &str, values: &[Value<'v>]) -> Sql<'v> {
    let mut parts = statement.split('?');
    let start = Sql::new(parts.next().unwrap_or_default());
    parts.zip(values).fold(start, |sql, (part, value)| sql.param(value.clone()).text(part))
}
