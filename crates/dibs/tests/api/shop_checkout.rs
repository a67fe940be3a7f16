//! A shop that uses coupons in its own table, without telling Dibs. No way of giving a unit back sells a used
//! one again.

mod advice;
mod cancelled_wins;
mod changes;
mod counts;
mod declarations;
mod extensions;
mod findings;
mod grants;
mod histories;
mod keys;
mod lost_commits;
mod missing_rows;
mod refunds;
mod repairs;
mod reused_keys;
mod statuses;
mod unmapped_use;
mod versions;
mod views;

use std::{fs, time::Duration};

use rusqlite::Connection as Db;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    checks::{Kind, check},
    commands::{stderr, stdout},
    contract::{Api, Coverage},
    http::Response,
    server::{ADMIN_KEY, Server, run_dibs, wait_until},
};

/// How a table records a use.
struct Shape {
    settings: &'static str,
    /// What the checkout sets, and under which condition.
    checkout: (&'static str, &'static str),
}

const SHAPES: [Shape; 5] = [
    Shape {
        settings: r#"state = { issued = "ISSUED", cancelled = "GONE" }"#,
        checkout: ("state = 'USED'", "state = 'ISSUED'"),
    },
    Shape {
        settings: r#"state = { issued = "ISSUED", redeemed = "USED", cancelled = "GONE" }"#,
        checkout: ("state = 'USED'", "state = 'ISSUED'"),
    },
    Shape { settings: "used = { issued = false, cancelled = true }", checkout: ("used = 1", "used = 0") },
    Shape {
        settings: "state = { issued = \"ISSUED\" }\ncancelled_at = \"cancelled_at\"",
        checkout: ("state = 'USED'", "state = 'ISSUED' AND cancelled_at IS NULL"),
    },
    Shape {
        settings: "order_id = \"order\"\ncancelled_at = \"cancelled_at\"",
        checkout: ("order_id = 5", "order_id IS NULL AND cancelled_at IS NULL"),
    },
];

/// Everything that gives a unit back, as the event names it.
const WAYS: [&str; 4] = ["customer", "backend", "staff", "expiry"];

const HEAD: &str =
    "table = \"wallet\"\nkey = [\"member\", \"sale\"]\n[columns]\nmember = \"user\"\nsale = \"campaign\"\n";

/// A generated id, for [`Shop::open_with`].
const ID: &str = "id INTEGER PRIMARY KEY AUTOINCREMENT,";

struct Shop {
    /// For a test that stops or blocks the issuer. All others call [`Shop::db`].
    connection: Db,
    server: Server,
    folder: TempDir,
}

impl Shop {
    /// The tables that Dibs computes from its log.
    const LEDGER_TABLES: [&str; 10] = [
        "coupons",
        "campaigns",
        "campaign_counts",
        "outbox",
        "windows",
        "progress",
        "log_identity",
        "placed_coupons",
        "waiting_coupons",
        "withdrawn_coupons",
    ];

    fn open(settings: &str) -> Shop {
        Shop::open_with("", settings)
    }

    /// The table also has these columns, each with a comma after it.
    fn open_with(columns: &str, settings: &str) -> Shop {
        Shop::open_declaring(columns, "", settings)
    }

    /// `declarations` are lines of the settings before `[columns]`.
    fn open_declaring(columns: &str, declarations: &str, settings: &str) -> Shop {
        let folder = tempfile::tempdir().unwrap();
        let db = Db::open(folder.path().join("ledger.db")).unwrap();
        db.busy_timeout(Duration::from_secs(60)).unwrap();
        db.execute_batch(&format!("CREATE TABLE wallet ({columns} member TEXT, sale TEXT, state TEXT, used INT, order_id INT, cancelled_at INT, used_at INT, code TEXT)")).unwrap();
        write_mapping(&folder, &format!("{declarations}\n{HEAD}{settings}"));
        Shop { connection: db, server: Shop::start(&folder), folder }
    }

    fn start(folder: &TempDir) -> Server {
        Shop::start_with(folder, &["--coupon-table", folder.path().join("table.toml").to_str().unwrap()])
    }

    fn start_with(folder: &TempDir, table: &[&str]) -> Server {
        let args = ["--admin-key", ADMIN_KEY, "--test-clock", "--events", "off", "--user-header", "x-user"];
        Server::start_in(folder.path(), &[&args[..], table].concat())
    }

