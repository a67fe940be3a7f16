//! The data directory: its lock, log, secret and file permissions.

use std::{
    collections::BTreeMap,
    io::ErrorKind,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, anyhow, bail};
use dibs_backup::View;
use dibs_broker::OwnedTopic;
use dibs_erasure::Eraser;
use dibs_flow::{CLAIMS_TOPIC, CODES_TOPIC, Clock, SETTINGS_TOPIC, read_test_clock, read_test_clock_start};
use dibs_keys::Secret;
use dibs_log::{
    Damage, DiskStorage, OpenError, STORE_FILES, Store, StoreConfig,
    batch::DEAD_LETTER_SUFFIX,
    folder::{
        COPIED_POSITION_FILE, COPIED_TOPICS_FILE, LOCK_FILE, SCRAM_FILE, SECRET_FILE, TAIL_KEY_FILE,
        TOPICS_FILE, WITNESS_FILE, is_snapshot_file,
    },
};
use dibs_model::Timestamp;
use dibs_sql::{DatabaseUrl, Password};
use rustix::fs::{StatVfsMountFlags, statvfs};

use crate::{
    clock::check_clock,
    error::InvalidConfig,
    ledger::outbox_of,
    stamp::{self, Copied},
};

/// Files that need private permissions of their own, because operators copy them out of the data directory.
const PRIVATE_FILES: [&str; 2] = [SECRET_FILE, SCRAM_FILE];

/// Opens a data directory and locks it for this process. Creates the folder if it does not exist.
///
/// `topic_defaults` are Kafka topic settings. They apply to topics that do not set them.
pub fn open(folder: &Path, topic_defaults: BTreeMap<String, String>) -> anyhow::Result<Arc<Store>> {
    open_with(folder, StoreConfig { defaults: topic_defaults, ..StoreConfig::default() })
}

/// Opens the data directory of a node in a cluster. If its replica of the log is damaged, deletes it: the
/// node makes a new one.
pub(crate) fn open_copy(folder: &Path) -> anyhow::Result<Arc<Store>> {
    let config = || StoreConfig { sync_writes: false, ..StoreConfig::default() };
    match open_with(folder, config()) {
        Err(error)
            if matches!(error.downcast_ref(), Some(OpenError::Damaged(_)))
                && folder.join(COPIED_TOPICS_FILE).is_file() =>
        {
            tracing::warn!("{error:#}. Perhaps the power was cut. The log is copied from the cluster again");
            delete_copy(folder)
                .with_context(|| format!("cannot delete the replica in {}", folder.display()))?;
            open_with(folder, config())
        }
        opened => opened,
    }
}

