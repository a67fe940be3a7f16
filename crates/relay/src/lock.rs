//! The lock that makes one relay the active one.

use std::{fs::File, os::unix::fs::OpenOptionsExt};

use data_encoding::HEXLOWER;
use dibs_sql::{Connection, DatabaseUrl, Dialect, Sql, Table, Value};
use md5::{Digest, Md5};

use crate::{Outbox, RelayError};

/// Holds the outbox of an SQLite file. Servers release the lock when the connection ends.
pub(crate) struct Lock {
    _file: Option<File>,
    /// Whether no relay has locked the file before. Always false for servers.
    pub(crate) is_first: bool,
}

/// Locks the outbox. `None` if another relay has it. The server ends the connection after some seconds without a statement, so a
/// suspended relay loses the lock.
pub(crate) async fn lock(db: &mut Connection, outbox: &Outbox) -> Result<Option<Lock>, RelayError> {
    let table = outbox.place();
    let rows = match db.dialect() {
        Dialect::Postgres => {
            // The planner underestimates how fast a few thousand rows of a large outbox are found.
            db.run(
                "SET idle_session_timeout = '5s'; SET enable_seqscan = off; SET enable_mergejoin = off; \
                 SET enable_hashjoin = off; SET enable_bitmapscan = off; SET enable_sort = off; SET jit = off",
            )
            .await?;
            // A statement that waits for events lasts two seconds.
            db.query(&Sql::new(
                "SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('statement_timeout', 'transaction_timeout')",
            ))
            .await?;
            let name = format!("dibs.relay.{}", lock_name(&table));
            let sql = Sql::new("SELECT pg_try_advisory_lock(hashtextextended(").param(name).text(", 0))");
            db.query(&sql).await?
        }
        dialect @ (Dialect::Mysql | Dialect::MariaDb) => {
            let limit = if dialect == Dialect::Mysql { "max_execution_time" } else { "max_statement_time" };
            db.run(&format!("SET SESSION wait_timeout = 5, {limit} = 0")).await?;
            let name = format!("dibs.relay.{}", dialect.quote(&table.name));
            let sql = Sql::new("SELECT CONCAT(").append(table.mysql_schema()).text(", ").param(name);
            let name = db.query(&sql.text(")")).await?.concat().pop().and_then(Value::into_text);
            // The name is valid for the whole server, and has at most 64 characters. MySQL 9.6 has no MD5().
            let name = HEXLOWER.encode(&Md5::digest(name.unwrap_or_default()));
            db.query(&Sql::new("SELECT GET_LOCK(").param(name).text(", 0)")).await?
        }
        Dialect::Sqlite => return lock_file(outbox),
    };
    Ok((rows == [[Value::Int(1)]]).then_some(Lock { _file: None, is_first: false }))
}

/// The name in PostgreSQL. In the schema `public`, it is the one that earlier versions use, so that an upgrade can replace one
/// relay after the other.
fn lock_name(table: &Table) -> String {
    match table.schema.as_deref() {
        None | Some("public") => format!("@{}", Dialect::Postgres.quote(&table.name)),
        Some(_) => table.quoted(Dialect::Postgres),
    }
}

fn lock_file(outbox: &Outbox) -> Result<Option<Lock>, RelayError> {
    let DatabaseUrl::Sqlite(path) = &outbox.url else { return Ok(None) };
    let mut path = path.clone().into_os_string();
    path.push("-relay");
    let failed = |e: std::io::Error| RelayError::Table(format!("cannot lock {}: {e}", path.display()));
    let is_first = !std::path::Path::new(&path).exists();
    let file =
        File::options().create(true).truncate(false).write(true).mode(0o600).open(&path).map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(Lock { _file: Some(file), is_first })),
        Err(std::fs::TryLockError::WouldBlock) => Ok(None),
        Err(std::fs::TryLockError::Error(error)) => Err(failed(error)),
    }
}