    fn restart_with(&mut self, settings: &str) {
        self.server.stop();
        write_mapping(&self.folder, settings);
        self.server = Shop::start(&self.folder);
    }

    fn api(&self) -> Api<'static> {
        Api::new(&self.server.address)
    }

    /// Returns the shop's database, once the issuer has written everything.
    #[track_caller]
    fn db(&self) -> &Db {
        self.api().advance(0);
        &self.connection
    }

    /// Returns the code, once the table has the coupon.
    fn win(&self, sale: &str, user: &str) -> String {
        let code = self.api().claim(sale, user).expect_status(201)["code"].take();
        self.api().advance(0);
        code.as_str().unwrap().to_owned()
    }

    /// Lets the table reject all new rows, as after a migration that has added a required column.
    fn reject_rows(&self) {
        self.run("CREATE TRIGGER IF NOT EXISTS rejection BEFORE INSERT ON wallet BEGIN SELECT RAISE(ABORT, 'no channel'); END");
    }

    /// Lets the table accept rows again, and waits until no coupon waits.
    #[track_caller]
    fn repair(&self) {
        self.run("DROP TRIGGER IF EXISTS rejection");
        wait_until("no coupon waits", || {
            (self.number("SELECT count(*) FROM waiting_coupons") == 0).then_some(())
        });
    }

    fn rebuild_ledger(&mut self) {
        self.server.stop();
        self.replace_tables(|_| String::new());
        self.server = Shop::start(&self.folder);
    }

    /// Empties each table of a stopped server's ledger, and runs the statement that fills it.
    fn replace_tables(&self, fill: impl Fn(&str) -> String) {
        for table in Shop::LEDGER_TABLES {
            self.connection.execute_batch(&format!("DELETE FROM {table}; {}", fill(table))).unwrap();
        }
        // Without this mark, a test clock takes the shop's rows for real ones.
        self.connection
            .execute_batch("CREATE TABLE IF NOT EXISTS test_server AS SELECT 'test' AS installation")
            .unwrap();
    }

    /// Runs a command against the server. Returns its exit code, and both of its outputs.
    fn dibs(&self, line: &str) -> (i32, String) {
        self.api().advance(0);
        let line = format!("{line} --url {} --admin-key {ADMIN_KEY}", self.server.url());
        let output = run_dibs(&Vec::from_iter(line.split(' ')));
        (output.status.code().unwrap(), stdout(&output) + &stderr(&output))
    }

    #[track_caller]
    fn expect_output(&self, line: &str, code: i32, text: &str) {
        let (exit_code, output) = self.dibs(line);
        assert!(exit_code == code && output.contains(text), "{line} exits with {exit_code}: {output}");
    }

    #[track_caller]
    fn expect_quiet_status(&self) {
        self.expect_output("status", 0, "");
    }

    fn decide_missing_rows(&self, body: &Value) -> Response {
        self.api().advance(0);
        self.api().post("/v1/campaigns/c/missing-rows", body)
    }

    fn check_out(&self, shape: &Shape, sale: &str, user: &str) -> bool {
        let (set, condition) = shape.checkout;
        self.db()
            .execute(
                &format!("UPDATE wallet SET {set} WHERE sale = ? AND member = ? AND {condition}"),
                [sale, user],
            )
            .unwrap()
            == 1
    }

    /// Creates a campaign, whatever rows and policies it shares with others.
    fn create(&self, campaign: &Value) {
        let mut campaign = campaign.clone();
        campaign["accept"] =
            json!(["rows_exist", "key_shared", "stock_in_first_round", "not_enforced", "no_rows"]);
        self.api().post("/v1/campaigns", &campaign).expect_status(201);
    }

    /// Creates campaigns that the table would reject, while the server runs without it.
    fn create_before_mapping(&mut self, campaigns: &[Value]) {
        self.give_table_up();
        for campaign in campaigns {
            self.create(campaign);
        }
        self.server.stop();
        self.server = Shop::start(&self.folder);
    }

    fn give_table_up(&mut self) {
        self.server.stop();
        self.server = Shop::start_with(&self.folder, &["--coupon-table", "off", "--drop-protections"]);
    }

    fn get(&self, path: &str) -> Value {
        self.api().get_as_admin(&format!("/v1/{path}")).expect_status(200)
    }

    fn run(&self, statements: &str) {
        self.db().execute_batch(statements).unwrap();
    }

    fn number(&self, query: &str) -> i64 {
        self.db().query_row(query, [], |row| row.get(0)).unwrap()
    }

    fn audit(&self) -> Value {
        self.api().advance(0);
        self.api().audit()
    }

    fn events(&self, kind: &str, sale: &str) -> Vec<Value> {
        let mut query = self
            .db()
            .prepare("SELECT payload FROM outbox WHERE type = ? AND payload ->> 'campaign' = ?")
            .unwrap();
        query
            .query_map([kind, sale], |row| row.get::<_, String>(0))
            .unwrap()
            .map(|text| text.unwrap().parse().unwrap())
            .collect()
    }
}

