//! Validates responses with `openapi.json`: it must contain the operation, the status and a schema for the
//! body.

use std::{
    collections::BTreeSet,
    sync::{LazyLock, Mutex},
};

use serde_json::{Value, json};

use super::{
    http::{Connection, Response},
    server::{ADMIN_KEY, wait_for_issuer, wait_until},
};

pub(crate) static OPENAPI: LazyLock<Value> =
    LazyLock::new(|| serde_json::from_str(include_str!("../../../web/http/src/openapi.json")).unwrap());

/// The documented responses that have occurred in a test.
#[derive(Default)]
pub(crate) struct Coverage {
    /// Operations with a status.
    pub(crate) responses: Mutex<BTreeSet<(String, u16)>>,
    /// Problem types.
    pub(crate) problems: Mutex<BTreeSet<String>>,
}

/// API client that validates every response.
pub(crate) struct Api<'a> {
    pub(crate) address: String,
    coverage: Option<&'a Coverage>,
}

impl<'a> Api<'a> {
    pub(crate) fn new(address: &str) -> Api<'a> {
        Api { address: address.to_owned(), coverage: None }
    }

    pub(crate) fn with_coverage(address: &str, coverage: &'a Coverage) -> Api<'a> {
        Api { address: address.to_owned(), coverage: Some(coverage) }
    }

    /// Sends a request. A restock or a reduction gets a new `Idempotency-Key`, unless it has that header.
    #[track_caller]
    pub(crate) fn call(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Response {
        let key = fastrand::u64(..).to_string();
        let mut headers = headers.to_vec();
        let route = path.split('?').next().unwrap_or_default();
        let needs_key = route.ends_with("/restock") || route.ends_with("/reduce");
        if needs_key && !headers.iter().any(|(name, _)| name.ends_with("idempotency-key")) {
            headers.push(("idempotency-key", &key));
        }

        let response = Connection::open(&self.address).request(method, path, &headers, body);
        self.check_documented(method, path, &response);
        response
    }

    #[track_caller]
    pub(crate) fn get(&self, path: &str) -> Response {
        self.call("GET", path, &[], b"")
    }

    /// Sends a GET request with the admin key.
    #[track_caller]
    pub(crate) fn get_as_admin(&self, path: &str) -> Response {
        self.call("GET", path, &[("authorization", &format!("Bearer {ADMIN_KEY}"))], b"")
    }

    /// Sends a POST request with the admin key.
    #[track_caller]
    pub(crate) fn post(&self, path: &str, body: &Value) -> Response {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        self.call("POST", path, &[("authorization", &format!("Bearer {ADMIN_KEY}"))], body.as_bytes())
    }

    /// Sends a change with the campaign's revision, as the editor does. Its lists can leave items out.
    #[track_caller]
    pub(crate) fn post_with_revision(&self, path: &str, body: &Value) -> Response {
        let campaign = self.get_as_admin(path.rsplit_once('/').unwrap().0);
        let login = format!("Bearer {ADMIN_KEY}");
        let headers = [("authorization", &*login), ("if-match", campaign.header("etag").unwrap())];
        self.call("POST", path, &headers, body.to_string().as_bytes())
    }

    /// Sends a POST request with the admin key and an `Idempotency-Key`.
    #[track_caller]
    pub(crate) fn post_with_key(&self, path: &str, key: &str, body: &Value) -> Response {
        let headers = [("authorization", &*format!("Bearer {ADMIN_KEY}")), ("idempotency-key", key)];
        self.call("POST", path, &headers, body.to_string().as_bytes())
    }

    #[track_caller]
    pub(crate) fn claim(&self, campaign: &str, user: &str) -> Response {
        self.post(&format!("/v1/campaigns/{campaign}/claims"), &json!({ "user": user }))
    }

    /// Returns the report of an audit, once the ledger has processed the whole log.
    #[track_caller]
    pub(crate) fn audit(&self) -> Value {
        wait_for_issuer(&self.address);
        wait_until("the audit is complete", || {
            let audit = self.post("/v1/audit", &Value::Null).expect_status(200);
            (audit["exact"] == true || audit["differences"] != 0).then_some(audit)
        })
    }

    /// Fails if `openapi.json` does not document the operation, the status, the headers or the fields of the
    /// body.
    #[track_caller]
    pub(crate) fn check_documented(&self, method: &str, path: &str, response: &Response) {
        let operation =
            find_operation(method, path).unwrap_or_else(|| panic!("{method} {path} is not documented"));
        let name = operation["operationId"].as_str().unwrap();
        let documented = resolve(&operation["responses"][response.status.to_string()]);
        assert!(documented.is_object(), "{name} has no documented {}: {}", response.status, response.text());
        let media = response.header("content-type").unwrap_or("").split(';').next().unwrap();
        let content = &documented["content"][media];
        assert!(content.is_object(), "{name} {} is not documented as {media:?}", response.status);
        for header in documented["headers"].as_object().into_iter().flatten() {
            let present = response.header(&header.0.to_ascii_lowercase()).is_some();
            assert!(present, "{name} {} lacks {}", response.status, header.0);
        }
        if media.ends_with("json") {
            validate(&content["schema"], &response.json(), "")
                .unwrap_or_else(|e| panic!("{name}{e}: {}", response.text()));
        }
        if let Some(coverage) = self.coverage {
            coverage.responses.lock().unwrap().insert((name.to_owned(), response.status));
            if response.status >= 400 {
                coverage
                    .problems
                    .lock()
                    .unwrap()
                    .insert(response.json()["type"].as_str().unwrap().to_owned());
            }
        }
    }
}

/// Returns the documented operation for a request.
fn find_operation(method: &str, path: &str) -> Option<&'static Value> {
    let parts: Vec<&str> = path.split('?').next().unwrap().split('/').collect();
    let matches = |template: &str| {
        let wanted: Vec<&str> = template.split('/').collect();
        wanted.len() == parts.len() && wanted.iter().zip(&parts).all(|(w, p)| w.starts_with('{') || w == p)
    };
    let (_, methods) = OPENAPI["paths"].as_object()?.iter().find(|(template, _)| matches(template))?;
    methods.get(method.to_ascii_lowercase())
}

