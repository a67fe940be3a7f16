//! Creates and updates the tables. Any number of processes may start at the same time.

use dibs_sql::{Connection, DatabaseUrl, Dialect, MIGRATION_LOCK, Sql, SqlError, TransientCause, Value};
use futures_util::future::BoxFuture;

use super::tables::quoted;
use crate::error::{LedgerError, OpenError};

/// The tables that the steps create.
pub const TABLES: [&str; 12] = [
    "campaigns",
    "campaign_counts",
    "coupons",
    "outbox",
    "windows",
    "progress",
    "issue_schedule",
    "log_identity",
    "waiting_coupons",
    "withdrawn_coupons",
    "placed_coupons",
    "log_tail",
];

/// The statements that empty the ledger of a test server, in any database. The schedule keeps its one row.
pub fn clearing_statements(url: &DatabaseUrl) -> Vec<String> {
    let tables = TABLES.into_iter().filter(|name| *name != "issue_schedule");
    tables.map(|name| format!("DELETE FROM {}", url.own_table(name).quoted(url.dialect()))).collect()
}

/// Migration steps, oldest first. Each step can be repeated after a failure. `@` is before each name of a
/// table. Step 7 is empty: stored ledgers have that version, which differs from 6 only by its number.
const POSTGRES_STEPS: &[&str] = &[
    include_str!("../../migrations/postgres/0001_tables.sql"),
    include_str!("../../migrations/postgres/0002_log_identity.sql"),
    include_str!("../../migrations/postgres/0003_ends_and_waiting.sql"),
    include_str!("../../migrations/postgres/0004_terms.sql"),
    include_str!("../../migrations/postgres/0005_withdrawn.sql"),
    include_str!("../../migrations/postgres/0006_written.sql"),
    "",
];
const MYSQL_STEPS: &[&str] = &[
    include_str!("../../migrations/mysql/0001_tables.sql"),
    include_str!("../../migrations/mysql/0002_log_identity.sql"),
    include_str!("../../migrations/mysql/0003_ends_and_waiting.sql"),
    include_str!("../../migrations/mysql/0004_terms.sql"),
    include_str!("../../migrations/mysql/0005_withdrawn.sql"),
    include_str!("../../migrations/mysql/0006_written.sql"),
    "",
];

/// The end of MySQL's message if a repeated step adds a column again.
const DUPLICATE_COLUMN: &str = "(error 1060)";

/// The statements that create the tables in a database server. With a connection, only those that it still
/// needs.
pub fn migration_statements<'a>(
    url: &'a DatabaseUrl,
    db: Option<&'a mut Connection>,
) -> BoxFuture<'a, Result<Vec<String>, OpenError>> {
    Box::pin(async move {
        let Some(db) = db else { return Ok(statements_after(url, None)) };
        let mut migration = Migration { db, url };
        let found = migration
            .version()
            .await
            .map_err(|error| OpenError::Prepare { ledger: url.to_string().into(), error })?;
        migration.is_current(found).map(|_| statements_after(url, found))
    })
}

fn steps(url: &DatabaseUrl) -> &'static [&'static str] {
    if url.dialect() == Dialect::Postgres { POSTGRES_STEPS } else { MYSQL_STEPS }
}

/// The statements that update tables of the version `found`. `None` stands for no tables.
fn statements_after(url: &DatabaseUrl, found: Option<u32>) -> Vec<String> {
    let version = quoted(url, "schema_version");
    let mut statements = Vec::new();
    if found.is_none() {
        statements.push(format!("CREATE TABLE {version} (version BIGINT NOT NULL PRIMARY KEY)"));
    }
    for (step, text) in (1..).zip(steps(url)).skip(found.unwrap_or(0) as usize) {
        let own = text.split(";\n").map(str::trim).filter(|statement| !statement.is_empty());
        statements.extend(own.map(|statement| with_names(statement, url)));
        statements.push(format!("DELETE FROM {version} WHERE version < {step}"));
        statements.push(format!("INSERT INTO {version} (version) VALUES ({step})"));
    }
    statements
}

/// Creates or updates the tables at a URL.
pub(super) struct Migration<'a> {
    pub(super) db: &'a mut Connection,
    pub(super) url: &'a DatabaseUrl,
}

