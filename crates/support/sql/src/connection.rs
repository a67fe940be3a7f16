//! One connection to any database.

use std::path::PathBuf;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use crate::{
    advice::Advice,
    dialect::Dialect,
    error::SqlError,
    insert::Insert,
    mysql::{MysqlOptions, MysqlSession},
    password::Password,
    postgres::{PostgresOptions, PostgresSession},
    script::ScriptResult,
    session::{self, Application},
    sqlite::SqliteFile,
    statement::Sql,
    url::DatabaseUrl,
    value::{Rows, TextRow, Value, into_texts},
};

/// How to connect to a database. All parameters of the URL are valid.
pub struct ConnectOptions {
    server: Server,
    password: Option<Password>,
    /// `None` advises the privileges of a Dibs server.
    advice: Option<Advice>,
}

enum Server {
    Postgres(Box<PostgresOptions>),
    Mysql(Box<MysqlOptions>),
    Sqlite(PathBuf),
}

impl ConnectOptions {
    /// Reads the parameters of a URL.
    ///
    /// # Errors
    ///
    /// Names the invalid parameter, without the password.
    pub fn new(url: &DatabaseUrl, password: Option<&Password>) -> Result<ConnectOptions, String> {
        let server = match url {
            DatabaseUrl::Postgres(address) => Server::Postgres(Box::new(PostgresOptions::new(address)?)),
            DatabaseUrl::Mysql(address) => Server::Mysql(Box::new(MysqlOptions::new(address)?)),
            DatabaseUrl::Sqlite(path) => Server::Sqlite(path.clone()),
        };
        Ok(ConnectOptions { server, password: password.cloned(), advice: None })
    }
}

impl DatabaseUrl {
    /// Checks all parameters without connecting.
    ///
    /// # Errors
    ///
    /// Names the invalid parameter, without the password.
    pub fn check(&self) -> Result<(), String> {
        ConnectOptions::new(self, None).map(drop)
    }
}

/// A connection. If a statement fails, [`SqlError`] tells whether the connection stays usable.
///
/// In an SQLite file, calls block the thread. So use one where nothing else has to run.
pub struct Connection {
    inner: Inner,
    dialect: Dialect,
    /// See [`Connection::check_primary`].
    pub(crate) was_primary_at: Option<Instant>,
}

enum Inner {
    Postgres(PostgresSession),
    Mysql(Box<MysqlSession>),
    Sqlite(SqliteFile),
}

/// Key of PostgreSQL's advisory lock for creating and migrating the tables of Dibs: "dibs" in ASCII.
pub const MIGRATION_LOCK: i64 = 0x6469_6273;

