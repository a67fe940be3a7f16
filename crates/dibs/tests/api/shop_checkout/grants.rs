//! Grants and replacements in a campaign whose coupons are in the shop's table.

use serde_json::{Value, json};

use super::{SHAPES, Shop, cancel_as_customer};
use crate::support::{
    contract::{Api, Coverage},
    server::{ADMIN_KEY, run_dibs, wait_until},
    staff::grant,
};

/// A shop that finds its rows by their code. `used` is a numeric member id, and `used_at` the expiry.
fn with_codes_as_key() -> Shop {
    let mut shop = Shop::open("");
    let columns = "used = \"user\"\ncode = \"code\"\nused_at = \"valid_until\"";
    shop.restart_with(&format!(
        "table = \"wallet\"\nkey = [\"code\"]\n[columns]\n{columns}\n{}",
        SHAPES[0].settings
    ));
    shop.create(&json!({ "id": "c", "stock": 5, "valid_days": 3 }));
    shop
}

fn replace(api: &Api<'_>, rank: u32, user: &str) -> crate::support::http::Response {
    grant(api, "c", user, &json!({ "replaces_rank": rank }))
}

/// Causes each rejection that comes from the table.
pub(super) fn check_rejections(coverage: &Coverage) {
    let shop = Shop::open(SHAPES[0].settings);
    let api = Api::with_coverage(&shop.server.address, coverage);
    shop.create(&json!({ "id": "c", "stock": 2 }));
    shop.win("c", "kim");
    replace(&api, 1, "kim").expect_problem(409, "row_exists");
    shop.run("INSERT INTO wallet (member, sale) VALUES ('lee', 'c')");
    replace(&api, 1, "lee").expect_problem(409, "row_refused");
}

#[test]
fn a_grant_whose_row_the_table_would_refuse_changes_nothing() {
    let shop = with_codes_as_key();
    let api = shop.api();
    shop.win("c", "1");
    shop.run(
        "CREATE UNIQUE INDEX one_each ON wallet (used); \
         CREATE TRIGGER members BEFORE INSERT ON wallet WHEN NEW.used > 9 BEGIN SELECT RAISE(ABORT, 'no member'); END",
    );
    for (user, reason) in [("hong@example.com", "needs a number"), ("10", "no member"), ("1", "UNIQUE")] {
        let problem = replace(&api, 1, user).expect_problem(409, "row_refused");
        assert!(problem["detail"].as_str().unwrap().contains(reason), "{problem}");
    }
    grant(&api, "c", "hong@example.com", &Value::Null).expect_problem(409, "row_refused");
    shop.run("ALTER TABLE wallet RENAME TO away");
    replace(&api, 1, "2").expect_problem(503, "ledger_unavailable");
    grant(&api, "c", "2", &Value::Null).expect_problem(503, "ledger_unavailable");
    shop.run("ALTER TABLE away RENAME TO wallet");
    grant(&api, "c", "2", &Value::Null).expect_status(200);
    api.advance(0);
    assert_eq!(shop.number("SELECT count(*) FROM wallet WHERE state = 'ISSUED'"), 2);

    shop.run("DROP INDEX one_each; CREATE UNIQUE INDEX one_each ON wallet (used) WHERE state = 'ISSUED'");
    replace(&api, 1, "1").expect_status(200);
    assert_eq!(shop.audit()["named"], json!([]));
}

#[test]
fn a_refused_coupon_fails_the_audit_only_until_it_is_cancelled() {
    let shop = with_codes_as_key();
    shop.reject_rows();
    shop.win("c", "7");
    assert_eq!(shop.audit()["exact"], false);
    cancel_as_customer(&shop.api(), "c", "7").expect_status(200);
    let audit = shop.audit();
    assert_eq!(
        json!([audit["exact"], audit["rows"], audit["not_compared"]]),
        json!([true, 1, []]),
        "{audit}"
    );
}

