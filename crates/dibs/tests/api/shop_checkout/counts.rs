//! The audit, the status and the results count the shop's table in both directions.

use serde_json::{Value, json};

use super::{HEAD, ID, Shop};
use crate::support::{
    checks::{Kind, see},
    commands::{stderr, stdout},
    server::run_dibs,
};

const STATUS: &str = "state = { issued = 'ISSUED', used = 'USED', cancelled = 'GONE' }";
const EXACT: &str = "exact: the ledger says what the log says";

/// A shop whose column `sale` has this source. `key` has the columns of the key.
fn open(key: &str, sale: &str) -> Shop {
    let mut shop = Shop::open_with(ID, STATUS);
    let columns = format!("member = 'user'\nsale = '{sale}'\ncode = 'code'\n{STATUS}");
    shop.restart_with(&format!("table = 'wallet'\nkey = [{key}]\n[columns]\n{columns}"));
    shop
}

fn add_rows(shop: &Shop, sale: &str, members: &[&str]) {
    for member in members {
        shop.run(&format!(
            "INSERT INTO wallet (member, sale, state) VALUES ('{member}', '{sale}', 'ISSUED')"
        ));
    }
}

/// The coupons, their rows and the other rows of a campaign. The results and the audit must agree on them.
#[track_caller]
fn counts(shop: &Shop, id: &str) -> Value {
    let audit = shop.audit();
    let rows = audit["table_rows"].as_array().unwrap().iter().find(|rows| rows["campaign"] == id).unwrap();
    assert_eq!(&shop.get(&format!("campaigns/{id}/results"))["table_rows"], rows);
    json!([rows["coupons"], rows["rows_found"], rows["other_rows"]])
}

#[test]
fn missing_and_other_rows_are_told_without_failing_the_audit_or_the_status() {
    let mut shop = open("'member', 'sale'", "data.policy");
    shop.create(&json!({"id": "tea", "stock": 3, "data": {"policy": 3}}));
    let _codes = ["kim", "lee", "park"].map(|user| shop.win("tea", user));
    add_rows(&shop, "4", &["choi"]);
    assert_eq!(shop.dibs("audit").1.lines().last(), Some(EXACT));
    shop.expect_output("status", 0, "Nothing needs attention");

    shop.run("DELETE FROM wallet WHERE member = 'kim'");
    add_rows(&shop, "3", &["choi", "jung"]);
    let difference = "In your coupon table, tea has rows for 2 of its 3 coupons, and 2 other rows";
    shop.expect_output("audit", 0, &format!("{EXACT}. {difference}\n"));
    shop.expect_output("status", 0, "tea has rows for 2 of its 3 coupons, and 2 other rows");
    assert_eq!(counts(&shop, "tea"), json!([3, 2, 2]));

    shop.server.stop();
    let folder = shop.folder.path().to_str().unwrap();
    let offline = run_dibs(&["audit", "--data", folder, "--coupon-table", &format!("{folder}/table.toml")]);
    assert!(offline.status.success() && stdout(&offline).contains(difference), "{offline:?}");
}

#[test]
fn the_rows_of_an_old_campaign_with_the_same_policy_are_not_other_rows() {
    let shop = open("'member', 'sale'", "data.policy");
    shop.create(&json!({"id": "old", "stock": 1, "data": {"policy": 3}}));
    shop.win("old", "kim");
    shop.api().advance(90 * 86_400);
    shop.create(&json!({"id": "new", "stock": 5, "data": {"policy": 3}}));
    shop.win("new", "lee");
    assert_eq!(counts(&shop, "new"), json!([1, 1, 0]));

    add_rows(&shop, "3", &["park"]);
    assert_eq!([counts(&shop, "old"), counts(&shop, "new")], [json!([1, 1, 1]), json!([1, 1, 1])]);
}

