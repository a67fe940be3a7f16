//! Tests of the pre-launch checks. What the server does not know is never good.

use std::{
    fs::File,
    net::TcpListener,
    sync::{Arc, atomic::AtomicU16},
};

use serde_json::{Value, json};

use crate::support::{
    checks::{check, create_campaign, verdict},
    commands::back_up,
    contract::Api,
    endpoint::{Endpoint, OWN_BEACON, OWN_ROUND, Tls},
    events::serve_webhooks,
    folders::start_with_damaged_log,
    server::{ADMIN_KEY, Server, fixture, wait_until},
    tokens::{hs256, secret, token, valid_claims},
};

#[test]
fn the_check_of_claimers_names_the_backend_if_a_customer_with_a_login_cannot_claim() {
    for (more, proven_by, status) in [(&[][..], "gateway", 201), (&["--backend-only"], "backend", 401)] {
        let server = Server::start(&[&["--admin-key", ADMIN_KEY, "--user-header", "x-user"], more].concat());
        let api = Api::new(&server.address);
        api.post("/v1/campaigns", &json!({"id": "summer", "stock": 1})).expect_status(201);

        let claim = api.call("POST", "/v1/campaigns/summer/claims", &[("x-user", "kim")], b"{}");
        assert_eq!(claim.status, status);
        assert_eq!(check(&server, "claimers")["value"]["proven_by"], proven_by);
    }
}

fn wait_for_good_events(server: &Server) -> Value {
    wait_until("the events are good", || Some(check(server, "events")).filter(|check| check["ok"] == true))
}

/// Runs a server with one campaign, and changes its ledger afterwards. Returns its data directory.
fn folder_with(sql: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let mut server = Server::start_in(folder.path(), &[]);
    create_campaign(&server);
    assert_eq!(wait_for_good_events(&server)["value"], json!({"refused": 0, "failing_seconds": 0}));
    server.wait_for_ledger();
    assert!(server.stop().success());
    rusqlite::Connection::open(folder.path().join("ledger.db")).unwrap().execute_batch(sql).unwrap();
    folder
}

#[test]
fn events_are_not_good_while_the_outbox_cannot_be_read() {
    let folder = folder_with("ALTER TABLE outbox RENAME TO elsewhere");
    let server = Server::start_in(folder.path(), &[]);
    server.wait_for_log("events wait in the outbox");
    let events = check(&server, "events");
    assert!(events["ok"] == false && events["value"]["error"].is_string(), "{events}");
}

#[test]
fn a_server_without_events_has_none_that_fail() {
    let server = Server::start(&["--events", "off"]);
    create_campaign(&server);
    assert_eq!(check(&server, "events")["ok"], true);
}

/// Starts a server whose webhook answers with this status.
fn start_with_webhook(folder: &std::path::Path, status: u16) -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/hooks", listener.local_addr().unwrap());
    serve_webhooks(listener, Arc::new(AtomicU16::new(status)));
    let secret = folder.join("secret");
    std::fs::write(&secret, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n").unwrap();
    Server::start_in(
        &folder.join("data"),
        &["--events", &url, "--webhook-secret-file", secret.to_str().unwrap()],
    )
}

#[test]
fn a_node_that_does_not_publish_counts_the_refused_events_in_the_ledger() {
    let folder = tempfile::tempdir().unwrap();
    let mut server = start_with_webhook(folder.path(), 400);
    create_campaign(&server);
    wait_until("the event is refused", || (check(&server, "events")["value"]["refused"] == 1).then_some(()));
    assert!(server.stop().success());
    // Like the relay of another node.
    let lock = File::open(folder.path().join("data/ledger.db-relay")).unwrap();
    lock.lock().unwrap();
    let server = start_with_webhook(folder.path(), 400);
    let events = wait_until("the node finds the outbox taken", || {
        Some(check(&server, "events")).filter(|check| check["value"]["error"].is_null())
    });
    assert_eq!((&events["ok"], &events["value"]), (&json!(false), &json!({"refused": 1})));
}

#[test]
fn events_are_not_good_from_the_first_failure_of_their_target() {
    let folder = tempfile::tempdir().unwrap();
    let server = start_with_webhook(folder.path(), 429);
    create_campaign(&server);
    server.wait_for_log("the target takes no events");
    let events = check(&server, "events");
    assert!(events["ok"] == false && events["value"]["failing_seconds"].as_u64() >= Some(1), "{events}");
}

#[test]
fn a_damaged_log_is_not_good() {
    let folder = tempfile::tempdir().unwrap();
    let log = check(&start_with_damaged_log(folder.path()), "log");
    assert!(log["ok"] == false && log["value"]["error"].to_string().contains("restore"), "{log}");
}

fn start_with_audience() -> Server {
    let server = Server::start(&["--jwt-hmac-secret-file", &fixture("hs256.txt"), "--jwt-audience", "shop"]);
    create_campaign(&server);
    server
}

