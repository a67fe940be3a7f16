//! The relay on PostgreSQL, MariaDB and MySQL. `interop/ledger` starts the servers and sets the variables.

mod checks;

use checks::{
    Database,
    shapes::{Expected::Refused, SHAPE, Shape, every_event_arrives_once_or_the_table_is_refused},
};

fn url(variable: &str) -> String {
    std::env::var(variable).unwrap_or_else(|_| panic!("run interop/ledger, which sets {variable}"))
}

/// The table that Debezium's documentation creates, with a time.
fn postgres() -> Database {
    Database {
        url: url("DIBS_TEST_POSTGRES"),
        create: "CREATE TABLE TABLE_ (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), aggregatetype varchar(255) NOT NULL, \
                 aggregateid varchar(255) NOT NULL, type varchar(255) NOT NULL, payload jsonb, created_at timestamptz \
                 NOT NULL DEFAULT now())",
        insert: "INSERT INTO TABLE_ (aggregatetype, aggregateid, type, payload) VALUES ('order', 'AGGREGATE', 'TYPE', \
                 'PAYLOAD')",
    }
}

/// The order of these ids is not the order of their strings.
fn postgres_with_numbers() -> Database {
    Database {
        create: "CREATE TABLE TABLE_ (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, aggregatetype text, aggregateid text, \
                 type text, payload json)",
        ..postgres()
    }
}

fn mariadb() -> Database {
    Database {
        url: url("DIBS_TEST_MARIADB"),
        create: "CREATE TABLE TABLE_ (id BIGINT AUTO_INCREMENT PRIMARY KEY, aggregatetype VARCHAR(255) NOT NULL, \
                 aggregateid VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL, payload JSON)",
        insert: "INSERT INTO TABLE_ (aggregatetype, aggregateid, type, payload) VALUES ('order', 'AGGREGATE', 'TYPE', \
                 'PAYLOAD')",
    }
}

fn mysql() -> Database {
    Database { url: url("DIBS_TEST_MYSQL"), ..mariadb() }
}

/// Hibernate stores UUIDs in MySQL as 16 bytes.
fn mysql_of_hibernate() -> Database {
    Database {
        create: "CREATE TABLE TABLE_ (id BINARY(16) PRIMARY KEY, created_at DATETIME(6), aggregatetype VARCHAR(255), aggregateid \
                 BINARY(16), type VARCHAR(255), payload LONGTEXT)",
        insert: "INSERT INTO TABLE_ VALUES (UNHEX(REPLACE(UUID(), '-', '')), NOW(6), 'order', \
                 UNHEX(REPLACE('AGGREGATE', '-', '')), 'TYPE', 'PAYLOAD')",
        ..mysql()
    }
}

#[tokio::test]
async fn every_committed_event_arrives() {
    checks::every_committed_event_arrives(&postgres()).await;
    checks::every_committed_event_arrives(&postgres_with_numbers()).await;
    checks::every_committed_event_arrives(&mariadb()).await;
    checks::every_committed_event_arrives(&mysql()).await;
}

#[tokio::test]
async fn an_open_transaction_holds_up_no_other_event() {
    let partitioned = "CREATE TABLE TABLE_ (id BIGINT AUTO_INCREMENT, shard INT DEFAULT 0, aggregatetype TEXT, aggregateid TEXT, \
                       type TEXT, payload JSON, PRIMARY KEY (id, shard)) PARTITION BY HASH (shard) PARTITIONS 2";
    let second_key = "CREATE TABLE TABLE_ (position BIGINT AUTO_INCREMENT PRIMARY KEY, id CHAR(36) NOT NULL DEFAULT (UUID()), \
                      aggregatetype TEXT, aggregateid TEXT, type TEXT, payload JSON, UNIQUE KEY `by id` (id))";
    let mut databases = vec![postgres(), postgres_with_numbers()];
    for server in [mariadb, mysql] {
        databases.extend([server(), Database { url: server().url, ..mysql_of_hibernate() }]);
        databases.extend([partitioned, second_key].map(|create| Database { create, ..server() }));
    }
    for database in &databases {
        checks::open_transactions::hold_up_no_other_event(database).await;
    }
}

