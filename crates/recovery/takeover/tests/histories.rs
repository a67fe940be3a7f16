//! Random histories in which a server dies, and another one continues from an older copy of its log.
//! `SEED=17` repeats one.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use dibs_audit::{audit, check_receipts};
use dibs_decide::Claim;
use dibs_decide::Status;
use dibs_flow::{
    CLAIMS_TOPIC, CODES_TOPIC, ClaimOutcome, Clock, Flow, FlowConfig, SETTINGS_TOPIC, identity::Mismatch,
    rows::current_row,
};
use dibs_keys::Secret;
use dibs_ledger::{Coupon, Ledger, SqliteLedger};
use dibs_log::{MemoryStorage, Store, StoreConfig};
use dibs_model::{CampaignId, CampaignSpec, CodeSource, Command, Rank, Timestamp, Verdict};
use dibs_takeover::{
    ReceiptOutcome, record_restore, settle_all, take_back_ledger, take_back_receipts, unsettled,
};
use fastrand::Rng;

const CAMPAIGNS: [&str; 3] = ["a", "b", "c"];

fn new_store() -> Arc<Store> {
    Arc::new(Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap())
}

fn new_ledger() -> Arc<SqliteLedger> {
    Arc::new(SqliteLedger::open_in_memory().unwrap())
}

/// The topics of Dibs as they are now.
fn copy_of(flow: &Flow) -> Arc<Store> {
    let copy = new_store();
    for topic in [CLAIMS_TOPIC, CODES_TOPIC, SETTINGS_TOPIC] {
        copy.create_topic(topic, 1).unwrap();
        let (from, to) = (flow.store().partition(topic, 0).unwrap(), copy.partition(topic, 0).unwrap());
        let mut batches = Vec::new();
        if from.read(0, 1 << 24, &mut batches).unwrap() > 0 {
            to.append_copy(&batches).unwrap();
            to.commit(0).unwrap();
        }
    }
    copy
}

async fn coupons(ledger: &SqliteLedger) -> Vec<Coupon> {
    ledger.coupons_claimed(0, 0, 10_000).await.unwrap()
}

/// What all servers of a history have told the world.
struct World {
    random: Rng,
    clock: Clock,
    /// The winner of each campaign and rank.
    winners: BTreeMap<(String, Rank), String>,
    /// User and rank of each code.
    codes: BTreeMap<String, (String, Rank)>,
    /// Type and content of each event id.
    events: BTreeMap<Box<str>, (Box<str>, Box<str>)>,
    receipts: Vec<String>,
    imported: u32,
    /// Time between the death of a server and the start of the next one, in ms.
    age: i64,
}

impl World {
    fn new(seed: u64) -> World {
        let (random, clock) = (Rng::with_seed(seed), Clock::by_hand(Timestamp(1_800_000_000_000)));
        let (winners, codes, events) = Default::default();
        World {
            random,
            clock,
            winners,
            codes,
            events,
            receipts: Vec::new(),
            imported: 0,
            age: if seed.is_multiple_of(3) { 200_001_000 } else { 1_000 },
        }
    }

    fn pass(&self, ms: i64) {
        self.clock.set(Timestamp(self.clock.now().0 + ms));
    }

    async fn start(&self, store: Arc<Store>, is_restored: bool) -> Flow {
        self.pass(if is_restored { self.age } else { 1_000 });
        let config =
            FlowConfig { clock: self.clock.clone(), issue_grace: Duration::ZERO, ..FlowConfig::default() };
        if is_restored {
            record_restore(&store, None, self.clock.now()).unwrap();
        }
        let flow = Flow::start(store, &Secret::new([1; 32]), &config).unwrap();
        flow.replayed().await;
        flow
    }

    async fn create(&mut self, flow: &Flow, id: &str) {
        let mut spec = CampaignSpec::new(id, self.random.u64(2..8));
        (spec.hold_seconds, spec.waitlist) =
            (self.random.choice([0, 0, 2_000_000]).unwrap(), self.random.u64(..3));
        if self.random.bool() {
            spec.codes = CodeSource::Imported;
        }
        flow.partition(id).command(id, &Command::Create(Box::new(spec)), "").await.unwrap();
        self.import(flow, id).await;
    }

