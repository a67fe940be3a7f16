//! Whom a server trusts without a key, and without a login.

use serde_json::json;

use crate::support::{contract::Api, http::Connection, server::Server};

const CLAIMS: &str = "/v1/campaigns/c/claims";

fn create_campaign(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
}

#[test]
fn a_server_without_a_key_serves_only_localhost() {
    let server = Server::start(&[]);
    create_campaign(&Api::new(&server.address));
    let send = |line: &str, headers: &str| {
        let mut connection = Connection::open(&server.address);
        connection.send(format!("{line} HTTP/1.1\r\n{headers}\r\ncontent-length: 10\r\n\r\n{{\"user\":1}}"));
        connection.read_response().unwrap()
    };

    let forwarded = ["forwarded: for=a", "via: 1.1 a", "x-forwarded-for: a", "x-real-ip: a"];
    let forwarded = forwarded.map(|header| format!("host: localhost\r\n{header}"));
    // hyper reads a request with this `connection`, and the short path all others.
    let renamed = ["host: shop.example", "host: shop.example\r\nconnection: te"].map(str::to_owned);
    for headers in forwarded.iter().chain(&renamed) {
        for line in [&*format!("POST {CLAIMS}"), "GET /v1/campaigns", "GET /console/", "GET /e/c"] {
            let problem = send(line, headers).expect_problem(401, "admin_key_required");
            assert!(problem["detail"].as_str().unwrap().contains("--admin-key"), "{problem}");
        }
        assert_eq!(send("GET /readyz", headers).status, 200);
    }
    assert_eq!(send(&format!("POST {CLAIMS}"), "host: localhost:8080").status, 201);
}

#[test]
fn the_first_key_closes_claims_to_callers_without_one() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    create_campaign(&api);
    let claim = |headers: &[(&str, &str)]| api.call("POST", CLAIMS, headers, br#"{"user":"kim"}"#).status;
    assert_eq!(claim(&[]), 201);

    let key = api.post("/v1/api-keys", &json!({"name": "root", "role": "admin"})).expect_status(201);
    let authorization = format!("Bearer {}", key["key"].as_str().unwrap());
    assert_eq!([claim(&[]), claim(&[("authorization", "Bearer the-token-of-a-gateway")])], [401, 401]);
    assert_eq!(claim(&[("authorization", &authorization)]), 200);
}

#[test]
fn a_customer_is_no_admin_on_a_server_without_a_key() {
    let server = Server::start(&["--user-header=x-user"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "customers_claim": true, "stock": 9, "hold_seconds": 600}))
        .expect_status(201);
    api.call("POST", CLAIMS, &[("x-user", "kim")], b"").expect_status(201);
    api.call("POST", &format!("{CLAIMS}/me/confirm"), &[("x-user", "kim")], b"").expect_status(401);
}
