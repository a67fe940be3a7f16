//! `dibs restore` and `dibs backup --verify`: build a data directory from backups.

use std::{
    fs::File,
    io::{self, BufReader},
    path::{Path, PathBuf},
};

use anyhow::{Context, anyhow, bail, ensure};
use dibs_backup::{BackupError, Known, Reader, RestorePoint, Scratch, Source, Target};
use dibs_flow::CLAIMS_TOPIC;
use dibs_log::folder::LEDGER_FILE;
use dibs_server::{data, memory};

use super::{BUFFER_BYTES, time};
use crate::cli::{
    audit::audit_scratch, config_file::ConfigFile, outcome::Refused, process::raise_open_file_limit,
    secret::InstallationSecret,
};

/// `dibs restore`
#[derive(clap::Args)]
pub(crate) struct RestoreCommand {
    /// Files of `dibs backup`, or - for standard input. They may overlap
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,

    /// Data directory to create, or to update with a later backup
    #[arg(long, env = "DIBS_DATA", value_name = "DIR", default_value = "dibs-data")]
    data: PathBuf,

    #[command(flatten)]
    config: ConfigFile,
}

pub(crate) fn restore(command: &RestoreCommand) -> anyhow::Result<()> {
    raise_open_file_limit();
    if let Some(folder) = command.files.iter().find(|file| file.is_dir()) {
        bail!(
            "{0} is a folder, and a server can use it as it is. To keep this backup, start the server on a copy: \
             dibs backup --data {0} --to {1}/",
            folder.display(),
            command.data.display()
        );
    }

    let mut target = Target::open(&command.data)?;
    let point = apply_files(&command.files, &mut target)?;

    let (store, _) = data::view_copy(&command.data)?;
    let logs = store.topic(CLAIMS_TOPIC).map(|topic| topic.partitions().to_vec()).unwrap_or_default();
    let records: u64 = logs.iter().map(|log| log.high_watermark()).sum();
    let data = command.data.display();
    println!("{data} is complete up to {}: {records} records in dibs.claims", time(&point));

    print_next_steps(&command.data, command.config.path.as_deref())
}

/// Tells how to start a server on a restored folder.
fn print_next_steps(folder: &Path, config: Option<&Path>) -> anyhow::Result<()> {
    println!("{}", start_advice(folder, config)?);
    println!("That starts a failover from the original. docs/disaster-recovery.md has the flags for a drill");

    if let Some(used) = memory::sqlite_ledger_elsewhere(folder)
        && folder.join(LEDGER_FILE).exists()
    {
        println!(
            "If {} is lost, use the ledger of the backup: --ledger {}/{LEDGER_FILE}",
            used.display(),
            folder.display()
        );
    }

    // A shared ledger is usually ahead of a backup.
    if data::needs_tail(folder) {
        println!("If the original was shut down cleanly, add --displace for this first start");
    } else {
        println!("Before that, you can compare coupons and log: dibs audit {}", flags_for(folder, config));
    }
    Ok(())
}

/// Explains how to start a server on a restored folder.
///
/// A backup records only a few settings. With just these, the server would start without logins and webhooks,
/// so the command always names a configuration file.
pub(super) fn start_advice(copy: &Path, config: Option<&Path>) -> anyhow::Result<String> {
    let has_test_clock = dibs_flow::read_test_clock(&data::view_copy(copy)?.0)?.is_some();
    let test_clock = if has_test_clock { " --test-clock" } else { "" };
    let mut advice = format!(
        "Start it with: dibs serve{test_clock} {}\n\
         A backup lacks the server's settings, such as logins and webhooks. Use the original's configuration file, flags and variables",
        flags_for(copy, config.or(Some(Path::new("FILE"))))
    );
    let known = memory::needed_flags(copy);
    if config.is_none() && !known.is_empty() {
        advice += &format!("\nAmong its settings were {}", format_flags(&known));
    }
    Ok(advice)
}

/// The flags that select a restored folder, its ledger and its coupon table.
fn flags_for(copy: &Path, config: Option<&Path>) -> String {
    let mut flags = vec![("data", copy.display().to_string())];
    flags.extend(
        config
            .map_or_else(|| memory::needed_flags(copy), |file| vec![("config", file.display().to_string())]),
    );
    format_flags(&flags)
}

/// Writes flags as a shell reads them.
fn format_flags(flags: &[(&str, String)]) -> String {
    let quote = |text: &str| match text.chars().all(|c| c.is_alphanumeric() || "/.:@_-".contains(c)) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    };
    Vec::from_iter(flags.iter().map(|(name, value)| format!("--{name} {}", quote(value)))).join(" ")
}

