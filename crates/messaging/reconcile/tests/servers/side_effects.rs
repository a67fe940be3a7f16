//! A repair changes no row of another table, and leaves no sequence behind.

use dibs_reconcile::{compare, execute, repair_statements};

use super::{DATABASES, Place, options};

/// Makes the table of `right` agree with `TABLE_left` in `id` and `name`. Returns the comments.
async fn repair(place: &Place, right: &Place) -> String {
    let left = Place { url: place.url.clone(), table: format!("{}left", place.table) }.table("id");
    let right = right.table("id");
    let options = options(&[("name", "name")]);
    let differences = compare(&left, &right, &options, None).await.unwrap().differences;
    let statements = repair_statements(&left, &right, &options, &differences).await.unwrap();
    execute(&right, None, &statements).await.unwrap();
    Vec::from_iter(statements.iter().filter(|statement| statement.starts_with("--")).cloned()).join("\n")
}

async fn select(place: &Place, sql: &str) -> String {
    Vec::from_iter(place.run(&[sql]).await.into_iter().flatten().flatten()).join(" ")
}

/// A place whose user can create others.
fn administered(variable: &str, name: &str) -> Place {
    let place = Place::new(variable, name);
    let admin = if variable == "DIBS_TEST_POSTGRES" { "postgres@" } else { "root@" };
    Place { url: place.url.replace("dibs@", admin), ..place }
}

/// The same table for a new user, who has its name, and can read and write only it.
async fn as_writer(admin: &Place) -> Place {
    admin.run(&["CREATE USER TABLE_", "GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE_ TO TABLE_"]).await;
    let (scheme, _) = admin.url.split_once("://").unwrap();
    let (_, server) = admin.url.split_once('@').unwrap();
    Place { url: format!("{scheme}://{}@{server}", admin.table), table: admin.table.clone() }
}

/// The members 3 and 4 are too many, and 1 and 2 have old names. Only 1 and 3 have orders.
async fn create_members(place: &Place, rules: &str) {
    place
        .run(&[
            "CREATE TABLE TABLE_left (id int, name varchar(9))",
            "INSERT INTO TABLE_left VALUES (1, 'kim'), (2, 'lee')",
            "CREATE TABLE TABLE_ (id int PRIMARY KEY, name varchar(9), UNIQUE (id, name))",
            "INSERT INTO TABLE_ VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd')",
            &format!(
                "CREATE TABLE TABLE_orders (id int, name varchar(9), FOREIGN KEY (id, name) REFERENCES TABLE_ (id, name) {rules})"
            ),
            "INSERT INTO TABLE_orders VALUES (1, 'a'), (3, 'c')",
        ])
        .await;
}

const CASCADE: &str = "ON DELETE CASCADE ON UPDATE CASCADE";
const MEMBERS: &str = "SELECT name FROM TABLE_ ORDER BY id";
const ORDERS: &str = "SELECT name FROM TABLE_orders ORDER BY id";

#[tokio::test]
async fn a_row_with_children_is_left_out() {
    for variable in DATABASES {
        for (name, rules) in
            [("cascade", CASCADE), ("nulled", "ON DELETE SET NULL ON UPDATE SET NULL"), ("plain", "")]
        {
            let place = Place::new(variable, name);
            create_members(&place, rules).await;
            let comments = repair(&place, &place).await;
            let reason = format!("rows of {}orders refer to it", place.table);
            assert_eq!(comments.matches(&reason).count(), 2, "{variable}: {comments}");
            assert_eq!(select(&place, MEMBERS).await, "a lee c", "{variable}");
            assert_eq!(select(&place, ORDERS).await, "a c", "{variable}");
        }
    }
}

#[tokio::test]
async fn children_that_the_user_cannot_see_are_kept() {
    for variable in DATABASES {
        let place = administered(variable, "hidden");
        create_members(&place, CASCADE).await;
        let writer = as_writer(&place).await;
        let comments = repair(&place, &writer).await;
        assert_eq!(comments.matches("needs SELECT").count(), 4, "{variable}: {comments}");
        assert_eq!(select(&place, MEMBERS).await, "a b c d", "{variable}");

        let readable = if variable == "DIBS_TEST_POSTGRES" { "TABLE_orders" } else { "dibs.*" };
        place.run(&[&format!("GRANT SELECT ON {readable} TO TABLE_")]).await;
        repair(&place, &writer).await;
        assert_eq!(select(&place, MEMBERS).await, "a lee c", "{variable}");

        if variable == "DIBS_TEST_POSTGRES" {
            place.run(&["ALTER TABLE TABLE_orders ENABLE ROW LEVEL SECURITY"]).await;
            assert!(repair(&place, &writer).await.contains("row-level security"));
        }
        assert_eq!(select(&place, ORDERS).await, "a c", "{variable}");
    }
}

#[tokio::test]
async fn children_of_the_table_behind_a_view_are_kept() {
    for variable in DATABASES {
        let place = Place::new(variable, "viewed");
        create_members(&place, CASCADE).await;
        place.run(&["CREATE VIEW TABLE_view AS SELECT * FROM TABLE_"]).await;
        let view = Place { url: place.url.clone(), table: format!("{}view", place.table) };
        assert!(repair(&place, &view).await.contains("behind this view"), "{variable}");
        assert_eq!(select(&place, ORDERS).await, "a c", "{variable}");
    }
}