impl Migration<'_> {
    /// Runs all missing steps.
    pub(super) async fn run(mut self) -> Result<(), OpenError> {
        let ledger: Box<str> = self.url.to_string().into();
        let failed = |error| OpenError::Prepare { ledger: ledger.clone(), error };
        // Most starts have nothing to do, and need no lock.
        let found = self.version().await.map_err(failed)?;
        if self.is_current(found)? {
            tracing::debug!(version = found, "the ledger's tables are up to date");
            return Ok(());
        }

        // Another process may migrate them while this one waits for the lock.
        tracing::debug!(version = found, "the ledger's tables need a migration. Waiting for its lock");
        self.lock().await.map_err(failed)?;
        let found = self.version().await.map_err(failed)?;
        if !self.is_current(found)? {
            tracing::debug!(from = found, to = steps(self.url).len(), "migrating the ledger's tables");
            self.run_steps(found).await.map_err(failed)?;
        }
        self.unlock().await.map_err(|error| failed(error.into()))
    }

    /// Returns whether the tables are up to date.
    fn is_current(&self, found: Option<u32>) -> Result<bool, OpenError> {
        let known = steps(self.url).len() as u32;
        match found {
            Some(found) if found > known => {
                Err(OpenError::TooNew { ledger: self.url.to_string().into(), found, known })
            }
            found => Ok(found == Some(known)),
        }
    }

    async fn has_table(&mut self, name: &str) -> Result<bool, SqlError> {
        Ok(!self.db.columns(&self.url.own_table(name)).await?.is_empty())
    }

    /// Version of the tables. `None` if no migration has started.
    async fn version(&mut self) -> Result<Option<u32>, LedgerError> {
        match self.db.columns(&self.url.own_table("schema_version")).await?.as_slice() {
            [] => return Ok(None),
            [column] if column.name == "version" && column.base_kind() == "bigint" => {}
            // Flyway has used this name too.
            _ => return Err(foreign_table("schema_version")),
        }
        let sql = Sql::new(format!("SELECT version FROM {}", quoted(self.url, "schema_version")));
        let rows = self.db.query(&sql).await?;
        match rows.first().map(Vec::as_slice) {
            None => Ok(Some(0)),
            Some([Value::Int(version)]) => Ok(Some(*version as u32)),
            Some(other) => Err(LedgerError::Broken(format!("schema_version contains {other:?}").into())),
        }
    }

    async fn run_steps(&mut self, found: Option<u32>) -> Result<(), LedgerError> {
        if found.is_none() {
            for table in TABLES {
                if self.has_table(table).await? {
                    return Err(foreign_table(table));
                }
            }
        }
        for statement in statements_after(self.url, found) {
            match self.db.run(&statement).await {
                Err(SqlError::Broken(detail)) if detail.ends_with(DUPLICATE_COLUMN) => {}
                Err(SqlError::Transient { cause: cause @ TransientCause::Denied, detail }) => {
                    let detail = format!(
                        "the tables need the statements that `dibs schema --missing` prints: {detail}"
                    )
                    .into();
                    return Err(LedgerError::Transient { cause, detail });
                }
                done => done?,
            }
        }
        Ok(())
    }

    /// Takes the lock that only one migrating process can have. Starts a transaction in PostgreSQL, which can
    /// roll back changes of tables.
    async fn lock(&mut self) -> Result<(), LedgerError> {
        if self.db.dialect() == Dialect::Postgres {
            self.db.begin().await?;
            // Another process may need longer than the usual limit for its migration.
            let sql =
                format!("SET LOCAL lock_timeout = '60s'; SELECT pg_advisory_xact_lock({MIGRATION_LOCK})");
            self.db.run(&sql).await?;
            return Ok(self.create_schema().await?);
        }
        let sql = Sql::new("SELECT GET_LOCK(").append(self.lock_name()).text(", 60)");
        if self.db.query(&sql).await? == [[Value::Int(1)]] {
            return Ok(());
        }
        let detail = "another process migrates the tables".into();
        Err(LedgerError::Transient { cause: TransientCause::Busy, detail })
    }

    async fn create_schema(&mut self) -> Result<(), SqlError> {
        let schema = self.url.own_table("").schema.unwrap_or_default();
        let schema = Dialect::Postgres.quote(&schema);
        let exists = Sql::new("SELECT to_regnamespace(").param(schema.as_str()).text(") IS NOT NULL");
        if self.db.query(&exists).await? == [[Value::Int(0)]] {
            self.db.run(&format!("CREATE SCHEMA {schema}")).await?;
        }
        Ok(())
    }

    /// Commits the migration and releases the lock.
    async fn unlock(&mut self) -> Result<(), SqlError> {
        if self.db.dialect() == Dialect::Postgres {
            return self.db.run("COMMIT").await;
        }
        let sql = Sql::new("SELECT RELEASE_LOCK(").append(self.lock_name()).text(")");
        self.db.query(&sql).await.map(drop)
    }

    /// Name of MySQL's lock. It is valid for the whole server, and has up to 64 characters.
    fn lock_name(&self) -> Sql<'static> {
        // Without a name, only the prefix of the tables is left.
        let prefix = self.url.own_table("").name;
        Sql::new("LEFT(CONCAT('dibs.', DATABASE(), '.', ").param(prefix).text("), 64)")
    }
}

/// Replaces each `@NAME` in a migration step by the quoted name of the table.
fn with_names(step: &str, url: &DatabaseUrl) -> String {
    let mut parts = step.split('@');
    let mut sql = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let is_end = |c: char| !(c.is_ascii_lowercase() || c == '_');
        let (name, rest) = part.split_at(part.find(is_end).unwrap_or(part.len()));
        sql += &quoted(url, name);
        sql += rest;
    }
    sql
}

fn foreign_table(table: &str) -> LedgerError {
    let what = format!(
        "it already has a table {table} that Dibs did not create. Choose another place for the tables of Dibs: ?schema=NAME in \
         PostgreSQL, ?prefix=NAME_ in MySQL"
    );
    LedgerError::Broken(what.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_migration_names_the_tables_of_the_url() {
        let with_names = |url: &str| with_names("CREATE TABLE @issue_schedule (\n", &url.parse().unwrap());
        assert_eq!(with_names("postgres://h/d?schema=s"), "CREATE TABLE \"s\".\"issue_schedule\" (\n");
        assert_eq!(with_names("mysql://h/d?prefix=p_"), "CREATE TABLE `p_issue_schedule` (\n");
    }
}
