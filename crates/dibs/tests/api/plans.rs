//! Plans change: dates, the validity of coupons, notes and labels.

use serde_json::{Value, json};

use crate::support::{contract::Api, server::Server};

/// Marketing moves the date. After the first win, the conditions stay.
pub(crate) fn change_plans(api: &Api<'_>) {
    let planned = json!({"id": "moved", "stock": 5, "opens_at": "2098-01-01T00:00:00Z"});
    api.post("/v1/campaigns", &planned).expect_status(201);
    let change = |key: &str, body: Value| api.post_with_key("/v1/campaigns/moved/change", key, &body);
    let moved = change(
        "a",
        json!({"title": "Moved", "opens_at": "2099-01-01T00:00:00Z", "stock": 9, "closes_at": null}),
    );
    let moved = moved.expect_status(200);
    assert_eq!((&moved["title"], &moved["stock"]), (&json!("Moved"), &json!(9)));
    assert_eq!(moved["opens_at"], "2099-01-01T00:00:00.000Z");
    change("b", json!({"stock": 3})).expect_status(200);
    change("a", json!({"stock": 9})).expect_problem(422, "idempotency_key_reused");
    assert_eq!(api.post("/v1/campaigns", &planned).expect_status(200)["stock"], 3, "a repeated create");
    // The stock was replaced in between.
    let restock = || api.post_with_key("/v1/campaigns/moved/restock", "r", &json!({"units": 100}));
    assert_eq!(restock().expect_status(200)["stock"], 103);
    change("g", json!({"stock": 3})).expect_status(200);
    assert_eq!(restock().expect_status(200)["stock"], 103, "the first answer");
    assert_eq!(api.get("/v1/campaigns/moved").expect_status(200)["stock"], 3, "a late retry");
    let early =
        change("c", json!({"closes_at": "2020-01-01T00:00:00Z"})).expect_problem(422, "invalid_request");
    assert_eq!(early["field"], "closes_at");
    change("d", json!({"opens_at": "2020-01-01T00:00:00Z"})).expect_status(200);
    api.claim("moved", "first").expect_status(201);
    let late = change("e", json!({"title": "Late", "valid_days": 5})).expect_problem(409, "too_late");
    assert_eq!(late["field"], "valid_days");
    let extended = change("f", json!({"closes_at": "2099-01-01T00:00:00Z"})).expect_status(200);
    assert_eq!(
        (&extended["closes_at"], &extended["state"]),
        (&json!("2099-01-01T00:00:00.000Z"), &json!("open"))
    );
    let changes = api.get_as_admin("/v1/campaigns/moved/changes").expect_status(200);
    assert!(changes["changes"].as_array().unwrap().iter().any(|change| change["change"] == "change"));
}

/// Coupons end. An operator can extend them, but not shorten what people were promised.
pub(crate) fn check_validity(api: &Api<'_>) {
    let campaign = json!({"id": "ends", "stock": 2, "opens_at": "2020-01-01T00:00:00Z", "valid_until": "2021-01-01T00:00:00Z"});
    let made = api.post("/v1/campaigns", &campaign).expect_status(201);
    assert_eq!((&made["valid_until"], &made["remind_days"]), (&json!("2021-01-01T00:00:00.000Z"), &json!(3)));
    api.claim("ends", "u").expect_problem(410, "closed");
    let change = |body: Value| api.post("/v1/campaigns/ends/change", &body);
    change(json!({"valid_until": "2099-01-01T00:00:00Z"})).expect_status(200);
    api.claim("ends", "u").expect_status(201);
    change(json!({"valid_until": "2020-06-01T00:00:00Z"})).expect_problem(409, "too_late");
    change(json!({"valid_days": 1})).expect_problem(409, "too_late");
    // Also after the end of the campaign.
    api.post("/v1/campaigns/ends/close", &Value::Null).expect_status(200);
    for (action, field) in [("pause", "until"), ("resume", "at")] {
        api.post(&format!("/v1/campaigns/ends/{action}"), &json!({field: "2098-01-01T00:00:00Z"}))
            .expect_problem(410, "closed");
    }
    let extended = change(json!({"valid_until": null, "remind_days": 0})).expect_status(200);
    assert_eq!(extended.get("valid_until"), None);
    for wrong in [
        json!({"id": "x", "stock": 1, "valid_until": "soon"}),
        json!({"id": "x", "stock": 1, "opens_at": "2030-01-01T00:00:00Z", "valid_until": "2029-01-01T00:00:00Z"}),
        json!({"id": "x", "stock": 1, "valid_days": 4_000}),
        json!({"id": "x", "stock": 1, "remind_days": 1}),
        json!({"id": "x", "stock": 1, "labels": ["a,b"]}),
        json!({"id": "x", "stock": 1, "note": "two\nlines"}),
    ] {
        api.post("/v1/campaigns", &wrong).expect_problem(422, "invalid_request");
    }
}

