//! Tests of the checks before an opening. What the server does not know is never good.

use std::{
    fs::File,
    net::TcpListener,
    os::unix::fs::FileExt,
    sync::{Arc, atomic::AtomicU16},
};

use serde_json::{Value, json};

use crate::{
    console::serve_webhooks,
    contract::Api,
    server::{Server, wait_until},
};

fn create_campaign(server: &Server) {
    Api::new(&server.address)
        .post("/v1/campaigns", &json!({"id": "summer", "stock": 500}))
        .expect_status(201);
}

fn check(server: &Server, name: &str) -> Value {
    let all = Api::new(&server.address).get("/v1/campaigns/summer/checks").expect_status(200);
    let check = all["checks"].as_array().unwrap().iter().find(|check| check["name"] == name).unwrap();
    assert!(check["ok"] == true || all["ready"] == false, "{all}");
    check.clone()
}

fn wait_for_good_events(server: &Server) -> Value {
    wait_until("the events are good", || Some(check(server, "events")).filter(|check| check["ok"] == true))
}

/// Runs a server with one campaign, and changes its ledger afterwards. Returns its data folder.
fn folder_with(sql: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let mut server = Server::start_in(folder.path(), &[]);
    create_campaign(&server);
    assert_eq!(wait_for_good_events(&server)["value"], json!({"refused": 0, "failing_seconds": 0}));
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
    let mut server = Server::start_in(folder.path(), &[]);
    create_campaign(&server);
    // A start reads the last few KB of the log, and would refuse damage in them.
    for user in 0..100 {
        Api::new(&server.address).claim("summer", &format!("u-{user}")).expect_status(201);
    }
    assert_eq!(check(&server, "log")["ok"], true);
    assert!(server.stop().success());
    let segment = folder.path().join("dibs.claims-0/00000000000000000000.log");
    // The first record begins after the 61 bytes of the batch's header.
    File::options().write(true).open(segment).unwrap().write_all_at(b"damage", 70).unwrap();
    let server = Server::start_in(folder.path(), &[]);
    server.wait_for_log("the log is damaged");
    assert_eq!(check(&server, "log")["ok"], false);
}
