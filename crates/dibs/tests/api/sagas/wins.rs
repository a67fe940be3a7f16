//! A saga follows its win.

use dibs_client::{
    TopicPartition,
    batch::{BatchBuilder, Header},
};
use serde_json::{Value, json};

use crate::support::{
    saga_shop::{EVENTS, Shop, documented_definition},
    server::wait_until,
    staff::grant,
};

const DEFINITIONS: &str = r#"
[saga.pair]
reply.success.field = "status"
failed.coupon = "cancel"
outcome = "outcomes"
step = [
    { name = "points", command = "points", compensate = "points", timeout = "1h" },
    { name = "ship", command = "parcels", compensate = "parcels", timeout = "1h" },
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
    shop.values(topic).iter().map(|command| command["direction"].clone()).collect()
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
fn a_replacement_is_no_cancellation() {
    let shop = start();
    send(&shop, "confirm");
    replace(&shop);
    reply_to_last(&shop, "points");
    reply_to_last(&shop, "parcels");
    assert_eq!(state(&shop), "completed");
}

#[test]
fn an_expired_reservation_stops_its_saga_before_the_next_command() {
    let shop = start();
    shop.api.advance(601);
    reply_to_last(&shop, "points");
    for _ in 0..2 {
        assert_eq!(state(&shop), "needs_attention");
        shop.api.post("/v1/sagas", &json!({"action": "retry", "id": "pair:a"})).expect_status(200);
        shop.settle();
    }
    assert_eq!((directions(&shop, "points"), directions(&shop, "parcels")), (json!(["execute"]), json!([])));
    assert_eq!(shop.api.get("/v1/sagas/pair:a").expect_status(200)["win_expired"], true);
    assert_eq!(shop.values("outcomes")[0]["obstacle"], json!({"type": "expiry"}));
    shop.server.wait_for_log("sagas need attention");

    let person = shop.api.get_as_admin("/v1/people?find=7").expect_status(200);
    assert_eq!(person["orders"][0]["id"], "pair:a");
}

/// Returns a shop whose saga is completed.
fn complete() -> Shop {
    let shop = start();
    send(&shop, "confirm");
    reply_to_last(&shop, "points");
    reply_to_last(&shop, "parcels");
    shop
}

#[test]
fn a_cancellation_undoes_a_completed_saga_and_can_start_another_one() {
    let shop = complete();
    replace(&shop);
    let shop = shop.crash_and_restart(DEFINITIONS);
    send(&shop, "cancel");
    shop.settle();
    reply_to_last(&shop, "parcels");
    reply_to_last(&shop, "points");

    let cause = json!({"type": "cancellation", "by": "backend"});
    assert_eq!(shop.values("points").last().unwrap()["cause"], cause);
    // The restart may repeat an outcome.
    let mut outcomes = shop.values("outcomes");
    outcomes.dedup();
    assert_eq!(
        Value::from_iter(outcomes.iter().map(|event| json!([event["key"], event["state"], event["cause"]]))),
        json!([["pair:a/outcome/1", "completed", null], ["pair:a/outcome/2", "compensated", cause]])
    );
    assert!(shop.values("refunds").iter().any(|command| command["input"]["cancelled_by"] == "backend"));
}

#[test]
fn an_outcome_names_the_steps_that_were_not_undone() {
    let shop = complete();
    send(&shop, "cancel");
    shop.settle();
    for action in ["done", "skip"] {
        shop.api.post("/v1/sagas", &json!({"action": action, "id": "pair:a"})).expect_status(200);
    }
    shop.settle();
    assert_eq!(
        Value::from_iter(
            shop.values("outcomes").iter().map(|event| json!([event["state"], event["skipped"]]))
        ),
        json!([["completed", null], ["compensated", ["points"]]])
    );
}

#[test]
fn a_dry_run_says_how_many_sagas_are_undone() {
    let shop = complete();
    replace(&shop);
    let reason = json!({"recall_reason": "the price was wrong"});
    assert_eq!(
        shop.api.post("/v1/campaigns/c/recall?dry_run=true", &reason).expect_status(200)["trial"]["sagas"],
        1
    );
    let code = shop.api.get("/v1/campaigns/c/claims/7").expect_status(200)["code"].take();
    let cancel = format!("/v1/coupons/{}/cancel?dry_run=true", code.as_str().unwrap());
    assert_eq!(shop.api.post(&cancel, &json!({})).expect_status(200)["trial"]["sagas"], 1);
    assert_eq!(state(&shop), "completed");

    shop.api.post("/v1/campaigns/c/recall", &reason).expect_status(200);
    shop.settle();
    assert_eq!(shop.values("parcels")[1]["cause"], json!({"type": "cancellation", "by": "recall"}));
}

#[test]
fn a_step_that_was_sent_before_the_cancellation_is_undone_at_once() {
    let shop = start();
    send(&shop, "cancel");
    wait_until("the compensation", || {
        (directions(&shop, "points") == json!(["execute", "compensate"])).then_some(())
    });
}

#[test]
fn a_cancellation_that_waits_for_the_table_withholds_the_next_command() {
    for is_used in [false, true] {
        let shop = Shop::start_with_table(&documented_definition("saga.md"));
        shop.sell("c", &["kim"]);
        let id = shop.values("payments.commands")[0]["id"].as_str().unwrap().to_owned();
        let history = || shop.api.get(&format!("/v1/sagas/{id}")).expect_status(200)["history"].to_string();

        let checkout = shop.database();
        checkout.execute_batch("BEGIN IMMEDIATE").unwrap();
        let pending = shop.api.post("/v1/campaigns/c/claims/kim/cancel", &json!({}));
        assert!(pending.text().contains("cancellation_pending"), "{}", pending.text());
        shop.reply_paid(&shop.commands("payments.commands")[0]);
        wait_until("the command is withheld", || history().contains("withheld").then_some(()));
        assert_eq!(directions(&shop, "shipping.commands"), json!([]));

        checkout.execute("UPDATE wallet SET state = 'USED' WHERE ?", [is_used]).unwrap();
        checkout.execute_batch("COMMIT").unwrap();
        shop.settle();
        let expected = match is_used {
            true => [json!(["execute"]), json!(["execute"])],
            false => [json!(["execute", "compensate"]), json!([])],
        };
        assert_eq!(
            ["payments.commands", "shipping.commands"].map(|topic| directions(&shop, topic)),
            expected
        );
    }
}

/// A recovery gives the coupon of a reservation or of the waitlist another event id.
#[test]
fn a_win_that_is_issued_again_starts_no_second_saga() {
    let shop = Shop::start(&documented_definition("saga.md"));
    shop.sell("c", &["kim"]);
    let first = shop.values("payments.commands").remove(0)["input"].take();
    // Both events of this win arrive together.
    let mut later = first.clone();
    later["campaign"] = "again".into();

    let mut batch = BatchBuilder::new();
    for (offset, event) in [(100, &first), (101, &later), (102, &later)] {
        let id = format!("00000000-{offset:016x}-9-00000001");
        let headers = [("ce_id", &*id), ("ce_type", "issued")];
        let headers = headers.map(|(name, value)| Header { name, value: Some(value.as_bytes()) });
        batch.push_with(None, Some(event.to_string().as_bytes()), &headers);
    }
    shop.write(&TopicPartition::new(EVENTS, 0), batch.finish(dibs_flow::real_now().0));
    shop.settle();

    let commands = shop.values("payments.commands");
    assert_eq!(Vec::from_iter(commands.iter().map(|command| &command["input"])), [&first, &later]);
}
