//! A checkout that loads a row and saves it later, with optimistic locking.

use serde_json::json;

use super::{SHAPES, Shop, cancel_as_customer};

#[test]
fn a_checkout_that_has_loaded_a_row_cannot_save_it_after_a_cancellation() {
    let shop =
        Shop::open_with("turn BIGINT NOT NULL,", &format!("{}\nturn = \"version\"", SHAPES[0].settings));
    shop.api().post("/v1/campaigns", &json!({ "id": "c", "stock": 1 })).expect_status(201);
    shop.win("c", "kim");
    let version = || shop.db().query_row("SELECT turn FROM wallet", [], |row| row.get::<_, i64>(0)).unwrap();
    assert_eq!(version(), 0);
    cancel_as_customer(&shop.api(), "c", "kim").expect_status(200);
    shop.api().advance(0);
    assert_eq!(shop.db().execute("UPDATE wallet SET state = 'USED', turn = 1 WHERE turn = 0", []), Ok(0));
    assert_eq!(version(), 1);
}
