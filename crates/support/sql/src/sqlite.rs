//! An SQLite file of any application. Calls block the thread, so use it where nothing else has to run.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    path::Path,
    time::Duration,
};

use rusqlite::{
    Connection, Error, ErrorCode, OpenFlags, ToSql,
    functions::{Context, FunctionFlags},
    params_from_iter,
    types::ValueRef,
};

use crate::{
    dialect::Dialect,
    error::{SqlError, TransientCause},
    insert::Insert,
    value::Value,
};

/// Longest time that a statement waits for another process to release its lock.
const BUSY: Duration = Duration::from_secs(5);

pub(crate) struct SqliteFile(Connection);

impl SqliteFile {
    /// Opens a file that exists.
    pub(crate) fn open(path: &Path) -> Result<SqliteFile, SqlError> {
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let db = Connection::open_with_flags(path, flags).map_err(sqlite_error)?;
        db.busy_timeout(BUSY).map_err(sqlite_error)?;
        db.create_scalar_function("dibs_hash", -1, FunctionFlags::SQLITE_UTF8, |call| Ok(hash(call)))
            .map_err(sqlite_error)?;
        Ok(SqliteFile(db))
    }

    pub(crate) fn query(
        &self,
        sql: &str,
        params: &[Value<'_>],
    ) -> Result<Vec<Vec<Value<'static>>>, SqlError> {
        let read = || {
            let mut statement = self.0.prepare_cached(sql)?;
            let width = statement.column_count();
            let mut rows = statement.query(params_from_iter(params.iter().map(to_sql)))?;
            let mut read = Vec::new();
            while let Some(row) = rows.next()? {
                read.push((0..width).map(|i| row.get_ref(i).map(value)).collect::<Result<_, _>>()?);
            }
            Ok(read)
        };
        read().map_err(sqlite_error)
    }

    pub(crate) fn execute(&self, sql: &str, params: &[Value<'_>]) -> Result<u64, SqlError> {
        let run = || {
            let mut statement = self.0.prepare_cached(sql)?;
            statement.execute(params_from_iter(params.iter().map(to_sql)))
        };
        run().map(|rows| rows as u64).map_err(sqlite_error)
    }

    /// Inserts row by row, because nothing is sent over a network.
    pub(crate) fn insert(&self, into: &Insert<'_>, values: &[Value<'_>]) -> Result<(), SqlError> {
        let sql = into.with_placeholders(Dialect::Sqlite, 1);
        values.chunks(into.columns.len()).try_for_each(|row| self.execute(&sql, row).map(drop))
    }

    pub(crate) fn run(&self, sql: &str) -> Result<(), SqlError> {
        self.0.execute_batch(sql).map_err(sqlite_error)
    }
}

/// The SQL function `dibs_hash(blob, …)`, because SQLite has no hash. Its results are valid only in this
/// process.
fn hash(call: &Context<'_>) -> String {
    let mut hasher = DefaultHasher::new();
    (0..call.len()).for_each(|index| call.get_raw(index).as_bytes().ok().hash(&mut hasher));
    hasher.finish().to_string()
}

fn value(value: ValueRef<'_>) -> Value<'static> {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(number) => Value::Int(number),
        ValueRef::Real(number) => Value::Text(number.to_string().into()),
        ValueRef::Text(text) | ValueRef::Blob(text) => match std::str::from_utf8(text) {
            Ok(text) => Value::Text(text.to_owned().into()),
            Err(_) => Value::Bytes(text.to_vec()),
        },
    }
}

fn to_sql(value: &Value<'_>) -> Box<dyn ToSql> {
    match value {
        Value::Null => Box::new(rusqlite::types::Null),
        Value::Int(number) => Box::new(*number),
        Value::Text(text) => Box::new(text.to_string()),
        Value::Bytes(bytes) => Box::new(bytes.clone()),
        Value::Time(time) => Box::new(time.as_millisecond()),
    }
}

/// Sorts an error of SQLite.
pub fn sqlite_error(error: Error) -> SqlError {
    let detail: Box<str> = error.to_string().into();
    let cause = match error.sqlite_error_code() {
        Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => TransientCause::Busy,
        Some(ErrorCode::DiskFull) => TransientCause::DiskFull,
        Some(ErrorCode::SystemIoFailure | ErrorCode::CannotOpen | ErrorCode::OutOfMemory) => {
            TransientCause::Io
        }
        Some(ErrorCode::ConstraintViolation) if is_duplicate(&error) => return SqlError::Duplicate(detail),
        Some(ErrorCode::ConstraintViolation | ErrorCode::TypeMismatch | ErrorCode::TooBig) => {
            return SqlError::Refused(detail);
        }
        _ => return SqlError::Broken(detail),
    };
    SqlError::Transient { cause, detail }
}

fn is_duplicate(error: &Error) -> bool {
    use rusqlite::ffi::{SQLITE_CONSTRAINT_PRIMARYKEY, SQLITE_CONSTRAINT_ROWID, SQLITE_CONSTRAINT_UNIQUE};
    let code = error.sqlite_error().map(|error| error.extended_code.get());
    [SQLITE_CONSTRAINT_PRIMARYKEY, SQLITE_CONSTRAINT_ROWID, SQLITE_CONSTRAINT_UNIQUE]
        .iter()
        .any(|duplicate| code == Some(*duplicate))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::insert::{IfExists, Type};

    #[test]
    fn an_existing_row_is_replaced_or_reported() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("shop.db");
        std::fs::write(&path, "").unwrap();
        let file = SqliteFile::open(&path).unwrap();
        file.run("CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT NOT NULL)").unwrap();
        let columns = [("id", Type::Int), ("name", Type::Text)];
        let insert = |if_exists| Insert { table: "users", columns: &columns, key: 1, if_exists };
        file.insert(&insert(IfExists::Fail), &[1.into(), "kim".into(), 2.into(), "lee".into()]).unwrap();
        file.insert(&insert(IfExists::Replace), &[2.into(), "han".into()]).unwrap();
        let names = file.query("SELECT name FROM users ORDER BY id", &[]).unwrap();
        assert_eq!(names, [["kim".into()], ["han".into()]]);
        let duplicate = file.insert(&insert(IfExists::Fail), &[2.into(), "park".into()]);
        assert_matches!(duplicate, Err(SqlError::Duplicate(_)));
        let refused = file.insert(&insert(IfExists::Fail), &[3.into(), Value::Null]);
        assert_matches!(refused, Err(SqlError::Refused(_)));
    }
}
