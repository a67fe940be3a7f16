//! A server that starts on a copy, and ledgers that belong to another log.

use std::{fs, path::Path};

use serde_json::{Value, json};

use crate::{
    contract::{Api, Coverage},
    server::{ADMIN_KEY, Server, dibs_command, run_dibs, wait_until},
};

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

pub(crate) fn back_up(server: &Server, to: &Path) {
    fs::create_dir(to).unwrap();
    assert!(run_dibs(&["backup", "--data", text(server.folder()), "--to", text(to)]).status.success());
}

/// Starts a server with a campaign `c`, in which `early` has won.
fn start_first(args: &[&str], stock: u64) -> Server {
    let server = Server::start(args);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({ "id": "c", "stock": stock })).expect_status(201);
    api.claim("c", "early").expect_status(201);
    server
}

pub(crate) fn wait_for_exact_ledger(api: &Api<'_>) -> Value {
    wait_until("all coupons are written", || {
        let audit = api.post("/v1/audit", &Value::Null).expect_status(200);
        assert_eq!(audit["exact"], true, "{audit}");
        (audit["not_yet_issued"] == 0).then_some(audit)
    })
}

/// The message of a server that refuses to start.
fn refusal(data: &Path, ledger: &Path) -> String {
    // A server that does not refuse fails at this port, and does not run for ever.
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let output = run_dibs(&["serve", "--listen", &address, "--data", text(data), "--ledger", text(ledger)]);
    assert_eq!(output.status.code(), Some(3));
    String::from_utf8(output.stderr).unwrap()
}

fn epoch(ledger: &Path) -> u64 {
    rusqlite::Connection::open(ledger)
        .unwrap()
        .query_row("SELECT epoch FROM progress", [], |row| row.get(0))
        .unwrap()
}

