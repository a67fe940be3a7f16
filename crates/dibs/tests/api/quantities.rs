//! Quantity, won, used and left, day by day.

mod following;
mod histories;
mod marketer;
mod reports;
mod setting;

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    http::Response,
    server::{ACCEPT_SHARED_STOCK, Server},
};

/// The campaign `e`, on a server whose clock is in March 2060.
struct Event {
    server: Server,
}

/// Rounds from 11:00 to midnight, from 1 March on.
fn daily(days: u64) -> Value {
    json!({"daily": ["11:00"], "zone": "UTC", "midnight_zone": "UTC", "from": "2060-03-01", "days": days})
}

fn time(day: u64, hour: u64) -> String {
    format!("2060-03-{day:02}T{hour:02}:00:00Z")
}

impl Event {
    fn create(mut definition: Value) -> Event {
        let event = Event { server: Server::start(&[ACCEPT_SHARED_STOCK, "--test-clock"]) };
        event.advance_to(1, 9);
        definition["id"] = "e".into();
        event.api().post("/v1/campaigns", &definition).expect_status(201);
        event
    }

    fn api(&self) -> Api<'_> {
        Api::new(&self.server.address)
    }

    fn advance_to(&self, day: u64, hour: u64) {
        self.api().post("/v1/clock/advance", &json!({"to": time(day, hour)})).expect_status(200);
    }

    fn get(&self, path: &str) -> Value {
        self.api().get(&format!("/v1/campaigns/e{path}")).expect_status(200)
    }

    fn post(&self, action: &str, body: &Value) -> Response {
        self.api().post(&format!("/v1/campaigns/e/{action}"), body)
    }

    fn claim(&self, user: &str, store: &str) -> Response {
        self.post("claims", &json!({"user": user, "choice": {"store": store}}))
    }

    fn table(&self, query: &str) -> Value {
        self.get(&format!("/results?lean=true&{query}"))["quantities"].take()
    }

    /// One field of each row, and then of the total.
    fn column(&self, query: &str, field: &str) -> Value {
        let table = self.table(query);
        table["rows"]
            .as_array()
            .unwrap()
            .iter()
            .chain([&table["total"]])
            .map(|row| row[field].clone())
            .collect()
    }
}

/// Four days in the stores `a` and `b`.
fn two_stores(stock: u64, limits: Value) -> Value {
    json!({"stock": stock, "rounds": daily(4), "choices": {"store": ["a", "b"]}, "limits": limits})
}

#[test]
fn each_day_tells_how_it_went() {
    let event = Event::create(two_stores(8, json!([{"per": ["round"], "max": 2}])));
    for (day, users) in [(1, &["kim", "lee"][..]), (2, &["park"]), (3, &["choi", "jung"])] {
        event.advance_to(day, 11);
        for user in users {
            event.claim(user, "a").expect_status(201);
        }
    }

    assert_eq!(event.column("", "quantity"), json!([2, 2, 2, 2, 8]));
    assert_eq!(event.column("", "won"), json!([2, 1, 2, 0, 5]));
    assert_eq!(event.column("", "left"), json!([0, 0, 0, 2, 2]));
    assert_eq!(event.column("", "state"), json!(["sold_out", "over", "sold_out", "scheduled", "open"]));
    assert_eq!(event.column("", "unclaimed"), json!([null, 1, null, null, null]));
    assert_eq!(event.column("", "per"), json!([null, null, {"round": "3"}, {"round": "4"}, null]));
    assert_eq!(event.column("rows=values&round=4", "quantity"), json!([null, null, 2]));
    assert_eq!(event.table("rows=values")["rows_share_units"], true);
}

#[test]
fn an_ended_store_keeps_its_past_and_is_not_sold_out() {
    let event = Event::create(two_stores(40, json!([{"per": ["round", "store"], "max": 5}])));
    event.advance_to(2, 12);
    assert_eq!(event.get("")["counts"]["quantity"], 40);
    event.post("parts/close", &json!({"per": {"store": "b"}})).expect_status(200);
    event.advance_to(3, 11);

    assert_eq!(event.column("", "quantity"), json!([10, 10, 5, 5, 30]));
    assert_eq!(event.column("value=b", "state"), json!(["over", "ended", "ended", "ended", "ended"]));
    assert_eq!(event.get("/choices")["closed"], json!({"store": ["b"]}));
}

