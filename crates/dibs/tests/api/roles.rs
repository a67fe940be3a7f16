//! Tests of API keys: their roles, expiry and revocation.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::support::{
    contract::{Api, Coverage, OPENAPI},
    http::{Connection, Response},
    server::{ADMIN_KEY, Server, dibs_command, fixture, run_dibs, wait_until},
};

const ROLES: [&str; 7] = ["viewer", "till", "service", "backend", "support", "operator", "admin"];

/// Sends a request with an API key, or without one.
#[track_caller]
fn call(api: &Api<'_>, key: Option<&str>, method: &str, path: &str, body: &Value) -> Response {
    let authorization = key.map(|key| format!("Bearer {key}"));
    let headers: Vec<(&str, &str)> = authorization.iter().map(|a| ("authorization", a.as_str())).collect();
    let body = if body.is_null() { String::new() } else { body.to_string() };
    api.call(method, path, &headers, body.as_bytes())
}

fn create_key(api: &Api<'_>, name: &str, role: &str) -> String {
    let created = api.post("/v1/api-keys", &json!({ "name": name, "role": role })).expect_status(201);
    created["key"].as_str().unwrap().to_owned()
}

/// Returns the roles that may call an operation, from `openapi.json`. `None` if it needs no API key.
fn permitted_roles(operation: &Value) -> Option<BTreeSet<&str>> {
    let schemes = operation["security"].as_array().unwrap();
    let roles = schemes.iter().find_map(|s| s["api_key"].as_array())?;
    Some(roles.iter().map(|r| r.as_str().unwrap()).collect())
}

/// Returns a path for an operation. Its IDs do not exist, so that an authorized request changes nothing.
fn example_path(template: &str) -> String {
    template
        .split('/')
        .map(|part| if part.starts_with('{') { "none" } else { part })
        .collect::<Vec<_>>()
        .join("/")
}

/// Calls every operation with every role, without an API key and with a wrong one.
pub(crate) fn check_roles_of_every_operation(coverage: &Coverage) {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::with_coverage(&server.address, coverage);
    let keys = ROLES.map(|role| (role, create_key(&api, &format!("the-{role}"), role)));
    for (template, methods) in OPENAPI["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            let (path, method) = (example_path(template), method.to_uppercase());
            let Some(permitted) = permitted_roles(operation) else { continue };
            for (role, key) in &keys {
                let response = call(&api, Some(key), &method, &path, &Value::Null);
                if permitted.contains(role) {
                    assert!(
                        ![401, 403].contains(&response.status),
                        "{role} {method} {path}: {}",
                        response.text()
                    );
                } else {
                    response.expect_problem(403, "wrong_role");
                }
            }
            // Operations with a second security scheme also accept users without an API key.
            if operation["security"].as_array().unwrap().len() == 1 {
                call(&api, None, &method, &path, &Value::Null).expect_problem(401, "admin_key_required");
                call(&api, Some("wrong"), &method, &path, &Value::Null)
                    .expect_problem(401, "admin_key_required");
            }
        }
    }
}

#[test]
fn support_helps_one_customer_and_cannot_change_an_event() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 2})).expect_status(201);
    let key = create_key(&api, "desk", "support");
    let post = |path: &str, body: Value| call(&api, Some(&key), "POST", path, &body);

    let grant = json!({"user": "kim", "grant_reason": "complaint"});
    let first = post("/v1/campaigns/c/grants", grant.clone()).expect_status(200)["coupon"].take();
    let replace = json!({"user": "kim", "grant_reason": "complaint", "replaces_rank": first["rank"]});
    let code = post("/v1/campaigns/c/grants", replace).expect_status(200)["coupon"]["code"].take();
    post(&format!("/v1/coupons/{}/cancel", code.as_str().unwrap()), Value::Null).expect_status(200);
    assert_eq!(call(&api, Some(&key), "GET", "/v1/people?find=kim", &Value::Null).json()["user"], "kim");

    for action in ["recall", "pause", "close", "restock", "links"] {
        post(&format!("/v1/campaigns/c/{action}"), Value::Null).expect_problem(403, "wrong_role");
    }
}

#[test]
fn staff_who_are_customers_too_get_the_coupons_of_the_user_that_they_name() {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "X-User"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "customers_claim": true, "stock": 2})).expect_status(201);
    for user in ["kim", "minji"] {
        api.call("POST", "/v1/campaigns/c/claims", &[("x-user", user)], b"").expect_status(201);
    }
    let own_page = ("sec-fetch-site", "same-origin");
    let signed_in =
        api.call("POST", "/v1/session", &[own_page], json!({"key": ADMIN_KEY}).to_string().as_bytes());
    let cookie = signed_in.header("set-cookie").unwrap().split(';').next().unwrap();

    let headers = [own_page, ("cookie", cookie), ("x-user", "minji")];
    for (named, owner) in [("kim", "kim"), ("me", "minji")] {
        let found = api.call("GET", &format!("/v1/users/{named}/coupons"), &headers, b"").expect_status(200);
        assert_eq!(found["coupons"][0]["user"], owner);
    }
}

