//! The files of a data directory: what they are by their names, and how they are read and replaced.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    time::SystemTime,
};

use dibs_log::folder::{CLEAN_SHUTDOWN_FILE, GENERATION, LEDGER_FILE};

use crate::BackupError;

/// Bytes that are read or sent at a time.
pub(crate) const CHUNK: usize = 4 << 20;
/// Bytes before a position that identify the content of a file up to there.
const TAIL: u64 = 4 << 10;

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

/// Tells how to copy a file of the data directory itself.
pub(crate) fn kind_in_folder(name: &str) -> Kind {
    // `clean-shutdown` describes the files after a stop, and the backup has others.
    let is_skipped = name == CLEAN_SHUTDOWN_FILE
        || name.starts_with("copy.")
        || name.starts_with(LEDGER_FILE)
        || (name.starts_with('.') && name != GENERATION)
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

/// Offset in the name of a segment's file.
pub(crate) fn base_of(name: &str) -> Option<u64> {
    name.split_once('.').filter(|(base, _)| base.len() == 20)?.0.parse().ok()
}

/// Removes a file, if it is there.
pub(crate) fn remove(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Whether the name can be that of a file in a data directory. A backup may come from anywhere, and must not
/// write elsewhere.
pub(crate) fn is_safe(name: &str) -> bool {
    let is_part = |part: &str| !part.is_empty() && part != "." && part != ".." && !part.contains('\\');
    let parts = name.split('/').count();
    parts <= 2
        && name.split('/').all(is_part)
        && !name.contains('\0')
        && match name.split_once('/') {
            Some((folder, _)) => partition_of(folder).is_some(),
            // Earlier releases copied `copy.known` too.
            None => kind_in_folder(name) == Kind::Whole || [LEDGER_FILE, "copy.known"].contains(&name),
        }
}

/// Removes a folder with its files, if it is there.
pub(crate) fn remove_folder(folder: &Path) -> io::Result<()> {
    if folder.exists() { fs::remove_dir_all(folder) } else { Ok(()) }
}

/// Creates a folder and its parents. Only the owner can access them.
pub(crate) fn create_folder(folder: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Creates an empty file. Only the owner can access it.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Makes a file or the names in a folder durable.
pub(crate) fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Opens a file for reading. `None` if it does not exist.
pub(crate) fn open(path: &Path) -> Result<Option<File>, BackupError> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        file => file.map(Some).map_err(BackupError::reading(path)),
    }
}

/// Reads a small text file. Empty if it does not exist.
pub(crate) fn read_text(path: &Path) -> Result<String, BackupError> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        bytes => Ok(String::from_utf8_lossy_owned(bytes.map_err(BackupError::reading(path))?)),
    }
}

/// Reads up to `length` bytes at a position. Returns fewer only at the end of the file.
pub(crate) fn read_at(file: &File, at: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    let mut done = 0;
    while done < length {
        match file.read_at(&mut bytes[done..], at + done as u64) {
            Ok(0) => break,
            Ok(read) => done += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    bytes.truncate(done);
    Ok(bytes)
}

/// Checksum of the last bytes before `end`. `None` if the file is shorter.
pub(crate) fn tail(file: &File, end: u64) -> io::Result<Option<u32>> {
    if file.metadata()?.len() < end {
        return Ok(None);
    }
    let length = end.min(TAIL);
    Ok(Some(crc32c::crc32c(&read_at(file, end - length, length as usize)?)))
}

/// Keeps conversions and commits of backups out of a folder, until the result is dropped.
///
/// NFS cannot lock a folder. There the result is `None`.
pub(crate) fn lock_shared(folder: &Path) -> Option<File> {
    File::open(folder).ok().filter(|folder| folder.lock_shared().is_ok())
}

/// A private folder for temporary files. Dropping it deletes the folder.
pub struct Scratch(PathBuf);

impl Scratch {
    /// Creates the folder in `TMPDIR`. If that fails, as in a read-only container, creates it in the data
    /// directory `data`.
    pub fn new(data: &Path) -> Result<Scratch, BackupError> {
        // With a hyphen, it could be the name of a partition.
        let name = format!("dibs_scratch_{}", new_id());
        let mut builder = fs::DirBuilder::new();
        let mut path = std::env::temp_dir().join(&name);
        if builder.mode(0o700).create(&path).is_err() {
            path = data.join(name);
            builder.recursive(true).create(&path).map_err(BackupError::writing(&path))?;
        }
        Ok(Scratch(path))
    }

    /// Path of the folder.
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Names of the folders of partitions.
pub(crate) fn partitions(folder: &Path) -> Result<Vec<String>, BackupError> {
    let names = list(folder)?.into_iter().filter(|(_, is_dir)| *is_dir).map(|(name, _)| name);
    Ok(names.filter(|name| partition_of(name).is_some()).collect())
}

/// Names of files and folders, and whether they are folders. Empty if the folder was removed.
pub(crate) fn list(folder: &Path) -> Result<Vec<(String, bool)>, BackupError> {
    let failed = || format!("cannot read {}", folder.display());
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(BackupError::io(failed()))?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.map_err(BackupError::io(failed()))?;
        // Dibs never uses names that are not UTF-8.
        if let (Ok(name), Ok(kind)) = (entry.file_name().into_string(), entry.file_type()) {
            names.push((name, kind.is_dir()));
        }
    }
    names.sort();
    Ok(names)
}

/// A random id.
pub(crate) fn new_id() -> String {
    let random = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), SystemTime::now());
    format!("{random:016x}")
}
