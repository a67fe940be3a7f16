//! Sends random valid and malformed requests of every API and version to a broker. Also tests features that
//! involve several APIs, such as authorization and quotas.

use std::{sync::Arc, time::Duration};

use bytes::{BufMut, Bytes, BytesMut};
use dibs_log::{MemoryStorage, Store, StoreConfig, batch::BatchBuilder};
use kafka_protocol::{
    ResponseError,
    messages::{
        CreateTopicsRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest, ProduceRequest,
        create_topics_request::CreatableTopic,
        metadata_request::MetadataRequestTopic,
        offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
        offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics},
        produce_request::{PartitionProduceData, TopicProduceData},
    },
    protocol::Encodable,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use uuid::Uuid;

use super::{Context, SUPPORTED_APIS, begin, create_topics, metadata, offsets, produce, text, topic_name};
use crate::{
    BrokerConfig, OwnedTopic,
    client::{Client, Hangup},
    group::record::CommittedOffset,
    quota::{Entity, EntityKind, Quota, Rates},
    security::{
        acl::{Filter, Operation},
        sasl::Auth,
    },
    server::Broker,
    shared::Shared,
    wire::{Reply, Versions, samples, schema},
};

async fn broker() -> (Broker, Arc<Client>) {
    broker_with(&[]).await
}

pub(super) async fn broker_with(more: &[(&str, &str)]) -> (Broker, Arc<Client>) {
    let store = Store::open(Arc::new(MemoryStorage::new(0)), StoreConfig::default()).unwrap();
    broker_on(Arc::new(store), more).await
}

pub(super) async fn broker_on(store: Arc<Store>, more: &[(&str, &str)]) -> (Broker, Arc<Client>) {
    let settings = [
        ("listeners", "PLAINTEXT://127.0.0.1:0"),
        ("num.partitions", "3"),
        ("offsets.topic.num.partitions", "2"),
    ];
    let config = BrokerConfig::new([&settings, more].concat()).unwrap();
    let broker = Broker::start(store, config).await.unwrap();
    let client = client(&broker, None);
    (broker, client)
}

fn client(broker: &Broker, principal: Option<&str>) -> Arc<Client> {
    let auth = Auth::open(principal.map(str::to_owned));
    Arc::new(Client::new("/127.0.0.1".into(), 0, broker.addresses()[0], auth))
}

fn api_versions() -> impl Iterator<Item = (i16, i16)> {
    let all = std::iter::once((produce::KEY, produce::VERSIONS)).chain(SUPPORTED_APIS.iter().copied());
    all.flat_map(|(key, Versions(min, max))| (min..=max).map(move |version| (key, version)))
}

#[test]
fn each_accepted_version_has_a_schema() {
    for (key, version) in api_versions() {
        assert!(schema(key).unwrap().versions.has(version), "API {key} version {version}");
    }
}

fn frame(rng: &mut fastrand::Rng, key: i16, version: i16) -> Vec<u8> {
    let mut records = BatchBuilder::new();
    records.push(Some(b"k"), Some(b"v"));
    let schema = schema(key).unwrap();
    let body = samples::request(rng, schema, version, &records.finish(7));
    let mut frame = Vec::new();
    frame.put_i16(key);
    frame.put_i16(version);
    frame.put_i32(1);
    frame.put_i16(-1);
    if schema.is_flexible(version) {
        frame.put_u8(0);
    }
    frame.extend(body);
    frame
}

/// Sends a request and waits up to 2 ms for the response. Some requests wait for group members or new
/// records, and have no response by then.
async fn answer(shared: &Arc<Shared>, client: &Arc<Client>, frame: Vec<u8>) -> Result<Option<Reply>, Hangup> {
    let answering = begin(shared, client, Bytes::from(frame))?;
    tokio::time::timeout(Duration::from_millis(2), answering.future).await.unwrap_or(Ok(None))
}

