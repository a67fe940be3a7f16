//! Tests of web pages that use the API from a browser. Pages of other sites must not be able to command the
//! server.

use serde_json::json;

use crate::support::{
    contract::{Api, Coverage, OPENAPI},
    http::Connection,
    server::{ADMIN_KEY, Server},
};

const SHOP: &str = "https://shop.example.com";

/// Sends every request that changes something as a browser does for a page of another site.
pub(crate) fn check_that_foreign_pages_change_nothing(coverage: &Coverage) {
    let server = Server::start(&[]);
    let api = Api::with_coverage(&server.address, coverage);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    for (template, methods) in OPENAPI["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys().filter(|method| *method != "get") {
            let path = template.replace("{id}", "c").replace(['{', '}'], "");
            for origin in [SHOP, "null", "http://127.0.0.1:1"] {
                api.call(&method.to_uppercase(), &path, &[("origin", origin)], br#"{"user":"u"}"#)
                    .expect_problem(403, "foreign_origin");
            }
        }
    }
    assert_eq!(api.get("/v1/campaigns/c").expect_status(200)["won"], 0);
    // The server's own page may, and so may programs.
    let own_page = [("origin", "http://shop.example"), ("sec-fetch-site", "same-origin")];
    let body = br#"{"user":"u"}"#;
    api.call("POST", "/v1/campaigns/c/claims", &own_page, body).expect_status(201);
    let same_host = [("origin", "http://localhost")];
    api.call("POST", "/v1/campaigns/c/claims", &same_host, body).expect_status(200);
}

#[test]
fn an_allowed_page_can_claim() {
    let server = Server::start(&[
        "--admin-key",
        ADMIN_KEY,
        "--user-header=x-user",
        "--allow-origin",
        "http://localhost:3000,https://Shop.example.com/",
    ]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "customers_claim": true, "stock": 5})).expect_status(201);
    let claims = "/v1/campaigns/c/claims";
    let ask = |origin: &str| {
        let mut connection = Connection::open(&server.address);
        let ask = "access-control-request-method: POST\r\naccess-control-request-headers: authorization";
        connection.send(format!(
            "OPTIONS {claims} HTTP/1.1\r\nhost: localhost\r\norigin: {origin}\r\n{ask}\r\n\r\n"
        ));
        connection.read_head().unwrap()
    };
    let permission = ask(SHOP);
    assert_eq!(permission.status, 204);
    assert_eq!(permission.header("access-control-allow-origin"), Some(SHOP));
    let headers = permission.header("access-control-allow-headers").unwrap();
    assert_eq!(headers, "Authorization, Idempotency-Key, Content-Type, If-Match");
    assert!(permission.header("access-control-allow-methods").unwrap().contains("POST"));
    assert_eq!(ask("https://other.example.com").header("access-control-allow-origin"), None);

    let from_shop = [("origin", SHOP), ("sec-fetch-site", "cross-site"), ("x-user", "u")];
    let won = api.call("POST", claims, &from_shop, b"");
    assert_eq!((won.status, won.header("access-control-allow-origin")), (201, Some(SHOP)));
    assert_eq!(won.header("access-control-expose-headers"), Some("Retry-After, ETag, Dibs-Time"));
    let shown = api.call("GET", "/v1/campaigns/c", &from_shop, b"");
    assert_eq!(shown.header("access-control-allow-origin"), Some(SHOP));
    // A cache must keep the answers to different pages apart.
    assert_eq!(api.get("/v1/campaigns/c").header("vary"), Some("Origin"));
    let file = Connection::open(&server.address).request("GET", "/dibs.js", &[], b"");
    assert_eq!(file.header("vary"), Some("accept-encoding, Origin"));
}
