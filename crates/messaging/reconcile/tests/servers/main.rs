//! Compares and repairs tables in PostgreSQL, MariaDB and MySQL. `interop/ledger` starts the servers and sets
//! the variables.

mod composite;
mod far_end;
mod meaning;
mod repair;
mod side_effects;

use std::time::Duration;

use dibs_reconcile::{
    Difference, Options, Report, Side, compare, execute, outbox_statements, repair_statements,
};
use dibs_sql::{Connection, TextRow};

const DATABASES: [&str; 3] = ["DIBS_TEST_POSTGRES", "DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"];

/// A table for this test only.
struct Place {
    url: String,
    table: String,
}

impl Place {
    fn new(variable: &str, name: &str) -> Place {
        let url =
            std::env::var(variable).unwrap_or_else(|_| panic!("run interop/ledger, which sets {variable}"));
        Place { url, table: format!("{name}_{}", std::process::id()) }
    }

    /// Runs statements on the table, which they call `TABLE_`. Returns the rows of the last one.
    async fn run(&self, statements: &[&str]) -> Vec<TextRow> {
        let mut connection = Connection::open(&self.url.parse().unwrap(), None).await.unwrap();
        let mut rows = Vec::new();
        for sql in statements {
            rows = connection.query_texts(&sql.replace("TABLE_", &self.table)).await.unwrap();
        }
        rows
    }

    fn table(&self, key: &str) -> Side {
        format!("{}?table={}&key={key}", self.url, self.table).parse().unwrap()
    }

    /// The table, with the zone of its local times.
    fn table_in(&self, zone: &str, key: &str) -> Side {
        format!("{}?table={}&key={key}&zone={zone}", self.url, self.table).parse().unwrap()
    }
}

fn options(columns: &[(&str, &str)]) -> Options {
    let columns = columns.iter().map(|(left, right)| ((*left).to_owned(), (*right).to_owned())).collect();
    Options { columns, settle: Duration::from_millis(1), allow_mass_delete: true, ..Options::default() }
}

fn difference(key: &str, left: usize, right: usize) -> Difference {
    Difference { key: key.into(), left, right }
}

/// A table with the numbers from 1 to `last`, in MariaDB and MySQL.
fn numbers(last: usize) -> String {
    format!(
        "JSON_TABLE(CONCAT('[0', REPEAT(',0', {last} - 1), ']'), '$[*]' COLUMNS (seq FOR ORDINALITY)) numbers"
    )
}

#[tokio::test]
async fn the_rows_that_differ_between_two_databases_are_found() {
    for variable in ["DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"] {
        check_differences(&Place::new("DIBS_TEST_POSTGRES", "users"), &Place::new(variable, "points")).await;
    }
}

