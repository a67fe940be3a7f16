//! Errors, sorted by what the caller should do.

use std::fmt;

/// Why a connection or a statement failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SqlError {
    /// A temporary problem: try again. A write may or may not have happened. Close the connection.
    #[error("{cause}: {detail}")]
    Transient {
        /// Type of the problem.
        cause: TransientCause,
        /// Message of the database.
        detail: Box<str>,
    },
    /// A row with the same unique key exists. Roll back the transaction. The connection stays usable.
    #[error("the row exists already: {0}")]
    Duplicate(Box<str>),
    /// The database rejects a value. Roll back the transaction. The connection stays usable.
    #[error("the database rejects a value: {0}")]
    Refused(Box<str>),
    /// A table or column is missing, or the statement is wrong. A retry helps only if someone repairs it.
    /// Close the connection.
    #[error("the database reports an error: {0}")]
    Broken(Box<str>),
}

impl SqlError {
    pub(crate) fn transient(cause: TransientCause, detail: impl Into<Box<str>>) -> SqlError {
        SqlError::Transient { cause, detail: detail.into() }
    }
}

/// Type of a temporary problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransientCause {
    /// Another process holds a lock.
    Busy,
    /// The server, the database or the user has reached its limit of connections.
    ConnectionLimit,
    /// The disk is full, or the database has reached its size limit.
    DiskFull,
    /// An I/O error, a lost connection, or a server that cannot do its work now.
    Io,
    /// The server rejects the login, or the user lacks a privilege. The detail says what to do.
    Denied,
    /// The statement is larger than the server allows, and was not sent.
    TooLarge,
}

impl fmt::Display for TransientCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            TransientCause::Busy => "the database is busy",
            TransientCause::ConnectionLimit => "the database allows no more connections",
            TransientCause::DiskFull => "the disk is full",
            TransientCause::Io => "the database is not available",
            TransientCause::Denied => "the database denies access",
            TransientCause::TooLarge => "the write is too large for the database",
        })
    }
}
