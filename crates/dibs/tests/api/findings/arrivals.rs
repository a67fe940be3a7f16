//! "Nothing needs attention" means that the results arrive. Each case breaks a far end without giving Dibs an
//! error, and expects a finding that names the cause and ends after the repair.

use std::{
    collections::BTreeMap,
    fs::{self, File},
};

use dibs_client::TopicPartition;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    commands::stdout,
    contract::Api,
    endpoint::{Endpoint, Tls},
    intake::KAFKA,
    producer::{Producer, message},
    saga_shop::{Shop, documented_definition},
    server::{ADMIN_KEY, Server, fixture, run_dibs, wait_until},
    tokens::{claim, hs256, secret, token, valid_claims},
};

const MAPPING: &str = "table = 'wallet'\nkey = ['member', 'sale']\ncheckout_in_shop = false\ncolumns = { member = 'user', sale = 'campaign' }";
const WEEK_SECONDS: i64 = 7 * 86_400;

/// Checks a server for the finding of the case, or for none.
type Expect<'a> = &'a dyn Fn(&Server, bool);

/// The result that is lost, a part of its finding, and how it is broken and repaired.
type Case = (&'static str, &'static str, fn(Expect<'_>));

const CASES: [Case; 9] = [
    ("a verdict", "wallet.member", send_ids_that_do_not_fit),
    ("a verdict", "signed-in customers in c: 12", mix_two_logins),
    ("a verdict", "only the shop's backend", keep_backend_only),
    ("a verdict", "--allow-origin https://shop.example", move_the_page),
    ("a verdict", "invalid signature", rotate_the_secret),
    ("a row", "has not stored it", swallow_rows),
    ("an event", "another process has its lock", hold_the_outbox),
    ("a saga's step", "the step charge of fulfil that get no reply", stop_the_service),
    ("a saga's step", "payments.commands is paused: 2", forget_a_pause),
];

fn status(server: &Server) -> String {
    stdout(&run_dibs(&["status", "--url", &server.url(), "--admin-key", ADMIN_KEY]))
}

#[test]
fn a_result_that_does_not_arrive_is_a_finding_until_the_repair() {
    for (result, cause, run) in CASES {
        run(&|server, is_broken| {
            wait_until(&format!("{result}: {cause} is {is_broken}"), || {
                let shown = status(server);
                let is_clear = shown.contains("Nothing needs attention") && !shown.contains(cause);
                (if is_broken { shown.contains(cause) } else { is_clear }).then_some(())
            });
        });
    }
}

#[test]
fn a_rush_and_an_idle_week_raise_no_finding() {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    let api = Api::new(&server.address);
    // Among the customers, a few have an id that does not fit, and many come too late.
    for number in 0..600 {
        sign_in_and_claim(
            &server,
            &if number % 100 == 7 { format!("guest{number}") } else { number.to_string() },
        );
    }

    for seconds in [0, WEEK_SECONDS] {
        api.advance(seconds);
        let shown = status(&server);
        assert!(shown.contains("Nothing needs attention"), "{shown}");
    }
}

#[test]
fn the_lag_of_a_group_includes_a_partition_without_a_commit() {
    let mut server = Server::start(&KAFKA);
    let producer = Producer::connect(&server.kafka_address());
    producer.create_topic("orders", 2);
    producer.send("orders", ["a", "b", "c", "d", "e", "f"].map(message));

    // Each partition has three records.
    for (partition, offset, lag) in [(0, 2, 4), (0, 3, 3), (1, 3, 0)] {
        let offsets = BTreeMap::from([(TopicPartition::new("orders", partition), offset)]);
        producer.runtime.block_on(producer.cluster.commit("shipping", None, &offsets)).unwrap();

        let expected = format!(r#"dibs_consumer_lag_records{{group="shipping",topic="orders"}} {lag}"#);
        let metrics = Api::new(&server.address).get("/metrics");
        assert!(metrics.text().lines().any(|line| line == expected), "{expected}");
    }
}

/// A data directory whose ledger has a table with numeric members.
fn folder_with_table() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    run_sql(&folder, "CREATE TABLE wallet (member BIGINT, sale TEXT)");
    fs::write(folder.path().join("table.toml"), MAPPING).unwrap();
    folder
}

fn run_sql(folder: &TempDir, statement: &str) {
    rusqlite::Connection::open(folder.path().join("ledger.db")).unwrap().execute_batch(statement).unwrap();
}

/// Starts a server with a login, and the campaign `c`.
fn start(folder: &TempDir, flags: &[&str]) -> Server {
    let (mapping, key) = (folder.path().join("table.toml"), fixture("hs256.txt"));
    let usual = ["--test-clock", "--admin-key", ADMIN_KEY, "--jwt-hmac-secret-file", &key];
    let server = Server::start_in(
        folder.path(),
        &[&usual[..], &["--coupon-table", mapping.to_str().unwrap()], flags].concat(),
    );
    server.wait_for_ledger();
    let created = Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 100}));
    assert!(matches!(created.status, 200 | 201), "{}", created.text());
    server
}

fn sign_in_and_claim(server: &Server, user: &str) -> u16 {
    claim(&Api::new(&server.address), &token("HS256", &valid_claims(user), &hs256())).status
}

