//! Seeded histories in which Dibs and the shop act on the same rows. No unit is spent twice, Dibs makes no
//! row usable by itself, and every view and count agrees with the table.
//!
//! To add an action, write a method of [`History`], and list it in [`ACTIONS`]. The checks read the table and
//! the campaign, so they need no change. `SEED=17` runs one history, and `SEEDS=100` runs more.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::OptionalExtension;
use serde_json::{Value, json};

use super::{ID, Shop};

const STEPS: usize = 40;
/// Steps between two checks of the audit and the views, which need many requests.
const STEPS_PER_LOOK: usize = 8;
const DAY_MS: i64 = 86_400_000;

/// How a table records uses and cancellations. All but the settings are SQL.
struct Table {
    declarations: &'static str,
    columns: &'static str,
    use_it: &'static str,
    undo: &'static str,
    is_used: &'static str,
    is_cancelled: &'static str,
}

const TABLES: [Table; 5] = [
    // Its refund leaves the time of the use.
    Table {
        declarations: "",
        columns: "state = { issued = 'ISSUED', used = 'USED', cancelled = 'GONE' }\nused_at = 'redeemed_at'",
        use_it: "state = 'USED', used_at = unixepoch() * 1000",
        undo: "state = 'ISSUED'",
        is_used: "state = 'USED'",
        is_cancelled: "state = 'GONE'",
    },
    Table {
        declarations: "",
        columns: r#"state = { issued = "ISSUED", cancelled = "GONE" }"#,
        use_it: "state = 'USED'",
        undo: "state = 'ISSUED'",
        is_used: "state = 'USED'",
        is_cancelled: "state = 'GONE'",
    },
    Table {
        declarations: "checkout_reads_expiry = true",
        columns: "used = { issued = false }",
        use_it: "used = 1",
        undo: "used = 0",
        is_used: "used = 1",
        is_cancelled: "ends < unixepoch() * 1000",
    },
    Table {
        declarations: "checkout_in_shop = true",
        columns: "used_at = \"redeemed_at\"\ncancelled_at = \"cancelled_at\"",
        use_it: "used_at = unixepoch() * 1000",
        undo: "used_at = NULL",
        is_used: "used_at IS NOT NULL",
        is_cancelled: "cancelled_at IS NOT NULL",
    },
    // Its checkout calls Dibs, so it has no statements of its own.
    Table {
        declarations: "",
        columns: r#"state = { issued = "ISSUED", redeemed = "USED", cancelled = "GONE" }"#,
        use_it: "",
        undo: "",
        is_used: "state = 'USED'",
        is_cancelled: "state = 'GONE'",
    },
];

/// Acts on the coupon of a user.
type Action = fn(&mut History, &str);

/// Each action with its name and its weight.
const ACTIONS: &[(&str, usize, Action)] = &[
    ("claim", 8, History::claim),
    ("use", 3, History::use_in_shop),
    ("undo", 2, History::undo_in_shop),
    ("redeem", 3, History::redeem),
    ("unredeem", 2, History::unredeem),
    ("extend", 3, History::extend),
    ("delete", 2, History::delete),
    ("move", 1, History::move_to_friend),
    ("add a row", 1, History::add_row),
    ("add a second row", 1, History::add_second_row),
    ("rebuild", 2, History::rebuild),
    ("insert", 2, History::insert_lost_row),
    ("replace a lost row", 2, History::replace_lost_row),
    ("load", 4, History::load),
    ("save", 4, History::save),
    ("cancel", 6, History::cancel),
    ("grant", 1, History::grant),
    ("transfer", 3, History::transfer),
    ("extend the campaign", 2, History::extend_campaign),
    ("recall", 1, History::recall),
];

/// The actions in which a person asks for a row to become usable again.
const REVIVING_ACTIONS: [&str; 4] = ["undo", "unredeem", "insert", "replace a lost row"];

/// Selects the row that Dibs has written for a user, unless the shop has moved it.
const OWN_ROW: &str = "member = ? AND origin = 'dibs'";

