//! The findings that need a database server or OpenSSL. `api/findings.rs` walks the table.

use std::{fs, process::Command};

use serde_json::json;

use crate::{
    database_log::Installation,
    nodes::ready,
    support::{
        checks::{Kind, see},
        server::{Server, fixture},
    },
};

#[test]
fn a_slow_ledger_is_a_warning() {
    let database = Installation::new("DIBS_TEST_POSTGRES");
    let node = database.start("a", &[]);
    ready(&node).post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    node.wait_for_ledger();

    database.sql("ALTER TABLE @progress RENAME TO away");
    database.sql("CREATE VIEW @progress AS SELECT * FROM @away WHERE pg_sleep(0.2) IS NOT NULL");
    let seen = see(&node, Kind::SlowDatabase);
    database.sql("DROP VIEW @progress");
    database.sql("ALTER TABLE @away RENAME TO progress");
    seen.ends(&node);
}

#[test]
fn a_table_that_cannot_be_searched_may_have_earlier_rows() {
    let database = Installation::new("DIBS_TEST_POSTGRES");
    let table = format!("wallet{}", getrandom::u32().unwrap());
    database.sql(&format!("CREATE TABLE {table} (member TEXT, sale TEXT)"));
    let mapping = format!(
        "table = 'public.{table}'\nkey = ['member', 'sale']\ncheckout_in_shop = false\ncolumns = {{ member = 'user', sale = 'campaign' }}"
    );
    fs::write(database.path("table.toml"), mapping).unwrap();
    let node = database.start("a", &["--coupon-table", &database.path("table.toml")]);
    let campaign = json!({"id": "c", "stock": 1, "opens_at": "2099-01-01T00:00:00Z"});
    ready(&node).post("/v1/campaigns", &campaign).expect_status(201);

    database.sql(&format!("ALTER TABLE {table} RENAME TO {table}_away"));
    let seen = see(&node, Kind::RowsUnknown);
    database.sql(&format!("ALTER TABLE {table}_away RENAME TO {table}"));
    seen.ends(&node);
}

#[test]
fn a_certificate_warns_in_its_last_week() {
    let folder = tempfile::tempdir().unwrap();
    let chain = folder.path().join("chain.pem");
    let start = |days: &str| {
        let (chain, key) = (chain.to_str().unwrap(), fixture("p256.pem"));
        let request = ["req", "-x509", "-subj", "/CN=localhost", "-key", &key, "-days", days, "-out", chain];
        assert!(Command::new("openssl").args(request).status().unwrap().success());
        Server::start(&[
            "--tls-cert",
            chain,
            "--tls-key",
            &key,
            "--public-listen",
            "127.0.0.1:0",
            "--user-header",
            "x-user",
        ])
    };
    see(&start("6"), Kind::Certificate).ends(&start("8"));
}
