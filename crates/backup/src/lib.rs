//! Copies of a data folder, made while a server writes to it.
//!
//! A [`Source`] finds what is new in a data folder and turns it into [`Step`]s. A [`Target`] applies them to another folder.
//! [`Writer`] and [`Reader`] carry them in between, through a file, a pipe or a network.
//!
//! **Every prefix of the steps leaves a folder that a server can open.** So a copy that breaks off in the middle is only older.
//! The order of the steps makes it so:
//!
//! 1. `dibs.claims` and the positions of consumers refer to other topics. They are read up to the time at which the round began,
//!    and sent after everything else.
//! 2. Whole files replace older ones at the next [`Mark`]. The ledger was copied before the log, so it is never ahead.
//!
//! This crate knows the files of a data folder, but not what the records mean.

mod conversion;
mod files;
mod ledger;
mod source;
mod stream;
mod target;

pub use conversion::Conversion;
pub use source::{Known, Source};
pub use stream::{Reader, Writer};
pub use target::Target;

use std::{fs, io, path::Path};

use serde::{Deserialize, Serialize};

/// Tells that the folder is written from now on, so later copies do not fit it. If it was a copy, [`restored`] tells so.
pub fn take_over(folder: &Path) -> io::Result<()> {
    match fs::rename(folder.join(files::STATE), folder.join(files::RESTORED)) {
        Ok(()) => fs::File::open(folder)?.sync_all(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

/// The last mark of a copy that was taken over, until [`forget_restore`]. Its log may lack the end of the original.
pub fn restored(folder: &Path) -> io::Result<Option<Mark>> {
    match fs::read(folder.join(files::RESTORED)) {
        Ok(text) => Ok(Some(serde_json::from_slice(&text)?)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Tells that the log has recorded its restore.
pub fn forget_restore(folder: &Path) -> io::Result<()> {
    files::remove(&folder.join(files::RESTORED))
}

/// One step of a copy. File names are relative to the data folder and use `/`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// Writes the next bytes of a file that only grows.
    Append {
        /// Name of the file.
        file: &'a str,
        /// Position of the first byte. Earlier steps have sent everything before it.
        at: u64,
        /// The bytes.
        bytes: &'a [u8],
    },
    /// Writes bytes of a file that replaces the one with this name at the next mark.
    Replace {
        /// Name of the file.
        file: &'a str,
        /// Position of the first byte. 0 begins a new file.
        at: u64,
        /// The bytes.
        bytes: &'a [u8],
    },
    /// Begins a file that replaces the one with this name at the next mark, with the same content. Steps with
    /// [`Step::Replace`] change parts of it.
    Patch {
        /// Name of the file.
        file: &'a str,
        /// Length of the new file.
        length: u64,
    },
    /// Removes a file at the next mark.
    Remove {
        /// Name of the file.
        file: &'a str,
    },
    /// The copy is complete up to a time.
    Mark(Mark),
}

/// The end of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// Identifies this state of the copy.
    pub id: String,
    /// Everything that was durable at this time is in the copy, in ms since the Unix epoch.
    pub time: i64,
}

/// Why a copy cannot be made or used.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// A file cannot be read or written.
    #[error("{what}: {source}")]
    Io {
        /// What was done.
        what: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The other end of a pipe was closed, or a write failed.
    #[error("the copy cannot be written: {0}")]
    Output(#[source] io::Error),
    /// The SQLite ledger cannot be copied.
    #[error("cannot copy the ledger {file}: {source}")]
    Ledger {
        /// Its path.
        file: String,
        /// SQLite's error.
        source: rusqlite::Error,
    },
    /// The bytes are not those that were written.
    #[error("the copy is damaged: {0}")]
    Damaged(String),
    /// The copy continues another one.
    #[error("{0}")]
    Order(String),
    /// Another process uses the folder.
    #[error("{0} is in use by another process")]
    Locked(String),
}

impl BackupError {
    pub(crate) fn io(what: impl Into<String>) -> impl FnOnce(io::Error) -> BackupError {
        let what = what.into();
        move |source| BackupError::Io { what, source }
    }
}
