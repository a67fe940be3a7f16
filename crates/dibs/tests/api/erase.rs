//! `dibs erase` on the files of a real server.

use std::{fs, path::PathBuf};

use serde_json::{Value, json};

use crate::support::{
    commands::{erase, expect, produce},
    contract::Api,
    events::read_events,
    folders::{check_copy, wait_for_copy},
    server::{ADMIN_KEY, Server, dibs_command, files_with, run_dibs, wait_until},
};

const GONE: &str = "김철수@example.com";
const STAYS: &str = "stays@example.com";
const SAGAS: &str = r#"
[saga.fulfil]
start = { topic = "dibs.coupons", type = "issued", campaigns.field = "campaign", grants = true, replacements = true }
reply.success.field = "ok"
outcome = "orders.outcomes"
step = [{ name = "charge", command = "payments.commands", compensate = false, timeout = "1h" }]
"#;

/// A stopped server whose events are in the outbox. `GONE` has won in a closed campaign, `STAYS` in an open
/// one.
fn two_campaigns() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let mut server = Server::start_in(folder.path(), &["--events", "off", "--partitions", "3"]);
    let api = Api::new(&server.address);
    for (id, user) in [("over", GONE), ("runs", STAYS)] {
        api.post("/v1/campaigns", &json!({"id": id, "stock": 5})).expect_status(201);
        api.claim(id, user).expect_status(201);
    }
    api.post("/v1/campaigns/over/close", &Value::Null).expect_status(200);
    server.wait_for_ledger();
    assert!(server.stop().success());
    folder
}

#[test]
fn an_erased_user_is_in_no_file_and_everything_else_holds() {
    let folder = tempfile::tempdir().unwrap();
    let [data, sagas, receipts] = ["data", "sagas.toml", "receipts"].map(|name| folder.path().join(name));
    fs::write(&sagas, SAGAS).unwrap();
    let args = ["--kafka-listen", "127.0.0.1:0", "--sagas", sagas.to_str().unwrap()];
    let mut server = Server::start_in(&data, &args);
    let api = Api::new(&server.address);
    wait_until("the sagas run", || {
        (api.post_with_key("/v1/sagas/fulfil", "own", &json!({"buyer": GONE})).status != 503).then_some(())
    });
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 2})).expect_status(201);
    let won = api
        .post_with_key("/v1/campaigns/c/claims", &format!("{GONE}-1"), &json!({"user": GONE}))
        .expect_status(201);
    api.claim("c", STAYS).expect_status(201);
    wait_until("the commands of the sagas", || {
        (!files_with(&data.join("payments.commands-0"), STAYS).is_empty()).then_some(())
    });
    api.post("/v1/sagas", &json!({"action": "done", "state": "running"})).expect_status(200);
    wait_until("their outcomes", || {
        let has_outcome = |user| !files_with(&data.join("orders.outcomes-0"), user).is_empty();
        (has_outcome(GONE) && has_outcome(STAYS)).then_some(())
    });
    assert!(erase(&data, &["--user", GONE, "--dry-run"], 3).contains("dry run"));
    assert!(server.stop().success());

    let before = files_with(&data, GONE);
    assert!(before.len() >= 7, "{before:?}");
    erase(&data, &["--user", GONE, "--member", "buyer", "--dry-run"], 0);
    assert_eq!(files_with(&data, GONE).len(), before.len());
    assert!(erase(&data, &["--user", GONE], 1).contains("--member"));
    erase(&data, &["--user", GONE, "--member", "buyer"], 0);
    assert_eq!(files_with(&data, GONE), [] as [PathBuf; 0]);

    fs::write(&receipts, won["receipt"].as_str().unwrap()).unwrap();
    expect(
        &run_dibs(&["audit", "--data", data.to_str().unwrap(), "--receipts", receipts.to_str().unwrap()]),
        0,
    );
    let mut server = Server::start_in(&data, &args);
    let (api, kafka) = (Api::new(&server.address), server.kafka_address());
    api.claim("c", STAYS).expect_status(200);
    api.claim("c", "late").expect_status(409);
    let redeem = format!("/v1/coupons/{}/redeem", won["code"].as_str().unwrap());
    let alias = api.post(&redeem, &json!({"by": "till"})).expect_status(200)["user"].clone();
    assert!(alias.as_str().unwrap().starts_with("erased:"), "{alias}");
    let events = read_events(&kafka, 6);
    assert_eq!([&events[2]["key"], &events[3]["key"], &events[5]["key"]], [&alias, &json!(STAYS), &alias]);
    assert_eq!(api.audit()["exact"], true);
}