#[tokio::test(flavor = "multi_thread")]
async fn valid_requests_of_every_api_and_version_are_accepted() {
    let (broker, client) = broker().await;
    let mut rng = fastrand::Rng::with_seed(1);
    for round in 0..40 {
        for (key, version) in api_versions() {
            let frame = frame(&mut rng, key, version);
            match answer(broker.shared(), &client, frame.clone()).await {
                Ok(_) => {}
                // A failed Produce with acks=0 is the only well-formed request that closes the connection.
                Err(Hangup::Refused(why)) if why.contains("acks=0") => {}
                Err(e) => panic!("API {key} version {version}, round {round}: {e}\n{frame:?}"),
            }
        }
    }
    broker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_requests_never_panic() {
    let rounds = std::env::var("ROUNDS").ok().and_then(|n| n.parse().ok()).unwrap_or(20);
    let (broker, client) = broker().await;
    let mut rng = fastrand::Rng::with_seed(2);
    let (mut rejected, mut accepted) = (0, 0);
    for _ in 0..rounds {
        for (key, version) in api_versions() {
            let mut frame = frame(&mut rng, key, version);
            for _ in 0..rng.usize(1..4) {
                let at = rng.usize(..frame.len());
                match rng.u8(..4) {
                    0 => frame[at] = rng.u8(..),
                    1 => frame[at] ^= 1 << rng.u8(..8),
                    2 => frame.truncate(at.max(1)),
                    _ => frame.insert(at, [0xff, 0x7f, 0x80, 0][rng.usize(..4)]),
                }
            }
            match answer(broker.shared(), &client, frame.clone()).await {
                Err(Hangup::Unencodable(why)) => panic!("{why}\n{frame:?}"),
                Err(_) => rejected += 1,
                Ok(_) => accepted += 1,
            }
        }
    }
    assert!(rejected > 0 && accepted > 0, "{rejected} rejected, {accepted} accepted");
    broker.stop().await;
}

/// Everything in the broker that a client can read or change.
#[derive(Debug, PartialEq)]
struct Snapshot {
    topics: Vec<(String, usize, u64, u64)>,
    configs: Vec<String>,
    groups: Vec<String>,
    transactions: usize,
    users: usize,
    acls: usize,
    quotas: usize,
}

async fn snapshot(shared: &Shared) -> Snapshot {
    let all = shared.topics.all();
    let own: Vec<_> = all.iter().filter(|t| !t.is_internal()).collect();
    let (mut groups, mut transactions) = (Vec::new(), 0);
    shared.groups.each(|id, group| groups.push(format!("{id} {:?}", group.offsets))).await.unwrap();
    shared.transactions.each(|shard, _| transactions += shard.all().count()).await.unwrap();
    groups.sort();
    let state = |t: &&crate::topics::Topic| {
        let first = t.partition(0).unwrap();
        (t.name().to_owned(), t.partition_count(), first.high_watermark(), first.start())
    };
    Snapshot {
        topics: own.iter().map(state).collect(),
        configs: own.iter().map(|t| format!("{:?}", t.config())).collect(),
        groups,
        transactions,
        users: shared.users.list().len(),
        acls: shared.acls.as_ref().unwrap().find(&Filter::default()).len(),
        quotas: shared.quotas.all().len(),
    }
}

const SECRETS: [&[u8]; 3] = [b"secret-record", b"secret-metadata", b"123454321"];

/// API keys of ListOffsets, OffsetFetch and DescribeConfigs. They only read, and random requests to them can
/// succeed.
const READ_ONLY: [i16; 3] = [2, 9, 32];

/// Sends random requests as this user. Returns how often a response contains a secret.
async fn send_random_requests(broker: &Broker, principal: &str, api_versions: &[(i16, i16)]) -> usize {
    let (shared, client) = (broker.shared(), client(broker, Some(principal)));
    let mut rng = fastrand::Rng::with_seed(4);
    let mut leaks = 0;
    for _ in 0..60 {
        for &(key, version) in api_versions {
            if let Ok(Some(answer)) = answer(shared, &client, frame(&mut rng, key, version)).await {
                let answer = answer.flat();
                leaks += SECRETS.iter().filter(|s| answer.windows(s.len()).any(|w| w == **s)).count();
            }
        }
    }
    leaks
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_without_acls_can_read_and_change_nothing() {
    let (broker, _) = broker_with(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:root"),
    ])
    .await;
    let shared = broker.shared();
    let config = [("retention.ms".to_owned(), "123454321".to_owned())].into();
    let topic = shared.topics.create("t", 3, config).unwrap();
    let mut records = BatchBuilder::new();
    records.push(Some(b"k"), Some(b"secret-record"));
    let partition = topic.partition(0).unwrap();
    let appended = partition.append(&records.finish(7)).unwrap();
    partition.durable(appended).await.unwrap();
    let value = CommittedOffset { offset: 1, leader_epoch: -1, metadata: "secret-metadata".into(), at: 0 };
    let committed = shared.groups.with("g", |shard, _, fx| shard.commit("g", "t", 0, value, fx));
    committed.await.unwrap().unwrap();
    let before = snapshot(shared).await;
    assert_eq!((before.topics.len(), before.groups.len()), (1, 1));
    let all: Vec<_> = api_versions().collect();
    let read_only: Vec<_> = api_versions().filter(|(key, _)| READ_ONLY.contains(key)).collect();
    assert_eq!(
        send_random_requests(&broker, "User:kim", &all).await
            + send_random_requests(&broker, "User:kim", &read_only).await,
        0
    );
    assert_eq!(snapshot(shared).await, before);
    // An authorized user can read the secrets with the same requests.
    assert!(send_random_requests(&broker, "User:root", &read_only).await > 0);
    assert_eq!(snapshot(shared).await, before);
    send_random_requests(&broker, "User:root", &all).await;
    assert_ne!(snapshot(shared).await, before);
    broker.stop().await;
}

/// From version 10 on, requests identify topics by id. Offsets of deleted topics are not returned.
#[tokio::test(flavor = "multi_thread")]
async fn offsets_are_committed_and_fetched_by_topic_id() {
    let (broker, client) = broker().await;
    let shared = broker.shared();
    let (kept, gone) = (
        shared.topics.create("kept", 1, Default::default()).unwrap(),
        shared.topics.create("gone", 1, Default::default()).unwrap(),
    );
    let cx = Context { shared: shared.clone(), client, client_id: String::new(), version: 10 };
    let partition = |i: i32| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(i)
            .with_committed_offset(40 + i64::from(i))
    };
    let topic = OffsetCommitRequestTopic::default().with_partitions(vec![partition(0), partition(1)]);
    let ids = [kept.id(), Uuid::from_u128(1), gone.id()];
    let request = OffsetCommitRequest::default()
        .with_group_id(text("g").into())
        .with_generation_id_or_member_epoch(-1)
        .with_topics(ids.map(|id| topic.clone().with_topic_id(id)).to_vec());
    let answer = offsets::commit(cx.clone(), request).await;
    let codes: Vec<i16> =
        answer.topics.iter().flat_map(|t| t.partitions.iter().map(|p| p.error_code)).collect();
    assert_eq!(codes, [0, 3, 100, 100, 0, 3]);
    assert_eq!(answer.topics.iter().map(|t| t.topic_id).collect::<Vec<_>>(), ids);

    shared.topics.delete("gone").unwrap();
    let group =
        |topics| OffsetFetchRequestGroup::default().with_group_id(text("g").into()).with_topics(topics);
    let topic = |id| OffsetFetchRequestTopics::default().with_topic_id(id).with_partition_indexes(vec![0]);
    let some = vec![topic(Uuid::from_u128(1)), topic(kept.id())];
    let request = OffsetFetchRequest::default().with_groups(vec![group(None), group(Some(some))]);
    let answer = offsets::fetch(cx, request).await;
    let partitions_of = |i: usize| answer.groups[i].topics.iter().flat_map(|t| &t.partitions);
    let codes = |i| partitions_of(i).map(|p| (p.committed_offset, p.error_code)).collect::<Vec<_>>();
    assert_eq!((codes(0), codes(1)), (vec![(40, 0)], vec![(-1, 100), (40, 0)]));
    let ids: Vec<_> = answer.groups.iter().flat_map(|g| &g.topics).map(|t| t.topic_id).collect();
    assert_eq!(ids, [kept.id(), Uuid::from_u128(1), kept.id()]);
    broker.stop().await;
}

