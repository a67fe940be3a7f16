//! Tests of sagas in a server: the API, the command line, and the coupon of a failed saga.

mod accounts;
mod books;
mod outages;
mod queues;
mod services;
mod starts;
mod wins;

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::support::{
    checks::{Kind, see_in},
    commands::expect_exit,
    contract::{Api, Coverage},
    producer::{Producer, message},
    saga_shop::documented_definition,
    server::{ADMIN_KEY, Server, run_dibs, wait_until},
};

const DEFINITIONS: &str = r#"
[saga.fulfil]
start = { topic = "dibs.coupons", type = "issued", campaigns.field = "campaign", grants = true, replacements = true }
reply.success.field = "ok"
step = [{ name = "charge", command = "payments.commands", compensate = false, timeout = "1h" }]
failed = { coupon = "cancel" }
"#;

/// Starts a server with sagas. Returns the folder of the definitions, too.
fn start() -> (Server, tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("sagas.toml");
    std::fs::write(&file, DEFINITIONS).unwrap();
    (Server::start(&["--admin-key", ADMIN_KEY, "--sagas", file.to_str().unwrap()]), folder, file)
}

/// The warnings of `dibs saga check` about valid definitions.
fn warnings(definitions: &str) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, definitions).unwrap();
    expect_exit(&run_dibs(&["saga", "check", file.path().to_str().unwrap()]), 0)
}

/// Calls the operations for sagas until every documented response has occurred.
pub(crate) fn call_saga_operations(coverage: &Coverage) {
    let (server, _folder, _) = start();
    let api = Api::with_coverage(&server.address, coverage);
    let coupon = json!({"campaign": "summer", "user": "u-1", "rank": 1});
    let saga = wait_until("the sagas run", || {
        let response = api.post_with_key("/v1/sagas/fulfil", "a", &coupon);
        (response.status != 503).then(|| response.expect_status(201))
    });
    assert_eq!((&saga["id"], &saga["state"]), (&json!("fulfil:a"), &json!("running")));
    api.post_with_key("/v1/sagas/fulfil", "a", &coupon).expect_status(200);
    let another = json!({"campaign": "summer", "user": "u-1", "rank": 2});
    api.post_with_key("/v1/sagas/fulfil", "a", &another).expect_problem(422, "idempotency_key_reused");
    api.post("/v1/sagas/fulfil", &coupon).expect_status(201);
    api.post("/v1/sagas/other", &coupon).expect_problem(404, "unknown_saga");
    let shown = api.get_as_admin("/v1/sagas/fulfil:a").expect_status(200);
    assert_eq!((&shown["input"], &shown["history"][0]["event"]), (&coupon, &json!("sent")));
    api.get_as_admin("/v1/sagas/fulfil:b").expect_problem(404, "unknown_saga");
    for order in ["a", "fulfil:a"] {
        let person = api.get_as_admin(&format!("/v1/people?find={order}")).expect_status(200);
        assert_eq!(
            (&person["found_by"], &person["user"], &person["orders"][0]["id"]),
            (&json!("order"), &json!("u-1"), &json!("fulfil:a"))
        );
    }

    let first = api.get_as_admin("/v1/sagas?limit=1&state=running&step=charge").expect_status(200);
    assert_eq!((&first["matching"], &first["sagas"][0]["id"]), (&json!(2), &json!("fulfil:a")));
    let next = format!("/v1/sagas?after={}", first["next"].as_str().unwrap());
    assert_eq!(api.get_as_admin(&next).expect_status(200)["matching"], 1);
    for wrong in ["limit=0", "state=lost", "after=x", "other=1"] {
        api.get_as_admin(&format!("/v1/sagas?{wrong}")).expect_problem(422, "invalid_request");
    }

    let change = |body: Value| api.post("/v1/sagas", &body);
    let paused = change(json!({"action": "pause", "topic": "payments.commands"})).expect_status(200);
    assert_eq!(paused["paused_topics"][0]["topic"], "payments.commands");
    change(json!({"action": "resume", "topic": "payments.commands"})).expect_status(200);
    let dry = change(json!({"action": "done", "older_than_seconds": 0, "dry_run": true})).expect_status(200);
    assert_eq!((&dry["matching"], &dry["sagas"][0]["state"]), (&json!(2), &json!("running")));
    let done = change(json!({"action": "done", "id": "fulfil:a"})).expect_status(200);
    assert_eq!(done["sagas"][0]["state"], "completed");
    assert_eq!(change(json!({"action": "retry", "id": "fulfil:a"})).expect_status(200)["matching"], 0);
    change(json!({"action": "retry", "id": "none"})).expect_problem(404, "unknown_saga");
    for wrong in [json!({"action": "restart"}), json!({"action": "retry", "state": 1}), json!({"id": "a"})] {
        change(wrong).expect_problem(422, "invalid_request");
    }
}

