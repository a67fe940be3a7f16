//! Tests of pipelined requests, slow clients and connection limits. The memory of the server must stay
//! bounded.

use std::{io::Write, thread};

use serde_json::{Value, json};

use crate::support::{
    contract::expect_undocumented_problem,
    http::Connection,
    server::{Server, allow_all_files, wait_until},
    target::{CLAIM, MEMORY_TOLERANCE, Target},
};

#[test]
fn pipelined_requests_are_answered_in_order() {
    let target = Target::new(&[]);
    let mut connection = target.connect();
    let mut all = String::new();
    for i in 0..200 {
        let body = json!({"user": format!("p-{i}")}).to_string();
        all += &format!(
            "POST {CLAIM} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        all += &format!("GET /v1/campaigns/c/claims/p-{i} HTTP/1.1\r\nhost: localhost\r\n\r\n");
        all += "GET /nowhere HTTP/1.1\r\nhost: localhost\r\n\r\n";
    }
    connection.send(all);
    for i in 0..200 {
        let win = connection.read_response().unwrap().expect_status(201);
        assert_eq!((&win["user"], &win["rank"]), (&json!(format!("p-{i}")), &json!(i + 2)));
        assert_eq!(connection.read_response().unwrap().expect_status(200)["rank"], i + 2);
        expect_undocumented_problem(&connection.read_response().unwrap(), 404, "no_such_route");
    }
    target.expect_healthy(MEMORY_TOLERANCE);
}

/// A response is also sent if the next request on the connection is incomplete or malformed.
#[test]
fn a_response_does_not_wait_for_the_next_request() {
    let target = Target::new(&[]);
    let mut connection = target.connect();
    let body = r#"{"user":"early"}"#;
    let claim =
        format!("POST {CLAIM} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    connection.send(format!("{claim}GET /hea"));
    assert_eq!(connection.read_response().unwrap().expect_status(201)["user"], "early");
    connection.send("lthz HTTP/1.1\r\n\r\n");
    assert_eq!(connection.read_response().unwrap().status, 200);
    connection.send(format!("{claim}{claim}\0"));
    for _ in 0..2 {
        assert_eq!(connection.read_response().unwrap().expect_status(200)["user"], "early");
    }
    assert_eq!(connection.read_response().unwrap().status, 400);
    target.expect_healthy(MEMORY_TOLERANCE);
}

/// If a client does not read its responses, the server stops reading its requests and closes the connection.
#[test]
fn responses_that_are_not_read_use_bounded_memory() {
    let target = Target::new(&["--idle-ms", "50"]);
    let mut connection = target.connect();
    let requests = "GET /v1/openapi.json HTTP/1.1\r\nhost: localhost\r\n\r\n".repeat(1_000);
    while connection.try_send(&requests) {
        target.expect_healthy(MEMORY_TOLERANCE);
    }
    target.expect_healthy(MEMORY_TOLERANCE);
}

/// Headers and bodies that arrive too slowly, and connections without a request.
#[test]
fn slow_requests_time_out() {
    let target = Target::new(&["--idle-ms", "50", "--body-ms", "50", "--import-ms", "50"]);
    let mut headers = target.connect();
    headers.send("GET /healthz HTTP/1.1\r\nhost: localhost\r\n");
    headers.send_until_answered("a: b\r\n");
    assert!(headers.read_response().is_none());
    let mut line = target.connect();
    line.send_until_answered("G");
    assert!(line.read_response().is_none());
    let mut silent = target.connect();
    assert!(silent.closes_without_response());
    let mut kept = target.connect();
    assert_eq!(kept.request("GET", "/healthz", &[], b"").status, 200);
    assert!(kept.closes_without_response());
    for path in [CLAIM, "/v1/campaigns", "/v1/campaigns/c/codes"] {
        for length in ["content-length: 1000000", "transfer-encoding: chunked"] {
            let mut body = target.connect();
            body.send(format!("POST {path} HTTP/1.1\r\nhost: localhost\r\n{length}\r\n\r\n"));
            let piece = if length.starts_with('t') { "1\r\n \r\n" } else { " " };
            body.send_until_answered(piece);
            let late = body.read_response().expect("a response");
            target.api().check_documented("POST", path, &late);
            late.expect_problem(408, "timeout");
        }
    }
    target.expect_healthy(MEMORY_TOLERANCE);
}

/// The idle timeout does not apply to open requests and event streams.
#[test]
fn busy_connections_are_not_closed_as_idle() {
    let target = Target::new(&["--idle-ms", "50", "--body-ms", "60000"]);
    let mut slow = target.connect();
    slow.send(format!(
        "POST {CLAIM} HTTP/1.1\r\nhost: localhost\r\nexpect: 100-continue\r\ncontent-length: 15\r\n\r\n"
    ));
    assert_eq!(slow.read_head().unwrap().status, 100);
    let mut stream = target.connect();
    stream.send("GET /v1/campaigns/c/events HTTP/1.1\r\nhost: localhost\r\n\r\n");
    assert_eq!(stream.read_head().unwrap().status, 200);
    // The idle timeout expires several times.
    for _ in 0..4 {
        assert!(target.connect().closes_without_response());
    }
    slow.send(r#"{"user":"slow"}"#);
    assert_eq!(slow.read_response().unwrap().expect_status(201)["user"], "slow");
    wait_until("the stream shows the win", || {
        let line = stream.read_line().expect("the stream stays open");
        let data: Value = serde_json::from_str(line.strip_prefix("data: ")?).unwrap();
        (data["won"] == 2).then_some(())
    });
    target.expect_healthy(MEMORY_TOLERANCE);
}

/// Opens 10,000 connections with incomplete requests, or as many as the limit of open files allows.
#[test]
fn ten_thousand_incomplete_requests_use_bounded_memory() {
    let limit = allow_all_files();
    // Leaves files for other tests in this process and for the server's own files.
    let count = limit.saturating_sub(5_000).clamp(100, 10_000) as usize;
    if count < 10_000 {
        // `eprintln!` would be hidden, because the test runner captures the output of successful tests.
        let warning = format!("\nONLY {count} CONNECTIONS: {limit} files may be open, 15,000 are needed\n");
        std::io::stderr().write_all(warning.as_bytes()).unwrap();
    }
    let target = Target::new(&["--idle-ms", "600000", "--body-ms", "600000"]);
    let mut open: Vec<Connection> = Vec::with_capacity(count);
    for i in 0..count {
        let mut connection = target.connect();
        connection.send(match i % 3 {
            0 => "",
            1 => "POST /v1/campaigns/c/claims HTTP/1.1\r\nhost: localhost\r\nx-",
            _ => "POST /v1/campaigns/c/claims HTTP/1.1\r\nhost: localhost\r\ncontent-length: 12\r\n\r\n{\"us",
        });
        open.push(connection);
    }
    wait_until("the server accepts all connections", || (target.server.open_files() >= count).then_some(()));
    // 32 KiB per connection.
    target.expect_healthy(count as u64 * 32 * 1024);
    drop(open);
    wait_until("the server closes all connections", || (target.server.open_files() < 100).then_some(()));
    target.expect_healthy(count as u64 * 32 * 1024);
}

/// Opens 1,000 requests whose bodies lack the last byte. Each can use only memory up to the size limit of a
/// body.
#[test]
fn a_thousand_incomplete_bodies_use_bounded_memory() {
    let target = Target::new(&["--body-ms", "600000"]);
    let most = vec![b' '; 64 * 1024 - 1];
    let mut open = Vec::new();
    for _ in 0..1_000 {
        let mut connection = target.connect();
        connection.send(format!("POST {CLAIM} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 65536\r\n\r\n"));
        connection.send(&most);
        open.push(connection);
    }
    wait_until("the server accepts all connections", || (target.server.open_files() >= 1_000).then_some(()));
    // 64 KiB for each body, and as much for its connection.
    target.expect_healthy(1_000 * 128 * 1024);
    for mut connection in open {
        connection.send("x");
        connection.read_response().expect("a response").expect_problem(422, "invalid_request");
    }
}

/// Above `--connections`, clients wait in the order of their arrival. Health checks and metrics do not wait.
#[test]
fn connections_above_the_limit_wait_but_probes_are_answered() {
    let server = Server::start(&["--connections", "2", "--idle-ms", "600000"]);
    let request = "GET /v1/campaigns HTTP/1.1\r\nhost: localhost\r\n\r\n";
    let [mut first, second] = [(); 2].map(|()| {
        let mut connection = Connection::open(&server.address);
        assert_eq!(connection.request("GET", "/v1/campaigns", &[], b"").status, 200);
        connection
    });
    let mut third = Connection::open(&server.address);
    third.send(request);
    let _waiting: Vec<Connection> = (0..400).map(|_| Connection::open(&server.address)).collect();
    for path in ["/healthz", "/readyz", "/metrics"] {
        let mut probe = Connection::open(&server.address);
        // Sent in two parts, because the server must recognize a probe even if its first packet is
        // incomplete.
        probe.send(format!("GET {}", &path[..4]));
        probe.send(format!("{} HTTP/1.1\r\nhost: localhost\r\n\r\n", &path[4..]));
        assert_eq!(probe.read_response().unwrap().status, 200);
        assert!(probe.closes_without_response());
    }
    assert_eq!(first.request("GET", "/v1/campaigns", &[], b"").status, 200);
    assert!(!third.has_response());
    drop(second);
    assert_eq!(third.read_response().unwrap().status, 200);
}

/// A connection on the short path, and one that `HEAD` has moved to hyper.
fn on_both_paths(server: &Server) -> [Connection; 2] {
    let [short, mut long] = [(); 2].map(|()| Connection::open(&server.address));
    long.send("HEAD /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n");
    assert_eq!(long.read_head().unwrap().status, 200);
    [short, long]
}

#[test]
fn the_requests_of_a_page_get_the_same_responses_with_and_without_hyper() {
    let target = Target::new(&["--allow-origin", "https://shop.example"]);
    let mut connections = on_both_paths(&target.server);
    let tag = connections[0].request("GET", "/dibs.js", &[], b"").header("etag").unwrap().to_owned();
    let preflight = "origin: https://shop.example\r\naccess-control-request-method: POST\r\n";
    for (line, headers, status) in [
        ("GET /dibs.js", "accept-encoding: gzip\r\n", 200),
        ("GET /dibs.js", &format!("if-none-match: {tag}\r\n"), 304),
        ("GET /v1/openapi.json", "", 200),
        ("GET /v1/campaigns/c/claims/nobody", "origin: https://shop.example\r\n", 404),
        ("OPTIONS /v1/campaigns/c/claims", preflight, 204),
        ("PUT /v1/campaigns/c/claims", "", 405),
    ] {
        let [ours, theirs] = connections.each_mut().map(|connection| {
            connection.send(format!("{line} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n"));
            let has_body = ![204, 304].contains(&status);
            let mut response = if has_body { connection.read_response() } else { connection.read_head() }
                .unwrap()
                .without_request_id();
            response.headers.retain(|(name, _)| name != "date" && name != "dibs-time");
            response.headers.sort();
            (response.status, response.headers, response.bytes)
        });
        assert_eq!((ours.0, &ours.1), (status, &theirs.1), "{line}");
        assert!(ours == theirs, "{line}");
    }
}

#[test]
fn a_connection_of_nginx_with_its_defaults_ends_after_the_response() {
    let target = Target::new(&[]);
    for (user, head) in [("old", "HTTP/1.0\r\n"), ("new", "HTTP/1.1\r\nConnection: close\r\n")] {
        let mut connection = target.connect();
        connection.send(format!(
            "POST {CLAIM} {head}Host: 127.0.0.1\r\nContent-Length: 14\r\n\r\n{{\"user\":\"{user}\"}}"
        ));
        let response = connection.read_response().unwrap();
        assert_eq!(
            (&response.expect_status(201)["user"], response.header("connection")),
            (&json!(user), Some("close"))
        );
        assert!(connection.closes_without_response());
    }
}

#[test]
fn a_claim_gets_the_same_response_with_and_without_hyper() {
    let server = Server::start(&["--allow-origin", "https://shop.example"]);
    let api = crate::support::contract::Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    api.claim("c", "first").expect_status(201);
    for origin in ["https://shop.example", "https://other.example"] {
        for body in [r#"{"user":"late"}"#, r#"{"user":"\uae40"}"#, r#"{"user":1}"#, ""] {
            let [mut short, mut long] = on_both_paths(&server);
            let [ours, theirs] = [&mut short, &mut long].map(|connection| {
                connection.send(format!(
                    "POST {CLAIM} HTTP/1.1\r\nhost: localhost\r\norigin: {origin}\r\ncontent-length: {}\r\n\r\n",
                    body.len()
                ));
                connection.send(body);
                let response = connection.read_response().unwrap().without_request_id();
                assert!(response.header("date").is_some_and(|date| date.ends_with(" GMT")));
                let headers = ["content-type", "access-control-allow-origin", "cache-control"]
                    .map(|name| response.header(name).map(str::to_owned));
                (response.status, headers, response.json())
            });
            assert_eq!(ours, theirs);
        }
    }
}

#[test]
fn a_client_that_claims_and_never_reads_is_cut_off() {
    let target = Target::new(&["--idle-ms", "50"]);
    let mut connection = target.connect();
    let claim =
        format!("POST {CLAIM} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 12\r\n\r\n{{\"user\":\"a\"}}");
    while connection.try_send(&claim) {}
    target.expect_healthy(MEMORY_TOLERANCE);
}

#[test]
fn the_pause_for_an_erasure_drops_no_request_of_an_active_client() {
    let server = Server::start(&[]);
    let erase = || {
        for _ in 0..5 {
            let erasure = wait_until("the server and its ledger continue", || {
                let mut connection = Connection::open(&server.address);
                Some(connection.request("POST", "/v1/erasures", &[], br#"{"user":"kim"}"#))
                    .filter(|response| response.status != 503)
                    .map(|asked| crate::support::ledger::erasure_result(&server, &asked))
                    // The ledger's threads have a low priority, and the server does not pause while they lag.
                    .filter(|erasure| !erasure.to_string().contains("the ledger does not respond"))
            });
            assert_eq!(erasure["state"], "done", "{erasure}");
        }
    };
    // The long header moves a connection to hyper.
    let long = "x".repeat(9_000);
    thread::scope(|scope| {
        let erasing = scope.spawn(erase);
        let mut clients = [("cookie", "x"), ("cookie", &long), ("connection", "close")]
            .map(|header| (header, Connection::open(&server.address)));
        thread::scope(|scope| {
            for (header, connection) in &mut clients {
                scope.spawn(|| {
                    wait_until("the erasures end", || {
                        if connection.request("GET", "/healthz", &[*header], b"").header("connection")
                            == Some("close")
                        {
                            *connection = Connection::open(&server.address);
                        }
                        erasing.is_finished().then_some(())
                    });
                });
            }
        });
    });
}
