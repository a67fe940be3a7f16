//! Campaigns that ended long ago.

use std::sync::Arc;

use dibs_flow::{CLAIMS_TOPIC, SETTINGS_TOPIC, now};
use dibs_keys::Secret;
use dibs_log::{DiskStorage, Store, StoreConfig};
use serde_json::{Value, json};

use crate::login::token_with;
use crate::support::{
    commands::stdout,
    contract::Api,
    http::Connection,
    server::{Server, fixture, run_dibs},
};

/// A server with three campaigns from 40 days ago: closed, open and sold out. `defaults` is the version of an
/// earlier installation.
fn server_with_old_campaigns(defaults: Option<u32>) -> (Server, tempfile::TempDir) {
    let (folder, secret) = (tempfile::tempdir().unwrap(), Secret::new([7; 32]));
    let store =
        Store::open(Arc::new(DiskStorage::new(folder.path()).unwrap()), StoreConfig::default()).unwrap();
    let write = |topic, records: &[(&str, Value)]| {
        store.create_topic(topic, 1).unwrap();
        let log = store.partition(topic, 0).unwrap();
        for (key, value) in records {
            log.append_with(Some(key.as_bytes()), Some(value.to_string().as_bytes()), &[]).unwrap();
        }
        log.commit(now().0 - 40 * 86_400_000).unwrap();
    };
    let create = |id| (id, json!({"type": "create", "rules": 4, "title": id, "stock": 1, "labels": "may"}));
    let ends = [("closed", json!({"type": "close"})), ("sold", json!({"type": "claim", "user": "kim"}))];
    write(CLAIMS_TOPIC, &[&["closed", "open", "sold"].map(create)[..], &ends].concat());
    if let Some(defaults) = defaults {
        write(
            SETTINGS_TOPIC,
            &[("secret", json!({"fingerprint": secret.fingerprint(), "defaults": defaults}))],
        );
    }
    store.close().unwrap();
    (Server::start_in(folder.path(), &["--secret", &secret.to_hex()]), folder)
}

fn ids(server: &Server, path: &str) -> Vec<String> {
    let list = Api::new(&server.address).get(path).expect_status(200);
    list["campaigns"].as_array().unwrap().iter().map(|c| c["id"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn old_campaigns_leave_the_default_list_and_can_be_looked_up() {
    let (server, _folder) = server_with_old_campaigns(None);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "recent", "stock": 1})).expect_status(201);
    api.post("/v1/campaigns/recent/close", &Value::Null).expect_status(200);
    assert_eq!(ids(&server, "/v1/campaigns"), ["open", "recent"]);
    assert_eq!(ids(&server, "/v1/campaigns?limit=1&after=open"), ["recent"]);
    assert_eq!(ids(&server, "/v1/campaigns?all=true"), ["closed", "open", "recent", "sold"]);
    assert_eq!(ids(&server, "/v1/campaigns?label=may"), ["closed", "open", "sold"]);
    assert_eq!(ids(&server, "/v1/overview"), ["recent", "open"]);
    assert_eq!(api.get("/v1/overview").expect_status(200)["older"], 2);
    assert_eq!(api.get("/v1/campaigns/sold").expect_status(200)["won"], 1);
    let list =
        |more: &[&str]| stdout(&run_dibs(&[&["campaign", "list", "--url", &server.url()], more].concat()));
    assert_eq!([list(&[]).contains("sold"), list(&["--all"]).contains("sold")], [false, true]);
    api.post("/v1/campaigns/sold/restock", &json!({"units": 1})).expect_status(200);
    assert_eq!(ids(&server, "/v1/campaigns"), ["open", "recent", "sold"]);
}

#[test]
fn the_oldest_installations_have_the_same_defaults_and_declare_the_users_of_several_issuers() {
    let (mut server, folder) = server_with_old_campaigns(Some(0));
    assert_eq!(ids(&server, "/v1/campaigns"), ["open"]);
    server.stop();

    let (secret, key) = (Secret::new([7; 32]).to_hex(), fixture("hs256.txt"));
    let login = [
        "--secret",
        &secret,
        "--jwt-user-claim=sub",
        "--jwt-hmac-secret-file",
        &key,
        "--jwt-issuer",
        "shop,partner",
    ];
    let data = ["serve", "--listen", "127.0.0.1:0", "--data", folder.path().to_str().unwrap()];
    let undeclared = run_dibs(&[&data[..], &login].concat());
    assert!(String::from_utf8_lossy(&undeclared.stderr).contains("--jwt-issuer-users"), "{undeclared:?}");
    assert_eq!(undeclared.status.code(), Some(2));

    let server = Server::start_in(folder.path(), &[&login[..], &["--jwt-issuer-users", "shared"]].concat());
    let claim = |claims: Value| {
        let token = format!("Bearer {}", token_with("lee", &claims));
        Connection::open(&server.address).request(
            "POST",
            "/v1/campaigns/open/claims",
            &[("authorization", &token)],
            b"",
        )
    };
    claim(json!({"iss": "shop", "aud": "mail"})).expect_problem(401, "user_unknown");
    // The first start of this release had no login, so the stored campaign stays closed to customers.
    claim(json!({"iss": "partner"})).expect_problem(403, "backend_only");
    let opening = json!({"customers_claim": true});
    Api::new(&server.address).post("/v1/campaigns/open/change", &opening).expect_status(200);
    assert_eq!(claim(json!({"iss": "partner"})).expect_status(201)["user"], "lee");
}
