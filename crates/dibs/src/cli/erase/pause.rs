//! When a running server pauses for an erasure: on request, or at the end of the retention period (docs/decisions/0024).

use std::{
    fs,
    os::unix::net::UnixListener,
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use dibs_decide::Summary;
use dibs_flow::{Flow, now};
use dibs_http::App;
use dibs_ledger::{AnyLedger, Ledger};
use dibs_model::Timestamp;
use metrics::{counter, gauge};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::{
    eraser::{Eraser, Request},
    socket::{self, Asker},
};
use crate::{
    cli::outcome::message,
    config::{Retention, ServerConfig},
};

/// File in the data folder with the [`Progress`]. Without it, the server only erases once more.
const PROGRESS_FILE: &str = "erasure.state";
/// Time between two searches for campaigns whose retention period has ended.
const INTERVAL: Duration = Duration::from_secs(5);
/// Shortest time between two pauses that nobody has asked for. Less than a day, so that each night has one.
const REST_SECONDS: u32 = 23 * 3_600;
/// No pause begins this long before an opening.
const QUIET_MINUTES: u32 = 10;

/// The latest erasure at the end of the retention period.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Progress {
    /// Its start, in ms since 1970.
    at: i64,
    /// The retention period at that time.
    days: u16,
}

impl Progress {
    fn covers(self, campaign: Summary) -> bool {
        campaign.closes_at.plus_days(self.days.into()).max(campaign.touched_at) < Timestamp(self.at)
    }
}

/// The erasures of a server.
pub(in crate::cli) struct Erasures {
    eraser: Eraser,
    listener: Option<UnixListener>,
    retention: Option<Retention>,
    progress: Progress,
    rests_until: Timestamp,
}

/// An erasure for which the server stops its services.
pub(in crate::cli) struct Pause {
    request: Request,
    /// `None` at the end of the retention period.
    asker: Option<Asker>,
    _backups: fs::File,
}

impl Erasures {
    pub(in crate::cli) fn new(config: &ServerConfig) -> Erasures {
        let progress = fs::read(config.data.join(PROGRESS_FILE)).unwrap_or_default();
        Erasures {
            eraser: Eraser::of(config),
            listener: None,
            retention: config.retention,
            progress: serde_json::from_slice(&progress).unwrap_or_default(),
            rests_until: Timestamp(0),
        }
    }

    /// Listens for `dibs erase`. The server must have locked its data folder.
    pub(in crate::cli) fn listen(&mut self) {
        match socket::listen(&self.eraser.folder) {
            Ok(listener) => self.listener = Some(listener),
            Err(error) => {
                tracing::warn!(%error, "cannot open a Unix socket: stop this server for `dibs erase`")
            }
        }
    }

    /// Waits until an erasure can begin. `next_config` makes the configuration with which the server continues afterwards.
    pub(in crate::cli) async fn next(
        &self,
        flow: &Flow,
        ledger: &AnyLedger,
        app: &App,
        next_config: impl Fn() -> anyhow::Result<ServerConfig>,
    ) -> (Pause, ServerConfig) {
        flow.replayed().await;
        let mut reported = String::new();
        loop {
            let (request, asker) = tokio::select! {
                (request, asker) = self.asked() => (request, Some(asker)),
                request = self.due(flow) => (request, None),
            };
            let prepare = async {
                check(&request, flow, ledger, app).await?;
                let config = next_config().context("the server could not continue after its pause")?;
                anyhow::Ok((self.eraser.hold_backups().await?, config))
            };
            match (prepare.await, asker) {
                (Ok((_backups, config)), asker) => return (Pause { request, asker, _backups }, config),
                (Err(error), Some(asker)) => asker.answer(Err(error.context("nothing was erased"))),
                (Err(error), None) if reported != message(&error) => {
                    reported = message(&error);
                    tracing::warn!("the erasure of old campaigns is postponed: {reported}");
                }
                (Err(_), None) => {}
            }
        }
    }

    async fn asked(&self) -> (Request, Asker) {
        let Some(listener) = &self.listener else { return std::future::pending().await };
        loop {
            match socket::accept(listener).await {
                Ok(asked) => return asked,
                Err(error) => tracing::warn!("a request to erase is ignored: {error}"),
            }
            sleep(INTERVAL).await;
        }
    }

    /// Waits until the retention period of a campaign has ended, and the time of day allows a pause.
    async fn due(&self, flow: &Flow) -> Request {
        let Some(retention) = self.retention else { return std::future::pending().await };
        loop {
            sleep(INTERVAL).await;
            let (now, mut due) = (now(), 0);
            let is_due =
                |c: Summary| c.closes_at.plus_days(retention.days.into()) <= now && !self.progress.covers(c);
            for partition in flow.partitions() {
                due += partition.state().campaigns().iter().filter(|c| is_due(c.summary())).count();
            }
            gauge!("dibs_erasure_due_campaigns").set(due as f64);
            if due > 0 && now >= self.rests_until && retention.allows_pause_at(now) {
                return Request { after_days: Some(retention.days), ..Request::default() };
            }
        }
    }

    /// Erases, after the server has closed its log and its ledger. Returns when it can open them again.
    pub(in crate::cli) async fn run(&mut self, pause: Pause) {
        let (start, at) = (Instant::now(), now());
        let result = self.eraser.erase(&pause.request).await;
        counter!("dibs_erasures_total", "result" => if result.is_ok() { "done" } else { "failed" })
            .increment(1);
        match &result {
            Ok(erased) => {
                let records: u64 = erased.report.values().map(|records| records.erased).sum();
                let left: u64 = erased.report.values().map(|records| records.left).sum();
                tracing::info!(
                    records,
                    left,
                    ms = start.elapsed().as_millis() as u64,
                    "user ids were erased"
                );
            }
            Err(error) => tracing::error!("{}", message(error)),
        }
        if let Some(days) = pause.request.after_days.filter(|_| result.is_ok()) {
            self.save(Progress { at: at.0, days });
        }
        match pause.asker {
            Some(asker) => asker.answer(result),
            None => self.rests_until = at.plus_seconds(REST_SECONDS),
        }
        while let Err(error) = self.eraser.finish_interrupted().await {
            tracing::error!("{}", message(&error));
            sleep(INTERVAL).await;
        }
    }

    fn save(&mut self, progress: Progress) {
        self.progress = progress;
        gauge!("dibs_erasure_due_campaigns").set(0);
        let json = serde_json::to_vec(&progress).expect("numbers are JSON");
        if let Err(error) = fs::write(self.eraser.folder.join(PROGRESS_FILE), json) {
            tracing::warn!(%error, "cannot write {PROGRESS_FILE}: the erasure is repeated after the next start");
        }
    }
}

/// Refuses a pause that would disturb an event or have no result.
async fn check(request: &Request, flow: &Flow, ledger: &AnyLedger, app: &App) -> anyhow::Result<()> {
    ensure!(!flow.is_in_cluster(), "the records of a Kafka cluster cannot be changed");
    ensure!(!request.dry_run, "a server does not pause for a dry run. Try it on a copy from `dibs backup`");
    request.check_campaigns(|id| Some(flow.partition(id).state().campaign(id)?.summary()))?;
    if let Some(id) = flow.next_opening(QUIET_MINUTES * 60) {
        bail!("{id} opens within {QUIET_MINUTES} minutes. The server can pause after that");
    }
    ensure!(!app.is_in_rush(), "many people are claiming. The server can pause when the rush is over");
    let position = timeout(INTERVAL, ledger.next_offset(0)).await.context("the ledger does not answer")?;
    position.map(drop).context("the ledger is not available")
}
