//! Values with their own opening, closing and validity, and daily rounds that skip days or hours.

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    http::Response,
    ledger::wait_for_exact_ledger,
    server::{ACCEPT_SHARED_STOCK, Server},
};

fn may(day: u32) -> String {
    format!("2080-05-{day:02}T00:00:00.000Z")
}

fn advance_to(api: &Api<'_>, day: u32) {
    api.post("/v1/clock/advance", &json!({"to": may(day)})).expect_status(200);
}

/// Creates a campaign with one unit for each of the parts `a` and `b`, unless `settings` differ.
fn create(api: &Api<'_>, settings: &Value) -> Response {
    let mut campaign = json!({"id": "c", "stock": 9, "choices": {"part": ["a", "b"]}, "limits": [{"per": ["part"], "max": 1}]});
    campaign.as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());
    api.post("/v1/campaigns", &campaign)
}

fn claim(api: &Api<'_>, user: &str, part: &str) -> Response {
    api.post("/v1/campaigns/c/claims", &json!({"user": user, "choice": {"part": part}}))
}

fn read(api: &Api<'_>, path: &str, pointers: &[&str]) -> Value {
    let json = api.get(&format!("/v1/campaigns/c{path}")).expect_status(200);
    pointers.iter().map(|pointer| json.pointer(pointer).cloned()).collect()
}

fn choices(api: &Api<'_>) -> Value {
    read(api, "/choices", &["/remaining/part", "/sold_out/part", "/closed/part", "/opens_at/part"])
}

#[test]
fn values_open_and_close_one_after_another() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let mut times = json!({"part": {"a": {"opens_at": may(1), "closes_at": may(2)}, "b": {"opens_at": may(3), "closes_at": may(5)}}});
    assert_eq!(
        create(&api, &json!({"choice_times": times, "waitlist": 1})).expect_status(201)["choice_times"],
        times
    );
    assert_eq!(read(&api, "/status", &["/state", "/opens_at"]), json!(["scheduled", may(1)]));
    advance_to(&api, 1);
    assert_eq!(choices(&api), json!([[1, 0], [], null, {"b": may(3)}]));
    assert_eq!(claim(&api, "ann", "b").expect_status(425)["opens_at"], may(3));
    claim(&api, "ann", "a").expect_status(201);
    for (part, status) in [("b", 200), ("a", 409)] {
        times["part"][part] = json!({"opens_at": may(4), "closes_at": may(5)});
        api.post("/v1/campaigns/c/change", &json!({"choice_times": times})).expect_status(status);
    }
    assert_eq!(
        read(&api, "", &["/state", "/next_opening/at", "/waitlisted"]),
        json!(["scheduled", may(4), 0])
    );
    advance_to(&api, 4);
    claim(&api, "bob", "a").expect_problem(410, "closed");
    assert_eq!(choices(&api), json!([[0, 1], ["a"], ["a"], null]));
    assert_eq!(read(&api, "/status", &["/state", "/remaining"]), json!(["open", 1]));
    advance_to(&api, 5);
    assert_eq!(read(&api, "/status", &["/state"]), json!(["closed"]));
}

#[test]
fn a_slot_dates_its_coupons_and_can_be_extended_or_added() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let slot = |from, until| json!({"valid_from": may(from), "valid_until": may(until)});
    let mut times = json!({"part": {"a": slot(5, 6), "b": slot(1, 2)}});
    create(&api, &json!({"choice_times": times})).expect_status(201);
    let win = claim(&api, "ann", "a").expect_status(201);
    assert_eq!(json!([win["valid_from"], win["valid_until"]]), json!([may(5), may(6)]));
    let redeem =
        || api.post(&format!("/v1/coupons/{}/redeem", win["code"].as_str().unwrap()), &json!({"by": "till"}));
    redeem().expect_problem(409, "not_yet_valid");
    advance_to(&api, 6);
    claim(&api, "bob", "b").expect_problem(410, "closed");
    assert_eq!(wait_for_exact_ledger(&api)["rows"], 1);

    times["part"]["a"] = slot(5, 7);
    times["part"]["new"] = slot(8, 9);
    let change = json!({"choices": {"part": ["new", "a", "b"]}, "choice_times": times});
    assert_eq!(api.post("/v1/campaigns/c/change", &change).expect_status(200)["state"], "open");
    let grant = |part| {
        api.post(
            "/v1/campaigns/c/grants",
            &json!({"user": "bob", "grant_reason": "other", "choice": {"part": part}}),
        )
    };
    grant("b").expect_problem(410, "closed");
    assert_eq!(grant("new").expect_status(200)["valid_until"], may(9));
    assert_eq!(wait_for_exact_ledger(&api)["rows"], 2);
    redeem().expect_status(200);
}