#[tokio::test]
async fn rows_whose_ids_have_no_index_are_deleted_too() {
    let create = "CREATE TABLE TABLE_ (position BIGINT AUTO_INCREMENT PRIMARY KEY, id CHAR(36) NOT NULL DEFAULT (UUID()), \
                  aggregatetype TEXT, aggregateid TEXT, type TEXT, payload JSON)";
    for server in [mariadb, mysql] {
        checks::another_relay_takes_over(&Database { create, ..server() }).await;
    }
}

#[tokio::test]
async fn rows_with_the_same_id_lose_no_event() {
    for (url, create) in tables_with_given_ids() {
        checks::shared_ids::lose_no_event(&url, create).await;
    }
}

#[tokio::test]
async fn a_row_that_changes_during_its_delivery_is_sent_again() {
    for (url, create) in tables_with_given_ids() {
        checks::changed_rows::are_sent_again(&url, create).await;
    }
}

#[tokio::test]
async fn no_id_lets_an_event_repeat_for_ever() {
    let insert = mariadb().insert;
    let shapes = [
        Shape {
            create: "CREATE TABLE TABLE_ (id INT, aggregatetype TEXT, aggregateid TEXT, type TEXT, payload JSON)",
            insert,
            expected: Refused("has no id"),
            ..SHAPE
        },
        Shape {
            create: "CREATE TABLE TABLE_ (id SERIAL, aggregatetype TEXT, aggregateid TEXT, type TEXT, payload JSON) \
                     AUTO_INCREMENT = 9223372036854775803",
            insert,
            ..SHAPE
        },
        Shape {
            create: "CREATE TABLE TABLE_ (id BIT(8), aggregatetype TEXT, aggregateid TEXT, type TEXT, payload JSON)",
            insert: "INSERT INTO TABLE_ VALUES (CAST(SUBSTRING('TYPE', 2) AS UNSIGNED) * 20, 'order', 'AGGREGATE', 'TYPE', 'PAYLOAD')",
            ..SHAPE
        },
    ];
    for (server, shapes) in [(mariadb(), &shapes[..]), (mysql(), &shapes[..]), (postgres(), &shapes[..1])] {
        every_event_arrives_once_or_the_table_is_refused(&server.url, shapes).await;
    }
}

#[tokio::test]
async fn no_cascade_deletes_an_unsent_event() {
    for server in [postgres(), mariadb(), mysql()] {
        checks::shapes::no_cascade_deletes_an_unsent_event(&server.url).await;
    }
}

#[tokio::test]
async fn a_cascade_is_found_in_partitions_and_inheriting_tables() {
    let table = "CREATE TABLE TABLE_ (id serial PRIMARY KEY, link int, aggregatetype text, aggregateid text, type text, payload text)";
    let Database { url, insert, .. } = postgres();
    for part in [
        "PARTITION BY RANGE (id); CREATE TABLE TABLE_b PARTITION OF TABLE_ DEFAULT",
        "; CREATE TABLE TABLE_a () INHERITS (TABLE_); CREATE TABLE TABLE_b (PRIMARY KEY (id)) INHERITS (TABLE_a)",
    ] {
        let plain =
            Shape { create: format!("{table} {part}").leak(), insert, condition: Some("1=1"), ..SHAPE };
        let linked = [("", ""), ("b", ""), ("b", "b")].map(|(child, parent)| {
            let key = format!(
                "ALTER TABLE TABLE_{child} ADD FOREIGN KEY (link) REFERENCES TABLE_{parent} ON DELETE CASCADE"
            );
            Shape { before: key.leak(), expected: Refused("ON DELETE CASCADE"), ..plain }
        });
        every_event_arrives_once_or_the_table_is_refused(&url, &linked).await;
        every_event_arrives_once_or_the_table_is_refused(&url, &[plain]).await;
    }
}

