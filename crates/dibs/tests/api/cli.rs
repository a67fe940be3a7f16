//! Tests of the command line: configuration, start, shutdown, and every command that calls the API.

use std::{assert_matches, path::Path};

use rusqlite::Connection as Db;
use rustix::process::{Signal, kill_process};
use serde_json::{Value, json};

use crate::support::{
    commands::{expect_exit, run_json, stderr, stdout},
    contract::Api,
    folders::fill_data_folder,
    http::Connection,
    server::{ADMIN_KEY, Server, dibs_command, run_dibs, wait_until},
};

/// Waits until the ledger contains this number of coupons, including cancelled ones.
fn wait_for_coupons(api: &Api<'_>, campaign: &str, coupons: usize) {
    wait_until("every coupon is written", || {
        (api.get(&format!("/v1/campaigns/{campaign}")).expect_status(200)["issued"] == coupons).then_some(())
    });
}

#[test]
fn a_data_folder_can_be_used_by_one_process_only() {
    let server = Server::start(&[]);
    let folder = server.folder().to_str().unwrap();
    let into = server.folder().join("built.db");
    for args in [
        vec!["serve", "--listen", "127.0.0.1:0", "--data", folder],
        vec!["audit", "--data", folder],
        vec!["replay", "--data", folder, "--into", into.to_str().unwrap()],
    ] {
        let stderr = expect_exit(&run_dibs(&args), 3);
        assert!(stderr.contains(folder) && stderr.contains("in use"), "{stderr}");
        assert_eq!(stderr.contains("omit --data"), args[0] == "audit", "{stderr}");
    }
    assert!(!into.exists());
    assert_eq!(Api::new(&server.address).get("/healthz").status, 200);
}

#[test]
fn addresses_need_no_scheme_and_a_tilde_is_no_folder() {
    let server = Server::start(&["--connections", "18446744073709551615"]);
    expect_exit(&run_dibs(&["campaign", "list", "--url", &server.address]), 0);
    let folder = tempfile::tempdir().unwrap();
    let mut serve = dibs_command(&["serve", "--listen", "127.0.0.1:0", "--data", "~/dibs"]);
    let stderr = expect_exit(&serve.current_dir(folder.path()).output().unwrap(), 3);
    assert!(stderr.contains("home folder"), "{stderr}");
    assert_eq!(folder.path().read_dir().unwrap().count(), 0);
}

#[test]
fn a_port_in_use_is_reported() {
    let server = Server::start(&[]);
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().to_str().unwrap();
    let stderr = expect_exit(&run_dibs(&["serve", "--listen", &server.address, "--data", folder]), 3);
    assert!(stderr.contains("another server"), "{stderr}");
}

#[test]
fn print_config_prints_a_valid_file_without_secrets() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("dibs.toml");
    std::fs::write(&file, "listen = \"127.0.0.1:9\"\nissue_rate = \"7\"\nin_flight = 5\n").unwrap();
    let mut command =
        dibs_command(&["serve", "--print-config", "--issue-rate", "9/s", "--config", file.to_str().unwrap()]);
    let secret = "ab".repeat(32);
    command.envs([("DIBS_ADMIN_KEY", ADMIN_KEY), ("DIBS_SECRET", &secret), ("DIBS_HOLD_MS", "17")]);
    let output = command.output().unwrap();
    expect_exit(&output, 0);
    let printed = stdout(&output);
    assert!(!printed.contains(ADMIN_KEY) && !printed.contains(&secret), "{printed}");
    for line in [
        "data = \"dibs-data\"",
        "listen = \"127.0.0.1:9\"",
        "issue_rate = \"9/s\"",
        "in_flight = 5",
        "hold_ms = 17",
        "idle_ms = 15000",
        "partitions = 1",
    ] {
        assert!(printed.lines().any(|l| l == line), "{line}: {printed}");
    }
    // The output is a valid configuration file after its placeholders for secrets are removed.
    let without: String =
        printed.lines().filter(|l| !l.contains("not shown")).map(|l| format!("{l}\n")).collect();
    std::fs::write(&file, &without).unwrap();
    let again = run_dibs(&["serve", "--print-config", "--config", file.to_str().unwrap()]);
    expect_exit(&again, 0);
    assert_eq!(stdout(&again), without);
}

