//! Delivers events to Kafka topics.

use std::{
    borrow::Cow,
    collections::{HashMap, HashSet, hash_map::Entry},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use dibs_client::{
    ClientConfig, ClientError, Cluster, NewTopic, Producer, ProducerConfig, ProducerRecord, Properties,
    TopicDescription, batch::Header, partition_for_key,
};
use dibs_health::Task;
use futures_util::future::BoxFuture;
use serde_json::Value;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::{
    Event,
    event::{Delivery, Outcome},
    relay::{Delivered, Failure},
};

/// Stands for the type of the aggregate in the name of a topic.
pub const AGGREGATE_TYPE: &str = "{aggregatetype}";
/// Time between two checks of the brokers, and the time limit of each.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);
/// Size in bytes at which a batch is full. Larger batches cost less per event.
const BATCH_BYTES: usize = 256 << 10;
/// Time between two checks whether the topics of a slow delivery still exist.
const TOPIC_CHECK: Duration = Duration::from_secs(1);

/// What the key of a record is. It selects the partition, so events with the same key stay in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordKey {
    /// The aggregate.
    Aggregate,
    /// A field of the payload, which is JSON. The aggregate if there is no such field.
    Field(String),
}

impl RecordKey {
    /// The key of an event.
    pub fn of<'a>(&self, aggregate: &'a str, payload: Option<&[u8]>) -> Cow<'a, str> {
        let RecordKey::Field(name) = self else { return aggregate.into() };
        let payload = payload.and_then(|payload| serde_json::from_slice::<Value>(payload).ok());
        let field = payload.as_ref().and_then(|payload| text_of(payload.get(name)?));
        field.map_or(aggregate.into(), |text| text.into_owned().into())
    }
}

/// What the headers of a record say about its event: the attributes of CloudEvents, and the trace.
pub struct Envelope<'a> {
    /// Id of the event.
    pub id: &'a str,
    /// Type of the event.
    pub kind: &'a str,
    /// Name of the sender.
    pub source: &'a str,
    /// The aggregate.
    pub subject: &'a str,
    /// Time in the form of RFC 3339.
    pub time: Option<&'a str>,
    /// The trace to which the event belongs.
    pub trace: Option<dibs_trace::Trace>,
}

