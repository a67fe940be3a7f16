//! A running event is corrected. The twins of `decide` walk the verdicts, and these tests follow them to the answers and the rows.

use jiff::{Timestamp, tz::TimeZone};
use serde_json::{Value, json};

use crate::{
    contract::Api,
    http::Response,
    server::{Server, wait_until},
    take_over::wait_for_exact_ledger,
};

const DAY: i64 = 86_400;

fn post(api: &Api<'_>, route: &str, body: &Value) -> Value {
    api.post(&format!("/v1/campaigns/c/{route}"), body).expect_status(200)
}

fn claim(api: &Api<'_>, user: &str, store: &str) -> Response {
    api.post("/v1/campaigns/c/claims", &json!({"user": user, "choice": {"store": store}}))
}

fn redeem(api: &Api<'_>, win: &Value) -> Response {
    api.post(&format!("/v1/coupons/{}/redeem", win["code"].as_str().unwrap()), &json!({"by": "till"}))
}

/// Gets the refusals of the brakes, and those that they cause.
pub(crate) fn check_refusals(api: &Api<'_>) {
    let definition = json!({"id": "braked", "stock": 2, "choices": {"store": ["a"]}, "valid_from": api.time_in(400 * DAY)});
    api.post("/v1/campaigns", &definition).expect_status(201);
    let call = |route: &str, body: &Value| api.post(&format!("/v1/campaigns/braked/{route}"), body);
    let (store, reason) = (json!({"per": {"store": "a"}}), json!({"recall_reason": "Sorry"}));
    let win = call("claims", &json!({"user": "braked", "choice": {"store": "a"}})).expect_status(201);
    redeem(api, &win).expect_problem(409, "not_yet_valid");
    call("redemptions/stop", &Value::Null).expect_status(200);
    redeem(api, &win).expect_problem(423, "redemptions_stopped");
    call("reduce", &json!({"units": 2})).expect_problem(409, "no_effect");
    call("parts/pause", &json!({"per": {"store": "b"}})).expect_problem(422, "invalid_request");
    call("recall", &reason).expect_status(200);
    redeem(api, &win).expect_problem(410, "recalled");
    call("redemptions/resume", &Value::Null).expect_problem(409, "no_effect");
    api.post("/v1/campaigns/none/recall", &reason).expect_problem(404, "unknown_campaign");
    for (route, body) in [
        ("parts/pause", &store),
        ("parts/resume", &store),
        ("parts/close", &store),
        ("reduce", &json!({"units": 1})),
    ] {
        call(route, body).expect_problem(410, "closed");
        api.post(&format!("/v1/campaigns/none/{route}"), body).expect_problem(404, "unknown_campaign");
    }
    wait_until("the recall", || {
        (api.get("/v1/campaigns/braked").json()["recall"]["pending"] == 0).then_some(())
    });
}

#[test]
fn a_recall_reaches_every_unused_coupon_and_no_used_one() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 2_100, "per_user_limit": 700})).expect_status(201);
    let win = |n: usize| {
        api.post_with_key("/v1/campaigns/c/claims", &format!("k{n}"), &json!({"user": format!("u{}", n % 3)}))
            .expect_status(201)
    };
    let wins = Vec::from_iter((0..2_100).map(win));
    redeem(&api, &wins[0]).expect_status(200);
    post(&api, "redemptions/stop", &Value::Null);
    redeem(&api, &wins[1]).expect_problem(423, "redemptions_stopped");
    post(&api, "redemptions/resume", &Value::Null);
    redeem(&api, &wins[1]).expect_status(200);

    let reason = json!({"recall_reason": "가격 오류"});
    let trial = post(&api, "recall?dry_run=true", &reason)["trial"].take();
    assert_eq!((&trial["count"], &trial["people"]), (&json!(2_098), &json!(3)));
    assert_eq!(post(&api, "recall", &reason)["state"], "closed");
    let refusal = redeem(&api, &wins[2_099]);
    refusal.expect_problem(410, "recalled");
    assert_eq!(refusal.json()["recall_reason"], "가격 오류");
    // The shop takes an order back, so its coupon is unused again.
    api.post(&format!("/v1/coupons/{}/unredeem", wins[1]["code"].as_str().unwrap()), &Value::Null)
        .expect_status(200);
    wait_until("the recall", || (api.get("/v1/campaigns/c").json()["recall"]["pending"] == 0).then_some(()));
    assert_eq!(api.get("/v1/campaigns/c").json()["won"], 1);
    let shown = api.get("/v1/campaigns/c/claims/u1").json();
    assert_eq!((&shown["state"], &shown["recall_reason"]), (&json!("cancelled"), &json!("가격 오류")));
    redeem(&api, &wins[2]).expect_problem(410, "recalled");
    wait_for_exact_ledger(&api);
}

