//! What commands tell a user: status, winners, suggestions and reports.

use serde_json::{Value, json};

use super::shell::Shell;
use crate::support::{
    commands::{expect_exit, stderr, stdout},
    ledger::shop,
    server::{ADMIN_KEY, Server, dibs_command, run_dibs, wait_until},
};

#[test]
fn status_succeeds_only_if_every_check_has_run_and_passed() {
    let (shell, server) = (Shell::new(), Server::start(&["--admin-key", ADMIN_KEY]));
    let url = server.url();
    let at = format!("--url {url} --admin-key {ADMIN_KEY}");
    shell.run(&format!("campaign create summer --stock 1 {at}"));
    shell.run(&format!("campaign create hidden --stock 1 --draft {at}"));
    let text = shell.retry(&format!("status {at}"));
    assert!(text.contains("summer") && !text.contains("hidden"), "{text}");

    let without_key = run_dibs(&["status", "--url", &url]);
    expect_exit(&without_key, 1);
    let printed = String::from_utf8([without_key.stdout, without_key.stderr].concat()).unwrap();
    assert!(printed.contains("DIBS_ADMIN_KEY"), "{printed}");
    assert!(stderr(&run_dibs(&["key", "list", "--url", &url, "--admin-key", "typo"])).contains("wrong"));

    shell.run(&format!("claim summer kim {at}"));
    server.wait_for_ledger();
    assert!(
        shell.retry(&format!("status {at}")).contains("sold_out"),
        "it lists a campaign that has just sold out"
    );
}

#[test]
fn a_rush_fills_the_coupon_table_and_logs_no_lookups() {
    let shell = Shell::new();
    let (db, file) = shop(&shell.path(""));
    let mut server = Server::start_in(&shell.path(""), &["--coupon-table", &file]);
    let url = server.url();
    let load = "--create-stock 3 --users 10 --opens-in 0s --user-prefix=";
    shell.run(&format!(r#"rush --campaign c {load} --create-data {{"policy_id":17}} --url {url}"#));
    let rows = db.query_row("SELECT count(*) FROM member_coupon WHERE policy_id = 17", [], |row| row.get(0));
    assert_eq!(rows, Ok(3));

    db.execute_batch("INSERT INTO policy VALUES (18)").unwrap();
    shell.run(&format!(r#"campaign create no-row --stock 1 --data {{"policy_id":18}} --url {url}"#));
    db.execute_batch("DELETE FROM policy WHERE id = 18").unwrap();
    shell.run(&format!("claim no-row 1 --url {url}"));
    wait_until("the status shows the rejected row", || {
        stdout(&run_dibs(&["status", "--url", &url]))
            .contains("no-row: Coupons wait, because the database rejects their rows: 1.")
            .then_some(())
    });
    server.stop();
    assert!(!server.log().contains("no_claim"), "{}", server.log());
}

#[test]
fn winners_lists_all_pages_and_show_starts_with_the_state() {
    let (shell, server) = (Shell::new(), Server::start(&[]));
    let at = format!("--url {}", server.url());
    let load = "--create-stock 1001 --users 1001 --opens-in 0s --no-check --drop 0.05";
    shell.expect(&format!("rush --campaign c {load} {at}"), "drops connections on purpose");
    let winners = shell.json(&format!("campaign winners c {at}"));
    assert!(winners.as_array().unwrap().iter().map(|winner| winner["rank"].as_u64().unwrap()).eq(1..=1001));
    shell.expect(&format!("campaign winners c {at}"), winners[1000]["code"].as_str().unwrap());

    let shown = shell.run(&format!("campaign show c {at}"));
    let names = Vec::from_iter(shown.lines().filter_map(|line| line.split_whitespace().next())).join(" ");
    assert!(
        names.starts_with(
            "id title state issuing stock won used left remaining held waitlisted issued opens_at"
        ),
        "{shown}"
    );
}

#[test]
fn a_misspelt_setting_gets_a_suggestion_instead_of_all_names() {
    let shell = Shell::new();
    let serve = |args: &[&str]| {
        let mut command = dibs_command(&[&["serve", "--listen", "127.0.0.1:0"], args].concat());
        stderr(&command.current_dir(shell.path("")).output().unwrap())
    };
    for (flag, name, end) in [
        ("--config", "lisen", "Did you mean `listen`?"),
        ("--config", "admin-key", "Did you mean `admin_key`?"),
        ("--config", "banana", "CHANGELOG.md says what to do"),
        ("--event-page", "colour", "Did you mean `color`?"),
        ("--coupon-table", "tabel", "Did you mean `table`?"),
        ("--sagas", "sagas", "Did you mean `saga`?"),
        ("--sagas", "banana", "expected `saga`"),
    ] {
        shell.write("file.toml", &format!("{name} = 'x'"));
        let error = serve(&[flag, "file.toml"]);
        assert!(error.lines().any(|line| line.ends_with(end)), "{error}");
    }
}

#[test]
fn a_rush_claims_as_the_backend_and_winners_have_their_choices() {
    let (shell, server) = (Shell::new(), Server::start(&["--admin-key", ADMIN_KEY]));
    let at = format!("--url {} --admin-key {ADMIN_KEY}", server.url());
    shell.run(&format!(r#"campaign create c --stock 3 --choices {{"store":["mapo"]}} {at}"#));
    shell.run(&format!("rush --campaign c --users 10 --backend-only {at}"));
    assert_eq!(shell.run(&format!("campaign winners c {at}")).matches("store=mapo quantity=1").count(), 3);
}

#[test]
fn resuming_all_campaigns_skips_those_that_staff_have_paused_or_that_lack_codes() {
    let (shell, first) = (Shell::new(), Server::start(&[]));
    let campaign = |args: &str| shell.run(&format!("campaign {args} --url {}", first.url()));
    shell.write("codes.txt", "PARTNER-A\nPARTNER-B\n");
    campaign("import-codes c codes.txt");
    for id in ["a", "b", "c --imported-codes", "d"] {
        campaign(&format!("create {id} --stock 2"));
    }
    campaign("pause a");
    campaign("pause b --until 2099-01-01T00:00:00Z");
    shell.run(&format!("backup --data {} --to restored/", first.folder().display()));
    let second = Server::start_in(&shell.path("restored"), &[]);
    second.wait_for_ledger();
    let output = run_dibs(&["take-over", "resume", "--missing-wins", "1", "--json", "--url", &second.url()]);
    assert_eq!(output.status.code(), Some(1));
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(result, json!({"resumed": ["d"], "paused": ["a", "b", "c"]}));
    assert_eq!(shell.json(&format!("campaign show d --url {}", second.url()))["remaining"], 1);
    assert!(
        stdout(&run_dibs(&["status", "--url", &second.url()]))
            .contains("c: The campaign is paused since a restore")
    );
}
