//! The shop's own coupon table, in SQLite. The tests of `dibs-ledger` write it in database servers.

use std::fs;

use rusqlite::Connection as Db;
use serde_json::{Value, json};

use crate::support::{
    checks::{Kind, check, see_in},
    commands::{erase, expect_exit, run_json, stderr, stdout},
    contract::Api,
    ledger::{CREATE, SETTINGS, shop},
    server::{ACCEPT_SHARED_STOCK, Server, dibs_command, run_dibs, wait_until},
};

fn wait_for_rows(db: &Db, columns: &str, expected: &str) {
    let sql = format!("SELECT group_concat(concat_ws(' ', {columns}), ', ' ORDER BY id) FROM member_coupon");
    wait_until(expected, || {
        db.query_row(&sql, [], |row| row.get::<_, String>(0)).ok().filter(|rows| rows == expected)
    });
}

fn run(server: &Server, line: &str) -> Value {
    run_json(&[&line.split(' ').collect::<Vec<_>>()[..], &["--json", "--url", &server.url()]].concat())
}

#[test]
fn the_table_follows_the_coupons_and_a_rebuilt_ledger_leaves_it_as_it_is() {
    let folder = tempfile::tempdir().unwrap();
    let (db, file) = shop(folder.path());
    // The first coupon is older than the settings.
    let mut server = Server::start_in(folder.path(), &[]);
    run(&server, r#"campaign create c --stock 9 --valid-until 2090-01-01T00:00:00Z --data {"policy_id":17}"#);
    let first = run(&server, "claim c 1");
    assert_eq!(first["data"], json!({ "policy_id": 17 }));
    server.stop();
    let mut server = Server::start_in(folder.path(), &["--coupon-table", &file]);
    wait_for_rows(&db, "member_id, status, expires_at", "1 ISSUED 2090-01-01 09:00:00.000");
    run(&server, "claim c 2");
    run(&server, &format!("coupon redeem {} --by till", first["code"].as_str().unwrap()));
    run(&server, "campaign change c --valid-until 2091-01-01T00:00:00Z");
    let rows = "1 1 USED 2091-01-01 09:00:00.000, 2 2 ISSUED 2091-01-01 09:00:00.000";
    wait_for_rows(&db, "id, member_id, status, expires_at", rows);
    server.stop();

    db.execute_batch(
        "UPDATE member_coupon SET status = 'USED' WHERE member_id = 2; \
         CREATE TRIGGER same BEFORE UPDATE ON member_coupon BEGIN SELECT RAISE(ABORT, 'changed'); END; \
         DELETE FROM coupons; DELETE FROM campaigns; DELETE FROM campaign_counts; DELETE FROM windows; \
         DELETE FROM outbox; DELETE FROM progress; DELETE FROM log_identity",
    )
    .unwrap();
    let (data, ledger) = (folder.path().to_str().unwrap(), folder.path().join("ledger.db"));
    expect_exit(
        &run_dibs(&["replay", "--data", data, "--into", ledger.to_str().unwrap(), "--coupon-table", &file]),
        0,
    );
    wait_for_rows(&db, "id, status", "1 USED, 2 USED");
    let report = stdout(&run_dibs(&["audit", "--data", data, "--coupon-table", &file]));
    assert!(report.contains("c rank 2: member_coupon: status is USED, the log says ISSUED"), "{report}");
    assert!(report.contains("NOT exact: 1 differences"), "{report}");
    let report = stdout(&run_dibs(&["audit", "--data", data]));
    assert!(report.contains("not compared: the coupon table") && !report.contains("exact"), "{report}");
}

#[test]
fn a_refused_coupon_waits_with_its_reason_across_a_restart_until_the_cause_is_gone() {
    let folder = tempfile::tempdir().unwrap();
    let (db, file) = shop(folder.path());
    let mut server = Server::start_in(folder.path(), &["--coupon-table", &file]);
    db.execute_batch("INSERT INTO policy VALUES (18)").unwrap();
    run(&server, r#"campaign create late --stock 9 --data {"policy_id":18}"#);
    db.execute_batch("DELETE FROM policy WHERE id = 18").unwrap();
    run(&server, r#"campaign create c --stock 9 --data {"policy_id":17}"#);
    let code = run(&server, "claim late 1")["code"].as_str().unwrap().to_owned();
    run(&server, &format!("coupon redeem {code} --by till"));
    run(&server, "claim c 2");
    wait_for_rows(&db, "member_id", "2");
    server.stop();
    let server = Server::start_in(folder.path(), &["--coupon-table", &file]);
    let api = Api::new(&server.address);
    let issuance = || api.claim("late", "1").json()["issuance"].clone();
    wait_until("the refusal is shown", || (issuance()["refused"] == true).then_some(()));
    assert_eq!(issuance()["state"], "pending");
    assert_eq!(api.get("/v1/campaigns/late").json()["issued"], 0);
    let refused = api.get("/v1/ledger").json()["refused"].clone();
    assert!(refused["coupons"][0]["reason"].as_str().unwrap().contains("FOREIGN KEY"), "{refused}");

    db.execute_batch("INSERT INTO policy VALUES (18)").unwrap();
    wait_until("it is issued", || (issuance()["state"] == "issued").then_some(()));
    wait_for_rows(&db, "member_id, status", "2 ISSUED, 1 USED");
    assert_eq!(run(&server, "audit")["named"], json!([]));
}

#[test]
fn data_that_breaks_a_foreign_key_is_rejected_at_a_write_and_at_publication() {
    let folder = tempfile::tempdir().unwrap();
    let (db, file) = shop(folder.path());
    let server = Server::start_in(folder.path(), &["--coupon-table", &file]);
    let api = Api::new(&server.address);
    let policy = |id: u64| json!({"policy_id": id});

    let wrong = json!({"id": "c", "stock": 9, "data": policy(71)});
    let problem = api.post("/v1/campaigns", &wrong).expect_status(422);
    assert_eq!(problem["field"], "data");
    assert!(problem["detail"].as_str().unwrap().contains("policy has no row with id = 71"), "{problem}");
    api.post("/v1/campaigns/c/apply", &wrong).expect_status(422);
    let seen = see_in(&problem.to_string(), Kind::ParentMissing);

    // A draft can wait for its policy.
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9, "data": policy(71), "draft": true}))
        .expect_status(201);
    api.post("/v1/campaigns/c/publish", &Value::Null).expect_status(422);
    db.execute_batch("INSERT INTO policy VALUES (71)").unwrap();
    seen.ends_in(&api.post("/v1/campaigns/c/publish", &Value::Null).expect_status(200).to_string());

    // Without its policy, the campaign stays editable, but takes no other wrong one.
    db.execute_batch("DELETE FROM policy WHERE id = 71").unwrap();
    assert_eq!(check(&server, "c", Kind::ParentMissing)["severity"], "critical");
    for (change, status) in
        [(json!({"title": "t"}), 200), (json!({"data": policy(72)}), 422), (json!({"data": policy(17)}), 200)]
    {
        api.post("/v1/campaigns/c/change", &change).expect_status(status);
    }
    assert!(check(&server, "c", Kind::ParentMissing).is_null());
}