#[test]
fn invalid_settings_are_named_and_exit_with_2() {
    let folder = tempfile::tempdir().unwrap();
    let serve = |args: &[&str], env: &[(&str, &str)], file: &str| {
        let path = folder.path().join("dibs.toml");
        std::fs::write(&path, file).unwrap();
        let data = folder.path().join("data");
        let mut all = vec!["serve", "--data", data.to_str().unwrap(), "--config", path.to_str().unwrap()];
        all.extend(args);
        let output = dibs_command(&all).envs(env.iter().copied()).output().unwrap();
        assert!(!data.exists(), "an invalid configuration must not create a data directory");
        expect_exit(&output, 2)
    };
    for (args, env, file, expected) in [
        (&["--lisen", "x"][..], &[][..], "", "--listen"),
        (&["--partitions", "many"], &[], "", "--partitions"),
        (&["--partitions", "-1"], &[], "", "-1"),
        (&["--partitions", "0"], &[], "", "1 to 1000"),
        (&["--listen", "localhost"], &[], "", "127.0.0.1:8080"),
        (&["--listen", "127.0.0.1:99999"], &[], "", "127.0.0.1:99999"),
        (&["--listen", "0.0.0.0:0"], &[], "", "--admin-key"),
        (&["--listen", "[::]:0"], &[], "", "--admin-key"),
        (&["--listen", "0.0.0.0:0", "--admin-key", "short"], &[], "", "at least 16"),
        (&["--admin-key", "0123456789abcdef-é"], &[], "", "ASCII"),
        (&["--issue-rate", "fast"], &[], "", "500/s"),
        (&["--issue-rate", "0"], &[], "", "500/s"),
        (&["--user-header", "a b"], &[], "", "a b"),
        (&["--allow-origin", "shop.example.com"], &[], "", "https://"),
        (&["--user-header", "x", "--jwt-key", "y"], &[], "", "exclude each other"),
        (&["--secret", "abc"], &[], "", "64 hex"),
        (&["--ledger", "oracle://db/shop"], &[], "", "postgres://USER@HOST/DATABASE"),
        (&["--ledger", "postgres://db/shop?sslmod=x"], &[], "", "sslmod"),
        (&["--ledger", "mysql://db"], &[], "", "name of the database is missing"),
        (&["--ledger", ""], &[], "", "names no file"),
        (&["--secret-file", "x"], &[("DIBS_SECRET", "ab")], "", "the variable DIBS_SECRET sets --secret"),
        (&["--ledger-connections", "0"], &[], "", "at least 1"),
        (&["--in-flight", "0"], &[], "", "at least 1"),
        (&["--idle-ms", "0"], &[], "", "at least 1"),
        (&[], &[("DIBS_IN_FLIGHT", "many")], "", "many"),
        (&[], &[("DIBS_LISTEN", "nowhere")], "", "nowhere"),
        (&[], &[("DIBS_ISSUE_RATE", "-5")], "", "-5"),
        (&[], &[], "lisen = \"127.0.0.1:1\"", "lisen"),
        (&[], &[], "partitions = \"one\"", "partitions"),
        (&[], &[], "partitions = -1", "partitions"),
        (&[], &[], "listen = ", "dibs.toml"),
    ] {
        let stderr = serve(args, env, file);
        assert!(stderr.contains(expected), "{args:?} {env:?} {file:?}: {stderr}");
    }
    let stderr = expect_exit(&run_dibs(&["serve", "--config", "/nowhere/dibs.toml"]), 2);
    assert!(stderr.contains("/nowhere/dibs.toml"), "{stderr}");
    for args in [
        &["claims"][..],
        &["campaign"],
        &["campaign", "create", "c"],
        &["claim", "c"],
        &["completions", "cmd"],
    ] {
        expect_exit(&run_dibs(args), 2);
    }
}