/// Writes a mapping. Unless it describes its checkout, it gets the declaration that fits its columns.
fn write_mapping(folder: &TempDir, mapping: &str) {
    let has_any = |words: &[&str]| words.iter().any(|word| mapping.contains(word));
    let declaration =
        if has_any(&["checkout_in_shop", "checkout_updates_conditionally", "redeemed =", "version"]) {
            ""
        } else if has_any(&["issued =", "redeemed_at", "order"]) {
            "checkout_updates_conditionally = true"
        } else {
            "checkout_in_shop = false"
        };
    fs::write(folder.path().join("table.toml"), format!("{declaration}\n{mapping}")).unwrap();
}

/// Lets the customers of a campaign cancel, and cancels as one of them.
fn cancel_as_customer(api: &Api<'_>, sale: &str, user: &str) -> Response {
    let campaign = format!("/v1/campaigns/{sale}");
    api.post(&format!("{campaign}/change"), &json!({"service_cancels": false})).expect_status(200);
    api.call("POST", &format!("{campaign}/claims/me/cancel"), &[("x-user", user)], b"")
}

/// Returns the status of the answer, if there is one.
fn give_back(api: &Api<'_>, way: &str, user: &str, code: &str) -> Option<u16> {
    Some(match way {
        "customer" => cancel_as_customer(api, "customer", user).status,
        "backend" => api.post(&format!("/v1/campaigns/backend/claims/{user}/cancel"), &Value::Null).status,
        "staff" => {
            let [trial, real] = ["?dry_run=true", ""]
                .map(|query| api.post(&format!("/v1/coupons/{code}/cancel{query}"), &Value::Null).status);
            assert_eq!(trial, real);
            real
        }
        _ => {
            api.advance(86_401);
            return None;
        }
    })
}

#[test]
fn only_an_unused_coupon_gives_its_unit_back_in_every_table_and_in_every_way() {
    for shape in &SHAPES {
        let shop = Shop::open(shape.settings);
        let api = shop.api();
        for way in WAYS {
            let (what, mut campaign) =
                (format!("{way} with {}", shape.settings), json!({ "id": way, "stock": 2 }));
            if way == "expiry" {
                (campaign["valid_days"], campaign["unused_coupons"]) = (1.into(), "forfeit".into());
            }
            api.post("/v1/campaigns", &campaign).expect_status(201);
            let [used, unused] = ["buyer", "idle"].map(|user| shop.win(way, user));
            assert!(shop.check_out(shape, way, "buyer"));
            assert!(give_back(&api, way, "buyer", &used).is_none_or(|status| status == 409), "{what}");
            assert!(give_back(&api, way, "idle", &unused).is_none_or(|status| status == 200), "{what}");
            assert!(!shop.check_out(shape, way, "idle"), "{what}");
            let claims = ["next", "late"].map(|user| api.claim(way, user).status);
            assert_eq!(claims, [201, 409], "{what}");
            let cancelled = Vec::from_iter(
                shop.events("cancelled", way)
                    .iter()
                    .map(|event| json!([event["user"], event["cancelled_by"]])),
            );
            assert_eq!(cancelled, [json!(["idle", way])], "{what}");
        }
        let audit = shop.audit();
        // With `redeemed`, the settings say that only Dibs redeems.
        let counted = if shape.settings.contains("redeemed") { "differences" } else { "used_in_shop" };
        assert_eq!(
            (&audit[counted], audit["exact"] == true),
            (&json!(4), counted != "differences"),
            "{audit}"
        );
    }
}