#[test]
fn one_grade_has_an_early_window() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let campaign = json!({"id": "c", "stock": 9, "require": {"grade": ["vip", "basic"]}, "choice_times": {"grade": {"basic": {"opens_at": may(1)}}}});
    assert_eq!(api.post("/v1/campaigns", &campaign).expect_status(201)["state"], "open");
    let claim =
        |grade| api.post("/v1/campaigns/c/claims", &json!({"user": grade, "facts": {"grade": grade}}));
    claim("vip").expect_status(201);
    assert_eq!(claim("basic").expect_status(425)["opens_at"], may(1));
}

#[test]
fn a_refusal_names_the_round_that_has_units_for_its_choice() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let limit =
        json!({"per": ["round", "part"], "max": {"a": {"1": 1, "4": 1, "*": 0}, "b": {"3": 1, "*": 0}}});
    create(
        &api,
        &json!({"opens_at": may(1), "rounds": {"every_seconds": 86_400, "count": 4}, "limits": [limit]}),
    )
    .expect_status(201);
    advance_to(&api, 1);
    claim(&api, "ann", "a").expect_status(201);
    for (part, status, round) in [("a", 409, 4), ("b", 425, 3)] {
        let refusal = claim(&api, "bob", part).expect_status(status);
        assert_eq!(json!([refusal["next_round"], refusal["opens_at"]]), json!([round, may(round)]));
    }
    assert_eq!(choices(&api), json!([[0, 0], ["a"], null, {"a": may(4), "b": may(3)}]));
    assert_eq!(read(&api, "/status", &["/state", "/opens_at"]), json!(["scheduled", may(3)]));
}

#[test]
fn times_that_cannot_be_right_are_rejected() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    for (times, mut settings, reason) in [
        (json!({"opens_at": may(1)}), json!({"choices": {"part": ["b"]}}), "has no value"),
        (json!({"opens": may(1)}), json!({}), "has no field opens"),
        (json!({"opens_at": "tomorrow"}), json!({}), "is not a time"),
        (json!({"opens_at": may(2), "closes_at": may(1)}), json!({}), "closes_at must be later"),
        (json!({"valid_from": may(2), "valid_until": may(1)}), json!({}), "valid_until must be later"),
        (json!({"opens_at": may(2)}), json!({"closes_at": may(2)}), "is never open"),
        (json!({"valid_from": may(2)}), json!({"valid_days": 1}), "before its valid_from"),
        (json!({"valid_until": may(2)}), json!({"valid_from": may(2)}), "the campaign's valid_from"),
        (json!({"opens_at": may(2)}), json!({"opens_at": may(1), "draw_seconds": 60}), "would miss the draw"),
    ] {
        settings["choice_times"] = json!({"part": {"a": times}});
        let problem = create(&api, &settings).expect_status(422);
        assert!(
            problem["field"] == "choice_times" && problem["detail"].as_str().unwrap().contains(reason),
            "{problem}"
        );
    }
}

#[test]
fn daily_rounds_skip_other_weekdays_and_the_hour_that_summer_time_removes() {
    let server = Server::start(&[ACCEPT_SHARED_STOCK]);
    let api = Api::new(&server.address);
    // 1 May 2080 is a Wednesday.
    let on = |weekdays| json!({"rounds": {"daily": ["09:00"], "zone": "Asia/Seoul", "from": "2080-05-01", "days": 7, "weekdays": weekdays}});
    create(&api, &on(json!(["monday"]))).expect_status(422);
    create(&api, &on(json!([]))).expect_status(422);
    create(&api, &on(json!(["mon", "fri"]))).expect_status(201);
    assert_eq!(
        read(&api, "", &["/rounds/at", "/rounds/weekdays", "/ends_at"]),
        json!([[may(3), may(6)], ["mon", "fri"], "2080-05-06T15:00:00.000Z"])
    );
    let hours = Vec::from_iter((0..24).map(|hour| format!("{hour}:00")));
    let rounds = json!({"daily": hours, "zone": "Europe/Berlin", "from": "2080-03-30", "days": 3});
    assert_eq!(
        create(&api, &json!({"id": "hourly", "rounds": rounds})).expect_status(201)["round_count"],
        71
    );
}
