//! Finds the rows that differ between two sides: tables, also in different databases, a Kafka topic, or the
//! coupons of a Dibs server.
//!
//! Each database sorts its rows into about 4,000 groups by the hash of their keys, and returns the number of
//! rows and the sum of their hashes for each group. So two equal tables cost two scans and about 100 KB,
//! however large they are. Only the rows of groups that differ are read. The differences are read again after
//! a while, because a row that is being written is not a difference.
//!
//! ```text
//! left  ─ groups ─┐
//!                 ├─> groups that differ ─ rows ─> differences ─ wait, rows ─> differences that remain
//! right ─ groups ─┘
//! ```
//!
//! If many rows differ, the databases make smaller groups, and the rows are read in parts.
//!
//! Topics, coupons and SQLite files are streams: this crate reads all their rows and hashes them itself.

mod changes;
mod compare;
mod coupons;
mod dialect;
mod execution;
mod file;
mod hash;
mod key;
mod kind;
mod lookup;
mod order;
mod outbox;
mod references;
mod repair;
mod rows;
mod sequence;
mod side;
mod stream;
mod table;
mod topic;
mod url;
mod zone;

pub use compare::{Difference, Options, Progress, Report, compare};
pub use execution::{Statements, execute};
pub use key::Key;
pub use outbox::{Outbox, outbox_statements};
pub use repair::repair_statements;
pub use side::Side;

use dibs_sql::SqlError;

/// Why two sides cannot be compared or repaired.
#[derive(Debug, thiserror::Error)]
pub enum ReconcileError {
    /// A table or a column does not exist, or a name is not supported.
    #[error("{0}")]
    Table(String),
    /// A database cannot be reached, or rejects a query.
    #[error("{side}: {error}")]
    Database {
        /// The table.
        side: String,
        /// What the database said.
        error: SqlError,
    },
    /// A topic, a server or a file cannot be read.
    #[error("{side}: {why}")]
    Unreadable {
        /// The topic, server or file.
        side: String,
        /// What went wrong.
        why: String,
    },
    /// A repair would change more rows than [`Options::max_changes`].
    #[error("a repair would change {count} rows")]
    TooManyChanges {
        /// Number of rows that differ.
        count: usize,
        /// What the rows have in common, in several lines.
        common: String,
    },
    /// A repair needs [`Options::allow_mass_delete`].
    #[error("the repair would delete {deleted} of {rows} rows, which is more than a third of the table")]
    MassDelete {
        /// Number of rows that it would delete.
        deleted: usize,
        /// Number of rows in the table.
        rows: usize,
    },
    /// The table does not have what a repair has written.
    #[error("the repair does not help, because {cause}")]
    StillDiffers {
        /// Which rows differ, and how.
        cause: String,
        /// False if the table has no transactions, and so keeps the changes.
        is_rolled_back: bool,
    },
}

impl ReconcileError {
    /// Whether the database rejects a statement because of its columns or values.
    pub fn is_rejected(&self) -> bool {
        matches!(self, ReconcileError::Database { error: SqlError::Refused(_) | SqlError::Broken(_), .. })
    }

    /// Whether the same comparison can succeed later.
    pub fn is_transient(&self) -> bool {
        match self {
            ReconcileError::Table(_)
            | ReconcileError::TooManyChanges { .. }
            | ReconcileError::MassDelete { .. }
            | ReconcileError::StillDiffers { .. } => false,
            ReconcileError::Database { error, .. } => matches!(error, SqlError::Transient { .. }),
            ReconcileError::Unreadable { .. } => true,
        }
    }
}
