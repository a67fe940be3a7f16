//! `dibs backup`: backs up a data directory while the server runs. [`read`] restores and verifies backups.

mod read;

pub(crate) use read::{RestoreCommand, restore};

use std::{
    fs::{self, File},
    io::{self, BufWriter, IsTerminal},
    os::unix::fs::{MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, anyhow, bail, ensure};
use dibs_backup::{BackupError, Known, RestorePoint, Source, Step, Target, Writer};
use dibs_log::folder::SECRET_FILE;

use super::{
    config_file::ConfigFile,
    process::{on_stop_signal, raise_open_file_limit},
    secret::InstallationSecret,
};

/// Pause between two rounds with `--follow`.
const PAUSE: Duration = Duration::from_millis(250);
/// Minimum interval between two updates of the backup's checkpoint.
const CONFIRM_INTERVAL: Duration = Duration::from_secs(5);
/// Size of the buffers for a stream.
const BUFFER_BYTES: usize = 1 << 20;

/// `dibs backup`
#[derive(clap::Args)]
pub(crate) struct BackupCommand {
    /// Data directory of a server, running or stopped
    #[arg(long, env = "DIBS_DATA", value_name = "DIR", default_value = "dibs-data")]
    data: PathBuf,

    /// SQLite ledger, if it is not in the data directory. Other databases have backups of their own
    #[arg(long, value_name = "FILE")]
    ledger: Option<PathBuf>,

    /// File or folder to write to, or - for standard output. Later backups to the same folder are incremental
    #[arg(long, value_name = "PATH", required_unless_present = "verify")]
    to: Option<PathBuf>,

    /// Checkpoint file for incremental backups. A backup to a file contains the changes since the last
    /// backup. One to standard output is full, and writes the checkpoint for --base
    #[arg(long, value_name = "FILE")]
    since: Option<PathBuf>,

    /// With --to -: checkpoint of a backup that has arrived. The backup contains the changes since that one
    #[arg(long, value_name = "FILE", conflicts_with = "since")]
    base: Option<PathBuf>,

    /// Replicate continuously until Ctrl-C. Adds new records four times a second
    #[arg(long)]
    follow: bool,

    /// Test a backup instead of making one. Restores a folder, files or - into a temporary folder, and audits
    /// the result
    #[arg(long, value_name = "PATH", num_args = 1.., conflicts_with_all = ["to", "since", "base", "follow", "ledger"])]
    verify: Vec<PathBuf>,

    #[command(flatten)]
    config: ConfigFile,

    #[command(flatten, next_help_heading = "With --verify")]
    secret: InstallationSecret,
}

impl BackupCommand {
    fn checkpoint(&self) -> Option<&Path> {
        self.since.as_deref().or(self.base.as_deref())
    }
}

pub(crate) fn back_up(command: &BackupCommand) -> anyhow::Result<()> {
    raise_open_file_limit();
    let Some(to) = &command.to else { return read::verify(&command.verify, &command.data, &command.secret) };

    dibs_server::data::check_existing(&command.data)?;
    if let Some(ledger) = command.ledger.as_ref().filter(|ledger| !ledger.is_file()) {
        bail!("there is no SQLite ledger {}", ledger.display());
    }
    if !command.data.join(SECRET_FILE).exists() {
        eprintln!(
            "warning: the backup lacks the secret of --secret or --secret-file, and is useless without it. Back that up separately"
        );
    }

    if let Some(base) = &command.base {
        ensure!(to.as_os_str() == "-", "--base needs `--to -`. For a backup to a file, use --since");
        ensure!(
            base.is_file(),
            "there is no checkpoint {}. A full backup writes one with --since",
            base.display()
        );
    }

    let backup = Backup { command, stop: on_stop_signal()? };
    let copied = if to.as_os_str() == "-" {
        backup.copy_to_stdout()
    } else if to.is_dir() || to.to_string_lossy().ends_with('/') {
        backup.copy_to_folder(to)
    } else {
        backup.copy_to_file(to)
    };
    copied.map_err(|error| explain_mismatch(error, command))
}

/// Adds advice if the earlier backups belong to another log.
fn explain_mismatch(error: anyhow::Error, command: &BackupCommand) -> anyhow::Error {
    let Some(BackupError::Mismatch(mismatch)) = error.downcast_ref() else { return error };
    let delete_checkpoint = command.checkpoint().map(|file| format!(", and delete {}", file.display()));
    anyhow!(
        "{mismatch}. Nothing was overwritten. If {} is the right folder, keep the earlier backups, back up to a new place{}",
        command.data.display(),
        delete_checkpoint.unwrap_or_default()
    )
}

/// A running `dibs backup`.
struct Backup<'a> {
    command: &'a BackupCommand,
    stop: Arc<AtomicBool>,
}

