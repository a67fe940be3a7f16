//! Random histories with every command and setting of the simulation, in which standbys take over with a
//! shared ledger. `SEED=17` repeats one.

use std::{
    collections::BTreeSet,
    future::poll_fn,
    path::{Path, PathBuf},
    pin::pin,
    sync::Arc,
    task::Poll,
    time::Duration,
};

use dibs_backup::{Conversion, Known, Source, Target};
use dibs_erasure::Request;
use dibs_flow::{
    CLAIMS_TOPIC, Clock, Flow, FlowConfig, Heartbeat, Publish,
    tail::{Tail, settings_and_codes, vital_logs},
};
use dibs_keys::{Role, Secret};
use dibs_ledger::{AnyLedger, Ledger, ServerOptions};
use dibs_log::{PartitionLog, Store, records::RecordReader};
use dibs_model::{CampaignId, CampaignSpec, Command, KeyName, Offset, Rule, Timestamp};
use dibs_server::{config::read_coupon_table, data, open_ledger, standby::Standby};
use dibs_sim::{
    Mutation,
    commands::{BEGIN, random_command, random_params, random_spec},
};
use dibs_sql::DatabaseUrl;
use dibs_takeover::{settle_all, unsettled};
use fastrand::Rng;
use rusqlite::Connection;
use tempfile::TempDir;

const EVENTS: &str = "events";
const TABLE: &str = r#"table = "wallet"
key = ["sale", "no"]
[columns]
sale = "campaign"
no = "rank"
state = { issued = "ISSUED", redeemed = "USED", cancelled = "GONE" }
"#;

fn secret() -> Secret {
    Secret::new([1; 32])
}

fn copy_folder(from: &Path, to: &Path) {
    let mut target = Target::open(to).unwrap();
    Source::new(from, None, Known::default()).round(&mut |step| target.apply(step)).unwrap();
}

/// Offset, time, key and value.
type Record = (Offset, Timestamp, Option<Vec<u8>>, Option<Vec<u8>>);

fn records(log: &Arc<PartitionLog>) -> Vec<Record> {
    let (mut all, own) = (Vec::new(), |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec));
    let mut reader = RecordReader::of_all_records(log.clone(), 0);
    reader
        .pass_all(|entry| all.push((entry.offset, entry.timestamp, own(entry.key), own(entry.value))))
        .unwrap();
    all
}

fn publish(store: &Store, id: &str) {
    let log = store.partition(EVENTS, 0).unwrap();
    log.append(Some(id.as_bytes()), None).unwrap();
    log.commit(0).unwrap();
}

fn published(store: &Store) -> BTreeSet<String> {
    let events = records(&store.partition(EVENTS, 0).unwrap());
    events.into_iter().map(|(_, _, id, _)| String::from_utf8(id.unwrap()).unwrap()).collect()
}

/// How often the histories have reached the rare cases.
#[derive(Debug, Default)]
struct Reached {
    take_overs: u32,
    kills: u32,
    refusals: u32,
    lost_erasures: u32,
    missing_wins: u32,
}

impl Reached {
    fn has_everything(&self) -> bool {
        let Reached { take_overs, kills, refusals, lost_erasures, missing_wins } = *self;
        ![take_overs, kills, refusals, lost_erasures, missing_wins].contains(&0)
    }
}

/// The machines of a history, and their database.
struct World {
    random: Rng,
    clock: Clock,
    root: TempDir,
    db: Connection,
    ledger: Arc<AnyLedger>,
    keeps_tail: bool,
    partitions: u32,
    campaigns: Vec<(CampaignId, CampaignSpec)>,
    /// The folder of the running server.
    folder: PathBuf,
    /// Each with the number of the server that it is a copy of.
    copies: Vec<(PathBuf, usize)>,
    servers: usize,
    /// The ends of settings and codes when the ledger was last written.
    written: [Offset; 2],
}

