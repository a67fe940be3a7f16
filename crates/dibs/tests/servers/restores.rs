//! Restores of the log's database, with the tools of its server. The simulation tries the orders of starts.

use std::{fs, process::Command};

use serde_json::{Value, json};

use crate::{
    database_log::{Installation, SECRET, create},
    database_operations::OwnServer,
    nodes::{claim, erase, ready, wait_for_exact_ledger},
    support::{
        broker::{Kafka, expect_exit},
        checks::{Kind, see},
        server::{Server, run_dibs, wait_until},
    },
};

const SERVERS: [&str; 3] = ["DIBS_TEST_POSTGRES", "DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"];
const NOTHING_MISSING: [&str; 2] = ["--missing-wins", "0"];

impl Installation {
    /// Saves all tables in a file.
    pub(crate) fn dump(&self) {
        let (database, option) = self.log.split_once('?').unwrap();
        let (mut command, file) = match option.split_once('=').unwrap() {
            ("schema", schema) => {
                let mut command = Command::new("pg_dump");
                command.args(["--clean", "--schema", schema, database]);
                (command, "--file")
            }
            (_, prefix) => {
                let own = format!("table_schema = DATABASE() AND LOCATE('{prefix}', table_name) = 1");
                // The time of a table's creation has whole seconds.
                let new = format!(
                    "SELECT table_name FROM information_schema.tables WHERE {own} AND create_time >= NOW()"
                );
                wait_until("the tables are a second old", || self.sql(&new).is_empty().then_some(()));

                let mut command = self.mysql_client("mariadb-dump");
                command
                    .args(self.sql(&format!("SELECT table_name FROM information_schema.tables WHERE {own}")));
                command.args(["--single-transaction", "--no-tablespaces", "--hex-blob"]);
                (command, "--result-file")
            }
        };
        expect_exit(&command.arg(format!("{file}={}", self.path("dump"))).output().unwrap(), 0);
    }

    /// Replaces the tables with those of [`Installation::dump`].
    pub(crate) fn load_dump(&self) {
        let mut command = if self.log.starts_with("postgres") {
            let mut command = Command::new("psql");
            command.args(["--set=ON_ERROR_STOP=1", self.log.split_once('?').unwrap().0]);
            command
        } else {
            let mut command = self.mysql_client("mariadb");
            command.arg("--init-command=SET autocommit = 1");
            command
        };
        expect_exit(&command.stdin(fs::File::open(self.path("dump")).unwrap()).output().unwrap(), 0);
    }

    fn mysql_client(&self, program: &str) -> Command {
        let port = self.log.rsplit(':').next().unwrap().split('/').next().unwrap();
        let mut command = Command::new(program);
        command.args([
            "--no-defaults",
            "--skip-ssl",
            "--host=127.0.0.1",
            "--port",
            port,
            "--user=root",
            "dibs",
        ]);
        command
    }

    fn stored_place(&self) -> Vec<String> {
        self.sql("SELECT last_number FROM @log_streams WHERE stream = -1")
    }
}

/// Starts a node, and gives out one of three coupons.
fn open_sale(cluster: &Installation, name: &str) -> Server {
    let node = cluster.start(name, &[]);
    create(&node, &json!({"id": "c", "stock": 3}));
    claim(&node, "c", "kept");
    wait_for_exact_ledger(&node);
    node
}

/// Gives out a coupon that the restored database will lack.
fn win_and_crash(mut node: Server) -> Value {
    let won = claim(&node, "c", "lost");
    node.kill();
    won
}

/// Exactly one coupon is left, and it has a new code.
#[track_caller]
fn sell_the_last_coupon(node: &Server, lost: &Value) {
    let last = claim(node, "c", "last");
    assert!(last["verdict"] == "won" && last["code"] != lost["code"], "{last}");
    assert_eq!(claim(node, "c", "late")["verdict"], "sold_out");
    wait_for_exact_ledger(node);
}

