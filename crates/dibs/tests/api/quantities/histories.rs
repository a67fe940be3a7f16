//! Seeded histories of daily events with stores. All views have the same numbers, each change does what its
//! dry run showed, and `left` is the number of customers who then win.
//!
//! `SEED=17` runs one history, and `SEEDS=100` runs more.

use serde_json::{Value, json};

use super::{Event, daily, time};

const STEPS: usize = 30;
const STORES: [&str; 3] = ["a", "b", "c"];
/// Before a round, after its opening, and after the opening of a late store.
const HOURS: [u64; 3] = [9, 12, 18];
const MOST_DAYS: u64 = 8;

/// The keys of nested limits, and of one pair that overlaps.
const LIMITS: [&[&[&str]]; 8] = [
    &[&["round", "store"]],
    &[&["round"]],
    &[&["round"], &["round", "store"]],
    &[&["store"], &["round", "store"]],
    &[&["pair"], &["round"], &["round", "store"]],
    &[&["pair", "store"]],
    &[],
    OVERLAPPING,
];
const OVERLAPPING: &[&[&str]] = &[&["round"], &["store"]];

struct History {
    event: Event,
    random: fastrand::Rng,
    keys: &'static [&'static [&'static str]],
    /// The definition that the shop applies.
    file: Value,
    /// Counts the [`HOURS`] of all days.
    moment: u64,
    users: u64,
    unused_codes: Vec<String>,
    won: u64,
    used: u64,
    accepted_writes: usize,
    changed_rows: usize,
}

fn random_limits(random: &mut fastrand::Rng, keys: &[&[&str]]) -> Value {
    keys.iter().map(|per| json!({"per": per, "max": random.u64(1..=8 / per.len() as u64)})).collect()
}

fn random_rounds(random: &mut fastrand::Rng) -> Value {
    let mut rounds = daily(random.u64(4..=MOST_DAYS));
    rounds["periods"] = json!({"pair": 2});
    rounds
}

impl History {
    fn start(seed: u64) -> History {
        let mut random = fastrand::Rng::with_seed(seed);
        let keys = LIMITS[seed as usize % LIMITS.len()];
        let mut file = json!({"id": "e", "stock": random.u64(8..60), "rounds": random_rounds(&mut random),
            "choices": {"store": STORES}, "limits": random_limits(&mut random, keys),
            "valid_for_round": true, "unused_coupons": "return"});
        if random.u8(..3) == 0 {
            file["choice_times"] =
                json!({"store": {"c": {"opens_at": time(2, 15), "closes_at": time(4, 20)}}});
        }

        let event = Event::create(file.clone());
        History {
            event,
            random,
            keys,
            file,
            moment: 0,
            users: 0,
            unused_codes: Vec::new(),
            won: 0,
            used: 0,
            accepted_writes: 0,
            changed_rows: 0,
        }
    }

    fn day(&self) -> u64 {
        self.moment / 3 + 1
    }

    fn step(&mut self) {
        let store = STORES[self.random.usize(..STORES.len())];
        let round = self.day() + self.random.u64(..3);
        let parts =
            [json!({"store": store}), json!({"round": round}), json!({"store": store, "round": round})];
        let per = &parts[self.random.usize(..parts.len())];
        let units = self.random.u64(1..4);
        let stock = self.random.u64(8..60);

        match self.random.u8(..28) {
            0..6 => _ = self.claim(store),
            6..11 => self.wait(),
            11 => self.redeem(),
            12 => self.cancel(),
            13 => self.grant(store),
            14 | 15 => _ = self.write("restock", &json!({"units": units, "per": per})),
            16 => _ = self.write("reduce", &json!({"units": units, "per": per})),
            17 => _ = self.write("parts/close", &json!({"per": per})),
            18 => _ = self.write("change", &json!({"stock": stock})),
            19 => {
                let limits = random_limits(&mut self.random, self.keys);
                self.write("change", &json!({"limits": limits}));
            }
            20 => {
                let rounds = random_rounds(&mut self.random);
                self.write("change", &json!({"rounds": rounds}));
            }
            21 => self.apply(stock.into()),
            22..26 => self.change_row(store),
            _ => self.apply(self.file["stock"].clone()),
        }
    }

