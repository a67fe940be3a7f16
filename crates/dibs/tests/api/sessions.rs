//! The cookie of a signed-in browser.

use data_encoding::BASE64URL_NOPAD;
use serde_json::json;

use crate::support::{
    contract::Api,
    http::{Connection, Response},
    server::{ADMIN_KEY, Server},
};

const DAY: i64 = 86_400;

fn cookie_of(response: &Response) -> Option<String> {
    Some(response.header("set-cookie")?.split(';').next()?.to_owned())
}

fn sign_in(api: &Api<'_>, key: &str) -> String {
    cookie_of(&api.call("POST", "/v1/session", &[], json!({ "key": key }).to_string().as_bytes())).unwrap()
}

fn renew(api: &Api<'_>, cookie: &str) -> Option<String> {
    cookie_of(&api.call("GET", "/v1/session", &[("cookie", cookie)], b""))
}

fn status(api: &Api<'_>, cookie: &str) -> u16 {
    api.call("GET", "/v1/overview", &[("cookie", cookie)], b"").status
}

#[test]
fn a_renewal_keeps_the_cookie_secure_behind_a_proxy_that_ends_tls() {
    let server = Server::start(&["--test-clock", "--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    let cookie = sign_in(&api, ADMIN_KEY);
    api.advance(DAY);

    // With this policy, the console's `GET` has the only header that names its scheme.
    let console = Connection::open(&server.address).request("GET", "/console/", &[], b"");
    assert_eq!(console.header("referrer-policy"), Some("same-origin"));

    let headers = [("cookie", cookie.as_str()), ("referer", "https://admin.example/console/")];
    let renewal = api.call("GET", "/v1/session", &headers, b"");
    assert!(renewal.header("set-cookie").unwrap().ends_with("; Secure"));
}

#[test]
fn a_session_expires_30_days_after_its_renewal_or_with_its_key() {
    let server = Server::start(&["--test-clock", "--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    let key = json!({"name": "temp", "role": "viewer", "expires_at": api.time_in(DAY)});
    let temporary = sign_in(&api, api.post("/v1/api-keys", &key).expect_status(201)["key"].as_str().unwrap());
    assert_eq!(status(&api, &temporary), 200);
    let first = sign_in(&api, ADMIN_KEY);
    api.advance(29 * DAY);
    assert_eq!((status(&api, &temporary), renew(&api, &temporary)), (401, None));
    let renewed = renew(&api, &first).unwrap();
    api.advance(DAY);
    assert_eq!((status(&api, &first), renew(&api, &first)), (401, None));
    assert_eq!(status(&api, &renewed), 200);
    api.advance(29 * DAY);
    assert_eq!(status(&api, &renewed), 401);
}

#[test]
fn a_session_works_on_every_server_with_the_same_secret_and_key() {
    let start = |secret: &str, key| Server::start(&["--secret", &secret.repeat(4), "--admin-key", key]);
    let (secret, other_key) = ("0123456789abcdef", format!("{ADMIN_KEY}2"));
    let cookie = sign_in(&Api::new(&start(secret, ADMIN_KEY).address), ADMIN_KEY);
    for (secret, key, expected) in
        [(secret, ADMIN_KEY, 200), (secret, &*other_key, 401), ("fedcba9876543210", ADMIN_KEY, 401)]
    {
        assert_eq!(status(&Api::new(&start(secret, key).address), &cookie), expected);
    }
}

#[test]
fn a_key_is_no_cookie_and_a_cookie_is_no_key() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    let encoded = BASE64URL_NOPAD.encode(ADMIN_KEY.as_bytes());
    for value in [ADMIN_KEY, &encoded, &format!("1.{encoded}")] {
        let forged = format!("dibs_key={value}");
        assert_eq!((status(&api, &forged), renew(&api, &forged)), (401, None), "{value}");
    }

    let cookie = sign_in(&api, ADMIN_KEY);
    assert!(!cookie.contains(&encoded));
    assert_eq!((status(&api, &cookie), status(&api, &cookie[..cookie.len() - 4])), (200, 401));
    let bearer = cookie.replace("dibs_key=", "Bearer ");
    api.call("GET", "/v1/overview", &[("authorization", &bearer)], b"").expect_status(401);
}

#[test]
fn the_console_gets_no_public_view_of_a_campaign_after_its_session() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    let key = api.post("/v1/api-keys", &json!({"name": "temp", "role": "viewer"})).expect_status(201);
    let cookie = sign_in(&api, key["key"].as_str().unwrap());
    let read = |headers: &[(&str, &str)]| {
        Connection::open(&server.address).request("GET", "/v1/campaigns/c", headers, b"").status
    };
    let of_console = [("cookie", cookie.as_str()), ("dibs-console", "true")];
    assert_eq!(read(&of_console), 200);

    let admin = format!("Bearer {ADMIN_KEY}");
    api.call("DELETE", "/v1/api-keys/temp", &[("authorization", &admin)], b"").expect_status(200);
    assert_eq!(read(&of_console), 401);
    assert_eq!(read(&of_console[..1]), 200, "the event page in the same browser");
}
