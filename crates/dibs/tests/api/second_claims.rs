//! A claim that the user's own limit refuses leads to the win that fills the limit.

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    http::{Connection, Response},
    server::{ADMIN_KEY, Server, wait_until},
};

const CLAIMS: &str = "/v1/campaigns/c/claims";
const DAY: i64 = 86_400;

fn start(settings: &Value) -> Server {
    let server = Server::start(&["--test-clock", "--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
    let mut definition = json!({"id": "c", "stock": 20, "customers_claim": true});
    definition.as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());
    Api::new(&server.address).post("/v1/campaigns", &definition).expect_status(201);
    server
}

fn shoes(size: &str) -> Value {
    json!({"user": "kim", "choice": {"size": size}})
}

fn claim(api: &Api<'_>, key: &str, body: &Value) -> Response {
    api.post_with_key(CLAIMS, key, body)
}

/// The response body on each path of a claim: the short one, hyper, the router, and a batch.
fn claim_on_every_path(api: &Api<'_>, body: &Value) -> [Value; 4] {
    let admin = format!("Bearer {ADMIN_KEY}");
    let closing = [("authorization", &*admin), ("idempotency-key", "hyper"), ("connection", "close")];
    let batch = json!({"claims": [{"campaign": "c", "idempotency_key": "batch", "claim": body}]});
    let result = api.post("/v1/claims", &batch).expect_status(200)["results"][0].take();
    [
        claim(api, "plain", body).json(),
        api.call("POST", CLAIMS, &closing, body.to_string().as_bytes()).json(),
        api.post_with_key("/v1/campaigns/%63/claims", "routed", body).json(),
        result.get("claim").unwrap_or(&result["problem"]).clone(),
    ]
}

#[test]
fn an_equal_claim_gets_the_reservation_with_or_without_a_key() {
    let server = start(&json!({"choices": {"size": ["260", "270"]}, "hold_seconds": DAY}));
    let api = Api::new(&server.address);
    claim(&api, "first", &shoes("260")).expect_status(201);

    let keyless = api.post(CLAIMS, &shoes("260")).expect_status(200);
    assert_eq!([&keyless["verdict"], &keyless["state"]], ["already_won", "held"]);
    assert_eq!(keyless["replayed"], Value::Null);
    for response in claim_on_every_path(&api, &shoes("260")) {
        assert_eq!(response, keyless);
    }

    // Support sees what the customer was told.
    let attempts = wait_until("the attempts are recorded", || {
        let attempts = api.get_as_admin("/v1/campaigns/c/presses?user=kim").expect_status(200).to_string();
        attempts.contains(r#""count":5"#).then_some(attempts)
    });
    assert!(!attempts.contains("limit_reached"), "{attempts}");
}

#[test]
fn another_choice_or_quantity_is_refused_with_the_win() {
    let server = start(&json!({"choices": {"size": ["260", "270"]}, "max_quantity": 2, "hold_seconds": DAY}));
    let api = Api::new(&server.address);
    claim(&api, "first", &json!({"user": "kim", "choice": {"size": "260"}, "quantity": 2}))
        .expect_status(201);
    let reservation = api.get_as_admin(&format!("{CLAIMS}/kim")).expect_status(200);

    for size in ["260", "270"] {
        assert_eq!(api.post(CLAIMS, &shoes(size)).expect_problem(409, "limit_reached")["win"], reservation);
        for response in claim_on_every_path(&api, &shoes(size)) {
            assert_eq!([&response["verdict"], &response["win"]], [&json!("limit_reached"), &reservation]);
        }
    }
}

#[test]
fn a_refusal_names_a_live_win_of_the_limit_that_is_full() {
    let server = start(&json!({
        "choices": {"size": ["260", "270"]}, "max_quantity": 2, "claim_again_after_cancel": false,
        "limits": [{"per": ["user", "size"], "max": 2}],
    }));
    let api = Api::new(&server.address);
    let cancel = |rank| api.post(&format!("{CLAIMS}/kim/cancel"), &json!({"rank": rank})).expect_status(200);
    claim(&api, "a", &shoes("260")).expect_status(201);
    // Below the limit, a new key is a new claim.
    claim(&api, "b", &shoes("260")).expect_status(201);
    claim(&api, "c", &shoes("270")).expect_status(201);

    let two = json!({"user": "kim", "choice": {"size": "260"}, "quantity": 2});
    let named_rank = || claim(&api, "d", &two).expect_problem(409, "limit_reached")["win"]["rank"].clone();
    assert_eq!(named_rank(), 2);

    cancel(2);
    assert_eq!(named_rank(), 1);
    assert_eq!(claim(&api, "e", &shoes("260")).expect_status(200)["rank"], 1);

    cancel(1);
    assert_eq!(named_rank(), Value::Null);
    claim(&api, "e", &shoes("260")).expect_problem(409, "limit_reached");
}

#[test]
fn a_limit_per_device_names_only_the_users_own_win_on_that_device() {
    let server = start(&json!({
        "choices": {"size": ["260", "270"]}, "per_user_limit": 5, "limits": [{"per": ["device"], "max": 1}],
    }));
    let api = Api::new(&server.address);
    let on = |device: &str, user: &str, size: &str| {
        let body = json!({"user": user, "choice": {"size": size}, "facts": {"device": device}});
        claim(&api, &format!("{device}-{size}"), &body)
    };
    on("tablet", "kim", "260").expect_status(201);

    assert_eq!(on("tablet", "lee", "260").expect_problem(409, "limit_reached")["win"], Value::Null);
    on("phone", "lee", "260").expect_status(201);
    assert_eq!(on("tablet", "lee", "270").expect_problem(409, "limit_reached")["win"], Value::Null);
    assert_eq!(on("tablet", "kim", "270").expect_problem(409, "limit_reached")["win"]["rank"], 1);
}

#[test]
fn a_win_of_an_earlier_round_is_named_but_is_no_equal_claim() {
    let server = start(&json!({
        "rounds": {"every_seconds": DAY, "count": 4}, "limits": [{"per": ["round"], "max": 5}], "per_user_limit": 1,
    }));
    let api = Api::new(&server.address);
    let kim = json!({"user": "kim"});
    let code = claim(&api, "a", &kim).expect_status(201)["code"].take();
    assert_eq!(claim(&api, "b", &kim).expect_status(200)["code"], code);

    api.advance(DAY + 60);
    assert_eq!(claim(&api, "c", &kim).expect_problem(409, "limit_reached")["win"]["code"], code);

    let form = [("content-type", "application/x-www-form-urlencoded"), ("x-user", "kim")];
    let page = Connection::open(&server.address).request("POST", "/e/c", &form, b"");
    assert!(page.text().contains(code.as_str().unwrap()), "{}", page.text());
}
