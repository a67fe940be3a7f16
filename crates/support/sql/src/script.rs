//! Several statements in one round trip (docs/decisions/0085).
//!
//! A *script* is one message with the text of all its statements. So it has literals instead of parameters,
//! and a pooler cannot give a part of it to another session.

use futures_util::future::BoxFuture;

use crate::{connection::Connection, dialect::Dialect, error::SqlError, statement::Sql, value::Rows};

/// How far a script has run.
pub struct ScriptResult {
    /// The rows of each statement that has succeeded. A server returns numbers and times as its own text.
    pub results: Vec<Rows>,
    /// Why the next statement has failed. The later ones have not run, unless the connection is lost.
    pub error: Option<SqlError>,
}

impl ScriptResult {
    /// The rows of all statements.
    ///
    /// # Errors
    ///
    /// That of the statement which has failed.
    pub fn complete(self) -> Result<Vec<Rows>, SqlError> {
        self.error.map_or(Ok(self.results), Err)
    }
}

impl Connection {
    /// Commits a write, and then runs a query that sees every earlier commit. Both share one round trip.
    /// A write whose key exists changes nothing, and is no error.
    ///
    /// # Errors
    ///
    /// See [`Connection::query`]. Close the connection after any error.
    pub fn commit_and_query<'a>(
        &'a mut self,
        write: &'a Sql<'a>,
        query: &'a Sql<'a>,
    ) -> BoxFuture<'a, Result<Rows, SqlError>> {
        Box::pin(async move {
            let dialect = self.dialect();
            let [write, query] = [write, query].map(|sql| sql.with_literals(dialect));
            // PostgreSQL would run the whole message in one transaction, and commit after the query.
            let mut script = match dialect {
                Dialect::Postgres => vec!["BEGIN".to_owned(), write, "COMMIT".to_owned(), query],
                Dialect::Mysql | Dialect::MariaDb | Dialect::Sqlite => vec![write, query],
            };

            let mut results = self.run_script(&script).await.complete();
            if let Err(SqlError::Duplicate(_)) = results {
                let rollback = (dialect == Dialect::Postgres).then(|| "ROLLBACK".to_owned());
                let rest = Vec::from_iter(rollback.into_iter().chain(script.pop()));
                results = self.run_script(&rest).await.complete();
            }
            Ok(results?.pop().unwrap_or_default())
        })
    }
}
