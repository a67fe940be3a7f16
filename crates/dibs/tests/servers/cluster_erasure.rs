//! `dibs erase` in a cluster, with `dibs broker` as its Kafka. `cargo xtask failover erasure` uses Apache
//! Kafka.

use std::{fs, path::PathBuf};

use dibs_sql::{Connection, DatabaseUrl};
use serde_json::{Value, json};

use crate::{
    nodes::{claim, erase, ready, wait_for_exact_ledger},
    support::{
        broker::{Kafka, expect_exit, run_with_input},
        server::{Server, files_with, run_dibs, wait_until},
    },
};

const GONE: &str = "김철수@example.com";
const STAYS: &str = "stays@example.com";
const SAGAS: &str = r#"
[saga.fulfil]
start = { topic = "dibs.coupons", type = "issued", campaigns.field = "campaign", grants = true, replacements = true }
reply.success.field = "ok"
step = [{ name = "charge", command = "payments.commands", compensate = false, timeout = "1h" }]
failed = { coupon = "cancel" }
"#;

struct Installation {
    kafka: Kafka,
    ledger: String,
    folder: tempfile::TempDir,
}

impl Installation {
    /// Uses tables of its own in the database that a variable names.
    fn new(variable: &str) -> Installation {
        let url =
            std::env::var(variable).unwrap_or_else(|_| panic!("run interop/ledger, which sets {variable}"));
        let option = if url.starts_with("postgres") { "schema" } else { "prefix" };
        let ledger = format!("{url}?{option}=e{}_", getrandom::u32().unwrap());
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("sagas.toml"), SAGAS).unwrap();
        Installation { kafka: Kafka::start_with(&["group.initial.rebalance.delay.ms=0"]), ledger, folder }
    }

    fn start_node(&self, name: &str, more: &[&str]) -> Server {
        let (log, secret) = (format!("kafka://{}", self.kafka.bootstrap), "ab".repeat(32));
        let args = ["--log", &log, "--secret", &secret, "--ledger", &self.ledger, "--partitions", "2"];
        let node = Server::start_in(&self.folder.path().join(name), &[&args[..], more].concat());
        ready(&node);
        node
    }

    fn start_node_with_sagas(&self, name: &str) -> Server {
        self.start_node(name, &["--sagas", self.folder.path().join("sagas.toml").to_str().unwrap()])
    }

    /// The records that a Kafka client can read.
    fn records(&self, topic: &str) -> String {
        let args = ["consume", "--topic", topic, "--from-beginning", "--json", "--timeout-ms", "500"];
        String::from_utf8_lossy(&self.kafka.command(&args).output().unwrap().stdout).into_owned()
    }

    /// Writes lines with a key, a tab and a value.
    fn produce(&self, topic: &str, lines: &str, more: &[&str]) {
        let produce = [
            "produce",
            "--topic",
            topic,
            "--property",
            "parse.key=true",
            "--bootstrap-server",
            &self.kafka.bootstrap,
        ];
        expect_exit(&run_with_input(&[&produce[..], more].concat(), lines.as_bytes()), 0);
    }

    fn wait_for_record(&self, topic: &str, text: &str) {
        wait_until(topic, || self.records(topic).contains(text).then_some(()));
    }

    fn topics_with(&self, text: &str) -> Vec<String> {
        let topics = self.kafka.run_ok(&["topic", "list"]);
        topics
            .lines()
            .filter(|topic| topic.starts_with("dibs.") && self.records(topic).contains(text))
            .map(Into::into)
            .collect()
    }

    /// Runs a statement. `{}` is the table of coupons.
    fn sql(&self, statement: &str) -> Vec<Vec<Option<String>>> {
        let url: DatabaseUrl = self.ledger.parse().unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let mut db = Connection::open(&url, None).await.unwrap();
            let statement = statement.replace("{}", &url.own_table("coupons").quoted(db.dialect()));
            db.query_texts(&statement).await.unwrap()
        })
    }

    fn winners(&self) -> Vec<String> {
        self.sql("SELECT user_id FROM {} ORDER BY campaign_id, rank_no")
            .into_iter()
            .flatten()
            .flatten()
            .collect()
    }
}

fn sagas(node: &Server) -> Vec<Value> {
    let list =
        wait_until("the sagas", || Some(ready(node).get("/v1/sagas")).filter(|list| list.status == 200));
    list.json()["sagas"].as_array().unwrap().clone()
}