#[test]
fn the_coupon_of_a_failed_saga_goes_to_the_next_user_unless_it_was_replaced() {
    let (server, _folder, _) = start();
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "summer", "stock": 1, "waitlist": 5})).expect_status(201);
    api.claim("summer", "first").expect_status(201);
    api.claim("summer", "second").expect_status(202);
    let url = server.url();
    let saga = |args: &[&str]| {
        let out = run_dibs(&[&["saga"], args, &["--url", &url, "--admin-key", ADMIN_KEY]].concat());
        assert!(out.status.success(), "{out:?}");
        String::from_utf8(out.stdout).unwrap()
    };
    server.wait_for_log("running sagas");
    // The event of the coupon starts the saga. Its id ends with the rank.
    let id = wait_until("the coupon starts a saga", || {
        saga(&["list"]).split_whitespace().find(|word| word.ends_with("-00000001")).map(str::to_owned)
    });
    assert!(saga(&["compensate", "--state", "running"]).contains("applies to 1 sagas"));
    assert_eq!(saga(&["compensate", "--state", "running", "--execute"]), "compensate: 1 of 1 sagas\n");
    wait_until("the saga is compensated", || saga(&["list"]).contains("compensated").then_some(()));
    let next = api.get_as_admin("/v1/campaigns/summer/claims/second").expect_status(200);
    assert_eq!(next["state"], "won", "{next}");
    let history = saga(&["show", &id]);
    assert!(history.contains("aborted") && history.contains("coupon"), "{history}");
    assert_eq!(saga(&["pause", "payments.commands"]), "paused payments.commands\n");

    let id = wait_until("the next coupon starts a saga", || {
        saga(&["list"]).split_whitespace().find(|word| word.ends_with("-00000002")).map(str::to_owned)
    });
    let transfer = json!({"grant_reason": "transfer", "replaces_rank": 2});
    crate::support::staff::grant(&api, "summer", "third", &transfer).expect_status(200);
    api.post("/v1/sagas", &json!({"action": "compensate", "id": id})).expect_status(200);
    wait_until("the replaced coupon is refused", || {
        saga(&["show", &id]).contains("replaced by rank 3").then_some(())
    });
}

#[test]
fn the_saga_of_the_docs_is_rejected_without_each_declaration_and_gets_its_line() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    let definition = documented_definition("saga.md");
    for (line, expected, code_if_accepted) in [
        ("reply.success", ["The step ship of the saga fulfil", "`reply.success = {"], 2),
        (
            "campaigns =",
            ["The saga fulfil", r#"`campaigns = { field = "data.saga", equals = "fulfil" }`"#],
            2,
        ),
        ("grants =", ["The saga fulfil", "`grants = false`"], 2),
        ("replacements =", ["The saga fulfil", "`replacements = false`"], 2),
        ("compensate", ["fulfil cannot undo charge, ship", "--accept saga_compensation_undeclared"], 0),
    ] {
        std::fs::write(&file, definition.replace(&format!("\n{line}"), "\n#")).unwrap();
        for command in [&["saga", "check", path][..], &["serve", "--print-config", "--sagas", path]] {
            let error = expect_exit(&run_dibs(command), 2);
            assert!(expected.iter().all(|text| error.contains(text)), "{line}: {error}");
            let accepting = [command, &["--accept", "saga_compensation_undeclared"]].concat();
            expect_exit(&run_dibs(&accepting), code_if_accepted);
        }
    }

    let check = || String::from_utf8(run_dibs(&["saga", "check", path]).stderr).unwrap();
    let seen = see_in(&check(), Kind::SagaCompensationUndeclared);
    std::fs::write(
        &file,
        definition.replace("step]]", "step]]\ncompensate = false").replace("\ncompensate = \"", "\n#"),
    )
    .unwrap();
    seen.ends_in(&check());
}

