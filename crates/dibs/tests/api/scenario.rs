//! Calls every documented operation until every documented response has occurred.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    apply, checkout,
    console::call_console_operations,
    dead_letters, drafts, draws, event_page, limits, offers, overload, pages, plans, presses, results,
    retries, roles, sagas,
    support::{
        contract::{Api, Coverage, OPENAPI},
        http::Connection,
        server::{ADMIN_KEY, Server, run_dibs, wait_until},
    },
    take_over, test_clock, writes,
};

/// Documented responses that this test cannot cause: the operation, the status and the reason.
const EXCLUDED_RESPONSES: [(&str, u16, &str); 2] = [
    ("startErasure", 409, "a single server stops its API at once; dibs-routes tests the queue"),
    (
        "finishRecovery",
        429,
        "it writes once after a restore, so it cannot be repeated until it meets a crowd",
    ),
];
/// Problems that occur only while the log is replayed or while Kafka or the JWT keys are unavailable.
/// `dibs-routes` tests them.
const NOT_READY: [&str; 3] = ["not_ready", "unavailable", "kafka_failed"];
/// Problem types that this test cannot cause.
const EXCLUDED_PROBLEMS: [&str; 2] = ["erasure_running", "kafka_failed"];

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs prlimit")]
fn every_documented_response_occurs() {
    let coverage = Coverage::default();
    // Each part has its own servers, and mostly waits for them.
    std::thread::scope(|scope| {
        for part in [call_one_server, call_special_servers, writes::try_every_route] {
            let coverage = &coverage;
            scope.spawn(move || part(coverage));
        }
    });
    check_coverage(&coverage);
}

fn call_one_server(coverage: &Coverage) {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--test-clock"]);
    let api = Api::with_coverage(&server.address, coverage);
    create_campaigns(&api);
    list_campaigns(&api);
    change_campaigns(&api);
    plans::change_plans(&api);
    apply::check_answers(&api);
    drafts::check_publication(&api);
    limits::check_answers(&api);
    crate::brakes::check_refusals(&api);
    crate::grants::check_rejections(&api);
    drafts::check_deletion(&api);
    plans::check_validity(&api);
    plans::find_by_label(&api);
    plans::prepare_draws(&api);
    crate::participants::check_answers(&api);
    import_codes(&api);
    offers::check_pages(&api);
    offers::check_files_of_codes(&api);
    results::check_report(&api);
    remove_codes(&api);
    claim_again(&api);
    claim_coupons(&api);
    crate::batches::check_answers(&api);
    crate::availability::check_responses(&api);
    confirm_wins(&api);
    cancel_wins(&api);
    claim_several_coupons_per_user(&api);
    redeem_coupons(&api);
    redeem_ambiguous_codes(&api);
    checkout::roll_orders_back(&api);
    checkout::refuse_other_stores(&api);
    checkout::pay_once(&api);
    crate::orders::refund_once(&api);
    list_coupons(&server, &api);
    call_operator_endpoints(&api);
    watch_a_campaign(&api);
    verify_receipts(&api);
    call_with_invalid_requests(&api);
    overload::call_with_unwritable_log(&server, &api);
}

/// Each of these calls starts a server with the settings that it needs.
fn call_special_servers(coverage: &Coverage) {
    draws::check_fixed_result(coverage);
    draws::check_ended_coupons(coverage);
    results::check_erasure(coverage);
    crate::safety::check_answers(coverage);
    crate::shop_checkout::check_answers(coverage);
    call_with_user_header(coverage);
    roles::check_roles_of_every_operation(coverage);
    roles::check_that_an_admin_key_remains(coverage);
    roles::check_limit_of_code_guesses(coverage);
    presses::check_recorded_presses(coverage);
    pages::check_that_foreign_pages_change_nothing(coverage);
    sagas::call_saga_operations(coverage);
    retries::check_late_retries(coverage);
    dead_letters::check_every_call(coverage);
    call_console_operations(coverage);
    event_page::check_status(coverage);
    take_over::check_standby(coverage);
    test_clock::check_answers(coverage);
    crate::pace::check_responses(coverage);
    crate::links::check_answers(coverage);
    crate::login::check_unavailable_keys(coverage);
    call_with_too_many_streams(coverage);
    call_with_invalid_paths(coverage);
    call_with_incomplete_bodies(coverage);
    audit_without_a_table(coverage);
    overload::call_while_overloaded(coverage);
}

