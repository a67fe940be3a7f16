//! Runs sagas on a broker in the same process, with services that are written with the Kafka client.

mod reply_shapes;

use std::{
    ops::ControlFlow,
    sync::{Arc, Mutex},
    time::Duration,
};

use dibs_broker::{Broker, BrokerConfig};
use dibs_client::{
    ClientConfig, Cluster, Fetcher, FetcherConfig, Isolation, OffsetSpec, Properties, TopicPartition,
    batch::{BatchBuilder, Header},
    partition_for_key,
};
use dibs_log::{MemoryStorage, Store, StoreConfig};
use dibs_saga::{
    Action, Coupon, CouponState, Filter, ReplyProtocol, SagaState, parse_definitions,
    runtime::{SagaConfig, Sagas, start},
};
use tokio::{sync::watch, time::timeout};

const DEFINITIONS: &str = r#"
[saga.fulfil]
start = { topic = "dibs.coupons", type = "issued" }
step = [
  { name = "charge", command = "payments", compensate = "payments", timeout = "10s" },
  { name = "ship", command = "shipping", timeout = "2h" },
]
failed = { coupon = "cancel" }

[saga.short]
keep = "1ms"
step = [{ name = "wait", command = "nobody", timeout = "2h" }]
"#;

/// Starts a broker in this process. With `DIBS_TEST_BOOTSTRAP`, the tests use that cluster instead. It must
/// be new, and the tests must run one after the other (`--test-threads 1`).
async fn broker() -> (Broker, ClientConfig) {
    let store = Arc::new(Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap());
    let broker = Broker::start_beside(store, BrokerConfig::in_process(), Vec::new()).await.unwrap();
    let connector = broker.in_process();
    let client = match std::env::var("DIBS_TEST_BOOTSTRAP") {
        Ok(bootstrap) => ClientConfig::new(Some(&bootstrap), &mut Properties::default()).unwrap(),
        Err(_) => ClientConfig::in_process(move || connector.connect()),
    };
    (broker, client)
}

/// Answers all commands of a topic. `answer` gets the JSON of a command and returns the one of the reply.
async fn serve(client: ClientConfig, topic: &str, answer: impl Fn(&serde_json::Value) -> String) {
    serve_with(client, topic, ReplyProtocol::Spring, |command| vec![(Some(answer(command)), Vec::new())])
        .await;
}

/// The body of a reply, and its headers apart from the correlation id.
type Reply = (Option<String>, Vec<(&'static str, &'static str)>);

/// Answers each command of a topic with any number of replies.
async fn serve_with(
    client: ClientConfig,
    topic: &str,
    protocol: ReplyProtocol,
    answer: impl Fn(&serde_json::Value) -> Vec<Reply>,
) {
    let cluster = Cluster::connect(client).await.unwrap();
    cluster.topic(topic, true).await.unwrap();
    let config = FetcherConfig::new(&mut Properties::default(), Some(Isolation::ReadUncommitted)).unwrap();
    let mut fetcher = Fetcher::new(cluster.with_own_connections(), config);
    fetcher.assign([(TopicPartition::new(topic, 0), Err(OffsetSpec::Earliest))]);
    loop {
        let mut replies = Vec::new();
        let read = fetcher.next().await.unwrap().for_each(|_, record| {
            let header = |name: &str| record.headers.iter().find(|h| h.name == name).unwrap().value.unwrap();
            let partition = header("kafka_replyPartition");
            let partition = match protocol {
                ReplyProtocol::Spring => i32::from_be_bytes(partition.try_into().unwrap()),
                ReplyProtocol::NestJs => std::str::from_utf8(partition).unwrap().parse().unwrap(),
            };
            let reply_to =
                TopicPartition::new(std::str::from_utf8(header("kafka_replyTopic")).unwrap(), partition);
            let mut batch = BatchBuilder::new();
            let correlation =
                Header { name: "kafka_correlationId", value: Some(header("kafka_correlationId")) };
            for (body, headers) in answer(&serde_json::from_slice(record.value.unwrap()).unwrap()) {
                let headers =
                    headers.into_iter().map(|(name, value)| Header { name, value: Some(value.as_bytes()) });
                batch.push_with(
                    None,
                    body.as_deref().map(str::as_bytes),
                    &Vec::from_iter(headers.chain([correlation])),
                );
            }
            replies.push((reply_to, batch.finish(0)));
            ControlFlow::Continue(())
        });
        read.unwrap();
        for (partition, batch) in replies {
            cluster.write_batch(&partition, batch.into()).await.unwrap();
        }
    }
}

