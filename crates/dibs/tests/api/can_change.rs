//! `can_change` of a campaign, held against real changes.

use dibs_model::Setting;
use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    server::{ACCEPT_SHARED_STOCK, ADMIN_KEY, Server},
};

const DAY: i64 = 86_400;

/// Two valid new values for the campaign of the test. Where it matters, the first gives customers less, and
/// the second more.
fn new_values(api: &Api<'_>, setting: Setting, is_draft: bool, age_days: i64) -> [Value; 2] {
    let both = |value: Value| [value.clone(), value];
    let days = |days: [i64; 2]| days.map(|days| json!(api.time_in((days - age_days) * DAY)));
    match setting {
        Setting::Title | Setting::Note | Setting::IntakeTopic | Setting::IntakeUserField => {
            both(json!("other"))
        }
        Setting::IntakeFilter => both(json!("key=1")),
        Setting::OpensAt => days([2, 3]),
        Setting::ClosesAt | Setting::HoldUntil | Setting::CancelUntil => days([8, 12]),
        Setting::ValidUntil => days([20, 90]),
        Setting::ValidFrom => days([4, 5]),
        Setting::PerUserLimit => [json!(8), json!(10)],
        Setting::ClaimAgainAfterCancel | Setting::ServiceConfirms => [json!(false), json!(true)],
        Setting::DrawSeconds => both(json!(3_600)),
        Setting::Zone | Setting::ValidZone => both(json!("Asia/Seoul")),
        Setting::StoreChoice => both(json!("")),
        Setting::Stock
        | Setting::MaxQuantity
        | Setting::HoldSeconds
        | Setting::OfferSeconds
        | Setting::PacePerMinute
        | Setting::Waitlist
        | Setting::ValidDays
        | Setting::RemindDays
        | Setting::MaxRedemptions => [json!(4), json!(6)],
        Setting::Rounds => [
            json!({ "every_seconds": DAY, "open_seconds": DAY / 2 }),
            json!({ "every_seconds": DAY, "count": 20 }),
        ],
        Setting::Choices => both(json!({ "item": ["mug"] })),
        Setting::ChoiceTimes => {
            days([20, 35]).map(|until| json!({ "item": { "mug": { "valid_until": until } } }))
        }
        Setting::Limits => ["user", "round"].map(|key| json!([{ "per": [key], "max": 5 }])),
        Setting::Require => both(json!({ "grade": "gold" })),
        Setting::CodePattern => both(json!("X-########")),
        Setting::IntakeFormat => both(json!("json")),
        Setting::UnusedCoupons => both(json!("return")),
        Setting::DrawBeacon => both(json!(format!("{}:1:3", "a".repeat(192)))),
        Setting::Data => [json!({}), json!({ "a": 1, "b": 2 })],
        Setting::Labels => both(json!(["other"])),
        Setting::Draft => both(json!(!is_draft)),
        Setting::ImportedCodes => both(json!(false)),
        Setting::HoldForRound
        | Setting::IntakeFromStart
        | Setting::CustomersClaim
        | Setting::ServiceCancels
        | Setting::ValidForRound => both(json!(true)),
    }
}

