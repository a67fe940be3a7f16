//! Three nodes, services with databases, and faults. One seed determines everything.
//!
//! Nodes crash, lag, and believe that they still run the partition. Commands arrive late, twice and out of
//! order. Services crash, reject, fail, answer late or twice or with invalid data, or not at all. Wins are
//! cancelled at any moment, or kept by the shop's table. `SEED=17`
//! repeats one world, and `SEEDS=100000` runs more of them.

use std::collections::{BTreeMap, BTreeSet};

use dibs_saga::{
    Command, CouponState, Direction, EventKind, Filter, LogRecord, Machine, Replica, SagaState, Summary,
    Target,
};
use fastrand::Rng;

use crate::machine::log::{Log, machine};

const DEFINITION: &str = r#"
[saga.order]
keep = "10d"
outcome = "outcomes"
step = [
  { name = "pay", command = "a", compensate = "a", timeout = "2s" },
  { name = "pack", group = "g", command = "b", compensate = "b", timeout = "3s", retries = 1, compensate_retries = 50 },
  { name = "tell", group = "g", command = "c", compensate = "a", timeout = "1s", retries = 3 },
  { name = "ship", command = "b", compensate = "c", timeout = "9s", retries = 0, compensate_retries = 50 },
  { name = "print", group = "h", command = "a", timeout = "2s", retries = 1 },
  { name = "thank", group = "h", command = "c", compensate = false, timeout = "2s", retries = 1 },
]
failed = { coupon = "cancel" }
"#;
const WIN: &str = r#"{"campaign":"c","user":"u","rank":1}"#;
const SAGAS: usize = 12;
const NODES: usize = 3;

/// What a service remembers about a key.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Effect {
    Done,
    Undone,
}

/// A service that reads one topic.
#[derive(Default)]
struct Service {
    topic: Vec<Command>,
    position: usize,
    database: BTreeMap<String, Effect>,
}

struct World {
    seed: u64,
    rng: Rng,
    now: u64,
    log: Log,
    nodes: Vec<Replica>,
    /// The node that the consumer group has assigned the partition to. Others may not know yet that they have
    /// lost it.
    owner: usize,
    committed: u64,
    snapshot: Vec<u8>,
    /// Commands on their way, with their time of arrival.
    commands: Vec<(u64, Command)>,
    replies: Vec<(u64, LogRecord)>,
    services: BTreeMap<String, Service>,
    cancelled: BTreeMap<String, usize>,
    /// The wins that are cancelled or wait for the shop's table, by saga.
    wins: BTreeMap<String, CouponState>,
    /// The values that the shop has got, by the id of their outcome.
    outcomes: BTreeMap<String, BTreeSet<Vec<u8>>>,
    /// The attempts that a node has withheld, and those whose reply is lost. If another node has sent a
    /// withheld attempt, only its reply tells of that, so no attempt is in both (docs/decisions/0069).
    withheld: BTreeSet<String>,
    unanswered: BTreeSet<String>,
    has_faults: bool,
    /// A fault of the services that the checks must find.
    forgets_compensations: bool,
}

impl World {
    fn new(seed: u64, forgets_compensations: bool) -> World {
        let mut log = Log::default();
        let snapshot = machine(&mut log, DEFINITION).snapshot(1_000).concat();
        log.append(0, &LogRecord::upgrade());
        let mut world = World {
            seed,
            rng: Rng::with_seed(seed),
            now: 1_000,
            log,
            nodes: Vec::new(),
            owner: 0,
            committed: 0,
            snapshot,
            commands: Vec::new(),
            replies: Vec::new(),
            services: ["a", "b", "c"].map(|topic| (topic.to_owned(), Service::default())).into(),
            cancelled: BTreeMap::new(),
            wins: BTreeMap::new(),
            outcomes: BTreeMap::new(),
            withheld: BTreeSet::new(),
            unanswered: BTreeSet::new(),
            has_faults: true,
            forgets_compensations,
        };
        world.nodes = (0..NODES).map(|_| Replica::new(Machine::restore(&world.snapshot).unwrap())).collect();
        world.assign(0);
        world
    }

    fn happens(&mut self, percent: u8) -> bool {
        self.has_faults && self.rng.u8(..100) < percent
    }

