//! Seeded histories of a daily event that a file, the API and the editor change, before and after its
//! opening. Its definition is a plain merge of what they wrote, and its future is that of a new campaign.
//!
//! `SEED=17` runs one history, and `SEEDS=100` runs more.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    server::{ACCEPT_SHARED_STOCK, Server},
};

const STEPS: usize = 24;
const STORES: [&str; 2] = ["gangnam", "mapo"];
/// Before all daily times, between them, and after them.
const HOURS: [u32; 3] = [8, 13, 22];

/// A definition as its single values. `max.mapo` is one store in the first limit.
type Flat = BTreeMap<&'static str, Value>;

const NAMES: [&str; 18] = [
    "title",
    "zone",
    "rounds.daily",
    "rounds.days",
    "rounds.except",
    "rounds.weekdays",
    "rounds.open_seconds",
    "max.gangnam",
    "max.mapo",
    "per_day",
    "closes_at",
    "hold_seconds",
    "service_confirms",
    "cancel_until",
    "valid_days",
    "remind_days",
    "data.policy",
    "data.channel",
];
/// The settings that every history has.
const REQUIRED: [&str; 5] = ["zone", "rounds.daily", "rounds.days", "max.gangnam", "max.mapo"];

fn time(day: u32, hour: u32) -> String {
    format!("2060-03-{day:02}T{hour:02}:00:00.000Z")
}

fn random_value(random: &mut fastrand::Rng, name: &str) -> Value {
    let number = random.u32(1..=3);
    match name {
        "title" | "data.channel" => json!(format!("text {number}")),
        "zone" => json!(random.choice(["UTC", "Europe/Berlin"])),
        "rounds.daily" => json!(random.choice([&["10:00"][..], &["16:00"], &["11:00", "18:00"]])),
        "rounds.days" => json!(6 + number),
        "rounds.except" => json!([format!("2060-03-{:02}", 2 * number)]),
        "rounds.weekdays" => json!(["mon", "tue", "wed", "thu", "fri", "sat", "sun"][..3 + number as usize]),
        "rounds.open_seconds" | "hold_seconds" => json!(number * 1_800),
        "closes_at" | "cancel_until" => json!(time(4 + number, 12)),
        "service_confirms" => json!(random.bool()),
        _ => json!(number),
    }
}

/// Gives one value a new one, or removes it. Returns its name.
fn edit(random: &mut fastrand::Rng, flat: &mut Flat) -> &'static str {
    let name = NAMES[random.usize(..NAMES.len())];
    if !REQUIRED.contains(&name) && flat.contains_key(name) && random.u8(..3) == 0 {
        flat.remove(name);
    } else {
        flat.insert(name, random_value(random, name));
    }
    name
}

fn definition_of(flat: &Flat) -> Value {
    let mut definition = json!({"choices": {"store": STORES}, "rounds": {"from": "2060-03-01"},
        "limits": [{"per": ["round", "store"], "max": {}}]});
    for (name, value) in flat {
        match name.split_once('.') {
            Some(("max", store)) => definition["limits"][0]["max"][store] = value.clone(),
            Some((setting, field)) => definition[setting][field] = value.clone(),
            None if *name == "per_day" => {
                definition["limits"]
                    .as_array_mut()
                    .unwrap()
                    .push(json!({"per": ["user", "round"], "max": value}));
            }
            None => definition[name] = value.clone(),
        }
    }
    definition
}

fn holidays(flat: &Flat) -> Vec<Value> {
    flat.get("rounds.except").and_then(Value::as_array).cloned().unwrap_or_default()
}

/// What the campaign has after a file has changed from `previous`.
fn merge(previous: &Flat, file: &Flat, own: &Flat) -> Flat {
    let mut merged = Flat::new();
    for name in NAMES {
        let source = if file.get(name) == previous.get(name) { own } else { file };
        merged.extend(source.get(name).map(|value| (name, value.clone())));
    }

    // Each holiday is a value of its own.
    let [before, in_file, mut dates] = [previous, file, own].map(holidays);
    dates.retain(|date| in_file.contains(date) || !before.contains(date));
    let added =
        Vec::from_iter(in_file.into_iter().filter(|date| !before.contains(date) && !dates.contains(date)));
    dates.extend(added);
    merged.remove("rounds.except");
    merged.extend((!dates.is_empty()).then(|| ("rounds.except", dates.into())));
    merged
}

struct History {
    server: Server,
    random: fastrand::Rng,
    /// The file that was applied last.
    file: Flat,
    /// What has been written, by anybody.
    written: Flat,
    /// Counts the [`HOURS`] of all days.
    moment: usize,
    has_wins: bool,
    accepted_edits: usize,
}

impl History {
    fn start(seed: u64) -> History {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut file = Flat::from_iter(REQUIRED.map(|name| (name, random_value(&mut random, name))));
        for name in ["per_day", "hold_seconds", "valid_days"] {
            if random.bool() {
                file.insert(name, random_value(&mut random, name));
            }
        }

        let server = Server::start(&[ACCEPT_SHARED_STOCK, "--test-clock"]);
        let written = file.clone();
        let history =
            History { server, random, file, written, moment: 0, has_wins: false, accepted_edits: 0 };
        history.advance();
        assert!(history.post("/v1/apply", definition_of(&history.file)));
        history
    }

