//! What the shop's database sees of Dibs: its queries, its sessions, and what it does behind a lock.

use std::fs;

use dibs_sql::{Connection, DatabaseUrl};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::{
    database_log::{Installation, create},
    database_operations::OwnServer,
    nodes::{claim, ready},
    support::server::{Server, wait_until},
};

struct Shop {
    database: Installation,
    table: String,
    node: Server,
}

impl Shop {
    fn open(variable: &str) -> Shop {
        let database = Installation::new(variable);
        let schema = if variable.contains("POSTGRES") { "public." } else { "" };
        let table = format!("{schema}wallet{}", getrandom::u32().unwrap());
        database.sql(&format!(
            "CREATE TABLE {table} (member varchar(20), policy bigint, status varchar(9), PRIMARY KEY (member, policy))"
        ));
        let mapping = database.path("table.toml");
        let columns = "member = 'user'\npolicy = 'data.policy'\nstatus = { issued = 'NEW', used = 'USED', cancelled = 'GONE' }";
        let head =
            format!("table = '{table}'\nkey = ['member', 'policy']\ncheckout_updates_conditionally = true");
        fs::write(&mapping, format!("{head}\n[columns]\n{columns}")).unwrap();
        let node = database.start("a", &["--coupon-table", &mapping]);
        Shop { database, table, node }
    }

    fn get(&self, path: &str) -> Value {
        ready(&self.node).get_as_admin(path).expect_status(200)
    }
}

/// Runs statements in a session that stays open.
fn hold(database: &Installation, statements: &[&str]) -> (Connection, Runtime) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let url = database.log.parse().unwrap();
    let mut session = runtime.block_on(Connection::open(&url, None)).unwrap();
    for statement in statements {
        runtime.block_on(session.run(statement)).unwrap();
    }
    (session, runtime)
}

fn campaign(id: &str, policy: u32) -> Value {
    json!({"id": id, "stock": 5, "data": {"policy": policy}})
}

#[test]
fn the_server_ends_each_wait_for_a_locked_table_and_the_count_follows_at_once() {
    for variable in ["DIBS_TEST_POSTGRES", "DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"] {
        let shop = Shop::open(variable);
        create(&shop.node, &campaign("c", 1));
        let table = &shop.table;
        let lock = match variable {
            "DIBS_TEST_POSTGRES" => format!("BEGIN; LOCK TABLE {table}"),
            _ => format!("LOCK TABLES {table} WRITE"),
        };
        let held = hold(&shop.database, &[&lock]);

        claim(&shop.node, "c", "kim");
        wait_until("the database has ended a read and a write", || {
            let why = shop.get("/v1/campaigns/c/results")["table_rows"]["not_counted"].to_string();
            let health = shop.get("/v1/health?findings=true").to_string().to_lowercase();
            let is_write_ended = health.contains("issuer") && health.contains("timeout");
            (why.to_lowercase().contains("timeout") && is_write_ended).then_some(())
        });

        drop(held);
        wait_until("the row is counted", || {
            let rows = shop.get("/v1/campaigns/c/results")["table_rows"].take();
            (rows == json!({"campaign": "c", "coupons": 1, "rows_found": 1, "other_rows": 0})).then_some(())
        });
    }
}

#[test]
fn a_node_whose_issuer_has_not_started_takes_no_coupon_for_another_row() {
    let mut shop = Shop::open("DIBS_TEST_POSTGRES");
    create(&shop.node, &campaign("c", 1));
    claim(&shop.node, "c", "kim");
    shop.node.wait_for_ledger();
    shop.node.stop();

    let url: DatabaseUrl = shop.database.log.parse().unwrap();
    let progress = url.own_table("progress").quoted(url.dialect());
    let held = hold(&shop.database, &[&format!("BEGIN; SELECT * FROM {progress} FOR UPDATE")]);
    shop.node = shop.database.start("a", &["--coupon-table", &shop.database.path("table.toml")]);
    let rows = shop.get("/v1/campaigns/c/results")["table_rows"].take();
    assert!(rows["other_rows"].is_null() && rows["not_counted"].is_string(), "{rows}");

    drop(held);
    wait_until("the row is counted", || {
        let rows = shop.get("/v1/campaigns/c/results")["table_rows"].take();
        (rows == json!({"campaign": "c", "coupons": 1, "rows_found": 1, "other_rows": 0})).then_some(())
    });
}

