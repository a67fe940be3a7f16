//! The whole pipeline with its threads, with a log in memory and a ledger in a file.

use std::{assert_matches, path::Path, sync::Arc, time::Duration};

use dibs_audit::audit;
use dibs_decide::Claim;
use dibs_flow::{ClaimOutcome, CommandError, Flow, FlowConfig, IssueError, gate::Gate, identity::Mismatch};
use dibs_keys::Secret;
use dibs_ledger::{Ledger, SqliteLedger};
use dibs_log::{Call, MemoryStorage, Store, StoreConfig};
use dibs_model::{CampaignId, CampaignSpec, CodeSource, Command, Pattern, Timestamp, Verdict};

const EIO: i32 = 5;

fn start(storage: &MemoryStorage) -> Flow {
    let store = Store::open(Arc::new(storage.clone()), StoreConfig::default()).unwrap();
    let config = FlowConfig { issue_grace: Duration::ZERO, ..FlowConfig::default() };
    Flow::start(Arc::new(store), &Secret::new([1; 32]), &config).unwrap()
}

fn ledger(folder: &Path) -> Arc<SqliteLedger> {
    Arc::new(SqliteLedger::open(folder.join("ledger.db")).unwrap())
}

/// Locks the ledger for writing until the connection is dropped.
fn lock_ledger(folder: &Path) -> rusqlite::Connection {
    let other = rusqlite::Connection::open(folder.join("ledger.db")).unwrap();
    other.execute_batch("BEGIN IMMEDIATE").unwrap();
    other
}

async fn create(flow: &Flow, id: &str, codes: CodeSource) {
    let spec = CampaignSpec { codes, ..CampaignSpec::new(id, 3) };
    let answer = flow.partition(id).command(id, &Command::Create(Box::new(spec)), "").await.ok().unwrap();
    assert_eq!(answer.verdict, Verdict::Created);
}

fn generated() -> CodeSource {
    CodeSource::Pattern(Pattern::default())
}

async fn claim(flow: &Flow, campaign: &str, user: &str) -> Result<Verdict, CommandError> {
    flow.partition(campaign).claim(campaign, Claim::new(user, ""), "").await.map(|claimed| match claimed {
        ClaimOutcome::Refused(verdict) => verdict,
        ClaimOutcome::Answered(answer) => answer.verdict,
    })
}

async fn wait_until_issued(flow: &Flow) {
    for partition in flow.partitions() {
        partition.issuance.reached(partition.log().high_watermark()).await;
    }
}

#[tokio::test]
async fn codes_that_are_imported_after_their_wins_reach_the_ledger() {
    let (storage, folder) = (MemoryStorage::new(1), tempfile::tempdir().unwrap());
    let (flow, ledger) = (start(&storage), ledger(folder.path()));
    flow.issue_into(&ledger).unwrap();
    let id = CampaignId::new("c").unwrap();
    create(&flow, "c", CodeSource::Imported).await;
    flow.import_codes(&id, ["A"].into_iter()).unwrap();
    for user in ["u1", "u2", "u3"] {
        assert_matches!(claim(&flow, "c", user).await.unwrap(), Verdict::Won { .. });
    }
    wait_until_issued(&flow).await;
    let codes = async || -> Vec<Option<String>> {
        let rows = ledger.coupons_claimed(0, 0, 10).await.unwrap();
        rows.into_iter().map(|c| c.code.map(String::from)).collect()
    };
    // `announce_codes` has not run yet, so the log does not contain the import.
    assert_eq!(codes().await, [None, None, None]);
    flow.announce_codes(&id, "").await.unwrap();
    wait_until_issued(&flow).await;
    assert_eq!(codes().await, [Some("A".into()), None, None]);
    flow.import_codes(&id, ["A", "B", "C", "D"].into_iter()).unwrap();
    flow.announce_codes(&id, "").await.unwrap();
    wait_until_issued(&flow).await;
    assert_eq!(codes().await, [Some("A".into()), Some("B".into()), Some("C".into())]);
    assert_eq!(audit(flow.store(), &*ledger, flow.codes()).await.unwrap().named, [""; 0]);
    flow.stop().await;
}

