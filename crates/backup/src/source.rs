//! Finds what is new in a data folder.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    hash::{DefaultHasher, Hasher},
    io::{self, Read, Seek, SeekFrom},
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use dibs_log::{
    MAX_MESSAGE_BYTES,
    batch::{Batch, BatchHeader, HEADER_BYTES},
};
use serde::{Deserialize, Serialize};

use crate::{
    BackupError, Mark, Step,
    files::{self, Kind, LEDGER},
    ledger,
};

/// Bytes that are read at a time.
const CHUNK: usize = 4 << 20;
/// Size of the parts of the ledger that are compared with the last copy.
const BLOCK: usize = 64 << 10;
/// Shortest time between two copies of the ledger.
const LEDGER_INTERVAL: Duration = Duration::from_secs(60);
/// The ledger is copied for at most this part of the time.
const LEDGER_SHARE: u32 = 20;

/// Log file of a partition without records.
const FIRST_LOG: &str = "00000000000000000000.log";

/// What a copy has already. The next round adds what is new since then.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known {
    /// Id of the last mark. Empty before the first one.
    pub mark: String,
    files: BTreeMap<String, KnownFile>,
    /// Hashes of the ledger's blocks.
    ledger: Vec<u64>,
    /// Content of [`files::GENERATION`].
    #[serde(default)]
    generation: String,
}

impl Known {
    /// Sends the whole ledger with the next round. Log files need no such care: their steps can be repeated.
    pub fn forget_ledger(&mut self) {
        self.ledger.clear();
    }
}

/// A file, as far as it was copied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct KnownFile {
    inode: u64,
    /// Bytes that were copied.
    end: u64,
    /// Time of the last change in ns, for files that are replaced as a whole.
    changed: i64,
    /// Position and CRC of the last batch.
    last: Option<(u64, u32)>,
}

/// A data folder that is copied.
pub struct Source {
    folder: PathBuf,
    ledger: PathBuf,
    known: Known,
    ledger_due: Option<Instant>,
}

/// A file that was opened when the round began. It keeps its content, even if the server replaces it.
struct Opened {
    name: String,
    file: fs::File,
    known: KnownFile,
}

type Send<'a> = dyn FnMut(Step<'_>) -> Result<(), BackupError> + 'a;

impl Source {
    /// Copies a data folder, without what is `known`. `ledger` is the path of a SQLite ledger. Without the file, no ledger is
    /// copied.
    pub fn new(folder: impl Into<PathBuf>, ledger: Option<PathBuf>, known: Known) -> Source {
        let folder = folder.into();
        let ledger = ledger.unwrap_or_else(|| folder.join(LEDGER));
        Source { folder, ledger, known, ledger_due: None }
    }

    /// What was copied so far.
    pub fn known(&self) -> &Known {
        &self.known
    }

    /// Whether there is a ledger to copy.
    pub fn has_ledger(&self) -> bool {
        self.ledger.is_file()
    }

    /// Sends everything that is new, and a mark. Copies the ledger if the last copy is old enough.
    pub fn round(&mut self, send: &mut Send<'_>) -> Result<Mark, BackupError> {
        // See `Conversion::hold_copies`.
        let _no_conversion = fs::File::open(&self.folder).inspect(|folder| drop(folder.lock_shared()));
        self.check_unconverted()?;
        self.forget_converted_files();
        // Snapshots of the state must not be ahead of the ledger, and the ledger must not be ahead of the log.
        let mut whole = self.open_whole_files(false)?;
        let ledger = self.copy_ledger()?;
        // Events of the copied coupons are in their topic by now, or a `.transit` file names their records.
        whole.extend(self.open_whole_files(true)?);
        let begun = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
        let mut present: BTreeSet<String> = whole.iter().map(|opened| opened.name.clone()).collect();
        let mut folders = partitions(&self.folder)?;
        folders.sort_by_key(|folder| files::refers_to_others(folder));
        for folder in folders {
            self.send_partition(&folder, begun, &mut present, send)?;
        }
        let gone: Vec<String> = self
            .known
            .files
            .keys()
            .filter(|file| !present.contains(*file) && *file != LEDGER)
            .cloned()
            .collect();
        for file in gone {
            send(Step::Remove { file: &file })?;
            self.known.files.remove(&file);
        }
        if let Some(file) = ledger {
            self.known.ledger = send_blocks(&file, &self.known.ledger, send)?;
        }
        for Opened { name, mut file, known } in whole {
            if self.known.files.get(&name) != Some(&known) {
                send_whole(&name, &mut file, send)?;
                self.known.files.insert(name, known);
            }
        }
        self.check_unconverted()?;
        let mark = Mark { id: new_id(), time: begun };
        self.known.mark.clone_from(&mark.id);
        send(Step::Mark(mark.clone()))?;
        Ok(mark)
    }

