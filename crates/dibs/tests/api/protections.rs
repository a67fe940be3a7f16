//! A start that lacks a protection of the previous one says so, until somebody acknowledges it.

use std::{fs, path::PathBuf};

use serde_json::json;

use crate::support::{
    checks::{check, create_campaign, verdict},
    commands::stdout,
    ledger::shop,
    server::{ADMIN_KEY, Server, files_with, fixture, run_dibs, wait_until},
};

#[test]
fn a_lost_protection_is_reported_by_every_start_until_its_file_is_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("protections.lost");
    let mut server = Server::start_in(folder.path(), &["--admin-key", ADMIN_KEY, "--backend-only"]);
    create_campaign(&server);
    assert!(check(&server, "protections").is_null());
    server.stop();
    assert_eq!(files_with(folder.path(), ADMIN_KEY), Vec::<PathBuf>::new());
    for _ in 0..2 {
        server = Server::start_in(folder.path(), &["--backend-only"]);
        let log = server.log();
        assert!(log.contains("--admin-key") && log.contains(&format!("delete {}", file.display())), "{log}");
        server.wait_until_ready();
        let found = check(&server, "protections");
        assert_eq!((verdict(&found), &found["value"]["lost"]), ((true, true), &json!(["admin_key"])));
        server.kill();
    }
    server = Server::start_in(folder.path(), &["--backend-only"]);
    server.wait_until_ready();
    fs::remove_file(&file).unwrap();
    assert!(check(&server, "protections").is_null());
    server.stop();
    Server::start_in(folder.path(), &[]).stop();
    assert_eq!(fs::read_to_string(&file).unwrap(), "backend_only\n");
    Server::start_in(folder.path(), &["--backend-only"]).stop();
    assert!(!file.exists(), "the protection is back");
}

#[test]
fn a_reload_that_loses_a_protection_is_reported_too() {
    let folder = tempfile::tempdir().unwrap();
    let (file, key) = (folder.path().join("dibs.toml"), format!("jwt_key = {:?}", fixture("rsa.pub.pem")));
    fs::write(&file, format!("{key}\njwt_require = ['type=access']")).unwrap();
    let server = Server::start(&["--config", file.to_str().unwrap()]);
    create_campaign(&server);
    fs::write(&file, key).unwrap();
    server.send_sighup();
    let found =
        wait_until("the loss", || Some(check(&server, "protections")).filter(|found| !found.is_null()));
    assert_eq!(found["value"]["lost"], json!(["jwt_require type=access"]));
}

#[test]
fn no_audit_is_called_exact_without_the_coupon_table_of_its_folder() {
    let folder = tempfile::tempdir().unwrap();
    let (_db, table) = shop(folder.path());
    let mut server = Server::start_in(folder.path(), &["--coupon-table", &table]);
    create_campaign(&server);
    server.stop();
    let verified = run_dibs(&["backup", "--verify", folder.path().to_str().unwrap()]);
    let server = Server::start_in(folder.path(), &["--coupon-table", "off"]);
    server.wait_until_ready();
    assert_eq!(check(&server, "protections")["value"]["lost"], json!(["coupon_table"]));
    for output in [verified, run_dibs(&["audit", "--url", &server.url()])] {
        let report = stdout(&output);
        assert!(report.contains("not compared: the coupon table") && !report.contains("exact"), "{report}");
    }
}
