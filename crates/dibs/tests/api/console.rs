//! Tests of the console's files and of the operations that it needs.

use std::{
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering},
    },
};

use serde_json::{Value, json};

use crate::support::{
    contract::{Api, Coverage},
    events::serve_webhooks,
    http::Response,
    server::{ADMIN_KEY, Server, wait_until},
};

fn call_as(api: &Api<'_>, key: &str, method: &str, path: &str, body: &Value) -> Response {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    api.call(method, path, &[("authorization", &format!("Bearer {key}"))], body.as_bytes())
}

/// Calls every operation of the console.
pub(crate) fn call_console_operations(coverage: &Coverage) {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::with_coverage(&server.address, coverage);
    sign_in_and_out(&api);
    api.post("/v1/campaigns", &json!({"id": "summer", "title": "Summer", "stock": 2})).expect_status(201);
    api.post("/v1/campaigns", &json!({"id": "winter", "stock": 1, "opens_at": "2099-01-01T00:00:00Z"}))
        .expect_status(201);
    let code = api.claim("summer", "jiwoo88").expect_status(201)["code"].as_str().unwrap().to_owned();
    api.claim("summer", "minsu").expect_status(201);
    watch_an_event(&api);
    let found = api.get_as_admin("/v1/overview?find=SUM&state=sold_out").expect_status(200);
    assert_eq!((&found["matching"], &found["campaigns"][0]["id"]), (&json!(1), &json!("summer")));
    let all = api.get_as_admin("/v1/overview?limit=1&skip=1").expect_status(200);
    assert_eq!(
        (&all["states"], &all["campaigns"][0]["id"]),
        (&json!({"scheduled": 1, "sold_out": 1}), &json!("winter"))
    );
    api.get_as_admin("/v1/overview?limit=0").expect_problem(422, "invalid_request");
    let actions = api.get_as_admin("/v1/actions").expect_status(200);
    assert_eq!(
        (&actions["actions"][0]["action"], &actions["actions"][0]["api_key"]),
        (&json!("resume"), &json!("admin"))
    );
    find_people(&api, &code);
    rehearse(&server, &api);
    refuse_events(coverage);
    read_refused_events_without_their_table(coverage);
}

fn sign_in_and_out(api: &Api<'_>) {
    let session = |headers: &[(&str, &str)]| api.call("GET", "/v1/session", headers, b"");
    let sign_in = |body: &Value| api.call("POST", "/v1/session", &[], body.to_string().as_bytes());
    sign_in(&json!({"key": "wrong"})).expect_problem(401, "admin_key_required");
    sign_in(&json!({})).expect_problem(422, "invalid_request");
    let till = api.post("/v1/api-keys", &json!({"name": "till", "role": "till"})).expect_status(201);
    let signed_in = sign_in(&json!({"key": till["key"]}));
    assert_eq!(signed_in.expect_status(200)["reads_users"], false);
    let cookie = signed_in.header("set-cookie").unwrap().split(';').next().unwrap().to_owned();
    assert_eq!(session(&[("cookie", &cookie)]).expect_status(200)["api_key"], "till");
    let from_elsewhere = [("cookie", &*cookie), ("origin", "http://shop.example")];
    assert_eq!(session(&from_elsewhere).expect_status(200)["signed_in"], false);
    assert!(api.call("DELETE", "/v1/session", &[], b"").header("set-cookie").unwrap().contains("Max-Age=0"));
    // The cookie ends with the key.
    let admin = format!("Bearer {ADMIN_KEY}");
    api.call("DELETE", "/v1/api-keys/till", &[("authorization", &admin)], b"").expect_status(200);
    assert_eq!(session(&[("cookie", &cookie)]).expect_status(200)["signed_in"], false);
}