#[test]
fn a_key_with_a_choice_counts_the_values_of_its_campaign() {
    let shop = open("'member', 'sale'", "choice.item");
    for (id, items) in [("first", ["mug", "bag"]), ("second", ["bag", "cap"])] {
        shop.create(&json!({"id": id, "stock": 5, "choices": {"item": items}}));
        let path = format!("/v1/campaigns/{id}/claims");
        shop.api().call("POST", &path, &[("x-user", id)], br#"{"choice":{"item":"bag"}}"#).expect_status(201);
    }
    add_rows(&shop, "mug", &["kim"]);
    add_rows(&shop, "cap", &["kim", "lee"]);
    assert_eq!([counts(&shop, "first"), counts(&shop, "second")], [json!([1, 1, 1]), json!([1, 1, 2])]);
}

#[test]
fn only_a_key_that_names_the_campaign_has_other_rows() {
    for (key, others) in [("'code'", Value::Null), ("'code', 'sale'", json!(1))] {
        let shop = open(key, "campaign");
        shop.create(&json!({"id": "c", "stock": 1}));
        shop.win("c", "kim");
        add_rows(&shop, "c", &["lee"]);
        assert_eq!(counts(&shop, "c"), json!([1, 1, others]), "{key}");
    }
}

#[test]
fn a_waiting_row_is_no_difference() {
    let shop = Shop::open(STATUS);
    shop.create(&json!({"id": "c", "stock": 2}));
    shop.win("c", "kim");
    shop.reject_rows();
    shop.win("c", "lee");
    assert_eq!(counts(&shop, "c"), json!([1, 1, 0]));
}

#[test]
fn a_table_that_cannot_be_read_has_an_old_count_or_none() {
    let shop = Shop::open(STATUS);
    for id in ["counted", "new"] {
        shop.create(&json!({"id": id, "stock": 1}));
        shop.win(id, "kim");
    }
    shop.get("campaigns/counted/results");
    shop.run("ALTER TABLE wallet RENAME TO away");

    let [old, none] =
        ["counted", "new"].map(|id| shop.get(&format!("campaigns/{id}/results"))["table_rows"].take());
    assert!(
        old["rows_found"] == 1 && old["counted_at"].is_string() && old["not_counted"].is_string(),
        "{old}"
    );
    assert!(none["rows_found"].is_null() && none["not_counted"].is_string(), "{none}");
    let seen = see(&shop.server, Kind::TableNotCounted);
    shop.run("ALTER TABLE away RENAME TO wallet");
    seen.ends(&shop.server);
}

#[test]
fn no_count_begins_during_a_rush() {
    let shop = Shop::open(STATUS);
    shop.create(&json!({"id": "c", "stock": 1}));
    shop.win("c", "kim");
    let rows = std::iter::repeat_with(|| {
        for _ in 0..300 {
            shop.api().claim("c", "lee");
        }
        shop.get("campaigns/c/results")["table_rows"].take()
    });
    let in_rush = rows.take(20).find_map(|rows| rows["not_counted"].as_str().map(str::to_owned));
    assert_eq!(in_rush.as_deref(), Some("the table is not counted during a rush"));
}

#[test]
fn a_plan_says_how_many_rows_exist_and_that_the_stock_comes_on_top() {
    let shop = open("'member', 'sale'", "data.policy");
    add_rows(&shop, "3", &["kim", "lee"]);
    let campaign = json!({"id": "tea", "stock": 10, "data": {"policy": 3}});
    let mistake = shop.api().post("/v1/campaigns?dry_run=true", &campaign).expect_problem(422, "hazardous");
    let text = mistake["detail"].as_str().unwrap();
    assert!(text.contains("comes on top") && text.contains("2 rows now, and the stock adds 10"), "{mistake}");
    assert!(text.find("disaster-recovery") < text.find("new policy"), "{text}");
}

#[test]
fn a_corrected_time_zone_moves_the_times_that_the_shop_has_not_changed() {
    for id in [ID, ""] {
        let status = "state = { issued = 'ISSUED', redeemed = 'USED', cancelled = 'GONE' }";
        let columns = format!("{status}\nwon = 'claimed_at'\nends = 'valid_until'\nspent = 'redeemed_at'");
        let tables = format!("{id} won DATETIME, ends DATETIME, spent DATETIME,");
        let mut shop = Shop::open_declaring(&tables, "time_zone = 'UTC'", &columns);
        shop.create(&json!({"id": "c", "stock": 2, "valid_days": 5}));
        let [code, _] = ["kim", "lee"].map(|user| shop.win("c", user));
        shop.api().post(&format!("/v1/coupons/{code}/redeem"), &json!({"by": "till"})).expect_status(200);
        shop.run("UPDATE wallet SET ends = '2099-01-01 00:00:00' WHERE member = 'lee'; CREATE TABLE old AS SELECT * FROM wallet");

        shop.restart_with(&format!("time_zone = 'Asia/Seoul'\n{HEAD}{columns}"));
        assert_eq!(shop.audit()["named"], json!([]));
        let moved = ["won", "ends", "spent"].map(|column| {
            let hours = format!("round(24 * (julianday(new.{column}) - julianday(old.{column})))");
            shop.number(&format!("SELECT count(*) FROM wallet new JOIN old USING (member) WHERE {hours} = 9"))
        });
        assert_eq!(moved, [2, 1, 1], "{id}");
    }
}

#[test]
fn an_erasure_keeps_the_results_or_says_first_that_it_will_not() {
    for (key, loses_uses) in [("'code'", false), ("'member', 'sale'", true)] {
        let shop = open(key, "campaign");
        shop.create(&json!({"id": "c", "stock": 2}));
        let _codes = ["kim", "lee"].map(|user| shop.win("c", user));
        shop.run("UPDATE wallet SET state = 'USED'");

        let kim = json!({"user": "kim"});
        let preview = shop.api().post("/v1/erasures?dry_run=true", &kim).expect_status(200);
        assert_eq!(preview["uses_lost"] == 1, loses_uses, "{preview}");
        let erased = run_dibs(&["erase", "--user", "kim", "--data", shop.folder.path().to_str().unwrap()]);
        assert_eq!(stderr(&erased).contains("as unknown"), loses_uses, "{erased:?}");

        crate::support::server::wait_until("the server is back", || {
            (shop.api().get("/readyz").status == 200).then_some(())
        });
        shop.api().advance(0);
        let results = shop.get("campaigns/c/results");
        assert_eq!(results["total"]["used"], if loses_uses { 1 } else { 2 }, "{results}");
        assert_eq!(results["table_rows"]["erased"] == 1, loses_uses, "{results}");
        assert_eq!(shop.dibs("audit").1.find("In your coupon table"), None);
    }
}

#[test]
fn the_audit_is_exact_beside_what_is_left_out_on_purpose_and_fails_while_it_is_incomplete() {
    let mut shop = Shop::open(STATUS);
    let head = HEAD.replace("\"campaign\"", "'data.policy'");
    shop.restart_with(&format!("skip_without_data = true\n{head}{STATUS}"));
    shop.create(&json!({"id": "sale", "stock": 1}));
    shop.create(&json!({"id": "tea", "stock": 3, "data": {"policy": 3}}));
    shop.win("sale", "kim");
    shop.expect_output("audit", 0, &format!("or their winner was erased\n{EXACT}\n"));

    shop.connection.execute_batch("BEGIN IMMEDIATE").unwrap();
    shop.api().claim("tea", "lee").expect_status(201);
    let behind = run_dibs(&["audit", "--url", &shop.server.url(), "--admin-key", super::ADMIN_KEY]);
    assert!(
        behind.status.code() == Some(1) && stdout(&behind).contains("not in the ledger yet"),
        "{behind:?}"
    );
    shop.connection.execute_batch("ROLLBACK").unwrap();
    shop.expect_output("audit", 0, EXACT);
}

#[test]
fn the_check_passes_only_while_every_winner_has_a_row() {
    let shop = Shop::open(STATUS);
    let check = "campaign missing-rows c --check";
    shop.create(&json!({"id": "c", "stock": 3, "hold_seconds": 600}));
    shop.api().claim("c", "kim").expect_status(201);
    shop.expect_output(check, 1, "such as reservations: 1. Rows that are missing: 0");

    shop.reject_rows();
    shop.api()
        .post("/v1/campaigns/c/claims/kim/confirm", &json!({"rank": 1, "order": "1"}))
        .expect_status(200);
    shop.expect_output(check, 1, "such as reservations: 1.");
    shop.repair();
    shop.expect_output(check, 0, "Every winner has a row.");

    shop.run("DELETE FROM wallet");
    shop.expect_output(check, 1, "Rows that are missing: 1");
}

#[test]
fn a_recalled_coupon_that_is_spent_nevertheless_is_a_finding() {
    let shop = Shop::open(STATUS);
    shop.create(&json!({"id": "c", "stock": 1}));
    shop.win("c", "kim");
    shop.expect_output("campaign recall c --reason Sorry --yes", 0, "");

    shop.run("UPDATE wallet SET state = 'USED'");
    let seen = see(&shop.server, Kind::SpentRows).saying(": 1.");
    shop.run("UPDATE wallet SET state = 'GONE'");
    seen.ends(&shop.server);
}
