//! A longer validity, after coupons have expired.

use serde_json::{Value, json};

use super::Shop;
use crate::support::checks::{Kind, see_in};

const DAY: i64 = 86_400;
const STATUS: &str = "state = { issued = 'ISSUED', cancelled = 'GONE', used = 'USED', expired = 'EXPIRED' }";
const EXPIRY: &str = "ends = 'valid_until'";

/// Three coupons have expired. The shop has marked the row of `kim`, `lee` is unmarked, and `park` has used
/// his. Returns Kim's coupon.
fn with_expired_coupons(columns: &str, unused_coupons: &str) -> (Shop, Value) {
    let shop = Shop::open_with("ends INT,", &format!("{STATUS}\n{columns}"));
    shop.create(&json!({"id": "c", "stock": 3, "valid_days": 1, "unused_coupons": unused_coupons}));
    let _codes = ["kim", "lee", "park"].map(|user| shop.win("c", user));
    shop.run("UPDATE wallet SET state = 'EXPIRED' WHERE member = 'kim'");
    shop.run("UPDATE wallet SET state = 'USED' WHERE member = 'park'");
    shop.api().advance(2 * DAY);
    let coupon = shop.get("campaigns/c/claims/kim");
    (shop, coupon)
}

/// Returns the kind and the counts in the plan of a write.
fn counts(shop: &Shop, action: &str, body: &Value) -> Value {
    let plan = shop.api().post(&format!("/v1/campaigns/c/{action}"), body).expect_status(200)["plan"].take();
    shop.api().advance(0);
    let mut all = ["terms", "mistakes"].into_iter().filter_map(|list| plan[list].as_array()).flatten();
    all.find(|statement| statement["value"]["usable_again"].is_number()).map_or(Value::Null, |found| {
        json!([found["kind"], found["value"]["usable_again"], found["value"]["stay_expired"]])
    })
}

#[test]
fn only_the_write_that_extends_coupons_says_that_some_stay_expired() {
    let (shop, _) = with_expired_coupons(EXPIRY, "keep");
    let change = |body| {
        shop.api().post("/v1/campaigns/c/change?dry_run=true", &body).expect_status(200)["plan"].to_string()
    };
    see_in(&change(json!({"valid_days": 9})), Kind::StayExpired).ends_in(&change(json!({"title": "New"})));
}

#[test]
fn a_marked_row_stays_expired_in_every_view_after_extensions_and_a_restart() {
    for columns in [EXPIRY, ""] {
        let (mut shop, coupon) = with_expired_coupons(columns, "keep");
        let row_expiry =
            |shop: &Shop| shop.number("SELECT coalesce(ends, 0) FROM wallet WHERE member = 'kim'");
        let before = row_expiry(&shop);
        let definition = json!({"id": "c", "stock": 3, "valid_days": 8});
        assert_eq!(counts(&shop, "apply", &definition), json!(["stay_expired", 1, 1]));
        assert_eq!(counts(&shop, "change", &json!({"valid_days": 9})), json!(["stay_expired", 0, 1]));
        shop.server.stop();
        shop.server = Shop::start(&shop.folder);
        for view in [
            shop.api().claim("c", "kim").expect_status(200),
            shop.get("campaigns/c/claims/kim"),
            shop.get("users/kim/coupons")["coupons"][0].take(),
            shop.get(&format!("coupons/{}", coupon["code"].as_str().unwrap())),
        ] {
            assert_eq!(json!([view["has_ended"], view["valid_until"]]), json!([true, coupon["valid_until"]]));
        }
        let winner = shop.get("campaigns/c/winners")["winners"][0].take();
        let date = (columns == EXPIRY).then_some(&coupon["valid_until"]);
        assert_eq!(json!([winner["state"], winner["valid_until"]]), json!(["expired", date]));
        assert_eq!(shop.get("campaigns/c/claims/lee")["has_ended"], Value::Null);
        assert_eq!(row_expiry(&shop), before);
        let audit = shop.audit();
        assert_eq!(json!([audit["exact"], audit["changed_in_shop"].as_u64().unwrap_or(0)]), json!([true, 0]));
        let earlier = shop.events("expiring", "c").len();
        shop.api().advance(5 * DAY);
        let reminders = shop.events("expiring", "c");
        assert_eq!(Vec::from_iter(reminders[earlier..].iter().map(|event| &event["user"])), ["lee"]);
    }
}

#[test]
fn the_next_extension_extends_a_row_whose_status_was_reset() {
    for (columns, has_ended) in [("", Value::Null), (EXPIRY, json!(true))] {
        let (shop, _) = with_expired_coupons(columns, "keep");
        counts(&shop, "change", &json!({"valid_days": 8}));
        shop.run("UPDATE wallet SET state = 'ISSUED'");
        assert_eq!(shop.get("users/kim/coupons")["coupons"][0]["has_ended"], has_ended);
        counts(&shop, "change", &json!({"valid_days": 9}));
        let [by_log, by_row] = both_expiries(&shop);
        assert_eq!((by_log, &shop.get("campaigns/c/claims/kim")["has_ended"]), (by_row, &Value::Null));
        assert_eq!(shop.audit()["exact"], true);
    }
}