    /// The group assigns the partition to a node.
    fn assign(&mut self, node: usize) {
        self.owner = node;
        let mut commands = Vec::new();
        self.nodes[node].take_over(self.committed, &mut commands);
        for command in &mut commands {
            command.may_have_left = true;
        }
        self.send(commands);
    }

    /// Begins to withdraw a win, or lets the shop's table decide about it.
    fn change_win(&mut self, id: String) {
        match self.wins.get(&id).copied() {
            None if self.happens(15) => drop(self.wins.insert(id, CouponState::Withdrawing)),
            Some(CouponState::Withdrawing) if self.rng.bool() => drop(self.wins.remove(&id)),
            Some(CouponState::Withdrawing) => {
                self.wins.insert(id, CouponState::Cancelled { at: self.now, by: Some("staff") });
            }
            _ => {}
        }
    }

    /// The records with which the owner tells its sagas of their wins.
    fn win_records(&self) -> Vec<LogRecord> {
        let record = |id: String| {
            let state = self.wins.get(&id).copied().unwrap_or(CouponState::NotCancelled);
            self.nodes[self.owner].machine.win_record(&id, state)
        };
        (0..SAGAS).filter_map(|i| record(format!("o{i}"))).collect()
    }

    fn send(&mut self, commands: Vec<Command>) {
        for command in commands {
            if command.win().is_some() && self.wins.contains_key(&command.saga) {
                let may_have_left = command.may_have_left || self.unanswered.contains(&command.correlation);
                self.log.append(
                    self.now,
                    &LogRecord::withheld(&command.saga, &command.correlation, may_have_left),
                );
                self.withheld.insert(command.correlation);
                continue;
            }
            let delay = if self.happens(5) { self.rng.u64(..20_000) } else { self.rng.u64(..20) };
            self.commands.push((self.now + delay, command));
        }
    }

    fn restart(&mut self, node: usize) {
        self.nodes[node] = Replica::new(Machine::restore(&self.snapshot).unwrap());
        if self.owner == node {
            self.assign(node);
        }
    }

    fn run_node(&mut self, node: usize) {
        let count = self.rng.usize(1..30);
        let (mut commands, replica) = (Vec::new(), &mut self.nodes[node]);
        let next = replica.machine.next_offset();
        self.log.read(next, count, |record| replica.apply(record, &mut commands));
        if self.happens(2) {
            // The node crashes before it has sent the commands.
            return self.restart(node);
        }
        self.send(commands);
        if self.owner == node {
            if self.rng.bool() {
                self.committed = self.committed.max(self.nodes[node].machine.next_offset());
            }
        } else if self.rng.u8(..8) == 0 {
            // The node learns that another one runs the partition.
            self.nodes[node].release();
        }
        // The clocks of nodes and brokers differ.
        let skew = self.rng.u64(..50);
        if self.nodes[node].needs_tick(self.now + skew) {
            self.log.append(self.now, &LogRecord::tick());
        }
    }

    /// The owner saves its state, and deletes the log before it.
    fn take_snapshot(&mut self) {
        let machine = &self.nodes[self.owner].machine;
        self.snapshot = machine.snapshot(500).concat();
        self.log.delete(machine.next_offset());
        let start = machine.next_offset();
        for node in 0..NODES {
            if self.nodes[node].machine.next_offset() < start {
                self.restart(node);
            }
        }
    }

    fn deliver(&mut self) {
        let (due, later) =
            std::mem::take(&mut self.commands).into_iter().partition(|(at, _)| *at <= self.now);
        self.commands = later;
        for (_, command) in due {
            match &command.target {
                Target::Topic(topic) => self.services.get_mut(topic).unwrap().topic.push(command),
                Target::Outcome { .. } => {
                    self.outcomes.entry(command.correlation).or_default().insert(command.value);
                }
                Target::Coupon => {
                    *self.cancelled.entry(command.saga).or_default() += 1;
                    self.replies.push((self.now, LogRecord::reply(&command.correlation, b"{}".into())));
                }
            }
        }
        let (due, later) = std::mem::take(&mut self.replies).into_iter().partition(|(at, _)| *at <= self.now);
        self.replies = later;
        for (_, reply) in due {
            self.log.append(self.now, &reply);
        }
    }