#[tokio::test]
async fn a_cascade_is_found_with_few_rights_and_through_other_databases() {
    let user = "CREATE USER TABLE_; GRANT SELECT, DELETE ON TABLE_ TO TABLE_";
    let link = |child, parent| {
        format!(
            "ALTER TABLE {child} ADD link BIGINT, ADD FOREIGN KEY (link) REFERENCES {parent} (id) ON DELETE CASCADE"
        )
    };
    let other = format!(
        "CREATE DATABASE TABLE_; CREATE TABLE TABLE_.b (id BIGINT PRIMARY KEY); {}",
        link("TABLE_", "TABLE_.b")
    );
    for Database { url, create, insert } in [mariadb(), mysql()] {
        let url = url.replace("dibs@", "root@");
        let shapes = [
            (format!("{user}; {}", link("TABLE_", "TABLE_")), true, Refused("ON DELETE CASCADE")),
            (format!("{other}; {}", link("TABLE_.b", "dibs.TABLE_")), false, Refused("ON DELETE CASCADE")),
            (format!("{user}; {other}"), true, SHAPE.expected),
        ];
        let shapes = shapes.map(|(before, has_own_user, expected)| Shape {
            create,
            insert,
            before: before.leak(),
            condition: Some("1=1"),
            has_own_user,
            expected,
            ..SHAPE
        });
        every_event_arrives_once_or_the_table_is_refused(&url, &shapes).await;
    }
}

/// Servers and tables, for each way in which the relay finds rows.
fn tables_with_given_ids() -> Vec<(String, &'static str)> {
    let numbered = "CREATE TABLE TABLE_ (position SERIAL, id BIGINT, aggregatetype TEXT, aggregateid TEXT, type TEXT, payload TEXT)";
    let partitioned = "CREATE TABLE TABLE_ (id BIGINT, aggregatetype TEXT, aggregateid TEXT, type TEXT, payload TEXT) \
                       PARTITION BY LIST (type); CREATE TABLE TABLE__all PARTITION OF TABLE_ DEFAULT";
    let tables = [mariadb, mysql, postgres]
        .map(|server| [checks::shared_ids::TABLE, numbered].map(|create| (server().url, create)));
    tables.into_iter().flatten().chain([(postgres().url, partitioned)]).collect()
}

#[tokio::test]
async fn event_ids_are_unique() {
    checks::event_ids_are_unique(&postgres()).await;
    checks::event_ids_are_unique(&mariadb()).await;
}

#[tokio::test]
async fn events_of_one_statement_keep_their_order() {
    let insert = "INSERT INTO TABLE_ (aggregatetype, aggregateid, type, payload) SELECT 'order', 'a', n::text, '{}' \
                  FROM generate_series(1, 10000) n";
    checks::events_of_one_transaction_keep_their_order(&postgres(), "statement", insert).await;
}

/// A deletion that is rolled back changes `cmin`, as the recovery from a crash does.
#[tokio::test]
async fn events_with_their_own_times_keep_their_order_after_a_crash() {
    let insert = "BEGIN; INSERT INTO TABLE_ (aggregatetype, aggregateid, type, payload, created_at) SELECT 'order', 'a', \
                  n::text, '{}', now() - (10000 - n) * interval '1 ms' FROM generate_series(1, 10000) n; COMMIT; \
                  BEGIN; DELETE FROM TABLE_ WHERE type = '2'; DELETE FROM TABLE_ WHERE type = '1'; ROLLBACK";
    checks::events_of_one_transaction_keep_their_order(&postgres(), "crashed", insert).await;
}

#[tokio::test]
async fn a_refused_event_blocks_only_its_aggregate() {
    checks::a_refused_event_blocks_only_its_aggregate(&postgres()).await;
    checks::a_refused_event_blocks_only_its_aggregate(&mariadb()).await;
    checks::a_refused_event_blocks_only_its_aggregate(&mysql()).await;
    checks::a_refused_event_blocks_only_its_aggregate(&mysql_of_hibernate()).await;
}

#[tokio::test]
async fn a_refusal_of_the_broker_holds_back_the_aggregate() {
    checks::a_refusal_of_the_broker_holds_back_the_aggregate(&postgres()).await;
    checks::a_refusal_of_the_broker_holds_back_the_aggregate(&mariadb()).await;
    checks::a_refusal_of_the_broker_holds_back_the_aggregate(&mysql()).await;
}

