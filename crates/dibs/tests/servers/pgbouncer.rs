//! All of Dibs in the shop's own pool of PgBouncer, in transaction mode.

use std::{fs, path::Path};

use dibs_sql::{Connection, DatabaseUrl, TextRow};
use serde_json::json;

use crate::support::{
    contract::Api,
    server::{Server, run_dibs, wait_until},
};

/// Size of the pool `shop` in `interop/database`.
const SESSIONS: usize = 4;

/// What a client can leave in a session. PgBouncer itself sets some parameters for each client.
const LEFT: &str = "\
    SELECT name FROM pg_settings WHERE source = 'session' AND name NOT IN ('application_name', 'client_encoding') \
    UNION ALL SELECT statement FROM pg_prepared_statements \
    UNION ALL SELECT 'a lock' FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid() \
    UNION ALL SELECT name FROM pg_cursors WHERE name <> '' \
    UNION ALL SELECT pg_listening_channels() \
    UNION ALL SELECT relname::text FROM pg_class WHERE relnamespace = pg_my_temp_schema()";

/// The driver has to look up an enum, unless Dibs casts it.
const TABLES: &str = "\
    CREATE TYPE pooled_status AS ENUM ('issued', 'redeemed', 'cancelled'); \
    CREATE TABLE pooled_coupon (code text PRIMARY KEY, user_id bigint NOT NULL, status pooled_status NOT NULL)";

const SETTINGS: &str = r#"
table = "pooled_coupon"
key = ["code"]
columns = { code = "code", user_id = "user", status = "status" }
"#;

/// The shop's side of the pool.
struct Shop {
    runtime: tokio::runtime::Runtime,
    url: DatabaseUrl,
}

impl Shop {
    /// Runs a query in each of so many different sessions.
    fn query_sessions(&self, sessions: usize, sql: &str) -> Vec<TextRow> {
        self.runtime.block_on(async {
            let (mut open, mut rows) = (Vec::new(), Vec::new());
            for _ in 0..sessions {
                let mut db = Connection::open(&self.url, None).await.unwrap();
                db.run("BEGIN").await.unwrap();
                rows.extend(db.query_texts(sql).await.unwrap());
                open.push(db);
            }
            for mut db in open {
                db.run("COMMIT").await.unwrap();
            }
            rows
        })
    }

    fn wait_for(&self, sql: &str, expected: &str) {
        wait_until(sql, || (self.query_sessions(1, sql) == [[Some(expected.to_owned())]]).then_some(()));
    }
}

#[track_caller]
fn run(args: &[&str]) {
    let output = run_dibs(args);
    assert!(output.status.success(), "{output:?}");
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[test]
fn dibs_works_in_the_pool_of_the_shop_and_leaves_nothing_in_its_sessions() {
    let url =
        std::env::var("DIBS_TEST_PGBOUNCER").expect("run interop/ledger, which sets DIBS_TEST_PGBOUNCER");
    let url = format!("{}/shop", url.rsplit_once('/').unwrap().0);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let shop = Shop { runtime, url: url.parse().unwrap() };
    TABLES.split("; ").for_each(|sql| drop(shop.query_sessions(1, sql)));
    let folder = tempfile::tempdir().unwrap();
    let [data, copy, file] = ["data", "copy", "table.toml"].map(|name| folder.path().join(name));
    fs::write(&file, SETTINGS).unwrap();
    let ledger = format!("{url}?schema=pooled");
    let args = ["--ledger", &ledger, "--coupon-table", text(&file)];
    let rows = "SELECT string_agg(user_id || ' ' || status, ', ' ORDER BY user_id) FROM pooled_coupon";

    // The events stay in the outbox, for the relay of the next server.
    let first = Server::start_in(&data, &[&args[..], &["--events", "off"]].concat());
    let api = Api::new(&first.address);
    api.post("/v1/campaigns", &json!({ "id": "c", "stock": 9 })).expect_status(201);
    api.claim("c", "1").expect_status(201);
    fs::create_dir(&copy).unwrap();
    run(&["backup", "--data", text(&data), "--to", text(&copy)]);
    let code = api.claim("c", "2").expect_status(201)["code"].as_str().unwrap().to_owned();
    shop.wait_for(rows, "1 issued, 2 issued");
    drop(first);
    // A server that does not refuse fails at this port, and does not run for ever.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (wrong, taken) = (format!("{url}?schema=mistyped"), listener.local_addr().unwrap().to_string());
    let refused = run_dibs(&[
        "serve",
        "--listen",
        &taken,
        "--data",
        text(&copy),
        "--ledger",
        &wrong,
        "--coupon-table",
        "off",
        "--drop-protections",
    ]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("this ledger is empty"), "{refused:?}");

    let mut second = Server::start_in(&copy, &[&args[..], &["--missing-wins", "0"]].concat());
    let api = Api::new(&second.address);
    api.post(&format!("/v1/coupons/{code}/redeem"), &json!({ "by": "till" })).expect_status(200);
    shop.wait_for(rows, "1 issued, 2 redeemed");
    shop.wait_for("SELECT count(*) FROM pooled.outbox", "0");
    assert_eq!(shop.query_sessions(SESSIONS - 1, LEFT), Vec::<TextRow>::new(), "beside the relay");
    assert_eq!(api.audit()["exact"], true);
    assert!(second.stop().success());

    run(&["erase", "--data", text(&copy), "--ledger", &ledger, "--user", "1"]);
    run(&[&["audit", "--data", text(&copy)], &args[..]].concat());
    let [left, right] =
        ["pooled.coupons", "pooled_coupon"].map(|table| format!("{url}?table={table}&key=code"));
    run(&["reconcile", "--left", &left, "--right", &right, "--columns", "status"]);
    assert_eq!(shop.query_sessions(SESSIONS, LEFT), Vec::<TextRow>::new());
}
