//! What a campaign says about its rounds.

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    server::{ACCEPT_SHARED_STOCK, Server},
};

#[test]
fn a_campaign_tells_the_number_and_the_end_of_its_rounds() {
    let server = Server::start(&[ACCEPT_SHARED_STOCK]);
    let api = Api::new(&server.address);
    let time = |hour: &str| json!(format!("2099-01-01T{hour}:00.000Z"));
    let daily = json!({ "daily": ["07:00", "09:00"], "zone": "Asia/Saigon", "from": "2099-01-01", "days": 1, "open_seconds": 60 });
    let minutes = Vec::from_iter((0..60).map(|minute| format!("00:{minute:02}")));
    let dense =
        json!({ "daily": minutes, "zone": "UTC", "from": "2099-01-01", "days": 1, "open_seconds": 60 });
    for (rounds, closes_at, count, ends_at) in [
        (Value::Null, Value::Null, Value::Null, Value::Null),
        (json!({ "every_seconds": 3_600, "count": 2 }), time("09:00"), json!(2), time("02:00")),
        (json!({ "every_seconds": 3_600 }), time("02:30"), json!(3), time("02:30")),
        (json!({ "at": [time("00:00"), time("05:00")] }), Value::Null, json!(2), Value::Null),
        (daily, Value::Null, json!(2), time("02:01")),
        (dense, Value::Null, json!(60), time("01:00")),
    ] {
        let body = json!({ "id": "a", "stock": 1, "opens_at": time("00:00"), "closes_at": closes_at, "rounds": rounds });
        let planned = api.post("/v1/campaigns?dry_run=true", &body).expect_status(200);
        assert_eq!((&planned["round_count"], &planned["ends_at"]), (&count, &ends_at), "{rounds}");
        assert_eq!(planned["next_opening"]["at"], time("00:00"));
    }
}

#[test]
fn the_next_opening_skips_rounds_that_a_full_limit_leaves_empty() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let [first, third] = [3_600, 3 * 3_600].map(|seconds| api.time_in(seconds));
    let rounds = json!({ "at": [first, api.time_in(2 * 3_600), third], "periods": { "half": 2 } });
    let limits = json!([{ "per": ["half"], "max": 1 }]);
    api.post("/v1/campaigns", &json!({ "id": "a", "stock": 2, "rounds": rounds, "limits": limits }))
        .expect_status(201);
    let outlook = || {
        let campaign = api.get("/v1/campaigns/a").expect_status(200);
        json!([campaign["next_opening"], campaign["all_taken"]])
    };
    assert_eq!(outlook(), json!([{ "at": first, "round": 1 }, null]));
    api.advance(3_600);
    assert_eq!(outlook(), json!([null, null]));
    api.claim("a", "kim").expect_status(201);
    assert_eq!(outlook(), json!([{ "at": third, "round": 3 }, null]));
    api.advance(2 * 3_600);
    api.claim("a", "lee").expect_status(201);
    assert_eq!(outlook(), json!([null, true]));
}
