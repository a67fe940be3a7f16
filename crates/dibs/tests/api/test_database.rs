//! Test servers that follow each other on one database, and never touch real data.

use std::{fs, time::Duration};

use rusqlite::Connection as Db;
use serde_json::json;
use tempfile::TempDir;

use crate::support::{
    contract::Api,
    server::{ADMIN_KEY, Server, run_dibs},
};

const CREATE: &str = "CREATE TABLE wallet (member TEXT, sale TEXT)";
const MAPPING: &str = "table = 'wallet'\nkey = ['member', 'sale']\ncheckout_in_shop = false\ncolumns = { member = 'user', sale = 'campaign' }";
const TEST: &[&str] = &["--test-clock", "--admin-key", ADMIN_KEY];

struct Shop {
    db: Db,
    flags: [String; 2],
    _folder: TempDir,
}

impl Shop {
    fn open() -> Shop {
        let folder = tempfile::tempdir().unwrap();
        let [file, mapping] = ["shop.db", "table.toml"].map(|name| folder.path().join(name));
        fs::write(&mapping, MAPPING).unwrap();
        let db = Db::open(&file).unwrap();
        db.busy_timeout(Duration::from_secs(60)).unwrap();
        let flags =
            [format!("--ledger=sqlite:{}", file.display()), format!("--coupon-table={}", mapping.display())];
        Shop { db, flags, _folder: folder }
    }

    fn start(&self, flags: &[&str]) -> Server {
        Server::start(&[flags, &[&self.flags[0], &self.flags[1]]].concat())
    }

    /// Expects that a server with a new folder does not start, and changes no table.
    #[track_caller]
    fn expect_refusal(&self, flags: &[&str], message: &str) {
        let (folder, before) = (tempfile::tempdir().unwrap(), self.rows());
        let data = folder.path().to_str().unwrap();
        let serve = ["serve", "--listen", "127.0.0.1:0", "--data", data, &self.flags[0], &self.flags[1]];
        let output = run_dibs(&[&serve, flags].concat());
        assert!(
            !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(message),
            "{output:?}"
        );
        assert_eq!(self.rows(), before);
    }

    /// The number of rows in the ledger, and in the shop's table.
    fn rows(&self) -> [i64; 2] {
        ["coupons", "wallet"].map(|table| {
            self.db.query_row(&format!("SELECT count(*) FROM {table}"), [], |row| row.get(0)).unwrap()
        })
    }
}

fn win(server: &Server, user: &str) {
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "accept": ["rows_exist"]})).expect_status(201);
    api.claim("c", user).expect_status(201);
    server.wait_for_ledger();
}

#[test]
fn a_test_server_waits_for_its_table_and_takes_the_ledger_of_a_stopped_or_killed_one() {
    let shop = Shop::open();
    let mut first = shop.start(TEST);
    shop.db
        .execute_batch(&format!("{CREATE}; INSERT INTO wallet VALUES ('a', 'fixture'), ('b', 'fixture')"))
        .unwrap();
    win(&first, "kim");
    first.stop();
    for (user, rows) in [("lee", 4), ("park", 5)] {
        win(&shop.start(TEST), user);
        assert_eq!(shop.rows(), [1, rows]);
    }
    shop.expect_refusal(&[], "another installation");
    shop.db.execute_batch("INSERT INTO wallet VALUES ('c', 'another test')").unwrap();
    win(&shop.start(TEST), "choi");
    // Without the mark, the next server is the first one here.
    shop.db.execute_batch("DROP TABLE test_server").unwrap();
    shop.expect_refusal(TEST, "they may be real");
}

#[test]
fn a_test_server_rejects_the_rows_that_production_rejects_once_its_table_exists() {
    let shop = Shop::open();
    let server = shop.start(TEST);
    let create = |id: &str| Api::new(&server.address).post("/v1/campaigns", &json!({"id": id, "stock": 1}));
    create("before-the-table").expect_status(201);

    shop.db.execute_batch("CREATE TABLE wallet (member TEXT, sale TEXT CHECK (sale <> 'wrong'))").unwrap();
    win(&server, "kim");
    assert_eq!(create("wrong").expect_status(422)["findings"][0]["kind"], "rows_rejected");
}

#[test]
fn a_real_ledger_stays_even_if_a_test_has_marked_its_tables_before() {
    let shop = Shop::open();
    // Without the shop's table, this one writes no identity.
    drop(shop.start(TEST));
    shop.db.execute_batch(CREATE).unwrap();
    let mut real = shop.start(&[]);
    win(&real, "kim");
    real.stop();
    shop.expect_refusal(TEST, "another installation");
}

#[test]
fn a_test_server_may_listen_on_all_addresses_only_with_an_admin_key() {
    for (flags, code) in [(TEST, 0), (&["--test-clock"], 2)] {
        let output = run_dibs(&[&["serve", "--print-config", "--listen", "0.0.0.0:8080"], flags].concat());
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
}
