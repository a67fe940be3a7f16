//! When a running server erases: on request, or at the end of the retention period (docs/decisions/0024).
//!
//! A server with its own log stops its services first. A node of a cluster erases on a thread, and all nodes
//! pause when it has replaced the log.

use std::{collections::BTreeSet, fmt, fs, os::unix::net::UnixListener, sync::Arc, time::Duration};

use anyhow::{Context, bail, ensure};
use dibs_decide::Summary;
use dibs_erasure::{
    Erased, Eraser, Progress, QUIET_MINUTES, RecordCounts, Request, describe_skipped, skipped_campaigns,
};
use dibs_flow::{Flow, Journaled, Outcome, Work, now};
use dibs_http::App;
use dibs_ledger::{AnyLedger, Ledger};
use dibs_model::Timestamp;
use dibs_routes::{ErasureQueue, ErasureState};
use metrics::{counter, gauge};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

use crate::{
    cluster_erasure::ErasedLog,
    config::{Retention, ServerConfig},
    data,
    error::message,
    socket,
};

/// Time between two searches for campaigns whose retention period has ended.
const INTERVAL: Duration = Duration::from_secs(5);
/// Time between two attempts to remove old pages from an SQLite ledger.
const OLD_PAGES_INTERVAL: Duration = Duration::from_secs(2);
/// Shortest time between two pauses that nobody has asked for. Less than a day, so that each night has one.
const REST_SECONDS: u32 = 23 * 3_600;
/// Shortest time between two attempts to finish an interrupted erasure in a cluster.
const RETRY_SECONDS: u32 = 600;

/// The erasures of a server.
pub(crate) struct Erasures {
    /// The number of records of an erasure that the journal lacks. The log is closed while it runs.
    unrecorded: Option<u64>,
    eraser: Eraser,
    listener: Option<UnixListener>,
    /// Requests of the API.
    pub(crate) queue: Arc<ErasureQueue>,
    retention: Option<Retention>,
    progress: Progress,
    rests_until: Timestamp,
    /// `None` if the log is in the data directory.
    cluster: Option<ErasedLog>,
    /// The erasure that this node runs in its cluster. It lasts through the pause.
    running: Option<oneshot::Receiver<(Task, anyhow::Result<Erased>)>>,
    retries_at: Timestamp,
    /// The health of the erasures that nobody has asked for. The others report to their caller.
    pub(crate) health: dibs_health::Task,
}

/// An erasure that has begun.
struct Task {
    request: Request,
    /// `None` if nobody has asked for it.
    asker: Option<Asker>,
    at: Timestamp,
}

/// Who waits for the result of an erasure.
enum Asker {
    Command(socket::Asker),
    Api(Arc<ErasureQueue>),
}

impl Asker {
    fn answer(self, result: anyhow::Result<Erased>) {
        match (self, result) {
            (Asker::Command(command), result) => command.answer(result),
            (Asker::Api(queue), Ok(erased)) => {
                let RecordCounts { erased: records, left } = erased.total();
                queue.finish(ErasureState::Done { erased: records, left, detail: erased.result });
            }
            (Asker::Api(queue), Err(error)) => {
                let reason = error.downcast_ref().map_or("error", |busy: &Busy| busy.reason);
                queue.finish(ErasureState::Failed { reason, detail: message(&error) });
            }
        }
    }
}

/// Why the server cannot pause now.
#[derive(Debug)]
struct Busy {
    reason: &'static str,
    text: String,
}

impl fmt::Display for Busy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// How an erasure begins.
enum Begin {
    /// Contains the lock that makes backups wait, and the next configuration.
    Pause(fs::File, Box<ServerConfig>),
    InCluster(ErasedLog),
}

/// An erasure for which the server stops its services.
pub(crate) struct Pause {
    task: Task,
    _backups: fs::File,
}

