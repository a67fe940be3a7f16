//! Sagas without `retries` wait for a broken service, do not flood it, and go on when it is back.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dibs_saga::{Command, EventKind, Filter, LogRecord, Machine, SagaState, TextPlace};

use crate::machine::log::{Log, machine};

const DEFINITION: &str = r#"
[saga.s]
step = [{ name = "ship", command = "t", compensate = "t" }]
[saga.both]
step = [{ name = "a", group = "g", command = "t" }, { name = "b", group = "g", command = "t", timeout = "7s" }]
"#;
const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
/// Commands that the service handles in a second.
const SPEED: usize = 200;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Service {
    Works,
    /// The commands wait in the topic.
    Down,
    Drops,
    Fails,
}

/// Four partitions of sagas, and one service. It always fails at the sagas whose ids begin with `bad`.
struct Shop {
    now: u64,
    partitions: Vec<(Log, Machine)>,
    topic: VecDeque<(usize, Command)>,
    /// The saga of each command, in their order.
    sent: Vec<String>,
}

impl Shop {
    fn new() -> Shop {
        let partition = |_| {
            let mut log = Log::default();
            let machine = machine(&mut log, DEFINITION);
            (log, machine)
        };
        let mut shop = Shop {
            now: 0,
            partitions: (0..4).map(partition).collect(),
            topic: VecDeque::new(),
            sent: Vec::new(),
        };
        shop.apply_to_all(&LogRecord::upgrade());
        shop
    }

    fn apply(&mut self, number: usize, record: &LogRecord) {
        let (log, machine) = &mut self.partitions[number];
        let mut commands = Vec::new();
        let offset = log.append(self.now, record);
        log.read(offset, 1, |record| machine.apply(record, Some(&mut commands)));
        log.delete(offset + 1);

        self.sent.extend(commands.iter().map(|command| command.saga.clone()));
        self.topic.extend(commands.into_iter().map(|command| (number, command)));
    }

    fn apply_to_all(&mut self, record: &LogRecord) {
        (0..self.partitions.len()).for_each(|number| self.apply(number, record));
    }

    fn start(&mut self, prefix: &str, count: usize) {
        for index in 0..count {
            self.apply(index % 4, &LogRecord::start("s", &format!("{prefix}{index}"), b"{}".into()));
        }
    }

    fn run(&mut self, ms: u64, service: Service) {
        for _ in 0..ms / SECOND {
            self.now += SECOND;
            self.serve(service);
            for number in 0..self.partitions.len() {
                while self.partitions[number].1.due().is_some_and(|due| due <= self.now) {
                    let others = self.partitions.iter().map(|(_, machine)| machine);
                    let tick = self.partitions[number].1.next_tick(self.now, others);
                    self.apply(number, &tick);
                }
            }
        }
    }