#[test]
fn nodes_write_back_what_a_dump_lacks_and_wait_for_one_command() {
    for variable in SERVERS {
        let cluster = Installation::new(variable);
        let node = open_sale(&cluster, "kept");
        let mut stale = cluster.start("stale", &[]);
        wait_until("both nodes run", || (ready(&node).get("/v1/health").json()["nodes"] == 2).then_some(()));
        cluster.dump();
        stale.kill();
        let lost = win_and_crash(node);
        cluster.load_dump();

        let dumped = cluster.last_block();
        let empty = cluster.start_waiting("empty");
        assert_eq!(cluster.last_block(), dumped, "a node that waits appends nothing of its own");
        assert!(cluster.declare(&NOTHING_MISSING, 1).contains("no node has come back"));
        assert!(cluster.declare(&["--data", &cluster.path("kept")], 3).contains("Start its node first"));
        let kept = cluster.start_waiting("kept");
        assert!(cluster.declare(&NOTHING_MISSING, 1).contains("2 nodes have run together"));
        assert!(cluster.declare(&["--moved"], 3).contains("has not only moved"));

        let stale = cluster.start_waiting("stale");
        let report = cluster.declare(&NOTHING_MISSING, 0);
        assert!(
            ["/kept", "/stale", "No win is missing", "resumed"].iter().all(|text| report.contains(text)),
            "{report}"
        );
        assert!(cluster.declare(&NOTHING_MISSING, 1).contains("The log is open, and no node waits"));
        for node in [&kept, &stale, &empty] {
            assert_eq!(claim(node, "c", "lost")["code"], lost["code"]);
        }
        sell_the_last_coupon(&empty, &lost);
    }
}

#[test]
fn a_directory_that_comes_too_late_gives_its_wins_as_receipts() {
    let cluster = Installation::new("DIBS_TEST_MARIADB");
    let node = open_sale(&cluster, "late");
    cluster.dump();
    let lost = win_and_crash(node);
    cluster.load_dump();

    let node = cluster.start_waiting("empty");
    assert!(cluster.declare(&["--missing-wins", "1"], 0).contains("1 units withheld"));
    sell_the_last_coupon(&node, &lost);

    assert!(cluster.fail_to_start("late", SECRET).contains("take-over receipts"));
    let receipts =
        run_dibs(&["take-over", "receipts", &cluster.path("late/copy.receipts"), "--url", &node.url()]);
    assert!(expect_exit(&receipts, 0).0.contains("1 wins recovered, 1 known already"));
    assert_eq!(claim(&node, "c", "lost")["code"], lost["code"]);
}

#[test]
fn a_dry_run_of_a_move_predicts_its_rejection() {
    let cluster = Installation::new("DIBS_TEST_MARIADB");
    let node = open_sale(&cluster, "kept");
    cluster.dump();
    win_and_crash(node);
    cluster.load_dump();

    let _node = cluster.start_waiting("kept");
    assert!(cluster.declare(&["--moved", "--dry-run"], 3).contains("has not only moved"));
    cluster.declare(&["--missing-wins", "0", "--dry-run"], 0);
    assert!(cluster.declare(&NOTHING_MISSING, 0).contains("resumed"));
}

#[test]
fn the_number_of_a_second_declaration_does_not_count_the_first_restore() {
    let cluster = Installation::new("DIBS_TEST_MARIADB");
    let node = open_sale(&cluster, "gone");
    cluster.dump();
    win_and_crash(node);
    cluster.load_dump();
    let mut node = cluster.start_waiting("new");
    cluster.declare(&[], 0);
    assert_eq!(claim(&node, "c", "early")["verdict"], "paused");

    cluster.dump();
    create(&node, &json!({"id": "later", "stock": 1}));
    node.kill();
    cluster.load_dump();
    let node = cluster.start_waiting("new");
    let report = cluster.declare(&NOTHING_MISSING, 0);
    assert!(report.contains("An earlier restore is not counted") && !report.contains("resumed"), "{report}");
    assert_eq!(claim(&node, "c", "early")["verdict"], "paused");
    assert_eq!(ready(&node).get("/v1/take-over").json()["awaits_count"], true);
}

