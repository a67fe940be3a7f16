//! Outbox tables in which several rows have the same id.

use dibs_relay::Errors;

use super::{Database, World, wait_for_refusal};

/// A table whose ids count per aggregate.
pub(crate) const TABLE: &str = "CREATE TABLE TABLE_ (id BIGINT, aggregatetype TEXT, aggregateid VARCHAR(9), type TEXT, \
                                payload TEXT, PRIMARY KEY (id, aggregateid))";
const INSERT: &str = "INSERT INTO TABLE_ (id, aggregatetype, aggregateid, type, payload) \
                      VALUES (1, 'TYPE', 'AGGREGATE', 'paid', 'PAYLOAD')";

/// Neither publishing nor skipping an event deletes another row with its id.
pub(crate) async fn lose_no_event(url: &str, create: &'static str) {
    let database = Database { url: url.to_owned(), create, insert: INSERT };
    for payload in ["1".to_owned(), "1".repeat(20_000)] {
        publish_one_of_two(&database, &payload).await;
    }
    skip_one_of_two(&database).await;
}

async fn publish_one_of_two(database: &Database, payload: &str) {
    let world = with_two_rows(database, "order", payload).await;
    let mut relay = world.relay();
    let ended = tokio::select! {
        ended = &mut relay.done => ended,
        _ = world.receive(1) => {
            relay.stop.send_replace(true);
            relay.done.await
        }
    };
    if let Err(error) = ended.unwrap() {
        assert!(error.to_string().contains("the same id"), "{error}");
        assert_eq!(aggregates(&world).await, ["a", "b"], "{}", database.create);
    } else {
        assert_eq!(aggregates(&world).await, ["b"], "{}", database.create);
        assert_eq!(payload, "1", "a large payload is read by its id, so it can be that of the other row");
    }
}

async fn skip_one_of_two(database: &Database) {
    let world = with_two_rows(database, "no topic", "1").await;
    let mut db = world.connect().await;
    let mut errors = Errors::open(&mut db, &world.outbox).await.unwrap();
    let relay = world.relay();
    let refused = wait_for_refusal(&mut errors).await;
    relay.stop().await;
    let error = errors.skip(&world.outbox, &refused.id).await.expect_err(database.create);
    assert!(error.to_string().contains("the same id"), "{error}");
    assert_eq!(aggregates(&world).await, ["a", "b"], "{}", database.create);
}

/// The relay is to publish only the first row.
async fn with_two_rows(database: &Database, aggregate_type: &str, payload: &str) -> World {
    let mut world = World::new(database, "shared").await;
    world.outbox.condition = Some("aggregateid = 'a'".into());
    let mut db = world.connect().await;
    for aggregate in ["a", "b"] {
        db.run(&world.event(aggregate, aggregate_type, payload)).await.unwrap();
    }
    world
}

async fn aggregates(world: &World) -> Vec<String> {
    let sql = format!("SELECT aggregateid FROM {} ORDER BY 1", world.outbox.table.as_deref().unwrap());
    world.connect().await.query_texts(&sql).await.unwrap().into_iter().flatten().flatten().collect()
}