/// A new secret would change every coupon code.
#[test]
fn a_data_folder_without_its_secret_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    fill_data_folder(folder.path());
    let secret = folder.path().join("secret.key");
    std::fs::rename(&secret, folder.path().join("kept")).unwrap();
    let data = folder.path().to_str().unwrap();
    let stderr = expect_exit(&run_dibs(&["serve", "--listen", "127.0.0.1:0", "--data", data]), 3);
    assert!(stderr.contains("secret.key"), "{stderr}");
    let hex = std::fs::read_to_string(folder.path().join("kept")).unwrap();
    assert_eq!(run_json(&["audit", "--json", "--data", data, "--secret", hex.trim()])["exact"], true);
}

#[test]
fn a_first_start_on_loopback_has_one_short_notice_until_it_gets_a_key() {
    let warnings = |args: &[&str]| {
        let folder = tempfile::tempdir().unwrap();
        let log = Server::start_in(&folder.path().join("data"), args).log();
        Vec::from_iter(log.lines().filter_map(|line| Some(line.split_once("WARN")?.1.to_owned())))
    };

    let first = warnings(&[]);
    assert_matches!(&first[..], [notice] if notice.split_whitespace().count() < 20, "{first:?}");
    let with_key = warnings(&["--admin-key", ADMIN_KEY]);
    assert!(with_key.is_empty(), "{with_key:?}");
}

#[test]
fn during_the_stop_delay_only_readyz_fails() {
    let mut server = Server::start(&["--stop-delay-ms", "3600000"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 10})).expect_status(201);

    server.send_sigterm();
    wait_until("/readyz returns 503", || (api.get("/readyz").status == 503).then_some(()));
    assert_eq!(api.get("/healthz").status, 200);
    Api::new(&server.address).claim("c", "during").expect_status(201);

    assert_eq!(server.stop().code(), Some(0), "a second signal ends the delay");
}

#[test]
fn the_server_stops_by_itself_after_the_stop_delay() {
    assert_eq!(Server::start(&["--stop-delay-ms", "1"]).stop().code(), Some(0));
}

