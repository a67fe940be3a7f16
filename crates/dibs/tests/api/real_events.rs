//! The events of `examples/events`, with people who press at the same time.

use std::{collections::BTreeSet, fs, path::Path, sync::Barrier};

use serde_json::{Value, json};

use crate::support::{contract::Api, ledger::wait_for_exact_ledger, server::Server};

/// Lets the users press, each with all tabs at the same moment. Returns the units that each user has won.
fn press_at_once(
    api: &Api<'_>,
    users: usize,
    tabs: usize,
    press: impl Fn(usize, usize) -> (String, Value) + Sync,
) -> Vec<u64> {
    let start = Barrier::new(users * tabs);
    let press = |user: usize, tab: usize| {
        let (campaign, mut body) = press(user, tab);
        body["user"] = format!("u{user}").into();
        start.wait();
        let answer =
            api.post_with_key(&format!("/v1/campaigns/{campaign}/claims"), &format!("tab-{tab}"), &body);
        assert!([200, 201, 202, 403, 409, 425].contains(&answer.status), "{campaign}: {}", answer.text());
        if answer.status == 201 { answer.json()["quantity"].as_u64().unwrap_or(1) } else { 0 }
    };
    std::thread::scope(|scope| {
        let of_user = |user| (0..tabs).map(|tab| scope.spawn(move || press(user, tab))).collect::<Vec<_>>();
        let presses: Vec<_> = (0..users).map(of_user).collect();
        presses.into_iter().map(|tabs| tabs.into_iter().map(|tab| tab.join().unwrap()).sum()).collect()
    })
}

/// The same event in its first round, with a stock of 30, and 4 for each counter without a person.
fn shrink(mut event: Value) -> Value {
    let fields = event.as_object_mut().unwrap();
    let opening = jiff::Timestamp::now() - jiff::SignedDuration::from_secs(5);
    fields.extend([
        ("id".into(), format!("now-{}", fields["id"].as_str().unwrap()).into()),
        ("stock".into(), 30.into()),
    ]);
    fields.insert("opens_at".into(), opening.to_string().into());
    if let Some(rounds) = fields.get_mut("rounds").and_then(Value::as_object_mut) {
        rounds.retain(|name, _| name == "open_seconds");
        // Only daily rounds have the weeks of the calendar.
        rounds.insert("periods".into(), json!({"week": 7}));
        rounds.insert("at".into(), json!([opening.to_string(), "2099-01-01T00:00:00Z"]));
    }
    for limit in fields.get_mut("limits").and_then(Value::as_array_mut).into_iter().flatten() {
        let is_shared =
            limit["per"].as_array().unwrap().iter().all(|key| !PERSONS.contains(&key.as_str().unwrap()));
        match &mut limit["max"] {
            Value::Object(by_value) => by_value.values_mut().for_each(|max| *max = 4.into()),
            max if is_shared => *max = 4.into(),
            _ => {}
        }
    }
    event
}

const PERSONS: [&str; 5] = ["user", "card", "address", "device", "household"];

/// The choices go round. User 0 has no facts.
fn params(event: &Value, user: usize, tab: usize) -> Value {
    let (mut choice, mut turn) = (json!({}), user + tab);
    for (name, values) in event["choices"].as_object().into_iter().flatten() {
        let values = values.as_array().unwrap();
        choice[name] = values[turn % values.len()].clone();
        turn /= values.len();
    }
    let (region, parity) = (["seoul", "busan", "jeju"][user % 3], ["even", "odd"][user % 2]);
    let facts = json!({
        "has_paid": false, "stickers": 17, "spent": 30_000, "adult": true, "birth_year": 2011, "fan_club": true, "purchases": 1,
        "region": region, "birth_parity": parity, "card": user, "address": user, "device": user % 5, "household": user % 6,
    });
    json!({ "choice": choice, "facts": if user == 0 { json!({"guest": true}) } else { facts } })
}

#[test]
fn every_event_is_one_request_and_gives_out_exactly_what_its_rules_allow() {
    let server = Server::start(&[]);
    let (api, folder) =
        (Api::new(&server.address), Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/events"));
    // The units that 24 users with two tabs win. In the raffle, all wait for the draw.
    let events = [
        ("chicken", 4),
        ("four-rounds", 4),
        ("thirteen-days", 4),
        ("hotel", 4),
        ("holiday", 4),
        ("first-payment", 23),
        ("coffee-gifts", 16),
        ("bag", 23),
        ("prepared", 24),
        ("lodging", 23),
        ("cinema", 30),
        ("theatre", 30),
        ("culture-pass", 12),
        ("city-vouchers", 8),
        ("partner", 24),
        ("presale", 24),
        ("trains", 12),
        ("workshop", 8),
        ("raffle", 0),
        ("marathon", 4),
        ("pop-up", 12),
        ("flash-sale", 24),
        ("scarce", 5),
        ("bonus-cards", 12),
    ];
    let files: BTreeSet<_> = fs::read_dir(&folder).unwrap().map(|file| file.unwrap().path()).collect();
    assert_eq!(files, events.iter().map(|(name, _)| folder.join(format!("{name}.json"))).collect());
    for (name, units) in events {
        let event: Value =
            serde_json::from_slice(&fs::read(folder.join(format!("{name}.json"))).unwrap()).unwrap();
        for event in [event.clone(), shrink(event.clone())] {
            let path = format!("/v1/campaigns/{}", event["id"].as_str().unwrap());
            if event["imported_codes"] == true {
                let codes: String = (0..1_000).map(|number| format!("P{number:03}\n")).collect();
                api.call("POST", &format!("{path}/codes?allow_reuse=true"), &[], codes.as_bytes())
                    .expect_status(200);
            }
            api.post("/v1/campaigns", &event).expect_status(201);
            assert_eq!(api.post(&format!("{path}/apply"), &event).expect_status(200)["result"], "unchanged");
        }
        let won = press_at_once(&api, 24, 2, |user, tab| (format!("now-{name}"), params(&event, user, tab)));
        assert_eq!(won.iter().sum::<u64>(), units, "{name}");
    }
    wait_for_exact_ledger(&api);
    let proof = api.post("/v1/campaigns/now-coffee-gifts/proof", &Value::Null).expect_status(200);
    assert_eq!([&proof["won"], &proof["over"], &proof["twice"]], [16, 0, 0]);
}

#[test]
fn two_tabs_get_one_of_two_coupons_and_buyers_of_four_get_all_or_none() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "either", "stock": 999, "choices": {"coupon": [0, 1]}}))
        .expect_status(201);
    assert_eq!(
        press_at_once(&api, 50, 2, |_, tab| ("either".into(), json!({"choice": {"coupon": tab}}))),
        [1; 50]
    );
    api.post("/v1/campaigns", &json!({"id": "tickets", "stock": 22, "max_quantity": 4})).expect_status(201);
    let mut won = press_at_once(&api, 30, 2, |_, _| ("tickets".into(), json!({"quantity": 4})));
    won.retain(|units| *units > 0);
    assert_eq!(won, [4; 5]);
}
