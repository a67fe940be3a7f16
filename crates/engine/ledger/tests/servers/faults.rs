//! Faults of the server and of other applications. No coupon may get lost or appear twice.

use std::{assert_matches, sync::atomic::Ordering};

use dibs_conformance::{Database, dump, history::coupon};
use dibs_ledger::{Change, Ledger, LedgerBatch, LedgerError, Position, ServerOptions, TransientCause};

use crate::{Place, Server, admin::Admin, open, proxy::Proxy, setup::on_every_server};

fn batch(epoch: u64, from: u64, to: u64) -> LedgerBatch {
    let changes = (from..to).map(|o| (o, Change::Issued(coupon("summer", o as u32 + 1, 0, o)))).collect();
    LedgerBatch { partition: 0, epoch, from, to, changes, fills_outbox: true, ..LedgerBatch::default() }
}

/// Checks that every table has exactly the coupons with the offsets `0..to`.
async fn expect_coupons<L: Ledger>(place: &Place, ledger: &L, to: u64) {
    let dumped = dump(ledger, &[0]).await;
    let offsets: Vec<u64> = dumped.coupons.iter().map(|coupon| coupon.offset).collect();
    assert_eq!(offsets, (0..to).collect::<Vec<_>>());
    assert_eq!((dumped.outbox.len() as u64, &dumped.next_offsets[..]), (to, &[Some(to)][..]));
    assert_eq!(dumped.windows, dumped.recomputed_windows());
    assert_eq!(issued(place).await, to as i64);
}

/// Number of coupons in the table of counts.
async fn issued(place: &Place) -> i64 {
    let sql = format!("SELECT issued FROM {}", place.table("campaign_counts"));
    Admin::connect(place.server).await.number(&sql).await
}

async fn check_lost_response(server: Server) {
    let place = server.place();
    let port = server.url().rsplit_once(':').unwrap().1.split('/').next().unwrap().parse().unwrap();
    let proxy = Proxy::start(port).await;
    let url = place.url().replace(&format!(":{port}/"), &format!(":{}/", proxy.port));
    let ledger = open(&url, &ServerOptions::default());
    let lease = ledger.acquire(0).await.unwrap();
    let batch = batch(lease.epoch, 0, 1_000);
    proxy.lose_next_commit.store(true, Ordering::Release);
    let answer = ledger.commit(&batch).await;
    assert_matches!(answer, Err(LedgerError::Transient { cause: TransientCause::Io, .. }));
    let answer = ledger.commit(&batch).await;
    let end = Position { epoch: lease.epoch, next_offset: 1_000 };
    assert_matches!(answer, Err(LedgerError::Fenced { found, .. }) if found == end);
    expect_coupons(&place, &ledger, 1_000).await;
}

async fn check_killed_sessions(server: Server) {
    let place = server.place();
    let ledger = open(&place.url_with_own_user().await, &ServerOptions::default());
    let lease = ledger.acquire(0).await.unwrap();
    let mut admin = Admin::connect(server).await;
    for from in (0..500).step_by(100) {
        admin.end_sessions(&place.name).await;
        let batch = batch(lease.epoch, from, from + 100);
        while let Err(error) = ledger.commit(&batch).await {
            assert_matches!(error, LedgerError::Transient { .. });
        }
    }
    expect_coupons(&place, &ledger, 500).await;
}

/// The server fails over to a standby that misses the last commits. Then they are written again.
async fn check_lost_commits(server: Server) {
    const TABLES: [&str; 6] = ["campaigns", "campaign_counts", "coupons", "outbox", "windows", "progress"];
    let place = server.place();
    let ledger = place.open().await;
    let lease = ledger.acquire(0).await.unwrap();
    ledger.commit(&batch(lease.epoch, 0, 10)).await.unwrap();
    let mut admin = Admin::connect(server).await;
    for table in TABLES.map(|name| place.table(name)) {
        admin.run(&format!("CREATE TABLE {table}_standby AS SELECT * FROM {table}")).await;
    }
    ledger.commit(&batch(lease.epoch, 10, 20)).await.unwrap();
    for table in TABLES.map(|name| place.table(name)) {
        admin.run(&format!("DELETE FROM {table}; INSERT INTO {table} SELECT * FROM {table}_standby")).await;
    }
    let nothing = LedgerBatch { changes: Vec::new(), ..batch(lease.epoch, 20, 20) };
    let answer = ledger.commit(&nothing).await;
    let end = Position { epoch: lease.epoch, next_offset: 10 };
    assert_matches!(answer, Err(LedgerError::Fenced { found, .. }) if found == end);
    let lease = ledger.acquire(0).await.unwrap();
    ledger.commit(&batch(lease.epoch, lease.next_offset, 20)).await.unwrap();
    expect_coupons(&place, &ledger, 20).await;
}

/// Another application locks the rows for longer than the ledger waits.
async fn check_locked_rows(server: Server) {
    let place = server.place();
    let ledger = place.open().await;
    let lease = ledger.acquire(0).await.unwrap();
    ledger.commit(&batch(lease.epoch, 0, 10)).await.unwrap();
    let mut other = Admin::connect(server).await;
    other.run(&format!("BEGIN; UPDATE {} SET epoch = epoch", place.table("progress"))).await;
    let answer = ledger.commit(&batch(lease.epoch, 10, 20)).await;
    assert_matches!(answer, Err(LedgerError::Transient { cause: TransientCause::Busy, .. }));
    // Readers do not wait.
    assert_eq!(ledger.coupons_claimed(0, 0, 100).await.unwrap().len(), 10);
    other.run("ROLLBACK").await;
    ledger.commit(&batch(lease.epoch, 10, 20)).await.unwrap();
    expect_coupons(&place, &ledger, 20).await;
}

