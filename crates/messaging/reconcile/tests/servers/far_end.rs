//! What a repair or an event leaves in its table is what was meant.

use dibs_reconcile::{ReconcileError, compare, execute, outbox_statements, repair_statements};

use super::{DATABASES, Place, options};

/// Makes `TABLE_` agree with `TABLE_left` in these columns. Also returns the number of remaining differences.
async fn repair(place: &Place, columns: &[&str]) -> (Result<usize, ReconcileError>, usize) {
    let left = Place { url: place.url.clone(), table: format!("{}left", place.table) }.table("id");
    let right = place.table("id");
    let options = options(&Vec::from_iter(columns.iter().map(|column| (*column, *column))));
    let differences = compare(&left, &right, &options, None).await.unwrap().differences;
    let statements = repair_statements(&left, &right, &options, &differences).await.unwrap();

    let result = execute(&right, None, &statements).await;
    (result, compare(&left, &right, &options, None).await.unwrap().differences.len())
}

#[tokio::test]
async fn a_compared_time_does_not_follow_the_update() {
    for variable in ["DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"] {
        let place = Place::new(variable, "stamped");
        place
            .run(&[
                "CREATE TABLE TABLE_ (id int PRIMARY KEY, amount int, changed datetime(6) DEFAULT NOW(6) ON UPDATE NOW(6), \
                 seen datetime DEFAULT NOW() ON UPDATE NOW())",
                "CREATE TABLE TABLE_left LIKE TABLE_",
                "INSERT INTO TABLE_left VALUES (1, 10, '2026-01-01', '2026-01-01')",
                "INSERT INTO TABLE_ VALUES (1, 99, '2026-01-01', '2026-01-01')",
            ])
            .await;
        let (result, remaining) = repair(&place, &["amount", "changed"]).await;
        assert_eq!((result.unwrap(), remaining), (1, 0), "{variable}");
        let unseen = place.run(&["SELECT id FROM TABLE_ WHERE seen = '2026-01-01'"]).await;
        assert!(unseen.is_empty(), "a column that is not compared follows the update");
        place.run(&["DROP TABLE TABLE_, TABLE_left"]).await;
    }
}

#[tokio::test]
async fn a_repair_that_the_table_rounds_is_rolled_back() {
    let myisam = ("DIBS_TEST_MYSQL", "ENGINE = MyISAM");
    for (variable, engine) in DATABASES.map(|variable| (variable, "")).into_iter().chain([myisam]) {
        let place = Place::new(variable, "rounded");
        place
            .run(&[
                "CREATE TABLE TABLE_left (id int, amount decimal(12, 2))",
                &format!("CREATE TABLE TABLE_ (id int, amount decimal(12, 0)) {engine}"),
                "INSERT INTO TABLE_left VALUES (1, 12.49), (2, 5), (3, 0.5)",
                "INSERT INTO TABLE_ VALUES (1, 99), (4, 4)",
            ])
            .await;
        let (result, remaining) = repair(&place, &["amount"]).await;
        let Err(ReconcileError::StillDiffers { cause, is_rolled_back }) = result else {
            panic!("{result:?}")
        };
        assert_eq!(
            cause,
            "the key 1 then has 12 instead of 12.49 in amount, and 1 more rows would still differ"
        );
        assert_eq!((is_rolled_back, remaining), if engine.is_empty() { (true, 4) } else { (false, 2) });
        place.run(&["DROP TABLE TABLE_, TABLE_left"]).await;
    }
}

#[tokio::test]
async fn a_trigger_that_undoes_a_repair_leaves_the_sequence_alone() {
    for (trigger, body, expected) in [
        ("TRIGGER t BEFORE DELETE ON TABLE_", "NULL", "the key 1 then has 1 rows instead of 0"),
        (
            "CONSTRAINT TRIGGER t AFTER INSERT ON TABLE_ INITIALLY DEFERRED",
            "UPDATE TABLE_ SET name = upper(name)",
            "the key 50 then has KIM instead of kim in name",
        ),
    ] {
        let place = Place::new("DIBS_TEST_POSTGRES", "undone");
        place
            .run(&[
                "CREATE TABLE TABLE_left AS SELECT 50 AS id, 'kim' AS name",
                "CREATE TABLE TABLE_ (id serial, name text)",
                "INSERT INTO TABLE_ (name) VALUES ('lee')",
                &format!("CREATE FUNCTION TABLE_f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {body}; RETURN NULL; END'"),
                &format!("CREATE {trigger} FOR EACH ROW EXECUTE FUNCTION TABLE_f()"),
            ])
            .await;
        let (result, remaining) = repair(&place, &["name"]).await;
        assert!(result.as_ref().is_err_and(|error| error.to_string().ends_with(expected)), "{result:?}");
        let next = place.run(&["SELECT nextval('TABLE__id_seq')"]).await.concat().pop().flatten();
        assert_eq!((remaining, next.as_deref()), (2, Some("2")));
        place.run(&["DROP TABLE TABLE_, TABLE_left", "DROP FUNCTION TABLE_f"]).await;
    }
}

#[tokio::test]
async fn an_event_has_the_local_time_of_its_table_although_the_column_has_a_default() {
    for variable in DATABASES {
        let (local, utc) = match variable {
            "DIBS_TEST_POSTGRES" => ("timestamp", "timezone('UTC', now())"),
            _ => ("datetime(6)", "UTC_TIMESTAMP(6)"),
        };
        let users = Place::new(variable, "timed");
        users
            .run(&[
                "CREATE TABLE TABLE_ (id int)",
                "CREATE TABLE TABLE_copy (id int)",
                "INSERT INTO TABLE_ VALUES (1)",
                &format!(
                    "CREATE TABLE TABLE_outbox (payload json, created_at {local} DEFAULT CURRENT_TIMESTAMP(6), \
                     due {local} DEFAULT CURRENT_TIMESTAMP(6), in_utc {local} DEFAULT ({utc}))"
                ),
            ])
            .await;
        let left = users.table_in("Asia/Seoul", "id");
        let right = Place { url: users.url.clone(), table: format!("{}copy", users.table) }.table("id");
        let options = options(&[]);
        let differences = compare(&left, &right, &options, None).await.unwrap().differences;
        let outbox = format!("{}outbox", users.table).parse().unwrap();
        let events = outbox_statements(&left, &right, &options, &outbox, &differences).await.unwrap();
        execute(&left, None, &events).await.unwrap();

        let is_ahead =
            |column| format!("{column} BETWEEN in_utc + INTERVAL '8' HOUR AND in_utc + INTERVAL '10' HOUR");
        let sql =
            format!("SELECT 1 FROM TABLE_outbox WHERE {} AND {}", is_ahead("created_at"), is_ahead("due"));
        assert_eq!(users.run(&[&sql]).await.len(), 1, "{events:?}");
        users.run(&["DROP TABLE TABLE_, TABLE_copy, TABLE_outbox"]).await;
    }
}