    fn wait(&mut self) {
        self.moment += 1;
        let hour = HOURS[self.moment as usize % HOURS.len()];
        self.event.advance_to(self.day(), hour);
    }

    fn new_user(&mut self) -> String {
        self.users += 1;
        format!("u{}", self.users)
    }

    fn claim(&mut self, store: &str) -> bool {
        let user = self.new_user();
        let response = self.event.claim(&user, store).json();
        self.keep_coupon(&response)
    }

    fn grant(&mut self, store: &str) {
        let grant = json!({"user": self.new_user(), "choice": {"store": store}, "grant_reason": "complaint",
            "add_unit": self.random.bool()});
        let response = self.event.post("grants", &grant).json();
        self.keep_coupon(&response["coupon"]);
    }

    fn keep_coupon(&mut self, coupon: &Value) -> bool {
        let Some(code) = coupon["code"].as_str() else { return false };
        self.unused_codes.push(code.into());
        self.won += 1;
        true
    }

    fn redeem(&mut self) {
        self.used += u64::from(self.send_latest_coupon("redeem", &json!({"by": "pos"})));
    }

    fn cancel(&mut self) {
        self.won -= u64::from(self.send_latest_coupon("cancel", &json!({"cancel_reason": "abuse"})));
    }

    /// Returns false if there is no coupon, or if it has expired.
    fn send_latest_coupon(&mut self, action: &str, body: &Value) -> bool {
        let Some(code) = self.unused_codes.pop() else { return false };
        self.event.api().post(&format!("/v1/coupons/{code}/{action}"), body).status == 200
    }

    fn apply(&mut self, stock: Value) {
        let expected =
            if stock == self.file["stock"] { self.event.get("")["stock"].take() } else { stock.clone() };
        let mut file = self.file.clone();
        file["stock"] = stock;

        if self.write("apply", &file) {
            assert_eq!(self.event.get("")["stock"], expected);
            self.file = file;
        }
    }

    /// Gives a random row a new quantity. No other row of its table moves, and `apply` leaves it.
    fn change_row(&mut self, store: &str) {
        let queries = [format!("value={store}"), String::new(), "rows=values".into()];
        let query = &queries[self.random.usize(..queries.len())];
        let before = self.event.table(query);
        let rows = before["rows"].as_array().unwrap();
        let index = self.random.usize(..rows.len());
        let row = &rows[index];

        let keys = [("round", &row["round"]), ("store", &row["value"])];
        let per = Value::from_iter(
            keys.into_iter().filter(|(_, value)| !value.is_null()).map(|(key, value)| (key, value.clone())),
        );
        let quantity = self.random.u64(..6).saturating_sub(1);
        let stock = self.event.get("")["stock"].take();
        let is_accepted = self.write("quantity", &json!({"quantity": quantity, "per": per}));

        let taken = row["won"].as_u64().unwrap();
        if !is_accepted {
            // A row cannot fall below its wins, or rise above the sum of its parts.
            let is_divided_store = row["round"].is_null() && self.keys.iter().any(|per| per.len() > 1);
            let has_parts = row["value"].is_null() || is_divided_store;
            let may_exceed_parts = has_parts && quantity > row["quantity"].as_u64().unwrap_or(0);
            return assert!(row["can_change"] == false || quantity < taken || may_exceed_parts, "{row}");
        }

        let mut expected = quantities_of(&before);
        expected[index] = quantity.into();
        assert_eq!(quantities_of(&self.event.table(query)), expected);
        assert_eq!(self.event.get("")["stock"], stock, "no row moves the stock");

        if self.is_as_in_file() {
            self.apply(self.file["stock"].clone());
            assert_eq!(quantities_of(&self.event.table(query)), expected, "after apply");
        }
        self.changed_rows += 1;
    }

    /// Whether `apply` would undo no change of the limits or the rounds.
    fn is_as_in_file(&self) -> bool {
        self.event.post("apply?dry_run=true", &self.file).json()["result"] == "unchanged"
    }

