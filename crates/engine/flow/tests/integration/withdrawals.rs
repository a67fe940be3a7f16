//! Cancellations that wait for the shop's table. The test takes the steps of the decider itself.

use std::{path::Path, sync::Arc, time::Duration};

use dibs_decide::Claim;
use dibs_flow::{Decider, Flow, FlowConfig, now};
use dibs_keys::Secret;
use dibs_ledger::{AnyLedger, ServerOptions};
use dibs_log::{MemoryStorage, Store, StoreConfig};
use dibs_model::{CampaignSpec, Command, Verdict};
use futures_util::FutureExt;
use serde_json::json;

/// How long a failing test waits for the issuer.
const GIVE_UP: Duration = Duration::from_secs(60);

fn ledger_with_coupon_table(folder: &Path) -> Arc<AnyLedger> {
    let path = folder.join("ledger.db");
    let shop = rusqlite::Connection::open(&path).unwrap();
    shop.execute_batch("CREATE TABLE wallet (member TEXT, sale TEXT, state TEXT)").unwrap();

    let state = json!({"issued": "ISSUED", "cancelled": "GONE"});
    let columns = json!({"member": "user", "sale": "campaign", "state": state});
    let table = json!({"table": "wallet", "key": ["member", "sale"], "checkout_updates_conditionally": true, "columns": columns});
    let table = serde_json::from_value(table).unwrap();
    let url = format!("sqlite://{}", path.display()).parse().unwrap();
    Arc::new(AnyLedger::open_later_with(&url, &ServerOptions::default(), Some(table)).unwrap())
}

#[tokio::test]
async fn a_cancellation_finishes_if_the_issuer_reads_it_before_the_decider() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap();
    let config = FlowConfig { is_checkout_in_shop: Some(true), ..FlowConfig::default() };
    let flow = Flow::open(Arc::new(store), &Secret::new([1; 32]), &config).unwrap();
    let partition = flow.partition("c");
    let mut decider = Decider::new(partition.clone());
    decider.step().unwrap();

    drop(partition.send("c", &Command::Create(Box::new(CampaignSpec::new("c", 1))), "").unwrap());
    decider.step().unwrap();
    assert!(partition.claim("c", Claim::new("kim", ""), "").now_or_never().is_none());
    while decider.step().unwrap().is_some() {}

    // The decider's thread loses the processor between its commit and its decision.
    let cancellation = partition.send("c", &Command::cancel("kim", None, ""), "").unwrap();
    partition.log().commit(now().0).unwrap();
    tokio::spawn(flow.issue_partition(partition, &ledger_with_coupon_table(folder.path())));
    partition.issuance.reached(partition.high_watermark()).await;

    decider.step().unwrap();
    assert_eq!(cancellation.await.ok().unwrap().verdict, Verdict::Withdrawing { rank: 1 });

    // No further record wakes the issuer.
    let log = partition.log().clone();
    tokio::task::spawn_blocking(move || log.wait_pending(Some(GIVE_UP))).await.unwrap();
    decider.step().unwrap();
    assert_eq!(partition.state().campaign("c").unwrap().withdrawal_verdict(1), Verdict::Cancelled);
}
