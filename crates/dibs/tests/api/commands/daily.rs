//! Changes a daily schedule in several steps. No step may change what its flags do not name.

use std::process::Output;

use jiff::{Timestamp, ToSpan, civil::Date, tz::TimeZone};
use serde_json::{Value, json};

use crate::{
    contract::Api,
    server::{Server, dibs_command},
};

/// A server with campaigns in Seoul, and a command line in UTC.
struct Shop {
    server: Server,
    first_day: Date,
}

impl Shop {
    fn start() -> Shop {
        let first_day = Timestamp::now().to_zoned(TimeZone::UTC).date() + 2.days();
        Shop { server: Server::start(&["--test-clock"]), first_day }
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
fn a_chosen_closing_time_must_be_stated_again() {
    let shop = Shop::start();
    let end = shop.time(2, 20);
    for (id, window) in [("whole-day", ""), ("one-hour", "--open-for 1h")] {
        shop.create(id, &format!("--daily 10:00 --days 3 --closes-at {end} {window}"));
        shop.expect_rejection(&format!("change {id} --days 6"), "Add --closes-at");
        assert_eq!(shop.run(&format!("change {id} --daily 11:00 --closes-at {end}"))["closes_at"], end);
        assert_eq!(shop.run(&format!("change {id} --days 6 --closes-at never"))["closes_at"], Value::Null);
    }
}

#[test]
fn moved_rounds_keep_their_length_and_get_no_default_zone() {
    let shop = Shop::start();
    shop.create("c", "--daily 10:00 --days 2 --open-for 8h");
    shop.win_at(10, &["c"]);
    shop.run("change c --daily 11:00");
    shop.run("change c --open-for 9h");
    shop.expect_rejection("change c --daily 11:00 --days 3", "--from and --zone");
    let extended =
        shop.run(&format!("change c --daily 11:00 --days 3 --zone Asia/Seoul --from {}", shop.first_day));
    let starts = [shop.time(0, 10), shop.time(1, 11), shop.time(2, 11)];
    assert_eq!(extended["rounds"], json!({"at": starts, "open_seconds": 9 * 3600}));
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
