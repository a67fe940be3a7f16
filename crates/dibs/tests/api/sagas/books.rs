//! Keeps a shop's books through seeded histories. They mix outages, rejections, crashes, and every write that
//! ends or replaces a win, at every moment of its saga.
//!
//! In the end, each customer has the goods and one charge, or neither, or a finding names her order. `SEED=7`
//! repeats one history.

use std::collections::BTreeMap;

use fastrand::Rng;
use serde_json::{Value, json};

use super::services::{Fault, Service, coupon_of, services, work_until_idle};
use crate::support::{
    saga_shop::{EVENTS, Shop, documented_definition, header, value},
    staff::grant,
};

const FULL_COUNT: u32 = 20;
const STEPS: usize = 120;
const OUTCOMES: &str = "orders.outcomes";
const DAY: i64 = 86_400;

struct History {
    rng: Rng,
    shop: Shop,
    has_table: bool,
    services: [Service; 2],
    /// The campaign that is on sale.
    campaign: String,
    /// Campaign, user and response of each win.
    wins: Vec<(String, String, Value)>,
}

impl History {
    fn open_campaign(&mut self) {
        self.campaign = format!("sale-{}", self.rng.u32(..));
        let mut campaign = json!({"id": self.campaign, "stock": 1_000, "data": {"saga": "fulfil"}});
        match self.rng.u8(..3) {
            0 => campaign["hold_seconds"] = 600.into(),
            1 => {
                campaign["valid_until"] = self.shop.api.time_in(DAY / 2).into();
                campaign["unused_coupons"] = "return".into();
            }
            _ => {}
        }
        self.shop.api.post("/v1/campaigns", &campaign).expect_status(201);
    }

    fn buy(&mut self) {
        let user = format!("u{}", self.rng.u32(..));
        let won = self.shop.api.claim(&self.campaign, &user);
        if won.status != 201 {
            return self.open_campaign();
        }
        let mut win = won.json();
        if win["state"] == "held" {
            let path = format!("/v1/campaigns/{}/claims/{user}/confirm", self.campaign);
            win = self.shop.api.post(&path, &json!({"order": user, "rank": win["rank"]})).expect_status(200);
        }
        self.wins.push((self.campaign.clone(), user, win));
    }

    /// Ends, replaces or uses one of the latest wins. The write may be rejected, such as for a used coupon.
    fn change_win(&mut self) {
        let Some((campaign, user, win)) = self.rng.choice(self.wins.iter().rev().take(6)).cloned() else {
            return;
        };
        let api = &self.shop.api;
        let code = win["code"].as_str().unwrap();

        let response = match self.rng.u8(..12) {
            0..3 => {
                api.post(&format!("/v1/campaigns/{campaign}/claims/{user}/cancel"), &json!({"order": user}))
            }
            3..6 => api.post(&format!("/v1/coupons/{code}/cancel"), &json!({})),
            6..9 => {
                let owner = if self.rng.bool() { user } else { format!("friend-of-{user}") };
                let granted = grant(api, &campaign, &owner, &json!({"replaces_rank": win["rank"]}));
                if granted.status == 200 {
                    self.wins.push((campaign, owner, granted.json()["coupon"].take()));
                }
                granted
            }
            9 => {
                api.post(&format!("/v1/campaigns/{campaign}/recall"), &json!({"recall_reason": "a mistake"}))
            }
            _ if self.has_table => {
                let checkout = "UPDATE wallet SET state = 'USED' WHERE code = ? AND state = 'ISSUED'";
                self.shop.database().execute(checkout, [code]).unwrap();
                return;
            }
            _ => api.post(&format!("/v1/coupons/{code}/redeem"), &json!({"by": "till"})),
        };
        assert!([200, 409, 410].contains(&response.status), "{}", response.text());
    }

    fn step(mut self, definition: &str) -> History {
        let service = self.rng.usize(..2);
        match self.rng.u8(..40) {
            0..10 => self.buy(),
            10..17 => self.change_win(),
            17..30 => drop(self.services[service].consume(&self.shop)),
            30..33 => {
                let faults = [Fault::Outage, Fault::Bug, Fault::Errors, Fault::Rejection];
                self.services[service].fault = self.rng.choice(faults);
            }
            33..36 => self.services[service].recover(&self.shop, &mut self.rng),
            36..39 => self.shop.api.advance(self.rng.choice([40, 203, DAY / 3]).unwrap()),
            _ => self.shop = self.shop.crash_and_restart(definition),
        }
        // Otherwise the next write meets events, commands and withdrawals that are under way.
        if self.rng.bool() {
            self.shop.settle();
        }
        self
    }

