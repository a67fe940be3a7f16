//! Ledgers on database servers that earlier releases have written.

use std::{fs, path::Path, process::Command};

use dibs_sql::{Connection, DatabaseUrl, Dialect};

/// Loads the dumps of all releases into a server, and audits them with the logs of the same releases, before and after an erasure.
async fn audit_releases(variable: &str, dump: &str, place: &str) {
    let url = std::env::var(variable).unwrap_or_else(|_| panic!("run interop/ledger, which sets {variable}"));
    let database: DatabaseUrl = url.parse().unwrap();
    let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases");
    let releases = all.read_dir().unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir());
    let mut count = 0;
    for release in releases {
        let mut db = Connection::open(&database, None).await.unwrap();
        let dump = fs::read_to_string(release.join(dump)).unwrap();
        if db.dialect() == Dialect::Postgres {
            db.run(&format!("DROP SCHEMA IF EXISTS released CASCADE; {dump}")).await.unwrap();
        } else {
            // A dump drops only the tables of its release. The others would name another installation.
            let tables = "SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE() AND LEFT(table_name, 9) = 'released_'";
            for table in db.query_texts(tables).await.unwrap().into_iter().flatten().flatten() {
                db.run(&format!("DROP TABLE {table}")).await.unwrap();
            }
            for statement in dump.split_terminator(";\n") {
                db.run(statement).await.unwrap();
            }
        }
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
        let folder = tempfile::tempdir().unwrap();
        let mut tar = Command::new("tar");
        tar.arg("-C").arg(folder.path()).arg("-xzf").arg(release.join("folders.tar.gz"));
        assert!(tar.status().unwrap().success());
        for command in [&["audit"][..], &["erase", "--user", "박", "--campaign", "closed"], &["audit"]] {
            let output = Command::new(env!("CARGO_BIN_EXE_dibs"))
                .env_clear()
                .args(command)
                .args(["--ledger", &format!("{url}?{place}"), "--data"])
                .arg(folder.path().join("data"))
                .output()
                .unwrap();
            assert!(output.status.success(), "{output:?}");
        }
        assert_eq!(db.query_texts(&coupons_where("user_id LIKE 'erased:%'")).await.unwrap(), selected);
        count += 1;
    }
    assert!(count > 0);
}

#[tokio::test]
async fn postgres_has_the_ledgers_of_earlier_releases() {
    audit_releases("DIBS_TEST_POSTGRES", "postgres.sql", "schema=released").await;
}

#[tokio::test]
async fn mysql_has_the_ledgers_of_earlier_releases() {
    audit_releases("DIBS_TEST_MYSQL", "mysql.sql", "prefix=released_").await;
}
