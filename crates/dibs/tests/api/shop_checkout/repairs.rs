//! Seeded histories in which the table rejects rows for a while, time passes, and the campaign changes. The
//! table never has more coupons than the stock, and each row has the expiry that its owner sees.
//!
//! `SEED=17` runs one history, and `SEEDS=100` runs more.

use std::assert_matches;

use dibs_api::Time;
use dibs_model::{Setting, Timestamp, campaign::Changes};
use serde_json::{Value, json};

use super::{ID, Shop};

const STEPS: usize = 30;
const HOUR: i64 = 3_600;
/// 2090-01-01, in seconds.
const OPENING: i64 = 3_786_912_000;

/// The mappings of the status. `GONE` is a cancelled row.
const STATUSES: [&str; 3] = [
    "state = { issued = 'ISSUED', used = 'USED', expired = 'EXPIRED' }",
    "state = { issued = 'ISSUED', used = 'USED', expired = 'EXPIRED', cancelled = 'GONE' }",
    "state = { issued = 'ISSUED', redeemed = 'USED', expired = 'EXPIRED', cancelled = 'GONE' }",
];

/// The ways in which a campaign gives its coupons an expiry.
const EXPIRIES: [Setting; 4] =
    [Setting::Rounds, Setting::ValidDays, Setting::ValidUntil, Setting::ChoiceTimes];

type Action = fn(&mut History);

/// Each action with its name and its weight.
const ACTIONS: &[(&str, usize, Action)] = &[
    ("claim", 8, History::claim),
    ("cancel", 5, History::cancel),
    ("use", 1, History::use_coupon),
    ("reject rows", 3, |history| history.shop.reject_rows()),
    ("repair", 1, |history| history.shop.repair()),
    ("wait", 2, History::wait),
    ("mark expired rows", 2, History::mark_expired_rows),
    ("extend", 3, |history| history.change(history.expiry)),
    ("change all settings", 1, History::change_all),
    ("rebuild", 1, |history| history.shop.rebuild_ledger()),
];

fn hours_after_opening(hours: i64) -> Time {
    Time(Timestamp((OPENING + hours * HOUR) * 1_000))
}

/// A value of a setting that grows with `step`. `None` if the first win fixes the setting.
fn value_of(setting: Setting, step: i64) -> Option<Value> {
    Some(match setting {
        Setting::Rounds => {
            json!({"every_seconds": 48 * HOUR, "count": 40, "open_seconds": (12 + step) * HOUR})
        }
        Setting::ValidDays | Setting::RemindDays | Setting::PerUserLimit | Setting::MaxQuantity => {
            json!(1 + step)
        }
        Setting::ValidUntil => json!(hours_after_opening(24 + 12 * step)),
        Setting::ChoiceTimes => json!({"store": {"a": {"valid_until": hours_after_opening(24 + 12 * step)}}}),
        Setting::ClosesAt | Setting::CancelUntil => json!(hours_after_opening(9_000 + step)),
        Setting::Stock => json!(3 + step / 15),
        Setting::Choices => json!({"store": ["a", format!("b{step}")]}),
        Setting::Limits => json!([{"per": ["store"], "max": 100 + step}]),
        Setting::MaxRedemptions | Setting::HoldSeconds | Setting::OfferSeconds | Setting::Waitlist => {
            json!(0)
        }
        Setting::Title | Setting::Note => json!(format!("Step {step}")),
        Setting::Labels => json!([format!("step-{step}")]),
        Setting::Data => json!({"policy": 1, "added": true}),
        Setting::Zone => json!("Asia/Seoul"),
        Setting::StoreChoice => json!("store"),
        Setting::ClaimAgainAfterCancel | Setting::ServiceCancels | Setting::ServiceConfirms => {
            json!(step % 2 == 0)
        }
        // The users claim for themselves, and the status would report their rejections.
        Setting::CustomersClaim => json!(true),
        Setting::Require | Setting::PacePerMinute => Value::Null,
        fixed => {
            let info = fixed.info();
            assert_matches!(
                info.changes,
                Changes::UntilFirstWin | Changes::UntilFirstClaim,
                "add {}",
                info.name
            );
            return None;
        }
    })
}

struct History {
    shop: Shop,
    random: fastrand::Rng,
    /// The setting that gives the coupons their expiry.
    expiry: Setting,
    /// The steps so far, for the message of a failure.
    story: Vec<String>,
    /// The user and the code of each win.
    wins: Vec<(String, String)>,
}

impl History {
    fn new(seed: u64) -> History {
        let status = STATUSES[seed as usize % STATUSES.len()];
        let expiry = EXPIRIES[seed as usize % EXPIRIES.len()];
        let mut random = fastrand::Rng::with_seed(seed);
        let shop = Shop::open_with(&format!("{ID} ends INT,"), &format!("{status}\nends = 'valid_until'"));

        let mut campaign = json!({
            "id": "c", "stock": 3, "opens_at": hours_after_opening(0), "choices": {"store": ["a"]}, "data": {"policy": 1},
            "customers_claim": true,
            "valid_for_round": expiry == Setting::Rounds, "unused_coupons": if random.bool() { "keep" } else { "forfeit" },
        });
        campaign[expiry.name()] = value_of(expiry, 0).unwrap();
        shop.create(&campaign);
        shop.api().post("/v1/clock/advance", &json!({ "to": hours_after_opening(1) })).expect_status(200);
        History { shop, random, expiry, story: vec![format!("seed {seed}")], wins: Vec::new() }
    }