impl Envelope<'_> {
    /// Calls `push` with the headers, and reports the delivery to the trace.
    pub fn send<T>(&self, push: impl FnOnce(&[Header<'_>]) -> T) -> T {
        let mut headers = vec![
            header("id", self.id),
            header("ce_specversion", "1.0"),
            header("ce_id", self.id),
            header("ce_type", self.kind),
            header("ce_source", self.source),
            header("ce_subject", self.subject),
            header("content-type", "application/json"),
        ];
        headers.extend(self.time.map(|time| header("ce_time", time)));
        let delivery = self.trace.clone().map(Delivery::begin);
        let trace = delivery.as_ref().map(Delivery::headers).unwrap_or_default();
        headers.extend(trace.iter().map(|(name, value)| header(name, value)));
        let pushed = push(&headers);
        delivery.inspect(|delivery| delivery.end(self.kind, self.id, None));
        pushed
    }
}

/// Kafka topics as a target.
pub struct KafkaTarget {
    connection: ClientConfig,
    /// `None` until the first delivery.
    cluster: Option<Cluster>,
    config: ProducerConfig,
    topic: String,
    key: RecordKey,
    producers: HashMap<String, TopicProducer>,
    /// The topics of the producers, as they were found. A delivery adds to them while [`find_deleted`] reads
    /// them.
    topics: watch::Sender<Vec<TopicDescription>>,
}

/// Sends to one topic.
struct TopicProducer {
    producer: Producer,
    partitions: Vec<Pushed>,
}

/// What the producer has got for a partition.
#[derive(Default)]
struct Pushed {
    /// Number of records before those of `events`.
    before: u64,
    /// Indices of the events of this delivery.
    events: Vec<usize>,
}

impl KafkaTarget {
    /// Sends events to `topic`, in which `{aggregatetype}` stands for the type of the aggregate. A row can
    /// name another topic.
    ///
    /// # Errors
    /// If a producer setting is invalid.
    pub fn new(
        connection: ClientConfig,
        properties: &mut Properties,
        topic: &str,
        key: RecordKey,
    ) -> Result<KafkaTarget, ClientError> {
        let mut config = ProducerConfig::new(properties)?;
        config.batch_size = config.batch_size.max(BATCH_BYTES);
        config.holds_back = true;
        if !config.idempotent {
            // Otherwise a batch could be written although an earlier one was rejected.
            config.max_in_flight = 1;
        }
        let topic = topic.to_owned();
        Ok(KafkaTarget {
            connection,
            cluster: None,
            config,
            topic,
            key,
            producers: HashMap::new(),
            topics: watch::Sender::default(),
        })
    }

    /// The topic, if its name depends on the type of the aggregate.
    pub(crate) fn topic_pattern(&self) -> Option<&str> {
        self.topic.contains(AGGREGATE_TYPE).then_some(&self.topic)
    }

    /// Creates the topic if it has a fixed name, so that consumers can wait for the first event.
    pub(crate) async fn create_topic(&mut self) -> Result<(), ClientError> {
        if self.topic_pattern().is_some() {
            return Ok(());
        }
        let topic = self.topic.clone();
        find_or_create(&self.cluster().await?, &topic).await.map(drop)
    }

    /// Keeps checking that the brokers respond. Otherwise their outage would show only with the next event,
    /// and only on one node.
    pub fn watch(&self, task: Task) -> BoxFuture<'static, ()> {
        let mut config = self.connection.clone();
        (config.request_timeout, config.api_timeout) = (WATCH_INTERVAL, WATCH_INTERVAL);
        Box::pin(async move {
            let _running = task.running();
            let connected = tokio::sync::OnceCell::new();
            let ask = || async {
                connected
                    .get_or_try_init(|| Cluster::connect(config.clone()))
                    .await?
                    .topics(Some(&[]), false)
                    .await
            };
            loop {
                let _ = task
                    .track(async { ask().await.map_err(|error| format!("Kafka cannot be used: {error}")) })
                    .await;
                sleep(WATCH_INTERVAL).await;
            }
        })
    }

    async fn cluster(&mut self) -> Result<Cluster, ClientError> {
        Ok(match &self.cluster {
            Some(cluster) => cluster.clone(),
            None => self.cluster.insert(Cluster::connect(self.connection.clone()).await?).clone(),
        })
    }

    /// Delivers events in their order. Retries as long as `delivery.timeout.ms` allows.
    /// `source` is the CloudEvents source of the events. `is_lost` is set when this relay loses the lock of
    /// the outbox.
    pub(crate) async fn deliver(
        &mut self,
        events: &[Event],
        source: &str,
        is_lost: &AtomicBool,
    ) -> Delivered {
        let mut outcomes = vec![Outcome::Skipped; events.len()];
        let failure_reason = match self.cluster().await {
            Ok(cluster) => {
                let deleted = find_deleted(&cluster, self.topics.subscribe());
                tokio::select! {
                    result = self.try_deliver(&cluster, events, source, is_lost, &mut outcomes) => {
                        result.err().map(|error| error.to_string())
                    }
                    topic = deleted => Some(format!("the topic {topic} was deleted")),
                }
            }
            Err(error) => Some(error.to_string()),
        };

        if failure_reason.is_some() {
            // The producers may still hold events of this call, so they are dropped. A new producer also
            // creates its topic again if that is missing.
            self.producers.clear();
            self.topics.send_replace(Vec::new());
        }
        Delivered { outcomes, failure: failure_reason.map(|reason| Failure { reason, retry_after: None }) }
    }

    /// Delivers the events, and sets the outcome of each. Fails if the cluster takes no events now. Stops
    /// early when `is_lost` says that this relay has lost the lock of the outbox.
    ///
    /// The events of one aggregate, such as an order, must stay in order. So after one is rejected, its later
    /// ones wait.
    async fn try_deliver(
        &mut self,
        cluster: &Cluster,
        events: &[Event],
        source: &str,
        is_lost: &AtomicBool,
        outcomes: &mut [Outcome],
    ) -> Result<(), ClientError> {
        let mut blocked_aggregates = HashSet::new();
        let mut to_send: Vec<usize> = (0..events.len()).collect();

        while !to_send.is_empty() && !is_lost.load(Ordering::Acquire) {
            for index in to_send.drain(..) {
                let event = &events[index];
                if blocked_aggregates.contains(&*event.aggregate) {
                    continue;
                }
                match self.push(cluster, index, event, source).await {
                    Ok(()) => {}
                    Err(error) if concerns_only_event(&error) => {
                        blocked_aggregates.insert(&*event.aggregate);
                        outcomes[index] = Outcome::Refused(error.to_string());
                    }
                    Err(error) => return Err(error),
                }
            }

            // The broker tells only now which records it has rejected.
            for topic in self.producers.values_mut() {
                for (sent, result) in topic.finish().await? {
                    match result {
                        Ok(_) => {
                            for index in sent {
                                outcomes[index] = Outcome::Delivered;
                            }
                        }
                        // After a rejected record, the producer sends no others to its partition. They go
                        // into the next round.
                        Err(ClientError::HeldBack) => to_send.extend(sent),
                        Err(error) if concerns_only_event(&error) => {
                            // Only the first event of an aggregate is rejected. Its later ones wait.
                            for index in sent {
                                let is_first_of_aggregate =
                                    blocked_aggregates.insert(&*events[index].aggregate);
                                if is_first_of_aggregate {
                                    outcomes[index] = Outcome::Refused(error.to_string());
                                }
                            }
                        }
                        Err(error) => return Err(error),
                    }
                }
            }
            to_send.sort_unstable();
        }
        Ok(())
    }

    fn topic_of(&self, event: &Event) -> Result<String, ClientError> {
        match &event.topic {
            Some(topic) => Ok(topic.clone()),
            None if event.aggregate_type.is_empty() && self.topic.contains(AGGREGATE_TYPE) => {
                Err(ClientError::Config(format!(
                    "the event names no type of its aggregate, which is a part of the topic {}. Name the column with --columns \
                     aggregatetype=COLUMN, or another topic with --topic",
                    self.topic
                )))
            }
            None => Ok(self.topic.replace(AGGREGATE_TYPE, &event.aggregate_type)),
        }
    }

    /// Gives an event to the producer of its topic. `index` is its place in the delivery.
    async fn push(
        &mut self,
        cluster: &Cluster,
        index: usize,
        event: &Event,
        source: &str,
    ) -> Result<(), ClientError> {
        let name = self.topic_of(event)?;
        let topic = match self.producers.entry(name) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let topic = find_or_create(cluster, entry.key()).await?;
                let producer = Producer::new(cluster.clone(), &topic, self.config.clone());
                let partitions = topic.partitions.iter().map(|_| Pushed::default()).collect();
                self.topics.send_modify(|topics| topics.push(topic));
                entry.insert(TopicProducer { producer, partitions })
            }
        };

        let key = self.key.of(&event.aggregate, event.payload.as_deref());
        let partition = partition_for_key(key.as_bytes(), topic.partitions.len() as u32);
        while !topic.producer.has_capacity() {
            topic.producer.drive().await?;
        }

        // The envelope has the CloudEvents headers. Headers from the outbox row replace those with the same
        // name.
        let row_headers = event.own_headers().map_err(ClientError::Config)?;
        let row_headers: Vec<_> = row_headers.iter().map(|(name, value)| (name, text_of(value))).collect();
        let Event { id, kind, aggregate, time, trace, .. } = event;
        let envelope =
            Envelope { id, kind, source, subject: aggregate, time: time.as_deref(), trace: trace.clone() };
        envelope.send(|headers| {
            let mut headers = Cow::from(headers);
            for (name, value) in &row_headers {
                let headers = headers.to_mut();
                headers.retain(|header| header.name != *name);
                headers.push(Header { name, value: value.as_deref().map(str::as_bytes) });
            }
            topic.producer.push(&ProducerRecord {
                partition: Some(partition),
                key: Some(key.as_bytes()),
                value: event.payload.as_deref(),
                headers: &headers,
                timestamp: jiff::Timestamp::now().as_millisecond(),
                at: Instant::now(),
            })
        })?;

        topic.partitions[partition as usize].events.push(index);
        Ok(())
    }
}

