//! Tests of operations: signals, an unavailable ledger, and `dibs demo`.

use std::{fs, path::Path, process::Stdio};

use rusqlite::Connection as Db;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::support::{
    contract::Api,
    server::{ADMIN_KEY, Server, dibs_command, run_dibs, wait_until},
};

fn pause(server: &Server, campaign: &str, key: &str) -> u16 {
    let authorization = format!("Bearer {key}");
    let path = format!("/v1/campaigns/{campaign}/pause");
    Api::new(&server.address).call("POST", &path, &[("authorization", &authorization)], b"").status
}

#[test]
fn sighup_reloads_the_configuration() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("dibs.toml");
    let write = |text: &str| fs::write(&config, text).unwrap();
    write(&format!("admin_key = \"{ADMIN_KEY}\"\nissue_rate = \"1/s\"\n"));
    let mut server = Server::start_in(
        &folder.path().join("data"),
        &["--config", config.to_str().unwrap(), "--in-flight", "100"],
    );
    Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    let other = "another-key-of-16";
    assert_eq!((pause(&server, "c", ADMIN_KEY), pause(&server, "c", other)), (200, 401));
    // An invalid configuration changes nothing.
    write(&format!("admin_key = \"{other}\"\nissue_rate = \"fast\"\n"));
    server.send_sighup();
    server.wait_for_log("was not reloaded");
    assert!(server.log().contains("500/s"), "{}", server.log());
    assert_eq!((pause(&server, "c", ADMIN_KEY), pause(&server, "c", other)), (200, 401));
    // `--in-flight` overrides the file, so the log must not list in_flight as changed.
    write(&format!("admin_key = \"{other}\"\nissue_rate = \"900/s\"\nconnections = 77\nin_flight = 9\n"));
    server.send_sighup();
    server.wait_for_log("take effect after a restart: connections");
    assert!(server.log().contains("was reloaded: admin_key, issue_rate\n"), "{}", server.log());
    assert_eq!((pause(&server, "c", ADMIN_KEY), pause(&server, "c", other)), (401, 200));
    assert_eq!(server.stop().code(), Some(0));
}

/// Closing a terminal sends SIGHUP. The server must survive it during the start, and also without an open
/// stderr.
#[test]
fn sighup_never_stops_a_server() {
    for command in ["serve", "broker"] {
        let folder = tempfile::tempdir().unwrap();
        let mut process =
            dibs_command(&[command, "--listen", "127.0.0.1:0", "--data", folder.path().to_str().unwrap()])
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();
        let pid = Pid::from_child(&process);
        let mut lines = std::io::BufReader::new(process.stdout.take().unwrap());
        let mut first = String::new();
        // The server installs its SIGHUP handler before it locks the data directory.
        wait_until("the server has locked its data directory", || {
            folder.path().join(".lock").exists().then_some(())
        });
        kill_process(pid, Signal::HUP).unwrap();
        std::io::BufRead::read_line(&mut lines, &mut first).unwrap();
        assert!(first.contains("is listening on"), "{first}");
        drop(process.stderr.take());
        for _ in 0..3 {
            kill_process(pid, Signal::HUP).unwrap();
        }
        let address = first.trim().rsplit(['/', ' ']).next().unwrap();
        std::net::TcpStream::connect(address).unwrap();
        kill_process(pid, Signal::TERM).unwrap();
        assert_eq!(process.wait().unwrap().code(), Some(0), "{command}");
    }
}

/// Starts a server with an unavailable ledger. Claims and reads must work, and `release` makes the ledger
/// available.
fn check_start_without_ledger(ledger: &Path, release: impl FnOnce()) {
    let folder = tempfile::tempdir().unwrap();
    let mut server = Server::start_in(folder.path(), &["--ledger", ledger.to_str().unwrap()]);
    assert!(server.log().contains("the ledger is not available"), "{}", server.log());
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 10})).expect_status(201);
    let win = api.claim("c", "u").expect_status(201);
    assert_eq!(win["issuance"]["state"], "pending");
    api.post("/v1/audit", &json!({})).expect_problem(503, "audit_failed");
    release();
    wait_until("the coupon is written", || {
        (api.get("/v1/campaigns/c").expect_status(200)["issued"] == 1).then_some(())
    });
    assert_eq!(api.audit()["exact"], true);
    assert_eq!(server.stop().code(), Some(0));
}

#[test]
fn a_locked_ledger_delays_coupons_but_no_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let ledger = folder.path().join("ledger.db");
    let other = Db::open(&ledger).unwrap();
    other.execute_batch("PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE; CREATE TABLE t (x)").unwrap();
    check_start_without_ledger(&ledger, || {
        other.execute_batch("ROLLBACK").unwrap();
        drop(other);
    });
}

#[test]
fn a_missing_ledger_folder_delays_coupons_but_no_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let mount = folder.path().join("mount");
    check_start_without_ledger(&mount.join("ledger.db"), || fs::create_dir(&mount).unwrap());
}

/// An open write transaction does not prevent the server from opening the ledger.
#[test]
fn the_server_starts_while_another_program_writes_to_the_ledger() {
    let folder = tempfile::tempdir().unwrap();
    Server::start_in(folder.path(), &[]).stop();
    let other = Db::open(folder.path().join("ledger.db")).unwrap();
    other.execute_batch("BEGIN IMMEDIATE").unwrap();
    let server = Server::start_in(folder.path(), &[]);
    assert!(!server.log().contains("not available: "), "{}", server.log());
    Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 10})).expect_status(201);
}

