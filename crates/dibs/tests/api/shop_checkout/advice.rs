//! Follows each message that tells a person what to do with the shop's table. `cancelled_wins` follows those
//! of the audit.

use serde_json::{Value, json};

use super::{HEAD, Shop};

const STATUSES: [&str; 2] = [
    "state = { issued = 'ISSUED', used = 'USED', expired = 'EXPIRED', cancelled = 'GONE' }",
    "state = { issued = 'ISSUED', redeemed = 'USED', expired = 'EXPIRED', cancelled = 'GONE' }",
];

fn usable_rows(shop: &Shop) -> i64 {
    shop.number("SELECT count(*) FROM wallet WHERE state = 'ISSUED'")
}

#[test]
fn a_cancelled_coupon_is_granted_again_from_another_campaign() {
    let shop = Shop::open(STATUSES[0]);
    shop.create(&json!({"id": "c", "stock": 1}));
    let code = shop.win("c", "kim");
    shop.api().post(&format!("/v1/coupons/{code}/cancel"), &Value::Null).expect_status(200);
    let grant = json!({"user": "kim", "grant_reason": "complaint"});
    let rejection = shop.api().post("/v1/campaigns/c/grants", &grant).expect_problem(409, "row_exists");
    assert!(rejection["detail"].as_str().unwrap().contains("Grant one from another campaign"), "{rejection}");

    shop.create(&json!({"id": "support", "stock": 1}));
    shop.api().post("/v1/campaigns/support/grants", &grant).expect_status(200);
    shop.api().claim("c", "lee").expect_status(201);
    assert_eq!(shop.number("SELECT count(*) FROM wallet WHERE state = 'ISSUED' AND sale = 'c'"), 1);
    assert_eq!(shop.audit()["named"], json!([]));
}

#[test]
fn an_expired_row_is_replaced_after_its_status_is_reset() {
    for status in STATUSES {
        let shop = Shop::open(status);
        shop.create(&json!({"id": "c", "stock": 1}));
        let code = shop.win("c", "kim");
        shop.run("UPDATE wallet SET state = 'EXPIRED'");
        let transfer = json!({"user": "lee", "grant_reason": "transfer", "replaces_rank": 1});
        for (path, body) in [
            ("/v1/campaigns/c/grants".into(), &transfer),
            (format!("/v1/coupons/{code}/cancel"), &Value::Null),
        ] {
            for query in ["?dry_run=true", ""] {
                let rejection =
                    shop.api().post(&format!("{path}{query}"), body).expect_problem(409, "in_use");
                assert!(
                    rejection["detail"].as_str().unwrap().contains("status back to unused"),
                    "{rejection}"
                );
            }
        }

        shop.run("UPDATE wallet SET state = 'ISSUED'");
        shop.api().post("/v1/campaigns/c/grants", &transfer).expect_status(200);
        assert_eq!(usable_rows(&shop), 1);
        assert_eq!(shop.audit()["named"], json!([]));
    }
}

#[test]
fn only_a_use_that_the_log_knows_points_to_unredeem() {
    for (status, advice) in STATUSES.into_iter().zip(["in its own table", "with unredeem"]) {
        let shop = Shop::open(status);
        shop.create(&json!({"id": "c", "stock": 1}));
        let coupon = format!("/v1/coupons/{}", shop.win("c", "kim"));
        shop.api().post(&format!("{coupon}/redeem"), &json!({"by": "till"}));
        shop.run("UPDATE wallet SET state = 'USED'");
        let rejection =
            shop.api().post(&format!("{coupon}/cancel"), &Value::Null).expect_problem(409, "in_use");
        assert!(rejection["detail"].as_str().unwrap().ends_with(advice), "{rejection}");
    }
}

/// Follows "Change the key" in docs/coupon-table.md.
#[test]
fn a_longer_key_gives_a_second_win_its_row() {
    for status in STATUSES {
        let mut shop = Shop::open(status);
        shop.create_before_mapping(&[json!({"id": "c", "stock": 2, "per_user_limit": 2})]);
        for key in ["first", "second"] {
            let headers = [("x-user", "kim"), ("idempotency-key", key)];
            shop.api().call("POST", "/v1/campaigns/c/claims", &headers, b"").expect_status(201);
        }
        assert!(shop.audit()["named"][0].as_str().unwrap().contains("Change the key"));

        let with_column = format!("{HEAD}{status}\ncode = 'code'");
        shop.restart_with(&with_column);
        assert_eq!(shop.number("SELECT count(*) FROM wallet WHERE code IS NULL"), 0);
        shop.restart_with(&with_column.replace(r#""sale"]"#, r#""sale", "code"]"#));
        shop.repair();
        assert_eq!(usable_rows(&shop), 2);
        assert_eq!(shop.audit()["named"], json!([]));
    }
}

#[test]
fn a_key_with_an_empty_column_writes_no_second_row() {
    for status in STATUSES {
        let mut shop = Shop::open(status);
        shop.create(&json!({"id": "c", "stock": 1}));
        shop.win("c", "kim");
        shop.restart_with(
            &format!("{HEAD}{status}\ncode = 'code'").replace(r#""sale"]"#, r#""sale", "code"]"#),
        );
        assert_eq!(usable_rows(&shop), 1);
    }
}

#[test]
fn a_boolean_column_can_show_a_cancellation_after_the_advised_change() {
    let mut shop = Shop::open("used = { issued = false, used = true }");
    shop.create(&json!({"id": "c", "stock": 1}));
    let cancel = format!("/v1/coupons/{}/cancel", shop.win("c", "kim"));
    let rejection = shop.api().post(&cancel, &Value::Null).expect_problem(409, "in_use");
    assert!(rejection["detail"].as_str().unwrap().contains("cancelled = true"), "{rejection}");

    shop.restart_with(&format!("{HEAD}used = {{ issued = false, used = true, cancelled = true }}"));
    shop.api().post(&cancel, &Value::Null).expect_status(200);
    assert_eq!(shop.number("SELECT used FROM wallet"), 1);
}
