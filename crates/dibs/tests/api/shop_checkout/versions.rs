//! A checkout that loads a row and saves it later, with optimistic locking.

use serde_json::json;

use super::{SHAPES, Shop, as_customer, keys::table_check};

#[test]
fn a_checkout_that_has_loaded_a_row_cannot_save_it_after_a_cancellation() {
    let shop =
        Shop::open_with("turn BIGINT NOT NULL,", &format!("{}\nturn = \"version\"", SHAPES[0].settings));
    shop.api().post("/v1/campaigns", &json!({ "id": "c", "stock": 1 })).expect_status(201);
    shop.win("c", "kim");
    let version = || shop.db.query_row("SELECT turn FROM wallet", [], |row| row.get::<_, i64>(0)).unwrap();
    assert_eq!(version(), 0);
    as_customer(&shop.api(), "kim", "c/claims/me/cancel").expect_status(200);
    shop.api().advance(0);
    assert_eq!(shop.db.execute("UPDATE wallet SET state = 'USED', turn = 1 WHERE turn = 0", []), Ok(0));
    assert_eq!(version(), 1);
}

#[test]
fn the_start_and_the_checks_name_a_column_that_can_be_a_version_until_it_is_declared() {
    for (column, declaration, mapping, warns) in [
        ("turn BIGINT NOT NULL,", "", "turn = { value = 0 }", true),
        ("turn INT NOT NULL DEFAULT 0,", "", "", true),
        ("turn INT NOT NULL DEFAULT 0,", "has_no_version = true", "", false),
        ("turn BIGINT, uses INT DEFAULT 0,", "", "turn = \"version\"", false),
        ("turn BIGINT NOT NULL,", "", "turn = { value = 5000 }", false),
    ] {
        let shop = Shop::open_declaring(column, declaration, &format!("{}\n{mapping}", SHAPES[0].settings));
        shop.api().post("/v1/campaigns", &json!({ "id": "c", "stock": 1 })).expect_status(201);
        let check = table_check(&shop, "c");
        assert_eq!((&check["ok"], check["warning"] == true), (&json!(true), warns), "{column} {mapping}");
        if warns {
            shop.server.wait_for_log("never increments turn");
        }
    }
}
