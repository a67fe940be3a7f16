//! A new quantity for one row, before and after the opening.

use serde_json::{Value, json};

use super::{Event, daily, time, two_stores};
use crate::support::{
    http::Response,
    server::{Server, run_dibs},
};

fn days(stock: u64, count: u64) -> Value {
    json!({"stock": stock, "rounds": daily(count), "choices": {"store": ["a"]}, "waitlist": 5,
        "limits": [{"per": ["round"], "max": 10}]})
}

impl Event {
    fn set(&self, per: Value, quantity: u64) -> Response {
        self.post("quantity", &json!({"per": per, "quantity": quantity}))
    }

    fn set_date(&self, date: &str, quantity: u64) -> Response {
        self.post("quantity", &json!({"date": date, "quantity": quantity}))
    }

    fn warnings(&self, action: &str, body: &Value) -> Value {
        let trial = self.post(&format!("{action}?dry_run=true"), body).expect_status(200);
        trial["preview"]["warnings"]
            .as_array()
            .unwrap()
            .iter()
            .map(|warning| warning["kind"].clone())
            .collect()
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
fn the_total_is_the_stock_before_and_after_the_opening() {
    let event = Event::create(json!({"stock": 500, "opens_at": time(1, 11)}));
    event.set(json!({}), 50).expect_status(200);
    event.advance_to(1, 11);
    event.set(json!({}), 70).expect_status(200);
    assert_eq!(event.set(json!({}), 60).expect_status(200)["stock"], 60);
    let last = event.get("/changes")["changes"].as_array().unwrap().last().unwrap().clone();
    assert_eq!(last["changes"], json!([{"field": "quantity", "from": 70, "to": 60}]));
    assert_eq!(event.post("change", &json!({"stock": null})).expect_status(422)["field"], "stock");
}

#[test]
fn a_stock_holds_rows_back_until_it_is_removed() {
    let mut event = Event::create(days(30, 3));
    let raise = json!({"date": "2060-03-02", "quantity": 15});
    assert_eq!(event.warnings("quantity", &raise), json!(["stock_holds_back"]));
    event.post("quantity", &raise).expect_status(200);
    assert_eq!(event.column("", "quantity"), json!([10, 15, 10, 30]));

    let campaign = event.post("change", &json!({"stock": null, "rounds": daily(4)})).expect_status(200);
    assert_eq!((&campaign["stock"], &campaign["stock_is_sum"]), (&json!(45), &json!(true)));
    event.advance_to(1, 11);
    for action in ["restock", "reduce"] {
        assert_eq!(event.post(action, &json!({"units": 1})).expect_status(422)["field"], "per");
    }
    event.post("reduce", &json!({"units": 1, "per": {"round": 3}})).expect_status(200);

    // The stop saves a snapshot.
    event.server.stop();
    event.server = Server::start_in(event.server.folder(), &["--test-clock"]);
    let limits = json!({"limits": [{"per": ["round"], "max": 20}]});
    assert_eq!(event.warnings("change", &limits), json!(["rows_keep_quantities"]));
    assert_eq!(event.post("change", &limits).expect_status(200)["stock"], 64);
}

#[test]
fn a_quantity_belongs_to_its_date_and_to_its_time_if_the_day_has_several() {
    let at =
        |times: &[&str]| json!({"daily": times, "zone": "America/New_York", "from": "2060-03-13", "days": 3});
    let event =
        Event::create(json!({"rounds": at(&["10:00", "21:00"]), "limits": [{"per": ["round"], "max": 10}]}));
    // The clocks change on the 14th.
    event.set_date("2060-03-14", 0).expect_status(200);
    event.set_date("2060-03-15T21:00", 4).expect_status(200);

    for (times, quantities) in [
        (&["08:00", "10:00", "21:00"][..], json!([10, 10, 10, 0, 0, 0, 10, 10, 4, 54])),
        (&["11:00"], json!([10, 0, 10, 20])),
        (&["21:00", "22:00"], json!([10, 10, 0, 0, 4, 10, 34])),
    ] {
        event.post("change", &json!({"rounds": at(times)})).expect_status(200);
        assert_eq!(event.column("", "quantity"), quantities);
    }

    for wrong in ["2060-03-16", "2060-03-15T12:00", "2060-03-15T21:00:00Z", "15.3.2060"] {
        event.set_date(wrong, 1).expect_status(422);
    }
    event.post("change", &json!({"rounds": {"every_seconds": 86_400, "count": 3}})).expect_status(200);
    assert_eq!(event.set_date("2060-03-14", 1).expect_status(422)["field"], "date");
    assert_eq!(event.column("", "quantity"), json!([10, 0, 10, 20]));
}

#[test]
fn a_day_with_0_and_a_closed_day_survive_other_limits_and_another_first_day() {
    let event = Event::create(two_stores(40, json!([{"per": ["round"], "max": 10}])));
    event.set_date("2060-03-03", 0).expect_status(200);
    event.post("parts/close", &json!({"per": {"round": 4}})).expect_status(200);

    let per_store = json!({"per": ["round", "store"], "max": 5});
    let replacement = json!({"add_limits": [per_store], "remove_limits": [{"per": ["round"]}]});
    assert_eq!(event.post("change", &replacement).expect_status(409)["obstacle"], "shut_row");

    let mut rounds = daily(4);
    rounds["from"] = "2060-03-02".into();
    let change = json!({"rounds": rounds, "limits": [per_store, {"per": ["round"], "max": 8}]});
    let preview = event.post("change?dry_run=true", &change).expect_status(200)["preview"].take();
    let removed = preview["rounds"].as_array().unwrap().iter().filter(|row| row["after"].is_null());
    assert_eq!(
        Value::from_iter(removed.map(|row| row["before"]["opens_at"].clone())),
        json!(["2060-03-01T11:00:00.000Z"])
    );

    event.post("change", &change).expect_status(200);
    assert_eq!(event.column("", "quantity"), json!([8, 0, 0, 8, 16]));
}

#[test]
fn a_holiday_of_all_stores_holds_for_a_new_one() {
    let event = Event::create(two_stores(99, json!([{"per": ["round", "store"], "max": 5}])));
    event.set_date("2060-03-02", 0).expect_status(200);
    event.set(json!({"round": 3, "store": "a"}), 0).expect_status(200);

    event.post("change", &json!({"choices": {"store": ["c", "b", "a"]}})).expect_status(200);
    assert_eq!(event.column("", "quantity"), json!([15, 0, 10, 15, 40]));
}

#[test]
fn a_weekday_can_be_taken_out_of_rounds_that_have_lasted_overnight() {
    let mut rounds =
        json!({"daily": ["11:00"], "zone": "UTC", "from": "2060-03-01", "days": 8, "open_seconds": 86_400});
    let event = Event::create(json!({"rounds": rounds, "limits": [{"per": ["round"], "max": 1}]}));
    event.advance_to(2, 10);
    event.post("claims", &json!({"user": "kim"})).expect_status(201);
    event.advance_to(3, 12);
    assert_eq!(
        event.warnings("quantity", &json!({"date": "2060-03-05", "quantity": 0})),
        json!(["open_overnight"])
    );

    rounds.as_object_mut().unwrap().remove("open_seconds");
    rounds["weekdays"] = json!(["mon", "tue", "wed", "thu", "fri", "sat"]);
    event.post("change", &json!({"rounds": rounds, "closes_at": null})).expect_status(200);
    event.advance_to(7, 10);
    assert_eq!(event.post("claims", &json!({"user": "lee"})).json()["opens_at"], "2060-03-08T11:00:00.000Z");
}

#[test]
fn the_command_line_sets_a_quantity_by_its_date() {
    let event = Event::create(two_stores(40, json!([{"per": ["round", "store"], "max": 5}])));
    let set = |more: &[&str]| {
        let url = event.server.url();
        run_dibs(&[&["campaign", "quantity", "e", "1", "--date", "2060-03-02", "--url", &url], more].concat())
            .status
            .code()
    };
    assert_eq!(set(&[]), Some(1));
    assert_eq!(set(&["--per", "store=b", "--dry-run"]), Some(0));
    assert_eq!(set(&["--per", "store=a"]), Some(0));
    assert_eq!(event.column("round=2&rows=values", "quantity"), json!([1, 5, 6]));
}

#[test]
fn a_store_that_shares_its_day_moves_neither_the_day_nor_the_stock() {
    let limits = json!([{"per": ["round"], "max": 6}, {"per": ["round", "store"], "max": 5}]);
    let event = Event::create(two_stores(24, limits));
    event.set(json!({"round": 2, "store": "a"}), 1).expect_status(200);

    assert_eq!(event.column("value=a", "quantity"), json!([5, 1, 5, 5, 16]));
    assert_eq!(event.column("", "quantity"), json!([6, 6, 6, 6, 24]));
    assert_eq!(event.column("", "can_change"), json!([true, false, true, true, false]));
    event.set(json!({"round": 2}), 7).expect_status(409);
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
    assert_eq!(event.column("", "quantity"), json!([10, 15, 10, 30]));
}
