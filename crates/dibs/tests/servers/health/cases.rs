//! What each background task depends on. A new kind of task does not compile without a case.

use std::{cell::Cell, fs, process::Child};

use dibs_health::TaskKind;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tempfile::NamedTempFile;

use super::{
    Case, Event,
    valve::{Fault, Valve},
};
use crate::{
    database_log::{Installation, SECRET},
    support::{
        broker::Kafka,
        endpoint::{Endpoint, OWN_BEACON, OWN_ROUND, Tls},
        producer::{Producer, message},
        server::{fixture, limit_file_size, wait_until},
    },
};

const BROKER: &str = "--kafka-listen 127.0.0.1:0";
const KEYS: &str = include_str!("../../data/jwks.json");

pub(super) fn of(kind: TaskKind) -> &'static [fn() -> Case] {
    match kind {
        TaskKind::Decider => &[full_disk],
        TaskKind::Follower => &[|| database("--log", Fault::Hang, "no response"), suspended_log_broker],
        TaskKind::Lease => &[|| missing_table("--log", "log_nodes")],
        TaskKind::Issuer => {
            &[|| missing_table("--ledger", "coupons"), || database("--ledger", Fault::Hang, "no progress")]
        }
        TaskKind::Intake => &[deleted_local_topic, deleted_kafka_topic],
        TaskKind::Relay => &[unreachable_webhook, suspended_event_broker],
        TaskKind::Sagas => &[deleted_start_topic, blocked_command_topic],
        TaskKind::Beacon => &[unreachable_beacon],
        TaskKind::JwtKeys => &[unreachable_identity_provider, emptied_key_file],
        TaskKind::Attempts => &[blocked_attempts_topic],
        TaskKind::Heartbeat => &[|| database("--ledger", Fault::Cut, "not available")],
        TaskKind::Clock => &[unwritable_time],
        TaskKind::Erasure => &[erasure_without_ledger],
    }
}

fn case(flags: impl Into<String>, cause: &'static str, block: impl Fn(&Event, bool) + 'static) -> Case {
    Case { flags: flags.into(), block: Box::new(block), cause }
}

impl Case {
    /// Adds a step that gives the blocked task some work.
    fn with_work(self, work: fn(&Event)) -> Case {
        case(self.flags, self.cause, move |event, is_blocked| {
            (self.block)(event, is_blocked);
            if is_blocked {
                work(event);
            }
        })
    }

    /// Adds a flag whose file has this content.
    fn with_file(self, flag: &str, content: &str) -> Case {
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, content).unwrap();
        case(
            format!("{} {flag} {}", self.flags, file.path().display()),
            self.cause,
            move |event, is_blocked| {
                let _kept = &file;
                (self.block)(event, is_blocked);
            },
        )
    }
}

fn postgres() -> Installation {
    Installation::new("DIBS_TEST_POSTGRES")
}

/// Starts a broker. Also returns the flags of a node that keeps its log there.
fn log_in_kafka() -> (Kafka, String) {
    let kafka = Kafka::start_with(&["group.initial.rebalance.delay.ms=0"]);
    let flags = format!("--log kafka://{} --secret {SECRET} --ledger {}", kafka.bootstrap, postgres().log);
    (kafka, flags)
}

fn suspend(process: &Child, is_suspended: bool) {
    kill_process(Pid::from_child(process), if is_suspended { Signal::STOP } else { Signal::CONT }).unwrap();
}

fn suspended_broker(kafka: Kafka, flags: String) -> Case {
    case(flags, "Kafka", move |_, is_blocked| suspend(kafka.process.as_ref().unwrap(), is_blocked))
}

fn behind_valve(flag: &str, url: &str, fault: Fault, cause: &'static str) -> Case {
    let valve = Valve::before(url);
    case(format!("{flag} {}", valve.url), cause, move |_, is_blocked| valve.set(is_blocked.then_some(fault)))
}

fn database(flag: &str, fault: Fault, cause: &'static str) -> Case {
    behind_valve(&format!("--secret {SECRET} {flag}"), &postgres().log, fault, cause)
}

fn full_disk() -> Case {
    case("", "File too large", |event, is_blocked| {
        limit_file_size(&event.server, if is_blocked { "0" } else { "unlimited" })
    })
}

fn suspended_log_broker() -> Case {
    let (kafka, flags) = log_in_kafka();
    suspended_broker(kafka, flags)
}

fn suspended_event_broker() -> Case {
    let kafka = Kafka::start_with(&[]);
    let flags = format!("--events kafka://{}/wins", kafka.bootstrap);
    suspended_broker(kafka, flags)
}

fn missing_table(flag: &str, table: &'static str) -> Case {
    let database = postgres();
    case(format!("--secret {SECRET} {flag} {}", database.log), "does not exist", move |_, is_blocked| {
        let (from, to) = if is_blocked { (table, "away") } else { ("away", table) };
        database.sql(&format!("ALTER TABLE IF EXISTS @{from} RENAME TO {to}"));
    })
}

