//! Reads the pre-launch checks of a campaign, and the findings of a server.

use std::collections::BTreeSet;

use regex::Regex;
use serde_json::{Value, json};

use super::{
    contract::Api,
    server::{ADMIN_KEY, Server, run_dibs, wait_until},
};

pub(crate) fn create_campaign(server: &Server) {
    Api::new(&server.address)
        .post("/v1/campaigns", &json!({"id": "summer", "stock": 500}))
        .expect_status(201);
}

/// One check of the campaign `summer`. `null` if the list lacks it.
pub(crate) fn check(server: &Server, name: &str) -> Value {
    let all = Api::new(&server.address).get_as_admin("/v1/campaigns/summer/checks").expect_status(200);
    let found = all["checks"].as_array().unwrap().iter().find(|check| check["name"] == name);
    let Some(check) = found else { return Value::Null };
    assert!(check["ok"] == true || all["ready"] == false, "{all}");
    check.clone()
}

/// Whether a check is good, and whether it warns.
pub(crate) fn verdict(check: &Value) -> (bool, bool) {
    (check["ok"].as_bool().expect("the list has the check"), check["warning"] == true)
}

/// The first group of each match.
pub(crate) fn find_all<'t>(pattern: &str, text: &'t str) -> BTreeSet<&'t str> {
    Regex::new(pattern).unwrap().captures_iter(text).map(|found| found.get(1).unwrap().as_str()).collect()
}

/// Waits until `dibs status` and the gauge both have a kind of finding, or both lack it.
#[track_caller]
pub(crate) fn expect_finding(server: &Server, kind: &str, is_found: bool) {
    wait_until(kind, || {
        let status = run_dibs(&["status", "--json", "--url", &server.url(), "--admin-key", ADMIN_KEY]);
        let status = String::from_utf8(status.stdout).unwrap();
        let printed = find_all(r#""kind": ?"(\w+)""#, &status);
        let metrics = Api::new(&server.address).get("/metrics");
        let counted = find_all(r#"dibs_findings\{kind="(\w+)".* [1-9]"#, metrics.text());
        (status.contains("attention") && printed == counted && counted.contains(kind) == is_found)
            .then_some(())
    });
}