/// Creates the trigger `refuse`, which runs before each new coupon.
async fn create_postgres_trigger(admin: &mut Admin, place: &Place, body: &str) {
    let (table, function) = (place.table("coupons"), place.table("refuse"));
    admin
        .run(&format!(
            "CREATE FUNCTION {function}() RETURNS trigger LANGUAGE plpgsql AS $${body}$$; \
             CREATE TRIGGER refuse BEFORE INSERT ON {table} FOR EACH ROW EXECUTE FUNCTION {function}()"
        ))
        .await;
}

/// A trigger of the shop rejects one coupon. All others are written.
async fn check_failing_trigger(server: Server) {
    let place = server.place();
    let ledger = place.open().await;
    let lease = ledger.acquire(0).await.unwrap();
    let (table, mut admin) = (place.table("coupons"), Admin::connect(server).await);
    match server {
        Server::Postgres => {
            let body = "BEGIN IF NEW.rank_no = 77 THEN RAISE EXCEPTION 'unlucky'; END IF; RETURN NEW; END";
            create_postgres_trigger(&mut admin, &place, body).await;
        }
        Server::Mariadb | Server::Mysql => {
            let signal = "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'unlucky'";
            admin.run(&format!(
                "CREATE TRIGGER {}_refuse BEFORE INSERT ON {table} FOR EACH ROW IF NEW.rank_no = 77 THEN {signal}; \
                 END IF", place.name
            )).await;
        }
    }
    let mut all = batch(lease.epoch, 0, 200);
    let answer = ledger.commit(&all).await;
    let Err(LedgerError::Permanent { offset: 76, reason }) = answer else { panic!("{answer:?}") };
    assert!(reason.to_string().contains("unlucky"), "{reason}");
    all.changes.remove(76);
    ledger.commit(&all).await.unwrap();
    assert_eq!(issued(&place).await, 199);
}

/// PostgreSQL reports some effects of a full disk as internal errors. Galera and proxies have codes of their
/// own.
async fn check_unknown_error(server: Server) {
    let place = server.place();
    let ledger = place.open().await;
    let lease = ledger.acquire(0).await.unwrap();
    let (table, mut admin) = (place.table("coupons"), Admin::connect(server).await);
    let repair = match server {
        Server::Postgres => {
            let body = "BEGIN RAISE EXCEPTION 'could not write init file' USING ERRCODE = 'XX000'; END";
            create_postgres_trigger(&mut admin, &place, body).await;
            format!("DROP TRIGGER refuse ON {table}")
        }
        Server::Mariadb | Server::Mysql => {
            let trigger = format!("{}_refuse", place.name);
            let signal = "SIGNAL SQLSTATE '08S01' SET MYSQL_ERRNO = 1047, MESSAGE_TEXT = 'not prepared'";
            admin
                .run(&format!("CREATE TRIGGER {trigger} BEFORE INSERT ON {table} FOR EACH ROW {signal}"))
                .await;
            format!("DROP TRIGGER dibs.{trigger}")
        }
    };
    let answer = ledger.commit(&batch(lease.epoch, 0, 10)).await;
    assert_matches!(answer, Err(LedgerError::Transient { cause: TransientCause::Io, .. }));
    admin.run(&repair).await;
    ledger.commit(&batch(lease.epoch, 0, 10)).await.unwrap();
    expect_coupons(&place, &ledger, 10).await;
}

/// After a failover, the old primary accepts no writes.
#[tokio::test]
async fn a_read_only_server_is_transient() {
    let place = Server::Postgres.place();
    let ledger = open(&place.url_with_own_user().await, &ServerOptions::default());
    let lease = ledger.acquire(0).await.unwrap();
    let (role, mut admin) = (&place.name, Admin::connect(Server::Postgres).await);
    admin.run(&format!("ALTER ROLE {role} SET default_transaction_read_only = on")).await;
    admin.end_sessions(role).await;
    for _ in 0..3 {
        let answer = ledger.commit(&batch(lease.epoch, 0, 10)).await;
        assert_matches!(answer, Err(LedgerError::Transient { .. }));
    }
    admin.run(&format!("ALTER ROLE {role} RESET default_transaction_read_only")).await;
    ledger.commit(&batch(lease.epoch, 0, 10)).await.unwrap();
    expect_coupons(&place, &ledger, 10).await;
}

on_every_server! {
    check_lost_response as a_lost_response_to_a_commit_writes_nothing_twice,
    check_killed_sessions as killed_sessions_lose_nothing,
    check_unknown_error as an_error_that_dibs_does_not_know_is_transient,
    check_lost_commits as commits_that_a_failover_has_lost_are_written_again,
    check_locked_rows as locked_rows_delay_a_batch,
    check_failing_trigger as a_failing_trigger_of_the_shop_leaves_out_one_coupon,
}