/// After SIGTERM or SIGINT, the server accepts no new connections, answers open requests and keeps all wins.
#[test]
fn stop_signals_let_open_requests_finish() {
    for signal in [Signal::TERM, Signal::INT] {
        let folder = tempfile::tempdir().unwrap();
        let mut server = Server::start_in(folder.path(), &[]);
        let api = Api::new(&server.address);
        api.post("/v1/campaigns", &json!({"id": "c", "stock": 10})).expect_status(201);
        let before = api.claim("c", "before").expect_status(201);
        let mut idle = Connection::open(&server.address);
        assert_eq!(idle.request("GET", "/healthz", &[], b"").status, 200);
        let mut stream = Connection::open(&server.address);
        stream.send("GET /v1/campaigns/c/events HTTP/1.1\r\nhost: localhost\r\n\r\n");
        assert_eq!(stream.read_head().unwrap().status, 200);
        let mut open = Connection::open(&server.address);
        let head = "POST /v1/campaigns/c/claims HTTP/1.1\r\nhost: localhost\r\nexpect: 100-continue\r\ncontent-length: 17\r\n\r\n";
        open.send(head);
        assert_eq!(open.read_head().unwrap().status, 100);
        kill_process(server.pid(), signal).unwrap();
        wait_until("the server refuses new connections", || {
            std::net::TcpStream::connect(&server.address).is_err().then_some(())
        });
        assert!(idle.closes_without_response());
        open.send(r#"{"user":"during"}"#);
        let during = open.read_response().expect("the open request is answered").expect_status(201);
        assert!(open.closes_without_response());
        assert_eq!(server.wait().code(), Some(0));
        let server = Server::start_in(folder.path(), &[]);
        let api = Api::new(&server.address);
        for win in [before, during] {
            let again = api.claim("c", win["user"].as_str().unwrap()).expect_status(200);
            assert_eq!((&again["rank"], &again["code"]), (&win["rank"], &win["code"]));
        }
        assert_eq!(api.claim("c", "after").expect_status(201)["rank"], 3);
    }
}

/// Kills the server while it decides claims. Every acknowledged win exists after the restart, and the audit
/// is exact.
#[test]
fn acknowledged_wins_survive_sigkill() {
    let folder = tempfile::tempdir().unwrap();
    let mut server = Server::start_in(folder.path(), &[]);
    Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 100_000})).expect_status(201);
    let (acknowledged, pid) = (std::sync::Mutex::new(Vec::new()), server.pid());
    std::thread::scope(|scope| {
        for thread in 0..4 {
            let (acknowledged, address) = (&acknowledged, &server.address);
            scope.spawn(move || {
                let mut connection = Connection::open(address);
                for i in 0.. {
                    let body = format!(r#"{{"user":"{thread}-{i}"}}"#);
                    let head = format!(
                        "POST /v1/campaigns/c/claims HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}",
                        body.len()
                    );
                    connection.send(format!("{head}\r\n\r\n{body}"));
                    let Some(response) = connection.read_response().filter(|r| r.status == 201) else {
                        return;
                    };
                    acknowledged.lock().unwrap().push(response.json());
                }
            });
        }
        wait_until("200 users have won", || (acknowledged.lock().unwrap().len() > 200).then_some(()));
        kill_process(pid, Signal::KILL).unwrap();
    });
    assert_eq!(server.wait().code(), None);
    let mut server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    for win in acknowledged.into_inner().unwrap() {
        let again = api.claim("c", win["user"].as_str().unwrap()).expect_status(200);
        for member in ["rank", "code", "claim"] {
            assert_eq!(again[member], win[member], "{member}");
        }
    }
    let won = api.get("/v1/campaigns/c").expect_status(200)["won"].as_u64().unwrap() as usize;
    wait_for_coupons(&api, "c", won);
    assert_eq!(run_json(&["audit", "--json", "--url", &server.url()])["exact"], true);
    assert_eq!(server.stop().code(), Some(0));
    assert_eq!(run_json(&["audit", "--json", "--data", folder.path().to_str().unwrap()])["exact"], true);
}

