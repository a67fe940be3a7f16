//! Follows a finding through its views: the API, `dibs status`, the metric and the checks of an event.

use std::collections::BTreeSet;

pub(crate) use dibs_api::findings::FindingKind as Kind;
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

/// The first group of each match.
pub(crate) fn find_all<'t>(pattern: &str, text: &'t str) -> BTreeSet<&'t str> {
    Regex::new(pattern).unwrap().captures_iter(text).map(|found| found.get(1).unwrap().as_str()).collect()
}

fn find_in(findings: &Value, kind: Kind) -> Option<Value> {
    findings.as_array()?.iter().find(|finding| finding["kind"] == kind.name()).cloned()
}

/// A finding in the pre-launch checks of a campaign. `null` if they lack it.
#[track_caller]
pub(crate) fn check(server: &Server, id: &str, kind: Kind) -> Value {
    let checks =
        Api::new(&server.address).get_as_admin(&format!("/v1/campaigns/{id}/checks")).expect_status(200);
    let found = find_in(&checks["findings"], kind).unwrap_or_default();
    assert!(found["severity"] != "critical" || checks["ready"] == false, "{checks}");
    found
}

/// The finding in `dibs status`, and whether the metric counts it.
fn read_status(server: &Server, kind: Kind) -> Option<(Option<Value>, bool)> {
    let output = run_dibs(&["status", "--json", "--url", &server.url(), "--admin-key", ADMIN_KEY]);
    let status: Value = serde_json::from_slice(&output.stdout).ok()?;
    assert_eq!(output.status.success(), status["attention"] == json!([]), "{status}");

    let urgent = find_in(&status["attention"], kind);
    let finding = urgent.clone().or(find_in(&status["warnings"], kind));
    assert!(
        finding.as_ref().is_none_or(|found| (found["severity"] != "info") == urgent.is_some()),
        "{status}"
    );

    let metrics = Api::new(&server.address).get("/metrics");
    let severities = find_all(
        &format!(r#"dibs_findings\{{kind="{}",severity="(\w+)".* [1-9]"#, kind.name()),
        metrics.text(),
    );
    let is_counted = match &finding {
        Some(found) => severities.contains(found["severity"].as_str()?),
        None => !severities.is_empty(),
    };
    Some((finding, is_counted))
}

/// A finding that a test has provoked. The test fails unless it also sees it end.
pub(crate) struct Seen {
    kind: Kind,
    pub(crate) finding: Value,
    /// The campaign whose checks had it.
    campaign: Option<String>,
    has_ended: bool,
}

/// Waits until all views have a finding, with the same severity and advice.
#[track_caller]
pub(crate) fn see(server: &Server, kind: Kind) -> Seen {
    let finding =
        wait_until(kind.name(), || read_status(server, kind).filter(|(_, is_counted)| *is_counted)?.0);
    let severity = if finding["accepted"] == true { "info" } else { kind.info().severity.name() };
    assert_eq!(finding["severity"], severity);

    // The checks of each campaign have the findings of the server, apart from those about the survey itself.
    let campaigns = Api::new(&server.address).get_as_admin("/v1/campaigns").json();
    let campaign =
        finding["subject"].as_str().or(campaigns["campaigns"][0]["id"].as_str()).map(str::to_owned);
    let campaign = campaign.filter(|_| ![Kind::LaterOpenings, Kind::TableNotCounted].contains(&kind));
    if let Some(id) = &campaign {
        let in_checks =
            wait_until("the checks have it", || Some(check(server, id, kind)).filter(Value::is_object));
        assert_eq!([&in_checks["severity"], &in_checks["fix"]], [&finding["severity"], &finding["fix"]]);
    }
    Seen { kind, finding, campaign, has_ended: false }
}

/// For a finding that only a write or a start can have. `output` is its response or its message.
#[track_caller]
pub(crate) fn see_in(output: &str, kind: Kind) -> Seen {
    assert!(output.contains(kind.name()), "{output}");
    Seen { kind, finding: Value::Null, campaign: None, has_ended: false }
}

impl Seen {
    #[track_caller]
    pub(crate) fn saying(self, cause: &str) -> Seen {
        assert!(self.finding["message"].as_str().unwrap().contains(cause), "{}", self.finding);
        self
    }

    /// Waits until no view has it.
    #[track_caller]
    pub(crate) fn ends(mut self, server: &Server) {
        let what = format!("the end of {}", self.kind.name());
        wait_until(&what, || (read_status(server, self.kind)? == (None, false)).then_some(()));
        if let Some(id) = &self.campaign {
            wait_until(&what, || check(server, id, self.kind).is_null().then_some(()));
        }
        self.has_ended = true;
    }

    #[track_caller]
    pub(crate) fn ends_in(mut self, output: &str) {
        assert!(!output.contains(self.kind.name()), "{output}");
        self.has_ended = true;
    }
}

impl Drop for Seen {
    fn drop(&mut self) {
        assert!(
            self.has_ended || std::thread::panicking(),
            "the test has not seen the end of {}",
            self.kind.name()
        );
    }
}
