//! Runs a definition with `retries` through outages, replays, grants and a crash.
//!
//! Each purchase ends with one charge and one parcel, or with neither, or an operator is told. `SEED=7`
//! repeats one run.

use std::collections::BTreeMap;

use fastrand::Rng;
use serde_json::{Value, json};

use super::services::{Fault, Service, coupon_of, services, work_until_idle};
use crate::support::{
    commands::{run_json, stdout},
    saga_shop::{EVENTS, Shop, documented_definition, header, value},
    server::run_dibs,
};

const FULL_COUNT: u32 = 10;

/// The manual's definition, with steps that give up.
fn definition_with_retries() -> String {
    let with_retries = "retries = 3\ncompensate_retries = 10\nreply.success";
    documented_definition("saga.md").replace("\nreply.success", &format!("\n{with_retries}"))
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
        let named = run(&definition_with_retries(), seed);
        assert!(named.iter().all(|saga| saga["step"] == "coupon"), "{named:?}");
    }
}

#[test]
fn a_late_parcel_without_a_compensation_is_reported() {
    let definition = definition_with_retries();
    let (charge, ship) = definition.split_at(definition.find("name = \"ship\"").unwrap());
    let definition = charge.to_owned() + &ship.replace("\ncompensate", "\n#");
    for seed in dibs_cases::seeds(FULL_COUNT) {
        let mut unknown = run(&definition, seed);
        unknown.retain(|saga| saga["unknown_outcome"] == true);
        assert!(!unknown.is_empty());
        assert!(unknown.iter().all(|saga| saga["late_reply"]["reply"]["parcel"] == "P-1"), "{unknown:?}");
    }
}
