//! The shop changes its own rows. Dibs keeps those changes, and the audit tells them from its own errors.

use serde_json::json;

use super::{HEAD, ID, SHAPES, Shop, cancel_as_customer};

const DAY_MS: i64 = 86_400_000;

/// A campaign of 5 days with the coupons of `kim` and `lee`. The column `ends` has their expiry.
fn with_two_coupons(shape: usize, unused_coupons: &str) -> Shop {
    let columns = format!("{}\nends = \"valid_until\"\nwon_at = \"claimed_at\"", SHAPES[shape].settings);
    let shop = Shop::open_with(&format!("{ID} ends INT, won_at INT,"), &columns);
    shop.create(&json!({ "id": "c", "stock": 2, "valid_days": 5, "unused_coupons": unused_coupons }));
    let _codes = ["kim", "lee"].map(|user| shop.win("c", user));
    shop
}

fn extend_kim(shop: &Shop) {
    shop.run(&format!("UPDATE wallet SET ends = won_at + 30 * {DAY_MS} WHERE member = 'kim'"));
}

fn extend_campaign(shop: &Shop, days: u32) {
    shop.api().post("/v1/campaigns/c/change", &json!({ "valid_days": days })).expect_status(200);
    shop.api().advance(0);
}

fn days(shop: &Shop) -> [i64; 2] {
    ["kim", "lee"].map(|user| {
        shop.number(&format!("SELECT (ends - won_at) / {DAY_MS} FROM wallet WHERE member = '{user}'"))
    })
}

#[test]
fn an_extended_coupon_keeps_its_expiry_and_a_deleted_row_stays_deleted() {
    for shape in [0, 1] {
        let shop = with_two_coupons(shape, "keep");
        extend_kim(&shop);
        for more in [7, 9] {
            extend_campaign(&shop, more);
            assert_eq!(days(&shop), [30, more.into()]);
        }
        shop.run("DELETE FROM wallet WHERE member = 'lee'");
        extend_campaign(&shop, 11);
        assert_eq!(shop.number("SELECT count(*) FROM wallet"), 1);
        let audit = shop.audit();
        assert_eq!((&audit["exact"], &audit["changed_in_shop"]), (&json!(true), &json!(2)), "{audit}");
        assert_eq!(audit["shop_changes"][1], "c rank 2: wallet: the row was deleted, or has another key");
    }
}

#[test]
fn a_row_with_its_id_can_be_cancelled_whatever_else_the_shop_has_changed() {
    let shop = with_two_coupons(0, "keep");
    extend_kim(&shop);
    shop.run("UPDATE wallet SET won_at = 5");
    cancel_as_customer(&shop.api(), "c", "kim").expect_status(200);
    assert_eq!(shop.audit()["named"], json!([]));
    assert!(!shop.check_out(&SHAPES[0], "c", "kim"));
}

#[test]
fn an_extended_coupon_does_not_return_at_the_expiry_of_its_campaign() {
    let shop = with_two_coupons(0, "forfeit");
    extend_kim(&shop);
    shop.api().advance(6 * 86_400);
    let winners = shop.get("campaigns/c/winners")["winners"].take();
    assert_eq!([&winners[0]["state"], &winners[1]["state"]], ["unused", "expired"]);
    assert_eq!(["kim", "lee"].map(|user| shop.check_out(&SHAPES[0], "c", user)), [true, false]);
}

#[test]
fn the_audit_fails_for_a_row_that_dibs_has_not_written_or_not_updated() {
    let shop = with_two_coupons(0, "keep");
    shop.run("CREATE TABLE old_rows AS SELECT * FROM wallet; CREATE TABLE old_records AS SELECT * FROM placed_coupons");
    extend_campaign(&shop, 9);
    shop.run(
        "DELETE FROM wallet; INSERT INTO wallet SELECT * FROM old_rows WHERE member = 'kim'; \
         DELETE FROM placed_coupons; INSERT INTO placed_coupons SELECT * FROM old_records WHERE rank_no = 1",
    );
    let audit = shop.audit();
    assert_eq!((&audit["differences"], &audit["changed_in_shop"]), (&json!(2), &json!(0)), "{audit}");
}

#[test]
fn the_shops_changes_survive_the_migration_of_an_earlier_ledger_and_new_settings() {
    for shape in [0, 1] {
        let mut shop = with_two_coupons(shape, "keep");
        extend_kim(&shop);
        shop.server.stop();
        let downgrade =
            "ALTER TABLE placed_coupons DROP COLUMN written; UPDATE schema_version SET version = 5";
        shop.connection.execute_batch(downgrade).unwrap();
        if shape == 1 {
            // That release listed only coupons that the shop could use by itself.
            shop.connection.execute_batch("DELETE FROM placed_coupons").unwrap();
        }
        let settings = std::fs::read_to_string(shop.folder.path().join("table.toml")).unwrap();
        std::fs::write(shop.folder.path().join("table.toml"), settings + "\nused = \"version\"").unwrap();
        shop.server = Shop::start(&shop.folder);
        extend_campaign(&shop, 9);
        assert_eq!(days(&shop), [30, 9]);
        let audit = shop.audit();
        assert_eq!((&audit["exact"], &audit["changed_in_shop"]), (&json!(true), &json!(1)), "{audit}");
    }
}

#[test]
fn a_deleted_row_stays_the_shops_change_after_a_new_key_and_a_recall() {
    for shape in [0, 1] {
        let columns = format!("{}\ncode = \"code\"", SHAPES[shape].settings);
        let mut shop = Shop::open(&columns);
        shop.create(&json!({ "id": "c", "stock": 2 }));
        let _codes = ["kim", "lee"].map(|user| shop.win("c", user));
        shop.run("DELETE FROM wallet WHERE member = 'lee'");
        shop.restart_with(&(HEAD.replace(r#"["member", "sale"]"#, r#"["code"]"#) + &columns));
        shop.api().post("/v1/campaigns/c/recall", &json!({ "recall_reason": "Sorry" })).expect_status(200);
        let audit = shop.audit();
        let deleted = json!(["c rank 2: wallet: the row was deleted, or has another key"]);
        assert_eq!((&audit["named"], &audit["shop_changes"]), (&json!([]), &deleted));
    }
}

#[test]
fn the_audit_fails_for_rows_that_lack_a_new_key_or_are_missing_in_a_new_table() {
    for head in [HEAD.replace(r#"["member", "sale"]"#, r#"["code"]"#), HEAD.replace("wallet", "purse")] {
        let mut shop = with_two_coupons(0, "keep");
        shop.run("CREATE TABLE purse (member TEXT, sale TEXT, state TEXT, code TEXT)");
        shop.restart_with(&format!("{head}code = \"code\"\n{}", SHAPES[0].settings));
        assert_eq!(shop.audit()["differences"], 2);
    }
}

#[test]
fn another_table_gets_the_coupons_if_the_log_has_every_use() {
    let mut shop = with_two_coupons(1, "keep");
    shop.run("CREATE TABLE purse (member TEXT, sale TEXT, state TEXT)");
    shop.restart_with(&format!("{}{}", HEAD.replace("wallet", "purse"), SHAPES[1].settings));
    assert_eq!(shop.audit()["named"], json!([]));
    assert_eq!(shop.number("SELECT count(*) FROM purse"), 2);
}
