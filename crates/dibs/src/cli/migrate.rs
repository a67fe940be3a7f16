//! `dibs migrate`: moves the log between a data directory and the shared log of a cluster.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, bail};
use dibs_api::findings::FindingKind;
use dibs_backup::{Known, Source, Target};
use dibs_cluster::{Database, Transfer};
use dibs_keys::Secret;
use dibs_log::{
    OpenError, Store,
    folder::{COPIED_POSITION_FILE, SECRET_FILE},
};
use dibs_server::{
    config::{self, LogPlace, LogSetting, client_config},
    data, memory, migration,
};
use dibs_sql::DatabaseUrl;

use super::{config_file::ConfigFile, ledger::LedgerLogin, outcome::InvalidConfig, process::StopSignals};

/// Writing a folder back does not open the log.
const AFTER_RESTORE: &str = "The database has all records of this folder. After a restore, start the nodes, and run \
     `dibs take-over declare` (docs/disaster-recovery.md)";

const BESIDE_DATABASE: &str = "A database has no topics. Events, sagas and intake topics need your brokers: --events \
     kafka://HOST:PORT/TOPIC. Without them, give --events a webhook, or set --discard-events";

/// `dibs migrate`
#[derive(clap::Args)]
pub(crate) struct MigrateCommand {
    /// Source data directory or cluster log. The server can be running. A cluster log is postgres://...,
    /// mysql://... or kafka://...
    #[arg(long, value_name = "DIR|URL")]
    from: LogSetting,

    /// Destination cluster log or data directory
    #[arg(long, value_name = "URL|DIR")]
    to: LogSetting,

    /// Seal the log in the database of --from, which stops its nodes. Then one server can start on the folder
    #[arg(long = "move", conflicts_with = "export")]
    is_move: bool,

    /// Leave the log in the database of --from to its nodes. A database in --from needs --move or --export
    #[arg(long)]
    export: bool,

    /// File with settings for the connection to the Kafka cluster, in the format of Kafka's client.properties
    #[arg(long, env = "DIBS_LOG_CONFIG", value_name = "FILE")]
    log_config: Option<PathBuf>,

    /// File with the secret, which encrypts a log in a database [default: secret.key in the folder of --from]
    #[arg(long, env = "DIBS_SECRET_FILE", value_name = "FILE", conflicts_with = "secret")]
    secret_file: Option<PathBuf>,

    /// The secret itself, as 64 hexadecimal digits
    #[arg(long, env = "DIBS_SECRET", value_name = "HEX", hide_env_values = true)]
    secret: Option<String>,

    /// Allow these hazards, as for `dibs serve`
    #[arg(long, env = "DIBS_ACCEPT", value_name = "HAZARD", value_delimiter = ',')]
    accept: Vec<String>,

    #[command(flatten)]
    login: LedgerLogin,

    #[command(flatten)]
    _config: ConfigFile,
}

/// A copy of the data directory of a running server. It is like the disk after a power cut, so opening it
/// repairs the last batches. Dropping it deletes the files.
struct FolderCopy(PathBuf);

impl FolderCopy {
    fn create(data: &Path) -> anyhow::Result<FolderCopy> {
        // Without a slash at the end. Otherwise the copy would be inside the folder, and contain itself.
        let data = data.canonicalize()?;
        let mut name = data.as_os_str().to_owned();
        name.push(".migrating");
        let copy = FolderCopy(name.into());
        // Left behind by a killed command.
        drop(fs::remove_dir_all(&copy.0));
        let mut target = Target::open(&copy.0)?;
        // The ledger is not needed.
        let mut source = Source::new(data, Some(PathBuf::new()), Known::default());
        source.round(&mut |step| target.apply(step))?;
        // The server keeps its log, so no end is lost.
        dibs_backup::take_over(&copy.0)?;
        dibs_backup::forget_restore(&copy.0)?;
        Ok(copy)
    }
}

impl Drop for FolderCopy {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0) {
            tracing::warn!(%error, "cannot delete {}", self.0.display());
        }
    }
}

/// Whether it is an export, or the data directory of a node.
fn is_replica_of_database(store: &Store) -> anyhow::Result<bool> {
    Ok(store.get(COPIED_POSITION_FILE)?.is_some())
}

/// Whether another process has the folder open.
fn is_in_use(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(OpenError::Locked { .. }))
}

/// Runs the copying until Ctrl-C, which then lets the temporary copy of a data directory be deleted.
struct Copying {
    runtime: tokio::runtime::Runtime,
    stop_signals: StopSignals,
}

