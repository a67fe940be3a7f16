//! The whole pipeline over one data directory and one ledger.

mod codes;

use std::{
    collections::{BTreeSet, HashSet},
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::Duration,
};

use dibs_coupon::{Codes, receipt::ReceiptSigner};
use dibs_health::{Health, Task, TaskKind};
use dibs_keys::Secret;
use dibs_ledger::{AnyLedger, CouponTable, Ledger};
use dibs_log::{
    Store,
    folder::{REPLACED_FILE, TAIL_KEY_FILE},
    records::RecordError,
};
use dibs_model::CampaignId;
use metrics::gauge;
use tokio::{runtime::Handle, sync::watch};

use crate::{
    clock::Clock,
    code_import::CodeImport,
    config::FlowConfig,
    continuity::{
        heartbeat::Heartbeat,
        identity::{CompareError, Mismatch, compare_unnamed},
        tail::Tail,
    },
    decider::{self, StepError},
    error::FlowError,
    issuer::{
        IssueError, Issuer, IssuerStorage, RunMode, SharedLedger,
        supervisor::Supervisor,
        throttle::{IssueLimit, Throttle, Turn},
        transit::Publish,
    },
    partition::{Partition, append_queue::CommandError, reach_end, user_column::UserColumn},
    settings::Settings,
    storage::{
        archive::{has_archived_codes, new_archive},
        remote::RemoteLog,
        snapshot::{self, initial_state},
        topics::{CLAIMS_TOPIC, CODES_TOPIC, Place, SETTINGS_TOPIC, create_topic, partition_of, places},
    },
};

/// Maximum number of unwritten records for which a stop waits. The rate limits lower it to one transaction.
const BACKLOG_RECORDS: usize = 5_000;
/// How long a stop waits in spite of a backlog. Customers are rejected meanwhile.
const BACKLOG_GRACE: Duration = Duration::from_millis(250);

const RESTORE_ADVICE: &str = "Restore the data directory from a backup; see docs/failure-model.md";

/// The running pipeline.
pub struct Flow {
    partitions: Vec<Arc<Partition>>,
    codes: Arc<Codes>,
    /// Hashes the facts that identify a person.
    pub(crate) secret: Secret,
    settings: Arc<Settings>,
    receipt_signer: Arc<ReceiptSigner>,
    throttle: Arc<Throttle>,
    store: Arc<Store>,
    clock: Clock,
    import: Arc<CodeImport>,
    deciders: Mutex<Vec<JoinHandle<()>>>,
    /// The error after which the process must end.
    failed: watch::Sender<Option<String>>,
    /// Whether the ledger has wins that this log cannot take.
    has_conflict: AtomicBool,
    /// Caches [`Flow::is_replayed`], which never becomes false again.
    replayed: AtomicBool,
    issuer_mode: watch::Sender<RunMode>,
    /// Partitions whose coupons this process writes.
    assigned: watch::Sender<BTreeSet<u32>>,
    cluster: Option<Arc<dyn RemoteLog>>,
    issue_grace: Duration,
    stores_events: bool,
    publish: Option<Publish>,
    shared_ledger: Option<Arc<SharedLedger>>,
    health: Health,
    /// Set if claims must fit the shop's table.
    user_column: OnceLock<UserColumn>,
}

impl Flow {
    /// Opens the pipeline and starts a decider thread for each partition. Replays the log in the background.
    pub fn start(store: Arc<Store>, secret: &Secret, config: &FlowConfig) -> Result<Flow, FlowError> {
        Flow::open(store, secret, config)?.start_deciders()
    }

    /// Like [`Flow::start`], for a shared log. `store` has a replica of it, which the caller keeps up to
    /// date. The replicas of `dibs.settings` and `dibs.codes` must be complete.
    pub fn start_in_cluster(
        store: Arc<Store>,
        cluster: Arc<dyn RemoteLog>,
        secret: &Secret,
        config: &FlowConfig,
    ) -> Result<Flow, FlowError> {
        Flow::open_in_cluster(store, cluster, secret, config)?.start_deciders()
    }

    fn start_deciders(self) -> Result<Flow, FlowError> {
        let mut deciders = self.deciders.lock().expect("no panic while locked");
        for partition in self.partitions.iter().cloned() {
            let thread = std::thread::Builder::new().name(format!("dibs-decide-{}", partition.number));
            let failed = self.failed.clone();
            let spawned = thread.spawn(move || run_decider(&partition, &failed));
            deciders.push(spawned.map_err(FlowError::Thread)?);
        }
        drop(deciders);
        Ok(self)
    }