/// Deletes the topics, and the files that describe them. Leaves the files of other programs.
fn delete_copy(folder: &Path) -> std::io::Result<()> {
    for entry in folder.read_dir()? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if path.is_dir() && name.starts_with("dibs.") {
            std::fs::remove_dir_all(path)?;
        } else if STORE_FILES.contains(&&*name)
            || [COPIED_TOPICS_FILE, COPIED_POSITION_FILE, WITNESS_FILE].contains(&&*name)
            || is_snapshot_file(&name)
        {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn open_with(folder: &Path, config: StoreConfig) -> anyhow::Result<Arc<Store>> {
    if needs_tail(folder) {
        bail!(
            "{} is a backup, and its ledger has the end of its log. Start `dibs serve` on it first (docs/disaster-recovery.md)",
            folder.display()
        );
    }
    let store = open_unconverted(folder, config)?;
    append_restore(folder, &store, &Clock::default()).context("cannot recover from the backup")?;
    Ok(store)
}

/// Whether the folder must first get its missing records from the ledger, which only a server does.
/// Any other append would take the offsets of those records.
pub fn needs_tail(folder: &Path) -> bool {
    dibs_backup::may_lack_end(folder) && folder.join(TAIL_KEY_FILE).exists()
}

/// Opens a data directory without recording a restore. A backup folder then accepts no further incremental
/// backups.
pub(crate) fn open_as_it_is(folder: &Path) -> anyhow::Result<Arc<Store>> {
    open_unconverted(folder, StoreConfig::default())
}

/// Records the restore in a backup's log, without reading the ledger.
pub(crate) fn record_restore(folder: &Path, clock: &Clock) -> anyhow::Result<()> {
    let store = open_as_it_is(folder)?;
    append_restore(folder, &store, clock).context("cannot recover from the backup")?;
    Ok(store.close()?)
}

fn open_unconverted(folder: &Path, config: StoreConfig) -> anyhow::Result<Arc<Store>> {
    let store = open_while_converted(folder, config)?;
    // Checked under the lock of the store, so that no conversion is committed afterwards.
    let conversion = dibs_backup::Conversion::of(folder);
    conversion.discard()?;
    if conversion.is_committed() {
        bail!(
            "`dibs erase` has not finished in {}. Start the server, or run the same command again",
            folder.display()
        );
    }
    Ok(store)
}

/// Creates a data directory, unless it exists.
pub(crate) fn create_folder(folder: &Path) -> anyhow::Result<DiskStorage> {
    if folder.starts_with("~") {
        bail!(
            "{} is not your home folder: a shell replaces ~ only at the start of an argument, and files and variables \
             need the whole path",
            folder.display()
        );
    }
    dibs_backup::prepare_folder(folder)?;
    DiskStorage::new(folder).with_context(|| format!("cannot use the data directory {}", folder.display()))
}

/// Opens a data directory, also if `dibs erase` has not finished in it.
fn open_while_converted(folder: &Path, config: StoreConfig) -> anyhow::Result<Arc<Store>> {
    let storage = create_folder(folder)?;
    let store = Store::open(Arc::new(storage), config)
        .with_context(|| format!("cannot open the log in {}", folder.display()))?;
    let store = Arc::new(store);
    follow_test_clock(&store);
    dibs_backup::take_over(folder).context("cannot recover from the backup")?;
    for found in store.recovery() {
        tracing::debug!(?found, "recovered");
    }
    store.start_verifier(report_verification).context("cannot start the thread that verifies the log")?;
    Ok(store)
}

/// If the folder is a backup, records the restore in its log. A replica needs none, because it catches up
/// from its cluster.
fn append_restore(folder: &Path, store: &Arc<Store>, clock: &Clock) -> anyhow::Result<()> {
    let Some(restore_point) = dibs_backup::restored(folder)? else { return Ok(()) };
    if store.topic(CLAIMS_TOPIC).is_some() && !folder.join(COPIED_TOPICS_FILE).exists() {
        // If the backup's time is in the future, its clock was wrong. Use the time of its last record
        // instead.
        let since = Some(Timestamp(restore_point.time)).filter(|time| *time <= clock.now());
        dibs_takeover::record_restore(store, since, clock.now())?;
        tracing::warn!(
            "this data directory is a backup, and may lack the last wins of the original. See `dibs take-over show`"
        );
    }
    stamp::renew(folder)?;
    Ok(dibs_backup::forget_restore(folder)?)
}

/// Marks the data directory of a stopped server as restored, so possibly incomplete. Does nothing if it is
/// already marked.
pub fn declare_restored(folder: &Path) -> anyhow::Result<()> {
    check_clock(folder)?;
    if folder.join(COPIED_TOPICS_FILE).exists() {
        bail!(
            "{} belongs to a node of a cluster, which gets every record from the shared log. If its database was restored, set --log",
            folder.display()
        );
    }
    if dibs_backup::may_lack_end(folder) {
        return Ok(());
    }
    let store = open_existing(folder)?;
    // A server that waits starts as soon as it sees the mark.
    store.close()?;
    drop(store);
    dibs_backup::declare_restored(folder).with_context(|| format!("cannot write to {}", folder.display()))
}

/// Fails with an error that makes a server wait, if another program has copied the files of a log, and nobody
/// has said whether they are complete.
pub fn check_not_copied(folder: &Path) -> anyhow::Result<()> {
    let is_replica = [COPIED_TOPICS_FILE, COPIED_POSITION_FILE].iter().any(|name| folder.join(name).exists());
    if stamp::is_copied(folder) && !is_replica && !dibs_backup::may_lack_end(folder) {
        return Err(Copied(folder.to_owned()).into());
    }
    Ok(())
}

/// Says that the copied files of a data directory lack nothing.
pub fn declare_moved(folder: &Path) -> anyhow::Result<()> {
    check_existing(folder)?;
    if folder.join(COPIED_TOPICS_FILE).exists() {
        bail!("{} belongs to a node of a cluster. If its database has moved, set --log", folder.display());
    }
    if dibs_backup::may_lack_end(folder) {
        bail!("{} is a backup, which may lack its last wins. Start the server on it", folder.display());
    }
    stamp::renew(folder).with_context(|| format!("cannot write to {}", folder.display()))
}

/// The machine and the path of a data directory, for an operator.
pub fn name_of(folder: &Path) -> String {
    let path = std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned());
    format!("{}:{}", rustix::system::uname().nodename().to_string_lossy(), path.display())
}

/// Logs the result of the background verification. `None` means that the whole log is intact.
fn report_verification(damage: Option<&Damage>) {
    match damage {
        Some(damage) => {
            tracing::error!("the log is damaged: {damage}. Restore the data directory from a backup")
        }
        None => tracing::debug!("the whole log was read and is intact"),
    }
}

/// Whether a process uses a data directory.
pub fn is_in_use(folder: &Path) -> bool {
    let lock = std::fs::File::open(folder.join(LOCK_FILE));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(std::fs::TryLockError::WouldBlock)))
}

