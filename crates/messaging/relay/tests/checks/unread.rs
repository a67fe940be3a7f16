//! Outbox tables with columns that the relay does not read.

use std::time::Duration;

use super::{Database, World, marks::with_columns};

/// The error with which the relay ends.
async fn rejection(world: &World) -> String {
    let ended = tokio::time::timeout(Duration::from_secs(60), world.relay().done).await;
    ended.expect("the relay does not start").unwrap().unwrap_err().to_string()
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

/// A relay without the lock is checked at its start too, and a new column ends no running one.
pub(crate) async fn are_checked_at_the_start(database: &Database) {
    let world = World::new(database, "start").await;
    let active = world.relay();
    world.run(&world.event("a", "1", "{}")).await;
    world.receive(1).await;

    world.run("ALTER TABLE TABLE_ ADD note VARCHAR(9)").await;
    assert!(rejection(&world).await.contains("does not read: note."));
    world.run(&world.event("a", "2", "{}")).await;
    world.receive(2).await;
    active.stop().await;
}