#[tokio::test]
async fn many_refused_events_hold_up_no_others() {
    checks::many_refused_events_hold_up_no_others(&postgres_with_numbers()).await;
    checks::many_refused_events_hold_up_no_others(&mysql()).await;
}

#[tokio::test]
async fn relays_of_two_schemas_work_at_the_same_time() {
    let server = postgres();
    let mut db = dibs_sql::Connection::open(&server.url.parse().unwrap(), None).await.unwrap();
    db.run("CREATE SCHEMA IF NOT EXISTS other").await.unwrap();
    let [first, second] = ["public", "other"].map(|schema| Database {
        url: format!("{}?schema={schema}&options=-csearch_path%3D{schema}", server.url),
        ..postgres()
    });
    checks::two_tables_with_the_same_name(&first, &second).await;
}

#[tokio::test]
async fn another_relay_takes_over() {
    checks::another_relay_takes_over(&postgres()).await;
    checks::another_relay_takes_over(&mariadb()).await;
    checks::another_relay_takes_over(&mysql()).await;
}

fn as_root(database: Database) -> Database {
    Database { url: database.url.replace("dibs@", "root@"), ..database }
}

#[tokio::test]
async fn an_idle_relay_leaves_a_read_only_server() {
    // No other test of this file uses that server.
    let alone = as_root(Database { url: url("DIBS_TEST_NAMELESS"), ..mariadb() });
    let switch = ["SET GLOBAL read_only = 1", "SET GLOBAL read_only = 0"];
    checks::rights::leave_a_read_only_server(&alone, "GRANT ALL ON dibs.* TO TABLE_", switch).await;

    let switch = [
        "ALTER ROLE TABLE_ SET default_transaction_read_only = on; \
         SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'TABLE_'",
        "ALTER ROLE TABLE_ RESET default_transaction_read_only",
    ];
    let admin = Database { url: postgres().url.replace("dibs@", "postgres@"), ..postgres() };
    checks::rights::leave_a_read_only_server(&admin, "GRANT ALL ON TABLE_ TO TABLE_", switch).await;
}

#[tokio::test]
async fn an_empty_list_of_rejected_events_is_doubted_without_the_privileges() {
    for database in [mariadb(), mysql()] {
        checks::rights::doubt_a_list_that_the_user_cannot_write(&as_root(database)).await;
    }
}

#[tokio::test]
async fn a_reset_of_the_ids_gives_new_event_ids() {
    for (database, reset) in numbered_tables() {
        checks::resets::give_new_ids(&database, reset).await;
    }
}

#[tokio::test]
async fn a_late_commit_and_an_event_that_is_sent_again_are_no_reset() {
    for (database, _) in numbered_tables() {
        checks::resets::are_not_lower_ids(&database).await;
    }
}

#[tokio::test]
async fn a_reset_stops_a_relay_that_cannot_store_a_generation() {
    for database in [mariadb(), mysql()] {
        checks::resets::stop_a_relay_without_its_table(&as_root(database)).await;
    }
}

/// Tables whose rows are deleted or marked, each with a statement that lets its ids start again.
fn numbered_tables() -> Vec<(Database, &'static str)> {
    let partitioned = "CREATE TABLE TABLE_ (id BIGINT AUTO_INCREMENT PRIMARY KEY, aggregatetype TEXT, aggregateid TEXT, \
                       type TEXT, payload JSON) PARTITION BY HASH (id) PARTITIONS 2";
    let mut tables = vec![(Database { create: partitioned, ..mysql() }, "TRUNCATE TABLE_")];
    for (database, reset) in [
        (postgres_with_numbers(), "TRUNCATE TABLE_ RESTART IDENTITY"),
        (mariadb(), "TRUNCATE TABLE_"),
        (mysql(), "TRUNCATE TABLE_"),
    ] {
        tables.push((checks::marks::with_columns(&database, checks::marks::FLAG), reset));
        tables.push((database, reset));
    }
    tables
}

#[tokio::test]
async fn the_advised_privileges_suffice_and_reach_no_other_table() {
    let admin = Database { url: postgres().url.replace("dibs@", "postgres@"), ..postgres_with_numbers() };
    checks::rights::follow_the_advice(&admin, "schema").await;
    for database in [mariadb(), mysql()] {
        checks::rights::follow_the_advice(&as_root(database), "prefix").await;
    }
}

