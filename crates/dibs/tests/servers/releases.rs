//! Ledgers and logs on database servers that earlier releases have written.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use dibs_sql::{Connection, DatabaseUrl, Dialect};
use serde_json::Value;

use crate::{
    database_log::SECRET,
    nodes::{claim, wait_for_exact_ledger},
    support::{
        folders::unpack_release,
        released_answers::expect_answers,
        server::{ADMIN_KEY, Server, run_dibs},
    },
};

fn url_in(variable: &str) -> String {
    std::env::var(variable).unwrap_or_else(|_| panic!("run interop/ledger, which sets {variable}"))
}

/// The folders of the releases that have this file.
fn releases_with(file: &str) -> Vec<PathBuf> {
    let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases").read_dir().unwrap();
    let releases =
        Vec::from_iter(all.map(|entry| entry.unwrap().path()).filter(|path| path.join(file).exists()));
    assert!(!releases.is_empty(), "no release has {file}");
    releases
}

/// Replaces the tables with this schema or prefix by those of a dump.
async fn load(url: &str, name: &str, dump: &Path) -> Connection {
    let mut db = Connection::open(&url.parse().unwrap(), None).await.unwrap();
    let dump = fs::read_to_string(dump).unwrap();
    if db.dialect() == Dialect::Postgres {
        db.run(&format!("DROP SCHEMA IF EXISTS {name} CASCADE; {dump}")).await.unwrap();
        return db;
    }
    // A dump drops only the tables of its release. The others would name another installation.
    let tables = format!(
        "SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE() AND LOCATE('{name}_', table_name) = 1"
    );
    for table in db.query_texts(&tables).await.unwrap().into_iter().flatten().flatten() {
        db.run(&format!("DROP TABLE {table}")).await.unwrap();
    }
    for statement in dump.split_terminator(";\n") {
        db.run(statement).await.unwrap();
    }
    db
}

/// Starts an empty node on the log of each release.
async fn continue_logs(variable: &str, dump: &str, place: &str) {
    let url = url_in(variable);
    for release in releases_with(dump) {
        load(&url, "logged", &release.join(dump)).await;
        let log = format!("{url}?{place}");
        // Since 0.8.0, a log that was loaded from a dump waits for the operator.
        let data = tempfile::tempdir().unwrap();
        let declare = ["take-over", "declare", "--moved", "--log", &log, "--secret", SECRET];
        let declared = run_dibs(&[&declare[..], &["--data", data.path().to_str().unwrap()]].concat());
        assert!(declared.status.success(), "{declared:?}");

        let flags = ["--log", &log, "--secret", SECRET, "--admin-key", ADMIN_KEY, "--partitions", "2"];
        let mut node = Server::start(&[&flags[..], &["--confirm-time", "always"]].concat());
        wait_for_exact_ledger(&node);
        node.wait_for_ledger();
        let answers = fs::read(release.join(dump).with_extension("json")).unwrap();
        expect_answers(&node, &serde_json::from_slice::<Vec<Value>>(&answers).unwrap());
        assert_eq!(claim(&node, "granted", "newcomer")["rank"], 2);
        wait_for_exact_ledger(&node);
        assert!(node.stop().success());
    }
}

/// Loads the ledgers of all releases into a server, and audits them with the logs of the same releases,
/// before and after an erasure.
async fn audit_releases(variable: &str, dump: &str, place: &str) {
    let url = url_in(variable);
    for release in releases_with(dump) {
        let mut db = load(&url, "released", &release.join(dump)).await;
        let coupons = format!("{url}?{place}")
            .parse::<DatabaseUrl>()
            .unwrap()
            .own_table("coupons")
            .quoted(db.dialect());
        let coupons_where =
            |condition| format!("SELECT campaign_id, rank_no FROM {coupons} WHERE {condition} ORDER BY 1, 2");
        let selected =
            db.query_texts(&coupons_where("user_id = '박' OR campaign_id = 'closed'")).await.unwrap();
        assert!(selected.len() >= 2, "{selected:?}");
        let folder = unpack_release(&release);
        for command in [&["audit"][..], &["erase", "--user", "박", "--campaign", "closed"], &["audit"]] {
            let output = Command::new(env!("CARGO_BIN_EXE_dibs"))
                .env_clear()
                .args(command)
                .args(["--ledger", &format!("{url}?{place}"), "--data"])
                .arg(folder.path().join("data"))
                .output()
                .unwrap();
            // An audit is incomplete until a server has written the rows of an upgraded ledger again.
            let agrees =
                String::from_utf8_lossy(&output.stdout).contains("no differences, but not everything");
            assert!(output.status.success() || agrees, "{output:?}");
        }
        assert_eq!(db.query_texts(&coupons_where("user_id LIKE 'erased:%'")).await.unwrap(), selected);
    }
}

#[tokio::test]
async fn postgres_has_the_ledgers_of_earlier_releases() {
    audit_releases("DIBS_TEST_POSTGRES", "postgres.sql", "schema=released").await;
}

#[tokio::test]
async fn mysql_has_the_ledgers_of_earlier_releases() {
    audit_releases("DIBS_TEST_MYSQL", "mysql.sql", "prefix=released_").await;
}

#[tokio::test]
async fn a_node_continues_the_logs_of_earlier_releases_in_postgres() {
    continue_logs("DIBS_TEST_POSTGRES", "log-postgres.sql", "schema=logged").await;
}

#[tokio::test]
async fn a_node_continues_the_logs_of_earlier_releases_in_mysql() {
    continue_logs("DIBS_TEST_MYSQL", "log-mysql.sql", "prefix=logged_").await;
}
