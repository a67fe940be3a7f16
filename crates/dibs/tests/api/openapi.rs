//! `openapi.json` agrees with its own examples, and with the manual.

use std::collections::BTreeSet;

use dibs_api::problem::ProblemType;
use serde_json::json;

use crate::support::contract::{OPENAPI, resolve, validate};

#[test]
fn the_schema_validator_rejects_invalid_problems() {
    let problem = &OPENAPI["components"]["schemas"]["Problem"];
    let good = json!({"type": "urn:dibs:problem:sold_out", "title": "Sold out", "status": 409});
    assert_eq!(validate(problem, &good, ""), Ok(()));
    for (name, value) in [
        ("type", json!("urn:dibs:problem:other")),
        ("status", json!(200)),
        ("status", json!("409")),
        ("extra", json!(1)),
        ("opens_at", json!("tomorrow")),
    ] {
        let mut bad = good.clone();
        bad[name] = value;
        assert!(validate(problem, &bad, "").is_err(), "{bad}");
    }
    assert!(validate(problem, &json!({"title": "", "status": 409}), "").is_err());
}

/// Generators turn `enum` into a closed type, which fails on the first new value.
#[test]
fn a_new_problem_type_breaks_no_generated_client() {
    assert!(!OPENAPI.to_string().contains(r#""enum":["urn:dibs:problem"#));
}

/// Users copy the examples, so they must be valid.
#[test]
fn openapi_examples_match_their_schemas() {
    for (path, methods) in OPENAPI["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            let responses = operation["responses"].as_object().unwrap().values().map(resolve);
            for content in responses.filter_map(|r| r["content"].as_object()).flat_map(|c| c.values()) {
                if let Some(example) = content.get("example") {
                    validate(&content["schema"], example, "")
                        .unwrap_or_else(|e| panic!("{method} {path}{e}"));
                }
            }
        }
    }
}

/// The table of problem types and docs/reference/api.md have the same names.
#[test]
fn every_problem_type_is_in_the_docs() {
    let names = BTreeSet::from_iter(ProblemType::ALL.iter().map(|kind| kind.info().name.to_owned()));
    let page = include_str!("../../../../docs/reference/api.md");
    let (_, section) = page.split_once("## Problems").expect("a section Problems");
    let rows = section.lines().filter_map(|line| line.strip_prefix("| ")?.split('`').nth(1));
    // No route returns these two, so the text above the table names them.
    let unrouted = ["no_such_route", "method_not_allowed"].into_iter().filter(|name| section.contains(name));
    assert_eq!(
        rows.chain(unrouted).map(String::from).collect::<BTreeSet<_>>(),
        names,
        "docs/reference/api.md (left), the code (right)"
    );
}

/// docs/reference/api.md contains every route.
#[test]
fn every_route_is_in_the_docs() {
    let page = include_str!("../../../../docs/reference/api.md");
    for (path, methods) in OPENAPI["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            let call = format!("`{} {path}", method.to_uppercase());
            assert!(page.contains(&call), "{call}` is not in docs/reference/api.md");
        }
    }
}