/// PgBouncer in transaction mode. `pool` is a name that `interop/ledger` gives it.
fn pgbouncer(pool: &str) -> Database {
    let url = url("DIBS_TEST_PGBOUNCER");
    Database { url: format!("{}/{pool}", url.rsplit_once('/').unwrap().0), ..postgres_with_numbers() }
}

#[tokio::test]
async fn one_relay_publishes_behind_pgbouncer() {
    let database = pgbouncer("dibs");
    tokio::join!(
        checks::every_committed_event_arrives(&database),
        checks::a_refused_event_blocks_only_its_aggregate(&database),
        checks::another_relay_takes_over(&database),
    );
}

#[tokio::test]
async fn a_relay_behind_pgbouncer_and_one_of_an_earlier_release_exclude_each_other() {
    checks::postgres::take_turns_with_a_session_lock(&pgbouncer("upgrade"), &url("DIBS_TEST_POSTGRES")).await;
}

#[tokio::test]
async fn a_relay_that_cannot_create_its_own_tables_still_publishes() {
    checks::postgres::publish_without_own_tables(&pgbouncer("dibs")).await;
}

/// Columns that most public examples have.
const USUAL: &str = "INSERT INTO TABLE_ (aggregate_type, aggregate_id, event_type, payload) VALUES ('order', 'AGGREGATE', \
                     'TYPE', 'PAYLOAD')";

#[tokio::test]
async fn every_common_outbox_of_postgres_works_or_is_refused() {
    let shapes = [
        Shape {
            create: "CREATE TABLE TABLE_ (id char(36) PRIMARY KEY DEFAULT gen_random_uuid(), aggregate_type text, aggregate_id text, \
                     event_type text, payload text, position serial)",
            insert: USUAL,
            ..SHAPE
        },
        Shape {
            create: "CREATE TABLE TABLE_ (id bigserial PRIMARY KEY, aggregate_type text, aggregate_id uuid, event_type text, \
                     payload jsonb, created_at timestamp DEFAULT now(), published boolean NOT NULL DEFAULT false)",
            insert: USUAL,
            condition: Some("1=1"),
            ..SHAPE
        },
        Shape {
            create: "CREATE TABLE TABLE_ (id bigserial PRIMARY KEY, aggregate_type text, aggregate_id text, event_type text, \
                     payload text, published boolean NOT NULL DEFAULT false)",
            before: "INSERT INTO TABLE_ (published) VALUES (true)",
            insert: USUAL,
            expected: Refused("does not read: published"),
            ..SHAPE
        },
        Shape {
            create: "CREATE TABLE TABLE_ (id bigserial PRIMARY KEY, aggregate_type text, aggregate_id text, event_type text, \
                     payload text, processed_at timestamptz)",
            before: "INSERT INTO TABLE_ (processed_at) VALUES (now())",
            insert: USUAL,
            condition: Some("processed_at IS NULL"),
            ..SHAPE
        },
        // Hibernate stores `@Lob` as a large object.
        Shape {
            create: "CREATE TABLE TABLE_ (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), \"aggregateType\" text, \"aggregateId\" text, \
                     type text, payload oid, seq bigint GENERATED ALWAYS AS IDENTITY)",
            insert: "INSERT INTO TABLE_ (\"aggregateType\", \"aggregateId\", type, payload) VALUES ('order', 'AGGREGATE', 'TYPE', \
                     lo_from_bytea(0, 'PAYLOAD'))",
            ..SHAPE
        },
        // Eventuate Tram.
        Shape {
            create: "CREATE TABLE TABLE_ (id varchar(767) PRIMARY KEY DEFAULT gen_random_uuid(), destination text NOT NULL, headers \
                     text, payload text NOT NULL, published smallint DEFAULT 0, creation_time bigint, message_key text, message_type \
                     text)",
            insert: "INSERT INTO TABLE_ (destination, payload, message_key, message_type) VALUES ('events.order', 'PAYLOAD', \
                     'AGGREGATE', 'TYPE')",
            condition: Some("published = 0"),
            ..SHAPE
        },
        // Spring Modulith.
        Shape {
            create: "CREATE TABLE TABLE_ (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), listener_id text, event_type text, \
                     serialized_event text, publication_date timestamptz, completion_date timestamptz)",
            insert: "INSERT INTO TABLE_ (listener_id, event_type, serialized_event) VALUES ('AGGREGATE', 'TYPE', 'PAYLOAD')",
            expected: Refused("--columns payload=COLUMN"),
            ..SHAPE
        },
        Shape {
            create: "CREATE TABLE TABLE_ (id bigint GENERATED ALWAYS AS IDENTITY, aggregatetype text, aggregateid text, type text, \
                     payload json) PARTITION BY RANGE (id)",
            before: "CREATE TABLE TABLE_a PARTITION OF TABLE_ FOR VALUES FROM (1) TO (5); CREATE TABLE TABLE_b PARTITION OF TABLE_ \
                     DEFAULT",
            insert: "INSERT INTO TABLE_ (aggregatetype, aggregateid, type, payload) VALUES ('order', 'AGGREGATE', 'TYPE', \
                     'PAYLOAD')",
            ..SHAPE
        },
        // A trigger keeps the rows.
        Shape {
            create: "CREATE TABLE TABLE_ (id bigserial PRIMARY KEY, aggregate_type text, aggregate_id text, event_type text, payload \
                     text)",
            before: "CREATE FUNCTION TABLE_keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$; CREATE TRIGGER \
                     keep BEFORE DELETE ON TABLE_ FOR EACH ROW EXECUTE FUNCTION TABLE_keep()",
            insert: USUAL,
            expected: Refused("A trigger"),
            ..SHAPE
        },
    ];
    every_event_arrives_once_or_the_table_is_refused(&url("DIBS_TEST_POSTGRES"), &shapes).await;
}

