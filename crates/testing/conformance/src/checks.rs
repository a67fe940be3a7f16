//! The checks. Each one starts with an empty database.

use std::{assert_matches, sync::Arc};

use dibs_ledger::{
    CampaignState, Change, ChangeDetails, Counts, Coupon, CouponStatus, EventKind, Identity, Lease, Ledger,
    LedgerBatch, LedgerError, MAX_OFFSET, Poison, Position, Renumbering, Rewind, WINDOW_OFFSETS, event_id,
};
use dibs_model::{Offset, Partition, Rank, Timestamp};

use crate::{
    database::Database,
    dump::{Dump, dump},
    history::{campaign, coupon, history},
};

fn batch(lease: Lease, from: Offset, to: Offset, changes: Vec<(Offset, Change)>) -> LedgerBatch {
    LedgerBatch {
        partition: lease.partition,
        epoch: lease.epoch,
        from,
        to,
        changes,
        fills_outbox: true,
        ..LedgerBatch::default()
    }
}

fn issued(campaign: &str, rank: Rank, partition: Partition, offset: Offset) -> (Offset, Change) {
    (offset, Change::Issued(coupon(campaign, rank, partition, offset)))
}

/// Batch that issues ranks 1 to `n` of the campaign `summer`, claimed at offsets 0 to `n - 1`.
fn first_coupons(n: u32, lease: Lease) -> LedgerBatch {
    let changes = (0..n).map(|i| issued("summer", i + 1, lease.partition, i.into())).collect();
    batch(lease, 0, n.into(), changes)
}

/// Issues ten coupons. Returns the lease and the content of the ledger.
async fn issue_ten_coupons<L: Ledger>(ledger: &L) -> (Lease, Dump) {
    let lease = ledger.acquire(0).await.unwrap();
    let mut batch = first_coupons(10, lease);
    batch.changes.insert(0, (0, Change::Campaign(campaign("summer", 0, 0))));
    ledger.commit(&batch).await.unwrap();
    (lease, dump(ledger, &[0]).await)
}

/// Creates campaigns in another partition than the one that is checked.
async fn create_campaigns<L: Ledger>(ledger: &L, ids: &[&str]) {
    let lease = ledger.acquire(9).await.unwrap();
    let changes = ids.iter().map(|id| (0, Change::Campaign(campaign(id, lease.partition, 0))));
    ledger.commit(&batch(lease, 0, 1, changes.collect())).await.unwrap();
}

/// Every `acquire` increases the epoch by one and keeps the next offset.
pub async fn acquire_increases_the_epoch<D: Database>(database: &D) {
    let ledger = database.open().await;
    assert_eq!(ledger.next_offset(0).await.unwrap(), None);
    assert_eq!(ledger.acquire(0).await.unwrap(), Lease { partition: 0, epoch: 1, next_offset: 0 });
    assert_eq!(ledger.acquire(0).await.unwrap(), Lease { partition: 0, epoch: 2, next_offset: 0 });
    let lease = ledger.acquire(0).await.unwrap();
    ledger.commit(&first_coupons(5, lease)).await.unwrap();
    assert_eq!(ledger.acquire(0).await.unwrap(), Lease { partition: 0, epoch: 4, next_offset: 5 });
    assert_eq!(ledger.acquire(1).await.unwrap(), Lease { partition: 1, epoch: 1, next_offset: 0 });
    assert_eq!(ledger.next_offset(0).await.unwrap(), Some(5));
    ledger.close().await;
}

/// A commit with an old, unknown or missing epoch is fenced and changes nothing.
pub async fn commit_with_a_wrong_epoch_is_fenced<D: Database>(database: &D) {
    let ledger = database.open().await;
    let (old, before) = issue_ten_coupons(&ledger).await;
    let new = ledger.acquire(0).await.unwrap();
    for epoch in [old.epoch, 0, new.epoch + 1] {
        let stale = Lease { epoch, ..new };
        let answer = ledger.commit(&batch(stale, 10, 11, vec![issued("summer", 11, 0, 10)])).await;
        let expected = Position { epoch, next_offset: 10 };
        let found = Position { epoch: new.epoch, next_offset: 10 };
        assert_eq!(answer, Err(LedgerError::Fenced { partition: 0, expected, found }));
        assert_eq!(dump(&ledger, &[0]).await, before);
    }
    // Partition 9 was never acquired, so epoch 0 is not valid either.
    let never_acquired = Lease { partition: 9, epoch: 0, next_offset: 0 };
    let answer = ledger.commit(&batch(never_acquired, 0, 1, vec![issued("x", 1, 9, 0)])).await;
    assert_matches!(answer, Err(LedgerError::Fenced { .. }));
    ledger.commit(&batch(new, 10, 11, vec![issued("summer", 11, 0, 10)])).await.unwrap();
    ledger.close().await;
}

