//! Keys of several columns.

use dibs_reconcile::{Options, Report, Side, compare, execute, repair_statements};

use super::{DATABASES, Place, numbers, options};

fn keys(report: &Report) -> Vec<String> {
    report.differences.iter().map(|difference| difference.key.to_string()).collect()
}

/// Repairs the right side. Returns the reports from before and after.
async fn repair(left: &Side, right: &Side, options: &Options) -> (Report, Report) {
    let before = compare(left, right, options, None).await.unwrap();
    let statements = repair_statements(left, right, options, &before.differences).await.unwrap();
    execute(right, None, &statements).await.unwrap();
    (before, compare(left, right, options, None).await.unwrap())
}

/// Each column alone has only 100 values, so a group must depend on both.
#[tokio::test]
async fn a_composite_key_reads_only_the_groups_that_differ() {
    let issued = Place::new("DIBS_TEST_POSTGRES", "issued");
    issued
        .run(&[
            "CREATE TABLE TABLE_ (member_id bigint, policy_id int, status text)",
            "INSERT INTO TABLE_ SELECT n / 100, n % 100, 'new' FROM generate_series(1, 9999) n",
        ])
        .await;
    for variable in ["DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"] {
        let coupons = Place::new(variable, "coupons");
        coupons.run(&[
            "CREATE TABLE TABLE_ (owner varchar(9), policy decimal(9, 2), state text, PRIMARY KEY (owner, policy))",
            &format!("INSERT INTO TABLE_ SELECT seq DIV 100, seq % 100, 'new' FROM {}", numbers(9_999)),
            "UPDATE TABLE_ SET owner = '1', policy = 111 WHERE owner = '11' AND policy = 11",
            "UPDATE TABLE_ SET state = 'used' WHERE owner = '5' AND policy = 6",
        ]).await;
        let (left, right) = (issued.table("member_id,policy_id"), coupons.table("owner,policy"));
        let (before, after) = repair(&left, &right, &options(&[("status", "state")])).await;
        assert_eq!(keys(&before), ["1,111", "11,11", "5,6"], "{variable}");
        assert!(before.read < 50, "{before:?}");
        assert_eq!(after, Report { left: 9_999, right: 9_999, ..Report::default() }, "{variable}");
        coupons.run(&["DROP TABLE TABLE_"]).await;
    }
    issued.run(&["DROP TABLE TABLE_"]).await;
}

#[tokio::test]
async fn no_value_of_a_key_runs_into_the_next_one() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("shop.db");
    let file = rusqlite::Connection::open(&path).unwrap();
    let same = "('김', '😀'), (NULL, ''), ('', NULL), (NULL, NULL)";
    file.execute_batch(&format!(
        "CREATE TABLE t (a, b); INSERT INTO t VALUES {same}, ('a,b', 'c'), ('a\u{2}b', 'c'), ('NULL', 'o''\\')"
    )).unwrap();
    let left = format!("sqlite:{}?table=t&key=a,b", path.display()).parse().unwrap();
    for variable in DATABASES {
        let right = Place::new(variable, "separators");
        let text = if variable == "DIBS_TEST_POSTGRES" { "text" } else { super::MYSQL_TEXT };
        right
            .run(&[
                &format!("CREATE TABLE TABLE_ (a {text}, b {text})"),
                &format!("INSERT INTO TABLE_ VALUES {same}, ('a', 'b,c'), ('a', 'b\u{2}c'), (NULL, 'c')"),
            ])
            .await;
        let (before, after) = repair(&left, &right.table("a,b"), &options(&[])).await;
        assert_eq!(before.differences.len(), 6, "{variable}: {before:?}");
        assert_eq!((keys(&after), after.read), (vec!["NULL,c".to_owned()], 2), "{variable}");
        right.run(&["DROP TABLE TABLE_"]).await;
    }
}

#[tokio::test]
async fn a_key_can_have_uuids_dates_and_microseconds() {
    let (uuid, visits) = ("6f9619ff8b86d011b42d00c04fc964ff", Place::new("DIBS_TEST_POSTGRES", "visits"));
    let rows = |id: &str, seconds: [u8; 2]| {
        let rows =
            seconds.map(|second| format!("({id}, '2026-07-01', '2026-07-01 00:00:0{second}.123456', true)"));
        format!("INSERT INTO TABLE_ VALUES {}", rows.join(", "))
    };
    let create = "CREATE TABLE TABLE_ (id uuid, day date, seen timestamp, paid boolean)";
    visits.run(&[create, &rows(&format!("'{uuid}'"), [1, 2])]).await;
    for (variable, columns, id) in [
        (DATABASES[0], "id text, seen timestamp(0)", format!("upper('{uuid}')")),
        (DATABASES[1], "id binary(16), seen datetime(6)", format!("X'{uuid}'")),
        (DATABASES[2], "id binary(16), seen datetime(6)", format!("X'{uuid}'")),
    ] {
        for key in ["id,day,seen,paid", "seen"] {
            let right = Place::new(variable, "typed");
            let create =
                format!("CREATE TABLE TABLE_ ({}, paid boolean)", columns.replace(',', ", day date,"));
            right.run(&[&create, &rows(&id, [2, 3])]).await;
            let (before, after) = repair(&visits.table(key), &right.table(key), &options(&[])).await;
            assert_eq!(before.differences.len(), 2, "{variable}: {key}");
            assert_eq!(after, Report { left: 2, right: 2, ..Report::default() }, "{variable}: {key}");
            right.run(&["DROP TABLE TABLE_"]).await;
        }
    }
    visits.run(&["DROP TABLE TABLE_"]).await;
}

#[tokio::test]
async fn a_row_stays_if_one_column_of_its_key_has_another_spelling() {
    let (left, right) = (Place::new(DATABASES[0], "respelled"), Place::new(DATABASES[1], "respelled"));
    let create = "CREATE TABLE TABLE_ (policy int, name varchar(9), points int)";
    left.run(&[create, "INSERT INTO TABLE_ VALUES (1, 'Kim', 0), (1, '7', 0)"]).await;
    right.run(&[create, "INSERT INTO TABLE_ VALUES (1, 'kim', 5), (2, 'kim', 6), (1, '007', 7)"]).await;
    repair(&left.table("policy,name"), &right.table("policy,name"), &options(&[])).await;
    let rows = right.run(&["SELECT GROUP_CONCAT(name, ' ', points ORDER BY points) FROM TABLE_"]).await;
    assert_eq!(rows[0][0].as_deref(), Some("Kim 5,007 7"));
    left.run(&["DROP TABLE TABLE_"]).await;
    right.run(&["DROP TABLE TABLE_"]).await;
}

/// The second check must find the row again. Otherwise the difference looks like a write in progress.
#[tokio::test]
async fn a_difference_is_reported_if_its_key_has_bits_or_json() {
    for variable in DATABASES {
        let (left, right) = (Place::new(variable, "rare"), Place::new(variable, "rare_empty"));
        let json = if variable == "DIBS_TEST_POSTGRES" { "jsonb" } else { "json" };
        let create = format!("CREATE TABLE TABLE_ (flags bit(3), choice {json})");
        left.run(&[&create, "INSERT INTO TABLE_ VALUES (b'101', '[1]')"]).await;
        right.run(&[&create]).await;
        let report =
            compare(&left.table("flags,choice"), &right.table("flags,choice"), &options(&[]), None).await;
        assert_eq!(keys(&report.unwrap()), ["5,[1]"], "{variable}");
        left.run(&["DROP TABLE TABLE_"]).await;
        right.run(&["DROP TABLE TABLE_"]).await;
    }
}