    fn api(&self) -> Api<'_> {
        Api::new(&self.server.address)
    }

    fn day(&self) -> u32 {
        (self.moment / HOURS.len()) as u32 + 1
    }

    fn advance(&self) {
        let to = time(self.day(), HOURS[self.moment % HOURS.len()]);
        self.api().post("/v1/clock/advance", &json!({"to": to})).expect_status(200);
    }

    /// Returns whether the write was accepted.
    fn post(&self, path: &str, mut body: Value) -> bool {
        let response = if path == "/v1/apply" {
            body["id"] = "e".into();
            self.api().post(path, &body)
        } else {
            self.api().post_with_revision(path, &body)
        };
        println!("moment {}: {path} {body}: {} {}", self.moment, response.status, response.json()["detail"]);
        response.status == 200
    }

    fn step(&mut self) {
        match self.random.u8(..8) {
            0 | 1 => {
                self.moment += 1;
                self.advance();
            }
            2 => self.claim(),
            3..6 => self.deploy(),
            _ => self.change(),
        }
    }

    fn claim(&mut self) {
        let claim = json!({"user": self.random.u32(..), "choice": {"store": self.random.choice(STORES)}});
        self.has_wins |= self.api().post("/v1/campaigns/e/claims", &claim).status == 201;
    }

    /// Applies the file, with up to two edits.
    fn deploy(&mut self) {
        let mut file = self.file.clone();
        for _ in 0..self.random.u8(..3) {
            edit(&mut self.random, &mut file);
        }

        let is_accepted = self.post("/v1/apply", definition_of(&file));
        assert!(is_accepted || file != self.file, "an unchanged file always passes");
        if is_accepted {
            self.written = merge(&self.file, &file, &self.written);
            self.file = file;
            self.accepted_edits += 1;
        }
    }

    /// Sends the settings that differ, and unsets the removed ones, as the editor does.
    fn change(&mut self) {
        let mut written = self.written.clone();
        edit(&mut self.random, &mut written);
        let [old, new] = [&self.written, &written].map(definition_of);

        let differing = new.as_object().unwrap().iter().filter(|(name, value)| old[name] != **value);
        let mut body = Value::from_iter(differing.map(|(name, value)| (name.clone(), value.clone())));
        body["unset"] = old.as_object().unwrap().keys().filter(|name| new[name].is_null()).cloned().collect();
        if self.post("/v1/campaigns/e/change", body) {
            self.written = written;
            self.accepted_edits += 1;
        }
    }

    fn check(&self) {
        let campaign = self.api().get("/v1/campaigns/e").expect_status(200);
        let mut definition = definition_of(&self.written);
        assert_eq!(campaign["definition"], definition);

        let repeated = self.api().post("/v1/campaigns/e/change?dry_run=true", &definition).expect_status(200);
        assert!(repeated["trial"]["changes"].as_array().is_none_or(Vec::is_empty), "{}", repeated["trial"]);

        definition["id"] = "twin".into();
        // A reminder rests while coupons do not expire, and a creation rejects it then.
        if campaign["remind_days"].is_null() && campaign["valid_days"].is_null() {
            definition.as_object_mut().unwrap().remove("remind_days");
        }
        let twin = self.api().post("/v1/campaigns?dry_run=true", &definition).expect_status(200);
        assert_eq!(self.future_of(&campaign), self.future_of(&twin));
    }

    /// The settings that decide what happens from tomorrow on.
    fn future_of(&self, campaign: &Value) -> Value {
        let tomorrow = time(self.day() + 1, 0);
        let starts = campaign["rounds"]["at"].as_array().unwrap();
        let coming = (1..).zip(starts).filter(|(_, start)| start.as_str().unwrap() > tomorrow.as_str());
        let rounds = coming.map(|(round, start)| {
            let maxes = campaign["limits"]
                .as_array()
                .unwrap()
                .iter()
                .map(|limit| STORES.map(|store| max_of(&limit["max"], round, store)));
            json!([start, Value::from_iter(maxes.map(Value::from))])
        });

        let mut future = json!({"rounds": Value::from_iter(rounds)});
        for field in ["open_seconds", "midnight_zone"] {
            future[field] = campaign["rounds"][field].clone();
        }
        let always = [
            "closes_at",
            "hold_seconds",
            "service_confirms",
            "service_cancels",
            "valid_days",
            "remind_days",
            "data",
        ];
        // The first win freezes them.
        let until_wins = ["valid_zone", "per_user_limit", "claim_again_after_cancel", "opens_at"];
        for field in always.into_iter().chain(until_wins.into_iter().filter(|_| !self.has_wins)) {
            future[field] = campaign[field].clone();
        }
        future
    }
}

fn max_of(max: &Value, round: u32, store: &str) -> u64 {
    if let Some(number) = max.as_u64() {
        return number;
    }
    let name = if max["by"] == "round" { round.to_string() } else { store.to_owned() };
    max_of(max.get(name).unwrap_or(&max["*"]), round, store)
}

#[test]
fn the_definition_is_what_was_written_and_the_future_is_that_of_a_new_campaign() {
    let mut edits_after_wins = 0;
    for seed in dibs_cases::seeds(200) {
        println!("SEED={seed}");
        let mut history = History::start(seed);
        for _ in 0..STEPS {
            let accepted = history.accepted_edits;
            history.step();
            history.check();
            edits_after_wins += usize::from(history.has_wins && history.accepted_edits > accepted);
        }
    }
    assert!(edits_after_wins > 0);
}