    fn serve(&mut self, service: Service) {
        let count = if service == Service::Down { 0 } else { SPEED.min(self.topic.len()) };
        for (number, command) in Vec::from_iter(self.topic.drain(..count)) {
            let fails = service == Service::Fails || command.saga.starts_with("bad");
            let reply =
                if fails { format!(r#"{{"error":"at {}"}}"#, command.correlation) } else { "{}".into() };
            if service != Service::Drops {
                self.apply(number, &LogRecord::reply(&command.correlation, reply.into()));
            }
        }
    }

    fn count(&self, state: SagaState) -> usize {
        let filter = Filter { state: Some(state), ..Filter::default() };
        self.partitions.iter().map(|(_, machine)| machine.select(&filter, None, 1).0).sum()
    }

    fn failing(&self) -> dibs_saga::Troubled {
        let mut queues = BTreeMap::new();
        self.partitions.iter().for_each(|(_, machine)| machine.add_queues(&mut queues));
        queues.remove("t").and_then(|queue| queue.failing).unwrap_or_default()
    }

    fn restart(&mut self) {
        for (_, machine) in &mut self.partitions {
            *machine = Machine::restore(&machine.snapshot(1 << 20).concat()).unwrap();
        }
    }
}

fn wait_through(outage: u64) {
    let sagas = dibs_cases::count(10_000) as usize;
    for service in [Service::Down, Service::Drops, Service::Fails] {
        let mut shop = Shop::new();
        shop.start("", sagas);
        shop.run(outage / 2, service);
        shop.restart();
        shop.run(outage / 2, service);
        assert_eq!((shop.count(SagaState::Retrying), shop.failing().count), (sagas, sagas), "{service:?}");

        assert!(shop.partitions.iter().all(|(_, machine)| machine.count_overdue(shop.now)["s"] == 0));

        let mut seconds = 0;
        while shop.count(SagaState::Completed) < sagas {
            assert!(shop.failing().count > 0 && seconds < 300, "{service:?} after {seconds} s");
            shop.run(SECOND, Service::Works);
            seconds += 1;
        }
        println!("{service:?}, {outage} ms: {} commands, and done after {seconds} s", shop.sent.len());
        assert_eq!(shop.failing().count, 0);
        assert!(shop.sent.len() <= 10 * sagas, "{service:?}: {} commands", shop.sent.len());
    }
}

#[test]
fn sagas_wait_through_three_minutes() {
    wait_through(3 * MINUTE);
}

#[test]
fn sagas_wait_through_eight_hours() {
    wait_through(8 * HOUR);
}

#[test]
fn probes_rotate_and_end_no_pause() {
    let mut shop = Shop::new();
    shop.start("", 400);
    shop.run(2 * HOUR, Service::Drops);
    shop.sent.clear();
    shop.run(20 * MINUTE, Service::Drops);
    assert_eq!((shop.sent.len(), BTreeSet::from_iter(&shop.sent).len()), (80, 80));

    shop.apply_to_all(&LogRecord::pause("t"));
    shop.sent.clear();
    shop.run(10 * HOUR, Service::Works);
    assert_eq!(shop.sent, [""; 0]);

    shop.apply_to_all(&LogRecord::resume("t"));
    shop.run(MINUTE, Service::Works);
    assert_eq!(shop.count(SagaState::Completed), 400);
}

#[test]
fn commands_that_never_succeed_hold_nobody_up_and_are_reported() {
    let mut shop = Shop::new();
    shop.start("bad", 100);
    shop.run(2 * HOUR, Service::Works);
    shop.start("healthy", 100);
    shop.run(SECOND, Service::Works);
    assert_eq!(shop.count(SagaState::Completed), 100);

    // After an outage, the probes are not spent on them either.
    shop.start("delayed", 4);
    shop.run(3 * MINUTE, Service::Fails);
    shop.run(2 * MINUTE, Service::Works);
    assert_eq!(shop.count(SagaState::Completed), 104);

    let failing = shop.failing();
    let first = &failing.first[0];
    assert_eq!((failing.count, &*first.step), (100, "ship"));
    assert!(first.error.starts_with(&format!("at {}/ship/execute/", first.saga)), "{first:?}");
}

#[test]
fn a_history_stays_bounded_and_its_strings_keep_their_places() {
    let places = |machine: &Machine| {
        let mut places = BTreeMap::new();
        machine.texts(&mut |TextPlace { number, .. }, text| drop(places.insert(number, text.to_vec())));
        places
    };

    let mut shop = Shop::new();
    shop.apply(0, &LogRecord::start("both", "x", b"{}".into()));
    let mut sizes = Vec::new();
    for service in [Service::Fails, Service::Drops].repeat(12) {
        shop.run(HOUR, service);
        sizes.push(shop.partitions[0].1.size());
    }
    assert!(sizes.iter().all(|size| *size < 1_000), "{sizes:?}");

    shop.run(HOUR, Service::Fails);
    let before = places(&shop.partitions[0].1);
    shop.run(3 * MINUTE, Service::Fails);
    let after = places(&shop.partitions[0].1);
    assert_ne!(before.len(), before.keys().filter(|number| after.contains_key(number)).count());
    assert!(before.iter().all(|(number, text)| after.get(number).is_none_or(|same| same == text)));

    let history = shop.partitions[0].1.history("x").unwrap();
    let shown = history.entries.iter().filter(|entry| entry.kind == EventKind::Sent).count();
    assert_eq!((shown, history.omitted_attempts as usize), (20, shop.sent.len() - 20));

    // The attempts keep their numbers, so their replies still count.
    shop.run(2 * MINUTE, Service::Works);
    assert_eq!(shop.count(SagaState::Completed), 1);
}