/// The retention check runs only every five minutes, so the test would time out without the compaction timer.
#[tokio::test(flavor = "multi_thread")]
async fn topics_are_compacted_every_cleaner_backoff() {
    let config = StoreConfig { segment_bytes: 500, ..StoreConfig::default() };
    let store = Arc::new(Store::open(Arc::new(MemoryStorage::new(0)), config).unwrap());
    let (broker, _) = broker_on(store.clone(), &[("log.cleaner.backoff.ms", "0")]).await;
    let compact = [("cleanup.policy".to_owned(), "compact".to_owned())];
    broker.shared().topics.create("c", 1, compact.into()).unwrap();
    let log = store.partition("c", 0).unwrap();
    for _ in 0..40 {
        let mut batch = BatchBuilder::new();
        batch.push(Some(b"key"), Some(&[7; 100]));
        log.append_batch(&batch.finish(1)).unwrap();
    }
    log.committed(39).await.unwrap();
    while log.segments().iter().map(|segment| segment.bytes).sum::<u64>() > 1_000 {
        tokio::task::yield_now().await;
    }
    broker.stop().await;
}

/// OwnedTopic topics belong to the program that embeds the broker. They may contain secrets.
#[tokio::test(flavor = "multi_thread")]
async fn clients_cannot_create_owned_topics_or_read_secret_ones() {
    let store = Store::open(Arc::new(MemoryStorage::new(0)), StoreConfig::default()).unwrap();
    store.create_topic("secrets", 1).unwrap();
    store.create_topic("public", 1).unwrap();
    let owned = |topic: &str, read| OwnedTopic {
        topic: topic.to_owned(),
        read,
        produce: false,
        check_anonymous: None,
    };
    let owned = vec![owned("secrets", false), owned("public", true), owned("later", true)];
    let config = BrokerConfig::new([("listeners", "PLAINTEXT://127.0.0.1:0")]).unwrap();
    let broker = Broker::start_beside(Arc::new(store), config, owned).await.unwrap();
    let (shared, client) = (broker.shared().clone(), client(&broker, None));
    let cx = Context { shared, client, client_id: String::new(), version: 5 };
    let authorize = |operation, topic: &str| cx.find_topic(operation, topic, None).map(drop);
    assert_eq!(authorize(Operation::Read, "secrets"), Err(ResponseError::TopicAuthorizationFailed));
    assert_eq!(authorize(Operation::Describe, "secrets"), Ok(()));
    assert_eq!(authorize(Operation::Read, "public"), Ok(()));
    let wanted = CreatableTopic::default()
        .with_name(topic_name("later"))
        .with_num_partitions(1)
        .with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![wanted]);
    let answer = create_topics::handle(cx.clone(), request).await;
    assert_eq!(answer.topics[0].error_code, ResponseError::PolicyViolation.code());
    let wanted = MetadataRequestTopic::default().with_name(Some(topic_name("later")));
    let request =
        MetadataRequest::default().with_topics(Some(vec![wanted])).with_allow_auto_topic_creation(true);
    metadata::handle(cx.clone(), request).await;
    assert!(cx.shared.topics.get("later").is_none());
    broker.stop().await;
}