/// A batch must start exactly at the next offset of the ledger.
pub async fn commit_at_a_wrong_offset_is_fenced<D: Database>(database: &D) {
    let ledger = database.open().await;
    let (lease, before) = issue_ten_coupons(&ledger).await;
    for from in [0, 9, 11] {
        let answer = ledger.commit(&batch(lease, from, 20, vec![issued("summer", 11, 0, 15)])).await;
        assert_matches!(answer, Err(LedgerError::Fenced { .. }), "from {from}: {answer:?}");
        assert_eq!(dump(&ledger, &[0]).await, before);
    }
    // A batch without changes still moves the next offset.
    ledger.commit(&batch(lease, 10, 50, vec![])).await.unwrap();
    ledger.commit(&batch(lease, 50, 50, vec![])).await.unwrap();
    assert_eq!(ledger.next_offset(0).await.unwrap(), Some(50));
    ledger.close().await;
}

/// If a batch was already committed, sending it again returns `Fenced` with the end of the batch.
pub async fn repeated_batch_is_fenced_at_its_end<D: Database>(database: &D) {
    let ledger = database.open().await;
    let lease = ledger.acquire(0).await.unwrap();
    let again = first_coupons(10, lease);
    ledger.commit(&again).await.unwrap();
    let before = dump(&ledger, &[0]).await;
    let answer = ledger.commit(&again).await;
    let Err(LedgerError::Fenced { found, .. }) = answer else { panic!("{answer:?}") };
    assert_eq!(found, Position { epoch: again.epoch, next_offset: again.to });
    assert_eq!(dump(&ledger, &[0]).await, before);
    ledger.close().await;
}

/// One invalid change rolls back the whole batch. The error names its offset.
pub async fn invalid_change_rolls_back_the_batch<D: Database>(database: &D) {
    let ledger = database.open().await;
    let (lease, before) = issue_ten_coupons(&ledger).await;
    let summer: Arc<str> = "summer".into();
    let late = |rank, code: &str| Change::CodeAssigned { campaign: summer.clone(), rank, code: code.into() };
    let redeemed = |rank| Change::Redeemed {
        campaign: summer.clone(),
        rank,
        by: "till".into(),
        at: Timestamp(1_785_000_000_000),
        details: ChangeDetails::default(),
    };
    let mut not_issued = coupon("summer", 99, 0, 15);
    not_issued.status = CouponStatus::Redeemed;
    let mut other_partition = coupon("summer", 99, 1, 15);
    other_partition.user = "u".into();
    type Matches = fn(&Poison) -> bool;
    let duplicate: Matches = |p| matches!(p, Poison::Duplicate(_));
    let missing: Matches = |p| *p == Poison::NoSuchCoupon;
    let malformed: Matches = |p| matches!(p, Poison::Malformed(_));
    let poisons: [(Change, Matches); 12] = [
        (Change::Issued(coupon("summer", 3, 0, 15)), duplicate),
        (Change::Issued(coupon("summer", 99, 0, 3)), duplicate),
        (redeemed(77), missing),
        (
            Change::Cancelled { campaign: "winter".into(), rank: 1, details: ChangeDetails::default() },
            missing,
        ),
        (redeemed(1), |p| *p == Poison::Status(CouponStatus::Redeemed)),
        (Change::Unredeemed { campaign: summer.clone(), rank: 2, order: None }, |p| {
            *p == Poison::Status(CouponStatus::Issued)
        }),
        (late(4, "again"), |p| *p == Poison::HasCode),
        (Change::Issued(not_issued), malformed),
        (Change::Issued(other_partition), malformed),
        (Change::Issued(coupon("summer", 99, 0, 16)), malformed),
        (Change::Campaign(campaign("x", 1, 15)), malformed),
        (Change::Issued(coupon("summer", 11, 0, 15)), duplicate),
    ];
    let mut good =
        vec![issued("summer", 11, 0, 10), (11, redeemed(1)), issued("autumn", 1, 0, WINDOW_OFFSETS)];
    good.insert(0, (10, Change::Campaign(campaign("autumn", 0, 10))));
    for (poison, expected) in poisons {
        let mut changes = good.clone();
        changes.insert(3, (15, poison.clone()));
        let answer = ledger.commit(&batch(lease, 10, WINDOW_OFFSETS + 1, changes)).await;
        match answer {
            Err(LedgerError::Permanent { offset: 15, ref reason }) if expected(reason) => {}
            other => panic!("{poison:?}: {other:?}"),
        }
        assert_eq!(dump(&ledger, &[0]).await, before, "{poison:?}");
    }
    for outside in [9, 12] {
        // The first change is before the batch, or after the second change.
        let changes =
            vec![issued("summer", 11, 0, if outside == 9 { 9 } else { 13 }), issued("summer", 12, 0, 12)];
        let answer = ledger.commit(&batch(lease, 10, 20, changes)).await;
        assert_matches!(answer, Err(LedgerError::Permanent { .. }));
    }
    let answer = ledger.commit(&batch(lease, 10, 12, vec![issued("summer", 11, 0, 12)])).await;
    assert_matches!(answer, Err(LedgerError::Permanent { .. }));
    let answer = ledger.commit(&batch(lease, 10, 9, vec![])).await;
    assert_matches!(answer, Err(LedgerError::Permanent { .. }));
    assert_eq!(dump(&ledger, &[0]).await, before);
    // The batch succeeds without the invalid change.
    ledger.commit(&batch(lease, 10, WINDOW_OFFSETS + 1, good)).await.unwrap();
    let counts = dump(&ledger, &[0]).await.counts("summer");
    assert_eq!(counts, Counts { issued: 10, redeemed: 1, cancelled: 0 });
    ledger.close().await;
}

