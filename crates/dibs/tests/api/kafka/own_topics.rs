//! Tests of `dibs broker` with the data directory of `dibs serve`.

use crate::support::broker::{Kafka, dibs_command, expect_exit, run_with_input};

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
