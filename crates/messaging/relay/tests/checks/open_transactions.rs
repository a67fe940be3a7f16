//! A database server with transactions of the application that stay open.

use dibs_sql::{Connection, Dialect};

use super::{Database, World, wait_for_row};

/// The relay deletes published rows without waiting for the uncommitted ones around them. How a server finds
/// these rows depends on their number, so this tries several.
pub(crate) async fn hold_up_no_other_event(database: &Database) {
    for count in [1, 3, 75, 1_750] {
        let mut world = World::new(database, "open").await;
        if database.create.contains("shard") {
            world.outbox.condition = Some("1=1".into());
            world.outbox.confirms_deletion = true;
        }
        let (mut db, mut open) = (world.connect().await, world.connect().await);
        let event = |kind| world.event(super::A, kind, "{}");
        open.run("BEGIN").await.unwrap();
        open.run(&event("open")).await.unwrap();
        let insert = event("committed");
        let (into, row) = insert.split_once(" VALUES ").unwrap();
        db.run(&format!("{into} VALUES {}", vec![row; count].join(", "))).await.unwrap();
        open.run(&event("open")).await.unwrap();
        let relay = world.relay();
        world.receive(count).await;
        wait_until_idle(&world, &mut db).await;
        // Only the second event proves that the deletion has ended. The relay may read the first one before
        // it.
        for more in 1..=2 {
            db.run(&event("later")).await.unwrap();
            world.receive(count + more).await;
        }
        open.run("COMMIT").await.unwrap();
        let received = world.receive(count + 4).await;
        let kinds: Vec<&str> = received[count..].iter().map(|event| &*event.kind).collect();
        assert_eq!(kinds, ["later", "later", "open", "open"], "{count} rows in {}", database.create);
        relay.stop().await;
    }
}

/// In MariaDB, waits until the relay sleeps between two looks for events. A look that waits for a lock never
/// gets there.
async fn wait_until_idle(world: &World, db: &mut Connection) {
    if db.dialect() != Dialect::MariaDb {
        return;
    }
    let table = world.outbox.table.as_deref().unwrap();
    let sql = format!(
        "SELECT state FROM information_schema.processlist WHERE state = 'User sleep' AND \
         id = IS_USED_LOCK(MD5(CONCAT(DATABASE(), 'dibs.relay.`{table}`')))"
    );
    wait_for_row(db, &sql).await;
}