impl World {
    fn new(seed: u64, keeps_tail: bool) -> World {
        let (mut random, root) = (Rng::with_seed(seed), tempfile::tempdir().unwrap());
        let (file, settings) = (root.path().join("shop.db"), root.path().join("table.toml"));
        let db = Connection::open(&file).unwrap();
        db.execute_batch("CREATE TABLE wallet (sale TEXT, no INT, state TEXT)").unwrap();
        std::fs::write(&settings, TABLE).unwrap();
        let table = Some(read_coupon_table(&settings).unwrap());
        let ledger = open_ledger(&DatabaseUrl::Sqlite(file), &ServerOptions::default(), table).unwrap();
        let campaign = |id| (CampaignId::new(id).unwrap(), random_spec(&mut random, Mutation::None));
        World {
            campaigns: ["a", "b", "c", "d"].map(campaign).into(),
            partitions: random.u32(1..3),
            folder: root.path().join("server-0"),
            clock: Clock::by_hand(Timestamp(BEGIN)),
            ledger: Arc::new(ledger),
            copies: Vec::new(),
            servers: 0,
            written: [0; 2],
            random,
            root,
            db,
            keeps_tail,
        }
    }

    fn pass(&mut self, choices: &[i64]) {
        self.clock.set(Timestamp(self.clock.now().0 + self.random.choice(choices).unwrap()));
    }

    fn erasures(&self) -> u64 {
        Conversion::of(&self.folder).count().unwrap()
    }

    async fn start(&self) -> Flow {
        let store = data::open(&self.folder, Default::default()).unwrap();
        store.create_topic(EVENTS, 1).unwrap();
        let (clock, partitions, topic) = (self.clock.clone(), self.partitions, store.clone());
        let config = FlowConfig { clock, partitions, issue_grace: Duration::ZERO, ..FlowConfig::default() };
        let publisher: Publish = Arc::new(move |_, events| {
            events.iter().for_each(|event| publish(&topic, &event.id));
            Vec::new()
        });
        let mut flow = Flow::start(store, &secret(), &config).unwrap().with_publisher(Some(publisher));
        if self.keeps_tail {
            flow = flow.with_shared_ledger(
                Tail::new(&secret(), self.erasures()),
                Arc::new(Heartbeat::new("one", false)),
                false,
            );
        }
        flow.save_tail_key().unwrap();
        flow.replayed().await;
        flow
    }

    /// Sends random commands, or only claims.
    async fn run(&mut self, flow: &Flow, has_only_claims: bool) {
        for _ in 0..self.random.u32(..40) {
            self.pass(&[0, 1, 1, 300]);
            let (id, spec) = self.random.choice(&self.campaigns).unwrap().clone();
            let (partition, number) = (flow.partition(id.as_str()), self.random.u32(..12));
            let user = format!("customer-{number}");
            let command = match self.random.u32(..if has_only_claims { 8 } else { 19 }) {
                8..16 if partition.state().campaign(id.as_str()).is_some() => {
                    random_command(&mut self.random, user)
                }
                8..16 => None,
                16 => {
                    flow.import_codes(&id, [&*format!("{id}-{}", self.random.u32(..))].into_iter()).unwrap();
                    flow.announce_codes(&id, "").await.unwrap();
                    continue;
                }
                17 => {
                    flow.settings().set_page(id.as_str(), format!("[{number}]").as_bytes(), None).unwrap();
                    continue;
                }
                18 => {
                    let name = KeyName::new(&format!("till-{}", number % 2)).unwrap();
                    if flow.settings().revoke_key(&name, true).is_err() {
                        flow.settings().create_key(name, None, Role::Admin, None, "", true).unwrap();
                    }
                    continue;
                }
                _ => Some(Command::Claim {
                    user: user.into(),
                    key: "".into(),
                    params: random_params(&mut self.random, &spec),
                }),
            };
            partition
                .command(id.as_str(), &command.unwrap_or(Command::Create(Box::new(spec))), "")
                .await
                .unwrap();
        }
    }

