//! What the tasks of a node share.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use dibs_client::{
    ClientError, Cluster, FoundOffset, Isolation, OffsetSpec, TopicPartition, partition_for_key,
};
use dibs_health::Health;
use dibs_trace::Recent;
use tokio::{sync::watch, time::timeout};

use super::{log_writer::LogWriter, win_watcher::WinWatcher};
use crate::{CommandQueue, Definition, LogRecord, Machine, Name, Replica, SAGAS_TOPIC};

/// How long a caller waits until this node has read the end of the log.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// The sagas on this node.
pub(crate) struct Node {
    /// When this process started its sagas, in ms.
    pub(crate) started: u64,
    pub(crate) cluster: Cluster,
    pub(crate) writer: LogWriter,
    pub(crate) health: Health,
    pub(crate) partitions: Vec<Partition>,
    pub(crate) wins: WinWatcher,
    /// Traces of the sagas that a sampled event has started.
    pub(crate) traces: Recent<String>,
    /// The definitions of this node's file.
    definitions: Vec<Definition>,
    /// The topics whose events start sagas.
    pub(crate) sources: BTreeSet<String>,
    /// How far these events have led to sagas, in the partitions that this node has now.
    positions: RwLock<Positions>,
    /// Number of coupons that this node has begun to give up.
    pub(crate) cancellations_begun: AtomicU64,
    /// Number of these attempts that have ended.
    pub(crate) cancellations_ended: AtomicU64,
}

/// A definition of the file that differs from the stored one, and has no higher version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IgnoredDefinition {
    name: Name,
    version: u32,
    stored_version: u32,
}

impl IgnoredDefinition {
    /// Whether somebody has changed the file, but not its version. A lower version is no mistake: the old
    /// nodes of a rolling deployment have one.
    pub(crate) fn is_unversioned_change(&self) -> bool {
        self.version == self.stored_version
    }
}

impl fmt::Display for IgnoredDefinition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let IgnoredDefinition { name, version, stored_version } = self;
        if self.is_unversioned_change() {
            write!(f, "The saga {name} was changed, but not its version")?;
        } else {
            write!(
                f,
                "The saga {name} has version {version} in its file. New sagas follow the stored version {stored_version}"
            )?;
        }
        write!(f, ". To use the file, set version = {}", u64::from(*stored_version) + 1)
    }
}

impl std::error::Error for IgnoredDefinition {}

/// How far the events have led to sagas, by partition.
#[derive(Clone, Default)]
pub(crate) struct Positions(Arc<Mutex<BTreeMap<TopicPartition, i64>>>);

