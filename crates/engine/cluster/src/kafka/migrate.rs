//! Moves an installation from a data directory to a cluster, and copies a cluster into a folder.
//!
//! Verdicts, receipts and the ledger refer to offsets and times of the log, so both stay the same. The topics
//! are created with `CreateTime`, and get `LogAppendTime` when everything is there.

use std::{ops::ControlFlow, sync::Arc};

use dibs_client::{
    ClientConfig, ClientError, Cluster, ConfigChange, FetchedBatches, Fetcher, FetcherConfig, Isolation,
    OffsetReset, Producer, ProducerConfig, ProducerRecord, Properties, TIMESTAMP_TYPE, TopicPartition,
    batch::Header,
};
use dibs_flow::{BARRIER_HEADER, now};
use dibs_health::Task;
use dibs_log::{
    PartitionLog, Store,
    records::{Entry, RecordReader},
};
use dibs_model::Offset;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use tokio::time::Instant;

use super::{
    copier::{Copier, Stop},
    fetch::bounds,
    renewal::renew_if_outdated,
    topics,
};
use crate::{ClusterError, identity};

const SETTINGS: &str = "acks=all\nlinger.ms=5\nbatch.size=262144";

/// Copies the log in `store` to a cluster that has no other log. Returns the number of records that were
/// missing there.
///
/// It can be interrupted and repeated: it continues where the topics end. With `is_complete`, the log will
/// get no more records from here, and nodes can start on the cluster.
///
/// # Errors
/// If the cluster has other records at the same offsets.
pub fn copy_to_cluster(
    store: &Store,
    client: ClientConfig,
    is_complete: bool,
) -> BoxFuture<'_, Result<u64, ClusterError>> {
    Box::pin(async move {
        let cluster = Cluster::connect(client).await?;
        let names = topics::names();
        let claims = store
            .topic(&names[0])
            .ok_or_else(|| ClusterError::Copy(format!("the data directory has no topic {}", names[0])))?;
        let created = topics::create_for_copy(&cluster, claims.partitions().len() as u32).await?;

        let mut copied = 0;
        for name in &names {
            let keeps_times = keeps_times(&cluster, name).await?;
            for log in store.topic(name).iter().flat_map(|topic| topic.partitions()) {
                copied += copy_partition(&cluster, log, keeps_times).await?;
            }
        }

        if is_complete {
            identity::mark_as_copy(store, "Kafka")?;
            // From now on the brokers set the times, as nodes need it.
            for topic in created {
                let change = ConfigChange::Set(TIMESTAMP_TYPE.to_owned(), "LogAppendTime".to_owned());
                cluster.alter_topic_configs(&topic.name, &[change]).await?;
            }
        }
        Ok(copied)
    })
}

/// Whether a topic keeps the times of copied records. It does until its copy is finished.
async fn keeps_times(cluster: &Cluster, topic: &str) -> Result<bool, ClusterError> {
    let settings = cluster.topic_configs(topic).await?;
    let timestamp_type = settings.into_iter().find(|setting| setting.name == TIMESTAMP_TYPE);
    Ok(timestamp_type.is_some_and(|setting| setting.value.as_deref() == Some("CreateTime")))
}

/// Copies the records of one partition that the cluster lacks, and returns their number.
/// `keeps_times` says that the topic still accepts the timestamps of copied records.
async fn copy_partition(
    cluster: &Cluster,
    log: &Arc<PartitionLog>,
    keeps_times: bool,
) -> Result<u64, ClusterError> {
    let partition = TopicPartition::new(log.topic(), log.partition() as i32);
    let from = end_of(cluster, &partition).await?;
    let end = log.high_watermark();

    // The cluster's records must be the beginning of this log. Only the last of them is compared.
    if from > end {
        return Err(different(&partition, end));
    }
    if let Some(last) = from.checked_sub(1)
        && !has_same_record(cluster, &partition, log, last).await?
    {
        return Err(different(&partition, last));
    }

    if from == end {
        return Ok(0);
    }
    if !keeps_times {
        // The copy was finished once, so nodes may be writing to the cluster.
        return Err(different(&partition, from));
    }

    send_records(cluster, &partition, log, from).await?;

    let copied_end = end_of(cluster, &partition).await?;
    if copied_end != end {
        return Err(different(&partition, copied_end.min(end)));
    }
    Ok(end - from)
}

