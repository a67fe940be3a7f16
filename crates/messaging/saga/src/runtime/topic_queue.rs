//! Commands for one topic. They leave in batches, one after the other, so that they stay in order.

use std::{collections::BTreeMap, future::Future, mem, sync::Arc, time::Duration};

use dibs_client::{
    ClientError, Producer, ProducerRecord,
    batch::{Header, Record},
};
use dibs_health::{Task, TaskKind};
use dibs_trace::Kind;
use tokio::time::{Instant, timeout};

use super::{log_writer::producer_config, node::Node, now, wins};
use crate::{CORRELATION_HEADER, Command, SAGAS_TOPIC, Target};

/// Commands that may wait for a topic that accepts them. Then the log is not read any further.
const MAX_WAITING: usize = 20_000;
/// Delay before commands to a topic that does not accept them are sent again.
const RETRY: Duration = Duration::from_secs(1);
/// How long a topic may take to answer for the first time.
const TOPIC_TIMEOUT: Duration = Duration::from_secs(2);

/// Header that every command has.
const DIRECTION_HEADER: &str = "dibs-direction";
/// `ce_source` of the outcomes. It is none of the coupon events, which are `dibs` or begin with `dibs/`.
const OUTCOME_SOURCE: &[u8] = b"dibs-sagas";

/// Whether a record is a command or an outcome of a saga.
pub fn is_from_saga(record: &Record<'_>) -> bool {
    let is_outcome = |header: &Header<'_>| header.name == "ce_source" && header.value == Some(OUTCOME_SOURCE);
    record.headers.iter().any(|header| header.name == DIRECTION_HEADER || is_outcome(&header))
}

/// Commands in order, each with its partition of the log.
#[derive(Default)]
struct Batch {
    commands: Vec<(usize, Command)>,
    /// Lowest offset of the commands, by partition.
    first: BTreeMap<usize, u64>,
}

impl Batch {
    fn push(&mut self, partition: usize, command: Command) {
        let first = self.first.entry(partition).or_insert(command.offset);
        *first = command.offset.min(*first);
        self.commands.push((partition, command));
    }
}

/// What became of a batch.
pub(super) struct Delivery {
    pub(super) topic: String,
    batch: Batch,
    result: Result<Producer, ClientError>,
}

#[derive(Default)]
pub(super) struct TopicQueue {
    waiting: Batch,
    /// Lowest offset of the commands that are being sent, by partition.
    sending: Option<BTreeMap<usize, u64>>,
    /// The producer of the last batch.
    producer: Option<Producer>,
    /// When to try again. `None` if the topic has accepted the last batch.
    retry_at: Option<Instant>,
    task: Task,
}

impl TopicQueue {
    pub(super) fn new(node: &Node, topic: &str) -> TopicQueue {
        let task = node.health.register(TaskKind::Sagas, &format!("commands to {topic}"));
        TopicQueue { task, ..TopicQueue::default() }
    }

    pub(super) fn push(&mut self, partition: usize, command: Command) {
        self.waiting.push(partition, command);
    }

    /// Whether further commands may wait. A topic that fails has no limit, because commands to other topics
    /// would wait too.
    pub(super) fn has_capacity(&self) -> bool {
        self.retry_at.is_some() || self.waiting.commands.len() < MAX_WAITING
    }

    /// Whether nothing is being sent, and commands wait or the topic has to be tried again.
    fn is_ready(&self) -> bool {
        self.sending.is_none() && (!self.waiting.commands.is_empty() || self.retry_at.is_some())
    }