impl Connection {
    /// Connects for a task that can leave the connection idle for hours.
    ///
    /// # Errors
    ///
    /// If the URL has an invalid parameter, or if [`Connection::connect`] fails.
    pub fn open<'a>(
        url: &'a DatabaseUrl,
        password: Option<&'a Password>,
    ) -> BoxFuture<'a, Result<Connection, SqlError>> {
        Connection::open_with_advice(url, password, None)
    }

    /// Like [`Connection::open`]. If a privilege is missing, the error ends with `advice`, or else names the
    /// privileges of a Dibs server.
    ///
    /// # Errors
    ///
    /// As [`Connection::open`].
    pub fn open_with_advice<'a>(
        url: &'a DatabaseUrl,
        password: Option<&'a Password>,
        advice: Option<Advice>,
    ) -> BoxFuture<'a, Result<Connection, SqlError>> {
        Box::pin(async move {
            let options = ConnectOptions::new(url, password).map_err(|why| SqlError::Broken(why.into()))?;
            let mut connection = Connection::connect(&ConnectOptions { advice, ..options }).await?;
            if connection.dialect.is_mysql() {
                connection.run(&session::mysql_long_idle()).await?;
            }
            Ok(connection)
        })
    }

    /// Connects to a server, or opens an SQLite file that exists. MySQL closes the session after 7 s without
    /// a statement.
    ///
    /// # Errors
    ///
    /// If the server cannot be reached or rejects the connection.
    pub fn connect(options: &ConnectOptions) -> BoxFuture<'_, Result<Connection, SqlError>> {
        Box::pin(async move {
            let password = options.password.as_ref().map(Password::read).transpose()?;
            let password = password.as_deref().filter(|password| !password.is_empty());
            let advice = options.advice.as_ref();
            let (inner, dialect) = match &options.server {
                Server::Postgres(options) => {
                    let session = PostgresSession::connect(options, password, advice).await?;
                    (Inner::Postgres(session), Dialect::Postgres)
                }
                Server::Mysql(options) => {
                    let session = MysqlSession::connect(options, password, advice).await?;
                    let dialect = session.dialect();
                    (Inner::Mysql(Box::new(session)), dialect)
                }
                Server::Sqlite(path) => (Inner::Sqlite(SqliteFile::open(path)?), Dialect::Sqlite),
            };
            Ok(Connection { inner, dialect, was_primary_at: None })
        })
    }

    /// What the database understands.
    pub fn dialect(&self) -> Dialect {
        self.dialect
    }

    /// Whether the connection was closed by the server.
    pub(crate) fn is_closed(&self) -> bool {
        match &self.inner {
            Inner::Postgres(session) => session.is_closed(),
            Inner::Mysql(session) => session.is_closed(),
            Inner::Sqlite(_) => false,
        }
    }

    /// Runs a query. Its columns must be strings, bytes, truth values, 64-bit integers or times.
    ///
    /// Cast PostgreSQL's enums and the types of extensions to `text`. The driver would look them up with a
    /// named statement, which stays in a session that a pooler may share.
    ///
    /// # Errors
    ///
    /// If the database rejects the statement, or the connection is lost. This is the same for all methods
    /// below.
    pub fn query<'a>(&'a mut self, sql: &'a Sql<'a>) -> BoxFuture<'a, Result<Rows, SqlError>> {
        Box::pin(async move {
            let text = sql.render(self.dialect);
            match &mut self.inner {
                Inner::Postgres(session) => session.query(&text, sql.values()).await,
                Inner::Mysql(session) => session.query(&text, sql.values()).await,
                Inner::Sqlite(file) => file.query(&text, sql.values()),
            }
        })
    }

    /// Runs a statement and returns the number of changed rows.
    ///
    /// # Errors
    ///
    /// See [`Connection::query`].
    pub fn execute<'a>(&'a mut self, sql: &'a Sql<'a>) -> BoxFuture<'a, Result<u64, SqlError>> {
        Box::pin(async move {
            let text = sql.render(self.dialect);
            match &mut self.inner {
                Inner::Postgres(session) => session.execute(&text, sql.values()).await,
                Inner::Mysql(session) => session.execute(&text, sql.values()).await,
                Inner::Sqlite(file) => file.execute(&text, sql.values()),
            }
        })
    }

    /// Writes many rows with few statements. `values` are the rows, one after the other.
    ///
    /// # Errors
    ///
    /// See [`Connection::query`].
    pub fn insert<'a>(
        &'a mut self,
        into: &'a Insert<'a>,
        values: &'a [Value<'a>],
    ) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async move {
            match &mut self.inner {
                Inner::Postgres(session) => session.insert(into, values).await,
                Inner::Mysql(session) => session.insert(into, values).await,
                Inner::Sqlite(file) => file.insert(into, values),
            }
        })
    }

    /// Runs one statement without parameters, and returns all values as strings. PostgreSQL's columns must be
    /// of the types for [`Connection::query`].
    ///
    /// # Errors
    ///
    /// See [`Connection::query`].
    pub fn query_texts<'a>(&'a mut self, sql: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, SqlError>> {
        Box::pin(async move {
            let rows = match &mut self.inner {
                Inner::Postgres(session) => session.query(sql, &[]).await?,
                Inner::Mysql(session) => session.query_text(sql).await?,
                Inner::Sqlite(file) => file.query(sql, &[])?,
            };
            Ok(into_texts(rows))
        })
    }

    /// Runs statements without parameters and without results. MySQL accepts only one at a time.
    ///
    /// # Errors
    ///
    /// See [`Connection::query`].
    pub fn run<'a>(&'a mut self, sql: &'a str) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async move {
            match &mut self.inner {
                Inner::Postgres(session) => session.run(sql).await,
                Inner::Mysql(session) => session.run(sql).await,
                Inner::Sqlite(file) => file.run(sql),
            }
        })
    }

    /// Runs statements in their order, in one round trip, until one fails. Each string is one statement.
    ///
    /// Outside a transaction, PostgreSQL commits them together, and MySQL one by one.
    pub fn run_script<'a>(&'a mut self, statements: &'a [String]) -> BoxFuture<'a, ScriptResult> {
        Box::pin(async move {
            let mut results = Vec::with_capacity(statements.len());
            let outcome = match &mut self.inner {
                Inner::Postgres(session) => session.run_script(statements, &mut results).await,
                Inner::Mysql(session) => session.run_script(statements, &mut results).await,
                Inner::Sqlite(file) => {
                    statements.iter().try_for_each(|sql| file.query(sql, &[]).map(|rows| results.push(rows)))
                }
            };
            ScriptResult { results, error: outcome.err() }
        })
    }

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

    /// Starts a transaction with the limits of `session`. Finish it with `run("COMMIT")` or
    /// `run("ROLLBACK")`.
    ///
    /// # Errors
    ///
    /// See [`Connection::query`].
    pub fn begin(&mut self) -> BoxFuture<'_, Result<(), SqlError>> {
        Box::pin(async move { self.run_script(&self.dialect.begin()).await.complete().map(drop) })
    }

    /// The statements that let the rest of a transaction run as that of an application would, so that
    /// defaults and triggers see its time. It then waits at most 1 s for a lock. Run
    /// [`Connection::own_settings`] before the connection is used again.
    ///
    /// PostgreSQL's JDBC driver gives a session the `zone` of its application. MySQL's drivers keep the zone
    /// of the server.
    pub fn settings_of(&self, application: Application<'_>) -> Vec<String> {
        match &self.inner {
            Inner::Postgres(_) => application.postgres_settings(),
            Inner::Mysql(session) => vec![session.settings_of(application)],
            Inner::Sqlite(_) => Vec::new(),
        }
    }

    /// The statement that undoes [`Connection::settings_of`]. In PostgreSQL, the end of the transaction does.
    pub fn own_settings(&self) -> Option<String> {
        match &self.inner {
            Inner::Mysql(session) => Some(session.own_settings()),
            Inner::Postgres(_) | Inner::Sqlite(_) => None,
        }
    }

    /// Runs statements without parameters in one transaction. If one fails, nothing is changed.
    ///
    /// # Errors
    ///
    /// See [`Connection::query`]. If the connection is lost at the end, the outcome is unknown.
    pub fn transaction<'a>(&'a mut self, statements: &'a [String]) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async move {
            self.run("BEGIN").await?;
            for statement in statements {
                if let Err(error) = self.query_texts(statement).await {
                    // After a lost connection, the server rolls back.
                    let _ = self.run("ROLLBACK").await;
                    return Err(error);
                }
            }
            self.run("COMMIT").await
        })
    }
}
