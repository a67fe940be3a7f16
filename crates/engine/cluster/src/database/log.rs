//! Connects a node to the log in the database, and runs everything that talks to it on threads of its own.

use std::{
    sync::{Arc, mpsc as blocking},
    time::Duration,
};

use dibs_client::TopicPartition;
use dibs_flow::{
    CLAIMS_TOPIC, Flow, RemoteLog, RemoteWriteError, intake::IntakeTopics, lower_thread_priority,
};
use dibs_health::{Health, TaskKind};
use dibs_log::{AppendError, Store, TopicId, batch::Header};
use dibs_model::Offset;
use dibs_presses::{SharedPresses, TopicLimits};
use futures_util::future::BoxFuture;
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::timeout,
};
use uuid::Uuid;

use super::{
    admission::Admission,
    block::Layout,
    follower::{Follower, Inputs, Request},
    intake::NoIntakeTopics,
    member::Member,
    node::Node,
    presses::{self, PressExchange},
    schema,
    session::Database,
    storage::{LogState, LogStorage, StorageFuture, random_id, read_head},
    tables::Tables,
    vitals::SharedVitals,
};
use crate::{
    Brokers, ClusterError, KafkaTopics, identity,
    queue::{self, Commands, Outgoing},
    thread,
};

/// How long a stopping node waits for the database.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// How a node uses a database as its log.
pub struct DatabaseLogConfig {
    /// Where the log is.
    pub database: Database,
    /// The machine and the path of the data directory.
    pub name: String,
    /// Number of partitions of `dibs.claims` when the log is created.
    pub partitions: u32,
    /// How many attempts are kept. `None` if this node records none.
    pub presses: Option<TopicLimits>,
    /// Whether the log may be created in a database that can lose commits.
    pub accepts_unsynced_commits: bool,
    /// Where intake topics are. `None` if the shop has named no brokers.
    pub brokers: Option<Arc<Brokers>>,
}

/// The log in a database.
pub struct DatabaseLog {
    id: Uuid,
    layout: Layout,
    commands: Commands,
    requests: mpsc::UnboundedSender<Request>,
    vitals: SharedVitals,
    presses: Option<Arc<dyn SharedPresses>>,
    brokers: Option<Arc<Brokers>>,
    /// The pipeline, once it has started.
    flow: mpsc::UnboundedSender<Arc<Flow>>,
    stop: watch::Sender<bool>,
    is_outdated: watch::Sender<bool>,
    /// Has the tasks that start before the pipeline.
    health: Health,
}

