//! The commands that call the API of a server.

use serde_json::Value;

use super::shell::Shell;
use crate::support::{
    commands::stdout,
    contract::Api,
    server::{ADMIN_KEY, run_dibs, wait_until},
};

const SAGAS: &str = r#"
[saga.fulfil]
reply.success.field = "ok"
step = [{ name = "charge", command = "payments.commands", compensate = false, timeout = "1h" }]
"#;

pub(super) fn try_it_out(shell: &Shell) {
    shell.expect("schema mysql://dibs@localhost/shop", "CREATE TABLE IF NOT EXISTS `log_blocks`");
    let report = shell.json("demo --users 10 --stock 3 --connections 2");
    assert_eq!(report["audit"]["coupons"], 3, "{report}");
    shell.expect("completions bash", "dead-letter");
}

pub(super) fn use_a_server(shell: &Shell) {
    shell.write("sagas.toml", SAGAS);
    let mut server = shell.start(&format!(
        "serve --listen 127.0.0.1:0 --sagas sagas.toml --admin-key {ADMIN_KEY} --links-only"
    ));
    let url = server.address();
    shell.require_dry_runs(&url);
    let api = Api::new(url.trim_start_matches("http://"));
    let at = format!("--url {url} --admin-key {ADMIN_KEY}");
    shell.run(&format!(
        "campaign create lots --stock 1 --draw-seconds 1 --opens-at 2024-01-01T00:00:00Z {at}"
    ));

    manage_a_campaign(shell, &at);
    use_a_coupon(shell, &api, &at);
    manage_codes_and_keys(shell, &at);
    repair_sagas(shell, &api, &at);

    let draw = || shell.json(&format!("campaign show lots {at}"))["draw"].clone();
    shell.run(&format!("campaign draw lots --seed 0123456789abcdef {at}"));
    assert_eq!(draw()["state"], "drawn");

    shell.run(&format!("rush --campaign rush --create-stock 3 --users 10 --connections 2 {at}"));
    assert_eq!(shell.json(&format!("campaign show rush {at}"))["won"], 3);
    shell.expect(&format!("campaign missing-rows --all --leave-out {at}"), "Rows left out: 0.");
    assert_eq!(shell.json(&format!("audit {at}"))["exact"], true);
    server.stop();
}

fn manage_a_campaign(shell: &Shell, at: &str) {
    shell.write("summer.toml", "id = 'summer'\nstock = 2\ndraft = true\nchoices.store = ['a', 'b']");
    let part = |state| serde_json::json!([{"per": {"store": "a"}, "state": state}]);
    for (command, member, expected) in [
        ("create summer --stock 1 --draft", "state", Value::from("draft")),
        ("apply summer.toml", "stock", 2.into()),
        ("change summer --valid-days 2w", "valid_days", 14.into()),
        ("publish summer", "state", "open".into()),
        ("change summer --title Summer", "title", "Summer".into()),
        ("restock summer 3", "stock", 5.into()),
        ("change summer --waitlist 7 --dry-run", "waitlist", 0.into()),
        ("pause summer", "state", "paused".into()),
        ("resume summer", "state", "open".into()),
        ("reduce summer 1 --dry-run", "stock", 5.into()),
        ("reduce summer 1", "stock", 4.into()),
        ("pause-part summer --per store=a", "stopped_parts", part("paused")),
        ("resume-part summer --per store=a", "stopped_parts", Value::Null),
        ("close-part summer --per store=a", "stopped_parts", part("closed")),
        ("stop-redemptions summer", "redemptions_stopped", true.into()),
        ("resume-redemptions summer", "redemptions_stopped", Value::Null),
        ("close summer", "state", "closed".into()),
        ("grant summer kim --reason complaint --choice store=b --dry-run", "won", 0.into()),
        ("grant summer kim --reason complaint --choice store=b --add-unit", "stock", 5.into()),
        ("grant summer lee --reason transfer --replaces 1", "won", 1.into()),
    ] {
        shell.run(&format!("campaign {command} {at}"));
        assert_eq!(shell.json(&format!("campaign show summer {at}"))[member], expected, "{command}");
    }
    shell.run(&format!("campaign recall summer --reason Sorry {at}"));
    wait_until("the recall has reached the granted coupon", || {
        let recall = shell.json(&format!("campaign show summer {at}"))["recall"].take();
        (recall == serde_json::json!({"reason": "Sorry", "pending": 0})).then_some(())
    });
    shell.run(&format!("campaign create typo --stock 1 --draft {at}"));
    shell.expect(&format!("campaign delete typo {at}"), "Deleted the draft typo");
    shell.expect(&format!("campaign list {at}"), "summer");
    shell.expect(&format!("campaign changes summer {at}"), "restock 3");
    let stores = r#"--choices {"store":["a","b"]} --limits [{"per":["store"],"max":5}]"#;
    shell.expect(&format!("campaign create stores {stores} {at}"), "stores");
    shell.expect(&format!("campaign quantity stores 2 --per store=a {at}"), "0 of 7 won");
}

