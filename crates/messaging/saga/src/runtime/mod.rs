//! Runs the sagas of a node on a Kafka cluster, or on the built-in broker.
//!
//! ```text
//!  dibs.coupons ─> starter ─> log_writer ─> dibs.sagas ─> follower ─> sender ─> topics of the services
//!                                 ^                          │          │
//!                      operators ─┘                  replicas, snapshots└─> coupons
//! ```
//!
//! Every node follows all partitions, so it can answer every question. A consumer group decides which node
//! runs a partition: `duty` sends its commands and ticks, and takes its snapshots.

mod api;
mod coupons;
mod duty;
mod erasure;
mod failure_log;
mod follower;
mod issued_starts;
mod log_writer;
mod metrics;
mod node;
mod sender;
mod settle;
mod snapshots;
mod start_events;
mod starter;
mod topic_queue;
mod topics;
mod unfinished;
mod win_watcher;
mod wins;

pub use self::{
    coupons::{CancelCoupon, CancelError, EndedWinsPosition, ListEndedWins, ReadCoupons},
    erasure::replace_texts,
    node::IgnoredDefinition,
    settle::Settled,
    snapshots::convert_snapshots,
    start_events::{IsEarlierEvent, is_start_failure},
    topic_queue::is_from_saga,
    topics::{DURABLE_TOPICS, SNAPSHOTS_TOPIC},
    unfinished::{Unfinished, find_unfinished},
};

use std::{ops::ControlFlow, sync::Arc, time::Duration};

use dibs_client::{ClientError, ClientFuture, Cluster};
use dibs_health::{Health, Task, TaskKind};
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::{JoinHandle, JoinSet},
    time::{sleep, timeout},
};

use crate::Definition;
pub use api::{Acted, Page, SagaError, Sagas, Started};
use node::Node;
use win_watcher::WinWatcher;

/// Delay before the node connects again after an error.
const RETRY: Duration = Duration::from_secs(1);
/// How long the last commit may take when the server stops. Kafka may be unreachable.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a start waits for the stored definitions. Claims must not wait for a slow Kafka.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// Batches of commands that wait for the sender.
const QUEUED_BATCHES: usize = 16;

/// Opens a connection to the brokers of the sagas.
pub type Connect = Arc<dyn Fn() -> ClientFuture<'static, Cluster> + Send + Sync>;

/// What the sagas of a node need.
pub struct SagaConfig {
    /// Connects to Kafka, at the start and after each error.
    pub connect: Connect,
    /// The definitions of this node. Newer versions in the log take precedence.
    pub definitions: Vec<Definition>,
    /// Gives up the coupon of a failed saga.
    pub cancel_coupon: CancelCoupon,
    /// Tells what has become of the wins of sagas.
    pub read_coupons: ReadCoupons,
    /// Tells which wins to read, although their sagas send no command.
    pub list_ended_wins: ListEndedWins,
    /// The topics to which this installation publishes its coupon events.
    pub event_topics: Vec<String>,
    /// Tells by its id whether an event had its sagas on other brokers, before a migration.
    pub is_earlier_event: IsEarlierEvent,
    /// Tells whether coupons can be read now. Otherwise commands cannot leave, so none of them times out.
    pub can_read_coupons: Arc<dyn Fn() -> bool + Send + Sync>,
    /// Where the tasks of the sagas report.
    pub health: Health,
}

/// Rejects the start. Dropping it lets the start go on.
type RejectStart = oneshot::Sender<IgnoredDefinition>;

/// Starts the sagas of a node. The task ends after `stop` becomes true.
///
/// # Errors
/// If a definition differs from the stored one of the same version. Nothing is written then. If the log of
/// the sagas cannot be read now, [`Sagas::describe_ignored_definitions`] reports that later.
pub async fn start(
    config: SagaConfig,
    stop: watch::Receiver<bool>,
) -> Result<(Sagas, JoinHandle<()>), IgnoredDefinition> {
    let (publish, node) = watch::channel(None);
    let (reject, rejected) = oneshot::channel();
    let running = tokio::spawn(run(config, now(), publish, reject, stop));
    match timeout(CHECK_TIMEOUT, rejected).await {
        Ok(Ok(changed)) => Err(changed),
        _ => Ok((Sagas::new(node), running)),
    }
}