#[test]
fn a_new_store_has_no_quantity_on_earlier_days() {
    let event = Event::create(two_stores(8, json!([{"per": ["round", "store"], "max": 1}])));
    event.advance_to(1, 11);
    for store in ["a", "b"] {
        event.claim(store, store).expect_status(201);
    }
    event.advance_to(2, 12);
    event.post("change", &json!({"choices": {"store": ["new", "a", "b"]}, "stock": 12})).expect_status(200);

    assert_eq!(event.column("", "quantity"), json!([2, 3, 3, 3, 11]));
    assert_eq!(event.column("", "state")[0], "sold_out");
}

#[test]
fn overlapping_limits_give_the_lowest_bound() {
    for (per_store, left) in [(3, 6), (30, 20)] {
        let limits = json!([{"per": ["round"], "max": 5}, {"per": ["store"], "max": per_store}]);
        let event = Event::create(two_stores(100, limits));
        assert_eq!(event.column("", "left"), json!([5, 5, 5, 5, left]));
        assert_eq!(event.column("", "left_is_bound"), json!([false, false, false, false, true]));
    }
}

#[test]
fn the_last_day_takes_a_new_limit_at_once_and_earlier_days_warn() {
    let event = Event::create(two_stores(99, json!([{"per": ["round"], "max": 5}])));
    let change = json!({"limits": [{"per": ["round"], "max": 9}]});

    for (day, units_in_warning) in [(3, json!(4)), (4, Value::Null)] {
        event.advance_to(day, 11);
        event.claim(&format!("u{day}"), "a").expect_status(201);
        let preview = &event.post("change?dry_run=true", &change).expect_status(200)["preview"];
        assert_eq!(preview["warnings"][0]["units"], units_in_warning);
        assert_eq!(preview["rounds"].as_array().unwrap().len(), 1, "{preview}");
        assert_eq!(preview["rounds"][0]["after"]["quantity"], 9);
    }
}

#[test]
fn adjusted_limits_keep_a_restock_of_one_day_apart() {
    let limits = json!([{"per": ["round", "store"], "max": {"a": 5, "b": 3}}]);
    let event = Event::create(two_stores(32, limits.clone()));
    event.advance_to(2, 11);
    let restock = json!({"units": 4, "per": {"store": "b"}});
    event.post("restock", &restock).expect_status(200);
    let adjusted = &event.get("")["adjusted"];

    assert_eq!(
        adjusted["limits"][0]["max"],
        json!({"by": "store", "a": 5, "b": {"by": "round", "2": 7, "*": 3}})
    );
    assert_eq!((&adjusted["lasting_limits"], &adjusted["lasting_stock"]), (&limits, &json!(32)));
}

#[test]
fn a_year_of_2000_stores_is_counted_exactly() {
    let stores = Vec::from_iter((0..2_000).map(|number| format!("s{number}")));
    let max = Value::from_iter((1..=365).map(|round| (round.to_string(), 1 + round % 2)));
    let limits = json!([{"per": ["round", "store"], "max": max}]);
    let event = Event::create(
        json!({"stock": 2_000_000, "rounds": daily(365), "choices": {"store": stores}, "limits": limits}),
    );
    event.advance_to(1, 11);
    event.claim("kim", "s7").expect_status(201);

    for (query, rows) in [("", 365), ("rows=values", 2_000)] {
        let table = event.table(query);
        assert_eq!(table["rows"].as_array().unwrap().len(), rows);
        assert_eq!(table["total"]["left"], 548 * 2_000 - 1);
        assert_eq!(
            (&table["total"]["left_is_bound"], &table["rows_share_units"]),
            (&json!(false), &json!(false))
        );
    }
}

#[test]
fn rounds_without_an_end_give_a_bounded_table() {
    let limits = json!([{"per": ["round"], "max": 2}]);
    let event = Event::create(json!({"stock": 5_000, "rounds": {"every_seconds": 86_400}, "limits": limits}));
    let table = event.table("");
    assert_eq!(table["rows"].as_array().unwrap().len(), 1_001);
    assert_eq!(table["total"]["left"], 5_000);
}

#[test]
fn the_plan_warns_if_returned_coupons_reach_nobody() {
    let event = Event::create(json!({"stock": 1}));
    for (stock, setting, value, is_warned) in [
        (20, "valid_for_round", json!(true), true),
        (20, "valid_days", json!(1), true),
        (10, "valid_days", json!(1), false),
        (10, "valid_days", json!(7), true),
    ] {
        let definition = json!({"id": "new", "stock": stock, "rounds": daily(4), "unused_coupons": "return",
            "limits": [{"per": ["round"], "max": 5}], setting: value});
        let plan = &event.api().post("/v1/campaigns?dry_run=true", &definition).expect_status(200)["plan"];
        assert_eq!(plan["mistakes"].to_string().contains("returns_reach_nobody"), is_warned, "{definition}");
    }
}