fn use_a_coupon(shell: &Shell, api: &Api<'_>, at: &str) {
    shell.run(&format!("campaign create winter --stock 1 {at}"));
    let link = || shell.run(&format!("campaign link winter jiwoo {at}"));
    let first = link();
    shell.run(&format!("campaign withdraw-links winter jiwoo {at}"));
    assert!(first.contains("/e/winter#token=dl_") && link() != first, "{first}");
    let win = shell.json(&format!("claim winter jiwoo {at}"));
    let (code, receipt) = (win["code"].as_str().unwrap(), win["receipt"].as_str().unwrap());
    shell.expect(&format!("campaign winners winter {at}"), code);
    shell.expect(&format!("campaign waitlist winter {at}"), "POSITION");
    shell.expect(&format!("campaign entrants winter {at}"), "RESULT");
    let state = || shell.json(&format!("coupon show {code} {at}"))["state"].clone();
    shell.run(&format!("coupon redeem {code} --by till-7 {at}"));
    assert_eq!(state(), "redeemed");
    shell.run(&format!("coupon unredeem {code} {at}"));
    shell.expect(&format!("coupon redeem {code} --by web --order A-1 {at}"), "A-1");
    shell.expect(&format!("coupon unredeem {code} --order A-1 {at}"), "unredeemed");
    assert_eq!(state(), "won");
    shell.expect(&format!("coupon cancel {code} --reason mistake {at}"), "mistake");
    assert_eq!(state(), "cancelled");
    let keys = api.get("/v1/keys").expect_status(200);
    let key = keys["keys"][0]["public_key"].as_str().unwrap();
    shell.expect(&format!("receipt verify {receipt} --public-key {key}"), "jiwoo");
}

fn manage_codes_and_keys(shell: &Shell, at: &str) {
    shell.write("codes.txt", "A-1\nA-2\nA-3\n");
    shell.write("wrong.txt", "A-2\n");
    shell.run(&format!("campaign import-codes partner codes.txt {at}"));
    shell.run(&format!("campaign remove-codes partner wrong.txt {at}"));
    assert_eq!(shell.run(&format!("campaign codes partner {at}")).matches("A-").count(), 2);

    shell.expect(&format!("key create desk --role till {at}"), "dibs_");
    shell.expect(&format!("key list {at}"), "desk");
    shell.run(&format!("key revoke desk {at}"));
    assert!(!shell.run(&format!("key list {at}")).contains("desk"));
}

fn repair_sagas(shell: &Shell, api: &Api<'_>, at: &str) {
    shell.expect("saga check sagas.toml", "fulfil");
    shell.expect("saga draw sagas.toml", "flowchart");
    wait_until("the sagas run", || (api.get_as_admin("/v1/sagas").status == 200).then_some(()));
    for (action, effect) in
        [("retry", "retried"), ("skip", "skipped"), ("done", "completed"), ("compensate", "aborted")]
    {
        shell.expect(&format!("saga start fulfil {{}} --key {action} {at}"), &format!("fulfil:{action}"));
        shell.run(&format!("saga {action} fulfil:{action} {at}"));
        shell.expect(&format!("saga show fulfil:{action} {at}"), effect);
    }
    shell.expect(&format!("saga list {at}"), "fulfil:retry");
    shell.expect(&format!("saga retry --saga fulfil --dry-run {at}"), "applies to");
    let paused = || api.get_as_admin("/v1/sagas").expect_status(200)["paused_topics"][0]["topic"].clone();
    shell.run(&format!("saga pause payments.commands {at}"));
    assert_eq!(paused(), "payments.commands");
    shell.run(&format!("saga resume payments.commands {at}"));
    assert_eq!(paused(), Value::Null);
}

pub(super) fn take_over(shell: &Shell) {
    let mut server = shell.start("serve --listen 127.0.0.1:0 --data first");
    let url = server.address();
    shell.run(&format!("campaign create summer --stock 3 --url {url}"));
    shell.expect(&format!("take-over show --url {url}"), "never restored");
    shell.expect(&format!("take-over resume --missing-wins 0 --url {url}"), "0 campaigns resumed");
    shell.expect(&format!("take-over acknowledge --url {url}"), "no longer reports");
    assert!(shell.retry(&format!("status --url {url}")).contains("Nothing needs attention"));
    shell.run("backup --data first --to second/");
    let win = shell.json(&format!("claim summer kim --url {url}"));
    server.stop();

    shell.run("take-over declare --data second");
    let mut server = shell.start("serve --listen 127.0.0.1:0 --data second");
    let url = server.address();
    shell.require_dry_runs(&url);
    shell.write("receipts.txt", &format!("\u{feff}{}\r\n\r\n", win["receipt"]));
    shell.expect(&format!("take-over receipts receipts.txt --url {url}"), "1 wins recovered");
    let show = format!("take-over show --url {url}");
    wait_until("the ledger is compared", || (shell.json(&show)["ledger_compared"] == true).then_some(()));
    assert!(stdout(&run_dibs(&["status", "--url", &url])).contains("[restore]"));
    shell.expect(
        &format!("take-over resume --missing-wins 0 --dry-run --url {url}"),
        "1 campaigns would resume",
    );
    shell.expect(&show, "summer    paused    2 ");
    assert_eq!(shell.json(&format!("campaign resume summer --missing-wins 1 --url {url}"))["remaining"], 1);
    server.stop();
}
