//! Every view asks the shop's table whether a coupon is used, and says so if the table does not tell.

use serde_json::{Value, json};

use super::{HEAD, SHAPES, Shop};
use crate::support::server::{ADMIN_KEY, run_dibs, wait_until};

/// A campaign in which `kim` has used her coupon in the shop, and `lee` has not. Returns their paths.
fn with_one_use(shop: &Shop) -> [String; 2] {
    shop.create(&json!({ "id": "c", "stock": 2, "valid_days": 5 }));
    let paths = ["kim", "lee"].map(|user| format!("coupons/{}", shop.win("c", user)));
    assert!(shop.check_out(&SHAPES[0], "c", "kim"));
    paths
}

fn try_recall(shop: &Shop, query: &str) -> crate::support::http::Response {
    shop.api().post(&format!("/v1/campaigns/c/recall{query}"), &json!({ "recall_reason": "Wrong discount" }))
}

#[test]
fn views_are_dated_or_say_unknown_while_the_table_cannot_be_read() {
    let mut shop = Shop::open(SHAPES[0].settings);
    let [kim, _] = with_one_use(&shop);
    let total = || shop.get("campaigns/c/results")["total"].take();
    assert_eq!(
        [&total()["used"], &total()["unused"], &total()["unknown"]],
        [&json!(1), &json!(1), &Value::Null]
    );
    let read_at = shop.get("campaigns/c/results")["uses_read_at"].take();
    shop.run("ALTER TABLE wallet RENAME TO away");
    shop.api().advance(60);
    assert_eq!([&total()["used"], &shop.get("campaigns/c/results")["uses_read_at"]], [&json!(1), &read_at]);
    let workbook = shop.api().get_as_admin("/v1/campaigns/c/quantities.xlsx?lang=ko&zone=UTC").bytes;
    let options = dibs_sheets::CodeFileOptions { column: Some("none".into()), ..Default::default() };
    let titles = format!(
        "{:?}",
        dibs_sheets::CodeFile::read(&workbook, &options, &dibs_sheets::Answers::default()).err()
    );
    assert!(titles.contains("사용 집계 시각"), "{titles}");

    // A new process has no earlier result.
    shop.connection.execute_batch("ALTER TABLE away RENAME TO wallet").unwrap();
    shop.server.stop();
    shop.server = Shop::start(&shop.folder);
    shop.run("ALTER TABLE wallet RENAME TO away");
    let total = || shop.get("campaigns/c/results")["total"].take();
    assert_eq!([&total()["used"], &total()["won"], &total()["unknown"]], [&json!(0), &json!(2), &json!(2)]);
    for query in ["", "?state=unknown", "?find=kim"] {
        assert_eq!(shop.get(&format!("campaigns/c/winners{query}"))["winners"][0]["state"], "unknown");
    }
    for coupon in [
        shop.get(&kim),
        shop.get("people?find=kim")["claims"][0].take(),
        shop.get("users/kim/coupons")["coupons"][0].take(),
        shop.get("campaigns/c/coupons")["coupons"][0].take(),
    ] {
        assert_eq!(coupon["use_unknown"], true, "{coupon}");
    }
    let trial = try_recall(&shop, "?dry_run=true").expect_status(200)["trial"].take();
    assert!(trial["count"].is_null() && trial["use_unknown"] == true, "{trial}");
    let recall = ["campaign", "recall", "c", "--reason", "Sorry", "--dry-run"];
    let output = run_dibs(&[&recall[..], &["--url", &shop.server.url(), "--admin-key", ADMIN_KEY]].concat());
    assert!(String::from_utf8_lossy(&output.stdout).contains("People affected: unknown"), "{output:?}");
    shop.run("ALTER TABLE away RENAME TO wallet");
    wait_until("the pause after the failed reads ends", || (total()["used"] == 1).then_some(()));
}

