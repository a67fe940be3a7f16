//! Walks the table of findings. Each is provoked, seen in every view, repaired, and seen to end.

mod arrivals;
mod campaigns;
mod server;

use std::{collections::BTreeSet, fs, path::Path};

use serde_json::{Value, json};

use crate::support::{
    checks::{Kind, find_all},
    contract::Api,
    server::{Server, files_with},
};

const LATER: &str = "2099-01-01T00:00:00Z";

/// Creates a campaign that opens later, unless its settings say otherwise.
#[track_caller]
fn schedule(server: &Server, id: &str, settings: &Value) {
    let mut campaign = json!({"id": id, "stock": 10, "opens_at": LATER});
    campaign.as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());
    Api::new(&server.address).post("/v1/campaigns", &campaign).expect_status(201);
}

/// Tests with the set-up that a finding needs stand beside their subject, and some need database servers.
#[test]
fn every_kind_of_finding_has_a_test_that_sees_it_begin_and_end() {
    let mut seen = BTreeSet::new();
    for file in files_with(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests"), "Kind::") {
        let source = fs::read_to_string(file).unwrap();
        // A call of `see` or `see_in`, or a row of a table that goes to one.
        let kinds = find_all(r"(?:\bsee(?:_in)?\([^;]*?,|\n\s*\()\s*Kind::(\w+)", &source);
        seen.extend(kinds.into_iter().map(str::to_owned));
    }

    let unseen = Vec::from_iter(Kind::ALL.iter().filter(|kind| !seen.contains(&format!("{kind:?}"))));
    // Only root can give a server a small disk, as `cargo xtask disk-full` does.
    assert_eq!(unseen, [&Kind::Disk]);
}
