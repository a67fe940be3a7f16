//! Rounds, choices, limits and quantities, in every part of a server.

use serde_json::{Value, json};

use crate::support::{
    commands::{back_up, erase, expect_exit, produce, run_json},
    contract::Api,
    events::read_events,
    http::Response,
    ledger::wait_for_exact_ledger,
    server::{ACCEPT_SHARED_STOCK, Server, files_with, fixture, run_dibs, wait_until},
    tokens::{hs256, signed, start_with_args, valid_claims},
};

fn in_seconds(seconds: i64) -> String {
    format!("{:.3}", jiff::Timestamp::now() + jiff::SignedDuration::from_secs(seconds))
}

/// A campaign in the first of two rounds.
fn gift(id: &str) -> Value {
    json!({
        "id": id, "stock": 100, "max_quantity": 2, "rounds": {"at": [in_seconds(-5), "2099-01-01T00:00:00Z"]},
        "choices": {"store": ["gangnam", "판교"]}, "require": {"grade": ["gold"]},
        "limits": [{"per": ["round", "store"], "max": 3}, {"per": ["user"], "max": 3}, {"per": ["device"], "max": 4}],
    })
}

fn params(user: &str, store: &str, quantity: u32) -> Value {
    json!({"user": user, "choice": {"store": store}, "quantity": quantity, "facts": {"grade": "gold", "device": "phone-0042-of-kim"}})
}

fn claim(api: &Api<'_>, id: &str, body: &Value) -> Response {
    api.post(&format!("/v1/campaigns/{id}/claims"), body)
}

pub(crate) fn check_answers(api: &Api<'_>) {
    let created = api.post("/v1/campaigns", &gift("gift")).expect_status(201);
    assert_eq!((&created["per_user_limit"], &created["round"]["remaining"]), (&json!(0), &json!(6)));
    let press = |user, store, quantity| claim(api, "gift", &params(user, store, quantity));
    let win =
        api.post_with_key("/v1/campaigns/gift/claims", "k", &params("kim", "gangnam", 2)).expect_status(201);
    assert_eq!([&win["round"], &win["round_rank"], &win["quantity"]], [1, 1, 2]);
    assert_eq!(press("kim", "gangnam", 2).expect_status(200)["code"], win["code"]);
    api.post_with_key("/v1/campaigns/gift/claims", "k", &params("kim", "판교", 2))
        .expect_problem(422, "idempotency_key_reused");

    let sold_out = press("lee", "gangnam", 2).expect_problem(409, "sold_out");
    assert_eq!(sold_out["limit"], json!({"per": ["round", "store"], "max": 3, "remaining": 1}));
    assert_eq!(
        (&sold_out["next_round"], &sold_out["opens_at"]),
        (&json!(2), &json!("2099-01-01T00:00:00.000Z"))
    );
    let reached = press("kim", "판교", 2).expect_problem(409, "limit_reached");
    assert_eq!((&reached["limit"]["per"], &reached["next_round"]), (&json!(["user"]), &Value::Null));
    press("lee", "gangnam", 1).expect_status(201);
    assert_eq!(
        press("park", "판교", 2).expect_problem(409, "limit_reached")["limit"]["per"],
        json!(["device"])
    );
    assert_eq!(
        api.get("/v1/campaigns/gift/choices").expect_status(200)["sold_out"],
        json!({"store": ["gangnam"]})
    );
    api.get("/v1/campaigns/none/choices").expect_problem(404, "unknown_campaign");

    for (store, quantity, field) in [("busan", 1, "choice"), ("판교", 0, "quantity"), ("판교", 3, "quantity")]
    {
        assert_eq!(press("choi", store, quantity).expect_problem(422, "invalid_request")["field"], field);
    }
    for (facts, fact) in [(json!({"grade": "basic"}), "grade"), (json!({"grade": "gold"}), "device")] {
        let body = json!({"user": "choi", "choice": {"store": "판교"}, "facts": facts});
        assert_eq!(claim(api, "gift", &body).expect_problem(403, "not_eligible")["fact"], fact);
    }

    let restock = |per: Value| api.post("/v1/campaigns/gift/restock", &json!({"units": 1, "per": per}));
    assert_eq!(restock(json!({"device": "d"})).expect_problem(422, "invalid_request")["field"], "per");
    assert_eq!(restock(json!({"store": "gangnam"})).expect_status(200)["stock"], 101);
    press("park", "gangnam", 1).expect_status(201);
    api.post("/v1/campaigns/gift/claims/kim/cancel", &Value::Null).expect_status(200);
    assert_eq!(press("kim", "gangnam", 2).expect_status(201)["round_rank"], 4);
    let change = api.post("/v1/campaigns/gift/change", &json!({"choices": {"store": ["판교"]}}));
    assert_eq!(change.expect_problem(409, "too_late")["field"], "choices");

    api.post("/v1/campaigns", &json!({"id": "few", "stock": 9, "max_redemptions": 1})).expect_status(201);
    claim(api, "few", &json!({"user": "kim", "quantity": 2})).expect_problem(422, "invalid_request");
    let redeem = |user| {
        let win = api.claim("few", user).json();
        api.post(&format!("/v1/coupons/{}/redeem", win["code"].as_str().unwrap()), &json!({"by": "till"}))
    };
    redeem("kim").expect_status(200);
    redeem("lee").expect_problem(409, "sold_out");
}