pub(crate) fn resolve(value: &'static Value) -> &'static Value {
    match value["$ref"].as_str() {
        Some(path) => OPENAPI.pointer(&path[1..]).unwrap_or_else(|| panic!("{path} does not exist")),
        None => value,
    }
}

/// Checks a problem of a request without a documented operation: an unknown path or a wrong method.
#[track_caller]
pub(crate) fn expect_undocumented_problem(response: &Response, status: u16, name: &str) {
    response.expect_problem(status, name);
    assert_eq!(response.header("content-type"), Some("application/problem+json"));
    validate(&OPENAPI["components"]["schemas"]["Problem"], &response.json(), "").unwrap();
}

const UNDOCUMENTED: &str = "is not documented";

/// Validates a value with the subset of JSON Schema 2020-12 that `openapi.json` uses. Unknown keywords are an
/// error, so that no part of a schema is ignored.
pub(crate) fn validate(schema: &'static Value, value: &Value, at: &str) -> Result<(), String> {
    let fail = |what: String| Err(format!("{at}: {what}"));
    if value.is_null() && schema["type"].as_array().is_some_and(|names| names.contains(&json!("null"))) {
        return Ok(());
    }
    for (keyword, want) in schema.as_object().into_iter().flatten() {
        let all = || want.as_array().expect("a list").iter();
        let holds = match keyword.as_str() {
            "title" | "description" | "default" | "example" | "readOnly" | "x-null-meaning" | "x-filters"
            | "x-findings" => true,
            "$ref" => validate(resolve(schema), value, at).map(|()| true)?,
            "x-problem-types" => all().any(|uri| value["type"] == *uri),
            "type" | "x-accepted-types" if want.is_array() => all().any(|name| is_type(name, value)),
            "type" => is_type(want, value),
            "const" => value == want,
            "enum" | "x-extensible-enum" => all().any(|w| w == value),
            "minimum" => value.as_i64() >= want.as_i64(),
            "maximum" => value.as_i64() <= want.as_i64(),
            "minLength" => value.as_str().is_some_and(|s| s.chars().count() as u64 >= want.as_u64().unwrap()),
            "maxLength" => value.as_str().is_some_and(|s| s.chars().count() as u64 <= want.as_u64().unwrap()),
            "maxItems" => value.as_array().is_some_and(|items| items.len() as u64 <= want.as_u64().unwrap()),
            // Not checked. The only pattern is for campaign IDs, and the server validates them itself.
            "pattern" => value.is_string(),
            "format" if want == "double" => value.is_number(),
            "format" if want == "int64" => value.is_i64(),
            "format" => value.as_str().is_some_and(|s| s.len() == 24 && s.parse::<jiff::Timestamp>().is_ok()),
            "required" => all().all(|name| value.get(name.as_str().unwrap()).is_some()),
            "additionalProperties" => {
                let known = &schema["properties"];
                let mut others =
                    value.as_object().into_iter().flatten().filter(|(name, _)| known.get(name).is_none());
                match want {
                    Value::Bool(false) => others.next().is_none(),
                    schema => {
                        others
                            .try_for_each(|(name, value)| validate(schema, value, &format!("{at}.{name}")))?;
                        true
                    }
                }
            }
            "properties" => {
                for (name, schema) in want.as_object().unwrap() {
                    if let Some(value) = value.get(name) {
                        validate(schema, value, &format!("{at}.{name}"))?;
                    }
                }
                true
            }
            "items" => {
                for (i, item) in value.as_array().into_iter().flatten().enumerate() {
                    validate(want, item, &format!("{at}[{i}]"))?;
                }
                true
            }
            "allOf" => {
                all().try_for_each(|s| validate(s, value, at))?;
                true
            }
            "oneOf" => {
                // For other validators, a variant with further members fits too.
                let results = all().map(|variant| validate(variant, value, at));
                let fitting =
                    Vec::from_iter(results.filter(|result| {
                        result.as_ref().err().is_none_or(|why| why.ends_with(UNDOCUMENTED))
                    }));
                fitting == [Ok(())]
            }
            other => return fail(format!("the schema has the unknown keyword {other}")),
        };
        if !holds {
            return fail(format!("{keyword} {want} does not hold"));
        }
    }
    // Clients must expect new members, but this server has none that its types lack.
    if let (Some(known), true) = (schema["properties"].as_object(), schema["type"] == "object")
        && let Some(name) =
            value.as_object().and_then(|members| members.keys().find(|name| !known.contains_key(*name)))
    {
        return fail(format!("{name} {UNDOCUMENTED}"));
    }

    Ok(())
}

fn is_type(name: &Value, value: &Value) -> bool {
    match name.as_str().expect("the name of a type") {
        "null" => value.is_null(),
        "object" => value.is_object(),
        "array" => value.is_array(),
        "string" => value.is_string(),
        "integer" => value.is_i64() || value.is_u64(),
        "number" => value.is_number(),
        "boolean" => value.is_boolean(),
        other => panic!("unknown type {other}"),
    }
}