/// Fails if a documented response or problem type has not occurred.
fn check_coverage(coverage: &Coverage) {
    let mut missing = BTreeSet::new();
    let seen_responses = coverage.responses.lock().unwrap();
    for operation in
        OPENAPI["paths"].as_object().unwrap().values().flat_map(|m| m.as_object().unwrap().values())
    {
        let responses = operation["responses"].as_object().unwrap().iter();
        for (status, _) in responses.filter(|(_, response)| !is_only_not_ready(response)) {
            missing.insert((operation["operationId"].as_str().unwrap().to_owned(), status.parse().unwrap()));
        }
    }
    missing.retain(|response| !seen_responses.contains(response));
    let excluded = EXCLUDED_RESPONSES.map(|(name, status, _)| (name.to_owned(), status));
    assert_eq!(
        missing,
        excluded.into(),
        "documented responses that did not occur (left), and the excluded ones (right)"
    );
    let seen_types = coverage.problems.lock().unwrap();
    let types = OPENAPI["components"]["schemas"]["Problem"]["properties"]["type"]["x-extensible-enum"]
        .as_array()
        .unwrap();
    let names = types.iter().map(|t| t.as_str().unwrap());
    let unseen: BTreeSet<&str> =
        names.filter(|t| !seen_types.contains(*t)).map(|t| t.rsplit(':').next().unwrap()).collect();
    // Unknown paths and methods belong to no operation. A failed write causes one of the two other problems.
    let without_operation = ["no_such_route", "method_not_allowed"];
    let write_failures = ["unavailable", "outcome_unknown"];
    assert!(write_failures.iter().any(|e| !unseen.contains(e)));
    let unseen: BTreeSet<&str> = unseen.into_iter().filter(|t| !write_failures.contains(t)).collect();
    assert_eq!(unseen, EXCLUDED_PROBLEMS.into_iter().chain(without_operation).collect());
}

/// The name of a shared response lists its problems.
fn is_only_not_ready(response: &Value) -> bool {
    let name = response["$ref"].as_str().and_then(|path| path.rsplit('/').next());
    name.is_some_and(|name| name.split('.').all(|problem| NOT_READY.contains(&problem)))
}

/// Opens more event streams than the server allows.
fn call_with_too_many_streams(coverage: &Coverage) {
    let server = Server::start(&["--event-streams", "1"]);
    let api = Api::with_coverage(&server.address, coverage);
    api.post("/v1/campaigns", &json!({"id": "x", "stock": 1})).expect_status(201);
    let events = "/v1/campaigns/x/events";
    let mut first = Connection::open(&api.address);
    first.send(format!("GET {events} HTTP/1.1\r\nhost: localhost\r\n\r\n"));
    assert_eq!(first.read_head().unwrap().status, 200);
    api.get(events).expect_problem(503, "too_many_streams");
    drop(first);
    wait_until("another stream can be opened after the first one has ended", || {
        let mut next = Connection::open(&api.address);
        next.send(format!("GET {events} HTTP/1.1\r\nhost: localhost\r\n\r\n"));
        (next.read_head().unwrap().status == 200).then_some(())
    });
}

/// Calls every operation with a path that is not UTF-8.
fn call_with_invalid_paths(coverage: &Coverage) {
    let server = Server::start(&[]);
    let api = Api::with_coverage(&server.address, coverage);
    for (template, methods) in OPENAPI["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys().filter(|_| template.contains('{')) {
            let path: Vec<&str> =
                template.split('/').map(|part| if part.starts_with('{') { "%ff" } else { part }).collect();
            api.call(&method.to_uppercase(), &path.join("/"), &[], b"")
                .expect_problem(422, "invalid_request");
        }
    }
}

