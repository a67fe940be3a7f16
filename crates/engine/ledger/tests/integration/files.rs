//! Problems with the database file, and access by other processes.

use std::{assert_matches, fs, path::Path};

use dibs_conformance::{dump, history::coupon};
use dibs_ledger::{
    Campaign, CampaignState, Change, Ledger, LedgerBatch, LedgerError, OpenError, Poison, SqliteLedger,
    TransientCause,
};
use dibs_model::Timestamp;
use rusqlite::Connection;

fn coupons(epoch: u64, from: u64, to: u64) -> LedgerBatch {
    let changes = (from..to).map(|o| (o, Change::Issued(coupon("summer", o as u32 + 1, 0, o)))).collect();
    LedgerBatch { partition: 0, epoch, from, to, changes, fills_outbox: true, ..LedgerBatch::default() }
}

/// Creates a ledger with ten coupons and closes it.
async fn create_ledger_with_ten_coupons(path: &Path) {
    let ledger = SqliteLedger::open(path).unwrap();
    let lease = ledger.acquire(0).await.unwrap();
    ledger.commit(&coupons(lease.epoch, 0, 10)).await.unwrap();
    ledger.close().await;
}

#[test]
fn a_file_that_is_something_else_is_refused_and_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ledger.db");
    let text = "rank,user\n".repeat(1_000);
    fs::write(&path, &text).unwrap();
    let error = SqliteLedger::open(&path).unwrap_err();
    assert_eq!(error, OpenError::NotADatabase { ledger: path.display().to_string().into() });
    assert_eq!(fs::read_to_string(&path).unwrap(), text);

    // Another database that already has a table `coupons`. Dibs must not leave any of its own tables in it.
    let other = dir.path().join("shop.db");
    let db = Connection::open(&other).unwrap();
    db.execute_batch("CREATE TABLE coupons (id INTEGER)").unwrap();
    let error = SqliteLedger::open(&other).unwrap_err();
    assert_matches!(error, OpenError::Prepare { error: LedgerError::Broken(_), .. }, "{error}");
    let tables: i64 = db.query_row("SELECT count(*) FROM sqlite_schema", [], |row| row.get(0)).unwrap();
    assert_eq!(tables, 1);
}

#[test]
fn open_rejects_a_path_that_cannot_be_written() {
    let dir = tempfile::tempdir().unwrap();
    for path in [dir.path().join("missing/ledger.db"), dir.path().into()] {
        let error = SqliteLedger::open(&path).unwrap_err();
        assert_matches!(&error, OpenError::NotWritable { ledger, .. } if **ledger == *path.to_string_lossy(),
            "{error}");
    }
}

#[cfg(unix)]
#[tokio::test]
async fn open_rejects_a_read_only_file() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ledger.db");
    create_ledger_with_ten_coupons(&path).await;
    let allow = |mode| {
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o100 | mode)).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
    };
    allow(0o400);
    // Root can write everywhere, so nothing fails for root.
    if fs::write(dir.path().join("probe"), "").is_err() {
        for path in [&path, &dir.path().join("new.db")] {
            let error = SqliteLedger::open(path).unwrap_err();
            assert_matches!(error, OpenError::NotWritable { .. }, "{error}");
        }
    }
    allow(0o600);
    SqliteLedger::open(&path).unwrap();
}

#[tokio::test]
async fn tables_of_a_newer_program_are_refused_and_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ledger.db");
    create_ledger_with_ten_coupons(&path).await;
    let db = Connection::open(&path).unwrap();
    let known: u32 = db.query_row("SELECT version FROM schema_version", [], |row| row.get(0)).unwrap();
    db.execute("UPDATE schema_version SET version = version + 1", []).unwrap();
    let error = SqliteLedger::open(&path).unwrap_err();
    assert_eq!(
        error,
        OpenError::TooNew { ledger: path.display().to_string().into(), found: known + 1, known }
    );
    db.execute("UPDATE schema_version SET version = version - 1", []).unwrap();
    let ledger = SqliteLedger::open(&path).unwrap();
    assert_eq!(ledger.next_offset(0).await.unwrap(), Some(10));
}

#[tokio::test]
async fn another_writer_makes_a_batch_wait_and_not_fail_for_good() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ledger.db");
    create_ledger_with_ten_coupons(&path).await;
    let ledger = SqliteLedger::open(&path).unwrap();
    let lease = ledger.acquire(0).await.unwrap();
    let other = Connection::open(&path).unwrap();
    other.execute_batch("BEGIN IMMEDIATE").unwrap();
    let batch = coupons(lease.epoch, 10, 20);
    let answer = ledger.commit(&batch).await;
    assert_matches!(answer, Err(LedgerError::Transient { cause: TransientCause::Busy, .. }));
    // Readers do not wait for the write lock.
    assert_eq!(ledger.coupons_claimed(0, 0, 100).await.unwrap().len(), 10);
    other.execute_batch("ROLLBACK").unwrap();
    ledger.commit(&batch).await.unwrap();
}

#[tokio::test]
async fn of_two_processes_the_second_fences_the_first() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ledger.db");
    let (one, two) = (SqliteLedger::open(&path).unwrap(), SqliteLedger::open(&path).unwrap());
    let old = one.acquire(0).await.unwrap();
    one.commit(&coupons(old.epoch, 0, 10)).await.unwrap();
    let new = two.acquire(0).await.unwrap();
    assert_eq!(new.next_offset, 10);
    let answer = one.commit(&coupons(old.epoch, 10, 20)).await;
    assert_matches!(answer, Err(LedgerError::Fenced { .. }));
    two.commit(&coupons(new.epoch, 10, 20)).await.unwrap();
    assert_eq!(one.coupons_claimed(0, 0, 100).await.unwrap().len(), 20);
}

