//! "Nothing needs attention" means that the results arrive. Each case breaks a far end without giving Dibs an
//! error, and expects a finding that names the cause and ends after the repair.

use std::{
    assert_matches,
    collections::BTreeMap,
    fs::{self, File},
};

use dibs_client::{Isolation, OffsetSpec, TopicPartition};
use serde_json::json;
use tempfile::TempDir;

use crate::support::{
    checks::{Kind, find_all, see, see_in},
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

fn status(server: &Server) -> String {
    stdout(&run_dibs(&["status", "--url", &server.url(), "--admin-key", ADMIN_KEY]))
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

#[test]
fn a_group_that_begins_at_the_end_has_no_lag_and_one_that_is_stuck_at_the_start_has() {
    let mut server = Server::start(&KAFKA);
    let address = server.kafka_address();
    let producer = Producer::connect(&address);
    producer.create_topic("orders", 2);
    producer.send("orders", ["a", "b", "c", "d", "e", "f"].map(message));
    let lag = |server: &Server, group: &str| {
        let pattern = format!(r#"dibs_consumer_lag_records.group="{group}",topic="orders". (\d+)"#);
        String::from_iter(find_all(&pattern, Api::new(&server.address).get("/metrics").text()))
    };

    // As a consumer does, ask for the group's offsets, and then for those of `auto.offset.reset`.
    let partitions = [0, 1].map(|number| TopicPartition::new("orders", number));
    for (group, reset, expected) in [("late", OffsetSpec::Latest, "0"), ("stuck", OffsetSpec::Earliest, "3")]
    {
        producer.runtime.block_on(async {
            producer.cluster.committed(group, Some(&partitions)).await.unwrap();
            producer
                .cluster
                .offsets(&partitions.clone().map(|one| (one, reset)), Isolation::default())
                .await
                .unwrap();
            producer
                .cluster
                .commit(group, None, &BTreeMap::from([(partitions[0].clone(), 3)]))
                .await
                .unwrap();
        });
        assert_eq!(lag(&server, group), expected, "{group}");
    }

    server.stop();
    assert_eq!(lag(&Server::start_in(server.folder(), &KAFKA), "late"), "0", "after a restart");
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
    let usual =
        ["--test-clock", "--admin-key", ADMIN_KEY, "--jwt-user-claim=sub", "--jwt-hmac-secret-file", &key];
    let server = Server::start_in(
        folder.path(),
        &[&usual[..], &["--coupon-table", mapping.to_str().unwrap()], flags].concat(),
    );
    server.wait_for_ledger();
    let campaign = json!({"id": "c", "stock": 100, "customers_claim": true});
    let created = Api::new(&server.address).post("/v1/campaigns", &campaign);
    assert_matches!(created.status, 200 | 201, "{}", created.text());
    server
}

fn sign_in_and_claim(server: &Server, user: &str) -> u16 {
    claim(&Api::new(&server.address), &token("HS256", &valid_claims(user), &hs256())).status
}

#[test]
fn ids_that_do_not_fit_the_table_get_no_verdict() {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    assert_eq!(sign_in_and_claim(&server, "1"), 201);
    for number in 0..10 {
        assert_eq!(sign_in_and_claim(&server, &format!("customer{number}@example.com")), 422);
    }
    let seen = see(&server, Kind::RejectedClaims).saying("wallet.member");

    assert_eq!(sign_in_and_claim(&server, "2"), 201);
    seen.ends(&server);
}

#[test]
fn the_ids_of_one_of_two_logins_get_no_verdict() {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    for number in 0..12 {
        assert_eq!(sign_in_and_claim(&server, &format!("naver_{number}")), 422);
        assert_eq!(sign_in_and_claim(&server, &number.to_string()), 201);
    }
    let seen = see(&server, Kind::InvalidClaims).saying(": 12.");

    Api::new(&server.address).advance(3_600);
    seen.ends(&server);
}

#[test]
fn customers_get_no_verdict_in_a_campaign_of_the_backend() {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    let api = Api::new(&server.address);
    let checks = || api.get_as_admin("/v1/campaigns/c/checks").expect_status(200)["findings"].to_string();
    api.post("/v1/campaigns/c/change", &json!({"customers_claim": false})).expect_status(200);
    let in_checks = see_in(&checks(), Kind::BackendClaims);
    // Everybody can send a claim without a login.
    assert_eq!(claim(&api, "no token").status, 401);
    assert!(!status(&server).contains("Needs attention"));

    assert_eq!(sign_in_and_claim(&server, "1"), 403);
    let seen = see(&server, Kind::RejectedClaims).saying("customers_claim");

    api.post("/v1/campaigns/c/change", &json!({"customers_claim": true})).expect_status(200);
    in_checks.ends_in(&checks());
    assert_eq!(sign_in_and_claim(&server, "1"), 201);
    seen.ends(&server);
}

/// Its repair is to wait, as after a visitor from a page that nobody should use.
#[test]
fn a_page_that_has_moved_gets_no_verdict() {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    let api = Api::new(&server.address);
    let authorization = format!("Bearer {}", token("HS256", &valid_claims("1"), &hs256()));
    let headers = [("authorization", &*authorization), ("origin", "https://shop.example")];
    api.call("POST", "/v1/campaigns/c/claims", &headers, b"").expect_status(403);
    let seen = see(&server, Kind::RejectedClaims).saying("--allow-origin https://shop.example");

    api.advance(3_600);
    seen.ends(&server);
}

#[test]
fn tokens_of_a_rotated_secret_are_only_a_warning() {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    assert_eq!(sign_in_and_claim(&server, "1"), 201);
    let rotated = token("HS256", &valid_claims("2"), &secret(&[7; 32]));
    assert_eq!(claim(&Api::new(&server.address), &rotated).status, 401);
    let seen = see(&server, Kind::LoginUntested).saying("invalid signature");
    assert!(!status(&server).contains("Needs attention"), "everybody can send such a token");

    assert_eq!(sign_in_and_claim(&server, "2"), 201);
    seen.ends(&server);
}

#[test]
fn rows_that_a_trigger_swallows_are_rejected_coupons() {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    run_sql(&folder, "CREATE TRIGGER swallow BEFORE INSERT ON wallet BEGIN SELECT RAISE(IGNORE); END");
    assert_eq!(sign_in_and_claim(&server, "1"), 201);
    let seen = see(&server, Kind::RefusedCoupons).saying("has not stored it");

    run_sql(&folder, "DROP TRIGGER swallow");
    seen.ends(&server);
}

/// A relay that hangs keeps its lock.
#[test]
fn a_locked_outbox_is_a_finding() {
    let folder = folder_with_table();
    let lock = File::create(folder.path().join("ledger.db-relay")).unwrap();
    lock.lock().unwrap();
    let (webhook, key) = (Endpoint::start(Tls::Off, &[]), folder.path().join("webhook.secret"));
    fs::write(&key, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
    let server = start(&folder, &["--events", &webhook.url, "--webhook-secret-file", key.to_str().unwrap()]);
    assert_eq!(sign_in_and_claim(&server, "1"), 201);
    Api::new(&server.address).advance(61);
    let seen = see(&server, Kind::OutboxLocked);

    drop(lock);
    seen.ends(&server);
    wait_until("the event arrives", || webhook.requests().pop());
}

#[test]
fn a_stopped_service_is_a_finding() {
    let shop = Shop::start(&documented_definition("saga.md"));
    shop.sell("mug", &["kim", "lee"]);
    assert!(status(&shop.server).contains("Nothing needs attention"));
    shop.api.advance(31);
    let seen = see(&shop.server, Kind::SagaTimeouts).saying("at charge (no reply in time)");
    assert_eq!(shop.api.get("/v1/sagas?state=retrying").expect_status(200)["matching"], 2);

    shop.commands("payments.commands").iter().take(2).for_each(|command| shop.reply_paid(command));
    seen.ends(&shop.server);
}

#[test]
fn data_that_starts_no_saga_is_a_finding() {
    let fulfil = documented_definition("saga.md");
    let shop = Shop::start(&format!("{fulfil}\n{}", fulfil.replace("fulfil", "gift")));
    let create = |id: &str, data| {
        let campaign = json!({"id": id, "stock": 1, "data": data});
        shop.api.post("/v1/campaigns", &campaign).expect_status(201).to_string()
    };
    for (id, data) in [("free", json!({"policy": 1})), ("paid", json!({"saga": "gift"}))] {
        assert!(!create(id, data).contains("starts_no_saga"), "{id}");
    }

    assert!(create("mug", json!({"saga": "gfit"})).contains("starts_no_saga"));
    let seen = see(&shop.server, Kind::StartsNoSaga).saying("data.saga");
    shop.api.post("/v1/campaigns/mug/change", &json!({"data": {"saga": "gift"}})).expect_status(200);
    seen.ends(&shop.server);
}

#[test]
fn a_saga_that_is_late_and_then_gives_up_is_a_finding() {
    let steps =
        "[{ name = 'ship', command = 'parcels', timeout = '1h', retries = 0, reply.success.field = 'ok' }]";
    let shop = Shop::start(&format!("[saga.gift]\nexpected = '1m'\nstep = {steps}"));
    shop.api.call("POST", "/v1/sagas/gift", &[("idempotency-key", "1")], b"{}");
    shop.api.advance(120);
    let overdue = see(&shop.server, Kind::OverdueSagas).saying("1 of gift");

    shop.api.advance(3_600);
    let stuck = see(&shop.server, Kind::StuckSagas).saying("gift:1 at ship");
    shop.api.post("/v1/sagas", &json!({"action": "done", "id": "gift:1"})).expect_status(200);
    stuck.ends(&shop.server);
    overdue.ends(&shop.server);
}

#[test]
fn a_forgotten_pause_is_a_finding() {
    let shop = Shop::start(&documented_definition("saga.md"));
    let run = |command| run_dibs(&["saga", command, "payments.commands", "--url", &shop.server.url()]);
    assert!(run("pause").status.success());
    shop.sell("mug", &["kim", "lee"]);
    let seen = see(&shop.server, Kind::PausedTopic).saying("2 for payments.commands");

    assert!(run("resume").status.success());
    seen.ends(&shop.server);
}
