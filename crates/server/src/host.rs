//! What the HTTP API asks about the database and the machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use dibs_api::{findings::Finding, live::RehearsalResult};
use dibs_audit::{Audit, AuditError};
use dibs_broker::{Broker, LagMetrics};
use dibs_client::DurableTopic;
use dibs_cluster::{Brokers, DatabaseLog, INSTALLATION};
use dibs_flow::{BoxFuture, CLAIMS_TOPIC, Flow};
use dibs_ledger::{
    AnyLedger, Coupon, Insertion, KeyRows, Ledger, Metered, OpenError, OwnRows, Poison, Reading,
    ReferenceProblem, TableComparison, TableKey,
};
use dibs_log::folder::{LOCK_FILE, OTHER_NODES_FILE, TOPICS_FILE};
use dibs_model::Timestamp;
use dibs_presses::PRESSES_TOPIC;
use dibs_relay::RefusedEvents;
use dibs_routes::{
    BeaconProbe, CheckFailed, DeadLetterBrokers, ErasureQueue, Host, LedgerProbe, Machine, RowError,
    ShopTable, SimulatedOpening, Unavailable,
};
use dibs_saga::{Definition, runtime::DURABLE_TOPICS};

use crate::{
    beacon::BeaconClient,
    config::{EventsConfig, ServerConfig, ServerSettings},
    database_risks::DatabaseRisks,
    ledger::outbox_of,
    own_page,
    rehearsal::Rehearser,
};

/// Builds the [`Host`] through which the HTTP API reaches the ledger and the machine. The caller fills in
/// `sagas` and `test_clock`.
pub(crate) fn build_host(
    settings: &ServerSettings,
    config: &ServerConfig,
    ledger: ServerLedger,
    log_in_database: Option<&DatabaseLog>,
    saga_definitions: &[Definition],
    erasures: Arc<ErasureQueue>,
    broker: Option<&Broker>,
) -> Host {
    let shop_table = Arc::new(TableInLedger { ledger: ledger.ledger.clone(), flow: ledger.flow.clone() });
    let machine = LocalMachine {
        data: config.data.clone(),
        lock: identify_lock(&config.data).ok(),
        rehearser: Rehearser::new(settings, config),
        count_nodes: log_in_database.map(DatabaseLog::node_counter),
        lag_metrics: broker.map(Broker::lag_metrics).unwrap_or_default(),
    };
    let password = config.ledger_server.password.clone();
    let refused_events =
        config.events.as_ref().map(|_| RefusedEvents::new(outbox_of(&config.ledger, password)));

    let mut topics = used_topics(settings, config, saga_definitions);
    let dead_letter_brokers = match log_in_database.map(DatabaseLog::brokers) {
        None if broker.is_some() => DeadLetterBrokers::BuiltIn,
        None => {
            topics.extend([CLAIMS_TOPIC, PRESSES_TOPIC].map(str::to_owned));
            DeadLetterBrokers::OfLog { topics }
        }
        Some(Some(brokers)) => {
            DeadLetterBrokers::BesideDatabase { client: Box::new(brokers.client().clone()), topics }
        }
        Some(None) => DeadLetterBrokers::None,
    };
    let has_sagas = !saga_definitions.is_empty();
    let brokers = log_in_database.and_then(DatabaseLog::brokers).cloned();

    Host {
        ledger: Box::new(ledger),
        shop_table,
        coupon_table: config.coupon_table.clone(),
        machine: Box::new(machine),
        beacon: config.beacon.clone().map(|client| Box::new(BeaconClient(client)) as Box<dyn BeaconProbe>),
        dead_letter_brokers,
        durable_topics: Box::new(move || durable_topics(has_sagas, brokers.as_deref())),
        refused_events,
        sagas: None,
        saga_definitions: saga_definitions.to_vec(),
        erasures,
        accepted: config.accepted.clone(),
        has_retention: config.retention.is_some(),
        test_clock: None,
    }
}

/// The topics of the events and of the sagas, and those of `--dead-letter-topic`.
fn used_topics(settings: &ServerSettings, config: &ServerConfig, sagas: &[Definition]) -> BTreeSet<String> {
    let mut topics = BTreeSet::from_iter(settings.dead_letter_topic.iter().cloned());
    topics.extend(config.events.iter().flat_map(EventsConfig::topics));
    for saga in sagas {
        topics.extend(saga.target_topics().map(str::to_owned));
        topics.extend(saga.start.as_ref().map(|start| start.topic.to_string()));
    }
    topics
}

