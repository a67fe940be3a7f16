//! The command line as a person uses it: questions, titles and local times.

use std::{
    io::Write,
    process::{Command, Stdio},
};

use serde_json::json;

use crate::support::{
    contract::Api,
    server::{ACCEPT_SHARED_STOCK, ADMIN_KEY, Server, dibs_command, wait_until},
};

/// Runs `dibs` on a terminal of script(1), and types the answer. Returns whether it has succeeded, and the
/// screen.
fn run_on_terminal(server: &Server, args: &str, answer: &str) -> (bool, String) {
    let line = format!("'{}' {args}", env!("CARGO_BIN_EXE_dibs"));
    let mut script = Command::new("script");
    if cfg!(target_os = "linux") {
        script.args(["-qec", &line, "/dev/null"]);
    } else {
        script.args(["-q", "/dev/null", "sh", "-c", &line]);
    }
    script.env("DIBS_URL", server.url()).env("TZ", "UTC").current_dir(server.folder());
    let mut child = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("script is installed");
    let mut keyboard = child.stdin.take().unwrap();
    // This fails if the command has ended without a question.
    let _ = writeln!(keyboard, "{answer}");
    let output = child.wait_with_output().unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn the_status_shows_the_uses_that_only_the_shops_table_has() {
    let folder = tempfile::tempdir().unwrap();
    let [file, mapping] = ["shop.db", "table.toml"].map(|name| folder.path().join(name));
    let shop = rusqlite::Connection::open(&file).unwrap();
    shop.busy_timeout(crate::support::http::TIMEOUT).unwrap();
    shop.execute_batch("CREATE TABLE wallet (code TEXT, state TEXT)").unwrap();
    let columns = "columns = { code = 'code', state = { issued = 'NEW' } }";
    std::fs::write(&mapping, format!("table = 'wallet'\nkey = ['code']\n{columns}")).unwrap();
    let flags =
        [format!("--ledger=sqlite:{}", file.display()), format!("--coupon-table={}", mapping.display())];
    let server = Server::start(&[&flags[0], &flags[1]]);

    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    api.claim("c", "kim").expect_status(201);
    server.wait_for_ledger();
    shop.execute_batch("UPDATE wallet SET state = 'USED'").unwrap();

    let shows = |args, row: &str| words_on_terminal(&server, args).contains(row);
    wait_until("the status shows the use", || shows("status | cat", "c open 9 1 1 8").then_some(()));
    assert!(shows("campaign list", "c open 9 1 - 8"));

    // The command takes it from the count of its findings, and reads no results.
    let health = api.get("/v1/health?findings=true").expect_status(200);
    assert_eq!(health["used_in_table"], json!({"c": 1}));
}

#[test]
fn a_final_command_asks_on_a_terminal_and_changes_nothing_without_a_yes() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    for campaign in [
        json!({"id": "open", "title": "여름 쿠폰", "stock": 5}),
        json!({"id": "draft", "stock": 5, "draft": true}),
        json!({"id": "later", "stock": 5, "opens_at": "2099-01-01T00:00:00Z"}),
    ] {
        api.post("/v1/campaigns", &campaign).expect_status(201);
    }
    let code = api.claim("open", "kim").expect_status(201)["code"].as_str().unwrap().to_owned();
    std::fs::write(server.folder().join("new.json"), r#"{"id":"new","stock":1}"#).unwrap();
    std::fs::write(
        server.folder().join("ends.json"),
        r#"{"id":"old","stock":1,"closes_at":"2021-01-01T00:00:00Z"}"#,
    )
    .unwrap();
    let states = || {
        let list = api.get("/v1/campaigns").expect_status(200);
        list["campaigns"]
            .as_array()
            .unwrap()
            .iter()
            .map(|c| json!([c["state"], c["remaining"]]))
            .collect::<Vec<_>>()
    };
    for (args, question) in [
        (&*format!("coupon cancel {code}"), "Cancel the coupon of kim in open"),
        ("campaign restock open 1000", "Add 1000 coupons to open"),
        (
            "campaign grant open lee --reason sponsor",
            "The new coupon never expires. Grant it to lee in open?",
        ),
        ("campaign close open", "Close open (\"여름 쿠폰\", open, 1 of 1005 won)?"),
        ("campaign publish draft 2>errors", "It opens at once"),
        ("campaign create old --stock 1 --opens-at 2020-01-01T00:00:00Z", "--opens-at is in the past"),
        ("campaign apply - <ends.json", "old: will be changed and ended"),
        ("campaign change later --opens-at now", "It opens at once"),
        ("campaign apply new.json", "new: will be created and opened at once"),
    ] {
        let before = states();
        let (is_done, screen) = run_on_terminal(&server, &format!("{args} --dry-run"), "");
        assert!(is_done && !screen.contains("[y/N]") && states() == before, "{args}: {screen}");
        let (is_done, screen) = run_on_terminal(&server, args, "");
        assert!(!is_done && screen.contains(question) && states() == before, "{args}: {screen}");
        let (is_done, screen) = run_on_terminal(&server, args, "y");
        assert!(is_done && states() != before, "{args}: {screen}");
    }
    for args in ["erase --user kim --data .", "campaign remove-codes open --all"] {
        let (_, screen) = run_on_terminal(&server, args, "n");
        assert!(screen.contains("[y/N]") && screen.contains("nothing was changed"), "{args}: {screen}");
    }
    let (is_done, screen) = run_on_terminal(&server, "campaign close new --yes", "n");
    assert!(is_done && !screen.contains("[y/N]"), "{screen}");
}

#[test]
fn the_check_before_a_question_changes_nothing() {
    let server = Server::start(&["--test-clock", "--links-only", "--admin-key", ADMIN_KEY]);
    let run =
        |args: &str, answer| run_on_terminal(&server, &format!("{args} --admin-key {ADMIN_KEY}"), answer);
    let opening = Api::new(&server.address).time_in(60);
    for args in [
        "key create till-7 --role till",
        "campaign create draft --stock 1 --draft",
        &format!("campaign create lottery --stock 1 --opens-at {opening} --draw-seconds 10"),
    ] {
        let (is_done, screen) = run(args, "y");
        assert!(is_done, "{args}: {screen}");
    }
    Api::new(&server.address).advance(120);

    // Only the withdrawal could succeed twice.
    let draw = format!("campaign draw lottery --seed {}", "0".repeat(64));
    for args in ["key revoke till-7", "campaign delete draft", &draw, "campaign withdraw-links lottery --all"]
    {
        let (_, screen) = run(args, "n");
        assert!(screen.contains("[y/N]") && screen.contains("nothing was changed"), "{args}: {screen}");
        let (is_done, screen) = run(args, "y");
        assert!(is_done, "{args}: {screen}");
    }
}

#[test]
fn a_command_that_would_be_rejected_says_why_and_asks_nothing() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "open", "stock": 5})).expect_status(201);
    let code = api.claim("open", "kim").expect_status(201)["code"].as_str().unwrap().to_owned();
    api.post(&format!("/v1/coupons/{code}/redeem"), &json!({"by": "web"})).expect_status(200);

    for (args, cause) in [
        ("campaign delete open", "dibs: only a draft without coupons can be deleted"),
        ("campaign close nothing", "(404)"),
        ("campaign create open --stock 9 --opens-at 2020-01-01T00:00:00Z", "(409)"),
        ("campaign draw open --seed 0", "(4"),
        ("campaign resume nothing --missing-wins 1", "(404)"),
        ("campaign withdraw-links nothing --all", "(404)"),
        (&*format!("coupon cancel {code}"), "(409)"),
        ("key revoke nobody", "(404)"),
        ("erase --user kim --data nowhere", "is not a data directory"),
    ] {
        let (is_done, screen) = run_on_terminal(&server, args, "y");
        assert!(!is_done && screen.contains(cause) && !screen.contains("[y/N]"), "{args}: {screen}");
    }
}

