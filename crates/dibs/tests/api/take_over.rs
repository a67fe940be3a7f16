//! A server that starts on a copy, and ledgers that belong to another log.

use std::{
    fs,
    path::{Path, PathBuf},
};

use dibs_log::folder::STAMP_FILE;
use serde_json::{Value, json};

use crate::support::{
    broker::expect_exit,
    commands::{back_up, stderr, stdout, text},
    contract::{Api, Coverage},
    ledger::wait_for_exact_ledger,
    server::{ADMIN_KEY, Server, dibs_command, files_with, limit_file_size, run_dibs, wait_until},
};

/// Starts a server with a campaign `c`, in which `early` has won.
fn start_first(args: &[&str], stock: u64) -> Server {
    let server = Server::start(args);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({ "id": "c", "stock": stock })).expect_status(201);
    api.claim("c", "early").expect_status(201);
    server
}

/// The message of a server that refuses to start.
fn refusal(data: &Path, ledger: &Path) -> String {
    refusal_with(data, ledger, &[])
}

fn refusal_with(data: &Path, ledger: &Path, flags: &[&str]) -> String {
    // A server that does not refuse fails at this port, and does not run for ever.
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let output = run_dibs(
        &[&["serve", "--listen", &address, "--data", text(data), "--ledger", text(ledger)], flags].concat(),
    );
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
    let rejected = resume(Value::Null).expect_problem(409, "wins_may_be_missing");
    assert_eq!(rejected["may_be_missing"], 3);
    assert!(rejected["detail"].as_str().unwrap().contains("confirm the paid ones"), "{rejected}");
    api.post("/v1/campaigns/c/grants", &json!({ "user": "cho", "grant_reason": "complaint" }))
        .expect_problem(409, "wins_may_be_missing");
    api.post("/v1/campaigns/c/pause", &json!({ "until": "2098-01-01T00:00:00Z" }))
        .expect_problem(409, "wins_may_be_missing");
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
    server.wait_for_ledger();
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
    limit_file_size(&server, "0");
    assert_eq!(api.post("/v1/take-over/finish", &Value::Null).status, 503);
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
    // `dibs erase` rejects a ledger that the issuer has not acquired yet.
    wait_for_exact_ledger(&api);
    let has_backup = || api.get("/metrics").text().contains("\ndibs_backup_age_seconds ");
    assert!(!has_backup());
    back_up(&first, &copy);
    assert!(has_backup());
    // A dry run leaves it a copy.
    let erase = ["erase", "--data", text(&copy), "--user", "early", "--ledger", text(&ledger)];
    let dry_run = run_dibs(&[&erase[..], &["--dry-run"]].concat());
    assert!(dry_run.status.success(), "{}", String::from_utf8_lossy(&dry_run.stderr));
    let erased = run_dibs(&erase);
    assert!(String::from_utf8_lossy(&erased.stderr).contains("Start `dibs serve` on it first"));
    assert!(dibs_backup::is_copy(&copy));
    api.post("/v1/campaigns", &json!({ "id": "newer", "stock": 3 })).expect_status(201);
    let lost = ["c", "newer"].map(|campaign| api.claim(campaign, "kim").expect_status(201));
    let redeem = format!("/v1/coupons/{}/redeem", lost[0]["code"].as_str().unwrap());
    api.post(&redeem, &json!({ "by": "till 1" })).expect_status(200);
    first.wait_for_ledger();

    // A drill with the settings of production.
    let before = epoch(&ledger);
    assert!(refusal(&copy, &ledger).contains("another server is using this ledger"));
    assert_eq!((epoch(&ledger), dibs_backup::is_copy(&copy)), (before, true));

    let second = Server::start_in(&copy, &["--ledger", text(&ledger), "--missing-wins", "0", "--displace"]);
    let api = Api::new(&second.address);
    api.post(&redeem, &json!({ "by": "till 2" })).expect_problem(409, "already_redeemed");
    assert_eq!(api.claim("newer", "kim").expect_status(200)["code"], lost[1]["code"]);
    api.claim("newer", "lee").expect_status(201);
    api.claim("c", "lee").expect_status(201);
    assert_eq!(api.claim("c", "park").json()["verdict"], "sold_out");
    assert_eq!(wait_for_exact_ledger(&api)["rows"], 5);

    // The first server was not dead. It must neither sell on nor come back.
    assert_eq!(first.wait().code(), Some(3), "{}", first.log());
    drop(second);
    let away = "postgres://dibs@127.0.0.1:1/shop";
    for ledger in [Path::new(away), &ledger, Path::new(away)] {
        let refusal = refusal(first.folder(), ledger);
        assert!(refusal.contains("another server has taken over"), "{refusal}\n{}", first.log());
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
    production.wait_for_ledger();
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
    first.wait_for_ledger();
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
    again.wait_for_ledger();
    again.stop();

    // A snapshot keeps the times of its files.
    fs::remove_file(snapshot.join(STAMP_FILE)).unwrap();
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
fn files_that_were_copied_wait_for_the_operator() {
    let copy = |from: &Path, to: &Path| {
        expect_exit(&std::process::Command::new("cp").arg("-aT").args([from, to]).output().unwrap(), 0);
    };
    let start_waiting = |folder: &Path| {
        let server = Server::start_in(folder, &[]);
        server.wait_for_log("were copied");
        assert!(server.log().lines().last().unwrap().contains("were copied"), "{}", server.log());
        Api::new(&server.address).claim("c", "lee").expect_status(503);
        server
    };
    let declare = |server: &Server, more: &[&str]| {
        let args = ["take-over", "declare", "--data", text(server.folder())];
        expect_exit(&dibs_command(&[&args[..], more].concat()).output().unwrap(), 0);
        server.wait_until_ready();
    };

    let folder = tempfile::tempdir().unwrap();
    let [saved, moved, restored] = ["saved", "moved", "restored"].map(|name| folder.path().join(name));
    let mut first = start_first(&[], 3);
    first.stop();
    copy(first.folder(), &saved);
    let mut again = Server::start_in(first.folder(), &[]);
    let kim = Api::new(&again.address).claim("c", "kim").expect_status(201);
    again.stop();

    copy(first.folder(), &moved);
    let server = start_waiting(&moved);
    declare(&server, &["--moved"]);
    assert_eq!(Api::new(&server.address).claim("c", "lee").json()["rank"], kim["rank"].as_u64().unwrap() + 1);

    // Into a new folder, and over the files of the server.
    for folder in [&restored, first.folder()] {
        copy(&saved, folder);
        let server = start_waiting(folder);
        declare(&server, &[]);
        assert_eq!(Api::new(&server.address).claim("c", "lee").json()["verdict"], "paused");
    }
}

#[test]
fn units_that_are_added_during_a_recovery_count_as_missing() {
    let first = start_first(&[], 10);
    let folder = tempfile::tempdir().unwrap();
    let run = |args: &[&str]| expect_exit(&dibs_command(args).output().unwrap(), 0).0;
    run(&["backup", "--data", text(first.folder()), "--to", text(folder.path())]);
    let server = Server::start_in(folder.path(), &[]);
    let campaign = |args: &[&str]| run(&[&["campaign"], args, &["--url", &server.url()]].concat());
    let remaining = || Api::new(&server.address).get("/v1/campaigns/c").json()["remaining"].clone();

    // A deployment repeats a campaign that the backup lacks. One that opens later cannot have had winners.
    let api = Api::new(&server.address);
    let create = |spec: Value| api.post("/v1/campaigns", &spec).expect_status(201)["state"].take();
    assert_eq!(create(json!({"id": "lost", "stock": 3})), "paused");
    assert_eq!(create(json!({"id": "later", "stock": 3, "opens_at": api.time_in(3_600)})), "scheduled");
    campaign(&["resume", "lost", "--missing-wins", "2"]);
    assert_eq!(["kim", "lee"].map(|user| api.claim("lost", user).status), [201, 409]);

    // It repeats a lost restock after the operator has read the worst case, and another one later.
    let resume = ["resume", "c", "--missing-wins", "9"];
    campaign(&["restock", "c", "5"]);
    campaign(&resume);
    campaign(&["restock", "c", "2"]);
    assert_eq!(remaining(), 0);

    campaign(&resume);
    assert_eq!(remaining(), 7);
    run(&["take-over", "resume", "--missing-wins", "0", "--url", &server.url()]);
    assert_eq!(create(json!({"id": "new", "stock": 3})), "open");
}

#[test]
fn an_empty_folder_does_not_adopt_the_ledger_of_an_earlier_release() {
    let folder = tempfile::tempdir().unwrap();
    let ledger = folder.path().join("production.db");
    let mut production = Server::start(&["--ledger", text(&ledger), "--partitions", "2"]);
    let id = ["a", "b", "c", "d", "e"].into_iter().find(|id| dibs_flow::partition_of(id, 2) == 1).unwrap();
    Api::new(&production.address).post("/v1/campaigns", &json!({ "id": id, "stock": 1 })).expect_status(201);
    production.wait_for_ledger();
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

/// A server with a shared ledger, in which `early` has won, and a copy from that time.
struct Pair {
    first: Server,
    copy: PathBuf,
    ledger: PathBuf,
    folder: tempfile::TempDir,
}

impl Pair {
    fn new(args: &[&str]) -> Pair {
        let folder = tempfile::tempdir().unwrap();
        let (copy, ledger) = (folder.path().join("copy"), folder.path().join("db/shared.db"));
        fs::create_dir(folder.path().join("db")).unwrap();
        let first = start_first(&[&["--ledger", text(&ledger)], args].concat(), 9);
        wait_for_exact_ledger(&Api::new(&first.address));
        back_up(&first, &copy);
        Pair { first, copy, ledger, folder }
    }

    /// Lets a user win in the lost end, and stops the first server.
    fn lose(&mut self, user: &str) -> Value {
        let win = Api::new(&self.first.address).claim("c", user).expect_status(201);
        self.first.stop();
        win
    }

    /// Takes over at once, also after a clean stop.
    fn take_over(&self, args: &[&str]) -> Server {
        Server::start_in(&self.copy, &[&["--ledger", text(&self.ledger), "--displace"], args].concat())
    }

    fn execute(&self, sql: &str) {
        rusqlite::Connection::open(&self.ledger).unwrap().execute_batch(sql).unwrap();
    }
}

#[test]
fn a_standby_does_not_take_over_while_the_first_server_is_stopped_for_an_upgrade() {
    let mut pair = Pair::new(&[]);
    pair.first.stop();
    assert!(refusal_with(&pair.copy, &pair.ledger, &["--missing-wins", "0"]).contains("has stopped cleanly"));
    assert!(dibs_backup::is_copy(&pair.copy));
    let upgraded = Server::start_in(pair.first.folder(), &["--ledger", text(&pair.ledger)]);
    Api::new(&upgraded.address).claim("c", "kim").expect_status(201);
}

#[test]
fn checks_of_a_backup_explain_that_its_ledger_is_elsewhere_and_ahead() {
    let mut pair = Pair::new(&[]);
    pair.lose("kim");
    let verified = stdout(&run_dibs(&["backup", "--verify", text(&pair.copy)]));
    assert!(verified.contains("and 1 coupons") && verified.contains("has no ledger"), "{verified}");
    let audit = run_dibs(&["audit", "--data", text(&pair.copy), "--ledger", text(&pair.ledger)]);
    assert_eq!(audit.status.code(), Some(1));
    assert!(stderr(&audit).contains("Start the server"), "{audit:?}");
}

#[test]
fn a_user_who_was_erased_in_the_lost_end_stays_erased_in_every_file() {
    let mut pair = Pair::new(&[]);
    let api = Api::new(&pair.first.address);
    api.claim("c", "forgotten-winner").expect_status(201);
    api.post("/v1/campaigns", &json!({ "id": "later", "stock": 1, "opens_at": "2099-01-01T00:00:00Z" }))
        .expect_status(201);
    api.claim("later", "forgotten-loser");
    wait_until("the press", || files_with(pair.first.folder(), "forgotten-loser").pop());
    wait_for_exact_ledger(&api);
    fs::remove_dir_all(&pair.copy).unwrap();
    back_up(&pair.first, &pair.copy);
    for user in ["forgotten-winner", "forgotten-loser"] {
        assert!(run_dibs(&["erase", "--data", text(pair.first.folder()), "--user", user]).status.success());
    }
    let lost = pair.lose("kim");
    let mut second = pair.take_over(&[]);
    let api = Api::new(&second.address);
    assert_eq!(api.claim("c", "kim").expect_status(200)["code"], lost["code"]);
    assert_eq!(wait_for_exact_ledger(&api)["rows"], 3);
    second.stop();
    assert_eq!(files_with(pair.folder.path(), "forgotten-"), Vec::<PathBuf>::new());
}

#[test]
fn a_copy_answers_nothing_until_the_ledger_with_its_end_is_available() {
    let mut pair = Pair::new(&[]);
    let lost = pair.lose("kim");
    let (mounted, away) = (pair.folder.path().join("db"), pair.folder.path().join("away"));
    fs::rename(&mounted, &away).unwrap();
    let second = pair.take_over(&[]);
    let api = Api::new(&second.address);
    assert!(
        api.claim("c", "kim").expect_problem(503, "not_ready")["detail"].as_str().unwrap().contains("ledger")
    );
    assert!(dibs_backup::is_copy(&pair.copy) && second.log().contains("--missing-wins"));
    fs::rename(&away, &mounted).unwrap();
    let known =
        wait_until("the take-over", || Some(api.claim("c", "kim")).filter(|answer| answer.status != 503));
    assert_eq!(known.expect_status(200)["code"], lost["code"]);
}

#[test]
fn missing_or_changed_records_need_the_operator_and_a_ledger_without_any_gives_its_rows() {
    let last = "to_offset = (SELECT max(to_offset) FROM log_tail WHERE topic = 'dibs.claims')";
    for (change, is_refused) in [
        (format!("DELETE FROM log_tail WHERE topic = 'dibs.claims' AND {last}"), true),
        (
            format!("UPDATE log_tail SET content = 'AAAA' || content WHERE topic = 'dibs.claims' AND {last}"),
            true,
        ),
        ("DELETE FROM log_tail".to_owned(), false),
    ] {
        let mut pair = Pair::new(&[]);
        let lost = pair.lose("kim");
        pair.execute(&change);
        if is_refused {
            let refused = refusal_with(&pair.copy, &pair.ledger, &["--displace"]);
            assert!(refused.contains("Restore a newer backup"), "{change}");
            assert!(dibs_backup::is_copy(&pair.copy));
        }
        let second = pair.take_over(if is_refused { &["--missing-wins", "0"] } else { &[] });
        let api = Api::new(&second.address);
        assert_eq!(api.claim("c", "kim").expect_status(200)["code"], lost["code"]);
        assert_eq!(wait_for_exact_ledger(&api)["rows"], 2);
    }
}

#[test]
fn old_records_are_deleted_and_a_ledger_without_any_gets_the_recent_ones() {
    let mut pair = Pair::new(&[]);
    let lost = pair.lose("kim");
    let restart = |pair: &Pair| {
        let mut again = Server::start_in(pair.first.folder(), &["--ledger", text(&pair.ledger)]);
        again.stop();
        let count = "SELECT count(*) FROM log_tail WHERE topic = 'dibs.claims'";
        rusqlite::Connection::open(&pair.ledger)
            .unwrap()
            .query_row(count, [], |row| row.get::<_, u32>(0))
            .unwrap()
    };
    assert!(restart(&pair) > 1);
    pair.execute("UPDATE log_tail SET written_ms = written_ms - 36 * 86400000");
    assert_eq!(restart(&pair), 1);
    pair.execute("DELETE FROM log_tail");
    restart(&pair);
    let second = pair.take_over(&[]);
    assert_eq!(Api::new(&second.address).claim("c", "kim").expect_status(200)["claim"], lost["claim"]);
}

#[test]
fn a_later_copy_after_a_take_over_is_refused_and_gives_receipts_for_its_wins() {
    let mut pair = Pair::new(&[]);
    let (later, lock) = (pair.folder.path().join("later"), rusqlite::Connection::open(&pair.ledger).unwrap());
    lock.busy_timeout(std::time::Duration::from_secs(60)).unwrap();
    lock.execute_batch("BEGIN IMMEDIATE").unwrap();
    let lost = Api::new(&pair.first.address).claim("c", "kim").expect_status(201);
    back_up(&pair.first, &later);
    pair.first.kill();
    drop(lock);
    pair.take_over(&[]).stop();
    let refused = refusal_with(&later, &pair.ledger, &["--displace"]);
    let receipts = refused.trim().rsplit(' ').next().unwrap();
    let second = pair.take_over(&[]);
    assert!(
        run_dibs(&["take-over", "receipts", receipts, "--url", &second.url()]).status.success(),
        "{refused}"
    );
    assert_eq!(Api::new(&second.address).claim("c", "kim").expect_status(200)["code"], lost["code"]);
}

#[test]
fn a_sold_out_campaign_waits_because_a_lost_cancellation_may_have_freed_a_unit() {
    let (first, folder) = (start_first(&[], 1), tempfile::tempdir().unwrap());
    let copy = folder.path().join("copy");
    back_up(&first, &copy);
    let second = Server::start_in(&copy, &[]);
    let api = Api::new(&second.address);
    api.post("/v1/campaigns/c/claims/early/cancel", &Value::Null).expect_status(200);
    assert_eq!(api.claim("c", "late").json()["verdict"], "paused");
    assert_eq!(api.get("/v1/take-over").json()["campaigns"][0]["may_be_missing"], 1);
}

#[test]
fn the_row_of_a_paid_coupon_stays_although_the_standby_has_cancelled_its_reservation() {
    let mut pair = Pair::new(&[]);
    let api = Api::new(&pair.first.address);
    api.post("/v1/campaigns", &json!({ "id": "held", "stock": 1, "hold_seconds": 600 })).expect_status(201);
    api.claim("held", "kim").expect_status(201);
    fs::remove_dir_all(&pair.copy).unwrap();
    back_up(&pair.first, &pair.copy);
    api.post("/v1/campaigns/held/claims/kim/confirm", &json!({"order": "A-1"})).expect_status(200);
    pair.first.stop();
    let (mounted, away) = (pair.folder.path().join("db"), pair.folder.path().join("away"));
    fs::rename(&mounted, &away).unwrap();
    let mut second = pair.take_over(&["--missing-wins", "0"]);
    Api::new(&second.address).post("/v1/campaigns/held/claims/kim/cancel", &Value::Null).expect_status(200);
    second.stop();
    fs::rename(&away, &mounted).unwrap();
    let before = epoch(&pair.ledger);
    assert!(
        refusal_with(&pair.copy, &pair.ledger, &["--missing-wins", "0"])
            .contains("has cancelled its reservation")
    );
    assert_eq!(epoch(&pair.ledger), before);
}

#[test]
fn a_log_that_has_gone_on_without_the_records_deletes_them_only_on_request() {
    for (is_drill, has_lost_win) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut pair = Pair::new(&["--admin-key", ADMIN_KEY]);
        let create = [
            "key",
            "create",
            "late",
            "--role",
            "admin",
            "--admin-key",
            ADMIN_KEY,
            "--url",
            &pair.first.url(),
        ];
        assert!(run_dibs(&create).status.success());
        if has_lost_win {
            pair.lose("kim");
        } else {
            pair.first.stop();
        }
        let (mounted, away) = (pair.folder.path().join("db"), pair.folder.path().join("away"));
        fs::rename(&mounted, &away).unwrap();
        if is_drill {
            Server::start_in(
                &pair.copy,
                &["--ledger", text(&pair.copy.join("ledger.db")), "--drop-protections"],
            )
            .stop();
        } else {
            pair.take_over(&["--missing-wins", "0", "--drop-protections"]).stop();
        }
        fs::rename(&away, &mounted).unwrap();
        let before = epoch(&pair.ledger);
        assert!(refusal(&pair.copy, &pair.ledger).contains("Restore the backup again"));
        if is_drill {
            let forced = refusal_with(&pair.copy, &pair.ledger, &["--missing-wins", "0"]);
            assert!(forced.contains("Restore the backup again"), "{forced}");
        }
        assert_eq!(epoch(&pair.ledger), before);
        if !is_drill {
            let second = pair.take_over(&["--missing-wins", "0"]);
            assert_eq!(
                wait_for_exact_ledger(&Api::new(&second.address))["rows"],
                1 + u32::from(has_lost_win)
            );
        }
    }
}

#[test]
fn a_second_take_over_names_what_the_first_one_may_lack() {
    let mut pair = Pair::new(&[]);
    let again = pair.folder.path().join("again");
    back_up(&pair.first, &again);
    pair.first.stop();
    let shown = |mut server: Server| {
        let api = Api::new(&server.address);
        wait_for_exact_ledger(&api);
        let shown = api.get("/v1/take-over").json();
        server.stop();
        shown
    };
    let first = shown(pair.take_over(&[]));
    let second = shown(Server::start_in(&again, &["--ledger", text(&pair.ledger), "--displace"]));
    assert_eq!(
        second["earlier"],
        json!([{ "complete_until": first["complete_until"], "restored_at": first["restored_at"] }])
    );
}

/// Gives a server the receipts that another one has left in its folder.
fn give_receipts(folder: &Path, to: &Server) {
    let receipts = folder.join("copy.receipts");
    let given = run_dibs(&["take-over", "receipts", text(&receipts), "--restock", "--url", &to.url()]);
    assert!(given.status.success(), "{given:?}");
}

/// What a standby does while its ledger is away.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Meanwhile {
    Claim,
    ImportNewCodes,
    ImportLostCodes,
    WinBeyondNewCodes,
}

#[test]
fn a_ledger_that_returns_gives_back_all_wins_or_stops_the_standby_whose_wins_then_move() {
    use Meanwhile::{Claim, ImportLostCodes, ImportNewCodes, WinBeyondNewCodes};
    for meanwhile in [Claim, ImportNewCodes, ImportLostCodes, WinBeyondNewCodes] {
        let mut pair = Pair::new(&[]);
        let import = |api: &Api<'_>, codes: &str| {
            api.call("POST", "/v1/campaigns/b/codes", &[], codes.as_bytes()).expect_status(200);
        };
        let api = Api::new(&pair.first.address);
        import(&api, "A-1\n");
        api.post("/v1/campaigns", &json!({ "id": "b", "stock": 1, "imported_codes": true }))
            .expect_status(201);
        let again = pair.folder.path().join("again");
        fs::remove_dir_all(&pair.copy).unwrap();
        [&pair.copy, &again].into_iter().for_each(|copy| back_up(&pair.first, copy));
        import(&api, "B-1\nB-2\n");
        api.post("/v1/campaigns/b/restock", &json!({ "units": 2 })).expect_status(200);
        let lost = [("b", "kim"), ("b", "lee"), ("c", "park")]
            .map(|(id, user)| api.claim(id, user).expect_status(201));
        pair.first.stop();
        let (mounted, away) = (pair.folder.path().join("db"), pair.folder.path().join("away"));
        fs::rename(&mounted, &away).unwrap();

        let start = || pair.take_over(&["--missing-wins", "0"]);
        if meanwhile != Claim {
            import(&Api::new(&start().address), if meanwhile == ImportLostCodes { "B-1\n" } else { "C-1\n" });
        }
        let mut standby = start();
        let api = Api::new(&standby.address);
        let own = api.claim("c", "choi").expect_status(201);
        assert_eq!(
            api.claim("b", "choi").json()["verdict"],
            if meanwhile == Claim { "paused" } else { "won" }
        );
        if meanwhile == WinBeyondNewCodes {
            let restock = json!({ "units": 1, "accept": ["codes_missing"] });
            api.post("/v1/campaigns/b/restock", &restock).expect_status(200);
            api.claim("b", "jung").expect_status(201);
        }
        fs::rename(&away, &mounted).unwrap();
        if matches!(meanwhile, ImportLostCodes | WinBeyondNewCodes) {
            assert_eq!(standby.wait().code(), Some(3), "{meanwhile:?}");
            assert!(standby.log().contains("restore the backup again"), "{}", standby.log());
            standby = Server::start_in(&again, &["--ledger", text(&pair.ledger), "--displace"]);
            give_receipts(&pair.copy, &standby);
        }
        let api = Api::new(&standby.address);
        for win in lost.iter().chain([&own]) {
            let path = format!(
                "/v1/campaigns/{}/claims/{}",
                win["campaign"].as_str().unwrap(),
                win["user"].as_str().unwrap()
            );
            wait_until(&path, || (api.get(&path).json()["code"] == win["code"]).then_some(()));
        }
        wait_until("the issuer", || {
            (api.get("/v1/take-over").json()["ledger_compared"] == true).then_some(())
        });
        wait_for_exact_ledger(&api);
    }
}

#[test]
fn a_replaced_server_leaves_receipts_of_the_wins_that_its_successor_lacks() {
    let mut pair = Pair::new(&[]);
    let lock = rusqlite::Connection::open(&pair.ledger).unwrap();
    lock.busy_timeout(std::time::Duration::from_secs(60)).unwrap();
    lock.execute_batch("BEGIN IMMEDIATE").unwrap();
    let lost = Api::new(&pair.first.address).claim("c", "kim").expect_status(201);
    pair.first.kill();
    drop(lock);
    let second = Server::start_in(&pair.copy, &["--ledger", text(&pair.ledger)]);
    let api = Api::new(&second.address);
    wait_for_exact_ledger(&api);
    second.wait_for_ledger();
    assert!(refusal(pair.first.folder(), &pair.ledger).contains("copy.receipts"));
    give_receipts(pair.first.folder(), &second);
    assert_eq!(api.claim("c", "kim").expect_status(200)["code"], lost["code"]);
}
