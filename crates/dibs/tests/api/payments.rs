//! What goes wrong around a payment: a declined card, an offer at night, a lost response and an outage.

use std::fs;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::support::{contract::Api, http::Response, ledger::wait_for_exact_ledger, server::Server};

fn act(api: &Api<'_>, user: &str, action: &str) -> Response {
    api.post(
        &format!("/v1/campaigns/c/claims/{user}/{action}"),
        &json!({"order": (action == "confirm").then_some(user)}),
    )
}

#[test]
fn a_buyer_whose_card_was_declined_can_reserve_again() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5, "hold_seconds": 600})).expect_status(201);
    api.claim("c", "kim").expect_status(201);
    act(&api, "kim", "cancel").expect_status(200);
    assert_eq!(api.claim("c", "kim").expect_status(201)["state"], "held");
    for action in ["confirm", "cancel"] {
        api.post(&format!("/v1/campaigns/c/claims/kim/{action}"), &json!({"rank": 2, "order": "A-1"}))
            .expect_status(200);
    }
    assert_eq!(api.claim("c", "kim").expect_status(200)["state"], "cancelled", "a paid coupon still counts");
}

#[test]
fn an_offer_to_the_waitlist_lasts_through_the_night() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let definition =
        json!({"id": "c", "stock": 1, "hold_seconds": 600, "waitlist": 30, "offer_seconds": 43_200});
    api.post("/v1/campaigns", &definition).expect_status(201);
    let statuses = ["first", "asleep", "next"].map(|user| api.claim("c", user).status);
    assert_eq!(statuses, [201, 202, 202]);
    api.advance(8 * 3_600);
    act(&api, "first", "confirm").expect_problem(409, "expired");
    act(&api, "asleep", "confirm").expect_status(200);
}

#[test]
fn a_retry_returns_its_win_although_the_facts_have_changed() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9, "require": {"stickers": {"min": 17}}}))
        .expect_status(201);
    let claim = |user: &str, key: &str, facts: Value| {
        api.post_with_key("/v1/campaigns/c/claims", key, &json!({"user": user, "facts": facts}))
    };
    let win = claim("kim", "k", json!({"stickers": 17})).expect_status(201);
    for facts in [json!({"stickers": 0}), json!({})] {
        assert_eq!(claim("kim", "k", facts.clone()).expect_status(200)["code"], win["code"]);
        claim("kim", "other", facts.clone()).expect_problem(403, "not_eligible");
        claim("lee", "k", facts).expect_problem(403, "not_eligible");
    }
}

#[test]
fn reservations_get_the_time_of_a_crash_back_once() {
    let (folder, args) = (tempfile::tempdir().unwrap(), ["--test-clock"]);
    let mut server = Server::start_in(folder.path(), &args);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 2, "hold_seconds": 6_000})).expect_status(201);
    for user in ["pays", "leaves"] {
        api.claim("c", user).expect_status(201);
    }
    // The log has no record of these 5,000 s, and the data directory says that the server was down for the
    // last 4,000 s.
    api.advance(5_000);
    server.kill();
    fs::write(
        folder.path().join("last-seen"),
        (Timestamp::now() - SignedDuration::from_secs(4_000)).to_string(),
    )
    .unwrap();
    let mut server = Server::start_in(folder.path(), &args);
    server.wait_for_log("the log has recorded an outage");
    server.kill();

    let server = Server::start_in(folder.path(), &args);
    let api = Api::new(&server.address);
    api.advance(4_500);
    act(&api, "pays", "confirm").expect_status(200);
    api.advance(1_000);
    act(&api, "leaves", "confirm").expect_problem(409, "expired");
    wait_for_exact_ledger(&api);
}
