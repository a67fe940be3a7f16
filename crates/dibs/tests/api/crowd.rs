//! A crowd as it really comes: a connection for each person, a token, and one press.

use rustix::process::{Signal, kill_process};
use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    http::Connection,
    server::{ADMIN_KEY, Server, allow_all_files, fixture, run_dibs, wait_until},
    target::Target,
    tokens::{ed25519, start_with_args, token, valid_claims},
};

const STATUS: &str = "/v1/campaigns/c/status";

fn open_page(server: &Server) -> Connection {
    let mut connection = Connection::open(&server.address);
    assert_eq!(connection.request("GET", STATUS, &[], b"").status, 200);
    connection
}

/// The server is suspended while everybody presses, which is the worst overload.
#[test]
fn presses_keep_their_order_of_arrival_under_overload() {
    allow_all_files();
    let server = start_with_args(&[
        "--jwt-user-claim=sub",
        "--jwt-key",
        &fixture("ed25519.pub.pem"),
        "--idle-ms",
        "600000",
    ]);
    let (key, mut pages) = (ed25519(), (0..1_300).map(|_| open_page(&server)).collect::<Vec<_>>());
    // The order of the presses is not that of the connections.
    pages.reverse();
    let is_forged = |number: usize| number % 10 == 3;
    let other = token("EdDSA", &valid_claims("other"), &key);
    let (_, signature) = other.rsplit_once('.').unwrap();
    let tokens: Vec<String> = (0..pages.len())
        .map(|number| {
            let signed = token("EdDSA", &valid_claims(&format!("u{number}")), &key);
            if is_forged(number) {
                format!("{}.{signature}", signed.rsplit_once('.').unwrap().0)
            } else {
                signed
            }
        })
        .collect();
    // Some pages show their token, so that the checks take different times.
    for (page, token) in pages.iter_mut().zip(&tokens).step_by(3) {
        page.request(
            "GET",
            "/v1/campaigns/c/claims/me",
            &[("authorization", &format!("Bearer {token}"))],
            b"",
        );
    }
    let mut slow = open_page(&server);
    kill_process(server.pid(), Signal::STOP).unwrap();
    slow.send("POST /v1/campaigns/c/claims HTTP/1.1\r\nhost: localhost\r\ncontent-length: 2\r\n\r\n{");
    for (page, token) in pages.iter_mut().zip(&tokens) {
        page.send(format!(
            "POST /v1/campaigns/c/claims HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {token}\r\n\r\n"
        ));
    }
    kill_process(server.pid(), Signal::CONT).unwrap();
    let mut ranks = 1..=1_000;
    for (number, page) in pages.iter_mut().enumerate() {
        let response = page.read_response().unwrap();
        match (!is_forged(number)).then(|| ranks.next()) {
            None => drop(response.expect_problem(401, "user_unknown")),
            Some(Some(rank)) => assert_eq!(response.expect_status(201)["rank"], rank, "press {number}"),
            Some(None) => drop(response.expect_problem(409, "sold_out")),
        }
    }
}

#[test]
fn an_open_page_needs_less_than_three_kilobytes() {
    allow_all_files();
    let target = Target::new(&["--idle-ms", "600000"]);
    let open = |count| (0..count).map(|_| open_page(&target.server)).collect::<Vec<_>>();
    let (_first, before) = (open(500), target.server.memory());
    let more = open(2_000);
    let each = target.server.memory().saturating_sub(before) / more.len() as u64;
    assert!(each < 3_000, "{each} bytes");
}

#[test]
fn at_the_limit_of_files_the_longest_idle_connection_gives_way() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start_with_env(folder.path(), &["--idle-ms", "600000"], &[("FILES", "256")]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    let mut stream = Connection::open(&server.address);
    stream.send("GET /v1/campaigns/c/events HTTP/1.1\r\nhost: localhost\r\n\r\n");
    assert_eq!(stream.read_head().unwrap().status, 200);
    let (mut active, mut pages) = (open_page(&server), Vec::new());
    for _ in 0..400 {
        pages.push(open_page(&server));
        assert_eq!(active.request("GET", STATUS, &[], b"").status, 200);
    }
    let (old, recent) = pages.split_at_mut(300);
    assert!(old[..200].iter_mut().all(Connection::closes_without_response));
    assert!(recent.iter_mut().all(|page| page.request("GET", STATUS, &[], b"").status == 200));
    api.claim("c", "kim").expect_status(201);
    while !stream.read_line().expect("the stream stays open").contains(r#""won":1"#) {}
    assert!(api.get("/metrics").text().contains("\ndibs_connections_displaced_total "));
    assert!(!server.log().contains("cannot accept"), "{}", server.log());
}

#[test]
fn below_a_set_limit_an_idle_connection_gives_way_before_its_timeout() {
    let target = Target::new(&["--connections", "1"]);
    let mut idle = open_page(&target.server);
    let _next = open_page(&target.server);
    assert!(idle.closes_without_response());
    assert!(target.api().get("/metrics").text().contains("\ndibs_connections_displaced_total "));
}

#[test]
fn stalled_connections_give_way_like_idle_ones() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start_with_env(folder.path(), &["--idle-ms", "600000"], &[("FILES", "256")]);
    Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    let [mut half_sent, mut never_reads] = [(); 2].map(|()| open_page(&server));
    half_sent.send("POST /v1/campaigns/c/claims HTTP/1.1\r\nexpect: 100-continue\r\n");
    never_reads.send("GET /v1/openapi.json HTTP/1.1\r\nhost: localhost\r\n\r\n".repeat(100));
    // More than the limit, so that each of them ends.
    let _pages: Vec<_> = (0..400).map(|_| open_page(&server)).collect();
    assert!(half_sent.closes_without_response());
    wait_until("the server closes it", || (!never_reads.try_send("G")).then_some(()));
    server.wait_for_log("the limit of connections is reached");
}

