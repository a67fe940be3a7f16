//! The shop's database is restored, and the log is not. Dibs writes used coupons again as unused, and says
//! so.

use serde_json::json;

use super::{SHAPES, Shop};
use crate::support::{
    checks::{Kind, see},
    server::wait_until,
};

impl Shop {
    fn dump(&self) {
        for table in Shop::LEDGER_TABLES.into_iter().chain(["wallet"]) {
            self.connection
                .execute_batch(&format!("CREATE TABLE dumped_{table} AS SELECT * FROM {table}"))
                .unwrap();
        }
    }

    fn load_dump(&self) {
        self.connection.execute_batch("BEGIN IMMEDIATE; DELETE FROM wallet").unwrap();
        self.replace_tables(|table| format!("INSERT INTO {table} SELECT * FROM dumped_{table}"));
        self.connection.execute_batch("INSERT INTO wallet SELECT * FROM dumped_wallet; COMMIT").unwrap();
    }

    fn wait_for_rows(&self, count: i64) {
        let rows = || self.connection.query_row("SELECT count(*) FROM wallet", [], |row| row.get(0));
        wait_until("the rows", || (rows() == Ok(count)).then_some(()));
    }
}

/// Kim has won after the dump.
fn with_dump(columns: &str) -> Shop {
    let shop = Shop::open(columns);
    shop.create(&json!({"id": "c", "stock": 3}));
    shop.win("c", "lee");
    shop.dump();
    shop.win("c", "kim");
    shop
}

#[test]
fn a_restored_table_that_owns_the_use_is_reported_until_it_is_acknowledged() {
    for is_running in [true, false] {
        let mut shop = with_dump(SHAPES[0].settings);
        assert!(shop.check_out(&SHAPES[0], "c", "kim"));
        if !is_running {
            shop.server.kill();
        }
        shop.load_dump();
        if !is_running {
            shop.server = Shop::start(&shop.folder);
        }
        shop.wait_for_rows(2);

        shop.server.kill();
        shop.server = Shop::start(&shop.folder);
        let seen = see(&shop.server, Kind::LostCommits);
        shop.expect_output("take-over acknowledge", 0, "no longer reports");
        seen.ends(&shop.server);

        shop.server.kill();
        shop.server = Shop::start(&shop.folder);
        shop.expect_quiet_status();
    }
}

#[test]
fn a_restored_table_is_no_loss_if_the_log_knows_every_use() {
    let mut shop = with_dump(SHAPES[1].settings);
    shop.server.stop();
    shop.load_dump();
    shop.server = Shop::start(&shop.folder);
    shop.wait_for_rows(2);
    shop.expect_quiet_status();
}
