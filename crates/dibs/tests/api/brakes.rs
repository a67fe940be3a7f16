//! A running event is corrected. The twins of `decide` walk the verdicts, and these tests follow them to the
//! answers and the rows.

use std::sync::LazyLock;

use jiff::{Timestamp, tz::TimeZone};
use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    http::Response,
    ledger::wait_for_exact_ledger,
    server::{ACCEPT_SHARED_STOCK, Server, wait_until},
};

const DAY: i64 = 86_400;

static DAY_AFTER_TOMORROW: LazyLock<String> =
    LazyLock::new(|| (Timestamp::now() + jiff::SignedDuration::from_hours(48)).to_string()[..10].to_owned());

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
        ("quantity", &json!({"quantity": 1})),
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
            let zone: TimeZone = dibs_calendar::zone(zone).unwrap();
            let after_last = won.to_zoned_datetime(zone.clone()).date() + jiff::Span::new().days(7);
            assert_eq!(end, after_last.to_zoned_datetime(zone).unwrap().timestamp(), "won at {won}");
        }
        api.advance(5 * DAY + 7 * 3_600);
    }
}

/// Creates `id` with two stores, and a round at 10:00 on each of ten days.
fn create_daily(api: &Api<'_>, id: &str, limits: &Value) {
    let definition = json!({"id": id, "stock": 999, "choices": {"store": ["a", "b"]}, "limits": limits, "rounds": daily(&["10:00"], 10)});
    api.post("/v1/campaigns", &definition).expect_status(201);
}

fn daily(times: &[&str], days: u32) -> Value {
    json!({"daily": times, "zone": "UTC", "from": DAY_AFTER_TOMORROW.as_str(), "days": days, "open_seconds": 3_600})
}

/// Moves the clock into the first round.
fn open(api: &Api<'_>, id: &str) {
    let seconds = |time: &str| time.parse::<Timestamp>().unwrap().as_second();
    let opening = api.get(&format!("/v1/campaigns/{id}")).json()["opens_at"].take();
    api.advance(seconds(opening.as_str().unwrap()) - seconds(&api.time_in(0)) + 60);
}

/// Old stores keep their maximum in the running round. A new one has its own at once, and all have the new
/// ones afterwards.
#[test]
fn each_store_gets_what_its_limit_says_after_any_correction() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let before = [(json!(3), [3, 3]), (json!({"a": 2, "b": 4}), [2, 4]), (json!({"a": 1, "*": 3}), [1, 3])];
    let after = [
        (json!(2), [2, 2, 2]),
        (json!({"a": 2, "b": 4, "c": 1}), [2, 4, 1]),
        (json!({"c": 5, "*": 1}), [1, 1, 5]),
    ];
    let cases =
        Vec::from_iter(before.iter().flat_map(|old| after.iter().map(move |new| (old, new))).enumerate());
    let limits = |max: &Value| json!([{"per": ["round", "store"], "max": max}]);
    for (number, (old, _)) in &cases {
        create_daily(&api, &format!("c{number}"), &limits(&old.0));
    }
    open(&api, "c0");
    for (number, _) in &cases {
        let claims = format!("/v1/campaigns/c{number}/claims");
        api.post(&claims, &json!({"user": "first", "choice": {"store": "a"}})).expect_status(201);
        api.post(&format!("{claims}/first/cancel"), &Value::Null).expect_status(200);
    }
    for day in 0..2 {
        for (number, (old, new)) in &cases {
            let (path, change) = (
                format!("/v1/campaigns/c{number}"),
                json!({"choices": {"store": ["c", "a", "b"]}, "limits": limits(&new.0)}),
            );
            let stored = api.post(&format!("{path}/change"), &change).expect_status(200)["limits"].take();
            assert_eq!(api.post(&format!("{path}/change"), &change).expect_status(200)["limits"], stored);
            let wins = ["a", "b", "c"].map(|store| {
                let claim = |n: &i32| json!({"user": format!("{day}{store}{n}"), "choice": {"store": store}});
                (0..6).filter(|n| api.post(&format!("{path}/claims"), &claim(n)).status == 201).count()
            });
            assert_eq!(wins, if day == 0 { [old.1[0], old.1[1], new.1[2]] } else { new.1 }, "{stored}");
        }
        api.advance(DAY);
    }
}

/// After any reduction and any new maximum, a restock gives its units.
#[test]
fn a_new_maximum_never_swallows_a_later_restock() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let cases = [(1, 2), (4, 2), (4, 4), (5, 1), (5, 9)];
    let limits = |max| json!([{"per": ["round", "store"], "max": max}]);
    (0..cases.len()).for_each(|number| create_daily(&api, &format!("c{number}"), &limits(5)));
    open(&api, "c0");
    let post = |number: usize, route: &str, body: Value| {
        api.post(&format!("/v1/campaigns/c{number}/{route}"), &body)
    };
    let part = json!({"round": 2, "store": "a"});
    for (number, (taken, max)) in cases.into_iter().enumerate() {
        post(number, "reduce", json!({"units": taken, "per": part})).expect_status(200);
        let changed = post(number, "change", json!({"limits": limits(max)}));
        assert_eq!(changed.status, 200, "{}", changed.text());
        post(number, "restock", json!({"units": 2, "per": part})).expect_status(200);
    }
    api.advance(DAY);
    for (number, (taken, max)) in cases.into_iter().enumerate() {
        let claim =
            |n: &i32| post(number, "claims", json!({"user": format!("u{n}"), "choice": {"store": "a"}}));
        let wins = (0..12).filter(|n| claim(n).status == 201).count();
        assert_eq!(wins, 5 + 2 - taken, "{taken} {max}");
    }
}

