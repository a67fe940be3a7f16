//! Starts sagas for the events of other topics.

use std::{convert::Infallible, ops::ControlFlow, sync::Arc, time::Duration};

use dibs_client::{
    ClientError, Cluster, FetchedBatches, Fetcher, FetcherConfig, Isolation, OffsetReset, OffsetSpec,
    Properties, TopicPartition,
    batch::{BatchBuilder, Failure, Record},
};
use dibs_health::{Task, TaskKind};
use tokio::{sync::mpsc, time::sleep};

use super::{
    log_writer::PendingOffset,
    node::{Node, Positions},
    now,
};
use crate::{Definition, LogRecord, MAX_INPUT, check_id};

/// Delay before a failed step is repeated.
const RETRY: Duration = Duration::from_millis(500);
/// Groups of events whose starts are being written.
const MAX_PENDING: usize = 8;
/// Size at which a batch of dead letters is full.
const BATCH_BYTES: usize = 256 * 1024;

/// Starts sagas for all events of some partitions. Never returns.
///
/// A partition without a position begins with the events since its saga was defined first, or since the start of this process.
/// A server answers claims a moment before a new definition is in the log, and these wins need their sagas too.
pub(crate) async fn start_sagas(
    node: Arc<Node>,
    definitions: Vec<Definition>,
    partitions: Vec<(TopicPartition, Option<i64>)>,
    positions: Positions,
) {
    let start = |(partition, offset): (TopicPartition, Option<i64>)| {
        let replica = node.partitions[0].read();
        let starts_here = definitions.iter().filter(|d| topic_of(d) == Some(&*partition.topic));
        let since = starts_here.filter_map(|d| replica.machine.defined_at(&d.name)).min().unwrap_or(0);
        (partition, offset.ok_or(OffsetSpec::Time(since.min(node.started) as i64)))
    };
    let mut assigned: Vec<_> = partitions.into_iter().map(start).collect();
    let task = node.health.register(TaskKind::Sagas, "start events");
    loop {
        task.begin();
        let error = match run(&node, &definitions, &assigned, &positions, &task).await {
            Ok(never) => match never {},
            Err(error) => error,
        };
        tracing::warn!(%error, "the events that start sagas cannot be read, trying again");
        task.fail(error);
        sleep(RETRY).await;
        for (partition, start) in &mut assigned {
            if let Some(position) = positions.lock().get(partition) {
                *start = Ok(*position);
            }
        }
    }
}

fn topic_of(definition: &Definition) -> Option<&str> {
    definition.start.as_ref().map(|start| &*start.topic)
}

async fn run(
    node: &Node,
    definitions: &[Definition],
    partitions: &[(TopicPartition, Result<i64, OffsetSpec>)],
    positions: &Positions,
    task: &Task,
) -> Result<Infallible, ClientError> {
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
        ended = read_events(node, definitions, fetcher, written, task) => ended,
        ended = confirm(pending, positions, task) => ended,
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

/// A partition, its next position, and the starts that must be in the log before.
type Pending = (TopicPartition, i64, Vec<PendingOffset>);

async fn read_events(
    node: &Node,
    definitions: &[Definition],
    mut fetcher: Fetcher,
    written: mpsc::Sender<Pending>,
    task: &Task,
) -> Result<Infallible, ClientError> {
    loop {
        let fetched = task.listen(fetcher.next()).await?;
        let (starts, refused) = starts(&fetched, definitions)?;
        // First, because the position must not pass an event that has led to nothing.
        if !refused.is_empty() {
            write_dead_letters(&node.cluster, &fetched.partition, refused).await?;
        }
        let mut appended = Vec::new();
        for record in starts {
            let partition = node.partition_of(std::str::from_utf8(&record.key).unwrap_or_default());
            appended.push(node.writer.push(partition, record).await);
        }
        // Fails only if `confirm` has ended, which also ends this function.
        let _ = written.send((fetched.partition.clone(), fetched.next, appended)).await;
    }
}

async fn confirm(
    mut pending: mpsc::Receiver<Pending>,
    positions: &Positions,
    task: &Task,
) -> Result<Infallible, ClientError> {
    loop {
        let (partition, next, starts) = pending.recv().await.expect("the sender lives as long");
        for offset in starts {
            offset.offset().await?;
        }
        positions.lock().insert(partition, next);
        task.progress();
    }
}

/// The records that start sagas for some events, and the dead letters of those that cannot start one.
fn starts(
    fetched: &FetchedBatches,
    definitions: &[Definition],
) -> Result<(Vec<LogRecord>, Vec<BatchBuilder>), ClientError> {
    let (mut starts, mut refused) = (Vec::new(), Vec::new());
    fetched.for_each(|_, event| {
        let event_type = header(event, "ce_type");
        let starts_here = definitions.iter().filter(|definition| {
            definition.start.as_ref().is_some_and(|start| {
                *start.topic == *fetched.partition.topic
                    && (start.event_type.is_none() || start.event_type.as_deref() == event_type)
            })
        });
        let mut is_refused = false;
        for definition in starts_here {
            match start_of(definition, &fetched.partition, event) {
                Some(record) => starts.push(record),
                None => is_refused = true,
            }
        }
        if is_refused {
            if refused.last().is_none_or(|batch: &BatchBuilder| batch.size() >= BATCH_BYTES) {
                refused.push(BatchBuilder::new());
            }
            let failure = Failure {
                topic: &fetched.partition.topic,
                partition: fetched.partition.partition,
                timestamp_type: None,
                class: "dibs.MalformedEvent",
                message: &format!("no saga can start: the value is no JSON of at most {MAX_INPUT} bytes"),
            };
            refused.last_mut().expect("was added above").push_dead_letter(event, &failure);
        }
        ControlFlow::Continue(())
    })?;
    Ok((starts, refused))
}

/// Writes dead letters into the partition with the same number. After an error, some may be written again.
async fn write_dead_letters(
    cluster: &Cluster,
    original: &TopicPartition,
    batches: Vec<BatchBuilder>,
) -> Result<(), ClientError> {
    let topic = cluster.dead_letter_topic(&original.topic).await?;
    // The topic can be older, with fewer partitions.
    let target = TopicPartition::new(&topic.name, original.partition % topic.partitions.len().max(1) as i32);
    tracing::warn!(partition = %original, "events that cannot start a saga are now in {target}");
    for batch in batches {
        cluster.write_batch(&target, batch.finish(now() as i64).into()).await?;
    }
    Ok(())
}

fn start_of(definition: &Definition, partition: &TopicPartition, event: &Record<'_>) -> Option<LogRecord> {
    let value = event.value.unwrap_or_default();
    if value.len() > MAX_INPUT || serde_json::from_slice::<serde_json::Value>(value).is_err() {
        return None;
    }
    // The id of the event is the same if its sender repeats it.
    let event_id = header(event, "ce_id").or_else(|| header(event, "id"));
    let id = event_id.map(|id| format!("{}:{id}", definition.name)).filter(|id| check_id(id).is_ok());
    let id = id.unwrap_or_else(|| format!("{}:{partition}-{}", definition.name, event.offset));
    let mut start = LogRecord::start(&definition.name, &id, value.to_vec());
    for name in [dibs_trace::HEADER, dibs_trace::STATE_HEADER].into_iter().filter(|_| dibs_trace::is_on()) {
        start.headers.extend(header(event, name).map(|value| (name, value.into())));
    }
    Some(start)
}

fn header<'a>(record: &Record<'a>, name: &str) -> Option<&'a str> {
    let found = record.headers.iter().find(|header| header.name == name)?;
    std::str::from_utf8(found.value?).ok()
}
