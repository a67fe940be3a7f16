//! Timeouts in the queue of a service, compared with their definition, and over several partitions.

use std::collections::{BTreeMap, VecDeque};

use dibs_saga::{Command, Filter, LogRecord, Machine, SagaState};
use fastrand::Rng;

use crate::machine::log::{Log, machine};

const TIMEOUT_MS: u64 = 30_000;
const DEFINITION: &str = r#"
[saga.s]
step = [{ name = "charge", command = "t", compensate = false, timeout = "30s", retries = 1000 }]
expected = "1m"
"#;

struct Partition {
    log: Log,
    machine: Machine,
}

impl Partition {
    fn new() -> Partition {
        let mut log = Log::default();
        let mut partition = Partition { machine: machine(&mut log, DEFINITION), log };
        partition.apply(0, &LogRecord::upgrade());
        partition
    }

    fn apply(&mut self, now: u64, record: &LogRecord) -> Vec<Command> {
        let (offset, mut commands) = (self.log.append(now, record), Vec::new());
        self.log.read(offset, 1, |record| self.machine.apply(record, Some(&mut commands)));
        commands
    }
}

/// An attempt in the simple model.
struct Attempt {
    command: Command,
    sent_at: u64,
    first_reply_at: Option<u64>,
    is_awaited: bool,
}

/// The sagas whose attempts have timed out by the definition of the rule.
fn find_timed_out(attempts: &[Attempt], now: u64) -> Vec<String> {
    let is_due = |own: &&Attempt| {
        let earlier = attempts.iter().filter(|other| other.sent_at <= own.sent_at);
        let start = earlier.filter_map(|other| other.first_reply_at).fold(own.sent_at, u64::max);
        own.is_awaited && start + TIMEOUT_MS <= now
    };
    attempts.iter().filter(is_due).map(|attempt| attempt.command.saga.clone()).collect()
}

#[test]
fn an_empty_tick_times_a_command_out_exactly_when_no_earlier_one_has_had_its_first_reply_for_its_timeout() {
    for seed in dibs_cases::seeds(300) {
        let mut rng = Rng::with_seed(seed);
        let mut partition = Partition::new();
        let mut attempts: Vec<Attempt> = Vec::new();
        let mut now = 1;

        for step in 0..150 {
            now += rng.choice([0, 1, 500, 4_000, 12_000]).unwrap();
            let (ended, commands) = match rng.u8(..4) {
                0 if !attempts.is_empty() => {
                    let index = rng.usize(..attempts.len());
                    let Attempt { command, first_reply_at, .. } = &mut attempts[index];
                    first_reply_at.get_or_insert(now);
                    let reply = LogRecord::reply(&command.correlation, b"{}".into());
                    (vec![command.saga.clone()], partition.apply(now, &reply))
                }
                0 | 1 => (
                    Vec::new(),
                    partition.apply(now, &LogRecord::start("s", &format!("{step}"), b"{}".into())),
                ),
                _ => {
                    let repeated = partition.apply(now, &LogRecord::tick());
                    let mut sagas = Vec::from_iter(repeated.iter().map(|command| command.saga.clone()));
                    let mut expected = find_timed_out(&attempts, now);
                    sagas.sort();
                    expected.sort();
                    assert_eq!(sagas, expected, "seed {seed}, step {step}");
                    (sagas, repeated)
                }
            };

            for attempt in &mut attempts {
                attempt.is_awaited &= !ended.contains(&attempt.command.saga);
            }
            let sent = |command| Attempt { command, sent_at: now, first_reply_at: None, is_awaited: true };
            attempts.extend(commands.into_iter().map(sent));
            if rng.u8(..20) == 0 {
                partition.machine = Machine::restore(&partition.machine.snapshot(200).concat()).unwrap();
            }
        }
    }
}