#[test]
fn only_campaigns_that_closed_long_enough_ago_lose_their_users() {
    let folder = two_campaigns();
    let data = folder.path();
    assert!(erase(data, &["--campaign", "runs"], 3).contains("is not closed"));
    assert!(erase(data, &["--after-days", "1"], 0).contains("No record"));
    erase(data, &["--after-days", "0"], 0);
    assert_eq!(files_with(data, GONE), [] as [PathBuf; 0]);
    assert!(files_with(data, STAYS).contains(&data.join("ledger.db")));
    expect(&run_dibs(&["audit", "--data", data.to_str().unwrap()]), 0);
}

#[test]
fn an_interrupted_erasure_locks_the_folder_until_it_is_finished() {
    let folder = two_campaigns();
    let (data, audit) = (folder.path(), ["audit", "--data", folder.path().to_str().unwrap()]);
    let sql = |sql| rusqlite::Connection::open(data.join("ledger.db")).unwrap().execute_batch(sql).unwrap();
    sql("CREATE TRIGGER no BEFORE UPDATE ON outbox BEGIN SELECT RAISE(ABORT, 'no'); END");
    assert!(erase(data, &["--user", GONE], 3).contains("not finished"));
    assert!(expect(&run_dibs(&audit), 3).contains("`dibs erase` has not finished"));
    sql("DROP TRIGGER no");
    assert!(Server::start_in(data, &["--events", "off"]).stop().success());
    assert_eq!(files_with(data, GONE), [] as [PathBuf; 0]);
    expect(&run_dibs(&audit), 0);
}

#[test]
fn a_draw_can_be_checked_after_its_users_are_erased() {
    let folder = tempfile::tempdir().unwrap();
    let users: Vec<_> = (0..10).map(|n| format!("{n}{GONE}")).collect();
    crate::support::folders::write_log(folder.path(), &[("d", json!({"rules": 4}))], &users);
    let mut server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns/d/draw", &json!({"seed": "0123456789abcdef"})).expect_status(200);
    api.post("/v1/campaigns/d/close", &Value::Null).expect_status(200);
    let entries = |server: &Server| {
        Api::new(&server.address).get_as_admin("/v1/campaigns/d/draw/entries").text().to_owned()
    };
    let before = entries(&server);
    assert!(server.stop().success());
    erase(folder.path(), &["--campaign", "d"], 0);
    assert_eq!(files_with(folder.path(), GONE), [] as [PathBuf; 0]);
    let server = Server::start_in(folder.path(), &[]);
    assert_eq!(entries(&server), before);
    // The audit fails only because the seed has no signature.
    let audit = run_dibs(&["audit", "--draw", "d", "--url", &server.url()]);
    assert!(String::from_utf8_lossy(&audit.stdout).contains("differences      0"), "{audit:?}");
}

fn server_with_a_winner(args: &[&str]) -> Server {
    let server = Server::start(args);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 2})).expect_status(201);
    api.claim("c", GONE).expect_status(201);
    wait_until("the event", || {
        (!files_with(&server.folder().join("dibs.coupons-0"), GONE).is_empty()).then_some(())
    });
    server
}

