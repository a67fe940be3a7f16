//! Runs a shop with exactly the ACLs that docs/cluster.md lists.

use std::{
    fs,
    io::{BufRead, BufReader},
    process::Stdio,
};

use data_encoding::BASE64;
use dibs_client::{TopicReader, batch::Record};
use dibs_log::folder::ACLS_FILE;
use regex::Regex;
use serde_json::json;

use super::{Log, NO_DELAY, Shop, attention, dead_lettered_topics, wait_for_sagas};
use crate::{
    database_log::create,
    nodes::{claim, ready},
    support::{
        broker::{RunningCommand, dibs_command},
        checks::find_all,
        producer::{Producer, message},
        saga_shop::read_repository_file,
        server::{Server, wait_until},
    },
};

const LOGIN: &str = "security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-256
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"dibs\" password=\"pw\";
";

/// Kafka's codes of resource types and pattern types.
const TOPIC: u8 = 2;
const GROUP: u8 = 3;
const LITERAL: u8 = 3;
const PREFIXED: u8 = 4;

/// What the user `dibs` may do with one resource.
struct Right {
    operation: String,
    kind: u8,
    pattern: u8,
    name: String,
}

impl Right {
    /// Its line in the ACL file of `dibs broker`.
    fn line(&self) -> String {
        const ALLOW: u8 = 3;
        let operation = match &*self.operation {
            "Read" => 3,
            "Write" => 4,
            "Create" => 5,
            "Delete" => 6,
            "Describe" => 8,
            "DescribeConfigs" => 10,
            other => panic!("the manual has the unknown operation {other}"),
        };
        let [name, principal, host] =
            [&*self.name, "User:dibs", "*"].map(|text| BASE64.encode(text.as_bytes()));
        format!("{} {} {operation} {ALLOW} {name} {principal} {host}\n", self.kind, self.pattern)
    }
}

/// The shop's resources that a cell of the manual's table means.
fn resources(words: &str) -> (u8, u8, &'static [&'static str]) {
    match words {
        "the event topic" => (TOPIC, LITERAL, &["coupons"]),
        "command topics and outcome topics" => (TOPIC, LITERAL, &["payments", "refunds"]),
        "start topics" => (TOPIC, LITERAL, &["orders"]),
        "`<start topic>-dlt`" => (TOPIC, LITERAL, &["orders-dlt"]),
        "the prefix `dibs.saga`" => (TOPIC, PREFIXED, &["dibs.saga"]),
        "the intake topic" => (TOPIC, LITERAL, &["requests"]),
        "`<intake topic>-dlt`" => (TOPIC, LITERAL, &["requests-dlt"]),
        "their dead-letter topics" => (TOPIC, LITERAL, &["orders-dlt", "requests-dlt"]),
        "the original topics" => (TOPIC, LITERAL, &["orders", "requests"]),
        "`handled-dead-letters`" => (TOPIC, LITERAL, &["handled-dead-letters"]),
        "consumer groups" => (GROUP, LITERAL, &["*"]),
        other => panic!("the manual has the unknown resource {other}"),
    }
}

/// The rights of the manual's commands, and of the table's rows whose first cell has one of `features`.
fn documented_rights(features: &[&str]) -> Vec<Right> {
    let page = read_repository_file("docs/cluster.md").replace("\\\n", "");
    let (_, section) = page.split_once("### Kafka ACLs").unwrap();
    let (section, _) = section.split_once("\n## ").unwrap();

    let mut rights = Vec::new();
    let mut allow = |operations, kind, pattern, name: &str| {
        for operation in operations {
            rights.push(Right { operation: str::to_owned(operation), kind, pattern, name: name.to_owned() });
        }
    };

    let resource = Regex::new(r"--(topic|group) (\S+)").unwrap();
    for command in section.lines().filter(|line| line.starts_with("kafka-acls.sh")) {
        let (_, [kind, name]) = resource.captures(command).unwrap().extract();
        let kind = if kind == "topic" { TOPIC } else { GROUP };
        let pattern = if command.contains("--resource-pattern-type prefixed") { PREFIXED } else { LITERAL };
        allow(find_all(r"--operation (\w+)", command), kind, pattern, name);
    }

    let mut feature = "";
    for row in section.lines().filter(|line| line.starts_with('|')) {
        let cells = Vec::from_iter(row.split('|').map(str::trim));
        // An empty cell continues the row above.
        if !cells[1].is_empty() {
            feature = cells[1];
        }
        if features.iter().any(|wanted| feature.contains(wanted)) {
            let (kind, pattern, names) = resources(cells[3]);
            for name in names {
                allow(find_all(r"`(\w+)`", cells[2]), kind, pattern, name);
            }
        }
    }
    rights
}

/// A shop whose node logs in to brokers with an authorizer.
struct GuardedShop {
    node: Server,
    /// May do everything.
    admin: Producer,
    _shop: Shop,
    _broker: RunningCommand,
    _folder: tempfile::TempDir,
}