/// The error names the right coupon in a large batch. Large batches and single commits write the same rows.
pub async fn invalid_change_in_a_large_batch_is_named<D: Database>(database: &D) {
    const COUPONS: u64 = 230;
    let ledger = database.open().await;
    create_campaigns(&ledger, &["summer", "winter"]).await;
    let lease = ledger.acquire(0).await.unwrap();
    let good: Vec<_> = (0..COUPONS).map(|o| issued("summer", o as Rank + 1, 0, o)).collect();
    for bad in [1, 49, 50, 75, 199, 229] {
        let mut changes = good.clone();
        changes[bad as usize] = issued("summer", 1, 0, bad);
        let duplicate = ledger.commit(&batch(lease, 0, COUPONS, changes.clone())).await;
        assert_matches!(duplicate, Err(LedgerError::Permanent { offset, reason: Poison::Duplicate(_) }) if offset == bad,
            "{bad}: {duplicate:?}");
        changes[bad as usize] = (bad, Change::Issued(coupon("summer", 999, 0, bad + 1)));
        let malformed = ledger.commit(&batch(lease, 0, COUPONS, changes)).await;
        assert_matches!(malformed, Err(LedgerError::Permanent { offset, reason: Poison::Malformed(_) }) if offset == bad,
            "{bad}: {malformed:?}");
        assert_eq!(dump(&ledger, &[0]).await.counts("summer"), Counts::default());
    }
    ledger.commit(&batch(lease, 0, COUPONS, good.clone())).await.unwrap();
    // The same coupons in another partition, with one commit each.
    let lease = ledger.acquire(1).await.unwrap();
    for o in 0..COUPONS {
        let one = issued("winter", o as Rank + 1, 1, o);
        ledger.commit(&batch(lease, o, o + 1, vec![one])).await.unwrap();
    }
    let (many, single) = (dump(&ledger, &[0]).await, dump(&ledger, &[1]).await);
    let rows: Vec<_> = many.coupons.iter().map(|row| (row.offset, Change::Issued(row.clone()))).collect();
    assert_eq!(rows, good);
    assert_eq!(many.windows, many.recomputed_windows());
    assert_eq!(single.windows, single.recomputed_windows());
    let ids = |dump: &Dump| dump.outbox.iter().map(|row| row.id[9..].to_owned()).collect::<Vec<_>>();
    assert_eq!(ids(&many), ids(&single));
    assert_eq!(many.counts("summer"), many.counts("winter"));
    ledger.close().await;
}