/// Opens the data directory of an existing `dibs serve` installation. Fails if there is none, and creates
/// nothing.
///
/// Turns a backup into a live data directory. Commands that only read use [`open_to_read`].
pub fn open_existing(folder: &Path) -> anyhow::Result<Arc<Store>> {
    check_existing(folder)?;
    with_claims(folder, open(folder, BTreeMap::new())?)
}

/// Finishes an interrupted backup into a folder. Then fails unless the folder has a log.
pub fn check_existing(folder: &Path) -> anyhow::Result<()> {
    dibs_backup::prepare_folder(folder)?;
    match std::fs::metadata(folder.join(TOPICS_FILE)) {
        Ok(_) => Ok(()),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Err(missing(folder, TOPICS_FILE))
        }
        // For example, NFS with root_squash denies root the access.
        Err(error) => Err(error).with_context(|| format!("cannot read {}", folder.display())),
    }
}

/// Like [`open_existing`], but leaves a backup unchanged, and returns its view too. Later backups may arrive
/// meanwhile.
pub fn open_to_read(folder: &Path) -> anyhow::Result<(Arc<Store>, Option<Arc<View>>)> {
    if !dibs_backup::is_copy(folder) && !needs_tail(folder) {
        return Ok((open_existing(folder)?, None));
    }
    let (store, view) = view_copy(folder)?;
    Ok((with_claims(folder, store)?, Some(view)))
}

/// Opens the log of a backup as a server does after a power cut. All changes stay in memory.
pub fn view_copy(folder: &Path) -> anyhow::Result<(Arc<Store>, Arc<View>)> {
    let view = Arc::new(View::open(folder)?);
    let store = Store::open(view.clone(), StoreConfig::default())
        .with_context(|| format!("cannot open the backed-up log in {}", folder.display()))?;
    follow_test_clock(&store);
    Ok((Arc::new(store), view))
}

fn with_claims(folder: &Path, store: Arc<Store>) -> anyhow::Result<Arc<Store>> {
    let has_claims = store.topic(CLAIMS_TOPIC).is_some();
    has_claims.then_some(store).ok_or_else(|| missing(folder, CLAIMS_TOPIC))
}

fn missing(folder: &Path, name: &str) -> anyhow::Error {
    anyhow!("{} is not a Dibs data directory: {name} is missing", folder.display())
}

/// Returns the eraser for a data directory and its ledger.
pub fn eraser(folder: &Path, url: DatabaseUrl, password: Option<Password>) -> Eraser {
    Eraser {
        folder: folder.to_owned(),
        open: open_existing,
        open_while_converted: |folder| open_while_converted(folder, StoreConfig::default()),
        outbox: outbox_of(&url, None),
        url,
        password,
    }
}

/// Lets this process continue at the time of the log's test clock, if it has one.
fn follow_test_clock(store: &Store) {
    // Whatever reads the log next reports its damage.
    if let Ok(Some(ahead_ms)) = read_test_clock(store) {
        dibs_clock::set_ahead_ms(ahead_ms);
    }
}

/// Sets the test clock of a new log to `start`. An existing log keeps its time, which never goes back.
pub(crate) fn start_test_clock(store: &Store, folder: &Path, start: Timestamp) -> anyhow::Result<()> {
    if read_test_clock(store)?.is_none() {
        dibs_clock::set_ahead_ms(start.0 - dibs_clock::real_ms());
    } else if read_test_clock_start(store)? != Some(start) {
        let why = anyhow!(
            "the test clock of {} has started at another time. Give --data a new folder, or replace \
             --test-clock-start by --test-clock to continue at its time",
            folder.display()
        );
        return Err(why.context(InvalidConfig));
    }
    Ok(())
}

