//! Outbox tables with events that are due later. `kind` is a type of the database for times.

use jiff::{
    SignedDuration, Timestamp,
    tz::{TimeZone, offset},
};

use super::{Database, World, marks::with_columns};

/// A table with one event, whose `run_at` is so many hours from now, written in the zone `zone_hours`.
async fn with_event_in(database: &Database, kind: &str, hours: i64, zone_hours: i8) -> World {
    let mut world = World::new(&with_columns(database, &format!("run_at {kind} NULL")), "schedule").await;
    world.outbox.time_zone = Some(TimeZone::fixed(offset(zone_hours)));
    let time = offset(zone_hours).to_datetime(Timestamp::now() + SignedDuration::from_hours(hours));
    world.run(&world.event("a", "1", "{}")).await;
    world.run(&format!("UPDATE TABLE_ SET run_at = '{}'", time.strftime("%F %T"))).await;
    world
}

pub(crate) async fn compare_with_the_time_in_the_named_zone(database: &Database, kind: &str) {
    for (hours, zone_hours, first, kept) in [(1, -8, "2", 1), (-1, 9, "1", 0)] {
        let mut world = with_event_in(database, kind, hours, zone_hours).await;
        world.outbox.condition = Some("run_at IS NULL OR run_at <= now()".into());
        world.outbox.confirms_deletion = true;
        world.run(&world.event("a", "2", "{}")).await;

        let relay = world.relay();
        let received = world.receive(1).await;
        relay.stop().await;
        assert_eq!(received[0].kind, first);
        assert_eq!(world.count("1 = 1").await, kept);
    }
}
