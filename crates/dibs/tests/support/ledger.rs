//! Waits for the ledger, and creates a shop's tables beside it.

use std::{fs, path::Path};

use rusqlite::Connection as Db;
use serde_json::Value;

use super::{
    contract::Api,
    http::{Connection, Response},
    server::{ADMIN_KEY, Server, wait_until},
};

pub(crate) const SETTINGS: &str = r#"
table = "member_coupon"
key = ["member_id", "policy_id"]
time_zone = "Asia/Seoul"
[columns]
member_id = "user"
policy_id = "data.policy_id"
status = { issued = "ISSUED", redeemed = "USED", cancelled = "CANCELLED" }
issued_at = "claimed_at"
expires_at = "valid_until"
"#;

pub(crate) const CREATE: &str =
    r#"campaign create c --stock 9 --valid-until 2080-01-01T00:00:00Z --data {"policy_id":17}"#;

pub(crate) fn wait_for_exact_ledger(api: &Api<'_>) -> Value {
    wait_until("all coupons are written", || {
        let audit = api.post("/v1/audit", &Value::Null).expect_status(200);
        assert_eq!(audit["differences"], 0, "{audit}");
        (audit["exact"] == true).then_some(audit)
    })
}

/// Waits through the pause of the server.
pub(crate) fn erasure_result(server: &Server, started: &Response) -> Value {
    let id = started.expect_status(202)["id"].take();
    let ask = format!(
        "GET /v1/erasures/{} HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer {ADMIN_KEY}\r\n\r\n",
        id.as_str().unwrap()
    );
    wait_until("the erasure ends", || {
        let mut connection = Connection::open(&server.address);
        connection.send(&ask);
        Some(connection.read_response().expect("a pause drops no request").json())
            .filter(|erasure| ["done", "failed"].map(Value::from).contains(&erasure["state"]))
    })
}

/// Creates the shop's tables in the ledger's file. Returns the path of the settings.
pub(crate) fn shop(folder: &Path) -> (Db, String) {
    let db = Db::open(folder.join("ledger.db")).unwrap();
    db.execute_batch(
        "CREATE TABLE policy (id INTEGER PRIMARY KEY); INSERT INTO policy VALUES (17); \
         CREATE TABLE member_coupon (id INTEGER PRIMARY KEY, member_id BIGINT NOT NULL, policy_id BIGINT NOT NULL \
         REFERENCES policy, status TEXT NOT NULL, issued_at DATETIME NOT NULL, expires_at DATETIME)",
    )
    .unwrap();
    let file = folder.join("table.toml");
    fs::write(&file, SETTINGS).unwrap();
    (db, file.to_str().unwrap().to_owned())
}
