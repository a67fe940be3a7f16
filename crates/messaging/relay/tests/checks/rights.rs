//! A relay that may read its outbox, and may not write.

use std::{assert_matches, time::Duration};

use dibs_health::{Health, TaskKind};
use dibs_relay::{Doubt, Errors};
use dibs_sql::Connection;

use super::{Database, Running, World};

/// An idle relay gets no error from a server that turns read-only. `admin` runs the two statements, which
/// make it so and undo that. In them, `TABLE_` is also the name of the relay's user.
pub(crate) async fn leave_a_read_only_server(admin: &Database, grant: &str, [freeze, thaw]: [&str; 2]) {
    let mut world = World::new(admin, "frozen").await;
    let mut db = world.connect().await;
    let user = add_user(&mut world, grant).await;
    let health = Health::default();
    let relay = Running::start(world.new_relay().report_to(health.register(TaskKind::Relay, "")));
    db.run(&world.event("a", "1", "{}")).await.unwrap();
    world.receive(1).await;
    while world.count("1 = 1").await > 0 {}

    db.run(&freeze.replace("TABLE_", &user)).await.unwrap();
    let noticed = async {
        while !health.failure(TaskKind::Relay).is_some_and(|failure| failure.cause.contains("is read-only")) {
            db.run("SELECT 1").await.unwrap();
        }
    };
    let noticed = tokio::time::timeout(Duration::from_secs(60), noticed).await;
    db.run(&thaw.replace("TABLE_", &user)).await.unwrap();
    noticed.expect("the relay reports the read-only server");

    db.run(&world.event("a", "2", "{}")).await.unwrap();
    world.receive(2).await;
    relay.stop().await;
}

/// `admin` is a MySQL or MariaDB server.
pub(crate) async fn doubt_a_list_that_the_user_cannot_write(admin: &Database) {
    let mut world = World::new(admin, "doubt").await;
    let mut db = world.connect().await;
    let user = add_user(&mut world, "GRANT SELECT, DELETE, CREATE ON dibs.* TO TABLE_").await;
    let doubt = async || {
        let mut db = world.connect().await;
        Errors::open(&mut db, &world.outbox).await.unwrap().doubt_empty_list(&world.outbox).await
    };
    assert_eq!(doubt().await, None);

    db.run(&world.event("a", "1", "{}")).await.unwrap();
    assert_matches!(doubt().await, Some(Doubt::CannotList(_)));
    db.run(&format!("GRANT INSERT, UPDATE ON dibs.* TO {user}")).await.unwrap();
    assert_eq!(doubt().await, Some(Doubt::EventsWait));
}

/// Lets the world connect as a new user, and returns its name.
async fn add_user(world: &mut World, grant: &str) -> String {
    let user = world.outbox.table.clone().unwrap();
    world.run("CREATE USER TABLE_").await;
    world.run(grant).await;

    let address = world.outbox.url.to_string();
    let (scheme, rest) = address.split_once("://").unwrap();
    let server = rest.rsplit('@').next().unwrap();
    world.outbox.url = format!("{scheme}://{user}@{server}").parse().unwrap();
    Connection::open(&world.outbox.url, None).await.expect("the user can log in");
    user
}
