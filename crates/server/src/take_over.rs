//! The start of a server on a copy (docs/backup.md).

use std::{sync::Arc, time::Duration};

use dibs_flow::Flow;
use dibs_ledger::AnyLedger;
use dibs_takeover::{TakeOverError, settle_all, take_back_ledger, unsettled};
use tokio::{sync::watch, task::JoinHandle};

/// Delay before the ledger is asked again.
const RETRY: Duration = Duration::from_secs(1);
/// The same after a conflict, which only a person can end.
const RETRY_AFTER_CONFLICT: Duration = Duration::from_secs(60);

/// Takes back what the ledger knows of the lost end of the log, and then answers with `--missing-wins`.
pub(crate) struct TakeOver {
    pub(crate) flow: Arc<Flow>,
    pub(crate) ledger: Arc<AnyLedger>,
    pub(crate) missing_wins: Option<u64>,
}

impl TakeOver {
    /// Finishes the take-over now if the ledger is known to have the lost end. Otherwise a task does, as soon as the ledger answers.
    ///
    /// Until then, a coupon that was redeemed in the lost end could be redeemed again.
    pub(crate) async fn start(
        self,
        has_lost_end: bool,
        mut stopped: watch::Receiver<bool>,
    ) -> anyhow::Result<Option<JoinHandle<()>>> {
        if has_lost_end {
            match self.take_back().await {
                Ok(()) => return Ok(None),
                Err(TakeOverError::Ledger(error)) => tracing::warn!(%error, "the ledger is not available"),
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
