//! What a relay must do with every database. Each check has an outbox and a broker of its own.

pub(crate) mod changed_rows;
pub(crate) mod marks;
pub(crate) mod open_transactions;
pub(crate) mod postgres;
pub(crate) mod resets;
pub(crate) mod rights;
pub(crate) mod schedules;
pub(crate) mod shapes;
pub(crate) mod shared_ids;
pub(crate) mod unread;

use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc, time::Duration};

use dibs_broker::{Broker, BrokerConfig};
use dibs_client::{
    ClientConfig, Cluster, Fetcher, FetcherConfig, NewTopic, OffsetSpec, Properties, TopicPartition,
};
use dibs_log::{MemoryStorage, Store, StoreConfig};
use dibs_relay::{Columns, Errors, KafkaTarget, Outbox, RecordKey, Relay, RelayError, Target};
use dibs_sql::{Connection, DatabaseUrl};
use tokio::{sync::watch, task::JoinHandle};

/// A database with an outbox table. The strings have the name of the table in the place of `TABLE_`.
/// If the table has the column [`marks::FLAG`], the relay marks its rows.
pub(crate) struct Database {
    pub(crate) url: String,
    pub(crate) create: &'static str,
    /// Inserts an event. `AGGREGATE`, `TYPE` and `PAYLOAD` are replaced.
    pub(crate) insert: &'static str,
}

/// The table of one check, and a broker in this process.
struct World {
    outbox: Outbox,
    /// Topic of events whose rows name none.
    topic: &'static str,
    /// Settings of the relay's producer.
    settings: &'static str,
    insert: &'static str,
    kafka: ClientConfig,
    _broker: Broker,
}

/// A running relay.
struct Running {
    stop: watch::Sender<bool>,
    done: JoinHandle<Result<(), RelayError>>,
}

/// An event as a consumer sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Received {
    id: String,
    kind: String,
    aggregate: String,
}

const TOPIC: &str = "events.order";

impl World {
    async fn new(database: &Database, name: &str) -> World {
        World::with_table(database, format!("{name}_{}", fastrand::u64(..))).await
    }

    async fn with_table(database: &Database, table: String) -> World {
        let url: DatabaseUrl = database.url.parse().unwrap();
        let mut db = Connection::open(&url, None).await.unwrap();
        db.run(&database.create.replace("TABLE_", &table)).await.unwrap();
        let store = Arc::new(Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap());
        let broker = Broker::start(store, BrokerConfig::in_process()).await.unwrap();
        let in_process = broker.in_process();
        let kafka = ClientConfig::in_process(move || in_process.connect());
        let marks = database.create.contains(marks::FLAG);
        let outbox = Outbox {
            url,
            password: None,
            table: Some(table),
            columns: Columns::default(),
            condition: marks.then(|| "published = false".into()),
            mark: marks.then(|| "published = true".into()),
            confirms_deletion: false,
            time_zone: None,
            source: None,
            written: None,
        };
        World {
            outbox,
            topic: "events.{aggregatetype}",
            settings: "",
            insert: database.insert,
            kafka,
            _broker: broker,
        }
    }

    async fn connect(&self) -> Connection {
        Connection::open(&self.outbox.url, None).await.unwrap()
    }

    /// Runs a statement, with the name of the table in the place of `TABLE_`.
    async fn run(&self, sql: &str) {
        self.connect()
            .await
            .run(&sql.replace("TABLE_", self.outbox.table.as_deref().unwrap()))
            .await
            .unwrap();
    }

    async fn count(&self, condition: &str) -> usize {
        let sql = format!("SELECT count(*) FROM {} WHERE {condition}", self.outbox.table.as_deref().unwrap());
        self.connect().await.query_texts(&sql).await.unwrap()[0][0].as_ref().unwrap().parse().unwrap()
    }

    /// The statement that adds an event.
    fn event(&self, aggregate: &str, kind: &str, payload: &str) -> String {
        let table = self.outbox.table.as_deref().unwrap();
        let sql = self.insert.replace("TABLE_", table).replace("AGGREGATE", aggregate);
        sql.replace("TYPE", kind).replace("PAYLOAD", payload)
    }