impl Positions {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<TopicPartition, i64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A partition of `dibs.sagas` on this node.
pub(crate) struct Partition {
    replica: RwLock<Replica>,
    /// Offset after the last applied record.
    applied: watch::Sender<u64>,
    /// Offset up to which all commands were sent, if this node runs the partition.
    pub(crate) sent: AtomicU64,
    /// Bytes of log since the last snapshot.
    pub(crate) unsaved: AtomicU64,
    /// Offset after the latest request for a snapshot. 0 once the snapshot is taken.
    pub(crate) snapshot_at: AtomicU64,
}

impl Partition {
    fn new(machine: Machine) -> Partition {
        Partition {
            applied: watch::Sender::new(machine.next_offset()),
            sent: AtomicU64::new(0),
            unsaved: AtomicU64::new(0),
            snapshot_at: AtomicU64::new(0),
            replica: RwLock::new(Replica::new(machine)),
        }
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, Replica> {
        self.replica.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, Replica> {
        self.replica.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells those who wait how far the partition was applied.
    pub(crate) fn set_applied(&self, next: u64) {
        self.applied.send_replace(next);
    }

    pub(crate) fn applied(&self) -> u64 {
        *self.applied.borrow()
    }

    /// Waits until all records before an offset were applied.
    async fn reach(&self, next: u64) {
        // Fails only without a sender, and the partition has it.
        let _ = self.applied.subscribe().wait_for(|applied| *applied >= next).await;
    }
}

impl Node {
    pub(crate) fn new(
        cluster: Cluster,
        writer: LogWriter,
        machines: Vec<Machine>,
        wins: WinWatcher,
        definitions: &[Definition],
        started: u64,
        health: Health,
    ) -> Node {
        Node {
            health,
            started,
            cluster,
            writer,
            wins,
            partitions: machines.into_iter().map(Partition::new).collect(),
            traces: Recent::default(),
            definitions: definitions.to_vec(),
            sources: definitions.iter().filter_map(|d| Some(d.start.as_ref()?.topic.to_string())).collect(),
            positions: RwLock::default(),
            cancellations_begun: AtomicU64::new(0),
            cancellations_ended: AtomicU64::new(0),
        }
    }

    /// The tick for a partition at `now`, in ms.
    pub(crate) fn next_tick(&self, number: usize, now: u64) -> LogRecord {
        let mut others = Vec::from_iter(self.partitions.iter().map(Partition::read));
        let own = others.remove(number);
        own.machine.next_tick(now, others.iter().map(|other| &other.machine))
    }

    /// The commands of all partitions that wait for their replies, by topic.
    pub(crate) fn queues(&self) -> BTreeMap<String, CommandQueue> {
        let mut queues = BTreeMap::new();
        for partition in &self.partitions {
            partition.read().machine.add_queues(&mut queues);
        }
        queues
    }

    /// The definitions of this node that new sagas do not follow.
    pub(crate) fn find_ignored_definitions(&self) -> Vec<IgnoredDefinition> {
        let replica = self.partitions[0].read();
        let find = |own: &Definition| {
            let stored = replica.machine.definition(&own.name)?;
            let is_ignored = own.version <= stored.version && !own.matches_stored(stored);
            is_ignored.then(|| IgnoredDefinition {
                name: own.name.clone(),
                version: own.version,
                stored_version: stored.version,
            })
        };
        self.definitions.iter().filter_map(find).collect()
    }

    /// Begins new positions after a rebalance. Those of partitions that this node has lost must not be
    /// committed.
    pub(crate) fn reset_positions(&self) -> Positions {
        let positions = Positions::default();
        *self.positions.write().unwrap_or_else(PoisonError::into_inner) = positions.clone();
        positions
    }

    /// The offset up to which the events of a partition have started their sagas. 0 if this node does not
    /// read it.
    pub(crate) fn started_up_to(&self, partition: &TopicPartition) -> i64 {
        self.positions
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .lock()
            .get(partition)
            .copied()
            .unwrap_or(0)
    }

    /// Whether this node runs a partition, and has sent the commands of all records that it has applied.
    pub(crate) fn has_sent_all(&self, number: usize) -> bool {
        let partition = &self.partitions[number];
        partition.read().is_running() && self.sent(number) >= partition.applied()
    }

    /// The partition of a saga.
    pub(crate) fn partition_of(&self, id: &str) -> usize {
        partition_for_key(id.as_bytes(), self.partitions.len() as u32) as usize
    }

    /// Whether this node knows a saga with this id.
    pub(crate) fn has_saga(&self, id: &str) -> bool {
        self.partitions[self.partition_of(id)].read().machine.table.find(id).is_some()
    }

    /// Waits until this node has applied everything that is in the log now. Without this, it could deny that
    /// a saga exists.
    pub(crate) async fn catch_up(&self) -> Result<(), ClientError> {
        // The limit includes the question, which the client would repeat for a minute if Kafka is down.
        in_time(async {
            self.reach(&self.ends().await?).await;
            Ok(())
        })
        .await?
    }

    /// Offsets after the last records of all partitions.
    pub(crate) async fn ends(&self) -> Result<Vec<(usize, u64)>, ClientError> {
        let queries: Vec<_> = (0..self.partitions.len())
            .map(|p| (TopicPartition::new(SAGAS_TOPIC, p as i32), OffsetSpec::Latest))
            .collect();
        let ends = self.cluster.offsets(&queries, Isolation::ReadCommitted).await?;
        let end = |(tp, end): (TopicPartition, Option<FoundOffset>)| {
            (tp.partition as usize, end.map_or(0, |end| end.offset as u64))
        };
        Ok(ends.into_iter().map(end).collect())
    }

    /// Waits until this node has applied all records before these offsets, however long it takes.
    pub(crate) async fn reach(&self, ends: &[(usize, u64)]) {
        for (partition, end) in ends {
            self.partitions[*partition].reach(*end).await;
        }
    }

    /// Appends a record, and waits until this node has applied it.
    pub(crate) async fn apply(&self, partition: usize, record: LogRecord) -> Result<(), ClientError> {
        self.apply_all(vec![(partition, record)]).await
    }

    /// Appends records, and waits until this node has applied all of them.
    pub(crate) async fn apply_all(&self, records: Vec<(usize, LogRecord)>) -> Result<(), ClientError> {
        in_time(self.reach(&self.append_all(records).await?)).await
    }

    /// Appends records. Returns the offsets after them.
    pub(crate) async fn append_all(
        &self,
        records: Vec<(usize, LogRecord)>,
    ) -> Result<Vec<(usize, u64)>, ClientError> {
        let mut appended = Vec::with_capacity(records.len());
        for (partition, record) in records {
            appended.push((partition, self.writer.push(partition, record).await));
        }
        let mut ends = Vec::with_capacity(appended.len());
        for (partition, offset) in appended {
            ends.push((partition, offset.offset().await? + 1));
        }
        Ok(ends)
    }

    /// Numbers of the partitions that this node runs.
    pub(crate) fn running(&self) -> impl Iterator<Item = (usize, &Partition)> {
        self.partitions.iter().enumerate().filter(|(_, partition)| partition.read().is_running())
    }

    /// The offset up to which a partition's commands were sent.
    pub(crate) fn sent(&self, partition: usize) -> u64 {
        self.partitions[partition].sent.load(Ordering::Acquire)
    }
}

/// Limits how long a caller waits for this node to read the log.
async fn in_time<T>(reading: impl Future<Output = T>) -> Result<T, ClientError> {
    timeout(CATCH_UP_TIMEOUT, reading).await.map_err(|_| ClientError::Timeout {
        what: format!("{SAGAS_TOPIC} was not read to its end"),
        seconds: CATCH_UP_TIMEOUT.as_secs(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_callers_have_a_limit_for_reading_the_log() {
        let partition = Partition::new(Machine::default());
        assert!(in_time(partition.reach(1)).await.is_err());
        let day = Duration::from_secs(86_400);
        assert!(timeout(day, partition.reach(1)).await.is_err());
        partition.set_applied(1);
        assert!(in_time(partition.reach(1)).await.is_ok());
    }
}
