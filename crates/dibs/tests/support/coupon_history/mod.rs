//! Seeded random histories of changes, claims and time. What Dibs shows about a coupon must hold after each
//! of them.

mod checks;
mod settings;

use std::collections::{BTreeMap, BTreeSet};

use dibs_api::Time;
use dibs_model::{Setting, Timestamp};
use fastrand::Rng;
use serde_json::{Value, json};

use super::{
    contract::{Api, OPENAPI},
    server::{Server, wait_until},
};

/// Campaigns of one history. They share its waits.
const CAMPAIGNS: usize = 8;
const USERS: usize = 8;
/// Each phase ends with one tick of the clock.
const PHASES: usize = 4;
const STEPS_PER_PHASE: usize = 90;

/// How time passes.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Clock {
    /// A tick is half a day of a test clock.
    Test,
    /// A tick is a second. Nodes take their time from the database, so they have no test clock.
    Real,
}

pub(crate) struct History {
    nodes: Vec<Api<'static>>,
    clock: Clock,
    random: Rng,
    /// The first code that Dibs has shown for each campaign and rank.
    codes: BTreeMap<(String, u64), String>,
    /// The settings that were changed, and the states in which wins were seen.
    reached: BTreeSet<String>,
}

fn campaigns() -> impl Iterator<Item = String> {
    (0..CAMPAIGNS).map(|number| format!("c{number}"))
}

fn time(value: &Value) -> Option<Timestamp> {
    Some(Time::parse(value.as_str()?).unwrap())
}

/// All routes that read, apart from the endless stream of events.
fn read_routes() -> impl Iterator<Item = &'static str> {
    let paths = OPENAPI["paths"].as_object().unwrap().iter();
    paths
        .filter(|(path, item)| item["get"].is_object() && !path.ends_with("/events"))
        .map(|(path, _)| &**path)
}

fn fill_route(route: &str, id: &str, user: &str, code: &str) -> String {
    let path =
        route.replace("{id}", id).replace("{user}", user).replace("{code}", code).replace(['{', '}'], "");
    if path.ends_with("/presses") || path.ends_with("/people") { format!("{path}?user={user}") } else { path }
}

impl History {
    /// Runs and checks one history, and returns what it has reached. `start_from_log` starts a server that
    /// has only the log.
    pub(crate) fn run(
        seed: u64,
        nodes: &[&Server],
        clock: Clock,
        start_from_log: impl FnOnce() -> Server,
    ) -> BTreeSet<String> {
        println!("SEED={seed}");
        let mut history = History {
            nodes: nodes.iter().map(|node| Api::new(&node.address)).collect(),
            clock,
            random: Rng::with_seed(seed),
            codes: BTreeMap::new(),
            reached: BTreeSet::new(),
        };
        campaigns().for_each(|id| history.create(&id));
        for _ in 0..PHASES {
            history.read_every_route();
            history.change_every_setting();
            (0..STEPS_PER_PHASE).for_each(|_| history.step());
            history.advance(1);
        }
        // No validity begins or ends during the checks.
        history.advance(settings::NEAR_TICKS);
        history.check_same_responses(&start_from_log());
        history.check_redemptions();
        history.reached
    }

    fn any_node(&mut self) -> &Api<'static> {
        &self.nodes[self.random.usize(..self.nodes.len())]
    }

    fn any_campaign(&mut self) -> String {
        campaigns().nth(self.random.usize(..CAMPAIGNS)).unwrap()
    }

    fn any_user(&mut self) -> String {
        format!("u{}", self.random.usize(..USERS))
    }

    fn any_code(&mut self) -> String {
        self.random.choice(self.codes.values()).map_or("0000-0000-0000", |code| code).to_owned()
    }

    fn now(&self) -> Timestamp {
        time(&self.nodes[0].get("/v1/clock").expect_status(200)["now"]).unwrap()
    }

    fn seconds(&self, ticks: u32) -> u32 {
        ticks * if self.clock == Clock::Test { 43_200 } else { 1 }
    }

    /// Returns whether Dibs has accepted the request.
    fn post(&mut self, path: &str, body: &Value) -> bool {
        let response = self.any_node().post(path, body);
        println!("{path} {body}: {}", response.status);
        assert!(response.status < 500, "{}", response.text());
        self.note_win(&response.json());
        response.status < 300
    }

    fn note_win(&mut self, win: &Value) {
        let (Some(id), Some(rank)) = (win["campaign"].as_str(), win["rank"].as_u64()) else { return };
        self.reached.extend(win["state"].as_str().map(String::from));
        if let Some(code) = win["code"].as_str() {
            let first = self.codes.entry((id.into(), rank)).or_insert(code.into());
            assert_eq!(first, code, "the code of rank {rank} of {id} has changed");
        }
    }

    fn create(&mut self, id: &str) {
        let codes = String::from_iter((0..40).map(|_| format!("P{:016X}\n", self.random.u64(..))));
        self.any_node()
            .call("POST", &format!("/v1/campaigns/{id}/codes?keep=outer_row"), &[], codes.as_bytes())
            .expect_status(200);
        loop {
            let definition = self.random_definition(id);
            if self.post("/v1/campaigns", &definition) {
                return;
            }
        }
    }

    fn read_every_route(&mut self) {
        read_routes().for_each(|route| self.read(route));
    }

    fn read(&mut self, route: &str) {
        let path = fill_route(route, &self.any_campaign(), &self.any_user(), &self.any_code());
        self.any_node().get(&path);
    }

    /// Offers each setting to the campaigns, until one accepts it.
    fn change_every_setting(&mut self) {
        for setting in Setting::ALL {
            let mut ids = Vec::from_iter(campaigns());
            self.random.shuffle(&mut ids);
            for id in ids {
                let change = json!({ setting.name(): self.random_value(*setting) });
                if self.post(&format!("/v1/campaigns/{id}/change"), &change) {
                    self.reached.insert(setting.name().into());
                    break;
                }
            }
        }
    }

    fn step(&mut self) {
        let (id, user) = (self.any_campaign(), self.any_user());
        let campaign = format!("/v1/campaigns/{id}");
        let claim = format!("{campaign}/claims/{user}");
        let (path, body) = match self.random.u32(..20) {
            0..8 => {
                let mut body = json!({ "user": user, "facts": { "grade": "gold" } });
                if self.any_node().get(&campaign).expect_status(200)["choices"].is_object() {
                    body["choice"] = json!({ "item": self.random.choice(["mug", "bag"]) });
                }
                (format!("{campaign}/claims"), body)
            }
            8..11 => (format!("{claim}/confirm"), json!({ "order": 1 })),
            11..13 => (format!("{claim}/extend"), json!({ "hold_seconds": 20 * 86_400 })),
            13..15 => (format!("{claim}/cancel"), json!({ "order": self.random.bool().then_some(1) })),
            15 => (format!("/v1/coupons/{}/redeem", self.any_code()), json!({ "by": "pos" })),
            16 => (format!("{campaign}/publish"), json!({})),
            17 if self.any_node().call("DELETE", &campaign, &[], b"").status == 200 => {
                return self.create(&id);
            }
            _ => {
                let route = self.random.choice(Vec::from_iter(read_routes())).unwrap();
                return self.read(route);
            }
        };
        self.post(&path, &body);
    }

    fn advance(&mut self, ticks: u32) {
        let target = self.now().plus_seconds(self.seconds(ticks));
        match self.clock {
            Clock::Test => assert!(self.post("/v1/clock/advance", &json!({ "to": Time(target) }))),
            Clock::Real => wait_until("the tick has passed", || (self.now() > target).then_some(())),
        }
        self.check_reservations(target);
    }
}