/// Sends the records of a log from an offset on, and checks that they keep their offsets.
async fn send_records(
    cluster: &Cluster,
    partition: &TopicPartition,
    log: &Arc<PartitionLog>,
    from: Offset,
) -> Result<(), ClusterError> {
    let topic = cluster.topic(log.topic(), false).await?;
    let config = ProducerConfig::new(&mut Properties::parse(SETTINGS)?)?;
    let mut producer = Producer::new(cluster.clone(), &topic, config);
    let mut reader = RecordReader::of_all_records(log.clone(), from);
    let mut next = from;

    while !reader.is_at_end() || reader.has_records() {
        reader.fill(1 << 20).map_err(ClusterError::copy)?;

        // Push records until the producer is full.
        let mut pushed = Ok(());
        let passed = reader.pass(|entry| {
            pushed = push(&mut producer, partition, entry, &mut next);
            if pushed.is_ok() && producer.has_capacity() {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        passed.map_err(ClusterError::copy)?;
        pushed?;

        while !producer.has_capacity() {
            producer.drive().await?;
        }
        check_offsets(&mut producer, partition, from)?;
    }

    producer.flush().await?;
    check_offsets(&mut producer, partition, from)
}

/// Pushes a record to the producer so that it keeps its offset. `next` is the offset that the next pushed
/// record will get.
///
/// A gap before the record is filled with empty records. Gaps come from removed records, and from unreadable
/// batches, which every reader treats as one empty record.
fn push(
    producer: &mut Producer,
    partition: &TopicPartition,
    entry: &Entry<'_>,
    next: &mut Offset,
) -> Result<(), ClientError> {
    let empty = ProducerRecord {
        partition: Some(partition.partition),
        key: None,
        value: None,
        headers: &[],
        timestamp: entry.timestamp.0,
        at: Instant::now(),
    };
    while *next < entry.offset {
        producer.push(&empty)?;
        *next += 1;
    }

    if *next == entry.offset {
        let headers =
            Vec::from_iter(entry.headers.iter().flat_map(|headers| headers.iter()).map(disarm_barrier));
        producer.push(&ProducerRecord { key: entry.key, value: entry.value, headers: &headers, ..empty })?;
        *next += 1;
    }
    Ok(())
}

/// Removes the value of a barrier's header. The new cluster gets the whole log, and has no history that a
/// barrier could name.
fn disarm_barrier(header: Header<'_>) -> Header<'_> {
    if header.name == BARRIER_HEADER { Header { value: None, ..header } } else { header }
}

/// Checks that the cluster gave the records the offsets that they have here.
fn check_offsets(
    producer: &mut Producer,
    partition: &TopicPartition,
    from: Offset,
) -> Result<(), ClusterError> {
    for delivery in producer.take_deliveries() {
        let expected = from + delivery.first;
        if delivery.outcome? as Offset != expected {
            return Err(different(partition, expected));
        }
    }
    Ok(())
}

async fn end_of(cluster: &Cluster, partition: &TopicPartition) -> Result<Offset, ClusterError> {
    Ok(bounds(cluster, partition).await?.end)
}

/// What a copy must keep of a record.
#[derive(PartialEq)]
struct ComparedRecord {
    timestamp: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

impl ComparedRecord {
    fn new(timestamp: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> ComparedRecord {
        ComparedRecord { timestamp, key: key.map(<[u8]>::to_vec), value: value.map(<[u8]>::to_vec) }
    }
}

/// Whether the cluster has the same key, value and time at an offset.
async fn has_same_record(
    cluster: &Cluster,
    partition: &TopicPartition,
    log: &Arc<PartitionLog>,
    offset: Offset,
) -> Result<bool, ClusterError> {
    let mut config = FetcherConfig::new(&mut Properties::default(), Some(Isolation::ReadUncommitted))?;
    config.reset = OffsetReset::Never;
    let mut fetcher = Fetcher::new(cluster.with_own_connections(), config);
    fetcher.assign([(partition.clone(), Ok(offset as i64))]);
    let fetched: FetchedBatches = fetcher.next().await?;

    let mut theirs = None;
    fetched.for_each(|_, record| {
        theirs = Some(ComparedRecord::new(record.timestamp, record.key, record.value));
        ControlFlow::Break(())
    })?;
    Ok(theirs == own_record(log, offset)?)
}

/// The record that [`push`] sends for an offset of this log.
fn own_record(log: &Arc<PartitionLog>, offset: Offset) -> Result<Option<ComparedRecord>, ClusterError> {
    let mut reader = RecordReader::of_all_records(log.clone(), offset);
    reader.fill(1).map_err(ClusterError::copy)?;

    let mut found = None;
    let passed = reader.pass(|entry| {
        found = Some(if entry.offset == offset {
            ComparedRecord::new(entry.timestamp.0, entry.key, entry.value)
        } else {
            ComparedRecord::new(entry.timestamp.0, None, None)
        });
        ControlFlow::Break(())
    });
    passed.map_err(ClusterError::copy)?;
    Ok(found)
}

fn different(partition: &TopicPartition, offset: Offset) -> ClusterError {
    ClusterError::Different { partition: partition.to_string(), offset }
}

/// Copies Dibs' topics from a cluster into a data directory, for `dibs audit` and `dibs replay`. Returns the
/// number of records that were missing there. It can be interrupted and repeated.
pub fn copy_from_cluster(
    client: ClientConfig,
    store: &Store,
) -> LocalBoxFuture<'_, Result<u64, ClusterError>> {
    Box::pin(async move {
        let cluster = Cluster::connect(client).await?;
        let mut topics = Vec::new();
        for name in topics::names() {
            topics.push(cluster.topic(&name, false).await?);
        }
        identity::prepare(store, &topics::identities(&topics))?;
        renew_if_outdated(&cluster, store).await?;

        let copies: Vec<Arc<PartitionLog>> = topics
            .iter()
            .filter_map(|topic| store.topic(&topic.name))
            .flat_map(|topic| topic.partitions().to_vec())
            .collect();

        // Nodes may go on appending, so the copy is complete at the ends that the partitions have now.
        let mut ends = Vec::new();
        let mut copied = 0;
        for copy in &copies {
            let partition = TopicPartition::new(copy.topic(), copy.partition() as i32);
            let end = end_of(&cluster, &partition).await?;
            copied += end.saturating_sub(copy.high_watermark());
            ends.push((copy.clone(), end));
        }

        // The copier never ends by itself, unless it fails.
        let copying = Copier::new(&cluster, copies, Task::default()).run(|copy| {
            if let Err(error) = copy.commit(now().0) {
                tracing::warn!(topic = copy.topic(), %error, "the copy cannot be written, trying again");
                // Without the records that were not written; they are fetched again.
                let _ = copy.reset();
            }
        });
        let complete = async {
            for (copy, end) in ends {
                if let Some(last) = end.checked_sub(1) {
                    copy.committed(last).await.map_err(ClusterError::copy)?;
                }
            }
            Ok(copied)
        };

        tokio::select! {
            stop = copying => Err(match stop {
                Stop::Outdated => ClusterError::OtherErasure,
                Stop::Failed(error) => error,
            }),
            complete = complete => complete,
        }
    })
}