/// A rank and a claim have at most one coupon, within a batch and across batches and partitions.
pub async fn ranks_and_claims_are_unique<D: Database>(database: &D) {
    let ledger = database.open().await;
    let (lease, before) = issue_ten_coupons(&ledger).await;
    let other = ledger.acquire(1).await.unwrap();
    let cases = [
        batch(lease, 10, 20, vec![issued("summer", 10, 0, 10)]),
        batch(lease, 10, 20, vec![issued("summer", 11, 0, 10), issued("summer", 11, 0, 11)]),
        batch(lease, 10, 20, vec![issued("summer", 11, 0, 10), issued("autumn", 1, 0, 10)]),
        batch(other, 0, 20, vec![issued("summer", 10, 1, 10)]),
    ];
    for case in cases {
        let answer = ledger.commit(&case).await;
        let duplicate = matches!(answer, Err(LedgerError::Permanent { reason: Poison::Duplicate(_), .. }));
        assert!(duplicate, "{case:?}: {answer:?}");
    }
    assert_eq!(dump(&ledger, &[0]).await, before);
    ledger.close().await;
}

/// Every change of a coupon appears in its row, in the counts and in the outbox.
pub async fn coupon_changes_reach_rows_counts_and_outbox<D: Database>(database: &D) {
    let ledger = database.open().await;
    let lease = ledger.acquire(3).await.unwrap();
    let id: Arc<str> = "summer".into();
    let mut new = coupon("summer", 1, 3, 10);
    new.user = "u-1".into();
    new.code = None;
    let mut found = coupon("summer", 2, 3, 11);
    found.user = "u-2".into();
    let steps = vec![
        (20, Change::Issued(new.clone())),
        (20, Change::Issued(found)),
        (21, Change::CodeAssigned { campaign: id.clone(), rank: 1, code: "C-1".into() }),
        (
            22,
            Change::Redeemed {
                campaign: id.clone(),
                rank: 1,
                by: "a".into(),
                at: Timestamp(5),
                details: ChangeDetails::default(),
            },
        ),
        (23, Change::Unredeemed { campaign: id.clone(), rank: 1, order: None }),
        (
            24,
            Change::Redeemed {
                campaign: id.clone(),
                rank: 1,
                by: "b".into(),
                at: Timestamp(6),
                details: ChangeDetails::default(),
            },
        ),
        (25, Change::Cancelled { campaign: id.clone(), rank: 2, details: ChangeDetails::default() }),
    ];
    ledger.commit(&batch(lease, 0, 30, steps)).await.unwrap();

    let rows = ledger.coupons_claimed(3, 0, 10).await.unwrap();
    assert_eq!(rows[0].code.as_deref(), Some("C-1"));
    assert_eq!((rows[0].status, rows[0].redeemed_by.as_deref()), (CouponStatus::Redeemed, Some("b")));
    assert_eq!(rows[0].redeemed_at, Some(Timestamp(6)));
    assert_eq!((rows[0].offset, rows[0].timestamp), (10, new.timestamp));
    assert_eq!((rows[1].status, rows[1].redeemed_at), (CouponStatus::Cancelled, None));

    let events = ledger.outbox(3, "", 100).await.unwrap();
    let published: Vec<(&str, &str)> = events.iter().map(|e| (&*e.kind, &*e.aggregateid)).collect();
    assert_eq!(
        published,
        [
            ("issued", "u-1"),
            ("issued", "u-2"),
            ("code_assigned", "u-1"),
            ("redeemed", "u-1"),
            ("unredeemed", "u-1"),
            ("redeemed", "u-1"),
            ("cancelled", "u-2"),
        ]
    );
    assert_eq!(events[0].id, event_id(3, 20, EventKind::Issued, 1));
    assert!(events.iter().all(|e| &*e.aggregatetype == "coupon"));
    assert_eq!(
        &*events[5].payload,
        r#"{"campaign":"summer","rank":1,"user":"u-1","code":"C-1","status":"redeemed","partition":3,"offset":10,"claimed_at":1785000000010,"redeemed_by":"b","redeemed_at":6}"#
    );

    // A campaign change replaces the whole row.
    let mut row = campaign("summer", 3, 4);
    ledger.commit(&batch(lease, 30, 31, vec![(30, Change::Campaign(row.clone()))])).await.unwrap();
    row.stock = 7;
    row.state = CampaignState::Paused;
    row.closes_at = Timestamp(9);
    ledger.commit(&batch(lease, 31, 32, vec![(31, Change::Campaign(row.clone()))])).await.unwrap();
    let counts = Counts { issued: 0, redeemed: 1, cancelled: 1 };
    assert_eq!(ledger.campaigns("", 10).await.unwrap(), [(row, counts)]);
    ledger.close().await;
}