/// Runs the sagas until the stop, and starts over after each error. `started` is the start time of this
/// process. `publish` gives the API the current node, or `None` while there is none.
async fn run(
    config: SagaConfig,
    started: u64,
    publish: watch::Sender<Option<Arc<Node>>>,
    reject: RejectStart,
    mut stop: watch::Receiver<bool>,
) {
    let mut reject = Some(reject);
    let task = config.health.register(TaskKind::Sagas, "");
    let _running = task.running();

    while !*stop.borrow() {
        let mut stopping = stop.clone();
        let stop_is_overdue = async {
            let _ = stopping.wait_for(|stop| *stop).await;
            sleep(STOP_TIMEOUT).await;
        };
        let ended = tokio::select! {
            ended = run_node(&config, started, &task, &publish, reject.take(), &mut stop) => ended,
            // It is safe to give up on a stop that takes too long. Another node repeats what was not
            // committed.
            () = stop_is_overdue => Ok(()),
        };

        publish.send_replace(None);
        match ended {
            Ok(()) => return,
            Err(error) => {
                tracing::warn!(%error, "the sagas wait for Kafka, trying again");
                task.fail(error);
            }
        }

        tokio::select! {
            () = sleep(RETRY) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

/// Runs the sagas until an error or the stop. Everything is read from Kafka again after an error.
async fn run_node(
    config: &SagaConfig,
    started: u64,
    task: &Task,
    publish: &watch::Sender<Option<Arc<Node>>>,
    reject: Option<RejectStart>,
    stop: &mut watch::Receiver<bool>,
) -> Result<(), ClientError> {
    task.begin();
    let starting = async {
        let cluster = (config.connect)().await?;
        let topic = topics::prepare(&cluster).await?;
        let machines = snapshots::load(&cluster, topic.partitions.len()).await?;
        Ok::<_, ClientError>((cluster, topic, machines))
    };
    let (cluster, topic, machines) = tokio::select! {
        loaded = starting => loaded?,
        _ = stop.wait_for(|stop| *stop) => return Ok(()),
    };

    // The first of these tasks that ends brings the node down.
    let mut tasks = JoinSet::new();
    let (writer, writing) = log_writer::log_writer(cluster.clone(), &topic);
    tasks.spawn(writing);
    let wins = WinWatcher::new(config.read_coupons.clone(), config.list_ended_wins.clone());
    let node =
        Node::new(cluster, writer, machines, wins, &config.definitions, started, config.health.clone());
    let node = Arc::new(node);
    let (commands, queue) = mpsc::channel(QUEUED_BATCHES);
    tasks.spawn(follower::follow(node.clone(), commands.clone()));
    tasks.spawn(sender::send_commands(node.clone(), config.cancel_coupon.clone(), queue));
    tasks.spawn(topics::watch(node.clone(), topic, config.definitions.clone()));

    let working = async {
        let reading = async {
            // Waits until the log is applied up to its present end. That has no time limit, because the
            // backlog can be long.
            task.rest(node.reach(&node.ends().await?)).await;
            if reject.is_some_and(|reject| rejects_start(&node, reject)) {
                return Ok(ControlFlow::Break(()));
            }
            duty::define(&node, &config.definitions).await.map(ControlFlow::Continue)
        };
        tokio::select! {
            read = reading => if read?.is_break() {
                return Ok(());
            },
            _ = stop.wait_for(|stop| *stop) => return Ok(()),
        }
        // The API can use the node only now that it has the whole log.
        publish.send_replace(Some(node.clone()));
        duty::take_part(&node, config, &commands, task, stop).await
    };

    tokio::select! {
        ended = working => ended,
        Some(ended) = tasks.join_next() => {
            Err(ended.unwrap_or_else(|error| ClientError::Malformed(format!("a task of the sagas failed: {error}"))))
        }
    }
}

/// Rejects the start if a definition was changed without a new version, unless the start has already gone on.
fn rejects_start(node: &Node, reject: RejectStart) -> bool {
    let changed = node.find_ignored_definitions().into_iter().find(IgnoredDefinition::is_unversioned_change);
    changed.is_some_and(|changed| reject.send(changed).is_ok())
}

/// The current time, in ms.
fn now() -> u64 {
    dibs_clock::now_ms().cast_unsigned()
}