struct History {
    shop: Shop,
    table: &'static Table,
    /// The steps so far, for the message of a failure.
    story: Vec<String>,
    /// The latest code of each winner. Everybody wins once.
    codes: BTreeMap<String, String>,
    /// The discounts that each winner has got and not given back.
    discounts: BTreeMap<String, u32>,
    /// The row that a checkout has loaded as unused: its user and version.
    loaded: Option<(String, i64)>,
    /// The expiries that the shop has set.
    extended: BTreeMap<String, i64>,
    /// The winners whose rows the shop has deleted or moved.
    deleted: BTreeSet<String>,
    /// Those of them whose coupons were neither used nor moved.
    lost: BTreeSet<String>,
    /// The new owner of each transferred coupon, by the old one.
    successors: BTreeMap<String, String>,
    valid_days: u32,
}

/// Creates triggers that list each row which becomes usable after it was used, cancelled or deleted.
fn watch_revivals(Table { is_used, is_cancelled, .. }: &Table) -> String {
    let is_usable = format!("id = NEW.id AND NOT ({is_used}) AND NOT ({is_cancelled})");
    let add_if_spent =
        "INSERT INTO revivals SELECT member FROM wallet WHERE member IN (SELECT member FROM spent)";
    format!(
        "CREATE TABLE spent (member TEXT); CREATE TABLE revivals (member TEXT);
         CREATE TRIGGER deletion AFTER DELETE ON wallet BEGIN INSERT INTO spent VALUES (OLD.member); END;
         CREATE TRIGGER insertion AFTER INSERT ON wallet WHEN NEW.origin = 'dibs' BEGIN {add_if_spent} AND {is_usable}; END;
         CREATE TRIGGER change AFTER UPDATE ON wallet BEGIN
             {add_if_spent} AND {is_usable};
             INSERT INTO spent SELECT OLD.member FROM wallet WHERE id = NEW.id AND (origin = 'moved' OR NOT ({is_usable}));
         END"
    )
}

impl History {
    fn new(table: &'static Table) -> History {
        let columns =
            format!("{}\nends = 'valid_until'\nturn = 'version'\nwon_at = 'claimed_at'", table.columns);
        let more_columns =
            format!("{ID} ends INT, turn INT NOT NULL, won_at INT, origin TEXT DEFAULT 'dibs',");
        let shop = Shop::open_declaring(&more_columns, table.declarations, &columns);
        shop.run(&watch_revivals(table));
        shop.create(&json!({ "id": "c", "stock": 4, "valid_days": 10 }));
        History {
            shop,
            table,
            story: Vec::new(),
            codes: BTreeMap::new(),
            discounts: BTreeMap::new(),
            loaded: None,
            extended: BTreeMap::new(),
            deleted: BTreeSet::new(),
            lost: BTreeSet::new(),
            successors: BTreeMap::new(),
            valid_days: 10,
        }
    }

    fn is_checkout_in_shop(&self) -> bool {
        !self.table.use_it.is_empty()
    }

    fn is_usable(&self) -> String {
        format!("NOT ({}) AND NOT ({})", self.table.is_used, self.table.is_cancelled)
    }

    /// Updates a row as the shop's application does. Returns whether it has met the condition.
    fn update(&self, user: &str, set: &str, condition: &str) -> bool {
        let statement = format!("UPDATE wallet SET {set}, turn = turn + 1 WHERE {OWN_ROW} AND {condition}");
        !set.is_empty() && self.shop.db().execute(&statement, [user]).unwrap() == 1
    }

    fn select(&self, user: &str, value: &str, condition: &str) -> Option<i64> {
        let query = format!("SELECT {value} FROM wallet WHERE {OWN_ROW} AND {condition}");
        self.shop.db().query_row(&query, [user], |row| row.get(0)).optional().unwrap()
    }

    fn post_to_coupon(&self, user: &str, action: &str, body: &Value) -> u16 {
        self.shop.api().post(&format!("/v1/coupons/{}/{action}", self.codes[user]), body).status
    }

    fn add_discount(&mut self, user: &str, is_given: bool) {
        *self.discounts.entry(user.into()).or_default() += u32::from(is_given);
    }

    fn claim(&mut self, _: &str) {
        let user = format!("user{}", self.story.len());
        let response = self.shop.api().claim("c", &user);
        self.codes.extend(response.json()["code"].as_str().map(|code| (user, code.to_owned())));
    }

    fn use_in_shop(&mut self, user: &str) {
        self.add_discount(user, self.update(user, self.table.use_it, &self.is_usable()));
    }

