//! A press keeps its place, whatever its form is and whatever its connection has carried before.

use std::{
    collections::BTreeMap,
    fs,
    io::{Read, Write},
};

use rustix::process::{Signal, kill_process};
use rustls::{ClientConnection, StreamOwned};

use crate::support::{
    http::{Connection, connect},
    https,
    server::{Server, allow_all_files, wait_until},
};

const ARGS: [&str; 6] = ["--user-header", "x-user", "--idle-ms", "600000", "--body-ms", "600000"];
const CLAIM: &str = "POST /v1/campaigns/c/claims";
const LENGTH: &str = "content-length: 2\r\n";
const CHUNKED: &str = "transfer-encoding: chunked\r\n";
const EXPECT: &str = "expect: 100-continue\r\ncontent-length: 2\r\n";
/// Java's `HttpClient` sends this by default.
const H2C: &str = "connection: Upgrade, HTTP2-Settings\r\nupgrade: h2c\r\nhttp2-settings: AAAA\r\n";

/// A form of a press.
struct Kind {
    name: &'static str,
    /// Sent before anybody presses.
    early: String,
    /// The writes that complete the request.
    writes: Vec<String>,
}

fn head(line: &str, user: &str, headers: &str) -> String {
    format!("{line} HTTP/1.1\r\nhost: localhost\r\nx-user: {user}\r\n{headers}\r\n")
}

fn kinds(user: &str) -> Vec<Kind> {
    let claim = |headers: &str| head(CLAIM, user, headers);
    let kind = |name, early: &str, writes: &[&str]| Kind {
        name,
        early: early.into(),
        writes: writes.iter().map(|&part| part.into()).collect(),
    };
    let whole = |name, request: String| kind(name, "", &[&request]);
    let form = "content-type: application/x-www-form-urlencoded\r\ncontent-length: 0\r\n";
    let encoded = |headers| head("POST /v1/campaigns/%63/claims", user, headers);
    let chunks = format!("1\r\n{{\r\n{}1\r\n}}\r\n0\r\n\r\n", "1\r\n \r\n".repeat(20));
    let plain = claim(LENGTH) + "{}";
    vec![
        whole("plain", plain.clone()),
        whole("without a body", claim("")),
        whole("HTTP/1.0", plain.replace("HTTP/1.1", "HTTP/1.0")),
        whole("connection: close", claim("connection: close\r\n")),
        whole("one chunk", claim(CHUNKED) + "2\r\n{}\r\n0\r\n\r\n"),
        whole("many chunks", claim(CHUNKED) + &chunks),
        whole("expect, without waiting", claim(EXPECT) + "{}"),
        whole("offer of h2c", claim(&format!("{H2C}{LENGTH}")) + "{}"),
        whole("large cookie", claim(&format!("cookie: a={}\r\n", "b".repeat(12_000)))),
        whole("large body", claim("content-length: 20002\r\n") + &" ".repeat(20_000) + "{}"),
        whole("form", head("POST /e/c", user, form)),
        whole("form with an offer of h2c", head("POST /e/c", user, &format!("{H2C}{form}"))),
        whole("encoded path", encoded(LENGTH) + "{}"),
        whole("encoded path in chunks", encoded(CHUNKED) + &chunks),
        kind("two writes", "", &[&claim(LENGTH), "{}"]),
        kind("late body", &claim(LENGTH), &["{}"]),
        kind("late end of the head", &plain[..30], &[&plain[30..]]),
        kind("late last chunk", &(claim(CHUNKED) + "2\r\n{}\r\n"), &["0\r\n\r\n"]),
        kind("expect, with waiting", &claim(EXPECT), &["{}"]),
    ]
}

/// An earlier request of a connection: a name, the request, and its status. A fresh connection has none.
fn histories() -> Vec<(&'static str, Option<(String, u16)>)> {
    let request = |line, headers, body, status| Some((head(line, "early", headers) + body, status));
    let other = "POST /v1/campaigns/other/claims";
    vec![
        ("nothing", None),
        ("a status", request("GET /v1/campaigns/c/status", "", "", 200)),
        ("a claim", request(other, LENGTH, "{}", 200)),
        ("a chunked claim", request(other, CHUNKED, "2\r\n{}\r\n0\r\n\r\n", 200)),
        ("a form", request("POST /e/other", "", "", 200)),
        ("HEAD", request("HEAD /healthz", "", "", 200)),
        ("an offer of h2c", request("GET /healthz", H2C, "", 200)),
        ("OPTIONS", request("OPTIONS /v1/campaigns/c/claims", "", "", 405)),
        ("PATCH", request("PATCH /v1/campaigns/c", LENGTH, "{}", 405)),
        ("a request of staff", request("GET /v1/campaigns", "", "", 200)),
        ("a download", request("GET /v1/campaigns/other/winners.xlsx", "", "", 200)),
        ("a 404", request("GET /nowhere", "", "", 404)),
    ]
}

/// Waits until all threads of the server have a state of proc(5): `S` is asleep, and `T` is stopped.
fn wait_for_threads(server: &Server, state: char) {
    let (folder, wanted) = (format!("/proc/{}/task", server.pid().as_raw_nonzero()), format!(") {state} "));
    wait_until(&format!("all threads have the state {state}"), || {
        let mut stats = fs::read_dir(&folder).unwrap().map(|task| task.unwrap().path().join("stat"));
        stats.all(|stat| fs::read_to_string(stat).is_ok_and(|stat| stat.contains(&wanted))).then_some(())
    });
}

