//! Throughput of sagas with four steps, next to a plain producer and consumer that exchange the same messages
//! with the same service. Both use the built-in broker in this process, with its log on disk.
//!
//! `cargo bench -p dibs-saga`. `SAGAS=50000` changes the number of sagas.

use std::{
    ops::ControlFlow,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use dibs_broker::{Broker, BrokerConfig};
use dibs_client::{
    ClientConfig, ClientError, Cluster, Fetcher, FetcherConfig, Isolation, NewTopic, OffsetSpec, Producer,
    ProducerConfig, ProducerRecord, Properties, TopicPartition,
    batch::{Header, Record},
};
use dibs_log::{DiskStorage, Store, StoreConfig};
use dibs_saga::{
    CouponState, Filter, SagaState, parse_definitions,
    runtime::{SagaConfig, Sagas, start},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

/// The allocator of the binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PARTITIONS: i32 = 4;
const STEPS: usize = 4;
const DEFINITION: &str = r#"
[saga.order]
start = { topic = "orders" }
reply.success = { field = "points" }
step = [
  { name = "charge", command = "commands", timeout = "10m", compensate = "commands" },
  { name = "gift", command = "commands", timeout = "10m", compensate = "commands" },
  { name = "ship", command = "commands", timeout = "10m", compensate = "commands" },
  { name = "tell", command = "commands", timeout = "10m" },
]
"#;
/// Commands of sagas that the service has answered.
static ANSWERED: AtomicUsize = AtomicUsize::new(0);
const REPLY: &[u8] = br#"{"points":500}"#;

fn main() -> anyhow::Result<()> {
    let sagas = std::env::var("SAGAS").map_or(Ok(20_000), |n| n.parse())?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(async {
        let folder = tempfile::tempdir()?;
        let store = Store::open(Arc::new(DiskStorage::new(folder.path())?), StoreConfig::default())?;
        let broker = Broker::start_beside(Arc::new(store), BrokerConfig::in_process(), Vec::new()).await?;
        let connector = broker.in_process();
        let client = ClientConfig::in_process(move || connector.connect());
        let cluster = Cluster::connect(client.clone()).await?;
        for topic in ["orders", "commands", "plain-commands", "plain-replies"] {
            let topic = NewTopic { name: topic.into(), partitions: Some(PARTITIONS), ..NewTopic::default() };
            cluster.ensure_topic(&topic).await?;
        }
        tokio::spawn(serve(cluster.clone(), "commands", "dibs.sagas"));
        tokio::spawn(serve(cluster.clone(), "plain-commands", "plain-replies"));
        let (stop, stopped) = watch::channel(false);
        let config = SagaConfig {
            health: dibs_health::Health::default(),
            connect: Arc::new(move || Cluster::connect(client.clone())),
            event_topics: Vec::new(),
            is_earlier_event: Arc::new(|_| false),
            list_ended_wins: Arc::new(|_| Vec::new()),
            can_read_coupons: Arc::new(|| true),
            definitions: parse_definitions(DEFINITION)?,
            read_coupons: Arc::new(|coupons| {
                Box::pin(async move { Ok(vec![CouponState::NotCancelled; coupons.len()]) })
            }),
            cancel_coupon: Arc::new(|_| Box::pin(async { Ok(()) })),
        };
        let (running, task) = start(config, stopped).await.unwrap();
        for round in 0..3 {
            let plain = exchange(&cluster, sagas * STEPS).await?;
            let finished = run_sagas(&cluster, &running, round * sagas, sagas).await?;
            println!(
                "plain {plain:.0} commands/s, sagas {finished:.0} commands/s ({:.0} sagas/s), ratio {:.2}",
                finished / STEPS as f64,
                finished / plain
            );
        }
        stop.send_replace(true);
        task.await?;
        broker.stop().await;
        Ok(())
    })
}

/// Starts sagas with events, and waits until all have ended. Returns the commands per second.
async fn run_sagas(cluster: &Cluster, sagas: &Sagas, first: usize, count: usize) -> anyhow::Result<f64> {
    let mut producer = producer(cluster, "orders").await?;
    let began = Instant::now();
    for i in first..first + count {
        let (id, order) = (format!("o-{i}"), order(i));
        let header = Header { name: "ce_id", value: Some(id.as_bytes()) };
        push(&mut producer, id.as_bytes(), order.as_bytes(), &[header]).await?;
    }
    producer.flush().await?;
    // Counts the replies first: listing all sagas again and again would cost much of the time.
    while ANSWERED.load(Ordering::Relaxed) < (first + count) * STEPS {
        sleep(Duration::from_millis(5)).await;
    }
    let completed = Filter { state: Some(SagaState::Completed), ..Filter::default() };
    while sagas.list(&completed, None, 1).await?.matching < first + count {
        sleep(Duration::from_millis(5)).await;
    }
    Ok((count * STEPS) as f64 / began.elapsed().as_secs_f64())
}

/// Sends commands to a service, and counts the replies. Returns the commands per second.
async fn exchange(cluster: &Cluster, count: usize) -> anyhow::Result<f64> {
    let mut replies = fetcher(cluster, "plain-replies", OffsetSpec::Latest)?;
    // Looks up the end of the topic before there are replies.
    let _ = tokio::time::timeout(Duration::from_millis(200), replies.next()).await;
    let mut producer = producer(cluster, "plain-commands").await?;
    let began = Instant::now();
    let sending = async {
        for i in 0..count {
            let (id, partition) = (format!("order:o-{i}"), (i as i32 % PARTITIONS).to_be_bytes());
            let correlation = format!("{id}/charge/execute/1");
            let command = format!(
                r#"{{"attempt":1,"direction":"execute","id":"{id}","key":"{id}/charge","saga":"order","step":"charge","version":1,"input":{},"replies":{{"charge":{{"points":500}}}}}}"#,
                order(i)
            );
            let header = |name, value| Header { name, value: Some(value) };
            let headers = [
                header("kafka_replyTopic", b"plain-replies".as_slice()),
                header("kafka_replyPartition", &partition),
                header("kafka_correlationId", correlation.as_bytes()),
                header("dibs-direction", b"execute"),
            ];
            push(&mut producer, id.as_bytes(), command.as_bytes(), &headers).await?;
        }
        producer.flush().await
    };
    let receiving = async {
        let mut received = 0;
        while received < count {
            replies.next().await?.for_each(|_, _| {
                received += 1;
                ControlFlow::Continue(())
            })?;
        }
        Ok(())
    };
    tokio::try_join!(sending, receiving)?;
    Ok(count as f64 / began.elapsed().as_secs_f64())
}

/// A service that answers every command.
async fn serve(cluster: Cluster, topic: &str, reply_topic: &str) -> Result<(), ClientError> {
    let mut commands = fetcher(&cluster, topic, OffsetSpec::Earliest)?;
    let found = loop {
        match cluster.topic(reply_topic, false).await {
            Ok(found) => break found,
            Err(_) => sleep(Duration::from_millis(50)).await,
        }
    };
    let mut producer = Producer::new(cluster.clone(), &found, config()?);
    loop {
        let fetched = commands.next().await?;
        let mut result = Ok(());
        fetched.for_each(|_, record| {
            result = reply(&mut producer, record);
            if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        result?;
        producer.flush().await?;
        if topic == "commands" {
            let answered: usize = producer.take_deliveries().iter().map(|delivery| delivery.records).sum();
            ANSWERED.fetch_add(answered, Ordering::Relaxed);
        }
    }
}

fn reply(producer: &mut Producer, command: &Record<'_>) -> Result<(), ClientError> {
    let header = |name: &str| command.headers.iter().find(|h| h.name == name).and_then(|h| h.value);
    let partition = header("kafka_replyPartition").and_then(|p| p.try_into().ok()).map(i32::from_be_bytes);
    producer.push(&ProducerRecord {
        partition,
        key: None,
        value: Some(REPLY),
        headers: &[Header { name: "kafka_correlationId", value: header("kafka_correlationId") }],
        timestamp: 0,
        at: Instant::now(),
    })
}

/// The input of a saga.
fn order(i: usize) -> String {
    format!(
        r#"{{"campaign":"summer","rank":{i},"user":"u-{i}","code":"SUMMER-28T5-CY4T","status":"issued"}}"#
    )
}

fn config() -> Result<ProducerConfig, ClientError> {
    ProducerConfig::new(&mut Properties::parse("linger.ms=0\nbatch.size=262144").unwrap())
}

async fn producer(cluster: &Cluster, topic: &str) -> Result<Producer, ClientError> {
    Ok(Producer::new(cluster.clone(), &cluster.topic(topic, false).await?, config()?))
}

async fn push(
    producer: &mut Producer,
    key: &[u8],
    value: &[u8],
    headers: &[Header<'_>],
) -> Result<(), ClientError> {
    while !producer.has_capacity() {
        producer.drive().await?;
    }
    let at = Instant::now();
    producer.push(&ProducerRecord {
        partition: None,
        key: Some(key),
        value: Some(value),
        headers,
        timestamp: now(),
        at,
    })
}

fn now() -> i64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    now.map_or(0, |now| now.as_millis() as i64)
}

fn fetcher(cluster: &Cluster, topic: &str, start: OffsetSpec) -> Result<Fetcher, ClientError> {
    let config = FetcherConfig::new(&mut Properties::default(), Some(Isolation::ReadCommitted))?;
    let mut fetcher = Fetcher::new(cluster.with_own_connections(), config);
    fetcher.assign((0..PARTITIONS).map(|p| (TopicPartition::new(topic, p), Err(start))));
    Ok(fetcher)
}
