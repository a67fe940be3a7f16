//! Several servers that share a log in a simulated Kafka cluster. A seed determines the schedule.

use std::{
    collections::BTreeSet,
    future::Future,
    pin::Pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    task,
    time::Duration,
};

use dibs_flow::{Clock, Flow};
use dibs_keys::Secret;
use dibs_ledger::Ledger;
use dibs_log::{MemoryStorage, Store};
use dibs_model::Timestamp;

use crate::{
    check,
    clients::{Clients, Request},
    commands::BEGIN,
    kafka::{Connection, Delivery, Kafka},
    ledger::{Fault, FaultyLedger},
    mutation::Mutation,
    process::{self, Process, TurnResult},
    report::Summary,
};

/// Rounds after which the nodes must have written every coupon.
const MAX_ROUNDS: u32 = 100;

/// Simulated servers and their environment.
pub struct ClusterWorld {
    random: fastrand::Rng,
    kafka: Arc<Kafka>,
    partitions: u32,
    clock: Clock,
    time: i64,
    ledger: Arc<FaultyLedger>,
    nodes: Vec<Node>,
    /// The node that issues each partition, as the consumer group says. Other nodes may still believe that
    /// they do.
    assigned: Vec<usize>,
    clients: Clients,
}

struct Node {
    storage: MemoryStorage,
    /// The partitions that the node believes to issue.
    issues: BTreeSet<u32>,
    /// `None` while the node is down.
    server: Option<Server>,
}

struct Server {
    process: Process,
    connection: Arc<Connection>,
    tasks: Vec<Pin<Box<dyn Future<Output = ()>>>>,
}

impl ClusterWorld {
    /// Creates a world whose nodes have not started.
    pub fn new(seed: u64, mutation: Mutation) -> ClusterWorld {
        let mut random = fastrand::Rng::with_seed(seed);
        let partitions = random.u32(1..3);
        let node = |seed| Node { storage: MemoryStorage::new(seed), issues: BTreeSet::new(), server: None };
        let nodes: Vec<Node> = (0..random.usize(2..4)).map(|_| node(random.u64(..))).collect();
        ClusterWorld {
            kafka: Arc::new(Kafka::new(partitions, mutation)),
            partitions,
            clock: Clock::by_hand(Timestamp(BEGIN)),
            time: BEGIN,
            ledger: Arc::new(FaultyLedger::new(mutation == Mutation::EpochIgnored)),
            assigned: (0..partitions).map(|_| random.usize(..nodes.len())).collect(),
            nodes,
            clients: Clients::new(random.fork(), mutation),
            random,
        }
    }

    /// All steps so far.
    pub fn transcript(&mut self) -> Vec<String> {
        std::mem::take(&mut self.clients.transcript)
    }

    /// Runs the world from the first start to the final check.
    pub async fn run(&mut self) -> Result<Summary, String> {
        self.pass_time(0).await;
        for node in 0..self.nodes.len() {
            self.start(node)?;
        }
        for index in 0..self.clients.campaigns.len() {
            self.send(|clients| clients.creation(index, false))?;
        }
        for _ in 0..self.random.u32(100..400) {
            self.step().await?;
            self.clients.check()?;
        }
        self.finish().await?;
        Ok(self.clients.totals())
    }

    async fn step(&mut self) -> Result<(), String> {
        let node = self.random.usize(..self.nodes.len());
        match self.random.u32(..100) {
            0..23 => self.send(Clients::next_claim)?,
            23..26 => self.send(Clients::repeat_latest_win)?,
            26..33 => self.send(Clients::next_command)?,
            33..39 => self.send(Clients::next_query)?,
            39 | 40 => {
                let node = self.running()?;
                let server = self.nodes[node].server.as_mut().expect("it is running");
                server.process.import_codes(&mut self.clients);
            }
            41..56 => self.produce(node),
            56..74 => self.copy(node)?,
            74..84 => self.run_tasks_with_faults(node)?,
            84 => {
                let missed = self.random.usize(..8);
                self.ledger.fail_over(missed);
                self.clients.log_step(format!("the ledger fails over, and loses {missed} transactions"));
            }
            85..90 => {
                let ms = [20, 20, 100, 100, 1_000, 15_000][self.random.usize(..6)];
                let ms = self.random.u64(..ms);
                self.pass_time(ms).await;
            }
            90 => self.deliver_delayed(),
            91 | 92 if self.nodes[node].server.is_some() => self.crash(node),
            91..94 if self.nodes[node].server.is_none() => self.start(node)?,
            94 => self.assign(node),
            95 | 96 => self.learn_assignment(node),
            97 | 98 => self.cut_or_connect(node),
            99 => self.check(false).await?,
            _ => {}
        }
        Ok(())
    }

    /// A node that runs. Starts one if necessary.
    fn running(&mut self) -> Result<usize, String> {
        let node = self.random.usize(..self.nodes.len());
        if self.nodes[node].server.is_none() {
            self.start(node)?;
        }
        Ok(node)
    }

