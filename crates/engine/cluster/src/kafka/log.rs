//! Connects a node to the cluster, and runs everything that talks to it on a thread of its own.

use std::{
    cell::OnceCell,
    rc::Rc,
    sync::{Arc, mpsc as blocking},
    time::Duration,
};

use dibs_client::{ClientConfig, Cluster, TopicDescription, TopicPartition};
use dibs_flow::{CLAIMS_TOPIC, Flow, RemoteLog, RemoteWriteError, now};
use dibs_health::{Health, TaskKind};
use dibs_log::{AppendError, PartitionLog, Store, batch::Header};
use dibs_model::Offset;
use futures_util::future::BoxFuture;
use tokio::{
    sync::{mpsc, watch},
    task::spawn_local,
    time::timeout,
};

use super::{
    brokers::{check_owner, write_dead_letters},
    copier::{Copier, Stop},
    ends::Ends,
    intake::KafkaTopics,
    member,
    renewal::renew_if_outdated,
    sender, topics,
};
use crate::{
    ClusterError, identity,
    queue::{self, CommandQueue, Commands, Outgoing},
    thread,
};

/// How long a written batch may need until the replica has it.
const COPY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a stopping node waits for Kafka.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// How a node uses a cluster.
pub struct KafkaLogConfig {
    /// How to connect.
    pub client: ClientConfig,
    /// Number of partitions of `dibs.claims` when the topic is created.
    pub partitions: u32,
    /// The fingerprint of the secret.
    pub fingerprint: String,
}

/// The log in a Kafka cluster.
pub struct KafkaLog {
    cluster: Cluster,
    commands: Commands,
    writes: mpsc::UnboundedSender<Write>,
    ends: Ends,
    /// The pipeline, once it has started.
    flow: mpsc::UnboundedSender<Arc<Flow>>,
    stop: watch::Sender<bool>,
    is_outdated: watch::Sender<bool>,
    /// Has the tasks that start before the pipeline.
    health: Health,
}

/// A batch to write, and where to report the result.
struct Write {
    partition: TopicPartition,
    batch: Vec<u8>,
    done: blocking::Sender<Result<(), RemoteWriteError>>,
}

/// What the thread needs after the pipeline has started.
struct Node {
    cluster: Cluster,
    claims: TopicDescription,
    /// The replicas of `dibs.claims`. The deciders commit them.
    copies: Vec<Arc<PartitionLog>>,
    commands: CommandQueue,
    attached: mpsc::UnboundedReceiver<Arc<Flow>>,
    /// For the tasks that run before the pipeline.
    flow: Rc<OnceCell<Arc<Flow>>>,
    stop: watch::Receiver<bool>,
    is_outdated: watch::Sender<bool>,
}

impl KafkaLog {
    /// Connects to the cluster, prepares the topics there and their replicas in `store`, and copies what the
    /// pipeline needs to start. Then start the pipeline, and call [`KafkaLog::attach`].
    pub fn connect(
        store: Arc<Store>,
        config: KafkaLogConfig,
    ) -> BoxFuture<'static, Result<Arc<KafkaLog>, ClusterError>> {
        Box::pin(thread::start("dibs-kafka", async move || {
            let (log, node) = connect(&store, config).await?;
            Ok((Arc::new(log), node.run()))
        }))
    }

    /// Connects the pipeline. Its partitions become ready when they have what the cluster has now.
    pub fn attach(&self, flow: &Arc<Flow>) {
        flow.health().adopt(&self.health);
        // An error means that the thread has ended, because the node stops.
        let _ = self.flow.send(flow.clone());
    }

    /// The topics of the cluster from which campaigns take claims.
    pub fn intake_topics(&self) -> KafkaTopics {
        KafkaTopics::new(self.cluster.with_own_connections())
    }

    /// Waits until an erasure has replaced the log. The node must then stop its pipeline and connect again,
    /// which renews the replica.
    pub fn outdated(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // Fails only without a sender, and this is one.
            let _ = self.is_outdated.subscribe().wait_for(|is_outdated| *is_outdated).await;
        })
    }

    /// Leaves the consumer group, so that other nodes take over at once. Call it after [`Flow::stop`].
    pub fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.stop.send_replace(true);
            if timeout(STOP_TIMEOUT, self.stop.closed()).await.is_err() {
                tracing::warn!(
                    "Kafka does not respond, so other nodes take over only after the session timeout"
                );
            }
        })
    }
}

