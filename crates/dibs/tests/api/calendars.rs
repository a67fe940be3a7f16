//! The days that staff get with a campaign and with its plan.

use serde_json::{Value, json};

use crate::support::{contract::Api, server::Server};

/// The calendar of a new campaign, which its dry run must have foretold.
fn create_calendar(api: &Api<'_>, id: &str, rounds: &Value) -> Value {
    let definition = json!({"id": id, "stock": 100, "draft": true, "rounds": rounds});
    let planned = api.post("/v1/campaigns?dry_run=true", &definition).expect_status(200);
    let created = api.post("/v1/campaigns", &definition).expect_status(201);
    assert_eq!(planned["plan"]["calendar"], created["calendar"]);
    created["calendar"].clone()
}

#[test]
fn a_calendar_skips_days_off_and_follows_daylight_saving_time() {
    let server = Server::start(&[]);
    // The clocks of Berlin move on Sunday, 29 March.
    let rounds = json!({
        "daily": ["10:00"], "zone": "Europe/Berlin", "from": "2099-03-26", "days": 10,
        "weekdays": ["thu", "fri"], "except": ["2099-03-26", "2100-01-01"], "open_seconds": 3_600,
    });
    let expected = json!({
        "opens_at": "2099-03-27T09:00:00.000Z", "closes_at": "2099-04-03T09:00:00.000Z",
        "round_count": 3, "rounds_per_day": 1,
        "daily": ["2099-03-27T09:00:00.000Z"], "last_opening": "2099-04-03T08:00:00.000Z",
        "zone": "Europe/Berlin", "weekdays": ["thu", "fri"], "holidays": ["2099-03-26"],
    });
    assert_eq!(create_calendar(&Api::new(&server.address), "berlin", &rounds), expected);
}

#[test]
fn the_calendar_of_ten_years_lists_no_days() {
    let server = Server::start(&[]);
    let rounds = json!({"daily": ["10:00"], "zone": "UTC", "from": "2099-01-01", "days": 3_660});
    let calendar = create_calendar(&Api::new(&server.address), "decade", &rounds);
    assert_eq!(calendar["round_count"], 3_660);
    assert!(calendar.to_string().len() < 300, "{calendar}");
}

#[test]
fn listed_rounds_are_daily_only_if_each_day_has_the_same() {
    let server = Server::start(&[]);
    let per_day = |id: &str, times: &[&str]| {
        let at = Vec::from_iter(times.iter().map(|time| format!("2099-05-{time}:00:00Z")));
        create_calendar(&Api::new(&server.address), id, &json!({"at": at}))["rounds_per_day"].clone()
    };
    assert_eq!(per_day("same", &["01T10", "01T15", "02T10", "02T15"]), 2);
    assert_eq!(per_day("later", &["01T10", "01T15", "02T10", "02T16"]), Value::Null);
    assert_eq!(per_day("shorter", &["01T10", "01T15", "02T10"]), Value::Null);
    assert_eq!(per_day("one-day", &["01T10", "01T15"]), Value::Null);
}
