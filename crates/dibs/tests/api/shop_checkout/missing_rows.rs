//! Dibs inserts a missing row only if a person asks for it.

use serde_json::json;

use super::{HEAD, ID, Shop};
use crate::support::{
    checks::{Kind, see},
    commands::stderr,
    contract::{Api, Coverage},
    server::run_dibs,
};

const COLUMNS: &str = "state = { issued = 'ISSUED', used = 'USED', cancelled = 'GONE' }\ncode = 'code'";

/// Kim and Lee have won, and the shop has deleted Kim's row.
fn with_deleted_row(columns: &str) -> Shop {
    let shop = Shop::open_with(ID, columns);
    shop.create(&json!({"id": "c", "stock": 3, "valid_days": 5}));
    let _codes = ["kim", "lee"].map(|user| shop.win("c", user));
    shop.run("DELETE FROM wallet WHERE member = 'kim'");
    shop
}

fn members(shop: &Shop) -> String {
    let query = "SELECT group_concat(member, ' ' ORDER BY member) FROM wallet WHERE state = 'ISSUED'";
    shop.db().query_row(query, [], |row| row.get(0)).unwrap()
}

/// Empties the ledger of a stopped server, and runs `dibs replay` with these flags.
fn replay(shop: &mut Shop, flags: &[&str]) -> std::process::Output {
    shop.server.stop();
    shop.replace_tables(|_| String::new());
    let folder = shop.folder.path().to_str().unwrap();
    let output =
        run_dibs(&[&["replay", "--data", folder, "--into", &format!("{folder}/ledger.db")], flags].concat());
    shop.server = Shop::start(&shop.folder);
    output
}

/// The ways to a new ledger.
const REBUILDS: [fn(&mut Shop); 4] = [
    Shop::rebuild_ledger,
    |shop| {
        let mapping = shop.folder.path().join("table.toml");
        let output = replay(shop, &["--coupon-table", mapping.to_str().unwrap()]);
        assert!(!output.status.success() && stderr(&output).contains("missing-rows c"), "{output:?}");
    },
    // The server adds the table afterwards.
    |shop| assert!(replay(shop, &[]).status.success()),
    // Only the log remembers the table, as on a new node.
    |shop| {
        shop.server.stop();
        std::fs::remove_file(shop.folder.path().join("coupon-table.used")).unwrap();
        shop.replace_tables(|_| String::new());
        shop.server = Shop::start(&shop.folder);
    },
];

#[test]
fn a_rebuild_reports_a_missing_row_until_the_operator_decides() {
    for (rebuild, flag) in REBUILDS.iter().zip(["--insert", "--leave-out"].iter().cycle()) {
        let mut shop = with_deleted_row(COLUMNS);
        rebuild(&mut shop);
        shop.win("c", "park");
        shop.api().post("/v1/campaigns/c/change", &json!({"valid_days": 9})).expect_status(200);
        shop.restart_with(&format!("{HEAD}{COLUMNS}"));
        // The campaign is no longer recent.
        shop.api().advance(90 * 86_400);
        assert_eq!(members(&shop), "lee park");
        let seen = see(&shop.server, Kind::MissingRows).saying(": 1.");
        shop.expect_output("audit", 1, "c rank 1: wallet: the rebuild has found no row for the user kim");
        shop.expect_output("campaign missing-rows c", 0, "--insert would write: 1");

        shop.expect_output(&format!("campaign missing-rows --all {flag}"), 0, ": 1.");
        assert_eq!(members(&shop), if *flag == "--insert" { "kim lee park" } else { "lee park" });
        seen.ends(&shop.server);
        shop.expect_quiet_status();
        assert_eq!(shop.audit()["named"], json!([]));
    }
}

#[test]
fn a_new_ledger_with_a_new_mapping_inserts_all_rows() {
    let mut shop = Shop::open(COLUMNS);
    shop.give_table_up();
    shop.create(&json!({"id": "c", "stock": 1}));
    shop.win("c", "kim");
    shop.rebuild_ledger();
    assert_eq!(members(&shop), "kim");
}