#[test]
fn a_running_server_erases_and_continues_with_its_reloaded_settings() {
    let config = tempfile::NamedTempFile::new().unwrap();
    let mut server = server_with_a_winner(&["--config", config.path().to_str().unwrap()]);
    fs::write(&config, format!("admin_key = '{ADMIN_KEY}'\nuser_header = 'needs-a-restart'")).unwrap();
    server.send_sighup();
    server.wait_for_log("was reloaded");
    erase(server.folder(), &["--user", GONE], 0);
    assert!(erase(server.folder(), &["--user", GONE], 0).contains("No record"));
    server.wait_until_ready();
    assert_eq!(files_with(server.folder(), GONE), [] as [PathBuf; 0]);
    let api = Api::new(&server.address);
    assert_eq!(api.post("/v1/campaigns/c/claims", &json!({"user": STAYS})).expect_status(201)["rank"], 2);
    api.call("POST", "/v1/audit", &[], b"").expect_status(401);
    assert_eq!(api.audit()["exact"], true);
    assert!(server.stop().success());
    assert!(!server.log().contains(GONE));
}

#[test]
fn a_server_does_not_pause_before_an_opening_or_for_a_wrong_request() {
    let server = server_with_a_winner(&[]);
    assert!(erase(server.folder(), &["--campaign", "c"], 3).contains("is not closed"));
    let soon = (jiff::Timestamp::now() + jiff::SignedDuration::from_mins(9)).to_string();
    Api::new(&server.address)
        .post("/v1/campaigns", &json!({"id": "soon", "stock": 1, "opens_at": soon}))
        .expect_status(201);
    assert!(erase(server.folder(), &["--user", GONE], 3).contains("soon opens within"));
    assert!(!server.log().contains("pausing"));
}

#[test]
fn users_disappear_by_themselves_after_the_retention_period() {
    let folder = two_campaigns();
    let server = Server::start_in(folder.path(), &["--erase-after-days", "0"]);
    server.wait_for_log("user ids were erased");
    Api::new(&server.address).claim("runs", STAYS).expect_status(200);
    assert_eq!(files_with(folder.path(), GONE), [] as [PathBuf; 0]);
    drop(server);
    let server = Server::start_in(folder.path(), &["--erase-after-days", "0"]);
    wait_until("the search for due campaigns", || {
        Api::new(&server.address)
            .get_as_admin("/metrics")
            .text()
            .contains("dibs_erasure_due_campaigns 0")
            .then_some(())
    });
    assert!(!server.log().contains("pausing"));
}

#[test]
fn the_retention_period_names_old_campaigns_that_were_never_closed() {
    const NAMED: &str = "they are not closed: runs.";
    let folder = two_campaigns();
    assert!(!erase(folder.path(), &["--after-days", "1"], 0).contains(NAMED));
    assert!(erase(folder.path(), &["--after-days", "0"], 0).contains(NAMED));
    Server::start_in(folder.path(), &["--erase-after-days", "0"]).wait_for_log(NAMED);
    assert!(!files_with(folder.path(), STAYS).is_empty());
}

#[test]
fn a_long_pause_answers_503_and_ends_when_the_ledger_is_repaired() {
    let server = server_with_a_winner(&[]);
    let ledger = server.ledger();
    let sql = |sql| ledger.execute_batch(sql).unwrap();
    sql("CREATE TRIGGER no BEFORE UPDATE ON coupons BEGIN SELECT RAISE(ABORT, 'no'); END");
    assert!(erase(server.folder(), &["--user", GONE], 3).contains("not finished"));
    let api = || Api::new(&server.address);
    api().claim("c", STAYS).expect_problem(503, "not_ready");
    assert_eq!(api().get("/healthz").status, 200);
    sql("DROP TRIGGER no");
    wait_until("the server continues", || (api().claim("c", STAYS).status == 201).then_some(()));
    assert_eq!(files_with(server.folder(), GONE), [] as [PathBuf; 0]);
}

