//! Prepares and inspects data directories.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    path::Path,
    process::Command,
    sync::Arc,
};

use dibs_flow::{CLAIMS_TOPIC, OWN_RECORD};
use dibs_keys::Secret;
use dibs_log::{DiskStorage, Store, StoreConfig, folder::LAST_SEEN};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{
    checks::create_campaign,
    contract::Api,
    server::{Server, wait_until},
};

/// 21 seconds before round 1000, in ms.
pub(crate) const OPENING: i64 = 1_692_806_343_000;

/// Unpacks the folders of a release in `tests/releases`.
pub(crate) fn unpack_release(release: &Path) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-C").arg(folder.path()).arg("-xzf").arg(release.join("folders.tar.gz"));
    assert!(tar.status().unwrap().success());

    // Dibs suspects a wrong clock if the last run is over 14 days old. Early releases did not record it.
    drop(fs::remove_file(folder.path().join("data").join(LAST_SEEN)));
    folder
}

/// Fills a data directory with campaign `c` and five of its ten coupons, one redeemed and one cancelled.
/// Returns the wins.
pub(crate) fn fill_data_folder(folder: &Path) -> Vec<Value> {
    let mut server = Server::start_in(folder, &["--events", "off"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 10})).expect_status(201);
    let wins: Vec<Value> = (1..=5).map(|i| api.claim("c", &format!("u-{i}")).expect_status(201)).collect();
    let code = wins[0]["code"].as_str().unwrap();
    api.post(&format!("/v1/coupons/{code}/redeem"), &json!({"by": "till 7"})).expect_status(200);
    api.post("/v1/campaigns/c/claims/u-2/cancel", &Value::Null).expect_status(200);
    server.wait_for_ledger();
    assert_eq!(server.stop().code(), Some(0));
    wins
}

/// Appends commands at this time.
pub(crate) fn append(folder: &Path, time: i64, records: &[(&str, Value)]) {
    let store = Store::open(Arc::new(DiskStorage::new(folder).unwrap()), StoreConfig::default()).unwrap();
    if store.partition(CLAIMS_TOPIC, 0).is_none() {
        store.create_topic(CLAIMS_TOPIC, 1).unwrap();
    }
    let log = store.partition(CLAIMS_TOPIC, 0).unwrap();
    for (key, value) in records {
        log.append_with(Some(key.as_bytes()), Some(value.to_string().as_bytes()), &[OWN_RECORD]).unwrap();
    }
    log.commit(time).unwrap();
    store.close().unwrap();
}

/// Writes a data directory with campaigns in which these users have pressed. Each has 2 coupons and a draw,
/// unless its settings differ.
pub(crate) fn write_log(folder: &Path, campaigns: &[(&str, Value)], users: &[impl AsRef<str>]) {
    let mut records = Vec::new();
    for (id, settings) in campaigns {
        let mut create = json!({"type": "create", "rules": 5, "title": id, "stock": 2, "opens_at": OPENING, "draw_seconds": 10});
        create.as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());
        records.push((*id, create));
        records.extend(users.iter().map(|user| (*id, json!({"type": "claim", "user": user.as_ref()}))));
    }
    append(folder, OPENING, &records);
    fs::write(folder.join("secret.key"), Secret::new([7; 32]).to_hex()).unwrap();
}

pub(crate) fn start_with_damaged_log(folder: &Path) -> Server {
    let mut server = Server::start_in(folder, &[]);
    create_campaign(&server);
    // A start reads the last few KB of the log, and would refuse damage in them.
    for user in 0..100 {
        Api::new(&server.address).claim("summer", &format!("u-{user}")).expect_status(201);
    }
    server.wait_until_ready();
    // The stop saves a snapshot at the ledger's position. Without one, the next start would replay the
    // damaged record.
    server.wait_for_ledger();
    assert!(server.stop().success());
    let segment = folder.join("dibs.claims-0/00000000000000000000.log");
    // The first record begins after the 61 bytes of the batch's header.
    File::options().write(true).open(segment).unwrap().write_all_at(b"damage", 70).unwrap();
    let server = Server::start_in(folder, &[]);
    server.wait_for_log("the log is damaged");
    server
}

/// Starts a server on a copy. These users must have their coupons there, and the ledger must fit the log.
pub(crate) fn check_copy(folder: &Path, users: &[String]) {
    let server = Server::start_in(folder, &[]);
    let api = Api::new(&server.address);
    for user in users {
        api.get(&format!("/v1/campaigns/c/claims/{user}")).expect_status(200);
    }
    wait_until("all coupons are written", || {
        let audit = api.post("/v1/audit", &Value::Null).expect_status(200);
        assert_eq!(audit["exact"], true, "{audit}");
        (audit["not_yet_issued"] == 0).then_some(())
    });
}

pub(crate) fn wait_for_copy(copy: &Path) {
    let mark = || {
        let state = fs::read(copy.join("copy.state")).ok()?;
        serde_json::from_slice::<Value>(&state).ok()?["time"].as_i64()
    };
    let now = jiff::Timestamp::now().as_millisecond();
    wait_until("the copy has everything up to now", || mark().filter(|time| *time > now));
}