/// Runs every command that calls the API, with and without `--json`.
#[test]
fn every_api_command_prints_json_and_text() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let url = server.url();
    let run = |args: &[&str]| {
        let mut all = args.to_vec();
        all.extend(["--url", &url, "--admin-key", ADMIN_KEY, "--json"]);
        run_json(&all)
    };
    let created = run(&[
        "campaign",
        "create",
        "c",
        "--stock",
        "2",
        "--title",
        "봄",
        "--opens-at",
        "2020-01-01T00:00:00Z",
        "--closes-at",
        "2099-01-01T00:00:00Z",
        "--per-user-limit",
        "2",
        "--code-pattern",
        "C-####-####",
        "--hold-seconds",
        "60",
        "--waitlist",
        "3",
    ]);
    let mut public = created.clone();
    for staff_only in ["calendar", "can_change", "counts", "definition"] {
        public.as_object_mut().unwrap().remove(staff_only).unwrap();
    }
    assert_eq!(public, Api::new(&server.address).get("/v1/campaigns/c").expect_status(200));
    assert_eq!(
        (&created["title"], &created["hold_seconds"], &created["waitlist"]),
        (&json!("봄"), &json!(60), &json!(3))
    );
    run(&["campaign", "create", "d", "--stock", "1"]);
    let all = run(&["campaign", "list"]);
    assert_eq!(all.as_array().unwrap().iter().map(|c| &c["id"]).collect::<Vec<_>>(), ["c", "d"]);
    assert_eq!(run(&["campaign", "show", "d"])["state"], "open");
    assert_eq!(run(&["campaign", "restock", "d", "4", "--key", "k"])["stock"], 5);
    assert_eq!(run(&["campaign", "restock", "d", "4", "--key", "k"])["stock"], 5);
    assert_eq!(run(&["campaign", "pause", "d"])["state"], "paused");
    assert_eq!(run(&["campaign", "resume", "d"])["state"], "open");
    let win = run(&["claim", "d", "a/b"]);
    assert_eq!((&win["user"], &win["rank"]), (&json!("a/b"), &json!(1)));
    assert_eq!(run(&["claim", "d", "a/b"])["verdict"], "already_won");
    assert_ne!(
        run(&["claim", "c", "u", "--key", "1"])["rank"],
        run(&["claim", "c", "u", "--key", "2"])["rank"]
    );
    let code = win["code"].as_str().unwrap();
    assert_eq!(run(&["coupon", "show", code])["user"], "a/b");
    assert_eq!(run(&["coupon", "redeem", code, "--by", "till 7", "--key", "r"])["redeemed_by"], "till 7");
    assert_eq!(run(&["coupon", "redeem", code, "--by", "till 7", "--key", "r"])["state"], "redeemed");
    let refused = |args: &[&str]| {
        let mut all = args.to_vec();
        all.extend(["--url", &url]);
        expect_exit(&run_dibs(&all), 1)
    };
    let used = refused(&["coupon", "redeem", code, "--by", "till 8", "--admin-key", ADMIN_KEY]);
    assert!(used.contains("has been used already"), "{used}");
    assert_eq!(run(&["coupon", "unredeem", code])["state"], "won");
    assert_eq!(run(&["campaign", "close", "d"])["state"], "closed");
    assert!(refused(&["campaign", "close", "d"]).contains("API key"));
    let changes = run(&["campaign", "changes", "d"])["changes"].clone();
    assert_eq!(changes.as_array().unwrap().last().unwrap()["api_key"], "admin");
    assert!(refused(&["campaign", "show", "none"]).contains("none"));
    assert!(refused(&["claim", "d", "late", "--admin-key", ADMIN_KEY]).contains("Closed"));
    assert!(refused(&["claim", "c", "", "--admin-key", ADMIN_KEY]).contains("empty"));
    assert_eq!(run(&["audit"])["differences"], 0);
    check_text_output(&url, code);
    let unreachable = run_dibs(&["campaign", "list", "--url", "http://127.0.0.1:1"]);
    assert!(expect_exit(&unreachable, 3).contains("is `dibs serve` running?"));
}

/// Runs commands without `--json`. Campaign `d` must be closed and have the coupon with this code.
fn check_text_output(url: &str, code: &str) {
    let run_text = |args: &[&str]| {
        let mut all = args.to_vec();
        all.extend(["--url", url, "--admin-key", ADMIN_KEY]);
        let output = run_dibs(&all);
        expect_exit(&output, 0);
        stdout(&output)
    };
    let lines = |text: &str| {
        text.lines().map(|l| l.split_whitespace().collect::<Vec<_>>().join(" ")).collect::<Vec<_>>()
    };
    assert!(lines(&run_text(&["campaign", "show", "d"])).contains(&"state closed".into()));
    assert!(lines(&run_text(&["campaign", "list"])).iter().any(|l| l.starts_with("d closed 5 1 ")));
    assert!(lines(&run_text(&["coupon", "show", code])).contains(&format!("code {code}")));
    wait_until("the ledger has all coupons", || {
        run_text(&["audit"]).contains("exact: the ledger says what the log says").then_some(())
    });
}

