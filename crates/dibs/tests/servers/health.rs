//! Takes away what each background task depends on during an event, and restores it.

mod cases;
pub(crate) mod valve;

use std::{assert_matches, cell::Cell, collections::BTreeSet, sync::Mutex, thread};

use dibs_health::TaskKind;
use serde_json::{Value, json};

use crate::{
    nodes::{ready, wait_for_exact_ledger},
    support::{
        contract::Api,
        producer::Producer,
        server::{ADMIN_KEY, Server, run_dibs, wait_until},
    },
};

const STOCK: usize = 5;

/// Servers start one at a time. Dozens that create their tables at once would time out in the database.
static STARTING: Mutex<()> = Mutex::new(());

/// One way in which a task can fail.
struct Case {
    /// Flags of the server, separated by spaces.
    flags: String,
    /// Blocks the dependency if the flag is true, and otherwise provides it.
    block: Block,
    /// What `dibs status` must say about the task. Choose a message that lasts, because a slow test misses a
    /// brief one.
    cause: &'static str,
}

type Block = Box<dyn Fn(&Event, bool)>;

/// A server with the running campaign `c`.
struct Event {
    server: Server,
    kafka: Option<String>,
    /// Number of users who have claimed.
    users: Cell<usize>,
}

impl Event {
    fn start(case: &Case) -> Event {
        let flags = Vec::from_iter(case.flags.split_whitespace().chain(["--admin-key", ADMIN_KEY]));
        let turn = STARTING.lock();
        let mut server = Server::start(&flags);
        drop(turn);
        let kafka = flags.contains(&"--kafka-listen").then(|| server.kafka_address());
        let event = Event { server, kafka, users: Cell::new(0) };
        (case.block)(&event, false);
        event.create(&json!({"id": "c", "stock": STOCK}));
        assert_eq!(event.claim_for_next_user(), 201);
        event.server.wait_for_ledger();
        event.wait_until_healthy();
        event
    }

    fn api(&self) -> Api<'static> {
        Api::new(&self.server.address)
    }

    fn producer(&self) -> Producer {
        Producer::connect(self.kafka.as_ref().unwrap())
    }

    fn create(&self, campaign: &Value) {
        let mut campaign = campaign.clone();
        campaign["closes_at"] = "2099-01-01T00:00:00Z".into();
        let created = ready(&self.server).post("/v1/campaigns", &campaign);
        assert_matches!(created.status, 200 | 201, "{}", created.text());
    }

    fn claim(&self, campaign: &str, user: usize) -> u16 {
        self.api().post(&format!("/v1/campaigns/{campaign}/claims"), &json!({"user": user})).status
    }

    fn claim_for_next_user(&self) -> u16 {
        self.claim("c", self.users.replace(self.users.get() + 1))
    }

    /// Waits until the exit code and a line of `dibs status` fit.
    fn wait_for_status(&self, code: i32, parts: &[&str]) {
        let mut seen = BTreeSet::new();
        wait_until(&parts.join(", "), || {
            let output = run_dibs(&["status", "--url", &self.server.url(), "--admin-key", ADMIN_KEY]);
            let text = String::from_utf8(output.stdout).unwrap();
            let has_line = text.lines().any(|line| parts.iter().all(|part| line.contains(part)));
            if seen.insert(text.clone()) {
                println!("{}: {text}", thread::current().name().unwrap());
            }
            (output.status.code() == Some(code) && has_line).then_some(())
        });
    }

    /// Polls the metric, which is much cheaper than `dibs status`.
    fn wait_for_metric(&self, kind: TaskKind, value: u8) {
        let series = format!("dibs_task_failing{{task=\"{}\"}} {value}", kind.name());
        wait_until(&series, || self.api().get("/metrics").text().contains(&series).then_some(()));
    }

    fn wait_until_healthy(&self) {
        self.wait_for_status(0, &["Server   ready"]);
    }

    /// Blocks the dependency, and checks that the claims go on and that the failure is reported.
    fn disturb(&self, kind: TaskKind, case: &Case) {
        (case.block)(self, true);
        let is_on_claim_path = matches!(kind, TaskKind::Decider | TaskKind::Follower);
        assert_eq!(self.claim_for_next_user(), if is_on_claim_path { 503 } else { 201 });
        self.wait_for_metric(kind, 1);
        self.wait_for_status(1, &[&format!("(task {},", kind.name()), case.cause]);
        // With a full disk, a server still serves reads and rejections.
        assert_eq!(self.api().get("/readyz").status, if kind == TaskKind::Follower { 503 } else { 200 });
        if kind != TaskKind::Follower {
            let checks = self.api().get_as_admin("/v1/campaigns/c/checks");
            assert!(checks.text().contains(case.cause), "{}", checks.text());
        }
    }

    fn sell_out(&self) {
        let verdict =
            |user| wait_until("a verdict", || Some(self.claim("c", user)).filter(|status| *status != 503));
        assert_eq!((0..2 * STOCK).map(verdict).filter(|status| matches!(status, 200 | 201)).count(), STOCK);
        wait_for_exact_ledger(&self.server);
    }

    /// The exit code is 3 if the stop has reached its time limit.
    fn stop(mut self) {
        assert!(self.server.stop().success(), "{}", self.server.log());
    }
}

/// Runs a scenario with every case at once, because they mostly wait.
fn for_each_case(scenario: fn(TaskKind, &Case)) {
    thread::scope(|scope| {
        for &kind in TaskKind::ALL {
            assert!(!cases::of(kind).is_empty(), "{kind:?} has no case");
            for (number, case) in cases::of(kind).iter().enumerate() {
                let thread = thread::Builder::new().name(format!("{kind:?} {number}"));
                thread.spawn_scoped(scope, move || scenario(kind, &case())).unwrap();
            }
        }
    });
}

#[test]
fn every_task_reports_its_failure_and_recovers_without_a_restart() {
    for_each_case(|kind, case| {
        let event = Event::start(case);
        event.disturb(kind, case);
        (case.block)(&event, false);
        event.wait_for_metric(kind, 0);
        event.wait_until_healthy();
        event.sell_out();
        event.stop();
    });
}

#[test]
fn sigterm_stops_the_server_cleanly_during_every_failure() {
    for_each_case(|kind, case| {
        let event = Event::start(case);
        event.disturb(kind, case);
        event.stop();
    });
}
