//! What calls cost when the database is far away: their round trips, and the rows that they read.

use std::{fs, sync::Barrier, thread, time::Duration};

use dibs_api::batch::BATCH_CLAIMS;
use serde_json::{Value, json};

use crate::{
    database_log::{Installation, create},
    nodes::{claim, ready},
    proxy::Proxy,
    support::{
        checks::{Kind, see},
        contract::Api,
        server::{Server, wait_until},
    },
};

const SERVERS: [&str; 4] =
    ["DIBS_TEST_POSTGRES", "DIBS_TEST_PGBOUNCER", "DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"];
/// Long enough for requests that leave together to reach the proxy before any reply.
const DISTANCE: Duration = Duration::from_millis(20);
const BY_MEMBER: &[&str] = &["member", "policy"];

/// Creates the shop's table with a unique index on `key`. Returns its name, and the path of its mapping.
fn create_table(database: &Installation, key: &[&str]) -> (String, String) {
    let schema = if database.log.starts_with("postgres") { "public." } else { "" };
    let table = format!("{schema}wallet{}", getrandom::u32().unwrap());
    database.sql(&format!(
        "CREATE TABLE {table} (id serial PRIMARY KEY, member bigint, policy bigint, place int, status varchar(9), UNIQUE ({}))",
        key.join(", ")
    ));
    database.sql(&format!("CREATE INDEX by_policy{} ON {table} (policy)", getrandom::u32().unwrap()));

    let mapping = database.path("table.toml");
    let status = "{ issued = 'NEW', used = 'USED', cancelled = 'GONE' }";
    let columns = format!("member = 'user'\npolicy = 'data.policy'\nplace = 'rank'\nstatus = {status}");
    let head = format!("table = '{table}'\nkey = {key:?}\ncheckout_updates_conditionally = true");
    fs::write(&mapping, format!("{head}\n[columns]\n{columns}")).unwrap();
    (table, mapping)
}

/// Lets the users from 0 on win the coupons of the campaign `c`, and waits for their rows.
fn sell_out(node: &Server, coupons: usize) {
    create(node, &json!({"id": "c", "stock": coupons, "data": {"policy": 1}}));
    for users in Vec::from_iter(0..coupons).chunks(BATCH_CLAIMS) {
        let claims = users.iter().map(|user| json!({"campaign": "c", "claim": {"user": user}}));
        ready(node).post("/v1/claims", &json!({"claims": Value::from_iter(claims)})).expect_status(200);
    }
    node.wait_for_ledger();
}

fn coupon_of(api: &Api<'_>, user: usize) -> Value {
    api.get_as_admin(&format!("/v1/users/{user}/coupons")).expect_status(200)["coupons"][0].take()
}

#[test]
fn each_call_stays_within_its_round_trips() {
    for variable in SERVERS {
        let (proxy, url) = Proxy::start(variable);
        let database = Installation::at(&url);
        let (_, mapping) = create_table(&database, BY_MEMBER);
        let node = database.start("a", &["--coupon-table", &mapping]);
        create(&node, &json!({"id": "seats", "stock": 999, "hold_seconds": 600, "data": {"policy": 2}}));
        let api = ready(&node);
        let file = json!({"id": "later", "stock": 9, "opens_at": api.time_in(86_400), "data": {"policy": 3}});
        api.post("/v1/apply", &file).expect_status(200);
        proxy.set_distance(DISTANCE);

        // A poll, a lease or a new connection can lengthen any one call, so each has several tries.
        let goals = [("win", 1), ("confirm", 1), ("couponsOf", 2), ("refund", 10), ("apply", 5)];
        let mut fewest = goals.map(|(call, _)| (call, u64::MAX));
        for user in 0..30 {
            let of_win = |action: &str| {
                let path = format!("/v1/campaigns/seats/claims/{user}/{action}");
                api.post(&path, &json!({"order": format!("order-{user}")})).expect_status(200);
            };
            let calls: [&dyn Fn(); 5] = [
                &|| assert_eq!(claim(&node, "seats", &user.to_string())["verdict"], "won"),
                &|| of_win("confirm"),
                &|| assert_eq!(coupon_of(&api, user)["use_unknown"], Value::Null),
                &|| of_win("cancel"),
                &|| {
                    let applied = api.post_with_key("/v1/apply", &format!("deploy-{user}"), &file);
                    assert_eq!(applied.expect_status(200)["result"], "unchanged");
                },
            ];
            for (call, (_, fewest)) in calls.into_iter().zip(&mut fewest) {
                node.wait_for_ledger();
                *fewest = proxy.round_trips(call).min(*fewest);
            }
            if user >= 2 && fewest.iter().zip(goals).all(|(fewest, goal)| *fewest <= goal) {
                break;
            }
        }

        println!("{variable}: {fewest:?}");
        for ((call, fewest), (_, goal)) in fewest.into_iter().zip(goals) {
            assert!(fewest <= goal, "{variable}: {call} takes {fewest} round trips");
        }
    }
}

