//! Every list that can grow has pages, and its pages make up the whole list.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::support::{
    contract::{Api, OPENAPI, resolve},
    server::{ADMIN_KEY, Server, wait_until},
};

/// Operations whose lists have a bound, and that bound.
const BOUNDED: [(&str, &str); 13] = [
    ("campaignChanges", "200 changes; the journal has all"),
    ("checkCampaign", "one entry for each check"),
    ("findPerson", "20 campaigns and 20 claims"),
    ("getPage", "10 conditions and 10 steps"),
    ("getResults", "20,000 rounds or cells, and a step for each quarter of an hour"),
    ("keys", "one key"),
    ("listActions", "100 actions; the journal has all"),
    ("listChoices", "4 choices"),
    ("listRefusedEvents", "50 reasons"),
    ("showHealth", "a few tasks for each partition, saga topic and running campaign with an intake topic"),
    ("showOpening", "1,500 presses"),
    ("showSaga", "the history of one saga"),
    ("showSession", "the columns of the coupon table"),
];

/// Operations whose pages need another server, or have no cursor. The tests of their features turn those
/// pages.
const TURNED_ELSEWHERE: [&str; 7] = [
    "countDeadLetters",
    "showDeadLetters",
    "listEntrants",
    "listSagas",
    "listWaitlist",
    "overview",
    "showTakeOver",
];

/// The path, the operation and the name of the list, for each read whose answer has a list that no setting
/// limits.
fn lists() -> Vec<(&'static str, &'static Value, &'static str)> {
    let mut found = Vec::new();
    for (path, methods) in OPENAPI["paths"].as_object().unwrap() {
        let answer = resolve(&methods["get"]["responses"]["200"]["content"]["application/json"]["schema"]);
        let members = answer["properties"].as_object().into_iter().flatten();
        let is_array = |kind: &Value| kind == "array" || kind[0] == "array";
        let mut arrays =
            members.filter(|(_, member)| is_array(&member["type"]) && member["readOnly"] != true);
        let is_campaign = answer["properties"].get("created_offset").is_some();
        if let Some((name, _)) = arrays.next().filter(|_| !is_campaign) {
            found.push((path.as_str(), &methods["get"], name.as_str()));
        }
    }
    found
}

fn has_pages(operation: &Value) -> bool {
    operation["parameters"].as_array().unwrap().iter().any(|parameter| parameter["name"] == "limit")
}

#[test]
fn every_list_has_pages_or_a_bound() {
    let unpaged = lists().into_iter().filter(|(_, operation, _)| !has_pages(operation));
    let unpaged =
        BTreeSet::from_iter(unpaged.map(|(_, operation, _)| operation["operationId"].as_str().unwrap()));
    assert_eq!(unpaged, BOUNDED.map(|(id, _)| id).into());
}

/// Gives each list at least three entries.
fn fill(api: &Api<'_>) {
    let admin = format!("Bearer {ADMIN_KEY}");
    api.call("POST", "/v1/campaigns/a/codes", &[("authorization", &admin)], b"A1\nA2\nA3\nA4\nA5\nA6\nA7")
        .expect_status(200);
    for (id, key) in [("a", "1st"), ("b", "zeta"), ("c", "beta")] {
        api.post("/v1/campaigns", &json!({ "id": id, "stock": 3, "imported_codes": id == "a" }))
            .expect_status(201);
        api.post("/v1/api-keys", &json!({ "name": key, "role": "viewer" })).expect_status(201);
        api.post(&format!("/v1/campaigns/{id}/pause"), &Value::Null).expect_status(200);
        api.claim(id, "kim").expect_problem(423, "paused");
        api.post(&format!("/v1/campaigns/{id}/resume"), &Value::Null).expect_status(200);
        for user in ["kim", "lee", "park"] {
            api.claim(id, user).expect_status(201);
        }
    }
    api.claim("a", "kim").expect_status(200);
    let presses =
        || api.get_as_admin("/v1/campaigns/a/presses?user=kim").json()["presses"].as_array().unwrap().len();
    wait_until("the presses are recorded", || (presses() == 3).then_some(()));
}

#[test]
fn the_pages_of_every_list_make_up_the_list() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    fill(&api);
    // The ledger catches up between two requests.
    let stable = |entry: &Value| match entry.as_object() {
        Some(members) => members.clone().into_iter().filter(|(name, _)| !name.starts_with("issu")).collect(),
        None => entry.clone(),
    };
    for (template, operation, name) in lists() {
        if !has_pages(operation) || TURNED_ELSEWHERE.contains(&operation["operationId"].as_str().unwrap()) {
            continue;
        }
        let path = template.replace("{id}", "a").replace("{user}", "kim");
        let path = path + if template.ends_with("/presses") { "?user=kim&" } else { "?" };
        let entries = |page: &Value| Vec::from_iter(page[name].as_array().unwrap().iter().map(stable));
        let whole = entries(&api.get_as_admin(&path).expect_status(200));
        assert!(whole.len() >= 3, "{path} has only {whole:?}");
        for limit in [1, 2] {
            let (mut joined, mut after) = (Vec::new(), String::new());
            loop {
                let page = api.get_as_admin(&format!("{path}limit={limit}{after}")).expect_status(200);
                assert!(entries(&page).len() <= limit && joined.len() <= whole.len(), "{path}: {page}");
                joined.extend(entries(&page));
                let Some(next) = page.get("next") else { break };
                after = format!("&after={}", next.to_string().trim_matches('"'));
            }
            assert_eq!(joined, whole, "{path} in pages of {limit}");
        }
        api.get_as_admin(&format!("{path}limit=0")).expect_problem(422, "invalid_request");
    }
}
