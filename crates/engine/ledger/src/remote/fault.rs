//! Why a write to a database server failed.

use dibs_sql::SqlError;

use crate::error::{LedgerError, Poison};

/// Why the changes of a batch cannot be written.
#[derive(Debug)]
pub(super) enum Fault {
    /// A value of a row caused the error. The transaction can be rolled back, and the connection stays
    /// usable.
    Row(Poison),
    /// A statement for the shop's table has failed, and only an experiment can tell whether a row is the
    /// cause. Close the connection.
    Table(SqlError),
    /// Anything else. Close the connection.
    Ledger(LedgerError),
}

/// What can make a statement fail.
#[derive(Clone, Copy)]
pub(super) enum Suspect {
    /// A value that it writes into a table of the ledger.
    Row,
    /// The shop's table, or a value for it.
    Table,
    /// Only the database, because the statement has no values of users.
    Ledger,
}

impl Suspect {
    pub(super) fn blame(self, error: SqlError) -> Fault {
        match (self, error) {
            (Suspect::Ledger, error) => Fault::Ledger(error.into()),
            (Suspect::Table, error @ (SqlError::Transient { .. } | SqlError::Broken(_))) => {
                Fault::Table(error)
            }
            (Suspect::Row | Suspect::Table, error) => error.into(),
        }
    }
}

/// For a call that has no row to blame.
impl From<Fault> for LedgerError {
    fn from(fault: Fault) -> LedgerError {
        match fault {
            Fault::Row(reason) => LedgerError::Broken(reason.to_string().into()),
            Fault::Table(error) => error.into(),
            Fault::Ledger(error) => error,
        }
    }
}

impl From<LedgerError> for Fault {
    fn from(error: LedgerError) -> Fault {
        Fault::Ledger(error)
    }
}

impl From<SqlError> for Fault {
    fn from(error: SqlError) -> Fault {
        match error {
            SqlError::Duplicate(detail) => Fault::Row(Poison::Duplicate(detail)),
            SqlError::Refused(detail) => Fault::Row(Poison::Refused(detail)),
            other => Fault::Ledger(other.into()),
        }
    }
}
