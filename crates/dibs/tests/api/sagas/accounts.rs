//! Runs the manual's definition with services that keep accounts, through outages, replays, grants and a
//! crash.
//!
//! Each purchase ends with one charge and one parcel, or with neither, or an operator is told. `SEED=7`
//! repeats one run.

use std::collections::BTreeMap;

use dibs_client::{
    TopicPartition,
    batch::{BatchBuilder, Header},
};
use fastrand::Rng;
use serde_json::{Value, json};

use crate::support::{
    commands::{run_json, stdout},
    saga_shop::{EVENTS, Shop, documented_definition, header, value},
    server::run_dibs,
};

const FULL_COUNT: u32 = 10;

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    /// The commands wait in the topic.
    Outage,
    /// The commands are dead-lettered, and replayed in another order.
    Bug,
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
struct Service {
    topic: &'static str,
    /// Replies to a command and to its compensation.
    successes: [Value; 2],
    /// Seconds that outlast the retries of a command, and also those of its compensation.
    outages: [i64; 2],
    fault: Option<Fault>,
    next_offset: u64,
    failed_offsets: Vec<u64>,
    /// Coupon and effect of each key.
    accounts: BTreeMap<String, (String, Effect)>,
}

fn coupon_of(event: &Value) -> String {
    format!("{} rank {}", event["campaign"], event["rank"])
}