#[test]
fn an_unusable_ledger_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    Server::start_in(&data, &[]).stop();
    let refused = |ledger: &Path, expected: &str| {
        let args = [
            "serve",
            "--listen",
            "127.0.0.1:0",
            "--data",
            data.to_str().unwrap(),
            "--ledger",
            ledger.to_str().unwrap(),
        ];
        let output = dibs_command(&args).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(3), "{stderr}");
        assert!(stderr.contains(expected), "{stderr}");
    };
    let text = folder.path().join("text.db");
    fs::write(&text, "rank,user\n".repeat(1_000)).unwrap();
    refused(&text, "not an SQLite database");
    let ledger = data.join("ledger.db");
    Db::open(&ledger).unwrap().execute("UPDATE schema_version SET version = version + 2", []).unwrap();
    refused(&ledger, "tables of version");
    Db::open(&ledger).unwrap().execute("UPDATE schema_version SET version = version - 2", []).unwrap();
    Db::open(&ledger).unwrap().execute("UPDATE progress SET next_offset = 1000", []).unwrap();
    refused(&ledger, "older than its ledger");
}

/// Starts `dibs demo`. Its temporary files are in `folder`, and its output is in `folder/log`.
fn start_demo(folder: &Path, args: &[&str]) -> std::process::Child {
    let log = fs::File::create(folder.join("log")).unwrap();
    let mut command = dibs_command(&[&["demo"], args].concat());
    // Settings of another server, which the demo must not touch.
    command
        .env("DIBS_LEDGER", "sqlite:/nowhere/ledger.db")
        .env("DIBS_ADMIN_KEY", "the-key-of-another-server");
    command.env("TMPDIR", folder).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap()
}

/// Returns the number of data directories of [`start_demo`], and whether its server accepts connections.
fn demo_state(folder: &Path) -> (usize, bool) {
    let log = fs::read_to_string(folder.join("log")).unwrap();
    let address = log.split("http://").nth(1).and_then(|rest| rest.split('/').next()).unwrap();
    (fs::read_dir(folder).unwrap().count() - 1, std::net::TcpStream::connect(address).is_ok())
}

#[test]
fn an_interrupted_demo_deletes_its_data() {
    for signal in [Signal::INT, Signal::TERM] {
        let folder = tempfile::tempdir().unwrap();
        let mut process = start_demo(folder.path(), &["--users", "5000000"]);
        wait_until("the demo sends claims", || {
            fs::read_to_string(folder.path().join("log")).unwrap().contains("5,000,000 users").then_some(())
        });
        assert_eq!(demo_state(folder.path()), (1, true));
        kill_process(Pid::from_child(&process), signal).unwrap();
        assert_eq!(process.wait().unwrap().code(), Some(3));
        assert_eq!(demo_state(folder.path()), (0, false));
    }
}

#[test]
fn demo_keep_runs_until_interrupted_and_keeps_its_data() {
    let folder = tempfile::tempdir().unwrap();
    let mut process =
        start_demo(folder.path(), &["--users", "200", "--stock", "5", "--connections", "8", "--keep"]);
    wait_until("the demo has printed its result", || {
        fs::read_to_string(folder.path().join("log")).unwrap().contains("keeps running").then_some(())
    });
    assert_eq!(demo_state(folder.path()), (1, true));
    kill_process(Pid::from_child(&process), Signal::INT).unwrap();
    assert_eq!(process.wait().unwrap().code(), Some(0));
    assert_eq!(demo_state(folder.path()), (1, false));
    let log = fs::read_to_string(folder.path().join("log"))
        .unwrap()
        .replace(folder.path().to_str().unwrap(), "/tmp");
    // On a terminal, the lines of progress replace each other.
    let screen = Vec::from_iter(log.lines().filter(|line| !line.contains(" s  ")));
    assert!(screen.len() < 23 && screen.iter().all(|line| line.len() <= 80), "{log}");
    let labels = screen[screen.len() - 4..].iter().map(|line| line.trim_end_matches(char::is_numeric).trim());
    assert!(labels.eq(["issued", "oversold", "issued twice", "acknowledged but missing"]), "{log}");
}

#[test]
fn first_steps_and_their_mistakes_lead_to_the_next_step() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    let rejection = api.post("/v1/campaigns/c/claims", &json!({"userId": 1})).expect_status(422);
    assert!(
        rejection["field"] == "userId" && rejection["detail"].as_str().unwrap().contains("user"),
        "{rejection}"
    );
    assert!(run_dibs(&["claim", "c", "kim", "--url", &server.url()]).stdout.starts_with(b"verdict "));
    server.wait_for_ledger();
    let (other, ledger) = (tempfile::tempdir().unwrap(), server.folder().join("ledger.db"));
    let [data, ledger] = [other.path(), &ledger].map(|path| path.to_str().unwrap());
    let second = run_dibs(&["serve", "--listen", "localhost:0", "--data", data, "--ledger", ledger]);
    assert!(String::from_utf8_lossy(&second.stderr).contains("see --log"), "{second:?}");
    let stop = run_dibs(&["campaign", "stop", "summer"]);
    assert!(String::from_utf8_lossy(&stop.stderr).contains("'pause', 'close'"), "{stop:?}");
    let port = run_dibs(&["serve", "--port", "8081"]);
    assert!(String::from_utf8_lossy(&port.stderr).contains("--listen ADDR:PORT"), "{port:?}");
    let config = other.path().join("dibs.toml");
    fs::write(&config, "listen = 8080").unwrap();
    let number = run_dibs(&["serve", "--config", config.to_str().unwrap()]);
    assert!(String::from_utf8_lossy(&number.stderr).contains("such as 127.0.0.1:8080"), "{number:?}");
}
