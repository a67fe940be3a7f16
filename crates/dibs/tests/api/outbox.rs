//! `dibs relay` with the outbox of another service.

use crate::support::server::{Server, dibs_command, run_dibs};

#[test]
fn the_key_and_the_headers_of_a_row_reach_the_record() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let (file, broker) = (server.folder().join("shop.db"), server.kafka_address());
    let sql = r#"CREATE TABLE outbox (id INTEGER PRIMARY KEY, topic TEXT, key TEXT, payload TEXT, headers TEXT);
        INSERT INTO outbox VALUES (1, 'orders', 'o-76', '{}', 'tenant=lost'),
            (2, 'orders', 'o-77', '{}', '{"tenant":"acme","try":2,"content-type":"text/plain"}')"#;
    let db = rusqlite::Connection::open(&file).unwrap();
    db.execute_batch(sql).unwrap();
    let topic = ["--bootstrap-server", &broker, "--topic", "orders"];
    assert!(run_dibs(&[&["topic", "create"], &topic[..]].concat()).status.success());

    let from = format!("sqlite:{}", file.display());
    let mut relay = dibs_command(&["relay", "--from", &from, "--to", &broker]).spawn().unwrap();
    let read = "--from-beginning --max-messages 1 --timeout-ms 60000 --property print.key=true --property print.headers=true";
    let record = run_dibs(&[&["consume"], &topic[..], &read.split(' ').collect::<Vec<_>>()].concat()).stdout;
    relay.kill().unwrap();
    relay.wait().unwrap();

    let record = String::from_utf8(record).unwrap();
    for part in ["\to-77\t", "tenant:acme", "try:2", "content-type:text/plain"] {
        assert!(record.contains(part), "{part}: {record}");
    }
    assert!(!record.contains("application/json"), "{record}");
    let first: String = db.query_row("SELECT min(key) FROM outbox", [], |row| row.get(0)).unwrap();
    assert_eq!(first, "o-76");
}
