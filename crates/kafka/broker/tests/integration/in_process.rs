//! Clients in the process of the broker need no listener, no login and no ACLs.

use std::{collections::BTreeMap, sync::Arc};

use dibs_broker::{Broker, BrokerConfig};
use dibs_client::{
    ClientConfig, Cluster, CommittedOffset, NewTopic, TopicPartition, TopicReader, batch::BatchBuilder,
};
use dibs_log::{MemoryStorage, Store, StoreConfig};

#[tokio::test]
async fn a_broker_without_listeners_serves_its_own_process() {
    let store = Arc::new(Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap());
    let settings = [("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")];
    let mut config = BrokerConfig::new(settings).unwrap();
    config.listeners.clear();
    let broker = Broker::start(store, config).await.unwrap();
    assert!(broker.addresses().is_empty());

    let in_process = broker.in_process();
    let cluster = Cluster::connect(ClientConfig::in_process(move || in_process.connect())).await.unwrap();
    let topic = NewTopic { name: "orders".into(), partitions: Some(1), ..NewTopic::default() };
    cluster.create_topic(&topic).await.unwrap();
    for expected in 0..2 {
        let mut batch = BatchBuilder::new();
        batch.push_with(Some(b"key"), Some(b"value"), &[]);
        let offset = cluster.write_batch(&TopicPartition::new("orders", 0), batch.finish(1).into()).await;
        assert_eq!(offset.unwrap(), expected);
    }
    broker.stop().await;
}

/// Retention can delete records while they are read. The reader must not wait for them.
#[tokio::test]
async fn a_topic_reader_skips_records_that_are_deleted_meanwhile() {
    let store = Arc::new(Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap());
    let broker = Broker::start(store.clone(), BrokerConfig::in_process()).await.unwrap();
    let in_process = broker.in_process();
    let cluster = Cluster::connect(ClientConfig::in_process(move || in_process.connect())).await.unwrap();
    let topic = NewTopic { name: "orders".into(), partitions: Some(1), ..NewTopic::default() };
    let topics = [cluster.ensure_topic(&topic).await.unwrap()];
    for value in ["a", "b", "c"] {
        let mut batch = BatchBuilder::new();
        batch.push(None, Some(value.as_bytes()));
        cluster.write_batch(&TopicPartition::new("orders", 0), batch.finish(1).into()).await.unwrap();
    }
    for (deleted, left) in [(0, "abc"), (2, "c"), (3, "")] {
        let mut reader = TopicReader::open(&cluster, &topics, None, None).await.unwrap();
        store.partition("orders", 0).unwrap().maintenance().delete_before(deleted).unwrap();
        let mut read = Vec::new();
        while reader.read_next(|_, record| read.extend(record.value.unwrap())).await.unwrap() {}
        assert_eq!(String::from_utf8(read).unwrap(), left);
    }
    broker.stop().await;
}

/// The position of a campaign in its intake topic must outlive `offsets.retention.minutes`.
#[tokio::test]
async fn offsets_are_committed_for_ever() {
    let store = Arc::new(Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap());
    let broker = Broker::start(store, BrokerConfig::in_process()).await.unwrap();
    let in_process = broker.in_process();
    let cluster = Cluster::connect(ClientConfig::in_process(move || in_process.connect())).await.unwrap();
    let topic = NewTopic { name: "orders".into(), partitions: Some(1), ..NewTopic::default() };
    cluster.ensure_topic(&topic).await.unwrap();
    let source = TopicPartition::new("orders", 0);
    let position = CommittedOffset { offset: 7, metadata: "counts".into() };
    cluster.commit_for_ever("readers", &BTreeMap::from([(source.clone(), position)])).await.unwrap();
    let committed = cluster.committed("readers", None).await.unwrap();
    assert_eq!((committed[&source].offset, &*committed[&source].metadata), (7, "counts"));
    broker.stop().await;
}