    fn send(&mut self, next: impl FnOnce(&mut Clients) -> Request) -> Result<(), String> {
        let node = self.running()?;
        let request = next(&mut self.clients);
        self.clients.log_step(format!("to node {node}:"));
        let server = self.nodes[node].server.as_mut().expect("it is running");
        server.process.send(&mut self.clients, request, "");
        Ok(())
    }

    /// Sends some records of a node to the cluster.
    fn produce(&mut self, node: usize) {
        let (partition, count) = (self.random.u32(..self.partitions), self.random.usize(1..6));
        let delivery = match self.random.u32(..20) {
            0 => Delivery::ArrivesTwice,
            1 => Delivery::ArrivesUnacknowledged,
            2 => Delivery::Delayed,
            3 => Delivery::Lost,
            _ => Delivery::Arrives,
        };
        // The producer may give up later than the callers.
        let reports = self.random.bool();
        let Some(server) = self.nodes[node].server.as_mut() else { return };
        let (count, has_failed) = server.connection.produce(partition, count, delivery);
        if count == 0 {
            return;
        }
        self.clients.summary.faults += u64::from(delivery != Delivery::Arrives);
        self.clients.log_step(format!("node {node} sends {count} records to {partition}: {delivery:?}"));
        if has_failed && reports {
            server.process.flow.partitions()[partition as usize].abandon();
            server.process.poll_requests(&mut self.clients);
        }
    }

    /// Copies some records to a node, which decides them.
    fn copy(&mut self, node: usize) -> Result<(), String> {
        let (partition, bytes) =
            (self.random.u32(..self.partitions), [1, 500, 1 << 20][self.random.usize(..3)]);
        let with_settings = self.random.u32(..5) == 0;
        let Some(server) = self.nodes[node].server.as_mut() else { return Ok(()) };
        if with_settings {
            server.connection.copy_settings();
            server.process.flow.catch_up_settings().map_err(|e| e.to_string())?;
        }
        server.connection.copy_claims(partition, bytes);
        self.decide(node, partition)
    }

    fn decide(&mut self, node: usize, partition: u32) -> Result<(), String> {
        let server = self.nodes[node].server.as_mut().expect("it is running");
        self.clients.log_step(format!("node {node} decides:"));
        match server.process.run_decider(&mut self.clients, partition as usize) {
            TurnResult::Running => Ok(()),
            TurnResult::MustRestart => Err(format!("node {node} cannot read its copy")),
        }
    }

    fn run_tasks_with_faults(&mut self, node: usize) -> Result<(), String> {
        let faults = match self.random.u32(..10) {
            0 => vec![Fault::Fail; self.random.usize(1..4)],
            1 => vec![Fault::FailAfterCommit],
            2 => vec![Fault::Delay],
            _ => Vec::new(),
        };
        self.ledger.plan(faults);
        let result = self.run_tasks(node);
        self.ledger.plan([]);
        result
    }

    /// Runs the background tasks of a node until they wait.
    fn run_tasks(&mut self, node: usize) -> Result<(), String> {
        let Some(server) = self.nodes[node].server.as_mut() else { return Ok(()) };
        let mut context = task::Context::from_waker(task::Waker::noop());
        server.tasks.retain_mut(|task| task.as_mut().poll(&mut context).is_pending());
        match std::pin::pin!(server.process.flow.failed()).poll(&mut context) {
            task::Poll::Ready(error) => Err(format!("node {node} gives up: {error}")),
            task::Poll::Pending => Ok(()),
        }
    }

    async fn pass_time(&mut self, ms: u64) {
        tokio::time::sleep(Duration::from_millis(ms)).await;
        self.time += ms as i64;
        self.clock.set(Timestamp(self.time));
        // The brokers' clocks differ from those of the nodes.
        self.kafka.set_time(Timestamp(self.time + self.random.i64(-300..300)));
        self.clients.log_step(format!("the clock shows {}", self.time - BEGIN));
        for node in self.nodes.iter_mut().filter_map(|node| node.server.as_mut()) {
            node.process.poll_requests(&mut self.clients);
        }
    }

    fn deliver_delayed(&mut self) {
        if let Some(records) = self.kafka.deliver_delayed(&mut self.random) {
            self.clients.log_step(format!("{records} delayed records arrive"));
        }
        if let Some(taken) = self.ledger.deliver() {
            self.clients.log_step(format!("a late batch arrives: {:?}", taken.map_err(|e| e.to_string())));
        }
    }

    /// Kills a node, cuts its power, or replaces its disk.
    fn crash(&mut self, node: usize) {
        let how = ["is killed", "loses its power", "loses its disk"][self.random.usize(..3)];
        self.clients.log_step(format!("node {node} {how}"));
        let Node { storage, issues, server } = &mut self.nodes[node];
        server.take().expect("it is running").process.kill(&mut self.clients);
        issues.clear();
        match how {
            "is killed" => {}
            "loses its power" => storage.crash(),
            _ => *storage = MemoryStorage::new(self.random.u64(..)),
        }
    }