/// Waits until a node has renewed its copy of the log.
fn wait_for_files_without(node: &Server, text: &str) {
    wait_until("the node has no such file", || {
        (node.log().contains("copying it again") && ready(node).get("/readyz").status == 200).then_some(())
    });
    assert_eq!(files_with(node.folder(), text), [] as [PathBuf; 0]);
}

/// `GONE` has rank 1 of 3, and `STAYS` rank 2. Returns the first win.
fn two_winners(node: &Server) -> Value {
    ready(node)
        .post("/v1/campaigns", &json!({"id": "c", "stock": 3, "accept": ["never_erased"]}))
        .expect_status(201);
    let won = claim(node, "c", GONE);
    claim(node, "c", STAYS);
    wait_for_exact_ledger(node);
    won
}

fn erase_everywhere(variable: &str) {
    let cluster = Installation::new(variable);
    let nodes = ["a", "b"].map(|name| cluster.start_node_with_sagas(name));
    let mut absent = cluster.start_node("absent", &[]);
    let won = two_winners(&nodes[0]);
    assert!(absent.stop().success());
    cluster.wait_for_record("payments.commands", STAYS);
    cluster.wait_for_record("dibs.presses", STAYS);
    let before = cluster.topics_with(GONE);
    assert_eq!(before, ["dibs.claims", "dibs.coupons", "dibs.presses", "dibs.sagas"]);
    assert!(erase(&nodes[1], &["--user", GONE, "--dry-run"], 1).contains("dry run"));
    assert_eq!(cluster.topics_with(GONE), before);

    assert!(erase(&nodes[1], &["--user", GONE], 1).contains("--truncate"));
    assert_eq!(cluster.topics_with(GONE), ["dibs.coupons"]);
    erase(&nodes[0], &["--user", GONE, "--truncate", "dibs.coupons"], 0);
    assert_eq!(cluster.topics_with(GONE), [] as [String; 0]);
    let winners = cluster.winners();
    assert!(winners[0].starts_with("erased:") && winners[1] == STAYS, "{winners:?}");

    let (absent, new) = (cluster.start_node("absent", &[]), cluster.start_node_with_sagas("new"));
    for node in [&nodes[0], &nodes[1], &absent, &new] {
        wait_for_files_without(node, GONE);
        assert_eq!(claim(node, "c", STAYS)["rank"], 2);
        let coupon =
            ready(node).get(&format!("/v1/coupons/{}", won["code"].as_str().unwrap())).expect_status(200);
        assert_eq!(coupon["user"], *winners[0]);
        assert!(!node.log().contains(GONE));
    }
    let presses = ready(&new).get(&format!("/v1/campaigns/c/presses?user={STAYS}")).expect_status(200);
    assert_eq!(presses["presses"][0]["verdict"], "won", "{presses}");
    for node in [&nodes[0], &nodes[1], &new] {
        let show = |saga: &Value| {
            ready(node).get(&format!("/v1/sagas/{}", saga["id"].as_str().unwrap())).text().to_owned()
        };
        let shown: String = sagas(node).iter().map(show).collect();
        assert!(shown.contains(&winners[0]) && shown.contains(STAYS) && !shown.contains(GONE), "{shown}");
    }
    assert_eq!(claim(&new, "c", "third")["rank"], 3);
    assert_eq!(claim(&absent, "c", "late")["verdict"], "sold_out");
    wait_for_exact_ledger(&nodes[1]);
    assert!(!cluster.kafka.run_ok(&["topic", "describe"]).contains("segment.ms"));
}

#[test]
fn a_cluster_with_postgres_forgets_a_user_and_nothing_else() {
    erase_everywhere("DIBS_TEST_POSTGRES");
}

#[test]
fn a_cluster_with_mysql_forgets_a_user_and_nothing_else() {
    erase_everywhere("DIBS_TEST_MYSQL");
}

#[test]
fn a_second_erasure_replaces_the_history_of_the_first() {
    let cluster = Installation::new("DIBS_TEST_MARIADB");
    let node = cluster.start_node("a", &["--events", "off"]);
    two_winners(&node);
    erase(&node, &["--user", GONE], 0);
    assert!(cluster.topics_with(STAYS).contains(&"dibs.history".to_owned()));
    erase(&node, &["--user", STAYS], 0);
    assert_eq!(cluster.topics_with("example.com"), [] as [String; 0]);
    assert!(erase(&node, &["--user", STAYS], 0).contains("No record"));
    assert_eq!(node.log().matches("pausing").count(), 2);
    assert_eq!(claim(&node, "c", GONE)["rank"], 3, "an erased user is a new one");
    wait_for_exact_ledger(&node);

    // The copy is a whole log, which another cluster can take over.
    let (copy, other) = (cluster.folder.path().join("copy"), Installation::new("DIBS_TEST_MARIADB"));
    let url = |cluster: &Installation| format!("kafka://{}", cluster.kafka.bootstrap);
    expect_exit(&run_dibs(&["migrate", "--from", &url(&cluster), "--to", copy.to_str().unwrap()]), 0);
    expect_exit(&run_dibs(&["migrate", "--from", copy.to_str().unwrap(), "--to", &url(&other)]), 0);
    wait_for_exact_ledger(&other.start_node("a", &[]));
    assert_eq!(other.winners(), cluster.winners());
}

