//! Tests of timed scripts in a simulated crowd.

use std::assert_matches;

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    server::{Server, run_dibs},
};

/// Runs a demo of 90 people and 10 scripts, and returns its report.
fn demo(more: &str) -> Value {
    let line = format!("demo --crowd --json --users 90 --scripts 10 {more}");
    let output = run_dibs(&line.split(' ').collect::<Vec<_>>());
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["report"].take()
}

#[test]
fn scripts_win_everything_in_the_order_of_arrival() {
    let report = demo("--stock 20 --accounts 3");
    assert_eq!(
        report["scripts"],
        json!({"count": 10, "accounts": 3, "wins": 20, "won": 20, "fair_share": 2.0})
    );
}

#[test]
fn a_draw_gives_people_a_chance_against_scripts() {
    let report = demo("--stock 30 --accounts 3 --draw");
    assert_eq!(
        [&report["issued"], &report["scripts"]["wins"], &report["outcomes"]["waitlisted"]],
        [30, 30, 120]
    );
    // Chance gives the scripts all 30 once in 10^28 runs.
    assert!(report["scripts"]["won"].as_u64() < Some(30), "{report}");
}

#[test]
fn a_script_with_one_identity_enters_a_draw_once() {
    let report = demo("--stock 30 --accounts 10 --draw --one-per-identity");
    assert_eq!(report["outcomes"], json!({"waitlisted": 100, "limit_reached": 90}));
    assert_matches!(report["scripts"]["won"].as_u64(), Some(0..=10), "{report}");
}

#[test]
fn a_rush_does_not_draw_a_campaign_that_it_has_not_created() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let opens_at = (jiff::Timestamp::now() + jiff::SignedDuration::from_secs(2)).to_string();
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5, "opens_at": opens_at, "draw_seconds": 600}))
        .expect_status(201);
    let line =
        format!("rush --url {} --campaign c --mode crowd --users 9 --scripts 1 --patience 1h", server.url());
    let output = run_dibs(&line.split(' ').collect::<Vec<_>>());
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("the share of the bots is unknown"),
        "{output:?}"
    );
    assert_eq!(api.get("/v1/campaigns/c").expect_status(200)["draw"]["state"], "open");
}

#[test]
fn a_rehearsal_with_scripts_has_the_draw_of_its_campaign() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let definition = json!({"id": "c", "stock": 200, "opens_at": "2099-01-01T00:00:00Z", "draw_seconds": 10});
    api.post("/v1/campaigns", &definition).expect_status(201);
    let rehearse =
        |scripts: u64| api.post("/v1/campaigns/c/rehearsal", &json!({"users": 30, "scripts": scripts}));
    rehearse(0).expect_problem(422, "invalid_request");
    let shown = rehearse(10).expect_status(200);
    assert_eq!(shown["result"]["exact"], true, "{shown}");
    assert_eq!(
        shown["result"]["scripts"],
        json!({"count": 10, "won": 10, "fair_share": 10.0, "has_draw": true})
    );
}