    fn start(&mut self, node: usize) -> Result<(), String> {
        self.clients.log_step(format!("node {node} starts"));
        let config = process::store_config(&mut self.random);
        let store = Store::open(Arc::new(self.nodes[node].storage.clone()), config);
        let store = Arc::new(store.map_err(|e| e.to_string())?);
        let connection = Arc::new(Connection::new(&self.kafka, store.clone()));
        let (secret, config) = (Secret::new([7; 32]), process::config(self.partitions, &self.clock));
        let flow = Flow::open_in_cluster(store, connection.clone(), &secret, &config);
        let flow = flow.map_err(|e| e.to_string())?;
        let mut tasks: Vec<Pin<Box<dyn Future<Output = ()>>>> = Vec::new();
        for partition in flow.partitions() {
            tasks.push(Box::pin(flow.issue_partition(partition, &self.ledger)));
            let partition = partition.clone();
            tasks.push(Box::pin(async move { partition.become_ready().await }));
        }
        let process = Process::new(flow, &self.clock);
        self.nodes[node].server = Some(Server { process, connection, tasks });
        self.learn_assignment(node);
        self.run_tasks(node)
    }

    /// Assigns a partition to another node. The last one does not know it yet.
    fn assign(&mut self, node: usize) {
        let partition = self.random.u32(..self.partitions);
        if self.nodes[node].server.is_some() {
            self.clients.log_step(format!("node {node} shall issue {partition}"));
            self.clients.summary.issuers += 1;
            self.assigned[partition as usize] = node;
            self.learn_assignment(node);
        }
    }

    /// Tells a node which partitions it issues.
    fn learn_assignment(&mut self, node: usize) {
        let own = (0..self.partitions).filter(|partition| self.assigned[*partition as usize] == node);
        let issues: BTreeSet<u32> = own.collect();
        if let Some(server) = &self.nodes[node].server
            && self.nodes[node].issues != issues
        {
            self.clients.log_step(format!("node {node} issues {issues:?}"));
            server.process.flow.assign(issues.clone());
            self.nodes[node].issues = issues;
        }
    }

    fn cut_or_connect(&mut self, node: usize) {
        if let Some(server) = &self.nodes[node].server {
            let was_cut = server.connection.is_cut.fetch_xor(true, Relaxed);
            self.clients.log_step(format!("node {node} reaches the cluster: {was_cut}"));
        }
    }

    /// Lets all connected nodes decide the whole log, and checks all invariants.
    async fn check(&mut self, at_end: bool) -> Result<(), String> {
        let is_connected = |server: &Server| !server.connection.is_cut.load(Relaxed);
        for node in 0..self.nodes.len() {
            if self.nodes[node].server.as_ref().is_some_and(is_connected) {
                self.catch_up(node)?;
            }
        }
        self.clients.check()?;
        let servers = self.nodes.iter().filter_map(|node| node.server.as_ref());
        let mut flows: Vec<&Flow> = servers.filter(|s| is_connected(s)).map(|s| &*s.process.flow).collect();
        if !flows.is_empty() {
            // The log is read from the copy of the first one.
            self.random.shuffle(&mut flows);
            self.clients.summary.rows =
                check::check(&mut self.clients.history, &flows, &self.ledger, at_end).await?;
        }
        Ok(())
    }

    fn catch_up(&mut self, node: usize) -> Result<(), String> {
        for partition in 0..self.partitions {
            let server = self.nodes[node].server.as_mut().expect("it is running");
            server.connection.copy_settings();
            server.process.flow.catch_up_settings().map_err(|e| e.to_string())?;
            server.connection.copy_claims(partition, usize::MAX >> 1);
            self.decide(node, partition)?;
        }
        Ok(())
    }

    /// Repairs everything, issues all coupons and runs the final check.
    async fn finish(&mut self) -> Result<(), String> {
        self.clients.log_step("everything is repaired".into());
        while self.kafka.deliver_delayed(&mut self.random).is_some() {}
        while self.ledger.deliver().is_some() {}
        for node in 0..self.nodes.len() {
            match &self.nodes[node].server {
                Some(server) => server.connection.is_cut.store(false, Relaxed),
                None => self.start(node)?,
            }
            self.learn_assignment(node);
        }
        for _ in 0..MAX_ROUNDS {
            for node in 0..self.nodes.len() {
                for partition in 0..self.partitions {
                    let server = self.nodes[node].server.as_mut().expect("it was started");
                    server.connection.produce(partition, usize::MAX, Delivery::Arrives);
                }
            }
            for node in 0..self.nodes.len() {
                self.catch_up(node)?;
                self.run_tasks(node)?;
            }
            if self.is_issued().await? {
                return self.check(true).await;
            }
            self.pass_time(1_000).await;
        }
        Err("the nodes do not write all coupons".into())
    }

    /// Whether the ledger has reached the end of the log, and no node has more records for it.
    async fn is_issued(&self) -> Result<bool, String> {
        for partition in 0..self.partitions {
            let reached = self.ledger.next_offset(partition).await.map_err(|e| e.to_string())?;
            if reached.unwrap_or(0) < self.kafka.end(partition) {
                return Ok(false);
            }
        }
        Ok(self.nodes.iter().filter_map(|node| node.server.as_ref()).all(|s| !s.connection.has_unsent()))
    }
}
