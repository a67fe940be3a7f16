//! Appends records to `dibs.sagas`. Records that arrive while others are being written leave together.

use std::collections::VecDeque;

use dibs_client::{
    ClientError, Cluster, Producer, ProducerConfig, ProducerRecord, Properties, TopicDescription,
    batch::Header,
};
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};

use super::now;
use crate::LogRecord;

/// Records that wait for the writer. Further callers wait.
const QUEUED_RECORDS: usize = 10_000;
/// Size at which a batch is sent, in bytes.
pub(crate) const BATCH_BYTES: usize = 256 << 10;

/// Appends records. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LogWriter(mpsc::Sender<Append>);

struct Append {
    partition: usize,
    record: LogRecord,
    done: oneshot::Sender<Result<u64, ClientError>>,
}

/// The offset of a record that is being written.
pub(crate) struct PendingOffset(oneshot::Receiver<Result<u64, ClientError>>);

impl PendingOffset {
    /// Waits until the record is in the log.
    pub(crate) async fn offset(self) -> Result<u64, ClientError> {
        self.0.await.unwrap_or_else(|_| Err(stopped()))
    }
}

fn stopped() -> ClientError {
    ClientError::Disconnected { address: "the sagas' log".to_owned() }
}

impl LogWriter {
    /// Appends a record and returns its offset.
    pub(crate) async fn append(&self, partition: usize, record: LogRecord) -> Result<u64, ClientError> {
        self.push(partition, record).await.offset().await
    }

    /// Hands a record to the writer. Waits only while too many records are pending.
    pub(crate) async fn push(&self, partition: usize, record: LogRecord) -> PendingOffset {
        let (done, offset) = oneshot::channel();
        // If the writer has stopped, the channel of the offset is closed too.
        let _ = self.0.send(Append { partition, record, done }).await;
        PendingOffset(offset)
    }
}

/// Creates a writer, and the task that must run for it.
pub(crate) fn log_writer(
    cluster: Cluster,
    topic: &TopicDescription,
) -> (LogWriter, impl Future<Output = ClientError> + Send + use<>) {
    let (sender, queue) = mpsc::channel(QUEUED_RECORDS);
    let partitions = topic.partitions.len();
    let producer = producer_config().map(|config| Producer::new(cluster, topic, config));
    (LogWriter(sender), async move {
        match producer {
            Ok(producer) => write(producer, partitions, queue).await,
            Err(error) => error,
        }
    })
}

/// Settings of all producers of the sagas.
pub(crate) fn producer_config() -> Result<ProducerConfig, ClientError> {
    let mut properties = Properties::parse("linger.ms=0\ndelivery.timeout.ms=10000")?;
    Ok(ProducerConfig { batch_size: BATCH_BYTES, ..ProducerConfig::new(&mut properties)? })
}

fn push(producer: &mut Producer, partition: usize, record: &LogRecord) -> Result<(), ClientError> {
    let headers =
        Vec::from_iter(record.headers.iter().map(|(name, value)| Header { name, value: Some(value) }));
    producer.push(&ProducerRecord {
        partition: Some(partition as i32),
        key: Some(&record.key),
        value: Some(&record.value),
        headers: &headers,
        timestamp: now() as i64,
        at: Instant::now(),
    })
}

/// Writes the queued records, and tells each caller its offset. Returns the error that ends it.
async fn write(mut producer: Producer, partitions: usize, mut queue: mpsc::Receiver<Append>) -> ClientError {
    // The callers of each partition, in the order of their records.
    let mut waiting: Vec<VecDeque<oneshot::Sender<_>>> = (0..partitions).map(|_| VecDeque::new()).collect();
    loop {
        // All records that wait share one flush.
        let mut next = queue.recv().await;
        while let Some(append) = next {
            match push(&mut producer, append.partition, &append.record) {
                Ok(()) => waiting[append.partition].push_back(append.done),
                Err(error) => drop(append.done.send(Err(error))),
            }
            next = if producer.has_capacity() { queue.try_recv().ok() } else { None };
        }

        if queue.is_closed() && producer.is_idle() {
            return stopped();
        }
        if let Err(error) = producer.flush().await {
            return error;
        }

        let mut deliveries = producer.take_deliveries();
        deliveries.sort_by_key(|delivery| (delivery.partition, delivery.first));
        for delivery in deliveries {
            // A delivery is one batch. Its records have consecutive offsets, and belong to the oldest waiting
            // callers.
            let callers = waiting[delivery.partition as usize].drain(..delivery.records);
            for (i, caller) in (0..).zip(callers) {
                // A caller that has gone away does not mind.
                let _ = caller.send(delivery.outcome.clone().map(|first| first as u64 + i));
            }
        }
    }
}
