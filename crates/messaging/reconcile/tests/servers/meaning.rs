//! Values are equal if they mean the same, whatever the types of their columns are.

use dibs_reconcile::{Difference, Key, compare, execute, repair_statements};

use super::{DATABASES, Place, difference, options};

/// .NET, SQL Server and iOS write UUIDs in capitals.
#[tokio::test]
async fn a_uuid_is_the_same_in_capitals() {
    for variable in DATABASES {
        let (users, points) = (Place::new("DIBS_TEST_POSTGRES", "uuid"), Place::new(variable, "capitals"));
        let rows = "('6f9619ff-8b86-d011-b42d-00c04fc964ff'), ('0000000a-0000-0000-0000-000000000000')";
        users.run(&["CREATE TABLE TABLE_ (id uuid)", &format!("INSERT INTO TABLE_ VALUES {rows}")]).await;
        points
            .run(&[
                "CREATE TABLE TABLE_ (user_id varchar(36) PRIMARY KEY, points int DEFAULT 0)",
                "INSERT INTO TABLE_ VALUES ('6F9619FF-8B86-D011-B42D-00C04FC964FF', 500)",
            ])
            .await;
        let (left, right, options) = (users.table("id"), points.table("user_id"), options(&[]));
        let missing = compare(&left, &right, &options, None).await.unwrap().differences;
        assert_eq!(missing, [difference("0000000a-0000-0000-0000-000000000000", 1, 0)], "{variable}");
        let repair = repair_statements(&left, &right, &options, &missing).await.unwrap();
        execute(&right, None, &repair).await.unwrap();
        let rows = points.run(&["SELECT CONCAT(user_id, ' ', points) FROM TABLE_ ORDER BY points"]).await;
        let rows: Vec<String> = rows.concat().into_iter().flatten().collect();
        let expected = ["0000000A-0000-0000-0000-000000000000 0", "6F9619FF-8B86-D011-B42D-00C04FC964FF 500"];
        assert_eq!(rows, expected, "{variable}");
        assert_eq!(compare(&left, &right, &options, None).await.unwrap().differences, [], "{variable}");
        users.run(&["DROP TABLE TABLE_"]).await;
        points.run(&["DROP TABLE TABLE_"]).await;
    }
}

/// Each database must find the same UUIDs as the code for files and topics.
#[tokio::test]
async fn a_text_is_a_uuid_only_in_its_usual_spellings() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("shop.db");
    let rows = "(1, '6F9619FF-8B86-D011-B42D-00C04FC964FF'), (2, '6F9619FF8B86D011B42D00C04FC964FF'), \
                (3, '6f9619ff8b86d011b42d00c04fc964ff'), (4, '6F9619ff-8b86-d011-b42d-00c04fc964ff'), \
                (5, '6F9619FF-8B86-D011-B42D-00C04FC964FG'), (6, '6F9619FF-8B86-D011-B42D0-0C04FC964FF'), \
                (7, '----19FF8B86D011B42D00C04FC964FF'), (8, 'Kim'), (9, 'kim-1'), (10, '')";
    let file = rusqlite::Connection::open(&path).unwrap();
    file.execute_batch(&format!("CREATE TABLE ids (id, text); INSERT INTO ids VALUES {rows}")).unwrap();
    let left = format!("sqlite:{}?table=ids&key=id", path.display()).parse().unwrap();
    for variable in DATABASES {
        let right = Place::new(variable, "spellings");
        let table = "CREATE TABLE TABLE_ (id int, text varchar(36))";
        right.run(&[table, &format!("INSERT INTO TABLE_ VALUES {rows}")]).await;
        let report = compare(&left, &right.table("id"), &options(&[("text", "text")]), None).await.unwrap();
        assert_eq!(report.differences, [], "{variable}");
        right.run(&["DROP TABLE TABLE_"]).await;
    }
}