    /// Lets the ledger catch up with the log.
    async fn issue(&mut self, flow: &Flow) {
        for partition in flow.partitions() {
            flow.issuer(partition, &self.ledger).await.unwrap().run_to_end().await.unwrap();
            let ends = || vital_logs(flow.store()).iter().map(|log| log.high_watermark()).collect::<Vec<_>>();
            self.written = [ends()[0], ends()[1]];
            // A running issuer also withdraws coupons, and notes which events are published.
            let running = flow.issue_partition(partition, &self.ledger);
            run_until_killed(running, self.random.u32(..40)).await;
        }
        // The ledger's thread may still have a call of the dead issuer.
        self.ledger.identities().await.unwrap();
        if self.random.bool() {
            self.relay(flow.store());
        }
    }

    fn relay(&self, store: &Store) {
        self.texts("SELECT id FROM outbox ORDER BY id").iter().for_each(|id| publish(store, id));
        self.db.execute_batch("DELETE FROM outbox").unwrap();
    }

    fn texts(&self, query: &str) -> Vec<String> {
        self.db.prepare(query).unwrap().query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
    }

    /// The coupons in the ledger and in the shop's table.
    fn rows(&self) -> [Vec<String>; 2] {
        [
            "concat_ws(' ', campaign_id, rank_no, user_id, code, status, log_offset) FROM coupons",
            "concat_ws(' ', sale, no, state) FROM wallet",
        ]
        .map(|rest| self.texts(&format!("SELECT {rest} ORDER BY 1")))
    }

    fn copy(&mut self) {
        let to = self.root.path().join(format!("copy-{}", self.copies.len()));
        copy_folder(&self.folder, &to);
        self.copies.push((to, self.servers));
    }

    async fn erase(&mut self, flow: Flow) -> Flow {
        // The first erasure lets years pass, after which the ledger would rightly keep none of the earlier
        // records.
        if self.clock.now().plus_days(1) < dibs_flow::now() {
            self.issue(&flow).await;
        }
        flow.stop().await;
        let request =
            Request { user: vec![format!("customer-{}", self.random.u32(..12))], ..Request::default() };
        let url = DatabaseUrl::Sqlite(self.root.path().join("shop.db"));
        data::eraser(&self.folder, url, None).erase(&request).await.unwrap();
        // An erasure cancels reservations at the real time.
        self.clock.set(self.clock.now().max(dibs_flow::now()));
        self.start().await
    }

    /// Runs a server for a while. It has at least one copy afterwards.
    async fn live(&mut self, mut flow: Flow) -> Flow {
        for _ in 0..self.random.u32(2..7) {
            self.run(&flow, false).await;
            match self.random.u32(..8) {
                _ if self.copies.is_empty() => {
                    self.issue(&flow).await;
                    self.copy();
                }
                0..4 => self.issue(&flow).await,
                4..7 => self.copy(),
                _ => flow = self.erase(flow).await,
            }
        }
        flow
    }

    /// Tries to take over from a backup in a new folder.
    async fn try_copy(&mut self, copy: &Path, reached: &mut Reached) -> anyhow::Result<PathBuf> {
        let folder = self.root.path().join(format!("server-{}", self.random.u64(..)));
        copy_folder(copy, &folder);
        let (heartbeat, clock) = (Heartbeat::new("other", false), self.clock.clone());
        let standby = Standby {
            folder: &folder,
            ledger: &self.ledger,
            secret: Some(secret()),
            heartbeat: &heartbeat,
            has_event_topic: true,
            accepts_gap: false,
            refuses_empty_ledger: false,
            clock,
        };
        let mut outcome = run_until_killed(standby.take_over(), self.random.u32(..80)).await;
        if outcome.is_none() {
            reached.kills += 1;
            self.ledger.identities().await.unwrap();
            outcome = Some(standby.take_over().await);
        }
        outcome.unwrap().map(|()| folder.clone())
    }

