//! Seeded histories of a marketer who changes her mind, against a model of the rules in docs/quantities.md.

use std::collections::BTreeMap;

use fastrand::Rng;
use serde_json::{Value, json};

use super::{Event, time};

/// 7 March 2060 is a Sunday.
const SUNDAY: u64 = 7;
const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

/// The settings of the campaign, or of its file. Dates are days of March.
#[derive(Clone)]
struct Settings {
    first_day: u64,
    days: u64,
    has_sundays: bool,
    limit: u64,
    per_user: u64,
    stock: Option<u64>,
}

impl Settings {
    fn dates(&self) -> impl Iterator<Item = u64> {
        (self.first_day..self.first_day + self.days).filter(|date| self.has_sundays || date % SUNDAY != 0)
    }

    fn to_json(&self) -> Value {
        let weekdays = &WEEKDAYS[..if self.has_sundays { 7 } else { 6 }];
        let from = &time(self.first_day, 0)[..10];
        json!({
            "id": "e", "stock": self.stock, "per_user_limit": self.per_user, "limits": [{"per": ["round"], "max": self.limit}],
            "rounds": {"daily": ["11:00"], "zone": "UTC", "from": from, "days": self.days, "weekdays": weekdays},
        })
    }
}

struct Model {
    campaign: Settings,
    file: Settings,
    own: BTreeMap<u64, u64>,
    /// The limits that no new one changes, because their day is over or has wins.
    fixed_limits: BTreeMap<u64, u64>,
    won: BTreeMap<u64, u64>,
    today: u64,
}

impl Model {
    fn quantity(&self, date: u64) -> u64 {
        *self.own.get(&date).or(self.fixed_limits.get(&date)).unwrap_or(&self.campaign.limit)
    }

    fn total(&self) -> u64 {
        let sum = self.campaign.dates().map(|date| self.quantity(date)).sum();
        self.campaign.stock.unwrap_or(u64::MAX).min(sum)
    }

    fn won(&self) -> u64 {
        self.won.values().sum()
    }

