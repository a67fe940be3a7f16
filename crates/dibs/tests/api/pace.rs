//! Paced winners: the race ends at once, and wins are admitted at a rate.

use std::collections::HashSet;

use serde_json::{Value, json};

use crate::support::{
    checks::{Kind, check, see},
    contract::{Api, Coverage},
    events::{header, read_events},
    ledger::wait_for_exact_ledger,
    server::{ADMIN_KEY, Server, fixture, run_dibs, wait_until},
    tokens::{hs256, token, valid_claims},
};

fn set_pace(api: &Api<'_>, pace: Option<u32>) {
    api.post("/v1/campaigns/summer/change", &json!({"pace_per_minute": pace})).expect_status(200);
}

fn wait_for_turn(api: &Api<'_>, user: &str) -> Value {
    wait_until("the win is admitted", || {
        let win = api.get(&format!("/v1/campaigns/summer/claims/{user}")).expect_status(200);
        (win["state"] != "queued").then_some(win)
    })
}

/// A crash can repeat the events that were just sent. They keep their ids.
fn read_distinct_events(kafka: &str, count: usize) -> Vec<Value> {
    let mut records = count;
    loop {
        let mut events = read_events(kafka, records);
        let mut ids = HashSet::new();
        events.retain(|event| ids.insert(header(event, "ce_id").to_string()));
        if events.len() == count {
            return events;
        }
        records += count - events.len();
    }
}

/// A queued win cannot be paid, and its deadline starts with its turn.
pub(crate) fn check_responses(coverage: &Coverage) {
    let server = Server::start(&["--test-clock"]);
    let api = Api::with_coverage(&server.address, coverage);
    api.post(
        "/v1/campaigns",
        &json!({"id": "summer", "stock": 1, "hold_seconds": 600, "pace_per_minute": 0}),
    )
    .expect_status(201);
    assert_eq!(api.claim("summer", "kim").expect_status(201)["confirm_by"], Value::Null);
    let confirm = || api.post("/v1/campaigns/summer/claims/kim/confirm", &json!({"order": "A-1"}));
    confirm().expect_problem(425, "queued");
    api.post("/v1/campaigns/summer/claims/kim/extend", &json!({"hold_seconds": 60}))
        .expect_problem(425, "queued");
    api.advance(7_200);
    set_pace(&api, Some(1));
    assert_eq!(wait_for_turn(&api, "kim")["state"], "held");
    assert!(confirm().expect_status(200)["code"].is_string());
}

#[test]
fn a_queued_win_survives_a_crash_and_gets_code_row_and_event_at_its_turn() {
    let (folder, args) = (tempfile::tempdir().unwrap(), ["--kafka-listen", "127.0.0.1:0"]);
    let mut server = Server::start_in(folder.path(), &args);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "summer", "stock": 2, "waitlist": 1, "pace_per_minute": 0}))
        .expect_status(201);
    for (number, user) in [(1, "ann"), (2, "bob")] {
        let win = api.claim("summer", user).expect_status(201);
        assert_eq!(json!([win["state"], win["queue_number"], win["code"]]), json!(["queued", number, null]));
    }
    api.claim("summer", "eve").expect_status(202);
    api.claim("summer", "late").expect_problem(409, "sold_out");
    api.post("/v1/campaigns/summer/claims/ann/cancel", &Value::Null).expect_status(200);
    server.kill();

    let mut server = Server::start_in(folder.path(), &args);
    let (api, kafka) = (Api::new(&server.address), server.kafka_address());
    assert_eq!(api.claim("summer", "eve").expect_status(200)["queue_number"], 3);
    assert_eq!(wait_for_exact_ledger(&api)["rows"], 0);
    let status = api.get("/v1/campaigns/summer/status").expect_status(200);
    assert_eq!(json!([status["pace_per_minute"], status["admitted"]]), json!([0, 1]));
    let change = ["campaign", "change", "summer", "--pace-per-minute", "unlimited", "--url", &server.url()];
    assert!(run_dibs(&change).status.success());
    assert!(wait_for_turn(&api, "eve")["code"].is_string());
    assert_eq!(wait_for_exact_ledger(&api)["rows"], 2);
    let events = read_distinct_events(&kafka, 7);
    let kinds = Vec::from_iter(events.iter().map(|event| header(event, "ce_type")));
    assert_eq!(kinds, ["created", "opened", "sold_out", "changed", "promoted", "issued", "issued"]);
}

#[test]
fn valid_days_count_from_the_admission() {
    const DAY: i64 = 86_400;
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let campaign = json!({"id": "summer", "stock": 1, "valid_days": 1, "unused_coupons": "return", "pace_per_minute": 0});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    assert!(check(&server, "summer", Kind::Pace).is_null());
    api.claim("summer", "kim").expect_status(201);

    api.advance(3 * DAY);
    let win = || api.get("/v1/campaigns/summer/claims/kim").expect_status(200);
    assert_eq!([&win()["state"], &win()["valid_until"]], [&json!("queued"), &Value::Null]);

    let earliest = api.time_in(DAY);
    set_pace(&api, Some(60));
    let coupon = wait_for_turn(&api, "kim");
    assert_eq!(coupon["state"], "won");
    assert!(
        (earliest..=api.time_in(DAY)).contains(&coupon["valid_until"].as_str().unwrap().to_owned()),
        "{coupon}"
    );

    api.advance(DAY / 2);
    assert_eq!(win()["state"], "won");
    api.advance(DAY);
    assert_eq!(win()["state"], "expired");
}

#[test]
fn the_checks_warn_if_coupons_expire_before_their_turn() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let tomorrow = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(24);
    let campaign = json!({"id": "summer", "stock": 10_000, "valid_until": format!("{tomorrow:.3}")});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    for (pace, warns) in [(Some(6), true), (Some(8), false), (Some(0), true), (None, false)] {
        set_pace(&api, pace);
        assert_eq!(!check(&server, "summer", Kind::Pace).is_null(), warns, "{pace:?}");
    }
}

#[test]
fn the_checks_ask_for_tokens_that_outlast_the_wait() {
    let server = Server::start(&[
        "--admin-key",
        ADMIN_KEY,
        "--jwt-user-claim=sub",
        "--jwt-hmac-secret-file",
        &fixture("hs256.txt"),
    ]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "summer", "stock": 6_000, "pace_per_minute": 100}))
        .expect_status(201);
    let seen = see(&server, Kind::TokenLifetime).saying("4200 s");
    for (seconds, warns) in [(3_600, true), (7_200, false)] {
        let mut claims = valid_claims("kim");
        claims["exp"] = (jiff::Timestamp::now().as_second() + seconds).into();
        crate::support::links::call(
            &api,
            &token("HS256", &claims, &hs256()),
            "GET",
            "/v1/campaigns/summer/claims/me",
        )
        .expect_status(404);
        assert_eq!(!check(&server, "summer", Kind::TokenLifetime).is_null(), warns, "{seconds} s");
    }
    seen.ends(&server);
}

#[test]
fn a_rehearsal_verifies_the_pace_and_then_all_coupons() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "summer", "stock": 50, "pace_per_minute": 12}))
        .expect_status(201);
    let result =
        api.post("/v1/campaigns/summer/rehearsal", &json!({"users": 100})).expect_status(200)["result"]
            .take();
    assert_eq!(result["pace"], json!({"per_minute": 12, "kept": true}));
    assert_eq!(json!([result["exact"], result["won"]]), json!([true, 50]));
}
