//! A win that is cancelled while its row waits never becomes a usable row.

use serde_json::{Value, json};

use super::{HEAD, Shop};

/// Mappings without and with a value for cancelled coupons, and one without any state.
const TABLES: [&str; 3] =
    ["state = { issued = 'ISSUED', used = 'USED' }", "state = { issued = 'ISSUED', cancelled = 'GONE' }", ""];

/// What can make the issuer write a coupon again.
const UPHEAVALS: [fn(&mut Shop, &str); 5] = [
    |_, _| {},
    |shop, _| shop.rebuild_ledger(),
    // The database fails over to a replica that has only the creation of the campaign.
    |shop, _| {
        shop.server.stop();
        shop.replace_tables(|table| format!("INSERT INTO {table} SELECT * FROM old_{table};"));
        shop.connection.execute_batch("DELETE FROM log_tail WHERE topic = 'earlier-rows'").unwrap();
        shop.server = Shop::start(&shop.folder);
    },
    |shop, table| shop.restart_with(&format!("{HEAD}{table}\ncode = 'code'")),
    |shop, _| {
        shop.api().post("/v1/campaigns/c/change", &json!({"valid_days": 9})).expect_status(200);
    },
];

fn cancel(shop: &Shop, code: &str) {
    shop.api().post(&format!("/v1/coupons/{code}/cancel"), &Value::Null).expect_status(200);
}

fn members(shop: &Shop) -> String {
    let query = "SELECT coalesce(group_concat(member, ' ' ORDER BY member), '') FROM wallet";
    shop.db().query_row(query, [], |row| row.get(0)).unwrap()
}

#[test]
fn a_cancelled_win_stops_waiting_and_gets_no_row_after_the_repair() {
    for table in TABLES {
        let mut shop = Shop::open(table);
        shop.create(&json!({"id": "c", "stock": 1, "valid_days": 1}));
        for name in Shop::LEDGER_TABLES {
            shop.run(&format!("CREATE TABLE old_{name} AS SELECT * FROM {name}"));
        }
        shop.reject_rows();
        cancel(&shop, &shop.win("c", "kim"));
        assert_eq!(shop.number("SELECT count(*) FROM waiting_coupons"), 0, "{table}");
        shop.expect_quiet_status();
        shop.repair();
        shop.win("c", "lee");

        for (index, upheaval) in UPHEAVALS.iter().enumerate() {
            upheaval(&mut shop, table);
            assert_eq!(members(&shop), "lee", "upheaval {index} with {table}");
            assert_eq!(shop.number("SELECT status = 'cancelled' FROM coupons WHERE user_id = 'kim'"), 1);
            assert_eq!(shop.audit()["named"], json!([]), "upheaval {index} with {table}");
            // Without a column that proves a win, Dibs would take the remaining row for that of another
            // coupon.
            if index == 1 {
                shop.run("DELETE FROM wallet");
            }
        }
    }
}

#[test]
fn following_the_advice_for_a_taken_key_leaves_the_other_row_as_it_is() {
    for state in ["ISSUED", "USED"] {
        let shop = Shop::open(TABLES[1]);
        shop.run(&format!("INSERT INTO wallet (member, sale, state) VALUES ('kim', 'c', '{state}')"));
        shop.create(&json!({"id": "c", "stock": 1, "valid_days": 1}));
        let code = shop.win("c", "kim");
        assert!(shop.audit()["named"][0].as_str().unwrap().contains("Cancel the waiting coupon"));

        cancel(&shop, &code);
        shop.api().post("/v1/campaigns/c/change", &json!({"valid_days": 2})).expect_status(200);
        assert_eq!(shop.number(&format!("SELECT count(*) = sum(state = '{state}') FROM wallet")), 1);
        assert_eq!(shop.audit()["named"], json!([]));
        shop.api().claim("c", "lee").expect_status(201);
        assert_eq!(members(&shop), "kim lee");
    }
}

/// Like release 0.5.0, a mapping without a state leaves the row of a cancelled coupon usable.
#[test]
fn the_audit_names_the_usable_row_of_a_cancelled_coupon_until_it_is_deleted() {
    let mapping =
        "table = 'wallet'\nkey = ['member', 'sale']\n[columns]\nmember = 'user'\nsale = 'data.policy'\n";
    let mut shop = Shop::open("");
    shop.restart_with(&format!("{mapping}state = {{ value = 'ISSUED' }}"));
    shop.create(&json!({"id": "c", "stock": 1, "data": {"policy": "p"}}));
    cancel(&shop, &shop.win("c", "kim"));
    shop.restart_with(&format!("{mapping}{}", TABLES[0]));
    let named = || shop.audit()["named"].take();
    assert!(
        named()[0].as_str().unwrap().contains("kim can still use its row. Delete that row"),
        "{}",
        named()
    );
    shop.run("UPDATE wallet SET state = 'USED'");
    assert_eq!(named(), json!(["c rank 1: wallet: the coupon is cancelled, but kim has used its row"]));

    shop.run("DELETE FROM wallet");
    assert_eq!(named(), json!([]));

    // No column tells the row of this later win from the deleted one.
    shop.create(&json!({"id": "later", "stock": 1, "data": {"policy": "p"}}));
    shop.win("later", "kim");
    assert_eq!(members(&shop), "kim");
    assert_eq!(named(), json!([]));
}

#[test]
fn a_win_that_never_had_a_row_leaves_its_key_to_a_grant() {
    let mut shop = Shop::open(&format!("{}\ncode = 'code'", TABLES[1]));
    shop.create(&json!({"id": "c", "stock": 2, "valid_days": 1}));
    cancel(&shop, &shop.win("c", "lee"));
    shop.reject_rows();
    cancel(&shop, &shop.win("c", "kim"));
    shop.repair();
    let grant =
        |user| shop.api().post("/v1/campaigns/c/grants", &json!({"user": user, "grant_reason": "complaint"}));
    grant("lee").expect_problem(409, "row_exists");
    grant("kim").expect_status(200);

    for upheaval in [UPHEAVALS[0], UPHEAVALS[4], UPHEAVALS[1]] {
        upheaval(&mut shop, "");
        assert_eq!(members(&shop), "kim lee");
        assert_eq!(shop.number("SELECT state = 'ISSUED' FROM wallet WHERE member = 'kim'"), 1);
        assert_eq!(shop.audit()["named"], json!([]));
    }
}
