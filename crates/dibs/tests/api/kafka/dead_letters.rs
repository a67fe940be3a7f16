//! Tests of `dibs dead-letter`.

use serde_json::{Value, json};

use crate::support::broker::{Kafka, RunningCommand, unique_name, wait_until};

const TIMEOUT: &str = "kafka_dlt-exception-fqcn:java.net.SocketTimeoutException";
const REFUSED: &str = "kafka_dlt-exception-fqcn:shop.RefusedException,kafka_dlt-exception-message:no balance";

/// Creates a topic, and its dead-letter topic with four letters.
fn start(kafka: &Kafka) -> String {
    let topic = kafka.create_topic(1);
    let letters = format!("{topic}-dlt");
    kafka.run_ok(&["topic", "create", "--topic", &letters, "--partitions", "1"]);
    wait_until("the topic is visible", || {
        let described = kafka.command(&["topic", "describe", "--topic", &letters]).output().unwrap();
        described.status.success().then_some(())
    });
    let lines =
        format!("{TIMEOUT},shop:7\tkim\t1\n{REFUSED}\tlee\t2\n{TIMEOUT}\tkim\t3\n{TIMEOUT}\than\t4\n");
    kafka.produce(&letters, &["--property", "parse.key=true", "--property", "parse.headers=true"], &lines);
    topic
}

fn counts(kafka: &Kafka, topic: &str) -> Vec<(String, u64)> {
    let groups = kafka.run_json(&["dead-letter", "list", "--topic", topic]);
    let count = |group: &Value| {
        assert_eq!(group["topic"], topic);
        (group["cause"].as_str().unwrap().to_owned(), group["count"].as_u64().unwrap())
    };
    groups.as_array().unwrap().iter().map(count).collect()
}

#[test]
fn replayed_letters_return_to_their_topic_in_order_and_are_not_offered_again() {
    let kafka = Kafka::start();
    let topic = start(&kafka);
    let timeouts = ("java.net.SocketTimeoutException".to_owned(), 3);
    let refused = ("shop.RefusedException".to_owned(), 1);
    assert_eq!(counts(&kafka, &topic), [timeouts.clone(), refused.clone()]);

    let replay = ["dead-letter", "replay", "--topic", &topic, "--cause", "Timeout"];
    let (printed, hint) = kafka.run(&replay, 0);
    assert!(printed.contains("SocketTimeoutException") && hint.contains("--execute"), "{printed}{hint}");
    assert_eq!(counts(&kafka, &topic), [timeouts, refused.clone()]);

    let execute = [&replay[..], &["--execute"]].concat();
    assert_eq!(kafka.run_json(&execute), json!({ "replayed": 3, "executed": true }));
    assert_eq!(counts(&kafka, &topic), [refused]);
    assert_eq!(kafka.run_json(&execute)["replayed"], 0);
    let records =
        kafka.run_json_lines(&["consume", "--topic", &topic, "--from-beginning", "--max-messages", "3"]);
    let values: Vec<&str> = records.iter().map(|record| record["value"].as_str().unwrap()).collect();
    assert_eq!(values, ["1", "3", "4"]);
    let headers = records[0]["headers"].to_string();
    assert!(headers.contains("shop") && headers.contains("-dlt-0@0"), "{headers}");
    assert!(!headers.contains("exception"), "{headers}");
}

#[test]
fn a_record_of_spring_cloud_stream_is_replayed_from_its_default_topic() {
    let kafka = Kafka::start();
    let topic = kafka.create_topic(1);
    let letters = format!("error.{topic}.billing");
    kafka.run_ok(&["topic", "create", "--topic", &letters, "--partitions", "1"]);
    wait_until("the topic is visible", || {
        let described = kafka.command(&["topic", "describe", "--topic", &letters]).output().unwrap();
        described.status.success().then_some(())
    });
    let letter =
        format!("x-original-topic:{topic},x-exception-fqcn:shop.LateException,x-original-url:/pay\tkim\t5\n");
    kafka.produce(&letters, &["--property", "parse.key=true", "--property", "parse.headers=true"], &letter);
    assert_eq!(counts(&kafka, &topic), [("shop.LateException".to_owned(), 1)]);

    assert_eq!(kafka.run_json(&["dead-letter", "replay", "--topic", &topic, "--execute"])["replayed"], 1);
    let records =
        kafka.run_json_lines(&["consume", "--topic", &topic, "--from-beginning", "--max-messages", "1"]);
    let names = Vec::from_iter(records[0]["headers"].as_array().unwrap().iter().map(|header| &header[0]));
    assert_eq!(names, ["x-original-url", "dibs-replayed-from"]);
}

