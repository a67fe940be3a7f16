//! Erases in the sagas of a Kafka cluster, whose records cannot be changed.
//!
//! New records replace the strings on every node. The next snapshot has only the new strings, and the log
//! before it is deleted.

use std::time::Duration;

use dibs_client::{ClientError, Cluster, OffsetSpec, TopicDescription, TopicPartition, TopicReader};
use futures_util::future::LocalBoxFuture;
use tokio::time::{sleep, timeout};

use super::{log_writer::log_writer, snapshots};
use crate::{ConvertText, LogRecord, Machine, SAGAS_TOPIC};

/// Time for the snapshots. The nodes may still be reading the log after their pause.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(120);
/// Time between two questions whether the log is deleted.
const INTERVAL: Duration = Duration::from_millis(100);

/// Replaces the strings of all sagas for which `convert` returns a new one, and waits until the log with the
/// old strings is deleted. `has_old_records` makes it delete the log even if no saga changes. A dry run only
/// calls `convert`.
///
/// # Errors
/// If Kafka cannot be reached, or if no node runs the sagas.
pub fn replace_texts<'a>(
    cluster: &'a Cluster,
    convert: &'a mut ConvertText<'_>,
    has_old_records: bool,
    is_dry_run: bool,
) -> LocalBoxFuture<'a, Result<(), ClientError>> {
    Box::pin(async move {
        let Some(topic) = cluster.find_topic(SAGAS_TOPIC).await? else { return Ok(()) };
        let (machines, has_snapshot) = read(cluster, &topic).await?;

        let mut records = Vec::new();
        for (number, machine) in machines.into_iter().enumerate() {
            machine.texts(&mut |place, text| {
                if let Some(new) = convert(place, text) {
                    records.push((number, LogRecord::replace(place, new)));
                }
            });
        }

        // An existing snapshot is replaced even if no saga changes, because it may contain sagas that were
        // removed since.
        if is_dry_run || (records.is_empty() && !has_old_records && !has_snapshot) {
            return Ok(());
        }

        let (writer, writing) = log_writer(cluster.clone(), &topic);
        let work = async {
            let mut pending = Vec::new();
            for (number, record) in records {
                pending.push(writer.push(number, record).await);
            }
            for pushed in pending {
                pushed.offset().await?;
            }

            // Each partition gets a record that requests a snapshot. The node that runs it takes one with the
            // new strings, and deletes the log that has the old ones.
            let mut requests = Vec::new();
            for number in 0..topic.partitions.len() {
                let partition = TopicPartition::new(SAGAS_TOPIC, number as i32);
                requests.push((partition, writer.append(number, LogRecord::snapshot()).await?));
            }
            timeout(SNAPSHOT_TIMEOUT, deleted(cluster, requests)).await.map_err(|_| ClientError::Timeout {
                what: format!("{SAGAS_TOPIC} needs a node with --sagas, or must be deleted with its snapshots: no snapshot was taken"),
                seconds: SNAPSHOT_TIMEOUT.as_secs(),
            })?
        };

        // The writer has no thread, so it runs beside the work.
        tokio::select! {
            done = work => done,
            error = writing => Err(error),
        }
    })
}

/// Returns the present state of all partitions, and whether one has a snapshot.
pub(super) async fn read(
    cluster: &Cluster,
    topic: &TopicDescription,
) -> Result<(Vec<Machine>, bool), ClientError> {
    'snapshots: loop {
        let mut machines = snapshots::load(cluster, topic.partitions.len()).await?;
        let starts: Vec<u64> = machines.iter().map(Machine::next_offset).collect();
        let mut reader = TopicReader::open(cluster, std::slice::from_ref(topic), None, None).await?;
        while reader.read_next(|tp, record| machines[tp.partition as usize].apply(record, None)).await? {}
        for (number, &start) in (0..).zip(&starts) {
            if first_offset(cluster, &TopicPartition::new(SAGAS_TOPIC, number)).await? > start {
                // A node has deleted records meanwhile, and the reader may have skipped them.
                continue 'snapshots;
            }
        }
        return Ok((machines, starts.iter().any(|start| *start > 0)));
    }
}

/// Waits until the records at these offsets are deleted.
async fn deleted(cluster: &Cluster, records: Vec<(TopicPartition, u64)>) -> Result<(), ClientError> {
    for (partition, offset) in records {
        while first_offset(cluster, &partition).await? <= offset {
            sleep(INTERVAL).await;
        }
    }
    Ok(())
}

async fn first_offset(cluster: &Cluster, partition: &TopicPartition) -> Result<u64, ClientError> {
    Ok(snapshots::offsets(cluster, std::slice::from_ref(partition), OffsetSpec::Earliest).await?[partition])
}
