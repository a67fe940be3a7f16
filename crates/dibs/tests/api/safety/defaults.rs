//! The settings that a write derives from others, and stores.

use serde_json::{Value, json};

use super::{WITH_LOGIN, merged, start_with_table};
use crate::support::{
    commands::{expect_exit, stdout},
    contract::Api,
    server::{ADMIN_KEY, Server, run_dibs},
};

const LATER: &str = "2098-01-01T00:00:00Z";

/// `service_confirms` and `service_cancels` of the campaign `c`.
fn flags(api: &Api<'_>) -> [bool; 2] {
    let campaign = api.get_as_admin("/v1/campaigns/c").expect_status(200);
    ["service_confirms", "service_cancels"].map(|name| campaign[name] == true)
}

fn apply(api: &Api<'_>, settings: &Value) -> Value {
    let definition = merged(json!({"id": "c", "stock": 10}), settings);
    api.post("/v1/campaigns/c/apply", &definition).expect_status(200)["result"].take()
}

#[test]
fn only_the_backend_confirms_and_cancels_unless_the_definition_says_otherwise() {
    let steps = [
        (json!({"hold_seconds": 600}), [true, true]),
        (json!({"hold_seconds": 600, "cancel_until": LATER}), [true, false]),
        (json!({"hold_seconds": 900, "cancel_until": null}), [true, true]),
        (json!({"hold_seconds": 0}), [true, true]),
        (json!({"hold_seconds": 60, "service_confirms": false}), [false, true]),
        (json!({"hold_seconds": 90, "service_confirms": false}), [false, true]),
    ];
    // A server without a login may get one later.
    for route in ["change", "apply"] {
        let server = Server::start(&["--admin-key", ADMIN_KEY]);
        let api = Api::new(&server.address);
        apply(&api, &json!({}));
        for (settings, expected) in &steps {
            if route == "apply" {
                apply(&api, settings);
            } else {
                api.post("/v1/campaigns/c/change", settings).expect_status(200);
            }
            assert_eq!(flags(&api), *expected, "{route} {settings}");
        }
    }
}

#[test]
fn a_campaign_whose_customers_confirm_keeps_that_and_has_a_finding() {
    let server = Server::start(&WITH_LOGIN);
    let api = Api::new(&server.address);
    let dibs = |line: &str| {
        let line = format!("{line} --url {} --admin-key {ADMIN_KEY}", server.url());
        run_dibs(&Vec::from_iter(line.split(' ')))
    };
    let create = "campaign create c --stock=10 --hold-seconds=60 --customers-claim --service-confirms=false --service-cancels=false";
    assert!(expect_exit(&dibs(create), 0).contains("without paying"));

    let file = json!({"hold_seconds": 60, "customers_claim": true, "service_confirms": false, "service_cancels": false});
    assert_eq!(apply(&api, &file), "unchanged");
    api.call("POST", "/v1/campaigns/c/claims", &[("x-user", "kim")], b"").expect_status(201);
    api.call("POST", "/v1/campaigns/c/claims/me/confirm", &[("x-user", "kim")], b"").expect_status(200);

    let checks = api.get_as_admin("/v1/campaigns/c/checks").expect_status(200)["findings"].to_string();
    for text in [checks, stdout(&dibs("status"))] {
        assert!(text.contains("--service-confirms") && text.contains("--service-cancels"), "{text}");
    }
    expect_exit(&dibs("campaign change c --service-confirms --service-cancels --yes"), 0);
    assert!(!stdout(&dibs("status")).contains("--service-"));
}

#[test]
fn a_round_before_a_day_off_ends_at_midnight_unless_it_has_a_length() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let daily = json!({"daily": ["10:00"], "zone": "Asia/Seoul", "from": "2060-03-01", "days": 12});
    let weekdays = merged(daily.clone(), &json!({"weekdays": ["mon", "fri"]}));
    let event = |id: &str, rounds: &Value| json!({"id": id, "stock": 10, "limits": [{"per": ["round"], "max": 2}], "rounds": rounds});

    api.post("/v1/campaigns", &event("c", &weekdays)).expect_status(201);
    assert_eq!(apply(&api, &event("c", &weekdays)), "unchanged");
    api.post("/v1/campaigns", &event("changed", &daily)).expect_status(201);
    api.post("/v1/campaigns/changed/change", &json!({"rounds": weekdays})).expect_status(200);
    let three_days = merged(weekdays, &json!({"open_seconds": 3 * 86_400}));
    api.post("/v1/campaigns", &event("long", &three_days)).expect_status(201);

    api.post("/v1/clock/advance", &json!({"to": "2060-03-07T15:00:00+09:00"})).expect_status(200);
    let wins_on_sunday = ["c", "changed", "long"].map(|id| api.claim(id, "kim").status == 201);
    assert_eq!(wins_on_sunday, [false, false, true]);
}

#[test]
fn a_second_win_after_a_cancellation_is_no_default_if_it_would_get_no_row() {
    let campaign = json!({"id": "c", "stock": 9, "data": {"policy": 7}, "choices": {"size": ["S"]},
        "limits": [{"per": ["user"], "max": 1}]});
    let claims_again = |server: &Server| {
        let created = Api::new(&server.address).post("/v1/campaigns", &campaign).expect_status(201);
        created["claim_again_after_cancel"] == true
    };
    assert!(claims_again(&Server::start(&[])));
    assert!(!claims_again(&start_with_table(&[]).0));
}

#[test]
fn a_cancellation_for_abuse_frees_no_limit_of_its_user_or_device() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let limits = json!([{"per": ["user"], "max": 1}, {"per": ["device"], "max": 1}]);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "limits": limits})).expect_status(201);
    let claim = |user, device| {
        api.post("/v1/campaigns/c/claims", &json!({"user": user, "facts": {"device": device}}))
    };
    let win_and_lose = |reason| {
        let win = claim("kim", "phone").expect_status(201);
        let path = format!("/v1/coupons/{}/cancel", win["code"].as_str().unwrap());
        api.post(&path, &json!({"cancel_reason": reason})).expect_status(200);
    };

    win_and_lose("customer_request");
    win_and_lose("abuse");
    for (user, device) in [("kim", "phone"), ("kim", "tablet"), ("kim-2", "phone")] {
        let answer = claim(user, device);
        assert!(
            answer.status != 201 && answer.json()["state"] != "won",
            "{user} with {device}: {}",
            answer.text()
        );
    }
    claim("lee", "tablet").expect_status(201);

    let repeated = run_dibs(&["claim", "c", "kim", "--fact", "device=phone", "--url", &server.url()]);
    assert_eq!(repeated.status.code(), Some(1), "{repeated:?}");
}