fn watch_an_event(api: &Api<'_>) {
    let live = wait_until("both coupons are in the ledger", || {
        let live = api.get_as_admin("/v1/campaigns/summer/live").expect_status(200);
        (live["campaign"]["issued"] == 2).then_some(live)
    });
    assert_eq!((&live["ledger"]["waiting"], &live["answers"]["count"]), (&json!(0), &json!(2)));
    assert!(live["started_at"].as_str() <= live["last_win_at"].as_str() && live.get("proof").is_none());
    assert!(live["last_win_at"].as_str() <= live["ledger"]["latest_issued_at"].as_str(), "{live}");
    // Who presses twice is one person.
    api.claim("summer", "minsu").expect_status(200);
    wait_until("all presses are counted", || {
        let presses = &api.get_as_admin("/v1/campaigns/summer/live").expect_status(200)["presses"];
        (*presses == json!({"people": {"won": 2}, "repeated": 1, "all_nodes": true})).then_some(())
    });
    let proof = api.post("/v1/campaigns/summer/proof", &Value::Null).expect_status(200);
    assert_eq!(
        (&proof["won"], &proof["over"], &proof["twice"], &proof["exact"]),
        (&json!(2), &json!(0), &json!(0), &json!(true))
    );
    let pass = api.get_as_admin("/v1/campaigns/summer/wall-pass").expect_status(200);
    let wall = format!("Wall {}", pass["pass"].as_str().unwrap());
    let on_the_wall = |path: &str| api.call("GET", path, &[("authorization", &wall)], b"");
    assert_eq!(on_the_wall("/v1/campaigns/summer/live").expect_status(200)["proof"], proof);
    on_the_wall("/v1/campaigns/winter/live").expect_problem(401, "admin_key_required");
    on_the_wall("/v1/campaigns/summer/coupons").expect_problem(401, "admin_key_required");

    let checks = api.get_as_admin("/v1/campaigns/winter/checks").expect_status(200);
    assert_eq!(checks["ready"], true, "{checks}");
    api.post("/v1/campaigns/winter/pause", &Value::Null).expect_status(200);
    let paused = api.get_as_admin("/v1/campaigns/winter/checks").expect_status(200);
    assert_eq!((&paused["ready"], &paused["state"]), (&json!(false), &json!("paused")));
    api.post("/v1/campaigns/winter/resume", &Value::Null).expect_status(200);
    assert_eq!(api.get_as_admin("/v1/ledger").expect_status(200)["stalled"], false);
    assert_eq!(api.get_as_admin("/v1/health").expect_status(200)["tasks"][0]["task"], "decider");
}

fn find_people(api: &Api<'_>, code: &str) {
    let find = |text: &str| api.get_as_admin(&format!("/v1/people?find={text}"));
    let winner = find("jiwoo88").expect_status(200);
    assert_eq!((&winner["found_by"], &winner["claims"][0]["code"]), (&json!("user"), &json!(code)));
    let by_code = find(code).expect_status(200);
    assert_eq!((&by_code["found_by"], &by_code["user"]), (&json!("code"), &json!("jiwoo88")));
    let other = find("jiwon88").expect_status(200);
    assert_eq!((&other["claims"], &other["similar"]), (&json!([]), &json!(["jiwoo88"])));
    find("x&campaign=none").expect_problem(404, "unknown_campaign");
    find("").expect_problem(422, "invalid_request");

    // Codes that are easy to guess exist twice.
    for (id, user) in [("a", "kim"), ("b", "lee")] {
        let campaign = json!({"id": id, "stock": 1, "imported_codes": true});
        api.call(
            "POST",
            &format!("/v1/campaigns/{id}/codes?allow_reuse=true&skip_lines=0"),
            &[("authorization", &format!("Bearer {ADMIN_KEY}"))],
            b"SAME-CODE",
        )
        .expect_status(200);
        api.post("/v1/campaigns", &campaign).expect_status(201);
        api.claim(id, user).expect_status(201);
    }
    find("SAME-CODE").expect_problem(409, "ambiguous_code");

    let till = api.post("/v1/api-keys", &json!({"name": "desk", "role": "till"})).expect_status(201);
    let at_the_till = |text: &str| {
        call_as(api, till["key"].as_str().unwrap(), "GET", &format!("/v1/people?find={text}"), &Value::Null)
    };
    let seen = at_the_till(code);
    assert_eq!(seen.expect_status(200)["user"], "ji•••");
    assert!(!seen.text().contains("jiwoo88") && seen.json()["claims"][0].get("receipt").is_none());
    let mut expected = find(code).expect_status(200);
    (expected["user"], expected["campaigns"]) = (json!("ji•••"), json!([]));
    expected["claims"][0]["user"] = json!("ji•••");
    expected["claims"][0]
        .as_object_mut()
        .unwrap()
        .retain(|name, _| name != "receipt" && name != "can_replace");
    expected.as_object_mut().unwrap().remove("presses_searched");
    assert_eq!(seen.json(), expected);
    at_the_till("jiwoo88").expect_problem(404, "unknown_coupon");
    let refused = (0..40).map(|n| at_the_till(&format!("WRONG-{n}"))).find(|response| response.status == 429);
    refused.unwrap().expect_problem(429, "too_many_guesses");
}

/// Rehearses with a few users. Nothing of it may remain.
fn rehearse(server: &Server, api: &Api<'_>) {
    let rehearse = |users: u64| api.post("/v1/campaigns/summer/rehearsal", &json!({"users": users}));
    let files = || {
        let names = std::fs::read_dir(server.folder()).unwrap().map(|entry| entry.unwrap().file_name());
        // Notes about events in transit come and go.
        names.filter(|name| !name.to_string_lossy().contains(".transit")).count()
    };
    let before = files();
    let rehearsed = rehearse(50).expect_status(200);
    assert_eq!((&rehearsed["result"]["won"], &rehearsed["result"]["exact"]), (&json!(2), &json!(true)));
    assert_eq!(files(), before);
    rehearse(0).expect_problem(422, "invalid_request");
    let soon = (jiff::Timestamp::now() + jiff::SignedDuration::from_secs(60)).to_string();
    api.post("/v1/campaigns", &json!({"id": "soon", "stock": 1, "opens_at": soon})).expect_status(201);
    rehearse(50).expect_problem(409, "no_rehearsal_now");
}

