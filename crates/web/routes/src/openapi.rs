//! Makes the OpenAPI 3.1 document from the table of routes and the types of `dibs-api`.
//!
//! The server reads and serves the file `crates/web/http/src/openapi.json`, so that a review shows each
//! change of the API. A test keeps it current.

mod problems;
mod schemas;
mod webhooks;

use std::collections::BTreeSet;

use dibs_api::schema;
use dibs_model::limits;
use schemars::{Schema, json_schema};
use serde_json::{Map, Value, json};

use self::schemas::Schemas;
use crate::{
    caller::access::Access,
    route::{Content, Describe, Route, RouteKind},
    table::routes,
    wire::names::DRY_RUN,
};

/// Examples by operation, for its request and its statuses. A test holds them against the schemas.
const EXAMPLES: &str = include_str!("openapi/examples.json");

/// Second tag of the operations that a shop's backend calls.
const BACKEND_TAG: &str = "backend";

/// Returns the text of the OpenAPI document.
pub fn openapi_document() -> String {
    let examples: Value = serde_json::from_str(EXAMPLES).expect("the examples are JSON");
    let mut schemas = Schemas::new();
    let mut responses = Map::new();
    let mut paths = json!({});
    let mut tags = BTreeSet::from([webhooks::TAG]);

    // A route without an operation id, such as the event page, is not part of the API.
    for route in routes().filter(|route| !route.operation.id.is_empty()) {
        let mut operation = operation(&route, &examples[route.operation.id], &mut schemas);
        for (status, name, response) in problems::responses(&route) {
            operation["responses"][status.to_string()] =
                json!({ "$ref": format!("#/components/responses/{name}") });
            responses.insert(name, response);
        }
        paths[route.path][route.method.as_str().to_lowercase()] = operation;
        tags.insert(route.operation.tag);
    }

    let mut tags = Vec::from_iter(tags.into_iter().map(|name| json!({ "name": name })));
    let description = "What a shop's backend calls. Generate only these operations for a small client.";
    tags.push(json!({ "name": BACKEND_TAG, "description": description }));

    let mut schemas = schemas.finish();
    let webhooks = webhooks::describe(&mut schemas);
    let document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Dibs",
            "version": env!("CARGO_PKG_VERSION"),
            "summary": "First-come-first-served events that never oversell.",
            "description": "Errors and rejections are problem details (RFC 9457) with a stable `type`. Unknown paths return 404 \
                `no_such_route`, and unsupported methods 405 `method_not_allowed`. Later versions can add fields to responses, and \
                values to an `x-extensible-enum`. `docs/api.md` is a guide to this API.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{ "url": "/" }],
        "tags": tags,
        "paths": paths,
        "webhooks": webhooks,
        "components": { "securitySchemes": security_schemes(), "schemas": schemas, "responses": responses },
    });

    let mut text = String::new();
    write_json(&document, "\n", &mut text);
    text + "\n"
}

fn security_schemes() -> Value {
    json!({
        "api_key": {
            "type": "http",
            "scheme": "bearer",
            "description": "An API key with one of the listed roles. Not needed while the server has no API keys. The key of \
                `--admin-key` has the role `admin`.",
        },
        "user_token": {
            "type": "http",
            "scheme": "bearer",
            "bearerFormat": "JWT",
            "description": "With `--jwt-key`, a JWT identifies the user: the claim of `--jwt-user-claim` is the user's ID, \
                and `exp` is required. With `--user-header`, a header of the reverse proxy identifies the user. Otherwise the body or the \
                path does. The token of a personal link is accepted too, for its campaign.",
        },
    })
}

/// Describes a route as an OpenAPI operation. The caller adds the error responses.
fn operation(route: &Route, examples: &Value, schemas: &mut Schemas) -> Value {
    let about = &route.operation;
    let mut operation = json!({
        "operationId": about.id,
        "tags": Value::from_iter([about.tag].into_iter().chain(about.is_for_backend.then_some(BACKEND_TAG))),
        "summary": about.summary,
        "parameters": parameters(route, schemas),
        "security": security(route.access),
    });

    if !about.note.is_empty() {
        operation["description"] = about.note.into();
    }
    if !about.other_parameters.is_empty() {
        operation[schema::OTHER_PARAMETERS] = about.other_parameters.into();
    }
    if let Some(body) = about.body {
        let content = content(body, examples.get("request"), |describe| schemas.of_request(describe));
        operation["requestBody"] = json!({ "required": !about.is_body_optional, "content": content });
    }

    let answer = about.answer.expect("the table says what each operation answers");
    let usual_meaning = if let Content::Other(_, what) = answer { what } else { "The response." };
    // A route that lists no statuses responds with 200.
    let statuses = if about.statuses.is_empty() { &[(200, usual_meaning)][..] } else { &about.statuses };
    for (status, meaning) in statuses {
        let status = status.to_string();
        let content =
            content(answer, examples.get(&status), |describe| schemas.of_answer(describe, route.kind));
        operation["responses"][&status] = json!({ "description": meaning, "content": content });
        if about.is_revised {
            operation["responses"][&status]["headers"] = json!({ "ETag": { "description": "The revision, for `If-Match`.", "schema": { "type": "string" } } });
        }
    }
    operation
}