    async fn take_over(&mut self, dead: Flow, reached: &mut Reached) -> Result<Flow, String> {
        // Claims alone win more often.
        let has_only_claims = self.random.bool();
        if has_only_claims {
            self.issue(&dead).await;
        }
        self.run(&dead, has_only_claims).await;
        // As a standby that follows its server has it.
        if self.random.bool() {
            self.copy();
        }
        let (logs, events) =
            (Vec::from_iter(vital_logs(dead.store()).iter().map(records)), published(dead.store()));
        dead.stop().await;
        let (rows, erasures) = (self.rows(), self.erasures());
        self.pass(&[1_000, 10_000, 200_000_000]);
        loop {
            let (copy, server) = self.random.choice(&self.copies).unwrap().clone();
            match self.try_copy(&copy, reached).await {
                Ok(folder) => {
                    reached.lost_erasures += u32::from(Conversion::of(&copy).count().unwrap() < erasures);
                    break self.folder = folder;
                }
                Err(error) => {
                    assert!(
                        server < self.servers
                            && error.to_string().contains("taken over from an earlier backup"),
                        "{error:#}"
                    );
                    reached.refusals += 1;
                }
            }
        }
        (self.servers, reached.take_overs) = (self.servers + 1, reached.take_overs + 1);
        let flow = self.start().await;
        for (index, (log, original)) in vital_logs(flow.store()).iter().zip(&logs).enumerate() {
            let end = match log.topic() {
                CLAIMS_TOPIC => self.ledger.next_offset(log.partition()).await.unwrap().unwrap(),
                _ => self.written[index],
            };
            if records(log).get(..end as usize) != Some(&original[..end as usize]) {
                flow.stop().await;
                return Err(format!("{}-{} differs before offset {end}", log.topic(), log.partition()));
            }
        }
        assert_eq!((self.rows(), self.erasures()), (rows, erasures));
        self.relay(flow.store());
        assert_eq!(Vec::from_iter(events.difference(&published(flow.store()))), [""; 0], "lost events");
        reached.missing_wins += self.check_missing_wins(&dead, &flow);
        settle_all(&flow, self.random.u64(..2)).await.unwrap();
        Ok(flow)
    }

    /// Each campaign that lacks a win must wait for the operator. Returns their number.
    fn check_missing_wins(&self, dead: &Flow, flow: &Flow) -> u32 {
        let waiting = unsettled(flow);
        let lacks_win = |id: &&str| {
            let (original, own) = (dead.partition(id).state(), flow.partition(id).state());
            let since = own.restores().next_back().unwrap().since;
            let timeline = own.timeline();
            let Some((original, own)) = original.campaign(id).zip(own.campaign(id)) else { return false };
            // A backup is stamped with the real time, which counts once the clock of this world has reached
            // it.
            let has_ended = own.is_closed()
                || (own.summary().closes_at..=self.clock.now().plus_days(1)).contains(&dibs_flow::now());
            // A receipt can arrive after the last unit was given out. Its rank must stay free, so that it can
            // be sent again.
            let gives_out_nothing = own.summary().closes_at <= since && own.waiting() + own.reserved() == 0;
            let is_late_receipt =
                |rank| gives_out_nothing && original.lost_offset(rank).is_some() && own.is_set_aside(rank);
            // An ended campaign waits in another way: the rules reject its grants, and nothing else can win
            // there.
            let is_guarded_grant = |rank| {
                gives_out_nothing && original.granted(rank).is_some() && own.may_reuse_lost_rank(timeline)
            };
            // Before these rules, a change could open a campaign again that had ended.
            own.spec().has(Rule::Safeguards)
                && !has_ended
                && original.wins_after(0).any(|win| {
                    own.win_by_rank(win.rank).is_none()
                        && !is_late_receipt(win.rank)
                        && !is_guarded_grant(win.rank)
                })
        };
        let lacking = Vec::from_iter(self.campaigns.iter().map(|(id, _)| id.as_str()).filter(lacks_win));
        for id in &lacking {
            let state = flow.partition(id).state();
            let listing = state.listing(id).unwrap();
            assert!(listing.load().awaits_settlement(), "{id} does not wait");
            // Lists omit old campaigns. A campaign that has waited since an earlier restore can be old.
            let is_listed = waiting.iter().any(|campaign| campaign.id.as_str() == *id && campaign.waits);
            assert!(is_listed || listing.is_old(self.clock.now()), "{id} waits, but is not listed");
        }
        lacking.len() as u32
    }
}

