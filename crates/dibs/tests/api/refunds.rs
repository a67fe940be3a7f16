//! The event `cancelled` says whether a refund is due.

mod books;

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    http::Response,
    server::{ADMIN_KEY, Server, files_with, run_dibs},
    staff::grant,
};

const SEAT: &str = "/v1/campaigns/seat";

/// A server on which kim has paid for rank 1.
struct Shop {
    server: Server,
    api: Api<'static>,
    code: String,
    payment: String,
}

impl Shop {
    fn open() -> Shop {
        let server = Server::start(&[
            "--admin-key",
            ADMIN_KEY,
            "--user-header",
            "x-user",
            "--events",
            "off",
            "--test-clock",
        ]);
        let api = Api::new(&server.address);
        let campaign = json!({"id": "seat", "stock": 3, "hold_seconds": 600, "customers_claim": true, "service_cancels": false,
            "valid_days": 1, "unused_coupons": "return", "cancel_until": api.time_in(3_600)});
        api.post("/v1/campaigns", &campaign).expect_status(201);
        api.claim("seat", "kim").expect_status(201);

        let payment = format!("cs_{}", "7".repeat(252));
        let paid =
            api.post(&format!("{SEAT}/claims/kim/confirm"), &json!({"order": payment})).expect_status(200);
        Shop { code: paid["code"].as_str().unwrap().to_owned(), server, api, payment }
    }

    fn post_as(&self, role: &str, path: &str, body: &Value) -> Response {
        let key = self
            .api
            .post("/v1/api-keys", &json!({"name": format!("{role}-{}", fastrand::u32(..)), "role": role}));
        let login = format!("Bearer {}", key.expect_status(201)["key"].as_str().unwrap());
        self.api.call("POST", path, &[("authorization", &login)], body.to_string().as_bytes())
    }

    fn by_code(&self) -> String {
        format!("/v1/coupons/{}/cancel", self.code)
    }

    /// The canceller of each `cancelled` event, and the order that it asks to refund.
    fn cancellations(&self) -> Value {
        let ledger = self.server.ledger();
        let mut events =
            ledger.prepare("SELECT payload FROM outbox WHERE type = 'cancelled' ORDER BY id").unwrap();
        let events = events.query_map([], |row| row.get::<_, String>(0)).unwrap();
        let describe = |event: Value| {
            json!([
                event["cancelled_by"],
                if event["refund_due"] == true { &event["order"] } else { &Value::Null }
            ])
        };
        events.map(|event| describe(serde_json::from_str(&event.unwrap()).unwrap())).collect()
    }
}

#[test]
fn a_refund_is_due_unless_the_backend_makes_it_or_the_coupon_has_run_out() {
    type End = fn(&Shop);
    let ends: [(&str, bool, End); 8] = [
        ("backend", false, |shop| {
            shop.post_as("backend", &format!("{SEAT}/claims/kim/cancel"), &json!({"order": shop.payment}))
                .expect_status(200);
        }),
        ("backend", false, |shop| {
            shop.post_as("backend", &shop.by_code(), &json!({"order": shop.payment})).expect_status(200);
        }),
        ("backend", false, |shop| {
            shop.post_as(
                "service",
                &shop.by_code(),
                &json!({"order": shop.payment, "cancel_reason": "abuse"}),
            )
            .expect_status(200);
        }),
        ("staff", true, |shop| drop(shop.post_as("support", &shop.by_code(), &json!({})).expect_status(200))),
        ("staff", true, |shop| {
            shop.post_as("support", &shop.by_code(), &json!({"order": shop.payment})).expect_status(200);
        }),
        ("customer", true, |shop| {
            shop.api
                .call("POST", &format!("{SEAT}/claims/kim/cancel"), &[("x-user", "kim")], b"")
                .expect_status(200);
        }),
        ("recall", true, |shop| {
            shop.api.post(&format!("{SEAT}/recall"), &json!({"recall_reason": "rain"})).expect_status(200);
        }),
        ("expiry", false, |shop| shop.api.advance(3 * 86_400)),
    ];
    for (by, is_due, end) in ends {
        let shop = Shop::open();
        end(&shop);
        shop.api.advance(1);
        assert_eq!(shop.cancellations(), json!([[by, is_due.then_some(&shop.payment)]]));
        assert_eq!(shop.api.audit()["exact"], true);
    }
}