    /// Whether the next batch can be sent.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.is_ready() && self.retry_at.is_none_or(|at| at <= now)
    }

    /// When commands that the topic did not accept are due.
    pub(super) fn retry_at(&self) -> Option<Instant> {
        if self.is_ready() { self.retry_at } else { None }
    }

    /// Takes everything that waits. The result must run, and [`TopicQueue::complete`] needs its output.
    pub(super) fn send(
        &mut self,
        node: &Arc<Node>,
        topic: &str,
    ) -> impl Future<Output = Delivery> + Send + use<> {
        let mut batch = mem::take(&mut self.waiting);
        if self.retry_at.is_some() {
            batch = still_open(node, batch);
        }
        self.task.begin();
        self.sending = Some(batch.first.clone());

        let node = node.clone();
        let topic = topic.to_owned();
        let producer = self.producer.take();
        async move {
            let result = deliver(&node, &topic, producer, &batch.commands).await;
            Delivery { topic, batch, result }
        }
    }

    /// Puts the commands back if the topic did not accept them.
    pub(super) fn complete(&mut self, delivery: Delivery) {
        let Delivery { topic, mut batch, result } = delivery;
        let commands = batch.commands.len();
        self.sending = None;
        self.task.report(&result);
        self.task.idle();
        match result {
            Ok(producer) => {
                (self.producer, self.retry_at) = (Some(producer), None);
                metrics::counter!("dibs_saga_commands_total", "topic" => topic).increment(commands as u64);
            }
            Err(error) => {
                tracing::warn!(topic, %error, commands, "commands cannot be sent, trying again");
                self.retry_at = Some(Instant::now() + RETRY);
                batch.commands.iter_mut().for_each(|(_, command)| command.may_have_left = true);
                let later = mem::replace(&mut self.waiting, batch);
                later.commands.into_iter().for_each(|(partition, command)| self.push(partition, command));
            }
        }
    }

    /// Lowest offset of the commands that the topic has not accepted, by partition.
    pub(super) fn first_unsent(&self) -> impl Iterator<Item = (usize, u64)> {
        let sending = self.sending.iter().flatten();
        sending.chain(&self.waiting.first).map(|(partition, offset)| (*partition, *offset))
    }
}

/// The commands that still need a reply from this node's partitions.
fn still_open(node: &Node, batch: Batch) -> Batch {
    let mut open = Batch::default();
    for (partition, command) in batch.commands {
        let replica = node.partitions[partition].read();
        if replica.is_running() && replica.machine.is_open(&command) {
            open.push(partition, command);
        }
    }
    open
}

/// Sends commands to a service's topic, and waits until all are acknowledged. Each comes with the number of
/// its saga's partition. Opens a producer if none is given, and returns it for the next call.
async fn deliver(
    node: &Node,
    topic: &str,
    producer: Option<Producer>,
    commands: &[(usize, Command)],
) -> Result<Producer, ClientError> {
    let mut producer = match producer {
        Some(producer) => producer,
        None => open_producer(node, topic).await?,
    };

    let commands = wins::withhold(node, commands).await?;

    let at = Instant::now();
    let timestamp = now() as i64;
    for (partition, command) in commands {
        while !producer.has_capacity() {
            producer.drive().await?;
        }

        // The service replies to the partition that has the saga.
        let reply_partition = command.protocol.encode_partition(*partition as i32);
        let header = |name, value| Header { name, value: Some(value) };
        let mut headers = match command.target {
            Target::Outcome { state, .. } => vec![
                header("id", command.correlation.as_bytes()),
                header("ce_specversion", b"1.0"),
                header("ce_id", command.correlation.as_bytes()),
                header("ce_source", OUTCOME_SOURCE),
                header("ce_type", state.name().as_bytes()),
                header("content-type", b"application/json"),
            ],
            _ => vec![
                header("kafka_replyTopic", SAGAS_TOPIC.as_bytes()),
                header("kafka_replyPartition", &reply_partition),
                header(CORRELATION_HEADER, command.correlation.as_bytes()),
                header(DIRECTION_HEADER, command.direction.name().as_bytes()),
            ],
        };

        let trace = node.traces.get(&command.saga).map(|saga| {
            let span = saga.child();
            span.end(&saga, Kind::Producer, &format!("command to {topic}"), dibs_trace::now(), &[]);
            span.headers()
        });
        headers.extend(trace.iter().flatten().map(|(name, value)| header(name, value.as_bytes())));

        producer.push(&ProducerRecord {
            partition: None,
            key: Some(command.saga.as_bytes()),
            value: Some(&command.value),
            headers: &headers,
            timestamp,
            at,
        })?;
    }

    producer.flush().await?;
    producer.take_deliveries().into_iter().try_for_each(|delivery| delivery.outcome.map(drop))?;
    Ok(producer)
}

async fn open_producer(node: &Node, topic: &str) -> Result<Producer, ClientError> {
    let found = timeout(TOPIC_TIMEOUT, node.cluster.topic(topic, true)).await;
    let found = found.map_err(|_| ClientError::Timeout {
        what: format!("topic {topic}"),
        seconds: TOPIC_TIMEOUT.as_secs(),
    })??;
    Ok(Producer::new(node.cluster.clone(), &found, producer_config()?))
}