#[tokio::test]
async fn json_is_equal_in_another_order() {
    let (left, right) = (Place::new("DIBS_TEST_POSTGRES", "json"), Place::new("DIBS_TEST_POSTGRES", "jsonb"));
    let insert = r#"INSERT INTO TABLE_ VALUES (1, '{"b":1,"a": 2}'), (2, '{"a":1}')"#;
    left.run(&["CREATE TABLE TABLE_ (id int, data json)", insert]).await;
    right.run(&["CREATE TABLE TABLE_ (id int, data jsonb)", &insert.replace(r#""a":1"#, r#""a":3"#)]).await;
    let report = compare(&left.table("id"), &right.table("id"), &options(&[("data", "data")]), None).await;
    assert_eq!(report.unwrap().differences, [difference("2", 1, 1)]);
    left.run(&["DROP TABLE TABLE_"]).await;
    right.run(&["DROP TABLE TABLE_"]).await;
}

/// Korea had daylight saving time in 1988.
#[tokio::test]
async fn a_local_time_is_compared_with_a_moment_in_its_zone() {
    for variable in DATABASES {
        let (users, members) = (Place::new("DIBS_TEST_POSTGRES", "moment"), Place::new(variable, "local"));
        users
            .run(&[
                "CREATE TABLE TABLE_ (id int, joined timestamptz, born date)",
                "INSERT INTO TABLE_ VALUES (1, '2026-03-01 12:00+09', '1990-01-01'), (2, '1988-07-01 12:00+10', NULL), \
                 (3, '9999-12-31 23:59:59+09', NULL), (4, '2026-03-01 12:00+09', NULL)",
            ])
            .await;
        let local = if variable == "DIBS_TEST_POSTGRES" { "timestamp" } else { "datetime" };
        members
            .run(&[
                &format!("CREATE TABLE TABLE_ (id int, joined {local}, born date)"),
                "INSERT INTO TABLE_ VALUES (1, '2026-03-01 12:00', '1990-01-01'), (2, '1988-07-01 12:00', NULL), \
                 (3, '9999-12-31 23:59:59', NULL), (4, '2026-03-01 13:00', NULL)",
            ])
            .await;
        let (left, options) = (users.table("id"), options(&[("joined", "joined"), ("born", "born")]));
        // The server is in UTC, which nobody has confirmed. So a repair writes no times.
        let differences = compare(&left, &members.table("id"), &options, None).await.unwrap().differences;
        assert_eq!(differences.len(), 4, "{variable}");
        let repair = repair_statements(&left, &members.table("id"), &options, &differences).await.unwrap();
        assert!(repair.iter().all(|line| line.starts_with("--")), "{repair:?}");
        let right = members.table_in("Asia/Seoul", "id");
        let differences = compare(&left, &right, &options, None).await.unwrap().differences;
        assert_eq!(differences, [difference("4", 1, 1)], "{variable}");
        let repair = repair_statements(&left, &right, &options, &differences).await.unwrap();
        execute(&right, None, &repair).await.unwrap();
        let right = members.table_in("+09:00", "id");
        let differences = compare(&left, &right, &options, None).await.unwrap().differences;
        assert_eq!(differences, [difference("2", 1, 1)], "{variable}: {repair:?}");
        users.run(&["DROP TABLE TABLE_"]).await;
        members.run(&["DROP TABLE TABLE_"]).await;
    }
}

/// PostgreSQL itself reads local times in its zone. Applications can write others, so no repair relies on it.
#[tokio::test]
async fn the_zone_of_a_database_is_enough_to_compare() {
    let (users, members) =
        (Place::new("DIBS_TEST_POSTGRES", "set"), Place::new("DIBS_TEST_POSTGRES", "unset"));
    users
        .run(&[
            "CREATE TABLE TABLE_ (id int, joined timestamptz)",
            "INSERT INTO TABLE_ VALUES (1, '2026-03-01 12:00+09'), (2, '2026-03-01 12:00+09')",
        ])
        .await;
    members
        .run(&[
            "CREATE TABLE TABLE_ (id int, joined timestamp)",
            "INSERT INTO TABLE_ VALUES (1, '2026-03-01 12:00'), (2, '2026-03-01 13:00')",
        ])
        .await;
    let (left, options) = (users.table("id"), options(&[("joined", "joined")]));
    let right = format!("{}?table={}&key=id&options=-ctimezone%3DAsia%2FSeoul", members.url, members.table);
    let right = right.parse().unwrap();
    let differences = compare(&left, &right, &options, None).await.unwrap().differences;
    assert_eq!(differences, [difference("2", 1, 1)]);
    let repair = repair_statements(&left, &right, &options, &differences).await.unwrap();
    assert!(repair[0].starts_with("--") && repair[0].contains("zone=Asia/Seoul"), "{repair:?}");
    users.run(&["DROP TABLE TABLE_"]).await;
    members.run(&["DROP TABLE TABLE_"]).await;
}

/// Pairs of types with equal values: PostgreSQL's and MySQL's.
const EQUAL: [(&str, &str, &str, &str); 18] = [
    ("jsonb", r#"'{"b":1,"aa":[1.0, "x"],"c":null}'"#, "json", r#"'{"aa": [1, "x"], "c" : null, "b":1}'"#),
    ("json", r#"'{"b":"\u0000","a":1}'"#, "json", r#"'{"a": 1, "b": "\\u0000"}'"#),
    ("numeric(10, 3)", "1.500", "decimal(10, 1)", "1.5"),
    ("numeric(20)", "18446744073709551615", "bigint unsigned", "18446744073709551615"),
    ("numeric(10, 3)", "1.5", "varchar(9)", "'1.500'"),
    ("character(9)", "'kim'", "varchar(9)", "'kim'"),
    ("text", "'kim'", "char(9)", "'kim'"),
    ("boolean", "true", "tinyint(1)", "1"),
    ("boolean", "true", "varchar(9)", "'Y'"),
    ("bytea", r"'\x6b696d'", "varchar(9)", "'kim'"),
    ("bytea", r"'\xff00'", "varbinary(9)", "X'ff00'"),
    ("real", "16777216", "float", "16777216"),
    ("double precision", "0.00001", "double", "0.00001"),
    ("timestamptz", "'2026-03-01 12:00+09'", "varchar(40)", "'2026-03-01T03:00:00Z'"),
    ("timestamptz", "'2026-03-01 03:00:00.7+00'", "timestamp NULL", "'2026-03-01 03:00:00.7'"),
    ("inet", "'10.0.0.1'", "varchar(40)", "'10.0.0.1'"),
    ("text[]", "'{a,b}'", "json", "'[\"a\",\"b\"]'"),
    ("bit(8)", "b'00000101'", "bit(8)", "b'101'"),
];

#[tokio::test]
async fn equal_values_are_equal_in_other_types() {
    for variable in ["DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"] {
        let (left, right) = (Place::new("DIBS_TEST_POSTGRES", "equal"), Place::new(variable, "equal"));
        let columns = |place: fn(&(&str, &str, &str, &str)) -> String| {
            EQUAL.iter().map(place).collect::<Vec<_>>().join(", ")
        };
        let types = EQUAL.iter().enumerate();
        let (left_types, right_types): (Vec<_>, Vec<_>) =
            types.map(|(n, (left, _, right, _))| (format!("c{n} {left}"), format!("c{n} {right}"))).unzip();
        left.run(&[
            &format!("CREATE TABLE TABLE_ (id int, {})", left_types.join(", ")),
            &format!("INSERT INTO TABLE_ VALUES (1, {})", columns(|(_, value, ..)| (*value).to_owned())),
        ])
        .await;
        right
            .run(&[
                &format!("CREATE TABLE TABLE_ (id int, {})", right_types.join(", ")),
                &format!("INSERT INTO TABLE_ VALUES (1, {})", columns(|(.., value)| (*value).to_owned())),
            ])
            .await;
        for (n, (left_type, _, right_type, _)) in EQUAL.iter().enumerate() {
            let column = format!("c{n}");
            let options = options(&[(&column, &column)]);
            for (a, b) in [(&left, &right), (&right, &left)] {
                let report = compare(&a.table("id"), &b.table("id"), &options, None).await;
                let differences =
                    report.unwrap_or_else(|e| panic!("{variable}, {left_type}: {e}")).differences;
                assert_eq!(differences, [], "{variable}: {left_type}, {right_type}");
            }
        }
        // A key of each type is found again by its text.
        for column in ["c3", "c5", "c10", "c15"] {
            left.run(&["INSERT INTO TABLE_ (id) VALUES (2)"]).await;
            let report =
                compare(&left.table(column), &right.table(column), &options(&[("id", "id")]), None).await;
            let missing = Difference { key: Key(vec![None]), left: 1, right: 0 };
            assert_eq!(report.unwrap().differences, [missing], "{variable}: {column}");
            left.run(&["DELETE FROM TABLE_ WHERE id = 2"]).await;
        }
        left.run(&["DROP TABLE TABLE_"]).await;
        right.run(&["DROP TABLE TABLE_"]).await;
    }
}

#[tokio::test]
async fn special_times_are_values_of_their_own() {
    let left = Place::new("DIBS_TEST_POSTGRES", "infinity");
    left.run(&[
        "CREATE TABLE TABLE_ (id int, until timestamptz)",
        "INSERT INTO TABLE_ VALUES (1, 'infinity'), (2, '-infinity'), (3, NULL)",
    ])
    .await;
    let options = options(&[("until", "until")]);
    assert_eq!(compare(&left.table("id"), &left.table("id"), &options, None).await.unwrap().differences, []);
    for variable in ["DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"] {
        let right = Place::new(variable, "zero");
        right
            .run(&[
                "CREATE TABLE TABLE_ (id int, until datetime)",
                "INSERT INTO TABLE_ VALUES (1, '9999-12-31'), (2, '0000-00-00'), (3, '0000-00-00')",
            ])
            .await;
        let (left, right_side) = (left.table("id"), right.table_in("UTC", "id"));
        let differences = compare(&left, &right_side, &options, None).await.unwrap().differences;
        assert_eq!(differences, ["1", "2", "3"].map(|key| difference(key, 1, 1)), "{variable}");
        // MySQL has no infinity, and PostgreSQL no zero date.
        let repair = repair_statements(&left, &right_side, &options, &differences).await.unwrap();
        assert!(repair[0].starts_with("--") && repair[1].starts_with("--"), "{repair:?}");
        assert!(repair[2].ends_with("SET `until` = NULL WHERE `id` = 3;"), "{repair:?}");
        let repair = repair_statements(&right_side, &left, &options, &differences).await.unwrap();
        assert!(repair[2].starts_with("--"), "{repair:?}");
        right.run(&["DROP TABLE TABLE_"]).await;
    }
    left.run(&["DROP TABLE TABLE_"]).await;
}
