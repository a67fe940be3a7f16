//! The mapping declares the shop's own checkout, but not the column in which it records a use.

use serde_json::json;

use super::{HEAD, Shop, cancel_as_customer};
use crate::support::checks::{Kind, check};

const DECLARATION: &str = "checkout_updates_conditionally = true";
const USE: &str = "used_at = \"redeemed_at\"";
const CANCELLATION: &str = "cancelled_at = \"cancelled_at\"";

#[test]
fn no_unit_comes_back_until_the_mapping_has_the_lines_that_the_rejections_name() {
    for (columns, missing) in [("", USE), (CANCELLATION, USE), (USE, CANCELLATION)] {
        let mut shop = Shop::open_declaring("", DECLARATION, columns);
        shop.create(&json!({"id": "d", "stock": 1}));
        let campaign = json!({"id": "c", "stock": 1, "valid_days": 1, "unused_coupons": "forfeit"});
        let created = shop.api().post("/v1/campaigns", &campaign).expect_status(201);
        assert_eq!(created["plan"]["mistakes"][0]["kind"], "cannot_return");
        assert!(check(&shop.server, "d", Kind::TableMapping).to_string().contains("Then restart Dibs"));
        let cancel = format!("/v1/coupons/{}/cancel", shop.win("c", "kim"));
        let replacement = json!({"user": "lee", "grant_reason": "transfer", "replaces_rank": 1});
        for (path, body) in [
            ("/v1/campaigns/c/claims/kim/cancel", json!({})),
            (&format!("{cancel}?dry_run=true"), json!({})),
            (&cancel, json!({})),
            ("/v1/campaigns/c/grants?dry_run=true", replacement.clone()),
            ("/v1/campaigns/c/grants", replacement),
            ("/v1/campaigns/c/recall", json!({"recall_reason": "a wrong price"})),
        ] {
            let problem = shop.api().post(path, &body).expect_status(409);
            assert!(problem["detail"].as_str().unwrap().contains(missing), "{path}: {problem}");
        }
        shop.api().advance(86_401);
        shop.api().claim("c", "lee").expect_status(409);

        shop.restart_with(&format!("{DECLARATION}\n{HEAD}{USE}\n{CANCELLATION}"));
        shop.api().post(&cancel, &json!({})).expect_status(200);
        assert_eq!(shop.number("SELECT count(cancelled_at) FROM wallet"), 1);
    }
}

/// The checkout reads the row, and records the use in a second table.
#[test]
fn a_row_without_a_state_keeps_its_unit_until_staff_confirm_that_it_is_gone() {
    let shop = Shop::open_declaring("", "checkout_in_shop = true", "code = 'code'");
    let api = shop.api();
    shop.create(&json!({"id": "c", "stock": 1}));
    let path = format!("/v1/coupons/{}", shop.win("c", "kim"));

    api.post(&format!("{path}/redeem"), &json!({"by": "web"})).expect_problem(409, "checkout_in_shop");
    api.post(&format!("{path}/cancel"), &json!({})).expect_problem(409, "in_use");
    api.post("/v1/campaigns/c/recall", &json!({"recall_reason": "Sorry"})).expect_problem(409, "no_effect");
    let total = shop.get("campaigns/c/results")["total"].take();
    assert_eq!(json!([total["unused"], total["unknown"]]), json!([0, 1]));

    shop.run("DELETE FROM wallet");
    let replacement =
        json!({"user": "lee", "grant_reason": "transfer", "replaces_rank": 1, "old_coupon_is_gone": true});
    api.post("/v1/campaigns/c/grants", &replacement).expect_status(200);
}

#[test]
fn a_table_whose_checkout_calls_dibs_needs_no_column_to_cancel() {
    for declarations in ["checkout_in_shop = false", &format!("{DECLARATION}\ncheckout_in_shop = false")] {
        let shop = Shop::open_declaring("", declarations, "");
        shop.create(&json!({"id": "c", "stock": 1}));
        shop.win("c", "kim");
        cancel_as_customer(&shop.api(), "c", "kim").expect_status(200);
    }
}