#[test]
fn a_plan_names_restocked_stores_with_the_quantity_that_they_keep() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let (stores, limits) =
        (Vec::from_iter((0..20).map(|n| format!("s{n}"))), |max| json!([{"per": ["store"], "max": max}]));
    let event = json!({"id": "c", "stock": 999, "opens_at": api.time_in(DAY), "choices": {"store": stores}, "limits": limits(5)});
    api.post("/v1/campaigns", &event).expect_status(201);
    for store in &stores {
        post(&api, "restock", &json!({"units": 3, "per": {"store": store}}));
    }
    let trial = post(&api, "change?dry_run=true", &json!({"limits": limits(9)}));
    assert_eq!(trial.to_string().matches("own quantity of 8 coupons").count(), stores.len(), "{trial}");
    post(&api, "change", &json!({"limits": limits(9)}));
    open(&api, "c");
    assert_eq!((0..15).filter(|n| claim(&api, &format!("u{n}"), "s0").status == 201).count(), 8);
}

#[test]
fn a_campaign_tells_whether_its_pause_ends_by_itself() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    create_daily(&api, "c", &json!([{"per": ["round", "store"], "max": 1}]));
    open(&api, "c");
    claim(&api, "kim", "a").expect_status(201);
    let paused = post(&api, "parts/pause", &json!({"per": {"store": "b"}}));
    assert_eq!((&paused["state"], &paused["only_parts_paused"]), (&json!("paused"), &json!(true)));
    assert_eq!(post(&api, "pause", &Value::Null).get("only_parts_paused"), None);
    api.advance(DAY);
    claim(&api, "lee", "a").expect_problem(423, "paused");
}

#[test]
fn a_closed_campaign_offers_no_choice() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    create_daily(&api, "c", &json!([{"per": ["round", "store"], "max": 3}]));
    open(&api, "c");
    let left = || api.get("/v1/campaigns/c").expect_status(200)["round"]["remaining"].take();
    let choices = || api.get("/v1/campaigns/c/choices").expect_status(200)["remaining"]["store"].take();
    assert_eq!((left(), choices()), (json!(6), json!([3, 3])));
    post(&api, "close", &Value::Null);
    assert_eq!((left(), choices()), (json!(0), json!([0, 0])));
}

#[test]
fn a_lean_campaign_lacks_only_what_grows_with_its_definition() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    create_daily(&api, "c", &json!([{"per": ["round", "store"], "max": 3}]));
    let mut whole = api.get("/v1/campaigns/c").expect_status(200);
    for member in ["choices", "limits", "rounds", "calendar", "can_change", "definition"] {
        assert!(whole.as_object_mut().unwrap().remove(member).is_some(), "{member}");
    }
    assert_eq!(api.get("/v1/campaigns/c?lean=true").expect_status(200), whole);
    assert_eq!(api.get("/v1/campaigns/c/live?lean=true").expect_status(200)["campaign"], whole);
}

#[test]
fn new_times_keep_the_rounds_and_periods_that_something_refers_to() {
    let server = Server::start(&[ACCEPT_SHARED_STOCK, "--test-clock"]);
    let api = Api::new(&server.address);
    let marks = [
        ("parts/close", json!({"per": {"round": 3}})),
        ("reduce", json!({"units": 1, "per": {"round": 3}})),
        ("restock", json!({"units": 1, "per": {"round": 3}})),
    ];
    for id in ["c0", "c1", "c2", "free"] {
        create_daily(&api, id, &json!([{"per": ["round"], "max": 5}]));
    }
    create_daily(&api, "weekly", &json!([{"per": ["user", "week"], "max": 1}]));
    open(&api, "free");
    for id in ["c0", "c1", "c2", "free", "weekly"] {
        api.post(&format!("/v1/campaigns/{id}/claims"), &json!({"user": "first", "choice": {"store": "a"}}))
            .expect_status(201);
    }
    let change = |id: &str, times, days| {
        api.post(&format!("/v1/campaigns/{id}/change"), &json!({"rounds": daily(times, days)}))
    };
    for (id, (route, body)) in ["c0", "c1", "c2"].into_iter().zip(marks) {
        api.post(&format!("/v1/campaigns/{id}/{route}"), &body).expect_status(200);
        // An own quantity belongs to its date, so only the closed round must keep its number.
        change(id, &["10:00"], 2).expect_status(if id == "c0" { 409 } else { 200 });
    }
    change("c0", &["10:00", "15:00"], 10).expect_problem(409, "too_late");
    change("c0", &["11:00"], 12).expect_status(200);
    for id in ["free", "weekly"] {
        change(id, &["10:00", "15:00"], 10).expect_status(200);
    }
    api.post("/v1/campaigns/c0/restock", &json!({"units": 1, "per": {"round": 3}}))
        .expect_problem(409, "no_effect");
}

#[test]
fn a_campaign_does_not_get_a_code_again_in_another_spelling() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let import = |query: &str, file: &str| {
        api.call("POST", &format!("/v1/campaigns/c/codes{query}"), &[], file.as_bytes())
    };
    import("", "GIFT-0001\nGIFT-0002\n").expect_status(200);
    import("", "GIFT-0002\nGIFT-0003\n").expect_status(200);
    import("", "gift0001\ngift0009\n").expect_problem(409, "codes_in_use");
    assert_eq!(import("?allow_reuse=true", "gift0001\ngift0009\n").expect_status(200)["total"], 5);
}
