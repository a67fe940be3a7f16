//! What happens to the database of a log in a year: failovers, restores, new passwords and strict
//! administrators.

use std::{fs, os::unix::fs::PermissionsExt, process::Command};

use rustix::process::{Signal, kill_process};
use serde_json::json;
use tempfile::TempDir;

use crate::{
    database_log::{Installation, SECRET, create},
    nodes::{claim, ready, wait_for_exact_ledger},
    support::{
        broker::{Kafka, expect_exit},
        checks::{Kind, see},
        contract::Api,
        endpoint::{Endpoint, Tls},
        http::{Connection, Response},
        server::{Server, run_dibs, wait_until},
    },
};

/// A database server whose global settings a test may change.
pub(crate) struct OwnServer {
    pub(crate) url: String,
    admin: Installation,
    folder: TempDir,
}

impl OwnServer {
    fn start(kind: &str) -> OwnServer {
        OwnServer::start_with(kind, &[])
    }

    pub(crate) fn start_with(kind: &str, settings: &[&str]) -> OwnServer {
        OwnServer::start_in(OwnServer::create_folder(), kind, settings)
    }

    /// Copies this PostgreSQL, for [`OwnServer::recover`].
    pub(crate) fn back_up(&self) -> TempDir {
        let folder = OwnServer::create_folder();
        expect_exit(
            &database_script().args(["clone", &self.url]).arg(folder.path().join("db")).output().unwrap(),
            0,
        );
        folder
    }

    /// Recovers a PostgreSQL to the time of its backup.
    pub(crate) fn recover(backup: TempDir) -> OwnServer {
        let data = backup.path().join("db/data");
        fs::rename(data.join("standby.signal"), data.join("recovery.signal")).unwrap();
        let target = ["restore_command=false", "recovery_target=immediate", "recovery_target_action=promote"];
        let server = OwnServer::start_in(backup, "postgres", &target);
        wait_until("the recovery ends", || {
            (server.admin.sql("SELECT pg_is_in_recovery()::text") == ["false"]).then_some(())
        });
        server
    }

    fn create_folder() -> TempDir {
        let folder = tempfile::tempdir().unwrap();
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o755)).unwrap();
        folder
    }

    fn start_in(folder: TempDir, kind: &str, settings: &[&str]) -> OwnServer {
        let started = database_script()
            .args(["start", kind])
            .arg(folder.path().join("db"))
            .args(settings)
            .output()
            .unwrap();
        let url = expect_exit(&started, 0).0.lines().last().unwrap().to_owned();
        let admin =
            Installation::at(&url.replace("dibs@", if kind == "postgres" { "postgres@" } else { "root@" }));
        OwnServer { url, admin, folder }
    }
}

impl Drop for OwnServer {
    fn drop(&mut self) {
        drop(database_script().arg("stop").arg(self.folder.path().join("db")).output());
    }
}

fn database_script() -> Command {
    Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../interop/database"))
}

#[track_caller]
fn succeed(args: &[&str]) -> String {
    expect_exit(&run_dibs(args), 0).0
}

#[track_caller]
fn wait_for_status(node: &Server, text: &str) {
    wait_until(text, || {
        String::from_utf8_lossy(&run_dibs(&["status", "--url", &node.url()]).stdout)
            .contains(text)
            .then_some(())
    });
}

fn get(address: &str, path: &str) -> Response {
    Connection::open(address).request("GET", path, &[], b"")
}

fn hook_secret(cluster: &Installation) -> String {
    let file = cluster.path("hook");
    fs::write(&file, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
    file
}

#[test]
fn running_nodes_write_lost_commits_back_and_their_successor_reports_the_loss() {
    for variable in ["DIBS_TEST_POSTGRES", "DIBS_TEST_MYSQL"] {
        let cluster = Installation::new(variable);
        let nodes = ["a", "b"].map(|name| cluster.start(name, &[]));
        create(&nodes[0], &json!({"id": "c", "stock": 1}));
        let kept = cluster.last_block();
        let lost = claim(&nodes[0], "c", "lost");
        wait_for_exact_ledger(&nodes[1]);
        cluster.lose_blocks_after(&kept);
        for node in &nodes {
            wait_for_status(node, "take-over acknowledge");
        }
        drop(nodes);

        let successor = cluster.start("new", &[]);
        assert_eq!(claim(&successor, "c", "lost")["code"], lost["code"]);
        assert_eq!(claim(&successor, "c", "late")["verdict"], "sold_out");
        let acknowledge =
            |secret: &str| run_dibs(&["take-over", "acknowledge", "--log", &cluster.log, "--secret", secret]);
        expect_exit(&acknowledge(&"cd".repeat(32)), 3);
        let seen = see(&successor, Kind::LostCommits);
        expect_exit(&acknowledge(SECRET), 0);
        seen.ends(&successor);
    }
}

#[test]
fn two_histories_seal_the_log_until_a_restore_is_declared() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    // The ledger of the lost history is lost with it.
    let lost_ledger = Installation::new("DIBS_TEST_POSTGRES").log;
    let mut witness = cluster.start("witness", &["--ledger", &lost_ledger]);
    create(&witness, &json!({"id": "c", "stock": 5}));
    let kept = cluster.last_block();
    let lost = ["ann", "bob"].map(|user| claim(&witness, "c", user)["code"].clone());
    wait_for_exact_ledger(&witness);
    kill_process(witness.pid(), Signal::STOP).unwrap();
    cluster.lose_blocks_after(&kept);
    let unaware = cluster.start("unaware", &[]);
    claim(&unaware, "c", "other");
    kill_process(witness.pid(), Signal::CONT).unwrap();

    wait_for_status(&unaware, "cannot be written back");
    assert_eq!(Api::new(&unaware.address).claim("c", "next").status, 503);
    let node = cluster.start_waiting("new");
    assert!(cluster.declare(&["--moved"], 3).contains("has not only moved"));
    assert!(
        cluster.declare(&["--ledger", &lost_ledger], 3).contains("the ledger has coupons that the log lacks")
    );
    cluster.declare(&[], 0);
    assert!(!witness.wait().success());

    wait_for_status(&node, "[lost_commits]");
    assert_eq!(claim(&node, "c", "next")["verdict"], "paused");
    let resume = ["campaign", "resume", "c", "--missing-wins", "2", "--url", &node.url()];
    wait_until("the campaign resumes", || run_dibs(&resume).status.success().then_some(()));
    let next = claim(&unaware, "c", "next");
    assert!(next["verdict"] == "won" && !lost.contains(&next["code"]), "{next}");
    wait_for_exact_ledger(&node);
}