#[test]
fn a_crowd_of_lookups_shares_its_reads_and_a_table_that_hangs_is_reported() {
    const CROWD: usize = 100;
    let (proxy, url) = Proxy::start("DIBS_TEST_POSTGRES");
    let database = Installation::at(&url);
    let (table, mapping) = create_table(&database, BY_MEMBER);
    let ledger = format!("{}&sslmode=disable", database.log);
    let node = Server::start(&["--ledger", &ledger, "--coupon-table", &mapping, "--test-clock"]);
    sell_out(&node, CROWD);
    database.sql(&format!("UPDATE {table} SET status = 'USED' WHERE member % 2 = 0"));

    proxy.set_distance(10 * DISTANCE);
    let start = Barrier::new(CROWD);
    let look_up = |user| {
        let api = Api::new(&node.address);
        start.wait();
        let coupon = coupon_of(&api, user);
        assert_eq!(coupon["state"], ["redeemed", "won"][user % 2], "{coupon}");
        assert_eq!(coupon["use_unknown"], Value::Null);
    };
    let reads = proxy.count("placed_coupons", || {
        thread::scope(|scope| (0..CROWD).for_each(|user| drop(scope.spawn(move || look_up(user)))));
    });
    assert!((1..CROWD / 2).contains(&reads), "{reads}");
    proxy.set_distance(Duration::ZERO);

    let api = ready(&node);
    let closed = proxy.gate.write().unwrap();
    for _ in 0..2 {
        assert_eq!(coupon_of(&api, 0)["use_unknown"], true);
    }
    drop(closed);
    wait_until("the use is known again", || (coupon_of(&api, 0)["state"] == "redeemed").then_some(()));

    see_end(&node, "in time");

    // A read that fails counts too.
    database.sql(&format!("ALTER TABLE {table} RENAME status TO state"));
    assert_eq!(coupon_of(&api, 0)["use_unknown"], true);
    database.sql(&format!("ALTER TABLE {table} RENAME state TO status"));
    see_end(&node, ": 1. The latest: the database reports an error");
}

fn see_end(node: &Server, cause: &str) {
    let seen = see(node, Kind::UsesUnknown).saying(cause);
    ready(node).advance(60);
    seen.ends(node);
}

#[test]
fn writing_and_counting_a_campaign_read_its_rows_a_few_times_whatever_the_key() {
    const COUPONS: usize = 2_000;
    for key in [BY_MEMBER, &["policy", "place"], &["member", "policy", "place"]] {
        let mut database = Installation::new("DIBS_TEST_POSTGRES");
        let (table, mapping) = create_table(&database, key);
        database.sql(&format!("ALTER TABLE {table} SET (autovacuum_enabled = off)"));
        let admin = database.log.clone();
        database.log += &format!("&application_name={table}");
        let mut node = database.start("a", &["--coupon-table", &mapping, "--ledger-latency-ms", "0"]);
        database.log = admin;

        sell_out(&node, COUPONS);
        let mut counts = 0;
        let mut wait_for_count = |rows: usize| {
            wait_until("the rows are counted", || {
                counts += 1;
                let results = ready(&node).get_as_admin("/v1/campaigns/c/results").expect_status(200);
                (results["table_rows"]["rows_found"] == rows).then_some(())
            });
        };
        wait_for_count(COUPONS);

        // PostgreSQL chooses other plans once it has statistics. The missing row shows a new count.
        database.sql(&format!("ANALYZE {table}"));
        database.sql(&format!("DELETE FROM {table} WHERE id = 1"));
        wait_for_count(COUPONS - 1);

        // A session reports its last reads when it ends.
        node.stop();
        let sessions = format!("SELECT 1::bigint FROM pg_stat_activity WHERE application_name = '{table}'");
        wait_until("the sessions have ended", || database.sql(&sessions).is_empty().then_some(()));
        let read = database.sql(&format!(
            "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relid = '{table}'::regclass"
        ));
        let times = read[0].parse::<usize>().unwrap() / COUPONS;
        // The issuer checks each row. A count looks it up, and then counts all rows of its policy.
        assert!(
            (2..=2 + 2 * counts).contains(&times),
            "{key:?}: {counts} counts read each row {times} times"
        );
    }
}