/// Otherwise Spring's `@RetryableTopic` would send the record straight back to its dead letters.
#[test]
fn a_replayed_record_has_no_attempts_behind_it() {
    let kafka = Kafka::start();
    let topic = start(&kafka);
    let headers = format!(
        "kafka_original-topic:{topic},kafka_exception-cause-fqcn:shop.LateException,retry_topic-attempts:\u{4},shop:7"
    );
    let letter = format!("{headers}\tkim\t5\n");
    let parse = ["--property", "parse.key=true", "--property", "parse.headers=true"];
    kafka.produce(&format!("{topic}-dlt"), &parse, &letter);
    let replay = ["dead-letter", "replay", "--topic", &topic, "--cause", "LateException", "--execute"];
    assert_eq!(kafka.run_json(&replay), json!({ "replayed": 1, "executed": true }));
    let records =
        kafka.run_json_lines(&["consume", "--topic", &topic, "--from-beginning", "--max-messages", "1"]);
    let headers = records[0]["headers"].to_string();
    assert!(
        headers.contains("shop") && !headers.contains("kafka_") && !headers.contains("retry_topic"),
        "{headers}"
    );
}

/// The last letter has no JSON. It stays, and the replay says so.
#[test]
fn a_replay_can_change_the_letters() {
    let kafka = Kafka::start();
    let topic = start(&kafka);
    kafka.produce(&format!("{topic}-dlt"), &[], "not JSON\n");
    let replay = ["dead-letter", "replay", "--topic", &topic, "--transform", "{n: .}"];
    let (preview, _) = kafka.run(&replay, 0);
    assert!(preview.contains("before  2\n  after   {\"n\":2}\n") && preview.contains("error "), "{preview}");

    let (_, error) = kafka.run(&[&replay[..], &["--execute"]].concat(), 1);
    assert!(error.contains("4 dead letters were replayed") && error.contains("not JSON"), "{error}");
    assert_eq!(counts(&kafka, &topic), [("unknown".to_owned(), 1)]);
    let values = kafka.run_ok(&["consume", "--topic", &topic, "--from-beginning", "--max-messages", "4"]);
    assert_eq!(values, "{\"n\":1}\n{\"n\":2}\n{\"n\":3}\n{\"n\":4}\n");
    let (_, error) = kafka.run(&["dead-letter", "replay", "--topic", &topic, "--transform", ".a |"], 2);
    assert!(error.contains("the filter is not valid"), "{error}");
}

/// Whoever may write to some dead-letter topic could otherwise change coupons with a replay by an operator.
#[test]
fn a_letter_cannot_return_to_a_topic_of_dibs_from_another_dead_letter_topic() {
    let kafka = Kafka::start();
    let topic = start(&kafka);
    let forged = "kafka_dlt-original-topic:dibs.claims\tstolen\n";
    kafka.produce(&format!("{topic}-dlt"), &["--property", "parse.headers=true"], forged);
    let (_, error) = kafka.run(&["dead-letter", "replay", "--topic", &topic, "--execute"], 1);
    assert!(error.contains("4 dead letters were replayed"), "{error}");
    assert!(error.contains("claims to come from dibs.claims"), "{error}");
}