async fn check_differences(users: &Place, points: &Place) {
    users
        .run(&[
            "CREATE TABLE TABLE_ (id bigint, name text, balance numeric(12, 4), joined timestamptz, active boolean)",
            "INSERT INTO TABLE_ SELECT n, '김 ' || n, n / 4.0, '2026-07-01 00:00:00.5+00'::timestamptz + n * interval '1 s', \
             n % 2 = 0 FROM generate_series(1, 20000) n",
            "INSERT INTO TABLE_ VALUES (20001, NULL, NULL, NULL, NULL)",
        ])
        .await;
    points
        .run(&[
            "CREATE TABLE TABLE_ (user_id BIGINT, name VARCHAR(40) CHARACTER SET utf8mb4, amount DECIMAL(20, 2), \
             joined DATETIME(3), active TINYINT(1))",
            &format!(
                "INSERT INTO TABLE_ SELECT seq, CONCAT('김 ', seq), seq / 4.0, \
                 DATE_ADD('2026-07-01 00:00:00.500', INTERVAL seq SECOND), seq % 2 = 0 FROM {}",
                numbers(20_000)
            ),
            "INSERT INTO TABLE_ VALUES (20001, NULL, NULL, NULL, NULL)",
        ])
        .await;
    let (left, right) = (users.table("id"), points.table_in("UTC", "user_id"));
    let all = options(&[("name", "name"), ("balance", "amount"), ("joined", "joined"), ("active", "active")]);
    let equal = Report { left: 20_001, right: 20_001, ..Report::default() };
    assert_eq!(compare(&left, &right, &all, None).await.unwrap(), equal);

    points
        .run(&[
            "DELETE FROM TABLE_ WHERE user_id = 77",
            "INSERT INTO TABLE_ (user_id) VALUES (900000)",
            "INSERT INTO TABLE_ SELECT * FROM TABLE_ WHERE user_id = 5",
            "UPDATE TABLE_ SET amount = amount + 0.01 WHERE user_id = 9",
        ])
        .await;
    let by_key = compare(&left, &right, &options(&[]), None).await.unwrap();
    let keys = [difference("5", 1, 2), difference("77", 1, 0), difference("900000", 0, 1)];
    assert_eq!((by_key.left, by_key.right, &by_key.differences[..]), (20_001, 20_002, &keys[..]));
    assert!(by_key.read < 200, "{} rows were read", by_key.read);
    let with_columns = compare(&left, &right, &all, None).await.unwrap();
    assert!(with_columns.differences.contains(&difference("9", 1, 1)), "{:?}", with_columns.differences);
    assert_eq!(with_columns.differences.len(), 4);

    let repair = repair_statements(&left, &right, &all, &with_columns.differences).await.unwrap();
    assert_eq!(execute(&right, None, &repair).await.unwrap(), 3, "{repair:?}");
    // A person must decide which of two equal rows is wrong.
    let rest = compare(&left, &right, &all, None).await.unwrap().differences;
    assert_eq!(rest, [difference("5", 1, 2)]);

    let error = compare(&left, &points.table("id"), &options(&[]), None).await.unwrap_err().to_string();
    assert!(error.contains("no column id") && error.contains("user_id"), "{error}");
    users.run(&["DROP TABLE TABLE_"]).await;
    points.run(&["DROP TABLE TABLE_"]).await;
}

/// MySQL takes strings in other cases for equal. PostgreSQL does not.
#[tokio::test]
async fn a_repair_changes_only_the_exact_key() {
    for variable in ["DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"] {
        let (users, points) =
            (Place::new("DIBS_TEST_POSTGRES", "spelling"), Place::new(variable, "spelling"));
        users
            .run(&["CREATE TABLE TABLE_ (name text)", "INSERT INTO TABLE_ VALUES ('KIM'), ('Lee'), ('park')"])
            .await;
        points
            .run(&[
                "CREATE TABLE TABLE_ (name varchar(40), lee varchar(40) AS (IF(name LIKE 'lee', name, NULL)) UNIQUE) \
                 CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci",
                "INSERT INTO TABLE_ (name) VALUES ('KIM'), ('kim'), ('lee'), ('park'), ('park ')",
            ])
            .await;
        let (left, right) = (users.table("name"), points.table("name"));
        let differences = compare(&left, &right, &options(&[]), None).await.unwrap().differences;
        let expected = [("Lee", 1, 0), ("kim", 0, 1), ("lee", 0, 1), ("park ", 0, 1)];
        assert_eq!(
            differences,
            expected.map(|(key, left, right)| difference(key, left, right)),
            "{variable}"
        );
        let repair = repair_statements(&left, &right, &options(&[]), &differences).await.unwrap();
        execute(&right, None, &repair).await.unwrap();
        let names = points.run(&["SELECT name FROM TABLE_ ORDER BY name"]).await;
        let names: Vec<String> = names.concat().into_iter().flatten().collect();
        assert_eq!(names, ["KIM", "Lee", "park"], "{variable}: {repair:?}");
        users.run(&["DROP TABLE TABLE_"]).await;
        points.run(&["DROP TABLE TABLE_"]).await;
    }
}

