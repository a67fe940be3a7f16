//! Writes batches to one partition, each one durable before the next.

use std::{
    fmt::Display,
    sync::{Arc, Mutex, PoisonError},
};

use dibs_log::{AppendError, CommitError, PartitionLog, batch::BatchBuilder};

use super::remote::{RemoteLog, RemoteWriteError};
use crate::clock::Clock;

/// Bytes after which a batch should be written. Kafka accepts 1 MiB by default.
pub(crate) const BATCH_BYTES: usize = 256 * 1024;

/// A batch was not written, or its fate is unknown.
#[derive(Debug, thiserror::Error)]
#[error("cannot write to {topic}: {why}")]
pub struct WriteError {
    pub(crate) topic: String,
    pub(crate) why: String,
    /// Whether a retry may succeed. After a failed sync only a restart helps.
    pub(crate) transient: bool,
    /// Whether its size is the cause. It was not written then.
    pub is_too_large: bool,
}

/// Writes to one partition.
pub(crate) struct BatchWriter {
    target: Target,
    clock: Clock,
    /// Held by one write at a time, so that a batch is not discarded with the one before it.
    writing: Mutex<()>,
}

/// The partition that is written.
enum Target {
    Log(Arc<PartitionLog>),
    Cluster { cluster: Arc<dyn RemoteLog>, topic: String, partition: u32 },
}

impl BatchWriter {
    /// Writes to a log, or to the partition in the cluster that it is a replica of.
    pub(crate) fn new(
        log: Arc<PartitionLog>,
        cluster: Option<Arc<dyn RemoteLog>>,
        clock: Clock,
    ) -> BatchWriter {
        match cluster {
            Some(cluster) => BatchWriter::in_cluster(cluster, log.topic().to_owned(), log.partition(), clock),
            None => BatchWriter { target: Target::Log(log), clock, writing: Mutex::new(()) },
        }
    }

    /// Writes to a partition in a cluster.
    pub(crate) fn in_cluster(
        cluster: Arc<dyn RemoteLog>,
        topic: String,
        partition: u32,
        clock: Clock,
    ) -> BatchWriter {
        BatchWriter { target: Target::Cluster { cluster, topic, partition }, clock, writing: Mutex::new(()) }
    }

    /// The topic and the partition.
    pub(crate) fn partition(&self) -> (&str, u32) {
        match &self.target {
            Target::Log(log) => (log.topic(), log.partition()),
            Target::Cluster { topic, partition, .. } => (topic, *partition),
        }
    }

    /// Stamps the records and encodes them.
    pub(crate) fn encode(&self, records: BatchBuilder) -> Vec<u8> {
        records.finish(self.clock.now().0)
    }

    /// Writes a batch. Blocks until it is durable.
    pub(crate) fn write(&self, batch: &[u8]) -> Result<(), WriteError> {
        match &self.target {
            Target::Log(log) => self.write_locally(log, batch),
            Target::Cluster { cluster, topic, partition } => {
                let written = cluster.write(topic, *partition, batch.to_vec());
                written.map_err(|why| match why {
                    RemoteWriteError::TooLarge(_) => {
                        WriteError { is_too_large: true, ..self.failed(&why, false) }
                    }
                    _ => self.failed(&why, true),
                })
            }
        }
    }

    fn write_locally(&self, log: &PartitionLog, batch: &[u8]) -> Result<(), WriteError> {
        let uncommitted =
            |e: CommitError| self.failed(&e, !matches!(e, CommitError::Broken(_) | CommitError::Closed));
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        // Reopens the log after a failed write, without the records that were not durable.
        log.reset().map_err(uncommitted)?;
        let appended = log.append_batch(batch);
        let offset = appended
            .map_err(|e| self.failed(&e, matches!(e, AppendError::Full | AppendError::Unavailable)))?;
        log.commit(self.clock.now().0).map_err(uncommitted)?;
        // A committer may have written the batch, and failed.
        let durable = log.high_watermark() > offset;
        if durable { Ok(()) } else { Err(self.failed(&"the write failed", true)) }
    }

    fn failed(&self, why: &dyn Display, transient: bool) -> WriteError {
        WriteError {
            topic: self.partition().0.to_owned(),
            why: why.to_string(),
            transient,
            is_too_large: false,
        }
    }
}