fn claims_for(user: &str, audience: &str) -> Value {
    let mut claims = valid_claims(user);
    claims["aud"] = audience.into();
    claims
}

/// Shows a token, as the event page does before the opening.
fn is_accepted(server: &Server, token: &str) -> bool {
    let headers = [("authorization", &*format!("Bearer {token}"))];
    Api::new(&server.address).call("GET", "/v1/campaigns/summer/claims/me", &headers, b"").status != 401
}

#[test]
fn an_audience_that_refuses_every_customer_is_not_good() {
    let server = start_with_audience();
    let show =
        |user: &str, audience| is_accepted(&server, &token("HS256", &claims_for(user, audience), &hs256()));
    assert_eq!(verdict(&check(&server, "login")), (true, true), "nobody has signed in");
    assert!(!show("kim", "app"));
    let login = check(&server, "login");
    assert!(login["ok"] == false && login["value"]["error"].to_string().contains("audience"), "{login}");
    assert!(show("kim", "shop"));
    assert_eq!(verdict(&check(&server, "login")), (true, false));
    // The identity provider changes its audience.
    (0..10).for_each(|user| assert!(!show(&format!("u-{user}"), "app")));
    assert_eq!(verdict(&check(&server, "login")), (false, false));
}

#[test]
fn forged_expired_and_repeated_tokens_leave_the_login_good() {
    let server = start_with_audience();
    for user in (0..20).map(|user| format!("u-{user}")) {
        let mut expired = claims_for(&user, "app");
        expired["exp"] = 1.into();
        let forged = token("HS256", &claims_for(&user, "app"), &secret(&[7; 32]));
        for junk in [forged, token("HS256", &expired, &hs256()), user] {
            assert!(!is_accepted(&server, &junk));
        }
    }
    assert_eq!(verdict(&check(&server, "login")), (true, true));
    assert!(is_accepted(&server, &token("HS256", &claims_for("kim", "shop"), &hs256())));
    let foreign = token("HS256", &claims_for("kim", "app"), &hs256());
    (0..20).for_each(|_| assert!(!is_accepted(&server, &foreign)));
    assert_eq!(verdict(&check(&server, "login")), (true, false));
}

#[test]
fn the_login_is_not_good_without_the_keys_of_its_provider() {
    let provider = Endpoint::start(Tls::Off, &[("500 Internal Server Error", ""); 8]);
    let server = Server::start(&["--jwt-key", &provider.url]);
    create_campaign(&server);
    assert_eq!(verdict(&check(&server, "login")), (false, false));
}

#[test]
fn a_draw_is_good_only_with_a_beacon_that_signs_with_its_key() {
    let beacon = Endpoint::start(Tls::Off, &[("503 Busy", ""), ("200 OK", OWN_ROUND), ("200 OK", OWN_ROUND)]);
    let start = |args: &[&str], mut campaign: Value| {
        let server = Server::start(args);
        let draw =
            json!({"id": "summer", "stock": 5, "opens_at": "2099-01-01T00:00:00Z", "draw_seconds": 10});
        campaign.as_object_mut().unwrap().extend(draw.as_object().unwrap().clone());
        Api::new(&server.address).post("/v1/campaigns", &campaign).expect_status(201);
        server
    };
    let server = start(&["--beacon", &beacon.url], json!({ "draw_beacon": OWN_BEACON }));
    let away = check(&server, "beacon");
    assert!(away["ok"] == false && away["value"]["error"].to_string().contains("503"), "{away}");
    assert_eq!(verdict(&check(&server, "beacon")), (true, false));
    let other_key = check(&start(&["--beacon", &beacon.url], json!({})), "beacon");
    assert!(other_key["value"]["error"].to_string().contains("chain hash"), "{other_key}");
    assert_eq!(verdict(&check(&start(&[], json!({})), "beacon")), (true, true), "an operator must draw");
}

#[test]
fn the_checks_warn_until_the_first_backup() {
    let (server, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    create_campaign(&server);
    assert_eq!(verdict(&check(&server, "backup")), (true, true));
    back_up(&server, &folder.path().join("copy"));
    assert_eq!(verdict(&check(&server, "backup")), (true, false));
}

#[test]
fn the_checks_warn_of_coupons_that_the_database_refuses() {
    let folder =
        folder_with("CREATE TRIGGER no BEFORE INSERT ON coupons BEGIN SELECT RAISE(ABORT, 'no'); END");
    let server = Server::start_in(folder.path(), &[]);
    assert!(check(&server, "issuing").is_null());
    Api::new(&server.address).claim("summer", "kim").expect_status(201);
    let issuing =
        wait_until("the refusal", || Some(check(&server, "issuing")).filter(|check| !check.is_null()));
    assert_eq!((verdict(&issuing), &issuing["value"]["refused"]), ((true, true), &json!(1)));
}