    fn relay(&self) -> Running {
        Running::start(self.new_relay())
    }

    fn new_relay(&self) -> Relay {
        let target = KafkaTarget::new(
            self.kafka.clone(),
            &mut Properties::parse(self.settings).unwrap(),
            self.topic,
            RecordKey::Aggregate,
        );
        Relay::new(self.outbox.clone(), Target::Kafka(Box::new(target.unwrap())))
    }

    /// Reads the topic until it has `count` events.
    async fn receive(&self, count: usize) -> Vec<Received> {
        let cluster = Cluster::connect(self.kafka.clone()).await.unwrap();
        let topic = NewTopic { name: TOPIC.into(), ..NewTopic::default() };
        cluster.ensure_topic(&topic).await.unwrap();
        let config = FetcherConfig::new(&mut Properties::default(), None).unwrap();
        let mut fetcher = Fetcher::new(cluster, config);
        fetcher.assign([(TopicPartition::new(TOPIC, 0), Err(OffsetSpec::Earliest))]);
        let mut received = Vec::new();
        let receiving = async {
            while received.len() < count {
                let each = |record: &dibs_client::batch::Record<'_>| {
                    let header = |name| record.headers.iter().find(|h| h.name == name).and_then(|h| h.value);
                    let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap().to_vec()).unwrap();
                    assert_eq!(header("id"), header("ce_id"));
                    let (id, kind) = (text(header("id")), text(header("ce_type")));
                    Received { id, kind, aggregate: text(record.key) }
                };
                let fetched = fetcher.next().await.unwrap();
                fetched
                    .for_each(|_, record| {
                        received.push(each(record));
                        ControlFlow::Continue(())
                    })
                    .unwrap();
            }
        };
        if tokio::time::timeout(Duration::from_secs(60), receiving).await.is_err() {
            panic!("{} of {count} events arrived: {received:?}", received.len());
        }
        received
    }
}

impl Running {
    fn start(relay: Relay) -> Running {
        let (stop, stopped) = watch::channel(false);
        Running { stop, done: tokio::spawn(relay.run(stopped)) }
    }

    async fn stop(self) {
        self.stop.send_replace(true);
        self.done.await.unwrap().unwrap();
    }
}

async fn wait_for_row(db: &mut Connection, sql: &str) {
    let found = async { while db.query_texts(sql).await.unwrap().is_empty() {} };
    tokio::time::timeout(Duration::from_secs(60), found).await.expect(sql);
}

/// Rolled-back events are never sent. An event that is committed late is not lost.
pub(crate) async fn every_committed_event_arrives(database: &Database) {
    let world = World::new(database, "committed").await;
    let (mut db, mut late) = (world.connect().await, world.connect().await);
    let has_writers = !matches!(world.outbox.url, DatabaseUrl::Sqlite(_));
    if has_writers {
        late.run("BEGIN").await.unwrap();
        late.run(&world.event("late", "late", "{}")).await.unwrap();
    }
    let relay = world.relay();
    for round in 0..20 {
        db.run("BEGIN").await.unwrap();
        for n in 0..25 {
            let kind = if round % 4 == 3 { "lost".to_owned() } else { (round * 25 + n).to_string() };
            db.run(&world.event(&format!("a{}", n % 3), &kind, "{\"김\": 1}")).await.unwrap();
        }
        db.run(if round % 4 == 3 { "ROLLBACK" } else { "COMMIT" }).await.unwrap();
    }
    let received = world.receive(15 * 25).await;
    let mut last: BTreeMap<&str, i32> = BTreeMap::new();
    for event in &received {
        let number: i32 = event.kind.parse().expect("rolled-back events are not sent");
        let before = last.insert(&event.aggregate, number);
        assert!(before.is_none_or(|before| before < number), "{} is out of order", event.aggregate);
    }
    if has_writers {
        late.run("COMMIT").await.unwrap();
        assert_eq!(world.receive(15 * 25 + 1).await.last().unwrap().kind, "late");
    }
    relay.stop().await;
    let kept = if world.outbox.mark.is_some() { 15 * 25 + usize::from(has_writers) } else { 0 };
    assert_eq!(world.count("1 = 1").await, kept);
}