#[test]
fn a_daily_event_gets_a_store_other_limits_and_other_times_from_the_next_round_on() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let tomorrow = api.time_in(DAY)[..10].to_owned();
    let definition = |time: &str, days: u32, stores: &[&str], max: u32| {
        json!({"id": "c", "stock": 99, "choices": {"store": stores}, "limits": [{"per": ["round", "store"], "max": max}],
            "rounds": {"daily": [time], "zone": "UTC", "from": tomorrow, "days": days}})
    };
    let first = definition("10:00", 3, &["a", "b"], 2);
    post(&api, "apply", &first);
    let shown = api.get("/v1/campaigns/c").json();
    assert_eq!(shown["rounds"]["daily"], json!(["10:00"]));
    post(&api, "change", &json!({"rounds": shown["rounds"]}));
    let time = |text: &Value| text.as_str().unwrap().parse::<Timestamp>().unwrap().as_second();
    api.advance(time(&shown["opens_at"]) - time(&json!(api.time_in(0))) + 60);
    claim(&api, "ann", "b").expect_status(201);

    let second = definition("11:00", 5, &["new", "a", "b"], 1);
    assert_eq!(post(&api, "apply", &second)["result"], "changed");
    assert_eq!(post(&api, "apply", &second)["result"], "unchanged");
    assert_eq!(api.get("/v1/campaigns/c/claims/ann").json()["choice"]["store"], "b");
    claim(&api, "bob", "b").expect_status(201);
    let refusal = claim(&api, "cho", "b").json();
    assert_eq!(time(&refusal["opens_at"]), time(&shown["opens_at"]) + DAY + 3_600);
    claim(&api, "cho", "new").expect_status(201);
    api.advance(DAY + 3_600);
    claim(&api, "dan", "b").expect_status(201);
    claim(&api, "eve", "b").expect_problem(409, "sold_out");
    assert_eq!(post(&api, "apply", &second)["result"], "unchanged");
    api.post("/v1/campaigns/c/change", &json!({"choices": {"store": ["a", "b"]}}))
        .expect_problem(409, "too_late");

    post(&api, "parts/pause", &json!({"per": {"store": "a"}}));
    claim(&api, "eve", "a").expect_problem(423, "paused");
    let choices = api.get("/v1/campaigns/c/choices").json();
    assert_eq!(
        (&choices["remaining"]["store"], &choices["paused"]["store"]),
        (&json!([1, 0, 0]), &json!(["a"]))
    );
    post(&api, "parts/resume", &json!({"per": {"store": "a"}}));
    post(&api, "parts/close", &json!({"per": {"round": 2}}));
    assert_eq!(claim(&api, "eve", "a").json()["next_round"], 3);
    assert_eq!(api.get("/v1/campaigns/c").json()["state"], "sold_out");
    wait_for_exact_ledger(&api);
}

/// Whatever the definition, a restock is accepted exactly if more people can win afterwards.
#[test]
fn an_accepted_restock_lets_more_people_win() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let limits = [json!([]), json!([{"per": ["store"], "max": 1}]), json!([{"per": ["store"], "max": 3}])];
    let cases = limits.iter().flat_map(|limits| {
        [1, 2, 6]
            .into_iter()
            .flat_map(move |stock| [json!({}), json!({"store": "a"})].map(|per| (limits, stock, per)))
    });
    for (number, (limits, stock, per)) in cases.enumerate() {
        let path = format!("/v1/campaigns/c{number}");
        let definition = json!({"id": format!("c{number}"), "stock": stock, "limits": limits, "choices": {"store": ["a", "b"]}});
        api.post("/v1/campaigns", &definition).expect_status(201);
        let wins = |from: usize| {
            let claim =
                |n: &usize| json!({"user": format!("u{n}"), "choice": {"store": (["a", "b"][n % 2])}});
            (from..from + 14).filter(|n| api.post(&format!("{path}/claims"), &claim(n)).status == 201).count()
        };
        wins(0);
        let status = api.post(&format!("{path}/restock"), &json!({"units": 1, "per": per})).status;
        assert_eq!(status == 200, wins(100) > 0, "{definition} with {per}: {status}");
    }
}

#[test]
fn a_coupon_is_valid_from_its_first_time_to_the_end_of_its_last_local_day() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    // They skip midnight, repeat an hour before it, change by half an hour, and do not change.
    let zones = ["America/Santiago", "America/Havana", "Australia/Lord_Howe", "Europe/Berlin", "Asia/Seoul"];
    for (number, zone) in zones.iter().enumerate() {
        let definition = json!({"id": format!("c{number}"), "stock": 99, "valid_days": 7, "valid_zone": zone, "valid_from": api.time_in(DAY)});
        assert_eq!(api.post("/v1/campaigns", &definition).expect_status(201)["valid_zone"], *zone);
    }
    let early = api.claim("c0", "early").expect_status(201);
    redeem(&api, &early).expect_problem(409, "not_yet_valid");
    api.advance(DAY);
    redeem(&api, &early).expect_status(200);
    for step in 0..70 {
        for (number, zone) in zones.iter().enumerate() {
            let win = api.claim(&format!("c{number}"), &format!("u{step}")).expect_status(201);
            let [won, end] = [&win["claim"]["timestamp"], &win["valid_until"]]
                .map(|time| time.as_str().unwrap().parse::<Timestamp>().unwrap());
            let zone: TimeZone = dibs_api::zone(zone).unwrap();
            let after_last = won.to_zoned(zone.clone()).date() + jiff::Span::new().days(7);
            assert_eq!(end, after_last.to_zoned(zone).unwrap().timestamp(), "won at {won}");
        }
        api.advance(5 * DAY + 7 * 3_600);
    }
}