impl Backup<'_> {
    fn copy_to_folder(&self, to: &Path) -> anyhow::Result<()> {
        ensure!(self.command.since.is_none(), "backups to a folder are always incremental: omit --since");
        let mut target = Target::open(to)?;
        self.run(self.source(target.known()?), &mut |step| target.apply(step), &mut |_| Ok(()))?;

        // A routine backup must stay a backup. Only a restore or a standby's folder is meant to be started.
        if dibs_backup::is_copy(&self.command.data) || self.command.follow {
            eprintln!("{}", read::start_advice(to, self.command.config.path.as_deref())?);
        }
        Ok(())
    }

    /// An upload from the pipe can fail unnoticed. So a backup depends only on the one that the user names.
    fn copy_to_stdout(&self) -> anyhow::Result<()> {
        ensure!(
            !io::stdout().is_terminal(),
            "a backup is not text. Write it to a file or into another program: dibs backup --to - | aws s3 cp - s3://…"
        );
        let mut base = self.load_note()?;
        if self.command.base.is_none() {
            base.forget_files();
        }
        let mut writer = Writer::new(BufWriter::with_capacity(BUFFER_BYTES, io::stdout().lock()));
        self.run(self.source(base.clone()), &mut |step| writer.write(step), &mut |known| {
            if base.is_empty() {
                base = known.clone();
                base.is_piped = true;
            }
            base.note_unconfirmed(known);
            self.save_checkpoint(&base)
        })
    }

    /// Rejects a file that a backup must not replace.
    fn check_replaceable(&self, to: &Path) -> anyhow::Result<()> {
        // The new file would take the place of a device or a pipe.
        ensure!(
            to.is_file() || !to.exists(),
            "{} is not a regular file. To write into it, use `--to -` and `>`",
            to.display()
        );
        ensure!(
            !to.metadata().is_ok_and(|file| file.len() > 0) || read::open_file(to)?.is_some(),
            "{} is not a backup that this program can read, so it was not overwritten. Choose another name",
            to.display()
        );
        ensure!(
            self.command.since.as_deref().is_none_or(|checkpoint| place_of(checkpoint) != place_of(to)),
            "--since and --to name one file, so the checkpoint would replace the backup. Give each its own"
        );
        Ok(())
    }

    /// Writes the backup to the file `to`. The file is named `….partial` until its first round, which is one
    /// consistent copy, is durable. So an earlier backup of that name stays until then.
    fn copy_to_file(&self, to: &Path) -> anyhow::Result<()> {
        self.check_replaceable(to)?;

        let mut partial = to.as_os_str().to_owned();
        partial.push(".partial");
        let partial = PathBuf::from(partial);
        let file = create_locked(&partial)?;
        let mut writer = Writer::new(BufWriter::with_capacity(BUFFER_BYTES, &file));

        let mut is_renamed = false;
        // Makes the rounds so far durable. `known` describes what the backup contains.
        let mut confirm = |known: &Known| {
            file.sync_all().with_context(|| format!("cannot write {}", to.display()))?;
            if !is_renamed {
                fs::rename(&partial, to).with_context(|| format!("cannot write {}", to.display()))?;
                is_renamed = true;
                let folder = to.parent().filter(|folder| !folder.as_os_str().is_empty());
                File::open(folder.unwrap_or(Path::new(".")))?.sync_all()?;
            }
            // Last, so that the checkpoint is never ahead of the file.
            self.save_checkpoint(known)
        };
        let written = self
            .source_replacing(to)
            .and_then(|source| self.run(source, &mut |step| writer.write(step), &mut confirm));

        if !is_renamed {
            let _ = fs::remove_file(&partial);
        }
        written
    }

    /// Returns a source that covers everything in the backup file that will be overwritten.
    fn source_replacing(&self, file: &Path) -> anyhow::Result<Source> {
        let mut known = self.load_note()?;
        if known.is_piped {
            known.forget_files();
        }
        let Some(old) = read::open_file(file)?.and_then(dibs_backup::Reader::last_round) else {
            return Ok(self.source(known));
        };
        if !known.is_empty() && (old.after.is_empty() || known.needs(&old.chain)) {
            eprintln!("An incremental backup would need {0}. So a full backup replaces {0}", file.display());
            known.forget_files();
        }
        let mut source = self.source(known);
        source.replace(old.history.unwrap_or_default());
        Ok(source)
    }

    fn source(&self, known: Known) -> Source {
        let mut source = Source::new(&self.command.data, self.command.ledger.clone(), known);
        if self.command.follow {
            source.follow();
        }
        if !source.has_ledger() {
            eprintln!(
                "There is no ledger.db in the data directory. If the coupons are in another database, back it up too, and before the log"
            );
        }
        source
    }

    fn load_note(&self) -> Result<Known, BackupError> {
        self.command.checkpoint().map_or(Ok(Known::default()), Known::load)
    }

    fn save_checkpoint(&self, known: &Known) -> anyhow::Result<()> {
        Ok(self.command.checkpoint().map_or(Ok(()), |file| known.save(file))?)
    }

    /// Copies one round of changes or, with `--follow`, one after the other until a signal. `send` writes
    /// each step of a round. `confirm` makes the backup durable, and is called after the first and the last
    /// round, and periodically.
    fn run(
        &self,
        mut source: Source,
        send: &mut dyn FnMut(Step<'_>) -> Result<(), BackupError>,
        confirm: &mut dyn FnMut(&Known) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let BackupCommand { data, follow, .. } = self.command;
        let mut bytes_sent = 0;
        let mut confirmed_at: Option<Instant> = None;
        let mut has_warned = false;

        loop {
            // The result is the moment up to which the backup is complete.
            let point = source.round(&mut |step| {
                // A signal ends `--follow` after the round, and aborts a single backup.
                if !follow && self.stop.load(Ordering::Relaxed) {
                    return Err(BackupError::Output(io::ErrorKind::Interrupted.into()));
                }
                if let Step::Write { bytes, .. } = &step {
                    bytes_sent += bytes.len();
                }
                send(step)
            })?;

            let is_last = !follow || self.stop.load(Ordering::Relaxed);
            if is_last || confirmed_at.is_none_or(|at| at.elapsed() > CONFIRM_INTERVAL) {
                confirm(source.known())?;
                confirmed_at = Some(Instant::now());
                if let Err(error) = dibs_backup::record_good_copy(data, &point, *follow)
                    && !has_warned
                {
                    eprintln!(
                        "The backup succeeded, but the server cannot report it: cannot write in {}: {error}",
                        data.display()
                    );
                    has_warned = true;
                }
            }

            if is_last {
                eprintln!("{:.1} MB, complete up to {}", bytes_sent as f64 / 1e6, time(&point));
                return Ok(());
            }
            thread::sleep(PAUSE);
        }
    }
}

/// Returns the canonical path of a file, which need not exist.
fn place_of(file: &Path) -> PathBuf {
    let resolve =
        || Some(std::path::absolute(file).ok()?.parent()?.canonicalize().ok()?.join(file.file_name()?));
    resolve().unwrap_or_else(|| file.into())
}

/// Creates an empty private file, unless another backup is writing it.
fn create_locked(path: &Path) -> anyhow::Result<File> {
    let failed = || format!("cannot write {}", path.display());
    let file = File::options().write(true).create(true).truncate(false).mode(0o600).open(path);
    let file = file.with_context(failed)?;
    let is_locked = matches!(file.try_lock(), Err(fs::TryLockError::WouldBlock));
    // The other backup may have renamed the file in the meantime.
    let inode = file.metadata().with_context(failed)?.ino();
    if is_locked || !fs::metadata(path).is_ok_and(|found| found.ino() == inode) {
        bail!("another backup is writing {}. Wait for it, or choose another name", path.display());
    }
    file.set_len(0).with_context(failed)?;
    Ok(file)
}

fn time(point: &RestorePoint) -> String {
    jiff::Timestamp::from_millisecond(point.time).map(|time| format!("{time:.3}")).unwrap_or_default()
}
