//! Outbox tables as public examples and frameworks create them. The relay publishes each event once and in
//! order, or rejects the table with the reason.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{Database, World};

/// An outbox table. `TABLE_`, `AGGREGATE`, `TYPE` and `PAYLOAD` are replaced, as in [`Database`].
pub(crate) struct Shape {
    pub(crate) create: &'static str,
    pub(crate) insert: &'static str,
    /// Statement after the creation, for rows that exist before the relay.
    pub(crate) before: &'static str,
    /// `--columns`
    pub(crate) columns: &'static str,
    /// `--where`, together with `--delete`
    pub(crate) condition: Option<&'static str>,
    /// Whether the relay logs in as the user `TABLE_`, whom `before` creates.
    pub(crate) has_own_user: bool,
    pub(crate) expected: Expected,
}

pub(crate) enum Expected {
    Published,
    /// The relay ends with an error that contains this text.
    Refused(&'static str),
}

pub(crate) const SHAPE: Shape = Shape {
    create: "",
    insert: "",
    before: "",
    columns: "",
    condition: None,
    has_own_user: false,
    expected: Expected::Published,
};

pub(crate) async fn every_event_arrives_once_or_the_table_is_refused(url: &str, shapes: &[Shape]) {
    for shape in shapes {
        let database = Database { url: url.to_owned(), create: shape.create, insert: shape.insert };
        check(&database, shape).await;
    }
}

/// Foreign keys by which a deletion comes back to the outbox, and harmless ones.
pub(crate) async fn no_cascade_deletes_an_unsent_event(url: &str) {
    let create = "CREATE TABLE TABLE_ (id BIGINT PRIMARY KEY, aggregatetype TEXT, aggregateid TEXT, type TEXT, payload JSON)";
    let insert = "INSERT INTO TABLE_ (id, aggregatetype, aggregateid, type, payload) VALUES \
                  (CAST(SUBSTR('TYPE', 2) AS DECIMAL), 'order', 'AGGREGATE', 'TYPE', 'PAYLOAD')";
    let database = Database { url: url.to_owned(), create, insert };
    // MySQL ignores `REFERENCES` in a column, and SQLite can add it nowhere else.
    let key = if url.starts_with("sqlite") { "" } else { ", ADD FOREIGN KEY (link)" };
    let cases: [(&[_], bool); 6] = [
        (&[("", "", "CASCADE")], true),
        (&[("b", "", "CASCADE"), ("", "b", "CASCADE")], true),
        (&[("", "", "SET NULL")], false),
        (&[("b", "", "CASCADE")], false),
        (&[("", "b", "CASCADE"), ("b", "b", "CASCADE")], false),
        (&[("b", "", "CASCADE"), ("", "b", "SET NULL")], false),
    ];
    for (links, is_refused) in cases {
        let links = links.iter().map(|(child, parent, action)| {
            format!("ALTER TABLE TABLE_{child} ADD link BIGINT {key} REFERENCES TABLE_{parent} (id) ON DELETE {action}")
        });
        let before =
            format!("CREATE TABLE TABLE_b (id BIGINT PRIMARY KEY); {}", Vec::from_iter(links).join("; "));
        let expected = if is_refused { Expected::Refused("ON DELETE CASCADE") } else { Expected::Published };
        let shape =
            Shape { create, insert, before: before.leak(), condition: Some("1=1"), expected, ..SHAPE };
        check(&database, &shape).await;
    }
}

async fn check(database: &Database, shape: &Shape) {
    let mut world = World::new(database, "shape").await;
    world.outbox.columns = shape.columns.parse().unwrap();
    world.outbox.condition = shape.condition.map(str::to_owned);
    world.outbox.confirms_deletion = shape.condition.is_some();
    if !shape.create.to_lowercase().replace('_', "").contains("aggregatetype") {
        world.topic = super::TOPIC;
    }
    let table = world.outbox.table.clone().unwrap();
    let mut db = world.connect().await;
    if !shape.before.is_empty() {
        db.run(&shape.before.replace("TABLE_", &table)).await.unwrap();
    }
    let mut expected: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for number in 0..12 {
        let aggregate = format!("00000000-0000-0000-0000-00000000000{}", number % 3);
        db.run(&world.event(&aggregate, &format!("e{number}"), "{\"김\": 1}")).await.unwrap();
        expected.entry(aggregate).or_default().push(format!("e{number}"));
    }
    if shape.has_own_user {
        let (_, server) = database.url.split_once('@').unwrap();
        world.outbox.url = format!("mysql://{table}@{server}").parse().unwrap();
    }
    let relay = world.relay();
    if let Expected::Refused(reason) = shape.expected {
        let ended = tokio::time::timeout(Duration::from_secs(60), relay.done).await.expect(shape.create);
        let error = ended.unwrap().expect_err(shape.create).to_string();
        assert!(error.contains(reason), "{}: {error}", shape.create);
        return;
    }
    let received = world.receive(12).await;
    relay.stop().await;
    let ids: BTreeSet<&String> = received.iter().map(|event| &event.id).collect();
    assert_eq!(ids.len(), 12, "{}: {received:?}", shape.create);
    let mut arrived: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for event in received {
        arrived.entry(event.aggregate).or_default().push(event.kind);
    }
    assert_eq!(arrived, expected, "{}", shape.create);
    // A second relay finds nothing to publish.
    let condition = shape.condition.map(|condition| format!(" WHERE {condition}")).unwrap_or_default();
    let left = db.query_texts(&format!("SELECT count(*) FROM {table}{condition}")).await.unwrap();
    assert_eq!(left, [[Some("0".to_owned())]], "{}", shape.create);
}