impl Service {
    fn handle(&mut self, command: &Value) -> Value {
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
    fn consume(&mut self, shop: &Shop) -> usize {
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

    fn recover(&mut self, shop: &Shop, rng: &mut Rng) {
        self.fault = None;
        let (first, second): (Vec<_>, _) = self.failed_offsets.drain(..).partition(|_| rng.bool());
        for offsets in [first, second] {
            shop.replay(self.topic, |record| offsets.contains(&record.offset));
        }
    }

    fn count_done(&self, coupon: &str) -> usize {
        self.accounts.values().filter(|(of, effect)| of == coupon && *effect == Effect::Done).count()
    }
}

fn services() -> [Service; 2] {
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

fn work_until_idle(shop: &Shop, services: &mut [Service; 2]) {
    loop {
        shop.settle();
        if services.each_mut().map(|service| service.consume(shop)) == [0, 0] {
            return;
        }
    }
}

/// Sells one campaign without a fault, and one during each fault of each service. Returns the sagas that need
/// attention.
fn run(definition: &str, seed: u64) -> Vec<Value> {
    println!("SEED={seed}");
    let mut rng = Rng::with_seed(seed);
    let mut shop = Shop::start(definition);
    let mut services = services();
    shop.sell("mug", &["kim", "lee"]);
    work_until_idle(&shop, &mut services);
    shop.replace("mug");
    shop.grant("mug");
    shop.give_away("free");

    let mut faults =
        [Fault::Outage, Fault::Bug, Fault::Rejection].map(|fault| [(0, fault), (1, fault)]).concat();
    rng.shuffle(&mut faults);
    let crash = rng.usize(..faults.len());
    for (round, (service, fault)) in faults.into_iter().enumerate() {
        // Longer than the default of `keep`.
        shop.api.advance(4_000);
        services[service].fault = Some(fault);
        let campaign = format!("sale-{round}");
        shop.sell(&campaign, &["kim", "lee"]);
        shop.api.claim(&campaign, "next").expect_status(202);
        match rng.u8(..3) {
            0 => shop.replace(&campaign),
            1 => shop.grant(&campaign),
            _ => {}
        }
        if round == crash {
            services[0].consume(&shop);
            shop = shop.crash_and_restart(definition);
            services.iter_mut().for_each(|service| service.next_offset = 0);
        }
        // Each copy is replayed only once, so this repeats every event once per round.
        shop.replay(EVENTS, |record| header(record, "ce_type") == b"issued");
        work_until_idle(&shop, &mut services);
        let outage = rng.choice(services[service].outages).unwrap();
        pass_time(&shop, &mut services, outage);
        services[service].recover(&shop, &mut rng);
        work_until_idle(&shop, &mut services);
    }
    let named = named_sagas(&shop);
    check_accounts(&shop, &services, &named);
    named
}

/// Moves the clock. A healthy service cannot reply meanwhile, so its commands are held instead of timing out.
fn pass_time(shop: &Shop, services: &mut [Service; 2], seconds: i64) {
    let topic = services.iter().find(|service| service.fault.is_none()).unwrap().topic;
    for (action, seconds) in [("pause", seconds), ("resume", 5)] {
        shop.api.post("/v1/sagas", &json!({"action": action, "topic": topic})).expect_status(200);
        shop.api.advance(seconds);
    }
    work_until_idle(shop, services);
}

/// The sagas that `dibs status` leads an operator to.
fn named_sagas(shop: &Shop) -> Vec<Value> {
    let url = shop.server.url();
    let status = run_dibs(&["status", "--url", &url]);
    assert!(!stdout(&status).contains("dibs.ReplacedCoupon"), "{status:?}");
    if status.status.code() != Some(1) || !stdout(&status).contains("saga") {
        return Vec::new();
    }
    let page = run_json(&["saga", "list", "--state", "needs_attention", "--json", "--url", &url]);
    let ids = page["sagas"].as_array().unwrap().iter().map(|saga| saga["id"].as_str().unwrap());
    assert!(ids.clone().take(10).all(|id| stdout(&status).contains(id)), "{status:?}");
    assert!(!stdout(&status).contains(r#"{"parcel""#), "a late reply is raw JSON: {status:?}");
    ids.map(|id| shop.api.get(&format!("/v1/sagas/{id}")).expect_status(200)).collect()
}

fn check_accounts(shop: &Shop, services: &[Service; 2], named: &[Value]) {
    let mut issued = BTreeMap::new();
    let mut given_up = Vec::new();
    shop.read(EVENTS, |_, record| {
        let event = value(record);
        if header(record, "ce_type") == b"issued" {
            issued.insert(coupon_of(&event), event);
        } else if event["cancelled_by"] == "saga" {
            given_up.push(coupon_of(&event));
        }
    });
    assert!(!given_up.is_empty());
    for (coupon, event) in issued {
        let is_purchase = event["campaign"] != "free" && event["grant_reason"].is_null();
        let counts = services.each_ref().map(|service| service.count_done(&coupon));
        if is_purchase && named.iter().any(|saga| coupon_of(&saga["input"]) == coupon) {
            assert!(counts.iter().all(|count| *count <= 1), "charges and parcels of {coupon}: {counts:?}");
        } else {
            let expected = usize::from(is_purchase && !given_up.contains(&coupon));
            assert_eq!(counts, [expected; 2], "charges and parcels of {coupon}");
        }
    }
}

#[test]
fn each_purchase_has_one_charge_and_one_parcel_or_neither_or_is_reported() {
    for seed in dibs_cases::seeds(FULL_COUNT) {
        // Only the cancellation of a replaced coupon needs an operator.
        let named = run(&documented_definition("saga.md"), seed);
        assert!(named.iter().all(|saga| saga["step"] == "coupon"), "{named:?}");
    }
}

#[test]
fn a_late_parcel_without_a_compensation_is_reported() {
    let definition = documented_definition("saga.md");
    let (charge, ship) = definition.split_at(definition.find("name = \"ship\"").unwrap());
    let definition = charge.to_owned() + &ship.replace("\ncompensate", "\n#");
    for seed in dibs_cases::seeds(FULL_COUNT) {
        let mut unknown = run(&definition, seed);
        unknown.retain(|saga| saga["unknown_outcome"] == true);
        assert!(!unknown.is_empty());
        assert!(unknown.iter().all(|saga| saga["late_reply"]["reply"]["parcel"] == "P-1"), "{unknown:?}");
    }
}