/// The ways in which a caller can be admitted. An empty object stands for no credentials.
fn security(access: Access) -> Value {
    let with_role = |roles: &[dibs_keys::Role]| {
        let names = Value::from_iter(roles.iter().map(|role| role.name()));
        json!({ "api_key": names })
    };
    match access {
        Access::Always | Access::Anyone => json!([]),
        Access::User(roles) | Access::Customer(roles) => json!([{}, { "user_token": [] }, with_role(roles)]),
        Access::Key(roles) | Access::LocalKey(roles) => json!([with_role(roles)]),
    }
}

fn content(body: Content, example: Option<&Value>, schema: impl FnOnce(Describe) -> Value) -> Value {
    let (media, schema) = match body {
        Content::Json(describe) => ("application/json", schema(describe)),
        Content::Other(media, what) if media.starts_with("text/") => {
            (media, json!({ "type": "string", "description": what }))
        }
        Content::Other(media, what) => {
            (media, json!({ "type": "string", "format": "binary", "description": what }))
        }
    };
    match example {
        Some(example) => json!({ media: { "schema": schema, "example": example } }),
        None => json!({ media: { "schema": schema } }),
    }
}

fn parameter(place: &str, name: &str, description: &str, schema: Value) -> Value {
    json!({ "in": place, "name": name, "description": description, "required": place == "path", "schema": schema })
}

/// The parameters of a route: those of its path and its query, and those that follow from its kind.
fn parameters(route: &Route, schemas: &mut Schemas) -> Vec<Value> {
    let variables = route.path.split('/').filter_map(|part| part.strip_circumfix('{', '}'));
    let mut all = Vec::from_iter(variables.map(|name| {
        let (description, schema) = variable(route, name);
        parameter("path", name, description, schema)
    }));
    for describe in &route.operation.queries {
        all.extend(schemas.parameters(*describe));
    }

    if matches!(route.kind, RouteKind::Claim | RouteKind::Command | RouteKind::Write) {
        let description = "Identifies the request: at most 64 bytes, with or without quotes. A retry has no further effect, and \
            another request with this key is rejected.";
        let schema =
            json!({ "type": "string", "maxLength": limits::REQUEST_KEY_BYTES, "pattern": schema::ONE_LINE });
        all.push(parameter("header", "Idempotency-Key", description, schema));
    }

    if route.kind == RouteKind::Write {
        let description = "Changes nothing, and responds with 200 and `trial`, or with the rejection. A JSON body can have it too.";
        all.push(parameter("query", DRY_RUN, description, json!({ "type": "boolean", "default": false })));

        if route.operation.is_revised {
            let description = r#"The `ETag` of an earlier answer. `"0"` expects that nothing exists yet."#;
            all.push(parameter(
                "header",
                "If-Match",
                description,
                // Weak tags, lists and tags without quotes are accepted too, so no pattern describes them.
                json!({ "type": "string" }),
            ));
        }
    }
    all
}

/// Description and schema of a variable in a path.
fn variable(route: &Route, name: &str) -> (&'static str, Value) {
    let text = |limit: fn(&mut Schema)| {
        let mut schema = json_schema!({ "type": "string" });
        limit(&mut schema);
        Value::from(schema)
    };
    let any = text(|_| {});
    match name {
        "id" if route.path.starts_with("/v1/campaigns/") => ("ID of the campaign.", text(schema::identifier)),
        "user" => {
            ("ID of the user. Ignored if a header or a JWT identifies the user.", text(schema::user_id))
        }
        "name" => ("Name of the API key.", text(schema::identifier)),
        "code" => ("Code of the coupon.", any),
        "topic" => ("Name of the topic, such as `orders`. `orders-dlt` means the same.", any),
        "saga" if route.kind == RouteKind::Command => ("Name of the saga in the definitions.", any),
        _ => ("Its `id`.", any),
    }
}

/// Writes JSON with one line for each value that is short enough. `line_start` is a line break and the
/// indentation.
fn write_json(value: &Value, line_start: &str, out: &mut String) {
    const SHORT: usize = 200;
    let flat = value.to_string();
    let inner = format!("{line_start} ");
    let (open, close, parts): (_, _, Vec<_>) = match value {
        Value::Object(members) if flat.len() > SHORT => {
            ('{', '}', members.iter().map(|(name, value)| (format!("{}:", json!(name)), value)).collect())
        }
        Value::Array(items) if flat.len() > SHORT => {
            ('[', ']', items.iter().map(|item| (String::new(), item)).collect())
        }
        _ => return out.push_str(&flat),
    };

    for (index, (name, part)) in parts.into_iter().enumerate() {
        out.push(if index == 0 { open } else { ',' });
        out.extend([&*inner, &name]);
        write_json(part, &inner, out);
    }
    out.push_str(line_start);
    out.push(close);
}