#[test]
fn a_copy_that_follows_loses_the_erased_user_too() {
    let (server, copy) = (server_with_a_winner(&[]), tempfile::tempdir().unwrap());
    let (data, to) = (server.folder().to_str().unwrap(), copy.path().to_str().unwrap());
    let mut follower = dibs_command(&["backup", "--follow", "--data", data, "--to", to]).spawn().unwrap();
    wait_for_copy(copy.path());
    assert!(!files_with(&copy.path().join("ledger.db"), GONE).is_empty());
    erase(server.folder(), &["--user", GONE], 0);
    server.wait_until_ready();
    Api::new(&server.address).claim("c", STAYS).expect_status(201);
    wait_for_copy(copy.path());
    follower.kill().unwrap();
    follower.wait().unwrap();
    assert_eq!(files_with(copy.path(), GONE), [] as [PathBuf; 0]);
    check_copy(copy.path(), &[STAYS.into()]);
}

#[test]
fn a_user_inside_a_text_of_a_saga_is_reported() {
    let sagas = tempfile::NamedTempFile::new().unwrap();
    fs::write(&sagas, SAGAS).unwrap();
    let server =
        server_with_a_winner(&["--kafka-listen", "127.0.0.1:0", "--sagas", sagas.path().to_str().unwrap()]);
    let start = || Api::new(&server.address).post_with_key("/v1/sagas/fulfil", "order-20261225", &json!({}));
    wait_until("the sagas run", || (start().status != 503).then_some(()));
    assert!(erase(server.folder(), &["--user", "20261225"], 1).contains("dibs.sagas"));
    erase(server.folder(), &["--user", GONE], 0);
    wait_until("the sagas run again", || (start().status == 200).then_some(()));
}

/// Sends every command that has a request key. Each key, and each `by`, contains `GONE`.
fn send_the_id_in_every_request(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 3, "hold_seconds": 600})).expect_status(201);
    let mut requests = 0;
    let mut post = |path: &str, body: Value| {
        requests += 1;
        let response = api.post_with_key(path, &format!("{GONE}:{requests}"), &body);
        assert!(response.status < 300, "{path}: {}", response.text());
        response.json()
    };
    let encoded: String = GONE.bytes().map(|byte| format!("%{byte:02X}")).collect();
    for (user, in_path, by) in [(GONE, &*encoded, format!("app of {GONE}")), (STAYS, STAYS, "till".into())] {
        post("/v1/campaigns/c/claims", json!({"user": user}));
        let won = post(&format!("/v1/campaigns/c/claims/{in_path}/confirm"), json!({"order": "A-1"}));
        for (action, body) in
            [("redeem", json!({"by": by})), ("unredeem", json!({})), ("redeem", json!({"by": by}))]
        {
            post(&format!("/v1/coupons/{}/{action}", won["code"].as_str().unwrap()), body);
        }
    }
    post("/v1/campaigns/c/claims", json!({"user": "third"}));
    post("/v1/campaigns/c/claims/third/cancel", json!({}));
    post("/v1/campaigns/c/restock", json!({"units": 1}));
    post("/v1/campaigns/c/change", json!({"waitlist": 1}));
    for action in ["pause", "resume", "close"] {
        post(&format!("/v1/campaigns/c/{action}"), json!({}));
    }
}

#[test]
fn request_keys_redemptions_and_remains_in_files_lose_the_id() {
    // The events are in their topic, or still in the outbox.
    for events in ["dibs.coupons", "off"] {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path();
        let mut server = Server::start_in(data, &["--events", events]);
        send_the_id_in_every_request(&Api::new(&server.address));
        server.wait_for_ledger();
        assert!(server.stop().success());
        fs::write(data.join("dibs.claims-0/00000000000000000000.log.7.torn"), GONE).unwrap();
        let ledger = rusqlite::Connection::open(data.join("ledger.db")).unwrap();
        let free_pages =
            "CREATE TABLE old AS SELECT user_id FROM coupons; PRAGMA secure_delete = OFF; DROP TABLE old";
        ledger.execute_batch(free_pages).unwrap();
        assert!(files_with(data, GONE).contains(&data.join("ledger.db-wal")));

        erase(data, &["--user", GONE], 0);
        assert_eq!(files_with(data, GONE), [] as [PathBuf; 0]);
        let redeemers =
            "SELECT group_concat(redeemed_by) FROM (SELECT redeemed_by FROM coupons ORDER BY rank_no)";
        assert_eq!(ledger.query_row(redeemers, [], |row| row.get::<_, String>(0)).unwrap(), "erased,till");
        expect(&run_dibs(&["audit", "--data", data.to_str().unwrap()]), 0);
    }
}

