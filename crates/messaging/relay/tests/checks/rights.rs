//! A relay that may read its outbox, and may not write.

use std::{assert_matches, time::Duration};

use dibs_health::{Health, TaskKind};
use dibs_relay::{Doubt, Errors};

use super::{
    Database, Running, World,
    marks::{FLAG, with_columns},
    wait_for_refusal,
};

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

/// A user without privileges follows the advice. `admin` can create users, and `namespace` is the parameter
/// of its URL that keeps the relay's own tables apart from those of other tests.
pub(crate) async fn follow_the_advice(admin: &Database, namespace: &str) {
    for marks in [false, true] {
        let flagged = with_columns(admin, FLAG);
        let mut world = World::new(if marks { &flagged } else { admin }, "advised").await;
        let mut db = world.connect().await;
        db.run(&world.event("a", "1", "{}")).await.unwrap();
        let refused = world.event("b", "2", "{}").replace("'order'", "'no topic'");
        db.run(&refused).await.unwrap();

        let is_postgres = namespace == "schema";
        let user = add_user(&mut world, if is_postgres { "CREATE SCHEMA TABLE_" } else { "DO 0" }).await;
        let url = format!("{}?{namespace}={user}", world.outbox.url);
        world.outbox.url = url.parse().unwrap();
        if is_postgres {
            world.outbox.table = Some(format!("public.{user}"));
        }
        let denied = match world.outbox.connect().await {
            Ok(mut own) => own.run(&format!("SELECT 1 FROM {user}")).await.unwrap_err(),
            Err(error) => error,
        };
        let advice = denied.to_string();
        let (_, statements) = advice.split_once("restart the relay: ").expect(&advice);
        for statement in statements.split_terminator(';') {
            assert!(statement.contains("SCHEMA") || statement.contains(&user), "{statement}");
            db.run(statement).await.unwrap();
        }
        let on_outbox = if marks { "GRANT SELECT, UPDATE ON" } else { "GRANT SELECT, DELETE ON" };
        assert!(
            advice.contains(on_outbox) && !advice.contains("ALTER") && !advice.contains("coupons"),
            "{advice}"
        );

        // The relay lists the rejected event only if it can use all its tables.
        let relay = world.relay();
        world.receive(1).await;
        let mut own = world.outbox.connect().await.unwrap();
        let mut errors = Errors::open(&mut own, &world.outbox).await.unwrap();
        let refusal = tokio::time::timeout(Duration::from_secs(60), wait_for_refusal(&mut errors)).await;
        relay.stop().await;
        assert!(errors.skip(&world.outbox, &refusal.expect(&advice).id).await.unwrap());
        assert_eq!(world.count(if marks { "NOT published" } else { "1 = 1" }).await, 0);
    }
}

/// Lets the world connect as a new user, and returns its name.
pub(super) async fn add_user(world: &mut World, grant: &str) -> String {
    let user = world.outbox.table.clone().unwrap();
    world.run("CREATE USER TABLE_").await;
    world.run(grant).await;

    let address = world.outbox.url.to_string();
    let (scheme, rest) = address.split_once("://").unwrap();
    let server = rest.rsplit('@').next().unwrap();
    world.outbox.url = format!("{scheme}://{user}@{server}").parse().unwrap();
    user
}