/// Sends requests whose bodies never arrive.
fn call_with_incomplete_bodies(coverage: &Coverage) {
    let server = Server::start(&["--body-ms", "1", "--import-ms", "1"]);
    let api = Api::with_coverage(&server.address, coverage);
    for (method, path) in writes::with_body() {
        let (method, path) = (method.as_str(), &path);
        let mut connection = Connection::open(&api.address);
        connection
            .send(format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 10\r\n\r\n{{"));
        let response = connection.read_response().expect("a response");
        api.check_documented(method, path, &response);
        response.expect_problem(408, "timeout");
    }
}

/// Renames a table of the ledger, so that the audit cannot read it.
fn audit_without_a_table(coverage: &Coverage) {
    let server = Server::start(&[]);
    let api = Api::with_coverage(&server.address, coverage);
    api.post("/v1/campaigns", &json!({"id": "x", "stock": 1})).expect_status(201);
    api.claim("x", "u").expect_status(201);
    let ledger = server.ledger();
    ledger.execute_batch("ALTER TABLE coupons RENAME TO elsewhere").unwrap();
    api.post("/v1/audit", &Value::Null).expect_problem(503, "audit_failed");
    api.post("/v1/campaigns/x/proof", &Value::Null).expect_problem(503, "audit_failed");
    ledger.execute_batch("ALTER TABLE elsewhere RENAME TO coupons").unwrap();
    assert_eq!(api.audit()["exact"], true);
}

fn create_campaigns(api: &Api<'_>) {
    let summer = json!({"id": "summer", "title": "Summer", "stock": 2, "opens_at": "2020-07-01T12:00:00Z",
        "closes_at": "2099-07-02T00:00:00Z", "code_pattern": "SUMMER-####-####"});
    let made = api.post("/v1/campaigns", &summer).expect_status(201);
    assert_eq!(made["state"], "open");
    assert_eq!(made["opens_at"], "2020-07-01T12:00:00.000Z");
    assert_eq!(api.post("/v1/campaigns", &summer).expect_status(200), made);
    let mut other = summer.clone();
    other["stock"] = 3.into();
    api.post("/v1/campaigns", &other).expect_problem(409, "campaign_conflict");
    assert_eq!(api.get("/v1/campaigns/summer").expect_status(200)["stock"], 2);
    let plain = api.post("/v1/campaigns", &json!({"id": "plain", "stock": 1})).expect_status(201);
    assert_eq!((&plain["title"], &plain["code_pattern"]), (&json!("plain"), &json!("####-####-####")));
    for wrong in [
        json!({"id": "x"}),
        json!({"id": "x", "stock": 1, "opens_at": "tomorrow"}),
        json!({"id": "x", "stock": 1, "code_pattern": "X-####", "imported_codes": true}),
        json!({"id": "x", "stock": 1_000, "code_pattern": "X-####"}),
        json!({"id": "x", "stock": 1, "opens_at": "2030-01-01T00:00:00Z", "closes_at": "2029-01-01T00:00:00Z"}),
    ] {
        api.post("/v1/campaigns", &wrong).expect_problem(422, "invalid_request");
    }
    api.get("/v1/campaigns/none").expect_problem(404, "unknown_campaign");
}

fn list_campaigns(api: &Api<'_>) {
    let mut ids = Vec::new();
    let mut path = "/v1/campaigns?limit=1".to_owned();
    loop {
        let page = api.get(&path).expect_status(200);
        ids.extend(page["campaigns"].as_array().unwrap().iter().map(|c| c["id"].clone()));
        let Some(next) = page["next"].as_str() else { break };
        path = format!("/v1/campaigns?limit=1&after={next}");
    }
    assert_eq!(ids, ["plain", "summer"]);
    for wrong in ["limit=0", "limit=1001", "limit=many", "limit=-1"] {
        api.get(&format!("/v1/campaigns?{wrong}")).expect_problem(422, "invalid_request");
    }
}

fn change_campaigns(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({"id": "changed", "stock": 1})).expect_status(201);
    let restock = |key: &str| {
        api.post_with_key("/v1/campaigns/changed/restock", key, &json!({"units": 5})).expect_status(200)
    };
    assert_eq!(restock("a")["stock"], 6);
    assert_eq!(restock("a")["stock"], 6);
    assert_eq!(restock("b")["stock"], 11);
    let too_many = json!({"units": 1_000_000_000});
    api.post("/v1/campaigns/changed/restock", &too_many).expect_problem(422, "stock_limit");
    api.post("/v1/campaigns/changed/restock", &json!({"units": 0})).expect_problem(422, "invalid_request");
    let change =
        |what: &str| api.post(&format!("/v1/campaigns/changed/{what}"), &Value::Null).expect_status(200);
    assert_eq!(change("pause")["state"], "paused");
    assert_eq!(change("pause")["state"], "paused");
    api.claim("changed", "u").expect_problem(423, "paused");
    assert_eq!(change("resume")["state"], "open");
    api.claim("changed", "u").expect_status(201);
    assert_eq!(change("close")["state"], "closed");
    api.claim("changed", "v").expect_problem(410, "closed");
    assert_eq!(api.claim("changed", "u").expect_status(200)["verdict"], "already_won");
    api.post("/v1/campaigns/changed/restock", &json!({"units": 1})).expect_problem(410, "closed");
    for what in ["pause", "resume", "close"] {
        api.post(&format!("/v1/campaigns/none/{what}"), &Value::Null).expect_problem(404, "unknown_campaign");
    }
    api.post("/v1/campaigns/none/restock", &json!({"units": 1})).expect_problem(404, "unknown_campaign");
    api.post("/v1/campaigns/none/change", &json!({})).expect_problem(404, "unknown_campaign");
    api.post("/v1/campaigns/none/missing-rows", &json!({"decision": "insert"}))
        .expect_problem(404, "unknown_campaign");
    api.post("/v1/campaigns/changed/change", &json!({"waitlist": 1})).expect_problem(410, "closed");
}

fn import_codes(api: &Api<'_>) {
    let admin = [("authorization", &*format!("Bearer {ADMIN_KEY}"))];
    let import = |text: &str| api.call("POST", "/v1/campaigns/partner/codes", &admin, text.as_bytes());
    let partner = json!({"id": "partner", "stock": 2, "imported_codes": true});
    assert_eq!(import("P-1\r\nP-1\n\n").expect_status(200), json!({"imported": 1, "total": 1}));
    let few = api.post("/v1/campaigns", &partner).expect_problem(422, "codes_missing");
    assert_eq!(few["imported"], 1);
    assert_eq!(import("P-1\nP-2\n").expect_status(200), json!({"imported": 1, "total": 2}));
    let made = api.post("/v1/campaigns", &partner).expect_status(201);
    assert_eq!(made["imported_codes"], true);
    assert_eq!(api.claim("partner", "u").expect_status(201)["code"], "P-1");
    api.post("/v1/campaigns/partner/restock", &json!({"units": 1})).expect_problem(422, "codes_missing");
    let wrong = import("P-3\nP 4\n").expect_problem(422, "invalid_request");
    assert!(wrong["detail"].as_str().unwrap().contains("line 2"), "{wrong}");
    assert_eq!(import("P-3").expect_status(200)["total"], 3);
    api.post("/v1/campaigns/partner/restock", &json!({"units": 1})).expect_status(200);
    assert_eq!(api.get_as_admin("/v1/coupons/P-1").expect_status(200)["user"], "u");
    api.get_as_admin("/v1/coupons/P-2").expect_problem(404, "unknown_coupon");
}

/// Undoes a wrong import before and after the campaign exists. Codes of winners stay.
fn remove_codes(api: &Api<'_>) {
    let admin = [("authorization", &*format!("Bearer {ADMIN_KEY}"))];
    let post = |path: &str, text: &str| {
        api.call("POST", &format!("/v1/campaigns/wrong/codes{path}"), &admin, text.as_bytes())
    };
    let codes = |after: &str| api.get_as_admin(&format!("/v1/campaigns/wrong/codes?limit=2{after}"));
    codes("").expect_problem(404, "unknown_campaign");
    post("?skip_lines=0&keep=shape", "header\nW-1\nW-2\nW-3").expect_status(200);
    assert_eq!(post("/remove", "HEADER").expect_status(200), json!({"removed": 1, "used": 0}));
    api.post(
        "/v1/campaigns",
        &json!({"id": "wrong", "stock": 3, "hold_seconds": 600, "imported_codes": true}),
    )
    .expect_status(201);
    // The reservation of payer-1 uses up no code.
    for user in ["payer-1", "payer-2"] {
        api.claim("wrong", user).expect_status(201);
    }
    let confirmed =
        api.post("/v1/campaigns/wrong/claims/payer-2/confirm", &json!({"order": "A-1"})).expect_status(200);
    assert_eq!(confirmed["code"], "W-1");
    let counts = json!({"total": 3, "used": 1, "unused": 2, "removed": 1, "codes": ["W-2", "W-3"]});
    assert_eq!(codes("").expect_status(200), counts);
    post("/remove", "W-2").expect_problem(422, "codes_missing");
    assert_eq!(
        post("/remove?accept=codes_missing", "w1\nW-2").expect_status(200),
        json!({"removed": 1, "used": 1})
    );
    assert_eq!(
        post("/remove?all=true&accept=codes_missing", "").expect_status(200),
        json!({"removed": 1, "used": 1})
    );
    // A removed code can be imported again.
    assert_eq!(post("", "W-1\nW-2\nW-4\nW-5").expect_status(200), json!({"imported": 3, "total": 4}));
    let page = codes("").expect_status(200);
    assert_eq!((&page["codes"], page["unused"].as_u64()), (&json!(["W-2", "W-4"]), Some(3)));
    assert_eq!(codes(&format!("&after={}", page["next"])).expect_status(200)["codes"], json!(["W-5"]));
    let paid =
        api.post("/v1/campaigns/wrong/claims/payer-1/confirm", &json!({"order": "A-1"})).expect_status(200);
    assert_eq!(paid["code"], "W-2");
    assert_eq!(api.get_as_admin("/v1/coupons/w2").expect_status(200)["user"], "payer-1");
    post("/remove", "").expect_problem(422, "invalid_request");
    api.get_as_admin("/v1/campaigns/wrong/codes?limit=0").expect_problem(422, "invalid_request");
    // This campaign generates its codes.
    api.call("POST", "/v1/campaigns/summer/codes", &admin, b"S-1").expect_status(200);
    api.call("POST", "/v1/campaigns/summer/codes/remove", &admin, b"S-1")
        .expect_problem(409, "campaign_conflict");
}

/// A user whose reservation has expired may claim again.
fn claim_again(api: &Api<'_>) {
    let campaign =
        json!({"id": "declined", "stock": 1, "hold_seconds": 600, "claim_again_after_cancel": true});
    assert_eq!(api.post("/v1/campaigns", &campaign).expect_status(201)["claim_again_after_cancel"], true);
    let claim = || api.claim("declined", "payer-3");
    claim().expect_status(201);
    assert_eq!(claim().expect_status(200)["verdict"], "already_won");
    api.advance(600);
    assert_eq!(claim().expect_status(201)["rank"], 2);
    api.post("/v1/campaigns/declined/claims/payer-3/cancel", &json!({"rank": 2})).expect_status(200);
    assert_eq!(claim().expect_status(201)["rank"], 3);
}

fn claim_coupons(api: &Api<'_>) {
    let first = api.claim("summer", "u-1").expect_status(201);
    assert_eq!(
        (&first["verdict"], &first["rank"], &first["state"]),
        (&json!("won"), &json!(1), &json!("won"))
    );
    let again = api.claim("summer", "u-1").expect_status(200);
    for member in ["rank", "code", "claim"] {
        assert_eq!(first[member], again[member], "{member}");
    }
    assert_eq!(api.claim("summer", "김철수").expect_status(201)["user"], "김철수");
    assert_eq!(api.claim("summer", "u-3").expect_problem(409, "sold_out")["verdict"], "sold_out");
    assert_eq!(api.get("/v1/campaigns/summer").expect_status(200)["state"], "sold_out");
    api.claim("none", "u").expect_problem(404, "unknown_campaign");
    api.claim("summer", "").expect_problem(422, "invalid_request");
    api.post("/v1/campaigns", &json!({"id": "later", "stock": 1, "opens_at": "2099-01-01T00:00:00Z"}))
        .expect_status(201);
    let early = api.claim("later", "u").expect_problem(425, "not_open");
    assert_eq!(early["opens_at"], "2099-01-01T00:00:00.000Z");
    assert_eq!(api.get("/v1/campaigns/later").expect_status(200)["state"], "scheduled");
    let over = json!({"id": "over", "stock": 1, "closes_at": "2020-01-01T00:00:00Z"});
    api.post("/v1/campaigns", &over).expect_status(201);
    api.claim("over", "u").expect_problem(410, "closed");
    let shown = api.get_as_admin("/v1/campaigns/summer/claims/u-1").expect_status(200);
    assert_eq!((&shown["code"], &shown["verdict"]), (&first["code"], &json!("won")));
    let encoded = "%EA%B9%80%EC%B2%A0%EC%88%98";
    assert_eq!(
        api.get_as_admin(&format!("/v1/campaigns/summer/claims/{encoded}")).expect_status(200)["rank"],
        2
    );
    api.get_as_admin("/v1/campaigns/summer/claims/nobody").expect_problem(404, "no_claim");
    api.get_as_admin("/v1/campaigns/none/claims/u").expect_problem(404, "unknown_campaign");
    let mine = api.get_as_admin("/v1/users/u-1/coupons").expect_status(200);
    assert_eq!(mine["coupons"].as_array().unwrap().len(), 1);
    assert_eq!(api.get_as_admin("/v1/users/nobody/coupons").expect_status(200), json!({"coupons": []}));
    wait_until("both coupons are written", || {
        let issued = api.get("/v1/campaigns/summer").expect_status(200)["issued"] == 2;
        issued.then(|| {
            assert_eq!(api.claim("summer", "u-1").expect_status(200)["issuance"], json!({"state": "issued"}))
        })
    });
}

/// One coupon with confirmation. If a winner does not confirm, the next user on the waitlist wins.
fn confirm_wins(api: &Api<'_>) {
    let path = |user: &str, what: &str| format!("/v1/campaigns/held/claims/{user}/{what}");
    let held = json!({"id": "held", "stock": 1, "hold_seconds": 600, "waitlist": 4});
    api.post("/v1/campaigns", &held).expect_status(201);
    let win = api.claim("held", "a").expect_status(201);
    assert_eq!((&win["state"], win.get("code")), (&json!("held"), None));
    assert!(win["confirm_by"].is_string());
    for (i, user) in ["b", "c", "d"].into_iter().enumerate() {
        assert_eq!(api.claim("held", user).expect_status(202)["position"], i + 1);
    }
    assert_eq!(api.claim("held", "c").expect_status(202)["position"], 2);
    assert_eq!(api.get_as_admin("/v1/campaigns/held/claims/d").expect_status(200)["position"], 3);
    assert_eq!(
        api.post(&path("d", "cancel"), &Value::Null).expect_status(200),
        json!({"verdict": "cancelled", "campaign": "held", "user": "d"})
    );
    api.get_as_admin("/v1/campaigns/held/claims/d").expect_problem(404, "no_claim");
    let state = |user: &str| {
        api.get_as_admin(&format!("/v1/campaigns/held/claims/{user}")).expect_status(200)["state"].clone()
    };
    // The win expires without a request.
    api.advance(600);
    assert_eq!(state("a"), "expired");
    let late = api.post(&path("a", "confirm"), &json!({"order": "A-1"})).expect_problem(409, "expired");
    assert!(late["detail"].as_str().unwrap().contains("refund"), "{late}");
    api.post(&path("a", "cancel"), &json!({"rank": 1})).expect_problem(409, "expired");
    // The user may try again, behind those who wait.
    api.claim("held", "a").expect_status(202);
    api.post(&path("b", "confirm"), &json!({"order": "A-1"})).expect_status(200);
    let kept = api.get_as_admin("/v1/campaigns/held/claims/b").expect_status(200);
    assert_eq!(kept["state"], "won");
    assert!(kept["code"].is_string());
    assert_eq!(
        api.post(&path("b", "confirm"), &json!({"order": "A-1"})).expect_status(200)["verdict"],
        "confirmed"
    );
    api.post(&path("nobody", "confirm"), &json!({"order": "A-1"})).expect_problem(409, "no_such_win");
    api.post(&path("nobody", "cancel"), &Value::Null).expect_problem(409, "no_such_win");
    api.post(&path("a", "confirm"), &json!({"rank": 0, "order": "A-1"}))
        .expect_problem(422, "invalid_request");
    api.post(&path("a", "cancel"), &json!({"rank": "x"})).expect_problem(422, "invalid_request");
    for what in ["confirm", "cancel"] {
        let none = format!("/v1/campaigns/none/claims/u/{what}");
        api.post(&none, &Value::Null).expect_problem(404, "unknown_campaign");
    }
}

/// A cancelled coupon goes to the first user on the waitlist. Its former winner cannot win again.
fn cancel_wins(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({"id": "given", "stock": 1, "waitlist": 1})).expect_status(201);
    let first = api.claim("given", "a").expect_status(201);
    assert_eq!(api.claim("given", "b").expect_status(202)["position"], 1);
    api.claim("given", "c").expect_problem(409, "sold_out");
    let cancel = "/v1/campaigns/given/claims/a/cancel";
    assert_eq!(api.post(cancel, &json!({"rank": 1})).expect_status(200)["state"], "cancelled");
    assert_eq!(api.post(cancel, &json!({"rank": 1})).expect_status(200)["verdict"], "cancelled");
    let second = api.claim("given", "b").expect_status(200);
    assert_eq!(second["rank"], 2);
    assert_ne!(second["code"], first["code"]);
    let again = api.claim("given", "a").expect_status(200);
    assert_eq!((&again["rank"], &again["state"]), (&json!(1), &json!("cancelled")));
    let code = first["code"].as_str().unwrap();
    api.post(&format!("/v1/coupons/{code}/redeem"), &json!({"by": "till"}))
        .expect_problem(409, "no_such_win");
    api.post(&format!("/v1/coupons/{code}/unredeem"), &Value::Null).expect_problem(409, "no_such_win");
    api.post("/v1/campaigns/given/claims/a/confirm", &json!({"order": "A-1"}))
        .expect_problem(409, "no_such_win");
}

fn claim_several_coupons_per_user(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({"id": "twice", "stock": 5, "per_user_limit": 2})).expect_status(201);
    let press = |key: &str| api.post_with_key("/v1/campaigns/twice/claims", key, &json!({"user": "u"}));
    assert_eq!(press("one").expect_status(201)["rank"], 1);
    assert_eq!(press("one").expect_status(200)["rank"], 1);
    assert_eq!(press("two").expect_status(201)["rank"], 2);
    assert_eq!(press("three").expect_status(200)["rank"], 2);
    assert_eq!(press("one").expect_status(200)["rank"], 1);
    let mine = api.get_as_admin("/v1/users/u/coupons").expect_status(200);
    let ranks =
        |v: &Value| v["coupons"].as_array().unwrap().iter().filter(|c| c["campaign"] == "twice").count();
    assert_eq!(ranks(&mine), 2);
}

