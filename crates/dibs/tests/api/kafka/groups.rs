//! Tests of `dibs group` and `dibs consume --group`.

use serde_json::{Value, json};

use crate::support::broker::{Kafka, RunningCommand, expect_exit, unique_name, wait_until};

/// Creates a topic with the records 0 to 4, and a group that has read the first `read` of them. Returns both
/// names.
fn create_group(kafka: &Kafka, read: u32) -> (String, String) {
    let (t, g) = (kafka.create_topic(1), unique_name("g"));
    kafka.produce(&t, &[], "0\n1\n2\n3\n4\n");
    let read = read.to_string();
    let args = ["consume", "--topic", &t, "--group", &g, "--from-beginning", "--max-messages", &read];
    kafka.run_ok(&args);
    (t, g)
}

/// Returns the partitions of a group from `dibs group describe --json`.
fn described_partitions(kafka: &Kafka, g: &str) -> Vec<Value> {
    kafka.run_json(&["group", "describe", "--group", g])[0]["partitions"].as_array().unwrap().clone()
}

/// Returns the committed offset of a group with one partition.
fn committed_offset(kafka: &Kafka, g: &str) -> Value {
    described_partitions(kafka, g)[0]["current_offset"].clone()
}

#[test]
fn a_group_continues_at_its_offset_and_describe_shows_its_lag() {
    let kafka = Kafka::start();
    let (t, g) = create_group(&kafka, 2);
    assert!(kafka.run_ok(&["group", "list"]).lines().any(|l| l == g));
    let (stdout, stderr) = kafka.run(&["group", "describe", "--group", &g], 0);
    assert!(stderr.contains(&format!("Consumer group '{g}' has no active members.")), "{stderr}");
    let lines: Vec<Vec<&str>> = stdout.trim().lines().map(|l| l.split_whitespace().collect()).collect();
    let columns = [
        "GROUP",
        "TOPIC",
        "PARTITION",
        "CURRENT-OFFSET",
        "LOG-END-OFFSET",
        "LAG",
        "CONSUMER-ID",
        "HOST",
        "CLIENT-ID",
    ];
    assert_eq!(lines[0], columns);
    assert_eq!(lines[1], [g.as_str(), &t, "0", "2", "5", "3", "-", "-", "-"]);
    let again = ["consume", "--topic", &t, "--group", &g, "--max-messages", "3"];
    assert_eq!(kafka.run_ok(&again), "2\n3\n4\n");
    assert_eq!(
        kafka
            .run_json(&["group", "describe", "--all-groups"])
            .as_array()
            .unwrap()
            .iter()
            .find(|d| d["group"] == g)
            .unwrap()["lag"],
        0
    );
    let state = &kafka.run_json(&["group", "describe", "--group", &g, "--state"])[0];
    assert_eq!((&state["state"], &state["members"]), (&json!("Empty"), &json!(0)));
    let listed = kafka.run_ok(&["group", "list", "--state", "Empty"]);
    assert!(
        listed.starts_with("GROUP") && listed.lines().any(|l| l.split_whitespace().eq([g.as_str(), "Empty"])),
        "{listed}"
    );
    let (_, stderr) = kafka.run(&["group", "describe", "--group", &format!("{g}x")], 1);
    assert!(stderr.contains(&format!("Did you mean {g}?")), "{stderr}");
}

#[test]
fn members_share_partitions_and_replace_each_other() {
    let kafka = Kafka::start();
    let (t, g) = (kafka.create_topic(4), unique_name("g"));
    let join = || {
        let args =
            ["consume", "--topic", &t, "--group", &g, "--command-property", "heartbeat.interval.ms=100"];
        RunningCommand::start(kafka.command(&args))
    };
    let shares = || -> Vec<usize> {
        let output =
            kafka.command(&["group", "describe", "--group", &g, "--members", "--json"]).output().unwrap();
        let Ok(shown) = serde_json::from_slice::<Value>(&output.stdout) else { return Vec::new() };
        let members = shown[0]["members"].as_array().unwrap().clone();
        members.iter().map(|m| m["assignment"].as_array().unwrap().len()).collect()
    };
    let first = join();
    wait_until("the first member reads all partitions", || (shares() == [4]).then_some(()));
    let second = join();
    wait_until("both members read two partitions", || (shares() == [2, 2]).then_some(()));
    let shown = kafka.run_ok(&["group", "describe", "--group", &g, "--members", "--verbose"]);
    assert!(shown.contains("ASSIGNMENT") && shown.contains(&format!("{t}(0,1)")), "{shown}");
    let (_, stderr) =
        kafka.run(&["group", "reset-offsets", "--group", &g, "--topic", &t, "--to-latest", "--execute"], 1);
    assert!(stderr.contains("its state is Stable"), "{stderr}");
    let (_, stderr) = kafka.run(&["group", "delete", "--group", &g, "--execute"], 1);
    assert!(stderr.contains("NON_EMPTY_GROUP"), "{stderr}");
    expect_exit(&second.interrupt(), 0);
    wait_until("the first member reads all partitions again", || (shares() == [4]).then_some(()));
    expect_exit(&first.interrupt(), 0);
    // The command has left the group, so the group is empty before the session timeout.
    assert_eq!(kafka.run_json(&["group", "describe", "--group", &g, "--state"])[0]["state"], "Empty");
}

