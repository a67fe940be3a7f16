//! Wins and events name their orders, and only an order itself undoes what it has done.

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    events::read_events,
    http::Connection,
    server::{ADMIN_KEY, Server},
    staff::grant,
};

const WIN: &str = "/v1/campaigns/seat/claims/kim";

/// Lets the order `PAY-77` confirm a reservation, and returns the path of its coupon.
fn pay_for_seat(api: &Api<'_>) -> String {
    api.post("/v1/campaigns", &json!({"id": "seat", "stock": 2, "hold_seconds": 600})).expect_status(201);
    api.claim("seat", "kim").expect_status(201);
    let win = api.post(&format!("{WIN}/confirm"), &json!({"order": "PAY-77"})).expect_status(200);
    assert_eq!(win["confirming_order"], "PAY-77");
    format!("/v1/coupons/{}", win["code"].as_str().unwrap())
}

/// Redeems the coupon for an order and undoes that, then does both without an order, and cancels the coupon.
fn undo_and_cancel(api: &Api<'_>, coupon: &str) -> Value {
    for body in [json!({"by": "web", "order": "USE-1"}), json!({"by": "web"})] {
        api.post(&format!("{coupon}/redeem"), &body).expect_status(200);
        api.post(&format!("{coupon}/unredeem"), &body).expect_status(200);
    }
    api.post(&format!("{WIN}/cancel"), &json!({"order": "PAY-77"})).expect_status(200)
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

/// Late notices of other payments leave a paid coupon alone, and no order is refunded twice.
pub(crate) fn refund_once(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({"id": "refunds", "stock": 3, "hold_seconds": 600})).expect_status(201);
    let send = |user: &str, action: &str, order: Option<&str>| {
        api.post(&format!("/v1/campaigns/refunds/claims/{user}/{action}"), &json!({"order": order}))
    };
    for user in ["kim", "lee", "park"] {
        api.claim("refunds", user).expect_status(201);
    }

    let paid = send("kim", "confirm", Some("A")).expect_status(200);
    send("kim", "confirm", Some("B")).expect_problem(409, "already_confirmed");
    send("kim", "cancel", None).expect_problem(409, "wrong_order");
    send("kim", "cancel", Some("B")).expect_problem(409, "wrong_order");
    send("kim", "confirm", Some("B")).expect_problem(409, "refunded");
    let by_code = format!("/v1/coupons/{}/cancel", paid["code"].as_str().unwrap());
    api.post(&by_code, &json!({"order": "B"})).expect_problem(409, "wrong_order");
    assert_eq!(send("kim", "confirm", Some("A")).expect_status(200)["state"], "won");
    for _ in 0..2 {
        assert_eq!(send("kim", "cancel", Some("A")).expect_status(200)["state"], "cancelled");
        send("kim", "confirm", Some("A")).expect_problem(409, "refunded");
    }

    // The refund overtakes its confirmation.
    assert_eq!(send("lee", "cancel", Some("C")).expect_status(200)["state"], "cancelled");
    send("lee", "confirm", Some("C")).expect_problem(409, "refunded");
    send("lee", "confirm", Some("D")).expect_problem(409, "no_such_win");

    // A replacement is no refund, and its coupon is as safe as the first one.
    send("park", "confirm", Some("E")).expect_status(200);
    grant(api, "refunds", "park", &json!({"replaces_rank": 3})).expect_status(200);
    let of_rank = |action: &str, rank: u32, order: Option<&str>| {
        api.post(
            &format!("/v1/campaigns/refunds/claims/park/{action}"),
            &json!({"rank": rank, "order": order}),
        )
    };
    for action in ["confirm", "cancel"] {
        assert_eq!(of_rank(action, 3, Some("E")).expect_problem(409, "replaced")["current_rank"], 4);
    }
    for rank in [3, 4] {
        of_rank("cancel", rank, None).expect_problem(409, "wrong_order");
    }
    assert_eq!(send("park", "cancel", Some("E")).expect_status(200)["rank"], 4);
    of_rank("confirm", 3, Some("E")).expect_problem(409, "refunded");
}