fn redeem_coupons(api: &Api<'_>) {
    let code = api.get_as_admin("/v1/campaigns/summer/claims/u-1").expect_status(200)["code"]
        .as_str()
        .unwrap()
        .to_owned();
    let (show, redeem) = (format!("/v1/coupons/{code}"), format!("/v1/coupons/{code}/redeem"));
    let unredeem = format!("/v1/coupons/{code}/unredeem");
    assert_eq!(api.get_as_admin(&show).expect_status(200)["user"], "u-1");
    api.post(&unredeem, &Value::Null).expect_problem(409, "not_redeemed");
    let used = api.post_with_key(&redeem, "k-1", &json!({"by": "till 7"})).expect_status(200);
    assert_eq!((&used["verdict"], &used["state"]), (&json!("redeemed"), &json!("redeemed")));
    assert_eq!(
        api.post_with_key(&redeem, "k-1", &json!({"by": "till 7"})).expect_status(200)["redeemed_at"],
        used["redeemed_at"]
    );
    let late =
        api.post_with_key(&redeem, "k-2", &json!({"by": "till 8"})).expect_problem(409, "already_redeemed");
    assert_eq!((&late["redeemed_by"], &late["redeemed_at"]), (&json!("till 7"), &used["redeemed_at"]));
    assert_eq!(api.get_as_admin(&show).expect_status(200)["redeemed_by"], "till 7");
    api.post("/v1/campaigns/summer/claims/u-1/cancel", &Value::Null).expect_problem(409, "in_use");
    assert_eq!(api.post(&unredeem, &Value::Null).expect_status(200)["state"], "won");
    assert_eq!(api.get_as_admin(&show).expect_status(200).get("redeemed_by"), None);
    // After `unredeem`, the coupon can be redeemed again.
    api.post(&redeem, &json!({"by": "till 8"})).expect_status(200);
    // The generated part of a code is not case-sensitive.
    let spoken = code.replace("SUMMER", "summer").to_lowercase().replace("summer", "SUMMER");
    assert_eq!(api.get_as_admin(&format!("/v1/coupons/{spoken}")).expect_status(200)["rank"], 1);
    for wrong in [json!({}), json!({"by": ""}), json!({"by": "a\u{0}"}), json!({"by": "x".repeat(129)})] {
        api.post(&redeem, &wrong).expect_problem(422, "invalid_request");
    }
    let none = "/v1/coupons/SUMMER-0000-0000";
    api.get_as_admin(none).expect_problem(404, "unknown_coupon");
    api.post(&format!("{none}/redeem"), &json!({"by": "x"})).expect_problem(404, "unknown_coupon");
    api.post(&format!("{none}/unredeem"), &Value::Null).expect_problem(404, "unknown_coupon");
}

