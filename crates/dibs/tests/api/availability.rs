//! One call tells a shop's page what a user can claim now, and what they have.

use serde_json::{Value, json};

use crate::support::{contract::Api, server::Server};

const AVAILABILITY: &str = "/v1/campaigns/c/availability";

fn start(definition: &Value) -> Server {
    let server = Server::start(&["--test-clock"]);
    Api::new(&server.address).post("/v1/campaigns", definition).expect_status(201);
    server
}

/// The refusal, the remaining units, the next opening, and the ranks of the wins.
fn show(api: &Api<'_>, request: &Value) -> Value {
    let shown = api.post(AVAILABILITY, request).expect_status(200);
    assert_eq!(shown["can_claim"], shown["refusal"].is_null());
    let ranks = Value::from_iter(shown["wins"].as_array().unwrap().iter().map(|win| win["rank"].clone()));
    json!([shown["refusal"], shown["remaining"], shown["next_opens_at"], ranks])
}

fn win(api: &Api<'_>, key: &str, claim: &Value) {
    api.post_with_key("/v1/campaigns/c/claims", key, claim).expect_status(201);
}

fn control(api: &Api<'_>, action: &str, body: &Value) {
    api.post(&format!("/v1/campaigns/c/{action}"), body).expect_status(200);
}

pub(crate) fn check_responses(api: &Api<'_>) {
    let ask = |id: &str, body: Value| api.post(&format!("/v1/campaigns/{id}/availability"), &body);
    let mut definition = json!({"id": "available", "stock": 1, "choices": {"size": ["S"]}, "draft": true});
    api.post("/v1/campaigns", &definition).expect_status(201);
    for id in ["available", "none"] {
        ask(id, json!({"user": 1})).expect_problem(404, "unknown_campaign");
    }

    definition["id"] = "available-now".into();
    definition["draft"] = false.into();
    api.post("/v1/campaigns", &definition).expect_status(201);
    assert_eq!(ask("available-now", json!({"user": 1})).expect_status(200)["can_claim"], true);
    for (body, field) in [
        (json!({}), "user"),
        (json!({"user": 1, "choice": {"size": "XL"}}), "choice"),
        (json!({"user": 1, "choice": {"colour": "red"}}), "choice"),
        (json!({"user": 1, "quantity": 2}), "quantity"),
    ] {
        assert_eq!(ask("available-now", body).expect_problem(422, "invalid_request")["field"], field);
    }
}

#[test]
fn a_daily_event_has_no_units_on_its_holiday_and_forgets_yesterdays_coupon() {
    let server = start(&json!({
        "id": "c", "zone": "UTC",
        "rounds": {"daily": ["10:00"], "from": "2090-05-04", "days": 3, "except": ["2090-05-05"]},
        "limits": [{"per": ["round"], "max": 2}, {"per": ["user", "round"], "max": 1}],
    }));
    let api = Api::new(&server.address);
    let go_to = |time: &str| api.post("/v1/clock/advance", &json!({"to": time})).expect_status(200);
    let [kim, lee, park] = ["kim", "lee", "park"].map(|user| json!({"user": user}));
    let [first, last] = ["2090-05-04T10:00:00.000Z", "2090-05-06T10:00:00.000Z"];
    assert_eq!(show(&api, &kim), json!(["not_open", 0, first, []]));

    go_to(first);
    assert_eq!(show(&api, &kim), json!([null, 2, last, []]));
    win(&api, "a", &kim);
    assert_eq!(show(&api, &kim), json!(["limit_reached", 1, last, [1]]));
    win(&api, "a", &lee);
    assert_eq!(show(&api, &park), json!(["sold_out", 0, last, []]));

    go_to("2090-05-05T11:00:00Z");
    assert_eq!(show(&api, &kim), json!(["not_open", 0, last, []]));

    go_to(last);
    assert_eq!(show(&api, &kim), json!([null, 2, null, []]));
    go_to("2090-05-07T11:00:00Z");
    assert_eq!(show(&api, &kim), json!(["closed", 0, null, []]));
}

