//! Tests of the audit: with a manipulated ledger, and while the server writes to the ledger.

use std::{
    collections::VecDeque,
    sync::atomic::{AtomicBool, Ordering},
};

use rusqlite::Connection as Db;
use serde_json::{Value, json};

use crate::support::{
    commands::{back_up, expect_exit, run_json, stdout},
    contract::Api,
    folders::fill_data_folder,
    http::Connection,
    ledger::wait_for_exact_ledger,
    server::{Server, run_dibs, wait_until},
};

/// Manipulations of a ledger: the SQL statement, the number of differences it causes, and texts from their
/// descriptions.
const MANIPULATIONS: &[(&str, u64, &[&str])] = &[
    ("DELETE FROM coupons WHERE rank_no = 3", 1, &["c rank 3", "u-3", "no row"]),
    (
        "UPDATE coupons SET code = 'FORGED' WHERE rank_no = 3",
        1,
        &["c rank 3: log: code ", "ledger: code FORGED"],
    ),
    ("UPDATE coupons SET rank_no = 9 WHERE rank_no = 3", 2, &["c rank 3", "c rank 9", "no such win"]),
    ("UPDATE coupons SET user_id = 'thief' WHERE rank_no = 3", 1, &["c rank 3", "thief"]),
    (
        "UPDATE coupons SET status = 'issued', redeemed_by = NULL, redeemed_at = NULL WHERE rank_no = 1",
        1,
        &["c rank 1"],
    ),
    (
        "UPDATE coupons SET redeemed_by = 'till 8' WHERE rank_no = 1",
        1,
        &["c rank 1: log: redeemed by ", "till 7", "till 8"],
    ),
    ("UPDATE coupons SET status = 'issued' WHERE rank_no = 2", 1, &["c rank 2"]),
    ("UPDATE coupons SET claimed_at = claimed_at + 1 WHERE rank_no = 3", 1, &["c rank 3"]),
    (
        "INSERT INTO coupons SELECT campaign_id, 6, 'thief', 'X', status, log_partition, 99, claimed_at, NULL, NULL, NULL, \
         NULL, NULL, NULL, NULL, NULL FROM coupons WHERE rank_no = 3",
        1,
        &["c rank 6", "thief", "no such win"],
    ),
    (
        "INSERT INTO campaigns SELECT 'forged', title, stock, state, opens_at, closes_at, log_partition, \
         created_offset, NULL, 0, NULL FROM campaigns WHERE campaign_id = 'c'",
        1,
        &["forged", "the log does not"],
    ),
    (
        "INSERT INTO coupons SELECT 'ghost', 1, 'thief', 'X', status, log_partition, 99, claimed_at, NULL, NULL, NULL, \
         NULL, NULL, NULL, NULL, NULL FROM coupons WHERE rank_no = 3",
        1,
        &["ghost rank 1", "thief", "no such win"],
    ),
    ("UPDATE campaigns SET stock = 5", 1, &["c: log: stock 10; ledger: stock 5"]),
    ("UPDATE campaigns SET state = 'closed', title = 'x'", 1, &["state active", "state closed", "x"]),
    ("UPDATE campaigns SET closes_at = 0", 1, &["closes at never", "1970-01-01T00:00:00.000Z"]),
    ("DELETE FROM campaigns", 1, &["the log has this campaign, the ledger does not"]),
    ("UPDATE campaign_counts SET redeemed = 0", 1, &["coupons redeemed 1", "coupons redeemed 0"]),
    (
        "UPDATE outbox SET payload = replace(payload, 'u-3', 'thief') WHERE aggregateid = 'u-3'",
        1,
        &["outbox: issued of u-3", "thief"],
    ),
    (
        "INSERT INTO outbox SELECT replace(id, '-9-', '-a-'), aggregatetype, aggregateid, type, payload \
         FROM outbox WHERE aggregateid = 'u-3'",
        1,
        &["outbox: the ledger has issued of u-3, the log has no such event"],
    ),
    ("UPDATE windows SET hash = hash + 1", 1, &["window of partition 0 from offset 0", "checksum"]),
    ("UPDATE windows SET coupons = 4", 1, &["log: 5 coupons", "ledger: 4 coupons"]),
    ("DELETE FROM windows", 1, &["window of partition 0 from offset 0", "no row"]),
    ("UPDATE progress SET next_offset = 1000", 1, &["up to offset 1000, the log ends at 8"]),
];

#[test]
fn audit_reports_every_change_to_the_ledger() {
    let folder = tempfile::tempdir().unwrap();
    fill_data_folder(folder.path());
    let data = folder.path().to_str().unwrap();
    let ledger = folder.path().join("ledger.db");
    let good = run_json(&["audit", "--json", "--data", data]);
    assert_eq!((&good["rows"], &good["differences"]), (&json!(5), &json!(0)));
    let all = "SELECT count(*) FROM coupons";
    for (sql, differences, names) in MANIPULATIONS {
        let db = Db::open(&ledger).unwrap();
        db.query_row(all, [], |row| row.get::<_, i64>(0)).unwrap();
        let copy = folder.path().join("tampered.db");
        let _ = std::fs::remove_file(&copy);
        db.execute("VACUUM INTO ?1", [copy.to_str().unwrap()]).unwrap();
        assert!(Db::open(&copy).unwrap().execute(sql, []).unwrap() > 0, "{sql}");
        let output = run_dibs(&["audit", "--json", "--data", data, "--ledger", copy.to_str().unwrap()]);
        expect_exit(&output, 1);
        let found: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(
            (&found["exact"], &found["differences"]),
            (&json!(false), &json!(differences)),
            "{sql}: {found}"
        );
        for name in *names {
            assert!(found["named"].to_string().contains(name), "{sql}: {name}: {found}");
        }
        let words = run_dibs(&["audit", "--data", data, "--ledger", copy.to_str().unwrap()]);
        expect_exit(&words, 1);
        assert!(!stdout(&words).contains("Some(") && !stdout(&words).contains("\\\""), "{}", stdout(&words));
        assert!(
            stdout(&words).contains(names[0]) && stdout(&words).contains("NOT exact"),
            "{}",
            stdout(&words)
        );
    }
    // The audit of a running server reports the same difference.
    Db::open(&ledger).unwrap().execute("DELETE FROM coupons WHERE rank_no = 4", []).unwrap();
    let server = Server::start_in(folder.path(), &[]);
    let output = run_dibs(&["audit", "--url", &server.url()]);
    expect_exit(&output, 1);
    assert!(
        stdout(&output).contains("c rank 4: the log has u-4, the ledger has no row"),
        "{}",
        stdout(&output)
    );
}

