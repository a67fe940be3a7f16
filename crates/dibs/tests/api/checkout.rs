//! Orders that use a coupon in a transaction, which may roll back, and the stores that accept it.

use serde_json::{Value, json};

use crate::support::{
    commands::{expect_exit, run_json},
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
        undo(json!({ "by": "app", "order": "1" })).expect_problem(409, "not_redeemed");
        for wrong in [json!({ "order_id": 2 }), json!({ "order": "" })] {
            undo(wrong).expect_problem(422, "invalid_request");
        }
        for unnamed in [json!({}), json!({ "by": "web" }), json!({ "order": null })] {
            assert_eq!(undo(unnamed).expect_problem(422, "invalid_request")["field"], "order");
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
        assert_eq!(api.post(&path("cancel?user=kim"), &Value::Null).expect_status(200)["state"], "cancelled");
    }
    redeem(json!(1)).expect_problem(409, "no_such_win");
}

pub(crate) fn pay_once(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({ "id": "paid", "stock": 3, "hold_seconds": 600 })).expect_status(201);
    let path = |user: &str, action: &str| format!("/v1/campaigns/paid/claims/{user}/{action}");
    let extend =
        |user: &str, seconds: u32| api.post(&path(user, "extend"), &json!({ "hold_seconds": seconds }));
    for user in ["slow", "kim", "gone"] {
        api.claim("paid", user).expect_status(201);
    }
    api.post("/v1/campaigns/none/claims/kim/extend", &json!({ "hold_seconds": 1 }))
        .expect_problem(404, "unknown_campaign");
    extend("nobody", 900).expect_problem(409, "no_such_win");
    assert_eq!(extend("slow", 900).expect_status(200)["verdict"], "extended");
    let unnamed = api.post(&path("kim", "confirm"), &Value::Null).expect_problem(422, "invalid_request");
    assert_eq!(unnamed["field"], "order");
    api.advance(700);
    extend("slow", 30 * 86_400).expect_problem(409, "hold_limit");
    extend("gone", 900).expect_problem(409, "expired");
    let with_order =
        |key: &str, order: &str| api.post_with_key(&path("slow", "confirm"), key, &json!({ "order": order }));
    with_order("a", "PAY-1").expect_status(200);
    let second = with_order("b", "PAY-2").expect_problem(409, "already_confirmed");
    assert!(second["detail"].as_str().unwrap().contains("Refund this one"), "{second}");
    with_order("c", "PAY-1").expect_status(200);
    let found = api.get_as_admin("/v1/people?find=PAY-1").expect_status(200);
    assert_eq!((&found["found_by"], &found["user"]), (&json!("order"), &json!("slow")));

    let twice = json!({ "id": "paid-twice", "stock": 2, "hold_seconds": 600, "per_user_limit": 2 });
    api.post("/v1/campaigns", &twice).expect_status(201);
    let confirm = |body| api.post("/v1/campaigns/paid-twice/claims/kim/confirm", &body);
    let pay = |order: &str| confirm(json!({ "order": order })).expect_status(200)["rank"].take();
    let reserve = |key: &str| {
        api.post_with_key("/v1/campaigns/paid-twice/claims", key, &json!({ "user": "kim" }))
            .expect_status(201)
    };
    reserve("1");
    assert_eq!(pay("A"), 1);
    reserve("2");
    assert_eq!(pay("A"), 1);
    confirm(json!({ "order": "B" })).expect_problem(422, "invalid_request");
    confirm(json!({ "order": "B", "rank": 2 })).expect_status(200);
}