#[tokio::test]
async fn every_common_outbox_of_mysql_works_or_is_refused() {
    let shapes = || {
        [
            Shape {
                create: "CREATE TABLE TABLE_ (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY, aggregate_type VARCHAR(255), aggregate_id \
                         VARCHAR(255), event_type VARCHAR(255), payload JSON, created_at DATETIME DEFAULT CURRENT_TIMESTAMP) \
                         CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci",
                insert: USUAL,
                ..SHAPE
            },
            Shape {
                create: "CREATE TABLE TABLE_ (id CHAR(36) PRIMARY KEY, aggregate_type VARCHAR(255), aggregate_id VARCHAR(255), event_type \
                         VARCHAR(255), payload LONGTEXT, position BIGINT NOT NULL AUTO_INCREMENT UNIQUE) CHARACTER SET utf8mb4",
                insert: "INSERT INTO TABLE_ (id, aggregate_type, aggregate_id, event_type, payload) VALUES (UUID(), 'order', \
                         'AGGREGATE', 'TYPE', 'PAYLOAD')",
                ..SHAPE
            },
            Shape {
                create: "CREATE TABLE TABLE_ (id BIGINT AUTO_INCREMENT PRIMARY KEY, aggregate_type VARCHAR(255), aggregate_id VARCHAR(255), \
                         event_type VARCHAR(255), payload TEXT, processed BIT(1) NOT NULL DEFAULT b'0') CHARACTER SET utf8mb4",
                before: "INSERT INTO TABLE_ (processed) VALUES (b'1')",
                insert: USUAL,
                expected: Refused("does not read: processed"),
                ..SHAPE
            },
            Shape {
                create: "CREATE TABLE TABLE_ (id BIGINT AUTO_INCREMENT PRIMARY KEY, aggregate_type VARCHAR(255), aggregate_id VARCHAR(255), \
                         event_type VARCHAR(255), payload TEXT, status VARCHAR(20) NOT NULL DEFAULT 'PENDING') CHARACTER SET utf8mb4",
                before: "INSERT INTO TABLE_ (status) VALUES ('SENT')",
                insert: USUAL,
                condition: Some("status = 'PENDING'"),
                ..SHAPE
            },
            // As in Korean courses about large systems.
            Shape {
                create: "CREATE TABLE TABLE_ (outbox_id BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY, shard_key VARCHAR(64) NOT NULL, event_type \
                         VARCHAR(100) NOT NULL, payload VARCHAR(5000) NOT NULL, created_at DATETIME NOT NULL DEFAULT NOW()) CHARACTER SET utf8mb4",
                insert: "INSERT INTO TABLE_ (shard_key, event_type, payload) VALUES ('AGGREGATE', 'TYPE', 'PAYLOAD')",
                ..SHAPE
            },
            Shape {
                create: "CREATE TABLE TABLE_ (id BIGINT AUTO_INCREMENT PRIMARY KEY, aggregate_type VARCHAR(255), aggregate_id VARCHAR(255), \
                         event_type VARCHAR(255), body TEXT, data TEXT) CHARACTER SET utf8mb4",
                insert: "INSERT INTO TABLE_ (aggregate_type, aggregate_id, event_type, body) VALUES ('order', 'AGGREGATE', 'TYPE', \
                         'PAYLOAD')",
                expected: Refused("body and data"),
                ..SHAPE
            },
        ]
    };
    every_event_arrives_once_or_the_table_is_refused(&url("DIBS_TEST_MYSQL"), &shapes()).await;
    every_event_arrives_once_or_the_table_is_refused(&url("DIBS_TEST_MARIADB"), &shapes()).await;
}

