//! Intake topics in the cluster.
//!
//! The position of a campaign is the committed offset of the consumer group `dibs-intake-<campaign>`, so every Kafka tool
//! shows the lag. The group has no members: the node that issues a campaign also reads its topic. If two nodes do so for a
//! moment, their claims have the same request keys.

use std::{
    collections::{BTreeMap, HashMap},
    ops::ControlFlow,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dibs_client::{
    ClientError, Cluster, FetchedBatches, Fetcher, FetcherConfig, Isolation, OffsetReset, OffsetSpec,
    Properties, TopicPartition,
};
use dibs_flow::{FoundTopic, IntakePartition, IntakeReader, IntakeTopics};
use dibs_log::records::{Entry, records_of};
use dibs_model::{CampaignId, Offset, Timestamp};
use futures_util::future::BoxFuture;
use tokio::time::sleep;

/// Most bytes of one partition in a response.
const CHUNK_BYTES: i32 = 256 * 1024;
/// Delay before a failed fetch is repeated.
const RETRY: Duration = Duration::from_millis(500);

/// Positions that are not committed yet, by consumer group.
type Positions = HashMap<String, BTreeMap<TopicPartition, i64>>;

/// The topics of a cluster from which campaigns take claims.
pub struct KafkaTopics {
    cluster: Cluster,
    positions: Arc<Mutex<Positions>>,
}

impl KafkaTopics {
    pub(crate) fn new(cluster: Cluster) -> KafkaTopics {
        KafkaTopics { cluster, positions: Arc::default() }
    }

    async fn reader(
        &self,
        partition: &IntakePartition,
        since: Option<Timestamp>,
    ) -> Result<KafkaReader, ClientError> {
        let group = group(&partition.campaign);
        let source = TopicPartition::new(&partition.topic, partition.number as i32);
        let committed = self.cluster.committed(&group, Some(std::slice::from_ref(&source))).await?;
        let start = match (committed.get(&source), since) {
            (Some(committed), _) => Some(committed.offset),
            (None, Some(since)) => self.first_since(&source, since).await?,
            (None, None) => None,
        };
        let mut config = FetcherConfig::new(&mut Properties::default(), Some(Isolation::ReadCommitted))?;
        (config.reset, config.partition_max_bytes) = (OffsetReset::Earliest, CHUNK_BYTES);
        // A broker answers the requests of a connection in order, and each one waits for records.
        let mut fetcher = Fetcher::new(self.cluster.with_own_connections(), config);
        fetcher.assign([(source.clone(), start.ok_or(OffsetSpec::Earliest))]);
        Ok(KafkaReader {
            fetcher,
            fetched: None,
            next: start.unwrap_or(0) as Offset,
            has_append_time: false,
            group,
            source,
            positions: self.positions.clone(),
        })
    }

    /// Offset of the first record that is not earlier than `since`.
    async fn first_since(
        &self,
        source: &TopicPartition,
        since: Timestamp,
    ) -> Result<Option<i64>, ClientError> {
        let find = async |spec| -> Result<Option<i64>, ClientError> {
            let found = self.cluster.offsets(&[(source.clone(), spec)], Isolation::ReadUncommitted).await?;
            Ok(found.get(source).copied().flatten().map(|found| found.offset))
        };
        // Read first: records that arrive during the search must not be skipped.
        let end = find(OffsetSpec::Latest).await?;
        Ok(find(OffsetSpec::Time(since.0)).await?.or(end))
    }
}

fn group(campaign: &CampaignId) -> String {
    format!("dibs-intake-{campaign}")
}

impl IntakeTopics for KafkaTopics {
    fn find<'a>(&'a self, topic: &'a str) -> BoxFuture<'a, Result<Option<FoundTopic>, String>> {
        Box::pin(async move {
            let found = self.cluster.find_topic(topic).await.map_err(|e| e.to_string())?;
            Ok(found.map(|found| FoundTopic {
                id: found.id.map(|id| id.to_string()).unwrap_or_default(),
                partitions: found.partitions.len() as u32,
            }))
        })
    }

    fn open<'a>(
        &'a self,
        partition: &'a IntakePartition,
        since: Option<Timestamp>,
    ) -> BoxFuture<'a, Result<Box<dyn IntakeReader>, String>> {
        Box::pin(async move {
            let reader = self.reader(partition, since).await.map_err(|e| e.to_string())?;
            Ok(Box::new(reader) as Box<dyn IntakeReader>)
        })
    }

    fn save(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let changed = std::mem::take(&mut *lock(&self.positions));
            for (group, offsets) in changed {
                // The topic may be quiet for weeks. Without a position, users who pressed before the opening would win now.
                if let Err(error) = self.cluster.commit_for_ever(&group, &offsets).await {
                    tracing::warn!(group, %error, "the position in an intake topic cannot be committed, trying again");
                    // Later positions stay.
                    let mut positions = lock(&self.positions);
                    let newer = positions.entry(group).or_default();
                    for (source, offset) in offsets {
                        newer.entry(source).or_insert(offset);
                    }
                }
            }
        })
    }
}

fn lock(positions: &Mutex<Positions>) -> MutexGuard<'_, Positions> {
    positions.lock().unwrap_or_else(PoisonError::into_inner)
}

struct KafkaReader {
    fetcher: Fetcher,
    /// Batches whose records were not all passed on.
    fetched: Option<FetchedBatches>,
    next: Offset,
    has_append_time: bool,
    group: String,
    source: TopicPartition,
    positions: Arc<Mutex<Positions>>,
}

impl IntakeReader for KafkaReader {
    fn read(&mut self, each: &mut dyn FnMut(&Entry<'_>) -> ControlFlow<()>) -> Result<(), String> {
        let Some(fetched) = &self.fetched else { return Ok(()) };
        let (mut unpacked, mut broken) = (Vec::new(), false);
        let read = fetched.for_each_batch(|batch| {
            self.has_append_time = batch.header.is_log_append_time();
            for record in records_of(batch, &mut unpacked) {
                if record.offset < self.next {
                    continue;
                }
                self.next = record.offset + 1;
                if each(&record).is_break() {
                    broken = true;
                    return ControlFlow::Break(());
                }
            }
            ControlFlow::Continue(())
        });
        read.map_err(|e| e.to_string())?;
        if !broken {
            self.next = self.next.max(fetched.next as Offset);
            self.fetched = None;
        }
        Ok(())
    }

    fn rewind(&mut self, offset: Offset) {
        self.next = offset;
    }

    fn next_offset(&self) -> Offset {
        self.next
    }

    fn readable(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            while self.fetched.is_none() {
                match self.fetcher.next().await {
                    Ok(fetched) => self.fetched = Some(fetched),
                    Err(error) => {
                        tracing::warn!(topic = self.source.topic, %error, "the intake topic cannot be read, trying again");
                        sleep(RETRY).await;
                    }
                }
            }
        })
    }

    fn has_append_time(&self) -> bool {
        self.has_append_time
    }

    fn set_position(&self, next: Offset) {
        let mut positions = lock(&self.positions);
        positions.entry(self.group.clone()).or_default().insert(self.source.clone(), next as i64);
    }
}
