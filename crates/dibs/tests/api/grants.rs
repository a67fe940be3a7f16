//! Staff issue a coupon to one user. The twins of `decide` walk the verdicts, and these tests follow them to
//! responses and events.

use serde_json::{Value, json};

use crate::support::{contract::Api, ledger::wait_for_exact_ledger, server::Server, staff::grant};

/// Causes each rejection of a grant.
pub(crate) fn check_rejections(api: &Api<'_>) {
    let definition =
        json!({"id": "granting", "stock": 1, "hold_seconds": 86_400, "waitlist": 2, "draft": true});
    api.post("/v1/campaigns", &definition).expect_status(201);
    let to = |user: &str, more: Value| grant(api, "granting", user, &more);
    let post = |route: &str, body: Value| {
        api.post(&format!("/v1/campaigns/granting/{route}"), &body).expect_status(200)
    };
    to("guest", Value::Null).expect_problem(409, "no_effect");
    post("publish", Value::Null);
    api.claim("granting", "buyer").expect_status(201);
    api.claim("granting", "waiting").expect_status(202);
    to("guest", Value::Null).expect_problem(409, "sold_out");
    to("guest", json!({"add_unit": true})).expect_problem(409, "passes_waitlist");
    to("buyer", json!({"add_unit": true})).expect_problem(409, "limit_reached");
    to("guest", json!({"replaces_rank": 1})).expect_problem(409, "unconfirmed");
    to("guest", json!({"replaces_rank": 9})).expect_problem(409, "no_such_win");
    to("guest", json!({"replaces_rank": 1, "add_unit": true})).expect_problem(422, "invalid_request");
    to("guest", json!({"facts": {"phone": "010-1234-5678"}})).expect_problem(422, "invalid_request");
    to("guest", json!({"grant_reason": "a friend of Kim"})).expect_problem(422, "invalid_request");
    to("guest", json!({"add_unit": true, "skip_waitlist": true})).expect_status(200);
    to("friend", json!({"replaces_rank": 2})).expect_status(200);
    api.post("/v1/campaigns/granting/claims/guest/cancel", &Value::Null).expect_problem(409, "replaced");
    post("recall", json!({"recall_reason": "Sorry"}));
    to("late", json!({"add_unit": true})).expect_problem(410, "recalled");
    grant(api, "none", "guest", &Value::Null).expect_problem(404, "unknown_campaign");
}

#[test]
fn a_sponsor_a_complaint_a_leak_and_a_transfer_keep_the_stock_exact() {
    let server = Server::start(&["--test-clock", "--events", "off"]);
    let api = Api::new(&server.address);
    let definition = json!({
        "id": "c", "stock": 2, "opens_at": api.time_in(60), "waitlist": 5,
        "choices": {"store": ["a", "b"]}, "limits": [{"per": ["store"], "max": 1}],
    });
    api.post("/v1/campaigns", &definition).expect_status(201);
    let claim = |user: &str, store: &str| {
        api.post("/v1/campaigns/c/claims", &json!({"user": user, "choice": {"store": store}}))
    };
    let to = |user: &str, more: Value| grant(&api, "c", user, &more).expect_status(200)["coupon"].take();
    let redeem = |coupon: &Value| {
        api.post(&format!("/v1/coupons/{}/redeem", coupon["code"].as_str().unwrap()), &json!({"by": "till"}))
    };

    let sponsored = to("sponsor", json!({"grant_reason": "sponsor", "choice": {"store": "a"}}));
    api.advance(60);
    let leaked = claim("kim", "b").expect_status(201);
    claim("waiting", "b").expect_status(202);
    to("angry", json!({"choice": {"store": "a"}, "add_unit": true}));
    let renewed = to("kim", json!({"grant_reason": "leaked_code", "replaces_rank": leaked["rank"]}));
    redeem(&leaked).expect_problem(409, "no_such_win");
    assert_eq!(claim("kim", "b").expect_status(200)["code"], renewed["code"]);
    let given = to("friend", json!({"grant_reason": "transfer", "replaces_rank": renewed["rank"]}));
    assert_eq!((&given["choice"]["store"], &given["replaces_rank"]), (&json!("b"), &renewed["rank"]));
    for coupon in [&sponsored, &given] {
        redeem(coupon).expect_status(200);
    }

    let campaign = api.get("/v1/campaigns/c").json();
    assert_eq!(["stock", "won", "waitlisted"].map(|field| campaign[field].as_u64()), [3, 3, 1].map(Some));
    wait_for_exact_ledger(&api);
    let journal = api.get("/v1/journal?campaign=c").json();
    let grants = journal["entries"].as_array().unwrap().iter().filter(|entry| entry["action"] == "grant");
    let reasons = Vec::from_iter(grants.map(|entry| entry["changes"][0]["to"].as_str().unwrap()));
    assert_eq!(reasons, ["transfer", "leaked_code", "complaint", "sponsor"]);
    let db = server.ledger();
    let sql = "SELECT concat_ws(' ', type, payload ->> 'user', payload ->> 'grant_reason', payload ->> 'replaces_rank', \
               payload ->> 'cancelled_by') FROM outbox WHERE type IN ('issued', 'cancelled', 'sold_out') ORDER BY id";
    let events: Vec<String> =
        db.prepare(sql).unwrap().query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect();
    let expected = [
        "issued sponsor sponsor",
        "issued kim",
        "sold_out",
        "issued angry complaint",
        "cancelled kim grant",
        "issued kim leaked_code 2",
        "cancelled kim grant",
        "issued friend transfer 4",
    ];
    assert_eq!(events, expected);
}

