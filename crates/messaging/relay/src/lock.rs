//! The lock that makes one relay the active one.

use std::{fs::File, os::unix::fs::OpenOptionsExt};

use data_encoding::HEXLOWER;
use dibs_sql::{Connection, DatabaseUrl, Dialect, Sql, SqlError, Value};
use md5::{Digest, Md5};

use crate::{Outbox, RelayError, transaction::Transaction};

/// Holds an outbox. Servers release the lock when the connection ends.
#[derive(Default)]
pub(crate) struct Lock {
    /// The lock in SQLite.
    _file: Option<File>,
    /// The lock in PostgreSQL. Changes count only after its commit.
    pub(crate) transaction: Option<Transaction>,
    /// Whether no relay has locked the file before. Always false for servers.
    pub(crate) is_first: bool,
}

impl Lock {
    /// Ends some statements that had this result. Their changes are committed, or the connection is usable
    /// again.
    pub(crate) async fn finish<T, E: From<SqlError>>(
        &mut self,
        db: &mut Connection,
        result: Result<T, E>,
    ) -> Result<T, E> {
        match (&mut self.transaction, &result) {
            (Some(transaction), Ok(_)) => transaction.commit(db).await?,
            // If this fails too, so does the next statement. The first error tells the cause.
            (Some(transaction), Err(_)) => drop(transaction.roll_back(db).await),
            (None, _) => {}
        }
        result
    }
}

/// Tries to lock the outbox over the connection of the last attempt. Logs in only if there is none, or if it
/// fails.
pub(crate) async fn connect_and_lock(
    outbox: &Outbox,
    idle: Option<Connection>,
) -> Result<(Connection, Option<Lock>), RelayError> {
    // An SQLite file has no login, and may have been replaced.
    if let Some(mut db) = idle.filter(|db| db.dialect() != Dialect::Sqlite)
        && let Ok(lock) = lock(&mut db, outbox).await
    {
        return Ok((db, lock));
    }
    let mut db = outbox.connect().await?;
    let lock = lock(&mut db, outbox).await?;
    Ok((db, lock))
}

/// Locks the outbox. `None` if another relay has it. The server ends the connection after some seconds
/// without a statement, so a suspended relay loses the lock.
async fn lock(db: &mut Connection, outbox: &Outbox) -> Result<Option<Lock>, RelayError> {
    db.check_primary().await?;
    match db.dialect() {
        Dialect::Postgres => {
            let transaction = Transaction::lock(db, outbox).await?;
            Ok(transaction.is_some().then(|| Lock { transaction, ..Lock::default() }))
        }
        Dialect::Mysql | Dialect::MariaDb => Ok(lock_session(db, outbox).await?.then(Lock::default)),
        Dialect::Sqlite => lock_file(outbox),
    }
}

/// Proxies for MySQL do not share a session that has called `GET_LOCK`.
async fn lock_session(db: &mut Connection, outbox: &Outbox) -> Result<bool, SqlError> {
    let name = fetch_lock_name(db, outbox).await?;
    db.run(&db.dialect().relay_settings()).await?;
    Ok(db.query(&Sql::new("SELECT GET_LOCK(").param(name).text(", 0)")).await? == [[Value::Int(1)]])
}

/// Releases the lock of a MySQL session that stays open.
pub(crate) async fn unlock_session(db: &mut Connection, outbox: &Outbox) -> Result<(), SqlError> {
    let name = fetch_lock_name(db, outbox).await?;
    db.query(&Sql::new("SELECT RELEASE_LOCK(").param(name).text(")")).await.map(drop)
}

async fn fetch_lock_name(db: &mut Connection, outbox: &Outbox) -> Result<String, SqlError> {
    let table = outbox.place();
    let name = format!("dibs.relay.{}", db.dialect().quote(&table.name));
    let sql = Sql::new("SELECT CONCAT(").append(table.mysql_schema()).text(", ").param(name);
    let name = db.query(&sql.text(")")).await?.concat().pop().and_then(Value::into_text);
    // The name is valid for the whole server, and has at most 64 characters. MySQL 9.6 has no MD5().
    Ok(HEXLOWER.encode(&Md5::digest(name.unwrap_or_default())))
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
        Ok(()) => Ok(Some(Lock { _file: Some(file), transaction: None, is_first })),
        Err(std::fs::TryLockError::WouldBlock) => Ok(None),
        Err(std::fs::TryLockError::Error(error)) => Err(failed(error)),
    }
}