/// The expiry of Kim's coupon in a view that does not read the table, and in one that does.
fn both_expiries(shop: &Shop) -> [Value; 2] {
    [shop.get("campaigns/c/claims/kim"), shop.get("users/kim/coupons")["coupons"][0].take()]
        .map(|mut view| view["valid_until"].take())
}

#[test]
fn an_extension_shows_the_date_that_the_shop_has_set() {
    let (shop, _) = with_expired_coupons(EXPIRY, "keep");
    shop.run("UPDATE wallet SET state = 'ISSUED', ends = ends + 5 * 86400000 WHERE member = 'kim'");
    counts(&shop, "change", &json!({"valid_days": 9}));
    let [by_log, by_row] = both_expiries(&shop);
    assert_eq!(by_log, by_row);
}

#[test]
fn the_plan_counts_a_returned_coupon_as_staying_expired() {
    let (shop, _) = with_expired_coupons(EXPIRY, "forfeit");
    assert_eq!(
        counts(&shop, "change?dry_run=true", &json!({"valid_days": 9})),
        json!(["stay_expired", 0, 2])
    );
}

#[test]
fn the_plan_counts_only_the_coupons_of_the_extended_choice() {
    let shop = Shop::open(STATUS);
    let after = |days: i64| json!({"valid_until": dibs_api::Time(dibs_model::Timestamp(jiff::Timestamp::now().as_millisecond() + days * 86_400_000))});
    let mut times = json!({"store": {"a": after(1), "b": after(1)}});
    shop.create(&json!({"id": "c", "stock": 2, "choices": {"store": ["a", "b"]}, "choice_times": times}));
    for store in ["a", "b"] {
        let claim = json!({"user": store, "choice": {"store": store}});
        shop.api().post("/v1/campaigns/c/claims", &claim).expect_status(201);
    }
    shop.api().advance(2 * DAY);
    times["store"]["a"] = after(9);
    assert_eq!(
        counts(&shop, "change?dry_run=true", &json!({"choice_times": times})),
        json!(["extension", 1, 0])
    );
}

#[test]
fn an_unreadable_table_rejects_an_extension_of_expired_coupons_but_no_other_change() {
    let (shop, _) = with_expired_coupons(EXPIRY, "keep");
    shop.run("ALTER TABLE wallet RENAME TO away");
    let change = |body| shop.api().post("/v1/campaigns/c/change", &body);
    change(json!({"valid_days": 9})).expect_problem(503, "ledger_unavailable");
    change(json!({"title": "Spring"})).expect_status(200);
}

#[test]
fn a_marked_row_stays_expired_if_coupons_are_redeemed_through_dibs() {
    let shop = Shop::open_with("ends INT,", &format!("{}\n{EXPIRY}", STATUS.replace("used =", "redeemed =")));
    shop.create(&json!({"id": "c", "stock": 2, "valid_days": 1}));
    let [kim, lee] = ["kim", "lee"].map(|user| format!("/v1/coupons/{}", shop.win("c", user)));
    let redeem = |coupon: &str| shop.api().post(&format!("{coupon}/redeem"), &json!({"by": "till"}));
    let row_expiry = || shop.number("SELECT ends FROM wallet WHERE member = 'kim'");
    shop.api().advance(2 * DAY);
    shop.run("UPDATE wallet SET state = 'EXPIRED' WHERE member = 'kim'");
    let before = row_expiry();

    assert_eq!(counts(&shop, "change", &json!({"valid_days": 8})), json!(["stay_expired", 1, 1]));
    assert_eq!(row_expiry(), before);
    for view in [shop.get("campaigns/c/claims/kim"), shop.api().get_as_admin(&kim).json()] {
        assert_eq!(view["has_ended"], true, "{view}");
    }
    redeem(&kim).expect_problem(410, "coupon_expired");
    redeem(&lee).expect_status(200);
    assert_eq!(shop.audit()["named"], json!([]));

    shop.run("UPDATE wallet SET state = 'ISSUED' WHERE member = 'kim'");
    assert_eq!(counts(&shop, "change?dry_run=true", &json!({"valid_days": 9})), json!(["extension", 1, 0]));
    counts(&shop, "change", &json!({"valid_days": 9}));
    assert_eq!(row_expiry(), before + 8 * DAY * 1_000);
    redeem(&kim).expect_status(200);
}

#[test]
fn a_late_event_may_have_the_extended_expiry_but_no_later_one() {
    let shop = Shop::open(STATUS);
    shop.create(&json!({"id": "c", "stock": 1, "valid_days": 1}));
    shop.reject_rows();
    shop.win("c", "kim");
    counts(&shop, "change", &json!({"valid_days": 2}));
    shop.repair();
    assert_eq!(shop.audit()["named"], json!([]));
    shop.run("UPDATE outbox SET payload = json_set(payload, '$.valid_until', (payload ->> 'valid_until') + 1) WHERE type = 'issued'");
    assert_eq!(shop.audit()["differences"], 1);
}
