//! The shop's own coupon table, in SQLite. The tests of `dibs-ledger` write it in database servers.

use std::{fs, path::Path};

use rusqlite::Connection as Db;
use serde_json::{Value, json};

use crate::{
    cli::{expect_exit, run_json, stderr, stdout},
    contract::Api,
    server::{Server, run_dibs, wait_until},
};

const SETTINGS: &str = r#"
table = "member_coupon"
key = ["member_id", "policy_id"]
time_zone = "Asia/Seoul"
[columns]
member_id = "user"
policy_id = "data.policy_id"
status = { issued = "ISSUED", redeemed = "USED", cancelled = "CANCELLED" }
issued_at = "claimed_at"
expires_at = "valid_until"
"#;

/// Creates the shop's tables in the ledger's file. Returns the path of the settings.
fn shop(folder: &Path) -> (Db, String) {
    let db = Db::open(folder.join("ledger.db")).unwrap();
    db.execute_batch(
        "CREATE TABLE policy (id INTEGER PRIMARY KEY); INSERT INTO policy VALUES (17); \
         CREATE TABLE member_coupon (id INTEGER PRIMARY KEY, member_id BIGINT NOT NULL, policy_id BIGINT NOT NULL \
         REFERENCES policy, status TEXT NOT NULL, issued_at DATETIME NOT NULL, expires_at DATETIME)",
    )
    .unwrap();
    let file = folder.join("table.toml");
    fs::write(&file, SETTINGS).unwrap();
    (db, file.to_str().unwrap().to_owned())
}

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
}

#[test]
fn a_refused_coupon_waits_with_its_reason_across_a_restart_until_the_cause_is_gone() {
    let folder = tempfile::tempdir().unwrap();
    let (db, file) = shop(folder.path());
    let mut server = Server::start_in(folder.path(), &["--coupon-table", &file]);
    run(&server, r#"campaign create late --stock 9 --data {"policy_id":18}"#);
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