fn login_check(server: &Server) -> Value {
    let checks = Api::new(&server.address).get_as_admin("/v1/campaigns/c/checks").expect_status(200);
    checks["checks"].as_array().unwrap().iter().find(|check| check["name"] == "login").unwrap().clone()
}

fn send_ids_that_do_not_fit(expect: Expect<'_>) {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    assert_eq!(sign_in_and_claim(&server, "1"), 201);
    for number in 0..10 {
        assert_eq!(sign_in_and_claim(&server, &format!("customer{number}@example.com")), 422);
    }
    expect(&server, true);
    assert_eq!(login_check(&server)["ok"], false);

    assert_eq!(sign_in_and_claim(&server, "2"), 201);
    expect(&server, false);
    assert_eq!(login_check(&server)["ok"], true);
}

fn mix_two_logins(expect: Expect<'_>) {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    for number in 0..12 {
        assert_eq!(sign_in_and_claim(&server, &format!("naver_{number}")), 422);
        assert_eq!(sign_in_and_claim(&server, &number.to_string()), 201);
    }
    expect(&server, true);

    Api::new(&server.address).advance(3_600);
    expect(&server, false);
}

fn keep_backend_only(expect: Expect<'_>) {
    let folder = folder_with_table();
    let mut server = start(&folder, &["--backend-only"]);
    server.wait_for_log("with backend_only");
    assert_eq!(login_check(&server)["warning"], true);
    assert!(status(&server).contains("Customers cannot claim: with backend_only"));
    // Everybody can send a claim without a login.
    assert_eq!(claim(&Api::new(&server.address), "no token").status, 401);
    assert!(!status(&server).contains("Needs attention"));

    assert_eq!(sign_in_and_claim(&server, "1"), 401);
    expect(&server, true);
    assert_eq!(login_check(&server)["ok"], false);

    server.stop();
    let server = start(&folder, &["--drop-protections"]);
    assert_eq!(sign_in_and_claim(&server, "1"), 201);
    expect(&server, false);
}

/// Its repair is to wait, as after a visitor from a page that nobody should use.
fn move_the_page(expect: Expect<'_>) {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    let api = Api::new(&server.address);
    let authorization = format!("Bearer {}", token("HS256", &valid_claims("1"), &hs256()));
    let headers = [("authorization", &*authorization), ("origin", "https://shop.example")];
    api.call("POST", "/v1/campaigns/c/claims", &headers, b"").expect_status(403);
    expect(&server, true);

    api.advance(3_600);
    expect(&server, false);
}

fn rotate_the_secret(expect: Expect<'_>) {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    assert_eq!(sign_in_and_claim(&server, "1"), 201);
    let rotated = token("HS256", &valid_claims("2"), &secret(&[7; 32]));
    assert_eq!(claim(&Api::new(&server.address), &rotated).status, 401);
    expect(&server, true);
    let check = login_check(&server);
    assert_eq!([&check["ok"], &check["warning"], &check["value"]["is_tested"]], [true, true, false]);
    assert!(!status(&server).contains("Needs attention"), "everybody can send such a token");

    assert_eq!(sign_in_and_claim(&server, "2"), 201);
    expect(&server, false);
}

fn swallow_rows(expect: Expect<'_>) {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    run_sql(&folder, "CREATE TRIGGER swallow BEFORE INSERT ON wallet BEGIN SELECT RAISE(IGNORE); END");
    assert_eq!(sign_in_and_claim(&server, "1"), 201);
    expect(&server, true);

    run_sql(&folder, "DROP TRIGGER swallow");
    expect(&server, false);
}

/// A relay that hangs keeps its lock.
fn hold_the_outbox(expect: Expect<'_>) {
    let folder = folder_with_table();
    let lock = File::create(folder.path().join("ledger.db-relay")).unwrap();
    lock.lock().unwrap();
    let (webhook, key) = (Endpoint::start(Tls::Off, &[]), folder.path().join("webhook.secret"));
    fs::write(&key, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
    let server = start(&folder, &["--events", &webhook.url, "--webhook-secret-file", key.to_str().unwrap()]);
    assert_eq!(sign_in_and_claim(&server, "1"), 201);
    Api::new(&server.address).advance(61);
    expect(&server, true);

    drop(lock);
    expect(&server, false);
    wait_until("the event arrives", || webhook.requests().pop());
}

fn stop_the_service(expect: Expect<'_>) {
    let shop = Shop::start(&documented_definition("saga.md"));
    shop.sell("mug", &["kim", "lee"]);
    expect(&shop.server, false);
    shop.api.advance(31);
    expect(&shop.server, true);
    assert_eq!(shop.api.get("/v1/sagas?state=retrying").expect_status(200)["matching"], 2);

    shop.commands("payments.commands").iter().take(2).for_each(|command| shop.reply_paid(command));
    expect(&shop.server, false);
}

fn forget_a_pause(expect: Expect<'_>) {
    let shop = Shop::start(&documented_definition("saga.md"));
    let run = |command| run_dibs(&["saga", command, "payments.commands", "--url", &shop.server.url()]);
    assert!(run("pause").status.success());
    shop.sell("mug", &["kim", "lee"]);
    expect(&shop.server, true);

    assert!(run("resume").status.success());
    expect(&shop.server, false);
}