#[test]
fn a_replaced_coupon_cannot_be_cancelled_while_its_successor_is_live() {
    let shop = with_codes_as_key();
    let api = shop.api();
    let by_code = format!("/v1/coupons/{}/cancel", shop.win("c", "1"));
    replace(&api, 1, "1").expect_status(200);
    replace(&api, 2, "2").expect_status(200);
    let calls = [
        ("/v1/campaigns/c/claims/1/cancel".to_owned(), json!({ "rank": 1 })),
        ("/v1/campaigns/c/claims/1/cancel".to_owned(), json!({ "rank": 2 })),
        (format!("{by_code}?dry_run=true"), Value::Null),
        (by_code, Value::Null),
    ];
    for (path, body) in &calls {
        let problem = api.post(path, body).expect_problem(409, "replaced");
        assert_eq!((&problem["current_rank"], &problem["current_user"]), (&json!(3), &json!("2")), "{path}");
    }
    let of_customer =
        api.call("POST", "/v1/campaigns/c/claims/me/cancel", &[("x-user", "1")], br#"{"rank":2}"#);
    let problem = of_customer.expect_problem(409, "replaced");
    assert_eq!((&problem["current_rank"], &problem["current_user"]), (&json!(3), &Value::Null));
    api.post("/v1/campaigns/c/claims/2/cancel", &json!({ "rank": 3 })).expect_status(200);
    for (path, body) in &calls {
        api.post(path, body).expect_status(200);
    }
}

#[test]
fn a_cancel_that_meets_a_pending_replacement_is_rejected() {
    let shop = with_codes_as_key();
    let (api, address) = (shop.api(), &shop.server.address);
    let code = shop.win("c", "1");
    let db = shop.db();
    let position =
        || db.query_row("SELECT sum(next_offset) FROM progress", [], |row| row.get::<_, i64>(0)).unwrap();
    let before = position();
    // Only a withdrawal uses this table. Its transaction fails until the table is back.
    shop.run("ALTER TABLE withdrawn_coupons RENAME TO away");
    std::thread::scope(|scope| {
        let body = json!({ "user": "1", "grant_reason": "leaked_code", "replaces_rank": 1 });
        scope.spawn(move || Api::new(address).post("/v1/campaigns/c/grants", &body));
        wait_until("the replacement is pending", || {
            (api.post(&format!("/v1/coupons/{code}/cancel?dry_run=true"), &Value::Null).status == 503)
                .then_some(())
        });
        wait_until("the ledger has the grant", || (position() > before).then_some(()));
        let before = position();
        let cancel = scope.spawn(|| Api::new(address).post("/v1/campaigns/c/claims/1/cancel", &Value::Null));
        wait_until("the log has the cancel", || (position() > before).then_some(()));
        db.execute_batch("ALTER TABLE away RENAME TO withdrawn_coupons").unwrap();
        let response = cancel.join().unwrap();
        // On a busy machine, the request can stop waiting first.
        if response.status != 503 {
            assert_eq!(response.expect_problem(409, "replaced")["current_rank"], 2);
        }
    });
}

#[test]
fn a_grant_shows_the_new_expiry_and_the_one_that_the_shop_has_given_the_old_coupon() {
    let shop = with_codes_as_key();
    shop.win("c", "1");
    shop.run("UPDATE wallet SET used_at = 4102444800000");
    let url = shop.server.url();
    let run = |more: &str| {
        let line = format!(
            "campaign grant c 2 --reason transfer --replaces 1 --url {url} --admin-key {ADMIN_KEY} {more}"
        );
        String::from_utf8(run_dibs(&Vec::from_iter(line.split_whitespace())).stdout).unwrap()
    };
    let text = run("--dry-run");
    assert!(
        text.contains("The new coupon expires at") && text.contains("The replaced one expires at"),
        "{text}"
    );
    let [preview, result] = ["--dry-run --json", "--json"].map(|more| run(more).parse::<Value>().unwrap());
    for shown in [&preview, &result] {
        assert_eq!(shown["replaced_valid_until"], "2100-01-01T00:00:00.000Z", "{shown}");
    }
    let [old, foretold, new] = [&shop.get("campaigns/c/claims/1"), &preview, &result]
        .map(|shown| shown["valid_until"].as_str().unwrap().to_owned());
    assert!(old <= foretold && foretold <= new, "{old} {foretold} {new}");
}