    fn undo_in_shop(&mut self, user: &str) {
        if self.update(user, self.table.undo, self.table.is_used) {
            self.discounts.remove(user);
        }
    }

    fn redeem(&mut self, user: &str) {
        self.add_discount(user, self.post_to_coupon(user, "redeem", &json!({ "by": "till" })) == 200);
    }

    fn unredeem(&mut self, user: &str) {
        if self.post_to_coupon(user, "unredeem", &Value::Null) == 200 {
            self.discounts.remove(user);
        }
    }

    fn extend(&mut self, user: &str) {
        // The added second keeps it from ever being the expiry of the campaign.
        if self.update(user, &format!("ends = ends + 100 * {DAY_MS} + 1000"), &self.is_usable()) {
            self.extended.insert(user.into(), self.select(user, "ends", "true").unwrap());
        }
    }

    fn delete(&mut self, user: &str) {
        if self.select(user, "1", &self.is_usable()).is_some() {
            self.lost.insert(user.into());
        }
        self.shop.db().execute(&format!("DELETE FROM wallet WHERE {OWN_ROW}"), [user]).unwrap();
        self.deleted.insert(user.into());
    }

    fn move_to_friend(&mut self, user: &str) {
        let friend = format!("member = 'friend{}', origin = 'moved'", self.story.len());
        if self.update(user, &friend, "true") {
            self.deleted.insert(user.into());
        }
    }

    /// Old issuing code gives a coupon of the campaign to somebody else.
    fn add_row(&mut self, _: &str) {
        self.add_second_row(&format!("stranger{}", self.story.len()));
    }

    fn add_second_row(&mut self, user: &str) {
        self.shop.run(&format!(
            "INSERT INTO wallet (member, sale, state, used, ends, turn, won_at, origin) \
             VALUES ('{user}', 'c', 'ISSUED', 0, 9e12, 0, 1, 'added')"
        ));
    }

    /// Each missing row is reported, until the operator leaves it out.
    fn rebuild(&mut self, _: &str) {
        self.shop.rebuild_ledger();
        let missing = self.count_deleted(|state| state != "cancelled");
        assert_eq!(self.shop.audit()["differences"], missing, "{} after {:?}", self.shop.audit(), self.story);
        assert_eq!(self.shop.dibs("status").0, i32::from(missing > 0), "{:?}", self.story);

        let left_out = self.shop.decide_missing_rows(&json!({"decision": "leave_out"})).expect_status(200);
        assert_eq!(left_out["rows"], missing, "{:?}", self.story);
    }

    fn insert_lost_row(&mut self, _: &str) {
        let Some(user) = self.lost.first().cloned() else { return };
        let body = json!({"decision": "insert", "only_rank": self.latest_win(&user)["rank"]});
        if self.shop.decide_missing_rows(&body).json()["rows"] == 1 {
            self.note_new_row(&user);
        }
    }

    fn replace_lost_row(&mut self, _: &str) {
        let Some(user) = self.lost.first().cloned() else { return };
        let win = self.latest_win(&user);
        let mut body = json!({"user": user, "grant_reason": "complaint", "replaces_rank": win["rank"]});
        assert_ne!(self.shop.api().post("/v1/campaigns/c/grants", &body).status, 200, "{:?}", self.story);

        body["old_coupon_is_gone"] = true.into();
        let response = self.shop.api().post("/v1/campaigns/c/grants", &body);
        let is_key_free = self
            .shop
            .number(&format!("SELECT count(*) FROM wallet WHERE member = '{user}' AND origin = 'added'"))
            == 0;
        let is_recalled = !self.shop.get("campaigns/c")["recall"].is_null();
        let is_possible = win["state"] == "won" && is_key_free && !is_recalled;
        assert_eq!(response.status == 200, is_possible, "{} after {:?}", response.text(), self.story);
        if is_possible {
            self.codes.insert(user.clone(), response.json()["coupon"]["code"].as_str().unwrap().to_owned());
            self.note_new_row(&user);
        }
    }

    fn note_new_row(&mut self, user: &str) {
        self.lost.remove(user);
        self.deleted.remove(user);
        self.extended.remove(user);
        self.loaded.take_if(|(loaded, _)| loaded == user);
    }

