//! What a gateway needs: a port for customers, and answers that caches treat correctly.

use serde_json::{Value, json};

use crate::support::{
    contract::{Api, OPENAPI},
    http::Connection,
    server::{ADMIN_KEY, Server},
};

const KIM: (&str, &str) = ("x-user", "kim");

/// Returns a server with the campaign `c`, and its public address.
fn start(args: &[&str], campaign: &Value) -> (Server, String) {
    let mut server = Server::start(&[&["--public-listen", "127.0.0.1:0"], args].concat());
    let public = server.public_address();
    Api::new(&server.address).post("/v1/campaigns", campaign).expect_status(201);
    (server, public)
}

/// Without API keys, the main port lets everybody do everything.
#[test]
fn the_public_port_has_only_the_routes_of_customers() {
    let (_server, public) = start(&["--user-header", "x-user"], &json!({"id": "c", "stock": 5}));
    let call = |method: &str, path: &str| Connection::open(&public).request(method, path, &[KIM], b"");
    let mut served = Vec::new();
    for (template, methods) in OPENAPI["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            let path = template.replace("{id}", "c").replace(['{', '}'], "");
            if !call(&method.to_uppercase(), &path).text().contains("no_such_route") {
                served.push(template.trim_start_matches("/v1/campaigns/{id}/"));
                assert!(operation["security"].as_array().unwrap().len() != 1, "{template} is for staff");
            }
        }
    }
    served.sort();
    let own =
        ["choices", "claims", "claims/{user}", "claims/{user}/cancel", "claims/{user}/confirm", "status"];
    assert_eq!(
        served,
        [&["/healthz", "/readyz", "/v1/symbols", "/v1/users/{user}/coupons"][..], &own].concat()
    );
    for (path, status) in [("/e/c", 200), ("/dibs.js", 200), ("/console/", 404), ("/console/ui.js", 404)] {
        assert_eq!(call("GET", path).status, status, "{path}");
    }
}

#[test]
fn the_public_port_ignores_api_keys() {
    let args = ["--user-header", "x-user", "--admin-key", ADMIN_KEY];
    let (server, public) = start(&args, &json!({"id": "c", "customers_claim": true, "stock": 5}));
    Api::new(&server.address).claim("c", "lee").expect_status(201);
    let api = Api::new(&public);
    // The short path, the router, and hyper without the router.
    api.claim("c", "lee").expect_problem(401, "user_unknown");
    api.claim("%63", "lee").expect_problem(401, "user_unknown");
    let headers = [("authorization", &*format!("Bearer {ADMIN_KEY}")), ("connection", "close")];
    api.call("POST", "/v1/campaigns/c/claims", &headers, br#"{"user":"lee"}"#)
        .expect_problem(401, "user_unknown");
    api.get_as_admin("/v1/campaigns/c/claims/lee").expect_problem(401, "user_unknown");
    assert_eq!(api.call("POST", "/v1/campaigns/c/claims", &[KIM], b"").expect_status(201)["user"], "kim");
}

#[test]
fn customers_are_no_admins_on_the_public_port_of_a_server_without_keys() {
    let campaign = json!({"id": "c", "customers_claim": true, "stock": 5, "hold_seconds": 600, "service_confirms": true});
    let (_server, public) = start(&["--user-header", "x-user"], &campaign);
    let api = Api::new(&public);
    api.call("POST", "/v1/campaigns/c/claims", &[KIM], b"").expect_status(201);
    api.call("POST", "/v1/campaigns/c/claims/me/confirm", &[KIM], b"")
        .expect_problem(401, "admin_key_required");
}

#[test]
fn caches_may_keep_only_what_is_the_same_for_everybody() {
    let (server, public) = start(&["--user-header", "x-user"], &json!({"id": "c", "stock": 5}));
    let caching = |address: &str, method: &str, path: &str| {
        let response = Connection::open(address).request(method, path, &[KIM], b"");
        response.header("cache-control").unwrap_or_default().to_owned()
    };
    for address in [&public, &server.address] {
        for (method, path) in [
            ("GET", "/v1/campaigns/c/claims/me"),
            ("POST", "/v1/campaigns/c/claims"),
            ("POST", "/e/c"),
            ("GET", "/v1/users/me/coupons"),
            ("GET", "/v1/campaigns/later/status"),
            ("GET", "/v1/campaigns/c"),
            ("GET", "/v1/session"),
        ] {
            assert_eq!(caching(address, method, path), "private, no-store", "{method} {path}");
        }
        for path in ["/e/c", "/dibs.js", "/v1/campaigns/c/status"] {
            assert!(caching(address, "GET", path).starts_with("public, max-age="), "{path}");
        }
    }
}
