//! The relay on an SQLite file.

#[expect(dead_code, reason = "shared with the tests of the servers")]
#[path = "../checks/mod.rs"]
mod checks;

use checks::{
    Database,
    shapes::{Expected::Refused, SHAPE, Shape, every_event_arrives_once_or_the_table_is_refused},
};

async fn run(check: impl AsyncFnOnce(&Database)) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("shop.db");
    std::fs::write(&file, "").unwrap();
    let database = Database {
        url: format!("sqlite:{}", file.display()),
        create: "CREATE TABLE TABLE_ (id INTEGER PRIMARY KEY, aggregatetype TEXT, aggregateid TEXT, type TEXT, payload TEXT)",
        insert: "INSERT INTO TABLE_ (aggregatetype, aggregateid, type, payload) VALUES ('order', 'AGGREGATE', 'TYPE', \
                 'PAYLOAD')",
    };
    check(&database).await;
}

#[tokio::test]
async fn every_committed_event_arrives() {
    run(checks::every_committed_event_arrives).await;
}

#[tokio::test]
async fn events_of_one_statement_keep_their_order() {
    let random_ids = "CREATE TABLE TABLE_ (id TEXT PRIMARY KEY DEFAULT (hex(randomblob(16))), aggregatetype TEXT, \
                      aggregateid TEXT, type TEXT, payload TEXT)";
    let insert = "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 10000) INSERT INTO \
                  TABLE_ (aggregatetype, aggregateid, type, payload) SELECT 'order', 'a', n, '{}' FROM numbers";
    run(async |database| {
        let database = Database { url: database.url.clone(), create: random_ids, ..*database };
        checks::events_of_one_transaction_keep_their_order(&database, "statement", insert).await;
    })
    .await;
}

#[tokio::test]
async fn a_refused_event_blocks_only_its_aggregate() {
    run(checks::a_refused_event_blocks_only_its_aggregate).await;
}

#[tokio::test]
async fn a_refusal_of_the_broker_holds_back_the_aggregate() {
    run(checks::a_refusal_of_the_broker_holds_back_the_aggregate).await;
}

#[tokio::test]
async fn rows_with_the_same_id_lose_no_event() {
    run(async |database| checks::shared_ids::lose_no_event(&database.url, checks::shared_ids::TABLE).await)
        .await;
}

#[tokio::test]
async fn a_row_that_changes_during_its_delivery_is_sent_again() {
    run(async |database| checks::changed_rows::are_sent_again(&database.url, database.create).await).await;
}

#[tokio::test]
async fn another_relay_takes_over() {
    run(checks::another_relay_takes_over).await;
}

#[tokio::test]
async fn every_common_outbox_works_or_is_refused() {
    let insert = "INSERT INTO TABLE_ (aggregate_type, aggregate_id, event_type, payload) VALUES ('order', 'AGGREGATE', 'TYPE', \
                  'PAYLOAD')";
    let shapes = [
        Shape {
            create: "CREATE TABLE TABLE_ (id BIGINT PRIMARY KEY, aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, payload TEXT)",
            insert,
            expected: Refused("has no id"),
            ..SHAPE
        },
        Shape {
            create: "CREATE TABLE TABLE_ (id TEXT PRIMARY KEY, aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, payload TEXT)",
            insert,
            expected: Refused("has no id"),
            ..SHAPE
        },
        Shape {
            create: "CREATE TABLE TABLE_ (id INTEGER PRIMARY KEY AUTOINCREMENT, aggregate_type TEXT, aggregate_id TEXT, event_type \
                     TEXT, payload TEXT)",
            insert,
            ..SHAPE
        },
        Shape {
            create: "CREATE TABLE TABLE_ (id BLOB PRIMARY KEY DEFAULT (randomblob(16)), aggregate_type TEXT, aggregate_id TEXT, \
                     event_type TEXT, payload BLOB, created_at DATETIME DEFAULT CURRENT_TIMESTAMP)",
            insert,
            ..SHAPE
        },
        Shape {
            create: "CREATE TABLE TABLE_ (id INTEGER PRIMARY KEY, aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, payload \
                     TEXT, published BOOLEAN DEFAULT 0)",
            before: "INSERT INTO TABLE_ (published) VALUES (1)",
            insert,
            expected: Refused("does not read: published"),
            ..SHAPE
        },
        Shape {
            create: "CREATE TABLE TABLE_ (id INTEGER PRIMARY KEY, aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, payload \
                     TEXT, relayed BOOLEAN DEFAULT 0)",
            before: "INSERT INTO TABLE_ (relayed) VALUES (1)",
            insert,
            expected: Refused("does not read: relayed"),
            ..SHAPE
        },
    ];
    run(async |database| every_event_arrives_once_or_the_table_is_refused(&database.url, &shapes).await)
        .await;
}

#[tokio::test]
async fn no_cascade_deletes_an_unsent_event() {
    run(async |database| checks::shapes::no_cascade_deletes_an_unsent_event(&database.url).await).await;
}

/// SQLite uses the ids of deleted rows again if the table has no `AUTOINCREMENT`.
#[tokio::test]
async fn event_ids_are_unique_although_row_ids_are_not() {
    run(checks::event_ids_are_unique).await;
}

#[tokio::test]
async fn many_refused_events_hold_up_no_others() {
    run(checks::many_refused_events_hold_up_no_others).await;
}

#[tokio::test]
async fn relays_of_two_files_work_at_the_same_time() {
    run(async |first| {
        run(async |second| checks::two_tables_with_the_same_name(first, second).await).await;
    })
    .await;
}

#[tokio::test]
async fn marks_keep_the_guarantees() {
    run(checks::marks::keep_the_guarantees).await;
}

#[tokio::test]
async fn marks_of_each_kind_keep_the_rows() {
    run(checks::marks::of_each_kind_keep_the_rows).await;
}

#[tokio::test]
async fn marks_that_are_wrong_stop_the_relay() {
    run(checks::marks::that_are_wrong_stop_the_relay).await;
}

#[tokio::test]
async fn marks_leave_a_newer_status() {
    run(checks::marks::leave_a_newer_status).await;
}

#[tokio::test]
async fn marks_keep_a_skipped_row() {
    run(checks::marks::keep_a_skipped_row).await;
}

#[tokio::test]
async fn marks_spare_reading_old_rows() {
    run(checks::marks::spare_reading_old_rows).await;
}

#[tokio::test]
async fn unread_columns_need_a_condition_and_a_mark_or_deletion() {
    run(checks::unread::need_a_condition_and_a_mark_or_deletion).await;
}

#[tokio::test]
async fn unread_columns_may_hold_the_type() {
    run(checks::unread::may_hold_the_type).await;
}

#[tokio::test]
async fn unread_columns_do_not_include_the_order() {
    run(checks::unread::do_not_include_the_order).await;
}

#[tokio::test]
async fn unread_columns_are_checked_after_a_migration() {
    run(checks::unread::are_checked_after_a_migration).await;
}

#[tokio::test]
async fn a_topic_without_its_column_is_rejected_at_the_start() {
    run(checks::unread::a_topic_needs_its_column).await;
}
