//! Intake topics on Kafka brokers: those of the log, or those beside a log in a database.
//!
//! The position of a campaign is the committed offset of the consumer group `dibs-intake-<campaign>`, so
//! every Kafka tool shows the lag. The group has no members: the node that issues a campaign also reads its
//! topic. If two nodes do so for a moment, their claims have the same idempotency keys. The metadata of each
//! offset has the counts, so that every node can report them.

use std::{
    collections::{BTreeMap, HashMap},
    ops::ControlFlow,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use dibs_client::{
    Cluster, CommittedOffset, FetchedBatches, Fetcher, FetcherConfig, Isolation, OffsetReset, OffsetSpec,
    Properties, TopicPartition,
};
use dibs_flow::intake::{FoundTopic, IntakeError, IntakeReader, IntakeTopics, Position, Progress, Visit};
use dibs_log::records::records_of;
use dibs_model::{CampaignId, Offset, Timestamp};
use futures_util::future::BoxFuture;

use super::brokers::Brokers;

/// Maximum number of bytes of one partition in a response.
const CHUNK_BYTES: i32 = 256 * 1024;

/// Positions that are not committed yet, by consumer group and topic.
type Positions = HashMap<(String, FoundTopic), Offsets>;
type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

/// The topics of a cluster from which campaigns take claims.
pub struct KafkaTopics {
    connection: Connection,
    positions: Mutex<Positions>,
}

enum Connection {
    Open(Cluster),
    /// A node with its log in a database starts while its brokers are down.
    OnFirstUse(Arc<Brokers>),
}

impl KafkaTopics {
    pub(crate) fn new(cluster: Cluster) -> KafkaTopics {
        KafkaTopics { connection: Connection::Open(cluster), positions: Mutex::default() }
    }

    pub(crate) fn on_brokers(brokers: Arc<Brokers>) -> KafkaTopics {
        KafkaTopics { connection: Connection::OnFirstUse(brokers), positions: Mutex::default() }
    }

    async fn cluster(&self) -> Result<&Cluster, IntakeError> {
        match &self.connection {
            Connection::Open(cluster) => Ok(cluster),
            Connection::OnFirstUse(brokers) => brokers.cluster().await.map_err(IntakeError::unavailable),
        }
    }

    /// Looks up an offset in each partition. Without a record at or after a time, the result is `None`.
    async fn offsets(
        &self,
        partitions: &[TopicPartition],
        spec: OffsetSpec,
        isolation: Isolation,
    ) -> Result<Vec<Option<Offset>>, IntakeError> {
        let queries = Vec::from_iter(partitions.iter().map(|partition| (partition.clone(), spec)));
        let found =
            self.cluster().await?.offsets(&queries, isolation).await.map_err(IntakeError::unavailable)?;
        Ok(partitions.iter().map(|partition| Some((*found.get(partition)?)?.offset as Offset)).collect())
    }

    /// Commits pending positions, unless their topic was deleted. Later positions stay pending.
    async fn commit(&self, key: &(String, FoundTopic), offsets: &Offsets) -> Result<(), IntakeError> {
        let (group, topic) = key;
        if self.find(&topic.name).await?.as_ref() != Some(topic) {
            return Ok(());
        }
        // The topic may be quiet for weeks. Without a position, users who pressed before the opening would
        // win now.
        self.cluster().await?.commit_for_ever(group, offsets).await.map_err(IntakeError::unavailable)?;
        let mut pending = lock(&self.positions);
        if pending.get(key) == Some(offsets) {
            pending.remove(key);
        }
        Ok(())
    }

    async fn stable_offsets(&self, partitions: &[TopicPartition]) -> Result<Vec<Offset>, IntakeError> {
        let ends = self.offsets(partitions, OffsetSpec::Latest, Isolation::ReadCommitted).await?;
        Ok(ends.into_iter().map(Option::unwrap_or_default).collect())
    }
}

fn partitions_of(topic: &FoundTopic) -> Vec<TopicPartition> {
    (0..topic.partitions).map(|number| TopicPartition::new(&topic.name, number as i32)).collect()
}

fn group(campaign: &CampaignId) -> String {
    format!("dibs-intake-{campaign}")
}

impl IntakeTopics for KafkaTopics {
    fn find<'a>(&'a self, topic: &'a str) -> BoxFuture<'a, Result<Option<FoundTopic>, IntakeError>> {
        Box::pin(async move {
            let found = self.cluster().await?.find_topic(topic).await.map_err(IntakeError::unavailable)?;
            let found = found.map(|found| FoundTopic {
                name: topic.to_owned(),
                id: found.id.map(|id| id.to_string()).unwrap_or_default(),
                partitions: found.partitions.len() as u32,
            });
            // The positions in a deleted topic would skip the first records of its successor.
            lock(&self.positions).retain(|(_, read), _| read.name != topic || Some(read) == found.as_ref());
            Ok(found)
        })
    }

    fn names(&self) -> BoxFuture<'_, Result<Vec<String>, IntakeError>> {
        Box::pin(async {
            let topics = self.cluster().await?.topics(None, false).await.map_err(IntakeError::unavailable)?;
            Ok(topics.into_iter().flatten().map(|topic| topic.name).collect())
        })
    }

    fn starts<'a>(
        &'a self,
        topic: &'a FoundTopic,
        since: Option<Timestamp>,
    ) -> BoxFuture<'a, Result<Vec<Offset>, IntakeError>> {
        Box::pin(async move {
            let partitions = partitions_of(topic);
            // Read first: records that arrive during the search must not be skipped.
            let ends = self.stable_offsets(&partitions).await?;
            let spec = since.map_or(OffsetSpec::Earliest, |since| OffsetSpec::Time(since.0));
            let starts = self.offsets(&partitions, spec, Isolation::ReadUncommitted).await?;
            Ok(starts.into_iter().zip(ends).map(|(start, end)| start.unwrap_or(end)).collect())
        })
    }

    fn ends<'a>(&'a self, topic: &'a FoundTopic) -> BoxFuture<'a, Result<Vec<Offset>, IntakeError>> {
        Box::pin(async { self.stable_offsets(&partitions_of(topic)).await })
    }

    fn open<'a>(
        &'a self,
        topic: &'a FoundTopic,
        partition: u32,
        next: Offset,
    ) -> BoxFuture<'a, Result<Box<dyn IntakeReader>, IntakeError>> {
        Box::pin(async move {
            let source = TopicPartition::new(&topic.name, partition as i32);
            let end = self.stable_offsets(std::slice::from_ref(&source)).await?[0];
            let mut config = FetcherConfig::new(&mut Properties::default(), Some(Isolation::ReadCommitted))
                .map_err(IntakeError::unavailable)?;
            config.reset = OffsetReset::Earliest;
            config.partition_max_bytes = CHUNK_BYTES;

            // A broker answers the requests of a connection in order, and each one waits for records.
            let mut fetcher = Fetcher::new(self.cluster().await?.with_own_connections(), config);
            fetcher.assign([(source, Ok(next as i64))]);
            Ok(Box::new(KafkaReader { fetcher, fetched: None, next, end }) as Box<dyn IntakeReader>)
        })
    }

    /// Returns how far a campaign has read each partition of its intake topic. Positions that this node has
    /// not committed yet override those in the cluster.
    fn positions<'a>(
        &'a self,
        campaign: &'a CampaignId,
        topic: &'a FoundTopic,
    ) -> BoxFuture<'a, Result<BTreeMap<u32, Position>, IntakeError>> {
        Box::pin(async {
            let group = group(campaign);
            let partitions = partitions_of(topic);
            // Read the pending positions first. Otherwise a commit between the two reads could hide a
            // position from both.
            let pending = lock(&self.positions).get(&(group.clone(), topic.clone())).cloned();
            let mut offsets = self
                .cluster()
                .await?
                .committed(&group, Some(&partitions))
                .await
                .map_err(IntakeError::unavailable)?;
            offsets.extend(pending.unwrap_or_default());

            let mut positions = BTreeMap::new();
            for (number, partition) in (0..).zip(&partitions) {
                if let Some(CommittedOffset { offset, metadata }) = offsets.get(partition) {
                    positions.insert(
                        number,
                        Position { next: *offset as Offset, progress: Progress::decode(metadata) },
                    );
                }
            }
            Ok(positions)
        })
    }

    fn set_position(&self, campaign: &CampaignId, topic: &FoundTopic, partition: u32, position: Position) {
        let offset = CommittedOffset { offset: position.next as i64, metadata: position.progress.encode() };
        lock(&self.positions)
            .entry((group(campaign), topic.clone()))
            .or_default()
            .insert(TopicPartition::new(&topic.name, partition as i32), offset);
    }

    fn save(&self) -> BoxFuture<'_, Result<(), IntakeError>> {
        let changed = lock(&self.positions).clone();
        Box::pin(async {
            let mut result = Ok(());
            for (key, offsets) in changed {
                if let Err(error) = self.commit(&key, &offsets).await {
                    result = Err(IntakeError::Unavailable(format!(
                        "cannot commit the offsets of the consumer group {}: {error}",
                        key.0
                    )));
                }
            }
            result
        })
    }
}