#[test]
fn only_its_order_or_support_cancels_a_paid_coupon_by_its_code() {
    for (role, order) in [("service", Some("PAY-77")), ("backend", Some("PAY-77")), ("support", None)] {
        let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
        let api = Api::new(&server.address);
        let path = format!("{}/cancel", pay_for_seat(&api));
        let key = api.post("/v1/api-keys", &json!({"name": role, "role": role})).expect_status(201);
        let login = format!("Bearer {}", key["key"].as_str().unwrap());
        let cancel = |order: Option<&str>| {
            let body = json!({"order": order, "cancel_reason": "abuse"}).to_string();
            api.call("POST", &path, &[("authorization", &login)], body.as_bytes())
        };

        if order.is_some() {
            cancel(None).expect_problem(409, "wrong_order");
        }
        assert_eq!(cancel(order).expect_status(200)["state"], "cancelled", "{role}");
    }
}

#[test]
fn a_customer_cannot_declare_an_order_refunded() {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
    let api = Api::new(&server.address);
    pay_for_seat(&api);
    api.call("POST", &format!("{WIN}/cancel"), &[("x-user", "kim")], br#"{"order":"PAY-77"}"#)
        .expect_problem(401, "admin_key_required");
}

#[test]
fn the_end_of_a_transferred_coupon_names_the_order_of_its_buyer() {
    let server = Server::start(&["--events", "off"]);
    let api = Api::new(&server.address);
    pay_for_seat(&api);
    grant(&api, "seat", "lee", &json!({"replaces_rank": 1})).expect_status(200);
    let cancelled =
        api.post("/v1/campaigns/seat/claims/lee/cancel", &json!({"order": "PAY-77"})).expect_status(200);
    assert_eq!(cancelled["confirming_order"], Value::Null);

    let orders = "SELECT json_group_array(payload ->> 'order') FROM outbox WHERE type = 'cancelled'";
    assert_eq!(server.ledger().query_row(orders, [], |row| row.get(0)), Ok(r#"[null,"PAY-77"]"#.to_owned()));
    assert_eq!(api.audit()["exact"], true);
}

#[test]
fn the_event_of_a_replaced_coupon_has_no_order_and_the_audit_accepts_an_older_one() {
    let server = Server::start(&["--events", "off"]);
    let api = Api::new(&server.address);
    pay_for_seat(&api);
    grant(&api, "seat", "kim", &json!({"replaces_rank": 1})).expect_status(200);
    api.post(&format!("{WIN}/cancel"), &json!({"rank": 2, "order": "PAY-77"})).expect_status(200);

    let db = server.ledger();
    let orders = "SELECT json_group_array(payload ->> 'order') FROM outbox WHERE type = 'cancelled'";
    assert_eq!(db.query_row(orders, [], |row| row.get(0)), Ok(r#"[null,"PAY-77"]"#.to_owned()));
    let as_before = "UPDATE outbox SET payload = json_set(payload, '$.order', 'PAY-77') WHERE payload ->> 'cancelled_by' = 'grant'";
    assert_eq!(db.execute(as_before, []), Ok(1));
    assert_eq!(api.audit()["exact"], true);
}

#[test]
fn a_restock_or_a_reduction_needs_an_idempotency_key_unless_it_is_a_dry_run() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    let without_key =
        |path: &str| Connection::open(&server.address).request("POST", path, &[], br#"{"units":1}"#);

    for path in ["/v1/campaigns/c/restock", "/v1/campaigns/c/reduce"] {
        without_key(&format!("{path}?dry_run=true")).expect_status(200);
        let problem = without_key(path).expect_problem(422, "invalid_request");
        assert!(problem["detail"].as_str().unwrap().contains("Idempotency-Key"), "{problem}");
        assert_eq!(api.get("/v1/campaigns/c").json()["stock"], 5);
    }
}