impl Copying {
    fn new() -> anyhow::Result<Copying> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let stop_signals = runtime.block_on(async { StopSignals::new() })?;
        Ok(Copying { runtime, stop_signals })
    }

    fn run<T, E: Into<anyhow::Error>>(
        &mut self,
        copy: impl Future<Output = Result<T, E>>,
    ) -> anyhow::Result<T> {
        self.runtime.block_on(async {
            tokio::select! {
                copied = copy => copied.map_err(Into::into),
                () = self.stop_signals.recv() => bail!("interrupted. Run this command again: it copies the rest"),
            }
        })
    }
}

/// Copies the log in the direction that `--from` and `--to` give. One of them must be a folder.
pub(crate) fn run(command: &MigrateCommand) -> anyhow::Result<()> {
    let from = command.from.place().context("--from").context(InvalidConfig)?;
    let to = command.to.place().context("--to").context(InvalidConfig)?;
    if (command.is_move || command.export) && !matches!(from, LogPlace::Database(_)) {
        return Err(anyhow::anyhow!("--move and --export need a database in --from").context(InvalidConfig));
    }

    let mut copying = Copying::new()?;
    let client = |address: &str| client_config(address, command.log_config.as_deref());
    match (from, to) {
        (LogPlace::Folder(data), LogPlace::Kafka(cluster)) => {
            let client = client(cluster)?;
            command.copy_folder(Path::new(data), &mut copying, |copying, store, is_stopped| {
                copying.run(dibs_cluster::copy_to_cluster(store, client, is_stopped))
            })
        }
        (LogPlace::Folder(data), LogPlace::Database(url)) => {
            let accepted = config::accepted_hazards(&command.accept).context(InvalidConfig)?;
            let accepts_unsynced = FindingKind::UnsyncedCommits.is_named_in(&accepted);
            command.copy_folder(Path::new(data), &mut copying, |copying, store, is_stopped| {
                let secret = data::load_secret(store, command.secret()?)?;
                if dibs_flow::read_fingerprint(store)?.is_some_and(|own| own != secret.fingerprint()) {
                    bail!("{data} belongs to another secret. Set --secret-file as for `dibs serve`");
                }
                let database = command.database(url, secret)?;
                if is_replica_of_database(store)? {
                    let name = data::name_of(Path::new(data));
                    return copying.run(dibs_cluster::write_back_folder(
                        store,
                        &database,
                        &name,
                        accepts_unsynced,
                    ));
                }
                copying.run(dibs_cluster::copy_to_database(store, &database, is_stopped, accepts_unsynced))
            })
        }
        (LogPlace::Kafka(cluster), LogPlace::Folder(data)) => {
            let client = client(cluster)?;
            fill_folder(Path::new(data), |store| copying.run(dibs_cluster::copy_from_cluster(client, store)))
        }
        (LogPlace::Database(url), LogPlace::Folder(data)) => {
            copy_from_database(command, &mut copying, url, data)
        }
        _ => bail!(
            "one of --from and --to must be a cluster, such as postgres://dibs@db/shop or kafka://k1:9092, and the other one a folder"
        ),
    }
}

/// Copies the log from a database into the folder `data`, and tells the user what to do next. The log has
/// "moved" if the nodes can no longer use the database.
fn copy_from_database(
    command: &MigrateCommand,
    copying: &mut Copying,
    url: DatabaseUrl,
    data: &str,
) -> anyhow::Result<()> {
    let transfer = command.transfer().context(InvalidConfig)?;
    let secret = command.secret()?.context("the log in a database is encrypted: set --secret-file");
    let database = command.database(url, secret.context(InvalidConfig)?)?;

    fill_folder(Path::new(data), |store| {
        copying.run(dibs_cluster::copy_from_database(&database, store, transfer))
    })?;

    if transfer == Transfer::Move {
        println!(
            "The log has moved, and nodes no longer start. Start one server with --data {data}, and their secret and ledger"
        );
    }
    Ok(())
}

impl MigrateCommand {
    fn transfer(&self) -> anyhow::Result<Transfer> {
        match (self.is_move, self.export) {
            (true, _) => Ok(Transfer::Move),
            (_, true) => Ok(Transfer::Export),
            _ => bail!(
                "say what becomes of the log in the database: --export leaves it to its nodes, and --move seals it, \
                 which stops them for good"
            ),
        }
    }

    fn secret(&self) -> anyhow::Result<Option<Secret>> {
        config::secret(self.secret.as_deref(), self.secret_file.as_deref()).context(InvalidConfig)
    }

