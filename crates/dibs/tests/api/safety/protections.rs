//! A start or a reload that lacks a protection of an earlier one fails, until somebody drops it.

use std::{fs, path::PathBuf};

use crate::support::{
    checks::{Kind, see},
    commands::{expect_exit, refused_start, text},
    contract::Api,
    server::{ADMIN_KEY, Server, files_with, run_dibs},
};

#[test]
fn a_lost_settings_file_stops_a_reload_and_a_start() {
    let folder = tempfile::tempdir().unwrap();
    let (data, file) = (folder.path().join("data"), folder.path().join("dibs.toml"));
    let config = ["--config", text(&file)];
    fs::write(&file, format!("issue_rate = 9\nadmin_key = '{ADMIN_KEY}'")).unwrap();
    let mut server = Server::start_in(&data, &config);

    fs::write(&file, "").unwrap();
    server.send_sighup();
    server.wait_for_log("was not reloaded");
    Api::new(&server.address).get("/v1/api-keys").expect_status(401);
    server.stop();
    assert_eq!(files_with(&data, ADMIN_KEY), Vec::<PathBuf>::new());

    let start = || expect_exit(&run_dibs(&["serve", "--listen=127.0.0.1:0", "--data", text(&data)]), 2);
    let message = start();
    assert!(message.contains("- admin_key") && !message.contains("issue_rate"), "{message}");
    // The log remembers them too, as for a new node.
    fs::remove_file(data.join(dibs_log::folder::PROTECTIONS_FILE)).unwrap();
    assert!(start().contains("- admin_key"));

    Server::start_in(&data, &["--drop-protections"]).stop();
    Server::start_in(&data, &[]).stop();
}

#[test]
fn a_reload_that_fails_is_a_finding_until_one_succeeds() {
    let folder = tempfile::tempdir().unwrap();
    let (data, file) = (folder.path().join("data"), folder.path().join("dibs.toml"));
    let config = ["--config", text(&file)];
    fs::write(&file, "issue_rate = '500/s'").unwrap();
    let mut server = Server::start_in(&data, &config);

    fs::write(&file, "isue_rate = 'unlimited'").unwrap();
    server.send_sighup();
    let seen = see(&server, Kind::ReloadFailed).saying("isue_rate");
    fs::write(&file, "issue_rate = 'unlimited'").unwrap();
    server.send_sighup();
    seen.ends(&server);

    server.kill();
    Server::start_in(&data, &config).wait_until_ready();
}

#[test]
fn a_password_without_its_database_stops_the_start() {
    let folder = tempfile::tempdir().unwrap();
    assert!(refused_start(folder.path(), &["--ledger-password=p"]).contains("DIBS_LOG"));
}