#[test]
fn inserting_refills_a_restored_table_with_the_present_state_of_each_coupon() {
    let shop = Shop::open_with(
        ID,
        "state = { issued = 'ISSUED', redeemed = 'USED', cancelled = 'GONE' }\norder_id = 'order'",
    );
    shop.create(&json!({"id": "c", "stock": 9}));
    let [_, used, cancelled, ..] =
        ["kept", "used", "cancelled", "left", "taken", "lost"].map(|user| shop.win("c", user));
    shop.api()
        .post(&format!("/v1/coupons/{used}/redeem"), &json!({"by": "web", "order": 7}))
        .expect_status(200);
    shop.api().post(&format!("/v1/coupons/{cancelled}/cancel"), &json!({})).expect_status(200);
    shop.run(
        "DELETE FROM wallet WHERE member <> 'kept'; INSERT INTO wallet (member, sale, state) VALUES ('taken', 'c', 'USED'); \
         CREATE TRIGGER members BEFORE INSERT ON wallet WHEN NEW.member = 'left' BEGIN SELECT RAISE(ABORT, 'no member'); END",
    );

    shop.expect_output("campaign missing-rows c --insert --dry-run", 0, "Rows to insert: 3.");
    assert_eq!(members(&shop), "kept");
    shop.expect_output("campaign missing-rows c --insert", 1, "Rows that cannot be inserted: 2 (c: rank 4");
    assert_eq!(members(&shop), "kept lost");
    assert_eq!(shop.number("SELECT order_id FROM wallet WHERE member = 'used' AND state = 'USED'"), 7);
    assert_eq!(shop.audit()["named"], json!([]));
}

#[test]
fn a_restored_table_is_reported_until_it_has_the_cancellations_again() {
    for (columns, is_usable) in [
        (COLUMNS, "state = 'ISSUED'"),
        ("state = { issued = 'ISSUED', redeemed = 'USED', cancelled = 'GONE' }", "state = 'ISSUED'"),
        ("used_at = 'redeemed_at'\ncancelled_at = 'cancelled_at'", "cancelled_at IS NULL"),
    ] {
        let shop = Shop::open_with(ID, columns);
        let usable = || shop.number(&format!("SELECT count(*) FROM wallet WHERE {is_usable}"));
        let restore = || shop.run("DELETE FROM wallet; INSERT INTO wallet SELECT * FROM dump");
        shop.create(&json!({"id": "c", "stock": 2, "valid_days": 5}));
        let [code, _] = ["kim", "lee"].map(|user| shop.win("c", user));
        shop.run("CREATE TABLE dump AS SELECT * FROM wallet");
        shop.api().post(&format!("/v1/coupons/{code}/cancel"), &json!({})).expect_status(200);
        shop.win("c", "park");

        restore();
        let seen = see(&shop.server, Kind::RevivedRows).saying(": 1.");
        shop.expect_output("campaign missing-rows c --insert", 0, "inserted: 1. Usable rows marked as");
        assert_eq!(usable(), 2, "{columns}");
        seen.ends(&shop.server);
        assert_eq!(shop.audit()["named"], json!([]), "{columns}");
        shop.expect_quiet_status();

        shop.expect_output("campaign recall c --reason Sorry --yes", 0, "");
        assert_eq!(usable(), 0, "{columns}");
        restore();
        shop.expect_output(
            "campaign recall c --reason Sorry --yes",
            0,
            "cannot cancel in your coupon table: 2.",
        );
        shop.expect_output("campaign missing-rows c --leave-out", 0, "as cancelled again: 2.");
        assert_eq!(usable(), 0, "{columns}");
    }
}

#[test]
fn a_row_that_becomes_usable_after_a_recall_is_reported_until_the_next_one() {
    let shop = Shop::open_with(ID, COLUMNS);
    shop.create(&json!({"id": "c", "stock": 1, "valid_days": 5}));
    shop.win("c", "kim");
    shop.run("UPDATE wallet SET state = 'USED'");
    shop.expect_output("campaign recall c --reason Sorry --yes", 0, "");
    shop.expect_output("status", 0, "Nothing needs attention");

    shop.run("UPDATE wallet SET state = 'ISSUED'");
    let seen = see(&shop.server, Kind::UsableAfterRecall).saying(": 1.");
    shop.expect_output("audit", 1, "1 coupons have become usable since the recall");
    shop.expect_output("campaign recall c --reason Again --yes", 1, "with its reason: Sorry");
    shop.expect_output("campaign recall c --reason Sorry --yes", 0, "");
    seen.ends(&shop.server);
    shop.expect_output("status", 0, "Nothing needs attention");
}