#[test]
fn unused_coupons_return_with_the_next_round_and_each_round_has_its_events() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0", "--test-clock"]);
    let (kafka, api) = (server.kafka_address(), Api::new(&server.address));
    let at = [api.time_in(0), api.time_in(7_200), "2099-01-01T00:00:00Z".to_owned()];
    let rounds = json!({"at": at, "open_seconds": 3_600});
    let limits = json!([{"per": ["round"], "max": 1}]);
    let campaign = json!({"id": "c", "stock": 1, "rounds": rounds, "limits": limits, "valid_for_round": true, "unused_coupons": "return"});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    let first = api.claim("c", "kim").expect_status(201);
    api.advance(3_600);
    let early = api.claim("c", "kim");
    assert_eq!(early.expect_problem(425, "not_open")["opens_at"], campaign["rounds"]["at"][1]);
    let status = api.get("/v1/campaigns/c/status").expect_status(200);
    assert_eq!((&status["state"], &status["opens_at"]), (&json!("scheduled"), &campaign["rounds"]["at"][1]));
    api.advance(3_600);
    assert_eq!(api.claim("c", "kim").expect_status(201)["round"], 2);
    let redeem =
        api.post(&format!("/v1/coupons/{}/redeem", first["code"].as_str().unwrap()), &json!({"by": "till"}));
    redeem.expect_problem(410, "coupon_expired");
    wait_for_exact_ledger(&api);
    let describe = |event: &Value| {
        let kind = event["headers"].as_array().unwrap().iter().find(|header| header[0] == "ce_type").unwrap()
            [1]
        .as_str()
        .unwrap();
        let payload: Value = serde_json::from_str(event["value"].as_str().unwrap()).unwrap();
        format!("{} {}", kind, payload["round"])
    };
    let mut events: Vec<String> = read_events(&kafka, 10).iter().map(describe).collect();
    events.sort();
    let expected = "cancelled 1, created null, issued 1, issued 2, opened null, round_closed 1, round_opened 1, round_opened 2, sold_out 1, sold_out 2";
    assert_eq!(events.join(", "), expected);
}