    /// A service handles its next command.
    fn serve(&mut self, topic: &str) {
        let crashes = self.happens(5);
        let service = self.services.get_mut(topic).unwrap();
        if crashes {
            // It reads some commands again.
            service.position = service.position.saturating_sub(self.rng.usize(..4));
        }
        let Some(command) = service.topic.get(service.position).cloned() else { return };
        service.position += 1;
        let value: serde_json::Value = serde_json::from_slice(&command.value).unwrap();
        let key = value["key"].as_str().unwrap().to_owned();
        // Always the same for a key, so that every attempt is rejected.
        let refuses =
            Rng::with_seed(self.seed ^ key.bytes().fold(7, |h, b| h * 31 + u64::from(b))).u8(..100) < 8;
        let forgets = self.forgets_compensations;
        if self.happens(6) {
            // An exception, before or after the effect.
            self.reply(&command, r#"{"error":"the database is locked"}"#);
            return;
        }
        let database = &mut self.services.get_mut(topic).unwrap().database;
        let reply = match (command.direction, database.get(&key)) {
            (Direction::Execute, Some(Effect::Undone)) if !forgets => r#"{"refused":"cancelled"}"#,
            (Direction::Execute, Some(Effect::Done)) => r#"{"done":"before"}"#,
            (Direction::Execute, _) if refuses => r#"{"refused":"not possible"}"#,
            (Direction::Execute, _) => {
                database.insert(key, Effect::Done);
                r#"{"done":true}"#
            }
            // Remembers the key even if the command has not arrived.
            (Direction::Compensate, _) => {
                database.insert(key, Effect::Undone);
                "{}"
            }
        };
        if self.happens(8) && !self.withheld.contains(&command.correlation) {
            self.unanswered.insert(command.correlation);
        } else {
            let reply = if self.happens(3) { "<html>" } else { reply };
            self.reply(&command, reply);
        }
    }

    fn reply(&mut self, command: &Command, value: &str) {
        for _ in 0..1 + u32::from(self.happens(10)) {
            let delay = if self.happens(8) { self.rng.u64(..15_000) } else { self.rng.u64(..30) };
            self.replies.push((self.now + delay, LogRecord::reply(&command.correlation, value.into())));
        }
    }

    fn step(&mut self) {
        match self.rng.u8(..21) {
            0..8 => self.run_node(self.owner),
            8..11 => {
                let node = self.rng.usize(..NODES);
                self.run_node(node);
            }
            11..17 => {
                let topic = ["a", "b", "c"][self.rng.usize(..3)];
                self.serve(topic);
            }
            17 if self.happens(8) => {
                let node = self.rng.usize(..NODES);
                self.assign(node);
            }
            18 if self.happens(8) => {
                let node = self.rng.usize(..NODES);
                self.restart(node);
            }
            19 if self.happens(10) => self.take_snapshot(),
            20 => {
                let id = format!("o{}", self.rng.usize(..SAGAS));
                self.change_win(id);
                for record in self.win_records() {
                    self.log.append(self.now, &record);
                }
            }
            _ => self.now += self.rng.u64(..300),
        }
        self.deliver();
    }

    fn is_finished(&self) -> bool {
        let machine = &self.nodes[self.owner].machine;
        let is_quiet = self.commands.is_empty()
            && self.replies.is_empty()
            && machine.next_offset() == self.log.end()
            && self.services.values().all(|s| s.position == s.topic.len());
        let are_wins_settled = || {
            self.wins.values().all(|state| *state != CouponState::Withdrawing)
                && self.win_records().is_empty()
        };
        is_quiet && are_wins_settled() && {
            let (count, sagas) = machine.select(&Filter::default(), None, SAGAS);
            count == SAGAS && sagas.iter().all(|saga| saga.state.is_final() || saga.has_unknown_outcome)
        }
    }

    /// Runs the world until all sagas have ended or wait for an operator. Returns the first contradiction.
    fn run(&mut self) -> Result<(), String> {
        for i in 0..SAGAS {
            for _ in 0..1 + self.rng.usize(..2) {
                self.log.append(self.now, &LogRecord::start("order", &format!("o{i}"), WIN.into()));
            }
            (0..self.rng.usize(..60)).for_each(|_| self.step());
        }
        (0..1_500).for_each(|_| self.step());
        self.has_faults = false;
        let mut steps = 0;
        while !self.is_finished() {
            self.step();
            steps += 1;
            if steps > 200_000 {
                return Err("the sagas do not end".to_owned());
            }
        }
        self.check()
    }

    /// The step without a compensation has no effect that the saga hides.
    fn check_lasting_step(&self, saga: &Summary) -> Result<(), String> {
        let is_done = self.services["a"].database.get(&format!("{}/print", saga.id)) == Some(&Effect::Done);
        let entries = self.nodes[self.owner].machine.history(&saga.id).unwrap().entries;
        let mut forward = entries.iter().take_while(|entry| entry.direction == Direction::Execute);
        let is_known = forward.any(|entry| entry.step == "print" && entry.kind == EventKind::Done);
        let has_late_success = saga.late_reply.as_ref().is_some_and(|reply| reply.kind == EventKind::Done);
        let is_cancelled = entries.iter().any(|entry| entry.kind == EventKind::WinCancelled);
        let is_consistent = match saga.has_unknown_outcome {
            true => {
                saga.step.as_deref() == Some("print")
                    && (!is_known || is_cancelled)
                    && (is_done || !has_late_success)
            }
            false => is_done == is_known && !(is_done && is_cancelled),
        };
        is_consistent.then_some(()).ok_or_else(|| format!("print: done={is_done}, but {saga:?}"))
    }

    /// The shop has got each outcome, always with the same content, and the last one is the saga's state.
    fn check_outcomes(&self, saga: &Summary) -> Result<(), String> {
        let prefix = format!("{}/outcome/", saga.id);
        let count = self.outcomes.keys().filter(|id| id.starts_with(&prefix)).count();
        let mut state = serde_json::Value::Null;
        for number in 1..=count {
            let values = self.outcomes.get(&format!("{prefix}{number}")).filter(|values| values.len() == 1);
            let value =
                values.and_then(BTreeSet::first).ok_or(format!("{prefix}{number} is missing or varies"))?;
            state = serde_json::from_slice::<serde_json::Value>(value).unwrap()["state"].take();
        }
        (state == saga.state.name())
            .then_some(())
            .ok_or_else(|| format!("the last outcome is {state}, but {saga:?}"))
    }

    fn check(&mut self) -> Result<(), String> {
        let (_, sagas) = self.nodes[self.owner].machine.select(&Filter::default(), None, usize::MAX);
        for saga in &sagas {
            let is_complete = saga.state == SagaState::Completed;
            for (step, topics) in [("pay", "aa"), ("pack", "bb"), ("tell", "ca"), ("ship", "bc")] {
                let key = format!("{}/{step}", saga.id);
                let (execute, undo) = topics.split_at(1);
                let done = self.services[execute].database.get(&key) == Some(&Effect::Done);
                let undone = self.services[undo].database.get(&key) == Some(&Effect::Undone);
                if (done && !undone) != is_complete {
                    return Err(format!(
                        "{} is {}, but {step}: done={done} undone={undone}",
                        saga.id,
                        saga.state.name()
                    ));
                }
            }
            self.check_lasting_step(saga)?;
            self.check_outcomes(saga)?;
            if is_complete && self.wins.contains_key(&saga.id) {
                return Err(format!("{} is completed, but its win is cancelled", saga.id));
            }
            if self.cancelled.contains_key(&saga.id) == is_complete {
                return Err(format!("the coupon of {}, which is {}", saga.id, saga.state.name()));
            }
        }
        let end = self.nodes[self.owner].machine.snapshot(1 << 20);
        for replica in &mut self.nodes {
            let next = replica.machine.next_offset();
            self.log.read(next, usize::MAX, |record| replica.machine.apply(record, None));
            if replica.machine.snapshot(1 << 20) != end {
                return Err("two nodes have different states".to_owned());
            }
        }
        Ok(())
    }
}

const FULL_COUNT: u32 = 2_000;

#[test]
fn every_saga_ends_and_the_databases_agree() {
    for seed in dibs_cases::seeds(FULL_COUNT) {
        World::new(seed, false).run().unwrap_or_else(|error| panic!("SEED={seed}: {error}"));
    }
}

/// A command can arrive after its compensation. Services must remember compensations, and the simulation
/// notices if not.
#[test]
fn services_that_forget_compensations_are_found_out() {
    assert!((0..dibs_cases::count(FULL_COUNT).into()).any(|seed| World::new(seed, true).run().is_err()));
}