impl Erasures {
    pub(crate) fn new(config: &ServerConfig) -> Erasures {
        Erasures {
            unrecorded: None,
            eraser: eraser_of(config),
            listener: None,
            queue: Arc::default(),
            retention: config.retention,
            progress: Progress::load(&config.data),
            rests_until: Timestamp(0),
            cluster: ErasedLog::of(config),
            running: None,
            retries_at: Timestamp(0),
            health: dibs_health::Task::default(),
        }
    }

    /// Listens for `dibs erase`. The server must have locked its data directory.
    pub(crate) fn listen(&mut self) {
        match socket::listen(&self.eraser.folder) {
            Ok(listener) => self.listener = Some(listener),
            Err(error) => {
                tracing::warn!(%error, "cannot open a Unix socket: stop this server for `dibs erase`")
            }
        }
    }

    /// Waits until the server must pause its services for an erasure. Returns the pause, and the
    /// configuration with which the server continues afterwards, which `next_config` makes.
    ///
    /// A node of a cluster erases on a background thread instead. There, this function starts each erasure,
    /// and never returns.
    pub(crate) async fn next(
        &mut self,
        flow: &Arc<Flow>,
        ledger: &AnyLedger,
        app: &App,
        next_config: impl Fn() -> anyhow::Result<ServerConfig>,
    ) -> (Pause, ServerConfig) {
        let mut last_reported_error = String::new();
        loop {
            self.conclude_running().await;
            flow.replayed().await;

            // `asker` waits for the result. It is `None` if the server erases by itself: at the end of the
            // retention period, or to finish an interrupted erasure.
            let (mut request, asker) = tokio::select! {
                (request, asker) = self.asked() => (request, Some(Asker::Command(asker))),
                user = self.queue.next_user() => {
                    (Request { user: vec![user], ..Request::default() }, Some(Asker::Api(self.queue.clone())))
                }
                request = self.due(flow) => (request, None),
                () = self.interrupted(flow) => (Request::default(), None),
                never = self.remove_old_pages() => match never {},
            };

            let prepare = async {
                check(&request, flow, ledger, app).await?;
                if !request.dry_run {
                    timeout(2 * INTERVAL, self.eraser.check_writable())
                        .await
                        .context("the ledger does not respond")??;
                }
                let config = next_config().context("the server could not continue after its pause")?;
                end_links(&mut request, app).await?;
                anyhow::Ok(match &self.cluster {
                    Some(cluster) => Begin::InCluster(cluster.clone()),
                    None => Begin::Pause(self.eraser.hold_backups().await?, Box::new(config)),
                })
            };
            let prepared = prepare.await;

            let task = Task { request, asker, at: now() };
            match prepared {
                Ok(Begin::Pause(_backups, config)) => return (Pause { task, _backups }, *config),
                Ok(Begin::InCluster(cluster)) => self.spawn(task, cluster, flow.clone()),
                Err(error) => match task.asker {
                    Some(asker) => asker.answer(Err(error.context("nothing was erased"))),
                    None => self.report_postponed(&error, &mut last_reported_error),
                },
            }
        }
    }

    /// Waits for the erasure that runs in the cluster, if there is one.
    async fn conclude_running(&mut self) {
        let Some(running) = &mut self.running else { return };
        let ended = running.await;
        self.running = None;

        // After a panic, the command gets no response.
        if let Ok((task, result)) = ended {
            self.conclude(task, result);
        }
    }

    /// Reports why a scheduled erasure cannot begin, unless that was `reported` last.
    fn report_postponed(&self, error: &anyhow::Error, reported: &mut String) {
        if *reported == message(error) {
            return;
        }
        *reported = message(error);

        if error.is::<Busy>() {
            self.health.progress();
        } else {
            self.health.fail(&*reported);
        }
        tracing::warn!("the erasure of old campaigns is postponed: {reported}");
    }

