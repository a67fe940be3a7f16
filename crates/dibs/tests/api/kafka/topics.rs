//! Tests of `dibs topic`.

use serde_json::json;

use crate::support::broker::{Kafka, unique_name, wait_until};

#[test]
fn a_topic_can_be_created_shown_altered_and_deleted() {
    let kafka = Kafka::start();
    let t = unique_name("orders");
    let create = ["topic", "create", "--topic", &t, "--partitions", "2", "--config", "retention.ms=60000"];
    assert_eq!(kafka.run_ok(&create), format!("Created topic {t}.\n"));
    let (_, stderr) = kafka.run(&create, 1);
    assert!(stderr.contains("already exists") && stderr.contains("TOPIC_ALREADY_EXISTS"), "{stderr}");
    let again = ["topic", "create", "--topic", &t, "--if-not-exists"];
    assert_eq!(kafka.run_ok(&again), "");
    assert_eq!(kafka.run_json(&again), json!({ "topic": t, "created": false }));

    let shown = wait_until("the topic is visible", || {
        let shown = kafka.command(&["topic", "describe", "--topic", &t]).output().unwrap();
        shown.status.success().then(|| String::from_utf8(shown.stdout).unwrap())
    });
    let lines: Vec<&str> = shown.lines().collect();
    assert!(lines[0].starts_with(&format!("Topic: {t}\tTopicId: ")), "{shown}");
    assert!(lines[0].contains("\tPartitionCount: 2\tReplicationFactor: 1\tConfigs: "), "{shown}");
    assert!(lines[0].contains("retention.ms=60000"), "{shown}");
    assert_eq!(lines[2], format!("\tTopic: {t}\tPartition: 1\tLeader: 1\tReplicas: 1\tIsr: 1"), "{shown}");

    let alter = ["topic", "alter", "--topic", &t, "--partitions", "3", "--config", "max.message.bytes=5000"];
    assert_eq!(kafka.run_ok(&alter), format!("Altered topic {t}.\n"));
    kafka.run_ok(&["topic", "alter", "--topic", &t, "--delete-config", "retention.ms"]);
    wait_until("the changes are visible", || {
        let now = kafka.run_json(&["topic", "describe", "--topic", &t]);
        let configs = now[0]["configs"].as_object().unwrap();
        let done = now[0]["partition_count"] == 3
            && configs.get("max.message.bytes") == Some(&json!("5000"))
            && !configs.contains_key("retention.ms");
        done.then_some(())
    });
    let (_, stderr) = kafka.run(&["topic", "alter", "--topic", &t, "--partitions", "1"], 1);
    assert!(stderr.contains("INVALID_PARTITIONS"), "{stderr}");

    assert_eq!(kafka.run_ok(&["topic", "delete", "--topic", &t]), format!("Deleted topic {t}.\n"));
    wait_until("the topic is deleted", || {
        (!kafka.run_ok(&["topic", "list"]).lines().any(|l| l == t)).then_some(())
    });
    kafka.run(&["topic", "delete", "--topic", &t], 1);
    assert_eq!(kafka.run_ok(&["topic", "delete", "--topic", &t, "--if-exists"]), "");
}

#[test]
fn a_pattern_selects_topics_by_their_whole_name() {
    let kafka = Kafka::start();
    let stem = unique_name("stem");
    for end in ["a", "b", "c"] {
        // The form of Kafka's own tools also works.
        kafka.run_ok(&["topic", "--create", "--topic", &format!("{stem}.{end}")]);
    }
    let pattern = format!("{stem}[.][ab]");
    wait_until("all topics are visible", || {
        (kafka.run_ok(&["topic", "--list", "--topic", &pattern]) == format!("{stem}.a\n{stem}.b\n"))
            .then_some(())
    });
    assert_eq!(
        kafka.run_json(&["topic", "list", "--topic", &pattern]),
        json!([format!("{stem}.a"), format!("{stem}.b")])
    );
    let shown = kafka.run_json(&["topic", "--describe", "--topic", &pattern]);
    assert_eq!(shown.as_array().unwrap().len(), 2);
    assert_eq!(
        kafka.run_json(&["topic", "delete", "--topic", &pattern])["deleted"].as_array().unwrap().len(),
        2
    );
    wait_until("the topics are deleted", || {
        (kafka.run_ok(&["topic", "list", "--topic", &format!("{stem}.*")]) == format!("{stem}.c\n"))
            .then_some(())
    });
}

#[test]
fn exclude_internal_omits_kafkas_topics() {
    let kafka = Kafka::start();
    let (t, g) = (kafka.create_topic(1), unique_name("g"));
    // The broker creates __consumer_offsets when a consumer joins a group.
    kafka.run_ok(&["consume", "--topic", &t, "--group", &g, "--timeout-ms", "300"]);
    let all = kafka.run_ok(&["topic", "list"]);
    let own = kafka.run_ok(&["topic", "list", "--exclude-internal"]);
    assert!(own.lines().any(|l| l == t) && !own.contains("__consumer_offsets"), "{own}");
    assert!(all.contains("__consumer_offsets"), "{all}");
    assert!(!kafka.run_ok(&["topic", "describe", "--exclude-internal"]).contains("__consumer_offsets"));
}

#[test]
fn describe_filters_by_health_and_overrides() {
    let kafka = Kafka::start();
    let t = kafka.create_topic(2);
    let describe = |flag: &str| kafka.run_ok(&["topic", "describe", "--topic", &t, flag]);
    for none in ["--under-replicated-partitions", "--unavailable-partitions", "--under-min-isr-partitions"] {
        assert_eq!(describe(none), "", "{none}");
    }
    assert_eq!(describe("--at-min-isr-partitions").lines().count(), 2);
    assert_eq!(describe("--topics-with-overrides"), "");
    kafka.run_ok(&["topic", "alter", "--topic", &t, "--config", "retention.ms=1000000"]);
    wait_until("the setting is visible", || {
        (describe("--topics-with-overrides").lines().count() == 1).then_some(())
    });
}

#[test]
fn errors_suggest_a_similar_topic_name() {
    let kafka = Kafka::start();
    let t = unique_name("coupon_create");
    kafka.run_ok(&["topic", "create", "--topic", &t]);
    let typo = t.replace('_', "-");
    let meant = format!("Did you mean {t}?");
    wait_until("the topic is visible", || {
        kafka.command(&["topic", "describe", "--topic", &t]).output().unwrap().status.success().then_some(())
    });
    for args in [
        vec!["topic", "describe", "--topic", &typo],
        vec!["topic", "alter", "--topic", &typo, "--partitions", "2"],
        vec!["topic", "delete", "--topic", &typo],
        vec!["consume", "--topic", &typo, "--timeout-ms", "1000"],
        vec!["produce", "--topic", &typo],
        vec!["perf", "consume", "--topic", &typo, "--messages", "1"],
        vec!["perf", "produce", "--topic", &typo, "--num-records", "1", "--record-size", "1"],
        vec!["group", "reset-offsets", "--group", "g", "--topic", &typo, "--to-earliest"],
    ] {
        let (stdout, stderr) = kafka.run(&args, 1);
        assert!(stderr.contains(&meant) && stdout.is_empty(), "{args:?}: {stderr}");
    }
    assert!(!kafka.run_ok(&["topic", "list"]).contains(&typo), "a typing error must not create a topic");
    let (_, stderr) = kafka.run(&["topic", "describe", "--topic", "quite-another-thing"], 1);
    assert!(stderr.contains("there is no topic quite-another-thing") && !stderr.contains("mean"), "{stderr}");
}
