//! Outbox tables that keep their published rows. The checks add columns to the table that they get.

use dibs_relay::Errors;
use jiff::tz::{TimeZone, offset};

use super::{Database, World, changed_rows, wait_for_refusal};

/// The column with which every check marks rows.
pub(crate) const FLAG: &str = "published BOOLEAN DEFAULT false /* marked */";
const STATUS: &str = "status VARCHAR(9) DEFAULT 'PENDING' CHECK (status <> 'WRONG')";
const PENDING: &str = "status = 'PENDING'";
const SENT: &str = "status = 'SENT'";

pub(crate) fn with_columns(database: &Database, columns: &str) -> Database {
    let create = format!("{}, {columns})", database.create.strip_suffix(')').unwrap()).leak();
    Database { url: database.url.clone(), create, ..*database }
}

async fn with_one_event(database: &Database, columns: &str, condition: &str, mark: &str) -> World {
    let mut world = World::new(&with_columns(database, columns), "marks").await;
    world.outbox.condition = Some(condition.into());
    world.outbox.mark = Some(mark.into());
    world.run(&world.event("a", "1", "{}")).await;
    world
}

/// Publishes the first event and a later one, each once.
async fn publish_two(world: &World) {
    let relay = world.relay();
    world.receive(1).await;
    world.run(&world.event("a", "2", "{}")).await;
    world.receive(2).await;
    relay.stop().await;
    assert_eq!(Vec::from_iter(world.receive(2).await.into_iter().map(|event| event.kind)), ["1", "2"]);
}

pub(crate) async fn keep_the_guarantees(database: &Database) {
    let marked = with_columns(database, FLAG);
    super::every_committed_event_arrives(&marked).await;
    super::a_refusal_of_the_broker_holds_back_the_aggregate(&marked).await;
    super::another_relay_takes_over(&marked).await;
    let given_ids = marked.create.replace("ALWAYS", "BY DEFAULT").leak();
    changed_rows::are_sent_again(&marked.url, given_ids).await;
}

pub(crate) async fn of_each_kind_keep_the_rows(database: &Database) {
    let flag = if database.url.starts_with("mysql") {
        "sent BIT(1) DEFAULT 0"
    } else {
        "sent BOOLEAN DEFAULT false"
    };
    for (column, condition, mark) in [
        (flag, "sent = false", "sent = true"),
        (STATUS, "status = 'PENDING' OR status = 'FAILED'", "status = 'SENT', payload = NULL -- comment"),
        ("published_at TIMESTAMP NULL", "published_at IS NULL", "published_at = CURRENT_TIMESTAMP"),
    ] {
        let world = with_one_event(database, column, condition, mark).await;
        publish_two(&world).await;
        assert_eq!(world.count(&format!("NOT ({condition})")).await, 2, "{column}");
    }
}

pub(crate) async fn that_are_wrong_stop_the_relay(database: &Database) {
    for (mark, expected) in [
        (PENDING, "still selects"),
        ("type = 'other'", "still selects"),
        ("state = 'SENT'", "cannot update"),
        ("status = 'WRONG'", "cannot update"),
        ("status = 'SENT';", "cannot update"),
        ("status = 'SENT' /*", "cannot update"),
    ] {
        let world = with_one_event(database, STATUS, PENDING, mark).await;
        let error = world.relay().done.await.unwrap().unwrap_err().to_string();
        assert!(error.contains(expected) && error.contains(mark), "{error}");
        assert_eq!(world.count("status = 'PENDING' AND type = '1'").await, 1, "{mark}");
        if expected == "still selects" {
            assert_eq!(world.receive(1).await.len(), 1, "{mark}");
        }
    }
}

pub(crate) async fn leave_a_newer_status(database: &Database) {
    let world = with_one_event(database, STATUS, PENDING, SENT).await;
    let relay = changed_rows::relay_with_change(&world, &["UPDATE TABLE_ SET status = 'DONE'"]);
    world.receive(1).await;
    relay.stop().await;
    assert_eq!(world.count("status = 'DONE'").await, 1);
}

pub(crate) async fn keep_a_skipped_row(database: &Database) {
    let world = with_one_event(database, STATUS, PENDING, SENT).await;
    world.run("UPDATE TABLE_ SET aggregatetype = 'no topic'").await;
    let mut db = world.connect().await;
    let mut errors = Errors::open(&mut db, &world.outbox).await.unwrap();
    let relay = world.relay();
    let id = wait_for_refusal(&mut errors).await.id;
    relay.stop().await;
    let mut outbox = world.outbox.clone();
    for (mark, expected) in [(None, "marks rows instead"), (Some(PENDING), "still selects")] {
        outbox.mark = mark.map(str::to_owned);
        let error = errors.skip(&outbox, &id).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    outbox.mark = Some("status = 'SKIPPED'".into());
    assert!(errors.skip(&outbox, &id).await.unwrap());
    assert_eq!(world.count("status = 'SKIPPED'").await, 1);
}

/// A query that reads an old row fails, because `abs` overflows there. The long list makes PostgreSQL
/// evaluate `abs` first.
pub(crate) async fn spare_reading_old_rows(database: &Database) {
    let condition = "abs(trap) = 0 AND status IN ('PENDING', 'A', 'B', 'C', 'D', 'E')";
    let world = with_one_event(database, &format!("{STATUS}, trap BIGINT DEFAULT 0"), condition, SENT).await;
    world
        .run(
            "INSERT INTO TABLE_ (aggregatetype, aggregateid, type, status, trap) \
         WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 900) \
         SELECT 'order', 'a', 'old', 'SENT', -9223372036854775807 - 1 FROM numbers",
        )
        .await;
    world.run("CREATE INDEX TABLE_status ON TABLE_ (status)").await;
    publish_two(&world).await;
}

/// `kind` is the server's type for times without a zone.
pub(crate) async fn write_local_times(database: &Database, kind: &str) {
    let mut world =
        with_one_event(database, &format!("sent_at {kind}"), "sent_at IS NULL", "sent_at = now()").await;
    world.outbox.time_zone = Some(TimeZone::fixed(offset(9)));
    publish_two(&world).await;
    let west_of_seoul = offset(8).to_datetime(jiff::Timestamp::now()).strftime("%F %T");
    assert_eq!(world.count(&format!("sent_at > '{west_of_seoul}'")).await, 2);
}