    /// Starts an erasure in the cluster. It needs a runtime of its own, because the pause ends that of the
    /// services.
    fn spawn(&mut self, task: Task, cluster: ErasedLog, flow: Arc<Flow>) {
        let (eraser, (done, running)) = (self.eraser.clone(), oneshot::channel());
        let erase = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let erasing = cluster.erase(&eraser, flow, &task.request);
            let result = runtime.map_err(Into::into).and_then(|runtime| runtime.block_on(erasing));
            // An error means that the node has stopped.
            let _ = done.send((task, result));
        };
        match std::thread::Builder::new().name("dibs-erase".into()).spawn(erase) {
            Ok(_) => self.running = Some(running),
            Err(error) => tracing::error!(%error, "cannot start the thread of an erasure"),
        }
    }

    /// Waits until an erasure in the cluster has ended half-way, and this node is the one to finish it.
    async fn interrupted(&self, flow: &Flow) {
        let Some(cluster) = &self.cluster else { return std::future::pending().await };
        cluster.interrupted(|| flow.is_assigned(0) && now() >= self.retries_at).await;
    }

    /// Finishes the part of an erasure that another reader of the ledger has prevented.
    async fn remove_old_pages(&self) -> ! {
        let mut reported = String::new();
        loop {
            sleep(OLD_PAGES_INTERVAL).await;
            match self.eraser.remove_old_pages().await.map_err(|error| message(&error)) {
                Err(why) if why != reported => {
                    tracing::warn!("old pages of the ledger still have erased ids: {why}. Trying again");
                    reported = why;
                    self.health.fail(format!("old pages of the ledger still have erased ids: {reported}"));
                }
                Ok(()) if !reported.is_empty() => {
                    tracing::info!("the old pages of the ledger were removed");
                    reported.clear();
                    self.health.progress();
                }
                Ok(()) | Err(_) => {}
            }
        }
    }

    async fn asked(&self) -> (Request, socket::Asker) {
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
    /// Meanwhile, it warns once of each old campaign that it skips.
    async fn due(&self, flow: &Flow) -> Request {
        let Some(retention) = self.retention else { return std::future::pending().await };
        let mut reported_skipped = BTreeSet::new();
        loop {
            sleep(INTERVAL).await;
            let now = now();

            // A campaign is due if its retention period is over, and no earlier erasure has covered it.
            let is_due = |campaign: Summary| {
                campaign.closes_at.plus_days(retention.days.into()) <= now && !self.progress.covers(campaign)
            };
            let mut due_campaigns = 0;
            let mut skipped = BTreeSet::new();
            // In a cluster, the node that is assigned partition 0 erases for all. Only that node knows what
            // it has erased.
            if flow.is_assigned(0) {
                for partition in flow.partitions() {
                    due_campaigns += partition
                        .state()
                        .campaigns()
                        .iter()
                        .filter(|campaign| is_due(campaign.summary()))
                        .count();
                    skipped.extend(skipped_campaigns(&partition.state(), retention.days));
                }
            }

            let newly_skipped = &skipped - &reported_skipped;
            if let Some(sentence) = describe_skipped(&newly_skipped) {
                tracing::warn!("{sentence}");
            }
            reported_skipped = skipped;

            gauge!("dibs_erasure_due_campaigns").set(due_campaigns as f64);
            if due_campaigns > 0 && now >= self.rests_until && retention.allows_pause_at(now) {
                return Request { after_days: Some(retention.days), ..Request::default() };
            }
        }
    }

    /// Erases, after the server has closed its log and its ledger. Returns when it can open them again.
    pub(crate) async fn run(&mut self, pause: Pause) {
        let result = self.eraser.erase(&pause.task.request).await;
        self.conclude(pause.task, result);
        while let Err(error) = self.eraser.finish_interrupted().await {
            tracing::error!("{}", message(&error));
            sleep(INTERVAL).await;
        }
    }

    /// Adds the latest erasure to the journal, whoever has asked for it. Blocks for a disk write.
    pub(crate) fn record(&mut self, flow: &Flow) {
        let Some(records) = self.unrecorded.take() else { return };
        let work = Work { action: "erase".into(), count: Some(records), ..Default::default() };
        let entry = Journaled::begin(format!("{:016x}", now().0), "", work);
        if let Err(error) = flow.settings().write_journal(&Journaled { outcome: Outcome::Done, ..entry }) {
            tracing::warn!(%error, "the journal lacks an erasure");
        }
    }

    /// Reports the result of an erasure, and remembers when the next automatic one may begin. `asker` is the
    /// command or API request that waits for the result. It is `None` for an automatic erasure.
    fn conclude(&mut self, Task { request, asker, at }: Task, result: anyhow::Result<Erased>) {
        // A dry run has changed nothing, so it is only answered.
        let asker = match asker {
            Some(asker) if request.dry_run => return asker.answer(result),
            asker => asker,
        };

        counter!("dibs_erasures_total", "result" => if result.is_ok() { "done" } else { "failed" })
            .increment(1);
        match &result {
            Ok(erased) => {
                let RecordCounts { erased: records, left } = erased.total();
                tracing::info!(records, left, ms = now().0 - at.0, "user ids were erased");
                self.unrecorded = Some(records);
            }
            Err(error) => tracing::error!("{}", message(error)),
        }

        // A requested erasure returns its error to the asker, so that error does not affect the server's
        // health.
        if asker.is_none() || result.is_ok() {
            self.health.report(&result);
        }
        if result.is_ok()
            && let Some(days) = request.after_days
        {
            self.save(Progress { at: at.0, days });
        }

        match asker {
            Some(asker) => asker.answer(result),
            // An erasure at the end of the retention period is followed by a rest, even if it has failed.
            None if request.after_days.is_some() => self.rests_until = at.plus_seconds(REST_SECONDS),
            // The server has tried to finish an interrupted erasure.
            None if result.is_err() => self.retries_at = now().plus_seconds(RETRY_SECONDS),
            None => {}
        }
    }

    fn save(&mut self, progress: Progress) {
        self.progress = progress;
        gauge!("dibs_erasure_due_campaigns").set(0);
        progress.save(&self.eraser.folder);
    }
}