    /// After a conversion, sends all files again in one round. A new file may have the inode of the old one.
    fn forget_converted_files(&mut self) {
        let generation = fs::read_to_string(self.folder.join(files::GENERATION)).unwrap_or_default();
        if generation != self.known.generation {
            self.known.files.values_mut().for_each(|file| file.inode = u64::MAX);
            (self.known.generation, self.ledger_due) = (generation, None);
        }
    }

    /// Old and converted files do not fit each other.
    fn check_unconverted(&self) -> Result<(), BackupError> {
        if self.folder.join(files::CONVERTED).exists() {
            return Err(BackupError::Order(
                "`dibs erase` has not finished. Make a new copy afterwards".into(),
            ));
        }
        Ok(())
    }

    /// Opens the notes about events in transit, or all other whole files.
    fn open_whole_files(&self, notes: bool) -> Result<Vec<Opened>, BackupError> {
        let names = list(&self.folder)?.into_iter().filter(|(_, is_dir)| !is_dir).map(|(name, _)| name);
        let names = names
            .filter(|name| files::kind_in_folder(name) == Kind::Whole && name.ends_with(".transit") == notes);
        names.filter_map(|name| self.open(name).transpose()).collect()
    }

    /// Opens a file. `None` if it was removed meanwhile.
    fn open(&self, name: String) -> Result<Option<Opened>, BackupError> {
        let path = self.folder.join(&name);
        let failed = || format!("cannot read {}", path.display());
        let file = match fs::File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file.map_err(BackupError::io(failed()))?,
        };
        let metadata = file.metadata().map_err(BackupError::io(failed()))?;
        let changed = metadata.mtime() * 1_000_000_000 + metadata.mtime_nsec();
        let known = KnownFile { inode: metadata.ino(), end: metadata.len(), changed, last: None };
        Ok(Some(Opened { name, file, known }))
    }

    /// Copies the ledger, unless it was copied a moment ago. The log has everything that was written since.
    fn copy_ledger(&mut self) -> Result<Option<fs::File>, BackupError> {
        if !self.has_ledger() || self.ledger_due.is_some_and(|due| Instant::now() < due) {
            return Ok(None);
        }
        let begun = Instant::now();
        let temporary = self.ledger.with_extension("db-copy");
        let copy = ledger::copy(&self.ledger, &temporary)?;
        self.ledger_due = Some(Instant::now() + LEDGER_INTERVAL.max(begun.elapsed() * LEDGER_SHARE));
        Ok(Some(copy))
    }

    fn send_partition(
        &mut self,
        folder: &str,
        begun: i64,
        present: &mut BTreeSet<String>,
        send: &mut Send<'_>,
    ) -> Result<(), BackupError> {
        // Records of others that these refer to are in the copy if they were written before.
        let until = if files::refers_to_others(folder) { begun } else { i64::MAX };
        let names = list(&self.folder.join(folder))?;
        if names.is_empty() {
            // A partition without records needs its folder, and an empty file makes one.
            send(Step::Append { file: &format!("{folder}/{FIRST_LOG}"), at: 0, bytes: &[] })?;
        }
        for (name, _) in names {
            let kind = files::kind_in_partition(&name);
            let name = format!("{folder}/{name}");
            let Some(Opened { name, file, known: found }) =
                self.open(name).transpose().filter(|_| kind != Kind::Skipped).transpose()?
            else {
                continue;
            };
            present.insert(name.clone());
            let known = self.known.files.get(&name).cloned().unwrap_or_default();
            let known = match kind {
                Kind::Log => {
                    LogFile { name: &name, file: &file, inode: found.inode }.send(known, until, send)?
                }
                _ if known == found => known,
                Kind::Index if known.inode == found.inode && known.end < found.end => {
                    send_from(&name, &file, known.end, found.end, send)?;
                    found
                }
                _ => {
                    send_whole(&name, &mut { file }, send)?;
                    found
                }
            };
            self.known.files.insert(name, known);
        }
        Ok(())
    }
}

/// A file with batches.
struct LogFile<'a> {
    name: &'a str,
    file: &'a fs::File,
    inode: u64,
}