/// Events arrive in the order of their insertion, even with the same time and random ids. One query does not
/// return all of them.
pub(crate) async fn events_of_one_transaction_keep_their_order(
    database: &Database,
    name: &str,
    insert: &str,
) {
    let world = World::new(database, name).await;
    let mut db = world.connect().await;
    db.run(&insert.replace("TABLE_", world.outbox.table.as_deref().unwrap())).await.unwrap();
    let relay = world.relay();
    let kinds: Vec<usize> =
        world.receive(10_000).await.iter().map(|event| event.kind.parse().unwrap()).collect();
    assert_eq!(kinds, (1..=10_000).collect::<Vec<_>>());
    relay.stop().await;
}

/// Aggregates with UUIDs, which some databases store as 16 bytes.
const A: &str = "00000000-0000-0000-0000-0000000000a1";
const B: &str = "ffffffff-ffff-ffff-ffff-ffffffffffff";

/// An event that the target rejects holds back only its aggregate, until someone skips it.
pub(crate) async fn a_refused_event_blocks_only_its_aggregate(database: &Database) {
    let world = World::new(database, "refused").await;
    let mut db = world.connect().await;
    let too_large = format!("\"{}\"", "x".repeat(1_100_000));
    for (aggregate, kind, payload) in [
        (A, "1", "{}"),
        (A, "2", &*too_large),
        (A, "3", "{}"),
        (B, "4", "{}"),
        (A, "5", "{}"),
        (B, "6", "{}"),
    ] {
        db.run(&world.event(aggregate, kind, payload)).await.unwrap();
    }
    let relay = world.relay();
    let events = |events: &[Received]| {
        events.iter().map(|e| (e.aggregate.clone(), e.kind.clone())).collect::<Vec<_>>()
    };
    let expected = |events: &[(&str, &str)]| {
        events.iter().map(|(a, kind)| ((*a).to_owned(), (*kind).to_owned())).collect::<Vec<_>>()
    };
    assert_eq!(events(&world.receive(3).await), expected(&[(A, "1"), (B, "4"), (B, "6")]));
    let mut errors = Errors::open(&mut db, &world.outbox).await.unwrap();
    let refused = wait_for_refusal(&mut errors).await;
    assert_eq!(refused.aggregate, A);
    assert!(refused.reason.contains("larger than"), "{refused:?}");
    assert!(errors.skip(&world.outbox, &refused.id).await.unwrap());
    assert_eq!(events(&world.receive(5).await)[3..], expected(&[(A, "3"), (A, "5")]));
    assert_eq!(errors.list().await.unwrap(), []);
    relay.stop().await;
}

/// Of several relays only one publishes. When it ends, another one goes on.
pub(crate) async fn another_relay_takes_over(database: &Database) {
    let world = World::new(database, "takeover").await;
    let mut db = world.connect().await;
    let first = world.relay();
    db.run(&world.event("a", "1", "{}")).await.unwrap();
    world.receive(1).await;
    let second = world.relay();
    for kind in 2..50 {
        db.run(&world.event("a", &kind.to_string(), "{}")).await.unwrap();
    }
    world.receive(49).await;
    first.stop().await;
    db.run(&world.event("a", "50", "{}")).await.unwrap();
    let kinds: Vec<String> = world.receive(50).await.into_iter().map(|event| event.kind).collect();
    assert_eq!(kinds, (1..=50).map(|kind| kind.to_string()).collect::<Vec<_>>());
    second.stop().await;
}

/// Each event has an id of its own, also if its row has the id of an earlier one.
pub(crate) async fn event_ids_are_unique(database: &Database) {
    let world = World::new(database, "unique").await;
    let mut db = world.connect().await;
    let count = format!("SELECT count(*) FROM {}", world.outbox.table.as_deref().unwrap());
    let relay = world.relay();
    for kind in 1..=5 {
        db.run(&world.event("a", &kind.to_string(), "{}")).await.unwrap();
        world.receive(kind).await;
        while db.query_texts(&count).await.unwrap() != [[Some("0".to_owned())]] {
            tokio::task::yield_now().await;
        }
    }
    relay.stop().await;
    let received = world.receive(5).await;
    let ids: std::collections::BTreeSet<&String> = received.iter().map(|event| &event.id).collect();
    assert_eq!(ids.len(), 5, "{received:?}");
}