    /// The latest win of a user, as the log has it.
    fn latest_win(&self, user: &str) -> Value {
        self.shop.get(&format!("campaigns/c/claims/{user}"))
    }

    /// Counts the coupons without a row whose state in the log is meant.
    fn count_deleted(&self, is_meant: impl Fn(&str) -> bool) -> usize {
        self.deleted.iter().filter(|user| is_meant(self.latest_win(user)["state"].as_str().unwrap())).count()
    }

    fn load(&mut self, user: &str) {
        self.loaded = self.select(user, "turn", &self.is_usable()).map(|version| (user.into(), version));
    }

    /// Like Hibernate, it checks only the version.
    fn save(&mut self, _: &str) {
        if let Some((user, version)) = self.loaded.take() {
            self.add_discount(&user, self.update(&user, self.table.use_it, &format!("turn = {version}")));
        }
    }

    /// It prefers the coupon that a checkout has loaded.
    fn cancel(&mut self, user: &str) {
        let user = self.loaded.as_ref().map_or(user, |(loaded, _)| loaded);
        let state = self.state_in_table(user);
        let is_cancellable = matches!(state, Some("unused" | "cancelled"));
        let [foretold, status] =
            ["cancel?dry_run=true", "cancel"].map(|action| self.post_to_coupon(user, action, &Value::Null));
        assert_eq!(foretold, status, "{:?}", self.story);
        let owner =
            std::iter::successors(self.successors.get(user), |user| self.successors.get(*user)).last();
        if owner.is_some_and(|owner| {
            self.shop.get(&format!("campaigns/c/claims/{owner}"))["state"] != "cancelled"
        }) {
            assert_eq!(status, 409, "{:?}", self.story);
        } else {
            assert!(status == 200 || !is_cancellable, "{status} after {:?}", self.story);
            assert!(status == 409 || state != Some("unknown"), "a refunded unit returns: {:?}", self.story);
        }
    }

    fn grant(&mut self, _: &str) {
        let adds_unit = self.story.len().is_multiple_of(2);
        self.grant_to_new_user(json!({ "grant_reason": "complaint", "add_unit": adds_unit }));
    }

    /// It prefers the coupon that a checkout has loaded.
    fn transfer(&mut self, user: &str) {
        let user = self.loaded.as_ref().map_or(user, |(loaded, _)| loaded).to_owned();
        let rank = self.shop.get(&format!("campaigns/c/claims/{user}"))["rank"].take();
        let owner = self.grant_to_new_user(json!({ "grant_reason": "transfer", "replaces_rank": rank }));
        self.successors.extend(owner.map(|owner| (user, owner)));
    }

    /// Returns the user, if the grant has succeeded.
    fn grant_to_new_user(&mut self, mut body: Value) -> Option<String> {
        let user = format!("user{}", self.story.len());
        body["user"] = user.as_str().into();
        let [foretold, response] = ["grants?dry_run=true", "grants"]
            .map(|path| self.shop.api().post(&format!("/v1/campaigns/c/{path}"), &body));
        assert_eq!(foretold.status, response.status, "{:?}", self.story);
        self.codes.insert(user.clone(), response.json()["coupon"]["code"].as_str()?.to_owned());
        Some(user)
    }

    fn extend_campaign(&mut self, _: &str) {
        self.valid_days += 1;
        self.shop.api().post("/v1/campaigns/c/change", &json!({ "valid_days": self.valid_days }));
    }

    fn recall(&mut self, _: &str) {
        // A recall ends the claims, so an early one would leave little to test.
        if self.story.len() > STEPS / 2 {
            self.shop
                .api()
                .post("/v1/campaigns/c/recall", &json!({ "recall_reason": "Sorry" }))
                .expect_status(200);
            self.shop.api().advance(0);
            assert_eq!(self.usable_rows("origin = 'dibs'"), 0, "{:?}", self.story);

            let not_found = self.shop.get("campaigns/c")["recall"]["not_found"].as_i64().unwrap();
            assert_eq!(not_found as usize, self.count_deleted(|state| state == "won"), "{:?}", self.story);
            // Where Dibs redeems, the row of a redeemed coupon says nothing.
            let is_unreported =
                self.is_checkout_in_shop() && self.usable_rows("origin = 'moved'") > not_found;
            assert!(!is_unreported, "{:?}", self.story);
        }
    }

