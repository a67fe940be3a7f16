//! The start of a server on a backup (docs/disaster-recovery.md).

use std::{fmt::Display, os::unix::fs::MetadataExt, sync::Arc, time::Duration};

use anyhow::{Context, anyhow};
use dibs_flow::{Clock, Flow, Heartbeat};
use dibs_ledger::{AnyLedger, Ledger, LedgerError, OpenError};
use dibs_log::folder::RECEIPTS_FILE;
use dibs_sql::DatabaseUrl;
use dibs_takeover::{TakeOverError, settle_all, sign_unissued_wins, take_back_ledger, unsettled};
use tokio::{sync::watch, task::JoinHandle};

use crate::{
    config::ServerConfig,
    data,
    ledger::open_ledger,
    memory,
    standby::{LedgerAway, Standby},
};

/// How long a restored server waits for its ledger to open, before it reports the ledger as unavailable.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before the ledger is asked again.
pub(crate) const RETRY: Duration = Duration::from_secs(1);
/// Delay before a failover is tried again, after a failure that is not the ledger's.
const RETRY_AFTER_FAILURE: Duration = Duration::from_secs(60);

/// How a server uses a ledger that a standby can use too.
pub(crate) struct SharedLedger {
    pub(crate) heartbeat: Arc<Heartbeat>,
    /// Whether this server may delete the ledger's records that its log lacks.
    pub(crate) may_discard: bool,
}

/// Recovers the data directory if it may lack the end of its log. Returns `None` if the ledger is not shared.
pub(crate) async fn prepare_folder(config: &ServerConfig) -> anyhow::Result<Option<SharedLedger>> {
    let is_restored = dibs_backup::may_lack_end(&config.data) && config.cluster.is_none();
    let Some(heartbeat) = heartbeat_of(config)? else {
        is_restored.then(|| data::record_restore(&config.data, &Clock::default())).transpose()?;
        return Ok(None);
    };
    let is_compared = is_restored && take_over_copy(config, &heartbeat).await?;
    // A folder from a drill has used another ledger. A leftover `--missing-wins` must not discard the
    // production ledger's records.
    let is_given_up =
        config.missing_wins.is_some() && (is_restored || memory::has_same_ledger(config) == Some(true));
    Ok(Some(SharedLedger { heartbeat, may_discard: is_compared || is_given_up }))
}

fn heartbeat_of(config: &ServerConfig) -> anyhow::Result<Option<Arc<Heartbeat>>> {
    if config.cluster.is_some() || memory::has_own_ledger(config) {
        return Ok(None);
    }

    data::create_folder(&config.data)?;
    let folder = config.data.metadata().with_context(|| format!("cannot read {}", config.data.display()))?;
    let machine = rustix::system::uname();
    let path = std::path::absolute(&config.data)?;

    // The lock of the folder allows one server at a time under one running kernel. A clone of the machine has
    // another boot id.
    let boot = match std::fs::read_to_string("/proc/sys/kernel/random/boot_id") {
        Ok(id) => id.trim().to_owned(),
        Err(_) => getrandom::u64()?.to_string(),
    };
    let name = machine.nodename().to_string_lossy();
    let holder = format!("{name}:{}#{}-{}-{boot}", path.display(), folder.dev(), folder.ino());
    Ok(Some(Arc::new(Heartbeat::new(&holder, config.displaces))))
}

/// Recovers the records that the backup in the data directory lacks from the shared ledger, and marks the log
/// as restored.
///
/// Returns `true` if the backup was compared with the ledger. Returns `false` if the ledger is unavailable,
/// and the backup continues without it.
async fn take_over_copy(config: &ServerConfig, heartbeat: &Heartbeat) -> anyhow::Result<bool> {
    let folder = &*config.data;
    let clock = Clock::default();
    let ledger = open_ledger(&config.ledger, &config.ledger_server, config.coupon_table.clone())?;
    let standby = Standby {
        folder,
        ledger: &ledger,
        secret: config.secret.clone(),
        heartbeat,
        has_event_topic: config.events.as_ref().is_some_and(|events| events.own_topic().is_some()),
        accepts_gap: config.missing_wins.is_some(),
        // An empty ledger under another name suggests a wrong `--ledger`. A new SQLite file is accepted,
        // because a recovery drill may use one.
        refuses_empty_ledger: data::needs_tail(folder)
            && memory::has_same_ledger(config) == Some(false)
            && !matches!(config.ledger, DatabaseUrl::Sqlite(_)),
        clock: clock.clone(),
    };

    let recovery = match tokio::time::timeout(OPEN_TIMEOUT, ledger.ready()).await {
        Ok(Ok(())) => standby.take_over().await,
        Ok(Err(error)) => Err(error).context("cannot open the ledger"),
        Err(timeout) => Err(timeout).with_context(|| format!("{} is still being opened", config.ledger)),
    };
    let _ = tokio::time::timeout(RETRY, ledger.close()).await;

    match recovery {
        Err(error) if !is_transient_error(&error) => Err(error),
        // The ledger is unavailable for now. The server must wait for it if it has the end of the log, unless
        // the operator has given up those records with `--missing-wins`.
        Err(error) if data::needs_tail(folder) && config.missing_wins.is_none() => {
            Err(error.context(LedgerAway))
        }
        Err(error) => {
            tracing::warn!(
                "{}. This backup continues without the records in the ledger",
                crate::message(&error)
            );
            data::record_restore(folder, &clock).map(|()| false)
        }
        Ok(()) => Ok(true),
    }
}