#[test]
fn open_dead_letters_stay_open_and_handled_ones_stay_away() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let node = cluster.start_node("a", &["--events", "off"]);
    let lines = [("handled", GONE), ("open", GONE), ("other", STAYS)]
        .map(|(campaign, user)| format!("{campaign}\t{}\n", json!({"type": "claim", "user": user})));
    cluster.produce("dibs.claims", &lines.concat(), &["--partition", "0"]);
    cluster.wait_for_record("dibs.claims-dlt", STAYS);
    cluster.kafka.run_ok(&["dead-letter", "drop", "--key", "handled", "--execute"]);
    erase(&node, &["--user", GONE], 0);
    assert_eq!(cluster.topics_with(GONE), [] as [String; 0]);
    wait_for_files_without(&node, GONE);
    let letters = cluster.kafka.run_json(&["dead-letter", "show"]);
    assert_eq!(
        letters.as_array().unwrap().iter().map(|letter| &letter["key"]).collect::<Vec<_>>(),
        ["open", "other"],
        "{letters:?}"
    );
    two_winners(&cluster.start_node("new", &[]));
}

#[test]
fn batches_that_grow_beyond_the_size_of_a_record_are_converted() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let node = cluster.start_node("a", &["--events", "off"]);
    ready(&node).post("/v1/campaigns", &json!({"id": "c", "stock": 3})).expect_status(201);
    let claims = (0..40_000).map(|n| format!("c\t{}\n", json!({"type": "claim", "user": format!("{n}@x")})));
    cluster.produce(
        "dibs.claims",
        &claims.collect::<String>(),
        &["--command-property", "batch.size=900000", "--command-property", "linger.ms=1000"],
    );
    ready(&node).post("/v1/campaigns/c/close", &Value::Null).expect_status(200);
    assert!(erase(&node, &["--campaign", "c"], 0).contains("40000"));
    wait_for_files_without(&node, "@x\"");
    wait_for_exact_ledger(&node);
}

#[test]
fn copies_of_an_interrupted_erasure_do_not_double_presses() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let node = cluster.start_node("a", &["--events", "off"]);
    two_winners(&node);
    cluster.wait_for_record("dibs.presses", STAYS);
    let records = cluster.records("dibs.presses");
    let press: Value =
        serde_json::from_str(records.lines().find(|line| line.contains(GONE)).unwrap()).unwrap();
    let copy = format!("dibs-copy-of:{}\tc\t{}\n", press["offset"], press["value"].as_str().unwrap());
    cluster.produce("dibs.presses", &copy, &["--property", "parse.headers=true"]);
    let place_of_second = || {
        ready(&node).get(&format!("/v1/campaigns/c/presses?user={STAYS}")).expect_status(200)["presses"][0]["number"].clone()
    };
    assert_eq!(place_of_second(), 2);
    erase(&node, &["--user", GONE], 0);
    assert_eq!(cluster.records("dibs.presses").matches("erased:").count(), 1);
    assert_eq!(place_of_second(), 2);
}

#[test]
fn one_node_erases_for_all_after_the_retention_period() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let nodes =
        ["a", "b"].map(|name| cluster.start_node(name, &["--erase-after-days", "0", "--events", "off"]));
    two_winners(&nodes[0]);
    ready(&nodes[0])
        .post("/v1/campaigns", &json!({"id": "runs", "stock": 1, "accept": ["never_erased"]}))
        .expect_status(201);
    claim(&nodes[0], "runs", "winner");
    cluster.wait_for_record("dibs.presses", "winner");
    ready(&nodes[1]).post("/v1/campaigns/c/close", &Value::Null).expect_status(200);
    wait_until("the erasure", || {
        nodes.iter().any(|node| node.log().contains("user ids were erased")).then_some(())
    });
    assert_eq!(cluster.topics_with("example.com"), [] as [String; 0]);
    nodes.iter().for_each(|node| wait_for_files_without(node, "example.com"));
    assert_eq!(claim(&nodes[1], "runs", "winner")["verdict"], "already_won");
    wait_for_exact_ledger(&nodes[0]);
}