    fn usable_rows(&self, condition: &str) -> i64 {
        self.shop.number(&format!("SELECT count(*) FROM wallet WHERE {condition} AND {}", self.is_usable()))
    }

    /// The state of a winner by the table. `None` if the row is deleted.
    fn state_in_table(&self, user: &str) -> Option<&'static str> {
        let Table { is_used, is_cancelled, .. } = self.table;
        let index = self.select(
            user,
            &format!(
                "CASE WHEN {is_used} THEN 0 WHEN {is_cancelled} THEN 1 WHEN used_at > 0 THEN 2 ELSE 3 END"
            ),
            "true",
        )?;
        Some(["used", "cancelled", "unknown", "unused"][index as usize])
    }

    fn check_units(&self) {
        let spent: u32 = self.discounts.values().sum();
        let stock = self.shop.get("campaigns/c")["stock"].as_i64().unwrap();
        let of_dibs = if self.is_checkout_in_shop() { "origin <> 'added'" } else { "origin = 'dibs'" };
        assert!(
            self.discounts.values().all(|discounts| *discounts <= 1),
            "a coupon was spent twice: {:?}",
            self.story
        );
        assert!(
            i64::from(spent) + self.usable_rows(of_dibs) <= stock,
            "a unit is given out twice: {:?}",
            self.story
        );
        for (user, _) in self.discounts.iter().filter(|(_, discounts)| **discounts > 0) {
            assert!(
                self.state_in_table(user).is_none_or(|state| state == "used"),
                "{user}: {:?}",
                self.story
            );
            assert_ne!(
                self.shop.get(&format!("campaigns/c/claims/{user}"))["state"],
                "cancelled",
                "{:?}",
                self.story
            );
        }
    }

    /// `action` is the one that has just run.
    fn check_revivals(&self, action: &str) {
        if REVIVING_ACTIONS.contains(&action) {
            self.shop
                .run("DELETE FROM spent WHERE member IN (SELECT member FROM revivals); DELETE FROM revivals");
        }
        assert_eq!(
            self.shop.number("SELECT count(*) FROM revivals"),
            0,
            "a row is usable again: {:?}",
            self.story
        );
    }

    fn check_counts(&self) {
        let found = self.shop.number("SELECT count(*) FROM wallet WHERE origin = 'dibs'");
        let expected = json!({
            "campaign": "c",
            "coupons": found + self.count_deleted(|state| state != "cancelled") as i64,
            "rows_found": found,
            "other_rows": self.shop.number("SELECT count(*) FROM wallet WHERE origin <> 'dibs'"),
        });
        assert_eq!(self.shop.audit()["table_rows"], json!([expected]), "{:?}", self.story);
        assert_eq!(self.shop.get("campaigns/c/results")["table_rows"], expected, "{:?}", self.story);

        let changed = self.shop.number("SELECT count(*) FROM wallet WHERE origin = 'added' AND turn > 0");
        assert_eq!(changed, 0, "Dibs has changed a row of the shop: {:?}", self.story);
    }

    fn check_changes_of_shop(&self) {
        for (user, end) in &self.extended {
            let stored = self.select(user, "ends", &format!("NOT ({})", self.table.is_cancelled));
            assert!(
                stored.is_none_or(|stored| stored == *end),
                "the expiry of {user} is overwritten: {:?}",
                self.story
            );
        }
        for user in self.codes.keys() {
            assert_eq!(
                self.state_in_table(user).is_none(),
                self.deleted.contains(user),
                "{user}: {:?}",
                self.story
            );
        }
        let audit = self.shop.audit();
        assert_eq!(audit["named"], json!([]), "{:?}", self.story);
        assert!(
            audit["changed_in_shop"].as_u64()
                >= Some(self.count_deleted(|state| state != "cancelled") as u64),
            "{audit} after {:?}",
            self.story
        );
    }

    fn check_views(&self) {
        let (shop, story) = (&self.shop, &self.story);
        let (winners, listed) = (shop.get("campaigns/c/winners"), shop.get("campaigns/c/coupons"));
        let mut counts = BTreeMap::from(["used", "unused", "cancelled", "unknown"].map(|state| (state, 0)));
        for (winner, listed) in
            winners["winners"].as_array().unwrap().iter().zip(listed["coupons"].as_array().unwrap())
        {
            let user = winner["user"].as_str().unwrap();
            // The user has got a replacement for a lost row.
            if winner["code"] != self.codes[user] {
                *counts.get_mut("cancelled").unwrap() += 1;
                continue;
            }
            let state = match (
                self.state_in_table(user),
                shop.get(&format!("campaigns/c/claims/{user}"))["state"].as_str(),
            ) {
                (Some(state), _) => state,
                (None, Some("cancelled")) => "cancelled",
                (None, Some("redeemed")) => "used",
                (None, _) if self.is_checkout_in_shop() => "unknown",
                (None, _) => "unused",
            };
            *counts.get_mut(state).unwrap() += 1;
            assert_eq!(winner["state"], state, "{user}: {story:?}");
            let expected = match state {
                "used" => "redeemed",
                "cancelled" => "cancelled",
                _ => "won",
            };
            let looked_up = shop.get(&format!("coupons/{}", self.codes[user]));
            let (person, own) =
                (shop.get(&format!("people?find={user}")), shop.get(&format!("users/{user}/coupons")));
            let with_code = |wins: &Value| {
                wins.as_array().unwrap().iter().find(|win| win["code"] == winner["code"]).cloned()
            };
            for view in [
                listed,
                &looked_up,
                &with_code(&person["claims"]).unwrap(),
                &with_code(&own["coupons"]).unwrap(),
            ] {
                let shown = (view["state"].as_str().unwrap(), view["use_unknown"] == true);
                assert_eq!(shown, (expected, state == "unknown"), "{view} after {story:?}");
            }
            if state == "unused" && self.is_checkout_in_shop() {
                let end =
                    jiff::Timestamp::from_millisecond(self.select(user, "ends", "true").unwrap()).unwrap();
                assert_eq!(
                    [&winner["valid_until"], &looked_up["valid_until"]],
                    [&format!("{end:.3}"); 2],
                    "{story:?}"
                );
            }
        }
        let total = shop.get("campaigns/c/results")["total"].take();
        let granted =
            winners["winners"].as_array().unwrap().iter().filter(|winner| winner["grant_reason"].is_string());
        let granted = Some(granted.count() as u64);
        assert_eq!(
            [total["granted"].as_u64().or(Some(0)), shop.audit()["granted"].as_u64()],
            [granted; 2],
            "{story:?}"
        );
        for (state, count) in &counts {
            let matching = shop.get(&format!("campaigns/c/winners?state={state}"))["matching"].as_u64();
            assert_eq!(
                (total[state].as_u64().unwrap_or(0), matching),
                (*count, Some(*count)),
                "{state}: {story:?}"
            );
        }
        let recall =
            shop.api().post("/v1/campaigns/c/recall?dry_run=true", &json!({ "recall_reason": "Sorry" }));
        let refunded = self.usable_rows("origin = 'dibs' AND used_at > 0") as u64;
        assert_eq!(recall.expect_status(200)["trial"]["count"], counts["unused"] + refunded, "{story:?}");
    }
}

fn run_history(seed: u64) {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut history = History::new(&TABLES[seed as usize % TABLES.len()]);
    let weighted = Vec::from_iter(ACTIONS.iter().flat_map(|action| std::iter::repeat_n(action, action.1)));
    history.story.push(format!("seed {seed}"));
    history.claim("");
    history.shop.api().advance(0);
    for step in 1..=STEPS {
        let (name, _, act) = weighted[random.usize(..weighted.len())];
        let user = history.codes.keys().nth(random.usize(..history.codes.len())).unwrap().clone();
        history.story.push(format!("{name} {user}"));
        act(&mut history, &user);
        history.shop.api().advance(0);
        history.check_units();
        history.check_revivals(name);
        if step.is_multiple_of(STEPS_PER_LOOK) {
            history.check_changes_of_shop();
            history.check_counts();
            history.check_views();
        }
    }
}

#[test]
fn no_history_of_dibs_and_the_shop_spends_a_unit_twice_or_shows_what_the_table_contradicts() {
    dibs_cases::seeds(50).for_each(run_history);
}