    async fn import(&mut self, flow: &Flow, id: &str) {
        let (id, codes) = (CampaignId::new(id).unwrap(), (0..6).map(|n| format!("P{}", self.imported + n)));
        flow.import_codes(&id, codes.collect::<Vec<_>>().iter().map(String::as_str)).unwrap();
        flow.announce_codes(&id, "").await.unwrap();
        self.imported += 6;
    }

    /// Imports codes for `a`, and removes one of them. Does nothing if it generates its codes.
    async fn import_with_gap(&mut self, flow: &Flow) {
        if flow.partition("a").state().campaign("a").unwrap().spec().codes != CodeSource::Imported {
            return;
        }
        let code = format!("P{}", self.imported + self.random.u32(..6));
        self.import(flow, "a").await;
        self.import(flow, "a").await;
        flow.remove_codes(&CampaignId::new("a").unwrap(), Some(&[&code]), "").await.unwrap();
    }

    /// Sends random commands to these campaigns.
    async fn run(&mut self, flow: &Flow, campaigns: &[&str]) {
        for _ in 0..self.random.u32(..40) {
            self.pass(1);
            let id = *self.random.choice(campaigns).unwrap();
            let (partition, user) = (flow.partition(id), format!("u{}", self.random.u32(..25)));
            let ordinal = self.random.u32(1..8);
            let win = partition
                .state()
                .campaign(id)
                .and_then(|c| c.nth_win(ordinal))
                .map(|win| (win.rank, win.user.to_owned()));
            let ((rank, winner), key) = (win.unwrap_or((1, user.clone())), "".into());
            let command = match self.random.u32(..16) {
                0..3 => Command::confirm(winner, Some(rank), key),
                3..5 => Command::cancel(winner, Some(rank), key),
                5..7 => Command::redeem(rank, user, key),
                7 => Command::Unredeem { rank, key },
                8 => Command::restock(1, key),
                _ => {
                    if let ClaimOutcome::Answered(answer) =
                        partition.claim(id, Claim::new(&user, ""), "").await.unwrap()
                    {
                        self.receipts.extend(
                            answer.receipt.map(|(group, index)| group.receipt(index, flow.receipt_signer())),
                        );
                    }
                    continue;
                }
            };
            partition.command(id, &command, "").await.unwrap();
        }
        self.check_wins(flow);
    }

    /// No rank and no code may ever belong to two wins.
    fn check_wins(&mut self, flow: &Flow) {
        let state = flow.partitions()[0].state();
        for campaign in state.campaigns().iter().map(|campaign| campaign.load()) {
            assert!(campaign.live() <= campaign.stock());
            for win in campaign.wins_after(0) {
                let place = (format!("{} of timeline {}", campaign.id(), campaign.timeline()), win.rank);
                assert_eq!(
                    self.winners.entry(place.clone()).or_insert(win.user.into()),
                    win.user,
                    "{place:?}"
                );
                if let Some(code) = flow.codes().code(campaign, win.rank) {
                    let owner = (win.user.to_owned(), win.rank);
                    assert_eq!(*self.codes.entry(code.clone()).or_insert(owner.clone()), owner, "{code}");
                }
            }
        }
    }

    /// Writes all coupons. No event id may ever stand for two events.
    async fn issue(&mut self, flow: &Flow, ledger: &Arc<SqliteLedger>) {
        flow.issuer(&flow.partitions()[0], ledger).await.unwrap().run_to_end().await.unwrap();
        for row in ledger.outbox(0, "", 10_000).await.unwrap() {
            // A recovered coupon is issued again, with another offset.
            let content = if &*row.kind == "issued" { row.aggregateid } else { row.payload };
            let event = (row.kind, content);
            assert_eq!(*self.events.entry(row.id.clone()).or_insert(event.clone()), event, "{}", row.id);
        }
        let found = audit(flow.store(), &**ledger, flow.codes()).await.unwrap();
        assert_eq!((found.named, found.not_yet_issued, found.published), (Vec::new(), 0, 0));
    }
}

