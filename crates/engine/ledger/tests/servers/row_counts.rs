//! Counts the shop's table, and inserts missing rows, in each database's own SQL.

use std::collections::BTreeMap;

use dibs_conformance::history::coupon;
use dibs_ledger::{
    AnyLedger, Change, Coupon, CouponStatus, EARLIER_ROWS, Insertion, Ledger, LedgerBatch, OwnRows, Piece,
    ServerOptions, TailChange, Track, Withdrawal,
};
use dibs_model::{CampaignSpec, Timestamp};
use serde_json::json;

use crate::{Server, admin::Admin, setup::on_every_server};

fn coupons() -> Vec<Coupon> {
    (1..=4)
        .map(|rank| Coupon { user: rank.to_string().into(), ..coupon("c", rank, 0, rank.into()) })
        .collect()
}

/// Opens a new ledger that writes this table, and issues the coupons.
async fn issue(server: Server, table: &str, is_rebuild: bool) -> AnyLedger {
    let status = json!({"issued": "ISSUED", "used": "USED", "cancelled": "CANCELLED"});
    let columns =
        json!({"member_id": "user", "campaign": "campaign", "status": status, "issued_ms": "claimed_at"});
    let settings = json!({"table": table, "key": ["member_id", "campaign"], "checkout_updates_conditionally": true, "columns": columns});
    let url = server.place().url().parse().unwrap();
    let settings = serde_json::from_value(settings).unwrap();
    let ledger = AnyLedger::open_later_with(&url, &ServerOptions::default(), Some(settings)).unwrap();

    let earlier_rows_end = if is_rebuild { 5 } else { 0 };
    if is_rebuild {
        let piece = Piece { offsets: 0..5, erasures: 0, written_at: Timestamp(0), content: "".into() };
        let track = Track { topic: EARLIER_ROWS.into(), partition: 0 };
        ledger.change_tail(track, vec![TailChange::Put(piece)]).await.unwrap();
    }
    let epoch = ledger.acquire(0).await.unwrap().epoch;
    let changes = (1..).zip(coupons().into_iter().map(Change::Issued)).collect();
    let batch = LedgerBatch {
        epoch,
        to: 5,
        changes,
        known_end: earlier_rows_end,
        earlier_rows_end,
        ..LedgerBatch::default()
    };
    ledger.commit(&batch).await.unwrap();
    ledger
}

/// Returns the rows that were found, the missing ones, and the other rows.
async fn count(ledger: &AnyLedger) -> [u64; 3] {
    let keys = ledger.table_settings().unwrap().key.of_campaign("c", &CampaignSpec::new("c", 4));
    let mut own = OwnRows::default();
    own.add_campaign("c", keys);
    own.merge(ledger.compare_table(coupons()).await.unwrap().own_rows);
    let rows = own.campaigns()["c"];
    [
        rows.found,
        rows.missing,
        ledger.count_key_rows(&own, AnyLedger::QUERY_LIMIT).await.result.unwrap()["c"].others,
    ]
}

async fn check_counts_and_missing_rows(server: Server) {
    let table = format!("{}_shop", server.place().name);
    let mut admin = Admin::connect(server).await;
    let id = if server == Server::Postgres { "bigserial" } else { "bigint AUTO_INCREMENT" };
    let columns = "member_id bigint, campaign varchar(20), status varchar(9), issued_ms bigint";
    admin.run(&format!("CREATE TABLE {table} (id {id} PRIMARY KEY, {columns})")).await;
    if server == Server::Postgres {
        admin.run(&format!("ALTER TABLE {table} OWNER TO dibs")).await;
    }

    let ledger = issue(server, &table, false).await;
    assert_eq!(count(&ledger).await, [4, 0, 0]);
    admin.run(&format!("DELETE FROM {table} WHERE member_id IN (1, 2)")).await;
    let rows = "(3, 'c', 'ISSUED'), (9, 'c', 'ISSUED'), (9, 'other', 'ISSUED')";
    admin.run(&format!("INSERT INTO {table} (member_id, campaign, status) VALUES {rows}")).await;
    assert_eq!(count(&ledger).await, [2, 2, 2]);

    let rebuilt = issue(server, &table, true).await;
    assert_eq!(count(&rebuilt).await, [2, 2, 2]);
    assert_eq!(rebuilt.count_undecided_rows(None).await.result.unwrap(), BTreeMap::from([("c".into(), 2)]));
    let first = coupons()[..1].to_vec();
    let insertion = rebuilt.insert_missing_rows(first, false).await.unwrap().unwrap();
    assert_eq!(insertion, Insertion { inserted: 1, ..Insertion::default() });
    rebuilt.leave_out_rows("c").await.unwrap();
    assert_eq!(rebuilt.count_undecided_rows(None).await.result.unwrap(), BTreeMap::new());
    assert_eq!(count(&rebuilt).await, [3, 1, 2]);

    // Rank 2 has no row, and the shop has given the winner of rank 3 a second one.
    let cancelled = Vec::from_iter(
        coupons().drain(1..3).map(|coupon| Coupon { status: CouponStatus::Cancelled, ..coupon }),
    );
    assert_eq!(rebuilt.withdraw(cancelled.clone()).await.unwrap(), [Withdrawal::Kept, Withdrawal::Done]);
    rebuilt.confirm_row_is_gone(cancelled[0].clone()).await.unwrap();
    assert_eq!(rebuilt.withdraw(cancelled).await.unwrap(), [Withdrawal::Done; 2]);
    for (status, issued_ms) in [("CANCELLED", "IS NOT NULL"), ("ISSUED", "IS NULL")] {
        let query = format!(
            "SELECT count(*) FROM {table} WHERE member_id = 3 AND status = '{status}' AND issued_ms {issued_ms}"
        );
        assert_eq!(admin.number(&query).await, 1, "{query}");
    }
}

on_every_server! {
    check_counts_and_missing_rows as rows_are_counted_in_both_directions_and_inserted_only_on_request,
}