impl LogFile<'_> {
    /// Sends the complete batches that are new and not later than `until`.
    fn send(&self, mut known: KnownFile, until: i64, send: &mut Send<'_>) -> Result<KnownFile, BackupError> {
        // Compaction has written the file again, or a restart after a power cut has shortened it.
        let is_other = known.inode > 0 && (known.inode != self.inode || !self.has(known.last)?);
        if is_other {
            known = KnownFile::default();
            send(Step::Replace { file: self.name, at: 0, bytes: &[] })?;
        }
        if known.inode == 0 && !is_other {
            send(Step::Append { file: self.name, at: 0, bytes: &[] })?;
        }
        known.inode = self.inode;
        let mut buffer = Vec::new();
        loop {
            let bytes = self.read_batches(known.end, &mut buffer)?;
            let mut length = 0;
            while let Ok(batch) = Batch::parse(&bytes[length..]) {
                if batch.header.max_timestamp > until {
                    break;
                }
                known.last = Some((known.end + length as u64, batch.header.crc));
                length += batch.bytes.len();
            }
            if length == 0 {
                return Ok(known);
            }
            let (file, at, bytes) = (self.name, known.end, &bytes[..length]);
            send(if is_other {
                Step::Replace { file, at, bytes }
            } else {
                Step::Append { file, at, bytes }
            })?;
            known.end += length as u64;
        }
    }

    /// Whether the last copied batch is still there.
    fn has(&self, last: Option<(u64, u32)>) -> Result<bool, BackupError> {
        let Some((at, crc)) = last else { return Ok(true) };
        let mut header = [0; HEADER_BYTES];
        let read = self.read(at, &mut header)?;
        Ok(BatchHeader::parse(&header[..read]).is_ok_and(|found| found.crc == crc))
    }

    /// Reads a chunk, or the whole first batch if it is larger. Empty if there is no batch yet.
    fn read_batches<'b>(&self, at: u64, buffer: &'b mut Vec<u8>) -> Result<&'b [u8], BackupError> {
        let mut header = [0; HEADER_BYTES];
        let read = self.read(at, &mut header)?;
        // Zeros follow the last batch of a busy partition.
        let Ok(first) = BatchHeader::parse(&header[..read]) else { return Ok(&[]) };
        buffer.resize(CHUNK.max(first.size().min(MAX_MESSAGE_BYTES * 2)), 0);
        let read = self.read(at, buffer)?;
        Ok(&buffer[..read])
    }

    fn read(&self, at: u64, buffer: &mut [u8]) -> Result<usize, BackupError> {
        let mut done = 0;
        while done < buffer.len() {
            match self.file.read_at(&mut buffer[done..], at + done as u64) {
                Ok(0) => break,
                Ok(read) => done += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(BackupError::io(format!("cannot read {}", self.name))(error)),
            }
        }
        Ok(done)
    }
}

/// Sends a file that replaces the one in the copy.
fn send_whole(name: &str, file: &mut fs::File, send: &mut Send<'_>) -> Result<(), BackupError> {
    let failed = || format!("cannot read {name}");
    file.seek(SeekFrom::Start(0)).map_err(BackupError::io(failed()))?;
    let (mut at, mut buffer) = (0, Vec::new());
    loop {
        buffer.clear();
        file.take(CHUNK as u64).read_to_end(&mut buffer).map_err(BackupError::io(failed()))?;
        if buffer.is_empty() && at > 0 {
            return Ok(());
        }
        send(Step::Replace { file: name, at, bytes: &buffer })?;
        if buffer.is_empty() {
            return Ok(());
        }
        at += buffer.len() as u64;
    }
}

/// Sends the blocks of the ledger that have changed. Returns the hashes of all blocks.
fn send_blocks(file: &fs::File, known: &[u64], send: &mut Send<'_>) -> Result<Vec<u64>, BackupError> {
    let length = file.metadata().map_err(BackupError::io("cannot read the copy of the ledger"))?.len();
    if !known.is_empty() {
        send(Step::Patch { file: LEDGER, length })?;
    }
    let mut hashes = Vec::new();
    for at in (0..length).step_by(BLOCK) {
        let mut block = vec![0; (length - at).min(BLOCK as u64) as usize];
        file.read_exact_at(&mut block, at).map_err(BackupError::io("cannot read the copy of the ledger"))?;
        // Another version of Rust may hash in another way. Then everything is sent again.
        let mut hasher = DefaultHasher::new();
        hasher.write(&block);
        let hash = hasher.finish();
        if known.get(hashes.len()) != Some(&hash) {
            send(Step::Replace { file: LEDGER, at, bytes: &block })?;
        }
        hashes.push(hash);
    }
    Ok(hashes)
}

/// Sends the end of a file that has grown.
fn send_from(
    name: &str,
    file: &fs::File,
    mut at: u64,
    end: u64,
    send: &mut Send<'_>,
) -> Result<(), BackupError> {
    while at < end {
        let mut buffer = vec![0; (end - at).min(CHUNK as u64) as usize];
        file.read_exact_at(&mut buffer, at).map_err(BackupError::io(format!("cannot read {name}")))?;
        send(Step::Append { file: name, at, bytes: &buffer })?;
        at += buffer.len() as u64;
    }
    Ok(())
}

/// Names of the folders of partitions.
pub(crate) fn partitions(folder: &Path) -> Result<Vec<String>, BackupError> {
    let names = list(folder)?.into_iter().filter(|(_, is_dir)| *is_dir).map(|(name, _)| name);
    Ok(names.filter(|name| files::partition_of(name).is_some()).collect())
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

/// A number that no other mark has.
pub(crate) fn new_id() -> String {
    let random = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), SystemTime::now());
    format!("{random:016x}")
}