#[tokio::test]
async fn records_contain_the_actor_of_their_command() {
    let storage = MemoryStorage::new(1);
    let flow = start(&storage);
    create(&flow, "c", generated()).await;
    claim(&flow, "c", "u1").await.unwrap();
    let redeem = Command::redeem(1, "kim", "");
    flow.partition("c").command("c", &redeem, "till 7").await.unwrap();
    flow.partition("c").command("c", &Command::Pause { key: "".into() }, "shop").await.unwrap();
    flow.stop().await;
    let flow = start(&storage);
    while !flow.is_ready() {
        tokio::task::yield_now().await;
    }
    {
        let state = flow.partition("c").state();
        let campaign = state.campaign("c").unwrap();
        assert_eq!(campaign.actor(1), Some("till 7"));
        assert_eq!(campaign.changes().last().map(|c| &*c.actor), Some("shop"));
    }
    flow.stop().await;
}

#[tokio::test]
async fn a_log_that_ends_before_its_ledger_is_refused() {
    let (storage, folder) = (MemoryStorage::new(1), tempfile::tempdir().unwrap());
    let (flow, ledger) = (start(&storage), ledger(folder.path()));
    flow.issue_into(&ledger).unwrap();
    create(&flow, "c", generated()).await;
    wait_until_issued(&flow).await;
    flow.stop().await;
    let older = start(&MemoryStorage::new(2));
    let refused = |error| {
        matches!(error, IssueError::Mismatch(Mismatch::LogBehind { partition: 0, ledger: 1, log: 0, .. }))
    };
    assert!(refused(IssueError::Mismatch(older.check_ledger(&*ledger).await.unwrap_err())));
    assert!(older.issuer(&older.partitions()[0], &ledger).await.err().is_some_and(refused));
    older.stop().await;
}

#[tokio::test]
async fn a_replaced_issuer_writes_nothing_more() {
    let (storage, folder) = (MemoryStorage::new(1), tempfile::tempdir().unwrap());
    let (flow, ledger) = (start(&storage), ledger(folder.path()));
    flow.issue_into(&ledger).unwrap();
    create(&flow, "c", generated()).await;
    wait_until_issued(&flow).await;
    ledger.acquire(0).await.unwrap();
    claim(&flow, "c", "u1").await.unwrap();
    while !flow.partitions()[0].issuance.is_fenced() {
        tokio::task::yield_now().await;
    }
    assert_eq!(ledger.coupons_claimed(0, 0, 10).await.unwrap().len(), 0);
    assert_eq!(claim(&flow, "c", "u2").await, Ok(Verdict::Won { rank: 2 }));
    flow.stop().await;
}

#[tokio::test]
async fn a_row_that_the_ledger_refuses_does_not_hold_up_the_others() {
    let (storage, folder) = (MemoryStorage::new(1), tempfile::tempdir().unwrap());
    let (flow, ledger) = (start(&storage), ledger(folder.path()));
    let other = rusqlite::Connection::open(folder.path().join("ledger.db")).unwrap();
    let trigger = "CREATE TRIGGER refuse BEFORE INSERT ON coupons WHEN NEW.user_id = 'u2' \
                   BEGIN SELECT RAISE(ABORT, 'refused'); END";
    other.execute_batch(trigger).unwrap();
    create(&flow, "c", generated()).await;
    for user in ["u1", "u2", "u3"] {
        claim(&flow, "c", user).await.unwrap();
    }
    // Started last, so that one batch has all three.
    flow.issue_into(&ledger).unwrap();
    wait_until_issued(&flow).await;
    let coupons = ledger.coupons_claimed(0, 0, 10).await.unwrap();
    assert_eq!(coupons.iter().map(|c| &*c.user).collect::<Vec<_>>(), ["u1", "u3"]);
    flow.stop().await;
}

#[tokio::test]
async fn a_restart_without_a_snapshot_counts_issued_coupons_and_issues_the_others() {
    let (storage, folder) = (MemoryStorage::new(1), tempfile::tempdir().unwrap());
    let (flow, ledger) = (start(&storage), ledger(folder.path()));
    flow.issue_into(&ledger).unwrap();
    create(&flow, "c", generated()).await;
    claim(&flow, "c", "u1").await.unwrap();
    wait_until_issued(&flow).await;
    flow.stop().await;
    drop(flow);
    // Decided, and not issued.
    let flow = start(&storage);
    flow.replayed().await;
    claim(&flow, "c", "u2").await.unwrap();
    flow.stop().await;
    drop(flow);
    let store = Store::open(Arc::new(storage.clone()), StoreConfig::default()).unwrap();
    store.remove("decider-0.snapshot").unwrap();
    store.close().unwrap();
    drop(store);
    let flow = start(&storage);
    flow.issue_into(&ledger).unwrap();
    wait_until_issued(&flow).await;
    assert_eq!(flow.partitions()[0].issuance.issued("c"), 2);
    assert_eq!(ledger.coupons_claimed(0, 0, 10).await.unwrap().len(), 2);
    flow.stop().await;
}