#[tokio::test]
async fn children_of_a_partition_are_kept() {
    let place = Place::new("DIBS_TEST_POSTGRES", "parted");
    place
        .run(&[
            "CREATE TABLE TABLE_left (id int, name text)",
            "CREATE TABLE TABLE_ (id int PRIMARY KEY, name text) PARTITION BY RANGE (id)",
            "CREATE TABLE TABLE_part PARTITION OF TABLE_ DEFAULT",
            "INSERT INTO TABLE_ VALUES (1, 'a'), (2, 'b'), (3, 'c')",
            "CREATE TABLE TABLE_orders (whole int REFERENCES TABLE_ ON DELETE CASCADE, part int REFERENCES TABLE_part \
             ON DELETE CASCADE)",
            "INSERT INTO TABLE_orders VALUES (1, NULL), (NULL, 2)",
        ])
        .await;
    repair(&place, &place).await;
    assert_eq!(select(&place, MEMBERS).await, "a b");
}

#[tokio::test]
async fn a_new_row_is_inserted_before_those_that_refer_to_it() {
    for variable in DATABASES {
        let place = Place::new(variable, "referred");
        place
            .run(&[
                "CREATE TABLE TABLE_left (id int, name int)",
                "INSERT INTO TABLE_left VALUES (1, 3), (2, 4), (3, 2), (4, 5), (5, 5)",
                "CREATE TABLE TABLE_ (id int PRIMARY KEY, name int, FOREIGN KEY (name) REFERENCES TABLE_ (id))",
                "INSERT INTO TABLE_ VALUES (1, NULL)",
            ])
            .await;
        assert_eq!(repair(&place, &place).await, "", "{variable}");
        assert_eq!(select(&place, "SELECT CONCAT(name, '') FROM TABLE_ ORDER BY id").await, "3 4 2 5 5");
    }
}

#[tokio::test]
async fn a_row_is_not_inserted_without_its_required_columns() {
    for variable in DATABASES {
        let place = Place::new(variable, "required");
        create_numbered(&place, "int").await;
        let columns = "ALTER TABLE TABLE_ ADD mail varchar(9) NOT NULL, ADD points int NOT NULL DEFAULT 0";
        place.run(&[columns, "INSERT INTO TABLE_ VALUES (7, 'old', 'a@b.kr', 0)"]).await;
        assert!(repair(&place, &place).await.ends_with("Add to --columns: mail"), "{variable}");
        assert_eq!(select(&place, MEMBERS).await, "kim", "{variable}");
    }
}

/// The right table lacks the ids 7 and 40.
async fn create_numbered(place: &Place, id: &str) {
    place
        .run(&[
            "CREATE TABLE TABLE_left (id int, name varchar(9))",
            "INSERT INTO TABLE_left VALUES (7, 'kim'), (40, 'lee')",
            &format!("CREATE TABLE TABLE_ (id {id} PRIMARY KEY, name varchar(9))"),
        ])
        .await;
}

async fn next_id(place: &Place) -> String {
    place.run(&["INSERT INTO TABLE_ (name) VALUES ('next')"]).await;
    select(place, "SELECT CONCAT(id, '') FROM TABLE_ WHERE name = 'next'").await
}

#[tokio::test]
async fn a_sequence_advances_past_the_inserted_ids_and_never_goes_back() {
    let [postgres, mariadb, mysql] = DATABASES;
    let cases = [
        (postgres, "serial", "41"),
        (postgres, "int GENERATED ALWAYS AS IDENTITY (START WITH 40)", "41"),
        (postgres, "int GENERATED BY DEFAULT AS IDENTITY (START WITH 900)", "900"),
        (postgres, "int GENERATED BY DEFAULT AS IDENTITY (INCREMENT -1 MINVALUE 1 MAXVALUE 50)", "6"),
        (postgres, "int DEFAULT nextval('TABLE_ids')", "41"),
        (mariadb, "int DEFAULT (NEXT VALUE FOR TABLE_ids)", "41"),
        (mysql, "int AUTO_INCREMENT", "41"),
    ];
    for (index, (variable, id, expected)) in cases.into_iter().enumerate() {
        let place = Place::new(variable, &format!("numbered{index}"));
        if id.contains("TABLE_ids") {
            place.run(&["CREATE SEQUENCE TABLE_ids"]).await;
        }
        create_numbered(&place, id).await;
        assert_eq!(repair(&place, &place).await, "", "{id}");
        assert_eq!(next_id(&place).await, expected, "{id}");
    }
}

#[tokio::test]
async fn an_id_ahead_of_its_sequence_needs_the_privilege_to_advance_it() {
    let place = administered("DIBS_TEST_POSTGRES", "unadvanced");
    create_numbered(&place, "serial").await;
    let writer = as_writer(&place).await;
    place.run(&["GRANT USAGE ON TABLE__id_seq TO TABLE_", "SELECT setval('TABLE__id_seq', 10)"]).await;
    assert!(repair(&place, &writer).await.contains("needs UPDATE ON SEQUENCE"));
    assert_eq!(select(&place, MEMBERS).await, "kim");

    place.run(&["GRANT UPDATE ON TABLE__id_seq TO TABLE_"]).await;
    assert_eq!(repair(&place, &writer).await, "");
    assert_eq!(next_id(&place).await, "41");
}