#[test]
fn a_recovery_to_a_point_in_time_is_noticed() {
    let server = OwnServer::start_with("postgres", &[]);
    let mut cluster = Installation::at(&server.url);
    let node = open_sale(&cluster, "kept");
    let backup = server.back_up();
    let lost = win_and_crash(node);

    let recovered = OwnServer::recover(backup);
    cluster.log = cluster.log.replace(&server.url, &recovered.url);
    let nodes = ["empty", "kept"].map(|name| cluster.start_waiting(name));
    cluster.declare(&NOTHING_MISSING, 0);
    assert_eq!(claim(&nodes[0], "c", "lost")["code"], lost["code"]);
    sell_the_last_coupon(&nodes[1], &lost);
}

#[test]
fn a_running_node_vouches_for_a_table_that_is_rebuilt() {
    for variable in SERVERS {
        let cluster = Installation::new(variable);
        let node = open_sale(&cluster, "running");
        cluster.dump();
        let place = cluster.stored_place();
        let is_postgres = cluster.log.starts_with("postgres");
        cluster.sql(if is_postgres { "VACUUM FULL @log_blocks" } else { "ALTER TABLE @log_blocks FORCE" });
        wait_until("the node stores the new place", || (cluster.stored_place() != place).then_some(()));

        let won = win_and_crash(node);
        sell_the_last_coupon(&cluster.start("empty", &[]), &won);
    }
}

#[test]
fn a_complete_dump_needs_the_word_of_the_operator() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    assert!(open_sale(&cluster, "only").stop().success());
    cluster.dump();
    cluster.load_dump();
    let mut node = cluster.start_waiting("only");
    cluster.declare(&["--moved"], 0);
    let won = claim(&node, "c", "second");
    assert!(node.stop().success());

    // This directory is only behind, so it cannot know that the dump has the later win.
    let mut behind = cluster.start("behind", &[]);
    assert!(behind.stop().success());
    let mut node = cluster.start("only", &[]);
    create(&node, &json!({"id": "later", "stock": 1}));
    assert!(node.stop().success());
    cluster.dump();
    cluster.load_dump();
    let node = cluster.start_waiting("behind");
    assert!(cluster.declare(&NOTHING_MISSING, 1).contains("older than the database"));

    cluster.declare(&["--moved"], 0);
    sell_the_last_coupon(&node, &won);
    assert_eq!(claim(&node, "c", "last")["rank"], 3, "no rank is set aside");
}

#[test]
fn an_idle_directory_does_not_vouch_for_a_dump() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    assert!(open_sale(&cluster, "blue").stop().success());
    cluster.dump();
    let lost = win_and_crash(cluster.start("green", &[]));
    cluster.load_dump();

    let node = cluster.start_waiting("blue");
    cluster.declare(&["--missing-wins", "1"], 0);
    sell_the_last_coupon(&node, &lost);
}

#[test]
fn a_table_with_the_same_time_of_creation_on_another_server_waits() {
    let server = OwnServer::start_with("mariadb", &[]);
    let cluster = Installation::at(&server.url);
    assert!(open_sale(&cluster, "first").stop().success());
    let hash = cluster.stored_place();
    let set_server_id = |id: u32| {
        let statement = format!("--execute=SET GLOBAL server_id = {id}");
        expect_exit(&cluster.mysql_client("mariadb").arg(statement).output().unwrap(), 0);
    };

    // Release 0.8.0 has stored no id.
    cluster.sql("DELETE FROM @log_streams WHERE stream = -2");
    set_server_id(7);
    assert!(cluster.start("first", &[]).stop().success());

    set_server_id(u32::MAX);
    let node = cluster.start_waiting("first");
    cluster.declare(&["--moved"], 0);
    assert_eq!(claim(&node, "c", "second")["rank"], 2);
    assert_eq!(cluster.stored_place(), hash);
}

#[test]
fn a_directory_that_is_ahead_changes_no_log_in_a_place_that_it_has_not_seen() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let node = open_sale(&cluster, "test");
    cluster.dump();
    win_and_crash(node);
    cluster.load_dump();
    cluster.declare(&["--moved"], 0);

    let end = cluster.last_block();
    assert!(cluster.fail_to_start("test", SECRET).contains("the directory of a test"));
    assert_eq!((cluster.last_block(), cluster.sql("SELECT is_open FROM @log_head")), (end, vec!["1".into()]));
}

