//! Starts sagas for the events of other topics.

use std::{sync::Arc, time::Duration};

use dibs_client::{
    ClientError, Cluster, FetchedBatches, Fetcher, FetcherConfig, Isolation, OffsetReset, OffsetSpec,
    Properties, TopicPartition, batch::BatchBuilder,
};
use dibs_health::{Task, TaskKind};
use tokio::{sync::mpsc, time::sleep};

use super::{
    log_writer::PendingOffset,
    node::{Node, Positions},
    now,
    start_events::{StartRules, Starts, find_reused_ids},
};
use crate::Definition;

/// Delay before a failed step is repeated.
const RETRY: Duration = Duration::from_millis(500);
/// Groups of events whose starts are being written.
const MAX_PENDING: usize = 8;
/// Prefix of the dead-letter topic that stands in for one which the brokers deny. Dibs may create and write
/// all topics that begin with `dibs.`.
const FALLBACK_PREFIX: &str = "dibs.sagas.";

/// Starts sagas for all events of some partitions. Never returns.
///
/// `partitions` has the committed offset of each partition, if any. One without begins with the events since
/// its saga was first defined, or since the start of this process. A server answers claims a moment before a
/// new definition is in the log, and these wins need their sagas too.
pub(crate) async fn start_sagas(
    node: Arc<Node>,
    rules: StartRules,
    partitions: Vec<(TopicPartition, Option<i64>)>,
    positions: Positions,
) {
    // Each partition starts at an offset (`Ok`), or at a time whose offset must be looked up (`Err`).
    let mut assigned = Vec::from_iter(partitions.into_iter().map(|(partition, committed)| {
        let since = OffsetSpec::Time(first_event_time(&node, &rules, &partition.topic) as i64);
        (partition, committed.ok_or(since))
    }));

    let task = node.health.register(TaskKind::Sagas, "start events");
    loop {
        task.begin();
        let Err(error) = run(&node, &rules, &assigned, &positions, &task).await;
        tracing::warn!(%error, "the events that start sagas cannot be read, trying again");
        task.fail(error);
        sleep(RETRY).await;

        // The next try continues where this one has come to.
        for (partition, start) in &mut assigned {
            if let Some(position) = positions.lock().get(partition) {
                *start = Ok(*position);
            }
        }
    }
}

fn first_event_time(node: &Node, rules: &StartRules, topic: &str) -> u64 {
    let replica = node.partitions[0].read();
    let subscribers = rules.definitions.iter().filter(|definition| topic_of(definition) == Some(topic));
    let defined_at = subscribers.filter_map(|definition| replica.machine.defined_at(&definition.name)).min();
    defined_at.unwrap_or(0).min(node.started)
}

fn topic_of(definition: &Definition) -> Option<&str> {
    definition.start.as_ref().map(|start| &*start.topic)
}

/// Reads events and starts their sagas, until an error. Each partition begins at an offset (`Ok`), or at a
/// position that must be looked up (`Err`). `positions` shows how far the starts are written.
async fn run(
    node: &Node,
    rules: &StartRules,
    partitions: &[(TopicPartition, Result<i64, OffsetSpec>)],
    positions: &Positions,
    task: &Task,
) -> Result<!, ClientError> {
    let mut starts = Vec::new();
    for (partition, start) in partitions {
        let offset = match start {
            Ok(offset) => *offset,
            Err(since) => find_offset(&node.cluster, partition, *since).await?,
        };
        positions.lock().insert(partition.clone(), offset);
        starts.push((partition.clone(), Ok(offset)));
    }

    let config = FetcherConfig::new(&mut Properties::default(), Some(Isolation::ReadCommitted))?;
    let config = FetcherConfig { reset: OffsetReset::Earliest, ..config };
    let mut fetcher = Fetcher::new(node.cluster.with_own_connections(), config);
    fetcher.assign(starts);

    // Reads the next events while the starts of the last ones are being written.
    let (written, pending) = mpsc::channel(MAX_PENDING);
    tokio::select! {
        ended = read_events(node, rules, fetcher, written, task) => ended,
        ended = confirm(node, pending, positions, task) => ended,
    }
}

