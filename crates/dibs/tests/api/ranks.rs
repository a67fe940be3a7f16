//! A request for one of a user's several wins must name it.

use std::{sync::Barrier, thread};

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    folders::{append, write_log},
    http::Response,
    server::Server,
};

fn send(api: &Api<'_>, action: &str, key: &str, body: &Value) -> Response {
    api.post_with_key(&format!("/v1/campaigns/c/claims/kim/{action}"), key, body)
}

fn claim(api: &Api<'_>, key: &str, quantity: u32) -> Response {
    api.post_with_key("/v1/campaigns/c/claims", key, &json!({"user": "kim", "quantity": quantity}))
}

fn state(api: &Api<'_>) -> Value {
    api.get("/v1/campaigns/c/claims/kim").expect_status(200)["state"].take()
}

#[test]
fn a_late_request_without_a_rank_leaves_a_newer_reservation_alone() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let seats = json!({"id": "c", "stock": 9, "hold_seconds": 60, "max_quantity": 4, "per_user_limit": 4});
    api.post("/v1/campaigns", &seats).expect_status(201);
    claim(&api, "one", 1).expect_status(201);
    api.advance(61);
    claim(&api, "four", 4).expect_status(201);

    for (action, body) in [
        ("confirm", json!({"order": "one seat"})),
        ("confirm", json!({"rank": null, "order": "A-1"})),
        ("extend", json!({"hold_seconds": 600})),
        ("cancel", json!({})),
    ] {
        assert_eq!(send(&api, action, "", &body).expect_problem(422, "invalid_request")["field"], "rank");
    }
    send(&api, "confirm", "", &json!({"rank": 1, "order": "A-1"})).expect_problem(409, "expired");
    assert_eq!(state(&api), "held");
    assert_eq!(
        send(&api, "confirm", "", &json!({"rank": 2, "order": "A-1"})).expect_status(200)["quantity"],
        4
    );
}

#[test]
fn a_retry_without_a_rank_finds_its_win_after_a_second_one() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9, "hold_seconds": 600, "per_user_limit": 2}))
        .expect_status(201);
    claim(&api, "first", 1).expect_status(201);
    let payment = json!({"order": "A-1"});
    let requests = [("extend", json!({"hold_seconds": 900})), ("confirm", payment.clone())];
    for (action, body) in &requests {
        send(&api, action, "k", body).expect_status(200);
    }
    claim(&api, "second", 1).expect_status(201);

    for (action, body) in &requests {
        assert_eq!(send(&api, action, "k", body).expect_status(200)["rank"], 1);
    }
    assert_eq!(send(&api, "confirm", "", &payment).expect_status(200)["rank"], 1);
    assert_eq!(state(&api), "held");
}

#[test]
fn a_stored_command_without_a_rank_keeps_its_win_and_can_be_retried() {
    let folder = tempfile::tempdir().unwrap();
    write_log(folder.path(), &[("c", json!({"draw_seconds": 0, "per_user_limit": 2}))], &[""; 0]);
    let commands = [("claim", "a"), ("claim", "b"), ("cancel", "k")]
        .map(|(kind, key)| ("c", json!({"type": kind, "user": "kim", "key": key})));
    append(folder.path(), dibs_flow::real_now().0, &commands);

    let server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    assert_eq!(state(&api), "cancelled");
    assert_eq!(send(&api, "cancel", "k", &json!({})).expect_status(200)["rank"], 2);
    send(&api, "cancel", "other", &json!({})).expect_problem(422, "invalid_request");
    assert_eq!(api.get("/v1/campaigns/c").json()["won"], 1);
}

/// Kim has two coupons, and waits for a third.
fn join_waitlist_with_two_wins(api: &Api<'_>, id: &str) {
    api.post("/v1/campaigns", &json!({"id": id, "stock": 2, "per_user_limit": 3, "waitlist": 1}))
        .expect_status(201);
    for (key, status) in [("a", 201), ("b", 201), ("c", 202)] {
        api.post_with_key(&format!("/v1/campaigns/{id}/claims"), key, &json!({"user": "kim"}))
            .expect_status(status);
    }
}

#[test]
fn leaving_a_waitlist_needs_no_rank() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    join_waitlist_with_two_wins(&api, "c");
    let leave = |key| assert!(send(&api, "cancel", key, &json!({})).expect_status(200)["rank"].is_null());
    let counts = || ["won", "waitlisted"].map(|field| api.get("/v1/campaigns/c").json()[field].take());

    for key in ["k", "k", ""] {
        leave(key);
        assert_eq!(counts(), [2, 0]);
    }
    claim(&api, "d", 1).expect_status(202);
    leave("k");
    assert_eq!(counts(), [2, 1]);
}

#[test]
fn leaving_a_waitlist_cancels_no_win_that_overtakes_it() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    for number in 0..30 {
        let id = format!("c{number}");
        join_waitlist_with_two_wins(&api, &id);

        // The cancellation of rank 1 gives its unit to Kim's place.
        let start = Barrier::new(2);
        let cancel = |body: Value| {
            let api = Api::new(&server.address);
            start.wait();
            api.post(&format!("/v1/campaigns/{id}/claims/kim/cancel"), &body)
        };
        let left = thread::scope(|scope| {
            scope.spawn(|| cancel(json!({"rank": 1})).expect_status(200));
            cancel(json!({}))
        });

        let won = api.get(&format!("/v1/campaigns/{id}")).json()["won"].take();
        assert!(left.json()["rank"].is_null(), "{}", left.text());
        assert!([(200, json!(1)), (422, json!(2))].contains(&(left.status, won)), "{}", left.text());
    }
}