/// The topics beside the log that must not lose records. A node can register on the brokers at any time, for
/// its first intake topic.
fn durable_topics(has_sagas: bool, brokers: Option<&Brokers>) -> Vec<DurableTopic<'static>> {
    let mut topics = Vec::new();
    if has_sagas {
        topics.extend(DURABLE_TOPICS);
    }
    if brokers.is_some_and(Brokers::is_registered) {
        topics.push(INSTALLATION);
    }
    topics
}

/// The ledger, with the log that it is compared with.
pub(crate) struct ServerLedger {
    pub(crate) ledger: Arc<AnyLedger>,
    pub(crate) flow: Arc<Flow>,
    pub(crate) risks: DatabaseRisks,
}

impl LedgerProbe for ServerLedger {
    fn audit(&self) -> BoxFuture<'_, Result<Audit, AuditError>> {
        Box::pin(async move { dibs_audit::audit(self.flow.store(), &*self.ledger, self.flow.codes()).await })
    }

    fn ping(&self) -> BoxFuture<'_, Result<(), Unavailable>> {
        Box::pin(async move { self.ledger.next_offset(0).await.map(drop).map_err(Unavailable::new) })
    }

    fn find_risks(&self) -> BoxFuture<'_, Vec<Finding>> {
        Box::pin(self.risks.clone().find(self.flow.clone()))
    }
}

/// The shop's table is in the ledger's database, and uses its connections.
struct TableInLedger {
    ledger: Arc<AnyLedger>,
    flow: Arc<Flow>,
}

impl TableInLedger {
    async fn insert_throttled(&self, coupons: Vec<Coupon>, is_dry_run: bool) -> Result<Insertion, RowError> {
        // In a block, so that the ledger starts the transaction only after the throttle's wait.
        let insert = async { self.ledger.insert_missing_rows(coupons, is_dry_run).await };
        let inserted = self.flow.throttle_read(insert).await.map_err(Unavailable::new)?;
        inserted.map_err(|reason| RowError::Rejected(reason.to_string()))
    }
}

impl ShopTable for TableInLedger {
    fn data_misfit(&self, data: &str) -> Option<String> {
        self.ledger.misfit(data)
    }