/// Whether the error is transient, so that a retry may succeed.
fn is_transient_error(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| {
        cause.is::<tokio::time::error::Elapsed>()
            || cause.downcast_ref().is_some_and(OpenError::is_transient)
            || matches!(cause.downcast_ref(), Some(LedgerError::Transient { .. }))
    })
}

/// Writes the receipts of the wins that the ledger may lack to the data directory. Returns `reason` as an
/// error that names this file.
pub(crate) async fn save_receipts(flow: &Flow, reason: &(dyn Display + Sync)) -> anyhow::Error {
    flow.replayed().await;
    let receipts = sign_unissued_wins(flow);
    if receipts.is_empty() {
        return anyhow!("{reason}");
    }
    match flow.store().put_file(RECEIPTS_FILE, (receipts.join("\n") + "\n").as_bytes()) {
        Ok(()) => anyhow!(
            "{reason}. The ledger may lack wins of this server. Give the other server the file {RECEIPTS_FILE} of this data directory, \
             with `dibs take-over receipts`"
        ),
        Err(error) => anyhow!("{reason}. The receipts of this server's wins cannot be written: {error}"),
    }
}

/// Recovers lost changes from the rows of the ledger, and then settles the campaigns with `--missing-wins`.
pub(crate) struct TakeOver {
    pub(crate) flow: Arc<Flow>,
    pub(crate) ledger: Arc<AnyLedger>,
    pub(crate) missing_wins: Option<u64>,
}

impl TakeOver {
    /// Finishes the failover now if the ledger is known to have lost changes. Otherwise a task does, as soon
    /// as the ledger responds.
    ///
    /// Until then, a coupon can be spent twice. Example: the backup is from 12:00, and rank 7 was redeemed at
    /// 12:01. This server accepts a second redemption of rank 7 until it has recovered the first one.
    pub(crate) async fn start(
        self,
        has_lost_end: bool,
        mut stopped: watch::Receiver<bool>,
    ) -> anyhow::Result<Option<JoinHandle<()>>> {
        if has_lost_end {
            match self.take_back().await {
                Ok(()) => return Ok(None),
                Err(TakeOverError::Ledger(error)) => tracing::warn!(%error, "the ledger is not available"),
                Err(error @ TakeOverError::Conflict(_)) => {
                    return Err(save_receipts(&self.flow, &error).await);
                }
                Err(error) => return Err(error.into()),
            }
        }
        self.settle().await?;
        Ok(Some(tokio::spawn(async move {
            tokio::select! {
                () = self.retry() => {}
                _ = stopped.wait_for(|is_stopped| *is_stopped) => {}
            }
        })))
    }

    async fn retry(&self) {
        while let Err(error) = self.take_back().await {
            let delay = match error {
                // The issuer reports a ledger that is not available.
                TakeOverError::Ledger(_) => RETRY,
                // Stop the server, or it would oversell. Example: the log has 60 of 100 wins, and the ledger
                // has 70. If those 10 cannot be recovered, the server could sell 40 units although only 30
                // remain.
                TakeOverError::Conflict(_) => return self.flow.fail_with_conflict(error.to_string()),
                error => {
                    tracing::error!("the wins in the ledger cannot be recovered: {error}");
                    RETRY_AFTER_FAILURE
                }
            };
            tokio::time::sleep(delay).await;
        }
    }

    async fn take_back(&self) -> Result<(), TakeOverError> {
        if let Some(obstacle) = self.flow.find_obstacle(&*self.ledger).await? {
            return Err(obstacle.into());
        }
        let coupons = take_back_ledger(&self.flow, &*self.ledger).await?;
        if coupons > 0 {
            tracing::warn!(coupons, "the log has recovered the coupons that only the ledger had");
        }
        self.settle().await?;
        let waiting = unsettled(&self.flow).iter().filter(|campaign| campaign.waits).count();
        if waiting > 0 {
            tracing::warn!(
                campaigns = waiting,
                "campaigns are paused since a restore. See `dibs take-over show`"
            );
        }
        Ok(())
    }

    async fn settle(&self) -> Result<(), TakeOverError> {
        match self.missing_wins {
            Some(units) => Ok(settle_all(&self.flow, units).await?),
            None => Ok(()),
        }
    }
}