/// Appends the ticks that are due, as a node does. Returns their commands.
fn tick(partitions: &mut [Partition], now: u64) -> Vec<Command> {
    let mut commands = Vec::new();
    for number in 0..partitions.len() {
        if partitions[number].machine.due().is_some_and(|due| due <= now) {
            let others = partitions.iter().enumerate().filter(|(other, _)| *other != number);
            let tick = partitions[number].machine.next_tick(now, others.map(|(_, other)| &other.machine));
            commands.extend(partitions[number].apply(now, &tick));
        }
    }
    commands
}

#[test]
fn commands_behind_those_of_other_partitions_wait_until_the_service_dies() {
    let mut partitions = [(); 4].map(|()| Partition::new());
    let mut topic = VecDeque::new();
    // The first partition has the latest time, but its commands leave first.
    for (number, partition) in partitions.iter_mut().enumerate() {
        for saga in 0..250 {
            let start = LogRecord::start("s", &format!("{number}-{saga}"), b"{}".into());
            topic.extend(
                partition.apply(1_000 - number as u64, &start).into_iter().map(|command| (number, command)),
            );
        }
    }

    let mut now = 1_000;
    for (number, command) in topic.drain(..900) {
        now += 250;
        assert!(tick(&mut partitions, now).is_empty(), "at {now}");
        partitions[number].apply(now, &LogRecord::reply(&command.correlation, b"{}".into()));
        assert!(
            partitions.iter().all(|partition| partition.machine.count_overdue(now)["s"] == 0),
            "at {now}"
        );
    }
    let completed = Filter { state: Some(SagaState::Completed), ..Filter::default() };
    assert_eq!(partitions[3].machine.select(&completed, None, 0).0, 150);

    assert!(tick(&mut partitions, now + TIMEOUT_MS - 1).is_empty());
    assert_eq!(tick(&mut partitions, now + TIMEOUT_MS).len(), 100);
    let mut queues = BTreeMap::new();
    partitions.iter().for_each(|partition| partition.machine.add_queues(&mut queues));
    assert_eq!((queues["t"].commands, queues["t"].failing.as_ref().unwrap().count), (100, 100));
    assert_eq!(partitions[3].machine.count_overdue(now + 61_000)["s"], 100);
}

/// The partitions of `dibs.sagas`, and the partitions of a service's topic.
struct Shop {
    sagas: [Partition; 4],
    /// The commands that no consumer has fetched, each with the number of its saga's partition.
    topic: Vec<VecDeque<(usize, Command)>>,
    started: usize,
    rng: Rng,
}

impl Shop {
    fn new(seed: u64, partitions: usize) -> Shop {
        let sagas = [(); 4].map(|()| Partition::new());
        Shop { sagas, topic: vec![VecDeque::new(); partitions], started: 0, rng: Rng::with_seed(seed) }
    }

    /// Starts a saga, whose command goes to this partition of the topic.
    fn start(&mut self, now: u64, partition: usize) {
        let number = self.rng.usize(..self.sagas.len());
        let start = LogRecord::start("s", &self.started.to_string(), b"{}".into());
        self.started += 1;
        let commands = self.sagas[number].apply(now, &start);
        self.topic[partition].extend(commands.into_iter().map(|command| (number, command)));
    }

    fn reply(&mut self, now: u64, (number, command): (usize, Command)) {
        self.sagas[number].apply(now, &LogRecord::reply(&command.correlation, b"{}".into()));
    }

    fn restart(&mut self) {
        for Partition { machine, .. } in &mut self.sagas {
            *machine = Machine::restore(&machine.snapshot(10_000).concat()).unwrap();
        }
    }
}

/// Like Kafka's consumer, it handles all that it has fetched of one partition before the next.
struct Consumer {
    partitions: Vec<usize>,
    fetched: VecDeque<(usize, Command)>,
    /// Time for one command, in ms.
    pace: u64,
    /// Whether it fetches a partition again as soon as it has handled it, as clients before Kafka 4 do.
    prefetches: bool,
    /// The partition of each fetched command.
    origins: VecDeque<usize>,
    next_reply_at: u64,
}

