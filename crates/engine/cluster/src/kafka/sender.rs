//! Sends commands to `dibs.claims`, in order for each partition.
//!
//! No command overtakes a lost one. The claims of an intake topic depend on this, because they are sent again
//! from the lost one on.

use dibs_client::{Cluster, Producer, ProducerConfig, ProducerRecord, Properties, TopicDescription};
use dibs_health::Task;
use tokio::time::{Duration, Instant, sleep};

use crate::{
    ClusterError,
    queue::{CommandQueue, Outgoing},
};

/// Settings of the producer. Records wait for nothing but the request before. Meanwhile they fill the next
/// batch, because many small requests would keep the brokers busy.
const SETTINGS: &str = "acks=all\nlinger.ms=0\nmax.in.flight.requests.per.connection=1\nbatch.size=262144\n\
     delivery.timeout.ms=30000\nrequest.timeout.ms=5000";
/// Delay before a failed step is repeated.
const RETRY: Duration = Duration::from_millis(100);

/// Sends records until nobody can add any more. `abandon` tells the callers of all partitions that their
/// outcome is unknown.
pub(crate) async fn send(
    cluster: &Cluster,
    topic: &TopicDescription,
    mut queue: CommandQueue,
    abandon: &dyn Fn(),
    task: Task,
) -> Result<(), ClusterError> {
    let config =
        ProducerConfig { holds_back: true, ..ProducerConfig::new(&mut Properties::parse(SETTINGS)?)? };
    let mut producer = Producer::new(cluster.clone(), topic, config.clone());
    let _running = task.running();

    loop {
        if producer.is_idle() {
            task.idle()
        } else {
            task.begin()
        }

        // Take all waiting commands that fit, or else go on with the requests in flight.
        let step = tokio::select! {
            biased;
            record = queue.records.recv(), if producer.has_capacity() => {
                let Some(record) = record else { return Ok(()) };
                push(&mut producer, &record);
                while producer.has_capacity() && let Ok(record) = queue.records.try_recv() {
                    push(&mut producer, &record);
                }
                producer.turn().await
            }
            step = producer.drive() => step,
        };
        if let Err(error) = step {
            tracing::warn!(%error, "the log cannot be written, trying again");
            task.fail(error);
            sleep(RETRY).await;
        }

        let deliveries = producer.take_deliveries();
        for delivery in &deliveries {
            task.report(&delivery.outcome);
        }

        // After a lost command, drop all later ones too, so that none overtakes it.
        let first_failure =
            deliveries.into_iter().find_map(|delivery| Some((delivery.partition, delivery.outcome.err()?)));
        if let Some((partition, error)) = first_failure {
            tracing::warn!(partition, %error, "commands may be lost");
            // A producer cannot drop the records of one partition.
            producer = Producer::new(cluster.clone(), topic, config.clone());
            queue.discard(abandon);
        }
    }
}

fn push(producer: &mut Producer, record: &Outgoing) {
    let headers = record.headers();
    let pushed = producer.push(&ProducerRecord {
        partition: Some(record.partition as i32),
        key: Some(&record.key),
        value: Some(&record.value),
        headers: &headers,
        // The topic has LogAppendTime.
        timestamp: 0,
        at: Instant::now(),
    });
    pushed.expect("a command is small, and its partition exists");
}

#[cfg(test)]
mod tests {
    use std::{assert_matches, sync::Arc};

    use dibs_broker::{Broker, BrokerConfig};
    use dibs_client::ClientConfig;
    use dibs_flow::CLAIMS_TOPIC;
    use dibs_log::{
        AppendError, MemoryStorage, Store, StoreConfig,
        records::{Isolation, RecordReader},
    };
    use tokio::sync::Notify;

    use super::*;

    fn record(value: &[u8]) -> Outgoing {
        Outgoing::new(0, b"c", value, &[])
    }

    #[tokio::test]
    async fn no_command_overtakes_one_that_the_broker_has_refused() {
        let store = Arc::new(Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap());
        store
            .create_topic_with(CLAIMS_TOPIC, 1, [("max.message.bytes".into(), "1000".into())].into())
            .unwrap();
        let broker = Broker::start(store.clone(), BrokerConfig::in_process()).await.unwrap();
        let in_process = broker.in_process();
        let cluster = Cluster::connect(ClientConfig::in_process(move || in_process.connect())).await.unwrap();
        let topic = cluster.topic(CLAIMS_TOPIC, false).await.unwrap();
        let log = store.partition(CLAIMS_TOPIC, 0).unwrap();

        let ((commands, queue), abandoned) = (crate::queue::channel(), Notify::new());
        for value in [&b"first"[..], &[b'x'; 2_000], b"in the producer"] {
            commands.add(record(value)).unwrap();
        }
        let abandon = || {
            assert_matches!(commands.add(record(b"meanwhile")), Err(AppendError::Unavailable));
            // This caller had passed the check, and was still holding the lock of the intake.
            commands.records.send(record(b"in the queue")).unwrap();
            abandoned.notify_one();
        };
        let repeat = async {
            abandoned.notified().await;
            commands.add(record(b"repeated")).unwrap();
            log.committed(1).await.unwrap();
        };
        tokio::select! {
            _ = send(&cluster, &topic, queue, &abandon, Task::default()) => panic!("the sender has ended"),
            () = repeat => {}
            () = sleep(Duration::from_secs(120)) => panic!("the repeated command has not arrived"),
        }
        let mut values = Vec::new();
        let mut reader = RecordReader::new(log, 0, Isolation::All);
        reader
            .pass_all(|entry| values.push(String::from_utf8_lossy(entry.value.unwrap()).into_owned()))
            .unwrap();
        assert_eq!(values, ["first", "repeated"]);
    }
}