/// A connection that is ready for its press.
struct Press<S> {
    connection: Connection<S>,
    user: String,
    kind: Kind,
    history: &'static str,
}

/// Opens a connection for each history and each kind.
fn prepare<S: Read + Write>(open: impl Fn() -> Connection<S>) -> Vec<Press<S>> {
    let mut presses = Vec::new();
    for (history, earlier) in histories() {
        for number in 0..kinds("").len() {
            let (mut connection, user) = (open(), format!("u{}", presses.len()));
            if let Some((request, status)) = &earlier {
                connection.send(request);
                let has_body = !request.starts_with("HEAD");
                let response = if has_body { connection.read_response() } else { connection.read_head() };
                assert_eq!(response.unwrap().status, *status, "{history}");
            }
            let kind = kinds(&user).swap_remove(number);
            connection.send(&kind.early);
            if kind.early.contains(EXPECT) {
                assert_eq!(connection.read_head().unwrap().status, 100);
            }
            presses.push(Press { connection, user, kind, history });
        }
    }
    presses
}

/// The server is suspended while everybody presses, which is the worst overload.
fn expect_order<S: Read + Write>(server: &Server, open: impl Fn() -> Connection<S>) {
    allow_all_files();
    let mut staff = open();
    for body in [
        r#"{"id":"c","customers_claim":true,"stock":1000}"#,
        r#"{"id":"other","customers_claim":true,"stock":1}"#,
    ] {
        staff.request("POST", "/v1/campaigns", &[], body.as_bytes()).expect_status(201);
    }
    staff.request("POST", "/v1/campaigns/other/claims", &[("x-user", "early")], b"").expect_status(201);
    let mut presses = prepare(&open);
    // The order of the presses is not that of the connections.
    presses.reverse();
    // The server accepts connections in order, so it has all earlier ones after this answer.
    assert_eq!(open().request("GET", "/healthz", &[], b"").status, 200);
    wait_for_threads(server, 'S');
    kill_process(server.pid(), Signal::STOP).unwrap();
    wait_for_threads(server, 'T');
    for Press { connection, kind, .. } in &mut presses {
        for part in &kind.writes {
            connection.send(part);
        }
    }
    kill_process(server.pid(), Signal::CONT).unwrap();

    let (mut passed, mut best_later) = (BTreeMap::<_, Vec<_>>::new(), u64::MAX);
    for Press { connection, user, kind, history } in presses.iter_mut().rev() {
        let response = connection.read_head().unwrap();
        let response = if response.status == 100 { connection.read_head().unwrap() } else { response };
        assert!([200, 201].contains(&response.status), "{} after {history}: {}", kind.name, response.status);
        let win = staff.request("GET", "/v1/campaigns/c/claims/me", &[("x-user", user)], b"");
        let rank = win.expect_status(200)["rank"].as_u64().unwrap();
        if rank > best_later {
            passed.entry(kind.name).or_default().push(*history);
        }
        best_later = best_later.min(rank);
    }
    let count: usize = passed.values().map(Vec::len).sum();
    assert!(count == 0, "{count} of {} presses were passed: {passed:?}", presses.len());
}

#[test]
fn no_press_is_passed_over_http() {
    let server = Server::start(&ARGS);
    expect_order(&server, || Connection::open(&server.address));
}

#[test]
fn no_press_is_passed_over_https() {
    let (server, browser) = (https::start(&ARGS), https::browser());
    expect_order(&server, || {
        let session = ClientConnection::new(browser.clone(), "localhost".try_into().unwrap()).unwrap();
        let mut stream = StreamOwned::new(session, connect(&server.address));
        stream.conn.complete_io(&mut stream.sock).unwrap();
        Connection::over(stream)
    });
}

/// Each of these connections takes a place with its bytes. If one kept it while it waits, no later press
/// could win.
#[test]
fn a_request_that_waits_holds_up_nobody() {
    let server = Server::start(&ARGS);
    let open = || Connection::open(&server.address);
    open()
        .request("POST", "/v1/campaigns", &[], br#"{"id":"c","customers_claim":true,"stock":1000}"#)
        .expect_status(201);
    let halves = kinds("slow").into_iter().map(|kind| {
        let request = kind.early + &kind.writes.concat();
        request[..request.len() - 1].to_owned()
    });
    let stream = head("GET /v1/campaigns/c/events", "slow", "");
    let unread = head("GET /v1/openapi.json", "slow", "").repeat(100);
    let mut waiting = Vec::new();
    for request in halves.chain([stream + "GET /", unread]) {
        for earlier in ["", "HEAD /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n"] {
            let mut connection = open();
            connection.send(earlier);
            // The last byte arrives while the server waits for it.
            for part in [&request[..request.len() - 1], &request[request.len() - 1..]] {
                connection.send(part);
                wait_for_threads(&server, 'S');
            }
            waiting.push(connection);
        }
    }
    open().request("POST", "/v1/campaigns/c/claims", &[("x-user", "kim")], b"").expect_status(201);
}
