use bytes::BufMut;
use dibs_log::{MemoryStorage, Store, StoreConfig, batch::BatchBuilder};
use kafka_protocol::{
    messages::{
        FetchRequest, ProduceRequest, TopicName,
        fetch_request::{FetchPartition, FetchTopic},
        produce_request::{PartitionProduceData, TopicProduceData},
    },
    protocol::{Encodable, StrBytes},
};
use tokio::{net::TcpListener, task::yield_now};

use super::*;
use crate::{Broker, BrokerConfig, OwnedTopic};

const TOPIC: &str = "t";

/// A broker with one topic. The test commits its records itself.
async fn start() -> (Broker, Arc<Store>) {
    let store = Store::open(Arc::new(MemoryStorage::new(0)), StoreConfig::default()).unwrap();
    store.create_topic(TOPIC, 1).unwrap();
    let store = Arc::new(store);
    let config = BrokerConfig::new([("listeners", "PLAINTEXT://127.0.0.1:0")]).unwrap();
    let owned =
        vec![OwnedTopic { topic: TOPIC.to_owned(), read: true, produce: true, check_anonymous: None }];
    (Broker::start_beside(store.clone(), config, owned).await.unwrap(), store)
}

/// Sends a request. The version must be one without tagged fields.
async fn send(stream: &mut TcpStream, key: i16, version: i16, correlation: i32, request: &impl Encodable) {
    let mut frame = BytesMut::new();
    frame.put_i32(0);
    frame.put_i16(key);
    frame.put_i16(version);
    frame.put_i32(correlation);
    frame.put_i16(-1);
    request.encode(&mut frame, version).unwrap();
    let length = (frame.len() - 4) as i32;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    stream.write_all(&frame).await.unwrap();
}

fn topic() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

#[tokio::test]
async fn stop_answers_appended_batches_before_it_closes_the_connection() {
    let (broker, store) = start().await;
    let log = store.partition(TOPIC, 0).unwrap();
    let mut client = TcpStream::connect(broker.addresses()[0]).await.unwrap();
    for correlation in 0..3 {
        let mut batch = BatchBuilder::new();
        batch.push(None, Some(b"v"));
        let data = PartitionProduceData::default().with_records(Some(batch.finish(1).into()));
        let data = TopicProduceData::default().with_name(topic()).with_partition_data(vec![data]);
        let request = ProduceRequest::default().with_acks(-1).with_topic_data(vec![data]);
        send(&mut client, 0, 3, correlation, &request).await;
    }
    while log.log_end_offset() < 3 {
        yield_now().await;
    }
    let stopping = tokio::spawn(broker.stop());
    // Gives the connection time to notice the stop.
    for _ in 0..1_000 {
        yield_now().await;
    }
    log.commit(1).unwrap();
    for correlation in 0..3 {
        let mut answer = vec![0; client.read_i32().await.unwrap() as usize];
        client.read_exact(&mut answer).await.unwrap();
        assert_eq!(answer[..4], i32::to_be_bytes(correlation));
    }
    assert_eq!(client.read(&mut [0]).await.unwrap(), 0, "the connection is closed");
    drop(client);
    stopping.await.unwrap();
}

#[tokio::test]
async fn stop_does_not_wait_for_a_long_fetch() {
    let (broker, _store) = start().await;
    let mut client = TcpStream::connect(broker.addresses()[0]).await.unwrap();
    send(&mut client, 1, 4, 1, &long_fetch()).await;
    // Gives the fetch time to start.
    for _ in 0..1_000 {
        yield_now().await;
    }
    let stopping = tokio::spawn(broker.stop());
    let answered = client.read(&mut [0]).await.is_ok_and(|bytes| bytes > 0);
    assert!(!answered, "the connection is closed");
    stopping.await.unwrap();
}

/// A fetch that waits up to 24 days for records.
fn long_fetch() -> FetchRequest {
    let partition = FetchPartition::default().with_partition_max_bytes(100);
    let wanted = FetchTopic::default().with_topic(topic()).with_partitions(vec![partition]);
    FetchRequest::default()
        .with_max_wait_ms(i32::MAX)
        .with_min_bytes(1)
        .with_max_bytes(100)
        .with_topics(vec![wanted])
}

#[tokio::test]
async fn a_waiting_fetch_ends_when_the_client_disconnects() {
    let (broker, _store) = start().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (stream, _) = listener.accept().await.unwrap();
    let (_stop, stopping) = watch::channel(false);
    let serving = tokio::spawn(serve(broker.shared().clone(), stream, 0, stopping));
    send(&mut client, 1, 4, 1, &long_fetch()).await;
    drop(client);
    let timeout = Duration::from_secs(60);
    tokio::time::timeout(timeout, serving).await.expect("the connection ends").unwrap().unwrap();
    broker.stop().await;
}