#[test]
fn an_outage_of_the_database_leaves_a_gap_in_the_history_of_attempts() {
    let server = OwnServer::start("postgres");
    let cluster = Installation::at(&server.url);
    let node = cluster.start("a", &[]);
    create(&node, &json!({"id": "c", "stock": 2}));
    let complete_since =
        || ready(&node).get("/v1/campaigns/c/presses?user=kim").json()["complete_since"].take();
    claim(&node, "c", "lee");
    let before =
        wait_until("attempts are recorded", || Some(complete_since()).filter(|time| !time.is_null()));

    // A load balancer sends this node no claim meanwhile.
    server.admin.sql("ALTER ROLE dibs NOLOGIN");
    server.admin.sql("SELECT pg_terminate_backend(pid)::text FROM pg_stat_activity WHERE usename = 'dibs'");
    wait_until("the node is not ready", || (get(&node.address, "/readyz").status == 503).then_some(()));
    server.admin.sql("ALTER ROLE dibs LOGIN");
    wait_until("the gap is recorded", || (complete_since().as_str() > before.as_str()).then_some(()));
}

#[test]
fn an_export_leaves_the_log_to_its_nodes_and_a_move_stops_them() {
    let cluster = Installation::new("DIBS_TEST_MYSQL");
    let migrate = |flag| {
        succeed(&["migrate", flag, "--from", &cluster.log, "--to", &cluster.path("out"), "--secret", SECRET])
    };
    assert!(cluster.start("a", &[]).stop().success());
    migrate("--export");
    let mut node = cluster.start("a", &[]);
    assert!(migrate("--move").contains("has moved"));
    assert!(!node.wait().success());
    assert!(node.log().contains("belongs to a single server"), "{}", node.log());
}

#[test]
fn a_database_that_can_lose_commits_gets_a_log_only_on_purpose() {
    let server = OwnServer::start("mariadb");
    server.admin.sql("SET GLOBAL innodb_flush_log_at_trx_commit = 2");
    let accept = ["--accept", "unsynced_commits"];

    let new = Installation::at(&server.url);
    assert!(new.fail_to_start("a", SECRET).contains("--accept unsynced_commits"));
    assert!(new.start("a", &accept).stop().success());
    // A log that exists must come back during a rush.
    wait_for_status(&new.start("a", &[]), "innodb_flush_log_at_trx_commit = 1");

    let moved = Installation::at(&server.url);
    let old = moved.path("old");
    assert!(Server::start_in(old.as_ref(), &["--secret", SECRET]).stop().success());
    assert!(moved.migrate(&old, &moved.log, 3).contains("--accept unsynced_commits"));
    succeed(&[&["migrate", "--from", &old, "--to", &moved.log, "--secret", SECRET][..], &accept].concat());
}

