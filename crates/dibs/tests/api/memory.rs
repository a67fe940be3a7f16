//! A data directory and its copies remember their ledger and their coupon table.

use std::{fs, net::TcpListener};

use serde_json::json;

use crate::support::{
    commands::expect_exit,
    contract::Api,
    server::{ADMIN_KEY, Server, dibs_command, run_dibs},
};

const TABLE: &str =
    "table = \"wallet\"\nkey = [\"code\"]\ncheckout_in_shop = false\n[columns]\ncode = \"code\"\n";

#[test]
fn nothing_goes_on_without_the_ledger_and_the_table_until_others_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let [data, copy, file, ledger, table] = ["data", "copy", "copy.dibs", "shop.db", "table.toml"]
        .map(|name| folder.path().join(name).to_str().unwrap().to_owned());
    rusqlite::Connection::open(&ledger).unwrap().execute_batch("CREATE TABLE wallet (code TEXT)").unwrap();
    fs::write(&table, TABLE).unwrap();
    // So the folder has a ledger of its own too, which is out of date.
    for flags in [&[][..], &["--ledger", &ledger, "--coupon-table", &table]] {
        let mut server = Server::start_in(data.as_ref(), flags);
        Api::new(&server.address)
            .post("/v1/campaigns", &json!({ "id": format!("c{}", flags.len()), "stock": 1 }))
            .expect_status(201);
        server.stop();
    }
    assert!(run_dibs(&["backup", "--data", &data, "--to", &file]).status.success());
    let next_step = String::from_utf8(run_dibs(&["restore", &file, "--data", &copy]).stdout).unwrap();
    // With only the settings that a copy knows, a server would start without its logins and webhooks.
    assert!(next_step.contains(&format!("dibs serve --data {copy} --config FILE\n")), "{next_step}");
    assert!(next_step.contains(&format!("were --ledger {ledger} --coupon-table {table}")), "{next_step}");

    // A server that does not refuse fails at this port, and does not run for ever.
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    for data in [&data, &data, &copy] {
        let serve = ["serve", "--listen", &address, "--data", data];
        assert!(expect_exit(&run_dibs(&serve), 2).contains(&format!("are in {ledger}")));
        let with_ledger = run_dibs(&[&serve[..], &["--ledger", &ledger]].concat());
        assert!(expect_exit(&with_ledger, 2).contains("set --coupon-table"));
        assert!(expect_exit(&run_dibs(&["audit", "--data", data]), 3).contains("set --ledger"));
        let erase = run_dibs(&["erase", "--data", data, "--user", "kim", "--dry-run"]);
        assert!(expect_exit(&erase, 2).contains("set --ledger"));
    }
    assert!(dibs_backup::is_copy(copy.as_ref()));
    for flags in
        [&["--ledger", &format!("{data}/ledger.db"), "--coupon-table", "off", "--drop-protections"][..], &[]]
    {
        Server::start_in(data.as_ref(), flags).stop();
    }
}

#[test]
fn one_configuration_file_serves_every_command_that_needs_the_server_or_its_folder() {
    let folder = tempfile::tempdir().unwrap();
    let [data, copy, file, ledger, new, table, config] =
        ["data", "copy", "copy.dibs", "shop.db", "new.db", "table.toml", "dibs.toml"]
            .map(|name| folder.path().join(name).to_str().unwrap().to_owned());
    for ledger in [&ledger, &new] {
        rusqlite::Connection::open(ledger).unwrap().execute_batch("CREATE TABLE wallet (code TEXT)").unwrap();
    }
    fs::write(&table, TABLE).unwrap();
    let secret = "ab".repeat(32);
    let settings = format!(
        "data = {data:?}\nledger = \"sqlite:{ledger}\"\ncoupon_table = {table:?}\nsecret = {secret:?}\nadmin_key = {ADMIN_KEY:?}\n"
    );
    fs::write(&config, &settings).unwrap();
    let mut server = Server::start_in(data.as_ref(), &["--config", &config]);
    fs::write(&config, format!("{settings}listen = {:?}\n", server.address)).unwrap();
    let run = |line: &str| {
        let output =
            dibs_command(&Vec::from_iter(line.split(' '))).env("DIBS_CONFIG", &config).output().unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    for line in ["campaign create c --stock 2", "claim c kim", "key list", "take-over show", "audit"] {
        run(line);
    }
    let elsewhere = run_dibs(&["key", "list", "--config", &config, "--url", &server.url()]);
    assert!(!elsewhere.status.success(), "the key goes only to the address of the file");
    server.wait_for_ledger();
    server.stop();
    assert!(run("audit").contains("exact: "));
    run("erase --user kim");
    assert!(run(&format!("replay --into {new}")).starts_with("1 coupons"));
    run(&format!("backup --to {file}"));
    assert!(run(&format!("backup --verify {file}")).contains("rows             1"));
    assert!(
        run(&format!("restore {file} --data {copy}"))
            .contains(&format!("dibs serve --data {copy} --config {config}"))
    );
    run("take-over declare");
    assert!(dibs_backup::may_lack_end(data.as_ref()));
    assert!(expect_exit(&run_dibs(&["audit", "--config", &table]), 2).contains("is not valid"));
}