impl RemoteLog for KafkaLog {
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
        let (done, result) = blocking::channel();
        let partition = TopicPartition::new(topic, partition as i32);
        self.writes.send(Write { partition, batch, done }).map_err(|_| RemoteWriteError::Stopping)?;
        result.recv().unwrap_or(Err(RemoteWriteError::Stopping))
    }

    fn end_offset<'a>(&'a self, topic: &'static str, partition: u32) -> BoxFuture<'a, Option<Offset>> {
        Box::pin(self.ends.of(topic, partition))
    }

    fn is_current(&self) -> bool {
        self.ends.are_near()
    }
}

/// Prepares the topics and their replicas, and copies all topics but `dibs.claims`.
/// Returns the pipeline's handle to the log, and the node that serves that handle.
async fn connect(store: &Store, config: KafkaLogConfig) -> Result<(KafkaLog, Node), ClusterError> {
    let cluster = Cluster::connect(config.client).await?;
    check_owner(&cluster, &config.fingerprint).await?;
    let topics = topics::prepare(&cluster, config.partitions).await?;
    identity::prepare(store, &topics::identities(&topics))?;
    renew_if_outdated(&cluster, store).await?;

    let copies = topics
        .iter()
        .filter_map(|topic| store.topic(&topic.name))
        .flat_map(|topic| topic.partitions().to_vec());
    let (claims, others): (Vec<_>, Vec<_>) = copies.partition(|copy| copy.topic() == CLAIMS_TOPIC);
    let health = Health::default();
    let ends = start_askers(&cluster, claims.iter().chain(&others), &health);

    // The pipeline needs the settings and the codes to start. The claims are copied when it runs.
    let flow = Rc::new(OnceCell::new());
    let is_outdated = watch::Sender::new(false);
    let copier =
        Copier::new(&cluster, others.clone(), health.register(TaskKind::Follower, "reading settings"));
    let copying = spawn_local(copy_others(copier, flow.clone(), is_outdated.clone()));
    tokio::select! {
        copied = copied(&ends, &others) => copied?,
        _ = copying => return Err(ClusterError::Copy("it cannot follow the cluster. Start the node again".into())),
    }

    let (commands, outgoing) = queue::channel();
    let (writes, batches) = mpsc::unbounded_channel();
    spawn_local(write_batches(cluster.clone(), others, batches));

    let (pipeline, attached) = mpsc::unbounded_channel();
    let (stop, stopped) = watch::channel(false);
    let topic = topics.into_iter().find(|topic| topic.name == CLAIMS_TOPIC).expect("it was prepared");
    let node = Node {
        cluster: cluster.clone(),
        claims: topic,
        copies: claims,
        commands: outgoing,
        attached,
        flow,
        stop: stopped,
        is_outdated: is_outdated.clone(),
    };
    Ok((KafkaLog { cluster, commands, writes, ends, flow: pipeline, stop, is_outdated, health }, node))
}

/// Starts a task for each replica that asks the cluster for the end of its partition.
fn start_askers<'a>(
    cluster: &Cluster,
    copies: impl Iterator<Item = &'a Arc<PartitionLog>>,
    health: &Health,
) -> Ends {
    // A broker answers the requests of a connection in order, so a question must not follow a write that
    // waits for replicas.
    let asking = cluster.with_own_connections();

    let mut ends = Ends::default();
    for copy in copies {
        let task = health.register(TaskKind::Follower, &format!("{}-{}", copy.topic(), copy.partition()));
        spawn_local(ends.add(&asking, copy.clone()).run(task));
    }
    ends
}

/// Waits until the replicas have what the cluster has now.
async fn copied(ends: &Ends, copies: &[Arc<PartitionLog>]) -> Result<(), ClusterError> {
    for copy in copies {
        let end = ends.of(copy.topic(), copy.partition()).await;
        let end = end.ok_or_else(|| ClusterError::Copy(format!("{} cannot be read", copy.topic())))?;
        if let Some(last) = end.checked_sub(1) {
            copy.committed(last).await.map_err(ClusterError::copy)?;
        }
    }
    Ok(())
}

