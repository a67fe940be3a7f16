//! Why an issuer ends.

use dibs_ledger::{LedgerError, Position};
use dibs_log::records::RecordError;

use crate::{continuity::identity::Mismatch, settings::SettingsError};

/// Why an issuer ends. Except after [`IssueError::Mismatch`], a new one can continue.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// Another issuer has the partition now.
    #[error("another issuer has taken over partition {0}")]
    Replaced(u32),
    /// The ledger's position has changed, but no other issuer has taken over.
    /// This happens when the database fails over to an asynchronous replica that lacks the last commits.
    #[error("the ledger was at {expected} and is at {found} now. Its missing coupons are written again")]
    Moved {
        /// Position after the last commit.
        expected: Position,
        /// Position that the ledger has.
        found: Position,
    },
    /// The ledger was closed, or does not take the events that were not published.
    #[error(transparent)]
    Ledger(LedgerError),
    /// The ledger was written from another log.
    #[error(transparent)]
    Mismatch(Mismatch),
    /// The log cannot be read.
    #[error(transparent)]
    Log(#[from] RecordError),
    /// The dead-letter topic cannot be written until a restart.
    #[error("{0}")]
    DeadLetter(String),
    /// The log does not take the report that the ledger has lost commits. No row is written before it does.
    #[error("the ledger has lost commits, and that cannot be recorded: {0}")]
    LossReport(#[source] SettingsError),
    /// The file that names the events in transit cannot be read or removed.
    #[error("a file events-N.transit in the data directory cannot be used: {0}")]
    TransitFile(#[source] std::io::Error),
}

impl IssueError {
    /// Explains why the ledger of a partition has another position than its issuer expected.
    pub(super) fn fenced(partition: u32, expected: Position, found: Position) -> IssueError {
        if found.epoch > expected.epoch {
            IssueError::Replaced(partition)
        } else {
            IssueError::Moved { expected, found }
        }
    }
}