#[tokio::test]
async fn after_a_failed_sync_claims_are_still_refused_but_none_can_win() {
    let storage = MemoryStorage::new(1);
    let flow = start(&storage);
    create(&flow, "c", generated()).await;
    claim(&flow, "c", "u1").await.unwrap();
    assert!(flow.is_ready());
    storage.fail(Call::Sync, 1, 1, EIO);
    assert_eq!(claim(&flow, "c", "u2").await.unwrap_err(), CommandError::Unknown);
    assert_matches!(claim(&flow, "c", "u3").await.unwrap_err(), CommandError::Unavailable(_));
    assert!(!flow.is_ready());
    assert_matches!(
        flow.partition("c").peek("c", Claim::new("u1", "")),
        Gate::Refuse(Verdict::AlreadyWon { rank: 1 })
    );
    flow.stop().await;
}

#[tokio::test]
async fn a_stop_does_not_wait_forever_for_a_locked_ledger_and_loses_nothing() {
    let (storage, folder) = (MemoryStorage::new(1), tempfile::tempdir().unwrap());
    let (flow, ledger) = (start(&storage), ledger(folder.path()));
    let lock = lock_ledger(folder.path());
    flow.issue_into(&ledger).unwrap();
    create(&flow, "c", generated()).await;
    claim(&flow, "c", "u1").await.unwrap();
    flow.stop().await;
    drop(lock);
    assert_eq!(ledger.coupons_claimed(0, 0, 10).await.unwrap().len(), 0);

    let flow = start(&storage);
    flow.issue_into(&ledger).unwrap();
    wait_until_issued(&flow).await;
    assert_eq!(ledger.coupons_claimed(0, 0, 10).await.unwrap().len(), 1);
    flow.stop().await;
}

#[tokio::test]
async fn a_stop_also_ends_if_the_issuer_of_another_node_is_ahead() {
    let (storage, folder) = (MemoryStorage::new(1), tempfile::tempdir().unwrap());
    let (flow, ledger) = (start(&storage), ledger(folder.path()));
    let _lock = lock_ledger(folder.path());
    flow.issue_into(&ledger).unwrap();
    create(&flow, "c", generated()).await;
    flow.partition("c").follow_issuer(1_000);
    flow.stop().await;
}

#[tokio::test]
async fn an_old_campaign_leaves_memory_and_its_coupon_can_still_be_redeemed() {
    let (folder, clock) = (tempfile::tempdir().unwrap(), dibs_flow::Clock::by_hand(Timestamp(1)));
    let disk = Arc::new(dibs_log::DiskStorage::new(folder.path()).unwrap());
    let store = Arc::new(Store::open(disk, StoreConfig::default()).unwrap());
    let config = FlowConfig { clock: clock.clone(), ..FlowConfig::default() };
    let (flow, ledger) = (Flow::start(store, &Secret::new([1; 32]), &config).unwrap(), ledger(folder.path()));
    flow.issue_into(&ledger).unwrap();
    create(&flow, "old", generated()).await;
    for user in ["ann", "bob", "cho"] {
        claim(&flow, "old", user).await.unwrap();
    }
    let partition = flow.partition("old");
    let [won, never_won] = [2, 4].map(|rank| flow.codes().code(partition.state().at(0), rank).unwrap());
    clock.set(Timestamp(1).plus_days(30));
    // The decider archives after it has answered, so only the second answer comes later.
    create(&flow, "new", generated()).await;
    create(&flow, "newer", generated()).await;
    partition.issuance.reached(partition.high_watermark()).await;
    assert!(partition.find_code(flow.codes(), &never_won, |_, _| true).is_empty());
    assert!(!partition.state().campaigns()[0].is_in_memory());
    assert_eq!(partition.find_code(flow.codes(), &won, |_, _| true), [(CampaignId::new("old").unwrap(), 2)]);
    assert_eq!(claim(&flow, "old", "bob").await.unwrap(), Verdict::AlreadyWon { rank: 2 });
    let redeem = Command::redeem(2, "till", "");
    assert_matches!(partition.command("old", &redeem, "").await.unwrap().verdict, Verdict::Redeemed { .. });
    partition.issuance.reached(partition.high_watermark()).await;
    assert!(audit(flow.store(), &*ledger, flow.codes()).await.unwrap().agrees());
    flow.stop().await;
}

