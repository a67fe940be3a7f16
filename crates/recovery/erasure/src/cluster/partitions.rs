//! Erases in topics whose offsets the log does not depend on.

use dibs_client::{
    ClientError, Cluster, Isolation, OffsetSpec, Producer, ProducerConfig, ProducerRecord, Properties,
    TopicDescription, TopicPartition, TopicReader,
    batch::{COPY_HEADER, Header, Record, Replacement},
};
use dibs_cluster::{ClusterError, bounds};
use dibs_model::Offset;
use tokio::time::Instant;

use super::session::ClusterErasure;

const PRODUCER: &str = "acks=all\nlinger.ms=5\nbatch.size=262144";

/// What becomes of a record that is moved.
pub(super) enum Edit {
    /// It stays as it is.
    Keep,
    /// It gets other contents.
    Replace(Replacement),
    /// It is left out.
    Drop,
}

/// Result of [`ClusterErasure::truncate`].
pub(super) enum Truncation {
    /// The records are deleted.
    Done,
    /// Nothing is deleted, because this consumer group has not read the records.
    Unread(String),
}

type Each<'a> = dyn FnMut(&Record<'_>) + 'a;

impl ClusterErasure {
    /// Passes on the records that a partition has now. Skips copies whose originals still exist.
    pub(super) async fn scan(
        &self,
        partition: &TopicPartition,
        each: &mut Each<'_>,
    ) -> Result<(), ClusterError> {
        let first = bounds(self.cluster(), partition).await?.start;
        let mut reader = open(self.cluster(), partition, first).await?;
        let mut each = |_: &TopicPartition, record: &Record<'_>| {
            if !record.is_second_copy(first) {
                each(record);
            }
        };
        while reader.read_next(&mut each).await? {}
        Ok(())
    }

    /// Appends edited copies of all records of a partition, and then deletes the originals. Until then,
    /// [`COPY_HEADER`] lets readers skip the copies.
    pub(super) async fn move_records(
        &self,
        partition: &TopicPartition,
        edit: &mut dyn FnMut(&Record<'_>) -> Edit,
    ) -> Result<(), ClusterError> {
        let cluster = self.cluster();
        let topic = cluster.topic(&partition.topic, false).await?;
        let config = ProducerConfig::new(&mut Properties::parse(PRODUCER)?)?;
        let producer = Producer::new(cluster.with_own_connections(), &topic, config);
        let kept = bounds(cluster, partition).await?;
        let mut mover = Mover { cluster, partition, producer, first_kept: kept.start, first_copy: None };
        mover.copy(kept.start, kept.end, edit).await?;
        // Other records may have arrived before the first copy. Readers take the first record for the oldest
        // one.
        let end = mover.first_copy.unwrap_or(kept.end);
        mover.copy(kept.end, end, edit).await?;
        Ok(cluster.delete_records(partition, end as i64).await?)
    }

    /// Deletes the records of a partition before `end`, unless a consumer group is behind.
    pub(super) async fn truncate(
        &self,
        partition: &TopicPartition,
        end: Offset,
    ) -> Result<Truncation, ClusterError> {
        for listed in self.cluster().list_groups().await? {
            let committed =
                self.cluster().committed(&listed.group, Some(std::slice::from_ref(partition))).await?;
            if committed.values().any(|position| position.offset < end as i64) {
                return Ok(Truncation::Unread(listed.group));
            }
        }
        self.cluster().delete_records(partition, end as i64).await.map_err(ClusterError::Deletion)?;
        Ok(Truncation::Done)
    }
}

struct Mover<'a> {
    cluster: &'a Cluster,
    partition: &'a TopicPartition,
    producer: Producer,
    first_kept: Offset,
    /// Offset of the first copy.
    first_copy: Option<Offset>,
}

impl Mover<'_> {
    /// Appends a copy of each record in `from..end` to the same partition, as `edit` decides: unchanged,
    /// replaced or not at all. Remembers the offset of the first copy.
    async fn copy(
        &mut self,
        from: Offset,
        end: Offset,
        edit: &mut dyn FnMut(&Record<'_>) -> Edit,
    ) -> Result<(), ClusterError> {
        let query = [(self.partition.clone(), OffsetSpec::Latest)];
        let stable = self.cluster.offsets(&query, Isolation::ReadCommitted).await?;
        if stable.values().flatten().any(|found| found.offset < end as i64) {
            // The records of an open transaction cannot be read yet, and would be deleted without a copy.
            return Err(ClusterError::Conversion(format!("{} has an open transaction", self.partition)));
        }

        let mut reader = open(self.cluster, self.partition, from).await?;
        let mut has_more = from < end;
        // The reader's callback cannot fail, so the first error waits here.
        let mut pushed = Ok(());
        while has_more {
            let read = reader.read_next(|_, record| {
                has_more = record.offset < end;
                // Skip the copies that an interrupted erasure has left.
                if has_more && pushed.is_ok() && !record.is_second_copy(self.first_kept) {
                    pushed = match edit(record) {
                        Edit::Keep => self.push(record, None),
                        Edit::Replace(new) => self.push(record, Some(&new)),
                        Edit::Drop => Ok(()),
                    };
                }
            });
            let is_read = read.await?;
            has_more &= is_read;
            pushed.clone()?;

            self.producer.flush().await?;
            for delivery in self.producer.take_deliveries() {
                let offset = delivery.outcome? as Offset;
                self.first_copy = Some(self.first_copy.map_or(offset, |first| first.min(offset)));
            }
        }
        Ok(())
    }

    fn push(&mut self, original: &Record<'_>, new: Option<&Replacement>) -> Result<(), ClientError> {
        let (record, mut headers) = original.replaced(new);
        let offset = original.offset.to_string();
        headers.retain(|header| header.name != COPY_HEADER);
        headers.push(Header { name: COPY_HEADER, value: Some(offset.as_bytes()) });
        self.producer.push(&ProducerRecord {
            partition: Some(self.partition.partition),
            key: record.key,
            value: record.value,
            headers: &headers,
            timestamp: record.timestamp,
            at: Instant::now(),
        })
    }
}

/// Reads one partition from an offset on.
async fn open(
    cluster: &Cluster,
    partition: &TopicPartition,
    from: Offset,
) -> Result<TopicReader, ClientError> {
    let mut topic: TopicDescription = cluster.topic(&partition.topic, false).await?;
    topic.partitions.retain(|other| other.index == partition.partition);
    TopicReader::open(cluster, &[topic], None, Some(&(partition.clone(), from as i64 - 1))).await
}
