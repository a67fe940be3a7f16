//! Outbox tables with columns that the relay does not read.

use std::time::Duration;

use super::{Database, Running, World, marks::with_columns};

/// The error with which the relay ends.
async fn rejection(world: &World) -> String {
    error_of(world.relay()).await
}

async fn error_of(relay: Running) -> String {
    let ended = tokio::time::timeout(Duration::from_secs(60), relay.done).await;
    ended.expect("the relay ends").unwrap().unwrap_err().to_string()
}

/// Neither the names nor the values of the columns matter.
pub(crate) async fn need_a_condition_and_a_mark_or_deletion(database: &Database) {
    let columns = "published_yn CHAR(1) DEFAULT 'N', expires_at TIMESTAMP NULL";
    let mut world = World::new(&with_columns(database, columns), "unread").await;
    world.run(&world.event("a", "old", "{}")).await;
    world.run("UPDATE TABLE_ SET published_yn = 'Y'").await;
    world.run(&world.event("a", "new", "{}")).await;
    world.run("UPDATE TABLE_ SET expires_at = '2037-01-01 00:00:00'").await;

    let due = Some("published_yn = 'N'");
    for (condition, deletes) in [(None, false), (None, true), (due, false), (Some("1=1"), false)] {
        world.outbox.condition = condition.map(str::to_owned);
        world.outbox.confirms_deletion = deletes;
        let error = rejection(&world).await;
        assert!(error.contains("does not read: published_yn, expires_at."), "{error}");
        assert_eq!(error.contains("--where"), condition.is_none(), "{error}");
        assert!(!error.contains("CURRENT_TIMESTAMP") || error.contains("UTC"), "{error}");
        assert_eq!(error.contains("--mark") && error.contains("--delete"), !deletes, "{error}");
    }
    assert_eq!(world.count("1 = 1").await, 2);

    world.outbox.condition = due.map(str::to_owned);
    world.outbox.confirms_deletion = true;
    let relay = world.relay();
    let received = world.receive(1).await;
    relay.stop().await;
    assert_eq!(Vec::from_iter(received.into_iter().map(|event| event.kind)), ["new"]);
    assert_eq!([world.count("1 = 1").await, world.count("published_yn = 'Y'").await], [1, 1]);
}

pub(crate) async fn may_hold_the_type(database: &Database) {
    let [create, insert] =
        [database.create, database.insert].map(|sql| &*sql.replace(" type", " record_type").leak());
    let database = Database { url: database.url.clone(), create, insert };

    for (columns, kind) in [("type=record_type", "paid"), ("type=-", "order")] {
        let mut world = World::new(&database, "typed").await;
        world.run(&world.event("a", "paid", "{}")).await;
        world.outbox.condition = Some("1=1".into());
        world.outbox.confirms_deletion = true;
        let error = rejection(&world).await;
        assert!(error.contains("record_type") && error.contains("--columns type=COLUMN"), "{error}");

        world.outbox.columns = columns.parse().unwrap();
        let relay = world.relay();
        assert_eq!(world.receive(1).await[0].kind, kind);
        relay.stop().await;
    }
}

pub(crate) async fn do_not_include_the_order(database: &Database) {
    let mut world = World::new(&with_columns(database, "step INT DEFAULT 0"), "ordered").await;
    world.outbox.columns = "order=step".parse().unwrap();
    world.run(&world.event("a", "1", "{}")).await;
    let relay = world.relay();
    assert_eq!(world.receive(1).await[0].kind, "1");
    relay.stop().await;
}

/// A relay without the lock is checked at its start, and a running one before it sends a row.
pub(crate) async fn are_checked_after_a_migration(database: &Database) {
    let mut world = World::new(database, "migrated").await;
    let active = world.relay();
    world.run(&world.event("a", "1", "{}")).await;
    world.receive(1).await;

    // The relay reads this column, so it goes on.
    world.run("ALTER TABLE TABLE_ ADD headers VARCHAR(9)").await;
    world.run(&world.event("a", "2", "{}")).await;
    world.receive(2).await;

    world.run("ALTER TABLE TABLE_ ADD tenant VARCHAR(9)").await;
    assert!(rejection(&world).await.contains("does not read: tenant."));
    world.run(&world.event("a", "3", "{}")).await;
    assert!(error_of(active).await.contains("does not read: tenant."));
    assert_eq!(world.count("type = '3'").await, 1);

    // With both answers, a new column ends no relay.
    world.outbox.condition = Some("1=1".into());
    world.outbox.confirms_deletion = true;
    let active = world.relay();
    world.receive(3).await;
    world.run("ALTER TABLE TABLE_ ADD note VARCHAR(9)").await;
    world.run(&world.event("a", "4", "{}")).await;
    world.receive(4).await;
    active.stop().await;
}

pub(crate) async fn a_topic_needs_its_column(database: &Database) {
    let world = World::new(database, "topicless").await;
    world.run("ALTER TABLE TABLE_ DROP COLUMN aggregatetype").await;
    assert!(rejection(&world).await.contains("Name a topic with --topic"));
}
