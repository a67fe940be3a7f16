//! Errors, sorted by how the caller should react.

use std::fmt;

use dibs_model::{Offset, Partition};
use dibs_sql::{SqlError, TransientCause};

use crate::rows::CouponStatus;

/// Why a ledger call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LedgerError {
    /// Another writer has acquired the partition, or this batch was committed before. Nothing was changed.
    /// Stop writing, or acquire the partition again and continue at its next offset.
    #[error("partition {partition} is at {found}, the batch expected {expected}")]
    Fenced {
        /// Partition of the batch.
        partition: Partition,
        /// Epoch and `from` of the batch.
        expected: Position,
        /// Epoch and next offset of the ledger. If they equal the batch's epoch and `to`, the batch was
        /// committed before.
        found: Position,
    },
    /// A temporary problem. A write may or may not have happened: send the same batch again.
    #[error("{cause}: {detail}")]
    Transient {
        /// Type of the problem.
        cause: TransientCause,
        /// Message of the database.
        detail: Box<str>,
    },
    /// The database rejects one record of the batch. Nothing was changed. Send the batch without it, and let
    /// its coupons [wait](crate::Waiting).
    #[error("the record at offset {offset} cannot be written: {reason}")]
    Permanent {
        /// Offset of the record.
        offset: Offset,
        /// Why the record cannot be written.
        reason: Poison,
    },
    /// The database is damaged or was changed from outside. An operator must repair it, or is restoring it
    /// now.
    #[error("the database reports an error: {0}")]
    Broken(Box<str>),
    /// The ledger was closed. Nothing was changed.
    #[error("the ledger is closed")]
    Closed,
}

/// Error of a statement without values of records.
impl From<SqlError> for LedgerError {
    fn from(error: SqlError) -> LedgerError {
        match error {
            SqlError::Transient { cause, detail } => LedgerError::Transient { cause, detail },
            SqlError::Duplicate(detail) | SqlError::Refused(detail) | SqlError::Broken(detail) => {
                LedgerError::Broken(detail)
            }
        }
    }
}

/// Progress of a partition in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// Epoch of the latest lease. 0 if the partition was never acquired.
    pub epoch: u64,
    /// First offset that is not processed yet.
    pub next_offset: Offset,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "epoch {}, offset {}", self.epoch, self.next_offset)
    }
}

/// Why a change can never be written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Poison {
    /// The rank or the claim already has a coupon.
    #[error("the coupon already exists ({0})")]
    Duplicate(Box<str>),
    /// The coupon does not exist.
    #[error("the coupon does not exist")]
    NoSuchCoupon,
    /// The status of the coupon does not allow the change.
    #[error("the coupon is {}", .0.name())]
    Status(CouponStatus),
    /// The coupon already has a code.
    #[error("the coupon already has a code")]
    HasCode,
    /// The change does not fit its batch.
    #[error("{0}")]
    Malformed(&'static str),
    /// Another row of the shop's table has the coupon's key.
    #[error(
        "{0}. Cancel the waiting coupon, and refund it if it was paid. To give it a row instead, see \"Change the key\" in docs/coupon-table.md"
    )]
    KeyTaken(Box<str>),
    /// The database rejects a value.
    #[error("{0}")]
    Refused(Box<str>),
}

/// Why a ledger cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The file is not an SQLite database.
    #[error("{ledger} is not an SQLite database")]
    NotADatabase {
        /// Path, or address without the password.
        ledger: Box<str>,
    },
    /// The file cannot be opened for writing, or its folder does not exist.
    #[error("{ledger} cannot be opened for writing: {detail}")]
    NotWritable {
        /// Path, or address without the password.
        ledger: Box<str>,
        /// Message of the database.
        detail: Box<str>,
    },
    /// A newer version of Dibs has changed the tables. Use that version.
    #[error("{ledger} has tables of version {found}, this program knows versions up to {known}")]
    TooNew {
        /// Path, or address without the password.
        ledger: Box<str>,
        /// Version of the tables.
        found: u32,
        /// Newest supported version.
        known: u32,
    },
    /// The shop's table does not fit its settings.
    #[error("the coupon table {table} cannot be written: {problem}")]
    CouponTable {
        /// Name of the table.
        table: Box<str>,
        /// What is wrong, and what to do.
        problem: Box<str>,
    },
    /// The tables cannot be read or created.
    #[error("{ledger} cannot be prepared: {error}")]
    Prepare {
        /// Path, or address without the password.
        ledger: Box<str>,
        /// The database error.
        error: LedgerError,
    },
}

impl OpenError {
    /// Whether a retry can succeed, for example because the file is locked or the disk is full.
    pub fn is_transient(&self) -> bool {
        match self {
            OpenError::NotADatabase { .. } | OpenError::TooNew { .. } | OpenError::CouponTable { .. } => {
                false
            }
            OpenError::NotWritable { .. } => true,
            // The server stays in this state until somebody changes the configuration.
            OpenError::Prepare {
                error: LedgerError::Transient { cause: TransientCause::Denied, .. },
                ..
            } => false,
            OpenError::Prepare { error, .. } => matches!(error, LedgerError::Transient { .. }),
        }
    }
}

/// Error of a call that had to open the database first.
impl From<OpenError> for LedgerError {
    fn from(error: OpenError) -> LedgerError {
        let detail = error.to_string().into();
        match error {
            OpenError::NotADatabase { .. } | OpenError::TooNew { .. } | OpenError::CouponTable { .. } => {
                LedgerError::Broken(detail)
            }
            OpenError::NotWritable { .. } => LedgerError::Transient { cause: TransientCause::Io, detail },
            OpenError::Prepare { error, .. } => error,
        }
    }
}