/// A standby waits, takes back the wins of receipts, and sells only what a person lets it sell.
pub(crate) fn check_standby(coverage: &Coverage) {
    let (first, folder) = (start_first(&[], 4), tempfile::tempdir().unwrap());
    let copy = folder.path().join("copy");
    back_up(&first, &copy);
    let lost =
        ["kim", "lee", "park"].map(|user| Api::new(&first.address).claim("c", user).expect_status(201));
    drop(first);

    let server = Server::start_in(&copy, &["--admin-key", ADMIN_KEY]);
    let api = Api::with_coverage(&server.address, coverage);
    assert_eq!(api.claim("c", "late").json()["verdict"], "paused");
    assert!(api.get("/metrics").text().contains("\ndibs_restore_waiting_campaigns 1\n"));
    let shown = api.get_as_admin("/v1/take-over").expect_status(200);
    assert_eq!(
        shown["campaigns"],
        json!([{ "id": "c", "waits": true, "may_be_missing": 3, "withheld": 0, "missing_codes": 0 }])
    );
    let resume = |body: Value| api.post("/v1/campaigns/c/resume", &body);
    assert_eq!(resume(Value::Null).expect_problem(409, "wins_may_be_missing")["may_be_missing"], 3);
    resume(json!({ "missing_wins": -1 })).expect_problem(422, "invalid_request");

    api.post("/v1/take-over/receipts", &json!({})).expect_problem(422, "invalid_request");
    let send = |wins: &[Value], restock: bool| {
        let receipts: Vec<_> = wins.iter().map(|win| &win["receipt"]).collect();
        let body = api
            .post("/v1/take-over/receipts", &json!({ "receipts": receipts, "restock": restock }))
            .expect_status(200);
        body["receipts"].as_array().unwrap().iter().map(|shown| shown["outcome"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(
        send(&[lost[0].clone(), lost[0].clone(), json!({ "receipt": "x" })], false),
        ["recovered", "known", "invalid"]
    );
    assert_eq!(api.claim("c", "kim").expect_status(200)["code"], lost[0]["code"]);
    assert_eq!(resume(json!({ "missing_wins": 1 })).expect_status(200)["remaining"], 1);
    let late = api.claim("c", "late").expect_status(201);
    assert!(lost.iter().all(|win| win["code"] != late["code"] && win["rank"] != late["rank"]), "{late}");
    assert_eq!(api.claim("c", "later").json()["verdict"], "sold_out");
    assert_eq!(send(&lost[1..], false), ["recovered", "sold_out"]);
    assert_eq!(send(&lost[1..], true), ["known", "recovered"]);

    let code = |win: &Value| win["code"].as_str().unwrap().to_owned();
    for win in [&lost[2], &late] {
        let redeemed = api.post(&format!("/v1/coupons/{}/redeem", code(win)), &json!({ "by": "till" }));
        assert_eq!(redeemed.expect_status(200)["user"], win["user"]);
    }
    let listed = api.get_as_admin("/v1/campaigns/c/coupons?after=3&limit=2").expect_status(200);
    assert_eq!(
        listed["coupons"].as_array().unwrap().iter().map(code).collect::<Vec<_>>(),
        [code(&lost[2]), code(&late)]
    );
    api.get_as_admin("/v1/campaigns/c/changes").expect_status(200);
    api.get_as_admin("/v1/actions").expect_status(200);
    assert_eq!(wait_for_exact_ledger(&api)["coupons"], 5);
    drop(server);
    assert!(run_dibs(&["erase", "--data", text(&copy), "--user", "park"]).status.success());
    assert!(run_dibs(&["audit", "--data", text(&copy)]).status.success());
}

#[test]
fn a_standby_takes_back_what_a_shared_ledger_knows() {
    let folder = tempfile::tempdir().unwrap();
    let (copy, ledger) = (folder.path().join("copy"), folder.path().join("shared.db"));
    let mut first = start_first(&["--ledger", text(&ledger)], 3);
    let api = Api::new(&first.address);
    let has_backup = || api.get("/metrics").text().contains("\ndibs_backup_age_seconds ");
    assert!(!has_backup());
    back_up(&first, &copy);
    assert!(has_backup());
    // A dry run leaves it a copy.
    assert!(
        run_dibs(&[
            "erase",
            "--data",
            text(&copy),
            "--user",
            "early",
            "--dry-run",
            "--ledger",
            text(&ledger)
        ])
        .status
        .success()
    );
    assert!(dibs_backup::is_copy(&copy));
    api.post("/v1/campaigns", &json!({ "id": "newer", "stock": 3 })).expect_status(201);
    let lost = ["c", "newer"].map(|campaign| api.claim(campaign, "kim").expect_status(201));
    let redeem = format!("/v1/coupons/{}/redeem", lost[0]["code"].as_str().unwrap());
    api.post(&redeem, &json!({ "by": "till 1" })).expect_status(200);
    wait_until("the ledger has everything", || {
        (api.get("/v1/ledger").json()["records_behind"] == 0).then_some(())
    });

    let second = Server::start_in(&copy, &["--ledger", text(&ledger), "--missing-wins", "0"]);
    let api = Api::new(&second.address);
    api.post(&redeem, &json!({ "by": "till 2" })).expect_problem(409, "already_redeemed");
    assert_eq!(api.claim("newer", "kim").expect_status(200)["code"], lost[1]["code"]);
    assert_eq!(api.claim("newer", "lee").json()["verdict"], "closed");
    api.claim("c", "lee").expect_status(201);
    assert_eq!(api.claim("c", "park").json()["verdict"], "sold_out");
    assert_eq!(wait_for_exact_ledger(&api)["rows"], 4);

    // The first server was not dead. It must neither sell on nor come back.
    assert_eq!(first.wait().code(), Some(3), "{}", first.log());
    let away = "postgres://dibs@127.0.0.1:1/shop";
    for ledger in [Path::new(away), &ledger, Path::new(away)] {
        assert!(refusal(first.folder(), ledger).contains("another server has taken over"));
    }
    let new = folder.path().join("new.db");
    for ledger in [text(&new), away] {
        Server::start_in(first.folder(), &["--ledger", ledger]).stop();
    }
}

#[test]
fn the_ledger_of_another_installation_is_refused_and_keeps_its_issuer() {
    let folder = tempfile::tempdir().unwrap();
    let ledger = folder.path().join("production.db");
    let mut staging = start_first(&[], 9);
    Api::new(&staging.address).claim("c", "tester").expect_status(201);
    staging.stop();
    let mut production = start_first(&["--ledger", text(&ledger)], 9);
    production.stop();
    let before = epoch(&ledger);
    assert!(refusal(staging.folder(), &ledger).contains("belongs to another installation"));
    // As the migration leaves the ledger of an earlier release.
    let unname = "DELETE FROM log_identity";
    rusqlite::Connection::open(&ledger).unwrap().execute_batch(unname).unwrap();
    assert!(refusal(staging.folder(), &ledger).contains("written from another log"));
    assert_eq!(epoch(&ledger), before);
    Server::start_in(production.folder(), &["--ledger", text(&ledger)]).stop();
    assert!(refusal(staging.folder(), &ledger).contains("belongs to another installation"));
}

#[test]
fn a_snapshot_of_the_disk_continues_only_when_it_is_declared() {
    let folder = tempfile::tempdir().unwrap();
    let (snapshot, ledger) = (folder.path().join("snapshot"), folder.path().join("shared.db"));
    let mut first = start_first(&["--ledger", text(&ledger)], 3);
    first.stop();
    assert!(
        std::process::Command::new("cp")
            .arg("-a")
            .args([first.folder(), &snapshot])
            .status()
            .unwrap()
            .success()
    );
    let mut again = Server::start_in(first.folder(), &["--ledger", text(&ledger)]);
    let lost = Api::new(&again.address).claim("c", "kim").expect_status(201);
    again.stop();

    assert!(refusal(&snapshot, &ledger).contains("dibs take-over declare"));
    assert!(
        dibs_command(&["take-over", "declare", "--data", text(&snapshot)]).output().unwrap().status.success()
    );
    let server = Server::start_in(&snapshot, &["--ledger", text(&ledger)]);
    let api = Api::new(&server.address);
    assert_eq!(api.claim("c", "kim").expect_status(200)["code"], lost["code"]);
    assert_eq!(api.claim("c", "lee").json()["verdict"], "paused");
}

#[test]
fn an_empty_folder_does_not_adopt_the_ledger_of_an_earlier_release() {
    let folder = tempfile::tempdir().unwrap();
    let ledger = folder.path().join("production.db");
    let mut production = Server::start(&["--ledger", text(&ledger), "--partitions", "2"]);
    let id = ["a", "b", "c", "d", "e"].into_iter().find(|id| dibs_flow::partition_of(id, 2) == 1).unwrap();
    Api::new(&production.address).post("/v1/campaigns", &json!({ "id": id, "stock": 1 })).expect_status(201);
    production.stop();
    rusqlite::Connection::open(&ledger).unwrap().execute_batch("DELETE FROM log_identity").unwrap();
    assert!(refusal(&folder.path().join("empty"), &ledger).contains("campaigns in partition 1"));
    Server::start_in(production.folder(), &["--ledger", text(&ledger)]);
}

#[test]
fn a_campaign_that_was_scheduled_waits_too_and_so_does_the_answer_for_a_missing_ledger() {
    let (first, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let (copy, ledger) = (folder.path().join("copy"), folder.path().join("not mounted/ledger.db"));
    let scheduled = json!({ "id": "c", "stock": 3, "opens_at": "2099-01-01T00:00:00Z" });
    Api::new(&first.address).post("/v1/campaigns", &scheduled).expect_status(201);
    back_up(&first, &copy);
    let server = Server::start_in(&copy, &["--ledger", text(&ledger)]);
    let resume = || Api::new(&server.address).post("/v1/campaigns/c/resume", &json!({ "missing_wins": 0 }));
    assert!(
        resume().expect_problem(409, "wins_may_be_missing")["detail"]
            .as_str()
            .unwrap()
            .contains("not been compared")
    );
    fs::create_dir(ledger.parent().unwrap()).unwrap();
    wait_until("the ledger is compared", || (resume().status == 200).then_some(()));
}