#[test]
fn codes_are_imported_from_a_file_or_standard_input() {
    let server = Server::start(&[]);
    let url = server.url();
    let file = server.folder().join("codes.txt");
    // Spreadsheet programs write a byte order mark at the start of the file.
    std::fs::write(&file, "\u{feff}P-1\r\nP-2\r\n").unwrap();
    let path = file.to_str().unwrap();
    assert_eq!(
        run_json(&["campaign", "import-codes", "p", path, "--url", &url, "--json"]),
        json!({"imported": 2, "total": 2})
    );
    let mut piped = dibs_command(&["campaign", "import-codes", "p", "-", "--url", &url]);
    let output = piped.stdin(std::fs::File::open(&file).unwrap()).output().unwrap();
    expect_exit(&output, 0);
    assert_eq!(stdout(&output), "0 codes imported, 2 in all\n");
    let create = ["campaign", "create", "p", "--stock", "3", "--imported-codes", "--url", &url];
    assert!(expect_exit(&run_dibs(&create), 1).contains("2 imported codes, and it needs 3"));
    let create = ["campaign", "create", "p", "--stock", "2", "--imported-codes", "--url", &url, "--json"];
    assert_eq!(run_json(&create)["imported_codes"], true);
    assert_eq!(run_json(&["claim", "p", "u", "--url", &url, "--json"])["code"], "P-1");
    std::fs::write(&file, "P-3\nP 4\n").unwrap();
    assert!(
        expect_exit(&run_dibs(&["campaign", "import-codes", "p", path, "--url", &url]), 1).contains("line 2")
    );
    expect_exit(&run_dibs(&["campaign", "import-codes", "p", "/nowhere", "--url", &url]), 3);
}

/// Returns all rows of a ledger as text. Omits the epochs, because they count how often the ledger was
/// opened.
fn ledger_rows(file: &Path) -> Vec<String> {
    let db = Db::open(file).unwrap();
    let mut rows = Vec::new();
    for table in ["campaigns", "campaign_counts", "coupons", "outbox", "windows", "progress"] {
        let mut query = db.prepare(&format!("SELECT * FROM {table} ORDER BY 1, 2")).unwrap();
        let names: Vec<String> = query.column_names().map(String::from).collect();
        let mut found = query.query([]).unwrap();
        while let Some(row) = found.next().unwrap() {
            let mut text = table.to_owned();
            for (i, name) in names.iter().enumerate().filter(|(_, n)| *n != "epoch") {
                text += &format!(" {name}={:?}", row.get_ref(i).unwrap());
            }
            rows.push(text);
        }
    }
    rows
}

#[test]
fn replay_builds_an_identical_ledger() {
    let folder = tempfile::tempdir().unwrap();
    fill_data_folder(folder.path());
    let data = folder.path().to_str().unwrap();
    let ledger = folder.path().join("ledger.db");
    let built = folder.path().join("built.db");
    let output = run_dibs(&["replay", "--data", data, "--into", built.to_str().unwrap()]);
    expect_exit(&output, 0);
    assert!(stdout(&output).starts_with("5 coupons of 1 partitions"), "{}", stdout(&output));
    let rows = ledger_rows(&ledger);
    assert_eq!(rows.iter().filter(|r| r.starts_with("coupons ")).count(), 5);
    assert_eq!(ledger_rows(&built), rows);
    assert_eq!(
        run_json(&["audit", "--json", "--data", data, "--ledger", built.to_str().unwrap()])["exact"],
        true
    );
    let again = run_dibs(&["replay", "--data", data, "--into", built.to_str().unwrap()]);
    assert!(expect_exit(&again, 3).contains("not empty"));
    // A server can continue with the rebuilt ledger.
    std::fs::rename(&built, folder.path().join("ledger.db")).unwrap();
    let server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    assert_eq!(api.claim("c", "u-6").expect_status(201)["rank"], 6);
    wait_for_coupons(&api, "c", 6);
    assert_eq!(run_json(&["audit", "--json", "--url", &server.url()])["exact"], true);
}