#[test]
fn a_limit_above_that_of_open_files_causes_a_warning() {
    let folder = tempfile::tempdir().unwrap();
    Server::start_with_env(folder.path(), &["--connections", "5000"], &[("FILES", "256")])
        .wait_for_log("--connections is 5000, but the process can open only 256 files");
}

#[test]
fn a_crowd_can_press_at_the_public_port() {
    let mut server = Server::start(&["--public-listen", "127.0.0.1:0", "--user-header", "x-user"]);
    let (staff, public) = (server.url(), format!("http://{}", server.public_address()));
    let rush = |addresses: &[&str]| {
        let crowd = "rush --campaign c --mode crowd --users 20 --within 0s --create-stock 5 --opens-in 0s --user-header x-user";
        run_dibs(&[&crowd.split(' ').collect::<Vec<_>>(), addresses].concat())
    };
    let refused = rush(&["--url", &public]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--public-url"), "{refused:?}");
    let no_server = rush(&["--url", &staff, "--public-url", "http://127.0.0.1:1"]);
    assert!(String::from_utf8_lossy(&no_server.stderr).contains("no server at"), "{no_server:?}");
    let output = rush(&["--url", &staff, "--public-url", &public]);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_crowd_that_waits_for_a_draw_is_no_problem() {
    let server = Server::start(&[]);
    let definition = json!({"id": "c", "stock": 5, "opens_at": jiff::Timestamp::from_millisecond(dibs_flow::now().0 + 2_000).unwrap().to_string(), "draw_seconds": 600});
    Api::new(&server.address).post("/v1/campaigns", &definition).expect_status(201);
    let output = run_dibs(&[
        "rush",
        "--url",
        &server.url(),
        "--campaign",
        "c",
        "--mode",
        "crowd",
        "--users",
        "20",
        "--within",
        "0s",
    ]);
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("20 users have entered the draw"), "{output:?}");
}

#[test]
fn a_rush_sends_a_crowd_and_reports_its_order() {
    let server = Server::start(&[
        "--jwt-user-claim=sub",
        "--jwt-key",
        &fixture("p256.pub.pem"),
        "--admin-key",
        ADMIN_KEY,
    ]);
    let (url, key) = (server.url(), fixture("p256.pem"));
    let rush = |campaign: &str, more: &[&str]| {
        let at = [
            "rush",
            "--url",
            &url,
            "--admin-key",
            ADMIN_KEY,
            "--jwt-signing-key",
            &key,
            "--campaign",
            campaign,
        ];
        let crowd = "--mode crowd --users 300 --within 100ms --create-stock 40 --opens-in 0s --json";
        let output = run_dibs(&[&at, &crowd.split(' ').collect::<Vec<_>>()[..], more].concat());
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice::<Value>(&output.stdout).unwrap()
    };
    let own = rush("own", &[]);
    assert_eq!((&own["crowd"]["winners"], &own["crowd"]["passed"]), (&json!(40), &json!(0)), "{own}");
    assert_eq!((&own["connections"], &own["pages"]["opened"]), (&json!(300), &json!(300)), "{own}");
    assert_eq!((&own["pages"]["failed"], &own["notes"]), (&json!(0), &json!([])), "{own}");
    let shared = rush("shared", &["--connections", "7"]);
    assert_eq!((&shared["pressed"], &shared["pages"]["opened"]), (&json!(300), &json!(7)), "{shared}");
    assert!(shared["notes"].to_string().contains("only 7 people had a connection"), "{shared}");
}

#[test]
fn a_rehearsal_sends_a_crowd_also_after_an_upgrade_has_replaced_the_program() {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let program = folder.path().join("dibs");
    std::fs::hard_link(env!("CARGO_BIN_EXE_dibs"), &program).unwrap();
    let server = Server::start_with_env(
        &folder.path().join("data"),
        &["--connections", "32"],
        &[("PROGRAM", program.to_str().unwrap())],
    );
    std::fs::remove_file(&program).unwrap();
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    let shown = api.post("/v1/campaigns/c/rehearsal", &json!({"users": 50})).expect_status(200);
    let result = &shown["result"];
    assert_eq!([&result["won"], &result["connections"], &result["passed"]], [5, 28, 0], "{shown}");
}
