//! A refund in the shop's own checkout.

use serde_json::{Value, json};

use super::{HEAD, SHAPES, Shop};

const DECLARED: &str =
    "state = { issued = 'ISSUED', used = 'USED', cancelled = 'GONE' }\nused_at = 'redeemed_at'";

fn recall(shop: &Shop) {
    shop.api().post("/v1/campaigns/c/recall", &json!({"recall_reason": "Sorry"})).expect_status(200);
}

#[test]
fn only_a_recall_cancels_a_refunded_row_and_it_leaves_the_time_of_the_use() {
    let mut shop = Shop::open(DECLARED);
    shop.create(&json!({"id": "c", "stock": 1, "valid_days": 1, "unused_coupons": "forfeit"}));
    let code = shop.win("c", "kim");
    shop.run("UPDATE wallet SET used_at = 5");
    shop.expect_output("audit", 0, "its status says unused, so its use is unknown");
    shop.expect_output(&format!("coupon cancel {code}"), 1, "clear those columns");
    shop.api().advance(2 * 86_400);
    assert_eq!(shop.get("campaigns/c")["remaining"], 0);

    recall(&shop);
    shop.api().advance(0);
    shop.restart_with(&format!("{HEAD}{DECLARED}\ncode = 'code'"));
    assert_eq!(shop.number("SELECT state = 'GONE' AND used_at = 5 FROM wallet"), 1);
    assert_eq!(shop.audit()["named"], json!([]));
}

/// Its checkout may set only `used_at`.
#[test]
fn a_status_without_a_declared_use_does_not_contradict_the_time_of_a_use() {
    let shop = Shop::open(&format!("{}\nused_at = 'redeemed_at'", SHAPES[0].settings));
    shop.create(&json!({"id": "c", "stock": 1}));
    shop.win("c", "kim");
    shop.run("UPDATE wallet SET used_at = 5");
    recall(&shop);
    assert_eq!(shop.number("SELECT state = 'ISSUED' FROM wallet"), 1);
    assert_eq!(shop.get("campaigns/c/results")["total"]["used"], 1);
}

#[test]
fn unredeem_undoes_only_a_redemption_that_dibs_has_accepted() {
    for settings in [DECLARED, "used_at = 'redeemed_at'"] {
        let mut shop = Shop::open_declaring("", "checkout_in_shop = false", settings);
        shop.create(&json!({"id": "c", "stock": 2}));
        let [of_dibs, of_shop] = ["kim", "lee"].map(|user| format!("/v1/coupons/{}", shop.win("c", user)));
        let order = json!({"by": "web", "order": "R-7"});
        shop.api().post(&format!("{of_dibs}/redeem"), &order).expect_status(200);
        shop.run("UPDATE wallet SET state = 'USED', used_at = 5 WHERE member = 'lee'");

        shop.restart_with(&format!("{HEAD}{settings}"));
        let api = shop.api();
        for body in [&order, &Value::Null] {
            api.post(&format!("{of_shop}/unredeem"), body).expect_problem(409, "checkout_in_shop");
        }
        for _retry in 0..2 {
            api.post(&format!("{of_dibs}/unredeem"), &order).expect_status(200);
        }
        assert_eq!(shop.number("SELECT used_at IS NULL FROM wallet WHERE member = 'kim'"), 1);
    }
}