#[test]
fn a_choice_that_is_left_out_stands_for_any_value() {
    let server = start(&json!({
        "id": "c", "choices": {"size": ["250", "260", "270"]}, "hold_seconds": 86_400, "max_quantity": 2,
        "limits": [{"per": ["size"], "max": 2}, {"per": ["user", "size"], "max": 1, "counts": "wins"}],
    }));
    let api = Api::new(&server.address);
    let pair = |user: &str, size: &str| json!({"user": user, "choice": {"size": size}});
    let kim = json!({"user": "kim"});
    win(&api, "a", &pair("lee", "250"));
    win(&api, "a", &pair("park", "250"));
    win(&api, "a", &pair("kim", "260"));

    assert_eq!(show(&api, &pair("kim", "250")), json!(["sold_out", 0, null, [3]]));
    assert_eq!(show(&api, &pair("kim", "260")), json!(["limit_reached", 1, null, [3]]));
    assert_eq!(show(&api, &pair("kim", "270")), json!([null, 2, null, [3]]));
    assert_eq!(show(&api, &kim), json!([null, 3, null, [3]]));
    assert_eq!(show(&api, &json!({"user": "choi", "choice": {"size": "260"}, "quantity": 2}))[0], "sold_out");

    win(&api, "b", &pair("kim", "270"));
    assert_eq!(show(&api, &kim), json!(["limit_reached", 2, null, [4, 3]]));
    control(&api, "claims/kim/cancel", &json!({"rank": 3}));
    assert_eq!(show(&api, &kim), json!([null, 3, null, [4]]));
}

#[test]
fn a_plain_campaign_shows_its_limit_its_waitlist_and_its_pause() {
    let server = start(&json!({"id": "c", "stock": 3, "per_user_limit": 2, "waitlist": 1}));
    let api = Api::new(&server.address);
    let [kim, lee, park] = ["kim", "lee", "park"].map(|user| json!({"user": user}));

    // A win without a key must not make the question look like a retry.
    api.claim("c", "kim").expect_status(201);
    assert_eq!(show(&api, &kim), json!([null, 2, null, [1]]));
    assert_eq!(api.post(AVAILABILITY, &kim).expect_status(200)["would_wait"], false);
    win(&api, "a", &kim);
    assert_eq!(show(&api, &kim), json!(["limit_reached", 1, null, [2, 1]]));

    let reopening = api.time_in(3_600);
    control(&api, "pause", &Value::Null);
    assert_eq!(show(&api, &lee), json!(["paused", 0, null, []]));
    control(&api, "resume", &json!({"at": reopening}));
    assert_eq!(show(&api, &lee), json!(["not_open", 0, reopening, []]));
    api.advance(3_600);

    win(&api, "a", &lee);
    assert_eq!(show(&api, &park), json!([null, 0, null, []]));
    assert_eq!(api.post(AVAILABILITY, &park).expect_status(200)["would_wait"], true);
    api.claim("c", "park").expect_status(202);
    assert_eq!(show(&api, &park), json!(["waitlisted", 0, null, []]));
    assert_eq!(show(&api, &lee), json!(["sold_out", 0, null, [3]]));
}

#[test]
fn facts_count_as_in_a_claim() {
    let server = start(&json!({
        "id": "c", "stock": 5, "require": {"grade": ["gold"]}, "limits": [{"per": ["device"], "max": 1}],
    }));
    let api = Api::new(&server.address);
    let user = |name: &str, grade: &str, device: &str| json!({"user": name, "facts": {"grade": grade, "device": device}});
    win(&api, "a", &user("kim", "gold", "tablet"));

    assert_eq!(show(&api, &user("kim", "basic", "tablet")), json!(["not_eligible", 4, null, [1]]));
    assert_eq!(show(&api, &json!({"user": "lee"})), json!(["not_eligible", 4, null, []]));
    assert_eq!(show(&api, &user("lee", "gold", "tablet")), json!(["limit_reached", 4, null, []]));
    assert_eq!(show(&api, &user("lee", "gold", "phone")), json!([null, 4, null, []]));
}