    /// Opens the pipeline without threads. The caller runs a [`crate::Decider`] for each partition.
    pub fn open(store: Arc<Store>, secret: &Secret, config: &FlowConfig) -> Result<Flow, FlowError> {
        Flow::open_with(store, None, secret, config)
    }

    /// Like [`Flow::open`], for a shared log.
    pub fn open_in_cluster(
        store: Arc<Store>,
        cluster: Arc<dyn RemoteLog>,
        secret: &Secret,
        config: &FlowConfig,
    ) -> Result<Flow, FlowError> {
        Flow::open_with(store, Some(cluster), secret, config)
    }

    /// Opens the topics, settings, codes and partitions of a data directory. `cluster` is the shared log, or
    /// `None` for a single server.
    fn open_with(
        store: Arc<Store>,
        cluster: Option<Arc<dyn RemoteLog>>,
        secret: &Secret,
        config: &FlowConfig,
    ) -> Result<Flow, FlowError> {
        create_topic(&store, CLAIMS_TOPIC, config.partitions)?;
        create_topic(&store, CODES_TOPIC, 1)?;
        let settings = Settings::open(&store, cluster.clone(), secret, config)?;
        if cluster.is_some() {
            settings.fix_partitions(places(&store).count())?;
        }

        let codes = Arc::new(Codes::with_log(secret.clone(), store.partition(CODES_TOPIC, 0)));
        let partitions = Vec::from_iter(
            places(&store)
                .map(|place| Arc::new(open_partition(&store, place, cluster.clone(), &codes, config))),
        );

        // The snapshots tell which campaigns are archived. Their codes stay on the disk.
        let import = Arc::new(CodeImport::new(&store, cluster.clone(), config.clock.clone(), codes.clone()));
        let archived = campaigns_with_archived_codes(&partitions);
        import.catch_up_without(&|campaign| archived.contains(campaign))?;

        // A node of a cluster waits for its assignment.
        let assigned = match cluster {
            None => partitions.iter().map(|partition| partition.number).collect(),
            Some(_) => BTreeSet::new(),
        };

        let health = Health::default();
        for partition in &partitions {
            let subject = format!("partition {}", partition.number);
            health.add(TaskKind::Decider, &subject, &partition.task);
            health.add(TaskKind::Issuer, &subject, &partition.issuance.task);
        }

        Ok(Flow {
            health,
            partitions,
            secret: secret.clone(),
            settings: Arc::new(settings),
            receipt_signer: Arc::new(ReceiptSigner::new(secret)),
            throttle: Arc::new(
                Throttle::new(config.issue_rate, config.ledger_latency).with_delay(config.issue_delay),
            ),
            import,
            codes,
            store,
            clock: config.clock.clone(),
            deciders: Mutex::new(Vec::new()),
            failed: watch::Sender::new(None),
            has_conflict: AtomicBool::new(false),
            replayed: AtomicBool::new(false),
            issuer_mode: watch::Sender::new(RunMode::Run),
            assigned: watch::Sender::new(assigned),
            cluster,
            issue_grace: config.issue_grace,
            stores_events: config.stores_events,
            publish: None,
            shared_ledger: None,
            user_column: OnceLock::new(),
        })
    }

    /// Lets the issuers publish events themselves, so that the outbox gets only those that fail. Has no
    /// effect in a cluster: the next issuer may be on another node, which cannot know what was published.
    #[must_use]
    pub fn with_publisher(self, publish: Option<Publish>) -> Flow {
        if self.cluster.is_some() {
            return self;
        }
        Flow { publish, ..self }
    }

    /// Shares the ledger with a standby. The issuers store the latest records in it, and do not start while
    /// another server is alive. With `may_discard`, they delete the records that this log lacks.
    #[must_use]
    pub fn with_shared_ledger(self, tail: Tail, heartbeat: Arc<Heartbeat>, may_discard: bool) -> Flow {
        Flow {
            shared_ledger: Some(Arc::new(SharedLedger::new(&self.store, tail, heartbeat, may_discard))),
            ..self
        }
    }

