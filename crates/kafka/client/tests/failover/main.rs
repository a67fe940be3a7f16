//! The client while brokers hang, stop and lose their leadership.

#![allow(missing_docs, reason = "tests need no documentation for users")]

mod fake_cluster;
mod fake_log;
mod fetcher;
mod producer;

use std::{future::Future, time::Duration};

use dibs_client::{Isolation, OffsetSpec, TopicPartition};
use fake_cluster::{FakeCluster, Health, TOPIC};
use kafka_protocol::messages::ApiKey;

/// Fails if the client hangs. It is shorter than `request.timeout.ms`, so that waiting for a hung broker is
/// too long.
async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(15), future).await.expect("the client hangs")
}

#[tokio::test]
async fn metadata_comes_from_another_broker_while_one_hangs() {
    let fake = FakeCluster::start(2, 1).await;
    let cluster = fake.connect("").await;
    fake.set_health(1, Health::Hung);
    assert_eq!(in_time(cluster.topic(TOPIC, false)).await.unwrap().partitions.len(), 1);
}

#[tokio::test]
async fn a_call_to_a_hung_broker_ends_when_the_cluster_no_longer_lists_it() {
    let fake = FakeCluster::start(2, 1).await;
    let cluster = fake.connect("").await;
    fake.set_health(1, Health::Hung);
    let before = fake.count(ApiKey::Metadata);
    let fail_over = async {
        // The client has learned that broker 1 is the leader.
        while fake.count(ApiKey::Metadata) == before {
            tokio::task::yield_now().await;
        }
        fake.elect(2);
        fake.state().fenced.push(1);
    };
    let query = [(TopicPartition::new(TOPIC, 0), OffsetSpec::Latest)];
    let (found, ()) =
        in_time(async { tokio::join!(cluster.offsets(&query, Isolation::ReadUncommitted), fail_over) }).await;
    assert_eq!(found.unwrap()[&query[0].0].map(|found| found.offset), Some(0));
}

#[tokio::test]
async fn a_request_that_times_out_is_sent_to_another_broker() {
    let fake = FakeCluster::start(2, 1).await;
    let cluster = fake.connect("request.timeout.ms=100").await;
    fake.set_health(1, Health::Hung);
    for _ in 0..3 {
        in_time(cluster.topic(TOPIC, false)).await.unwrap();
    }
}

#[tokio::test]
async fn a_broker_that_stops_during_the_handshake_is_a_temporary_error() {
    let fake = FakeCluster::start(1, 1).await;
    let cluster = fake.connect("default.api.timeout.ms=10").await;
    fake.set_health(1, Health::Stopping);
    for _ in 0..3 {
        let error = in_time(cluster.topic(TOPIC, false)).await.unwrap_err();
        assert!(error.is_transient(), "{error}");
    }
    fake.set_health(1, Health::Running);
    in_time(cluster.topic(TOPIC, false)).await.unwrap();
}
