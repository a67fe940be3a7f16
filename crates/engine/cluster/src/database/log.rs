//! Connects a node to the log in the database, and runs everything that talks to it on threads of its own.

use std::{
    cell::OnceCell,
    rc::Rc,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
        mpsc as blocking,
    },
    time::Duration,
};

use dibs_flow::{CLAIMS_TOPIC, Flow, RemoteLog, lower_thread_priority};
use dibs_health::{Health, Task, TaskKind};
use dibs_log::{AppendError, Store, TopicId, batch::Header};
use dibs_model::Offset;
use dibs_presses::{SharedPresses, TopicLimits};
use futures_util::future::BoxFuture;
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{Instant, timeout},
};
use uuid::Uuid;

use super::{
    block::Layout,
    copy::LocalCopy,
    follower::{Follower, Inputs, LastRead, Request},
    member::Member,
    presses::{self, PressExchange},
    schema,
    session::{Database, Session},
    tables::{Head, Tables},
};
use crate::{
    ClusterError, identity,
    queue::{self, Commands, Outgoing},
    thread,
};

/// How long the database may be silent, or the replica behind, before the node counts as out of date.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long a stopping node waits for the database.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// How a node uses a database as its log.
pub struct DatabaseLogConfig {
    /// Where the log is.
    pub database: Database,
    /// Number of partitions of `dibs.claims` when the log is created.
    pub partitions: u32,
    /// How many attempts are kept. `None` if this node records none.
    pub presses: Option<TopicLimits>,
}

/// The log in a database.
pub struct DatabaseLog {
    id: Uuid,
    layout: Layout,
    commands: Commands,
    requests: mpsc::UnboundedSender<Request>,
    last_read: LastRead,
    running_nodes: Arc<AtomicU64>,
    presses: Option<Arc<dyn SharedPresses>>,
    /// The pipeline, once it has started.
    flow: mpsc::UnboundedSender<Arc<Flow>>,
    stop: watch::Sender<bool>,
    is_outdated: watch::Sender<bool>,
    /// Has the tasks that start before the pipeline.
    health: Health,
}

/// What the thread of the log runs.
struct Node {
    follower: Follower,
    member: Member,
    attached: mpsc::UnboundedReceiver<Arc<Flow>>,
    flow: Rc<OnceCell<Arc<Flow>>>,
    stop: watch::Receiver<bool>,
    is_outdated: watch::Sender<bool>,
    follower_task: Task,
}

impl DatabaseLog {
    /// Creates the log if the database has none, and copies it into `store`. Then start the pipeline, and call
    /// [`DatabaseLog::attach`].
    pub fn connect(
        store: Arc<Store>,
        config: DatabaseLogConfig,
    ) -> BoxFuture<'static, Result<Arc<DatabaseLog>, ClusterError>> {
        Box::pin(thread::start("dibs-log", async move || {
            let (log, node) = connect(store, config).await?;
            Ok((Arc::new(log), node.run()))
        }))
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
        let nodes = self.running_nodes.clone();
        Box::new(move || nodes.load(Ordering::Relaxed))
    }

    /// The attempts of all nodes. `None` if this node records none.
    pub fn presses(&self) -> Option<Arc<dyn SharedPresses>> {
        self.presses.clone()
    }

    /// Waits until an erasure has replaced the log. The node must then stop its pipeline and connect again, which renews the replica.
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

    fn write(&self, topic: &str, partition: u32, batch: Vec<u8>) -> Result<(), String> {
        let slot =
            self.layout.slot_of(topic, partition).ok_or("the log in the database has no such topic")?;
        let (done, result) = blocking::channel();
        let stopped = || "the node is stopping".to_owned();
        self.requests.send(Request::Write(slot, batch, done)).map_err(|_| stopped())?;
        result.recv().unwrap_or_else(|_| Err(stopped()))
    }

    fn end_offset<'a>(&'a self, topic: &'static str, partition: u32) -> BoxFuture<'a, Option<Offset>> {
        Box::pin(async move {
            let (reply, end) = oneshot::channel();
            self.requests.send(Request::End(self.layout.slot_of(topic, partition)?, reply)).ok()?;
            end.await.ok()
        })
    }

    fn is_current(&self) -> bool {
        !self.requests.is_closed()
            && self.last_read.lock().unwrap_or_else(PoisonError::into_inner).elapsed() < PATIENCE
    }
}

