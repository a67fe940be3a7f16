//! A row follows its limit until staff give it its own quantity, and again when they take that away.

use serde_json::{Value, json};

use super::{Event, daily};
use crate::support::{http::Response, server::run_dibs};

fn per_day_and_store(max: u64) -> Value {
    json!([{"per": ["round", "store"], "max": max}])
}

impl Event {
    fn of_two_stores(limits: &Value) -> Event {
        Event::create(json!({"rounds": daily(3), "choices": {"store": ["a", "b"]}, "limits": limits}))
    }

    fn set_limits(&self, limits: &Value) {
        self.post("change", &json!({"limits": limits})).expect_status(200);
    }

    fn grant_extra(&self, user: &str) {
        let grant =
            json!({"user": user, "grant_reason": "complaint", "add_unit": true, "choice": {"store": "a"}});
        self.post("grants", &grant).expect_status(200);
    }

    fn follow_limit(&self, mut row: Value) -> Response {
        row["follow_limit"] = true.into();
        self.post("quantity", &row)
    }
}

#[test]
fn a_restock_opens_a_day_with_0_only_if_it_names_the_round() {
    let event = Event::of_two_stores(&per_day_and_store(10));
    event.post("quantity", &json!({"date": "2060-03-02", "quantity": 0})).expect_status(200);
    let restock = |per: Value| event.post("restock", &json!({"units": 5, "per": per}));

    // Before the opening, the units go to the next round.
    for hour in [9, 12] {
        event.advance_to(2, hour);
        let problem = restock(json!({"store": "a"})).expect_status(422);
        assert!(problem["detail"].as_str().unwrap().contains("round 2"), "{problem}");
    }
    event.grant_extra("kim");
    restock(json!({"store": "a"})).expect_status(422);
    assert_eq!(event.column("", "quantity"), json!([20, 1, 20, 41]));

    restock(json!({"store": "a", "round": 2})).expect_status(200);
    event.claim("lee", "a").expect_status(201);
}

#[test]
fn the_unit_of_a_grant_comes_on_top_of_each_later_limit() {
    let per_store = |max: u64| json!([{"per": ["store"], "max": max}]);
    let event = Event::create(json!({"choices": {"store": ["a", "b"]}, "limits": per_store(1)}));
    event.claim("kim", "a").expect_status(201);
    event.grant_extra("lee");
    assert_eq!(event.column("by=store", "has_own_quantity"), json!([false, false, false]));

    event.set_limits(&per_store(100));
    assert_eq!(event.column("by=store", "quantity"), json!([101, 100, 201]));
    event.post("change", &json!({"choices": {"store": ["c", "b", "a"]}})).expect_status(200);
    event.set_limits(&per_store(1));
    assert_eq!(event.column("by=store", "quantity"), json!([1, 1, 2, 4]));

    // An own quantity includes the unit, and the limit gets it back.
    event.post("quantity", &json!({"per": {"store": "a"}, "quantity": 7})).expect_status(200);
    event.grant_extra("park");
    assert_eq!(event.column("by=store", "quantity"), json!([1, 1, 8, 10]));
    event.follow_limit(json!({"per": {"store": "a"}})).expect_status(200);
    assert_eq!(event.column("by=store", "quantity"), json!([1, 1, 3, 5]));
}

#[test]
fn a_holiday_follows_its_limit_again_store_by_store_or_as_a_whole() {
    let event = Event::of_two_stores(&per_day_and_store(10));
    event.post("quantity", &json!({"date": "2060-03-02", "quantity": 0})).expect_status(200);
    assert_eq!(event.column("", "has_own_quantity"), json!([false, true, false, false]));

    event.follow_limit(json!({"date": "2060-03-02", "per": {"store": "a"}})).expect_status(200);
    event.set_limits(&per_day_and_store(15));
    assert_eq!(event.column("", "quantity"), json!([30, 15, 30, 75]));

    let url = event.server.url();
    let output =
        run_dibs(&["campaign", "quantity", "e", "--follow-limit", "--date", "2060-03-02", "--url", &url]);
    assert!(output.status.success(), "{output:?}");
    event.set_limits(&per_day_and_store(20));
    assert_eq!(event.column("", "quantity"), json!([40, 40, 40, 120]));
    assert_eq!(event.column("", "has_own_quantity"), json!([false, false, false, false]));
}

#[test]
fn one_round_of_a_day_follows_its_limit_alone() {
    let per_round = |max: u64| json!([{"per": ["round"], "max": max}]);
    let rounds = json!({"daily": ["11:00", "15:00"], "zone": "UTC", "from": "2060-03-01", "days": 2});
    let event = Event::create(json!({"rounds": rounds, "limits": per_round(10)}));
    event.post("quantity", &json!({"date": "2060-03-02", "quantity": 3})).expect_status(200);

    for (time, max, quantities) in [("11:00", 20, [20, 20, 20, 3, 63]), ("15:00", 30, [30, 30, 30, 30, 120])]
    {
        event.follow_limit(json!({"date": format!("2060-03-02T{time}")})).expect_status(200);
        event.set_limits(&per_round(max));
        assert_eq!(event.column("", "quantity"), json!(quantities));
    }
}

#[test]
fn a_row_does_not_follow_a_limit_below_its_wins() {
    let event = Event::of_two_stores(&per_day_and_store(1));
    let row = json!({"per": {"store": "a", "round": 1}});
    event.post("quantity", &json!({"per": row["per"], "quantity": 2})).expect_status(200);
    event.advance_to(1, 11);
    for user in ["kim", "lee"] {
        event.claim(user, "a").expect_status(201);
    }

    assert_eq!(event.follow_limit(row.clone()).expect_status(409)["field"], "follow_limit");
    event.follow_limit(json!({})).expect_status(422);
    event.follow_limit(json!({"per": row["per"], "quantity": 5})).expect_status(422);
    event.post("quantity", &row).expect_status(422);
    assert_eq!(event.column("", "quantity"), json!([3, 2, 2, 7]));
}