#[test]
fn results_and_the_export_cover_a_campaign_of_several_batches() {
    let shop = Shop::open(&format!("{}\nused_at = \"redeemed_at\"", SHAPES[0].settings));
    shop.run("CREATE INDEX by_member ON wallet (member)");
    shop.create(&json!({ "id": "c", "stock": 1_100, "customers_claim": true }));
    let mut connection = crate::support::http::Connection::open(&shop.server.address);
    for user in 1..=1_100 {
        connection
            .request("POST", "/v1/campaigns/c/claims", &[("x-user", &user.to_string())], b"")
            .expect_status(201);
    }
    shop.api().advance(0);
    let size =
        |state| shop.api().get_as_admin(&format!("/v1/campaigns/c/winners.xlsx?state={state}")).bytes.len();
    let empty = size("used");
    shop.run("UPDATE wallet SET state = 'USED', used_at = 1800000000000 WHERE member % 10 = 0");
    let results = shop.get("campaigns/c/results");
    assert_eq!((&results["total"]["used"], &results["total"]["unused"]), (&json!(110), &json!(990)));
    let step = results["steps"].as_array().unwrap().iter().find(|step| step["used"] == 110).unwrap();
    assert_eq!(step["at"], "2027-01-15T08:00:00.000Z");
    let page = shop.get("campaigns/c/winners?state=used&after=1090");
    assert_eq!((&page["matching"], &page["winners"][0]["redeemed_at"]), (&json!(110), &step["at"]));
    assert!(size("used") > empty + 1_000);
}

#[test]
fn only_a_coupon_whose_row_is_unused_and_has_its_expiry_gets_a_reminder() {
    let shop = Shop::open(&format!("{}\nused_at = \"valid_until\"", SHAPES[0].settings));
    shop.create(&json!({ "id": "c", "stock": 4, "valid_days": 5 }));
    let _codes = ["used", "left", "extended", "idle"].map(|user| shop.win("c", user));
    assert!(shop.check_out(&SHAPES[0], "c", "used"));
    shop.run("DELETE FROM wallet WHERE member = 'left'; UPDATE wallet SET used_at = used_at * 2 WHERE member = 'extended'");
    shop.api().advance(3 * 86_400);
    let reminded = Vec::from_iter(shop.events("expiring", "c").iter().map(|event| event["user"].clone()));
    assert_eq!(reminded, ["idle"]);
    assert_eq!(shop.audit()["exact"], true);
}

#[test]
fn a_logged_redemption_can_be_retried_and_undone_after_the_checkout_has_moved_to_the_shop() {
    let mut shop = Shop::open_declaring("", "checkout_in_shop = false", SHAPES[0].settings);
    shop.create(&json!({ "id": "c", "stock": 1 }));
    let path = format!("/v1/coupons/{}", shop.win("c", "kim"));
    let send = |shop: &Shop, action, order| {
        shop.api().post(&format!("{path}/{action}"), &json!({ "by": "web", "order": order }))
    };
    send(&shop, "redeem", 1).expect_status(200);
    shop.restart_with(&format!("{HEAD}{}", SHAPES[0].settings));
    send(&shop, "redeem", 1).expect_status(200);
    send(&shop, "redeem", 2).expect_problem(409, "already_redeemed");
    send(&shop, "unredeem", 1).expect_status(200);
    send(&shop, "redeem", 2).expect_problem(409, "checkout_in_shop");
}

#[test]
fn a_recall_is_rejected_until_the_table_can_show_it_as_an_expiry() {
    let columns = "state = { issued = \"ISSUED\" }\nused_at = \"valid_until\"";
    let mut shop = Shop::open(columns);
    with_one_use(&shop);
    for query in ["?dry_run=true", ""] {
        let problem = try_recall(&shop, query).expect_problem(409, "no_effect");
        assert!(problem["detail"].as_str().unwrap().contains("checkout_reads_expiry = true"), "{problem}");
    }
    shop.restart_with(&format!("checkout_reads_expiry = true\n{HEAD}{columns}"));
    assert_eq!(try_recall(&shop, "?dry_run=true").expect_status(200)["trial"]["count"], 1);
    try_recall(&shop, "").expect_status(200);
    assert_eq!(shop.events("cancelled", "c").len(), 1);
    // A later expiry of the campaign must not revive the coupon.
    shop.api().post("/v1/campaigns/c/change", &json!({ "valid_days": 9 }));
    assert_eq!(shop.audit()["named"], json!([]));
    assert_eq!(
        shop.number("SELECT count(*) FROM wallet WHERE state = 'ISSUED' AND used_at > unixepoch() * 1000"),
        0
    );
}

#[test]
fn redemptions_can_be_stopped_where_the_log_has_every_use() {
    let shop = Shop::open(r#"state = { issued = "ISSUED", redeemed = "USED" }"#);
    shop.create(&json!({ "id": "c", "stock": 1 }));
    let code = shop.win("c", "kim");
    assert!(
        try_recall(&shop, "").expect_problem(409, "no_effect")["detail"]
            .as_str()
            .unwrap()
            .contains("stop its")
    );
    shop.api().post("/v1/campaigns/c/redemptions/stop", &Value::Null).expect_status(200);
    shop.api().post(&format!("/v1/coupons/{code}/redeem"), &json!({ "by": "web" })).expect_status(423);
}