/// The log must have these rows of the ledger, apart from their offsets.
fn assert_has_rows(flow: &Flow, rows: &[Coupon]) {
    let state = flow.partitions()[0].state();
    for row in rows {
        let own = current_row(state.campaign(&row.campaign).unwrap(), row.rank, 0, flow.codes()).unwrap();
        // A coupon that lacked its imported code can get one now.
        let code = own.code.clone().filter(|_| row.code.is_some());
        assert_eq!(Coupon { offset: row.offset, code, valid_until: row.valid_until, ..own }, *row);
    }
}

fn stocks(flow: &Flow) -> BTreeMap<String, u64> {
    flow.partitions()[0].state().campaigns().iter().map(|c| (c.id().to_string(), c.load().stock())).collect()
}

/// Returns the number of coupons that the ledger and the receipts have brought back.
async fn history(seed: u64) -> (usize, usize) {
    let mut world = World::new(seed);
    let (mut flow, mut ledger) = (world.start(new_store(), false).await, new_ledger());
    for id in &CAMPAIGNS[..2] {
        world.create(&flow, id).await;
    }
    world.run(&flow, &CAMPAIGNS[..2]).await;
    let (copy, second_copy) = (copy_of(&flow), copy_of(&flow));
    let (mut by_ledger, mut by_receipt) = (0, 0);
    let is_shared = world.random.bool();
    world.create(&flow, CAMPAIGNS[2]).await;
    // The second server dies too, and the same backup is restored again.
    for copy in [copy, second_copy].into_iter().take(world.random.usize(1..3)) {
        world.run(&flow, &CAMPAIGNS).await;
        world.issue(&flow, &ledger).await;
        let (rows, stocks_in_ledger) = (coupons(&ledger).await, stocks(&flow));
        world.run(&flow, &CAMPAIGNS).await;
        flow.stop().await;
        let dead = std::mem::replace(&mut flow, world.start(copy, true).await);
        for campaign in unsettled(&flow) {
            let id = campaign.id.as_str();
            assert!(matches!(
                flow.partition(id).claim(id, Claim::new("late", ""), "").await,
                Ok(ClaimOutcome::Refused(Verdict::Paused))
            ));
        }
        if is_shared {
            by_ledger += take_back_ledger(&flow, &*ledger).await.unwrap();
            assert_eq!(take_back_ledger(&flow, &*ledger).await.unwrap(), 0);
            assert_has_rows(&flow, &rows);
            assert_eq!(stocks(&flow), stocks_in_ledger, "the stock has grown");
            world.issue(&flow, &ledger).await;
            assert!(matches!(dead.check_ledger(&*ledger).await, Err(Mismatch::TakenOver(_))));
        } else {
            ledger = new_ledger();
            world.create(&flow, CAMPAIGNS[2]).await;
        }
        by_receipt += take_back_all_receipts(&world, &flow).await;
        settle_all(&flow, world.random.u64(..2)).await.unwrap();
        world.import(&flow, CAMPAIGNS[0]).await;
    }
    world.run(&flow, &CAMPAIGNS).await;
    world.issue(&flow, &ledger).await;
    flow.stop().await;
    (by_ledger, by_receipt)
}

async fn take_back_all_receipts(world: &World, flow: &Flow) -> usize {
    let before = stocks(flow);
    let outcomes = take_back_receipts(flow, &world.receipts, false, Some("")).await.unwrap();
    assert_eq!(stocks(flow), before, "a receipt has increased the stock");
    let mut honoured = Vec::new();
    for (receipt, (outcome, win)) in world.receipts.iter().zip(&outcomes) {
        let (state, win) = (flow.partitions()[0].state(), win.as_ref().unwrap());
        let campaign = state.campaign(&win.campaign).unwrap();
        match outcome {
            ReceiptOutcome::Recovered if campaign.spec().hold_seconds > 0 => {
                assert_eq!(campaign.win_by_rank(win.rank).unwrap().status, Status::Reserved);
                honoured.push(receipt.as_str());
            }
            ReceiptOutcome::Recovered | ReceiptOutcome::Known => honoured.push(receipt),
            ReceiptOutcome::SoldOut => assert_eq!(campaign.live(), campaign.stock()),
            // Only the campaign that is newer than the backup can lack the rank.
            other => assert_eq!((*other, &*win.campaign), (ReceiptOutcome::NotLost, CAMPAIGNS[2])),
        }
    }
    let mut found = dibs_audit::Audit::default();
    check_receipts(flow.store(), honoured.into_iter(), &flow.receipt_signer().public_key(), &mut found)
        .unwrap();
    assert_eq!(found.named, [""; 0]);
    outcomes.iter().filter(|(outcome, _)| *outcome == ReceiptOutcome::Recovered).count()
}