/// Drops a future after it has waited this often. One that waits for a timer is dropped at once.
async fn run_until_killed<T>(future: impl Future<Output = T>, mut waits: u32) -> Option<T> {
    let mut future = pin!(future);
    let counted = poll_fn(|context| match future.as_mut().poll(context) {
        Poll::Pending if waits == 0 => Poll::Ready(None),
        polled => {
            waits = waits.saturating_sub(1);
            polled.map(Some)
        }
    });
    tokio::time::timeout(Duration::from_millis(60), counted).await.ok().flatten()
}

async fn history(seed: u64, keeps_tail: bool, reached: &mut Reached) -> Result<(), String> {
    println!("seed {seed}");
    let mut world = World::new(seed, keeps_tail);
    let mut flow = world.start().await;
    for _ in 0..world.random.u32(1..4) {
        let dead = world.live(flow).await;
        flow = world.take_over(dead, reached).await?;
    }
    world.run(&flow, false).await;
    world.issue(&flow).await;
    let audit = dibs_audit::audit(flow.store(), &*world.ledger, flow.codes()).await.unwrap();
    assert_eq!([audit.named, audit.beyond_limits].concat(), [""; 0]);
    flow.stop().await;
    Ok(())
}

#[tokio::test]
async fn a_standby_equals_the_original_up_to_the_position_of_the_ledger() {
    const FULL_COUNT: u32 = 40;
    let mut reached = Reached::default();
    let seeds = dibs_cases::seeds(FULL_COUNT);
    for seed in seeds.clone() {
        history(seed, true, &mut reached).await.unwrap();
    }
    // A refusal is rare, so a short run continues until it has met one.
    let mut further = seeds.end..FULL_COUNT.into();
    while dibs_cases::single_seed().is_none() && !reached.has_everything() {
        let seed = further.next().unwrap_or_else(|| panic!("{reached:?}"));
        history(seed, true, &mut reached).await.unwrap();
    }
    println!("{reached:?}");
}

#[tokio::test]
async fn an_erasure_gives_the_ledger_the_settings_and_codes_before_its_claims() {
    let mut world = World::new(0, true);
    world.clock.set(dibs_flow::now());
    let flow = world.start().await;
    world.issue(&flow).await;
    world.copy();

    // The issuer does not run, so the ledger lacks these records.
    let id = CampaignId::new("a").unwrap();
    flow.import_codes(&id, ["GIFT-1"].into_iter()).unwrap();
    flow.settings().set_page("a", b"[]", None).unwrap();
    // Every customer claims, because the erasure picks one at random.
    for number in 0..12 {
        let claim = Command::claim(format!("customer-{number}"), "");
        flow.partition("a").command("a", &claim, "").await.unwrap();
    }

    let stored = |flow: &Flow| Vec::from_iter(settings_and_codes(flow.store()).iter().map(records));
    let original = stored(&flow);
    world.erase(flow).await.stop().await;

    let copy = world.copies[0].0.clone();
    world.folder = world.try_copy(&copy, &mut Reached::default()).await.unwrap();
    let standby = world.start().await;
    assert_eq!(stored(&standby), original);
    standby.stop().await;
}

#[tokio::test]
async fn a_ledger_without_the_end_of_the_log_is_found_out() {
    for seed in 0..10 {
        if history(seed, false, &mut Reached::default()).await.is_err() {
            return;
        }
    }
    panic!("every standby had all records");
}