#[test]
fn dropped_letters_are_not_shown_again() {
    let kafka = Kafka::start();
    let topic = start(&kafka);
    let shown = kafka.run_json(&["dead-letter", "show", "--topic", &topic, "--key", "lee"]);
    assert_eq!((&shown[0]["value"], &shown[0]["message"]), (&json!("2"), &json!("no balance")));
    kafka.run_ok(&["dead-letter", "drop", "--topic", &topic, "--key", "lee", "--execute"]);
    assert_eq!(counts(&kafka, &topic), [("java.net.SocketTimeoutException".to_owned(), 3)]);
    let by_header = ["dead-letter", "show", "--topic", &topic, "--header", "shop=7"];
    assert_eq!(kafka.run_json(&by_header).as_array().unwrap().len(), 1);
}

#[test]
fn a_topic_without_dead_letters_is_reported() {
    let kafka = Kafka::start();
    let topic = kafka.create_topic(1);
    let (_, error) = kafka.run(&["dead-letter", "list", "--topic", &topic], 1);
    assert!(error.contains("there is no") && error.contains("-dlt"), "{error}");
    kafka.run(&["dead-letter", "list", "--since", "yesterday"], 2);
}

/// Headers as Spring writes them, with binary numbers. `prefix` is `kafka_dlt-`, or `kafka_` for retry
/// topics.
fn spring(prefix: &str, topic: &str, offset: u8, timestamp: u8) -> String {
    let long = |number: u8| format!("\0\0\0\0\0\0\0{}", char::from(number));
    let headers = [
        ("topic", topic),
        ("partition", "\0\0\0\0"),
        ("offset", &long(offset)),
        ("timestamp", &long(timestamp)),
    ];
    headers.map(|(name, value)| format!("{prefix}original-{name}:{value}")).join(",")
}

/// Headers as Kafka Connect and Kafka Streams write them.
fn textual(framework: &str, topic: &str, partition: i32, offset: i64) -> String {
    let prefix = format!("__{framework}.errors");
    format!("{prefix}.topic:{topic},{prefix}.partition:{partition},{prefix}.offset:{offset}")
}

fn dead_letter(kafka: &Kafka, topic: &str, suffix: &str, headers: &str, value: &str) {
    kafka.produce(
        &format!("{topic}{suffix}"),
        &["--property", "parse.headers=true"],
        &format!("{headers}\t{value}\n"),
    );
}

/// Returns the number of replayed records.
fn replay(kafka: &Kafka, topic: &str, flags: &[&str]) -> Value {
    kafka.run_json(&[&["dead-letter", "replay", "--topic", topic, "--execute"], flags].concat())["replayed"]
        .take()
}

#[test]
fn a_record_is_replayed_once_across_frameworks_topics_filters_and_runs() {
    let kafka = Kafka::start();
    let topic = kafka.create_topic(1);
    let headers = spring("kafka_dlt-", &topic, 7, 1);
    dead_letter(&kafka, &topic, "-dlt", &format!("{headers},{TIMEOUT}"), "[1]");
    dead_letter(&kafka, &topic, "-dlt", &format!("{headers},{TIMEOUT}"), "[ 1 ]");
    dead_letter(&kafka, &topic, "-mail-dlt", &spring("kafka_", &topic, 7, 1), "[1.0]");
    dead_letter(&kafka, &topic, "-dlq", &textual("connect", &topic, 0, 7), "[1]");
    assert_eq!(replay(&kafka, &topic, &["--cause", "Timeout", "--transform", ". + [2]"]), 1);
    dead_letter(&kafka, &topic, "-late-dlq", &textual("streams", &topic, 0, 7), "[1]");
    assert_eq!(replay(&kafka, &format!("{topic}-late-dlq"), &[]), 0);
    assert_eq!(counts(&kafka, &topic), []);

    // The replayed record fails again, at its new offset.
    dead_letter(&kafka, &topic, "-dlt", &spring("kafka_dlt-", &topic, 8, 2), "[1,2]");
    assert_eq!(replay(&kafka, &topic, &["--transform", ". + [3]"]), 1);
    let values = kafka.run_ok(&["consume", "--topic", &topic, "--from-beginning", "--max-messages", "2"]);
    assert_eq!(values, "[1,2]\n[1,2,3]\n");
}

