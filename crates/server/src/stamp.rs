//! Notices that the files of a data directory were copied, as from a backup that `cp` or `rsync` has made.
//!
//! The stamp is a file that has its own time of birth. No copy keeps that time, and a reboot or a reattached
//! volume does. A running server renews the file, so an older one that is copied over it differs too.

use std::{
    fmt,
    fs::{self, File, Metadata},
    io::{self, Write},
    os::unix::fs::{MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use dibs_log::folder::{PRIVATE, STAMP_FILE};

/// A log on disk waits, because its files were copied.
#[derive(Debug)]
pub(crate) struct Copied(pub(crate) PathBuf);

impl fmt::Display for Copied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the files of {0} were copied, so the log may lack its last wins, and waits. After a restore from a backup, run \
             `dibs take-over declare --data {0}`. If they were copied after the server's last stop, add --moved \
             (docs/disaster-recovery.md)",
            self.0.display()
        )
    }
}

impl std::error::Error for Copied {}

/// The inode stands in where the file system has no time of birth.
fn identify(file: &Metadata) -> String {
    match file.created().ok().and_then(|born| born.duration_since(UNIX_EPOCH).ok()) {
        Some(born) => format!("born {}\n", born.as_nanos()),
        None => by_inode(file),
    }
}

fn by_inode(file: &Metadata) -> String {
    format!("inode {}\n", file.ino())
}

/// False for a folder without a stamp, such as one of an earlier release.
pub(crate) fn is_copied(folder: &Path) -> bool {
    let path = folder.join(STAMP_FILE);
    let stamp = fs::read_to_string(&path).ok().zip(fs::metadata(&path).ok());
    // Times of birth can appear later, as with a new kernel.
    stamp.is_some_and(|(stamp, file)| stamp != identify(&file) && stamp != by_inode(&file))
}

/// Says that the files are those of the server that uses them now.
pub(crate) fn renew(folder: &Path) -> io::Result<()> {
    let new = folder.join(format!("{STAMP_FILE}.tmp"));
    // One that a crash has left can be a copy too.
    drop(fs::remove_file(&new));
    let mut file = File::options().write(true).create_new(true).mode(PRIVATE).open(&new)?;
    file.write_all(identify(&file.metadata()?).as_bytes())?;
    file.sync_all()?;
    fs::rename(new, folder.join(STAMP_FILE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stamp_with_an_inode_is_compared_by_its_inode() {
        let [folder, copy] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let stamp = folder.path().join(STAMP_FILE);
        renew(folder.path()).unwrap();
        fs::write(&stamp, by_inode(&fs::metadata(&stamp).unwrap())).unwrap();
        assert!(!is_copied(folder.path()));

        fs::copy(&stamp, copy.path().join(STAMP_FILE)).unwrap();
        assert!(is_copied(copy.path()));
    }
}