    /// Why this server must leave a shared ledger alone: another one is alive, or it has records that this
    /// log lacks.
    pub async fn find_obstacle<L: Ledger>(&self, ledger: &L) -> Result<Option<Mismatch>, CompareError> {
        let Some(shared_ledger) = &self.shared_ledger else { return Ok(None) };
        shared_ledger.find_obstacle(ledger, None).await
    }

    /// Lets the data directory remember whether its ledger keeps the end of the log.
    pub fn save_tail_key(&self) -> std::io::Result<()> {
        self.shared_ledger.as_ref().map_or_else(
            || self.store.remove(TAIL_KEY_FILE),
            |shared_ledger| shared_ledger.tail.save(&self.store),
        )
    }

    /// Reports that the shared log cannot be followed any more. The process must end.
    pub fn fail(&self, why: String) {
        self.failed.send_replace(Some(why));
    }

    /// Reports that the ledger has wins which this log cannot take. The process must end.
    pub fn fail_with_conflict(&self, why: String) {
        self.has_conflict.store(true, Ordering::Release);
        self.failed.send_replace(Some(why));
    }

    /// Whether another server must continue the ledger. It may need the wins of this one.
    pub fn is_superseded(&self) -> bool {
        self.has_conflict.load(Ordering::Acquire) || self.was_replaced()
    }

    /// Waits for a fatal error, such as an unreadable log or a ledger that belongs to another log.
    /// The process must then exit, because no further verdict can be trusted.
    pub async fn failed(&self) -> String {
        let mut failed = self.failed.subscribe();
        let error = failed.wait_for(Option::is_some).await.expect("the sender lives as long as this");
        error.clone().expect("it was waited for")
    }

    /// Starts writing coupons into a ledger, on a thread with a low priority. A fatal error ends the issuing
    /// of its partition and is logged; claims are still decided.
    pub fn issue_into<L: Ledger>(&self, ledger: &Arc<L>) -> Result<(), FlowError> {
        self.issuers(ledger).start(&self.partitions, &self.assigned.subscribe(), self.issuer_mode.subscribe())
    }

    /// Does for one partition what [`Flow::issue_into`] does for all, without a thread: issues it whenever it
    /// is assigned.
    pub fn issue_partition<L: Ledger>(
        &self,
        partition: &Arc<Partition>,
        ledger: &Arc<L>,
    ) -> impl Future<Output = ()> + Send + use<L> {
        self.issuers(ledger).issue(partition.clone(), self.assigned.subscribe(), self.issuer_mode.subscribe())
    }

    /// Starts the issuer of one partition, from its snapshot if there is one.
    pub fn issuer<L: Ledger>(
        &self,
        partition: &Partition,
        ledger: &Arc<L>,
    ) -> impl Future<Output = Result<Issuer<L>, IssueError>> + Send + use<L> {
        self.issuers(ledger).issuer(partition)
    }

    /// Runs a read of the ledger's database within the adaptive limit, which it shares with the issuers.
    pub async fn throttle_read<T>(&self, read: impl Future<Output = T>) -> T {
        self.throttle.read(read).await
    }

    /// This node's part of the time for which all nodes may use the ledger's database, at most 1.
    pub fn share_of_database(&self) -> f64 {
        self.throttle.own_share()
    }

    /// The largest number of rows that the rate limits allow in one transaction, at most `max`.
    pub fn max_rows_at_once(&self, max: usize) -> usize {
        self.throttle.max_coupons(max)
    }

    /// Waits until the rate limits allow a transaction with this many rows, which no issuer writes.
    pub async fn wait_for_throttle(
        &self,
        ledger: &AnyLedger,
        rows: u64,
    ) -> Result<(), dibs_ledger::LedgerError> {
        self.throttle.wait(ledger, rows, Turn::Next, &Task::default()).await
    }

    /// Makes [`Flow::user_misfit`] check ids against this table. Only the first call has an effect.
    pub fn check_users_against(&self, ledger: Arc<AnyLedger>, table: CouponTable) {
        self.user_column.get_or_init(|| UserColumn { ledger, table });
    }

    /// Why a win of this user could get no row. Never asks the database, so every id passes until the table
    /// is inspected.
    pub fn user_misfit(&self, campaign: &str, user: &str) -> Option<String> {
        self.user_column.get()?.misfit(self.partition(campaign), campaign, user)
    }

