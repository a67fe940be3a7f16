//! Sagas and intake topics on the shop's brokers, beside a log in a database.

use std::fs;

use dibs_client::{
    TopicPartition, TopicReader,
    batch::{BatchBuilder, Header, Record},
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::{
    database_log::{Installation, SECRET, create},
    health::valve::{Fault, Valve},
    nodes::{claim, erase, ready},
    support::{
        broker::{Kafka, expect_exit},
        producer::{Producer, message},
        saga_shop::{header, value},
        server::{Server, run_dibs, wait_until},
    },
};

const SAGAS: &str = r#"
[saga.gift]
start = { topic = "coupons", type = "issued", campaigns.field = "campaign", grants = false, replacements = false }
reply.success.field = "ok"
failed.coupon = "cancel"
step = [
  { name = "charge", command = "payments", compensate = "payments", timeout = "1h" },
  { name = "ship", command = "parcels", compensate = false, timeout = "1h" },
]
"#;
const NO_DELAY: &str = "group.initial.rebalance.delay.ms=0";
const OK: &str = r#"{"ok":true}"#;

/// A database, brokers, and the services of the saga.
struct Shop {
    database: Installation,
    kafka: Kafka,
    services: Services,
}

struct Services(Producer);

impl Services {
    fn connect(address: &str) -> Services {
        let producer = Producer::connect(address);
        ["coupons", "requests"].iter().for_each(|topic| producer.create_topic(topic, 1));
        Services(producer)
    }

    fn read(&self, topic: &str, mut each: impl FnMut(&Record<'_>)) {
        let Producer { cluster, runtime } = &self.0;
        runtime.block_on(async {
            let topics = Vec::from_iter(cluster.find_topic(topic).await.unwrap());
            let mut reader = TopicReader::open(cluster, &topics, None, None).await.unwrap();
            while reader.read_next(|_, record| each(record)).await.unwrap() {}
        });
    }

    /// The user of each record, which is a command or an event.
    fn users(&self, topic: &str) -> Vec<Value> {
        let mut users = Vec::new();
        self.read(topic, |record| {
            let body = value(record);
            users.push(body.get("input").unwrap_or(&body)["user"].clone());
        });
        users
    }

    fn wait_for(&self, topic: &str, user: &str) {
        wait_until(user, || self.users(topic).contains(&json!(user)).then_some(()));
    }

    /// Replies to the latest command of a user's saga.
    fn reply(&self, topic: &str, user: &str, reply: &str) {
        self.wait_for(topic, user);
        let mut batch = None;
        self.read(topic, |record| {
            if value(record)["input"]["user"] == user {
                let correlation = Header {
                    name: "kafka_correlationId",
                    value: Some(header(record, "kafka_correlationId")),
                };
                let mut records = BatchBuilder::new();
                records.push_with(None, Some(reply.as_bytes()), &[correlation]);
                let partition =
                    i32::from_be_bytes(header(record, "kafka_replyPartition").try_into().unwrap());
                batch = Some((TopicPartition::new("dibs.sagas", partition), records.finish(0)));
            }
        });
        let (partition, bytes) = batch.unwrap();
        self.0.runtime.block_on(self.0.cluster.write_batch(&partition, bytes.into())).unwrap();
    }
}

impl Shop {
    fn open(variable: &str) -> Shop {
        let database = Installation::new(variable);
        fs::write(database.path("sagas.toml"), SAGAS).unwrap();
        let kafka = Kafka::start_with(&[NO_DELAY]);
        Shop { database, services: Services::connect(&kafka.bootstrap), kafka }
    }

    fn flags(&self) -> [String; 2] {
        [
            format!("--events=kafka://{}/coupons", self.kafka.bootstrap),
            format!("--sagas={}", self.database.path("sagas.toml")),
        ]
    }

    fn start(&self, name: &str) -> Server {
        let [events, sagas] = self.flags();
        self.database.start(name, &[&events, &sagas])
    }

    /// Starts a node with these further flags, expects it to fail, and returns its error message.
    fn reject(&self, more: &[&str]) -> String {
        let [events, sagas] = self.flags();
        let data = self.database.path("rejected");
        let serve = ["serve", "--listen", "127.0.0.1:0", "--data", &data, &events, &sagas];
        let output = run_dibs(&[&serve[..], more].concat());
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    }

    fn signal_brokers(&self, signal: Signal) {
        kill_process(Pid::from_child(self.kafka.process.as_ref().unwrap()), signal).unwrap();
    }
}

fn wait_for_sagas(node: &Server, state: &str, count: u64) -> Value {
    wait_until(state, || {
        let response = ready(node).get(&format!("/v1/sagas?state={state}"));
        Some(response.json()).filter(|page| page["matching"] == count)
    })
}

fn wait_for_intake(node: &Server, accepted: u64) {
    wait_until("the intake is read", || {
        let intake = ready(node).get("/v1/campaigns/c").json()["intake"].take();
        (intake["accepted"] == accepted && intake["lag"] == 0).then_some(())
    });
}

fn wait_for_nodes(node: &Server, count: u32) {
    let line = format!("\ndibs_gate_nodes {count}\n");
    wait_until(&line, || ready(node).get("/metrics").text().contains(&line).then_some(()));
}

fn campaign() -> Value {
    json!({"id": "c", "stock": 10, "intake_topic": "requests"})
}

#[test]
fn two_nodes_run_sagas_and_intake_and_erase_on_the_brokers() {
    let shop = Shop::open("DIBS_TEST_MYSQL");
    let Shop { services, .. } = &shop;
    let (mut first, second) = (shop.start("first"), shop.start("second"));
    wait_for_nodes(&first, 2);
    create(&first, &campaign());
    services.0.send("requests", ["kim", "{broken", "lee"].map(message));

    services.reply("payments", "kim", OK);
    services.reply("payments", "lee", r#"{"refused":"no points"}"#);
    wait_for_sagas(&second, "compensated", 1);
    wait_for_intake(&second, 2);
    assert!(first.stop().success());
    wait_for_nodes(&second, 1);
    services.reply("parcels", "kim", OK);
    wait_for_sagas(&second, "completed", 1);
    assert_eq!(ready(&second).get("/v1/campaigns/c").json()["remaining"], 9);

    let api = ready(&second);
    assert_eq!(api.get("/v1/dead-letters").expect_status(200)["groups"][0]["topic"], "requests");
    let status = String::from_utf8(run_dibs(&["status", "--url", &second.url()]).stdout).unwrap();
    assert!(status.contains("requests (dibs.MalformedUser)"), "{status}");
    let dropped = api.post("/v1/dead-letters/requests/drop", &json!({"execute": true}));
    assert_eq!(dropped.expect_status(200)["dropped"], 1);

    assert!(erase(&second, &["--user", "kim"], 0).contains("dibs.sagas"));
    for topic in ["dibs.sagas", "dibs.saga-snapshots"] {
        services.read(topic, |record| {
            assert!(
                !String::from_utf8_lossy(record.value.unwrap_or_default()).contains("\"kim\""),
                "{topic}"
            );
        });
    }
    wait_for_sagas(&second, "completed", 1);
}

#[test]
fn sagas_and_intake_continue_after_an_outage_of_either_server() {
    let mut shop = Shop::open("DIBS_TEST_POSTGRES");
    let valve = Valve::before(&shop.database.log);
    shop.database.log.clone_from(&valve.url);
    let node = shop.start("node");
    create(&node, &campaign());
    claim(&node, "c", "kim");
    shop.services.wait_for("payments", "kim");

    shop.signal_brokers(Signal::STOP);
    assert_eq!(claim(&node, "c", "lee")["verdict"], "won");
    ready(&node).get("/v1/sagas").expect_status(503);
    shop.signal_brokers(Signal::CONT);
    shop.services.wait_for("payments", "lee");

    valve.set(Some(Fault::Cut));
    shop.services.0.send("requests", [message("park")]);
    shop.services.reply("payments", "kim", r#"{"refused":"no points"}"#);
    wait_until("the node notices", || node.log().contains("database").then_some(()));
    valve.set(None);
    shop.services.wait_for("payments", "park");
    wait_for_sagas(&node, "compensated", 1);
}

#[test]
fn a_node_starts_and_sells_while_the_brokers_are_down_but_erases_nothing() {
    let mut shop = Shop::open("DIBS_TEST_POSTGRES");
    let broker = shop.kafka.process.as_mut().unwrap();
    broker.kill().unwrap();
    broker.wait().unwrap();

    let node = shop.start("node");
    create(&node, &campaign());
    assert_eq!(claim(&node, "c", "kim")["verdict"], "won");
    assert!(erase(&node, &["--user", "kim"], 3).contains("Kafka"));
    assert_eq!(claim(&node, "c", "kim")["verdict"], "already_won");
}

#[test]
fn brokers_reject_another_installation_but_take_its_events() {
    let shop = Shop::open("DIBS_TEST_POSTGRES");
    let _production = shop.start("production");
    let staging = Installation::new("DIBS_TEST_POSTGRES");
    let secret = "cd".repeat(32);
    let kafka = format!("kafka://{}", shop.kafka.bootstrap);

    for log in [&staging.log, &kafka] {
        let error = shop.reject(&["--log", log, "--ledger", &staging.log, "--secret", &secret]);
        assert!(error.contains("another secret"), "{error}");
    }

    let node =
        Server::start(&["--log", &staging.log, "--secret", &secret, "--events", &format!("{kafka}/staging")]);
    ready(&node);
    create(&node, &campaign());
    claim(&node, "c", "tester");
    shop.services.wait_for("staging", "tester");
    let intake = ready(&node).get("/v1/campaigns/c").json()["intake"].take();
    assert!(intake["problem"].as_str().unwrap().contains("another secret"), "{intake}");
}

#[test]
fn the_winners_of_staging_start_no_saga_of_production() {
    let shop = Shop::open("DIBS_TEST_POSTGRES");
    let production = shop.start("production");
    let staging = Installation::new("DIBS_TEST_POSTGRES");
    let events = format!("kafka://{}/coupons", shop.kafka.bootstrap);
    let node = Server::start(&["--log", &staging.log, "--secret", &"cd".repeat(32), "--events", &events]);
    ready(&node);
    for node in [&production, &node] {
        create(node, &json!({"id": "c", "stock": 10}));
    }

    claim(&node, "c", "tester");
    shop.services.wait_for("coupons-dlt", "tester");
    claim(&production, "c", "kim");
    shop.services.wait_for("payments", "kim");
    assert_eq!(shop.services.users("payments"), ["kim"]);
}

#[test]
fn a_restore_stops_the_sagas_of_lost_wins_and_does_not_rewind_intake() {
    let shop = Shop::open("DIBS_TEST_POSTGRES");
    let Shop { database, services, .. } = &shop;
    let mut node = shop.start("lost");
    create(&node, &json!({"id": "c", "stock": 10, "intake_topic": "requests", "intake_user_field": "user"}));
    create(&node, &json!({"id": "earlier", "stock": 1}));
    claim(&node, "earlier", "kept");
    services.wait_for("payments", "kept");
    database.dump();

    let change = json!({"intake_user_field": "member"});
    ready(&node).post("/v1/campaigns/c/change", &change).expect_status(200);
    services.0.send("requests", [message(r#"{"user":"lee","member":"lee"}"#)]);
    let receipt = claim(&node, "c", "kim")["receipt"].take();
    services.reply("payments", "lee", OK);
    services.wait_for("parcels", "lee");
    services.wait_for("payments", "kim");
    wait_for_intake(&node, 1);
    assert!(node.stop().success());
    database.load_dump();
    // The command that follows this reply must not leave.
    services.reply("payments", "kim", OK);

    database.declare(&["--missing-wins", "2"], 0);
    let node = shop.start("new");
    wait_for_sagas(&node, "needs_attention", 2);
    wait_for_sagas(&node, "running", 1);
    wait_for_intake(&node, 1);
    assert_eq!(ready(&node).get("/v1/campaigns/c/claims/lee").status, 404);
    assert_eq!(services.users("parcels"), ["lee"]);
    let shown = expect_exit(&run_dibs(&["take-over", "show", "--url", &node.url()]), 0).0;
    assert!(shown.contains("not read again: requests"), "{shown}");

    let api = ready(&node);
    api.post("/v1/take-over/receipts", &json!({"receipts": [receipt]})).expect_status(200);
    api.post("/v1/sagas", &json!({"action": "retry", "state": "needs_attention"})).expect_status(200);
    services.reply("parcels", "kim", OK);
    wait_for_sagas(&node, "completed", 1);
    wait_for_sagas(&node, "needs_attention", 1);

    // The recovered win sends its event again, before that of this one.
    claim(&node, "c", "next");
    services.wait_for("payments", "next");
    assert_eq!(api.get("/v1/sagas").json()["matching"], 4);
    assert_eq!(api.get("/v1/dead-letters").json()["groups"], json!([]));
}

#[test]
fn a_migration_from_disk_waits_for_sagas_and_intake_and_repeats_no_saga() {
    let shop = Shop::open("DIBS_TEST_POSTGRES");
    let folder = shop.database.path("single");
    let start_single = || {
        let sagas = shop.database.path("sagas.toml");
        let flags =
            ["--secret", SECRET, "--events", "coupons", "--sagas", &sagas, "--kafka-listen", "127.0.0.1:0"];
        let mut server =
            Server::start_in(folder.as_ref(), &[&flags[..], &["--kafka-set", NO_DELAY]].concat());
        let services = Services::connect(&server.kafka_address());
        (server, services)
    };

    let (mut single, services) = start_single();
    ready(&single);
    create(&single, &campaign());
    claim(&single, "c", "kim");
    services.reply("payments", "kim", OK);
    ready(&single).post("/v1/campaigns/c/pause", &json!({})).expect_status(200);
    services.0.send("requests", [message("park")]);
    assert!(single.stop().success());
    let error = shop.database.migrate(&folder, &shop.database.log, 3);
    assert!(error.contains("Unfinished sagas: 1") && error.contains("unread requests"), "{error}");

    let (mut single, services) = start_single();
    ready(&single).post("/v1/campaigns/c/resume", &json!({})).expect_status(200);
    services.reply("parcels", "kim", OK);
    wait_for_sagas(&single, "completed", 1);
    wait_for_intake(&single, 1);
    services.reply("payments", "park", OK);
    services.reply("parcels", "park", OK);
    wait_for_sagas(&single, "completed", 2);
    assert!(single.stop().success());
    assert!(shop.database.migrate(&folder, &shop.database.log, 0).contains("The ledger was a file"));

    let node = shop.start("node");
    claim(&node, "c", "lee");
    shop.services.wait_for("payments", "lee");
    assert!(shop.services.users("coupons").contains(&json!("kim")), "the new ledger publishes it again");
    assert_eq!(ready(&node).get("/v1/sagas").json()["matching"], 1);
}

#[test]
fn sagas_and_offsets_continue_after_a_migration_from_kafka() {
    let shop = Shop::open("DIBS_TEST_POSTGRES");
    let Shop { database, services, .. } = &shop;
    let kafka = format!("kafka://{}", shop.kafka.bootstrap);
    let [events, sagas] = shop.flags();
    let start =
        || Server::start(&["--log", &kafka, "--ledger", &database.log, "--secret", SECRET, &events, &sagas]);
    let (mut first, mut second) = (start(), start());
    wait_for_nodes(&first, 2);
    assert!(second.stop().success());
    wait_for_nodes(&first, 1);
    create(&first, &campaign());
    services.0.send("requests", [message("kim")]);
    services.wait_for("payments", "kim");
    wait_for_intake(&first, 1);
    assert!(first.stop().success());

    let staging = Installation::new("DIBS_TEST_POSTGRES");
    assert!(shop.reject(&["--log", &staging.log, "--secret", &"cd".repeat(32)]).contains("another secret"));
    database.migrate(&kafka, &database.path("copy"), 0);
    assert!(!database.migrate(&database.path("copy"), &database.log, 0).contains("was a file"));

    let node = shop.start("node");
    services.reply("payments", "kim", OK);
    services.reply("parcels", "kim", OK);
    services.0.send("requests", [message("lee")]);
    wait_for_sagas(&node, "completed", 1);
    wait_for_intake(&node, 2);
    services.wait_for("payments", "lee");
}