#[test]
fn different_records_are_never_merged() {
    let kafka = Kafka::start();
    let topic = kafka.create_topic(2);
    let letters = [
        (spring("kafka_dlt-", &topic, 1, 1), "same"),
        (spring("kafka_dlt-", &topic, 2, 1), "same"),
        (spring("kafka_dlt-", &topic, 1, 2), "same"),
        (spring("kafka_dlt-", &kafka.create_topic(1), 1, 1), "same"),
        (textual("connect", &topic, 1, 1), "same"),
        (textual("connect", &topic, 1, 1), "other"),
        (textual("streams", &topic, -1, -1), "same"),
        (textual("streams", &topic, -1, -1), "same"),
        (TIMEOUT.into(), "same"),
        (TIMEOUT.into(), "same"),
    ];
    for (headers, value) in &letters {
        dead_letter(&kafka, &topic, "-dlt", headers, value);
    }
    // It belongs to a topic with a longer name, and is not selected.
    dead_letter(&kafka, &topic, "-eu-dlt", TIMEOUT, "same");
    assert_eq!(replay(&kafka, &topic, &[]), letters.len());
}

#[test]
fn a_drop_leaves_the_dead_letter_of_another_group() {
    let kafka = Kafka::start();
    let topic = kafka.create_topic(1);
    for cause in [TIMEOUT, REFUSED] {
        dead_letter(&kafka, &topic, "-dlt", &format!("{},{cause}", spring("kafka_dlt-", &topic, 7, 1)), "1");
    }
    kafka.run_ok(&["dead-letter", "drop", "--topic", &topic, "--cause", "Timeout", "--execute"]);
    assert_eq!(replay(&kafka, &topic, &[]), 1);
}

#[test]
fn a_dry_run_names_the_failed_running_and_stopped_groups_of_the_topic() {
    let kafka = Kafka::start();
    let topic = kafka.create_topic(1);
    let [running, stopped, unrelated] = ["running", "stopped", "unrelated"].map(unique_name);
    for (group, topic) in [(&stopped, &topic), (&unrelated, &kafka.create_topic(1))] {
        kafka.run_ok(&[
            "group",
            "reset-offsets",
            "--group",
            group,
            "--topic",
            topic,
            "--to-earliest",
            "--execute",
        ]);
    }
    let _consumer =
        RunningCommand::start(kafka.command(&["consume", "--topic", &topic, "--group", &running]));
    dead_letter(&kafka, &topic, "-dlt", "kafka_dlt-original-consumer-group:failed", "1");
    let dry_run = ["dead-letter", "replay", "--topic", &topic];
    wait_until("the consumer has joined", || kafka.run(&dry_run, 0).0.contains(&running).then_some(()));
    let expected = [("failed", 1), (&running, 0), (&stopped, 0)]
        .map(|(group, count)| json!({"topic": topic, "group": group, "dead_letters": count}));
    assert_eq!(kafka.run_json(&dry_run)["consumer_groups"], json!(expected));
}

#[test]
fn a_time_without_a_zone_is_reported_as_utc() {
    let kafka = Kafka::start();
    for flag in ["--since", "--until"] {
        let stderr = |time, code| kafka.run(&["dead-letter", "list", flag, time], code).1;
        assert!(stderr("2026-07-01T12:00", 0).contains("read as UTC"));
        assert_eq!(stderr("2026-07-01T12:00+09:00", 0), "");
        assert!(stderr("noon", 2).contains(&dibs_api::Time::parse("noon").unwrap_err()));
    }
}

#[test]
fn a_replay_of_a_part_of_a_topic_name_fails() {
    let kafka = Kafka::start();
    let topic = start(&kafka);
    for (command, code) in [("replay", 1), ("drop", 0)] {
        let (_, error) = kafka.run(&["dead-letter", command, "--topic", &topic[2..], "--execute"], code);
        assert!(error.contains(&format!("Did you mean {topic}?")), "{error}");
    }
}