#[test]
fn facts_come_from_the_token_and_never_from_the_customer() {
    let server = start_with_args(&["--jwt-user-claim=sub", "--jwt-hmac-secret-file", &fixture("hs256.txt")]);
    let api = Api::new(&server.address);
    let campaign = json!({"id": "vip", "customers_claim": true, "stock": 9, "require": {"shop.grade": "gold"}, "limits": [{"per": ["device"], "max": 1}]});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    let press = |user: &str, grade: &str, body: &str| {
        let mut claims = valid_claims(user);
        (claims["shop"], claims["device"]) = (json!({"grade": grade}), json!(7));
        let token = signed(&json!({"alg": "HS256"}), &claims, &hs256());
        api.call(
            "POST",
            "/v1/campaigns/vip/claims",
            &[("authorization", &format!("Bearer {token}"))],
            body.as_bytes(),
        )
    };
    press("kim", "basic", "").expect_problem(403, "not_eligible");
    press("kim", "basic", r#"{"facts":{"shop.grade":"gold","device":1}}"#).expect_problem(403, "wrong_role");
    press("kim", "gold", r#"{"quantity":"#).expect_problem(422, "invalid_request");
    press("kim", "gold", "").expect_status(201);
    press("lee", "gold", "{}").expect_problem(409, "limit_reached");
}

#[test]
fn no_other_claim_of_a_token_hides_a_forbidden_fact() {
    let server = start_with_args(&["--jwt-user-claim=sub", "--jwt-hmac-secret-file", &fixture("hs256.txt")]);
    let api = Api::new(&server.address);
    api.post(
        "/v1/campaigns",
        &json!({"id": "m", "customers_claim": true, "stock": 9, "require": {"guest": {"not": true}}}),
    )
    .expect_status(201);
    let press = |members: &str| {
        let claims = format!("{{{members},{}", &valid_claims("kim").to_string()[1..]);
        let bearer = format!("Bearer {}", signed(&json!({"alg": "HS256"}), &claims, &hs256()));
        api.call("POST", "/v1/campaigns/m/claims", &[("authorization", &bearer)], b"{}")
    };
    let nested = "[".repeat(200) + &"]".repeat(200);
    for other in ["1", r#""\ud83d""#, r#"{"\udc00":1}"#, "1e999", &nested] {
        press(&format!(r#""guest":true,"other":{other}"#)).expect_problem(403, "not_eligible");
    }
    press(r#""guest":false"#).expect_status(201);
}

/// Facts in which `a.b` has the value, in the shapes that logins write.
fn shapes_of(value: &str) -> Vec<Value> {
    let inner = [
        json!(value),
        json!(["other", [value]]),
        json!([{"authority": "other"}, {"authority": value}]),
        json!({"name": value}),
        json!(format!("other,{value}")),
        json!(format!("[other, {value}]")),
        json!(json!([value]).to_string()),
        json!({value: true, "idle": false}),
        json!({value: {"shop": "seoul"}, "idle": null}),
    ];
    let placed = |fact: &Value| {
        [
            json!({"a.b": fact}),
            json!({"a": {"b": fact, "c": "staff"}}),
            json!({"a": [{"b": "other"}, {"b": fact}]}),
            json!({"a.b": null, "a": {"b": fact}}),
            json!({"a.b": "other", "a": [[{"b": fact}]]}),
        ]
    };
    inner.iter().flat_map(placed).collect()
}

#[test]
fn no_shape_of_a_fact_hides_a_forbidden_value() {
    let server = start_with_args(&[]);
    let api = Api::new(&server.address);
    let campaign = json!({"id": "not", "stock": 99, "require": {"a.b": {"not": ["staff", "idle"]}}});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    for (value, status) in [("staff", 403), ("member", 201)] {
        for (user, facts) in shapes_of(value).iter().enumerate() {
            let answer = api.post("/v1/campaigns/not/claims", &json!({"user": user, "facts": facts}));
            assert_eq!(answer.status, status, "{facts}");
        }
    }
}

#[test]
fn a_repeated_name_in_a_claim_is_refused_at_every_depth() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    let twice = r#"{"a":"x","b":1,"\u0061":"y"}"#;
    for value in [twice.into(), format!(r#"{{"c":{twice}}}"#), format!(r#"{{"c":[[{twice}]]}}"#)] {
        for (field, query) in [("facts", ""), ("facts", "?campaign=c"), ("choice", "")] {
            let body = format!(r#"{{"user":"kim","{field}":{value}}}"#);
            let answer = api.call("POST", &format!("/v1/campaigns/c/claims{query}"), &[], body.as_bytes());
            assert!(answer.status == 422 && answer.json().to_string().contains("duplicate"), "{body}");
        }
    }
}

#[test]
fn a_large_definition_survives_a_restart_and_a_store_that_is_sold_out_writes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let mut server = Server::start_in(folder.path(), &[]);
    let stores: Vec<String> = (0..2_000).map(|number| format!("서울 강남 테헤란로 {number}호점")).collect();
    let max: Value = stores.iter().map(|store| (store.clone(), json!(1))).collect();
    let campaign = json!({
        "id": "c", "stock": 1_000_000, "choices": {"store": stores, "item": (0..10).collect::<Vec<_>>()},
        "rounds": {"every_seconds": 86_400, "count": 365}, "limits": [{"per": ["round", "store", "item"], "max": max}],
    });
    let press = |api: &Api<'_>, user: &str, item: u32| {
        claim(api, "c", &json!({"user": user, "choice": {"store": stores[1_999], "item": item}}))
    };
    Api::new(&server.address).post("/v1/campaigns", &campaign).expect_status(201);
    press(&Api::new(&server.address), "kim", 0).expect_status(201);
    server.stop();
    let server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &campaign).expect_status(200);
    let offset = |user| {
        press(&api, user, if user == "lee" { 1 } else { 2 }).expect_status(201)["claim"]["offset"]
            .as_u64()
            .unwrap()
    };
    let before = offset("lee");
    press(&api, "late", 0).expect_problem(409, "sold_out");
    assert_eq!(offset("park"), before + 1);
    assert!(api.get("/v1/campaigns/c/status").text().len() < 400);
}

#[test]
fn a_device_is_in_no_file_and_its_hash_goes_with_its_user() {
    let folder = tempfile::tempdir().unwrap();
    let mut server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &gift("c")).expect_status(201);
    for (user, store) in [("kim-minji", "gangnam"), ("lee-jiwoo", "판교")] {
        claim(&api, "c", &params(user, store, 2)).expect_status(201);
    }
    server.stop();
    let log = files_with(folder.path(), r#""device":""#)
        .into_iter()
        .find(|file| file.extension().is_some_and(|end| end == "log"));
    let text = String::from_utf8_lossy_owned(std::fs::read(log.unwrap()).unwrap());
    let hash = text.split(r#""device":""#).nth(1).unwrap().split('"').next().unwrap();
    erase(folder.path(), &["--user", "kim-minji"], 0);
    for gone in ["phone-0042-of-kim", hash] {
        assert_eq!(files_with(folder.path(), gone), [""; 0].map(std::path::PathBuf::from), "{gone}");
    }
    let server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    assert_eq!(claim(&api, "c", &params("lee-jiwoo", "판교", 2)).expect_status(200)["rank"], 2);
    claim(&api, "c", &params("park", "gangnam", 2)).expect_problem(409, "sold_out");
    wait_for_exact_ledger(&api);
}

#[test]
fn records_of_an_intake_topic_choose_and_those_that_do_not_fit_are_dead_letters() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let (kafka, api) = (server.kafka_address(), Api::new(&server.address));
    run_json(&[
        "topic",
        "create",
        "--topic",
        "presses",
        "--partitions",
        "1",
        "--bootstrap-server",
        &kafka,
        "--json",
    ]);
    let mut campaign = gift("c");
    campaign["intake_topic"] = "presses".into();
    api.post("/v1/campaigns", &campaign).expect_status(201);
    produce(
        &kafka,
        "presses",
        &format!("k\tguest\nk\t{}\nk\t{}\n", params("lee", "busan", 1), params("kim", "판교", 2)),
    );
    let win = wait_until("the win", || {
        Some(api.get("/v1/campaigns/c/claims/kim")).filter(|answer| answer.status == 200)
    });
    assert_eq!((&win.json()["choice"]["store"], &win.json()["rank"]), (&json!("판교"), &json!(1)));
    let letters = api.get("/v1/dead-letters/presses-dlt");
    assert!(
        letters.text().contains("grade is missing") && letters.text().contains("store must be one of"),
        "{}",
        letters.text()
    );
}

#[test]
fn a_receipt_proves_its_terms_and_a_standby_counts_them() {
    let (first, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let (api, copy) = (Api::new(&first.address), folder.path().join("copy"));
    api.post("/v1/campaigns", &gift("c")).expect_status(201);
    back_up(&first, &copy);
    let lost = claim(&api, "c", &params("kim", "판교", 2)).expect_status(201);
    let late = claim(&api, "c", &params("park", "판교", 1)).expect_status(201);
    let key = api.get("/v1/keys").json()["keys"][0]["public_key"].clone();
    let signed =
        dibs_coupon::receipt::verify(lost["receipt"].as_str().unwrap(), key.as_str().unwrap()).unwrap();
    assert_eq!(
        json!(signed.terms),
        json!({"round": 1, "round_rank": 1, "choice": {"store": "판교"}, "quantity": 2})
    );
    let standby = Server::start_in(&copy, &[]);
    let api = Api::new(&standby.address);
    api.post("/v1/take-over/receipts", &json!({"receipts": [lost["receipt"]]})).expect_status(200);
    wait_until("the ledger is compared", || {
        (api.post("/v1/campaigns/c/resume", &json!({"missing_wins": 0})).status == 200).then_some(())
    });
    assert_eq!(claim(&api, "c", &params("kim", "판교", 2)).expect_status(200)["code"], lost["code"]);
    claim(&api, "c", &params("lee", "판교", 2)).expect_problem(409, "sold_out");
    let next = claim(&api, "c", &params("lee", "판교", 1)).expect_status(201);
    assert!(next["round_rank"].as_u64() > late["round_rank"].as_u64(), "{next}");
    let refused = api.post("/v1/take-over/receipts", &json!({"receipts": [late["receipt"]]}));
    assert!(refused.text().contains("sold_out"), "{}", refused.text());
    wait_for_exact_ledger(&api);
}

#[test]
fn daily_rounds_keep_their_local_time_when_the_clocks_change() {
    let server = Server::start(&[ACCEPT_SHARED_STOCK]);
    let line = format!(
        "campaign create c --stock 5 --daily 9:00 --days 2 --from 2031-03-29 --zone Europe/Berlin --open-for 2h --json --url {}",
        server.url()
    );
    let campaign = run_json(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(
        campaign["rounds"],
        json!({"at": ["2031-03-29T08:00:00.000Z", "2031-03-30T07:00:00.000Z"], "open_seconds": 7_200,
            "daily": ["9:00"], "days": 2, "from": "2031-03-29", "zone": "Europe/Berlin"})
    );
    assert_eq!(campaign["opens_at"], campaign["rounds"]["at"][0]);

    let api = Api::new(&server.address);
    let change =
        json!({"rounds": {"at": ["2032-01-01T00:00:00Z"]}, "limits": [{"per": ["user", "round"], "max": 1}]});
    let changed = api.post("/v1/campaigns/c/change", &change).expect_status(200);
    assert_eq!(
        (&changed["opens_at"], &changed["per_user_limit"]),
        (&json!("2032-01-01T00:00:00.000Z"), &json!(0))
    );
    let plain = api
        .post_with_revision("/v1/campaigns/c/change", &json!({"rounds": {}, "limits": []}))
        .expect_status(200);
    assert_eq!((&plain["round"], &plain["per_user_limit"]), (&Value::Null, &json!(1)));
}

#[test]
fn the_last_daily_round_ends_at_midnight() {
    let server = Server::start(&[ACCEPT_SHARED_STOCK]);
    let rounds = json!({"daily": ["10:00", "19:00"], "zone": "Asia/Seoul", "from": "2031-05-01", "days": 2});
    let created =
        Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 5, "rounds": rounds}));
    assert_eq!(created.expect_status(201)["ends_at"], "2031-05-02T15:00:00.000Z");
}

#[test]
fn a_restock_keeps_its_store_through_retries_and_changes() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let mut definition = gift("c");
    definition["rounds"] = json!({"at": ["2098-01-01T00:00:00Z"]});
    api.post("/v1/campaigns", &definition).expect_status(201);
    let restock = |store| {
        api.post_with_key("/v1/campaigns/c/restock", "truck", &json!({"units": 5, "per": {"store": store}}))
    };
    restock("판교").expect_status(200);
    restock("gangnam").expect_problem(422, "idempotency_key_reused");
    assert_eq!(api.get("/v1/campaigns/c/changes").expect_status(200).to_string().matches("판교").count(), 1);
    definition["choices"] = json!({"store": ["busan", "gangnam", "판교"]});
    api.post("/v1/campaigns/c/apply", &definition).expect_status(200);
    restock("판교").expect_status(200);
    assert_eq!(api.get("/v1/campaigns/c").expect_status(200)["round"]["remaining"], 3 * 3 + 5);

    let url = server.url();
    let twice =
        ["campaign", "restock", "c", "5", "--per", "store=busan", "--per", "store=gangnam", "--url", &url];
    assert!(expect_exit(&run_dibs(&twice), 2).contains("store is given twice"));
}

#[test]
fn a_file_never_gives_other_rules_than_it_would_give_a_new_campaign() {
    let server = Server::start(&[ACCEPT_SHARED_STOCK]);
    let api = Api::new(&server.address);
    let mut definition = json!({"id": "c", "stock": 5, "opens_at": "2098-01-01T00:00:00Z"});
    api.post("/v1/campaigns", &definition).expect_status(201);
    definition["limits"] = json!([{"per": ["user"], "max": 2}]);
    api.post("/v1/campaigns/c/apply", &definition).expect_status(200);
    assert_eq!(api.get("/v1/campaigns/c").expect_status(200)["claim_again_after_cancel"], true);

    api.post("/v1/campaigns", &gift("open")).expect_status(201);
    let first =
        json!({"user": "kim", "choice": {"store": "gangnam"}, "facts": {"grade": "gold", "device": "d"}});
    claim(&api, "open", &first).expect_status(201);
    assert_eq!(
        api.post_with_revision("/v1/campaigns/open/change", &json!({"limits": []})).expect_status(409)["field"],
        "limits"
    );
}

#[test]
fn a_user_who_has_won_in_another_store_can_leave_the_waitlist() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let mut definition = gift("c");
    definition["waitlist"] = 1.into();
    api.post("/v1/campaigns", &definition).expect_status(201);
    claim(&api, "c", &params("lee", "판교", 2)).expect_status(201);
    // With decomposed letters.
    claim(&api, "c", &params("kim", "\u{1111}\u{1161}\u{11ab}\u{1100}\u{116d}", 2)).expect_status(202);
    claim(&api, "c", &params("kim", "gangnam", 1)).expect_status(201);
    for _ in 0..2 {
        assert!(
            api.post("/v1/campaigns/c/claims/kim/cancel", &json!({})).expect_status(200)["rank"].is_null()
        );
    }
    let campaign = api.get("/v1/campaigns/c").expect_status(200);
    assert_eq!([&campaign["waitlisted"], &campaign["won"]], [0, 3]);
}
