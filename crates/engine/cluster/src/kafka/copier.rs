//! Copies partitions from the cluster into the data directory.

use std::{collections::HashMap, sync::Arc, time::Duration};

use dibs_client::{
    ClientError, Cluster, Fetcher, FetcherConfig, Isolation, OffsetReset, Properties, ResponseError,
    TopicPartition, batch::BatchHeader,
};
use dibs_flow::CLAIMS_TOPIC;
use dibs_health::Task;
use dibs_log::{AppendError, PartitionLog};
use tokio::time::{sleep, timeout};

use super::{history::Barrier, renewal::any_is_outdated};
use crate::ClusterError;

/// Delay before a failed step is repeated.
const RETRY: Duration = Duration::from_millis(100);
/// Maximum number of bytes of one partition in a response.
const PARTITION_BYTES: i32 = 8 << 20;

/// Why a replica cannot go on.
pub(crate) enum Stop {
    /// An erasure has replaced the log. The replica must be made again.
    Outdated,
    /// The cluster has lost records.
    Failed(ClusterError),
}

/// Why a fetcher is given up.
enum Interruption {
    /// The batches must be fetched again.
    Append(AppendError),
    Fetch(ClientError),
    /// Contains the error for a barrier without a history.
    Barrier(ClusterError),
}

/// Copies some partitions.
pub(crate) struct Copier {
    cluster: Cluster,
    copies: HashMap<TopicPartition, Arc<PartitionLog>>,
    task: Task,
}

impl Copier {
    pub(crate) fn new(
        cluster: &Cluster,
        copies: impl IntoIterator<Item = Arc<PartitionLog>>,
        task: Task,
    ) -> Copier {
        // Other copiers fetch at the same time.
        let cluster = cluster.with_own_connections();
        let named = |log: Arc<PartitionLog>| (TopicPartition::new(log.topic(), log.partition() as i32), log);
        Copier { cluster, copies: copies.into_iter().map(named).collect(), task }
    }

    /// Appends everything that the cluster has to the replicas, and calls `appended` each time. Runs until a
    /// replica cannot go on.
    pub(crate) async fn run(self, appended: impl Fn(&PartitionLog)) -> Stop {
        let _running = self.task.running();
        loop {
            let Err(interruption) = self.copy(&appended).await;
            let error = match interruption {
                Interruption::Append(error) => {
                    tracing::debug!(%error, "reading the log again");
                    self.task.fail(error);
                    sleep(RETRY).await;
                    continue;
                }
                Interruption::Fetch(error) if !is_fatal(&error) => {
                    tracing::warn!(%error, "the log cannot be copied, trying again");
                    self.task.fail(error);
                    sleep(RETRY).await;
                    continue;
                }
                Interruption::Fetch(error) => error.into(),
                Interruption::Barrier(error) => error,
            };

            // The error is fatal for this replica. Check whether an erasure has replaced the log, because a
            // new replica then solves it. If the cluster cannot tell now, try again.
            let copies: Vec<_> = self.copies.values().cloned().collect();
            match any_is_outdated(&self.cluster, &copies).await {
                Ok(true) => return Stop::Outdated,
                Err(ClusterError::Client(error)) if error.is_transient() || is_fatal(&error) => {
                    sleep(RETRY).await
                }
                Ok(false) | Err(_) => return Stop::Failed(error),
            }
        }
    }

    async fn copy(&self, appended: &impl Fn(&PartitionLog)) -> Result<!, Interruption> {
        let mut fetcher = self.fetcher().map_err(Interruption::Fetch)?;
        loop {
            let fetched = self.task.listen(fetcher.next()).await.map_err(Interruption::Fetch)?;
            let copy = &self.copies[&fetched.partition];
            append(copy, fetched.bytes()).await?;
            appended(copy);
            self.task.progress();
        }
    }

    /// A fetcher that continues where the replicas end.
    fn fetcher(&self) -> Result<Fetcher, ClientError> {
        let mut config = FetcherConfig::new(&mut Properties::default(), Some(Isolation::ReadUncommitted))?;
        config.reset = OffsetReset::Never;
        config.partition_max_bytes = PARTITION_BYTES;

        let mut fetcher = Fetcher::new(self.cluster.clone(), config);
        let starts =
            self.copies.iter().map(|(partition, copy)| (partition.clone(), Ok(copy.log_end_offset() as i64)));
        fetcher.assign(starts);
        for (partition, copy) in &self.copies {
            if let Some(epoch) = last_epoch(copy) {
                fetcher.expect_epoch(partition, epoch);
            }
        }
        Ok(fetcher)
    }
}

/// The leader epoch of the last record, if all records are committed.
fn last_epoch(copy: &PartitionLog) -> Option<i32> {
    let end = copy.high_watermark();
    let last = end.checked_sub(1)?;
    if copy.log_end_offset() != end {
        return None;
    }

    let mut bytes = Vec::new();
    copy.read(last, 1, &mut bytes).ok()?;
    BatchHeader::parse(&bytes).ok().map(|header| header.partition_leader_epoch)
}

/// Whether the replica has records that the cluster has not, or the cluster has deleted some that the replica
/// lacks.
fn is_fatal(error: &ClientError) -> bool {
    let is_gone = error.kafka() == Some(ResponseError::OffsetOutOfRange);
    is_gone || matches!(error, ClientError::Truncated { .. })
}

/// Appends batches, and waits while too many bytes are pending.
async fn append(copy: &PartitionLog, batches: &[u8]) -> Result<(), Interruption> {
    let mut rest = batches;
    while !rest.is_empty() {
        let size = BatchHeader::parse(rest).map_or(rest.len(), |header| header.size().min(rest.len()));
        if copy.topic() == CLAIMS_TOPIC
            && let Some(Barrier { offset, .. }) = Barrier::in_batch(&rest[..size])
        {
            // The records after it must be decided on the converted log.
            return Err(Interruption::Barrier(ClusterError::History { partition: copy.partition(), offset }));
        }

        let committed = copy.high_watermark();
        match copy.append_copy(&rest[..size]) {
            Ok(()) => rest = &rest[size..],
            Err(AppendError::Full) => {
                let waited = timeout(RETRY, copy.committed(committed)).await.unwrap_or(Ok(()));
                waited.map_err(|_| Interruption::Append(AppendError::Closed))?;
            }
            Err(error) => return Err(Interruption::Append(error)),
        }
    }
    Ok(())
}