#[test]
fn every_text_that_keeps_the_id_is_reported() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let (api, kafka, data) = (Api::new(&server.address), server.kafka_address(), server.folder().to_owned());
    let text = format!("for {GONE}");
    for (id, member, value) in
        [("a", "title", json!(text)), ("b", "note", json!(text)), ("c", "labels", json!([GONE]))]
    {
        api.post("/v1/campaigns", &json!({"id": id, "stock": 1, member: value})).expect_status(201);
    }
    let won = api.claim("b", STAYS).expect_status(201);
    api.post(&format!("/v1/coupons/{}/redeem", won["code"].as_str().unwrap()), &json!({"by": GONE}))
        .expect_status(200);
    produce(&kafka, "dibs.claims", &format!("a\tno command {text}\n"));
    produce(&kafka, "intake", &format!("k\t{GONE}\n"));
    produce(&kafka, "orders", &format!("k\t{}\n", json!({"memo": text})));
    produce(&kafka, "orders-dlt", &format!("order-{GONE}\t{{}}\n"));
    wait_until("the dead letter", || {
        files_with(&data, "no command")
            .iter()
            .any(|file| file.starts_with(data.join("dibs.claims-dlt-0")))
            .then_some(())
    });
    assert!(server.stop().success());
    fs::copy(data.join("ledger.db"), data.join("ledger.db.old")).unwrap();

    let report = erase(&data, &["--user", GONE], 1);
    let left = |name: &str| -> u32 {
        let row = report.lines().find(|line| line.split(' ').next() == Some(name));
        row.map_or(0, |row| row.rsplit(' ').next().unwrap().parse().unwrap())
    };
    assert_eq!(left("dibs.claims"), 5, "{report}");
    for file in files_with(&data, GONE) {
        let name = file.strip_prefix(&data).unwrap().iter().next().unwrap().to_str().unwrap();
        let reported = match name.rsplit_once('-') {
            Some((topic, _)) => topic.to_owned(),
            // The ledger has what the log has.
            None if name == "ledger.db" => "dibs.claims".to_owned(),
            None => format!("./{name}"),
        };
        assert!(left(&reported) > 0, "{name}: {report}");
    }
}

#[test]
fn another_spelling_is_pointed_out_and_an_equal_number_is_no_leftover() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1001})).expect_status(201);
    for (user, key) in [("1001", "a"), ("01001", "b"), ("lee", "1001")] {
        api.post_with_key("/v1/campaigns/c/claims", key, &json!({"user": user})).expect_status(201);
    }
    let report = erase(server.folder(), &["--user", "1001"], 0);
    server.wait_until_ready();
    assert!(
        report.contains(r#"Similar ids stay: "01001"."#)
            && report.contains("looks like an id in dibs.claims"),
        "{report}"
    );
}

/// `GONE` has the reservation of `held`, and is first on the waitlist of `full`. `STAYS` waits behind in
/// both.
fn wait_behind_the_user(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({"id": "held", "stock": 1, "waitlist": 5, "hold_seconds": 600}))
        .expect_status(201);
    api.post("/v1/campaigns", &json!({"id": "full", "stock": 1, "waitlist": 5})).expect_status(201);
    for (campaign, user) in
        [("held", GONE), ("held", STAYS), ("full", "winner"), ("full", GONE), ("full", STAYS)]
    {
        assert!(api.claim(campaign, user).status < 300);
    }
}