#[test]
fn audit_and_replay_refuse_folders_without_a_log() {
    let folder = tempfile::tempdir().unwrap();
    let into = folder.path().join("built.db");
    let data = folder.path().join("data");
    for data in [data.to_str().unwrap(), "/dev/null/x"] {
        expect_exit(&run_dibs(&["replay", "--data", data, "--into", into.to_str().unwrap()]), 3);
        expect_exit(&run_dibs(&["audit", "--data", data]), 3);
    }
    assert!(!data.exists(), "the commands must not create a data directory");
    assert!(!into.exists());
    let used = folder.path().join("used");
    fill_data_folder(&used);
    let args = ["audit", "--data", used.to_str().unwrap(), "--ledger", into.to_str().unwrap()];
    assert!(expect_exit(&run_dibs(&args), 3).contains("dibs replay"));
    assert!(!into.exists());
}

#[test]
fn a_rush_finds_server_and_key_in_the_environment() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let rush =
        ["rush", "--campaign", "c", "--create-stock", "5", "--opens-in", "0s", "--users", "50", "--json"];
    let env = [("DIBS_URL", &*server.url()), ("DIBS_ADMIN_KEY", ADMIN_KEY)];
    let output = dibs_command(&rush).envs(env).output().unwrap();
    expect_exit(&output, 0);
    assert_eq!(Api::new(&server.address).get("/v1/campaigns/c").expect_status(200)["won"], 5);
}

#[test]
fn a_rush_with_an_invalid_argument_exits_with_2() {
    let server = Server::start(&[]);
    for [flag, value] in [["--users", "0"], ["--press", "0"], ["--early", "2"]] {
        let output = run_dibs(&["rush", "--url", &server.url(), "--campaign", "c", flag, value]);
        assert!(expect_exit(&output, 2).contains(flag), "{output:?}");
    }
}

#[test]
fn a_rush_with_pages_counts_their_requests_apart_from_the_presses() {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
    let rush = "rush --campaign c --create-stock 5 --opens-in 200ms --users 5 --connections 2 --user-header x-user --pages --json";
    let rush: Vec<_> = rush.split(' ').collect();
    let env = [("DIBS_URL", &*server.url()), ("DIBS_ADMIN_KEY", ADMIN_KEY)];
    let output = dibs_command(&rush).envs(env).output().unwrap();
    expect_exit(&output, 0);
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let pages = &report["pages"];
    let counts = ["opened", "polls", "own_results", "failed"].map(|name| pages[name].as_u64().unwrap());
    // Everybody gets a coupon, so no page asks again.
    assert_eq!(counts, [5, 5, 5, 0]);
    // A page, its 10 files, the status and the own result.
    assert_eq!(pages["latency"]["count"], 5 * 13);
    assert_eq!((&report["pressed"], &report["won"]), (&json!(5), &json!(5)));
}