#[test]
fn a_node_without_ddl_rights_follows_a_new_password_and_notices_a_read_only_server() {
    let server = OwnServer::start("mariadb");
    let admin = |statement: &str| server.admin.sql(statement);
    let cluster = Installation::at(&server.url.replace("dibs@", "app@"));
    let password = cluster.path("password");
    admin("CREATE USER 'app'@'127.0.0.1' IDENTIFIED BY 'first'");
    admin("GRANT SELECT, INSERT, UPDATE, DELETE ON dibs.* TO 'app'@'127.0.0.1'");
    fs::write(&password, "first\n").unwrap();
    let login = ["--ledger-password-file", &password];
    let missing = || succeed(&[&["schema", &cluster.log, "--missing"][..], &login].concat());
    let all = succeed(&["schema", &cluster.log]);
    let (earlier_release, _) = all.split_at(all.find("VALUES (4)").unwrap() + "VALUES (4)".len());
    let run = |script: &str| script.split_terminator(";\n").for_each(|statement| drop(admin(statement)));
    run(earlier_release);
    run(&missing());
    assert!(missing().contains("up to date"));
    let hook = Endpoint::start(Tls::Off, &[]);
    let events = ["--events", &hook.url, "--webhook-secret-file", &hook_secret(&cluster)];
    let node = cluster.start("a", &[&login[..], &events].concat());
    create(&node, &json!({"id": "c", "stock": 2}));

    admin("ALTER USER 'app'@'127.0.0.1' IDENTIFIED BY 'second'");
    fs::write(&password, "second\n").unwrap();
    admin("KILL USER app");
    assert_eq!(claim(&node, "c", "jiwoo")["rank"], 1);
    wait_until("the event", || {
        hook.requests().iter().any(|sent| String::from_utf8_lossy(&sent.body).contains("jiwoo")).then_some(())
    });

    // A second relay asks for the lock every second, and sets its timeout each time.
    admin("SET GLOBAL log_output = 'TABLE', GLOBAL general_log = 1");
    let standby = cluster.start("b", &[&login[..], &events].concat());
    wait_until("two attempts in one session", || {
        admin("SELECT 'yes' FROM mysql.general_log WHERE argument LIKE 'SET SESSION wait_timeout = 5,%' GROUP BY thread_id HAVING count(*) > 1").pop()
    });
    drop(standby);

    admin("SET GLOBAL innodb_flush_log_at_trx_commit = 2");
    let seen = see(&node, Kind::UnsyncedCommits).saying("innodb_flush_log_at_trx_commit = 1");
    admin("SET GLOBAL innodb_flush_log_at_trx_commit = 1");
    seen.ends(&node);

    admin("ALTER USER 'app'@'127.0.0.1' WITH MAX_USER_CONNECTIONS 1");
    let seen = see(&node, Kind::FewConnections).saying("max_user_connections");
    admin("ALTER USER 'app'@'127.0.0.1' WITH MAX_USER_CONNECTIONS 0");
    seen.ends(&node);

    admin("SET GLOBAL read_only = 1");
    let api = Api::new(&node.address);
    let is_unavailable = || api.get("/v1/campaigns/c/claims/nobody").status == 503;
    wait_until("the node stops answering from memory", || is_unavailable().then_some(()));
    wait_for_status(&node, "NOT READY");
    for (path, status) in [("/e/c", 200), ("/e/new", 503)] {
        let page = get(&node.address, path);
        assert!(page.status == status && page.text().contains("<html"), "{path}: {}", page.text());
    }
}

#[test]
fn a_node_is_not_ready_without_a_synchronous_replica_and_keeps_few_sessions() {
    let server = OwnServer::start("postgres");
    let set = |setting: &str| {
        server.admin.sql(&format!("ALTER SYSTEM SET {setting}"));
        server.admin.sql("SELECT pg_reload_conf()");
    };
    // Only the writes of the log wait for the replica.
    set("synchronous_commit = local");
    let cluster = Installation::at(&server.url);
    let node = cluster.start("a", &[]);
    set("synchronous_standby_names = 'absent'");
    wait_for_status(&node, "commits no writes");
    // The retry has queued behind the first attempt, and the server has ended it.
    wait_for_status(&node, "lock timeout");
    assert_eq!(server.admin.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"), ["1"]);
    set("synchronous_standby_names = ''");
    create(&node, &json!({"id": "c", "stock": 1}));
}

#[test]
fn a_node_answers_its_liveness_probe_while_it_waits_for_the_log() {
    let silent_database = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let cluster =
        Installation::at(&format!("postgres://dibs@{}/shop", silent_database.local_addr().unwrap()));
    let address = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let serve = [
        "serve",
        "--listen",
        &address,
        "--log",
        &cluster.log,
        "--secret",
        SECRET,
        "--data",
        &cluster.path("a"),
    ];
    std::thread::scope(|scope| {
        scope.spawn(|| run_dibs(&serve));
        let _waiting = silent_database.accept().unwrap();
        assert_eq!(["/healthz", "/readyz"].map(|path| get(&address, path).status), [200, 503]);
    });
}

#[test]
fn a_second_installation_is_told_to_use_another_kafka_cluster() {
    let kafka = Kafka::start_with(&[]);
    let log = format!("kafka://{}", kafka.bootstrap);
    let [first, second] = ["DIBS_TEST_POSTGRES"; 2].map(Installation::new);
    let _node = Server::start(&["--log", &log, "--ledger", &first.log, "--secret", SECRET]);
    let own = ["--ledger", &second.log, "--secret", &"cd".repeat(32), "--data", &second.path("data")];
    let started = run_dibs(&[&["serve", "--listen", "127.0.0.1:0", "--log", &log][..], &own].concat());
    let error = expect_exit(&started, 3).1;
    assert!(error.contains("needs brokers of its own") && !error.contains("secret.key"), "{error}");
}