/// Every order of two tills' redemptions and undos, with one order number and one coupon. No till is told
/// twice that it has the coupon, and the coupon ends as used exactly if a till has it and has not rolled
/// back.
#[test]
fn two_tills_with_one_order_number_never_share_a_coupon() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({ "id": "c", "stock": 999 })).expect_status(201);
    let [north, south] = ["north", "south"].map(|name| {
        let key = api.post("/v1/api-keys", &json!({ "name": name, "role": "till" })).expect_status(201);
        format!("Bearer {}", key["key"].as_str().unwrap())
    });
    let tills =
        [[(&north, "a"), (&south, "b")], [(&north, "a"), (&north, "b")], [(&north, "a"), (&south, "a")]];
    for (number, (tills, steps)) in
        tills.iter().flat_map(|tills| (0..64).map(move |steps| (tills, steps))).enumerate()
    {
        let code = api.claim("c", &format!("u{number}")).expect_status(201)["code"].take();
        let path = format!("/v1/coupons/{}", code.as_str().unwrap());
        let (mut holder, mut has_tried, mut is_blocked) = (None, [false; 2], [false; 2]);
        for (till, is_undo) in (0..3).map(|step| (steps >> (2 * step) & 1, steps >> (2 * step) & 2 > 0)) {
            // Until it has shown an order of its own, another key with the same `by` is the same shop.
            let meant = if is_undo && tills[0].1 == tills[1].1 && !has_tried[till] { 1 - till } else { till };
            let (action, body) =
                (if is_undo { "unredeem" } else { "redeem" }, json!({ "by": tills[till].1, "order": 17 }));
            let answer = api.call(
                "POST",
                &format!("{path}/{action}"),
                &[("authorization", tills[till].0)],
                body.to_string().as_bytes(),
            );
            if is_undo {
                holder = holder.filter(|holder| *holder != meant);
                let is_first = !has_tried[till] && !has_tried[meant];
                [till, meant].into_iter().for_each(|till| is_blocked[till] |= is_first);
            } else {
                holder = holder.or((!is_blocked[till]).then_some(till));
                has_tried[till] = true;
                assert_eq!(
                    answer.status == 200,
                    holder == Some(till),
                    "{tills:?} {steps:06b}: {}",
                    answer.text()
                );
            }
            assert_eq!(
                api.get_as_admin(&path).json()["state"] == "redeemed",
                holder.is_some(),
                "{tills:?} {steps:06b}"
            );
        }
    }
}

#[test]
fn no_other_choice_no_other_name_and_no_retry_gets_past_the_check_of_the_store() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    let choices = json!({ "store": ["gangnam", "판교"], "region": ["gangnam", "bundang"] });
    api.post("/v1/campaigns", &json!({ "id": "c", "stock": 1, "choices": choices })).expect_status(201);
    let claim = json!({ "user": "kim", "choice": { "store": "판교", "region": "gangnam" } });
    let code = api.post("/v1/campaigns/c/claims", &claim).expect_status(201)["code"].take();
    let redeem = |query: &str| {
        api.post_with_key(
            &format!("/v1/coupons/{}/redeem?{query}", code.as_str().unwrap()),
            "1",
            &json!({ "by": "pos" }),
        )
    };
    for ignored in ["store=gangnam", "region=bundang"] {
        redeem(ignored).expect_problem(422, "invalid_request");
    }
    redeem("redeeming_store=gangnam").expect_problem(409, "wrong_store");
    // 판교, as macOS writes it.
    redeem("redeeming_store=%E1%84%91%E1%85%A1%E1%86%AB%E1%84%80%E1%85%AD").expect_status(200);
    redeem("redeeming_store=gangnam").expect_problem(409, "wrong_store");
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

#[test]
fn a_reservation_promises_no_time_after_the_end_of_its_coupon() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let event = json!({"id": "c", "stock": 1, "hold_seconds": 6_000, "valid_until": api.time_in(3_000)});
    api.post("/v1/campaigns", &event).expect_status(201);
    let extend = || api.post("/v1/campaigns/c/claims/kim/extend", &json!({"hold_seconds": 900}));
    for win in [api.claim("c", "kim").expect_status(201), extend().expect_status(200)] {
        assert_eq!(win["confirm_by"], win["valid_until"]);
    }
    api.advance(4_000);
    extend().expect_problem(410, "coupon_expired");
}

#[test]
fn only_one_order_confirms_a_win_with_or_without_a_reservation() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    for hold in [0, 600] {
        api.post("/v1/campaigns", &json!({"id": format!("c{hold}"), "stock": 1, "hold_seconds": hold}))
            .expect_status(201);
        api.claim(&format!("c{hold}"), "kim").expect_status(201);
        let confirm = |order| {
            api.post(&format!("/v1/campaigns/c{hold}/claims/kim/confirm"), &json!({"order": order})).status
        };
        assert_eq!(["A", "B", "A"].map(confirm), [200, 409, 200]);
    }
}