#[test]
fn receipts_are_verified_with_key_and_log() {
    let folder = tempfile::tempdir().unwrap();
    let wins = fill_data_folder(folder.path());
    let data = folder.path().to_str().unwrap();
    let receipt = |i: usize| wins[i]["receipt"].as_str().unwrap();
    let mut server = Server::start_in(folder.path(), &[]);
    let key = Api::new(&server.address).get("/v1/keys").expect_status(200)["keys"][0]["public_key"]
        .as_str()
        .unwrap()
        .to_owned();
    server.stop();
    let verify = |receipt: &str, key: &str| run_dibs(&["receipt", "verify", receipt, "--public-key", key]);
    let receipt_win: Value = serde_json::from_slice(&verify(receipt(0), &key).stdout).unwrap();
    assert_eq!(
        (&receipt_win["campaign"], &receipt_win["user"], &receipt_win["rank"]),
        (&json!("c"), &json!("u-1"), &json!(1))
    );
    // A receipt with another win's proof, a wrong public key, an incomplete receipt, and an invalid key.
    let parts: Vec<&str> = receipt(0).split('.').collect();
    let swapped = format!("{}.{}", receipt(1).split('.').next().unwrap(), parts[1..].join("."));
    assert!(expect_exit(&verify(&swapped, &key), 1).contains("signature does not match"));
    assert!(expect_exit(&verify(receipt(0), &"ab".repeat(32)), 1).contains("dibs: "));
    assert!(expect_exit(&verify(parts[0], &key), 1).contains("not a receipt"));
    assert!(expect_exit(&verify(receipt(0), "xyz"), 1).contains("64 hexadecimal digits"));
    let file = folder.path().join("receipts.txt");
    std::fs::write(&file, format!("{}\n\n{}\n", receipt(0), receipt(4))).unwrap();
    let mut piped = dibs_command(&["receipt", "verify", "-", "--public-key", &key]);
    std::fs::write(folder.path().join("one"), format!("{}\n", receipt(3))).unwrap();
    let output = piped.stdin(std::fs::File::open(folder.path().join("one")).unwrap()).output().unwrap();
    expect_exit(&output, 0);
    assert!(stdout(&output).contains("u-4"));
    let audit = ["audit", "--json", "--data", data, "--receipts", file.to_str().unwrap()];
    assert_eq!(run_json(&audit)["receipts"], 2);
    std::fs::write(&file, format!("{}\n{swapped}\n", receipt(0))).unwrap();
    let output = run_dibs(&audit);
    expect_exit(&output, 1);
    assert!(stdout(&output).contains("receipt 2: the signature does not match"), "{}", stdout(&output));
}

#[test]
fn completions_and_help_are_printed() {
    for (shell, has) in [
        ("bash", "complete"),
        ("zsh", "#compdef dibs"),
        ("fish", "complete -c dibs"),
        ("powershell", "Register"),
    ] {
        let output = run_dibs(&["completions", shell]);
        expect_exit(&output, 0);
        assert!(stdout(&output).contains(has) && stdout(&output).contains("import-codes"), "{shell}");
    }
    for command in [&["--help"][..], &["serve", "--help"], &["campaign", "create", "--help"], &["--version"]]
    {
        let output = run_dibs(command);
        expect_exit(&output, 0);
        assert!(!stdout(&output).is_empty());
    }
}

#[test]
fn a_command_whose_reader_is_gone_ends_without_a_panic() {
    let server = Server::start(&[]);
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = dibs_command(&["audit", "--url", &server.url()]).stdout(writer).output().unwrap();
    assert_eq!(expect_exit(&output, 141), "");
}

#[test]
fn a_server_outlives_the_reader_of_its_addresses() {
    let (folder, (reader, writer)) = (tempfile::tempdir().unwrap(), std::io::pipe().unwrap());
    drop(reader);
    let mut serve =
        dibs_command(&["serve", "--listen", "127.0.0.1:0", "--data", folder.path().to_str().unwrap()]);
    let mut server = serve.stdout(writer).stderr(std::process::Stdio::piped()).spawn().unwrap();
    let mut log = std::io::BufRead::lines(std::io::BufReader::new(server.stderr.take().unwrap()));
    let has_started = log.any(|line| line.unwrap().contains("the console is at"));
    let _ = server.kill();
    let status = server.wait().unwrap();
    assert!(has_started, "{status}");
}

#[test]
fn a_log_level_starts_no_empty_installation() {
    let folder = tempfile::tempdir().unwrap();
    let serve = |flag, value, code| {
        let mut command = dibs_command(&["serve", "--print-config", "--admin-key", ADMIN_KEY, flag, value]);
        let output = command.current_dir(folder.path()).output().unwrap();
        expect_exit(&output, code);
        stderr(&output)
    };
    let tip = serve("--log-level", "debug", 2);
    assert!(tip.contains("RUST_LOG") && !tip.contains("'--log'"), "{tip}");
    assert!(serve("--log", "debug", 2).contains("RUST_LOG"));
    assert!(serve("--log", "verbose", 0).contains("empty installation"));
    Server::start_in(&folder.path().join("debug"), &[]).stop();
    assert_eq!(serve("--log", "debug", 0), "");
}