/// Checksums are correct across windows and batches, and for claims from earlier windows.
pub async fn window_checksums_match_the_coupons<D: Database>(database: &D) {
    let ledger = database.open().await;
    let lease = ledger.acquire(0).await.unwrap();
    let mut from = 0;
    for (to, claims) in [
        (WINDOW_OFFSETS - 1, vec![0, 5, WINDOW_OFFSETS - 2]),
        (WINDOW_OFFSETS + 2, vec![WINDOW_OFFSETS - 1, WINDOW_OFFSETS, WINDOW_OFFSETS + 1]),
        (3 * WINDOW_OFFSETS, vec![2, 3, 3 * WINDOW_OFFSETS - 1]),
    ] {
        let changes = claims.iter().map(|&claim| {
            let rank = claim as Rank + 1;
            (to - 1, Change::Issued(coupon("summer", rank, 0, claim)))
        });
        ledger.commit(&batch(lease, from, to, changes.collect())).await.unwrap();
        from = to;
    }
    let dumped = dump(&ledger, &[0]).await;
    assert_eq!(dumped.windows, dumped.recomputed_windows());
    let shape: Vec<_> = dumped.windows.iter().map(|w| (w.from, w.to, w.count)).collect();
    let w = WINDOW_OFFSETS;
    assert_eq!(shape, [(0, w, 6), (w, 2 * w, 2), (2 * w, 3 * w, 1)]);
    let page = ledger.windows(0, 1, 1).await.unwrap();
    assert_eq!(page, dumped.windows[1..2]);
    ledger.close().await;
}

/// Pages of any size return every row once and in order.
pub async fn pages_return_every_row_once<D: Database>(database: &D) {
    let ledger = database.open().await;
    let history = history(1, 0, 400);
    let lease = ledger.acquire(0).await.unwrap();
    ledger.commit(&history.batch(lease.epoch, 0, history.to)).await.unwrap();
    for limit in [1, 3, 1_000] {
        let mut found: Vec<Coupon> = Vec::new();
        loop {
            let from = found.last().map_or(0, |coupon| coupon.offset + 1);
            let page = ledger.coupons_claimed(0, from, limit).await.unwrap();
            assert!(page.len() <= limit as usize);
            if page.is_empty() {
                break;
            }
            found.extend(page);
        }
        let mut expected: Vec<_> = history.coupons.values().cloned().collect();
        expected.sort_by_key(|coupon| coupon.offset);
        assert_eq!(found, expected);
        let events = ledger.outbox(0, "", u32::MAX).await.unwrap();
        assert!(events.is_sorted_by(|a, b| a.id < b.id));
        let page = ledger.outbox(0, &events[4].id, limit).await.unwrap();
        assert_eq!(page[0], events[5]);
    }
    let claimed = ledger.coupons_claimed(0, 0, u32::MAX).await.unwrap();
    assert_eq!(ledger.coupons_claimed(0, claimed[3].offset, 3).await.unwrap(), claimed[3..6]);
    assert_eq!(ledger.coupons_claimed(1, 0, 10).await.unwrap(), []);
    ledger.close().await;
}

/// Partitions do not affect each other, even with the largest numbers.
pub async fn partitions_are_independent<D: Database>(database: &D) {
    let ledger = database.open().await;
    let partitions = [0, 1, 255, Partition::MAX];
    for partition in partitions {
        let lease = ledger.acquire(partition).await.unwrap();
        let last = MAX_OFFSET - 1;
        let id = format!("c{partition}");
        let mut far = coupon(&id, Rank::MAX, partition, 1);
        far.offset = last;
        let changes = vec![issued(&id, 1, partition, 0), (last, Change::Issued(far))];
        ledger.commit(&batch(lease, 0, last + 1, changes)).await.unwrap();
        // Beyond the largest offset of a log.
        let answer = ledger.commit(&batch(lease, last + 1, last + 2, vec![])).await;
        assert_matches!(answer, Err(LedgerError::Permanent { .. }));
    }
    for partition in partitions {
        assert_eq!(ledger.coupons_claimed(partition, 0, 9).await.unwrap().len(), 2);
        assert_eq!(ledger.windows(partition, 0, 9).await.unwrap().len(), 2);
        assert_eq!(ledger.outbox(partition, "", 9).await.unwrap().len(), 2);
        assert_eq!(ledger.next_offset(partition).await.unwrap(), Some(MAX_OFFSET));
    }
    ledger.close().await;
}