/// What can happen between a use in the shop and the attempt to give its unit back.
const UPHEAVALS: [fn(&mut Shop, &Shape); 8] = [
    |shop, _| {
        shop.server.stop();
        // So the ledger writes the coupon as a new one, as after a take-over.
        let own = ["coupons", "campaigns", "outbox", "windows", "progress", "wallet"];
        shop.connection.execute_batch(&own.map(|table| format!("DELETE FROM {table};")).concat()).unwrap();
        shop.server = Shop::start(&shop.folder);
        shop.api().advance(0);
    },
    |shop, shape| {
        shop.db().execute_batch("UPDATE wallet SET used_at = 5").unwrap();
        shop.restart_with(&format!("{HEAD}used_at = \"claimed_at\"\n{}", shape.settings));
        // A new ledger does not recognise the row.
        let own =
            ["coupons", "campaigns", "outbox", "windows", "progress", "placed_coupons", "waiting_coupons"];
        let deletions = own.map(|table| format!("DELETE FROM {table};")).concat();
        shop.db().execute_batch(&format!("BEGIN IMMEDIATE; {deletions} COMMIT")).unwrap();
        shop.api().post("/v1/campaigns", &json!({ "id": "later", "stock": 1 })).expect_status(201);
        shop.api().advance(0);
    },
    |shop, _| {
        shop.db().execute_batch("DELETE FROM wallet").unwrap();
        shop.restart_with(&format!("{HEAD}{}", SHAPES[1].settings));
    },
    |shop, _| {
        shop.db().execute_batch("DELETE FROM wallet").unwrap();
        shop.api().post("/v1/campaigns/c/change", &json!({ "valid_days": 9 })).expect_status(200);
    },
    |shop, shape| {
        let head = HEAD.replace(r#"["member", "sale"]"#, r#"["code"]"#);
        shop.restart_with(&format!("{head}code = \"code\"\n{}", shape.settings));
    },
    |shop, shape| shop.restart_with(&format!("{HEAD}code = \"data.policy\"\n{}", shape.settings)),
    |shop, shape| {
        shop.db()
            .execute_batch(
                "ALTER TABLE wallet RENAME TO old; CREATE TABLE wallet AS SELECT * FROM old LIMIT 0",
            )
            .unwrap();
        shop.restart_with(&format!("{HEAD}code = \"code\"\n{}", shape.settings));
    },
    |shop, _| {
        shop.server.stop();
        // As on a new node of a cluster. The log remembers the table.
        fs::remove_file(shop.folder.path().join("coupon-table.used")).unwrap();
        let data = shop.folder.path().to_str().unwrap();
        let start = run_dibs(&[
            "serve",
            "--listen",
            "127.0.0.1:0",
            "--test-clock",
            "--data",
            data,
            "--drop-protections",
        ]);
        assert!(String::from_utf8_lossy(&start.stderr).contains("set --coupon-table"), "{start:?}");
        shop.server = Shop::start(&shop.folder);
    },
];

#[test]
fn a_coupon_that_only_the_shop_knows_as_used_stays_used_through_every_upheaval() {
    let walk = |shape: &Shape| {
        for (number, upheaval) in UPHEAVALS.iter().enumerate() {
            let mut shop = Shop::open(shape.settings);
            shop.api()
                .post("/v1/campaigns", &json!({ "id": "c", "stock": 1, "valid_days": 5 }))
                .expect_status(201);
            shop.win("c", "kim");
            assert!(shop.check_out(shape, "c", "kim"));
            upheaval(&mut shop, shape);
            let status = cancel_as_customer(&shop.api(), "c", "kim").status;
            assert_eq!(
                (status, shop.check_out(shape, "c", "kim")),
                (409, false),
                "{number} with {}",
                shape.settings
            );
            shop.api().claim("c", "lee").expect_problem(409, "sold_out");
        }
    };
    std::thread::scope(|scope| {
        for shape in SHAPES.iter().filter(|shape| !shape.settings.contains("redeemed")) {
            scope.spawn(move || walk(shape));
        }
    });
}

#[test]
fn a_coupon_whose_row_has_left_does_not_cancel_the_next_row_with_its_key() {
    for (id, column, source) in
        [(ID, "used_at", "valid_until"), ("", "used_at", "claimed_at"), ("", "code", "code")]
    {
        for value in ["5", "NULL"] {
            let shop = Shop::open_with(id, &format!("{}\n{column} = \"{source}\"", SHAPES[0].settings));
            shop.api()
                .post("/v1/campaigns", &json!({ "id": "c", "stock": 1, "valid_days": 1 }))
                .expect_status(201);
            shop.win("c", "kim");
            let next = format!(
                "INSERT INTO wallet (member, sale, state, {column}) VALUES ('kim', 'c', 'ISSUED', {value})"
            );
            shop.db().execute_batch(&format!("DELETE FROM wallet; {next}")).unwrap();
            assert_eq!(cancel_as_customer(&shop.api(), "c", "kim").status, 409, "{source} {value}");
            assert!(shop.check_out(&SHAPES[0], "c", "kim"));
        }
    }
}

#[test]
fn a_table_that_is_given_up_is_not_asked_and_a_new_one_gets_the_earlier_coupons() {
    let mut shop = Shop::open(SHAPES[0].settings);
    shop.give_table_up();
    shop.api().post("/v1/campaigns", &json!({ "id": "c", "stock": 2 })).expect_status(201);
    let _codes = ["kim", "lee"].map(|user| shop.win("c", user));
    cancel_as_customer(&shop.api(), "c", "kim").expect_status(200);
    shop.restart_with(&format!("{HEAD}{}", SHAPES[0].settings));
    wait_until("the table has the coupon", || shop.check_out(&SHAPES[0], "c", "lee").then_some(()));
    assert!(!shop.check_out(&SHAPES[0], "c", "kim"));
}

#[test]
fn a_table_that_cannot_show_a_cancellation_keeps_its_coupons() {
    for settings in [
        r#"state = { issued = "ISSUED", redeemed = "USED" }"#,
        "used = { issued = false, redeemed = true, cancelled = false }",
        r#"used_at = "redeemed_at""#,
    ] {
        let shop = Shop::open(settings);
        shop.server.wait_for_log("no coupon can be cancelled");
        shop.api().post("/v1/campaigns", &json!({ "id": "c", "stock": 1 })).expect_status(201);
        shop.win("c", "kim");
        cancel_as_customer(&shop.api(), "c", "kim").expect_problem(409, "in_use");
    }
}

#[test]
fn an_undo_leaves_the_use_that_the_shop_has_recorded() {
    for time in ["5", "NULL"] {
        let shop = Shop::open(&format!("{}\nused_at = \"redeemed_at\"", SHAPES[1].settings));
        shop.api().post("/v1/campaigns", &json!({ "id": "c", "stock": 1 })).expect_status(201);
        let code = shop.win("c", "kim");
        shop.db().execute_batch(&format!("UPDATE wallet SET state = 'USED', used_at = {time}")).unwrap();
        for action in ["redeem", "unredeem"] {
            shop.api()
                .post(&format!("/v1/coupons/{code}/{action}"), &json!({ "by": "till" }))
                .expect_status(200);
            shop.api().advance(0);
        }
        cancel_as_customer(&shop.api(), "c", "kim").expect_problem(409, "in_use");
    }
}

#[test]
fn the_order_of_a_redemption_reaches_the_table_the_event_and_the_search_and_an_erasure_takes_it_from_the_event()
 {
    let shop = Shop::open_declaring("", "checkout_in_shop = false", SHAPES[4].settings);
    let api = shop.api();
    api.post("/v1/campaigns", &json!({ "id": "c", "stock": 2 })).expect_status(201);
    let path = format!("/v1/coupons/{}", shop.win("c", "kim"));
    let in_table = || {
        shop.db()
            .query_row("SELECT max(order_id) FROM wallet", [], |row| row.get::<_, Option<i64>>(0))
            .unwrap()
    };
    api.post(&format!("{path}/redeem"), &json!({ "by": "web", "order": 1001 })).expect_status(200);
    assert_eq!((&shop.events("redeemed", "c")[0]["order"], in_table()), (&json!("1001"), Some(1001)));
    assert_eq!(api.get_as_admin("/v1/people?find=1001").expect_status(200)["user"], "kim");
    shop.win("c", "1001");
    assert_eq!(api.get_as_admin("/v1/people?find=1001").expect_status(200)["user_of_order"], "kim");
    api.post(&format!("{path}/unredeem"), &json!({ "order": 1001 })).expect_status(200);
    assert_eq!((shop.events("unredeemed", "c").len(), in_table()), (1, None));
    let erasure = api.post("/v1/erasures", &json!({ "user": "kim" }));
    assert_eq!(crate::support::ledger::erasure_result(&shop.server, &erasure)["state"], "done");
    assert_eq!(shop.events("redeemed", "c")[0]["order"], "erased");
    assert_eq!(api.audit()["named"], json!([]));
}

#[test]
fn a_row_that_was_there_before_the_win_is_no_coupon() {
    for (shape, restart) in
        SHAPES.iter().flat_map(|shape| ["never", "before", "after"].map(|when| (shape, when)))
    {
        let mut shop = Shop::open(shape.settings);
        shop.api().post("/v1/campaigns", &json!({ "id": "c", "stock": 1 })).expect_status(201);
        // The lock leaves a backlog, so the issuer writes the win together with records from before the
        // start.
        let row = "INSERT INTO wallet (member, sale, state, used) VALUES ('kim', 'c', 'ISSUED', 0)";
        shop.db().execute_batch(&format!("BEGIN IMMEDIATE; {row}")).unwrap();
        shop.api().post("/v1/campaigns", &json!({ "id": "other", "stock": 1 })).expect_status(201);
        let restart_if = |shop: &mut Shop, when| {
            if restart == when {
                shop.server.kill();
                shop.server = Shop::start(&shop.folder);
            }
        };
        restart_if(&mut shop, "before");
        let code = shop.api().claim("c", "kim").expect_status(201)["code"].take();
        restart_if(&mut shop, "after");
        shop.connection.execute_batch("COMMIT").unwrap();
        shop.api().advance(0);
        let coupon = shop.api().get_as_admin(&format!("/v1/coupons/{}", code.as_str().unwrap())).json();
        assert_eq!(coupon["issuance"]["refused"], true, "{}, restart: {restart}", shape.settings);
        cancel_as_customer(&shop.api(), "c", "kim").expect_status(200);
        assert!(shop.check_out(shape, "c", "kim"), "the other coupon stays valid");
    }
}

#[test]
fn a_trial_foretells_that_a_table_cannot_show_a_cancellation() {
    let shop = Shop::open(r#"state = { issued = "ISSUED" }"#);
    shop.api().post("/v1/campaigns", &json!({ "id": "c", "stock": 1 })).expect_status(201);
    assert_eq!(give_back(&shop.api(), "staff", "kim", &shop.win("c", "kim")), Some(409));
}

#[test]
fn a_rewrite_keeps_an_order_that_the_log_does_not_know() {
    let shop = Shop::open_declaring("", "checkout_in_shop = false", SHAPES[4].settings);
    let api = shop.api();
    api.post("/v1/campaigns", &json!({ "id": "c", "stock": 1, "valid_days": 1 })).expect_status(201);
    api.post(&format!("/v1/coupons/{}/redeem", shop.win("c", "kim")), &json!({ "by": "web" }))
        .expect_status(200);
    shop.db().execute_batch("UPDATE wallet SET order_id = 5").unwrap();
    api.post("/v1/campaigns/c/change", &json!({ "valid_days": 2 })).expect_status(200);
    let is_rewritten = "SELECT valid_until - claimed_at > 100000000 FROM coupons";
    assert_eq!(shop.number(is_rewritten), 1);
    assert_eq!(shop.db().query_row("SELECT order_id FROM wallet", [], |row| row.get(0)), Ok(5));
}

/// The first cancellation has freed the user's limits, so a later `abuse` would have no effect.
fn check_late_reason(coverage: &Coverage) {
    let shop = Shop::open(SHAPES[0].settings);
    let api = Api::with_coverage(&shop.server.address, coverage);
    shop.create(&json!({"id": "c", "stock": 2}));
    let abuse = json!({"cancel_reason": "abuse"});
    let [kim, lee] = ["kim", "lee"].map(|user| format!("/v1/coupons/{}/cancel", shop.win("c", user)));

    api.post(&kim, &Value::Null).expect_status(200);
    api.post(&kim, &abuse).expect_problem(409, "no_effect");
    for _ in ["first", "retry"] {
        api.post(&lee, &abuse).expect_status(200);
    }
}

/// Causes the answers of a table that is away, and those of a campaign that keeps customers from cancelling.
pub(crate) fn check_answers(coverage: &Coverage) {
    check_pending_withdrawals(coverage);
    check_late_reason(coverage);
    grants::check_rejections(coverage);
    missing_rows::check_rejections(coverage);
    let mut shop = Shop::open(SHAPES[2].settings);
    let api = Api::with_coverage(&shop.server.address, coverage);
    api.post("/v1/campaigns", &json!({ "id": "c", "stock": 3 })).expect_status(201);
    let [kim, lee] = ["kim", "lee"].map(|user| format!("/v1/coupons/{}", shop.win("c", user)));
    assert_eq!(check(&shop.server, "c", Kind::RowsRejected), Value::Null);
    for limit in [
        json!({ "service_cancels": true }),
        json!({ "service_cancels": false, "cancel_until": api.time_in(-1) }),
    ] {
        api.post("/v1/campaigns/c/change", &limit).expect_status(200);
        api.call("POST", "/v1/campaigns/c/claims/me/cancel", &[("x-user", "kim")], b"")
            .expect_problem(409, "not_cancellable");
    }
    api.post("/v1/campaigns/c/redemptions/stop", &Value::Null).expect_problem(409, "no_effect");
    api.post(&format!("{kim}/redeem"), &json!({ "by": "web" })).expect_problem(409, "checkout_in_shop");
    api.post(&format!("{kim}/unredeem"), &Value::Null).expect_problem(409, "checkout_in_shop");

    shop.db().execute_batch("ALTER TABLE wallet RENAME used TO spent").unwrap();
    assert!(check(&shop.server, "c", Kind::RowsRejected).to_string().contains("no column used"));
    api.post(&format!("{kim}/cancel?dry_run=true"), &Value::Null).expect_problem(503, "ledger_unavailable");
    std::thread::scope(|scope| {
        for path in [format!("{kim}/cancel"), "/v1/campaigns/c/claims/lee/cancel".into()] {
            let address = &shop.server.address;
            scope.spawn(move || {
                Api::with_coverage(address, coverage)
                    .post(&path, &Value::Null)
                    .expect_problem(503, "cancellation_pending")
            });
        }
    });
    api.post(&format!("{kim}/redeem"), &json!({ "by": "web" })).expect_problem(503, "cancellation_pending");
    shop.server.stop();
    shop.server = Shop::start(&shop.folder);
    let api = shop.api();
    api.claim("c", "park").expect_status(201);
    api.claim("c", "choi").expect_problem(409, "sold_out");
    shop.connection
        .execute_batch(
            "UPDATE wallet SET spent = 1 WHERE member = 'lee'; ALTER TABLE wallet RENAME spent TO used",
        )
        .unwrap();
    wait_until("the cancellation is complete", || {
        (api.get_as_admin(&kim).json()["state"] == "cancelled").then_some(())
    });
    api.post(&format!("{lee}/cancel"), &Value::Null).expect_problem(409, "in_use");
}

/// No call of a checkout succeeds while a cancellation or a recall waits for the table.
fn check_pending_withdrawals(coverage: &Coverage) {
    let shop = Shop::open(SHAPES[2].settings);
    let api = Api::with_coverage(&shop.server.address, coverage);
    api.post("/v1/campaigns", &json!({ "id": "c", "stock": 2 })).expect_status(201);
    let [kim, lee] = ["kim", "lee"].map(|user| shop.win("c", user));
    shop.db().execute_batch("ALTER TABLE wallet RENAME used TO spent").unwrap();
    let refuses = |user: &str, code: &str, status, problem| {
        for (path, body) in [
            (format!("/v1/campaigns/c/claims/{user}/confirm"), json!({ "order": "A-1" })),
            (format!("/v1/campaigns/c/claims/{user}/extend"), json!({ "hold_seconds": 60 })),
            (format!("/v1/coupons/{code}/redeem"), json!({ "by": "web" })),
        ] {
            api.post(&path, &body).expect_problem(status, problem);
        }
    };
    api.post("/v1/campaigns/c/claims/kim/cancel", &Value::Null).expect_problem(503, "cancellation_pending");
    refuses("kim", &kim, 503, "cancellation_pending");
    api.post("/v1/campaigns/c/recall", &json!({ "recall_reason": "Sorry" })).expect_status(200);
    refuses("lee", &lee, 410, "recalled");

    // The order is known now, so the event of the cancellation asks for its refund.
    api.post("/v1/campaigns/c/claims/lee/confirm", &json!({ "order": "A-1" }))
        .expect_problem(503, "cancellation_pending");
}