/// Waits until a saga has a state.
async fn reach(sagas: &Sagas, id: &str, state: SagaState) {
    let reached = timeout(Duration::from_secs(20), async {
        while sagas.history(id).await.unwrap().is_none_or(|found| found.summary.state != state) {
            tokio::task::yield_now().await;
        }
    });
    if reached.await.is_err() {
        panic!("{id} does not become {}: {:?}", state.name(), sagas.history(id).await);
    }
}

fn config(client: &ClientConfig, cancelled: &Arc<Mutex<Vec<Coupon>>>) -> SagaConfig {
    let cancelled = cancelled.clone();
    let client = client.clone();
    SagaConfig {
        health: dibs_health::Health::default(),
        connect: Arc::new(move || Cluster::connect(client.clone())),
        event_topics: Vec::new(),
        is_earlier_event: Arc::new(|_| false),
        list_ended_wins: Arc::new(|_| Vec::new()),
        can_read_coupons: Arc::new(|| true),
        definitions: parse_definitions(DEFINITIONS).unwrap(),
        read_coupons: Arc::new(|coupons| {
            Box::pin(async move { Ok(vec![CouponState::NotCancelled; coupons.len()]) })
        }),
        cancel_coupon: Arc::new(move |coupon| {
            cancelled.lock().unwrap().push(coupon);
            Box::pin(async { Ok(()) })
        }),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_and_callers_start_sagas_that_survive_their_node() {
    let (broker, client) = broker().await;
    let cancelled = Arc::default();
    let (stop, stopped) = watch::channel(false);
    let (sagas, running) = start(config(&client, &cancelled), stopped).await.unwrap();
    tokio::spawn(serve(client.clone(), "payments", |command| match command["input"]["user"].as_str() {
        Some("poor") => r#"{"refused":"not enough points"}"#.to_owned(),
        _ => r#"{"points":500}"#.to_owned(),
    }));
    let input = br#"{"campaign":"summer","user":"u-1","rank":7}"#;
    let started = sagas.start("fulfil", "a", input.to_vec()).await.unwrap();
    assert!(started.is_new && started.summary.id == "fulfil:a");
    assert!(!sagas.start("fulfil", "a", input.to_vec()).await.unwrap().is_new);
    assert!(sagas.start("other", "a", input.to_vec()).await.is_err());

    // An event of a topic that did not exist when the node started.
    let cluster = Cluster::connect(client.clone()).await.unwrap();
    cluster.topic("dibs.coupons", true).await.unwrap();
    for (id, event_type) in [("e-1", "issued"), ("e-2", "redeemed")] {
        let mut batch = BatchBuilder::new();
        let header = |name, value: &'static str| Header { name, value: Some(value.as_bytes()) };
        let coupon = br#"{"campaign":"summer","user":"poor","rank":8}"#;
        batch.push_with(Some(b"u"), Some(coupon), &[header("ce_id", id), header("ce_type", event_type)]);
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_millis();
        let coupons = TopicPartition::new("dibs.coupons", 0);
        cluster.write_batch(&coupons, batch.finish(now as i64).into()).await.unwrap();
    }
    reach(&sagas, "fulfil:e-1", SagaState::Compensated).await;
    let coupon = Coupon {
        campaign: "summer".into(),
        user: "poor".into(),
        rank: 8,
        claimed_at: serde_json::Value::Null,
    };
    assert_eq!(*cancelled.lock().unwrap(), [coupon]);
    // A saga without a coupon has none to give up.
    sagas.start("fulfil", "b", br#"{"user":"poor"}"#.to_vec()).await.unwrap();
    reach(&sagas, "fulfil:b", SagaState::Compensated).await;
    assert_eq!(cancelled.lock().unwrap().len(), 1);
    assert!(sagas.history("fulfil:e-2").await.unwrap().is_none());

    // Another node goes on where the first one has stopped.
    stop.send_replace(true);
    running.await.unwrap();
    let (stop, stopped) = watch::channel(false);
    let (sagas, running) = start(config(&client, &cancelled), stopped).await.unwrap();
    let waiting = Filter { step: Some("ship".into()), ..Filter::default() };
    let page = sagas.list(&waiting, None, 10).await.unwrap();
    assert_eq!((page.matching, &*page.sagas[0].id), (1, "fulfil:a"));
    tokio::spawn(serve(client.clone(), "shipping", |command| {
        assert_eq!(command["replies"]["charge"]["points"], 500);
        "{}".to_owned()
    }));
    reach(&sagas, "fulfil:a", SagaState::Completed).await;
    let undone = sagas.act(Action::Compensate, "fulfil:a", "kim").await.unwrap().unwrap();
    assert_eq!(undone.matching, 1);
    reach(&sagas, "fulfil:a", SagaState::Compensated).await;
    stop.send_replace(true);
    running.await.unwrap();
    broker.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_answers_for_all_sagas_and_goes_on_for_the_others() {
    let (broker, client) = broker().await;
    let cancelled = Arc::default();
    let start_node = async |_| {
        let (stop, stopped) = watch::channel(false);
        (start(config(&client, &cancelled), stopped).await.unwrap(), stop)
    };
    let nodes = futures_util::future::join_all((0..3).map(start_node)).await;
    let ids: Vec<String> = (0..30).map(|i| format!("fulfil:many-{i}")).collect();
    for (i, id) in ids.iter().enumerate() {
        let key = id.strip_prefix("fulfil:").unwrap();
        let ((sagas, _), _) = &nodes[i % 3];
        sagas.start("fulfil", key, b"{}".to_vec()).await.unwrap();
        let ((another, _), _) = &nodes[(i + 1) % 3];
        assert!(another.history(id).await.unwrap().is_some(), "{id}");
    }
    // The last node gets the partitions of the others.
    let mut nodes = nodes.into_iter();
    let ((sagas, running), stop) = nodes.next().unwrap();
    for ((_, running), stop) in nodes {
        stop.send_replace(true);
        running.await.unwrap();
    }
    for topic in ["payments", "shipping"] {
        tokio::spawn(serve(client.clone(), topic, |_| "{}".to_owned()));
    }
    for id in &ids {
        reach(&sagas, id, SagaState::Completed).await;
    }
    stop.send_replace(true);
    running.await.unwrap();
    broker.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_that_cannot_start_a_saga_becomes_a_dead_letter() {
    let (broker, client) = broker().await;
    let (stop, stopped) = watch::channel(false);
    let (sagas, running) = start(config(&client, &Arc::default()), stopped).await.unwrap();
    // Events from before the definition start nothing.
    sagas.start("fulfil", "first", b"{}".to_vec()).await.unwrap();
    let cluster = Cluster::connect(client).await.unwrap();
    cluster.topic("dibs.coupons", true).await.unwrap();
    for (id, value) in [("bad", "no JSON"), ("good", "{}")] {
        let mut batch = BatchBuilder::new();
        let header = |name, value: &'static str| Header { name, value: Some(value.as_bytes()) };
        batch.push_with(
            Some(b"u"),
            Some(value.as_bytes()),
            &[header("ce_id", id), header("ce_type", "issued")],
        );
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_millis();
        let coupons = TopicPartition::new("dibs.coupons", 0);
        cluster.write_batch(&coupons, batch.finish(now as i64).into()).await.unwrap();
    }
    reach(&sagas, "fulfil:good", SagaState::Running).await;
    let config = FetcherConfig::new(&mut Properties::default(), None).unwrap();
    let mut fetcher = Fetcher::new(cluster.with_own_connections(), config);
    fetcher.assign([(TopicPartition::new("dibs.coupons-dlt", 0), Err(OffsetSpec::Earliest))]);
    let mut letters = Vec::new();
    let read = fetcher.next().await.unwrap().for_each(|_, record| {
        let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap().to_vec()).unwrap();
        let cause = record.headers.iter().find(|h| h.name == "kafka_dlt-exception-fqcn").unwrap();
        letters.push((text(record.key), text(record.value), text(cause.value)));
        ControlFlow::Continue(())
    });
    read.unwrap();
    assert_eq!(letters, [("u".into(), "no JSON".into(), "dibs.MalformedEvent".into())]);
    let settings = cluster.topic_configs("dibs.coupons-dlt").await.unwrap();
    let retention = settings.iter().find(|setting| setting.name == "retention.ms").unwrap();
    assert_eq!(retention.value, Some((30 * 24 * 3_600_000_i64).to_string()));
    stop.send_replace(true);
    running.await.unwrap();
    broker.stop().await;
}

/// Offset of the first record that was not deleted.
async fn log_start(cluster: &Cluster, partition: &TopicPartition) -> i64 {
    let query = [(partition.clone(), OffsetSpec::Earliest)];
    cluster.offsets(&query, Isolation::ReadUncommitted).await.unwrap()[partition].unwrap().offset
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_is_deleted_after_a_snapshot_and_waiting_sagas_stay() {
    let (broker, client) = broker().await;
    let cancelled = Arc::default();
    let (stop, stopped) = watch::channel(false);
    let (sagas, running) = start(config(&client, &cancelled), stopped).await.unwrap();
    let log = TopicPartition::new("dibs.sagas", 0);
    let in_partition = |key: &String| partition_for_key(format!("short:{key}").as_bytes(), 4) == 0;
    let mut keys = (0..).map(|i| format!("k-{i}")).filter(in_partition);
    let waiting = keys.next().unwrap();
    sagas.start("short", &waiting, b"{\"stays\":true}".to_vec()).await.unwrap();
    let cluster = Cluster::connect(client.clone()).await.unwrap();
    let input = format!("{{\"text\":\"{}\"}}", "x".repeat(60_000));
    // More than 32 MB of log in one partition, and nearly no state.
    let deleted = timeout(Duration::from_secs(100), async {
        while log_start(&cluster, &log).await == 0 {
            let key = keys.next().unwrap();
            sagas.start("short", &key, input.clone().into_bytes()).await.unwrap();
            sagas.act(Action::Done, &format!("short:{key}"), "kim").await.unwrap();
        }
    });
    deleted.await.expect("the log is deleted");
    stop.send_replace(true);
    running.await.unwrap();
    let (stop, stopped) = watch::channel(false);
    let (sagas, running) = start(config(&client, &cancelled), stopped).await.unwrap();
    let found = sagas.history(&format!("short:{waiting}")).await.unwrap().unwrap();
    assert_eq!((&*found.input, found.entries.len()), ("{\"stays\":true}", 1));
    sagas.act(Action::Done, &found.summary.id, "kim").await.unwrap();
    stop.send_replace(true);
    running.await.unwrap();
    broker.stop().await;
}

#[tokio::test]
async fn an_event_between_the_start_and_the_first_definition_starts_a_saga() {
    let (broker, client) = broker().await;
    let (stop, stopped) = watch::channel(false);
    let (sagas, running) = start(config(&client, &Arc::default()), stopped).await.unwrap();
    // This runtime has one thread, so nothing is defined before the next `await`.
    let now = || std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    let won_at = now();
    while now() == won_at {}
    let mut batch = BatchBuilder::new();
    let headers = [("ce_id", "early"), ("ce_type", "issued")]
        .map(|(name, value)| Header { name, value: Some(value.as_bytes()) });
    batch.push_with(None, Some(b"{}"), &headers);
    let cluster = Cluster::connect(client).await.unwrap();
    cluster.topic("dibs.coupons", true).await.unwrap();
    cluster.write_batch(&TopicPartition::new("dibs.coupons", 0), batch.finish(won_at).into()).await.unwrap();
    reach(&sagas, "fulfil:early", SagaState::Running).await;
    stop.send_replace(true);
    running.await.unwrap();
    broker.stop().await;
}
