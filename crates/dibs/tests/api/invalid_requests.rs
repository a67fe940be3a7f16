//! Tests of invalid requests. Each must get a clear response, and the server must still work afterwards.

use serde_json::{Value, json};

use crate::support::{
    contract::{Api, expect_undocumented_problem},
    http::Connection,
    server::{ADMIN_KEY, Server},
    target::{CLAIM, MEMORY_TOLERANCE, MIB, Target},
};

const CREATE: &str = "/v1/campaigns";
const RESTOCK: &str = "/v1/campaigns/c/restock";
const CONFIRM: &str = "/v1/campaigns/c/claims/first/confirm";
const REDEEM: &str = "/v1/coupons/x/redeem";

/// Sends an invalid body. The response must be a documented 422 that explains the problem.
#[track_caller]
fn expect_invalid(api: &Api<'_>, path: &str, body: impl AsRef<[u8]>) -> Value {
    let body = body.as_ref();
    let response = api.call("POST", path, &[], body);
    let start = String::from_utf8_lossy(&body[..body.len().min(80)]).into_owned();
    assert_eq!(response.status, 422, "{path} {start}: {}", response.text());
    let problem = response.expect_problem(422, "invalid_request");
    assert!(problem["detail"].as_str().is_some_and(|d| d.len() > 10), "{start}: {problem}");
    problem
}

#[test]
fn bodies_of_ten_megabytes_get_413() {
    let target = Target::new(&[]);
    let large = vec![b'['; 10 * MIB as usize];
    for path in [CREATE, CLAIM, RESTOCK, CONFIRM, "/v1/campaigns/c/claims/first/cancel", REDEEM] {
        target.api().call("POST", path, &[], &large).expect_problem(413, "too_large");
        // A chunked body has no length that could be refused in advance.
        let mut connection = target.connect();
        connection
            .send(format!("POST {path} HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n\r\n"));
        connection.send(format!("{:x}\r\n", large.len()));
        connection.send(&large);
        connection.read_response().expect("a response").expect_problem(413, "too_large");
    }
    target.api().call("GET", "/v1/campaigns", &[], &large).expect_problem(422, "invalid_request");
    target.expect_healthy(MEMORY_TOLERANCE);
}

/// Imports can be large, so unauthorized clients must not be able to fill the memory.
#[test]
fn imports_without_an_api_key_are_refused_before_the_body_is_read() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let before = server.memory();
    let mut connections = Vec::new();
    for _ in 0..8 {
        let mut connection = Connection::open(&server.address);
        let length = 60 * MIB;
        connection.send(format!(
            "POST /v1/campaigns/c/codes HTTP/1.1\r\nhost: localhost\r\ncontent-length: {length}\r\n\r\n"
        ));
        connection.send(vec![b'\n'; length as usize]);
        connections.push(connection);
    }
    for mut connection in connections {
        connection.read_response().expect("a response").expect_problem(401, "admin_key_required");
    }
    let grown = server.memory().saturating_sub(before);
    assert!(grown < MEMORY_TOLERANCE, "{grown}");
}