/// Hibernate stores booleans and UUIDs in MySQL as `bit(1)` and `binary(16)`.
#[tokio::test]
async fn the_column_types_of_hibernate_are_compared_by_their_values() {
    for variable in ["DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"] {
        let (users, members) =
            (Place::new("DIBS_TEST_POSTGRES", "hibernate"), Place::new(variable, "hibernate"));
        let rows = "('00000000-0000-0000-0000-00000000000a', true, '\\x00ff'), \
                    ('ffffffff-ffff-ffff-ffff-ffffffffffff', false, NULL)";
        users
            .run(&[
                "CREATE TABLE TABLE_ (id uuid PRIMARY KEY, active boolean, photo bytea, grade text DEFAULT '금')",
                &format!("INSERT INTO TABLE_ VALUES {rows}"),
            ])
            .await;
        members
            .run(&[
                "CREATE TABLE TABLE_ (id binary(16) PRIMARY KEY, active bit(1), photo blob, grade varbinary(9) DEFAULT '금')",
                "INSERT INTO TABLE_ VALUES (X'0000000000000000000000000000000A', b'1', X'00FF', '금')",
            ])
            .await;
        let (left, right) = (users.table("id"), members.table("id"));
        let options = options(&["active", "photo", "grade"].map(|column| (column, column)));
        let missing = compare(&left, &right, &options, None).await.unwrap().differences;
        assert_eq!(missing, [difference("ffffffff-ffff-ffff-ffff-ffffffffffff", 1, 0)], "{variable}");
        let repair = repair_statements(&left, &right, &options, &missing).await.unwrap();
        assert_eq!(execute(&right, None, &repair).await.unwrap(), 1, "{repair:?}");
        members.run(&["UPDATE TABLE_ SET active = b'0'"]).await;
        let changed = compare(&right, &left, &options, None).await.unwrap().differences;
        assert_eq!(changed, [difference("00000000-0000-0000-0000-00000000000a", 1, 1)], "{variable}");
        members.run(&["CREATE TABLE TABLE__outbox (id char(36), aggregatetype varchar(99), aggregateid varchar(99), type varchar(99), payload json)"]).await;
        let target = format!("{}_outbox", members.table).parse().unwrap();
        let events = outbox_statements(&right, &left, &options, &target, &changed).await.unwrap();
        assert_eq!(execute(&right, None, &events).await.unwrap(), 1, "{events:?}");
        let sent = members.run(&["SELECT aggregateid, JSON_UNQUOTE(JSON_EXTRACT(payload, '$.id')), \
                                  JSON_EXTRACT(payload, '$.active'), JSON_UNQUOTE(JSON_EXTRACT(payload, '$.photo')) \
                                  FROM TABLE__outbox"]).await;
        let sent: Vec<String> = sent.concat().into_iter().flatten().collect();
        let id = "00000000-0000-0000-0000-00000000000a";
        assert_eq!(sent, [id, id, "0", "00ff"], "{variable}");

        let repair = repair_statements(&left, &right, &options, &changed).await.unwrap();
        assert_eq!(execute(&right, None, &repair).await.unwrap(), 1, "{repair:?}");
        assert_eq!(compare(&left, &right, &options, None).await.unwrap().differences, [], "{variable}");
        users.run(&["DROP TABLE TABLE_"]).await;
        members.run(&["DROP TABLE TABLE_, TABLE__outbox"]).await;
    }
}

const MYSQL_TIME: &str = "DATE_ADD('2026-07-01 00:00:00.500', INTERVAL seq SECOND)";
const MYSQL_TEXT: &str = "varchar(40) CHARACTER SET utf8mb4";