/// Each statement brings the rows beyond one limit.
const EXCESSES: [(&str, &str); 4] = [
    ("status = 'issued' WHERE rank_no = 1", "c rank 4: its row exceeds the stock"),
    ("user_id = 'lee' WHERE rank_no = 3", "c rank 3: its row exceeds per_user_limit"),
    (
        "choice = (SELECT choice FROM coupons WHERE rank_no = 2) WHERE rank_no = 4",
        "c rank 4: its row exceeds the limit per store",
    ),
    ("status = 'issued' WHERE rank_no = 1", "c rank 2: its row exceeds the limit per device"),
];

#[test]
fn audit_counts_the_rows_against_every_limit() {
    let folder = tempfile::tempdir().unwrap();
    let mut server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    let campaign = json!({
        "id": "c", "stock": 3, "per_user_limit": 1, "claim_again_after_cancel": true, "choices": {"store": ["a", "b"]},
        "limits": [{"per": ["store"], "max": 2}, {"per": ["device"], "max": 1}],
    });
    api.post("/v1/campaigns", &campaign).expect_status(201);
    for (user, store, device) in [("kim", "b", "1"), ("lee", "a", "1"), ("cho", "a", "2"), ("han", "b", "3")]
    {
        let params = json!({"user": user, "choice": {"store": store}, "facts": {"device": device}});
        api.post("/v1/campaigns/c/claims", &params).expect_status(201);
        if user == "kim" {
            api.post("/v1/campaigns/c/claims/kim/cancel", &json!({})).expect_status(200);
        }
    }
    wait_for_exact_ledger(&api);
    server.stop();
    for (number, (change, named)) in EXCESSES.into_iter().enumerate() {
        let copy = folder.path().join(format!("{number}.db")).to_str().unwrap().to_owned();
        Db::open(folder.path().join("ledger.db")).unwrap().execute("VACUUM INTO ?1", [&copy]).unwrap();
        Db::open(&copy).unwrap().execute(&format!("UPDATE coupons SET {change}"), []).unwrap();
        let output = run_dibs(&["audit", "--data", folder.path().to_str().unwrap(), "--ledger", &copy]);
        expect_exit(&output, 1);
        assert!(stdout(&output).contains(named), "{named}: {}", stdout(&output));
    }
}

#[test]
fn audit_names_a_limit_that_a_recovered_win_exceeds() {
    let (first, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let (api, copy) = (Api::new(&first.address), folder.path().join("copy"));
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    back_up(&first, &copy);
    let lost = api.claim("c", "kim").expect_status(201);
    let standby = Server::start_in(&copy, &["--missing-wins", "1"]);
    let api = Api::new(&standby.address);
    wait_until("kim wins again", || (api.claim("c", "kim").status == 201).then_some(()));
    api.post("/v1/take-over/receipts", &json!({"receipts": [lost["receipt"]]})).expect_status(200);
    wait_for_exact_ledger(&api);
    let output = run_dibs(&["audit", "--url", &standby.url()]);
    expect_exit(&output, 0);
    let report = stdout(&output);
    assert!(report.contains("exceeds per_user_limit") && !report.contains("exact"), "{report}");
}

/// Claims, redemptions and cancellations during an audit are not reported as differences.
#[test]
fn audit_finds_no_difference_while_claims_are_written() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1_000_000})).expect_status(201);
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for thread in 0..2 {
            let (stop, address) = (&stop, &server.address);
            scope.spawn(move || {
                let mut connection = Connection::open(address);
                let mut post = |path: &str, body: Value| {
                    connection.request("POST", path, &[], body.to_string().as_bytes()).json()
                };
                let mut codes = VecDeque::new();
                for i in 0.. {
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let user = format!("{thread}-{i}");
                    let win = post("/v1/campaigns/c/claims", json!({ "user": user }));
                    codes.push_back(win["code"].as_str().unwrap().to_owned());
                    match i % 3 {
                        0 => drop(post(&format!("/v1/campaigns/c/claims/{user}/cancel"), json!({}))),
                        1 if codes.len() > 200 => {
                            let code = codes.pop_front().unwrap();
                            post(&format!("/v1/coupons/{code}/redeem"), json!({"by": "till"}));
                        }
                        _ => {}
                    }
                }
            });
        }
        let audits: Vec<_> = (0..10).map(|_| api.post("/v1/audit", &json!({}))).collect();
        stop.store(true, Ordering::Relaxed);
        for audit in audits {
            let found = audit.expect_status(200);
            assert_eq!(found["differences"], 0, "{found}");
        }
    });
}