#[test]
fn reset_offsets_needs_execute_to_change_offsets() {
    let kafka = Kafka::start();
    let (t, g) = create_group(&kafka, 2);
    let reset = |args: &[&str]| {
        let mut all = vec!["group", "reset-offsets", "--group", &g, "--topic", &t];
        all.extend(args);
        kafka.run_json(&all)["groups"][0]["offsets"][0]["new_offset"].clone()
    };
    let dry = ["group", "reset-offsets", "--group", &g, "--topic", &t, "--to-earliest"];
    let (stdout, stderr) = kafka.run(&dry, 0);
    assert!(stdout.starts_with("GROUP") && stderr.contains("--execute"), "{stdout}{stderr}");
    let row: Vec<&str> = stdout.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(row, [g.as_str(), &t, "0", "0"]);
    assert_eq!(committed_offset(&kafka, &g), 2, "the offset must not change without --execute");
    for (args, offset) in [
        (&["--to-latest"][..], 5),
        (&["--to-earliest"], 0),
        (&["--to-offset", "3"], 3),
        (&["--shift-by", "-1"], 2),
        (&["--shift-by", "-10"], 0),
        (&["--to-offset", "99"], 5),
        (&["--to-datetime", "2020-01-01T00:00:00.000"], 0),
        (&["--by-duration", "PT0S"], 5),
        (&["--to-current"], 5),
        (&["--to-offset", "1"], 1),
    ] {
        let mut with = args.to_vec();
        with.push("--execute");
        assert_eq!(reset(&with), offset, "{args:?}");
        assert_eq!(committed_offset(&kafka, &g), offset, "{args:?}");
    }
    assert_eq!(reset(&["--to-latest", "--dry-run"]), 5);
    assert_eq!(committed_offset(&kafka, &g), 1);
    let on = ["consume", "--topic", &t, "--group", &g, "--max-messages", "1"];
    assert_eq!(kafka.run_ok(&on), "1\n");
}

#[test]
fn exported_offsets_can_be_restored() {
    let kafka = Kafka::start();
    let (t, g) = create_group(&kafka, 3);
    let saved =
        kafka.run_ok(&["group", "reset-offsets", "--group", &g, "--all-topics", "--to-current", "--export"]);
    assert_eq!(saved, format!("\"{t}\",0,3\n"));
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &saved).unwrap();
    // The offsets can also be restored for a new group.
    let other = unique_name("other");
    for group in [&g, &other] {
        let to_latest = [
            "group",
            "reset-offsets",
            "--group",
            group,
            "--topic",
            &format!("{t}:0"),
            "--to-latest",
            "--execute",
        ];
        kafka.run_ok(&to_latest);
        assert_eq!(committed_offset(&kafka, group), 5);
        let path = file.path().to_str().unwrap();
        kafka.run_ok(&["group", "reset-offsets", "--group", group, "--from-file", path, "--execute"]);
        assert_eq!(committed_offset(&kafka, group), 3);
    }
}

#[test]
fn delete_needs_execute_to_delete() {
    let kafka = Kafka::start();
    let (t, g) = create_group(&kafka, 1);
    let (stdout, stderr) = kafka.run(&["group", "delete", "--group", &g], 0);
    assert!(
        stdout == format!("Would delete group {g}.\n") && stderr.contains("--execute"),
        "{stdout}{stderr}"
    );
    assert_eq!(committed_offset(&kafka, &g), 1);

    kafka.run_ok(&["group", "delete-offsets", "--group", &g, "--topic", &t]);
    assert_eq!(committed_offset(&kafka, &g), 1);
    let other = kafka.create_topic(1);
    kafka.run_ok(&["group", "reset-offsets", "--group", &g, "--topic", &other, "--to-latest", "--execute"]);
    assert_eq!(described_partitions(&kafka, &g).len(), 2);
    let done = kafka.run_json(&["group", "delete-offsets", "--group", &g, "--topic", &other, "--execute"]);
    assert_eq!(done["offsets"][0]["deleted"], true);
    assert_eq!(described_partitions(&kafka, &g).len(), 1);

    assert_eq!(
        kafka.run_ok(&["group", "delete", "--group", &g, "--execute"]),
        format!("Deleted group {g}.\n")
    );
    assert!(!kafka.run_ok(&["group", "list"]).lines().any(|l| l == g));
    kafka.run(&["group", "delete", "--group", &g, "--execute"], 1);
}
