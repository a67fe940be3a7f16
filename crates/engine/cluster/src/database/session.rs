//! A connection to the primary server that reconnects, and gives up statements that hang.

use std::time::Duration;

use dibs_keys::Secret;
use dibs_sql::{Connection, DatabaseUrl, Dialect, Password, Sql, SqlError, TextRow, TransientCause, Value};
use futures_util::future::BoxFuture;
use tokio::time::timeout;

use crate::ClusterError;

/// Time limit of a statement. It is longer than the wait for a lock.
const SHORTEST_LIMIT: Duration = Duration::from_secs(6);
const LONGEST_LIMIT: Duration = Duration::from_secs(60);

/// The database that has the log.
#[derive(Clone)]
pub struct Database {
    /// A PostgreSQL, MySQL or MariaDB server.
    pub url: DatabaseUrl,
    /// Replaces the password in the URL.
    pub password: Option<Password>,
    /// Encrypts the log.
    pub secret: Secret,
}

impl Database {
    /// Reads the clock of the server, in ms.
    pub fn read_clock(&self) -> BoxFuture<'_, Result<i64, ClusterError>> {
        Box::pin(async move {
            let mut session = self.session();
            let rows = session.query(&Sql::new(format!("SELECT {}", session.now_ms()))).await?;
            let [now_ms] = numbers(&rows.concat())?;
            Ok(now_ms)
        })
    }

    pub(super) fn session(&self) -> Session {
        Session::new(&self.url, self.password.as_ref())
    }
}

pub(super) type Row = Vec<Value<'static>>;

/// Commits each write within its round trip. So a suspended node keeps no lock, and blocks no other one.
pub(super) struct Session {
    url: DatabaseUrl,
    password: Option<Password>,
    /// `None` before the first statement and after a failed one.
    connection: Option<Connection>,
    /// Doubles after each timeout, until a write succeeds. Each write that was given up can keep a session of
    /// the server busy.
    limit: Duration,
}

impl Session {
    pub(super) fn new(url: &DatabaseUrl, password: Option<&Password>) -> Session {
        Session { url: url.clone(), password: password.cloned(), connection: None, limit: SHORTEST_LIMIT }
    }

    pub(super) fn url(&self) -> &DatabaseUrl {
        &self.url
    }

    pub(super) fn is_postgres(&self) -> bool {
        self.url.dialect() == Dialect::Postgres
    }

    /// The quoted name of a table.
    pub(super) fn table(&self, name: &str) -> String {
        self.url.own_table(name).quoted(self.url.dialect())
    }

    /// Expression for the time of the database, in ms.
    pub(super) fn now_ms(&self) -> &'static str {
        self.url.dialect().now_ms()
    }

    /// See [`Dialect::durable_write`].
    pub(super) fn durably(&self) -> String {
        self.url.dialect().durable_write()
    }

    /// Closes the connection to a server that has become read-only. The next one resolves the name again.
    pub(super) fn leave_replica(&mut self) -> SqlError {
        self.connection = None;
        SqlError::read_only()
    }

    /// Runs a query that MySQL need not prepare.
    pub(super) async fn query_texts(&mut self, sql: &str) -> Result<Vec<TextRow>, SqlError> {
        self.with_connection(async |db| db.query_texts(sql).await).await
    }

    pub(super) async fn query(&mut self, sql: &Sql<'_>) -> Result<Vec<Row>, SqlError> {
        self.with_connection(async |db| db.query(sql).await).await
    }

    /// Runs a query for one number. `None` if it returns no row, or NULL.
    pub(super) async fn number(&mut self, sql: &Sql<'_>) -> Result<Option<i64>, SqlError> {
        let rows = self.query(sql).await?;
        Ok(match rows.first().and_then(|row| row.first()) {
            Some(Value::Int(number)) => Some(*number),
            _ => None,
        })
    }

    /// Returns the number of changed rows. It is 0 for a row whose key exists.
    pub(super) async fn execute(&mut self, sql: &Sql<'_>) -> Result<u64, SqlError> {
        let execute = async |db: &mut Connection| match db.execute(sql).await {
            Err(SqlError::Duplicate(_)) => Ok(0),
            changed => changed,
        };
        let changed = self.with_connection(execute).await?;
        self.limit = SHORTEST_LIMIT;
        Ok(changed)
    }

    /// See [`Connection::commit_and_query`].
    pub(super) async fn commit_and_query(
        &mut self,
        write: &Sql<'_>,
        query: &Sql<'_>,
    ) -> Result<Vec<Row>, SqlError> {
        let rows = self.with_connection(async |db| db.commit_and_query(write, query).await).await?;
        self.limit = SHORTEST_LIMIT;
        Ok(rows)
    }

    pub(super) async fn run(&mut self, sql: &str) -> Result<(), SqlError> {
        self.with_connection(async |db| db.run(sql).await).await
    }

    /// Lets statements take longer until the next write, for example while another node creates the tables.
    pub(super) fn extend_limit(&mut self) {
        self.limit = LONGEST_LIMIT;
    }

    async fn with_connection<T>(
        &mut self,
        statement: impl AsyncFnOnce(&mut Connection) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        // Taken out, so that a failed or cancelled statement closes it.
        let open = self.connection.take();
        let limit = self.limit;
        let attempt = async {
            let mut db = match open {
                Some(db) => db,
                None => connect(&self.url, self.password.as_ref()).await?,
            };
            statement(&mut db).await.map(|result| (db, result))
        };

        let Ok(finished) = timeout(limit, attempt).await else {
            self.limit = LONGEST_LIMIT.min(2 * limit);
            return Err(unavailable(format!("no response within {} s", limit.as_secs())));
        };

        let (db, result) = finished?;
        self.connection = Some(db);
        Ok(result)
    }
}

/// Rejects a replica. It can lag, and a node would take that for lost commits.
async fn connect(url: &DatabaseUrl, password: Option<&Password>) -> Result<Connection, SqlError> {
    let mut db = Connection::open(url, password).await?;
    db.check_primary().await?;
    Ok(db)
}

fn unavailable(detail: String) -> SqlError {
    SqlError::Transient { cause: TransientCause::Io, detail: detail.into() }
}

pub(super) fn other_columns() -> SqlError {
    SqlError::Broken("a table of the log has other columns than Dibs has created".into())
}

/// The first columns of a row, as numbers.
pub(super) fn numbers<const N: usize>(row: &[Value<'_>]) -> Result<[i64; N], SqlError> {
    let mut numbers = [0; N];
    for (index, number) in numbers.iter_mut().enumerate() {
        *number = row.get(index).and_then(Value::as_int).ok_or_else(other_columns)?;
    }
    Ok(numbers)
}