#[test]
fn another_node_finishes_an_erasure_that_has_replaced_the_log() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let first = cluster.start_node_with_sagas("a");
    let won = two_winners(&first);
    cluster.wait_for_record("payments.commands", GONE);
    cluster.sql("ALTER TABLE {} ADD CONSTRAINT no_alias CHECK (user_id NOT LIKE 'erased:%')");
    assert!(erase(&first, &["--user", GONE], 3).contains("not finished"));
    drop(first);
    assert_eq!(cluster.winners()[0], GONE);
    assert!(cluster.records("dibs.claims").contains(GONE));
    cluster.sql("ALTER TABLE {} DROP CONSTRAINT no_alias");
    let second = cluster.start_node_with_sagas("b");
    second.wait_for_log("user ids were erased");
    assert!(cluster.winners()[0].starts_with("erased:"));
    assert!(!cluster.records("dibs.claims").contains(GONE));
    wait_for_exact_ledger(&second);

    // The saga still has the id, and the log has the alias.
    let api = ready(&second);
    // Both winners have a saga. Its id ends with the rank.
    let is_first = |saga: &Value| saga["id"].as_str().unwrap().ends_with("-00000001");
    let first = wait_until("the saga of the first winner", || sagas(&second).into_iter().find(is_first));
    let saga = json!({"action": "compensate", "id": first["id"]});
    api.post("/v1/sagas", &saga).expect_status(200);
    let coupon = format!("/v1/coupons/{}", won["code"].as_str().unwrap());
    wait_until("the cancellation", || (api.get(&coupon).json()["state"] == "cancelled").then_some(()));
}

#[test]
fn truncation_spares_the_log_and_unread_events() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let node = cluster.start_node("a", &[]);
    two_winners(&node);
    cluster.wait_for_record("dibs.coupons", STAYS);
    for topic in ["dibs.claims", "dibs.history", "dibs.settings", "typo"] {
        assert!(erase(&node, &["--user", GONE, "--truncate", topic], 3).contains("nothing was erased"));
    }
    let reset = [
        "group",
        "reset-offsets",
        "--group",
        "mailer",
        "--topic",
        "dibs.coupons",
        "--to-earliest",
        "--execute",
    ];
    cluster.kafka.run_ok(&reset);
    assert!(erase(&node, &["--user", GONE, "--truncate", "dibs.coupons"], 1).contains("the group mailer"));
    assert_eq!(cluster.topics_with(GONE), ["dibs.coupons"]);
}

#[test]
fn a_node_keeps_its_old_copy_if_the_history_is_lost() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let (mut node, mut absent) =
        (cluster.start_node("a", &["--events", "off"]), cluster.start_node("b", &["--events", "off"]));
    two_winners(&absent);
    assert!(absent.stop().success());
    erase(&node, &["--user", GONE], 0);
    assert!(node.stop().success());
    cluster.kafka.run_ok(&["topic", "delete", "--topic", "dibs.history"]);
    cluster.kafka.run_ok(&["topic", "create", "--topic", "dibs.history", "--partitions", "2"]);
    let (from, to) = (format!("kafka://{}", cluster.kafka.bootstrap), absent.folder().to_str().unwrap());
    let (_, error) = expect_exit(&run_dibs(&["migrate", "--from", &from, "--to", to]), 3);
    assert!(error.contains("has lost records"), "{error}");
    assert!(!files_with(absent.folder(), STAYS).is_empty());
}

#[test]
fn a_node_gives_up_a_reservation_and_erases_the_texts_of_a_redemption() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let node = cluster.start_node("a", &["--events", "off"]);
    let (won, api) = (two_winners(&node), ready(&node));
    let redeem = format!("/v1/coupons/{}/redeem", won["code"].as_str().unwrap());
    api.post_with_key(&redeem, &format!("{GONE}:7"), &json!({"by": GONE})).expect_status(200);
    api.post("/v1/campaigns", &json!({"id": "held", "stock": 1, "waitlist": 5, "hold_seconds": 600}))
        .expect_status(201);
    claim(&node, "held", GONE);
    claim(&node, "held", STAYS);
    assert!(erase(&node, &["--user", GONE], 0).contains("waitlists cancelled: 1."));
    wait_for_files_without(&node, GONE);
    assert_eq!(claim(&node, "held", STAYS)["rank"], 2);
    assert_eq!(cluster.sql("SELECT redeemed_by FROM {} WHERE rank_no = 1"), [[Some("erased".to_owned())]]);
    wait_for_exact_ledger(&node);
}