#[test]
fn a_starting_node_writes_back_what_was_rolled_back_in_place() {
    for variable in ["DIBS_TEST_POSTGRES", "DIBS_TEST_MARIADB"] {
        let cluster = Installation::new(variable);
        let node = open_sale(&cluster, "kept");
        let kept = cluster.last_block();
        let lost = win_and_crash(node);
        cluster.lose_blocks_after(&kept);

        let node = cluster.start_waiting("kept");
        cluster.declare(&NOTHING_MISSING, 0);
        assert_eq!(claim(&node, "c", "lost")["code"], lost["code"]);
        sell_the_last_coupon(&node, &lost);
    }
}

#[test]
fn a_dump_from_before_an_erasure_brings_no_user_back() {
    for is_running in [false, true] {
        let cluster = Installation::new("DIBS_TEST_POSTGRES");
        let mut node = open_sale(&cluster, "kept");
        cluster.dump();
        erase(&node, &["--user", "kept"], 0);
        let lost = claim(&node, "c", "lost");
        if !is_running {
            node.kill();
        }
        cluster.load_dump();
        if !is_running {
            node = cluster.start_waiting("kept");
            cluster.declare(&NOTHING_MISSING, 0);
        }

        let erased = || cluster.sql("SELECT user_id FROM @coupons WHERE user_id = 'kept'").is_empty();
        wait_until("the ledger is erased again", || {
            cluster.sql("UPDATE @log_head SET replaced_ms = 0");
            erased().then_some(())
        });
        let empty = cluster.start("empty", &[]);
        assert_eq!(ready(&empty).get("/v1/users/kept/coupons").json()["coupons"], json!([]));
        assert_eq!(claim(&node, "c", "lost")["code"], lost["code"]);
        sell_the_last_coupon(&empty, &lost);
    }
}

#[test]
fn a_node_with_an_empty_directory_reports_a_restored_ledger_beside_kafka() {
    let shop = Installation::new("DIBS_TEST_POSTGRES");
    let (_, schema) = shop.log.split_once("?schema=").unwrap();
    shop.sql(&format!("CREATE SCHEMA {schema}"));
    shop.sql("CREATE TABLE @wallet (code TEXT PRIMARY KEY, state TEXT)");
    let mapping = format!(
        "table = '{schema}.wallet'\nkey = ['code']\ncheckout_updates_conditionally = true\n[columns]\ncode = 'code'\n\
         state = {{ issued = 'ISSUED', used = 'USED', cancelled = 'GONE' }}"
    );
    let table = shop.path("table.toml");
    fs::write(&table, mapping).unwrap();

    let kafka = Kafka::start_with(&["group.initial.rebalance.delay.ms=0"]);
    let log = format!("kafka://{}", kafka.bootstrap);
    let start = || {
        let args = ["--log", &log, "--secret", SECRET, "--ledger", &shop.log, "--partitions", "1"];
        let node = Server::start(&[&args[..], &["--coupon-table", &table]].concat());
        ready(&node);
        node
    };
    // The lag of the whole group is also 0 before its first commit.
    let describe = || kafka.run_json(&["group", "describe", "--group", "dibs-issuer"]);
    let lag = || describe()[0]["partitions"][0]["lag"].clone();

    let mut node = start();
    create(&node, &json!({"id": "c", "stock": 3}));
    claim(&node, "c", "kept");
    wait_for_exact_ledger(&node);
    shop.dump();
    claim(&node, "c", "lost");
    wait_for_exact_ledger(&node);
    wait_until("the group has the position", || (lag() == 0).then_some(()));
    assert!(node.stop().success());
    shop.load_dump();

    let node = start();
    let seen = see(&node, Kind::LostCommits);
    expect_exit(&run_dibs(&["take-over", "acknowledge", "--log", &log, "--url", &node.url()]), 0);
    seen.ends(&node);
}