/// The offset of the first record since a time, or the end of the partition.
async fn find_offset(
    cluster: &Cluster,
    partition: &TopicPartition,
    since: OffsetSpec,
) -> Result<i64, ClientError> {
    let find = async |spec| {
        let found = cluster.offsets(&[(partition.clone(), spec)], Isolation::ReadCommitted).await?;
        Ok::<_, ClientError>(found.into_values().flatten().next().map(|found| found.offset))
    };
    // Read first: records that arrive during the search must not be skipped.
    let end = find(OffsetSpec::Latest).await?;
    Ok(find(since).await?.or(end).unwrap_or(0))
}

/// Events whose starts are being written. The position passes them afterwards.
struct Pending {
    fetched: FetchedBatches,
    /// The offset of the event and the id of the saga, for each start.
    started: Vec<(u64, String)>,
    /// The partition of the sagas and the offset there, for each start.
    appended: Vec<(usize, PendingOffset)>,
}

async fn read_events(
    node: &Node,
    rules: &StartRules,
    mut fetcher: Fetcher,
    written: mpsc::Sender<Pending>,
    task: &Task,
) -> Result<!, ClientError> {
    loop {
        let fetched = task.listen(fetcher.next()).await?;
        let Starts { records, dead_letters } = rules.apply(node, &fetched, task).await?;
        // First, because the position must not pass an event that has led to nothing.
        if !dead_letters.is_empty() {
            write_dead_letters(&node.cluster, &fetched.partition, dead_letters).await?;
        }

        let mut pending = Pending { fetched, started: Vec::new(), appended: Vec::new() };
        for (offset, record) in records {
            let id = String::from_utf8_lossy(&record.key).into_owned();
            let partition = node.partition_of(&id);
            pending.appended.push((partition, node.writer.push(partition, record).await));
            pending.started.push((offset, id));
        }
        // Fails only if `confirm` has ended, which also ends this function.
        let _ = written.send(pending).await;
    }
}

async fn confirm(
    node: &Node,
    mut pending: mpsc::Receiver<Pending>,
    positions: &Positions,
    task: &Task,
) -> Result<!, ClientError> {
    loop {
        let Pending { fetched, started, appended } = pending.recv().await.expect("the sender lives as long");
        for (partition, offset) in appended {
            node.reach(&[(partition, offset.offset().await? + 1)]).await;
        }

        let reused = find_reused_ids(node, &fetched, &started)?;
        if !reused.is_empty() {
            write_dead_letters(&node.cluster, &fetched.partition, reused).await?;
        }
        positions.lock().insert(fetched.partition, fetched.next);
        task.progress();
    }
}

/// Writes dead letters. After an error, some may be written again.
///
/// All later events wait for this write, and the start topic's own dead-letter topic may belong to another
/// team. So if the brokers reject it, the records go to a topic of Dibs.
async fn write_dead_letters(
    cluster: &Cluster,
    original: &TopicPartition,
    batches: Vec<BatchBuilder>,
) -> Result<(), ClientError> {
    for batch in batches {
        let batch = batch.finish(now() as i64);
        match write_batch(cluster, "", original, batch.clone()).await {
            Err(error) if error.kafka().is_some() && !error.is_transient() => {
                tracing::warn!(%error, "the dead-letter topic of {} cannot be written", original.topic);
                write_batch(cluster, FALLBACK_PREFIX, original, batch).await?;
            }
            written => written?,
        }
    }
    Ok(())
}

/// Writes into the partition with the same number, in the dead-letter topic with this prefix.
async fn write_batch(
    cluster: &Cluster,
    prefix: &str,
    original: &TopicPartition,
    batch: Vec<u8>,
) -> Result<(), ClientError> {
    let topic = cluster.prefixed_dead_letter_topic(prefix, &original.topic).await?;
    // The topic can be older, with fewer partitions.
    let target = TopicPartition::new(&topic.name, original.partition % topic.partitions.len().max(1) as i32);
    cluster.write_batch(&target, batch.into()).await?;
    tracing::warn!(partition = %original, "events that cannot start a saga are now in {target}");
    Ok(())
}