/// Imports the same code for two campaigns.
fn redeem_ambiguous_codes(api: &Api<'_>) {
    let admin = [("authorization", &*format!("Bearer {ADMIN_KEY}"))];
    for id in ["left", "right"] {
        let import = |query| api.call("POST", &format!("/v1/campaigns/{id}/codes{query}"), &admin, b"SAME-1");
        if id == "right" {
            import("").expect_problem(409, "codes_in_use");
        }
        import("?allow_reuse=true").expect_status(200);
        api.post("/v1/campaigns", &json!({"id": id, "stock": 1, "imported_codes": true})).expect_status(201);
        assert_eq!(api.claim(id, id).expect_status(201)["code"], "SAME-1");
    }
    let both = api.get_as_admin("/v1/coupons/SAME-1").expect_problem(409, "ambiguous_code");
    assert_eq!(both["campaigns"].as_array().unwrap().len(), 2);
    api.post("/v1/coupons/SAME-1/redeem", &json!({"by": "x"})).expect_problem(409, "ambiguous_code");
    api.post("/v1/coupons/SAME-1/unredeem", &Value::Null).expect_problem(409, "ambiguous_code");
    assert_eq!(api.get_as_admin("/v1/coupons/SAME-1?campaign=right").expect_status(200)["user"], "right");
    assert_eq!(
        api.post("/v1/coupons/SAME-1/redeem?campaign=left", &json!({"by": "x"})).expect_status(200)["user"],
        "left"
    );
    assert_eq!(api.get_as_admin("/v1/coupons/SAME-1?campaign=right").expect_status(200)["state"], "won");
}

