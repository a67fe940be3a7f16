//! A new quantity for one row, before and after the opening.

use serde_json::{Value, json};

use super::{Event, daily, time, two_stores};
use crate::support::http::Response;

fn days(stock: u64, count: u64) -> Value {
    json!({"stock": stock, "rounds": daily(count), "choices": {"store": ["a"]}, "waitlist": 5,
        "limits": [{"per": ["round"], "max": 10}]})
}

impl Event {
    fn set(&self, per: Value, quantity: u64) -> Response {
        self.post("quantity", &json!({"per": per, "quantity": quantity}))
    }

    /// Whether 0.6.0 would stop at a record of its log.
    fn has_newer_record(&self) -> bool {
        let segment = self.server.folder().join("dibs.claims-0/00000000000000000000.log");
        String::from_utf8_lossy(&std::fs::read(segment).unwrap()).contains(r#""rules":11"#)
    }
}

#[test]
fn holidays_leave_a_shared_stock_to_the_other_days() {
    let event = Event::create(days(30, 7));
    event.advance_to(1, 11);
    for user in 0..10 {
        event.claim(&format!("u{user}"), "a").expect_status(201);
    }

    for round in [3, 4] {
        event.set(json!({"round": round}), 0).expect_status(200);
    }
    assert_eq!(event.column("", "quantity"), json!([10, 10, 0, 0, 10, 10, 10, 30]));
    assert_eq!(event.get("")["counts"]["left"], 20);
    assert_eq!(event.get("")["adjusted"]["lasting_stock"], 30);

    event.set(json!({}), 45).expect_status(200);
    assert_eq!(event.column("", "quantity"), json!([10, 10, 0, 0, 10, 10, 10, 45]));
    assert_eq!(event.set(json!({}), 51).expect_status(409)["field"], "quantity");
}

#[test]
fn a_grant_before_the_opening_freezes_no_row() {
    let file = json!({"id": "e", "stock": 30, "rounds": daily(3), "limits": [{"per": ["round"], "max": 10}]});
    let event = Event::create(file.clone());
    event.post("grants", &json!({"user": "sponsor", "grant_reason": "sponsor"})).expect_status(200);

    event.set(json!({"round": 2}), 15).expect_status(200);
    event.set(json!({"round": 1}), 4).expect_status(200);
    event.set(json!({"round": 1}), 0).expect_status(409);
    event.post("apply", &file).expect_status(200);
    assert_eq!(event.column("", "quantity"), json!([4, 15, 10, 29]));
}

#[test]
fn a_day_without_coupons_does_not_open() {
    let event = Event::create(days(40, 4));
    event.advance_to(1, 11);
    event.claim("kim", "a").expect_status(201);
    for round in [2, 4] {
        event.set(json!({"round": round}), 0).expect_status(200);
    }
    for path in ["", "/status"] {
        assert_eq!(event.get(path)["round"]["next_opens_at"], "2060-03-03T11:00:00.000Z");
    }

    event.advance_to(2, 12);
    let status = event.get("/status");
    assert_eq!(
        (&status["state"], &status["opens_at"]),
        (&json!("scheduled"), &json!("2060-03-03T11:00:00.000Z"))
    );
    assert_eq!(event.claim("lee", "a").json()["verdict"], "not_open");

    // Nobody counts down to a last day without coupons, or waits in it.
    event.advance_to(4, 10);
    assert_eq!(event.get("")["next_opening"], Value::Null);
    event.advance_to(4, 12);
    assert_eq!(event.get("/status")["waitlist"], false);
    assert_eq!(event.claim("lee", "a").json()["verdict"], "sold_out");

    event.set(json!({"round": 4}), 1).expect_status(200);
    event.claim("lee", "a").expect_status(201);
}

#[test]
fn the_usual_changes_keep_the_way_back_to_the_last_release() {
    let plain = Event::create(json!({"stock": 500, "opens_at": time(1, 11)}));
    plain.set(json!({}), 50).expect_status(200);
    plain.advance_to(1, 11);
    plain.set(json!({}), 70).expect_status(200);
    assert_eq!(plain.set(json!({}), 60).expect_status(200)["stock"], 60);
    let last = plain.get("/changes")["changes"].as_array().unwrap().last().unwrap().clone();
    assert_eq!(last["changes"], json!([{"field": "quantity", "from": 70, "to": 60}]));
    assert!(!plain.has_newer_record());

    let daily = Event::create(days(30, 3));
    daily.set(json!({"round": 2}), 12).expect_status(200);
    daily.advance_to(1, 11);
    daily.set(json!({"round": 1}), 3).expect_status(200);
    assert_eq!(daily.column("", "quantity"), json!([3, 12, 10, 25]));
    assert!(!daily.has_newer_record());

    daily.set(json!({"round": 3}), 0).expect_status(200);
    assert!(daily.has_newer_record());
}

#[test]
fn a_store_that_shares_its_day_moves_neither_the_day_nor_the_stock() {
    let limits = json!([{"per": ["round"], "max": 6}, {"per": ["round", "store"], "max": 5}]);
    let event = Event::create(two_stores(24, limits));
    event.set(json!({"round": 2, "store": "a"}), 1).expect_status(200);

    assert_eq!(event.column("value=a", "quantity"), json!([5, 1, 5, 5, 16]));
    assert_eq!(event.column("", "quantity"), json!([6, 6, 6, 6, 24]));
    assert_eq!(event.column("", "can_change"), json!([false, false, false, false, false]));
    event.set(json!({"round": 2}), 3).expect_status(409);
}

#[test]
fn concurrent_requests_never_add_up() {
    let event = Event::create(days(30, 3));
    std::thread::scope(|scope| {
        for _ in 0..8 {
            let address = &event.server.address;
            let body = json!({"per": {"round": 2}, "quantity": 15});
            scope.spawn(move || {
                crate::support::contract::Api::new(address).post("/v1/campaigns/e/quantity", &body)
            });
        }
    });
    assert_eq!(event.column("", "quantity"), json!([10, 15, 10, 35]));
}