/// Returns the eraser of a server's folder and ledger.
pub(crate) fn eraser_of(config: &ServerConfig) -> Eraser {
    data::eraser(&config.data, config.ledger.clone(), config.ledger_server.password.clone())
}

/// Withdraws the personal links of the users, because an attempt would store an id again. Adds the ids as the
/// links spell them.
async fn end_links(request: &mut Request, app: &App) -> anyhow::Result<()> {
    app.flow.refresh_settings().await?;
    let users =
        |or_lost| Vec::from_iter(request.user.iter().flat_map(|given| app.link_users(given, or_lost)));
    let tags = Vec::from_iter(users(true).iter().map(|user| app.user_link_tag(user)));
    request.user.extend(users(false));
    if tags.is_empty() || request.dry_run {
        return Ok(());
    }
    let flow = app.flow.clone();
    let withdrawn = tokio::task::spawn_blocking(move || flow.settings().withdraw_links(&tags)).await?;
    withdrawn.context("cannot withdraw the personal links")
}

/// Rejects a pause that would disturb an event or have no result.
async fn check(request: &Request, flow: &Flow, ledger: &AnyLedger, app: &App) -> anyhow::Result<()> {
    if !flow.is_in_cluster() {
        request.check_without_kafka()?;
        ensure!(
            !request.dry_run,
            "a server does not pause for a dry run. Try it on a copy from `dibs backup`"
        );
    }
    // Another node may have closed the campaign a moment ago.
    flow.catch_up(None).await?;
    request.check_campaigns(|id| Some(flow.partition(id).state().campaign(id)?.summary()))?;
    if let Some(id) = flow.next_opening(QUIET_MINUTES * 60) {
        let text = format!("{id} opens within {QUIET_MINUTES} minutes. The server can pause after that");
        bail!(Busy { reason: "opening_soon", text });
    }
    if app.is_in_rush() {
        bail!(Busy {
            reason: "rush",
            text: "many people are claiming. The server can pause when the rush is over".into()
        });
    }
    let position = timeout(INTERVAL, ledger.next_offset(0)).await.context("the ledger does not respond")?;
    position.map(drop).context("the ledger is not available")
}