    /// Sends a dry run and then the write, and compares them. Returns whether the write was accepted.
    fn write(&mut self, action: &str, body: &Value) -> bool {
        println!("day {}: {action} {body}", self.day());
        let of_store = body["per"]["store"].as_str().map_or(String::new(), |store| format!("value={store}"));
        let queries = [&of_store, "rows=values"];

        let before = queries.map(|query| self.event.table(query));
        let dry_run = self.event.post(&format!("{action}?dry_run=true"), body);
        let response = self.event.post(action, body);
        let after = queries.map(|query| self.event.table(query));
        assert_eq!(dry_run.status, response.status);

        if let Some(preview) = dry_run.json().get("preview") {
            assert_eq!(preview["rounds"], changed_rows(&before[0], &after[0]));
            assert_eq!(preview["values"], changed_rows(&before[1], &after[1]));
            assert_eq!(preview["total"], json!({"before": before[1]["total"], "after": after[1]["total"]}));
            assert_eq!(preview["adjusted"], self.event.get("")["adjusted"]);
            self.accepted_writes += 1;
        } else {
            assert_eq!(before, after);
        }
        response.status == 200
    }

    fn check_views(&self) {
        let counts = self.event.get("")["counts"].take();
        assert_eq!((&counts["won"], &counts["used"]), (&json!(self.won), &json!(self.used)));

        let live = self.event.get("/live");
        assert_eq!(live["campaign"]["counts"], counts);
        assert_eq!(self.event.api().get("/v1/overview").json()["campaigns"][0]["counts"], counts);

        let tables = ["", "rows=values"].map(|query| self.event.table(query));
        for table in &tables {
            for (field, count) in counts.as_object().unwrap() {
                assert_eq!(table["total"][field], *count, "{field}");
            }
            let rows = table["rows"].as_array().unwrap();
            assert_eq!(rows.iter().map(|row| row["won"].as_u64().unwrap()).sum::<u64>(), self.won);
        }
        if let Some(round) = live["latest_round"]["round"].as_u64() {
            assert_eq!(live["latest_round"], tables[0]["rows"][round as usize - 1]);
        }
    }

    /// Lets customers win all they can. Every coupon is used, so that none comes back.
    fn check_left(&mut self) {
        while !self.unused_codes.is_empty() {
            self.redeem();
        }
        let counts = self.event.get("")["counts"].take();
        let won_before = self.won;

        while self.day() <= MOST_DAYS {
            for store in STORES {
                while self.claim(store) {
                    self.redeem();
                }
            }
            self.wait();
        }

        let winners = self.won - won_before;
        if counts["left_is_bound"] == true {
            assert!(
                self.keys == OVERLAPPING && winners <= counts["left"].as_u64().unwrap(),
                "{winners}: {counts}"
            );
        } else {
            assert_eq!(counts["left"], winners);
        }
    }
}

fn quantities_of(table: &Value) -> Vec<Value> {
    table["rows"].as_array().unwrap().iter().map(|row| row["quantity"].clone()).collect()
}

fn changed_rows(before: &Value, after: &Value) -> Value {
    let mut changes = Vec::new();
    for index in (0..MOST_DAYS as usize).filter(|index| before["rows"][index] != after["rows"][index]) {
        let sides = [("before", &before["rows"][index]), ("after", &after["rows"][index])];
        let present = sides.into_iter().filter(|(_, row)| !row.is_null());
        changes.push(Value::from_iter(present.map(|(side, row)| (side, row.clone()))));
    }
    changes.into()
}

#[test]
fn views_dry_runs_and_later_winners_agree() {
    let mut accepted_writes = 0;
    let mut changed_rows = 0;
    for seed in dibs_cases::seeds(160) {
        println!("SEED={seed}");
        let mut history = History::start(seed);
        // Few histories would stay before the opening long enough.
        for store in STORES {
            if history.random.u8(..6) == 0 {
                history.grant(store);
            }
            history.change_row(store);
        }
        for _ in 0..STEPS {
            history.step();
            history.check_views();
        }
        history.check_left();
        history.check_views();
        accepted_writes += history.accepted_writes;
        changed_rows += history.changed_rows;
    }
    assert!(accepted_writes > 0 && changed_rows > 0);
}