/// SQLite has no hash function, so Dibs computes the hashes of the databases itself.
#[tokio::test]
async fn a_file_has_the_same_hashes_as_a_database() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("shop.db");
    let file = rusqlite::Connection::open(&path).unwrap();
    file.execute_batch(
        "CREATE TABLE users (id, name, balance, joined);
         WITH RECURSIVE n(n) AS (SELECT -50 UNION ALL SELECT n + 1 FROM n WHERE n < 5000)
         INSERT INTO users SELECT n, '김@' || n, n / 4.0, 1782864000500 + n * 1000 FROM n;
         INSERT INTO users VALUES (6000, NULL, NULL, NULL), (9223372036854775807, 'last', 1, 0);",
    )
    .unwrap();
    let left: Side = format!("sqlite:{}?table=users&key=id", path.display()).parse().unwrap();
    let from_minus_50 =
        format!("(SELECT CAST(seq AS SIGNED) - 51 AS seq FROM {}) from_minus_50", numbers(5_051));
    for (variable, rows, time, text) in [
        (
            "DIBS_TEST_POSTGRES",
            "generate_series(-50, 5000) seq",
            "'2026-07-01 00:00:00.5+00'::timestamptz + seq * interval '1 s'",
            "text",
        ),
        ("DIBS_TEST_MARIADB", &from_minus_50, MYSQL_TIME, MYSQL_TEXT),
        ("DIBS_TEST_MYSQL", &from_minus_50, MYSQL_TIME, MYSQL_TEXT),
    ] {
        let right = Place::new(variable, "file");
        right
            .run(&[
                &format!("CREATE TABLE TABLE_ (id bigint, name {text}, balance decimal(12, 4), joined timestamp(3) NULL)"),
                &format!("INSERT INTO TABLE_ SELECT seq, CONCAT('김@', seq), seq / 4.0, {time} FROM {rows}"),
                "INSERT INTO TABLE_ VALUES (6000, NULL, NULL, NULL)",
                "INSERT INTO TABLE_ VALUES (9223372036854775807, 'last', 1, NULL)",
            ])
            .await;
        for columns in
            [&[][..], &[("name", "name")], &[("name", "name"), ("balance", "balance"), ("joined", "joined")]]
        {
            let report = compare(&left, &right.table("id"), &options(columns), None).await.unwrap();
            let last = difference("9223372036854775807", 1, 1);
            let expected = if columns.contains(&("joined", "joined")) { vec![last] } else { vec![] };
            assert_eq!(
                (report.left, report.right, report.differences),
                (5_053, 5_053, expected),
                "{variable}"
            );
        }
        let by_name: Side = format!("sqlite:{}?table=users&key=name", path.display()).parse().unwrap();
        let report = compare(&by_name, &right.table("name"), &options(&[]), None).await.unwrap();
        assert_eq!((report.left, report.differences), (5_053, vec![]), "{variable}");
        // The databases have no text among their ids, and PostgreSQL refuses to look for it.
        file.execute_batch("INSERT INTO users (id) VALUES ('none')").unwrap();
        let report = compare(&left, &right.table("id"), &options(&[]), None).await.unwrap();
        assert_eq!(report.differences, [difference("none", 1, 0)], "{variable}");
        let repair = repair_statements(&left, &right.table("id"), &options(&[]), &report.differences).await;
        assert!(repair.unwrap()[0].contains("= none: this cannot be a key"), "{variable}");
        file.execute_batch("DELETE FROM users WHERE id = 'none'").unwrap();
        right.run(&["DROP TABLE TABLE_"]).await;
    }
}

/// A difference stays in the report until it is repaired, although nobody changes its rows.
#[tokio::test]
async fn later_comparisons_read_only_changed_rows() {
    for variable in ["DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"] {
        check_changed_rows(&Place::new("DIBS_TEST_POSTGRES", "since"), &Place::new(variable, "since")).await;
    }
}

