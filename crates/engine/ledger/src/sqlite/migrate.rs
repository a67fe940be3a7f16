//! Updates the tables to the version of this program. Each step is a transaction that also stores the new
//! version.

use std::path::Path;

use dibs_sql::TransientCause;
use rusqlite::{Connection, OptionalExtension, Result, TransactionBehavior};

use super::faults::{name_of, open_error};
use crate::error::{LedgerError, OpenError};

/// Migration steps, oldest first. Never edit a released step; add a new one.
const STEPS: &[&str] = &[
    include_str!("../../migrations/sqlite/0001_tables.sql"),
    include_str!("../../migrations/sqlite/0002_log_identity.sql"),
    include_str!("../../migrations/sqlite/0003_ends_and_waiting.sql"),
    include_str!("../../migrations/sqlite/0004_terms.sql"),
    include_str!("../../migrations/sqlite/0005_withdrawn.sql"),
    include_str!("../../migrations/sqlite/0006_written.sql"),
    // Stored ledgers have version 7, which differs from 6 only by its number.
    "",
];
const KNOWN: u32 = STEPS.len() as u32;

/// Runs all missing steps.
pub(super) fn migrate(path: &Path, db: &mut Connection) -> Result<(), OpenError> {
    // Most starts have nothing to do. Reading the version takes no lock, so another writer does not delay the
    // start.
    while version(db).map_err(|error| open_error(path, error))? != KNOWN {
        let found = run_next_step(db).map_err(|error| open_error(path, error))?;
        if found > KNOWN {
            return Err(OpenError::TooNew { ledger: name_of(path), found, known: KNOWN });
        }
    }
    Ok(())
}

/// Returns an error unless the tables have the current version.
pub(super) fn check(path: &Path, db: &Connection) -> Result<(), OpenError> {
    match version(db).map_err(|error| open_error(path, error))? {
        KNOWN => Ok(()),
        found if found > KNOWN => Err(OpenError::TooNew { ledger: name_of(path), found, known: KNOWN }),
        _ => {
            let detail = "its tables are being created".into();
            let error = LedgerError::Transient { cause: TransientCause::Busy, detail };
            Err(OpenError::Prepare { ledger: name_of(path), error })
        }
    }
}

/// Version of the tables. 0 if there are none.
fn version(db: &Connection) -> Result<u32> {
    let named = "SELECT count(*) FROM sqlite_schema WHERE name = 'schema_version'";
    if db.query_row(named, [], |row| row.get::<_, u32>(0))? == 0 {
        return Ok(0);
    }
    let found = db.query_row("SELECT max(version) FROM schema_version", [], |row| row.get(0)).optional()?;
    Ok(found.flatten().unwrap_or(0))
}

/// Runs the next step and returns the version before it. Does nothing if no step is missing.
fn run_next_step(db: &mut Connection) -> Result<u32> {
    // Reads the version again under the lock, because another process may have run the step.
    let tx = db.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let found = version(&tx)?;
    if let Some(step) = STEPS.get(found as usize) {
        tx.execute_batch("CREATE TABLE IF NOT EXISTS schema_version (version INTEGER NOT NULL) STRICT")?;
        tx.execute_batch(step)?;
        tx.execute("DELETE FROM schema_version", [])?;
        tx.execute("INSERT INTO schema_version (version) VALUES (?1)", [found + 1])?;
        tx.commit()?;
        tracing::debug!(from = found, to = found + 1, "migrated the ledger's tables");
    }
    Ok(found)
}