#[test]
fn invalid_numbers_and_times_get_422() {
    let target = Target::new(&[]);
    let api = target.api();
    let wrong = [
        "18446744073709551616",
        "-1",
        "1.5",
        "1e400",
        "1e3",
        "-0.0",
        "\"5\"",
        "null",
        "true",
        "[1]",
        "NaN",
        "0x1",
    ];
    for number in wrong {
        expect_invalid(&api, CREATE, format!(r#"{{"id":"n","stock":{number}}}"#));
        expect_invalid(&api, RESTOCK, format!(r#"{{"units":{number}}}"#));
        if number != "null" {
            // These fields are optional, so null is valid.
            for field in ["hold_seconds", "waitlist", "per_user_limit"] {
                expect_invalid(&api, CREATE, format!(r#"{{"id":"n","stock":1,"{field}":{number}}}"#));
            }
            expect_invalid(&api, CONFIRM, format!(r#"{{"rank":{number}}}"#));
        }
    }
    for (field, number) in [
        ("stock", "0"),
        ("stock", "1000000001"),
        ("stock", "18446744073709551615"),
        ("per_user_limit", "0"),
        ("per_user_limit", "4294967296"),
        ("hold_seconds", "4294967295"),
        ("waitlist", "10000001"),
        ("waitlist", "18446744073709551615"),
    ] {
        let stock = if field == "stock" { "" } else { r#""stock":1,"# };
        expect_invalid(&api, CREATE, format!(r#"{{"id":"n",{stock}"{field}":{number}}}"#));
    }
    expect_invalid(&api, RESTOCK, r#"{"units":18446744073709551615}"#);
    expect_invalid(&api, CONFIRM, r#"{"rank":4294967296}"#);
    for limit in ["18446744073709551616", "-1", "1.5", "", "%00", "1e2"] {
        api.get(&format!("/v1/campaigns?limit={limit}")).expect_problem(422, "invalid_request");
    }
    for time in
        ["", "0", "2026-13-01T00:00:00Z", "2026-07-01", "+010000-01-01T00:00:00Z", "9999999-01-01T00:00:00Z"]
    {
        expect_invalid(&api, CREATE, json!({"id": "n", "stock": 1, "opens_at": time}).to_string());
    }
    api.get("/v1/campaigns/n").expect_problem(404, "unknown_campaign");
    target.expect_healthy(MEMORY_TOLERANCE);
}

#[test]
fn invalid_campaign_ids_are_refused() {
    let target = Target::new(&[]);
    let api = target.api();
    let long = "x".repeat(1_000);
    for id in [
        "a/b",
        "a b",
        "a%2Fb",
        "..",
        ".",
        "-a",
        "",
        "é",
        "a\u{0}",
        "a\n",
        "a\"b",
        "a\\b",
        &long,
        &"y".repeat(65),
    ] {
        expect_invalid(&api, CREATE, json!({"id": id, "stock": 1}).to_string());
    }
    // A slash separates path segments. An encoded slash is part of the ID, and no campaign has such an ID.
    expect_undocumented_problem(
        &target.send_raw("GET /v1/campaigns/a/b HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap(),
        404,
        "no_such_route",
    );
    let encoded_ids = ["a%2Fb", "%2e%2e", "..", "%00", "%F0%9F%8E%9F", &long];
    for id in encoded_ids {
        api.get(&format!("/v1/campaigns/{id}")).expect_problem(404, "unknown_campaign");
        api.get(&format!("/v1/campaigns/{id}/claims/u")).expect_problem(404, "unknown_campaign");
        api.post(&format!("/v1/campaigns/{id}/close"), &Value::Null).expect_problem(404, "unknown_campaign");
        api.post(&format!("/v1/campaigns/{id}/restock"), &json!({"units": 1}))
            .expect_problem(404, "unknown_campaign");
        api.post(&format!("/v1/campaigns/{id}/codes"), &Value::Null).expect_problem(422, "invalid_request");
        api.claim(id, "u").expect_problem(422, "invalid_request");
        api.get(&format!("/v1/coupons/{id}")).expect_problem(404, "unknown_coupon");
        api.get(&format!("/v1/coupons/x?campaign={id}")).expect_problem(404, "unknown_coupon");
    }
    api.claim("", "u").expect_problem(422, "invalid_request");
    target.expect_healthy(MEMORY_TOLERANCE);
}

#[test]
fn unknown_paths_get_404_and_wrong_methods_405() {
    let target = Target::new(&[]);
    for path in [
        "/v1/campaigns/c/",
        "//v1/campaigns/c",
        "/v1//campaigns/c",
        "/v1/campaigns/c/claims/",
        "/V1/campaigns",
        "/",
    ] {
        let response = target.send_raw(format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n")).unwrap();
        expect_undocumented_problem(&response, 404, "no_such_route");
    }
    for (method, path) in
        [("PATCH", "/v1/campaigns/c"), ("PUT", "/v1/campaigns"), ("PURGE", "/healthz"), ("GET", CLAIM)]
    {
        let response =
            target.send_raw(format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\n\r\n")).unwrap();
        assert!([404, 405].contains(&response.status), "{method} {path}");
        expect_undocumented_problem(&response, 405, "method_not_allowed");
    }
    target.expect_healthy(MEMORY_TOLERANCE);
}

#[test]
fn user_ids_can_contain_all_characters_except_control_characters() {
    let target = Target::new(&[]);
    let api = target.api();
    for (user, encoded) in
        [("a/b", "a%2Fb"), ("..", ".."), ("a b%", "a%20b%25"), ("🎟", "%F0%9F%8E%9F"), ("'; --", "'%3B%20--")]
    {
        let rank = api.claim("c", user).expect_status(201)["rank"].clone();
        assert_eq!(api.get(&format!("/v1/campaigns/c/claims/{encoded}")).expect_status(200)["rank"], rank);
        assert_eq!(
            api.get(&format!("/v1/users/{encoded}/coupons")).expect_status(200)["coupons"][0]["rank"],
            rank
        );
    }
    for user in ["a\u{0}", "\u{7f}", "a\nb", &"x".repeat(1_000), &"é".repeat(65)] {
        api.claim("c", user).expect_problem(422, "invalid_request");
    }
    for key in ["x".repeat(65), "é".repeat(40)] {
        api.post_with_key(CLAIM, &key, &json!({"user": "k"})).expect_problem(422, "invalid_request");
    }
    target.expect_healthy(MEMORY_TOLERANCE);
}

#[test]
fn invalid_json_gets_422() {
    let target = Target::new(&[]);
    let api = target.api();
    let deep = |open: &str, close: &str, n: usize| format!("{}{}", open.repeat(n), close.repeat(n));
    let mut bad: Vec<Vec<u8>> = vec![
        b"{\"user\":\"\xff\xfe\"}".into(),
        b"\xef\xbb\xbf{\"user\":\"u\"}".into(),
        b"{\"user\":\"\xed\xa0\x80\"}".into(),
        b"\0\0\0\0".into(),
        b"{\"user\":\"a\0b\"}".into(),
    ];
    bad.extend(
        [
            r#"{"user":"\ud800"}"#,
            r#"{"user":"\u0000"}"#,
            r#"{"user":"u","user":"v"}"#,
            r#"{"user":"u"} {"user":"v"}"#,
            r#"{"user":"u",}"#,
            r#"{'user':'u'}"#,
            r#"{"user":"u""#,
            r#"user=u"#,
            "<user>u</user>",
        ]
        .map(Vec::from),
    );
    bad.push(deep("[", "]", 10_000).into());
    bad.push(deep(r#"{"user":"#, "}", 5_000).into());
    bad.push(format!(r#"{{"user":{}}}"#, deep("[", "]", 10_000)).into());
    for body in &bad {
        expect_invalid(&api, CLAIM, body);
        expect_invalid(&api, CREATE, body);
        expect_invalid(&api, RESTOCK, body);
        expect_invalid(&api, CONFIRM, body);
        expect_invalid(&api, REDEEM, body);
    }
    for body in [
        r#"{"id":"d","id":"d","stock":1}"#,
        r#"{"id":"d","stock":1,"stock":2}"#,
        r#"{"id":"d","stock":1,"stok":2}"#,
    ] {
        expect_invalid(&api, CREATE, body);
    }
    expect_invalid(&api, RESTOCK, r#"{"units":1,"units":1}"#);
    expect_invalid(&api, "/v1/campaigns/c/codes", b"A-1\n\xff\n");
    expect_invalid(&api, "/v1/campaigns/c/codes", b"A-1\nA\0B\n");
    expect_invalid(&api, "/v1/campaigns/c/codes", "x".repeat(65));
    // The content type is ignored. The body must be JSON in any case.
    for kind in [
        "text/plain",
        "application/xml",
        "application/x-www-form-urlencoded",
        "multipart/form-data; boundary=x",
        "\"",
        "",
    ] {
        let response = api.call("POST", CLAIM, &[("content-type", kind)], br#"{"user":"first"}"#);
        assert_eq!(response.status, 200, "{kind}: {}", response.text());
        let response = api.call("POST", CLAIM, &[("content-type", kind)], b"user=first");
        response.expect_problem(422, "invalid_request");
    }
    target.expect_healthy(MEMORY_TOLERANCE);
}

/// The server answers with a 4xx status or closes the connection.
#[test]
fn malformed_http_gets_4xx() {
    let target = Target::new(&[]);
    let post = |headers: &str, body: &str| {
        format!("POST {CLAIM} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n{body}")
    };
    let body = r#"{"user":"smuggled"}"#;
    let length = body.len();
    let flood: String = (0..10_000).map(|i| format!("x-{i}: y\r\n")).collect();
    for bytes in [
        "\0\0\0\0\r\n\r\n".to_owned(),
        "GET /healthz\0 HTTP/1.1\r\n\r\n".into(),
        "GET /health z HTTP/1.1\r\n\r\n".into(),
        "GET /healthz HTTP/1.1\r\nx: \0\r\n\r\n".into(),
        "GET /healthz HTTP/1.1\r\n: y\r\n\r\n".into(),
        "GET /healthz HTTP/1.1\r\nx : y\r\n\r\n".into(),
        "GET /healthz HTTP/9.9\r\n\r\n".into(),
        "GET /healthz\r\n\r\n".into(),
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".into(),
        "\u{16}\u{3}\u{1}\u{2}\0\u{1}\0\u{1}\u{fc}\u{3}\u{3}\r\n\r\n".into(),
        format!("GET /{} HTTP/1.1\r\nhost: localhost\r\n\r\n", "a".repeat(100_000)),
        format!("GET /healthz HTTP/1.1\r\nx: {}\r\n\r\n", "y".repeat(MIB as usize)),
        format!("GET /healthz HTTP/1.1\r\n{flood}\r\n"),
        post("content-length: -1\r\n", body),
        post("content-length: x\r\n", body),
        post("content-length: 99999999999999999999999\r\n", body),
        post(&format!("content-length: {length}\r\ncontent-length: 3\r\n"), body),
        post("transfer-encoding: chunked\r\n", &format!("zz\r\n{body}\r\n0\r\n\r\n")),
        post("transfer-encoding: chunked\r\n", &format!("fffffffffffffffff\r\n{body}")),
        post(
            "transfer-encoding: chunked\r\n",
            &format!("{length:x};{}\r\n{body}\r\n0\r\n\r\n", "e".repeat(100_000)),
        ),
        post("transfer-encoding: identity, gzip\r\n", body),
    ] {
        let start = &bytes[..bytes.len().min(120)];
        let Some(response) = target.send_raw(&bytes) else {
            assert!(start.starts_with("PRI") || start.contains("chunked"), "{start:?}: no answer");
            continue;
        };
        assert!((400..500).contains(&response.status), "{start:?}: {}", response.status);
    }
    // Clients that disconnect without a request, or in the middle of one.
    for _ in 0..200 {
        drop(target.connect());
        let mut connection = target.connect();
        connection.send(post("content-length: 100\r\n", r#"{"user":"#));
    }
    target.api().get("/v1/campaigns/c/claims/smuggled").expect_problem(404, "no_claim");
    target.expect_healthy(MEMORY_TOLERANCE);
}

/// Without `content-length`, the server parses the body as the next request, and refuses it.
#[test]
fn a_body_without_content_length_is_ignored() {
    let target = Target::new(&[]);
    let mut connection = target.connect();
    connection
        .send(format!("POST {CLAIM} HTTP/1.1\r\nhost: localhost\r\n\r\n{{\"user\":\"nolength\"}}\r\n\r\n"));
    connection.read_response().unwrap().expect_problem(422, "invalid_request");
    assert!(connection.read_response().is_none_or(|r| r.status == 400));
    assert!(connection.closes_without_response());
    target.api().get("/v1/campaigns/c/claims/nolength").expect_problem(404, "no_claim");
    target.expect_healthy(MEMORY_TOLERANCE);
}

/// If a request has both headers, a proxy and the server could disagree about its end. An attacker could then
/// hide a second request in the body. The server uses the chunks and ignores all bytes after them.
#[test]
fn content_length_with_chunked_encoding_cannot_smuggle_requests() {
    let target = Target::new(&[]);
    let hidden = format!(
        "POST {CLAIM} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 20\r\n\r\n{{\"user\":\"smuggled\"}}\n"
    );
    for headers in [
        format!("content-length: {}\r\ntransfer-encoding: chunked\r\n", 5 + hidden.len()),
        format!("transfer-encoding: chunked\r\ncontent-length: {}\r\n", 5 + hidden.len()),
    ] {
        let mut connection = target.connect();
        connection
            .send(format!("POST {CLAIM} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n0\r\n\r\n{hidden}"));
        let first = connection.read_response().expect("a response");
        assert!([400, 422].contains(&first.status), "{}", first.status);
        assert!(
            connection.read_response().is_none(),
            "the server answered the request that was hidden in the body"
        );
    }
    target.api().get("/v1/campaigns/c/claims/smuggled").expect_problem(404, "no_claim");
    target.expect_healthy(MEMORY_TOLERANCE);
}

#[test]
fn chunked_bodies_are_accepted() {
    let target = Target::new(&[]);
    let body = r#"{"user":"chunked"}"#;
    let chunks: String = body.chars().map(|c| format!("1;x=y\r\n{c}\r\n")).collect();
    let head = format!("POST {CLAIM} HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n\r\n");
    let win = target.send_raw(format!("{head}{chunks}0\r\ntrailer: x\r\n\r\n")).unwrap();
    target.api().check_documented("POST", CLAIM, &win);
    assert_eq!(win.expect_status(201)["user"], "chunked");
    target.expect_healthy(MEMORY_TOLERANCE);
}