#[tokio::test]
async fn a_take_over_gives_nothing_out_twice_and_keeps_what_is_proved() {
    let (mut by_ledger, mut by_receipt) = (0, 0);
    for seed in dibs_cases::seeds(60) {
        println!("seed {seed}");
        let (ledger, receipts) = history(seed).await;
        (by_ledger, by_receipt) = (by_ledger + ledger, by_receipt + receipts);
    }
    assert!(
        by_ledger.min(by_receipt) > dibs_cases::count(50) as usize || dibs_cases::single_seed().is_some(),
        "{by_ledger} and {by_receipt} coupons"
    );
}

/// What an operator does after a failover.
enum Repair {
    Cancel(String),
    /// The receipt of a user whose win this failover has lost. A lost cancellation of that win follows it.
    Receipt(String, u32),
    Settle,
}

/// The campaign `a` as its customers know it, over all servers.
#[derive(Default)]
struct Customers {
    stock: usize,
    /// Receipt and code of each winner.
    wins: BTreeMap<String, (String, Option<String>)>,
    /// The winners who have not cancelled.
    holders: BTreeSet<String>,
    recovered: BTreeSet<String>,
    repairs: Vec<Repair>,
    take_overs: u32,
    /// Holders whose wins the latest failover has lost, and who have not proved them.
    missing: u64,
}

fn code_of(flow: &Flow, user: &str) -> Option<String> {
    let state = flow.partition("a").state();
    let campaign = state.campaign("a")?;
    flow.codes().code(campaign, campaign.wins_of(user).next()?.rank)
}

async fn cancel(flow: &Flow, user: &str) -> bool {
    let answer = flow.partition("a").command("a", &Command::cancel(user, None, ""), "").await;
    answer.unwrap().verdict == Verdict::Cancelled
}

impl Customers {
    /// Lets new users claim. Returns the winners.
    async fn claim(&mut self, flow: &Flow, users: usize) -> Vec<String> {
        let mut winners = Vec::new();
        for _ in 0..users {
            let user = format!("u{}", self.wins.len());
            let outcome = flow.partition("a").claim("a", Claim::new(&user, ""), "").await.unwrap();
            let ClaimOutcome::Answered(answer) = outcome else { continue };
            let Some((group, index)) = answer.receipt else { continue };
            let code = code_of(flow, &user);
            assert!(code.is_some() && self.wins.values().all(|(_, other)| *other != code), "{code:?}");
            self.wins.insert(user.clone(), (group.receipt(index, flow.receipt_signer()), code));
            self.holders.insert(user.clone());
            winners.push(user);
        }
        assert!(self.holders.len() <= self.stock, "oversold");
        winners
    }

    /// Claims and cancels after the last backup.
    async fn act_before_crash(&mut self, flow: &Flow, random: &mut Rng) {
        let mut lost = Vec::new();
        for _ in 0..random.u32(..6) {
            // The unit of a recovered coupon can stay unsold after its cancellation.
            let holders = Vec::from_iter(self.holders.difference(&self.recovered).cloned());
            match random.choice(holders).filter(|_| random.bool()) {
                Some(user) if cancel(flow, &user).await => {
                    self.holders.remove(&user);
                    self.repairs.extend((!lost.contains(&user)).then_some(Repair::Cancel(user)));
                }
                _ => lost.extend(self.claim(flow, 1).await),
            }
        }
        self.take_overs += 1;
        self.missing = lost.iter().filter(|user| self.holders.contains(*user)).count() as u64;
        lost.retain(|_| random.u8(..4) > 0);
        self.repairs.extend(lost.into_iter().map(|user| Repair::Receipt(user, self.take_overs)));
        self.repairs.push(Repair::Settle);
        random.shuffle(&mut self.repairs);
    }

