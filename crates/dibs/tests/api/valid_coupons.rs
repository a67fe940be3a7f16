//! A coupon that Dibs calls valid works, also after changes and restarts. The secret alone gives no coupon.

use std::{collections::BTreeSet, fs, path::Path};

use dibs_model::Setting;
use serde_json::{Value, json};

use crate::support::{
    commands::back_up,
    contract::Api,
    coupon_history::{Clock, History},
    links::{call, link},
    server::{Server, files_with, run_dibs},
};

/// Copies the secret and the topics of Dibs, without ledger and snapshots.
fn copy_log(from: &Path, to: &Path) {
    fs::copy(from.join("secret.key"), to.join("secret.key")).unwrap();
    for topic in ["dibs.claims-0", "dibs.codes-0", "dibs.settings-0"] {
        fs::create_dir(to.join(topic)).unwrap();
        let segment = Path::new(topic).join("00000000000000000000.log");
        fs::copy(from.join(&segment), to.join(&segment)).unwrap();
    }
}

#[test]
fn coupons_work_as_shown_after_random_histories() {
    let mut reached = BTreeSet::new();
    for seed in dibs_cases::seeds(60) {
        let server = Server::start(&["--test-clock"]);
        let copy = tempfile::tempdir().unwrap();
        reached.extend(History::run(seed, &[&server], Clock::Test, || {
            copy_log(server.folder(), copy.path());
            Server::start_in(copy.path(), &["--test-clock"])
        }));
    }
    let goals =
        Setting::ALL.iter().map(|setting| setting.name()).chain(["held", "redeemed", "cancelled", "expired"]);
    let missed = Vec::from_iter(goals.filter(|goal| !reached.contains(*goal)));
    assert!(missed.is_empty() || dibs_cases::single_seed().is_some(), "no history has reached {missed:?}");
}

/// Creates the campaign `c` unless it exists. Returns Kim's code and link.
fn code_and_link(server: &Server) -> (Value, String) {
    let api = Api::new(&server.address);
    assert!(api.post("/v1/campaigns", &json!({"id": "c", "stock": 5})).status < 300);
    (api.claim("c", "kim").json()["code"].take(), link(&api, "c", "kim"))
}

#[test]
fn the_secret_alone_gives_no_code_and_no_link() {
    let [shop, laptop] = [(); 2].map(|()| Server::start(&["--secret", &"ab".repeat(32)]));
    let ((code, token), (guessed_code, guessed_token)) = (code_and_link(&shop), code_and_link(&laptop));
    assert_ne!(code, guessed_code);
    let api = Api::new(&shop.address);
    assert_eq!(
        [token, guessed_token].map(|token| call(&api, &token, "GET", "/v1/campaigns/c/claims/kim").status),
        [200, 401]
    );
}

#[test]
fn the_salt_stays_in_the_log_through_a_change_an_erasure_and_a_restore() {
    let server = Server::start(&["--events", "dibs.coupons"]);
    let before = code_and_link(&server);
    let api = Api::new(&server.address);
    api.claim("c", "lee@example.com");
    api.post("/v1/campaigns/c/change", &json!({"title": "Spring"})).expect_status(200);
    server.wait_for_ledger();

    let segment = server.folder().join("dibs.claims-0/00000000000000000000.log");
    let log = String::from_utf8_lossy_owned(fs::read(&segment).unwrap());
    let salt = &log.split_once(r#""campaign_salt":""#).unwrap().1[..32];
    assert_eq!(files_with(server.folder(), salt), [segment]);
    for path in ["/v1/campaigns/c", "/v1/campaigns/c/changes", "/v1/journal"] {
        assert!(!api.get(path).text().contains(salt), "{path}");
    }

    let erased =
        run_dibs(&["erase", "--data", server.folder().to_str().unwrap(), "--user", "lee@example.com"]);
    assert!(erased.status.success(), "{erased:?}");
    server.wait_until_ready();
    assert_eq!(code_and_link(&server), before);
    let folder = tempfile::tempdir().unwrap();
    let backup = folder.path().join("backup");
    back_up(&server, &backup);
    assert_eq!(code_and_link(&Server::start_in(&backup, &["--events", "dibs.coupons"])), before);
}

#[test]
fn a_campaign_inherits_no_links_and_no_proof_from_a_deleted_draft() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5, "draft": true})).expect_status(201);
    let token = link(&api, "c", "kim@example.com");
    api.post("/v1/campaigns/c/proof", &Value::Null).expect_status(200);
    api.call("DELETE", "/v1/campaigns/c", &[], b"").expect_status(200);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    assert_eq!(call(&api, &token, "POST", "/v1/campaigns/c/claims").status, 401);
    assert_eq!(api.get("/v1/campaigns/c/live").expect_status(200)["proof"], Value::Null);
    api.post("/v1/campaigns/c/links", &json!({"link_users": ["010-1234-5678"], "id_kind": "phone"}))
        .expect_status(200);
}

#[test]
fn the_scale_of_the_opening_follows_a_changed_stock() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let people_per_dot = || api.get("/v1/campaigns/c/opening").expect_status(200)["each"].as_u64().unwrap();
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 500_000})).expect_status(201);
    assert!(people_per_dot() > 1);
    api.post("/v1/campaigns/c/change", &json!({"stock": 5})).expect_status(200);
    assert_eq!(people_per_dot(), 1);
}