impl Consumer {
    fn work(&mut self, now: u64, shop: &mut Shop) {
        if now < self.next_reply_at {
            return;
        }
        if let Some(command) = self.fetched.pop_front() {
            self.origins.pop_front();
            shop.reply(now, command);
        }

        let is_idle = self.fetched.is_empty();
        for &partition in &self.partitions {
            if is_idle || (self.prefetches && !self.origins.contains(&partition)) {
                self.fetched.extend(shop.topic[partition].drain(..));
                self.origins.resize(self.fetched.len(), partition);
            }
        }
        if !self.fetched.is_empty() {
            self.next_reply_at = now + self.pace;
        }
    }
}

#[test]
fn no_command_times_out_while_consumers_work_through_one_partition_after_the_other() {
    const COMMANDS: usize = 300;
    const STEP_MS: u64 = 250;

    for seed in dibs_cases::seeds(200) {
        let mut rng = Rng::with_seed(seed);
        let partitions = rng.usize(2..=6);
        let mut shop = Shop::new(seed, partitions);
        let count = rng.usize(1..=2);
        let consumer = |number| Consumer {
            partitions: (number..partitions).step_by(count).collect(),
            fetched: VecDeque::new(),
            pace: rng.choice([250, 1_000, 3_000, 8_000]).unwrap(),
            prefetches: rng.bool(),
            origins: VecDeque::new(),
            next_reply_at: rng.choice([0, 20_000]).unwrap(),
        };
        let mut consumers = Vec::from_iter((0..count).map(consumer));
        let starts_in_eight_steps = rng.choice([1, 4, 8, 32]).unwrap();

        let mut now = 0;
        while shop.started < COMMANDS || consumers.iter().any(|consumer| !consumer.fetched.is_empty()) {
            now += STEP_MS;
            for _ in 0..starts_in_eight_steps {
                if shop.started < COMMANDS && rng.u8(..8) == 0 {
                    shop.start(now, rng.usize(..partitions));
                }
            }
            consumers.iter_mut().for_each(|consumer| consumer.work(now, &mut shop));
            if rng.u16(..1_000) == 0 {
                shop.restart();
            }
            assert_eq!(tick(&mut shop.sagas, now), [], "seed {seed}, at {now}");
        }
    }
}

#[test]
fn a_lost_command_times_out_while_new_commands_get_their_replies() {
    // With a backlog, it waits for the earlier commands, and then as long as the later ones do.
    for (backlog, latest) in [(0, TIMEOUT_MS + 2_000), (200, TIMEOUT_MS + 102_000)] {
        let mut shop = Shop::new(1, 2);
        (0..backlog).for_each(|_| shop.start(0, 0));
        shop.start(0, 1);
        let (_, lost) = shop.topic[1].pop_front().unwrap();

        let mut now = 0;
        let repeated = loop {
            now += 250;
            assert!(now <= latest, "with a backlog of {backlog}");
            shop.start(now, 0);
            let next = shop.topic[0].pop_front().unwrap();
            shop.reply(now, next);
            let repeated = tick(&mut shop.sagas, now);
            if !repeated.is_empty() {
                break repeated;
            }
        };
        assert_eq!(Vec::from_iter(repeated.into_iter().map(|command| command.saga)), [lost.saga]);
    }
}

#[test]
fn a_tick_that_reaches_the_log_late_spares_a_command_that_has_become_due_meanwhile() {
    let mut shop = Shop::new(1, 2);
    shop.start(0, 0);
    shop.start(5_000, 1);
    let (number, _) = shop.topic[0].pop_front().unwrap();
    let later = shop.topic[1].pop_front().unwrap();
    shop.reply(25_000, later);

    let others = shop.sagas.iter().map(|partition| &partition.machine);
    let tick = shop.sagas[number].machine.next_tick(TIMEOUT_MS - 5, others);
    assert_eq!(shop.sagas[number].apply(TIMEOUT_MS + 5, &tick), []);
}