#[test]
fn a_row_that_has_the_earlier_policy_is_not_inserted_again() {
    let mut shop = Shop::open(COLUMNS);
    shop.restart_with(&(HEAD.replace("\"campaign\"", "\"data.policy\"") + COLUMNS));
    shop.create(&json!({"id": "c", "stock": 1, "data": {"policy": 1}}));
    shop.win("c", "kim");
    shop.run("UPDATE placed_coupons SET written = json_set(written, '$.columns.sale', 'of another policy'); UPDATE wallet SET sale = 0");
    assert_eq!(shop.decide_missing_rows(&json!({"decision": "insert"})).expect_status(200)["rows"], 0);
}

#[test]
fn a_lost_row_is_replaced_once_staff_confirm_that_it_is_gone() {
    for user in ["kim", "park"] {
        let mut shop = with_deleted_row(COLUMNS);
        let grant = format!("campaign grant c {user} --reason complaint --replaces 1");
        shop.expect_output(&grant, 1, "--old-coupon-is-gone");
        shop.expect_output(&format!("{grant} --old-coupon-is-gone --dry-run"), 0, "can get this coupon");
        shop.expect_output(&grant, 1, "--old-coupon-is-gone");
        shop.expect_output(&format!("{grant} --old-coupon-is-gone"), 0, "");

        shop.rebuild_ledger();
        assert_eq!(
            shop.number(&format!("SELECT count(*) FROM wallet WHERE member = '{user}' AND state = 'ISSUED'")),
            1
        );
        assert_eq!(shop.get("campaigns/c")["won"], 2);
        assert_eq!(shop.dibs("audit").1.lines().last(), Some("exact: the ledger says what the log says"));
    }
}

#[test]
fn the_confirmation_does_not_replace_a_used_row() {
    let shop = with_deleted_row(COLUMNS);
    shop.run("UPDATE wallet SET state = 'USED'");
    shop.expect_output(
        "campaign grant c park --reason transfer --replaces 2 --old-coupon-is-gone",
        1,
        "has used the coupon",
    );
}

#[test]
fn a_mapping_that_cannot_tell_wins_apart_gets_the_lost_row_again() {
    let shop = with_deleted_row("state = { issued = 'ISSUED', used = 'USED', cancelled = 'GONE' }");
    let advice = "campaign missing-rows c --insert --rank 1";
    shop.expect_output(
        "campaign grant c kim --reason complaint --replaces 1 --old-coupon-is-gone",
        1,
        advice,
    );
    shop.expect_output(advice, 0, "Rows inserted: 1.");
    assert_eq!(members(&shop), "kim lee");
}

#[test]
fn a_recall_reports_a_moved_coupon_before_and_afterwards() {
    let shop = with_deleted_row(COLUMNS);
    shop.run("UPDATE wallet SET member = 'friend'");
    for flag in ["--dry-run", "--yes"] {
        shop.expect_output(
            &format!("campaign recall c --reason Sorry {flag}"),
            0,
            "cannot cancel in your coupon table: 2.",
        );
    }
    shop.expect_output("status", 0, "may still be usable: 2.");
}

/// Causes each rejection of the route.
pub(super) fn check_rejections(coverage: &Coverage) {
    let shop = with_deleted_row(COLUMNS);
    let api = Api::with_coverage(&shop.server.address, coverage);
    let insert = || api.post("/v1/campaigns/c/missing-rows", &json!({"decision": "insert"}));
    shop.run("ALTER TABLE wallet RENAME TO away");
    insert().expect_problem(503, "ledger_unavailable");
    shop.run("ALTER TABLE away RENAME TO wallet");
    api.post("/v1/campaigns/c/recall", &json!({"recall_reason": "Sorry"})).expect_status(200);
    insert().expect_problem(409, "no_effect");
}