async fn on_each_server(check: impl AsyncFn(&Database)) {
    let servers = [postgres_with_numbers(), mariadb(), mysql()];
    tokio::join!(check(&servers[0]), check(&servers[1]), check(&servers[2]));
}

#[tokio::test]
async fn marks_keep_the_guarantees() {
    on_each_server(checks::marks::keep_the_guarantees).await;
}

#[tokio::test]
async fn marks_of_each_kind_keep_the_rows() {
    on_each_server(checks::marks::of_each_kind_keep_the_rows).await;
}

#[tokio::test]
async fn marks_that_are_wrong_stop_the_relay() {
    on_each_server(checks::marks::that_are_wrong_stop_the_relay).await;
}

#[tokio::test]
async fn marks_leave_a_newer_status() {
    on_each_server(checks::marks::leave_a_newer_status).await;
}

#[tokio::test]
async fn marks_keep_a_skipped_row() {
    on_each_server(checks::marks::keep_a_skipped_row).await;
}

#[tokio::test]
async fn marks_spare_reading_old_rows() {
    on_each_server(checks::marks::spare_reading_old_rows).await;
}

#[tokio::test]
async fn marks_write_local_times() {
    for (server, kind) in servers_with_local_times() {
        checks::marks::write_local_times(&server, kind).await;
    }
}

#[tokio::test]
async fn marks_wait_for_no_open_transaction() {
    on_each_server(async |server| {
        let columns = format!("{}, UNIQUE (published, id)", checks::marks::FLAG);
        checks::open_transactions::hold_up_no_other_event(&checks::marks::with_columns(server, &columns))
            .await;
    })
    .await;
}

#[tokio::test]
async fn unread_columns_need_a_condition_and_a_mark_or_deletion() {
    on_each_server(checks::unread::need_a_condition_and_a_mark_or_deletion).await;
}

#[tokio::test]
async fn unread_columns_may_hold_the_type() {
    on_each_server(checks::unread::may_hold_the_type).await;
}

#[tokio::test]
async fn unread_columns_do_not_include_the_order() {
    on_each_server(checks::unread::do_not_include_the_order).await;
}

#[tokio::test]
async fn a_topic_without_its_column_is_rejected_at_the_start() {
    on_each_server(checks::unread::a_topic_needs_its_column).await;
}

#[tokio::test]
async fn unread_columns_are_checked_after_a_migration() {
    on_each_server(checks::unread::are_checked_after_a_migration).await;
}

/// Each server with its type for times without a zone.
fn servers_with_local_times() -> [(Database, &'static str); 3] {
    [(postgres(), "timestamp"), (mariadb(), "DATETIME"), (mysql(), "DATETIME")]
}

#[tokio::test]
async fn schedules_compare_with_the_time_in_the_named_zone() {
    for (server, kind) in servers_with_local_times() {
        checks::schedules::compare_with_the_time_in_the_named_zone(&server, kind).await;
    }
}
