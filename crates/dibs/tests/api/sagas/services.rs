//! The services of the manual's definition. They keep accounts, and have faults.

use std::collections::BTreeMap;

use dibs_client::{
    TopicPartition,
    batch::{BatchBuilder, Header},
};
use fastrand::Rng;
use serde_json::{Value, json};

use crate::support::saga_shop::{Shop, header, value};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Fault {
    /// The commands wait in the topic.
    Outage,
    /// The commands are dead-lettered, and replayed in another order.
    Bug,
    /// Each command gets an error.
    Errors,
    /// New keys are rejected.
    Rejection,
}

#[derive(Clone, Copy, PartialEq)]
enum Effect {
    Done,
    Refused,
    Undone,
}

/// A service that follows the rules of the manual.
#[derive(Default)]
pub(super) struct Service {
    pub(super) topic: &'static str,
    /// Replies to a command and to its compensation.
    successes: [Value; 2],
    /// Seconds that outlast the retries of a command, and also those of its compensation.
    pub(super) outages: [i64; 2],
    pub(super) fault: Option<Fault>,
    pub(super) next_offset: u64,
    failed_offsets: Vec<u64>,
    /// Coupon and effect of each key.
    accounts: BTreeMap<String, (String, Effect)>,
}

pub(super) fn coupon_of(event: &Value) -> String {
    format!("{} rank {}", event["campaign"], event["rank"])
}

impl Service {
    fn handle(&mut self, command: &Value) -> Value {
        if self.fault == Some(Fault::Errors) {
            return json!({"error": "the database is down"});
        }
        let first = if self.fault == Some(Fault::Rejection) { Effect::Refused } else { Effect::Done };
        let account = self.accounts.entry(command["key"].to_string());
        let (_, effect) = account.or_insert((coupon_of(&command["input"]), first));
        if command["direction"] == "compensate" {
            *effect = Effect::Undone;
            return self.successes[1].clone();
        }
        if *effect == Effect::Done { self.successes[0].clone() } else { json!({"refused": "not possible"}) }
    }

    /// Handles the new commands. Returns the number of replies.
    pub(super) fn consume(&mut self, shop: &Shop) -> usize {
        let mut replies = Vec::new();
        shop.read(self.topic, |_, record| {
            if record.offset < self.next_offset || self.fault == Some(Fault::Outage) {
                return;
            }
            self.next_offset = record.offset + 1;
            if self.fault == Some(Fault::Bug) {
                return self.failed_offsets.push(record.offset);
            }
            let reply = self.handle(&value(record)).to_string();
            let name = "kafka_correlationId";
            let headers = [Header { name, value: Some(header(record, name)) }];
            let mut batch = BatchBuilder::new();
            batch.push_at_with(record.timestamp, None, Some(reply.as_bytes()), &headers);
            let partition = i32::from_be_bytes(header(record, "kafka_replyPartition").try_into().unwrap());
            replies.push((TopicPartition::new("dibs.sagas", partition), batch.finish(record.timestamp)));
        });
        let count = replies.len();
        for (target, batch) in replies {
            shop.write(&target, batch);
        }
        count
    }

    pub(super) fn recover(&mut self, shop: &Shop, rng: &mut Rng) {
        self.fault = None;
        let (first, second): (Vec<_>, _) = self.failed_offsets.drain(..).partition(|_| rng.bool());
        for offsets in [first, second] {
            shop.replay(self.topic, |record| offsets.contains(&record.offset));
        }
    }

    pub(super) fn count_done(&self, coupon: &str) -> usize {
        self.accounts.values().filter(|(of, effect)| of == coupon && *effect == Effect::Done).count()
    }
}

pub(super) fn services() -> [Service; 2] {
    let service = |topic, successes, outages| Service { topic, successes, outages, ..Service::default() };
    [
        service("payments.commands", [json!({"status": "PAID"}), json!({"status": "REFUNDED"})], [130, 500]),
        service(
            "shipping.commands",
            [json!({"parcel": "P-1"}), json!({"recalled": true})],
            [30_000, 110_000],
        ),
    ]
}

pub(super) fn work_until_idle(shop: &Shop, services: &mut [Service; 2]) {
    loop {
        shop.settle();
        if services.each_mut().map(|service| service.consume(shop)) == [0, 0] {
            return;
        }
    }
}
