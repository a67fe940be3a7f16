//! The start of a server on a copy (docs/backup.md).

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::Context;
use dibs_flow::Flow;
use dibs_ledger::AnyLedger;
use dibs_model::Timestamp;
use dibs_takeover::{TakeOverError, record_restore, settle_all, take_back_ledger, unsettled};
use tokio::{sync::watch, task::JoinHandle};

/// Delay before the ledger is asked again.
const RETRY: Duration = Duration::from_secs(1);
/// The same after a conflict, which only a person can end.
const RETRY_AFTER_CONFLICT: Duration = Duration::from_secs(60);

/// Tells the log if the folder is a copy that no server has continued yet, and returns whether it is.
///
/// Nothing else may send commands before.
pub(crate) async fn record_if_restored(flow: &Flow, folder: &Path) -> anyhow::Result<bool> {
    let Some(mark) = dibs_backup::restored(folder)? else { return Ok(false) };
    let since = Some(Timestamp(mark.time)).filter(|time| time.0 > 0);
    record_restore(flow, since).await.context("the log cannot record that it was restored")?;
    tracing::warn!(
        "this data folder is a copy, and may lack the last wins of the original. See `dibs take-over show`"
    );
    dibs_backup::forget_restore(folder)?;
    Ok(true)
}

/// Takes back what the ledger knows of the lost end of the log, and then answers with `--missing-wins`.
pub(crate) struct TakeOver {
    pub(crate) flow: Arc<Flow>,
    pub(crate) ledger: Arc<AnyLedger>,
    pub(crate) missing_wins: Option<u64>,
}

impl TakeOver {
    /// Finishes the take-over now if `is_due`. Otherwise a task does, as soon as the ledger answers.
    ///
    /// Until then, a coupon that was redeemed in the lost end could be redeemed again.
    pub(crate) async fn start(
        self,
        is_due: bool,
        mut stopped: watch::Receiver<bool>,
    ) -> anyhow::Result<Option<JoinHandle<()>>> {
        if is_due {
            match self.take_back().await {
                Ok(()) => return Ok(None),
                Err(TakeOverError::Ledger(error)) => tracing::warn!(%error, "the ledger is not available"),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(Some(tokio::spawn(async move {
            tokio::select! {
                () = self.retry() => {}
                _ = stopped.wait_for(|is_stopped| *is_stopped) => {}
            }
        })))
    }

    async fn retry(&self) {
        if let Err(error) = self.settle().await {
            tracing::error!(%error, "--missing-wins has not been applied");
        }
        while let Err(error) = self.take_back().await {
            // The issuer reports a ledger that is not available.
            let is_passing = matches!(error, TakeOverError::Ledger(_));
            if !is_passing {
                tracing::error!("the wins in the ledger cannot be taken back: {error}");
            }
            tokio::time::sleep(if is_passing { RETRY } else { RETRY_AFTER_CONFLICT }).await;
        }
    }

    async fn take_back(&self) -> Result<(), TakeOverError> {
        let coupons = take_back_ledger(&self.flow, &*self.ledger).await?;
        if coupons > 0 {
            tracing::warn!(coupons, "the log has taken back what only the ledger knew");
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