fn call_operator_endpoints(api: &Api<'_>) {
    assert_eq!(api.get("/healthz").text(), "ok\n");
    let ready = wait_until("ready", || Some(api.get("/readyz")).filter(|r| r.status == 200));
    assert_eq!(ready.text().lines().next(), Some("ready"));
    assert_eq!(api.get("/v1/openapi.json").expect_status(200), *OPENAPI);
    let metrics = api.get("/metrics");
    for name in [
        "dibs_log_high_watermark",
        "dibs_decided_offset",
        "dibs_issued_offset",
        "dibs_issue_lag_records",
        "dibs_in_flight",
        "dibs_issuer_fenced",
    ] {
        assert!(metrics.text().contains(&format!("\n{name}{{partition=\"0\"}} ")), "{name}");
    }
    let audit = wait_until("every coupon is written", || {
        let audit = api.post("/v1/audit", &Value::Null).expect_status(200);
        (audit["not_yet_issued"] == 0).then_some(audit)
    });
    assert_eq!((&audit["exact"], &audit["rows"]), (&json!(true), &audit["coupons"]));
}

fn watch_a_campaign(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({"id": "watched", "stock": 2})).expect_status(201);
    let path = "/v1/campaigns/watched/events";
    let mut stream = Connection::open(&api.address);
    stream.send(format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n"));
    let head = stream.read_head().unwrap();
    api.check_documented("GET", path, &head);
    assert_eq!(head.status, 200);
    let campaign = &OPENAPI["components"]["schemas"]["Campaign"];
    let mut event = |won: u64| {
        wait_until("a progress event", || {
            let line = stream.read_line().expect("the stream stays open");
            let data: Value = serde_json::from_str(line.strip_prefix("data: ")?).unwrap();
            crate::support::contract::validate(campaign, &data, "").unwrap();
            (data["won"] == won).then_some(())
        });
    };
    event(0);
    api.claim("watched", "u").expect_status(201);
    event(1);
    api.claim("watched", "v").expect_status(201);
    event(2);
    api.get("/v1/campaigns/none/events").expect_problem(404, "unknown_campaign");
}