#[test]
fn the_place_and_the_reservation_of_an_erased_user_go_to_the_next_person() {
    for is_running in [true, false] {
        let folder = tempfile::tempdir().unwrap();
        let mut server = Server::start_in(folder.path(), &[]);
        wait_behind_the_user(&Api::new(&server.address));
        assert!(is_running || server.stop().success());
        assert!(erase(folder.path(), &["--user", GONE], 0).contains("waitlists cancelled: 2."));
        if !is_running {
            server = Server::start_in(folder.path(), &[]);
        }
        let api = Api::new(&server.address);
        server.wait_until_ready();
        api.post("/v1/campaigns/full/claims/winner/cancel", &Value::Null).expect_status(200);
        for campaign in ["held", "full"] {
            assert_eq!(api.claim(campaign, STAYS).expect_status(200)["rank"], 2);
        }
        assert!(server.stop().success());
        assert_eq!(files_with(folder.path(), GONE), [] as [PathBuf; 0]);
        expect(&run_dibs(&["audit", "--data", folder.path().to_str().unwrap()]), 0);
    }
}

#[test]
fn the_retention_period_empties_a_waitlist() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    wait_behind_the_user(&api);
    api.post("/v1/campaigns/full/change", &json!({"closes_at": jiff::Timestamp::now().to_string()}))
        .expect_status(200);
    assert!(erase(server.folder(), &["--after-days", "0"], 0).contains("waitlists cancelled: 2."));
    server.wait_until_ready();
    assert_eq!(api.get("/v1/campaigns/full").expect_status(200)["waitlisted"], 0);
    api.claim("held", STAYS).expect_status(202);
}

#[test]
fn a_reader_of_the_ledger_delays_only_the_removal_of_old_pages() {
    let server = server_with_a_winner(&[]);
    let reader = server.ledger();
    reader.execute_batch("BEGIN").unwrap();
    assert_eq!(
        reader.query_row("SELECT user_id FROM coupons", [], |row| row.get::<_, String>(0)).unwrap(),
        GONE
    );
    assert!(erase(server.folder(), &["--user", GONE], 1).contains("another program reads the file"));
    server.wait_until_ready();
    Api::new(&server.address).claim("c", STAYS).expect_status(201);
    drop(reader);
    wait_until("the old pages are gone", || files_with(server.folder(), GONE).is_empty().then_some(()));
}

#[test]
fn a_server_does_not_pause_for_a_ledger_that_cannot_be_changed() {
    let server = server_with_a_winner(&[]);
    let ledger = server.ledger();
    ledger.execute_batch("ALTER TABLE windows RENAME TO away").unwrap();
    assert!(erase(server.folder(), &["--user", GONE], 3).contains("cannot be changed"));
    assert!(!server.log().contains("pausing"));
}

#[test]
fn an_erasure_with_any_other_ledger_is_no_success() {
    let mut servers = [(); 2].map(|()| server_with_a_winner(&[]));
    Api::new(&servers[0].address).claim("c", "later").expect_status(201);
    for server in &mut servers {
        server.wait_for_ledger();
        server.stop();
    }
    let ledger = servers[1].folder().join("ledger.db");
    let (data, elsewhere) = (servers[0].folder(), tempfile::tempdir().unwrap());
    let [foreign, rebuilt] = [1, 0].map(|index| {
        let file = elsewhere.path().join(format!("{index}.db"));
        let args =
            ["replay", "--data", servers[index].folder().to_str().unwrap(), "--into", file.to_str().unwrap()];
        expect(&run_dibs(&args), 0);
        file
    });
    for (ledger, code) in [(ledger, 2), (foreign, 3), (rebuilt, 1)] {
        erase(data, &["--user", "later", "--ledger", ledger.to_str().unwrap()], code);
    }
}