async fn connect(store: Arc<Store>, config: DatabaseLogConfig) -> Result<(DatabaseLog, Node), ClusterError> {
    let mut tables = Tables::new(&config.database);
    let head = find_or_create(&mut tables, &store, config.partitions).await?;
    schema::warn_of_unsafe_commits(&mut tables.session).await?;
    let copy = LocalCopy::of_node(&mut tables, &store).await?;
    let (stop, stopped) = watch::channel(false);
    let health = Health::default();
    presses::delete_cache(&store)?;
    let presses = config
        .presses
        .map(|limits| start_presses(&config.database, &store, limits, &health, stopped.clone()))
        .transpose()?;

    let (commands, outgoing) = queue::channel();
    let (requests, asked) = mpsc::unbounded_channel();
    let (pipeline, attached) = mpsc::unbounded_channel();
    let (flow, is_outdated) = (Rc::new(OnceCell::new()), watch::Sender::new(false));
    let (layout, last_read) = (Layout::new(head.partitions), Arc::new(Mutex::new(Instant::now())));
    let inputs = Inputs { commands: outgoing, requests: asked, flow: flow.clone() };
    let running_nodes = Arc::new(AtomicU64::new(1));
    let node = Node {
        follower: Follower::new(tables, layout.clone(), copy, store, inputs, last_read.clone()),
        member: Member::new(
            Session::new(&config.database.url, config.database.password.as_deref()),
            presses.clone(),
            running_nodes.clone(),
        ),
        attached,
        flow,
        stop: stopped,
        is_outdated: is_outdated.clone(),
        follower_task: health.register(TaskKind::Follower, ""),
    };
    let log = DatabaseLog {
        id: head.log_id,
        layout,
        commands,
        requests,
        last_read,
        running_nodes,
        presses,
        flow: pipeline,
        stop,
        is_outdated,
        health,
    };
    Ok((log, node))
}

/// Creates a log only for an empty folder. Otherwise the new log would be in the way of `dibs migrate`.
async fn find_or_create(tables: &mut Tables, store: &Store, partitions: u32) -> Result<Head, ClusterError> {
    let head = match tables.find_head().await? {
        Some(head) => head,
        None if identity::copied_id(store)?.is_some() => {
            let url = tables.session.url();
            return Err(ClusterError::NoLog(format!(
                "the data folder is a replica of a shared log, but {url}"
            )));
        }
        None if store.topic(CLAIMS_TOPIC).is_some() => return Err(ClusterError::OwnLog),
        None => {
            let table = tables.session.table(schema::HEAD);
            tracing::warn!(
                "creating a new installation, because {table} is empty. To join other nodes, use their --log"
            );
            tables.create(Uuid::from_bytes(TopicId::random()?.0), partitions, true).await?
        }
    };
    if head.is_open { Ok(head) } else { Err(ClusterError::Migrating) }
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

impl Node {
    /// Serves the pipeline until the node stops.
    async fn run(self) {
        let Node { follower, mut member, mut attached, flow, mut stop, is_outdated, follower_task } = self;
        // The pipeline writes its settings while it starts.
        let following = tokio::task::spawn_local(follower.run(follower_task));
        let Some(attached) = attached.recv().await else { return };
        let flow = flow.get_or_init(|| attached);
        if let Err(error) = flow.catch_up_settings() {
            return flow.fail(error.to_string());
        }
        let abort = following.abort_handle();
        let ending = async {
            match following.await.expect("the follower does not panic") {
                ClusterError::OtherErasure => drop(is_outdated.send_replace(true)),
                error => flow.fail(error.to_string()),
            }
            queue::keep_abandoning(flow).await
        };
        let taking_part = async {
            for partition in flow.partitions() {
                partition.become_ready().await;
            }
            member.take_part(flow).await
        };
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            () = ending => {}
            () = taking_part => {}
        }
        abort.abort();
        if let Err(error) = member.leave().await {
            tracing::debug!(%error, "the lease was not given up");
        }
    }
}
