//! Starts, runs and kills the nodes on a simulated database.
//!
//! Followers and the database are tasks of a runtime with a paused clock. The pipelines run outside of it,
//! because they block.

use std::{
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use dibs_cluster::{DatabaseLog, storage::LogState};
use dibs_flow::{BoxFuture, Clock, Flow, Partition, RemoteLog, RemoteWriteError};
use dibs_keys::Secret;
use dibs_log::{AppendError, MemoryStorage, Store, batch::Header};
use dibs_model::{Offset, Timestamp};
use tokio::{runtime::Runtime, sync::oneshot, task::JoinSet, time::sleep};

use super::fake::{Condition, FakeDatabase};
use crate::{
    Mutation, check,
    clients::{Clients, Request},
    commands::BEGIN,
    ledger::FaultyLedger,
    process::{self, Process, TurnResult},
};

/// Longest time between two turns of the pipelines, in ms.
pub(super) const TICK_MS: u64 = 100;
/// How long a node may stay ready on a database that takes no writes, in ms. The manual promises 5 s.
const READY_MS: i64 = 5_100;

/// The nodes and their environment.
pub(super) struct Fleet {
    pub(super) runtime: Arc<Runtime>,
    pub(super) random: fastrand::Rng,
    pub(super) database: FakeDatabase,
    pub(super) ledger: Arc<FaultyLedger>,
    pub(super) clients: Clients,
    partitions: u32,
    clock: Clock,
    /// `None` while a node is down.
    servers: Vec<Option<Server>>,
    disks: Vec<MemoryStorage>,
    /// Since when the database takes no writes, in ms.
    down_since: Option<i64>,
}

struct Server {
    process: Process,
    issuers: Vec<BoxFuture<'static, ()>>,
    /// Dropping it kills the follower and the member.
    _node: JoinSet<()>,
}

impl Fleet {
    pub(super) fn new(runtime: Arc<Runtime>, seed: u64, mutation: Mutation) -> Fleet {
        let mut random = fastrand::Rng::with_seed(seed);
        let partitions = random.u32(1..3);
        let nodes = 0..random.usize(2..4);
        Fleet {
            runtime,
            database: FakeDatabase::new(random.u64(..), partitions, mutation),
            ledger: Arc::new(FaultyLedger::new(false)),
            clients: Clients::new(random.fork(), mutation),
            partitions,
            clock: Clock::by_hand(Timestamp(BEGIN)),
            servers: nodes.clone().map(|_| None).collect(),
            disks: nodes.map(|_| MemoryStorage::new(random.u64(..))).collect(),
            down_since: None,
            random,
        }
    }

    pub(super) fn nodes(&self) -> std::ops::Range<usize> {
        0..self.servers.len()
    }

    pub(super) fn random_node(&mut self) -> usize {
        self.random.usize(self.nodes())
    }

    /// The pipelines of the running nodes.
    pub(super) fn flows(&self) -> impl Iterator<Item = &Flow> {
        self.servers.iter().flatten().map(|server| &*server.process.flow)
    }

    pub(super) fn flow_of(&self, node: usize) -> Option<&Flow> {
        self.servers[node].as_ref().map(|server| &*server.process.flow)
    }

    pub(super) fn log_step(&mut self, what: &str) {
        let now = self.database.server().now_ms();
        self.clock.set(Timestamp(now));
        self.clients.log_step(format!("at {}: {what}", now - BEGIN));
    }

    pub(super) fn send(&mut self, next: impl FnOnce(&mut Clients) -> Request) {
        let node = self.random_node();
        let request = next(&mut self.clients);
        self.send_to(node, request);
    }

    /// Like the HTTP API, a node takes a request only while it is current.
    pub(super) fn send_to(&mut self, node: usize, request: Request) {
        self.log_step(&format!("to node {node}"));
        if self.is_paused(node) {
            return;
        }
        if let Some(server) = self.servers[node].as_mut().filter(|server| server.process.flow.is_replayed()) {
            server.process.send(&mut self.clients, request, "");
        }
    }

    pub(super) fn import_codes(&mut self, node: usize) {
        if let Some(server) = &mut self.servers[node] {
            server.process.import_codes(&mut self.clients);
        }
    }

    pub(super) fn set_condition(&mut self, condition: Condition) {
        self.log_step(&format!("the database is {condition:?}"));
        let mut server = self.database.server();
        if server.condition != condition {
            server.condition = condition;
            self.down_since =
                (!matches!(condition, Condition::Healthy | Condition::Flaky)).then(|| server.now_ms());
        }
    }

    pub(super) fn begin_outage(&mut self) {
        let condition =
            [Condition::Unavailable, Condition::Locked, Condition::Unreplicated][self.random.usize(..3)];
        self.clients.summary.faults += 1;
        self.set_condition(condition);
    }

    pub(super) fn cut(&mut self, node: usize) {
        self.log_step(&format!("node {node} cannot reach the database"));
        self.database.server().cut.insert(node);
    }

    /// Suspends the process of a node, or lets it continue.
    pub(super) fn set_paused(&mut self, node: usize, is_paused: bool) {
        self.log_step(&format!("node {node} {}", if is_paused { "is suspended" } else { "continues" }));
        let paused = &mut self.database.server().paused;
        _ = if is_paused { paused.insert(node) } else { paused.remove(&node) };
    }

    fn is_paused(&self, node: usize) -> bool {
        self.database.server().paused.contains(&node)
    }

    /// Kills a node. It keeps its disk, loses its power, or is replaced.
    pub(super) fn crash(&mut self, node: usize) {
        self.kill(node);
        match self.random.u32(..3) {
            0 => self.disks[node].crash(),
            1 => self.discard(node),
            _ => {}
        }
    }

    /// Kills a node, and gives it an empty disk.
    pub(super) fn discard(&mut self, node: usize) {
        self.kill(node);
        self.disks[node] = MemoryStorage::new(self.random.u64(..));
    }

    pub(super) fn kill(&mut self, node: usize) {
        self.log_step(&format!("node {node} is killed"));
        if let Some(server) = self.servers[node].take() {
            server.process.kill(&mut self.clients);
        }
        // Its tasks release the lock of the disk.
        self.runtime.block_on(sleep(Duration::from_millis(1)));
    }

    /// Starts a node, unless it runs. The error says why it exits.
    pub(super) fn start(&mut self, node: usize) -> Result<(), String> {
        if self.servers[node].is_some() {
            return Ok(());
        }
        self.log_step(&format!("node {node} starts"));
        let store = Store::open(Arc::new(self.disks[node].clone()), process::store_config(&mut self.random));
        let store = Arc::new(store.map_err(|error| error.to_string())?);
        let (connect, name) = (|| self.database.connect(node), format!("node {node}"));
        let joining = DatabaseLog::join(store.clone(), connect(), connect(), self.random.i64(0..), name);
        let (log, tasks) = self.runtime.block_on(joining).map_err(|error| error.to_string())?;
        let tasks = JoinSet::from_iter([tasks.run()]);
        let remote = Arc::new(DrivenLog { log, runtime: self.runtime.clone() });
        let config = process::config(self.partitions, &self.clock);
        let flow = Flow::open_in_cluster(store, remote.clone(), &Secret::new([7; 32]), &config);
        let process = Process::new(flow.map_err(|error| error.to_string())?, &self.clock);
        let flow = &process.flow;
        remote.log.attach(flow);
        let issuers =
            flow.partitions().iter().map(|p| Box::pin(flow.issue_partition(p, &self.ledger)) as _).collect();
        self.servers[node] = Some(Server { process, issuers, _node: tasks });
        Ok(())
    }

    /// Runs everything, and checks that no node is ready for long without being able to write.
    pub(super) fn pass_time(&mut self, ms: u64) -> Result<(), String> {
        for passed in (0..ms).step_by(TICK_MS as usize) {
            self.runtime.block_on(sleep(Duration::from_millis(TICK_MS.min(ms - passed))));
            self.nodes().try_for_each(|node| self.run_pipeline(node))?;
            self.clients.check()?;
            let now = self.database.server().now_ms();
            if self.down_since.is_some_and(|since| now - since > READY_MS) && self.flows().any(Flow::is_ready)
            {
                return Err("a node is ready, and cannot write".into());
            }
        }
        Ok(())
    }

    fn run_pipeline(&mut self, node: usize) -> Result<(), String> {
        if self.is_paused(node) {
            return Ok(());
        }
        let Some(Server { process, issuers, .. }) = &mut self.servers[node] else { return Ok(()) };
        self.clock.set(Timestamp(self.database.server().now_ms()));
        for partition in 0..self.partitions as usize {
            if matches!(process.run_decider(&mut self.clients, partition), TurnResult::MustRestart) {
                return Err(format!("node {node} cannot read its copy"));
            }
        }
        let mut context = Context::from_waker(Waker::noop());
        issuers.retain_mut(|issuer| issuer.as_mut().poll(&mut context).is_pending());
        match pin!(process.flow.failed()).poll(&mut context) {
            Poll::Ready(error) if self.database.server().state != LogState::Moved => {
                Err(format!("node {node} exits: {error}"))
            }
            _ => Ok(()),
        }
    }

    /// Runs until a condition holds. `failure` is the violation if it does not within a minute.
    pub(super) fn run_until(&mut self, failure: &str, holds: impl Fn(&Fleet) -> bool) -> Result<(), String> {
        for _ in 0..60_000 / TICK_MS {
            self.pass_time(TICK_MS)?;
            if holds(self) {
                return Ok(());
            }
        }
        Err(failure.into())
    }

    /// Ends all faults, starts all nodes, waits for all coupons, and checks the invariants.
    pub(super) fn heal(&mut self) -> Result<(), String> {
        self.set_condition(Condition::Healthy);
        self.database.server().cut.clear();
        self.database.server().paused.clear();
        self.database.server().slow.clear();
        // Late statements arrive.
        self.pass_time(3_000)?;
        self.nodes().try_for_each(|node| self.start(node))?;
        self.run_until("the nodes do not become ready", |fleet| fleet.flows().all(Flow::is_ready))?;
        let ends = Vec::from_iter((0..self.partitions).map(|number| self.end_of(number)));
        self.run_until("the nodes do not report the same ledger", |fleet| {
            (0..).zip(&ends).all(|(number, end)| fleet.is_settled(number, *end))
        })?;
        let flows = Vec::from_iter(self.servers.iter().flatten().map(|server| &*server.process.flow));
        let checking = check::check(&mut self.clients.history, &flows, &self.ledger, true);
        self.clients.summary.rows = self.runtime.block_on(tokio::task::unconstrained(checking))?;
        Ok(())
    }

    fn copies(&self, number: u32) -> impl Iterator<Item = &Partition> {
        self.flows().map(move |flow| &*flow.partitions()[number as usize])
    }

    fn end_of(&self, number: u32) -> Offset {
        self.copies(number).map(|copy| copy.log().log_end_offset()).max().unwrap_or(0)
    }

    /// Whether all nodes have decided the same records, and the ledger has them.
    ///
    /// Each node must know the ledger's progress up to `reported`. It may never learn the latest progress,
    /// because short rounds append records faster than leases report them.
    fn is_settled(&self, number: u32, reported: Offset) -> bool {
        let end = self.end_of(number);
        let is_done = |copy: &Partition| {
            copy.in_flight() == 0
                && copy.state().next_offset() == end
                && (reported..=end).contains(&copy.issuance.next_offset())
        };
        self.copies(number).all(is_done)
            && self.copies(number).any(|copy| copy.issuance.next_offset() == end)
            && self.flows().filter(|flow| flow.is_assigned(number)).count() == 1
    }
}

/// Runs the runtime while a pipeline blocks in a write. A real node has a second thread for that.
struct DrivenLog {
    log: DatabaseLog,
    runtime: Arc<Runtime>,
}

impl RemoteLog for DrivenLog {
    fn send(
        &self,
        partition: u32,
        key: &[u8],
        value: &[u8],
        headers: &[Header<'_>],
    ) -> Result<(), AppendError> {
        self.log.send(partition, key, value, headers)
    }

    fn write(&self, topic: &str, partition: u32, batch: Vec<u8>) -> Result<(), RemoteWriteError> {
        let (done, result) = oneshot::channel();
        self.log.begin_write(topic, partition, batch, |written| drop(done.send(written)));
        self.runtime.block_on(result).map_err(RemoteWriteError::failed)?
    }

    fn end_offset<'a>(&'a self, topic: &'static str, partition: u32) -> BoxFuture<'a, Option<Offset>> {
        self.log.end_offset(topic, partition)
    }

    fn is_current(&self) -> bool {
        self.log.is_current()
    }

    fn write_failure(&self) -> Option<&'static str> {
        self.log.write_failure()
    }

    fn records_outages(&self) -> bool {
        self.log.records_outages()
    }
}
