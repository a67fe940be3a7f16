//! The errors of the server's parts, sorted by what a handler does about them. Each has a message for staff.

use std::time::Duration;

use thiserror::Error;

/// The database cannot be asked. The answer is unknown, and a later try can succeed.
#[derive(Clone, Debug, Error)]
#[error("{0}")]
pub struct Unavailable(String);

impl Unavailable {
    /// Keeps the message of a cause.
    pub fn new(cause: impl ToString) -> Unavailable {
        Unavailable(cause.to_string())
    }

    pub(crate) fn after(wait: Duration) -> Unavailable {
        Unavailable(format!("no response within {} s", wait.as_secs()))
    }
}

/// Why the shop's table has not taken a coupon.
#[derive(Debug, Error)]
pub enum RowError {
    /// Another row has the coupon's key. The same coupon never fits.
    #[error("{0}")]
    KeyTaken(String),
    /// The table rejects the row. Somebody must change the coupon or the table.
    #[error("{0}")]
    Rejected(String),
    /// The table may take it. Ask again later.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// A check of a link or of the beacon has failed, or a rehearsal could not run. Show the cause to staff.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct CheckFailed(pub String);

/// The test clock has stopped on its way. The message says what was not done, and another call continues.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct Unfinished(pub String);