    /// Gives one setting a value that the wins allow. Returns the setting's name.
    fn edit(&self, random: &mut Rng, settings: &mut Settings) -> &'static str {
        let has_opened = self.today > 1;
        match random.u8(..6) {
            0 if !has_opened => settings.first_day = random.u64(2..6),
            1 if !has_opened => settings.has_sundays ^= true,
            // The open day is never the last, whose limit would change at once.
            0..=2 => settings.days = random.u64(3..8) + self.today.saturating_sub(settings.first_day),
            3 => return (settings.limit = random.u64(1..6), "limits").1,
            4 => return (settings.per_user = random.u64(1..4), "per_user_limit").1,
            _ => return (settings.stock = random.bool().then(|| self.won() + random.u64(1..25)), "stock").1,
        }
        "rounds"
    }

    fn change(&mut self, random: &mut Rng, event: &Event) {
        let mut changed = self.campaign.clone();
        let name = self.edit(random, &mut changed);
        event.post("change", &json!({name: changed.to_json()[name]})).expect_status(200);
        self.campaign = changed;
    }

    /// Deploys the file, in which a developer has perhaps edited one setting.
    fn apply(&mut self, random: &mut Rng, event: &Event) {
        let mut edited = self.campaign.clone();
        if random.bool() {
            self.edit(random, &mut edited);
        }

        // She gives it a value that the campaign could take. If the file has that already, nothing changes.
        let Model { campaign, file, .. } = self;
        deploy(edited.first_day, &mut file.first_day, &mut campaign.first_day);
        deploy(edited.days, &mut file.days, &mut campaign.days);
        deploy(edited.has_sundays, &mut file.has_sundays, &mut campaign.has_sundays);
        deploy(edited.limit, &mut file.limit, &mut campaign.limit);
        deploy(edited.per_user, &mut file.per_user, &mut campaign.per_user);
        deploy(edited.stock, &mut file.stock, &mut campaign.stock);

        let applied = event.post("apply", &file.to_json()).expect_status(200);
        let differing = applied["plan"]["mistakes"].to_string();
        assert_eq!(differing.contains("rounds.days is"), file.days != campaign.days, "{applied}");
        assert_eq!(differing.contains("per_user_limit is"), file.per_user != campaign.per_user, "{applied}");
    }

    fn set_quantity(&mut self, random: &mut Rng, event: &Event) {
        let coming = Vec::from_iter((1..).zip(self.campaign.dates()).filter(|(_, date)| *date >= self.today));
        let (round, date): (u64, u64) = coming[random.usize(..coming.len())];

        if random.u8(..4) == 0 && self.today == 1 {
            event.post("restock", &json!({"units": 2, "per": {"round": round}})).expect_status(200);
            self.own.insert(date, self.quantity(date) + 2);
            self.campaign.stock = self.campaign.stock.map(|stock| stock + 2);
            return;
        }

        let quantity = random.u64(..8).saturating_sub(2);
        let mut request = if random.bool() {
            json!({"date": &time(date, 0)[..10]})
        } else {
            json!({"per": {"round": round}})
        };
        request["quantity"] = quantity.into();
        let fits = quantity >= self.won.get(&date).copied().unwrap_or(0);
        event.post("quantity", &request).expect_status(if fits { 200 } else { 409 });
        self.own.extend(fits.then_some((date, quantity)));
    }

    /// Goes to the next day, on which more customers claim than can win.
    fn sell_next_day(&mut self, event: &Event) {
        let dates = Vec::from_iter(self.campaign.dates().filter(|date| *date > self.today));
        let [date, _, ..] = dates[..] else { return };
        self.today = date;
        event.advance_to(date, 12);

        let claim =
            |user: &u64| event.post("claims", &json!({"user": format!("{date}-{user}")})).status == 201;
        let won = (0..).take_while(claim).count() as u64;
        assert_eq!(
            won,
            self.quantity(date).min(self.campaign.stock.unwrap_or(u64::MAX) - self.won()),
            "March {date}"
        );
        self.won.insert(date, won);
    }

    /// Until the first win, a new limit changes every day.
    fn fix_limits(&mut self) {
        let is_fixed = |date: &u64| *date < self.today || self.won.get(date).is_some_and(|won| *won > 0);
        for date in Vec::from_iter(self.campaign.dates().filter(|date| self.won() > 0 && is_fixed(date))) {
            self.fixed_limits.entry(date).or_insert(self.campaign.limit);
        }
    }
}

fn deploy<T: Copy + PartialEq>(edited: T, in_file: &mut T, in_campaign: &mut T) {
    if edited != *in_campaign && edited != *in_file {
        (*in_file, *in_campaign) = (edited, edited);
    }
}

#[test]
fn each_date_offers_what_the_model_says_after_any_mix_of_edits() {
    for seed in 0..24 {
        let random = &mut Rng::with_seed(seed);
        let stock = random.bool().then_some(12);
        let file = Settings { first_day: 3, days: 6, has_sundays: true, limit: 3, per_user: 1, stock };
        let event = Event::create(file.to_json());
        let (own, fixed_limits, won) = Default::default();
        let mut model = Model { campaign: file.clone(), file, own, fixed_limits, won, today: 1 };

        for step in 0..40 {
            match random.u8(..8) {
                0 if step > 15 => model.sell_next_day(&event),
                0..=2 => model.set_quantity(random, &event),
                3..=5 => model.change(random, &event),
                _ => model.apply(random, &event),
            }
            model.fix_limits();

            let quantities = model.campaign.dates().map(|date| model.quantity(date)).chain([model.total()]);
            assert_eq!(
                event.column("", "quantity"),
                Value::from_iter(quantities),
                "seed {seed}, step {step}"
            );
        }
    }
}