#[test]
fn a_server_does_not_start_with_settings_that_do_not_fit_the_table() {
    let folder = tempfile::tempdir().unwrap();
    let (_, file) = shop(folder.path());
    for (old, new, message) in [
        ("time_zone = \"Asia/Seoul\"", "", "without a zone"),
        ("issued_at = \"claimed_at\"", "", "issued_at is NOT NULL and has no default"),
        ("expires_at =", "ends_at =", "no column ends_at"),
        ("\"valid_until\"", "\"user\"", "has the type datetime"),
        (", \"policy_id\"]", "]", "key must identify one coupon"),
    ] {
        fs::write(&file, SETTINGS.replace(old, new)).unwrap();
        let data = folder.path().to_str().unwrap();
        let output = run_dibs(&["serve", "--data", data, "--listen", "127.0.0.1:0", "--coupon-table", &file]);
        assert!(!output.status.success() && stderr(&output).contains(message), "{output:?}");
    }
}

/// Claims a coupon of the campaign `c`, and returns its code.
fn claim(server: &Server, user: u32) -> String {
    run(server, &format!("claim c {user}"))["code"].as_str().unwrap().to_owned()
}

/// Waits until the ledger has everything, also the coupons that have waited. Then it and the table must equal
/// the log.
fn expect_exact(server: &Server, db: &Db) {
    wait_until("nothing waits", || {
        let is_current = Api::new(&server.address).get("/v1/ledger").json()["records_behind"] == 0;
        (is_current && waiting(db) == 0).then_some(())
    });
    let audit = run(server, "audit");
    assert_eq!((&audit["exact"], &audit["named"]), (&json!(true), &json!([])), "{audit}");
}