/// Restores backups into a temporary folder, and audits it.
pub(super) fn verify(copies: &[PathBuf], data: &Path, secret: &InstallationSecret) -> anyhow::Result<()> {
    let scratch = Scratch::new(data)?;
    let mut target = Target::open(scratch.path())?;
    let point = match copies {
        [folder] if folder.is_dir() => {
            data::check_existing(folder)?;
            Source::new(folder, None, Known::default()).round(&mut |step| target.apply(step))?
        }
        files if files.iter().any(|file| file.is_dir()) => bail!("--verify takes one folder, or files"),
        files => apply_files(files, &mut target)?,
    };
    let (store, _) = data::view_copy(scratch.path())?;
    // A folder of `dibs broker` has nothing to audit.
    if store.topic(CLAIMS_TOPIC).is_some()
        && !audit_scratch(&store, &secret.load(&store)?, scratch.path())?.agrees()
    {
        let advice =
            "the ledger of the backup differs from its log. After a restore, `dibs replay` builds a new one";
        return Err(Refused(advice.into()).into());
    }
    println!("The backup can be restored, and is complete up to {}", time(&point));
    Ok(())
}

/// Opens a backup in a regular file. `None` for anything else, such as a pipe, which can be read only once.
pub(super) fn open_file(path: &Path) -> anyhow::Result<Option<Reader<BufReader<File>>>> {
    if !path.is_file() {
        return Ok(None);
    }
    let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(Reader::new(BufReader::with_capacity(BUFFER_BYTES, file)).ok())
}

/// Applies backups. Returns the last restore point of the folder.
fn apply_files(files: &[PathBuf], target: &mut Target) -> anyhow::Result<RestorePoint> {
    for file in in_order(files)? {
        let applied = if file.as_os_str() == "-" {
            apply(io::stdin().lock(), target, true).context("standard input")
        } else {
            let opened = File::open(file).with_context(|| format!("cannot read {}", file.display()))?;
            apply(opened, target, !file.is_file()).with_context(|| file.display().to_string())
        };
        applied?;
    }
    ensure!(target.progress().reached > 0, OLDER);
    target.last().cloned().context("the backup has no complete checkpoint")
}

const OLDER: &str = "the backup is older than the folder, which stays as it is. To go back in time, restore into an empty folder";

/// Sorts files: those of earlier releases as given, then the latest full backup, then the others from old to
/// new.
fn in_order(files: &[PathBuf]) -> anyhow::Result<Vec<&PathBuf>> {
    let mut sorted = Vec::new();
    for file in files {
        let Some(mut reader) = open_file(file)? else { return Ok(files.iter().collect()) };
        let (age, is_whole) = match reader.next_step() {
            Ok(Some(dibs_backup::Step::Begin(round))) => {
                (round.history.map(|history| (history.length(), round.time)), round.after.is_empty())
            }
            _ => return Ok(files.iter().collect()),
        };
        sorted.push((age, is_whole, file));
    }
    sorted.sort_by_key(|&(age, is_whole, _)| (age, age.is_some() && !is_whole));
    let first = sorted.partition_point(|(age, ..)| age.is_none());
    if let Some(whole) = sorted[first..].iter().rposition(|(_, is_whole, _)| *is_whole) {
        sorted[first..=first + whole].rotate_right(1);
    }
    Ok(sorted.into_iter().map(|(.., file)| file).collect())
}

fn apply(from: impl io::Read, target: &mut Target, is_pipe: bool) -> anyhow::Result<()> {
    let mut reader = Reader::new(BufReader::with_capacity(BUFFER_BYTES, from))?;
    let older = target.progress().older;
    while let Some(step) = reader.next_step()? {
        target.apply(step).map_err(|error| match error {
            BackupError::Mismatch(why) => {
                anyhow!("{why}. The folder keeps its log. Restore into an empty one")
            }
            error => error.into(),
        })?;
        // A standby must not seem to follow a source that is behind it.
        ensure!(!(is_pipe && reader.was_followed() && target.progress().older > older), OLDER);
    }
    if reader.is_complete() {
        return Ok(());
    }
    if !reader.was_followed() {
        let kept = target.last().map(|point| format!(". The folder is complete up to {}", time(point)));
        bail!("the backup is truncated. Copy the whole file again{}", kept.unwrap_or_default());
    }
    eprintln!("The continuous backup ends between two checkpoints. The incomplete part is left out");
    Ok(())
}