/// A webhook refuses events. One is skipped, and the other one is accepted in the end.
fn refuse_events(coverage: &Coverage) {
    let (folder, listener) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let (url, status) =
        (format!("http://{}/hooks", listener.local_addr().unwrap()), Arc::new(AtomicU16::new(400)));
    serve_webhooks(listener, status.clone());
    let secret = folder.path().join("secret");
    std::fs::write(&secret, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n").unwrap();
    let server = Server::start(&["--events", &url, "--webhook-secret-file", secret.to_str().unwrap()]);
    let api = Api::with_coverage(&server.address, coverage);
    for id in ["a", "b"] {
        api.post("/v1/campaigns", &json!({"id": id, "stock": 1})).expect_status(201);
    }
    let cause = wait_until("both events are refused", || {
        let listed = api.get("/v1/refused-events").expect_status(200);
        listed["causes"].as_array().unwrap().first().filter(|cause| cause["count"] == 2).cloned()
    });
    assert!(cause["reason"].as_str().unwrap().contains("400"), "{cause}");
    let id = cause["event"].as_str().unwrap();
    let shown = || api.get(&format!("/v1/refused-events/{id}")).expect_status(200);
    assert_eq!((&shown()["state"], &shown()["key"]), (&json!("refused"), &json!("a")));
    let skip = || api.call("DELETE", &format!("/v1/refused-events/{id}"), &[], b"");
    skip().expect_status(200);
    assert_eq!(api.get("/v1/actions").expect_status(200)["actions"][0]["action"], "skip_event");
    skip().expect_problem(404, "unknown_event");

    let retry = |body: &Value| api.post("/v1/refused-events", body);
    retry(&json!({})).expect_problem(422, "invalid_request");
    retry(&json!({"id": "none"})).expect_status(200);
    assert!(retry(&json!({"reason": cause["reason"]})).expect_status(200)["retried"].as_u64() >= Some(1));
    status.store(200, Ordering::SeqCst);
    wait_until("all events are accepted", || {
        (api.get("/v1/refused-events").expect_status(200) == json!({"causes": []})).then_some(())
    });
    // There are no API keys, so this machine needs no sign-in.
    let session = api.get("/v1/session").expect_status(200);
    assert_eq!((&session["signed_in"], &session["keys_exist"]), (&json!(true), &json!(false)));
}

/// Replaces the table of refused events, so that no operation can read it. Then without events at all.
fn read_refused_events_without_their_table(coverage: &Coverage) {
    let call_all = |api: &Api<'_>, status: u16, name: &str| {
        api.post("/v1/refused-events", &json!({"id": "x"})).expect_problem(status, name);
        api.get("/v1/refused-events/x").expect_problem(status, name);
        api.call("DELETE", "/v1/refused-events/x", &[], b"").expect_problem(status, name);
    };
    let server = Server::start(&[]);
    let api = Api::with_coverage(&server.address, coverage);
    api.get("/v1/refused-events").expect_status(200);
    let ledger = server.ledger();
    ledger
        .execute_batch("DROP TABLE dibs_relay_errors; CREATE TABLE dibs_relay_errors (other TEXT)")
        .unwrap();
    api.get("/v1/refused-events").expect_problem(503, "ledger_unavailable");
    call_all(&api, 503, "ledger_unavailable");

    let server = Server::start(&["--events", "off"]);
    let api = Api::with_coverage(&server.address, coverage);
    assert_eq!(api.get("/v1/refused-events").expect_status(200), json!({"causes": []}));
    call_all(&api, 404, "unknown_event");
}

#[test]
fn the_console_is_served_with_a_strict_policy() {
    let server = Server::start(&[]);
    let get =
        |path: &str| crate::support::http::Connection::open(&server.address).request("GET", path, &[], b"");
    assert_eq!((get("/console").status, get("/console").header("location")), (308, Some("console/")));
    for page in ["", "live", "person", "campaigns", "attention"] {
        let page = get(&format!("/console/{page}"));
        assert!(page.status == 200 && page.text().contains("console.js"));
        let policy = page.header("content-security-policy").unwrap();
        assert!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe"), "{policy}");
    }
    get("/console/none.js").expect_problem(404, "no_such_route");
    server.wait_for_log(&format!("the console is at http://{}/console/", server.address));
}
