//! Seeded edits of a daily event, beside a table of dates. After any mix of holidays, weekdays and moves,
//! each date has the quantity and the week that the table gives. Real claims tell that at the end.
//!
//! `SEED=17` runs one history, and `SEEDS=100` runs more.

use std::collections::{BTreeMap, BTreeSet};

use dibs_calendar::WEEKDAYS;
use dibs_model::{Timestamp, Verdict};
use fastrand::Rng;
use jiff::{ToSpan, civil::Date};
use serde_json::{Value, json};

use crate::event::Event;

const STEPS: usize = 16;
/// The clocks of Berlin change on 31 March. Seoul's 08:00 is on the day before in UTC.
const ZONES: [&str; 2] = ["Europe/Berlin", "Asia/Seoul"];
const TIMES: [&[i8]; 3] = [&[8], &[23], &[8, 17]];
const EARLIEST: Date = Date::constant(2030, 3, 18);

/// What the marketer has planned.
#[derive(Clone, Debug)]
struct Table {
    zone: &'static str,
    hours: &'static [i8],
    from: Date,
    days: i32,
    weekdays: BTreeSet<&'static str>,
    holidays: BTreeSet<Date>,
    /// The quantity is for each `round`, or for each `day`.
    per: &'static str,
    /// By date, by weekday, and by `*`.
    quantities: BTreeMap<String, u32>,
    /// A person wins once in each `week`, `month` or `phase`.
    period: &'static str,
    phases: BTreeSet<Date>,
}

fn random_date(random: &mut Rng) -> Date {
    EARLIEST + random.i32(0..35).days()
}

fn toggle<T: Ord>(set: &mut BTreeSet<T>, item: T) {
    if !set.remove(&item) {
        set.insert(item);
    }
}

fn weekday(date: Date) -> String {
    date.strftime("%a").to_string().to_lowercase()
}

impl Table {
    fn new(random: &mut Rng) -> Table {
        Table {
            zone: random.choice(ZONES).unwrap(),
            hours: random.choice(TIMES).unwrap(),
            from: EARLIEST + random.i32(0..10).days(),
            days: 21,
            weekdays: WEEKDAYS.into(),
            holidays: BTreeSet::new(),
            per: random.choice(["round", "day"]).unwrap(),
            quantities: [("*".into(), 2), ("sat".into(), 4)].into(),
            period: random.choice(["week", "week", "month", "phase"]).unwrap(),
            phases: [random_date(random), random_date(random)].into(),
        }
    }

    fn edit(&mut self, random: &mut Rng) {
        match random.u8(..9) {
            0 | 1 => toggle(&mut self.holidays, random_date(random)),
            2 => toggle(&mut self.weekdays, random.choice(WEEKDAYS).unwrap()),
            3 => self.from = EARLIEST + random.i32(0..10).days(),
            4 => self.days = random.i32(14..32),
            5 => self.hours = random.choice(TIMES).unwrap(),
            6 => _ = self.quantities.insert(random_date(random).to_string(), random.u32(0..6)),
            7 => _ = self.quantities.insert(random.choice(WEEKDAYS).unwrap().into(), random.u32(0..6)),
            _ => _ = self.quantities.insert("*".into(), random.u32(1..6)),
        }
    }

    fn definition(&self) -> Value {
        let texts = |dates: &BTreeSet<Date>| Vec::from_iter(dates.iter().map(Date::to_string));
        json!({
            "zone": self.zone,
            "rounds": {
                "daily": Vec::from_iter(self.hours.iter().map(|hour| format!("{hour}:00"))),
                "from": self.from.to_string(),
                "days": self.days,
                "weekdays": self.weekdays,
                "except": texts(&self.holidays),
                "periods": {"phase": texts(&self.phases)},
            },
            "limits": [{"per": [self.per], "max": self.quantities}, {"per": ["user", self.period], "max": 1}],
        })
    }

    fn time(&self, date: Date, hour: i8) -> Timestamp {
        let zone = dibs_calendar::zone(self.zone).unwrap();
        Timestamp(zone.to_timestamp(date.at(hour, 0, 0, 0)).unwrap().as_millisecond())
    }

    fn is_open(&self, date: Date) -> bool {
        (self.from..self.from + self.days.days()).contains(&date)
            && self.weekdays.contains(weekday(date).as_str())
            && !self.holidays.contains(&date)
    }

    /// What all rounds of a date give out together.
    fn quantity(&self, date: Date) -> u32 {
        let names = [date.to_string(), weekday(date), "*".into()];
        let max = *names.iter().find_map(|name| self.quantities.get(name)).unwrap();
        let rounds = if self.per == "round" { self.hours.len() as u32 } else { 1 };
        if self.is_open(date) { max * rounds } else { 0 }
    }

    fn period_of(&self, date: Date) -> usize {
        match self.period {
            "week" => date.iso_week_date().week() as usize,
            "month" => date.month() as usize,
            _ => self.phases.range(..=date).count(),
        }
    }
}

struct History {
    event: Event,
    table: Table,
    /// The next date on which people press. It is 01:00 on that day.
    today: Date,
    users: u32,
    /// The periods in which the regular customer has won.
    won_periods: BTreeSet<usize>,
}

impl History {
    fn wins(&mut self, user: &str) -> bool {
        self.users += 1;
        let claim = json!({"type": "claim", "user": user, "key": self.users.to_string()});
        matches!(self.event.append(claim.to_string().as_bytes()), Verdict::Won { .. })
    }

    /// A regular customer and a crowd press in each round of today.
    fn run_day(&mut self) {
        let date = self.today;
        let mut wins = 0;
        let mut regular_wins = 0;
        for hour in self.table.hours {
            self.event.now = self.table.time(date, *hour);
            regular_wins += u32::from(self.wins("regular"));
            while self.wins(&format!("user {}", self.users)) {
                wins += 1;
            }
        }

        let quantity = self.table.quantity(date);
        assert_eq!(wins + regular_wins, quantity, "{date} in {:#}", self.table.definition());
        let may_win = quantity > 0 && self.won_periods.insert(self.table.period_of(date));
        assert_eq!(regular_wins, u32::from(may_win), "{date} in {:#}", self.table.definition());

        self.today += 1.day();
        self.event.now = self.table.time(self.today, 1);
    }

    /// Returns whether the campaign has taken the edit. Before the first win, it must.
    fn edit(&mut self, random: &mut Rng) -> bool {
        let mut table = self.table.clone();
        table.edit(random);
        let is_accepted = self.event.try_apply(&table.definition());
        let has_begun = self.today > self.table.from.min(table.from);
        assert!(is_accepted || has_begun, "{:#}", table.definition());
        if is_accepted {
            self.table = table;
        }
        is_accepted
    }
}

#[test]
fn each_date_has_the_quantity_and_the_week_of_the_table() {
    let mut edits_after_wins = 0;
    for seed in dibs_cases::seeds(300) {
        println!("SEED={seed}");
        let mut random = Rng::with_seed(seed);
        let table = Table::new(&mut random);
        let event = Event::new(table.definition());
        let mut history = History { event, table, today: EARLIEST, users: 0, won_periods: BTreeSet::new() };

        for _ in 0..STEPS {
            if history.edit(&mut random) && !history.won_periods.is_empty() {
                edits_after_wins += 1;
            }
            for _ in 0..random.u8(..3) {
                history.run_day();
            }
        }
        while history.today < EARLIEST + 45.days() {
            history.run_day();
        }
    }
    assert!(edits_after_wins > 0);
}