fn lock(positions: &Mutex<Positions>) -> MutexGuard<'_, Positions> {
    positions.lock().unwrap_or_else(PoisonError::into_inner)
}

struct KafkaReader {
    fetcher: Fetcher,
    /// Batches that were not visited yet.
    fetched: Option<FetchedBatches>,
    next: Offset,
    /// The latest known end of the partition.
    end: Offset,
}

impl IntakeReader for KafkaReader {
    fn readable(&mut self) -> BoxFuture<'_, Result<(), IntakeError>> {
        Box::pin(async {
            if self.fetched.is_none() {
                let fetched = self.fetcher.next().await.map_err(IntakeError::unavailable)?;
                self.end = fetched.end as Offset;
                self.fetched = Some(fetched);
            }
            Ok(())
        })
    }

    fn read(&mut self, visit: &mut Visit<'_>) -> Result<(), IntakeError> {
        let Some(fetched) = self.fetched.take() else { return Ok(()) };
        let mut unpacked = Vec::new();
        let read = fetched.for_each_batch(|batch| {
            for record in records_of(batch, &mut unpacked) {
                if record.offset >= self.next {
                    visit(&record, batch.header.is_log_append_time());
                }
            }
            ControlFlow::Continue(())
        });
        read.map_err(IntakeError::unavailable)?;
        self.next = self.next.max(fetched.next as Offset);
        Ok(())
    }

    fn next_offset(&self) -> Offset {
        self.next
    }

    fn has_backlog(&self) -> bool {
        self.next < self.end
    }
}