#[test]
fn api_keys_survive_a_restart_until_they_are_revoked_or_expire() {
    let args = ["--admin-key", ADMIN_KEY, "--test-clock"];
    let mut server = Server::start(&args);
    let key = |server: &Server, args: &[&str]| {
        let url = server.url();
        run_dibs(&[&["key"][..], args, &["--url", &url, "--admin-key", ADMIN_KEY]].concat())
    };
    let created = key(&server, &["create", "till-7", "--role", "till"]);
    assert!(created.status.success(), "{created:?}");
    let till = String::from_utf8(created.stdout).unwrap().trim().to_owned();
    assert!(till.starts_with("dibs_"), "stdout must contain only the key: {till:?}");
    assert!(!String::from_utf8(created.stderr).unwrap().contains(&till));

    let api = Api::new(&server.address);
    let look_up = |api: &Api<'_>, key: &str| call(api, Some(key), "GET", "/v1/coupons/none", &Value::Null);
    look_up(&api, &till).expect_problem(404, "unknown_coupon");
    let twice = json!({"name": "till-7", "role": "admin"});
    api.post("/v1/api-keys", &twice).expect_problem(409, "key_exists");

    let short = json!({"name": "short", "role": "till", "expires_at": api.time_in(600)});
    let short = api.post("/v1/api-keys", &short).expect_status(201)["key"].as_str().unwrap().to_owned();
    look_up(&api, &short).expect_problem(404, "unknown_coupon");
    api.advance(600);
    look_up(&api, &short).expect_problem(401, "admin_key_required");

    assert!(server.stop().success());
    let folder = server.folder().to_owned();
    let server = Server::start_in(&folder, &args);
    let api = Api::new(&server.address);
    look_up(&api, &till).expect_problem(404, "unknown_coupon");
    look_up(&api, &short).expect_problem(401, "admin_key_required");
    let listed = String::from_utf8(key(&server, &["list"]).stdout).unwrap();
    let names: Vec<&str> = listed.lines().skip(1).filter_map(|l| l.split(' ').next()).collect();
    assert_eq!(names, ["admin", "short", "till-7"]);
    assert!(!listed.contains(&till));
    assert!(key(&server, &["revoke", "till-7"]).status.success());
    look_up(&api, &till).expect_problem(401, "admin_key_required");
    assert_eq!(key(&server, &["revoke", "till-7"]).status.code(), Some(1));
    // The log contains no API keys, only their hashes.
    for file in std::fs::read_dir(folder.join("dibs.settings-0")).unwrap() {
        let bytes = std::fs::read(file.unwrap().path()).unwrap();
        assert!(!bytes.windows(till.len()).any(|w| w == till.as_bytes()));
    }
}

/// Without `--admin-key`, everyone has all permissions until the first API key exists. Then one admin key
/// must always remain, because otherwise nobody could manage the server.
pub(crate) fn check_that_an_admin_key_remains(coverage: &Coverage) {
    let server = Server::start(&[]);
    let api = Api::with_coverage(&server.address, coverage);
    let new = |key: Option<&str>, name: &str, role: &str| {
        call(&api, key, "POST", "/v1/api-keys", &json!({ "name": name, "role": role }))
    };
    new(None, "till", "till").expect_problem(409, "no_admin_key");
    let root = new(None, "root", "admin").expect_status(201)["key"].as_str().unwrap().to_owned();
    new(None, "other", "admin").expect_problem(401, "admin_key_required");
    new(Some(&root), "till", "till").expect_status(201);
    new(Some(&root), "till", "admin").expect_problem(409, "key_exists");
    call(&api, Some(&root), "DELETE", "/v1/api-keys/root", &Value::Null).expect_problem(409, "no_admin_key");
    call(&api, Some(&root), "DELETE", "/v1/api-keys/till", &Value::Null).expect_status(200);
    let listed = call(&api, Some(&root), "GET", "/v1/api-keys", &Value::Null).expect_status(200);
    assert_eq!(listed["api_keys"][0]["name"], "root");
    assert_eq!(listed["api_keys"].as_array().unwrap().len(), 1);
}

