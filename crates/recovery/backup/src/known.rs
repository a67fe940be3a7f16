//! What a backup has already, so that the next round sends only the rest.

use std::{collections::BTreeMap, fs, io, path::Path};

use dibs_log::{
    Offset,
    folder::{PRIVATE, replace_file},
};
use serde::{Deserialize, Serialize};

use crate::{
    BackupError, History, Mismatch,
    cut::Cut,
    history::{Generation, is_vital},
};

/// What a backup has. The default is nothing, and leads to a full backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known {
    /// Id of the restore point that the next round continues. Empty before a full backup.
    #[serde(rename = "mark")]
    pub(crate) point: String,
    /// See [`Round::chain`](crate::Round::chain).
    pub(crate) chain: String,
    /// The generation of `files`.
    pub(crate) generation: Generation,
    pub(crate) files: BTreeMap<String, KnownFile>,
    /// Hashes of the ledger's blocks.
    pub(crate) ledger: Vec<u64>,
    /// The longest log that was copied. The source must continue it.
    pub(crate) history: History,
    /// Whether the backup went into a pipe, and so may never have arrived.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_piped: bool,
    #[serde(skip)]
    first_format: Option<FirstFormat>,
}

/// A file, as far as it was copied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownFile {
    pub(crate) length: u64,
    /// Checksum of its last bytes.
    pub(crate) tail: u32,
    /// Inode and time of the last change, for a file that is replaced as a whole.
    pub(crate) version: Option<(u64, i64)>,
    /// Offset of the next record, for a log file.
    pub(crate) next: Option<Offset>,
}

/// The checkpoint of earlier releases. It lacks the checksums for an increment, so a full backup follows it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct FirstFormat {
    files: BTreeMap<String, FirstFormatFile>,
    #[serde(default)]
    generation: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct FirstFormatFile {
    /// Position and CRC of the last batch.
    last: Option<(u64, u32)>,
}

impl Known {
    /// Reads a checkpoint. Without the file, nothing is known.
    pub fn load(path: &Path) -> Result<Known, BackupError> {
        let text = match fs::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Known::default()),
            text => text.map_err(BackupError::reading(path))?,
        };
        let first_format = |first| Known { first_format: Some(first), ..Known::default() };
        serde_json::from_slice(&text).or_else(|_| serde_json::from_slice(&text).map(first_format)).map_err(
            |_| {
                BackupError::Order(format!(
                    "{} is no note of `dibs backup --since`. Give --since a new file to make a full backup",
                    path.display()
                ))
            },
        )
    }

    /// Replaces a checkpoint.
    pub fn save(&self, path: &Path) -> Result<(), BackupError> {
        let text = serde_json::to_vec(self).expect("strings and numbers are JSON");
        replace_file(path, &text, PRIVATE).map_err(BackupError::writing(path))
    }

    /// Whether the next backup is a whole one.
    pub fn is_empty(&self) -> bool {
        self.point.is_empty()
    }

    /// Whether later backups may depend on a copy of this chain.
    pub fn needs(&self, chain: &str) -> bool {
        self.chain == chain
    }

    /// Makes the next backup a full one. The source must still continue the log.
    pub fn forget_files(&mut self) {
        let history = std::mem::take(&mut self.history);
        let first_format = self.first_format.take();
        *self = Known { history, first_format, ..Known::default() };
    }

    /// Records a later backup that may never arrive. The next backup does not depend on it, but must continue
    /// its log.
    pub fn note_unconfirmed(&mut self, later: &Known) {
        self.history.clone_from(&later.history);
    }

    /// Rejects a source that does not continue the log of the backup.
    pub(crate) fn check(&self, cut: &Cut) -> Result<(), BackupError> {
        self.history.check_continued_by(&cut.history, &cut.logs)?;
        let Some(first) = &self.first_format else { return Ok(()) };
        let is_converted = first.generation != cut.history.generation.conversion;
        for (name, file) in &first.files {
            let (Some((partition, name)), Some((at, crc))) = (name.split_once('/'), file.last) else {
                continue;
            };
            let mut segments = cut.logs.get(partition).into_iter().flatten();
            let segment = segments.find(|segment| segment.path.ends_with(name) && segment.limit > 0);
            let has_batch =
                segment.is_some_and(|s| is_converted || s.header(at).is_some_and(|h| h.crc == crc));
            if is_vital(partition) && !has_batch {
                return Err(Mismatch::Diverged(partition.to_owned()).into());
            }
        }
        Ok(())
    }
}