/// Copies all topics but `dibs.claims`, and tells the pipeline what other nodes have written there.
async fn copy_others(copier: Copier, flow: Rc<OnceCell<Arc<Flow>>>, is_outdated: watch::Sender<bool>) {
    let stop = copier.run(|copy| {
        let changed = copy.commit(now().0).map_err(RemoteWriteError::failed);
        let applied = changed.and_then(|_| match flow.get() {
            Some(flow) => flow.catch_up_settings().map_err(RemoteWriteError::failed),
            None => Ok(()),
        });
        if let Err(error) = applied {
            tracing::warn!(topic = copy.topic(), %error, "the replica cannot be written, trying again");
            // Without the records that were not written; they are fetched again.
            let _ = copy.reset();
        }
    });
    match (stop.await, flow.get()) {
        (Stop::Outdated, _) => drop(is_outdated.send_replace(true)),
        (Stop::Failed(error), Some(flow)) => flow.fail(error.to_string()),
        (Stop::Failed(error), None) => tracing::error!(%error, "the log cannot be copied"),
    }
}

/// Writes batches, and reports each one when the replica has it.
async fn write_batches(
    cluster: Cluster,
    copies: Vec<Arc<PartitionLog>>,
    mut batches: mpsc::UnboundedReceiver<Write>,
) {
    while let Some(Write { partition, batch, done }) = batches.recv().await {
        let copy = copies
            .iter()
            .find(|log| log.topic() == partition.topic && log.partition() as i32 == partition.partition)
            .cloned();
        let cluster = cluster.clone();
        spawn_local(async move {
            let written = write_batch(&cluster, copy, &partition, batch).await;
            // A caller that has gone away does not mind.
            let _ = done.send(written);
        });
    }
}

async fn write_batch(
    cluster: &Cluster,
    copy: Option<Arc<PartitionLog>>,
    partition: &TopicPartition,
    batch: Vec<u8>,
) -> Result<(), RemoteWriteError> {
    let Some(copy) = copy else { return write_dead_letters(cluster, partition, batch).await };
    let offset = cluster.write_batch(partition, batch.into()).await.map_err(RemoteWriteError::failed)?;
    copied_to(copy, offset as Offset).await
}

async fn copied_to(copy: Arc<PartitionLog>, offset: Offset) -> Result<(), RemoteWriteError> {
    let copied = timeout(COPY_TIMEOUT, copy.committed(offset)).await;
    let Ok(copied) = copied else {
        let why = format!("{} was written, and cannot be read back in time", copy.topic());
        return Err(RemoteWriteError::Failed(why));
    };
    copied.map_err(RemoteWriteError::failed)
}

impl Node {
    /// Waits for the pipeline to start. Then it copies claims from the cluster, sends commands to it and
    /// takes part in the issuers' consumer group, until the node stops.
    async fn run(mut self) {
        let Some(flow) = self.attached.recv().await else { return };
        // This cannot fail, because a pipeline is attached once.
        let _ = self.flow.set(flow.clone());
        if let Err(error) = flow.catch_up_settings() {
            return flow.fail(error.to_string());
        }

        let task = flow.health().register(TaskKind::Follower, "reading claims");
        let copier = Copier::new(&self.cluster, self.copies, task);
        let copying = async {
            // The deciders commit what was appended.
            if let Stop::Failed(error) = copier.run(|_| {}).await {
                return flow.fail(format!(
                    "{error}. The replica of the log in the data directory cannot go on; see docs/cluster.md#kafka-has-lost-records"
                ));
            }
            // An erasure has replaced the log, so no verdict will arrive on this replica.
            self.is_outdated.send_replace(true);
            queue::keep_abandoning(&flow).await
        };

        let abandon = || queue::abandon(&flow);
        let sending = async {
            let task = flow.health().register(TaskKind::Follower, "appending claims");
            if let Err(error) = sender::send(&self.cluster, &self.claims, self.commands, &abandon, task).await
            {
                flow.fail(error.to_string());
            }
        };

        let getting_ready = async {
            for partition in flow.partitions() {
                partition.become_ready().await;
            }
        };

        tokio::select! {
            () = member::take_part(&self.cluster, &flow, self.stop) => {}
            _ = async { tokio::join!(copying, sending, getting_ready) } => {}
        }
    }
}
