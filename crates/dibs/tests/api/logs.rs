//! What a server writes to stderr.

use serde_json::{Value, json};

use crate::support::{
    commands::expect_exit,
    contract::Api,
    ledger::shop,
    server::{Server, run_dibs},
};

/// A debug message of `dibs_server`.
const RECOVERED: &str = "recovered";

fn parse_lines(log: &str) -> Vec<Value> {
    log.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// Starts and stops a server, and returns its log.
fn log_with(env: &[(&str, &str)]) -> String {
    let folder = tempfile::tempdir().unwrap();
    let mut log = String::new();
    // Only the second start finds a log.
    for _ in 0..2 {
        let mut server = Server::start_with_env(folder.path(), &[], env);
        assert!(server.stop().success());
        log += &server.log();
    }
    log
}

#[test]
fn rust_log_with_dibs_selects_the_messages_of_the_server() {
    let log = log_with(&[("RUST_LOG", "dibs=debug")]);
    assert!(log.contains(&format!("Z DEBUG {RECOVERED} found=")), "{log}");
    assert!(!log_with(&[]).contains(" DEBUG "));
}

#[test]
fn each_line_of_a_json_log_is_an_object() {
    let lines = parse_lines(&log_with(&[("DIBS_LOG_FORMAT", "json"), ("RUST_LOG", "debug")]));
    for line in &lines {
        assert!(line["timestamp"].as_str().unwrap().parse::<jiff::Timestamp>().is_ok(), "{line}");
    }
    let line = lines.iter().find(|line| line["message"] == RECOVERED).unwrap();
    assert_eq!((&line["level"], &line["target"]), (&"DEBUG".into(), &"dibs_server::data".into()));
    let line = lines.iter().find(|line| line["message"] == "listening").unwrap();
    assert!(line["fields"]["address"].as_str().unwrap().starts_with("127.0.0.1:"), "{line}");
}

#[test]
fn the_last_error_has_the_format_of_the_log() {
    let fail = |format| expect_exit(&run_dibs(&["serve", "--config", "no\nfile", "--log-format", format]), 2);
    let (text, lines) = (fail("text"), parse_lines(&fail("json")));
    let [line] = &lines[..] else { panic!("{lines:?}") };
    assert_eq!(line["level"], "ERROR");
    assert_eq!(format!("dibs: {}\n", line["message"].as_str().unwrap()), text);
}

#[test]
fn a_verbose_server_tells_what_waits_and_why_without_naming_anybody() {
    const CUSTOMERS: usize = 300;
    let folder = tempfile::tempdir().unwrap();
    let (db, table) = shop(folder.path());
    db.execute_batch(
        "CREATE TRIGGER members BEFORE INSERT ON member_coupon WHEN NEW.member_id = 777000000 \
         BEGIN SELECT RAISE(ABORT, 'member 777000000 has left'); END",
    )
    .unwrap();
    let server = Server::start_in(folder.path(), &["-v", "--issue-rate", "10/s", "--coupon-table", &table]);
    let api = Api::new(&server.address);
    let definition = json!({"id": "c", "stock": CUSTOMERS, "data": {"policy_id": 17}});
    api.post("/v1/campaigns", &definition).expect_status(201);

    let claim = |number| api.claim("c", &format!("777000{number:03}")).expect_status(201);
    let wins = Vec::from_iter((0..CUSTOMERS).map(claim));
    api.post("/v1/campaigns/c/change", &json!({"stock": 1})).expect_status(409);
    server.wait_for_log("the database rejects a coupon. It waits");
    server.wait_for_log("coupons wait for the ledger");

    let log = server.log();
    let line_with = |text: &str| log.lines().find(|line| line.contains(text)).expect(text);
    assert!(line_with("It waits").contains("has left"), "{log}");
    assert!(line_with("coupons wait for the ledger").contains("rate"), "{log}");
    assert!(line_with("the write was rejected").contains("too_late"), "{log}");

    assert!(!log.contains("777000"), "{log}");
    assert!(wins.iter().all(|win| !log.contains(win["code"].as_str().unwrap())), "{log}");
    assert!(log.lines().count() < CUSTOMERS / 2, "no line is written for each claim: {log}");
}
