//! Changes a daily schedule in several steps. No step may change what its flags do not name.

use std::process::Output;

use jiff::{Timestamp, ToSpan, civil::Date, tz::TimeZone};
use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    server::{ACCEPT_SHARED_STOCK, Server, dibs_command},
};

/// A server with campaigns in Seoul, and a command line in UTC.
struct Shop {
    server: Server,
    first_day: Date,
}

impl Shop {
    fn start() -> Shop {
        let first_day = Timestamp::now().to_zoned_datetime(TimeZone::UTC).date() + 2.days();
        Shop { server: Server::start(&[ACCEPT_SHARED_STOCK, "--test-clock"]), first_day }
    }

    fn output(&self, line: &str) -> Output {
        let mut command = dibs_command(&["campaign", "--json", "--url", &self.server.url()]);
        command.args(line.split_whitespace()).env("TZ", "UTC").output().unwrap()
    }

    fn run(&self, line: &str) -> Value {
        let output = self.output(line);
        assert!(output.status.success(), "{line}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }

    fn expect_rejection(&self, line: &str, advice: &str) {
        let output = self.output(line);
        let has_advice = String::from_utf8_lossy(&output.stderr).contains(advice);
        assert!(!output.status.success() && has_advice, "{line}: {output:?}");
    }

    fn create(&self, id: &str, flags: &str) -> Value {
        self.run(&format!("create {id} --stock 9 --zone Asia/Seoul --from {} {flags}", self.first_day))
    }

    /// An hour in Seoul from 9 on, as the API writes it. The first day is 0.
    fn time(&self, day: i32, hour: u8) -> String {
        format!("{}T{:02}:00:00.000Z", self.first_day + day.days(), hour - 9)
    }

    /// Moves the clock to a minute after this hour of the first day, and wins a coupon of each campaign.
    fn win_at(&self, hour: u8, ids: &[&str]) {
        let api = Api::new(&self.server.address);
        let seconds = |time: String| time.parse::<Timestamp>().unwrap().as_second();
        api.advance(seconds(self.time(0, hour)) - seconds(api.time_in(0)) + 60);
        for id in ids {
            api.claim(id, "kim").expect_status(201);
        }
    }
}

#[test]
fn steps_in_any_order_give_the_schedule_of_a_new_campaign() {
    let shop = Shop::start();
    let steps = ["--daily 19:00,9:00", "--days 6", "--open-for 1h"];
    for [a, b, c] in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let id = format!("c{a}{b}{c}");
        let mut flags = ["--daily 10:00", "--days 3", ""];
        shop.create(&id, &flags.join(" "));
        for step in [a, b, c] {
            flags[step] = steps[step];
            let changed = shop.run(&format!("change {id} {}", steps[step]));
            let twin = shop.create(&format!("{id}-{step}"), &flags.join(" "));
            for field in ["rounds", "opens_at", "closes_at", "ends_at"] {
                assert_eq!(changed[field], twin[field], "{field} of {id} after {}", steps[step]);
            }
        }
    }
}

#[test]
fn a_written_closing_time_holds_until_it_is_unset() {
    let shop = Shop::start();
    let end = shop.time(2, 20);
    for (id, window) in [("whole-day", ""), ("one-hour", "--open-for 1h")] {
        shop.create(id, &format!("--daily 10:00 --days 3 --closes-at {end} {window}"));
        for change in ["--days 6", "--daily 11:00"] {
            assert_eq!(shop.run(&format!("change {id} {change}"))["ends_at"], end);
        }
        let last_end = shop.time(5, if window.is_empty() { 24 } else { 12 });
        assert_eq!(shop.run(&format!("change {id} --unset closes_at"))["ends_at"], last_end);
    }
}

#[test]
fn moved_rounds_keep_their_schedule() {
    let shop = Shop::start();
    shop.create("window", "--daily 10:00 --days 2 --open-for 8h");
    shop.create("whole-day", "--daily 10:00 --days 2");
    shop.win_at(10, &["window", "whole-day"]);
    let starts = [shop.time(0, 10), shop.time(1, 11), shop.time(2, 11)];
    for (id, rounds, end) in [
        ("window", json!({"at": starts, "open_seconds": 8 * 3600}), shop.time(2, 19)),
        ("whole-day", json!({"at": starts, "midnight_zone": "Asia/Seoul"}), shop.time(2, 24)),
    ] {
        shop.run(&format!("change {id} --daily 11:00"));
        let extended = shop.run(&format!("change {id} --days 3"));
        assert_eq!((&extended["rounds"], &extended["ends_at"]), (&rounds, &json!(end)));
        assert_eq!(shop.run(&format!("change {id} --rounds {rounds}"))["daily_schedule"]["days"], 3);
    }
}

#[test]
fn an_extension_after_the_end_opens_the_round_of_today() {
    let shop = Shop::start();
    shop.create("c", "--daily 10:00 --days 2");
    shop.win_at(10, &["c"]);
    shop.run("change c --daily 9:00");
    Api::new(&shop.server.address).advance(4 * 86_400);
    assert_eq!(shop.run("change c --days 7")["round"]["opens_at"], shop.time(4, 9));
}

#[test]
fn moved_rounds_keep_their_weekdays_and_periods() {
    let shop = Shop::start();
    let weekday = shop.first_day.strftime("%a").to_string().to_lowercase();
    let rounds = json!({"daily": ["10:00"], "zone": "Asia/Seoul", "from": shop.first_day.to_string(), "days": 8,
        "weekdays": [weekday], "periods": {"day": 1}});
    shop.run(&format!("create c --stock 9 --rounds {rounds}"));
    shop.win_at(10, &["c"]);
    shop.run("change c --daily 11:00");
    let starts = [shop.time(0, 10), shop.time(7, 11), shop.time(14, 11)];
    assert_eq!(
        shop.run("change c --days 15")["rounds"],
        json!({"at": starts, "periods": {"day": 1}, "midnight_zone": "Asia/Seoul"})
    );
    shop.expect_rejection("change c --daily 11:00,18:00", "per day of the calendar");
}

#[test]
fn daily_flags_do_not_replace_other_rounds() {
    let shop = Shop::start();
    shop.run(&format!("create c --stock 9 --rounds {}", json!({"at": [shop.time(0, 10)]})));
    shop.expect_rejection("change c --daily 11:00 --days 3", "Use --rounds");
}

#[test]
fn removing_the_morning_round_keeps_the_one_of_this_evening() {
    let shop = Shop::start();
    shop.create("c", "--daily 10:00,18:00 --days 2");
    shop.win_at(10, &["c"]);
    let starts = json!([shop.time(0, 10), shop.time(0, 18), shop.time(1, 18)]);
    assert_eq!(shop.run("change c --daily 18:00")["rounds"]["at"], starts);
}

#[test]
fn rounds_that_have_begun_today_take_none_from_tomorrow() {
    let shop = Shop::start();
    let ids = ["fewer", "later"];
    for id in ids {
        shop.create(id, "--daily 10:00,14:00 --days 3 --open-for 1h");
    }
    shop.win_at(14, &ids);
    let starts = json!([shop.time(0, 10), shop.time(0, 14), shop.time(1, 18), shop.time(2, 18)]);
    assert_eq!(shop.run("change fewer --daily 18:00")["rounds"]["at"], starts);
    let tomorrow = shop.first_day + 1.day();
    assert_eq!(
        shop.run(&format!("change later --daily 18:00 --days 2 --from {tomorrow}"))["rounds"]["at"],
        starts
    );
}

#[test]
fn a_new_time_that_has_passed_applies_from_tomorrow() {
    let shop = Shop::start();
    shop.create("c", "--daily 14:00 --days 3 --open-for 1h");
    shop.win_at(14, &["c"]);
    Api::new(&shop.server.address).advance(22 * 3600);
    let mut starts = vec![shop.time(0, 14), shop.time(1, 14), shop.time(2, 10)];
    assert_eq!(shop.run("change c --daily 10:00")["rounds"]["at"], json!(starts));
    starts.push(shop.time(3, 10));
    assert_eq!(shop.run("change c --days 4")["rounds"]["at"], json!(starts));
}

#[test]
fn an_extension_between_rounds_does_not_open_at_once() {
    let shop = Shop::start();
    let api = Api::new(&shop.server.address);
    let apply = |days: u32| {
        let rounds = json!({"daily": ["10:00"], "zone": "Asia/Seoul", "from": shop.first_day.to_string(),
            "days": days, "open_seconds": 3600});
        api.post("/v1/campaigns/c/apply", &json!({"id": "c", "stock": 9, "rounds": rounds}))
            .expect_status(200)
    };
    apply(1);
    shop.win_at(10, &["c"]);
    api.advance(2 * 3600);
    assert_eq!(apply(2)["opens_now"], false);
}