    fn inspect(&self, coupon: Coupon) -> BoxFuture<'_, Result<(), RowError>> {
        Box::pin(async move {
            match self.ledger.inspect_table(coupon).await {
                Ok(_) => Ok(()),
                Err(misfit @ OpenError::CouponTable { .. }) => Err(RowError::Rejected(misfit.to_string())),
                Err(error) => Err(Unavailable::new(error).into()),
            }
        })
    }

    fn unique_keys(&self) -> BoxFuture<'_, Result<Vec<(String, TableKey)>, Unavailable>> {
        Box::pin(async move { self.ledger.find_unique_keys().await.map_err(Unavailable::new) })
    }

    fn check_references(&self, coupon: Coupon) -> BoxFuture<'_, Result<Vec<ReferenceProblem>, Unavailable>> {
        Box::pin(async move { self.ledger.check_references(coupon).await.map_err(Unavailable::new) })
    }

    fn try_rows(&self, coupons: Vec<Coupon>) -> BoxFuture<'_, Result<(), RowError>> {
        Box::pin(async move {
            match self.ledger.try_rows(coupons).await.map_err(Unavailable::new)? {
                Some(Poison::KeyTaken(cause)) => Err(RowError::KeyTaken(cause.into())),
                Some(reason) => Err(RowError::Rejected(reason.to_string())),
                None => Ok(()),
            }
        })
    }

    fn read_rows(&self, coupons: Vec<Coupon>) -> BoxFuture<'_, Metered<TableComparison>> {
        self.ledger.read_rows(coupons)
    }

    fn look_up_rows(&self, coupons: Vec<Coupon>) -> BoxFuture<'_, Result<Vec<Reading>, Unavailable>> {
        Box::pin(
            async move { Ok(self.ledger.compare_table(coupons).await.map_err(Unavailable::new)?.readings) },
        )
    }

    fn count_key_rows(
        &self,
        own: OwnRows,
        limit: Option<Duration>,
    ) -> BoxFuture<'_, Metered<BTreeMap<Arc<str>, KeyRows>>> {
        Box::pin(
            async move { self.ledger.count_key_rows(&own, limit.unwrap_or(AnyLedger::QUERY_LIMIT)).await },
        )
    }

    fn find_missing_index(&self) -> BoxFuture<'_, Result<Option<String>, Unavailable>> {
        Box::pin(async move { self.ledger.find_missing_index().await.map_err(Unavailable::new) })
    }

    fn count_undecided_rows<'a>(
        &'a self,
        campaign: Option<&'a str>,
    ) -> BoxFuture<'a, Metered<BTreeMap<Arc<str>, u64>>> {
        self.ledger.count_undecided_rows(campaign)
    }

    fn leave_out_rows<'a>(&'a self, campaign: &'a str) -> BoxFuture<'a, Result<(), Unavailable>> {
        Box::pin(async move { self.ledger.leave_out_rows(campaign).await.map_err(Unavailable::new) })
    }

    fn max_inserted_rows(&self) -> usize {
        self.flow.max_rows_at_once(AnyLedger::MAX_INSERTED_ROWS)
    }

    fn insert_missing_rows(
        &self,
        coupons: Vec<Coupon>,
        is_dry_run: bool,
    ) -> BoxFuture<'_, Result<Insertion, RowError>> {
        Box::pin(async move {
            // The rate counts only the rows that are written, so a dry run comes first.
            let predicted = self.insert_throttled(coupons.clone(), true).await?;
            let rows = predicted.inserted + predicted.marked;
            if is_dry_run || rows == 0 {
                return Ok(predicted);
            }
            self.flow.wait_for_throttle(&self.ledger, rows).await.map_err(Unavailable::new)?;
            self.insert_throttled(coupons, is_dry_run).await
        })
    }

    fn confirm_row_is_gone(&self, coupon: Coupon) -> BoxFuture<'_, Result<(), Unavailable>> {
        Box::pin(async move { self.ledger.confirm_row_is_gone(coupon).await.map_err(Unavailable::new) })
    }
}

struct LocalMachine {
    /// The data directory.
    data: PathBuf,
    /// The result of [`identify_lock`] at the start.
    lock: Option<(u64, u64)>,
    rehearser: Rehearser,
    count_nodes: Option<Box<dyn Fn() -> u64 + Send + Sync>>,
    lag_metrics: LagMetrics,
}

/// Device and inode of a data directory's lock. The server keeps that file open, so no other one gets them.
fn identify_lock(data: &Path) -> io::Result<(u64, u64)> {
    // `rm -r data/*` leaves the lock.
    fs::metadata(data.join(TOPICS_FILE))?;
    fs::metadata(data.join(LOCK_FILE)).map(|lock| (lock.dev(), lock.ino()))
}

impl Machine for LocalMachine {
    fn check_data_directory(&self) -> io::Result<()> {
        let is_same = Some(identify_lock(&self.data)?) == self.lock;
        is_same.then_some(()).ok_or_else(|| io::Error::other("it has other files than at the start"))
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let disk = rustix::fs::statvfs(&self.data)?;
        Ok(disk.f_bavail * disk.f_frsize)
    }

    fn last_backup(&self) -> Option<Timestamp> {
        dibs_backup::last_good_copy(&self.data).map(|copy| Timestamp(copy.time))
    }

    fn last_followed(&self) -> Option<Timestamp> {
        dibs_backup::last_followed_copy(&self.data).map(|copy| Timestamp(copy.time))
    }

    fn running_nodes(&self) -> Option<u64> {
        self.count_nodes.as_ref().map(|count| count())
    }

    fn has_seen_other_nodes(&self) -> bool {
        self.data.join(OTHER_NODES_FILE).exists()
    }

    fn broker_metrics(&self) -> String {
        self.lag_metrics.render()
    }

    fn rehearse(&self, opening: SimulatedOpening) -> BoxFuture<'_, Result<RehearsalResult, CheckFailed>> {
        Box::pin(self.rehearser.clone().run(opening))
    }

    fn follow_link(&self, url: String, text: String) -> BoxFuture<'_, Result<(), CheckFailed>> {
        own_page::follow_link(url, text)
    }
}
