//! Applies the steps of a copy to a folder.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use dibs_log::{DiskStorage, Lock, Storage as _};

use crate::{
    BackupError, Mark, Step,
    files::{self, INCOMING, LEDGER, LOCK, STATE},
};

/// A folder that becomes a copy of a data folder. No other process can use it meanwhile.
pub struct Target {
    folder: PathBuf,
    /// The last mark. `None` before the first one.
    last: Option<Mark>,
    /// Whole files that arrived since the last mark, in this order.
    incoming: Vec<String>,
    /// Those that began with the content of the earlier file.
    patched: BTreeSet<String>,
    removed: Vec<String>,
    /// Folders and files that are not durable yet.
    changed: BTreeSet<String>,
    _lock: Lock,
}

impl Target {
    /// Opens an empty folder, or one that an earlier copy has filled.
    pub fn open(folder: &Path) -> Result<Target, BackupError> {
        let lock = lock_folder(folder)?;
        let last = match fs::read(folder.join(STATE)) {
            Ok(text) => Some(serde_json::from_slice(&text).map_err(|_| {
                BackupError::Damaged(format!("{} cannot be read", folder.join(STATE).display()))
            })?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(BackupError::io(format!("cannot read {}", folder.display()))(error)),
        };
        let is_used = |name: &str| folder.join(name).exists();
        if last.is_none() && (is_used("topics") || is_used(LEDGER)) {
            return Err(BackupError::Order(format!(
                "{} has the data of a server. Choose an empty folder, so that nothing is overwritten",
                folder.display()
            )));
        }
        // Files that never got their mark.
        let _ = fs::remove_dir_all(folder.join(INCOMING));
        let (incoming, removed, patched) = (Vec::new(), Vec::new(), BTreeSet::new());
        Ok(Target {
            folder: folder.into(),
            last,
            incoming,
            patched,
            removed,
            changed: BTreeSet::new(),
            _lock: lock,
        })
    }

    /// The last mark. `None` if the folder is not complete yet.
    pub fn last(&self) -> Option<&Mark> {
        self.last.as_ref()
    }

    /// Begins a copy that continues the mark with this id, or a whole one.
    pub fn begin(&mut self, after: &str) -> Result<(), BackupError> {
        let last = self.last.as_ref().map_or("", |mark| &mark.id);
        let refused = match (after, last) {
            _ if after == last => return Ok(()),
            ("", _) => "this is a whole copy, and the folder has one already. Choose an empty folder",
            (_, "") => "this copy continues an earlier one. Restore that one first",
            _ => "this copy does not continue the last one. Another one is missing in between",
        };
        Err(BackupError::Order(refused.into()))
    }

    /// Applies a step. Everything before a mark is durable when this returns.
    pub fn apply(&mut self, step: Step<'_>) -> Result<(), BackupError> {
        match step {
            Step::Append { file, at, bytes } => {
                self.write(file, file, at, bytes, true)?;
                self.changed.insert(file.to_owned());
            }
            Step::Replace { file, at, bytes } => {
                self.write(file, &format!("{INCOMING}/{file}"), at, bytes, !self.patched.contains(file))?;
                self.expect(file);
            }
            Step::Patch { file, length } => {
                self.write(file, &format!("{INCOMING}/{file}"), 0, &[], true)?;
                let (from, to) = (self.folder.join(file), self.folder.join(INCOMING).join(file));
                fs::copy(&from, &to)
                    .and_then(|_| fs::OpenOptions::new().write(true).open(&to)?.set_len(length))
                    .map_err(BackupError::io(format!("cannot copy {}", from.display())))?;
                self.patched.insert(file.to_owned());
                self.expect(file);
            }
            Step::Remove { file } => self.removed.push(file.to_owned()),
            Step::Mark(mark) => self.finish_round(mark)?,
        }
        Ok(())
    }

    fn expect(&mut self, file: &str) {
        if !self.incoming.iter().any(|other| other == file) {
            self.incoming.push(file.to_owned());
        }
    }

    /// Writes bytes of a file to a path in the folder. With `cut`, nothing follows them.
    fn write(&self, file: &str, to: &str, at: u64, bytes: &[u8], cut: bool) -> Result<(), BackupError> {
        let path = self.folder.join(to);
        let failed = || format!("cannot write {}", path.display());
        let parent = path.parent().expect("the path begins with the folder");
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(parent)
            .map_err(BackupError::io(failed()))?;
        let mut options = fs::OpenOptions::new();
        let open = options.write(true).create(true).truncate(false).mode(0o600).open(&path);
        let out = open.map_err(BackupError::io(failed()))?;
        let length = out.metadata().map_err(BackupError::io(failed()))?.len();
        if length < at {
            return Err(BackupError::Order(format!(
                "the copy continues {file} at byte {at}, and the folder has only {length}. An earlier copy is missing"
            )));
        }
        // A copy that broke off may have written more than its last mark says.
        if cut && length > at {
            out.set_len(at).map_err(BackupError::io(failed()))?;
        }
        out.write_all_at(bytes, at).map_err(BackupError::io(failed()))
    }

    /// Puts the new files into their places, in the order in which they came: the ledger after the log.
    fn finish_round(&mut self, mark: Mark) -> Result<(), BackupError> {
        let io = |source| BackupError::io("cannot complete the copy")(source);
        for file in std::mem::take(&mut self.changed) {
            fs::File::open(self.folder.join(&file)).and_then(|file| file.sync_all()).map_err(io)?;
        }
        self.patched.clear();
        for file in std::mem::take(&mut self.incoming) {
            let (from, to) = (self.folder.join(INCOMING).join(&file), self.folder.join(&file));
            fs::File::open(&from).and_then(|file| file.sync_all()).map_err(io)?;
            if file == LEDGER {
                // They belong to the earlier copy.
                for rest in ["ledger.db-wal", "ledger.db-shm"] {
                    let _ = fs::remove_file(self.folder.join(rest));
                }
            }
            fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(to.parent().unwrap_or(&self.folder))
                .and_then(|()| fs::rename(&from, &to))
                .map_err(io)?;
        }
        let _ = fs::remove_dir_all(self.folder.join(INCOMING));
        for file in std::mem::take(&mut self.removed) {
            files::remove(&self.folder.join(&file)).map_err(io)?;
            if let Some((folder, _)) = file.split_once('/') {
                // Only if it was the last file.
                let _ = fs::remove_dir(self.folder.join(folder));
            }
        }
        self.save(&mark).map_err(io)?;
        self.last = Some(mark);
        Ok(())
    }

    fn save(&self, mark: &Mark) -> io::Result<()> {
        let (path, new) = (self.folder.join(STATE), self.folder.join("copy.state.tmp"));
        let mut file =
            fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
        file.write_all(&serde_json::to_vec(mark)?)?;
        file.sync_all()?;
        fs::rename(new, path)?;
        fs::File::open(&self.folder)?.sync_all()
    }
}

/// Locks a data folder as a server does. Creates it if it is missing.
pub(crate) fn lock_folder(folder: &Path) -> Result<Lock, BackupError> {
    let storage = DiskStorage::new(folder)
        .map_err(BackupError::io(format!("cannot use the folder {}", folder.display())))?;
    let lock = storage.try_lock(LOCK);
    let lock = lock.map_err(BackupError::io(format!("cannot lock {}", folder.display())))?;
    lock.ok_or_else(|| BackupError::Locked(folder.display().to_string()))
}
