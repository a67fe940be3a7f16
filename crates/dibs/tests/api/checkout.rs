//! Orders that use a coupon in a transaction, which may roll back.

use serde_json::{Value, json};

use crate::contract::Api;

pub(crate) fn roll_orders_back(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({ "id": "orders", "stock": 1 })).expect_status(201);
    let win = api.claim("orders", "kim").expect_status(201);
    let path = |action: &str| format!("/v1/coupons/{}/{action}", win["code"].as_str().unwrap());
    // A shop makes its keys from the order, so they repeat.
    let redeem =
        |order: Value| api.post_with_key(&path("redeem"), "k", &json!({ "by": "web", "order": order }));
    let undo = |body: Value| api.post_with_key(&path("unredeem"), "k", &body);
    for _ in 0..2 {
        for order in [json!(1), json!("1")] {
            assert_eq!(redeem(order).expect_status(200)["order"], "1");
        }
        redeem(json!(2)).expect_problem(409, "already_redeemed");
        let other = undo(json!({ "order": 2 })).expect_status(200);
        assert_eq!((&other["verdict"], &other["state"]), (&json!("not_redeemed"), &json!("redeemed")));
        for other in [json!({ "by": "app" }), json!({ "by": "app", "order": "1" })] {
            undo(other).expect_problem(409, "not_redeemed");
        }
        for wrong in [json!({ "order_id": 2 }), json!({ "order": null }), json!({ "order": "" })] {
            undo(wrong).expect_problem(422, "invalid_request");
        }
        api.post(&path("cancel"), &Value::Null).expect_problem(409, "in_use");
        for verdict in ["unredeemed", "not_redeemed"] {
            assert_eq!(undo(json!({ "order": 1 })).expect_status(200)["verdict"], verdict);
        }
    }
    api.post(&path("redeem?userId=lee"), &json!({ "by": "web" })).expect_problem(422, "invalid_request");
    api.post(&path("cancel?owner=lee"), &Value::Null).expect_problem(422, "invalid_request");
    api.post(&path("cancel?user=lee"), &Value::Null).expect_problem(404, "unknown_coupon");
    for _ in 0..2 {
        assert_eq!(
            api.post(&path("cancel?user=kim&_=1"), &Value::Null).expect_status(200)["state"],
            "cancelled"
        );
    }
    redeem(json!(1)).expect_problem(409, "no_such_win");
}
