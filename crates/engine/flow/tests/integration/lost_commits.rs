//! The database of the ledger fails, or fails over to a standby that misses the last commits.

use std::{assert_matches, path::Path, sync::Arc, time::Duration};

use dibs_audit::audit;
use dibs_decide::Claim;
use dibs_flow::{ClaimOutcome, Flow, FlowConfig};
use dibs_keys::Secret;
use dibs_ledger::{Ledger, SqliteLedger};
use dibs_log::{MemoryStorage, Store, StoreConfig};
use dibs_model::{CampaignSpec, Command, Verdict};

const TABLES: [&str; 6] = ["campaigns", "campaign_counts", "coupons", "outbox", "windows", "progress"];

fn start() -> Flow {
    let store = Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap();
    Flow::start(Arc::new(store), &Secret::new([1; 32]), &FlowConfig::default()).unwrap()
}

async fn create(flow: &Flow, id: &str) {
    let spec = CampaignSpec::new(id, 100);
    let answer = flow.partition(id).command(id, &Command::Create(Box::new(spec)), "").await.unwrap();
    assert_eq!(answer.verdict, Verdict::Created);
}

async fn claim(flow: &Flow, campaign: &str, user: &str) {
    match flow.partition(campaign).claim(campaign, Claim::new(user, ""), "").await.unwrap() {
        ClaimOutcome::Answered(answer) => assert_matches!(answer.verdict, Verdict::Won { .. }),
        ClaimOutcome::Refused(verdict) => panic!("{verdict:?}"),
    }
}

async fn wait_until_issued(flow: &Flow) {
    let partition = &flow.partitions()[0];
    partition.issuance.reached(partition.high_watermark()).await;
}

/// A standby of the ledger in `folder`, which gets no more commits.
struct Standby(rusqlite::Connection);

impl Standby {
    fn new(folder: &Path) -> Standby {
        let db = rusqlite::Connection::open(folder.join("ledger.db")).unwrap();
        db.execute("VACUUM INTO ?1", [folder.join("standby.db").to_str()]).unwrap();
        db.execute("ATTACH ?1 AS standby", [folder.join("standby.db").to_str()]).unwrap();
        Standby(db)
    }

    /// Makes the standby the ledger.
    fn promote(self) {
        let copy = |table| {
            format!("DELETE FROM main.{table}; INSERT INTO main.{table} SELECT * FROM standby.{table};")
        };
        let copies: String = TABLES.map(copy).concat();
        self.0.execute_batch(&format!("BEGIN IMMEDIATE; {copies} COMMIT")).unwrap();
    }
}

#[tokio::test]
async fn coupons_that_the_ledger_has_lost_are_written_again() {
    let (flow, folder) = (start(), tempfile::tempdir().unwrap());
    let ledger = Arc::new(SqliteLedger::open(folder.path().join("ledger.db")).unwrap());
    flow.issue_into(&ledger).unwrap();
    create(&flow, "old").await;
    claim(&flow, "old", "kim").await;
    wait_until_issued(&flow).await;
    let standby = Standby::new(folder.path());
    create(&flow, "new").await;
    for campaign in ["old", "new"] {
        claim(&flow, campaign, "lee").await;
    }
    wait_until_issued(&flow).await;
    standby.promote();
    claim(&flow, "new", "han").await;
    wait_until_issued(&flow).await;
    let found = audit(flow.store(), &*ledger, flow.codes()).await.unwrap();
    assert_eq!((found.named, found.rows), (vec![], 4));
    let issuance = &flow.partitions()[0].issuance;
    assert_eq!((issuance.issued("old"), issuance.issued("new")), (2, 2));
    assert!(!issuance.is_fenced());
    flow.stop().await;
}

/// An operator restores a table, or a proxy reports an error that Dibs does not know.
#[tokio::test(start_paused = true)]
async fn issuing_is_stalled_until_the_ledger_works_again() {
    let (flow, folder) = (start(), tempfile::tempdir().unwrap());
    let ledger = Arc::new(SqliteLedger::open(folder.path().join("ledger.db")).unwrap());
    let operator = rusqlite::Connection::open(folder.path().join("ledger.db")).unwrap();
    operator.execute_batch("ALTER TABLE coupons RENAME TO missing").unwrap();
    let issuing = tokio::spawn(flow.issue_partition(&flow.partitions()[0], &ledger));
    flow.set_issue_rate(Some(100));
    create(&flow, "c").await;
    claim(&flow, "c", "kim").await;
    while !flow.partitions()[0].issuance.is_stalled() {
        tokio::time::advance(Duration::from_secs(1)).await;
    }
    assert!(flow.is_ready());
    assert_eq!(flow.issue_rate(&flow.partitions()[0]), None, "a rate would promise winners a time");
    operator.execute_batch("ALTER TABLE missing RENAME TO coupons").unwrap();
    wait_until_issued(&flow).await;
    assert!(!flow.partitions()[0].issuance.is_stalled());
    flow.stop().await;
    issuing.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_ledger_that_has_lost_coupons_is_noticed_without_another_claim() {
    let (flow, folder) = (start(), tempfile::tempdir().unwrap());
    let ledger = Arc::new(SqliteLedger::open(folder.path().join("ledger.db")).unwrap());
    let issuing = tokio::spawn(flow.issue_partition(&flow.partitions()[0], &ledger));
    create(&flow, "c").await;
    wait_until_issued(&flow).await;
    let standby = Standby::new(folder.path());
    claim(&flow, "c", "kim").await;
    wait_until_issued(&flow).await;
    standby.promote();
    while ledger.coupons_claimed(0, 0, 10).await.unwrap().is_empty() {
        tokio::time::advance(Duration::from_secs(1)).await;
    }
    flow.stop().await;
    issuing.await.unwrap();
}

#[tokio::test]
async fn events_of_an_issuer_that_died_after_its_commit_reach_the_outbox() {
    let (sender, unpublished) = std::sync::mpsc::channel();
    let has_died = std::sync::atomic::AtomicBool::new(false);
    let flow = start().with_publisher(Some(Arc::new(move |_, events| {
        if has_died.swap(true, std::sync::atomic::Ordering::Relaxed) {
            // The next issuer finds the topic away.
            return events;
        }
        sender.send(events).unwrap();
        panic!("dies on purpose");
    })));
    let folder = tempfile::tempdir().unwrap();
    let ledger = Arc::new(SqliteLedger::open(folder.path().join("ledger.db")).unwrap());
    create(&flow, "c").await;
    claim(&flow, "c", "ann").await;
    let partition = flow.partitions()[0].clone();
    let mut issuer = flow.issuer(&partition, &ledger).await.unwrap();
    tokio::spawn(async move { issuer.step(Some(&partition)).await }).await.unwrap_err();
    assert_eq!(ledger.next_offset(0).await.unwrap(), Some(2));
    assert_eq!(ledger.outbox(0, "", 10).await.unwrap(), []);
    let (unpublished, note) =
        (unpublished.recv().unwrap(), flow.store().get("events-0.transit").unwrap().unwrap());
    assert_eq!(unpublished.len(), 3);
    for _ in 0..2 {
        flow.issuer(&flow.partitions()[0], &ledger).await.unwrap();
        assert_eq!(ledger.outbox(0, "", 10).await.unwrap(), unpublished);
        // As if this issuer had died too, before it removed the note.
        flow.store().put_file("events-0.transit", &note).unwrap();
    }
    flow.stop().await;
}