#[test]
fn a_grant_needs_an_imported_code_that_nobody_has() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let import = |code: &[u8]| api.call("POST", "/v1/campaigns/c/codes", &[], code).expect_status(200);
    import(b"A-1\n");
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "imported_codes": true})).expect_status(201);
    api.claim("c", "kim").expect_status(201);
    let replace = || grant(&api, "c", "kim", &json!({"replaces_rank": 1}));
    replace().expect_problem(422, "codes_missing");
    import(b"A-2\n");
    assert_eq!(replace().expect_status(200)["coupon"]["code"], "A-2");
    wait_for_exact_ledger(&api);
}

#[test]
fn a_coupon_that_is_granted_before_its_opening_counts_its_days_from_then() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let day = |number: u32| json!(format!("2090-01-{number:02}T00:00:00.000Z"));
    let campaign = json!({
        "id": "c", "stock": 5, "opens_at": day(10), "valid_days": 7,
        "choices": {"store": ["north", "south"]}, "choice_times": {"store": {"south": {"opens_at": day(20)}}},
    });
    api.post("/v1/campaigns", &campaign).expect_status(201);
    let to = |user: &str, more: Value| grant(&api, "c", user, &more).expect_status(200);
    let at = |store: &str| json!({"choice": {"store": store}});

    let dry_run =
        json!({"user": "kim", "grant_reason": "sponsor", "choice": {"store": "south"}, "dry_run": true});
    assert_eq!(api.post("/v1/campaigns/c/grants", &dry_run).expect_status(200)["valid_until"], day(27));
    assert_eq!(to("kim", at("south"))["valid_until"], day(27));
    assert_eq!(to("lee", at("north"))["valid_until"], day(17));
    let replacement = to("lee", json!({"replaces_rank": 2}))["coupon"].take();
    assert_eq!(replacement["valid_until"], day(17));

    // The ledger follows a postponement.
    api.post("/v1/campaigns/c/change", &json!({"opens_at": day(12)})).expect_status(200);
    assert_eq!(api.get("/v1/campaigns/c/claims/lee").json()["valid_until"], day(19));
    wait_for_exact_ledger(&api);

    api.post("/v1/clock/advance", &json!({"to": day(18)})).expect_status(200);
    let redeem = format!("/v1/coupons/{}/redeem", replacement["code"].as_str().unwrap());
    api.post(&redeem, &json!({"by": "till"})).expect_status(200);
    let late = to("park", at("north"));
    assert!(late["valid_until"].as_str().unwrap().starts_with("2090-01-25T"), "{late}");
}