    async fn repair_one(&mut self, flow: &Flow) {
        match self.repairs.pop().unwrap() {
            Repair::Cancel(user) => assert!(cancel(flow, &user).await),
            Repair::Settle => settle_all(flow, self.missing).await.unwrap(),
            Repair::Receipt(user, take_over) => {
                let (receipt, code) = self.wins[&user].clone();
                let outcome = take_back_receipts(flow, &[receipt], false, Some("")).await.unwrap()[0].0;
                if outcome == ReceiptOutcome::SoldOut {
                    return;
                }
                assert_eq!((outcome, code_of(flow, &user)), (ReceiptOutcome::Recovered, code));
                if self.holders.contains(&user) {
                    self.missing -= u64::from(take_over == self.take_overs);
                    self.recovered.insert(user);
                } else {
                    assert!(cancel(flow, &user).await);
                }
            }
        }
    }
}

#[tokio::test]
async fn true_numbers_of_missing_wins_give_out_the_stock_exactly_in_any_order_of_the_repairs() {
    for seed in 0..800 {
        println!("seed {seed}");
        let mut world = World::new(seed);
        let (mut flow, stock) = (world.start(new_store(), false).await, world.random.usize(1..5));
        let mut spec = CampaignSpec::new("a", stock as u64);
        if seed % 2 == 0 {
            spec.codes = CodeSource::Imported;
        }
        flow.partition("a").command("a", &Command::Create(Box::new(spec)), "").await.unwrap();
        let mut customers = Customers { stock, ..Customers::default() };
        world.import_with_gap(&flow).await;
        customers.claim(&flow, world.random.usize(..=stock)).await;
        for _ in 0..world.random.u32(1..4) {
            let copy = copy_of(&flow);
            customers.act_before_crash(&flow, &mut world.random).await;
            flow.stop().await;
            flow = world.start(copy, true).await;
            world.import_with_gap(&flow).await;
            // The other repairs come after the next failover.
            while customers.repairs.iter().any(|repair| matches!(repair, Repair::Settle)) {
                customers.repair_one(&flow).await;
            }
            customers.claim(&flow, world.random.usize(..2)).await;
        }
        while !customers.repairs.is_empty() {
            customers.repair_one(&flow).await;
            customers.claim(&flow, world.random.usize(..=stock)).await;
        }
        customers.claim(&flow, stock).await;
        let spent = flow.partition("a").state().campaign("a").unwrap().spent_units() as usize;
        flow.stop().await;
        // A cancelled coupon with an imported code keeps its unit, unless the restore has lost that win.
        let unsold = stock.checked_sub(customers.holders.len()).expect("oversold");
        assert!(unsold <= spent, "{unsold} units are unsold, and {spent} spent");
    }
}

#[tokio::test]
async fn a_receipt_restores_no_code_that_was_removed_and_imported_again() {
    let (mut world, id) = (World::new(1), CampaignId::new("a").unwrap());
    let first = world.start(new_store(), false).await;
    let spec = CampaignSpec { codes: CodeSource::Imported, ..CampaignSpec::new("a", 2) };
    first.partition("a").command("a", &Command::Create(Box::new(spec)), "").await.unwrap();
    world.import(&first, "a").await;
    let (copy, mut customers) = (copy_of(&first), Customers { stock: 2, ..Customers::default() });
    customers.claim(&first, 1).await;
    first.stop().await;
    let standby = world.start(copy, true).await;
    standby.remove_codes(&id, Some(&["P0", "P1"]), "").await.unwrap();
    take_back_receipts(&standby, &[customers.wins["u0"].0.clone()], false, Some("")).await.unwrap();
    // Without codes, the campaign keeps waiting.
    settle_all(&standby, 0).await.unwrap();
    assert!(unsettled(&standby)[0].waits);
    standby.import_codes(&id, ["P0", "P1"].into_iter()).unwrap();
    standby.announce_codes(&id, "").await.unwrap();
    settle_all(&standby, 0).await.unwrap();
    customers.claim(&standby, 1).await;
    assert_eq!(["u0", "u1"].map(|user| code_of(&standby, user).unwrap()), ["P0", "P1"]);
    standby.stop().await;
}
