//! Status values that only the shop writes.

use serde_json::{Value, json};

use super::{SHAPES, Shop};
use crate::support::checks::{Kind, check};

const VALUES: [&str; 5] = ["ISSUED", "USED", "SHIPPED", "EXPIRED", "FROZEN"];

/// Gives each value to the coupon of the user with that name. Returns the codes.
fn fill(shop: &Shop, values: &[&str]) -> Vec<String> {
    shop.create(&json!({"id": "c", "stock": values.len()}));
    let codes = values.iter().map(|user| shop.win("c", user)).collect();
    shop.run("UPDATE wallet SET state = member");
    codes
}

#[test]
fn views_and_audit_follow_the_declared_values_and_only_an_issued_row_releases_its_unit() {
    let shop = Shop::open(
        "state = { issued = 'ISSUED', cancelled = 'GONE', used = ['USED', 'SHIPPED'], expired = 'EXPIRED' }",
    );
    let codes = fill(&shop, &VALUES);
    let total = shop.get("campaigns/c/results")["total"].take();
    assert_eq!(
        json!([total["unused"], total["used"], total["expired"], total["unknown"]]),
        json!([1, 2, 1, 1])
    );
    for (code, flag) in [(&codes[3], "has_ended"), (&codes[4], "use_unknown")] {
        assert_eq!(shop.get(&format!("coupons/{code}"))[flag], true);
    }
    let audit = shop.audit();
    assert_eq!(json!([audit["exact"], audit["used_in_shop"], audit["changed_in_shop"]]), json!([true, 2, 1]));
    let cancel = |code| shop.api().post(&format!("/v1/coupons/{code}/cancel"), &Value::Null).status;
    assert_eq!(Vec::from_iter(codes.iter().map(cancel)), [200, 409, 409, 409, 409]);
}

#[test]
fn an_expired_row_is_no_difference_if_dibs_redeems() {
    let shop = Shop::open("state = { issued = 'ISSUED', redeemed = 'USED', expired = 'EXPIRED' }");
    fill(&shop, &["EXPIRED"]);
    assert_eq!(shop.audit()["exact"], true);
}

#[test]
fn a_mapping_that_declares_no_value_counts_all_as_used_and_warns() {
    let shop = Shop::open_declaring("", "checkout_updates_conditionally = true", SHAPES[0].settings);
    fill(&shop, &VALUES);
    assert_eq!(shop.get("campaigns/c/results")["total"]["used"], 4);
    assert!(check(&shop.server, "c", Kind::TableMapping).to_string().contains("which status means used"));
}

#[test]
fn a_use_in_any_status_column_keeps_the_unit() {
    let shop = Shop::open(
        "state = { issued = 'ISSUED', used = 'USED', cancelled = 'GONE' }\n\
         used = { issued = false, used = true, cancelled = true }",
    );
    shop.create(&json!({"id": "c", "stock": 3}));
    let codes = ["first", "second", "idle"].map(|user| shop.win("c", user));
    shop.run("UPDATE wallet SET state = 'USED' WHERE member = 'first'; UPDATE wallet SET used = 1 WHERE member = 'second'");

    let cancel = |code| shop.api().post(&format!("/v1/coupons/{code}/cancel"), &Value::Null).status;
    assert_eq!(codes.map(cancel), [409, 409, 200]);
    assert_eq!(shop.number("SELECT count(*) FROM wallet WHERE state = 'GONE' AND used"), 1);
    let total = shop.get("campaigns/c/results")["total"].take();
    assert_eq!(json!([total["used"], total["cancelled"]]), json!([2, 1]));
    assert_eq!(shop.audit()["named"], json!([]));
}