/// If the broker rejects an event, the later ones of its aggregate wait, although they are in the same
/// delivery. Those of others arrive.
pub(crate) async fn a_refusal_of_the_broker_holds_back_the_aggregate(database: &Database) {
    let world = World::new(database, "broker").await;
    let cluster = Cluster::connect(world.kafka.clone()).await.unwrap();
    let configs = vec![("max.message.bytes".to_owned(), "3000".to_owned())];
    cluster.ensure_topic(&NewTopic { name: TOPIC.into(), configs, ..NewTopic::default() }).await.unwrap();
    let mut db = world.connect().await;
    let too_large = format!("\"{}\"", "x".repeat(5_000));
    // The collation of some databases finds "a" and "A" equal.
    for number in 0..100 {
        let payload = if number == 10 { &*too_large } else { "{}" };
        db.run(&world.event("a", &number.to_string(), payload)).await.unwrap();
        db.run(&world.event("A", &number.to_string(), "{}")).await.unwrap();
    }
    let relay = world.relay();
    let kinds = |received: &[Received], aggregate: &str| -> Vec<String> {
        received.iter().filter(|event| event.aggregate == aggregate).map(|event| event.kind.clone()).collect()
    };
    let numbers = |range: std::ops::Range<i32>| range.map(|number| number.to_string()).collect::<Vec<_>>();
    let received = world.receive(110).await;
    assert_eq!((kinds(&received, "a"), kinds(&received, "A")), (numbers(0..10), numbers(0..100)));
    let mut errors = Errors::open(&mut db, &world.outbox).await.unwrap();
    let refused = wait_for_refusal(&mut errors).await;
    assert!(errors.skip(&world.outbox, &refused.id).await.unwrap());
    assert_eq!(kinds(&world.receive(199).await, "a")[10..], numbers(11..100));
    relay.stop().await;
}

/// The relay of one table does not wait for that of the other.
pub(crate) async fn two_tables_with_the_same_name(first: &Database, second: &Database) {
    let table = format!("same_{}", fastrand::u64(..));
    let worlds = [World::with_table(first, table.clone()).await, World::with_table(second, table).await];
    let relays = worlds.each_ref().map(World::relay);
    for number in 1..=20 {
        for world in &worlds {
            world.connect().await.run(&world.event("a", &number.to_string(), "{}")).await.unwrap();
            assert_eq!(world.receive(number).await.len(), number);
        }
    }
    for relay in relays {
        relay.stop().await;
    }
}

/// However many events are rejected, the others arrive, and only once.
pub(crate) async fn many_refused_events_hold_up_no_others(database: &Database) {
    const EVENTS: usize = 1_200;
    let mut world = World::new(database, "many").await;
    world.settings = "max.request.size=3000";
    let mut db = world.connect().await;
    let too_large = format!("\"{}\"", "x".repeat(4_000));
    db.run("BEGIN").await.unwrap();
    for number in 0..EVENTS {
        db.run(&world.event(&format!("large-{number}"), "refused", &too_large)).await.unwrap();
        db.run(&world.event(&format!("small-{number}"), "accepted", "{}")).await.unwrap();
    }
    db.run("COMMIT").await.unwrap();
    let relay = world.relay();
    let received = world.receive(EVENTS).await;
    relay.stop().await;
    assert_eq!(received.len(), EVENTS);
    assert!(received.iter().all(|event| event.kind == "accepted"));
    let left = format!("SELECT count(*) FROM {}", world.outbox.table.as_deref().unwrap());
    assert_eq!(db.query_texts(&left).await.unwrap(), [[Some(EVENTS.to_string())]]);
}

async fn wait_for_refusal(errors: &mut Errors<'_>) -> dibs_relay::BlockedEvent {
    loop {
        if let Some(refused) = errors.list().await.unwrap().pop() {
            return refused;
        }
        // A query of SQLite never waits, and the relay runs in this thread.
        tokio::task::yield_now().await;
    }
}