fn waiting(db: &Db) -> u64 {
    db.query_row("SELECT count(*) FROM waiting_coupons", [], |row| row.get(0)).unwrap()
}

#[test]
fn an_erasure_leaves_the_table_as_it_is_and_a_removed_member_does_not_return() {
    let folder = tempfile::tempdir().unwrap();
    let (db, file) = shop(folder.path());
    let server = Server::start_in(folder.path(), &["--coupon-table", &file]);
    run(&server, CREATE);
    let codes = [1, 2, 3].map(|user| claim(&server, user));
    wait_for_rows(&db, "member_id", "1, 2, 3");
    erase(folder.path(), &["--user", "1", "--user", "2"], 0);
    db.execute_batch("DELETE FROM member_coupon WHERE member_id = 1").unwrap();
    run(&server, &format!("coupon redeem {} --by till", codes[0]));
    run(&server, "campaign change c --valid-until 2090-01-01T00:00:00Z");
    claim(&server, 4);
    expect_exact(&server, &db);
    wait_for_rows(
        &db,
        "member_id, status, date(expires_at)",
        "2 ISSUED 2080-01-01, 3 ISSUED 2090-01-01, 4 ISSUED 2090-01-01",
    );
}

#[test]
fn the_row_of_an_erased_winner_follows_its_coupon_if_the_key_has_no_user() {
    let folder = tempfile::tempdir().unwrap();
    let (db, file) = shop(folder.path());
    db.execute_batch("ALTER TABLE member_coupon ADD code TEXT; ALTER TABLE member_coupon ADD used_by BIGINT")
        .unwrap();
    let settings = SETTINGS.replace(r#""member_id", "policy_id""#, r#""code""#);
    fs::write(&file, settings + "code = 'code'\nused_by = 'redeemed_by'").unwrap();
    let server = Server::start_in(folder.path(), &["--coupon-table", &file]);
    run(&server, CREATE);
    let codes = [1, 2, 3].map(|user| claim(&server, user));
    run(&server, &format!("coupon redeem {} --by 2", codes[1]));
    wait_for_rows(&db, "member_id, used_by", "1, 2 2, 3");
    erase(folder.path(), &["--user", "1", "--user", "2", "--user", "3"], 0);
    db.execute_batch("DELETE FROM member_coupon WHERE member_id = 3").unwrap();
    run(&server, &format!("coupon redeem {} --by 900", codes[0]));
    run(&server, "campaign change c --valid-until 2090-01-01T00:00:00Z");
    expect_exact(&server, &db);
    wait_for_rows(
        &db,
        "member_id, status, used_by, date(expires_at)",
        "1 USED 900 2090-01-01, 2 USED 2 2090-01-01",
    );
}

/// A server and its copy, which share the ledger with the shop's table.
struct Standby {
    folder: tempfile::TempDir,
    db: Db,
    file: String,
}

impl Standby {
    /// Starts the first server, with the campaign `c`.
    fn new() -> (Standby, Server) {
        let folder = tempfile::tempdir().unwrap();
        let (db, file) = shop(folder.path());
        let standby = Standby { folder, db, file };
        let first = standby.start("first");
        run(&first, CREATE);
        (standby, first)
    }

    fn start(&self, name: &str) -> Server {
        let ledger = self.folder.path().join("ledger.db");
        let args =
            ["--ledger", ledger.to_str().unwrap(), "--coupon-table", &self.file, "--missing-wins", "0"];
        Server::start_in(&self.folder.path().join(name), &args)
    }

    fn copy(&self, first: &Server) {
        let copy = self.folder.path().join("copy");
        fs::create_dir(&copy).unwrap();
        let [data, copy] = [first.folder(), &copy].map(|path| path.to_str().unwrap());
        expect_exit(&run_dibs(&["backup", "--data", data, "--to", copy]), 0);
    }

    fn take_over(&self, first: Server) -> Server {
        drop(first);
        // As an earlier release leaves it. Only then a take-over writes rows again.
        self.db.execute_batch("DELETE FROM log_tail").unwrap();
        self.start("copy")
    }
}

#[test]
fn a_take_over_changes_no_row_of_the_table() {
    let (standby, first) = Standby::new();
    let (db, early) = (&standby.db, claim(&first, 1));
    standby.copy(&first);
    let lost = [2, 3].map(|user| claim(&first, user));
    for code in [&early, &lost[0]] {
        run(&first, &format!("coupon redeem {code} --by till"));
    }
    run(&first, r#"campaign create newer --stock 9 --data {"policy_id":17} --accept key_shared,rows_exist"#);
    run(&first, "claim newer 4");
    wait_for_rows(db, "id, member_id, status", "1 1 USED, 2 2 USED, 3 3 ISSUED, 4 4 ISSUED");
    let same = "CREATE TRIGGER same BEFORE UPDATE ON member_coupon BEGIN SELECT RAISE(ABORT, 'changed'); END";
    db.execute_batch(same).unwrap();

    let second = standby.take_over(first);
    expect_exact(&second, db);
    db.execute_batch("DROP TRIGGER same").unwrap();
    run(&second, &format!("coupon redeem {} --by till", lost[1]));
    claim(&second, 5);
    wait_for_rows(db, "id, member_id, status", "1 1 USED, 2 2 USED, 3 3 USED, 4 4 ISSUED, 5 5 ISSUED");
}

#[test]
fn a_coupon_that_the_ledger_refuses_in_a_take_over_waits() {
    let (standby, first) = Standby::new();
    let db = &standby.db;
    claim(&first, 1);
    standby.copy(&first);
    claim(&first, 2);
    wait_for_rows(db, "member_id", "1, 2");
    // An erasure after the copy makes the row differ, so the take-over writes it again.
    erase(first.folder(), &["--user", "1"], 0);
    first.wait_until_ready();
    db.execute_batch(
        "CREATE TRIGGER once BEFORE INSERT ON coupons WHEN new.rank_no = 1 BEGIN SELECT RAISE(ABORT, 'not again'); END",
    )
    .unwrap();

    let second = standby.take_over(first);
    wait_until("only the refused coupon waits", || (waiting(db) == 1).then_some(()));
    db.execute_batch("DROP TRIGGER once").unwrap();
    expect_exact(&second, db);
}

#[test]
fn a_take_over_keeps_the_lost_redemption_of_a_coupon_that_waits() {
    let (standby, first) = Standby::new();
    let (db, code) = (&standby.db, claim(&first, 1));
    standby.copy(&first);
    run(&first, &format!("coupon redeem {code} --by till"));
    wait_for_rows(db, "status", "USED");
    let used =
        "CREATE TRIGGER used BEFORE UPDATE ON member_coupon BEGIN SELECT RAISE(ABORT, 'it is used'); END";
    db.execute_batch(used).unwrap();
    run(&first, "campaign change c --valid-until 2090-01-01T00:00:00Z");
    let refused = "SELECT 1 FROM waiting_coupons WHERE rank_no = 1";
    wait_until("the new end is refused", || db.query_row(refused, [], |_| Ok(())).ok());

    let second = standby.take_over(first);
    let again =
        Api::new(&second.address).post(&format!("/v1/coupons/{code}/redeem"), &json!({ "by": "other" }));
    again.expect_problem(409, "already_redeemed");
    db.execute_batch("DROP TRIGGER used").unwrap();
    expect_exact(&second, db);
}

#[test]
fn a_key_with_round_and_choice_gives_a_user_a_row_for_each_and_never_merges_two_coupons() {
    let folder = tempfile::tempdir().unwrap();
    let (db, file) = shop(folder.path());
    db.execute_batch("INSERT INTO policy VALUES (18); ALTER TABLE member_coupon ADD day INT; ALTER TABLE member_coupon ADD units INT").unwrap();
    let settings = SETTINGS
        .replace("data.policy_id", "choice.policy")
        .replace(r#""policy_id"]"#, r#""policy_id", "day"]"#);
    fs::write(&file, settings + "day = 'round'\nunits = 'quantity'").unwrap();

    // With the table, Dibs would reject this campaign.
    let mut server = Server::start_in(folder.path(), &[ACCEPT_SHARED_STOCK]);
    let options = r#"--rounds {"every_seconds":86400} --choices {"policy":[17,18]} --max-quantity 2 --per-user-limit 9"#;
    run(&server, &format!("campaign create c --stock 9 {options}"));
    server.stop();

    let server = Server::start_in(folder.path(), &["--coupon-table", &file]);
    for claim in ["--choice policy=17 --quantity 2", "--choice policy=18", "--choice policy=17"] {
        run(&server, &format!("claim c 1 {claim}"));
    }
    wait_until("the third coupon waits", || (waiting(&db) == 1).then_some(()));
    wait_for_rows(&db, "member_id, policy_id, day, units", "1 17 1 2, 1 18 1 1");
}

#[test]
fn data_that_does_not_fit_the_table_and_an_empty_variable_are_refused_before_anybody_wins() {
    let folder = tempfile::tempdir().unwrap();
    let (db, file) = shop(folder.path());
    let mut server = Server::start_in(folder.path(), &["--coupon-table", &file]);
    run(&server, r#"campaign create c --stock 9 --data {"policy_id":17}"#);
    claim(&server, 1);
    wait_for_rows(&db, "member_id", "1");
    for (data, reason) in [
        (json!({"policyId": 17}), "needs the field policy_id"),
        (json!({"policy_id": "abc"}), "needs a number"),
    ] {
        let answer =
            Api::new(&server.address).post("/v1/campaigns", &json!({"id": "d", "stock": 1, "data": data}));
        assert!(
            answer.expect_problem(422, "invalid_request")["detail"].as_str().unwrap().contains(reason),
            "{}",
            answer.text()
        );
    }
    server.stop();
    let mut serve = dibs_command(&["serve", "--print-config", "--data", folder.path().to_str().unwrap()]);
    assert!(
        expect_exit(&serve.env("DIBS_COUPON_TABLE", "").output().unwrap(), 2)
            .contains("your coupon table would get no more rows")
    );
}

#[test]
fn a_test_clock_never_writes_into_a_table_with_rows_of_others() {
    let (folder, data) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let ((db, settings), ledger) = (shop(folder.path()), folder.path().join("ledger.db"));
    let args = ["--test-clock", "--coupon-table", &settings, "--ledger", ledger.to_str().unwrap()];
    db.execute_batch("INSERT INTO member_coupon VALUES (1, 4711, 17, 'ISSUED', '2026-07-01', NULL)").unwrap();
    assert!(crate::support::commands::refused_start(data.path(), &args).contains("has rows"));
    assert_eq!(data.path().read_dir().unwrap().count(), 0);
    db.execute_batch("DELETE FROM member_coupon").unwrap();
    let server = Server::start_in(data.path(), &args);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "data": {"policy_id": 17}})).expect_status(201);
    api.claim("c", "4711").expect_status(201);
    api.advance(0);
    drop(server);
    Api::new(&Server::start_in(data.path(), &args).address).get("/v1/campaigns/c").expect_status(200);
    // The used folder meets another shop.
    let other = tempfile::tempdir().unwrap();
    let db = shop(other.path()).0;
    db.execute_batch("INSERT INTO member_coupon VALUES (9, 7, 17, 'USED', '2026-07-01', NULL)").unwrap();
    let ledger = other.path().join("ledger.db").display().to_string();
    assert!(
        crate::support::commands::refused_start(data.path(), &[&args[..4], &[&ledger]].concat())
            .contains("has rows")
    );
    let replay =
        ["replay", "--data", data.path().to_str().unwrap(), "--into", &ledger, "--coupon-table", &settings];
    assert!(stderr(&run_dibs(&replay)).contains("has rows"));
}