/// Labels and notes. Customers see neither.
pub(crate) fn find_by_label(api: &Api<'_>) {
    let note = "ask Sales first";
    let campaign = json!({"id": "labelled", "stock": 1, "labels": [" app ", "app", "여름"], "note": note});
    let made = api.post("/v1/campaigns", &campaign).expect_status(201);
    assert_eq!((&made["labels"], &made["note"]), (&json!(["app", "여름"]), &json!(note)));
    let found = |query: &str| {
        api.get_as_admin(&format!("/v1/campaigns?{query}")).expect_status(200)["campaigns"].clone()
    };
    let shown = found("label=app");
    assert_eq!((shown.as_array().unwrap().len(), &shown[0]["id"]), (1, &json!("labelled")));
    api.get("/v1/campaigns?label=app").expect_problem(401, "admin_key_required");
    let listed = api.get("/v1/campaigns?after=labelle&limit=1").expect_status(200)["campaigns"][0].clone();
    assert_eq!((&listed["id"], listed.get("note")), (&json!("labelled"), None));
    assert_eq!(listed.get("labels"), None, "customers see the labels");
    assert_eq!(api.post("/v1/campaigns/labelled/resume", &Value::Null).expect_status(200)["note"], note);
    assert_eq!(found("label=ap"), json!([]));
    assert_eq!(api.get("/v1/campaigns/labelled").expect_status(200).get("note"), None);
    assert_eq!(api.get_as_admin("/v1/campaigns/labelled").expect_status(200)["note"], note);
    for query in ["find=sales", "label=app", "find=%EC%97%AC%EB%A6%84"] {
        let overview = api.get_as_admin(&format!("/v1/overview?{query}")).expect_status(200);
        assert_eq!((&overview["matching"], &overview["campaigns"][0]["note"]), (&json!(1), &json!(note)));
    }
}

/// Whoever presses in time takes part in a draw. `draws` has the tests of what follows.
pub(crate) fn prepare_draws(api: &Api<'_>) {
    let now = jiff::Timestamp::now().to_string();
    let campaign = json!({"id": "fair", "stock": 3, "opens_at": now, "draw_seconds": 3_600});
    let made = api.post("/v1/campaigns", &campaign).expect_status(201);
    assert_eq!((&made["draw"]["state"], &made["draw"]["seconds"]), (&json!("open"), &json!(3_600)));
    for number in 1..=8 {
        let waiting = api.claim("fair", &format!("u{number}")).expect_status(202);
        assert_eq!((&waiting["position"], &waiting["draw"]["state"]), (&json!(number), &json!("open")));
        assert_eq!(waiting["draw_entry"], format!("fair#{number}"));
    }
    let seed = json!({"seed": "FE290BECA10872EF2FB164D2AA4442DE4566183EC51C56FF3CD603D930E54FDD\n"});
    let draw = |id: &str| api.post(&format!("/v1/campaigns/{id}/draw"), &seed);
    draw("fair").expect_problem(425, "not_open");
    draw("plain").expect_problem(409, "no_draw");
    draw("none").expect_problem(404, "unknown_campaign");
    for wrong in [json!({"seed": "short"}), json!({}), json!({"signature": "00"})] {
        api.post("/v1/campaigns/fair/draw", &wrong).expect_problem(422, "invalid_request");
    }
    let entries = api.get_as_admin("/v1/campaigns/fair/draw/entries");
    assert_eq!((entries.status, entries.text().lines().count()), (200, 8));
    api.get_as_admin("/v1/campaigns/none/draw/entries").expect_problem(404, "unknown_campaign");
    let closed = json!({"id": "never", "stock": 1, "opens_at": "2020-01-01T00:00:00Z", "draw_seconds": 1});
    api.post("/v1/campaigns", &closed).expect_status(201);
    let due = || api.get_as_admin("/v1/overview?draw=due").expect_status(200);
    assert_eq!((&due()["matching"], &due()["campaigns"][0]["id"]), (&json!(1), &json!("never")));
    api.get_as_admin("/v1/overview?draw=late").expect_problem(422, "invalid_request");
    api.post("/v1/campaigns/never/close", &Value::Null).expect_status(200);
    draw("never").expect_problem(410, "closed");
    assert_eq!(due()["matching"], 0, "nothing is drawn in a closed campaign");
}

/// The closing time is a change like any other, and an event tells of it. After it, the campaign stays
/// closed.
#[test]
fn the_closing_time_is_recorded() {
    let server = Server::start(&["--events", "off", "--test-clock"]);
    let api = Api::new(&server.address);
    let soon = api.time_in(600);
    api.post("/v1/campaigns", &json!({"id": "short", "stock": 1, "closes_at": soon})).expect_status(201);
    let ends = || {
        let changes = api.get("/v1/campaigns/short/changes").expect_status(200);
        changes["changes"].as_array().unwrap().iter().filter(|change| change["change"] == "end").count()
    };
    assert_eq!(ends(), 0);
    api.advance(600);
    assert_eq!(ends(), 1);
    let ledger = server.ledger();
    let sql =
        "SELECT count(*) FROM outbox WHERE type = 'closed' AND json_extract(payload, '$.state') = 'closed'";
    assert_eq!(ledger.query_row(sql, [], |row| row.get::<_, u32>(0)).unwrap(), 1);
    api.post("/v1/campaigns/short/change", &json!({"closes_at": api.time_in(600)})).expect_status(200);
    api.advance(600);
    assert_eq!(ends(), 2, "an extension has its own end");
    assert_eq!(api.audit()["exact"], true);
}
