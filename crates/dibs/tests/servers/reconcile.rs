//! `dibs reconcile` with database servers: state files, mass deletes, and events that the relay delivers.

use std::fs;

use dibs_sql::Connection;
use serde_json::{Value, json};

use crate::support::{
    broker::{Kafka, RunningCommand, dibs_command, expect_exit, wait_until},
    contract::Api,
    server::Server,
};

struct Database {
    url: String,
    /// Replaces `T_` in statements and arguments, so that each test has its own tables.
    prefix: String,
}

impl Database {
    fn all(test: &str) -> [Database; 3] {
        ["DIBS_TEST_POSTGRES", "DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"].map(|variable| Database {
            url: std::env::var(variable).expect("run interop/ledger, which starts the servers"),
            prefix: format!("{test}_{}_", std::process::id()),
        })
    }

    /// Runs statements that are separated by semicolons. Returns the values of the last one.
    fn run(&self, statements: &str) -> Vec<String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let mut connection = Connection::open(&self.url.parse().unwrap(), None).await.unwrap();
            let mut rows = Vec::new();
            for sql in statements.replace("T_", &self.prefix).split(';') {
                rows = connection.query_texts(sql).await.unwrap();
            }
            rows.concat().into_iter().flatten().collect()
        })
    }

    /// Compares `T_left` with `T_right`. Returns stdout and stderr.
    #[track_caller]
    fn reconcile(&self, key: &str, args: &[&str], code: i32) -> (String, String) {
        let [left, right] =
            ["left", "right"].map(|name| format!("{}?table={}{name}&key={key}", self.url, self.prefix));
        let mut command = dibs_command(&["reconcile", "--settle", "0s", "--left", &left, "--right", &right]);
        command.args(args.iter().map(|arg| arg.replace("T_", &self.prefix)));
        expect_exit(&command.output().unwrap(), code)
    }

    /// Creates two equal tables with 48 rows. Only member 48 has changed recently.
    fn create_coupons(&self) {
        let row = |n| format!("({n}, 17, '2026-07-0{}')", 1 + n / 48);
        let rows = (1..=48).map(row).collect::<Vec<_>>().join(", ");
        for table in ["T_left", "T_right"] {
            self.run(&format!(
                "CREATE TABLE {table} (member_id int, policy_id int, changed timestamp NULL); INSERT INTO {table} VALUES {rows}"
            ));
        }
    }
}

#[test]
fn deleting_more_than_a_third_of_a_table_needs_a_flag() {
    for db in Database::all("mass") {
        db.create_coupons();
        let repair = |args: &[&str], code| db.reconcile("member_id", &[&["--sql"], args].concat(), code);
        let count = || db.run("SELECT member_id FROM T_right").len();
        db.run("DELETE FROM T_left WHERE member_id <= 16");
        repair(&["--execute"], 0);
        assert_eq!(count(), 32);
        for (last, expected) in [(27, "11 of 32 rows"), (48, "32 of 32 rows")] {
            db.run(&format!("DELETE FROM T_left WHERE member_id <= {last}"));
            for args in [&[][..], &["--execute"]] {
                let (sql, why) = repair(args, 1);
                assert!(
                    sql.is_empty() && why.contains(expected) && why.contains("--allow-mass-delete"),
                    "{sql}{why}"
                );
            }
        }
        // One statement can delete many rows.
        assert!(db.reconcile("policy_id", &["--sql", "--execute"], 1).1.contains("32 of 32 rows"));
        assert_eq!(repair(&["--allow-mass-delete"], 1).0.lines().count(), 32);
        assert_eq!(count(), 32);
        repair(&["--allow-mass-delete", "--execute"], 0);
        assert_eq!(count(), 0);
    }
}

