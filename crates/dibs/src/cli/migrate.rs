//! `dibs migrate`: moves the log between a data folder and a Kafka cluster.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, bail};
use dibs_backup::{Known, Source, Target};
use dibs_log::{OpenError, folder::SECRET_FILE};
use dibs_server::{
    config::{CLUSTER_SCHEME, client_config},
    data,
};

use super::process::StopSignals;

/// `dibs migrate`
#[derive(clap::Args)]
pub(crate) struct MigrateCommand {
    /// Data folder of a server, running or stopped, or a cluster as kafka://HOST:PORT,HOST:PORT,...
    #[arg(long, value_name = "DIR|URL")]
    from: String,

    /// The cluster to copy to, or a folder for a copy of the cluster's log
    #[arg(long, value_name = "URL|DIR")]
    to: String,

    /// File with settings for the connection to the Kafka cluster, in the format of Kafka's client.properties
    #[arg(long, env = "DIBS_LOG_CONFIG", value_name = "FILE")]
    log_config: Option<PathBuf>,
}

/// A copy of the data folder of a running server. It is like the disk after a power cut, so opening it repairs the last
/// batches. Dropping it deletes the files.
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

/// Whether another process has the folder open.
fn is_in_use(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(OpenError::Locked { .. }))
}

pub(crate) fn run(command: &MigrateCommand) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    // From now on, Ctrl-C ends the copying, so that a copy of the data folder is deleted.
    let mut stop_signals = runtime.block_on(async { StopSignals::new() })?;
    let client = |address: &str| client_config(address, command.log_config.as_deref());
    match (command.from.strip_prefix(CLUSTER_SCHEME), command.to.strip_prefix(CLUSTER_SCHEME)) {
        (None, Some(cluster)) => {
            let (data, client) = (Path::new(&command.from), client(cluster)?);
            let (store, copy) = match data::open_existing(data) {
                Err(error) if is_in_use(&error) => {
                    let copy = FolderCopy::create(data).context("cannot copy the data folder")?;
                    (data::open_existing(&copy.0)?, Some(copy))
                }
                opened => (opened?, None),
            };
            data::check_kind(&store, data, false)?;
            let is_stopped = copy.is_none();
            let copied = runtime.block_on(async {
                tokio::select! {
                    copied = dibs_cluster::copy_to_cluster(&store, client, is_stopped) => Ok(copied?),
                    () = stop_signals.recv() => bail!("interrupted. Run this command again: it copies the rest"),
                }
            })?;
            store.close()?;
            println!("copied {copied} records");
            if is_stopped && !data.join(SECRET_FILE).exists() {
                println!(
                    "The cluster has the whole log. Start the nodes with --log {} and the same secret as before",
                    command.to
                );
            } else if is_stopped {
                println!(
                    "The cluster has the whole log. Start the nodes with --log {} and the secret of this server: \
                     --secret-file with a copy of {}",
                    command.to,
                    data.join(SECRET_FILE).display()
                );
            } else {
                println!(
                    "The server is still running. Stop it, and run this command again: it copies the rest in a moment"
                );
            }
        }
        (Some(cluster), None) => {
            let client = client(cluster)?;
            let store = data::open(Path::new(&command.to), BTreeMap::new())?;
            data::check_kind(&store, Path::new(&command.to), false)?;
            let copied = runtime.block_on(async {
                tokio::select! {
                    copied = dibs_cluster::copy_from_cluster(client, &store) => Ok(copied?),
                    () = stop_signals.recv() => bail!("interrupted. Run this command again: it copies the rest"),
                }
            })?;
            store.close()?;
            println!("copied {copied} records. {} has the log up to the start of this command", command.to);
        }
        _ => bail!(
            "one of --from and --to must be a cluster, such as kafka://k1:9092, and the other one a folder"
        ),
    }
    Ok(())
}
