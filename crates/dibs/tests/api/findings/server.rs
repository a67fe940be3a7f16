//! The findings about a server. What it does not know is never good.

use std::{
    fs::{self, File},
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering},
    },
};

use serde_json::{Value, json};

use super::schedule;
use crate::support::{
    checks::{Kind, check, create_campaign, see},
    commands::{back_up, stdout},
    contract::Api,
    endpoint::{Endpoint, Tls},
    events::serve_webhooks,
    folders::{append, start_with_damaged_log, write_log},
    server::{ADMIN_KEY, Server, fixture, run_dibs},
    tokens::{hs256, secret, token, valid_claims},
};

#[test]
fn a_node_notices_that_its_data_directory_is_gone_or_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let [data, away] = ["data", "away"].map(|name| folder.path().join(name));
    let server = Server::start_in(&data, &[]);
    create_campaign(&server);
    server.wait_for_ledger();

    for is_replaced in [false, true] {
        fs::rename(&data, &away).unwrap();
        if is_replaced {
            fs::create_dir(&data).unwrap();
            for name in [".lock", "topics"] {
                fs::copy(away.join(name), data.join(name)).unwrap();
            }
        }
        let seen = see(&server, Kind::DataDirectory);
        if is_replaced {
            fs::remove_dir_all(&data).unwrap();
        }
        fs::rename(&away, &data).unwrap();
        seen.ends(&server);
    }
}

#[test]
fn a_broken_table_of_the_ledger_is_named_with_the_tasks_that_it_stops() {
    let server = Server::start(&[]);
    create_campaign(&server);
    let ledger = server.ledger();
    ledger.busy_timeout(std::time::Duration::from_secs(60)).unwrap();
    let rename = |from, to| ledger.execute_batch(&format!("ALTER TABLE {from} RENAME TO {to}")).unwrap();

    rename("progress", "away");
    Api::new(&server.address).claim("summer", "kim").expect_status(201);
    let seen = [
        see(&server, Kind::Database).saying("progress"),
        see(&server, Kind::VitalTask).saying("task issuer"),
    ];
    rename("away", "progress");
    seen.into_iter().for_each(|seen| seen.ends(&server));

    server.wait_for_ledger();
    rename("outbox", "away");
    let seen = see(&server, Kind::Task).saying("task relay");
    rename("away", "outbox");
    seen.ends(&server);

    let rename_column = |from, to| {
        ledger.execute_batch(&format!("ALTER TABLE dibs_relay_errors RENAME {from} TO {to}")).unwrap()
    };
    rename_column("reason", "away");
    let seen = see(&server, Kind::Unchecked).saying("refused_events");
    assert_eq!(Api::new(&server.address).get("/v1/campaigns/summer/checks").json()["ready"], false);
    rename_column("away", "reason");
    seen.ends(&server);
}