fn deleted_local_topic() -> Case {
    deleted_intake_topic(BROKER.into(), Event::producer)
}

fn deleted_kafka_topic() -> Case {
    let (kafka, flags) = log_in_kafka();
    deleted_intake_topic(flags, move |_| Producer::connect(&kafka.bootstrap))
}

/// The first record of each new topic must win.
fn deleted_intake_topic(flags: String, connect: impl Fn(&Event) -> Producer + 'static) -> Case {
    let user = Cell::new(0);
    case(flags, "there is no topic requests", move |event, is_blocked| {
        let producer = connect(event);
        if is_blocked {
            return producer.delete_topic("requests");
        }
        event.create(&json!({"id": "fed", "stock": 9, "intake_topic": "requests"}));
        producer.create_topic("requests", 1);
        user.set(user.get() + 1);
        producer.send("requests", [message(user.get().to_string())]);
        let path = format!("/v1/campaigns/fed/claims/{}", user.get());
        wait_until("the request wins", || (event.api().get_as_admin(&path).status == 200).then_some(()));
    })
}

/// The failure lasts only if several events time out together. A single one is listed as a rejected event.
fn unreachable_webhook() -> Case {
    behind_valve("--events", &Endpoint::start(Tls::Off, &[]).url, Fault::Hang, "the target takes no events")
        .with_work(|event| ["x", "y", "z"].iter().for_each(|id| event.create(&json!({"id": id, "stock": 1}))))
        .with_file("--webhook-secret-file", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
}

fn saga(start: &str) -> String {
    format!(
        "[saga.bill]\nreply.success.field = 'ok'\n\
         start = {{ topic = '{start}', campaigns.field = 'campaign', grants = true, replacements = true }}\n\
         step = [{{ name = 'debit', command = 'wallet', compensate = false, timeout = '1h' }}]"
    )
}

fn deleted_start_topic() -> Case {
    let block = |event: &Event, is_blocked| match is_blocked {
        true => event.producer().delete_topic("orders"),
        false => event.producer().create_topic("orders", 1),
    };
    case(BROKER, "there is no topic orders", block).with_file("--sagas", &saga("orders"))
}

/// It also shows that the topic exists before the first saga.
fn blocked_command_topic() -> Case {
    case(BROKER, "MESSAGE_TOO_LARGE", |event, is_blocked| event.producer().block_topic("wallet", is_blocked))
        .with_file("--sagas", &saga("dibs.coupons"))
}

fn blocked_attempts_topic() -> Case {
    case(BROKER, "MESSAGE_TOO_LARGE", |event, is_blocked| {
        event.producer().block_topic("dibs.presses", is_blocked)
    })
}

fn unreachable_beacon() -> Case {
    let beacon = Endpoint::start(Tls::Off, &[("200 OK", OWN_ROUND); 8]);
    behind_valve("--beacon", &beacon.url, Fault::Cut, "waits for round 1000").with_work(|event| {
        let opens_at = "2023-08-23T15:59:03Z";
        event.create(&json!({"id": "lots", "stock": 1, "opens_at": opens_at, "draw_seconds": 10, "draw_beacon": OWN_BEACON}));
    })
}

fn unreachable_identity_provider() -> Case {
    let provider = Endpoint::start(Tls::Off, &[("200 OK", KEYS); 8]);
    behind_valve("--jwt-user-claim sub --jwt-key", &provider.url, Fault::Cut, "cannot fetch")
        .with_work(|event| event.server.send_sighup())
}

fn emptied_key_file() -> Case {
    let file = NamedTempFile::new().unwrap();
    fs::copy(fixture("jwks.json"), &file).unwrap();
    case(
        format!("--jwt-user-claim sub --jwt-key {}", file.path().display()),
        "former keys",
        move |_, is_blocked| {
            fs::write(&file, if is_blocked { "" } else { KEYS }).unwrap();
        },
    )
}

fn unwritable_time() -> Case {
    let block = |event: &Event, is_blocked| {
        let file = event.server.folder().join("last-seen");
        if is_blocked {
            wait_until("a directory replaces the file", || {
                fs::remove_file(&file).and_then(|()| fs::create_dir(&file)).ok()
            });
        } else if file.is_dir() {
            fs::remove_dir(&file).unwrap();
        }
    };
    case("", "cannot write last-seen", block).with_work(|event| {
        event.create(&json!({"id": "held", "stock": 1, "hold_seconds": 600}));
        assert_eq!(event.claim("held", 0), 201);
    })
}

fn erasure_without_ledger() -> Case {
    database("--erase-after-days 0 --ledger", Fault::Cut, "the ledger is not available").with_work(|event| {
        event.create(&json!({"id": "old", "stock": 1}));
        assert_eq!(event.claim("old", 99), 201);
        event.api().post("/v1/campaigns/old/close", &json!({})).expect_status(200);
    })
}
