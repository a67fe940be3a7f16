//! The commands that work on data directories and databases.

use std::{
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering},
    },
};

use rusqlite::Connection;

use super::shell::Shell;
use crate::support::{
    contract::Api,
    events::serve_webhooks,
    server::{files_with, wait_until},
};

/// The texts that a query selects in an SQLite file.
fn select(shell: &Shell, file: &str, query: &str) -> Vec<String> {
    let db = Connection::open(shell.path(file)).unwrap();
    let mut statement = db.prepare(query).unwrap();
    statement.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
}

pub(super) fn copy_and_move_data(shell: &Shell) {
    let mut server = shell.start("serve --listen 127.0.0.1:0 --data first");
    let url = server.address();
    shell.run(&format!("campaign create summer --stock 2 --url {url}"));
    let win = shell.json(&format!("claim summer jiwoo88 --url {url}"));
    server.stop();

    shell.run("backup --data first --to copy.dibs");
    shell.run("restore --data second copy.dibs");
    assert_ne!(files_with(&shell.path("second"), "jiwoo88").len(), 0);
    shell.run("erase --data second --user jiwoo88");
    assert_eq!(files_with(&shell.path("second"), "jiwoo88").len(), 0);

    let mut broker = shell.start("broker --listen 127.0.0.1:0 --data cluster");
    let cluster = format!("kafka://{}", broker.address());
    shell.run(&format!("migrate --from second --to {cluster}"));
    shell.run(&format!("migrate --from {cluster} --to third"));
    broker.stop();
    shell.run("replay --data third --secret-file first/secret.key --into sqlite:rebuilt.db");
    assert_eq!(select(shell, "rebuilt.db", "SELECT code FROM coupons"), [win["code"].as_str().unwrap()]);
}

pub(super) fn reconcile_tables(shell: &Shell) {
    let sql = "CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT); INSERT INTO users VALUES (1, 'kim'), (2, 'lee')";
    for file in ["left.db", "right.db"] {
        Connection::open(shell.path(file)).unwrap().execute_batch(sql).unwrap();
    }
    let sides = "--left sqlite:left.db?table=users&key=id --right sqlite:right.db?table=users&key=id";
    shell.expect(
        &format!("reconcile {sides} --columns name --settle 0s"),
        "2 rows in users in right.db\nno differences",
    );
}

/// A webhook refuses two events. One is skipped, and the other one is sent again.
pub(super) fn relay_an_outbox(shell: &Shell) {
    let sql = "CREATE TABLE outbox (id INTEGER PRIMARY KEY, aggregatetype TEXT, aggregateid TEXT, type TEXT, payload TEXT);
               INSERT INTO outbox VALUES (1, 'order', 'a', 'paid', '{}'), (2, 'order', 'b', 'paid', '{}')";
    Connection::open(shell.path("shop.db")).unwrap().execute_batch(sql).unwrap();
    shell.write("secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n");
    let (listener, status) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(AtomicU16::new(400)));
    let from = "--from sqlite:shop.db";
    let relay =
        format!("relay {from} --to http://{}/ --webhook-secret-file secret", listener.local_addr().unwrap());
    serve_webhooks(listener, status.clone());
    let refused = || shell.json(&format!("relay refused {from}")).as_array().unwrap().len();
    let waiting = || select(shell, "shop.db", "SELECT aggregateid FROM outbox");

    let running = shell.start(&relay);
    wait_until("both events are refused", || (refused() == 2).then_some(()));
    running.stop();
    shell.run(&format!("relay skip 1 {from}"));
    assert_eq!((refused(), waiting()), (1, vec!["b".to_owned()]));
    shell.run(&format!("relay retry 2 {from}"));
    assert_eq!((refused(), waiting()), (0, vec!["b".to_owned()]));

    status.store(200, Ordering::SeqCst);
    let running = shell.start(&relay);
    wait_until("the event is published", || waiting().is_empty().then_some(()));
    running.stop();
}

#[test]
fn a_relay_marks_rows_and_exports_metrics_and_deletes_them_only_if_told() {
    let shell = Shell::new();
    let sql = "CREATE TABLE outbox (id INTEGER PRIMARY KEY, payload TEXT, status TEXT);
               INSERT INTO outbox VALUES (1, '{}', 'NEW'), (2, 'not JSON', 'NEW')";
    Connection::open(shell.path("shop.db")).unwrap().execute_batch(sql).unwrap();
    shell.write("secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let from = "--from sqlite:shop.db --where status='NEW' --columns type=- --columns id=id";
    let relay =
        format!("relay {from} --to http://{}/ --webhook-secret-file secret", listener.local_addr().unwrap());
    serve_webhooks(listener, Arc::new(AtomicU16::new(200)));

    let running = shell.start(&format!("{relay} --mark status='SENT' --metrics 127.0.0.1:0"));
    let address = wait_until("the metrics have an address", || {
        Some(running.log().split_once("metrics are at http://")?.1.split_once('/')?.0.to_owned())
    });
    for series in ["active 1", "events_total 1", "blocked 1", "failing_seconds 0"] {
        let line = format!("dibs_relay_{series}\n");
        wait_until(&line, || Api::new(&address).get("/metrics").text().contains(&line).then_some(()));
    }
    running.stop();
    shell.expect(&format!("relay skip 2 {from} --mark status='SKIPPED'"), "was marked");
    assert_eq!(select(&shell, "shop.db", "SELECT status FROM outbox"), ["SENT", "SKIPPED"]);

    let mut unconfirmed = shell.start(&relay);
    assert!(unconfirmed.wait_for_rejection().contains("To delete it, add --delete"));
    Connection::open(shell.path("shop.db"))
        .unwrap()
        .execute_batch("INSERT INTO outbox VALUES (3, '{}', 'NEW')")
        .unwrap();
    let running = shell.start(&format!("{relay} --delete"));
    let statuses = || select(&shell, "shop.db", "SELECT status FROM outbox");
    wait_until("the new row is deleted", || (statuses() == ["SENT", "SKIPPED"]).then_some(()));
    running.stop();
}

#[test]
fn a_relay_without_its_database_reports_that_it_fails() {
    let shell = Shell::new();
    // It closes each connection at once.
    let database = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = database.local_addr().unwrap();
    std::thread::spawn(move || database.incoming().for_each(drop));
    shell.write("secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
    let running = shell.start(&format!(
        "relay --from postgres://shop@{address}/shop --to http://{address}/ --webhook-secret-file secret --metrics 127.0.0.1:0"
    ));
    let address = wait_until("the metrics have an address", || {
        Some(running.log().split_once("metrics are at http://")?.1.split_once('/')?.0.to_owned())
    });
    wait_until("the time of the failure grows", || {
        let metrics = Api::new(&address).get("/metrics");
        let seconds = metrics
            .text()
            .lines()
            .find_map(|line| line.strip_prefix("dibs_relay_failing_seconds ")?.parse::<f64>().ok());
        (seconds >= Some(1.0)).then_some(())
    });
    running.stop();
}
