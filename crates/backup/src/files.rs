//! What the files of a data folder are, by their names.

use std::{fs, io, path::Path};

/// How a file is copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Batches of records, and perhaps zeros after the last one.
    Log,
    /// Entries that are only added.
    Index,
    /// A file that is replaced as a whole.
    Whole,
    /// Not copied: it is made again, or has no meaning elsewhere.
    Skipped,
}

/// The SQLite ledger. [`crate::ledger`] copies it.
pub(crate) const LEDGER: &str = "ledger.db";
/// What a copied folder remembers of its source.
pub(crate) const STATE: &str = "copy.state";
/// [`STATE`] after a take-over, until the log has recorded it.
pub(crate) const RESTORED: &str = "copy.restored";
/// Folder of files that are not complete.
pub(crate) const INCOMING: &str = "copy.incoming";
/// Folder of the files that a [`crate::Conversion`] is writing.
pub(crate) const CONVERTING: &str = ".converting";
/// The same folder when all files are complete.
pub(crate) const CONVERTED: &str = ".converted";
/// Has another content after each conversion.
pub(crate) const GENERATION: &str = ".generation";
/// The file that is locked while a process uses the folder.
pub(crate) const LOCK: &str = ".lock";

/// Tells how to copy a file of the data folder itself.
pub(crate) fn kind_in_folder(name: &str) -> Kind {
    // `clean-shutdown` describes the files after a stop, and the copy has others.
    let is_skipped = [LOCK, STATE, RESTORED, "clean-shutdown"].contains(&name)
        || name.starts_with(LEDGER)
        || name.starts_with('.')
        || name.ends_with(".tmp");
    if is_skipped { Kind::Skipped } else { Kind::Whole }
}

/// Tells how to copy a file of a partition.
pub(crate) fn kind_in_partition(name: &str) -> Kind {
    match name.rsplit_once('.').map(|(_, extension)| extension) {
        Some("log") => Kind::Log,
        Some("index" | "timeindex") => Kind::Index,
        // What recovery or compaction has left.
        Some("torn" | "cleaned" | "swap" | "deleted" | "tmp") => Kind::Skipped,
        _ => Kind::Whole,
    }
}

/// Topic and number of the partition with this folder.
pub(crate) fn partition_of(folder: &str) -> Option<(&str, u32)> {
    let (topic, number) = folder.rsplit_once('-')?;
    Some((topic, number.parse().ok()?))
}

/// Whether a partition refers to records of others. It must not be ahead of them.
pub(crate) fn refers_to_others(folder: &str) -> bool {
    ["dibs.claims-", "__consumer_offsets-", "__transaction_state-"]
        .iter()
        .any(|name| folder.starts_with(name))
}

/// Removes a file, if it is there.
pub(crate) fn remove(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Whether the name can be that of a file in a data folder. A copy may come from anywhere, and must not write elsewhere.
pub(crate) fn is_safe(name: &str) -> bool {
    let is_part = |part: &str| !part.is_empty() && part != "." && part != ".." && !part.contains('\\');
    let parts = name.split('/').count();
    parts <= 2
        && name.split('/').all(is_part)
        && !name.contains('\0')
        && ![LOCK, STATE, INCOMING].contains(&name)
}
