//! Failures of background tasks that need no database server. `tests/servers/health.rs` walks all tasks.

use std::{
    fs::File,
    process::{Command, Stdio},
};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::support::{
    checks::{Kind, check, create_campaign},
    intake::{KAFKA, Shop},
    producer::{Producer, message},
    server::{Server, dibs_command, wait_until},
};

fn wait_for_failing(shop: &Shop, expected: &[&str]) {
    wait_until("the failing tasks", || {
        let health = shop.api.get("/v1/health").expect_status(200);
        let failing = health["tasks"].as_array().unwrap().iter().filter(|task| task["state"] == "failing");
        failing.map(|task| task["task"].as_str().unwrap()).eq(expected.iter().copied()).then_some(())
    });
}

#[test]
fn campaigns_report_their_deleted_topic_and_read_its_successor() {
    let mut shop = Shop::start();
    let ids = ["a", "b"];
    for id in ids {
        shop.create(id, &json!({"intake_filter": format!("field:coupon={id}")}));
    }
    for user in ["kim", "lee"] {
        shop.producer.create_topic("requests", 1);
        shop.producer
            .send("requests", ids.map(|id| message(json!({"coupon": id, "user": user}).to_string())));
        assert!(ids.iter().all(|id| shop.drain(id)["accepted"] == 1));
        wait_for_failing(&shop, &[]);
        shop.producer.delete_topic("requests");
        wait_for_failing(&shop, &["intake"; 2]);
    }
    assert_eq!(ids.map(|id| shop.winners(id)), [["kim", "lee"]; 2]);
    shop.api.post("/v1/campaigns/a/close", &json!({})).expect_status(200);
    wait_for_failing(&shop, &["intake"]);
    assert!(shop.server.stop().success());
}

#[test]
fn a_task_that_no_event_needs_only_warns_in_the_checks() {
    let shop = Shop::start();
    create_campaign(&shop.server);
    shop.producer.block_topic("dibs.presses", true);
    shop.api.claim("summer", "kim").expect_status(201);
    wait_for_failing(&shop, &["attempts"]);
    assert_eq!(check(&shop.server, "summer", Kind::Task)["severity"], "warning");
    assert_eq!(shop.api.get("/v1/campaigns/summer/checks").json()["ready"], true);
}

#[test]
fn the_brokers_of_events_are_missed_before_the_next_event() {
    let mut brokers = Server::start(&KAFKA);
    let address = brokers.kafka_address();
    let shop = Shop::on(Server::start(&[KAFKA, ["--events", &format!("kafka://{address}/wins")]].concat()));
    let producer = Producer::connect(&address);
    wait_until("the relay has connected", || producer.has_topic("wins").then_some(()));
    brokers.kill();
    wait_until("the outage is reported", || {
        shop.api.get("/v1/health").text().contains("Kafka cannot be used").then_some(())
    });
}

#[test]
fn lost_sagas_stay_reported_after_their_topic_was_created_again() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let step = "{ name = 'debit', command = 'wallet', compensate = false, reply.success.field = 'ok' }";
    std::fs::write(&file, format!("[saga.bill]\nstep = [{step}]")).unwrap();
    let shop = Shop::on(Server::start(&[KAFKA, ["--sagas", file.path().to_str().unwrap()]].concat()));
    let wait_for_sagas = || {
        wait_until("the sagas run", || {
            (shop.producer.has_topic("dibs.sagas") && shop.api.get("/v1/sagas").status == 200).then_some(())
        });
    };
    wait_for_sagas();
    shop.producer.delete_topic("dibs.sagas");
    wait_for_sagas();
    wait_for_failing(&shop, &["sagas"]);
    assert!(shop.api.get("/v1/health").text().contains("earlier sagas"));
}

#[test]
fn sigterm_ends_a_server_whose_disk_hangs() {
    let folder = tempfile::tempdir().unwrap();
    let pipe = folder.path().join("last-seen");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let mut command =
        dibs_command(&["serve", "--listen", "127.0.0.1:0", "--data", folder.path().to_str().unwrap()]);
    let mut server = command.stderr(Stdio::null()).spawn().unwrap();
    // Opening returns when the server reads the pipe. That read hangs as long as this end is open.
    let _open = File::options().write(true).open(pipe).unwrap();
    kill_process(Pid::from_child(&server), Signal::TERM).unwrap();
    assert_eq!(wait_until("the server exits", || server.try_wait().unwrap()).code(), Some(3));
}