/// Verifies receipts with the public key alone.
fn verify_receipts(api: &Api<'_>) {
    let key = api.get("/v1/keys").expect_status(200)["keys"][0]["public_key"].as_str().unwrap().to_owned();
    let now = api.claim("plain", "r").expect_status(201);
    let later = api.get_as_admin("/v1/campaigns/plain/claims/r").expect_status(200);
    for win in [now, later] {
        let receipt = win["receipt"].as_str().unwrap();
        let checked = run_dibs(&["receipt", "verify", receipt, "--public-key", &key]);
        assert_eq!(checked.status.code(), Some(0));
        let receipt_win: Value = serde_json::from_slice(&checked.stdout).unwrap();
        assert_eq!((&receipt_win["user"], &receipt_win["offset"]), (&json!("r"), &win["claim"]["offset"]));
        let altered = receipt.replacen('A', "B", 1);
        assert_eq!(run_dibs(&["receipt", "verify", &altered, "--public-key", &key]).status.code(), Some(1));
    }
}

/// Lists the coupons of a campaign, page by page, and compares them with the ledger.
fn list_coupons(server: &Server, api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({"id": "list", "stock": 3})).expect_status(201);
    for user in ["a", "b", "c"] {
        api.claim("list", user).expect_status(201);
    }
    let page =
        |query: &str| api.get_as_admin(&format!("/v1/campaigns/list/coupons{query}")).expect_status(200);
    assert_eq!(page("?limit=2")["next"], 2);
    let last = page("?after=2");
    assert_eq!((&last["coupons"][0]["user"], last.get("next")), (&json!("c"), None));
    api.get_as_admin("/v1/campaigns/none/coupons").expect_problem(404, "unknown_campaign");
    api.get_as_admin("/v1/campaigns/list/coupons?limit=0").expect_problem(422, "invalid_request");

    wait_until("the coupons are in the ledger", || {
        (api.get("/v1/campaigns/list").expect_status(200)["issued"] == 3).then_some(())
    });
    let ledger = format!("sqlite:{}?table=coupons&key=code", server.folder().join("ledger.db").display());
    let columns = "user=user_id,campaign=campaign_id,rank=rank_no";
    let reconcile = |url: &str| {
        let args = ["reconcile", "--settle", "0s", "--left", url, "--right", &ledger, "--columns", columns];
        run_dibs(&[&args[..], &["--left-password", ADMIN_KEY]].concat())
    };
    let all = reconcile(&server.url());
    let shown = String::from_utf8_lossy(&all.stdout);
    assert!(all.status.success(), "{shown}{}", String::from_utf8_lossy(&all.stderr));
    assert!(shown.contains("no differences"), "{shown}");
    // The ledger also has the coupons of the other campaigns.
    assert_eq!(reconcile(&format!("{}?campaign=list", server.url())).status.code(), Some(1));
}

