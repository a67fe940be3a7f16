//! What staff and customers read about an event: its sell-out, its uses, and what can be done with a coupon.

use serde_json::{Value, json};

use super::{Event, time, two_stores};
use crate::support::http::Connection;

impl Event {
    fn cancel(&self, win: &Value) {
        let path = format!("/v1/coupons/{}/cancel", win["code"].as_str().unwrap());
        self.api().post(&path, &json!({"cancel_reason": "abuse"})).expect_status(200);
    }

    fn person(&self, user: &str) -> Value {
        self.api().get(&format!("/v1/people?find={user}&campaign=e")).expect_status(200)
    }
}

fn day_of(time: &Value) -> &str {
    &time.as_str().unwrap()[..13]
}

#[test]
fn a_coupon_that_is_won_again_does_not_move_the_first_sell_out() {
    let event = Event::create(json!({"stock": 2, "opens_at": time(1, 11)}));
    let claim = |user: &str| event.post("claims", &json!({"user": user})).expect_status(201);
    event.advance_to(1, 11);
    let first = claim("kim");
    claim("lee");
    event.advance_to(7, 15);
    event.cancel(&first);
    claim("park");

    let views = [event.table("")["total"].take(), event.get("/live"), event.person("late")];
    for view in &views {
        assert_eq!(day_of(&view["first_sold_out_at"]), "2060-03-01T11");
    }
    assert_eq!(day_of(&event.get("/changes")["first_sold_out_at"]), "2060-03-01T11");
}

#[test]
fn a_coupon_that_nobody_wins_again_leaves_the_sell_out_in_the_report() {
    let event = Event::create(two_stores(2, json!([{"per": ["round", "store"], "max": 1}])));
    event.advance_to(1, 11);
    let first = event.claim("kim", "a").expect_status(201);
    event.advance_to(1, 13);
    event.claim("lee", "b").expect_status(201);
    event.advance_to(1, 20);
    event.cancel(&first);
    event.advance_to(9, 9);

    for view in [event.table("")["total"].take(), event.get("/live"), event.get("/changes")] {
        assert_eq!(day_of(&view["first_sold_out_at"]), "2060-03-01T13");
    }
    assert_eq!(day_of(&event.column("rows=values&round=1", "first_sold_out_at")[0]), "2060-03-01T11");
    assert_eq!(event.column("", "first_sold_out_at")[1], Value::Null);
}

#[test]
fn a_late_cancellation_does_not_turn_days_without_stock_into_days_without_demand() {
    let event = Event::create(two_stores(3, json!([{"per": ["round"], "max": 2}])));
    let mut wins = Vec::new();
    for (day, user) in [(1, "kim"), (1, "lee"), (2, "park")] {
        event.advance_to(day, 12 + wins.len() as u64);
        wins.push(event.claim(user, "a").expect_status(201));
    }
    event.advance_to(4, 12);
    event.cancel(&wins[2]);
    event.advance_to(9, 9);

    assert_eq!(event.column("", "state"), json!(["sold_out", "sold_out", "over", "over", "over"]));
    assert_eq!(event.column("", "unclaimed"), json!([null, null, null, null, 0]));
}

#[test]
fn each_store_and_day_has_its_own_first_sell_out() {
    let event = Event::create(two_stores(8, json!([{"per": ["round", "store"], "max": 1}])));
    event.advance_to(1, 11);
    let first = event.claim("kim", "a").expect_status(201);
    event.advance_to(1, 13);
    event.claim("lee", "b").expect_status(201);
    event.advance_to(1, 20);
    event.cancel(&first);
    event.post("change", &json!({"choices": {"store": ["b", "a"]}})).expect_status(200);
    event.claim("park", "a").expect_status(201);

    let stores = event.column("rows=values&round=1", "first_sold_out_at");
    let hours = Vec::from_iter(stores.as_array().unwrap().iter().map(day_of));
    assert_eq!(hours, ["2060-03-01T13", "2060-03-01T11", "2060-03-01T13"]);
}

#[test]
fn the_uses_of_a_partners_codes_are_unknown_until_one_is_redeemed_here() {
    let event = Event::create(json!({"stock": 2, "imported_codes": true, "draft": true}));
    event.api().call("POST", "/v1/campaigns/e/codes", &[], b"GIFT-1\nGIFT-2\n").expect_status(200);
    event.post("publish", &json!({})).expect_status(200);
    event.post("claims", &json!({"user": "kim"})).expect_status(201);
    let uses = || json!([event.get("")["counts"]["used"], event.table("")["total"]["used"]]);
    assert_eq!(uses(), json!([null, null]));

    event.api().post("/v1/coupons/GIFT-1/redeem", &json!({"by": "pos"})).expect_status(200);
    assert_eq!(uses(), json!([1, 1]));
}

#[test]
fn an_expired_coupon_can_be_replaced_while_a_new_one_would_be_valid() {
    let event = Event::create(json!({"stock": 5, "valid_days": 2, "valid_until": time(9, 0)}));
    event.post("claims", &json!({"user": "kim"})).expect_status(201);
    let actions = || ["can_cancel", "can_replace"].map(|name| event.person("kim")["claims"][0][name] == true);
    assert_eq!(actions(), [true, true]);

    event.advance_to(5, 9);
    assert_eq!(actions(), [false, true]);
    event
        .post("grants", &json!({"user": "kim", "replaces_rank": 1, "grant_reason": "complaint"}))
        .expect_status(200);

    event.advance_to(10, 9);
    assert_eq!(actions(), [false, false]);
}

#[test]
fn the_page_promises_no_coupons_of_an_ended_store() {
    let limits = json!([{"per": ["store"], "max": {"a": 7, "b": 30}}]);
    let event = Event::create(json!({"stock": 37, "choices": {"store": ["a", "b"]}, "limits": limits}));
    let promises = |units: u64| {
        let page = Connection::open(&event.server.address)
            .request("GET", "/e/e", &[], b"")
            .text()
            .replace("&quot;", "\"");
        page.contains(&format!(r#""stock":{units},"#))
    };
    event.claim("kim", "b").expect_status(201);
    assert!(promises(37));

    event.post("parts/close", &json!({"per": {"store": "b"}})).expect_status(200);
    assert!(promises(8));
    assert_eq!(event.column("", "unclaimed"), json!([null, 29, null]));
}
