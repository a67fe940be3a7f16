//! Brokers that belong to the company: its Kafka team creates the topics, and other teams use them too.

mod rights;

use std::{collections::BTreeSet, fs};

use serde_json::{Value, json};

use crate::{
    database_log::{Installation, SECRET, create},
    nodes::ready,
    support::{
        broker::Kafka,
        checks::{Kind, see},
        commands::refused_start,
        producer::{Message, Producer, message},
        server::{Server, run_dibs, wait_until},
    },
};

const SAGAS: &str = r#"
[saga.gift]
start = { topic = "orders" }
reply.success.field = "ok"
step = [{ name = "charge", command = "payments", compensate = "refunds", timeout = "1h" }]
"#;
const NO_DELAY: &str = "group.initial.rebalance.delay.ms=0";

#[derive(Clone, Copy)]
enum Log {
    InDatabase,
    InKafka,
}

/// An installation with one saga, which the records of `orders` start.
struct Shop {
    database: Installation,
    /// The flags of its node.
    flags: Vec<String>,
}

impl Shop {
    fn new(log: Log, bootstrap: &str) -> Shop {
        let database = Installation::new("DIBS_TEST_POSTGRES");
        let sagas = database.path("sagas.toml");
        fs::write(&sagas, SAGAS).unwrap();

        let mut flags = vec![format!("--secret={SECRET}"), format!("--sagas={sagas}")];
        flags.extend(match log {
            Log::InDatabase => [format!("--log={}", database.log), format!("--brokers=kafka://{bootstrap}")],
            Log::InKafka => [format!("--log=kafka://{bootstrap}"), format!("--ledger={}", database.log)],
        });
        Shop { database, flags }
    }

    fn flags(&self) -> Vec<&str> {
        self.flags.iter().map(String::as_str).collect()
    }

    /// Starts the node, and waits until its sagas run.
    fn start(&self) -> Server {
        let node = Server::start_in(self.database.path("node").as_ref(), &self.flags());
        wait_for_sagas(&node, 0);
        node
    }

    /// Returns the message of a start that is rejected.
    fn reject(&self) -> String {
        let flags = [&self.flags()[..], &["--listen", "127.0.0.1:0"]].concat();
        refused_start(self.database.path("node").as_ref(), &flags)
    }
}

fn wait_for_sagas(node: &Server, count: u64) {
    wait_until("the sagas", || (ready(node).get("/v1/sagas").json()["matching"] == count).then_some(()));
}

/// Starts brokers that have the topics of the shop's services.
fn start_brokers() -> (Kafka, Producer) {
    let kafka = Kafka::start_with(&[NO_DELAY]);
    let producer = Producer::connect(&kafka.bootstrap);
    for topic in ["orders", "payments", "refunds"] {
        producer.create_topic(topic, 1);
    }
    (kafka, producer)
}

fn set(kafka: &Kafka, topic: &str, setting: &str) {
    kafka.run_ok(&["topic", "alter", "--topic", topic, "--config", setting]);
}

/// The messages of the findings that make `dibs status` fail.
fn attention(node: &Server) -> Vec<String> {
    let status: Value =
        serde_json::from_slice(&run_dibs(&["status", "--json", "--url", &node.url()]).stdout).unwrap();
    let findings = status["attention"].as_array().unwrap().iter();
    findings.map(|finding| finding["message"].as_str().unwrap().to_owned()).collect()
}