    /// Prefers the latest win, whose row is the most likely to wait.
    fn pick_win(&mut self) -> (String, String) {
        let last = self.wins.len() - 1;
        let index = if self.random.bool() { last } else { self.random.usize(..=last) };
        self.wins[index].clone()
    }

    fn claim(&mut self) {
        let user = format!("user{}", self.story.len());
        let body = br#"{"choice":{"store":"a"}}"#;
        let response = self.shop.api().call("POST", "/v1/campaigns/c/claims", &[("x-user", &user)], body);
        if let Some(code) = response.json()["code"].as_str() {
            self.wins.push((user, code.to_owned()));
        }
    }

    fn cancel(&mut self) {
        let (_, code) = self.pick_win();
        let status = self.shop.api().post(&format!("/v1/coupons/{code}/cancel"), &Value::Null).status;
        assert_matches!(status, 200 | 409, "{status} after {:?}", self.story);
    }

    fn use_coupon(&mut self) {
        let (user, code) = self.pick_win();
        let redeemed = self.shop.api().post(&format!("/v1/coupons/{code}/redeem"), &json!({"by": "till"}));
        if redeemed.json()["type"] == "urn:dibs:problem:checkout_in_shop" {
            self.shop.run(&format!(
                "UPDATE wallet SET state = 'USED' WHERE member = '{user}' AND state = 'ISSUED'"
            ));
        }
    }

    fn wait(&mut self) {
        self.shop.api().advance(self.random.i64(1..30) * HOUR);
    }

    /// Runs the shop's nightly job.
    fn mark_expired_rows(&mut self) {
        let now = self.shop.api().time_in(0).parse::<jiff::Timestamp>().unwrap().as_millisecond();
        self.shop
            .run(&format!("UPDATE wallet SET state = 'EXPIRED' WHERE state = 'ISSUED' AND ends <= {now}"));
    }

    /// Dibs may reject the change, for example of a round that has ended.
    fn change(&mut self, setting: Setting) {
        if let Some(value) = value_of(setting, self.story.len() as i64) {
            self.shop.api().post("/v1/campaigns/c/change", &json!({ setting.name(): value }));
        }
    }

    fn change_all(&mut self) {
        for setting in Setting::ALL {
            self.change(*setting);
        }
    }

    fn check_stock(&self) {
        let rows = self.shop.number("SELECT count(*) FROM wallet WHERE state <> 'GONE'");
        let stock = self.shop.get("campaigns/c")["stock"].as_i64().unwrap();
        assert!(rows <= stock, "a stock of {stock} has {rows} rows: {:?}", self.story);
    }

    fn check_expiries(&self) {
        for (user, _) in &self.wins {
            let shown = self.shop.get(&format!("campaigns/c/claims/{user}"));
            if shown["state"] == "won" {
                let stored = self.shop.number(&format!("SELECT ends FROM wallet WHERE member = '{user}'"));
                assert_eq!(shown["valid_until"], json!(Time(Timestamp(stored))), "{user}: {:?}", self.story);
            }
        }
    }
}

fn run_history(seed: u64) {
    let mut history = History::new(seed);
    let weighted = Vec::from_iter(ACTIONS.iter().flat_map(|action| std::iter::repeat_n(action, action.1)));
    history.claim();
    for _ in 0..STEPS {
        let (name, _, act) = weighted[history.random.usize(..weighted.len())];
        history.story.push(name.to_string());
        act(&mut history);
        history.check_stock();
    }

    history.shop.repair();
    // A rebuild cannot tell a row that has waited from one that the shop has deleted.
    history.shop.decide_missing_rows(&json!({"decision": "insert"})).expect_status(200);
    history.check_stock();
    history.check_expiries();
    assert_eq!(history.shop.audit()["named"], json!([]), "{:?}", history.story);
    // Before another round, the status would also show the hazards of the changed settings.
    history.shop.api().post("/v1/campaigns/c/close", &Value::Null).expect_status(200);
    history.shop.expect_quiet_status();
}

#[test]
fn no_history_of_rejected_rows_and_changes_oversells_or_leaves_an_old_expiry() {
    dibs_cases::seeds(120).for_each(run_history);
}

#[test]
fn an_expired_row_keeps_its_date_if_the_new_expiry_has_passed_too() {
    let mut history = History::new(0);
    history.claim();
    history.shop.api().advance(40 * HOUR);
    history.mark_expired_rows();

    let longer = json!({"rounds": value_of(Setting::Rounds, 5)});
    history.shop.api().post("/v1/campaigns/c/change", &longer).expect_status(200);
    let shown = history.shop.get("campaigns/c/claims/user1");
    assert_eq!(shown["valid_until"], json!(hours_after_opening(12)));
    history.check_expiries();
}
