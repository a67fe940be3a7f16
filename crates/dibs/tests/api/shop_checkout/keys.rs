//! The checks of a campaign foretell whether the key of the shop's table gives each coupon a row.

use serde_json::{Value, json};

use super::{HEAD, SHAPES, Shop};
use crate::support::{
    checks::{Kind, check, see},
    server::wait_until,
};

/// Goes to the next round, and tells whether the table has refused a coupon.
fn lacks_rows(shop: &Shop, id: &str) -> bool {
    shop.api().advance(600);
    let query = "SELECT count(*) > 0 FROM waiting_coupons WHERE campaign_id = ?";
    shop.db().query_row(query, [id], |row| row.get(0)).unwrap()
}

/// A shop whose table tells campaigns apart by their `data` alone.
fn with_policies(key: &[&str]) -> Shop {
    let columns = "member = \"user\"\nsale = \"data.policy\"\nused = \"round\"\ncode = \"code\"";
    let mut shop = Shop::open("");
    shop.restart_with(&format!("table = \"wallet\"\nkey = {key:?}\n[columns]\n{columns}"));
    shop
}

#[test]
fn a_campaign_without_the_data_for_the_table_is_not_ready_and_issues_its_coupons_when_it_gets_it() {
    let mut shop = Shop::open(&format!("{}\ncode = \"data.policy\"", SHAPES[0].settings));
    shop.expect_output("campaign create c --stock 1", 1, r#""data": {"policy": VALUE}"#);
    shop.create_before_mapping(&[json!({"id": "c", "stock": 1})]);
    let seen = see(&shop.server, Kind::DataMissing);
    let path = format!("coupons/{}", shop.win("c", "kim"));
    let issued = || {
        let is_issued = shop.get(&path)["issuance"]["state"] == "issued";
        (is_issued, shop.events("issued", "c").len(), shop.number("SELECT count(*) FROM wallet"))
    };
    assert_eq!(issued(), (false, 0, 0));
    shop.api().post("/v1/campaigns/c/change", &json!({ "data": { "policy": 1 } })).expect_status(200);
    wait_until("the coupon is issued", || (issued() == (true, 1, 1)).then_some(()));
    seen.ends(&shop.server);
}

#[test]
fn a_table_that_skips_campaigns_without_data_leaves_their_coupons_to_dibs() {
    let settings = format!("{}\ncode = \"data.policy\"", SHAPES[2].settings);
    let shop = Shop::open_declaring(
        "",
        "skip_without_data = true\ncheckout_updates_conditionally = true",
        &settings,
    );
    let mapped = json!({ "id": "mapped", "stock": 1, "data": { "policy": 1 } });
    for (id, campaign, is_skipped) in
        [("plain", json!({ "id": "plain", "stock": 1 }), true), ("mapped", mapped, false)]
    {
        shop.create(&campaign);
        assert_eq!(check(&shop.server, id, Kind::NoRows).is_object(), is_skipped);
        let redeemed =
            shop.api().post(&format!("/v1/coupons/{}/redeem", shop.win(id, "kim")), &json!({ "by": "till" }));
        assert_eq!((shop.events("issued", id).len(), redeemed.status == 200), (1, is_skipped));
    }
}

#[test]
fn the_checks_foretell_for_every_key_and_limit_whether_a_second_win_gets_its_row() {
    let columns = "used = \"round\"\nstate = \"choice.item\"\ncode = \"code\"";
    let limits = [
        json!(["user"]),
        json!(["user", "round"]),
        json!(["user", "item"]),
        json!(["user", "round", "item"]),
    ];
    for more in ["", r#", "used""#, r#", "state""#, r#", "used", "state""#, r#", "code""#] {
        let mut shop = Shop::open(columns);
        shop.restart_with(&(HEAD.replacen(']', &format!("{more}]"), 1) + columns));
        let cases = limits.iter().flat_map(|per| [(per, 1, false), (per, 1, true), (per, 2, false)]);
        let campaigns = Vec::from_iter(cases.enumerate().map(|(number, (per, max, again))| {
            json!({ "id": format!("c{number}"), "stock": 99, "rounds": { "every_seconds": 600, "count": 99 },
                "choices": { "item": ["a", "b"] }, "limits": [{ "per": per, "max": max }], "claim_again_after_cancel": again,
                "customers_claim": true })
        }));
        shop.create_before_mapping(&campaigns);

        let api = shop.api();
        for campaign in campaigns {
            let id = campaign["id"].as_str().unwrap().to_owned();
            let path = format!("/v1/campaigns/{id}");
            let [repeats, after_cancel] = [Kind::KeyRepeats, Kind::KeyRepeatsAfterCancel]
                .map(|kind| check(&shop.server, &id, kind).is_object());
            let claim = |user, item| {
                let (key, body) =
                    (fastrand::u64(..).to_string(), json!({ "choice": { "item": item } }).to_string());
                api.call(
                    "POST",
                    &format!("{path}/claims"),
                    &[("x-user", user), ("idempotency-key", &key)],
                    body.as_bytes(),
                )
            };
            let [_, fails] = [(); 2].map(|()| {
                let _answers = ["a", "a", "b"].map(|item| claim("kim", item));
                lacks_rows(&shop, &id)
            });
            claim("lee", "a").expect_status(201);
            // A coupon that is cancelled before it has a row leaves its key free.
            api.advance(0);
            api.post(&format!("{path}/claims/lee/cancel"), &Value::Null).expect_status(200);
            claim("lee", "a");
            let found = (repeats, !repeats && after_cancel);
            assert_eq!(found, (fails, !fails && lacks_rows(&shop, &id)), "{campaign} with the key{more}");
        }
    }
}

#[test]
fn the_checks_foretell_whether_the_winner_of_another_campaign_gets_a_row() {
    for key in [&["member", "sale"][..], &["member", "sale", "used"], &["code"]] {
        let shop = with_policies(key);
        for (id, policy) in
            [("first", json!(1)), ("other", json!(2)), ("copy", json!(1)), ("text", json!("2"))]
        {
            let rounds = json!({ "every_seconds": 86_400 });
            shop.create(&json!({ "id": id, "stock": 1, "rounds": rounds, "data": { "policy": policy } }));
            let is_shared = check(&shop.server, id, Kind::KeyShared).is_object();
            shop.win(id, "kim");
            assert_eq!(is_shared, lacks_rows(&shop, id), "{id} with {key:?}");
        }
    }
}

#[test]
fn a_code_that_a_user_wins_in_two_campaigns_does_not_count_as_written_twice() {
    let shop = with_policies(&["code"]);
    let refused = ["a", "b"].map(|id| {
        crate::support::links::sheet(
            &shop.api(),
            &format!("/v1/campaigns/{id}/codes?allow_reuse=true"),
            b"GIFT-111",
        )
        .expect_status(200);
        let campaign = json!({ "id": id, "stock": 1, "imported_codes": true, "data": { "policy": id } });
        shop.api().post("/v1/campaigns", &campaign).expect_status(201);
        shop.win(id, "kim");
        lacks_rows(&shop, id)
    });
    assert_eq!(refused, [false, true]);
}

#[test]
fn the_checks_test_the_data_of_a_campaign_against_constraints() {
    for kind in ["INT", "DECIMAL(5, 2)", "REAL"] {
        let mut shop = Shop::open_with(
            &format!("percent {kind} CHECK (percent BETWEEN 1 AND 90),"),
            "percent = 'data.percent'",
        );
        for (id, percent, is_ok) in [("fits", 10, true), ("breaks", 1_000, false)] {
            shop.create_before_mapping(&[json!({"id": id, "stock": 1, "data": {"percent": percent}})]);
            assert_eq!(check(&shop.server, id, Kind::RowsRejected).is_null(), is_ok, "{kind}");
        }
    }
}

#[test]
fn a_campaign_without_rounds_has_round_1_only_in_the_key() {
    for (key, round) in [(&["member", "sale", "used"][..], 1), (&["member", "sale"], 0)] {
        let shop = with_policies(key);
        shop.create(&json!({"id": "c", "stock": 1, "data": {"policy": 1}}));
        shop.win("c", "kim");
        assert_eq!(shop.number("SELECT coalesce(used, 0) FROM wallet"), round);
    }
}
