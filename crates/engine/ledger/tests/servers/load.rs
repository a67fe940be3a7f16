//! Limits of the load on the database.

use std::{sync::Arc, time::Duration};

use dibs_conformance::history::coupon;
use dibs_ledger::{Change, Ledger, LedgerBatch, ServerOptions};
use tokio::{task::JoinSet, time::Instant};

use crate::{Server, admin::Admin, setup::on_every_server};

async fn check_connection_limit(server: Server) {
    const CONNECTIONS: usize = 3;
    let place = server.place();
    let options = ServerOptions { connections: CONNECTIONS, ..ServerOptions::default() };
    let ledger = Arc::new(crate::open(&place.url_with_own_user().await, &options));
    let mut admin = Admin::connect(server).await;
    let mut partitions = JoinSet::new();
    for partition in 0..100 {
        let ledger = ledger.clone();
        partitions.spawn(async move {
            let lease = ledger.acquire(partition).await.unwrap();
            for offset in 0..20 {
                let row = coupon(&format!("c{partition}"), offset as u32 + 1, partition, offset);
                let changes = vec![(offset, Change::Issued(row))];
                let batch = LedgerBatch {
                    partition,
                    epoch: lease.epoch,
                    from: offset,
                    to: offset + 1,
                    changes,
                    fills_outbox: true,
                    ..LedgerBatch::default()
                };
                ledger.commit(&batch).await.unwrap();
                ledger.next_offset(partition).await.unwrap();
            }
        });
    }
    let mut most = 0;
    let sql = match server {
        Server::Postgres => format!("SELECT count(*) FROM pg_stat_activity WHERE usename = '{}'", place.name),
        Server::Mariadb | Server::Mysql => {
            format!("SELECT count(*) FROM information_schema.processlist WHERE user = '{}'", place.name)
        }
    };
    // A busy loop would starve the ledger's thread, which has a low priority.
    let mut samples = tokio::time::interval(Duration::from_millis(50));
    while !partitions.is_empty() {
        samples.tick().await;
        most = most.max(admin.number(&sql).await);
        std::iter::from_fn(|| partitions.try_join_next()).for_each(Result::unwrap);
    }
    assert!((1..=CONNECTIONS as i64).contains(&most), "{most} sessions");
}

/// Two processes share one rate. The reserved times are checked, not the time that passes.
async fn check_common_rate(server: Server) {
    let place = server.place();
    let ledgers = [0, 1].map(|_| place.open_with(&ServerOptions::default()));
    for ledger in &ledgers {
        ledger.ready().await.unwrap();
    }
    let start = Instant::now();
    let mut last = Duration::ZERO;
    for round in 0..20 {
        let wait = ledgers[round % 2].reserve(Duration::from_millis(100)).await.unwrap();
        last = start.elapsed() + wait;
    }
    // The 20th reservation starts after 19 others.
    assert!(last >= Duration::from_millis(1_900), "{last:?}");
}

on_every_server! {
    check_connection_limit as a_hundred_partitions_share_the_connections,
    check_common_rate as processes_share_the_issue_rate,
}