/// Writers that fence each other all the time still write every coupon exactly once.
pub async fn competing_writers_issue_every_coupon_once<D: Database>(database: &D) {
    const COUPONS: u64 = 300;
    let ledger = database.open().await;
    let write = |takeovers: u32| {
        let ledger = &ledger;
        async move {
            for _ in 0..takeovers {
                let mut lease = ledger.acquire(0).await.unwrap();
                while lease.next_offset < COUPONS {
                    let (from, to) = (lease.next_offset, lease.next_offset + 3);
                    let changes = (from..to).map(|o| issued("summer", o as Rank + 1, 0, o)).collect();
                    match ledger.commit(&batch(lease, from, to, changes)).await {
                        Ok(()) => lease.next_offset = to,
                        Err(LedgerError::Fenced { .. }) => break,
                        Err(e) => panic!("{e}"),
                    }
                }
            }
        }
    };
    tokio::join!(write(1_000), write(20), write(20));
    let dumped = dump(&ledger, &[0]).await;
    assert_eq!(dumped.coupons.len() as u64, COUPONS);
    assert_eq!(dumped.windows, dumped.recomputed_windows());
    assert_eq!(dumped.next_offsets, [Some(COUPONS)]);
    ledger.close().await;
}

/// Committed data survives a restart, and the next epoch is higher.
pub async fn committed_data_survives_a_restart<D: Database>(database: &D) {
    if !database.survives_close() {
        return;
    }
    let ledger = database.open().await;
    let (lease, before) = issue_ten_coupons(&ledger).await;
    ledger.close().await;
    let ledger = database.open().await;
    assert_eq!(dump(&ledger, &[0]).await, before);
    let again = ledger.acquire(0).await.unwrap();
    assert_eq!((again.epoch, again.next_offset), (lease.epoch + 1, 10));
    let answer = ledger.commit(&batch(lease, 10, 11, vec![])).await;
    assert_matches!(answer, Err(LedgerError::Fenced { .. }));
    ledger.close().await;
}

/// Every call after `close` returns `Closed`. A second `close` does nothing.
pub async fn calls_after_close_fail<D: Database>(database: &D) {
    let ledger = database.open().await;
    let lease = ledger.acquire(0).await.unwrap();
    ledger.close().await;
    ledger.close().await;
    assert_eq!(ledger.acquire(0).await, Err(LedgerError::Closed));
    assert_eq!(ledger.commit(&first_coupons(1, lease)).await, Err(LedgerError::Closed));
    assert_eq!(ledger.next_offset(0).await, Err(LedgerError::Closed));
    assert_eq!(ledger.windows(0, 0, 1).await, Err(LedgerError::Closed));
}

/// A writer that publishes events itself leaves them out. It adds those that it could not publish.
pub async fn events_can_be_left_out_and_added_later<D: Database>(database: &D) {
    let ledger = database.open().await;
    let lease = ledger.acquire(0).await.unwrap();
    let event = dibs_ledger::OutboxRow::new(119, EventKind::Expiring, &coupon("summer", 1, 0, 0));
    let mut without = LedgerBatch { fills_outbox: false, ..first_coupons(120, lease) };
    without.changes.push((
        119,
        Change::Cancelled { campaign: "summer".into(), rank: 2, details: ChangeDetails::default() },
    ));
    without.changes.push((119, Change::Event(event.clone())));
    ledger.commit(&without).await.unwrap();
    assert_eq!(ledger.coupons_claimed(0, 0, 1_000).await.unwrap().len(), 120);
    assert_eq!(ledger.outbox(0, "", 10).await.unwrap(), []);
    ledger.commit(&batch(lease, 120, 120, vec![(119, Change::Event(event.clone()))])).await.unwrap();
    assert_eq!(ledger.outbox(0, "", 10).await.unwrap(), [event]);
    ledger.close().await;
}

