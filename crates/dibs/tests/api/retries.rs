//! Tests of retries: a repeated request must have no further effect, even after other changes.

use std::{io::Write, process::Stdio};

use serde_json::{Value, json};

use crate::support::{
    contract::{Api, Coverage},
    server::{ADMIN_KEY, Server, dibs_command, run_dibs, wait_until},
};

fn create_campaign(api: &Api<'_>, id: &str, more: &Value) {
    let mut body = json!({"id": id, "stock": 10});
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    api.post("/v1/campaigns", &body).expect_status(201);
}

fn count_wins(api: &Api<'_>, id: &str) -> Value {
    api.get(&format!("/v1/campaigns/{id}")).expect_status(200)["won"].clone()
}

#[test]
fn a_retried_cancel_gives_up_one_coupon_only() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    create_campaign(&api, "c", &json!({"per_user_limit": 3}));
    let claims = "/v1/campaigns/c/claims";
    api.post_with_key(claims, "a", &json!({"user": "kim"})).expect_status(201);
    for _ in 0..3 {
        let cancelled = api.post(&format!("{claims}/kim/cancel"), &Value::Null).expect_status(200);
        assert_eq!((&cancelled["rank"], &cancelled["state"]), (&json!(1), &json!("cancelled")));
    }
    assert_eq!(count_wins(&api, "c"), 0);
    // With an idempotency key, a retry is also recognized after the user has won again.
    let cancel = || {
        api.post_with_key(&format!("{claims}/kim/cancel"), "k1", &json!({})).expect_status(200)["rank"]
            .clone()
    };
    assert_eq!(cancel(), 1);
    api.post_with_key(claims, "b", &json!({"user": "kim"})).expect_status(201);
    assert_eq!(cancel(), 1);
    assert_eq!(count_wins(&api, "c"), 1);
}

#[test]
fn cancel_gives_up_the_waitlist_place_before_the_coupon() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    create_campaign(&api, "c", &json!({"stock": 1, "per_user_limit": 2, "waitlist": 5}));
    let claims = "/v1/campaigns/c/claims";
    api.post_with_key(claims, "a", &json!({"user": "kim"})).expect_status(201);
    api.post_with_key(claims, "b", &json!({"user": "kim"})).expect_status(202);
    let shown = api.get_as_admin(&format!("{claims}/kim")).expect_status(200);
    assert_eq!((&shown["state"], &shown["waitlist_position"]), (&json!("won"), &json!(1)));
    for _ in 0..2 {
        let cancelled = api.post(&format!("{claims}/kim/cancel"), &Value::Null).expect_status(200);
        assert_eq!(cancelled, json!({"verdict": "cancelled", "campaign": "c", "user": "kim"}));
    }
    let shown = api.get_as_admin(&format!("{claims}/kim")).expect_status(200);
    assert_eq!((&shown["state"], shown.get("waitlist_position")), (&json!("won"), None));
}

/// Campaigns of older versions have rules 1, under which the log itself does not recognize the retry.
#[test]
fn a_retried_cancel_under_rules_1_gives_up_the_waitlist_place_only() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let create = r#"c:{"type":"create","title":"old","stock":1,"per_user_limit":2,"waitlist":5}"#;
    let kafka = server.kafka_address();
    let mut produce = dibs_command(&["produce", "--topic", "dibs.claims", "--bootstrap-server", &kafka]);
    produce.args(["--property", "parse.key=true", "--property", "key.separator=:"]);
    let mut produce = produce.stdin(Stdio::piped()).spawn().unwrap();
    produce.stdin.take().unwrap().write_all(create.as_bytes()).unwrap();
    assert!(produce.wait().unwrap().success());
    let api = Api::new(&server.address);
    let claims = "/v1/campaigns/c/claims";
    wait_until("the campaign exists", || (api.get("/v1/campaigns/c").status == 200).then_some(()));
    api.post_with_key(claims, "a", &json!({"user": "kim"})).expect_status(201);
    api.post_with_key(claims, "b", &json!({"user": "kim"})).expect_status(202);
    for _ in 0..3 {
        let cancelled = api.post(&format!("{claims}/kim/cancel"), &Value::Null).expect_status(200);
        assert_eq!(cancelled, json!({"verdict": "cancelled", "campaign": "c", "user": "kim"}));
    }
    assert_eq!(count_wins(&api, "c"), 1);
}

