//! Outbox rows that change during their delivery.

use std::{sync::Once, thread};

use dibs_sql::Connection;

use super::{Database, Running, World};

/// An event whose row the application changes or replaces during its delivery is sent again.
pub(crate) async fn are_sent_again(url: &str, create: &'static str) {
    let insert = "INSERT INTO TABLE_ (id, aggregatetype, aggregateid, type, payload) VALUES (1, 'order', 'AGGREGATE', 'TYPE', '1')";
    let database = Database { url: url.to_owned(), create, insert };
    for (statements, expected) in [
        (&["UPDATE TABLE_ SET payload = '2'"][..], ["a", "paid"]),
        (&["UPDATE TABLE_ SET payload = NULL"], ["a", "paid"]),
        (&["UPDATE TABLE_ SET type = 'PAID'"], ["a", "PAID"]),
        (&["UPDATE TABLE_ SET aggregateid = 'ap', type = 'aid'"], ["ap", "aid"]),
        (&["DELETE FROM TABLE_", insert], ["AGGREGATE", "TYPE"]),
    ] {
        let world = World::new(&database, "changed").await;
        world.connect().await.run(&world.event("a", "paid", "1")).await.unwrap();
        let relay = relay_with_change(&world, statements);
        let second = world.receive(2).await.remove(1);
        relay.stop().await;
        assert_eq!([second.aggregate, second.kind], expected, "{create}");
    }
}

/// Runs the statements after the relay has read its first row, which is when it asks for the row's time.
pub(super) fn relay_with_change(world: &World, statements: &[&str]) -> Running {
    let (url, table) = (world.outbox.url.clone(), world.outbox.table.as_deref().unwrap());
    let statements: Vec<String> = statements.iter().map(|sql| sql.replace("TABLE_", table)).collect();
    let change = move || {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let mut db = Connection::open(&url, None).await.unwrap();
            for sql in &statements {
                db.run(sql).await.unwrap();
            }
        });
    };
    let once = Once::new();
    Running::start(world.new_relay().read_times(move |_| {
        once.call_once(|| thread::scope(|scope| drop(scope.spawn(&change))));
        None
    }))
}