#[test]
fn a_pipe_gets_the_same_text_as_a_terminal() {
    let server = Server::start(&[]);
    let limits = json!([{"per": ["store"], "max": 3}]);
    let campaign = json!({"id": "c", "stock": 5, "choices": {"store": ["a", "b"]}, "limits": limits});
    Api::new(&server.address).post("/v1/campaigns", &campaign).expect_status(201);

    for command in ["campaign list", "campaign show c", "campaign change c --stock 6 --dry-run", "status"] {
        let piped = words_on_terminal(&server, &format!("{command} | cat"));
        assert_eq!(words_on_terminal(&server, command), piped, "{command}");
    }
}

#[test]
fn without_a_key_the_list_leaves_out_what_only_staff_can_count() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    let words = words_on_terminal(&server, "campaign list");
    assert_eq!(words, "ID STATE QUANTITY WON USED LEFT NEXT_OPENING TITLE c open 5 - - 5 - c");
}

#[test]
fn text_has_titles_and_local_times_and_json_stays_in_utc() {
    let server = Server::start(&[]);
    let campaign = json!({"id": "c", "title": "여름 쿠폰", "stock": 5, "opens_at": "2099-07-01T12:00:00Z"});
    Api::new(&server.address).post("/v1/campaigns", &campaign).expect_status(201);
    let run = |args: &[&str]| {
        let output = dibs_command(args).env("DIBS_URL", server.url()).env("TZ", "KST-9").output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(run(&["campaign", "list"]).ends_with("2099-07-01T21:00:00+09:00 여름 쿠폰\n"));
    assert!(run(&["campaign", "show", "c"]).contains("2099-07-01T21:00:00+09:00"));
    assert!(run(&["campaign", "changes", "c"]).contains("+09:00"));
    assert!(run(&["campaign", "show", "c", "--json"]).contains("2099-07-01T12:00:00.000Z"));
}

#[test]
fn a_terminal_shows_json_only_on_request() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let campaign = json!({"id": "c", "stock": 6, "choices": {"store": ["a", "b"]}, "limits": [{"per": ["store"], "max": 3}]});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    let win = api
        .post("/v1/campaigns/c/claims", &json!({"user": "kim", "choice": {"store": "a"}}))
        .expect_status(201);
    let key = api.get("/v1/keys").expect_status(200)["keys"][0]["public_key"].take();
    for (args, text) in [
        (&*format!("receipt verify {} --public-key {key}", win["receipt"]), "kim"),
        ("campaign show c", "max=3, per=(store)"),
        ("campaign change c --label x --label y", "x, y"),
        ("campaign changes c", "-> x, y"),
        (
            r#"campaign change c --choices '{"store":["a","b","c"]}' --dry-run"#,
            "choices.store: a, b -> a, b, c",
        ),
        ("campaign winners c", "kim"),
    ] {
        let (_, screen) = run_on_terminal(&server, args, "");
        assert!(
            screen.contains(text) && !screen.contains('{') && !screen.contains("[\""),
            "{args}: {screen}"
        );
        assert!(run_on_terminal(&server, &format!("{args} --json"), "").1.contains("{\""), "{args}");
    }
}