/// Sends wrong API keys, bodies that are too large, and paths that are not UTF-8.
fn call_with_invalid_requests(api: &Api<'_>) {
    let wrong_key = [("authorization", "Bearer 0123456789abcdeF")];
    for path in [
        "/v1/campaigns",
        "/v1/campaigns/summer/change",
        "/v1/campaigns/summer/restock",
        "/v1/campaigns/summer/pause",
        "/v1/campaigns/summer/resume",
        "/v1/campaigns/summer/close",
        "/v1/campaigns/summer/codes",
        "/v1/campaigns/summer/codes/remove",
        "/v1/coupons/x/redeem",
        "/v1/coupons/x/unredeem",
        "/v1/audit",
    ] {
        api.call("POST", path, &[], b"{}").expect_problem(401, "admin_key_required");
        api.call("POST", path, &wrong_key, b"{}").expect_problem(401, "admin_key_required");
    }
    let admin = [("authorization", &*format!("Bearer {ADMIN_KEY}"))];
    for (method, path) in writes::with_body() {
        let kib = match path.rsplit('/').next().unwrap() {
            "codes" | "remove" | "code-files" | "sheet" => 64 * 1024,
            "campaigns" | "change" | "apply" => 1024,
            "pictures" => 960,
            "page" => 128,
            "links" | "withdraw" => 256,
            _ => 64,
        };
        api.call(method.as_str(), &path, &admin, &vec![b' '; kib * 1024 + 1])
            .expect_problem(413, "too_large");
    }
    api.get("/v1/campaigns/summer/codes").expect_problem(401, "admin_key_required");
    for path in ["/v1/users/%FF/coupons", "/v1/campaigns/summer/claims/%FF"] {
        api.get_as_admin(path).expect_problem(422, "invalid_request");
    }
    api.post("/v1/coupons/%FF/unredeem", &Value::Null).expect_problem(422, "invalid_request");
}

fn call_with_user_header(coverage: &Coverage) {
    let server = Server::start(&["--user-header", "x-user-id"]);
    let api = Api::with_coverage(&server.address, coverage);
    api.post("/v1/campaigns", &json!({"id": "h", "stock": 1})).expect_status(201);
    let claim = "/v1/campaigns/h/claims";
    api.call("POST", claim, &[("x-user-id", "u")], b"").expect_problem(403, "backend_only");
    api.post("/v1/campaigns/h/change", &json!({"customers_claim": true})).expect_status(200);
    for path in [claim, "/v1/campaigns/h/claims/u/confirm", "/v1/campaigns/h/claims/u/cancel"] {
        api.call("POST", path, &[], b"").expect_problem(401, "user_unknown");
    }
    for path in ["/v1/campaigns/h/claims/u", "/v1/users/u/coupons"] {
        api.get(path).expect_problem(401, "user_unknown");
    }
    // The header overrides the user in the body and in the path.
    let as_u = [("x-user-id", "u")];
    assert_eq!(api.call("POST", claim, &as_u, br#"{"user":"v"}"#).expect_status(201)["user"], "u");
    assert_eq!(api.call("GET", "/v1/campaigns/h/claims/v", &as_u, b"").expect_status(200)["user"], "u");
    let coupons = api.call("GET", "/v1/users/v/coupons", &as_u, b"").expect_status(200);
    assert_eq!(coupons["coupons"][0]["user"], "u");
    api.call("POST", claim, &[("x-user-id", &"x".repeat(129))], b"").expect_problem(422, "invalid_request");
}