#[test]
fn a_search_that_times_out_pauses_until_the_table_has_the_index_that_it_names() {
    let shop = Shop::open("DIBS_TEST_POSTGRES");
    let table = &shop.table;
    let sequence = format!("{table}_searches");
    shop.database.sql(&format!("INSERT INTO {table} VALUES ('kim', 7, 'NEW')"));
    shop.database.sql(&format!("CREATE SEQUENCE {sequence}"));
    // Neither a partial index helps, nor the invalid one that a failed creation leaves.
    shop.database.sql(&format!("CREATE INDEX ON {table} (policy) WHERE status = 'USED'"));
    let (mut session, runtime) = hold(&shop.database, &[]);
    let failing = format!("CREATE INDEX CONCURRENTLY ON {table} (policy, (1 / (policy - 7)))");
    runtime.block_on(session.run(&failing)).unwrap_err();

    let slow = format!("nextval('{sequence}') > 0 AND pg_sleep(3600) IS NOT NULL");
    shop.database.sql(&format!("CREATE POLICY slow ON {table} USING ({slow})"));
    shop.database.sql(&format!("ALTER TABLE {table} ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY"));

    let mut messages = Vec::new();
    for _ in 0..3 {
        messages
            .push(ready(&shop.node).post("/v1/campaigns", &campaign("c", 7)).expect_status(422).to_string());
    }
    assert!(messages.iter().all(|message| message.contains("CREATE INDEX CONCURRENTLY")), "{messages:?}");
    assert!(
        messages[2].contains("statement timeout") && messages[2].contains("does not repeat"),
        "{messages:?}"
    );
    assert_eq!(shop.database.sql(&format!("SELECT last_value FROM {sequence}")), ["1"]);

    shop.database.sql(&format!("ALTER TABLE {table} DISABLE ROW LEVEL SECURITY"));
    shop.database.sql(&format!("CREATE INDEX ON {table} (policy)"));
    create(&shop.node, &campaign("c", 1));
}

#[test]
fn one_query_counts_all_campaigns_and_reading_a_recalled_one_needs_none() {
    let shop = Shop::open("DIBS_TEST_POSTGRES");
    create(&shop.node, &campaign("c", 1));
    for policy in 2..12 {
        let mut scheduled = campaign(&format!("week-{policy}"), policy);
        scheduled["opens_at"] = "2099-01-01T00:00:00Z".into();
        create(&shop.node, &scheduled);
    }
    claim(&shop.node, "c", "kim");
    shop.node.wait_for_ledger();
    ready(&shop.node).post("/v1/campaigns/c/recall", &json!({"recall_reason": "wrong"})).expect_status(200);
    wait_until("the recall has ended", || {
        (shop.get("/v1/campaigns/c")["recall"]["pending"] == 0).then_some(())
    });
    shop.node.wait_for_ledger();

    // The policy counts each row that a query reads.
    let table = &shop.table;
    let sequence = format!("{table}_reads");
    shop.database.sql(&format!("CREATE SEQUENCE {sequence} MINVALUE 0"));
    shop.database.sql(&format!("SELECT nextval('{sequence}')"));
    shop.database.sql(&format!("CREATE POLICY counted ON {table} USING (nextval('{sequence}') > 0)"));
    shop.database.sql(&format!("ALTER TABLE {table} ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY"));
    let reads = || shop.database.sql(&format!("SELECT last_value FROM {sequence}")).remove(0);

    shop.get("/v1/campaigns/c");
    assert_eq!(reads(), "0");
    shop.get("/v1/health?findings=true");
    assert_eq!(reads(), "2", "the lookup of the coupon, and the count");
}

/// A server of its own, because these settings and counters are global.
#[test]
fn a_strict_mariadb_rejects_only_a_large_picture_and_aborts_no_connection() {
    let server = OwnServer::start_with(
        "mariadb",
        &[
            "max-allowed-packet=1M",
            "init-connect=SET sql_safe_updates = 1, sql_select_limit = 1, max_join_size = 1",
        ],
    );
    let database = Installation::at(&server.url);
    let node = database.start("a", &[]);
    create(&node, &json!({"id": "c", "stock": 5}));

    let mut picture = vec![0; 900_000];
    getrandom::fill(&mut picture).unwrap();
    picture[..8].copy_from_slice(b"\x89PNG\r\n\x1a\n");
    let rejection = ready(&node).call("POST", "/v1/pictures", &[], &picture).expect_status(413);
    assert!(rejection["detail"].as_str().unwrap().contains("max_allowed_packet"), "{rejection}");
    for user in ["kim", "lee"] {
        claim(&node, "c", user);
    }
    node.wait_for_ledger();
    assert_eq!(ready(&node).audit()["rows"], 2);

    // The pool closes its connections before the server would.
    let (mut session, runtime) = hold(&database, &[]);
    let mut query = |sql| runtime.block_on(session.query_texts(sql)).unwrap().concat();
    let aborted = query("SHOW GLOBAL STATUS LIKE 'Aborted_clients'");
    let sessions = query("SELECT id FROM information_schema.processlist");
    wait_until("an idle session has ended", || {
        let open = query("SELECT id FROM information_schema.processlist");
        sessions.iter().any(|id| !open.contains(id)).then_some(())
    });
    assert_eq!(query("SHOW GLOBAL STATUS LIKE 'Aborted_clients'"), aborted);
}