    fn finish(&mut self) {
        for service in &mut self.services {
            service.recover(&self.shop, &mut self.rng);
        }
        // A command that is lost needs its timeout and a probe.
        for seconds in [7_300, 300, 300] {
            work_until_idle(&self.shop, &mut self.services);
            self.shop.api.advance(seconds);
        }
        work_until_idle(&self.shop, &mut self.services);
    }

    /// For each purchase, the type of the event that has ended it or its last replacement, if any.
    fn read_purchases(&self) -> BTreeMap<String, Option<String>> {
        let mut purchase_of = BTreeMap::new();
        let mut ends = BTreeMap::new();
        let mut events = Vec::new();
        self.shop.read(EVENTS, |_, record| events.push((header(record, "ce_type").to_vec(), value(record))));

        for (kind, event) in events {
            let coupon = coupon_of(&event);
            if kind == b"issued" {
                let replaced =
                    coupon_of(&json!({"campaign": event["campaign"], "rank": event["replaces_rank"]}));
                let purchase = purchase_of.get(&replaced).unwrap_or(&coupon).clone();
                ends.entry(purchase.clone()).or_default();
                purchase_of.insert(coupon, purchase);
            } else if kind == b"cancelled" && event["cancelled_by"] != "grant" {
                ends.insert(purchase_of[&coupon].clone(), event["cancelled_by"].as_str().map(str::to_owned));
            }
        }
        ends
    }

    fn check_books(&self) {
        let outcomes = self.shop.values(OUTCOMES);
        let last_outcomes =
            BTreeMap::from_iter(outcomes.iter().map(|event| (coupon_of(&event["input"]), event)));
        assert!(outcomes.iter().all(|event| event["cause"]["type"] != "retries"));

        let sagas = self.shop.api.get("/v1/sagas?limit=1000").expect_status(200);
        assert_eq!(sagas["matching"], last_outcomes.len());
        let findings =
            self.shop.api.get("/v1/health?findings=true").expect_status(200)["findings"].to_string();
        assert!(!findings.contains("saga_timeouts"), "{findings}");

        for (purchase, cancelled_by) in self.read_purchases() {
            let counts = self.services.each_ref().map(|service| service.count_done(&purchase));
            let Some(outcome) = last_outcomes.get(&purchase) else {
                // It has ended, or was replaced, before its saga could start.
                assert!(cancelled_by.is_some() || findings.contains("dibs.ReplacedCoupon"), "{purchase}");
                assert_eq!(counts, [0, 0], "{purchase}");
                continue;
            };

            let saga = self.shop.api.get(&format!("/v1/sagas/{}", outcome["id"].as_str().unwrap())).json();
            assert_eq!(saga["state"], outcome["state"], "{saga}");
            let is_right = match (saga["state"].as_str().unwrap(), cancelled_by.as_deref()) {
                ("completed", None | Some("expiry")) => counts == [1, 1],
                ("compensated", Some(_)) => counts == [0, 0] && outcome["cause"]["type"].is_string(),
                ("needs_attention", _) => counts <= [1, 1] && findings.contains("stuck_sagas"),
                _ => false,
            };
            assert!(is_right, "{purchase}, cancelled by {cancelled_by:?}, has {counts:?}: {saga}");
        }
    }
}

#[test]
fn each_customer_has_the_goods_and_one_charge_or_neither_or_a_finding() {
    let definition = documented_definition("saga.md");
    for seed in dibs_cases::seeds(FULL_COUNT) {
        println!("SEED={seed}");
        let has_table = seed % 2 == 0;
        let mut history = History {
            rng: Rng::with_seed(seed),
            shop: if has_table { Shop::start_with_table(&definition) } else { Shop::start(&definition) },
            has_table,
            services: services(),
            campaign: String::new(),
            wins: Vec::new(),
        };
        history.open_campaign();
        history = (0..STEPS).fold(history, |history, _| history.step(&definition));
        history.finish();
        history.check_books();
    }
}
