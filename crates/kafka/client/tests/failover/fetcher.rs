use std::ops::ControlFlow;

use dibs_client::{
    ClientError, Fetcher, FetcherConfig, OffsetReset, OffsetSpec, Properties, TopicPartition,
    batch::BatchBuilder,
};
use kafka_protocol::messages::ApiKey;

use crate::{
    fake_cluster::{FakeCluster, Health, TOPIC},
    in_time,
};

async fn fetcher(fake: &FakeCluster, client: &str, start: Result<i64, OffsetSpec>) -> Fetcher {
    let mut config = FetcherConfig::new(&mut Properties::default(), None).unwrap();
    config.reset = OffsetReset::Never;
    let mut fetcher = Fetcher::new(fake.connect(client).await, config);
    fetcher.assign([(TopicPartition::new(TOPIC, 0), start)]);
    fetcher
}

fn batch(value: &str) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    builder.push(None, Some(value.as_bytes()));
    builder.finish(1)
}

fn append(fake: &FakeCluster, value: &str) {
    fake.state().partitions[0].append(&batch(value)).unwrap();
}

/// Returns the values of the next batches.
async fn next(fetcher: &mut Fetcher) -> Result<Vec<String>, ClientError> {
    let fetched = in_time(fetcher.next()).await?;
    let mut values = Vec::new();
    fetched.for_each(|_, record| {
        values.push(String::from_utf8(record.value.unwrap().to_vec()).unwrap());
        ControlFlow::Continue(())
    })?;
    Ok(values)
}

/// Returns the offset of a truncation error.
fn truncated_at(result: Result<Vec<String>, ClientError>) -> i64 {
    match result {
        Err(ClientError::Truncated { offset, .. }) => offset,
        other => panic!("expected a truncation error, not {other:?}"),
    }
}

#[tokio::test]
async fn records_are_fetched_from_the_new_leader_while_the_old_one_hangs() {
    let fake = FakeCluster::start(2, 1).await;
    append(&fake, "a");
    let mut fetcher = fetcher(&fake, "", Ok(0)).await;
    assert_eq!(next(&mut fetcher).await.unwrap(), ["a"]);
    fake.set_health(1, Health::Hung);
    fake.elect(2);
    append(&fake, "b");
    assert_eq!(next(&mut fetcher).await.unwrap(), ["b"]);
}

#[tokio::test]
async fn a_record_that_arrives_during_a_lookup_by_time_is_fetched() {
    let fake = FakeCluster::start(1, 1).await;
    append(&fake, "old");
    fake.state().append_after_lookup = Some(batch("new"));
    let mut fetcher = fetcher(&fake, "", Err(OffsetSpec::Time(1_000))).await;
    assert_eq!(next(&mut fetcher).await.unwrap(), ["new"]);
}

#[tokio::test]
async fn replaced_records_are_reported_as_a_truncation() {
    let fake = FakeCluster::start(1, 1).await;
    for value in ["a", "b", "c"] {
        append(&fake, value);
    }
    let mut fetcher = fetcher(&fake, "", Ok(0)).await;
    assert_eq!(next(&mut fetcher).await.unwrap(), ["a", "b", "c"]);
    fake.state().partitions[0].truncate(1);
    fake.elect(1);
    for value in ["x", "y", "z"] {
        append(&fake, value);
    }
    assert_eq!(truncated_at(next(&mut fetcher).await), 1);
}

#[tokio::test]
async fn records_that_were_replaced_during_a_restart_are_reported_as_a_truncation() {
    let fake = FakeCluster::start(1, 1).await;
    for value in ["a", "b"] {
        append(&fake, value);
    }
    let mut first = fetcher(&fake, "", Ok(0)).await;
    let fetched = in_time(first.next()).await.unwrap();
    fake.state().partitions[0].truncate(1);
    fake.elect(1);
    for value in ["x", "y"] {
        append(&fake, value);
    }
    let mut second = fetcher(&fake, "", Ok(fetched.next)).await;
    second.expect_epoch(&fetched.partition, fetched.leader_epoch);
    assert_eq!(truncated_at(next(&mut second).await), 1);
}

#[tokio::test]
async fn a_new_topic_with_the_same_name_is_reported_as_a_truncation() {
    let fake = FakeCluster::start(2, 1).await;
    fake.elect(2);
    append(&fake, "a");
    let mut fetcher = fetcher(&fake, "", Ok(0)).await;
    assert_eq!(next(&mut fetcher).await.unwrap(), ["a"]);
    fake.create_topic_again();
    append(&fake, "b");
    assert_eq!(truncated_at(next(&mut fetcher).await), 0);
}

#[tokio::test]
async fn an_offset_after_the_end_is_reported_as_a_truncation() {
    let fake = FakeCluster::start(1, 1).await;
    append(&fake, "a");
    let mut fetcher = fetcher(&fake, "", Ok(5)).await;
    assert_eq!(truncated_at(next(&mut fetcher).await), 1);
}

#[tokio::test]
async fn an_idle_fetcher_refreshes_its_metadata() {
    let fake = FakeCluster::start(1, 1).await;
    let mut fetcher = fetcher(&fake, "metadata.max.age.ms=1", Ok(0)).await;
    let before = fake.count(ApiKey::Metadata);
    tokio::select! {
        _ = fetcher.next() => panic!("there are no records"),
        () = in_time(async { while fake.count(ApiKey::Metadata) < before + 3 { tokio::task::yield_now().await } }) => {}
    }
}
