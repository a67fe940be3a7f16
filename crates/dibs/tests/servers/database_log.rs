//! Nodes whose log is in a database. `cargo xtask failover database` injects faults under load.

use std::{fs, path::PathBuf, process::Output};

use dibs_sql::{Connection, DatabaseUrl};
use serde_json::{Value, json};

use crate::{
    nodes::{claim, erase, ready, wait_for_exact_ledger},
    support::{
        broker::expect_exit,
        checks::{Kind, see},
        contract::Api,
        endpoint::{Endpoint, Tls},
        server::{Server, files_with, run_dibs, wait_until},
    },
};

const GONE: &str = "김철수@example.com";
pub(crate) const SECRET: &str = "abababababababababababababababababababababababababababababababab";

/// Tables of its own in a database, and the data directories of the nodes.
pub(crate) struct Installation {
    pub(crate) log: String,
    folder: tempfile::TempDir,
}

impl Installation {
    pub(crate) fn new(variable: &str) -> Installation {
        let url =
            std::env::var(variable).unwrap_or_else(|_| panic!("run interop/ledger, which sets {variable}"));
        Installation::at(&url)
    }

    pub(crate) fn at(url: &str) -> Installation {
        let option = if url.starts_with("postgres") { "schema" } else { "prefix" };
        Installation {
            log: format!("{url}?{option}=d{}_", getrandom::u32().unwrap()),
            folder: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    pub(crate) fn start(&self, name: &str, more: &[&str]) -> Server {
        let node = self.launch(name, more);
        ready(&node);
        node
    }

    /// Starts a node that must wait after a restore.
    #[track_caller]
    pub(crate) fn start_waiting(&self, name: &str) -> Server {
        let node = self.launch(name, &[]);
        node.wait_for_log("its log may lack wins, and waits");
        assert!(
            Api::new(&node.address).claim("c", "early").expect_status(503).to_string().contains("declare")
        );
        node
    }

    fn launch(&self, name: &str, more: &[&str]) -> Server {
        let args = ["--log", &self.log, "--secret", SECRET, "--partitions", "2"];
        Server::start_in(self.path(name).as_ref(), &[&args[..], more].concat())
    }

    /// Runs `dibs take-over declare`, and returns what it prints.
    #[track_caller]
    pub(crate) fn declare(&self, more: &[&str], code: i32) -> String {
        let args = ["take-over", "declare", "--log", &self.log, "--secret", SECRET];
        let (stdout, stderr) = expect_exit(&run_dibs(&[&args[..], more].concat()), code);
        stdout + &stderr
    }

    fn serve(&self, name: &str, secret: &str) -> Output {
        run_dibs(&[
            "serve",
            "--listen",
            "127.0.0.1:0",
            "--log",
            &self.log,
            "--secret",
            secret,
            "--data",
            &self.path(name),
        ])
    }

    /// Returns the error of a node that must not start.
    #[track_caller]
    pub(crate) fn fail_to_start(&self, name: &str, secret: &str) -> String {
        expect_exit(&self.serve(name, secret), 3).1
    }

    /// Returns why a node without further settings is rejected.
    #[track_caller]
    fn refuse_settings(&self, name: &str) -> String {
        expect_exit(&self.serve(name, SECRET), 2).1
    }

    #[track_caller]
    pub(crate) fn migrate(&self, from: &str, to: &str, code: i32) -> String {
        let (stdout, stderr) =
            expect_exit(&run_dibs(&["migrate", "--from", from, "--to", to, "--secret", SECRET]), code);
        stdout + &stderr
    }

    /// Runs a statement, and returns its values. `@NAME` is a table of this installation.
    pub(crate) fn sql(&self, statement: &str) -> Vec<String> {
        let url: DatabaseUrl = self.log.parse().unwrap();
        let table = |word: &str| {
            word.strip_prefix('@').map_or(word.to_owned(), |name| url.own_table(name).quoted(url.dialect()))
        };
        let statement = Vec::from_iter(statement.split(' ').map(table)).join(" ");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let rows =
            runtime.block_on(async { Connection::open(&url, None).await?.query_texts(&statement).await });
        rows.unwrap().into_iter().flatten().flatten().collect()
    }

    /// Puts the log back to a block, as a failover to an asynchronous replica does.
    pub(crate) fn lose_blocks_after(&self, number: &str) {
        let delete = format!("DELETE FROM @log_blocks WHERE stream = 1 AND number > {number}");
        match self.log.starts_with("postgres") {
            true => self.sql(&format!(
                "WITH lost AS ({delete}) UPDATE @log_streams SET last_number = {number} WHERE stream = 1"
            )),
            false => self.sql(&delete),
        };
    }

    pub(crate) fn last_block(&self) -> String {
        self.sql("SELECT MAX(number) FROM @log_blocks WHERE stream = 1").remove(0)
    }
}

pub(crate) fn create(node: &Server, definition: &Value) {
    ready(node).post("/v1/campaigns", definition).expect_status(201);
}

/// Waits until a node shows the recorded claim of a user.
fn wait_for_press(node: &Server, user: &str) -> Value {
    wait_until("the claim is recorded", || {
        let found = ready(node).get(&format!("/v1/campaigns/c/presses?user={user}"));
        (found.status == 200 && found.json()["presses"][0].is_object()).then(|| found.json())
    })
}

/// Each step uses another node than the one before.
fn run_an_event(variable: &str) {
    let (cluster, hook) = (Installation::new(variable), Endpoint::start(Tls::Off, &[]));
    let table = format!("shop_{}", getrandom::u32().unwrap());
    let is_postgres = cluster.log.parse::<DatabaseUrl>().unwrap().dialect() == dibs_sql::Dialect::Postgres;
    let table = if is_postgres { format!("public.{table}") } else { table };
    cluster.sql(&format!("CREATE TABLE {table} (code varchar(64) PRIMARY KEY, member varchar(64) NOT NULL)"));
    let settings = format!(
        "table = '{table}'\nkey = ['code']\ncheckout_in_shop = false\ncolumns = {{ code = 'code', member = 'user' }}"
    );
    let [table_file, hook_secret, codes] = [
        ("table.toml", settings.as_str()),
        ("hook", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"),
        ("codes.txt", "PARTNER-A\nPARTNER-B\nPARTNER-C\n"),
    ]
    .map(|(name, text)| fs::write(cluster.path(name), text).map(|()| cluster.path(name)).unwrap());
    let flags = ["--coupon-table", &table_file, "--events", &hook.url, "--webhook-secret-file", &hook_secret];
    let flags = [&flags[..], &["--public-url", "https://events.example.com"]].concat();
    let (mut first, second) = (cluster.start("first", &flags), cluster.start("second", &flags));

    expect_exit(&run_dibs(&["campaign", "import-codes", "c", &codes, "--url", &first.url()]), 0);
    create(&second, &json!({"id": "c", "stock": 3, "imported_codes": true}));
    assert_eq!(claim(&first, "c", GONE)["code"], "PARTNER-A");
    let made =
        ready(&first).post("/v1/campaigns/c/links", &json!({"link_users": ["linked"]})).expect_status(200);
    let token = format!("Bearer {}", made["links"][0]["token"].as_str().unwrap());
    let won = ready(&second).call("POST", "/v1/campaigns/c/claims", &[("authorization", &token)], b"");
    assert_eq!(won.expect_status(201)["code"], "PARTNER-B");
    assert_eq!(claim(&first, "c", "third")["rank"], 3);
    assert_eq!(claim(&first, "c", "late")["verdict"], "sold_out");
    assert_eq!(wait_for_press(&second, "late")["presses"][0]["verdict"], "sold_out");
    // Each node records its claims at its own pace.
    assert_eq!(wait_for_press(&first, "linked")["presses"][0]["number"], 2);

    first.kill();
    wait_for_exact_ledger(&second);
    assert_eq!(cluster.sql(&format!("SELECT member FROM {table} ORDER BY code")), [GONE, "linked", "third"]);
    let is_sent =
        |code| hook.requests().iter().any(|request| String::from_utf8_lossy(&request.body).contains(code));
    wait_until("the webhook has all coupons", || {
        ["PARTNER-A", "PARTNER-B", "PARTNER-C"].into_iter().all(is_sent).then_some(())
    });
    assert!(cluster.refuse_settings("forgetful").contains("--coupon-table"));
    let new = cluster.start("new", &flags);
    assert_eq!(claim(&new, "c", "third")["code"], "PARTNER-C");
    assert_eq!(wait_for_press(&new, "late")["presses"][0]["number"], 4);
    let is_readable =
        cluster.sql("SELECT content FROM @log_blocks").iter().any(|content| content.contains("PARTNER"));
    assert!(!is_readable, "the blocks are encrypted");

    assert!(erase(&new, &["--user", GONE, "--dry-run"], 0).contains("dibs.presses"));
    assert_eq!(claim(&second, "c", GONE)["rank"], 1);
    erase(&new, &["--user", GONE], 0);
    assert_eq!(cluster.sql("SELECT DISTINCT stream FROM @log_blocks ORDER BY stream"), ["0", "2"]);
    assert!(cluster.sql("SELECT user_id FROM @coupons ORDER BY rank_no")[0].starts_with("erased:"));
    for node in [&cluster.start("first", &flags), &second, &new] {
        node.wait_for_log("copying it again");
        assert_eq!(claim(node, "c", "third")["code"], "PARTNER-C");
        wait_for_press(node, "late");
        assert_eq!(files_with(node.folder(), GONE), [] as [PathBuf; 0]);
    }
    wait_for_exact_ledger(&second);
}

#[test]
fn nodes_on_postgres_run_an_event_and_forget_a_user() {
    run_an_event("DIBS_TEST_POSTGRES");
}

#[test]
fn nodes_on_mysql_run_an_event_and_forget_a_user() {
    run_an_event("DIBS_TEST_MYSQL");
}

#[test]
fn nodes_behind_pgbouncer_hold_a_draw_and_reject_an_intake_topic() {
    let cluster = Installation::new("DIBS_TEST_PGBOUNCER");
    let nodes = ["a", "b"].map(|name| cluster.start(name, &[]));
    let opens_at = jiff::Timestamp::from_second(jiff::Timestamp::now().as_second()).unwrap().to_string();
    create(&nodes[0], &json!({"id": "c", "stock": 1, "opens_at": opens_at, "draw_seconds": 15}));
    for (node, user) in nodes.iter().zip(["ann", "bob"]) {
        assert_eq!(claim(node, "c", user)["verdict"], "waitlisted");
    }
    let seed = json!({"seed": "fe290beca10872ef2fb164d2aa4442de4566183ec51c56ff3cd603d930e54fdd"});
    wait_until("the draw", || {
        (ready(&nodes[1]).post("/v1/campaigns/c/draw", &seed).status == 200).then_some(())
    });
    let verdicts = |node| ["ann", "bob"].map(|user| claim(node, "c", user)["rank"].clone());
    assert_eq!(verdicts(&nodes[0]), verdicts(&nodes[1]));
    assert_eq!(verdicts(&nodes[0]).iter().filter(|rank| **rank == 1).count(), 1);

    create(&nodes[0], &json!({"id": "fed", "stock": 1, "intake_topic": "requests"}));
    assert!(ready(&nodes[1]).get("/v1/campaigns/fed").text().contains("--brokers kafka://"));
}

#[test]
fn a_node_needs_the_protections_of_the_others() {
    let cluster = Installation::new("DIBS_TEST_MARIADB");
    let lagging = cluster.start("lagging", &[]);
    let _first = cluster.start("first", &["--erase-after-days", "30"]);
    lagging.send_sighup();
    lagging.wait_for_log("the configuration was reloaded");
    // Twice, as a service manager does.
    for _ in 0..2 {
        assert!(cluster.refuse_settings("second").contains("erase_after_days"));
    }
    cluster.start("second", &["--drop-protections"]);
}

#[test]
fn a_reload_brings_back_no_protection_that_another_node_has_dropped() {
    let cluster = Installation::new("DIBS_TEST_MARIADB");
    let lagging = cluster.start("lagging", &["--erase-after-days", "30"]);
    assert!(cluster.start("second", &["--drop-protections"]).stop().success());
    lagging.send_sighup();
    lagging.wait_for_log("the configuration was reloaded");
    cluster.start("second", &[]);
}

#[test]
fn one_node_is_normal_until_it_has_lost_another_one() {
    let cluster = Installation::new("DIBS_TEST_MARIADB");
    let warns_with = |node: &Server, count: u64| {
        let health = wait_until("the number of nodes", || {
            Some(ready(node).get("/v1/health").json()).filter(|health| health["nodes"] == count)
        });
        health["findings"].to_string().contains("one_node_left")
    };

    let mut first = cluster.start("first", &[]);
    create(&first, &json!({"id": "c", "stock": 9}));
    assert!(!warns_with(&first, 1));

    // The lease that a crash leaves is not another node. A row shows that the new one has read the leases.
    first.kill();
    let mut first = cluster.start("first", &[]);
    claim(&first, "c", "kim");
    first.wait_for_ledger();
    assert!(!warns_with(&first, 1));

    let mut second = cluster.start("second", &[]);
    assert!(!warns_with(&first, 2));
    second.kill();
    assert!(warns_with(&first, 1));

    assert!(first.stop().success());
    let first = cluster.start("first", &[]);
    assert!(warns_with(&first, 1));
    let status = run_dibs(&["status", "--url", &first.url()]);
    let printed = String::from_utf8_lossy(&status.stdout);
    assert!(
        printed.contains("\nNodes    1 running\n") && printed.contains("one of several nodes"),
        "{status:?}"
    );

    let seen = see(&first, Kind::OneNodeLeft);
    fs::remove_file(cluster.path("first/other-nodes.seen")).unwrap();
    seen.ends(&first);
    assert!(!warns_with(&first, 1));
}

#[test]
fn a_node_never_takes_other_records_for_those_that_it_has_decided() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    // It has a ledger of its own, which would notice the difference too.
    let mut node = cluster.start("a", &["--ledger", &Installation::new("DIBS_TEST_POSTGRES").log]);
    create(&node, &json!({"id": "c", "stock": 2}));
    claim(&node, "c", "kept");
    let kept = cluster.last_block();
    claim(&node, "c", "lost");
    node.kill();
    cluster.lose_blocks_after(&kept);
    assert_eq!(claim(&cluster.start("unaware", &[]), "c", "other")["rank"], 2);
    assert!(cluster.fail_to_start("b", &"cd".repeat(32)).contains("If this database is a copy"));
    assert!(cluster.fail_to_start("a", SECRET).contains("WINS ARE MISSING"));
    assert!(cluster.migrate(&cluster.path("a"), &cluster.log, 3).contains("WINS ARE MISSING"));
    assert!(cluster.declare(&["--missing-wins", "0"], 1).contains("has other records than the log"));
}

#[test]
fn an_installation_moves_into_a_database_and_back() {
    let cluster = Installation::new("DIBS_TEST_MARIADB");
    let (old, back) = (cluster.path("old"), cluster.path("back"));
    let single = ["--secret", SECRET, "--ledger", &cluster.log, "--partitions", "2"];
    let protection = ["--erase-after-days", "30"];
    let mut server = Server::start_in(old.as_ref(), &[&single[..], &protection].concat());
    create(&server, &json!({"id": "c", "stock": 4, "accept": ["never_erased"]}));
    let first = claim(&server, "c", "first");
    assert!(cluster.migrate(&old, &cluster.log, 0).contains("still running"));
    assert!(cluster.fail_to_start("early", SECRET).contains("not finished"));
    claim(&server, "c", "second");
    assert!(server.stop().success());
    cluster.migrate(&old, &cluster.log, 0);
    let refuses_single = |folder: &str| {
        let alone = run_dibs(
            &[&["serve", "--listen", "127.0.0.1:0", "--data", folder], &single[..], &protection].concat(),
        );
        assert!(expect_exit(&alone, 2).1.contains("only a replica"), "{folder}");
    };
    refuses_single(&old);

    let check = |server: &Server, user: &str, rank: u64| {
        let again = claim(server, "c", "first");
        assert_eq!((&again["code"], &again["claim"]), (&first["code"], &first["claim"]));
        assert_eq!(claim(server, "c", user)["rank"], rank);
        wait_for_exact_ledger(server);
    };
    assert!(cluster.refuse_settings("node").contains("erase_after_days"));
    let mut node = cluster.start("node", &protection);
    let stray = run_dibs(
        &[&["serve", "--listen", "127.0.0.1:0", "--data", &cluster.path("stray")], &single[..]].concat(),
    );
    assert!(expect_exit(&stray, 2).1.contains("give this URL to --log"));
    check(&node, "third", 3);
    let copy_back = |flag| {
        expect_exit(
            &run_dibs(&["migrate", flag, "--from", &cluster.log, "--to", &back, "--secret", SECRET]),
            0,
        )
        .0
    };
    assert!(!copy_back("--export").contains("has moved"));
    refuses_single(&back);
    assert!(node.stop().success());
    refuses_single(&cluster.path("node"));
    assert!(cluster.migrate(&old, &cluster.log, 3).contains("nothing was copied"));
    assert!(cluster.migrate(&cluster.log, &back, 2).contains("--move seals it"));
    assert!(copy_back("--move").contains("has moved"));
    assert!(cluster.fail_to_start("node", SECRET).contains("moved back"));
    let server = Server::start_in(back.as_ref(), &[&single[..], &protection].concat());
    check(&server, "fourth", 4);
}

#[test]
fn old_presses_are_deleted_and_support_learns_that() {
    let cluster = Installation::new("DIBS_TEST_MYSQL");
    let mut node = cluster.start("a", &[]);
    create(&node, &json!({"id": "c", "stock": 1}));
    claim(&node, "c", "old");
    let before = wait_for_press(&node, "old");
    assert!(node.stop().success());
    cluster.sql("UPDATE @log_blocks SET written_ms = 0 WHERE stream = 0");
    let node = cluster.start("a", &[]);
    wait_until("the deletion", || {
        cluster
            .sql("SELECT number FROM @log_blocks WHERE stream = 0 AND written_ms = 0")
            .is_empty()
            .then_some(())
    });
    claim(&node, "c", "new");
    let after = wait_for_press(&node, "new");
    assert!(after["complete_since"].as_str() > before["complete_since"].as_str(), "{before} {after}");
    assert_eq!(Api::new(&node.address).get("/v1/campaigns/c/presses?user=old").json()["presses"], json!([]));
}

#[test]
fn the_demo_kills_a_node_and_leaves_no_tables() {
    let url = std::env::var("DIBS_TEST_POSTGRES").expect("run interop/ledger, which sets the variable");
    let output = run_dibs(&[
        "demo",
        "--json",
        "--log",
        &url,
        "--users",
        "2000",
        "--stock",
        "200",
        "--connections",
        "8",
    ]);
    let result: Value = serde_json::from_str(&expect_exit(&output, 0).0).unwrap();
    assert!(result["exact"] == true && result["node_killed_after_claims"].is_u64(), "{result}");
    let left = Installation::new("DIBS_TEST_POSTGRES")
        .sql("SELECT nspname::text FROM pg_namespace WHERE nspname LIKE 'demo%'");
    assert_eq!(left, [] as [String; 0]);
}

#[test]
fn a_node_publishes_events_to_the_brokers_of_the_shop() {
    let mut broker = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let (cluster, kafka) = (Installation::new("DIBS_TEST_POSTGRES"), broker.kafka_address());
    let node = cluster.start("node", &["--events", &format!("kafka://{kafka}/wins")]);
    create(&node, &json!({"id": "c", "stock": 3}));
    claim(&node, "c", "ann");
    wait_until("the event of the coupon", || {
        let consume = ["consume", "--bootstrap-server", &kafka, "--topic=wins", "--from-beginning"];
        let output = run_dibs(&[&consume[..], &["--max-messages=3", "--timeout-ms=1000"]].concat());
        String::from_utf8_lossy(&output.stdout).contains(r#""user":"ann""#).then_some(())
    });
}

#[test]
fn the_first_node_waits_while_another_process_creates_tables() {
    let mut shop = Installation::new("DIBS_TEST_POSTGRES");
    // The lock holds for a whole database, and must not delay the other tests.
    shop.log = shop.log.replace("dibs", "postgres");
    let key = dibs_sql::MIGRATION_LOCK;
    std::thread::scope(|scope| {
        // Longer than the time limit of an ordinary statement.
        let hold = format!("SELECT 1 FROM pg_advisory_xact_lock({key}), pg_sleep(8)");
        let is_held =
            format!("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query = '{hold}'");
        let shop = &shop;
        let holder = scope.spawn(move || shop.sql(&hold));
        wait_until("the lock is held", || {
            (holder.is_finished() || !shop.sql(&is_held).is_empty()).then_some(())
        });
        create(&shop.start("a", &[]), &json!({"id": "c", "stock": 1}));
    });
}