/// Starts a server with one reservation in the first of three daily rounds, at 10:00 UTC.
fn start_daily_event() -> (Server, jiff::civil::Date) {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let now = api.time_in(0).parse::<jiff::Timestamp>().unwrap();
    let day = now.to_zoned_datetime(jiff::tz::TimeZone::UTC).date().tomorrow().unwrap();
    let campaign = json!({"id": "c", "stock": 9, "hold_seconds": 600, "limits": [{"per": ["round"], "max": 3}],
        "rounds": {"daily": ["10:00"], "zone": "UTC", "from": day.to_string(), "days": 3}});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    let opening = format!("{day}T10:00:01Z").parse::<jiff::Timestamp>().unwrap();
    api.advance(opening.as_second() - now.as_second());
    api.claim("c", "kim").expect_status(201);
    (server, day)
}

#[test]
fn a_terminal_shows_only_the_rounds_that_a_change_moves() {
    let (server, first_day) = start_daily_event();
    let days = first_day.series(jiff::Span::new().days(1));
    let expected =
        Vec::from_iter((1..=3).zip(days).skip(1).map(|(round, day)| {
            format!("  round {round} opens_at: {day}T10:00:00.000Z -> {day}T11:00:00.000Z")
        }));
    for args in ["change c --daily 11:00 --dry-run", "change c --daily 11:00", "changes c"] {
        let (_, screen) = run_on_terminal(&server, &format!("campaign {args}"), "");
        let about_rounds = screen.lines().filter(|line| line.trim_start().starts_with("round"));
        assert_eq!(Vec::from_iter(about_rounds), expected, "{args}: {screen}");
    }
    assert!(run_on_terminal(&server, "campaign change c --daily 11:00", "").1.contains("c: unchanged"));
}