/// Rejects a real log with a test clock, and a log for tests without one. A new folder can become either.
pub fn check_kind(store: &Store, folder: &Path, wants_test_clock: bool) -> anyhow::Result<()> {
    let has_test_clock = read_test_clock(store)?.is_some();
    let folder = folder.display();

    if has_test_clock && !wants_test_clock {
        let why = anyhow::anyhow!(
            "{folder} was created with --test-clock. Its times are not real, so only `dibs serve --test-clock` can use its log. \
                 For real events, use a new folder"
        );
        return Err(why.context(InvalidConfig));
    }

    let is_new = store.topics().is_empty() && matches!(store.get(SECRET_FILE), Ok(None));
    if wants_test_clock && !has_test_clock && !is_new {
        let why = anyhow::anyhow!(
            "{folder} belongs to a real server, and a test clock would expire its coupons for good. With --test-clock, give --data a new folder"
        );
        return Err(why.context(InvalidConfig));
    }
    Ok(())
}

/// Returns the installation's secret: `configured`, or the secret in the data directory.
///
/// Creates a random secret in a new data directory.
pub fn load_secret(store: &Store, configured: Option<Secret>) -> anyhow::Result<Secret> {
    if let Some(secret) = configured {
        return Ok(secret);
    }
    if let Some(bytes) = store.get(SECRET_FILE).context("cannot read the secret")? {
        let text = String::from_utf8_lossy(&bytes);
        return Secret::from_hex(&text)
            .with_context(|| format!("{SECRET_FILE} in the data directory is damaged"));
    }
    if store.topics().iter().any(|(name, _)| name == CLAIMS_TOPIC) {
        bail!(
            "the data directory contains claims, but {SECRET_FILE} is missing. Restore the file or set --secret; a new \
             secret would change every coupon code"
        );
    }
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).context("cannot get random bytes from the operating system")?;
    let secret = Secret::new(bytes);
    store
        .put_file(SECRET_FILE, format!("{}\n", secret.to_hex()).as_bytes())
        .with_context(|| format!("cannot write {SECRET_FILE}"))?;
    Ok(secret)
}

/// Returns the topics of `dibs serve` with the access that Kafka clients have to them.
///
/// Clients may append claims only while a server decides them (`is_serving`).
pub fn own_topics(is_serving: bool) -> Vec<OwnedTopic> {
    let dead_letters = format!("{CLAIMS_TOPIC}{DEAD_LETTER_SUFFIX}");
    let topic = |name: &str, read, produce| OwnedTopic {
        topic: name.to_owned(),
        read,
        produce,
        check_anonymous: None,
    };
    vec![
        topic(CLAIMS_TOPIC, true, is_serving),
        topic(CODES_TOPIC, true, false),
        topic(&dead_letters, true, false),
        topic(SETTINGS_TOPIC, false, false),
    ]
}

/// Logs a warning for the data directory and each private file that other users of the machine can access.
///
/// `files` are further files with secrets or personal data. Dibs creates private files, but never changes the
/// mode of existing ones. That is the operator's decision.
pub(crate) fn warn_of_shared_files(folder: &Path, files: &[PathBuf]) {
    const CONTENT: &str = "which contains secrets or personal data";
    let folder_is_shared = is_shared(folder);
    if folder_is_shared {
        tracing::warn!("other users can access {0}, {CONTENT}: run `chmod -R go-rwx {0}`", folder.display());
    }
    let private = PRIVATE_FILES.map(|name| folder.join(name));
    let all = files.iter().chain(&private);
    // The command for the folder also changes the files in it.
    let shared = all.filter(|file| is_shared(file) && !(folder_is_shared && file.starts_with(folder)));
    for file in shared.filter(|file| !is_mounted_secret(file)) {
        // The server is assumed to own the folder. After `chmod 600`, it could not read a file with another
        // owner.
        let chown = match (owner(folder), owner(file)) {
            (Some(own), Some(other)) if own != other => format!("chown {own} {} && ", file.display()),
            _ => String::new(),
        };
        tracing::warn!("other users can access {0}, {CONTENT}: run `{chown}chmod 600 {0}`", file.display());
    }
}

/// Whether a file is on a read-only mount of its own, as Docker and Kubernetes provide secrets. Its mode then
/// cannot be changed from here, and folders that this process does not see decide who can reach it.
fn is_mounted_secret(file: &Path) -> bool {
    let device = |path: &Path| std::fs::metadata(path).ok().map(|metadata| metadata.dev());
    let is_read_only = statvfs(file).is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::RDONLY));

    // For a service of systemd, the machine's own files are read-only too.
    is_read_only && device(file) != device(Path::new("/"))
}

fn owner(path: &Path) -> Option<u32> {
    std::fs::metadata(path).ok().map(|metadata| metadata.uid())
}

/// Whether the mode of a file or folder grants any access to group or others.
fn is_shared(path: &Path) -> bool {
    std::fs::metadata(path).is_ok_and(|metadata| metadata.permissions().mode() & 0o077 != 0)
}
