//! Tests of what generated clients need. `examples/check generated-clients` runs real ones.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::support::{
    contract::{Api, OPENAPI, resolve},
    server::Server,
};

/// Calls `visit` with a schema and with all schemas that it contains or refers to.
fn visit_schemas(schema: &'static Value, visit: &mut impl FnMut(&'static Value)) {
    let schema = resolve(schema);
    visit(schema);
    let fields = schema["properties"].as_object().into_iter().flat_map(|fields| fields.values());
    let variants = schema["oneOf"].as_array().into_iter().flatten();
    let elements =
        [&schema["items"], &schema["additionalProperties"]].into_iter().filter(|one| one.is_object());
    for inner in fields.chain(variants).chain(elements) {
        visit_schemas(inner, visit);
    }
}

fn operations() -> impl Iterator<Item = &'static Value> {
    let paths =
        ["paths", "webhooks"].into_iter().flat_map(|part| OPENAPI[part].as_object().unwrap().values());
    paths.flat_map(|methods| methods.as_object().unwrap().values())
}

fn request_schema(operation: &'static Value) -> &'static Value {
    &operation["requestBody"]["content"]["application/json"]["schema"]
}

/// The types that a schema allows, apart from `null`.
fn types_of(schema: &'static Value) -> BTreeSet<&'static str> {
    let variants = schema["oneOf"].as_array().into_iter().flatten().flat_map(|one| types_of(resolve(one)));
    let listed = schema["type"].as_array().into_iter().flatten().chain([&schema["type"]]);
    listed.filter_map(Value::as_str).chain(variants).filter(|name| *name != "null").collect()
}

/// OpenAPI Generator's Spring clients make an empty class of a value with several types. The example's README
/// maps the exceptions.
#[test]
fn only_three_named_schemas_have_several_types_and_a_backend_needs_none() {
    let mapped = ["Condition", "Maximum", "PageText"].map(|name| &OPENAPI["components"]["schemas"][name]);
    let mut backend_operations = 0;
    for operation in operations() {
        let is_for_backend = operation["tags"].as_array().unwrap().contains(&json!("backend"));
        backend_operations += usize::from(is_for_backend);
        let responses = operation["responses"].as_object().unwrap().values();
        let responses = responses.map(|response| &response["content"]["application/json"]["schema"]);
        for body in responses.chain([request_schema(operation)]) {
            visit_schemas(body, &mut |schema| {
                let is_mapped = mapped.contains(&schema)
                    || schema["oneOf"][0].is_object() && mapped.contains(&resolve(&schema["oneOf"][0]));
                let id = &operation["operationId"];
                assert!(types_of(schema).len() <= 1 || is_mapped && !is_for_backend, "{id}: {schema}");
            });
        }
    }
    assert!(backend_operations >= 12);
}

/// A Spring client leaves out only nullable fields. For the others it sends `null`, `[]` or `{}`.
#[test]
fn every_optional_field_of_a_request_is_nullable() {
    let routes =
        OPENAPI["paths"].as_object().unwrap().values().flat_map(|path| path.as_object().unwrap().values());
    for body in routes.map(request_schema).map(resolve) {
        let required = body["required"].as_array().cloned().unwrap_or_default();
        for (name, field) in body["properties"].as_object().into_iter().flatten() {
            let is_exempt = required.contains(&json!(name)) || field["readOnly"] == true;
            assert!(is_exempt || field.to_string().contains(r#""null""#), "{name}: {field}");
        }
    }
}

#[test]
fn null_is_unset_inside_rounds_limits_and_conditions_but_not_in_data() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let definition = json!({
        "id": "nested", "stock": 4, "opens_at": "2099-01-01T00:00:00Z", "note": "null", "data": null,
        "rounds": {"every_seconds": 60, "count": 2, "at": null, "daily": null, "periods": null},
        "limits": [{"per": ["round"], "max": 2, "counts": null}],
        "require": {"age": {"min": 19, "max": null, "not": null}},
    });
    api.post("/v1/campaigns", &definition).expect_status(201);
    let created = api.get_as_admin("/v1/campaigns/nested").expect_status(200);
    assert_eq!((&created["require"], &created["note"]), (&json!({"age": {"min": 19}}), &json!("null")));
    assert_eq!(created["limits"], json!([{"per": ["round"], "max": 2}]));

    for wrong in
        [json!({"id": "n", "stock": 1, "data": {"policy_id": null}}), json!({"id": "n", "stock": null})]
    {
        api.post("/v1/campaigns", &wrong).expect_problem(422, "invalid_request");
    }
}

#[test]
fn null_in_a_change_removes_an_end_and_keeps_other_settings() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let definition = json!({"id": "c", "stock": 4, "title": "Summer", "closes_at": "2099-01-01T00:00:00Z"});
    api.post("/v1/campaigns", &definition).expect_status(201);
    let change = json!({"title": null, "waitlist": null, "closes_at": null});
    let changed = api.post("/v1/campaigns/c/change", &change).expect_status(200);
    assert_eq!(json!([changed["title"], changed["stock"], changed["closes_at"]]), json!(["Summer", 4, null]));
}

#[test]
fn null_never_selects_all_sagas_or_skips_a_dry_run() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let all = api.post("/v1/sagas", &json!({"action": "compensate", "id": null, "state": null}));
    assert_eq!(all.expect_problem(422, "invalid_request")["field"], "id");
    let create = api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "dry_run": null}));
    assert_eq!(create.expect_problem(422, "invalid_request")["field"], "dry_run");
}
