//! Reads the origin of a ledger while another server writes to it.

use dibs_flow::identity::Origin;
use dibs_ledger::{Identity, Ledger, LedgerBatch, SqliteLedger};
use dibs_model::Timestamp;

#[tokio::test]
async fn position_and_identity_come_from_the_same_commit() {
    let ledger = SqliteLedger::open_in_memory().unwrap();
    let epoch = ledger.acquire(0).await.unwrap().epoch;
    for to in 1..=100 {
        let at = Timestamp(to as i64);
        let identity = Identity {
            partition: 0,
            installation: "shop".into(),
            next_offset: to,
            record_at: at,
            restored_at: at,
        };
        let batch =
            LedgerBatch { epoch, from: to - 1, to, identity: Some(identity), ..LedgerBatch::default() };
        // This ledger runs its calls in order, so the commit usually falls between the reader's queries.
        let (origin, committed) =
            tokio::join!(Origin::read(&ledger, 0), async { ledger.commit(&batch).await });
        committed.unwrap();
        let origin = origin.unwrap();
        assert_eq!(origin.restored_at(), Timestamp(origin.next_offset as i64));
    }
}