    fn database(&self, url: DatabaseUrl, secret: Secret) -> anyhow::Result<Database> {
        Ok(Database { url, password: self.login.password()?, secret })
    }

    /// Makes sure that the built-in broker has no work left, and that the nodes repeat none of its sagas. A
    /// server that still runs can finish its work.
    async fn leave_topics(&self, data: &Path, store: &Arc<Store>, is_stopped: bool) -> anyhow::Result<()> {
        let unfinished = migration::find_unfinished_work(store).await?.join("\n");
        match (is_stopped, unfinished.is_empty()) {
            (true, true) => migration::exclude_earlier_events(data, store, self.login.password()?).await?,
            (true, false) => bail!(
                "the topics of the built-in broker are not copied, and they have work that would be lost. Start the server \
                 again, and let it finish.\n{unfinished}"
            ),
            (false, true) => {}
            (false, false) => println!("Let the server finish this before you stop it.\n{unfinished}"),
        }
        Ok(())
    }

    /// Copies the log in the data directory `data` to a cluster, and tells the user what to do next. `copy`
    /// does the transfer and returns the number of records. Its last argument says whether the server is
    /// stopped.
    fn copy_folder(
        &self,
        data: &Path,
        copying: &mut Copying,
        copy: impl FnOnce(&mut Copying, &Store, bool) -> anyhow::Result<u64>,
    ) -> anyhow::Result<()> {
        data::check_not_copied(data)?;
        // A running server has locked its folder, so a copy of it is read.
        let (store, snapshot) = match data::open_existing(data) {
            Err(error) if is_in_use(&error) => {
                let snapshot = FolderCopy::create(data).context("cannot copy the data directory")?;
                (data::open_existing(&snapshot.0)?, Some(snapshot))
            }
            opened => (opened?, None),
        };
        let wants_test_clock = false;
        data::check_kind(&store, data, wants_test_clock)?;
        dibs_flow::check_log_version(&store)?;

        let is_stopped = snapshot.is_none();
        let is_database = matches!(self.to.place()?, LogPlace::Database(_));
        let is_restore = is_database && is_replica_of_database(&store)?;

        let has_own_topics = migration::is_of_single_server(data, &store)?;
        if has_own_topics {
            copying.run(self.leave_topics(data, &store, is_stopped))?;
        }

        let copied = copy(copying, &store, is_stopped)?;
        store.close()?;
        println!("copied {copied} records");

        let secret_file = data.join(SECRET_FILE);
        let secret = if secret_file.exists() {
            format!("the secret of this server: --secret-file with a copy of {}", secret_file.display())
        } else {
            "the same secret as before".to_owned()
        };
        if is_restore {
            println!("{AFTER_RESTORE}");
        } else if is_stopped {
            println!("The cluster has the whole log. Start the nodes with --log {} and {secret}", self.to);
            println!("{}", describe_node_settings(data));
            if is_database {
                println!("{BESIDE_DATABASE}");
            }
        } else {
            println!(
                "The server is still running. Stop it, and run this command again: it copies the rest in a moment"
            );
        }
        Ok(())
    }
}

/// Tells which settings of the folder's last server its nodes need.
fn describe_node_settings(data: &Path) -> String {
    let is_ledger_a_file = memory::last_ledger(data)
        .is_some_and(|name| !name.is_empty() && matches!(name.parse(), Ok(DatabaseUrl::Sqlite(_))));
    // Nodes cannot share a ledger in a file.
    let mut flags = memory::needed_flags(data);
    flags.retain(|(name, _)| !(is_ledger_a_file && *name == "ledger"));
    let mut text = "Keep the server's other settings, such as its login".to_owned();
    if !flags.is_empty() {
        text += ". The nodes need these:";
    }
    for (name, value) in &flags {
        text += &format!("\n  --{name} '{value}'");
    }

    if is_ledger_a_file {
        text + "\nThe ledger was a file. The nodes rebuild it in their database, and send all coupon events again"
    } else {
        text + "\nKeep the ledger that this log has used. With another one, the nodes rebuild it, and repeat its coupon events"
    }
}

/// Copies the log of a cluster into a folder.
fn fill_folder(data: &Path, copy: impl FnOnce(&Store) -> anyhow::Result<u64>) -> anyhow::Result<()> {
    let store = data::open(data, BTreeMap::new())?;
    data::check_kind(&store, data, false)?;
    let copied = copy(&store)?;
    dibs_flow::check_log_version(&store)?;
    store.close()?;
    println!("copied {copied} records. {} has the log up to the start of this command", data.display());
    Ok(())
}
