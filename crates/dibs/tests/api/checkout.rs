//! Orders that use a coupon in a transaction, which may roll back, and the stores that accept it.

use serde_json::{Value, json};

use crate::{
    cli::{expect_exit, run_json},
    contract::Api,
    server::{ADMIN_KEY, Server, run_dibs},
};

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

/// Returns the code of a coupon for `pangyo`. `key` is the name of that choice.
fn win_for_store(api: &Api<'_>, id: &str, key: &str, names: &Value) -> String {
    let choices = json!({ key: ["gangnam", "pangyo"], "item": ["mug", "bag"] });
    api.post("/v1/campaigns", &json!({ "id": id, "stock": 1, "choices": choices })).expect_status(201);
    let (admin, page) = (format!("Bearer {ADMIN_KEY}"), json!({ "names": names }).to_string());
    api.call("PUT", &format!("/v1/campaigns/{id}/page"), &[("authorization", &admin)], page.as_bytes())
        .expect_status(200);
    let claim = json!({ "user": "kim", "choice": { key: "pangyo", "item": "mug" } });
    let win = api.post(&format!("/v1/campaigns/{id}/claims"), &claim).expect_status(201);
    win["code"].as_str().unwrap().into()
}

pub(crate) fn refuse_other_stores(api: &Api<'_>) {
    let names = json!({ "place": { "ko": "지점", "en": "Place" }, "pangyo": { "ko": "판교점", "en": "Pan Gyo Mall" } });
    // Only the name of a choice tells a store without a part in the campaign that the choice is about stores.
    for (key, is_named) in [("store", true), ("place", true), ("pickup", false)] {
        let code = win_for_store(api, &format!("by-{key}"), key, &names);
        let show = |store: &str| api.get_as_admin(&format!("/v1/coupons/{code}?redeeming_store={store}"));
        let redeem = |store: &str| {
            api.post(&format!("/v1/coupons/{code}/redeem?redeeming_store={store}"), &json!({ "by": "till" }))
        };
        for answer in [show("gangnam"), redeem("gangnam")] {
            assert_eq!(answer.expect_problem(409, "wrong_store")["store"], "pangyo");
        }
        assert_eq!(show("busan").status, if is_named { 409 } else { 200 }, "{key}");
        redeem("").expect_problem(422, "invalid_request");
        assert_eq!(show("PANGYO").expect_status(200)["state"], "won");
        redeem("pangyo%20mall").expect_status(200);
        show("gangnam").expect_status(200);
        redeem("gangnam").expect_problem(409, "already_redeemed");
    }
}

#[test]
fn the_command_line_redeems_a_coupon_only_in_its_store() {
    let server = Server::start(&[]);
    let code = win_for_store(&Api::new(&server.address), "gift", "store", &json!({ "pangyo": "판교점" }));
    let url = server.url();
    let redeem =
        |store| ["coupon", "redeem", &code, "--by", "till", "--url", &url, "--json", "--store", store];
    assert!(expect_exit(&run_dibs(&redeem("gangnam")), 1).contains("for the store pangyo"));
    assert_eq!(run_json(&redeem("판교 점"))["state"], "redeemed");
}