/// The original topics in the API's list of dead-lettered records.
fn dead_lettered_topics(node: &Server) -> BTreeSet<String> {
    let page = ready(node).get("/v1/dead-letters").expect_status(200);
    let groups = page["groups"].as_array().unwrap().iter();
    groups.map(|group| group["topic"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_first_start_rejects_each_topic_that_can_lose_records() {
    let cases = [
        (Log::InDatabase, "dibs.installation", "retention.ms=604800000", "retention.ms=-1"),
        (Log::InDatabase, "dibs.sagas", "retention.bytes=1000000", "retention.bytes=-1"),
        (Log::InDatabase, "dibs.saga-snapshots", "cleanup.policy=compact", "cleanup.policy=delete"),
        (
            Log::InKafka,
            "dibs.sagas",
            "message.timestamp.type=CreateTime",
            "message.timestamp.type=LogAppendTime",
        ),
    ];
    for (log, topic, wrong, right) in cases {
        let (kafka, producer) = start_brokers();
        producer.create_topic(topic, 4);
        set(&kafka, topic, wrong);
        let shop = Shop::new(log, &kafka.bootstrap);

        // A rejected start must not make the next one a restart.
        for _ in 0..2 {
            let error = shop.reject();
            assert!(error.contains(&format!("{topic}: {wrong}")) && error.contains(right), "{error}");
        }
        set(&kafka, topic, right);
        shop.start();
    }
}

#[test]
fn a_topic_that_becomes_unsafe_is_reported_and_prevents_no_restart() {
    let (kafka, _producer) = start_brokers();
    let shop = Shop::new(Log::InDatabase, &kafka.bootstrap);
    let mut node = shop.start();

    for topic in ["dibs.sagas", "dibs.saga-snapshots", "dibs.installation"] {
        let cause = format!("{topic}: retention.ms=604800000");
        set(&kafka, topic, "retention.ms=604800000");
        let seen = see(&node, Kind::UnsafeTopic).saying(&cause);

        assert!(node.stop().success());
        node = shop.start();
        assert!(attention(&node).iter().any(|message| message.contains(&cause)));
        set(&kafka, topic, "retention.ms=-1");
        seen.ends(&node);
    }
}

#[test]
fn the_script_creates_the_topics_of_sagas_and_installation_as_a_start_needs_them() {
    // This broker has one replica, and keeps a new topic's records only up to a size.
    let kafka = Kafka::start_with(&[NO_DELAY, "log.retention.bytes=1000000"]);
    let one_replica = r#"exec "$0" "${@/#3/1}""#;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/create-topics");
    let dibs = [env!("CARGO_BIN_EXE_dibs"), "topic", "create", "--bootstrap-server", &kafka.bootstrap];
    let created =
        std::process::Command::new(script).args(["bash", "-c", one_replica]).args(dibs).output().unwrap();
    assert!(created.status.success(), "{created:?}");

    let producer = Producer::connect(&kafka.bootstrap);
    for topic in ["dibs.sagas", "dibs.saga-snapshots", "dibs.installation"] {
        assert!(producer.has_topic(topic), "{topic}");
    }
    Shop::new(Log::InDatabase, &kafka.bootstrap).start();
}

/// Writes records that a consumer of `original` has given up on.
fn dead_letter(producer: &Producer, topic: &str, original: &str, count: usize) {
    producer.create_topic(topic, 1);
    let letter = Message { header: Some(("kafka_dlt-original-topic", original.into())), ..message("{}") };
    producer.send(topic, vec![letter; count]);
}

#[test]
fn the_server_sees_only_the_dead_letters_of_its_own_topics() {
    for log in [Log::InDatabase, Log::InKafka] {
        let (kafka, producer) = start_brokers();
        producer.create_topic("requests", 1);
        producer.create_topic("orders-eu", 1);
        // Other teams. The last topic only sounds like one of the shop.
        dead_letter(&producer, "billing-dlq", "billing", 10_000);
        dead_letter(&producer, "orders-eu-dlt", "orders-eu", 1);
        dead_letter(&producer, "late-orders-dlq", "deliveries", 1);

        let mut shop = Shop::new(log, &kafka.bootstrap);
        shop.flags.push("--dead-letter-topic=reviews,mail-dlq".to_owned());
        let node = shop.start();
        create(&node, &json!({"id": "c", "stock": 10, "intake_topic": "requests"}));
        wait_until("nothing needs attention", || attention(&node).is_empty().then_some(()));

        let api = ready(&node);
        for name in ["billing", "billing-dlq", "orders-eu-dlt"] {
            api.get(&format!("/v1/dead-letters/{name}")).expect_problem(404, "unknown_topic");
            for action in ["replay", "drop"] {
                api.post(&format!("/v1/dead-letters/{name}/{action}"), &json!({"execute": true}))
                    .expect_status(404);
            }
        }
        for name in ["dlq", "late-orders-dlq"] {
            assert_eq!(api.get(&format!("/v1/dead-letters/{name}")).expect_status(200)["letters"], json!([]));
        }
        assert!(kafka.run_ok(&["dead-letter", "list", "--topic", "billing"]).contains("billing"));

        let own = [
            ("dibs.coupons.wallet.dlq", "dibs.coupons"),
            ("orders-dlt", "orders"),
            ("payments.DLT", "payments"),
            ("dlq-refunds", "refunds"),
            ("requests-dlt", "requests"),
            ("reviews-dlt", "reviews"),
            ("mail-dlq", "signups"),
        ];
        for (topic, original) in own {
            dead_letter(&producer, topic, original, 1);
        }
        assert_eq!(dead_lettered_topics(&node), own.map(|(_, original)| original.to_owned()).into());
        let reported = attention(&node);
        for (_, original) in own {
            assert!(
                reported.iter().any(|message| message.contains(&format!(": {original} ("))),
                "{reported:?}"
            );
        }
    }
}

#[test]
fn a_server_without_outside_brokers_rejects_added_dead_letter_topics() {
    let folder = tempfile::tempdir().unwrap();
    assert!(refused_start(folder.path(), &["--dead-letter-topic", "orders"]).contains("so remove it"));
}