#[test]
fn a_change_names_the_wins_that_keep_their_terms() {
    let (server, _) = start_daily_event();
    for (flags, warnings) in [
        ("--hold-seconds 20m", [true, false]),
        (r#"--limits '[{"per":["round"],"max":2}]'"#, [false, true]),
        ("--title Lunch", [false, false]),
    ] {
        for mode in ["--dry-run", ""] {
            let (is_done, screen) =
                run_on_terminal(&server, &format!("campaign change c {flags} {mode}"), "");
            let found = ["(1) keep their deadlines", "keeps its max"].map(|text| screen.contains(text));
            assert!(is_done && found == warnings, "{flags} {mode}: {screen}");
        }
    }
}

#[test]
fn a_change_and_a_file_show_the_same_rows_and_warnings() {
    let (server, day) = start_daily_event();
    let file = json!({"id": "c", "stock": 9, "hold_seconds": 600, "limits": [{"per": ["round"], "max": 2}],
        "rounds": {"daily": ["10:00"], "zone": "UTC", "from": day.to_string(), "days": 3}});
    std::fs::write(server.folder().join("c.json"), file.to_string()).unwrap();

    for args in [r#"change c --limits '[{"per":["round"],"max":2}]'"#, "apply c.json"] {
        let words = words_on_terminal(&server, &format!("campaign {args} --dry-run"));
        for text in ["(round 2) 3 -> 2 0 3 -> 2", "total 9 -> 7 0 8 -> 6", "keeps its max, and has 2 left"] {
            assert!(words.contains(text) && !words.contains("(round 1)"), "{args}: {words}");
        }
    }
}

#[test]
fn lists_show_what_can_be_won_and_the_next_opening() {
    let (server, first_day) = start_daily_event();
    Api::new(&server.address).advance(86_400);

    let expected = format!("c open 9 0 0 6 {}T10:00", first_day + jiff::Span::new().days(2));
    for args in ["status", "campaign list"] {
        let words = words_on_terminal(&server, args);
        assert!(words.contains(&expected), "{args}: {words}");
    }
}

#[test]
fn a_new_daily_time_that_has_passed_asks_first() {
    let server = Server::start(&[ACCEPT_SHARED_STOCK, "--test-clock"]);
    let api = Api::new(&server.address);
    api.post("/v1/clock/advance", &json!({"to": "2060-03-01T10:30:00Z"})).expect_status(200);
    let rounds =
        json!({"daily": ["11:00"], "zone": "UTC", "from": "2060-03-01", "days": 3, "open_seconds": 3600});
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9, "rounds": rounds})).expect_status(201);

    for (time, warning) in [("10:00", "It opens at once"), ("9:00", "first round is skipped")] {
        let (is_done, screen) = run_on_terminal(&server, &format!("campaign change c --daily {time}"), "n");
        assert!(!is_done && screen.contains(warning), "{time}: {screen}");
    }

    let run =
        |args: &[&str]| dibs_command(args).env("DIBS_URL", server.url()).env("TZ", "UTC").output().unwrap();
    assert!(run(&["campaign", "change", "c", "--daily", "9:00"]).status.success());
    assert!(String::from_utf8_lossy(&run(&["campaign", "list"]).stdout).contains("2060-03-02T09:00"));
}

/// The screen with single spaces, so that the widths of columns do not matter.
fn words_on_terminal(server: &Server, args: &str) -> String {
    Vec::from_iter(run_on_terminal(server, args, "").1.split_whitespace()).join(" ")
}

#[test]
fn a_list_shows_no_number_for_uses_that_only_a_partner_knows() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.call("POST", "/v1/campaigns/gift/codes", &[], b"GIFT-1001\nGIFT-1002\n").expect_status(200);
    api.post("/v1/campaigns", &json!({"id": "gift", "stock": 2, "imported_codes": true})).expect_status(201);
    api.claim("gift", "kim").expect_status(201);

    let list = words_on_terminal(&server, "campaign list");
    assert!(list.contains("gift open 2 1 - 1"), "{list}");
}