#[tokio::test]
async fn the_imported_codes_of_an_old_campaign_leave_memory_and_come_back() {
    let (folder, clock) = (tempfile::tempdir().unwrap(), dibs_flow::Clock::by_hand(Timestamp(1)));
    let store = Arc::new(
        Store::open(Arc::new(dibs_log::DiskStorage::new(folder.path()).unwrap()), StoreConfig::default())
            .unwrap(),
    );
    let config = FlowConfig { clock: clock.clone(), ..FlowConfig::default() };
    let flow = Flow::start(store, &Secret::new([1; 32]), &config).unwrap();
    let [old, other] = ["old", "other"].map(|id| CampaignId::new(id).unwrap());
    // Longer than one read, and interrupted by another campaign.
    let many: Vec<String> = (0..50_000).map(|n| format!("M-{n}")).collect();
    for (campaign, codes) in [(&old, &["A", "B"][..]), (&other, &["X"]), (&old, &["A", "C"])] {
        flow.import_codes(campaign, codes.iter().copied()).unwrap();
    }
    flow.import_codes(&old, many.iter().map(String::as_str)).unwrap();
    flow.remove_codes(&old, Some(&["B"]), "").await.unwrap();
    create(&flow, "old", CodeSource::Imported).await;
    flow.announce_codes(&old, "").await.unwrap();
    for user in ["ann", "bob", "cho"] {
        claim(&flow, "old", user).await.unwrap();
    }
    // The first pass finds the list used. The decider archives after it has answered, so each pass needs two
    // commands.
    for day in [30, 31] {
        assert!(flow.codes().is_in_memory(&old));
        clock.set(Timestamp(1).plus_days(day));
        create(&flow, &format!("a{day}"), generated()).await;
        create(&flow, &format!("b{day}"), generated()).await;
    }
    assert_eq!(flow.partition("old").find_code(flow.codes(), "X", |_, _| true), []);
    assert_eq!([&old, &other].map(|id| flow.codes().is_in_memory(id)), [false, true]);
    assert_eq!(flow.import_codes(&old, ["C", "B"].into_iter()), Ok(50_004));
    let codes = [1, 2, 3].map(|rank| flow.codes().code(flow.partition("old").state().at(0), rank).unwrap());
    assert_eq!(codes, ["A", "C", "M-0"]);
    assert_eq!(flow.partition("old").find_code(flow.codes(), "m0", |_, _| true), [(old, 3)]);
    flow.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_issuer_that_is_behind_in_a_rush_waits_for_its_end() {
    let (storage, folder) = (MemoryStorage::new(1), tempfile::tempdir().unwrap());
    let store = Arc::new(Store::open(Arc::new(storage), StoreConfig::default()).unwrap());
    let flow = Flow::open(store, &Secret::new([1; 32]), &FlowConfig::default()).unwrap();
    let partition = flow.partition("c");
    let mut decider = dibs_flow::Decider::new(partition.clone());
    let send = |command: &Command<'_>| drop(partition.send("c", command, "").unwrap());
    send(&Command::Create(Box::new(CampaignSpec::new("c", 12_000))));
    tokio::spawn(flow.issue_partition(partition, &ledger(folder.path())));
    for wave in 0..40 {
        (0..300).for_each(|user| send(&Command::claim(format!("{wave}-{user}"), "")));
        decider.step().unwrap();
        while !partition.issuance.has_started() {
            tokio::task::yield_now().await;
        }
        tokio::time::advance(Duration::from_millis(25)).await;
    }
    assert_eq!(partition.issuance.issued("c"), 0);
    tokio::time::resume();
    wait_until_issued(&flow).await;
    assert_eq!(partition.issuance.issued("c"), 12_000);
}
