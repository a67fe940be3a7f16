//! Keeps connections away from read-only servers.
//!
//! After a switchover, the old server can stay up for days. A connection that only polls it gets no error,
//! and sees no new row. A privileged user can even write to it, and those rows are lost.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use crate::{
    connection::Connection,
    dialect::Dialect,
    error::{SqlError, TransientCause},
    statement::Sql,
    value::Value,
};

/// How long a server is trusted after it has said that it accepts writes.
const CHECK_EVERY: Duration = Duration::from_secs(1);

impl Dialect {
    /// Expression for whether the server is read-only.
    pub fn is_read_only(self) -> &'static str {
        match self {
            Dialect::Postgres => "current_setting('transaction_read_only') = 'on'",
            // Since MariaDB 12, it is OFF, ON, NO_LOCK or NO_LOCK_NO_ADMIN. As a number, each of these
            // strings is 0.
            Dialect::Mysql | Dialect::MariaDb => {
                "CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF') OR @@innodb_read_only"
            }
            Dialect::Sqlite => "0",
        }
    }
}

impl SqlError {
    /// The error of a connection to a read-only server.
    pub fn read_only() -> SqlError {
        SqlError::transient(TransientCause::Io, "the server is read-only, and Dibs needs the primary server")
    }
}

impl Connection {
    /// Fails if the server is read-only. It asks at most once a second, so call it before each use of a
    /// connection that writes or holds a lock.
    ///
    /// # Errors
    ///
    /// Close the connection after any error. The next one resolves the server's name again.
    pub fn check_primary(&mut self) -> BoxFuture<'_, Result<(), SqlError>> {
        Box::pin(async move {
            let is_fresh = self.was_primary_at.is_some_and(|at| at.elapsed() < CHECK_EVERY);
            if is_fresh || self.dialect() == Dialect::Sqlite {
                return Ok(());
            }

            // Without FOR UPDATE, a proxy that splits reads from writes would ask a replica.
            let sql = Sql::new(format!("SELECT {} FOR UPDATE", self.dialect().is_read_only()));
            if self.query(&sql).await? != [[Value::Int(0)]] {
                return Err(SqlError::read_only());
            }
            self.was_primary_at = Some(Instant::now());
            Ok(())
        })
    }
}