#[test]
fn a_transferred_ticket_is_still_paid() {
    let shop = Shop::open();
    let code =
        grant(&shop.api, "seat", "lee", &json!({"replaces_rank": 1})).expect_status(200)["coupon"]["code"]
            .take();
    let send = |action, order: Option<&str>| {
        shop.api.post(&format!("{SEAT}/claims/lee/{action}"), &json!({"order": order}))
    };
    send("confirm", Some("second")).expect_problem(409, "already_confirmed");
    for order in [None, Some("second")] {
        send("cancel", order).expect_problem(409, "wrong_order");
    }
    send("confirm", Some("second")).expect_problem(409, "refunded");

    let winners = shop.api.get_as_admin(&format!("{SEAT}/winners")).expect_status(200);
    assert_eq!(winners["winners"][1]["confirming_order"], shop.payment);
    shop.api.post(&format!("/v1/coupons/{}/cancel", code.as_str().unwrap()), &json!({})).expect_status(200);
    assert_eq!(shop.cancellations(), json!([["grant", null], ["staff", shop.payment]]));
}

#[test]
fn the_refund_of_a_transferred_ticket_survives_the_erasure_of_either_owner() {
    for erased in ["kim", "lee"] {
        let shop = Shop::open();
        grant(&shop.api, "seat", "lee", &json!({"replaces_rank": 1})).expect_status(200);
        shop.api
            .post(&format!("{SEAT}/claims/lee/cancel"), &json!({"order": shop.payment}))
            .expect_status(200);

        let folder = shop.server.folder();
        let output = run_dibs(&["erase", "--data", folder.to_str().unwrap(), "--user", erased]);
        assert!(output.status.success(), "{output:?}");
        assert_eq!(files_with(&folder.join("dibs.claims-0"), &shop.payment).is_empty(), erased == "kim");
        shop.server.wait_until_ready();
        assert_eq!(shop.cancellations(), json!([["grant", null], ["backend", null]]));
    }
}

#[test]
fn the_shop_is_not_told_to_refund_the_valid_ticket_of_an_erased_winner() {
    let shop = Shop::open();
    let output = run_dibs(&["erase", "--data", shop.server.folder().to_str().unwrap(), "--user", "kim"]);
    assert!(output.status.success(), "{output:?}");
    shop.server.wait_until_ready();

    let send = |action| {
        shop.api.post(&format!("{SEAT}/claims/kim/{action}"), &json!({"rank": 1, "order": shop.payment}))
    };
    for action in ["confirm", "cancel"] {
        send(action).expect_problem(409, "winner_erased");
    }
    shop.post_as("backend", &shop.by_code(), &json!({"order": shop.payment}))
        .expect_problem(409, "winner_erased");
    shop.post_as("support", &shop.by_code(), &json!({})).expect_status(200);
    assert!(shop.cancellations()[0][1].as_str().is_some_and(|order| order != shop.payment));
    send("cancel").expect_problem(409, "no_such_win");
}

#[test]
fn dry_runs_count_the_refunds() {
    let shop = Shop::open();
    shop.api.claim("seat", "unpaid").expect_status(201);
    let refunds = |role, path: String, body| {
        shop.post_as(role, &format!("{path}?dry_run=true"), &body).expect_status(200)["trial"]["refunds"]
            .take()
    };
    assert_eq!(refunds("support", shop.by_code(), json!({})), 1);
    assert_eq!(refunds("backend", shop.by_code(), json!({"order": shop.payment})), 0);
    assert_eq!(refunds("operator", format!("{SEAT}/recall"), json!({"recall_reason": "rain"})), 1);

    let url = shop.server.url();
    let text =
        run_dibs(&["coupon", "cancel", &shop.code, "--dry-run", "--url", &url, "--admin-key", ADMIN_KEY]);
    assert!(String::from_utf8_lossy(&text.stdout).contains("refunds that become due: 1"), "{text:?}");
    assert_eq!(shop.cancellations(), json!([]));
}

#[test]
fn a_payment_has_at_most_255_bytes() {
    let shop = Shop::open();
    shop.api.claim("seat", "lee").expect_status(201);
    let order = json!({"order": format!("{}7", shop.payment)});
    shop.api.post(&format!("{SEAT}/claims/lee/confirm"), &order).expect_problem(422, "invalid_request");
}