async fn check_changed_rows(users: &Place, points: &Place) {
    let columns = "(id bigint PRIMARY KEY, name varchar(40), changed timestamp(3) NULL)";
    users
        .run(&[
            &format!("CREATE TABLE TABLE_ {columns}"),
            "INSERT INTO TABLE_ SELECT n, 'old', '2026-07-01 00:00:00+00' FROM generate_series(1, 5000) n",
        ])
        .await;
    points
        .run(&[
            &format!("CREATE TABLE TABLE_ {columns}"),
            &format!(
                "INSERT INTO TABLE_ SELECT seq, 'old', '2026-07-01 00:00:00' FROM {} WHERE seq <> 7",
                numbers(5_000)
            ),
        ])
        .await;
    let (left, right) = (users.table("id"), points.table("id"));
    let since = Some(("changed".to_owned(), "changed".to_owned()));
    let options = Options { since, ..options(&[("name", "name")]) };
    let first = compare(&left, &right, &options, None).await.unwrap();
    assert_eq!(
        (first.left, first.is_partial, &first.differences[..]),
        (5_000, false, &[difference("7", 1, 0)][..])
    );

    users
        .run(&["UPDATE TABLE_ SET name = 'new', changed = '2026-07-02 00:00:00+00' WHERE id IN (8, 9)"])
        .await;
    points.run(&["UPDATE TABLE_ SET name = 'new', changed = '2026-07-02 00:00:00' WHERE id = 8"]).await;
    users.run(&["UPDATE TABLE_ SET changed = '2026-07-01 12:00:00+00' WHERE changed < '2026-07-02 00:00:00+00' AND id = 10"]).await;
    let second = compare(&left, &right, &options, first.progress.as_ref()).await.unwrap();
    assert!(second.is_partial && second.left >= 4, "{second:?}");
    assert_eq!(second.differences, [difference("7", 1, 0), difference("9", 1, 1)]);

    let repair = repair_statements(&left, &right, &options, &second.differences).await.unwrap();
    assert_eq!(execute(&right, None, &repair).await.unwrap(), 2);
    let third = compare(&left, &right, &options, second.progress.as_ref()).await.unwrap();
    assert!(third.is_partial && third.left < 10 && third.differences.is_empty(), "{third:?}");
    users.run(&["DROP TABLE TABLE_"]).await;
    points.run(&["DROP TABLE TABLE_"]).await;
}

#[tokio::test]
async fn missing_rows_are_sent_again_through_an_outbox() {
    let kinds = "aggregatetype varchar(99), aggregateid varchar(99), type varchar(99)";
    for (variable, kinds) in [
        ("DIBS_TEST_POSTGRES", format!("id uuid, {kinds}, payload jsonb")),
        ("DIBS_TEST_MARIADB", format!("id char(36), {kinds}, payload json")),
        ("DIBS_TEST_MYSQL", format!("id char(36), {kinds}, payload json")),
    ] {
        let (users, points) = (Place::new(variable, "sent"), Place::new("DIBS_TEST_POSTGRES", "received"));
        let outbox = Place::new(variable, "outbox");
        outbox.run(&[&format!("CREATE TABLE TABLE_ ({kinds})")]).await;
        let rows = "INSERT INTO TABLE_ VALUES ('kim@x', 1), ('o''neil?', 2), ('lee', 3)";
        users.run(&["CREATE TABLE TABLE_ (name varchar(40), age bigint)", rows]).await;
        points
            .run(&["CREATE TABLE TABLE_ (name varchar(40))", "INSERT INTO TABLE_ VALUES ('lee'), ('han')"])
            .await;
        let (left, right, options) = (users.table("name"), points.table("name"), options(&[]));
        let differences = compare(&left, &right, &options, None).await.unwrap().differences;
        assert_eq!(differences.len(), 3);
        let target = format!("{}?aggregatetype=user&type=UserCreated", outbox.table).parse().unwrap();
        let events = outbox_statements(&left, &right, &options, &target, &differences).await.unwrap();
        assert_eq!(execute(&left, None, &events).await.unwrap(), 2, "{events:?}");
        let text = if variable == "DIBS_TEST_POSTGRES" { "payload::text" } else { "payload" };
        let sql = format!("SELECT aggregatetype, type, aggregateid, {text} FROM TABLE_ ORDER BY aggregateid");
        let sent = outbox.run(&[&sql]).await;
        let sent: Vec<String> =
            sent.into_iter().map(|row| row.into_iter().flatten().collect::<Vec<_>>().join(" ")).collect();
        let expected = [
            r#"user UserCreated kim@x {"age": 1, "name": "kim@x"}"#,
            r#"user UserCreated o'neil? {"age": 2, "name": "o'neil?"}"#,
        ];
        let expected_maria = [
            r#"user UserCreated kim@x {"name": "kim@x", "age": 1}"#,
            r#"user UserCreated o'neil? {"name": "o'neil?", "age": 2}"#,
        ];
        assert!(sent == expected || sent == expected_maria, "{sent:?}");
        users.run(&["DROP TABLE TABLE_"]).await;
        points.run(&["DROP TABLE TABLE_"]).await;
        outbox.run(&["DROP TABLE TABLE_"]).await;
    }
}
