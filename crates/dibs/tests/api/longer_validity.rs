//! A rejected expiry names the settings that make the coupons of a running campaign valid for longer.

use serde_json::{Map, Value, json};

use crate::support::{
    contract::Api,
    server::{ACCEPT_SHARED_STOCK, Server},
};

const EXPIRIES: [&str; 4] = ["valid_days", "valid_until", "choice_times", "valid_for_round"];

/// The fields that give these settings their first expiry, or a later one.
fn expiries(settings: &[&str], is_later: bool) -> Map<String, Value> {
    let (days, time) = if is_later { (30, "2098-03-01T00:00:00Z") } else { (7, "2098-01-05T00:00:00Z") };
    let all = json!({
        "valid_days": days,
        "valid_until": time,
        "choice_times": {"store": {"a": {"valid_until": time}}},
        "valid_for_round": true,
    });
    settings.iter().map(|setting| (setting.to_string(), all[setting].clone())).collect()
}

/// Each setting with a later expiry: beside the campaign's own ones, and instead of them.
fn attempts(own: &[&str]) -> Vec<Value> {
    let unset = json!({"valid_days": 0, "valid_until": null, "choice_times": {}, "valid_for_round": false});
    let mut attempts = Vec::new();
    for setting in EXPIRIES {
        let added = expiries(&[setting], true);
        let mut switched = Map::from_iter(own.iter().map(|name| (name.to_string(), unset[name].clone())));
        switched.extend(added.clone());
        attempts.extend([added.into(), switched.into()]);
    }
    attempts
}

#[test]
fn a_rejected_expiry_names_the_settings_that_extend_the_coupons() {
    let server = Server::start(&[ACCEPT_SHARED_STOCK, "--test-clock"]);
    let api = Api::new(&server.address);
    api.post("/v1/clock/advance", &json!({"to": "2098-01-01T00:00:00Z"})).expect_status(200);

    let combined = [&EXPIRIES[..2], &EXPIRIES[1..3], &EXPIRIES[..3]];
    for own in EXPIRIES.chunks(1).chain(combined) {
        let id = own.join("-");
        let path = format!("/v1/campaigns/{id}");
        let mut definition = json!({
            "id": id, "stock": 9, "choices": {"store": ["a"]},
            "opens_at": "2098-01-01T00:00:00Z", "rounds": {"every_seconds": 86_400, "count": 2},
        });
        definition.as_object_mut().unwrap().extend(expiries(own, false));
        api.post("/v1/campaigns", &definition).expect_status(201);
        let claim = json!({"user": "kim", "choice": {"store": "a"}});
        let before = api.post(&format!("{path}/claims"), &claim).expect_status(201);

        let advised = if own == ["valid_for_round"] { &[] } else { own };
        let mut rejections = 0;
        for attempt in attempts(own) {
            let response = api.post(&format!("{path}/change?dry_run=true"), &attempt);
            if response.status == 200 {
                continue;
            }
            let problem = response.expect_status(response.status);
            assert_eq!(problem["extend_with"], json!(advised), "{id}, {attempt}: {problem}");
            assert!(
                advised.iter().all(|name| problem["detail"].as_str().unwrap().contains(name)),
                "{problem}"
            );
            rejections += 1;
        }
        assert!(rejections > 0, "{id}");

        if !advised.is_empty() {
            api.post(&format!("{path}/change"), &expiries(advised, true).into()).expect_status(200);
            let after = api.get(&format!("{path}/claims/kim")).expect_status(200);
            assert!(after["valid_until"].as_str() > before["valid_until"].as_str(), "{before} {after}");
        }
    }
}