/// If users have JWTs, each user can act only for itself. API keys with the role service can act for any
/// user.
#[test]
fn service_keys_act_for_any_user_beside_jwts() {
    let server = Server::start(&[
        "--jwt-user-claim=sub",
        "--jwt-key",
        &fixture("rsa.pub.pem"),
        "--admin-key",
        ADMIN_KEY,
    ]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5, "hold_seconds": 600})).expect_status(201);
    let [service, till, viewer] = ["service", "till", "viewer"].map(|role| create_key(&api, role, role));
    let claims = "/v1/campaigns/c/claims";
    call(&api, None, "POST", claims, &json!({"user": "kim"})).expect_problem(401, "user_unknown");
    call(&api, Some(&till), "POST", claims, &json!({"user": "kim"})).expect_problem(403, "wrong_role");
    let held = call(&api, Some(&service), "POST", claims, &json!({"user": "kim"})).expect_status(201);
    assert_eq!((&held["user"], &held["state"]), (&json!("kim"), &json!("held")));
    // The log says which key has claimed.
    let log = std::fs::read(server.folder().join("dibs.claims-0/00000000000000000000.log")).unwrap();
    assert!(log.windows(7).any(|w| w == b"service"));
    let confirm = "/v1/campaigns/c/claims/kim/confirm";
    call(&api, Some(&viewer), "POST", confirm, &Value::Null).expect_problem(403, "wrong_role");
    assert_eq!(
        call(&api, Some(&service), "POST", confirm, &json!({"order": "A-1"})).expect_status(200)["verdict"],
        "confirmed"
    );
    let shown =
        call(&api, Some(&viewer), "GET", "/v1/campaigns/c/claims/kim", &Value::Null).expect_status(200);
    assert_eq!(shown["state"], "won");
    call(&api, Some(&viewer), "GET", "/v1/users/kim/coupons", &Value::Null).expect_status(200);
    call(&api, Some(&till), "GET", "/v1/users/kim/coupons", &Value::Null).expect_problem(403, "wrong_role");
    // The help text explains all roles.
    let help =
        String::from_utf8(dibs_command(&["key", "create", "--help"]).output().unwrap().stdout).unwrap();
    assert!(ROLES.iter().all(|role| help.contains(role)), "{help}");
}

/// The server limits how many unknown codes a client can try. Valid codes are always answered: a checkout is
/// one client for all its customers.
pub(crate) fn check_limit_of_code_guesses(coverage: &Coverage) {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::with_coverage(&server.address, coverage);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    let code = api.claim("c", "kim").expect_status(201)["code"].as_str().unwrap().to_owned();
    let (guesser, till) = (create_key(&api, "guesser", "till"), create_key(&api, "till", "till"));
    let real = format!("/v1/coupons/{code}");
    let tries = (0..).find(|n| {
        let response = call(&api, Some(&guesser), "GET", &format!("/v1/coupons/WRONG-{n}"), &Value::Null);
        assert!([404, 429].contains(&response.status));
        response.status == 429
    });
    assert_eq!(tries, Some(30));
    for (action, body) in [("redeem", json!({"by": "x"})), ("unredeem", json!({}))] {
        let unknown = format!("/v1/coupons/WRONG/{action}");
        call(&api, Some(&guesser), "POST", &unknown, &body).expect_problem(429, "too_many_guesses");
        call(&api, Some(&guesser), "POST", &format!("{real}/{action}"), &body).expect_status(200);
    }
    call(&api, Some(&guesser), "GET", &real, &Value::Null).expect_status(200);
    call(&api, Some(&till), "GET", "/v1/coupons/WRONG", &Value::Null).expect_problem(404, "unknown_coupon");
    assert_eq!(server.log().matches("the API key \"guesser\" has looked up 30").count(), 1);
    let metrics = Connection::open(&server.address).request("GET", "/metrics", &[], b"");
    let count = "dibs_unknown_codes_total{api_key=\"guesser\"} 33";
    assert!(metrics.text().contains(count), "{}", metrics.text());
    // A customer who is named finds no coupons of others.
    call(&api, Some(&till), "GET", &format!("{real}?user=kim"), &Value::Null).expect_status(200);
    call(&api, Some(&till), "GET", &format!("{real}?user=lee"), &Value::Null)
        .expect_problem(404, "unknown_coupon");
}

#[test]
fn a_key_keeps_its_display_name_and_one_console_use_a_day() {
    let args = ["--admin-key", ADMIN_KEY, "--test-clock"];
    let mut server = Server::start(&args);
    let api = Api::new(&server.address);
    let listed = |api: &Api<'_>| api.get_as_admin("/v1/api-keys").expect_status(200)["api_keys"][1].take();
    let request = |name: &str| json!({"name": "jiwoo", "role": "viewer", "display_name": name});
    api.post("/v1/api-keys", &request(&"김".repeat(65))).expect_problem(422, "invalid_request");
    let created = api.post("/v1/api-keys", &request("김지우")).expect_status(201);
    assert_eq!(listed(&api).get("console_used_at"), None);

    for (visit, recorded) in [("01T10", "01T10"), ("01T15", "01T10"), ("02T11", "02T11")] {
        api.post("/v1/clock/advance", &json!({"to": format!("2098-01-{visit}:00:00Z")})).expect_status(200);
        call(&api, created["key"].as_str(), "GET", "/v1/session", &Value::Null).expect_status(200);
        wait_until("the use is recorded", || {
            listed(&api)["console_used_at"].as_str()?.contains(recorded).then_some(())
        });
    }

    let before = listed(&api);
    assert_eq!(before["display_name"], "김지우");
    assert!(server.stop().success());
    let server = Server::start_in(server.folder(), &args);
    let api = Api::new(&server.address);
    assert_eq!(listed(&api), before);

    call(&api, Some(ADMIN_KEY), "DELETE", "/v1/api-keys/jiwoo", &Value::Null).expect_status(200);
    create_key(&api, "jiwoo", "viewer");
    assert_eq!(listed(&api).get("console_used_at"), None);
}