#[tokio::test]
async fn a_full_disk_is_transient_and_nothing_of_the_batch_stays() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ledger.db");
    let ledger = SqliteLedger::open(&path).unwrap();
    let lease = ledger.acquire(0).await.unwrap();
    ledger.commit(&coupons(lease.epoch, 0, 10)).await.unwrap();
    let before = dump(&ledger, &[0]).await;
    ledger.limit_bytes(200_000).await.unwrap();
    let batch = coupons(lease.epoch, 10, 5_000);
    let answer = ledger.commit(&batch).await;
    assert_matches!(answer, Err(LedgerError::Transient { cause: TransientCause::DiskFull, .. }));
    assert_eq!(dump(&ledger, &[0]).await, before);
    ledger.limit_bytes(u64::MAX).await.unwrap();
    ledger.commit(&batch).await.unwrap();
    ledger.close().await;
}

/// Few rows are written one by one. None of them may be taken for one that can never be written.
#[tokio::test]
async fn a_full_disk_is_transient_for_a_single_row_too() {
    let dir = tempfile::tempdir().unwrap();
    let ledger = SqliteLedger::open(dir.path().join("ledger.db")).unwrap();
    let lease = ledger.acquire(0).await.unwrap();
    ledger.limit_bytes(1).await.unwrap();
    let mut large = coupon("summer", 1, 0, 0);
    large.user = "u".repeat(100_000).into();
    let changes = vec![(0, Change::Issued(large))];
    let batch = LedgerBatch {
        partition: 0,
        epoch: lease.epoch,
        from: 0,
        to: 1,
        changes,
        fills_outbox: true,
        ..LedgerBatch::default()
    };
    let answer = ledger.commit(&batch).await;
    assert_matches!(answer, Err(LedgerError::Transient { cause: TransientCause::DiskFull, .. }));
    ledger.limit_bytes(u64::MAX).await.unwrap();
    ledger.commit(&batch).await.unwrap();
}

/// The record is at fault, not the database: issuing goes on without it.
#[tokio::test]
async fn a_value_that_the_database_cannot_hold_is_permanent() {
    let ledger = SqliteLedger::open_in_memory().unwrap();
    let lease = ledger.acquire(0).await.unwrap();
    let campaign = Campaign {
        id: "summer".into(),
        title: "".into(),
        stock: u64::MAX,
        state: CampaignState::Active,
        opens_at: Timestamp(0),
        closes_at: Timestamp::NEVER,
        partition: 0,
        created_offset: 7,
        valid_until: Timestamp::NEVER,
        valid_days: 0,
        data: None,
    };
    let changes = vec![(7, Change::Campaign(campaign))];
    let batch = LedgerBatch {
        partition: 0,
        epoch: lease.epoch,
        from: 0,
        to: 8,
        changes,
        fills_outbox: true,
        ..LedgerBatch::default()
    };
    let answer = ledger.commit(&batch).await;
    assert_matches!(answer, Err(LedgerError::Permanent { offset: 7, reason: Poison::Refused(_) }));
}

#[tokio::test]
async fn window_checksum_detects_a_manual_change_of_a_row() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ledger.db");
    create_ledger_with_ten_coupons(&path).await;
    let ledger = SqliteLedger::open(&path).unwrap();
    let original = dump(&ledger, &[0]).await;
    assert_eq!(original.windows, original.recomputed_windows());
    let db = Connection::open(&path).unwrap();
    for altered in [
        "UPDATE coupons SET user_id = 'mallory' WHERE rank_no = 3",
        "UPDATE coupons SET code = 'stolen' WHERE rank_no = 3",
        "UPDATE coupons SET code = NULL WHERE rank_no = 3",
        "UPDATE coupons SET rank_no = 999 WHERE rank_no = 3",
        "UPDATE coupons SET campaign_id = 'winter' WHERE rank_no = 3",
        "UPDATE coupons SET log_offset = 999 WHERE rank_no = 3",
        "DELETE FROM coupons WHERE rank_no = 3",
        // Exchanges the user ids of two coupons. An XOR of the parts would not notice it.
        "UPDATE coupons SET user_id = (SELECT user_id FROM coupons c WHERE c.rank_no = 7 - coupons.rank_no) \
         WHERE rank_no IN (3, 4)",
    ] {
        assert!(db.execute(altered, []).unwrap() > 0, "{altered}");
        let found = dump(&ledger, &[0]).await;
        assert_ne!(found.windows, found.recomputed_windows(), "{altered}");
        for rank in [3, 4] {
            restore(&db, rank);
        }
        assert_eq!(dump(&ledger, &[0]).await, original);
    }
}

/// Restores a row of [`create_ledger_with_ten_coupons`].
fn restore(db: &Connection, rank: u32) {
    let original = coupon("summer", rank, 0, u64::from(rank) - 1);
    db.execute("DELETE FROM coupons WHERE rank_no IN (?1, 999) OR log_offset = ?2", (rank, original.offset))
        .unwrap();
    db.execute(
        "INSERT INTO coupons (campaign_id, rank_no, user_id, code, status, log_partition, log_offset, claimed_at) \
         VALUES ('summer', ?1, ?2, ?3, 'issued', 0, ?4, ?5)",
        (rank, original.user, original.code, original.offset, original.timestamp.0),
    )
    .unwrap();
}