#[test]
fn a_result_says_if_only_keys_were_compared() {
    let [db, ..] = Database::all("keys");
    db.create_coupons();
    for args in [&[][..], &["--sql"]] {
        let (printed, logged) = db.reconcile("member_id", args, 0);
        assert!((printed + &logged).contains("only keys were compared"));
    }
    assert!(db.reconcile("member_id", &["--json"], 0).0.contains(r#""only_keys":true"#));
    assert!(!db.reconcile("member_id", &["--columns", "policy_id"], 0).0.contains("keys were"));
}

#[test]
fn a_state_file_remembers_the_differences_of_its_key() {
    for db in Database::all("state") {
        db.create_coupons();
        db.run("INSERT INTO T_right VALUES (7, 18, '2026-07-01'), (NULL, 17, '2026-07-01')");
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("state.json");
        let since = ["--since", "changed", "--state", file.to_str().unwrap()];
        let compare = |key| {
            let (printed, _) = db.reconcile(key, &[&since[..], &["--json"]].concat(), 1);
            let report: Value = serde_json::from_str(&printed).unwrap();
            let keys = report["differences"].as_array().unwrap().iter().map(|d| d["key"].clone());
            (report["only_changed"] == true, keys.collect::<Value>())
        };
        // The released format does not say when all rows were compared.
        let (url, prefix, latest) = (&db.url, &db.prefix, 1_782_950_400_000_i64);
        let state = json!({ "compared": format!("{prefix}left in {url} {prefix}right in {url} []"),
            "progress": { "left": latest, "right": latest, "keys": ["7", "NULL"] } });
        fs::write(&file, state.to_string()).unwrap();
        assert_eq!(compare("member_id"), (false, json!(["7", "NULL"])));
        assert_eq!(compare("member_id"), (true, json!(["7", "NULL"])));
        assert_eq!(compare("policy_id,member_id"), (false, json!([["17", null], ["18", "7"]])));
        let key = "member_id,policy_id";
        assert_eq!(compare(key), (false, json!([["7", "18"], [null, "17"]])));
        db.run("INSERT INTO T_right VALUES (8, 18, '2026-07-03')");
        assert_eq!(compare(key), (true, json!([["7", "18"], ["8", "18"], [null, "17"]])));
        // These are most of the changed rows, but a small share of the table.
        db.reconcile(key, &[&since[..], &["--sql", "--execute"]].concat(), 1);
        assert_eq!(compare(key), (true, json!([[null, "17"]])));
    }
}

#[test]
fn a_deleted_row_is_found_when_the_last_full_comparison_is_a_day_old() {
    for db in Database::all("daily") {
        db.create_coupons();
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("state.json");
        let since = ["--since", "changed", "--state", file.to_str().unwrap()];
        assert!(db.reconcile("member_id", &since, 0).0.contains("last full comparison: 20"));
        db.run("DELETE FROM T_right WHERE member_id = 7");

        let now = jiff::Timestamp::now().as_millisecond();
        for (hours, is_full) in [(23, false), (24, true), (-1, true)] {
            let full_at = now - hours * 3_600_000;
            let mut state: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
            state["progress"]["full_at"] = full_at.into();
            fs::write(&file, state.to_string()).unwrap();

            let (printed, _) = db.reconcile("member_id", &[&since[..], &["--json"]].concat(), is_full.into());
            let report: Value = serde_json::from_str(&printed).unwrap();
            let reported: jiff::Timestamp = report["last_full_comparison"].as_str().unwrap().parse().unwrap();
            assert_eq!(report["only_changed"], !is_full);
            assert_eq!(reported.as_millisecond() == full_at, !is_full);
        }
    }
}

#[test]
fn the_coupons_of_a_server_can_have_a_composite_key() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    for campaign in ["summer", "winter"] {
        api.post("/v1/campaigns", &json!({ "id": campaign, "stock": 9 })).expect_status(201);
        api.claim(campaign, "7").expect_status(201);
    }
    for db in Database::all("served") {
        db.run("CREATE TABLE T_right (member_id int, policy text); INSERT INTO T_right VALUES (7, 'summer')");
        let left = format!("{}?key=user,campaign", server.url());
        let right = format!("{}?table={}right&key=member_id,policy", db.url, db.prefix);
        let mut command = dibs_command(&["reconcile", "--settle", "0s", "--left", &left, "--right", &right]);
        let (printed, _) = expect_exit(&command.output().unwrap(), 1);
        assert!(printed.contains("\n7,winter ") && printed.contains("\n1 differences"), "{printed}");
    }
}

/// The columns of the outbox in the guide, of the same with a flag, and of two outboxes with UUIDs.
fn outbox_forms(is_postgres: bool) -> [String; 4] {
    let guide = include_str!("../../../../docs/relay.md");
    let table = guide.split_once("CREATE TABLE outbox (").unwrap().1.split_once(");").unwrap().0;
    let columns: String = table.lines().map(|line| line.split("--").next().unwrap()).collect();
    let identity = "bigint GENERATED ALWAYS AS IDENTITY";
    assert!(columns.contains(identity), "{columns}");
    let ids = match is_postgres {
        true => [identity, "uuid", "varchar(36)"],
        false => ["BIGINT AUTO_INCREMENT", "char(36)", "binary(16)"],
    };
    let [numbered, uuid, other_uuid] = ids.map(|id| columns.replace(identity, id));
    let flagged = format!("{numbered}, published boolean NOT NULL DEFAULT false");
    [numbered, flagged, uuid, other_uuid]
}

#[test]
fn the_relay_delivers_a_missing_row_from_each_form_of_outbox() {
    let kafka = Kafka::start();
    for db in Database::all("resent") {
        db.create_coupons();
        db.run("DELETE FROM T_right WHERE member_id = 7");
        for (index, columns) in outbox_forms(db.url.starts_with("postgres")).iter().enumerate() {
            let (table, topic) = (format!("{}outbox{index}", db.prefix), kafka.create_topic(1));
            db.run(&format!("CREATE TABLE {table} ({columns})"));
            for key in ["member_id", "member_id,policy_id"] {
                db.reconcile(key, &["--outbox", &format!("{table}?type=Issued"), "--execute"], 0);
            }
            let mut relay = dibs_command(&["relay", "--from", &db.url, "--to", &kafka.bootstrap]);
            relay.args(["--table", &table, "--topic", &topic]);
            if columns.contains("published") {
                relay.args(["--where", "published = false", "--delete"]);
            }
            let _relay = RunningCommand::start(relay);
            wait_until(columns, || db.run(&format!("SELECT type FROM {table}")).is_empty().then_some(()));
            let consume = format!(
                "consume --topic {topic} --partition 0 --offset 0 --max-messages 2 --property print.headers=true \
                 --property print.key=true"
            );
            let records = kafka.run_ok(&consume.split(' ').collect::<Vec<_>>());
            for key in ["\t7\t", "\t7,17\t"] {
                let (headers, payload) =
                    records.lines().find_map(|line| line.split_once(key)).expect(&records);
                let row: Value = serde_json::from_str(payload).unwrap();
                assert!(headers.contains("ce_type:Issued") && row["member_id"] == 7, "{records}");
            }
        }
        let (_, why) = db.reconcile("member_id", &["--outbox", "T_right"], 3);
        assert!(why.contains("has no column payload"), "{why}");
    }
}

#[test]
fn an_outbox_as_hibernate_creates_it_gets_unpublished_events() {
    for db in Database::all("jpa") {
        db.create_coupons();
        let (id, payload, flag, time) = match db.url.starts_with("postgres") {
            true => ("bigint GENERATED BY DEFAULT AS IDENTITY", "oid", "boolean", "timestamp(6)"),
            false => ("bigint AUTO_INCREMENT", "longtext", "bit", "datetime(6)"),
        };
        db.run(&format!(
            "DELETE FROM T_right WHERE member_id = 7; CREATE TABLE T_outbox (id {id} PRIMARY KEY, aggregate_type varchar(255) NOT NULL, \
             aggregate_id bigint NOT NULL, event_type varchar(255) NOT NULL, payload {payload} NOT NULL, published {flag} NOT NULL, \
             created_at {time} NOT NULL, region varchar(9) NOT NULL)"
        ));
        let (_, why) = db.reconcile("member_id", &["--outbox", "T_outbox?set.region=KR", "--execute"], 3);
        assert!(why.contains("published") && why.contains("set.COLUMN=VALUE"), "{why}");
        let outbox = "T_outbox?type=Issued&set.region=KR&set.published=false";
        db.reconcile("member_id", &["--outbox", outbox, "--execute"], 0);
        let events =
            db.run("SELECT CONCAT(aggregate_id, event_type, region) FROM T_outbox WHERE published = false");
        assert_eq!(events, ["7IssuedKR"]);
    }
}

#[test]
fn a_repair_names_columns_for_a_missing_value_and_copies_microseconds() {
    for db in Database::all("whole") {
        let time = if db.url.starts_with("postgres") { "timestamp" } else { "datetime" };
        db.run(&format!(
            "CREATE TABLE T_left (id int, exact {time}(6), short {time}(6)); \
             CREATE TABLE T_right (id int, exact {time}(6) NOT NULL, short {time}(3)); \
             INSERT INTO T_left VALUES (1, '2026-07-01 12:00:00.123456', '2026-07-01 12:00:00.123999'), \
             (2, '2026-07-01 12:00:00.123056', NULL); INSERT INTO T_right VALUES (2, '2026-07-01', NULL)"
        ));
        let (sql, _) = db.reconcile("id", &["--sql", "--execute"], 1);
        assert!(sql.contains("Add to --columns: exact") && !sql.contains("INSERT"), "{sql}");
        db.reconcile("id", &["--columns", "exact,short", "--sql", "--execute"], 0);
        let copied = db.run("SELECT CONCAT(exact, '') FROM T_right ORDER BY id");
        assert_eq!(copied, ["2026-07-01 12:00:00.123456", "2026-07-01 12:00:00.123056"]);
        db.reconcile("id", &["--columns", "exact,short"], 0);
    }
}