    fn issuers<L: Ledger>(&self, ledger: &Arc<L>) -> Supervisor<L> {
        let store = self.store.clone();
        let cluster = self.cluster.clone();
        let clock = self.clock.clone();
        let import = self.import.clone();
        Supervisor {
            ledger: ledger.clone(),
            codes: self.codes.clone(),
            throttle: self.throttle.clone(),
            storage: IssuerStorage {
                store,
                cluster,
                import,
                clock,
                publish: self.publish.clone(),
                stores_events: self.stores_events,
                known_end: None,
                earlier_rows_end: 0,
                last_position: 0,
                settings: self.settings.clone(),
                task: Task::default(),
                shared_ledger: self.shared_ledger.clone(),
            },
            failed: self.failed.clone(),
        }
    }

    /// Sets the partitions whose coupons this node writes and whose reservations it expires. Without a
    /// cluster, these are all partitions.
    pub fn assign(&self, partitions: BTreeSet<u32>) {
        self.throttle.share(partitions.len(), self.partitions.len());
        self.assigned.send_replace(partitions);
    }

    /// Ends the issuers at once, so that [`Flow::stop`] does not wait for their backlog.
    pub fn cut_issuing(&self) {
        self.issuer_mode.send_replace(RunMode::Abort);
    }

    /// Answers the commands in flight, lets the issuers finish within the grace period, and closes the log.
    /// Send no more commands.
    pub async fn stop(&self) {
        for partition in &self.partitions {
            partition.stop();
        }
        let deciders = std::mem::take(&mut *self.deciders.lock().expect("no panic while locked"));
        let joined = tokio::task::spawn_blocking(move || {
            for decider in deciders {
                let _ = decider.join();
            }
        });
        joined.await.expect("joining does not panic");

        self.stop_issuers().await;
        if let Err(error) = self.store.close() {
            tracing::error!(%error, "the log was not sealed; the next start will verify it");
        }
    }

    /// Lets the issuers finish, and ends them after the grace period.
    async fn stop_issuers(&self) {
        if *self.issuer_mode.borrow() == RunMode::Run {
            self.issuer_mode.send_replace(RunMode::Finish);
        }

        // A long backlog would not be finished anyway, so it gets a short wait.
        let assigned = self.partitions.iter().filter(|partition| self.is_assigned(partition.number));
        let records: u64 = assigned.map(|partition| unwritten_records(partition)).sum();
        let has_backlog = records > self.throttle.max_coupons(BACKLOG_RECORDS) as u64;
        let grace = if has_backlog { self.issue_grace.min(BACKLOG_GRACE) } else { self.issue_grace };

        // `closed()` returns when the issuer thread exits.
        if tokio::time::timeout(grace, self.issuer_mode.closed()).await.is_ok() {
            return;
        }

        for partition in &self.partitions {
            let records = unwritten_records(partition);
            tracing::warn!(partition = partition.number, records, "issued at the next start");
        }
        self.issuer_mode.send_replace(RunMode::Abort);
        self.issuer_mode.closed().await;
    }

    /// Whether several nodes share the log, in Kafka or in a database.
    pub fn is_in_cluster(&self) -> bool {
        self.cluster.is_some()
    }

    /// The cluster that has the log, if there is one.
    pub(crate) fn cluster(&self) -> Option<&Arc<dyn RemoteLog>> {
        self.cluster.as_ref()
    }

    /// Whether this process writes the coupons of a partition.
    pub fn is_assigned(&self, partition: u32) -> bool {
        self.assigned.borrow().contains(&partition)
    }

    /// Applies settings and codes that other nodes have written.
    pub fn catch_up_settings(&self) -> Result<(), FlowError> {
        self.settings.catch_up()?;
        Ok(self.import.catch_up()?)
    }

    /// Waits until the settings have everything that is in the log now. Another node may have created or
    /// revoked an API key.
    pub async fn refresh_settings(&self) -> Result<(), CommandError> {
        let Some(cluster) = &self.cluster else { return Ok(()) };
        reach_end(&**cluster, SETTINGS_TOPIC, 0, async |end| self.settings.reached(end).await).await
    }

    /// Waits until the state of a campaign's partition, or of all for `None`, has every record that is in the
    /// log now. See [`Partition::catch_up`].
    pub async fn catch_up(&self, campaign: Option<&str>) -> Result<(), CommandError> {
        match campaign {
            Some(campaign) => self.partition(campaign).catch_up().await,
            None => {
                for partition in &self.partitions {
                    partition.catch_up().await?;
                }
                Ok(())
            }
        }
    }