impl DatabaseLog {
    /// Creates the log if the database has none, and copies it into `store`. Then start the pipeline, and
    /// call [`DatabaseLog::attach`].
    pub fn connect(
        store: Arc<Store>,
        config: DatabaseLogConfig,
    ) -> BoxFuture<'static, Result<Arc<DatabaseLog>, ClusterError>> {
        Box::pin(thread::start("dibs-log", async move || {
            let (log, node) = connect(store, config).await?;
            Ok((Arc::new(log), node.run()))
        }))
    }

    /// Like [`DatabaseLog::connect`], for an existing log in any storage, and without threads. The caller
    /// runs the node.
    ///
    /// `blocks` and `leases` are two connections to the storage. `node` is the node's id, and must differ for
    /// each call. `name` tells the operator which data directory `store` is.
    ///
    /// # Errors
    /// [`ClusterError::Waits`] while the log waits after a restore. Call it again later.
    pub fn join(
        store: Arc<Store>,
        mut blocks: Box<dyn LogStorage>,
        leases: Box<dyn LogStorage>,
        node: i64,
        name: String,
    ) -> StorageFuture<'static, (DatabaseLog, Node)> {
        Box::pin(async move {
            let admission = Admission::begin(&mut *blocks, &store, node).await?;
            let copy = admission.admit(node, &name).await.map_err(|error| match error {
                // Another directory writes its records back.
                ClusterError::OtherWriter => ClusterError::Waits,
                error => error,
            })?;
            let head = read_head(&mut *blocks).await?;
            match head.state {
                LogState::Incomplete { .. } => return Err(ClusterError::Waits),
                state => state.ensure_open()?,
            }

            let vitals = SharedVitals::default();
            let mut member = Member::new(leases, node, vitals.clone(), store.clone());
            let has_earlier_nodes = member.inherit_uptime().await?;
            if !has_earlier_nodes {
                // Outages count from the last time that a node worked. For the first node, that is now.
                vitals.lock().worked_ms = head.now_ms;
            }

            // `log` is the pipeline's end of these channels, and `node` has the other one.
            let (commands, outgoing) = queue::channel();
            let (requests, asked) = mpsc::unbounded_channel();
            let (flow, attached) = mpsc::unbounded_channel();
            let log = DatabaseLog {
                id: head.log_id,
                layout: Layout::new(head.partitions),
                commands,
                requests,
                vitals: vitals.clone(),
                presses: None,
                brokers: None,
                flow,
                stop: watch::Sender::new(false),
                is_outdated: watch::Sender::new(false),
                health: Health::default(),
            };

            let inputs = Inputs { commands: outgoing, requests: asked };
            let node = Node {
                flow: copy.flow.clone(),
                follower: Follower::new(blocks, head, copy, store, inputs, vitals),
                member,
                attached,
                stop: log.stop.subscribe(),
                is_outdated: log.is_outdated.clone(),
                follower_task: log.health.register(TaskKind::Follower, ""),
            };
            Ok((log, node))
        })
    }

    /// Like [`RemoteLog::write`], but does not block. A node that stops drops `done`.
    pub fn begin_write(
        &self,
        topic: &str,
        partition: u32,
        batch: Vec<u8>,
        done: impl FnOnce(Result<(), RemoteWriteError>) + Send + 'static,
    ) {
        match self.layout.index_of(topic, partition) {
            Some(index) => drop(self.requests.send(Request::Write(index, batch, Box::new(done)))),
            None => done(Err(RemoteWriteError::failed("the log in the database has no such topic"))),
        }
    }

    /// Connects the pipeline. Its partitions become ready when they have what the database has now.
    pub fn attach(&self, flow: &Arc<Flow>) {
        flow.health().adopt(&self.health);
        // An error means that the thread has ended, because the node stops.
        let _ = self.flow.send(flow.clone());
    }

    /// Identifies the installation, as the id of the topic `dibs.claims` does elsewhere.
    pub fn id(&self) -> Uuid {
        self.id
    }

    /// Returns a function that tells how many nodes were running at the last renewal of the lease.
    pub fn node_counter(&self) -> Box<dyn Fn() -> u64 + Send + Sync> {
        let vitals = self.vitals.clone();
        Box::new(move || vitals.lock().running_nodes.max(1))
    }

    /// The attempts of all nodes. `None` if this node records none.
    pub fn presses(&self) -> Option<Arc<dyn SharedPresses>> {
        self.presses.clone()
    }

    /// The shop's brokers. `None` if it has named none.
    pub fn brokers(&self) -> Option<&Arc<Brokers>> {
        self.brokers.as_ref()
    }

    /// The topics from which campaigns take claims.
    pub fn intake_topics(&self) -> Arc<dyn IntakeTopics> {
        match &self.brokers {
            Some(brokers) => Arc::new(KafkaTopics::on_brokers(brokers.clone())),
            None => Arc::new(NoIntakeTopics),
        }
    }

    /// Waits until an erasure has replaced the log. The node must then stop its pipeline and connect again,
    /// which renews the replica.
    pub fn outdated(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move { drop(self.is_outdated.subscribe().wait_for(|is_outdated| *is_outdated).await) })
    }

    /// Writes the last attempts, and gives up the lease. Call it after [`Flow::stop`].
    pub fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.stop.send_replace(true);
            if timeout(STOP_TIMEOUT, self.stop.closed()).await.is_err() {
                tracing::warn!(
                    "the database of the log does not respond, so the last claims may not be recorded"
                );
            }
        })
    }
}

