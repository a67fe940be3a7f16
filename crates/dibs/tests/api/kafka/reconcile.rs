//! Tests of `dibs reconcile` with a topic, an SQLite file and its metrics. `interop/ledger` tests database
//! servers.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
};

use serde_json::{Value, json};

use crate::support::broker::{Kafka, RunningCommand, dibs_command, expect_exit, wait_until};

/// Creates an SQLite file with a table `users`.
fn create_users(rows: &str) -> (tempfile::TempDir, String) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("shop.db");
    let file = rusqlite::Connection::open(&path).unwrap();
    file.execute_batch(&format!("CREATE TABLE users (id, name); INSERT INTO users VALUES {rows}")).unwrap();
    (folder, format!("sqlite:{}?table=users&key=id", path.display()))
}

fn reconcile(args: &[&str], code: i32) -> Value {
    let all = [&["reconcile", "--settle", "0s", "--json"], args].concat();
    let (stdout, stderr) = expect_exit(&dibs_command(&all).output().unwrap(), code);
    serde_json::from_str(&stdout).unwrap_or_else(|e| panic!("{e}: {stdout}{stderr}"))
}

#[test]
fn every_event_has_its_row() {
    let kafka = Kafka::start();
    let topic = kafka.create_topic(3);
    let (_folder, users) = create_users("(1, 'kim'), (2, 'lee'), (4, 'han')");
    // The second event is there twice, the third one was replaced, and the fifth one belongs to a deleted
    // user.
    let events = "1\t{\"user\":{\"id\":1},\"name\":\"kim\"}\n2\t{\"user\":{\"id\":2},\"name\":\"lee\"}\n\
                  2\t{\"user\":{\"id\":2},\"name\":\"lee\"}\n4\t{\"user\":{\"id\":4},\"name\":\"old\"}\n\
                  4\t{\"user\":{\"id\":4},\"name\":\"han\"}\n5\t{\"user\":{\"id\":5}}\n";
    kafka.produce(&topic, &["--property", "parse.key=true"], events);
    let url = format!("kafka://{}/{topic}", kafka.bootstrap);
    let missing = json!([{"key": "5", "left": 1, "right": 0}]);
    for key in ["", "?key=user.id"] {
        let report =
            reconcile(&["--left", &format!("{url}{key}"), "--right", &users, "--columns", "name"], 1);
        assert_eq!(
            (&report["left"], &report["right"], &report["differences"]),
            (&json!(4), &json!(3), &missing)
        );
    }
    kafka.produce(&topic, &["--property", "parse.key=true", "--property", "null.marker=NULL"], "5\tNULL\n");
    let report = reconcile(&["--left", &url, "--right", &users], 0);
    assert_eq!((&report["left"], &report["differences"]), (&json!(3), &json!([])));
    // This event has no field either. It deletes the earlier events with its key.
    let report = reconcile(&["--left", &format!("{url}?key=user.id"), "--right", &users], 0);
    assert_eq!((&report["left"], &report["differences"]), (&json!(3), &json!([])));
    // A record without the field is a difference that names the record.
    kafka.produce(&topic, &["--property", "parse.key=true"], "5\tno JSON\n");
    let report = reconcile(&["--left", &format!("{url}?key=user.id"), "--right", &users], 1);
    let keys = report["differences"].to_string();
    assert!(keys.contains("without user.id"), "{keys}");
}

#[test]
fn several_fields_of_an_event_can_be_its_key() {
    let kafka = Kafka::start();
    let topic = kafka.create_topic(1);
    let (_folder, users) = create_users("(1, 'kim'), (2, 'lee')");
    let event = |(id, name)| format!("{}\n", json!({ "user": { "id": id }, "name": name }));
    kafka.produce(&topic, &[], &[(1, "kim"), (1, "lee"), (1, "kim"), (2, "lee")].map(event).concat());
    let (url, users) = (format!("kafka://{}/{topic}", kafka.bootstrap), format!("{users},name"));
    let report = reconcile(&["--left", &format!("{url}?key=user.id,name"), "--right", &users], 1);
    assert_eq!(report["differences"], json!([{"key": ["1", "lee"], "left": 1, "right": 0}]));
    let output = dibs_command(&["reconcile", "--left", &url, "--right", &users]).output().unwrap();
    let (_, why) = expect_exit(&output, 2);
    assert!(why.contains("(the record key) on the left and (id, name) on the right"), "{why}");
}

#[test]
fn the_number_of_differences_is_a_metric() {
    let (_left_folder, left) = create_users("(1, 'kim'), (2, 'lee')");
    let (_right_folder, right) = create_users("(1, 'kim')");
    let args = ["reconcile", "--left", &left, "--right", &right, "--settle", "0s", "--watch", "1h"];
    let mut child = dibs_command(&[&args[..], &["--metrics", "127.0.0.1:0"]].concat()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(child.stderr.take().unwrap()).read_line(&mut line).unwrap();
    let _running = RunningCommand::new(child);
    let address = line.trim().trim_start_matches("metrics are at http://").trim_end_matches("/metrics");
    wait_until("the first comparison is complete", || {
        let mut connection = TcpStream::connect(address).unwrap();
        connection
            .write_all(b"GET /metrics HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")
            .unwrap();
        let mut response = String::new();
        connection.read_to_string(&mut response).unwrap();
        assert!(response.contains("\ndibs_reconcile_last_success_seconds "), "{response}");
        response.contains("\ndibs_reconcile_differences 1\n").then_some(())
    });
}

#[test]
fn impossible_comparisons_are_explained() {
    let (_folder, users) = create_users("(1, 'kim')");
    let (_other_folder, others) = create_users("(2, 'kim')");
    for (args, code, why) in [
        (&["--since", "name", "--watch", "1m"][..], 2, "--since needs a table in PostgreSQL"),
        (&["--sql"], 2, "which must be a table in PostgreSQL"),
        (&["--outbox", "outbox"], 2, "--outbox needs a table in PostgreSQL"),
        (&["--execute"], 2, "--sql"),
        (&["--allow-mass-delete"], 2, "--sql"),
        (&["--max-changes", "5"], 2, "--sql"),
        (&["--columns", "colour"], 3, "no such column"),
    ] {
        let all = [&["reconcile", "--left", &users, "--right", &others, "--settle", "0s"], args].concat();
        let (_, stderr) = expect_exit(&dibs_command(&all).output().unwrap(), code);
        assert!(stderr.contains(why), "{args:?}: {stderr}");
    }
}