/// A campaign that opens after 1 day, and ends after 10.
fn definition(api: &Api<'_>, id: &str, setting: Setting, kind: &str) -> Value {
    let mut campaign = json!({
        "id": id, "stock": 5, "per_user_limit": 9, "hold_seconds": 5, "max_redemptions": 5, "data": { "a": 1 },
        "opens_at": api.time_in(DAY), "closes_at": api.time_in(10 * DAY), "rounds": { "every_seconds": DAY, "count": 30 },
        "draft": kind == "draft", "max_quantity": 5, "claim_again_after_cancel": true, "service_confirms": true,
    });
    if setting == Setting::ImportedCodes {
        let codes = String::from_iter((0..5).map(|number| format!("{kind}-CODE-{number}\n")));
        api.call("POST", &format!("/v1/campaigns/{id}/codes"), &[], codes.as_bytes()).expect_status(200);
        campaign["imported_codes"] = true.into();
        campaign["max_quantity"] = 1.into();
    }
    if setting.is_of_intake() {
        campaign["intake_topic"] = "requests".into();
    }
    if setting == Setting::ChoiceTimes {
        campaign["choices"] = json!({ "item": ["mug"] });
        campaign["choice_times"] = json!({ "item": { "mug": { "valid_until": api.time_in(30 * DAY) } } });
    }
    // It excludes the other ends of a coupon.
    if setting != Setting::ValidForRound {
        campaign["valid_days"] = if setting == Setting::ValidUntil { 35 } else { 5 }.into();
        campaign["valid_until"] = api.time_in(40 * DAY).into();
    }
    campaign
}

#[test]
fn can_change_foretells_each_change_in_each_state() {
    let server = Server::start(&[ACCEPT_SHARED_STOCK, "--test-clock"]);
    let api = Api::new(&server.address);
    let states = [
        ("draft", 0, "draft"),
        ("scheduled", 0, "scheduled"),
        ("withdrawn", 0, "closed"),
        ("unclaimed", 1, "open"),
        ("open", 1, "open"),
        ("closed", 1, "closed"),
        ("ended", 10, "closed"),
    ];
    for (kind, days, state) in states {
        let path = |setting: Setting| format!("/v1/campaigns/{kind}-{}", setting.name());
        // A draft cannot have an intake topic.
        let settings =
            || Setting::ALL.iter().copied().filter(|setting| kind != "draft" || !setting.is_of_intake());
        for setting in settings() {
            let id = format!("{kind}-{}", setting.name());
            api.post("/v1/campaigns", &definition(&api, &id, setting, kind)).expect_status(201);
        }
        api.advance(days.min(1) * DAY + 1);
        for setting in settings() {
            if days > 0 && kind != "unclaimed" {
                let choice = (setting == Setting::ChoiceTimes).then(|| json!({ "item": "mug" }));
                api.post(&format!("{}/claims", path(setting)), &json!({ "user": "kim", "choice": choice }))
                    .expect_status(201);
            }
            if matches!(kind, "withdrawn" | "closed") {
                api.post(&format!("{}/close", path(setting)), &Value::Null).expect_status(200);
            }
        }
        api.advance((days - 1).max(0) * DAY + 1);
        for setting in settings() {
            let (name, campaign) = (setting.name(), api.get(&path(setting)).expect_status(200));
            assert_eq!(campaign["state"], state);
            let statuses = new_values(&api, setting, kind == "draft", days).map(|value| {
                // After the end, most changes have an effect only together with a later end.
                let mut change = json!({ name: value });
                if kind == "ended" && setting != Setting::ClosesAt {
                    change["closes_at"] = api.time_in(5 * DAY).into();
                }
                api.post_with_revision(&format!("{}/change?dry_run=true", path(setting)), &change).status
            });
            let found = match statuses {
                [200, 200] => "freely",
                [409, 200] if matches!(setting, Setting::Rounds | Setting::Limits) => "from_next_round",
                [409, 200] => "only_more",
                [409, 409] | [410, 410] => "not_now",
                // The second value is the current one.
                [410, 200] if setting == Setting::ClaimAgainAfterCancel => "not_now",
                _ => panic!("{name} of a campaign that is {kind}: {statuses:?}"),
            };
            assert_eq!(campaign["can_change"][name], found, "{name} of a campaign that is {kind}");
        }
    }
}

#[test]
fn only_staff_see_what_can_change() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({ "id": "a", "stock": 1 })).expect_status(201);
    assert_eq!(api.get("/v1/campaigns/a").expect_status(200).get("can_change"), None);
    assert_eq!(api.get_as_admin("/v1/campaigns/a").expect_status(200)["can_change"]["title"], "freely");
}