impl RemoteLog for DatabaseLog {
    fn send(
        &self,
        partition: u32,
        key: &[u8],
        value: &[u8],
        headers: &[Header<'_>],
    ) -> Result<(), AppendError> {
        self.commands.add(Outgoing::new(partition, key, value, headers))
    }

    fn write(&self, topic: &str, partition: u32, batch: Vec<u8>) -> Result<(), RemoteWriteError> {
        // The dead letters of an intake topic stay beside that topic.
        if let (None, Some(brokers)) = (self.layout.index_of(topic, partition), &self.brokers) {
            return brokers.write_blocking(TopicPartition::new(topic, partition as i32), batch);
        }

        let (done, result) = blocking::channel();
        self.begin_write(topic, partition, batch, move |written| drop(done.send(written)));
        result.recv().unwrap_or(Err(RemoteWriteError::Stopping))
    }

    fn end_offset<'a>(&'a self, topic: &'static str, partition: u32) -> BoxFuture<'a, Option<Offset>> {
        Box::pin(async move {
            let index = self.layout.index_of(topic, partition)?;
            let known_end = self.vitals.lock().tenure.end_if_alone(index);
            if known_end.is_some() && !self.requests.is_closed() {
                return known_end;
            }

            let (reply, end) = oneshot::channel();
            self.requests.send(Request::End(index, reply)).ok()?;
            end.await.ok()
        })
    }

    fn is_current(&self) -> bool {
        !self.requests.is_closed() && self.vitals.lock().is_current()
    }

    fn write_failure(&self) -> Option<&'static str> {
        let vitals = self.vitals.lock();
        if vitals.is_sealed {
            return Some("the shared log is sealed");
        }
        if vitals.tenure.is_waiting() {
            return Some("this node has just joined the others: ask another node");
        }
        (vitals.is_current() && !vitals.can_write())
            .then_some("the database of the shared log commits no writes")
    }

    fn records_outages(&self) -> bool {
        true
    }
}

async fn connect(store: Arc<Store>, config: DatabaseLogConfig) -> Result<(DatabaseLog, Node), ClusterError> {
    let database = &config.database;
    let mut tables = Tables::new(database);
    create_if_missing(&mut tables, &store, &config).await?;

    if store.topic(CLAIMS_TOPIC).is_none() || identity::copied_id(&store)?.is_some() {
        identity::mark_as_copy(&store, &database.url)?;
    }
    let (mut log, mut node) = DatabaseLog::join(
        store.clone(),
        Box::new(tables),
        Box::new(Tables::new(database)),
        random_id(),
        config.name.clone(),
    )
    .await?;
    if let Ok(Some(risk)) = database.find_unsafe_settings().await {
        tracing::warn!("the database can lose acknowledged wins: {risk}");
    }

    log.brokers.clone_from(&config.brokers);
    presses::delete_cache(&store)?;
    if let Some(limits) = config.presses {
        log.presses = Some(start_presses(database, &store, limits, &log.health, log.stop.subscribe())?);
        node.member.presses.clone_from(&log.presses);
    }
    Ok((log, node))
}

/// Creates a log only for an empty folder. Otherwise the new log would be in the way of `dibs migrate`.
async fn create_if_missing(
    tables: &mut Tables,
    store: &Store,
    config: &DatabaseLogConfig,
) -> Result<(), ClusterError> {
    let head = match tables.find_head().await? {
        Some(head) => head,
        None if identity::copied_id(store)?.is_some() => {
            let url = tables.session.url();
            return Err(ClusterError::NoLog(format!(
                "the data directory is a replica of a shared log, but {url}"
            )));
        }
        None if store.topic(CLAIMS_TOPIC).is_some() => return Err(ClusterError::OwnLog),
        None => {
            config.database.check_durability(config.accepts_unsynced_commits).await?;

            let table = tables.session.table(schema::HEAD);
            tracing::warn!(
                "creating a new installation, because {table} is empty. To join other nodes, use their --log"
            );
            tables.create(Uuid::from_bytes(TopicId::random()?.0), config.partitions, LogState::OPEN).await?
        }
    };
    // Before the folder is marked as a replica.
    if head.state == LogState::Moved { Err(ClusterError::Migrating) } else { Ok(()) }
}

/// Starts the exchange of attempts, with a connection and a thread of its own. So it cannot delay a claim.
fn start_presses(
    database: &Database,
    store: &Store,
    limits: TopicLimits,
    health: &Health,
    stop: watch::Receiver<bool>,
) -> Result<Arc<dyn SharedPresses>, ClusterError> {
    let (exchange, queue) = PressExchange::new(Tables::new(database), store, limits)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let task = health.register(TaskKind::Attempts, "database");
    std::thread::Builder::new().name("dibs-log-presses".into()).spawn(move || {
        lower_thread_priority();
        runtime.block_on(exchange.run(task, stop));
    })?;
    Ok(queue)
}
