//! A saga follows its win.

use serde_json::{Value, json};

use crate::support::{
    saga_shop::{Shop, value},
    staff::grant,
};

const DEFINITIONS: &str = r#"
[saga.pair]
reply.success.field = "status"
failed.coupon = "cancel"
step = [
    { name = "points", command = "points", compensate = "points", timeout = "1h" },
    { name = "ship", command = "parcels", timeout = "1h" },
]
[saga.refund]
start = { topic = "dibs.coupons", type = "cancelled", campaigns.field = "campaign" }
reply.success.field = "status"
step = [{ name = "refund", command = "refunds", compensate = false, timeout = "1h" }]
"#;

/// Lets member 7 reserve, and starts a saga that names them by a number. It waits for its points.
fn start() -> Shop {
    let shop = Shop::start(DEFINITIONS);
    for topic in ["points", "parcels", "refunds"] {
        shop.create_topic(topic);
    }
    shop.api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "hold_seconds": 600})).expect_status(201);
    shop.api.claim("c", "7").expect_status(201);
    shop.api
        .post_with_key("/v1/sagas/pair", "a", &json!({"campaign": "c", "user": 7, "rank": 1}))
        .expect_status(201);
    shop.settle();
    shop
}

fn send(shop: &Shop, action: &str) {
    shop.api.post(&format!("/v1/campaigns/c/claims/7/{action}"), &json!({"order": "A"})).expect_status(200);
}

fn replace(shop: &Shop) {
    grant(&shop.api, "c", "7", &json!({"replaces_rank": 1})).expect_status(200);
}

fn reply_to_last(shop: &Shop, topic: &str) {
    shop.reply_paid(shop.commands(topic).last().unwrap());
    shop.settle();
}

fn directions(shop: &Shop, topic: &str) -> Value {
    let mut all = Vec::new();
    shop.read(topic, |_, record| all.push(value(record)["direction"].take()));
    all.into()
}

fn state(shop: &Shop) -> Value {
    shop.api.get("/v1/sagas/pair:a").expect_status(200)["state"].take()
}

#[test]
fn a_refunded_pair_is_not_shipped_and_earlier_steps_are_undone() {
    for is_replaced in [false, true] {
        let shop = start();
        send(&shop, "confirm");
        if is_replaced {
            replace(&shop);
        }
        send(&shop, "cancel");
        reply_to_last(&shop, "points");
        assert_eq!(directions(&shop, "parcels"), json!([]));
        assert_eq!(directions(&shop, "points"), json!(["execute", "compensate"]));

        reply_to_last(&shop, "points");
        assert_eq!(state(&shop), "compensated");
    }
}

#[test]
fn an_expiry_or_a_replacement_is_no_cancellation() {
    for is_replaced in [false, true] {
        let shop = start();
        if is_replaced {
            send(&shop, "confirm");
            replace(&shop);
        } else {
            shop.api.advance(601);
        }
        reply_to_last(&shop, "points");
        assert_eq!(directions(&shop, "parcels"), json!(["execute"]));
    }
}

#[test]
fn a_cancellation_leaves_a_finished_saga_alone_and_can_start_another_one() {
    let shop = start();
    send(&shop, "confirm");
    reply_to_last(&shop, "points");
    reply_to_last(&shop, "parcels");
    send(&shop, "cancel");
    shop.settle();
    assert_eq!(state(&shop), "completed");
    assert_eq!(directions(&shop, "refunds"), json!(["execute"]));
}

#[test]
fn a_step_that_was_sent_before_the_cancellation_is_undone_instead_of_retried() {
    let shop = start();
    send(&shop, "cancel");
    shop.api.advance(3_700);
    assert_eq!(directions(&shop, "points"), json!(["execute", "compensate"]));
}
