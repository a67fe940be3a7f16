use dibs_client::{Producer, ProducerConfig, ProducerRecord, Properties};
use kafka_protocol::{ResponseError, messages::ApiKey};
use tokio::{task::yield_now, time::Instant};

use crate::{
    fake_cluster::{FakeCluster, Health, TOPIC},
    in_time,
};

async fn producer(fake: &FakeCluster, client: &str, settings: &str) -> Producer {
    let cluster = fake.connect(client).await;
    let topic = cluster.topic(TOPIC, false).await.unwrap();
    Producer::new(cluster, &topic, ProducerConfig::new(&mut Properties::parse(settings).unwrap()).unwrap())
}

fn push(producer: &mut Producer, partition: i32, value: &str) {
    let record = ProducerRecord {
        partition: Some(partition),
        key: None,
        value: Some(value.as_bytes()),
        headers: &[],
        timestamp: 0,
        at: Instant::now(),
    };
    producer.push(&record).unwrap();
}

/// Delivers everything, and returns the errors of batches.
async fn flush(producer: &mut Producer) -> Vec<Option<ResponseError>> {
    in_time(producer.flush()).await.unwrap();
    let errors = producer.take_deliveries().into_iter().filter_map(|delivery| delivery.outcome.err());
    errors.map(|error| error.kafka()).collect()
}

fn values(fake: &FakeCluster, partition: usize) -> Vec<String> {
    fake.state().partitions[partition].values().concat()
}

#[tokio::test]
async fn records_move_from_a_hung_leader_to_the_new_one() {
    let fake = FakeCluster::start(2, 1).await;
    let mut producer = producer(&fake, "", "").await;
    push(&mut producer, 0, "a");
    assert_eq!(flush(&mut producer).await, []);
    fake.set_health(1, Health::Hung);
    push(&mut producer, 0, "b");
    // The request reaches the broker that hangs.
    let _ = tokio::time::timeout(std::time::Duration::from_millis(50), producer.flush()).await;
    fake.elect(2);
    push(&mut producer, 0, "c");
    assert_eq!(flush(&mut producer).await, []);
    assert_eq!(values(&fake, 0), ["a", "b", "c"]);
}

#[tokio::test]
async fn records_are_sent_even_if_no_future_of_drive_completes() {
    let fake = FakeCluster::start(1, 1).await;
    let mut producer = producer(&fake, "", "linger.ms=0").await;
    push(&mut producer, 0, "a");
    let driven = async {
        while !producer.is_idle() {
            // Drops the future after it was polled, as if a record arrived.
            tokio::select! {
                biased;
                result = producer.drive() => result.unwrap(),
                () = yield_now() => {}
            }
        }
    };
    in_time(driven).await;
    assert_eq!(values(&fake, 0), ["a"]);
}

#[tokio::test]
async fn a_batch_fills_while_the_partition_has_no_leader() {
    let fake = FakeCluster::start(1, 1).await;
    fake.elect(-1);
    let mut producer = producer(&fake, "", "linger.ms=0").await;
    for i in 0..100 {
        push(&mut producer, 0, &i.to_string());
        producer.turn().await.unwrap();
    }
    fake.elect(1);
    assert_eq!(flush(&mut producer).await, []);
    let batches = fake.state().partitions[0].values();
    assert_eq!(batches.len(), 1);
    assert_eq!(batches[0].len(), 100);
}

#[tokio::test]
async fn a_batch_without_a_response_is_written_once_although_another_partition_has_a_gap() {
    let fake = FakeCluster::start(1, 2).await;
    let mut producer = producer(&fake, "", "").await;
    for partition in [0, 1] {
        push(&mut producer, partition, "first");
    }
    assert_eq!(flush(&mut producer).await, []);
    // Partition 0 loses a record. The response for partition 1 is lost.
    fake.state().partitions[0].reject_next = Some(ResponseError::InvalidRecord);
    push(&mut producer, 0, "rejected");
    assert_eq!(flush(&mut producer).await, [Some(ResponseError::InvalidRecord)]);
    fake.state().lose_next_response = true;
    for partition in [0, 1] {
        push(&mut producer, partition, "second");
    }
    assert_eq!(flush(&mut producer).await, []);
    assert_eq!(values(&fake, 0), ["first", "second"]);
    assert_eq!(values(&fake, 1), ["first", "second"]);
    assert_eq!(fake.count(ApiKey::InitProducerId), 1);
}

#[tokio::test]
async fn the_leader_is_found_although_one_broker_has_old_metadata() {
    let fake = FakeCluster::start(3, 1).await;
    fake.state().cut_off = Some(2);
    let mut producer = producer(&fake, "", "retry.backoff.ms=1").await;
    // From now on, broker 2 answers metadata requests first.
    fake.set_health(1, Health::Stopping);
    fake.elect(3);
    push(&mut producer, 0, "a");
    assert_eq!(flush(&mut producer).await, []);
    assert_eq!(values(&fake, 0), ["a"]);
}

#[tokio::test]
async fn a_producer_continues_in_a_new_topic_with_the_same_name() {
    let fake = FakeCluster::start(2, 1).await;
    fake.elect(2);
    let mut producer = producer(&fake, "", "").await;
    push(&mut producer, 0, "a");
    assert_eq!(flush(&mut producer).await, []);
    fake.create_topic_again();
    push(&mut producer, 0, "b");
    assert_eq!(flush(&mut producer).await, []);
    assert_eq!(values(&fake, 0), ["b"]);
}

#[tokio::test]
async fn a_batch_is_not_duplicated_if_the_broker_has_forgotten_it() {
    let fake = FakeCluster::start(1, 1).await;
    let mut producer = producer(&fake, "", "").await;
    push(&mut producer, 0, "a");
    assert_eq!(flush(&mut producer).await, []);
    fake.state().lose_next_response = true;
    fake.state().partitions[0].is_forgetful = true;
    push(&mut producer, 0, "b");
    assert_eq!(flush(&mut producer).await, [Some(ResponseError::OutOfOrderSequenceNumber)]);
    push(&mut producer, 0, "c");
    assert_eq!(flush(&mut producer).await, []);
    assert_eq!(values(&fake, 0), ["a", "b", "c"]);
}

#[tokio::test]
async fn an_idle_producer_refreshes_its_metadata() {
    let fake = FakeCluster::start(1, 1).await;
    let mut producer = producer(&fake, "metadata.max.age.ms=1", "").await;
    let before = fake.count(ApiKey::Metadata);
    let refreshed = async {
        while fake.count(ApiKey::Metadata) < before + 3 {
            producer.drive().await.unwrap();
        }
    };
    in_time(refreshed).await;
}