#[test]
fn rejected_events_are_counted_by_each_node_and_only_operators_see_why() {
    let folder = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/hooks", listener.local_addr().unwrap());
    let status = Arc::new(AtomicU16::new(400));
    serve_webhooks(listener, status.clone());
    let secret = folder.path().join("secret");
    fs::write(&secret, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n").unwrap();
    let flags =
        ["--admin-key", ADMIN_KEY, "--events", &url, "--webhook-secret-file", secret.to_str().unwrap()];
    let start = || Server::start_in(&folder.path().join("data"), &flags);

    let mut server = start();
    create_campaign(&server);
    let seen = see(&server, Kind::RefusedEvents).saying("400");
    let viewer =
        Api::new(&server.address).post("/v1/api-keys", &json!({"name": "eye", "role": "viewer"})).json();
    let shown = stdout(&run_dibs(&[
        "status",
        "--url",
        &server.url(),
        "--admin-key",
        viewer["key"].as_str().unwrap(),
    ]));
    assert!(shown.contains("[refused_events]") && !shown.contains("responds"), "{shown}");
    assert!(server.stop().success());

    // Like the relay of another node.
    let lock = File::open(folder.path().join("data/ledger.db-relay")).unwrap();
    lock.lock().unwrap();
    let server = start();
    assert_eq!(check(&server, "summer", Kind::RefusedEvents)["value"]["count"], 1);

    drop(lock);
    status.store(204, Ordering::Relaxed);
    let api = Api::new(&server.address);
    api.post(
        "/v1/refused-events",
        &json!({"id": api.get_as_admin("/v1/refused-events").json()["causes"][0]["event"]}),
    );
    seen.ends(&server);
}

#[test]
fn events_that_nobody_reads_are_a_finding() {
    let server = Server::start(&["--events", "off", "--test-clock"]);
    create_campaign(&server);
    Api::new(&server.address).advance(61);
    let seen = see(&server, Kind::UnreadEvents);
    server.ledger().execute_batch("DELETE FROM outbox").unwrap();
    seen.ends(&server);
}

#[test]
fn a_damaged_log_is_not_ready() {
    let folder = tempfile::tempdir().unwrap();
    let found = check(&start_with_damaged_log(folder.path()), "summer", Kind::NotReady);
    assert!(found["message"].to_string().contains("restore"), "{found}");
}

#[test]
fn a_clock_behind_the_log_is_a_finding() {
    let start_with_log_ahead_by = |ms: i64| {
        let folder = tempfile::tempdir().unwrap();
        write_log(folder.path(), &[("c", json!({"draw_seconds": 0}))], &[""; 0]);
        let time = jiff::Timestamp::now().as_millisecond() + ms;
        append(folder.path(), time, &[("c", json!({"type": "open"}))]);
        (Server::start_in(folder.path(), &[]), folder)
    };
    let (server, _folder) = start_with_log_ahead_by(3_600_000);
    let seen = see(&server, Kind::Clock).saying("behind the log");

    // A test cannot set the system's clock, so it takes a log whose time has come.
    let (server, _folder) = start_with_log_ahead_by(0);
    seen.ends(&server);
}

#[test]
fn a_certificate_must_be_valid_now_and_at_the_opening() {
    let folder = tempfile::tempdir().unwrap();
    let start = |chain| {
        let tls = ["--tls-cert", &fixture(chain), "--tls-key", &fixture("p256.pem")];
        Server::start_in(
            folder.path(),
            &[&tls[..], &["--public-listen", "127.0.0.1:0", "--user-header", "x-user"]].concat(),
        )
    };
    let mut server = start("p256.expired.pem");
    schedule(&server, "c", &json!({}));
    let seen = [see(&server, Kind::CertificateInvalid), see(&server, Kind::CertificateBeforeOpening)];
    assert!(Api::new(&server.address).get("/metrics").text().contains("\ndibs_certificate_valid_seconds -"));

    server.stop();
    let server = start("p256.crt.pem");
    seen.into_iter().for_each(|seen| seen.ends(&server));
}

#[test]
fn a_server_needs_recent_backups_and_a_standby_that_follows() {
    let (server, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    schedule(&server, "c", &json!({}));
    let seen = see(&server, Kind::NoBackup);
    back_up(&server, &folder.path().join("first"));
    seen.ends(&server);

    let [last_copy, last_followed] = [".last-copy", ".last-followed"].map(|name| server.folder().join(name));
    let mut point: Value = serde_json::from_slice(&fs::read(&last_copy).unwrap()).unwrap();
    point["time"] = (point["time"].as_i64().unwrap() - 27 * 3_600_000).into();
    for file in [&last_copy, &last_followed] {
        fs::write(file, point.to_string()).unwrap();
    }
    let seen = [see(&server, Kind::OldBackup), see(&server, Kind::Standby)];
    back_up(&server, &folder.path().join("second"));
    fs::remove_file(last_followed).unwrap();
    seen.into_iter().for_each(|seen| seen.ends(&server));
}

#[test]
fn the_status_checks_ten_openings_and_names_a_finding_of_the_server_once() {
    let server = Server::start(&[]);
    (1..=11).for_each(|number| schedule(&server, &format!("c{number}"), &json!({})));
    let seen = see(&server, Kind::LaterOpenings).saying("11 are scheduled");
    assert_eq!(stdout(&run_dibs(&["status", "--url", &server.url()])).matches("[no_backup]").count(), 1);

    Api::new(&server.address).post("/v1/campaigns/c1/close", &Value::Null).expect_status(200);
    seen.ends(&server);
}

fn start_with_audience() -> Server {
    let server = Server::start(&[
        "--jwt-user-claim=sub",
        "--jwt-hmac-secret-file",
        &fixture("hs256.txt"),
        "--jwt-audience",
        "shop",
    ]);
    schedule(&server, "summer", &json!({}));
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
    let untested = see(&server, Kind::LoginUntested);
    assert!(!show("kim", "app"));
    let seen = see(&server, Kind::Login).saying("audience");
    assert!(show("kim", "shop"));
    seen.ends(&server);
    untested.ends(&server);

    // The identity provider changes its audience.
    (0..10).for_each(|user| assert!(!show(&format!("u-{user}"), "app")));
    assert!(check(&server, "summer", Kind::Login).is_object());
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
    assert_eq!(check(&server, "summer", Kind::Login), Value::Null);
    assert!(is_accepted(&server, &token("HS256", &claims_for("kim", "shop"), &hs256())));
    let foreign = token("HS256", &claims_for("kim", "app"), &hs256());
    (0..20).for_each(|_| assert!(!is_accepted(&server, &foreign)));
    assert_eq!(check(&server, "summer", Kind::Login), Value::Null);
}

#[test]
fn a_node_is_not_ready_without_the_keys_of_its_identity_provider() {
    let provider = Endpoint::start(Tls::Off, &[("500 Internal Server Error", ""); 64]);
    let mut server = Server::start(&["--jwt-user-claim=sub", "--jwt-key", &provider.url]);
    create_campaign(&server);
    let seen = see(&server, Kind::NotReady).saying("keys");

    server.stop();
    seen.ends(&Server::start_in(
        server.folder(),
        &["--jwt-user-claim=sub", "--jwt-key", &fixture("jwks.json")],
    ));
}