impl TopicProducer {
    /// Waits for the results of all batches. Returns them with the indices of their events.
    async fn finish(&mut self) -> Result<Vec<(Vec<usize>, Result<i64, ClientError>)>, ClientError> {
        self.producer.flush().await?;
        let mut results = Vec::new();
        for delivery in self.producer.take_deliveries() {
            let pushed = &self.partitions[delivery.partition as usize];
            let first = (delivery.first - pushed.before) as usize;
            results.push((pushed.events[first..first + delivery.records].to_vec(), delivery.outcome));
        }
        for pushed in &mut self.partitions {
            pushed.before += pushed.events.len() as u64;
            pushed.events.clear();
        }
        Ok(results)
    }
}

fn text_of(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.into()),
        other => Some(other.to_string().into()),
    }
}

fn header<'a>(name: &'a str, value: &'a str) -> Header<'a> {
    Header { name, value: Some(value.as_bytes()) }
}

/// Waits until one of these topics is deleted, and returns its name. A producer would wait for it until
/// `delivery.timeout.ms`.
async fn find_deleted(cluster: &Cluster, topics: watch::Receiver<Vec<TopicDescription>>) -> String {
    loop {
        sleep(TOPIC_CHECK).await;
        let topics = topics.borrow().clone();
        for topic in topics {
            // The producer reports a cluster that does not respond.
            let found = cluster.find_topic(&topic.name).await;
            if found.is_ok_and(|found| found.is_none_or(|found| found.id != topic.id)) {
                return topic.name;
            }
        }
    }
}

async fn find_or_create(cluster: &Cluster, name: &str) -> Result<TopicDescription, ClientError> {
    match cluster.find_topic(name).await? {
        Some(topic) => Ok(topic),
        None => {
            cluster.ensure_replicated_topic(NewTopic { name: name.to_owned(), ..NewTopic::default() }).await
        }
    }
}

/// Whether an error concerns only the event, such as one that is too large. All others concern the cluster.
fn concerns_only_event(error: &ClientError) -> bool {
    matches!(error, ClientError::Kafka { .. } | ClientError::Config(_)) && !error.is_transient()
}