async fn send(stream: &mut TcpStream, key: i16, version: i16, body: &[u8]) {
    let mut frame = Vec::new();
    frame.put_i32(10 + body.len() as i32);
    frame.put_i16(key);
    frame.put_i16(version);
    frame.put_i32(7);
    frame.put_i16(-1);
    frame.extend(body);
    stream.write_all(&frame).await.unwrap();
}

async fn receive(stream: &mut TcpStream) -> Vec<u8> {
    let size = stream.read_i32().await.unwrap();
    let mut answer = vec![0; size as usize];
    stream.read_exact(&mut answer).await.unwrap();
    answer
}

/// A client over its quota receives the throttle time and its next request is delayed. Other clients are not
/// affected.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_over_its_quota_is_throttled() {
    let (broker, _) = broker().await;
    let shared = broker.shared();
    shared.topics.create("t", 1, Default::default()).unwrap();
    // At one byte per second, a batch of more than 100 bytes exceeds the quota for over a minute.
    let of_all = Entity::from([(EntityKind::ClientId, None)]);
    let set = |rates: &mut Rates| drop(rates.insert(of_all, [(Quota::Produce, 1.0)].into()));
    shared.quotas.change(&shared.data, set).unwrap();
    let mut records = BatchBuilder::new();
    records.push(None, Some(&[b'x'; 100]));
    let partition = PartitionProduceData::default().with_records(Some(records.finish(7).into()));
    let topic = TopicProduceData::default().with_name(topic_name("t")).with_partition_data(vec![partition]);
    let request = ProduceRequest::default().with_acks(1).with_topic_data(vec![topic]);
    let mut body = BytesMut::new();
    request.encode(&mut body, 3).unwrap();
    let (mut stream, mut other) = (
        TcpStream::connect(broker.addresses()[0]).await.unwrap(),
        TcpStream::connect(broker.addresses()[0]).await.unwrap(),
    );
    send(&mut stream, 0, 3, &body).await;
    let answer = receive(&mut stream).await;
    let throttle = i32::from_be_bytes(answer[answer.len() - 4..].try_into().unwrap());
    assert!(throttle > 10_000, "{throttle}");
    assert_eq!(shared.topics.partition("t", 0).unwrap().high_watermark(), 1);
    send(&mut stream, 18, 0, &[]).await;
    send(&mut other, 18, 0, &[]).await;
    receive(&mut other).await;
    let silent = tokio::time::timeout(Duration::from_millis(100), receive(&mut stream)).await;
    assert!(silent.is_err(), "the throttled client got a response");
    broker.stop().await;
}

/// Checks the sample requests of every API and version in `testdata/requests.hex`.
/// `tests/integration/hostile.rs` and the fuzzer start from them. `UPDATE=1` regenerates the file.
#[test]
fn samples_are_valid_requests() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/requests.hex");
    if std::env::var("UPDATE").is_ok() {
        let mut rng = fastrand::Rng::with_seed(3);
        let hex = |frame: Vec<u8>| frame.iter().map(|b| format!("{b:02x}")).collect::<String>() + "\n";
        let all: String = api_versions().map(|(key, version)| hex(frame(&mut rng, key, version))).collect();
        std::fs::write(path, all).unwrap();
    }
    for line in std::fs::read_to_string(path).unwrap().lines() {
        let byte = |i| u8::from_str_radix(&line[i..i + 2], 16).unwrap();
        let frame: Vec<u8> = (0..line.len()).step_by(2).map(byte).collect();
        let mut stream = (frame.len() as u32).to_be_bytes().to_vec();
        stream.extend(frame);
        assert_eq!(crate::read_requests(&stream), Ok(1), "{line}");
    }
}