impl GuardedShop {
    fn start(log: Log, rights: &[Right]) -> GuardedShop {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(ACLS_FILE), String::from_iter(rights.iter().map(Right::line))).unwrap();
        let mut command = dibs_command(&["broker", "--data", folder.path().to_str().unwrap()]);
        command.args(["--add-scram", "SCRAM-SHA-256=[name=dibs,password=pw]"]);
        for setting in [
            "listeners=ADMIN://127.0.0.1:0,LOGIN://127.0.0.1:0",
            "listener.security.protocol.map=ADMIN:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms=SCRAM-SHA-256",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS",
            NO_DELAY,
        ] {
            command.args(["--set", setting]);
        }
        let mut process = command.stderr(Stdio::inherit()).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let broker = RunningCommand::new(process);
        let mut next_address = || lines.next().unwrap().unwrap().rsplit(' ').next().unwrap().to_owned();

        let admin = Producer::connect(&next_address());
        for topic in ["orders", "requests"] {
            admin.create_topic(topic, 1);
        }

        let mut shop = Shop::new(log, &next_address());
        let login = shop.database.path("client.properties");
        fs::write(&login, LOGIN).unwrap();
        shop.flags.push("--events=coupons".to_owned());
        shop.flags.push(match log {
            Log::InDatabase => format!("--events-config={login}"),
            Log::InKafka => format!("--log-config={login}"),
        });
        GuardedShop { node: shop.start(), admin, _shop: shop, _broker: broker, _folder: folder }
    }

    fn wait_for_record(&self, topic: &str, text: &str) {
        let Producer { cluster, runtime } = &self.admin;
        let has_text = |record: &Record<'_>| String::from_utf8_lossy(record.value.unwrap()).contains(text);
        let find = async || {
            let topics = Vec::from_iter(cluster.find_topic(topic).await.unwrap());
            let mut reader = TopicReader::open(cluster, &topics, None, None).await.unwrap();
            let mut is_found = false;
            while reader.read_next(|_, record| is_found |= has_text(record)).await.unwrap() {}
            is_found
        };
        wait_until(topic, || runtime.block_on(find()).then_some(()));
    }

    /// Sends an event that cannot start a saga, and then one that does.
    fn send_bad_and_good_order(&self) {
        self.admin.send("orders", [message("no JSON"), message(r#"{"user":"kim"}"#)]);
        wait_for_sagas(&self.node, 1);
        self.wait_for_record("payments", "kim");
    }

    /// Waits until the dead-lettered orders are all that `dibs status` reports.
    fn wait_for_report_of_orders(&self) {
        wait_until("the status has only the bad order", || match &attention(&self.node)[..] {
            [only] => only.contains("orders (dibs.MalformedEvent)").then_some(()),
            _ => None,
        });
    }
}

#[test]
fn the_documented_rights_suffice_for_sagas_and_their_status() {
    for log in [Log::InDatabase, Log::InKafka] {
        let shop = GuardedShop::start(log, &documented_rights(&["events", "sagas", "dibs status"]));
        create(&shop.node, &json!({"id": "c", "stock": 10}));
        claim(&shop.node, "c", "lee");
        shop.wait_for_record("coupons", "lee");

        shop.send_bad_and_good_order();
        shop.wait_for_record("orders-dlt", "no JSON");
        shop.wait_for_report_of_orders();
    }
}

#[test]
fn the_documented_rights_suffice_for_intake_and_replays() {
    let rights = documented_rights(&["events", "sagas", "dibs status", "intake", "replay"]);
    let shop = GuardedShop::start(Log::InDatabase, &rights);
    create(&shop.node, &json!({"id": "c", "stock": 10, "intake_topic": "requests"}));
    shop.admin.send("requests", [message("{broken"), message("lee")]);
    shop.wait_for_record("coupons", "lee");
    shop.send_bad_and_good_order();
    assert_eq!(dead_lettered_topics(&shop.node), ["orders", "requests"].map(str::to_owned).into());

    let api = ready(&shop.node);
    let execute = json!({"execute": true});
    assert_eq!(api.post("/v1/dead-letters/requests/drop", &execute).expect_status(200)["dropped"], 1);
    assert_eq!(api.post("/v1/dead-letters/orders/replay", &execute).expect_status(200)["replayed"], 1);
}

#[test]
fn a_denied_dead_letter_topic_stops_no_saga_and_loses_no_event() {
    let mut rights = documented_rights(&["events", "sagas", "dibs status"]);
    rights.retain(|right| right.name != "orders-dlt");
    let shop = GuardedShop::start(Log::InDatabase, &rights);

    shop.send_bad_and_good_order();
    shop.wait_for_report_of_orders();
    let shown = ready(&shop.node).get("/v1/dead-letters/orders").expect_status(200);
    assert!(shown["letters"][0].to_string().contains("no JSON"), "{shown}");
}
