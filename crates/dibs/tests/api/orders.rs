//! Wins and events name their orders, so that a refund service needs no index of its own.

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    events::read_events,
    server::{ADMIN_KEY, Server},
};

const WIN: &str = "/v1/campaigns/seat/claims/kim";

/// Lets the order `PAY-77` confirm a reservation, and returns the path of its coupon.
fn pay_for_seat(api: &Api<'_>) -> String {
    api.post("/v1/campaigns", &json!({"id": "seat", "stock": 2, "hold_seconds": 600})).expect_status(201);
    api.call("POST", "/v1/campaigns/seat/claims", &[("x-user", "kim")], br#"{"user":"kim"}"#)
        .expect_status(201);
    let win = api.post(&format!("{WIN}/confirm"), &json!({"order": "PAY-77"})).expect_status(200);
    assert_eq!(win["confirming_order"], "PAY-77");
    format!("/v1/coupons/{}", win["code"].as_str().unwrap())
}

/// Redeems the coupon for an order and undoes that, then does both without an order, and cancels the coupon.
fn undo_and_cancel(api: &Api<'_>, coupon: &str) -> Value {
    for body in [json!({"by": "web", "order": "USE-1"}), json!({"by": "web"})] {
        api.post(&format!("{coupon}/redeem"), &body).expect_status(200);
        api.post(&format!("{coupon}/unredeem"), &json!({})).expect_status(200);
    }
    api.post(&format!("{WIN}/cancel"), &json!({})).expect_status(200)
}

#[test]
fn the_backend_sees_the_orders_of_a_win_and_its_customer_and_a_till_do_not_see_the_payment() {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
    let api = Api::new(&server.address);
    let coupon = pay_for_seat(&api);
    api.post(&format!("{coupon}/redeem"), &json!({"by": "web", "order": "USE-1"})).expect_status(200);
    let orders = |path: &str, headers: &[(&str, &str)]| {
        let body = api.call("GET", path, headers, b"").expect_status(200);
        let win = body.get("coupons").map_or(&body, |coupons| &coupons[0]);
        json!([win["confirming_order"], win["order"]])
    };
    let login = |role: &str| {
        let key = api.post("/v1/api-keys", &json!({"name": role, "role": role})).expect_status(201);
        format!("Bearer {}", key["key"].as_str().unwrap())
    };
    let (backend, till) = (login("backend"), login("till"));
    for path in [WIN, "/v1/users/kim/coupons", &coupon] {
        assert_eq!(orders(path, &[("authorization", &backend)]), json!(["PAY-77", "USE-1"]), "{path}");
    }
    for path in [WIN, "/v1/users/kim/coupons"] {
        assert_eq!(orders(path, &[("x-user", "kim")]), json!([null, null]), "{path}");
    }
    assert_eq!(orders(&coupon, &[("authorization", &till)]), json!([null, "USE-1"]));
}

#[test]
fn a_cancellation_names_the_payment_and_an_undo_names_its_redemption() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let (api, kafka) = (Api::new(&server.address), server.kafka_address());
    let coupon = pay_for_seat(&api);
    assert_eq!(undo_and_cancel(&api, &coupon)["confirming_order"], "PAY-77");
    let order = |event: &Value| {
        serde_json::from_str::<Value>(event["value"].as_str().unwrap()).unwrap()["order"].take()
    };
    // After `created`, `opened` and `reserved`: `confirmed`, `issued`, two redemptions with their undos, and
    // `cancelled`.
    let orders = Value::from_iter(read_events(&kafka, 10)[3..].iter().map(order));
    assert_eq!(orders, json!(["PAY-77", null, "USE-1", "USE-1", null, null, "PAY-77"]));
}

#[test]
fn the_audit_accepts_outbox_rows_of_releases_without_these_orders_but_no_other_order() {
    let server = Server::start(&["--events", "off"]);
    let api = Api::new(&server.address);
    undo_and_cancel(&api, &pay_for_seat(&api));
    let db = server.ledger();
    let with_order = "type IN ('cancelled', 'unredeemed') AND payload ->> 'order' IS NOT NULL";
    let count =
        db.query_row(&format!("SELECT count(*) FROM outbox WHERE {with_order}"), [], |row| row.get(0));
    assert_eq!(count, Ok(2));
    let is_exact = || api.audit()["exact"] == true;
    assert!(is_exact());
    let rewrite =
        |payload: &str| db.execute(&format!("UPDATE outbox SET payload = {payload} WHERE {with_order}"), []);
    assert_eq!(rewrite("json_set(payload, '$.order', 'other')"), Ok(2));
    assert!(!is_exact());
    assert_eq!(rewrite("json_remove(payload, '$.order')"), Ok(2));
    assert!(is_exact());
}