/// The outbox passes on the `traceparent`, also after a restart and to other readers than the relay.
pub async fn events_of_a_sampled_record_have_its_trace<D: Database>(database: &D) {
    let ledger = database.open().await;
    let mut sampled = first_coupons(120, ledger.acquire(0).await.unwrap());
    let event = dibs_ledger::OutboxRow::new(119, EventKind::Expiring, &coupon("summer", 1, 0, 0));
    sampled.changes.push((119, Change::Event(event.clone())));
    let early = sampled.changes[10].0;
    let trace = |parent: &str| vec![("traceparent", parent.into()), ("tracestate", "a=1,b=}}".into())];
    sampled.traces = [(early, trace("00-a")), (119, trace("00-b"))].into();
    ledger.commit(&sampled).await.unwrap();
    let rows = ledger.outbox(0, "", 1_000).await.unwrap();
    for row in &rows {
        let trace = sampled.traces.get(&dibs_ledger::outbox::record_of(&row.id).unwrap().1);
        let member = row.payload.split_once("\"traceparent\":").map(|(_, value)| value.to_owned());
        assert_eq!(
            member,
            trace.map(|trace| format!(r#""{}","tracestate":"{}"}}"#, trace[0].1, trace[1].1)),
            "{}",
            row.id
        );
    }
    assert_eq!(rows.last().cloned().map(dibs_ledger::OutboxRow::without_trace), Some(event));
    ledger.close().await;
}

/// A rewind deletes later rows, writes changed ones again, and stores its identity.
pub async fn a_rewind_leaves_the_rows_of_an_earlier_offset<D: Database>(database: &D) {
    let ledger = database.open().await;
    let (lease, before) = issue_ten_coupons(&ledger).await;
    let lost = vec![
        (10, Change::Cancelled { campaign: "summer".into(), rank: 2, details: ChangeDetails::default() }),
        issued("summer", 11, 0, 11),
        (12, Change::Campaign(campaign("winter", 0, 12))),
        issued("winter", 1, 0, 13),
    ];
    let identity = |next_offset| Identity {
        partition: 0,
        installation: "00ff".into(),
        next_offset,
        record_at: Timestamp(1_800_000_000_001),
        restored_at: Timestamp(0),
    };
    ledger.commit(&LedgerBatch { identity: Some(identity(14)), ..batch(lease, 10, 14, lost) }).await.unwrap();
    assert_eq!(ledger.identities().await.unwrap(), [identity(14)]);
    let mut coupons = ledger.coupons_claimed(0, 0, 100).await.unwrap();
    coupons.retain(|coupon| coupon.offset >= 10 || coupon.rank == 2);
    let back = batch(lease, 14, 10, vec![issued("summer", 2, 0, 1)]);
    assert_matches!(ledger.commit(&back).await, Err(LedgerError::Permanent { .. }));
    let rewind = Some(Rewind { coupons, timeline: 0 });
    ledger
        .commit(&LedgerBatch { rewind, identity: Some(identity(10)), fills_outbox: false, ..back })
        .await
        .unwrap();
    assert_eq!(dump(&ledger, &[0]).await, before);
    assert_eq!(ledger.identities().await.unwrap(), [identity(10)]);
    ledger.close().await;
}

/// The timeline is in the id of each event. A recovered coupon keeps the id that it had.
pub async fn events_of_a_restored_log_have_other_ids<D: Database>(database: &D) {
    let ledger = database.open().await;
    let mut restored = first_coupons(60, ledger.acquire(0).await.unwrap());
    restored.changes.push((
        59,
        Change::Cancelled { campaign: "summer".into(), rank: 60, details: ChangeDetails::default() },
    ));
    let renumbering =
        |offset| Renumbering { timeline: 0x7000_0000, issued: (offset == 59).then_some((0, 99)) };
    restored.renumberings = (0..60).map(|offset| (offset, renumbering(offset))).collect();
    ledger.commit(&restored).await.unwrap();
    let ids: Vec<_> = ledger.outbox(0, "", 100).await.unwrap().into_iter().map(|row| row.id).collect();
    assert_eq!(&*ids[0], "00000000-0000000000000063-9-0000003c");
    assert_eq!(&*ids[1], "00000000-7000000000000000-9-00000001");
    assert_eq!(&*ids[60], "00000000-700000000000003b-4-0000003c");
    ledger.close().await;
}