/// Sends each command, reverses it with another command, and then retries the first one.
pub(crate) fn check_late_retries(coverage: &Coverage) {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::with_coverage(&server.address, coverage);
    create_campaign(&api, "c", &json!({"per_user_limit": 2, "waitlist": 5, "stock": 1}));
    let code = api.claim("c", "kim").expect_status(201)["code"].as_str().unwrap().to_owned();
    let coupon = |action: &str, key: &str| {
        let body = if action == "redeem" { json!({"by": "till"}) } else { json!({}) };
        api.post_with_key(&format!("/v1/coupons/{code}/{action}"), key, &body)
    };
    coupon("redeem", "k1").expect_status(200);
    coupon("unredeem", "u1").expect_status(200);
    coupon("redeem", "k1").expect_problem(409, "not_redeemed");
    assert_eq!(api.get_as_admin(&format!("/v1/coupons/{code}")).expect_status(200)["state"], "won");
    assert_eq!(coupon("redeem", "k2").expect_status(200)["api_key"], "admin");
    coupon("unredeem", "u1").expect_status(200);
    assert_eq!(api.get_as_admin(&format!("/v1/coupons/{code}")).expect_status(200)["state"], "redeemed");

    let change = |action: &str, key: &str| {
        api.post_with_key(&format!("/v1/campaigns/c/{action}"), key, &json!({})).expect_status(200);
        api.get("/v1/campaigns/c").expect_status(200)["state"].clone()
    };
    assert_eq!(change("pause", "p1"), "paused");
    assert_eq!(change("resume", "r1"), "sold_out");
    assert_eq!(change("pause", "p1"), "sold_out");
    let changes = api.get_as_admin("/v1/campaigns/c/changes").expect_status(200);
    let changes: Vec<&Value> = changes["changes"].as_array().unwrap().iter().map(|c| &c["change"]).collect();
    assert_eq!(changes, ["create", "sold_out", "unredeem", "pause", "resume"]);

    // A retry of a cancelled claim does not join the waitlist again.
    let claims = "/v1/campaigns/c/claims";
    api.post_with_key(claims, "w1", &json!({"user": "lee"})).expect_status(202);
    api.post_with_key(&format!("{claims}/lee/cancel"), "x1", &json!({})).expect_status(200);
    api.post_with_key(claims, "w1", &json!({"user": "lee"})).expect_problem(409, "cancelled");
    api.post_with_key(claims, "w2", &json!({"user": "lee"})).expect_status(202);
}

#[test]
fn a_campaign_can_be_closed_or_paused_before_it_opens() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    for (id, action, state, status) in [("a", "close", "closed", 410), ("b", "pause", "paused", 423)] {
        create_campaign(&api, id, &json!({"opens_at": "2999-01-01T00:00:00Z"}));
        assert_eq!(
            api.post(&format!("/v1/campaigns/{id}/{action}"), &Value::Null).expect_status(200)["state"],
            state
        );
        api.claim(id, "kim").expect_problem(status, state);
    }
}

#[test]
fn a_restock_is_limited_by_the_codes_and_counts_once() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    create_campaign(&api, "short", &json!({"stock": 1, "code_pattern": "####"}));
    let restock = |id: &str, key: &str, units: u64| {
        api.post_with_key(&format!("/v1/campaigns/{id}/restock"), key, &json!({ "units": units }))
    };
    restock("short", "r1", 2_000_000).expect_problem(422, "stock_limit");
    // A retried restock needs no additional imported codes.
    let import = [("authorization", &*format!("Bearer {ADMIN_KEY}"))];
    api.call("POST", "/v1/campaigns/partner/codes", &import, b"A\nB\nC").expect_status(200);
    create_campaign(&api, "partner", &json!({"stock": 2, "imported_codes": true}));
    for _ in 0..2 {
        assert_eq!(restock("partner", "r1", 1).expect_status(200)["stock"], 3);
    }
}

/// The response to the second restock must not look as if its units had been added.
#[test]
fn a_restock_with_the_key_of_another_one_is_refused() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    create_campaign(&api, "c", &json!({}));
    let restock =
        |key: &str, units: u64| api.post_with_key("/v1/campaigns/c/restock", key, &json!({ "units": units }));
    assert_eq!(restock("monday", 100).expect_status(200)["stock"], 110);
    api.post("/v1/campaigns/c/restock", &json!({"units": 5})).expect_status(200);
    assert_eq!(restock("tuesday", 200).expect_status(200)["stock"], 315);
    for (key, units, other) in [("monday", 100, 200), ("tuesday", 200, 100)] {
        let refused = restock(key, other).expect_problem(422, "idempotency_key_reused");
        assert!(refused["detail"].as_str().unwrap().contains(&format!("(restock, {units})")), "{refused}");
        restock(key, units).expect_status(200);
        assert_eq!(api.get("/v1/campaigns/c").expect_status(200)["stock"], 315);
    }
}

#[test]
fn service_confirms_requires_an_api_key_to_confirm() {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header=x-user"]);
    let api = Api::new(&server.address);
    create_campaign(&api, "c", &json!({"hold_seconds": 600, "service_confirms": true}));
    api.claim("c", "kim").expect_status(201);
    let confirm = "/v1/campaigns/c/claims/kim/confirm";
    api.call("POST", confirm, &[("x-user", "kim")], b"").expect_problem(401, "admin_key_required");
    api.post(confirm, &json!({"order": "A-1"})).expect_status(200);
}

#[test]
fn a_used_data_folder_refuses_another_secret() {
    let mut server = Server::start(&[]);
    assert!(server.stop().success());
    let folder = server.folder().to_str().unwrap().to_owned();
    let other = "ab".repeat(32);
    for args in [
        &["serve", "--listen", "127.0.0.1:0", "--data", &folder, "--secret", &other][..],
        &["audit", "--data", &folder, "--secret", &other],
        &["replay", "--data", &folder, "--into", &format!("{folder}/new.db"), "--secret", &other],
    ] {
        let refused = run_dibs(args);
        let words = String::from_utf8(refused.stderr).unwrap();
        assert_eq!(refused.status.code(), Some(3), "{args:?}: {words}");
        assert!(words.contains("not the secret") && !words.contains(&other), "{words}");
    }
}