    /// Whether the log has been replayed since the start, and the cluster, if there is one, answers.
    /// Otherwise the state is out of date: answer nothing from it.
    pub fn is_replayed(&self) -> bool {
        self.cluster.as_ref().is_none_or(|cluster| cluster.is_current()) && self.was_replayed()
    }

    /// Whether the log has been replayed since the start, even if the cluster no longer responds.
    pub fn was_replayed(&self) -> bool {
        self.replayed.load(Ordering::Acquire) || {
            let replayed = self.partitions.iter().all(|p| p.is_ready());
            self.replayed.store(replayed, Ordering::Release);
            replayed
        }
    }

    /// Waits until the log has been replayed.
    pub async fn replayed(&self) {
        for partition in &self.partitions {
            partition.ready().await;
        }
    }

    /// Whether claims can be answered: the log is replayed, writable and undamaged.
    pub fn is_ready(&self) -> bool {
        self.was_replayed() && self.claim_failure().is_none()
    }

    /// Why claims cannot be answered, apart from a replay. Customers can read it, so [`Flow::health`] has the
    /// details.
    pub fn claim_failure(&self) -> Option<String> {
        if let Some(damage) = self.damage() {
            return Some(format!("restore the data directory from a backup: {damage}"));
        }
        let cause = if self.is_broken() {
            "the log cannot be written any more: restart the server, which verifies it"
        } else if let Some(cluster) = &self.cluster
            && self.was_replayed()
            && let Some(cause) = cluster.write_failure()
        {
            cause
        } else if !self.partitions.iter().all(|partition| partition.is_answering()) {
            "the shared log accepts no claims"
        } else if self.was_replayed() && !self.is_replayed() {
            "the shared log does not respond: ask another node"
        } else {
            return None;
        };
        Some(cause.to_owned())
    }

    /// The registry of this server's background tasks.
    pub fn health(&self) -> &Health {
        &self.health
    }

    /// Whether this node was down, and the log does not know it yet.
    pub fn has_unrecorded_outage(&self) -> bool {
        self.partitions.iter().any(|partition| partition.outages.is_pending())
    }

    /// Damage that was found in the log. The data directory must be restored from a backup.
    pub fn damage(&self) -> Option<String> {
        self.store.damage().map(ToString::to_string)
    }

    /// Whether a partition accepts no more records until a restart.
    pub fn is_broken(&self) -> bool {
        self.partitions.iter().any(|p| p.is_broken())
    }

    /// Checks at the start that the ledger was written from this log. Another log is an error, unless this
    /// log was restored from a backup of it.
    ///
    /// Some checks are left to the issuer, which repeats all of them. A ledger that cannot be read now is
    /// accepted. In a cluster, the replica of the log may be behind, so offsets are not compared.
    ///
    /// Returns true if the ledger is ahead of this restored log, and so has records that the backup lacks.
    pub async fn check_ledger<L: Ledger>(&self, ledger: &L) -> Result<bool, Mismatch> {
        let installation = self.codes.installation();
        let may_lag = true;
        let without_identity = compare_unnamed(ledger, &self.store, &installation, may_lag).await;
        if let Ok(Some(other @ Mismatch::Partition(_))) = without_identity {
            return Err(other);
        }

        let mut has_lost_end = false;
        let mut are_all_compared = true;
        for partition in &self.partitions {
            match partition.compare_ledger(ledger, &installation).await {
                Ok(Some(other @ Mismatch::Installation { .. })) => return Err(other),
                Ok(Some(_)) if self.cluster.is_some() => {}
                Ok(Some(other)) if partition.is_restored_from(&other).await => has_lost_end = true,
                Ok(Some(other)) => {
                    return Err(other.explain(&partition.state(), self.clock.now()).remember(&self.store));
                }
                Ok(None) => {}
                Err(_) => are_all_compared = false,
            }
        }

        // A ledger that fits this log shows that no other server has replaced this one.
        if are_all_compared
            && self.was_replaced()
            && let Err(error) = self.store.remove(REPLACED_FILE)
        {
            tracing::error!(%error, "cannot remove {REPLACED_FILE} from the data directory");
        }
        Ok(has_lost_end)
    }

    /// Whether another server has taken over, and [`Flow::check_ledger`] has accepted no ledger since.
    pub fn was_replaced(&self) -> bool {
        matches!(self.store.get(REPLACED_FILE), Ok(Some(_)))
    }