#[test]
fn invalid_definitions_stop_the_server_with_line_and_reason() {
    let (_server, _folder, file) = start();
    let path = file.to_str().unwrap();
    assert!(run_dibs(&["saga", "check", path]).status.success());
    let drawn = String::from_utf8(run_dibs(&["saga", "draw", path]).stdout).unwrap();
    assert!(drawn.contains("flowchart TD"), "{drawn}");
    std::fs::write(&file, DEFINITIONS.replace("1h", "soon")).unwrap();
    for args in [&["saga", "check", path][..], &["serve", "--sagas", path]] {
        let out = run_dibs(args);
        let error = String::from_utf8(out.stderr).unwrap();
        assert_eq!(out.status.code(), Some(2), "{error}");
        assert!(error.contains("line 5: \"soon\" is not a duration"), "{error}");
    }
}

#[test]
fn only_events_to_other_addresses_than_the_log_get_a_warning() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, DEFINITIONS.replace("dibs.coupons", "wins")).unwrap();
    let secret = "ab".repeat(32);
    let serve = ["serve", "--print-config", "--sagas", file.path().to_str().unwrap(), "--secret", &secret];
    let flags = ["--ledger", "postgres://127.0.0.1/shop", "--events", "kafka://127.0.0.1:1/wins"];
    for (log, warns) in [
        ("kafka://127.0.0.1:2,127.0.0.1:1", false),
        ("postgres://127.0.0.1/shop", false),
        ("kafka://127.0.0.1:2", true),
        ("folder", true),
    ] {
        let message = expect_exit(&run_dibs(&[&serve[..], &flags, &["--log", log]].concat()), 0);
        assert_eq!(message.contains("needs --events wins"), warns, "{log}: {message}");
    }
}

#[test]
fn the_check_and_the_server_report_a_start_that_cannot_occur() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    for (topic, kind, events, code, expected) in [
        ("dibs.coupons", "won", "dibs.coupons", 2, Some("The types are created")),
        ("dibs.coupons", "isued", "dibs.coupons", 2, Some(r#"Did you mean "issued"?"#)),
        ("dibs.coupon", "issued", "dibs.coupons", 0, Some("Did you mean dibs.coupons?")),
        ("dibs.orders", "paid", "dibs.coupons", 0, Some("no events to dibs.orders")),
        ("dibs.coupons", "issued", "off", 0, Some("needs --events dibs.coupons")),
        ("shop", "paid", "shop", 0, Some("no coupon event has the type")),
        ("dibs.coupon", "issued", "dibs.{aggregatetype}", 0, None),
        ("dibs.coupons", "round_opened", "dibs.coupons", 0, None),
        ("orders", "won", "dibs.coupons", 0, None),
    ] {
        let mut definition = DEFINITIONS.replace("dibs.coupons", topic).replace("issued", kind);
        if kind != "issued" {
            definition = definition.replace(", grants = true, replacements = true", "");
        }
        std::fs::write(&file, definition).unwrap();
        for command in [&["saga", "check"][..], &["serve", "--print-config", "--sagas"]] {
            let message = expect_exit(&run_dibs(&[command, &[path, "--events", events]].concat()), code);
            let is_expected = expected.map_or(!message.contains("start"), |text| message.contains(text));
            assert!(is_expected, "{command:?} {topic} {kind}: {message}");
        }
    }
}

#[test]
fn a_command_topic_exists_from_the_start_and_can_be_created_until_it_is_used() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("sagas.toml");
    let steps = "[{ name = 'a', command = 'more', compensate = 'fewer' }, { name = 'b', command = 'used', compensate = false }]";
    std::fs::write(&file, format!("[saga.bill]\nreply.success.field = 'ok'\nstep = {steps}")).unwrap();
    let flags = [
        "--kafka-listen",
        "127.0.0.1:0",
        "--kafka-set",
        "num.partitions=2",
        "--sagas",
        file.to_str().unwrap(),
    ];
    drop(Server::start_in(folder.path(), &flags));
    let mut server = Server::start_in(folder.path(), &flags);
    let address = server.kafka_address();
    let run = |command: String, code| {
        let line = format!("topic {command} --json --bootstrap-server {address}");
        let output = run_dibs(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        output.stdout
    };
    let describe = |topic| {
        serde_json::from_slice::<Value>(&run(format!("describe --topic {topic}"), 0)).unwrap()[0].take()
    };
    for (topic, partitions) in [("more", 3), ("fewer", 1)] {
        assert_eq!(describe(topic)["partition_count"], 2);
        run(format!("create --topic {topic} --partitions {partitions} --config retention.ms=60000"), 0);
        run(format!("create --topic {topic}"), 1);
        let created = describe(topic);
        assert_eq!(created["partition_count"], partitions);
        assert_eq!(created["configs"]["retention.ms"], "60000");
    }
    Producer::connect(&address).send("used", [message("{}")]);
    run("create --topic used --partitions 1".into(), 1);
}
