//! What Kafka clients can do with the topics of `dibs serve`.

use serde_json::json;

use crate::support::{
    broker::{Kafka, dibs_command, expect_exit, run_with_input},
    contract::Api,
    server::{Server, wait_until},
};

#[test]
fn a_client_without_a_login_writes_only_claims_once_the_server_has_keys() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let (api, kafka) = (Api::new(&server.address), server.kafka_address());
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    let produce = |topic: &str, value: &str| {
        let with_key = ["--property", "parse.key=true", "--compression-codec", "gzip"];
        let command = [&["produce", "--topic", topic, "--bootstrap-server", &kafka][..], &with_key].concat();
        run_with_input(&command, format!("c\t{value}\n").as_bytes())
    };
    let restock = r#"{"type":"restock","units":1}"#;
    expect_exit(&produce("dibs.claims", restock), 0);

    api.post("/v1/api-keys", &json!({"name": "first", "role": "admin"})).expect_status(201);
    let (_, error) = expect_exit(&produce("dibs.claims", restock), 1);
    assert!(error.contains("only claims"), "{error}");
    expect_exit(&produce("other", restock), 0);
    expect_exit(&produce("dibs.claims", r#"{"type":"claim"}"#), 0);
    expect_exit(&produce("dibs.claims", r#"{"type":"claim","user":"kim"}"#), 0);
    wait_until("the claim", || (api.get("/v1/campaigns/c").json()["won"] == 1).then_some(()));
    assert_eq!(api.get("/v1/campaigns/c").json()["stock"], 6);
}

#[test]
fn topics_of_dibs_serve_are_read_only() {
    let folder = tempfile::tempdir().unwrap();
    let kafka = Kafka::start_in(folder.path(), &[]);
    for topic in ["dibs.claims", "dibs.settings", "mine"] {
        kafka.run_ok(&["topic", "create", "--topic", topic]);
        kafka.produce(topic, &[], "a record\n");
    }
    drop(kafka);

    let kafka = Kafka::start_in(folder.path(), &[]);
    let refused = |args: &[&str]| assert_ne!(kafka.command(args).output().unwrap().status.code(), Some(0));
    for topic in ["dibs.claims", "dibs.settings"] {
        refused(&["topic", "delete", "--topic", topic]);
        refused(&["topic", "alter", "--topic", topic, "--partitions", "3"]);
        refused(&["topic", "alter", "--topic", topic, "--config", "retention.ms=1"]);
        let produce = ["produce", "--topic", topic, "--bootstrap-server", &kafka.bootstrap];
        assert_ne!(run_with_input(&produce, b"another\n").status.code(), Some(0));
    }
    // Clients cannot create a missing topic of Dibs either.
    refused(&["topic", "create", "--topic", "dibs.codes"]);
    let read =
        |topic| kafka.command(&["consume", "--topic", topic, "--from-beginning", "--max-messages", "1"]);
    assert_eq!(expect_exit(&read("dibs.claims").output().unwrap(), 0).0, "a record\n");
    let (stdout, stderr) = expect_exit(&read("dibs.settings").output().unwrap(), 1);
    assert!(stdout.is_empty() && stderr.contains("dibs.settings"), "{stderr}");
    kafka.produce("mine", &[], "another\n");
    kafka.run_ok(&["topic", "delete", "--topic", "mine"]);
}

#[test]
fn the_broker_has_its_own_default_data_folder() {
    let (help, _) = expect_exit(&dibs_command(&["broker", "--help"]).output().unwrap(), 0);
    assert!(help.contains("[default: dibs-broker-data]"), "{help}");
}
