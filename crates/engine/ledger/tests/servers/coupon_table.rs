//! The shop's own coupon table, with the types that Hibernate creates.

use std::assert_matches;

use dibs_conformance::history::coupon;
use dibs_ledger::{
    AnyLedger, Change, ChangeDetails, Coupon, Ledger, LedgerBatch, LedgerError, ServerOptions,
};
use dibs_model::Timestamp;
use serde_json::json;

use crate::{Server, admin::Admin, setup::on_every_server};

/// Opens a new ledger that writes this table.
fn open(server: Server, table: &str, cancelled: &str) -> AnyLedger {
    let status = json!({ "issued": "ISSUED", "redeemed": "USED", "cancelled": cancelled });
    let used = json!({ "issued": false, "redeemed": true, "cancelled": false });
    let columns = json!({
        "member_id": "user", "campaign": "campaign", "status": status, "used": used,
        "issued_at": "claimed_at", "expires_at": "valid_until",
    });
    let settings = json!({ "table": table, "key": ["member_id", "campaign"], "time_zone": "Asia/Seoul", "columns": columns });
    let (url, settings) = (server.place().url().parse().unwrap(), serde_json::from_value(settings).unwrap());
    AnyLedger::open_later_with(&url, &ServerOptions::default(), Some(settings)).unwrap()
}

async fn check_coupon_table(server: Server) {
    let (table, mut admin) = (format!("{}_shop", server.place().name), Admin::connect(server).await);
    let labels = "('ISSUED', 'USED', 'CANCELLED')";
    let common = "member_id bigint NOT NULL, campaign varchar(20) NOT NULL";
    admin
        .run(&match server {
            Server::Postgres => format!(
                "CREATE TYPE {table}_status AS ENUM {labels}; CREATE TABLE {table} (id bigserial PRIMARY KEY, {common}, status \
                 {table}_status NOT NULL, used boolean, issued_at timestamp(0), expires_at timestamptz); ALTER TABLE {table} OWNER TO dibs"
            ),
            Server::Mariadb | Server::Mysql => format!(
                "CREATE TABLE {table} (id bigint AUTO_INCREMENT PRIMARY KEY, {common}, status enum{labels} NOT NULL, used bit(1), \
                 issued_at datetime, expires_at datetime(6))"
            ),
        })
        .await;
    let error = open(server, &table, "GONE").ready().await.unwrap_err();
    assert!(error.to_string().contains("GONE") && !error.is_transient(), "{error}");

    // As floats, these ids are equal.
    let won = |rank: u32| Coupon {
        user: (i64::MAX - i64::from(rank)).to_string().into(),
        ..coupon("c", rank, 0, rank.into())
    };
    let longer = Coupon { valid_until: Some(Timestamp(1_795_000_000_123)), ..won(3) };
    let changes = [
        Change::Issued(won(1)),
        Change::Issued(won(2)),
        Change::Issued(won(3)),
        Change::Redeemed {
            campaign: "c".into(),
            rank: 1,
            by: "till".into(),
            at: Timestamp(1_785_000_001_000),
            details: ChangeDetails::default(),
        },
        Change::Cancelled { campaign: "c".into(), rank: 2, details: ChangeDetails::default() },
        Change::Rewritten { coupon: Box::new(longer), event: None },
    ];
    // The second ledger finds the rows of the first.
    for _ in 0..2 {
        let ledger = open(server, &table, "CANCELLED");
        let epoch = ledger.acquire(0).await.unwrap().epoch;
        let batch = |from, to, changes| LedgerBatch { epoch, from, to, changes, ..LedgerBatch::default() };
        let changes: Vec<_> = (1..).zip(changes.clone()).collect();
        ledger.commit(&batch(0, 4, changes[..3].to_vec())).await.unwrap();
        ledger.commit(&batch(4, 7, changes[3..].to_vec())).await.unwrap();
        let no_number = ledger.commit(&batch(7, 8, vec![(7, Change::Issued(coupon("c", 4, 0, 7)))])).await;
        assert_matches!(no_number, Err(LedgerError::Permanent { offset: 7, .. }));
        let coupons = ledger.coupons_claimed(0, 0, 10).await.unwrap();
        assert_eq!(ledger.compare_table(coupons).await.unwrap().differences, [""; 0]);
        assert_eq!(ledger.compare_table(vec![won(1), won(3), won(9)]).await.unwrap().differences.len(), 3);
        for (condition, rows) in [
            ("issued_at = '2026-07-26 02:20:00'", 3),
            ("status = 'USED' AND used", 1),
            ("status = 'CANCELLED'", 1),
        ] {
            assert_eq!(
                admin.number(&format!("SELECT count(*) FROM {table} WHERE {condition}")).await,
                rows,
                "{condition}"
            );
        }
    }
}

on_every_server! {
    check_coupon_table as the_table_of_the_shop_follows_the_coupons_and_is_written_once,
}
