//! A table whose ids start again repeats no event id, and nothing else changes an id.

use dibs_sql::Connection;

use super::{Database, World, marks::FLAG};

async fn insert(world: &World, db: &mut Connection, kinds: &[&str]) {
    for kind in kinds {
        db.run(&world.event("a", kind, "{}")).await.unwrap();
    }
}

async fn wait_until_completed(world: &World) {
    let waiting = if world.outbox.mark.is_some() { "NOT published" } else { "1 = 1" };
    while world.count(waiting).await > 0 {}
}

async fn ids(world: &World, count: usize) -> Vec<String> {
    let ids = world.receive(count).await.into_iter().map(|event| event.id).collect();
    wait_until_completed(world).await;
    ids
}

/// `reset` empties the table, and lets its ids start at 1.
pub(crate) async fn give_new_ids(database: &Database, reset: &str) {
    let mut world = World::new(database, "reset").await;
    world.outbox.source = Some("shop".into());
    let mut db = world.connect().await;
    let relay = world.relay();
    insert(&world, &mut db, &["a", "b", "c"]).await;
    assert_eq!(ids(&world, 3).await, ["1", "2", "3"]);

    // The counter is below the published ids.
    world.run(reset).await;
    insert(&world, &mut db, &["d"]).await;
    assert_eq!(ids(&world, 4).await[3], "1-1");

    // It has just reached them.
    world.run(reset).await;
    insert(&world, &mut db, &["e"]).await;
    assert_eq!(ids(&world, 5).await[4], "1-2");
    insert(&world, &mut db, &["f"]).await;
    assert_eq!(ids(&world, 6).await[5], "2-2");
    relay.stop().await;

    // It has passed them while no relay ran, and a rollback has skipped the highest one.
    world.run(reset).await;
    insert(&world, &mut db, &["g"]).await;
    db.run("BEGIN").await.unwrap();
    insert(&world, &mut db, &["lost"]).await;
    db.run("ROLLBACK").await.unwrap();
    insert(&world, &mut db, &["h"]).await;
    let relay = world.relay();
    assert_eq!(ids(&world, 8).await[6..], ["1-3", "3-3"]);
    relay.stop().await;

    let relay = world.relay();
    insert(&world, &mut db, &["i"]).await;
    assert_eq!(ids(&world, 9).await[8], "4-3");
    relay.stop().await;
}

pub(crate) async fn are_not_lower_ids(database: &Database) {
    let world = World::new(database, "lower").await;
    let mut db = world.connect().await;
    let mut late = world.connect().await;
    let relay = world.relay();
    insert(&world, &mut db, &["a"]).await;
    assert_eq!(ids(&world, 1).await, ["1"]);

    late.run("BEGIN").await.unwrap();
    insert(&world, &mut late, &["late"]).await;
    insert(&world, &mut db, &["b"]).await;
    assert_eq!(ids(&world, 2).await, ["1", "3"]);
    late.run("COMMIT").await.unwrap();
    assert_eq!(ids(&world, 3).await, ["1", "3", "2"]);

    if database.create.contains(FLAG) {
        world.run("UPDATE TABLE_ SET published = false").await;
        assert_eq!(ids(&world, 6).await[3..], ["1", "2", "3"]);
    }
    relay.stop().await;
}

/// `database` is a MySQL or MariaDB server, with a user who can create others.
pub(crate) async fn stop_a_relay_without_its_table(database: &Database) {
    let mut world = World::new(database, "unstored").await;
    let mut db = world.connect().await;
    let table = super::rights::add_user(&mut world, "GRANT SELECT, DELETE ON dibs.TABLE_ TO TABLE_").await;
    let relay = world.relay();
    insert(&world, &mut db, &["a"]).await;
    assert_eq!(ids(&world, 1).await, ["1"]);

    db.run(&format!("TRUNCATE {table}")).await.unwrap();
    insert(&world, &mut db, &["b"]).await;
    let error = relay.done.await.unwrap().unwrap_err().to_string();
    assert!(error.contains("TRUNCATE") && error.contains("ids above 1"), "{error}");
    assert_eq!(world.count("1 = 1").await, 1);
}