    /// The partition of a campaign.
    pub fn partition(&self, campaign: &str) -> &Arc<Partition> {
        &self.partitions[partition_of(campaign, self.partitions.len() as u32) as usize]
    }

    /// A campaign that opens within this time.
    pub fn next_opening(&self, seconds: u32) -> Option<CampaignId> {
        let now = self.clock.now();
        self.partitions
            .iter()
            .find_map(|partition| Some(partition.state().next_opening(now, seconds)?.id().clone()))
    }

    /// All partitions.
    pub fn partitions(&self) -> &[Arc<Partition>] {
        &self.partitions
    }

    /// Converts ranks to coupon codes and back.
    pub fn codes(&self) -> &Codes {
        &self.codes
    }

    /// Settings that all nodes share, such as API keys.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Signs receipts.
    pub fn receipt_signer(&self) -> &ReceiptSigner {
        &self.receipt_signer
    }

    /// Coupons per second that the issuer of a partition writes at present: the measured rate, or before that
    /// the configured one. `None` if it is unknown, as during an outage of the ledger.
    pub fn issue_rate(&self, partition: &Partition) -> Option<u64> {
        if partition.issuance.is_stalled() {
            return None;
        }
        let limit = self.throttle.rate();
        match partition.issuance.rate() {
            Some(measured) => Some(measured.min(limit.unwrap_or(u64::MAX))),
            None => limit,
        }
    }

    /// What limits the writing of coupons at present.
    pub fn issue_limit(&self) -> IssueLimit {
        self.throttle.strongest_limit()
    }

    /// Changes the limit of coupons a second; `None` for no limit.
    pub fn set_issue_rate(&self, rate: Option<u64>) {
        if rate != self.throttle.rate() {
            self.throttle.set_rate(rate);
            self.partitions.iter().for_each(|partition| partition.issuance.reset_rate());
        }
    }

    /// Shares the limit of claims in flight with other nodes. `nodes` includes this one.
    pub fn share_limit(&self, nodes: u64) {
        gauge!("dibs_gate_nodes").set(nodes as f64);
        self.partitions.iter().for_each(|partition| partition.share_limit(nodes));
    }

    /// Lets a task of this runtime wake the callers of each commit. From the decider's thread, each wake-up
    /// can cost a system call.
    pub fn answer_in(&self, workers: &Handle) {
        self.partitions.iter().for_each(|partition| drop(partition.workers.set(workers.clone())));
    }

    /// Changes how long a claim may wait at the gate.
    pub fn set_gate_wait(&self, limit: Duration) {
        self.partitions.iter().for_each(|p| p.set_gate_wait(limit));
    }

    /// Stamps the log.
    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    /// The data directory.
    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }
}

/// Opens a partition at its latest snapshot. Its decider replays the rest.
fn open_partition(
    store: &Arc<Store>,
    place: Place,
    cluster: Option<Arc<dyn RemoteLog>>,
    codes: &Codes,
    config: &FlowConfig,
) -> Partition {
    let log = store.partition(CLAIMS_TOPIC, place.number).expect("the topic has this partition");
    let state = snapshot::load(store, place.number, &log, config.clock.now()).unwrap_or_else(initial_state);
    Partition::new(place, log, cluster, state, new_archive(store), codes.lists.clone(), config)
}

fn campaigns_with_archived_codes(partitions: &[Arc<Partition>]) -> HashSet<CampaignId> {
    let mut ids = HashSet::new();
    for partition in partitions {
        let state = partition.state();
        let archived = state.campaigns().iter().filter(|campaign| has_archived_codes(campaign));
        ids.extend(archived.map(|campaign| campaign.id().clone()));
    }
    ids
}

/// Runs the decider of a partition, and reports the error that ends it.
fn run_decider(partition: &Arc<Partition>, failed: &watch::Sender<Option<String>>) {
    let Err(error) = decider::run(partition) else { return };

    // The state no longer follows the log.
    partition.caught_up.store(false, Ordering::Release);
    failed.send_replace(Some(match error {
        StepError::Read(RecordError::Unsupported { .. }) => error.to_string(),
        _ => format!("{error}. {RESTORE_ADVICE}"),
    }));
}

fn unwritten_records(partition: &Partition) -> u64 {
    // The issuer of another node can be ahead of this node's replica of the log.
    partition.log.high_watermark().saturating_sub(partition.issuance.next_offset())
}
