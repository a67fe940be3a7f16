//! The order of claims at the gate, and of reads. The test takes the steps of the decider itself.

use std::{
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};

use dibs_decide::Claim;
use dibs_flow::{ClaimOutcome, CommandError, Decider, Flow, FlowConfig, Partition, gate::SLACK, now};
use dibs_keys::Secret;
use dibs_log::{MemoryStorage, Store, StoreConfig};
use dibs_model::{CampaignSpec, Command, Verdict};
use futures_util::FutureExt;

type Pressed = Pin<Box<dyn Future<Output = Result<Verdict, CommandError>>>>;

/// Sends a claim as far as it gets without the decider.
fn press(partition: &Arc<Partition>, user: &'static str, key: String) -> Pressed {
    let partition = partition.clone();
    let mut pressed: Pressed = Box::pin(tokio::task::unconstrained(async move {
        partition.claim("c", Claim::new(user, &key), "").await.map(|claimed| match claimed {
            ClaimOutcome::Refused(verdict) => verdict,
            ClaimOutcome::Answered(answer) => answer.verdict,
        })
    }));
    assert!(pressed.as_mut().now_or_never().is_none());
    pressed
}

/// A campaign with three coupons, whose gate is full with the claims of one user.
async fn full_gate() -> (Arc<Partition>, Decider) {
    let store = Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap();
    let config = FlowConfig { gate_wait: Duration::from_secs(3), ..FlowConfig::default() };
    let partition =
        Flow::open(Arc::new(store), &Secret::new([1; 32]), &config).unwrap().partition("c").clone();
    let mut decider = Decider::new(partition.clone());
    let created = partition.send("c", &Command::Create(Box::new(CampaignSpec::new("c", 3))), "").unwrap();
    decider.step().unwrap();
    assert_eq!(created.await.ok().unwrap().verdict, Verdict::Created);
    (0..3 + SLACK).for_each(|key| drop(press(&partition, "macro", key.to_string())));
    (partition, decider)
}

#[tokio::test(start_paused = true)]
async fn a_new_claim_does_not_pass_those_that_wait_at_the_gate() {
    let (partition, mut decider) = full_gate().await;
    let [first, gone, second] = ["kim", "gone", "lee"].map(|user| press(&partition, user, String::new()));
    drop(gone);
    decider.step().unwrap();
    let late = press(&partition, "park", String::new());
    decider.step().unwrap();
    assert_eq!(late.await, Ok(Verdict::SoldOut));
    assert_eq!(second.await, Ok(Verdict::Won { rank: 3 }));
    assert_eq!(first.await, Ok(Verdict::Won { rank: 2 }));
}

#[tokio::test(start_paused = true)]
async fn a_claim_that_has_waited_too_long_is_never_appended() {
    let (partition, mut decider) = full_gate().await;
    assert_eq!(press(&partition, "kim", String::new()).await, Err(CommandError::Overloaded));
    decider.step().unwrap();
    assert_eq!(partition.in_flight(), 0);
}

/// The issuer reads the log by itself, so a saga can learn of a win before the decider has it.
#[tokio::test(start_paused = true)]
async fn a_read_can_wait_for_the_records_that_the_issuer_sees() {
    let store = Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap();
    let flow = Flow::open(Arc::new(store), &Secret::new([1; 32]), &FlowConfig::default()).unwrap();
    let partition = flow.partition("c");
    let mut decider = Decider::new(partition.clone());
    drop(partition.send("c", &Command::Create(Box::new(CampaignSpec::new("c", 3))), "").unwrap());
    partition.log().commit(now().0).unwrap();

    let mut read = pin!(partition.catch_up_with_issuer());
    assert!(read.as_mut().now_or_never().is_none());
    decider.step().unwrap();
    read.await;
    assert!(partition.state().campaign("c").is_some());
}
