//! Turns the OpenAPI document of a server into requests that leave its data as it is.

use anyhow::Context;
use serde_json::{Value, json};

use super::world::{CAMPAIGN, PAGE, USER, World};
use crate::http;

/// Operations that are no `GET` and have no `dry_run`, but change nothing.
const READS: [&str; 5] = ["audit", "proveCampaign", "makeSymbols", "readCodeFile", "showAvailability"];
/// Optional parameters with which an operation is measured once more.
const VARIANTS: [(&str, &str); 2] = [("lean", "true"), ("find", USER)];
const CLAIM: &str = "claim";
/// Takes the whole definition, which differs between the worlds.
const APPLY: &str = "applyCampaign";
const JSON: &str = "application/json";

/// One way to call an operation.
#[derive(Clone)]
pub(super) struct Route {
    /// The `operationId`.
    pub(super) operation: String,
    /// Whether it has an optional parameter that changes the work.
    pub(super) is_variant: bool,
    pub(super) is_stream: bool,
    method: String,
    /// Path and query, with the placeholders of the path.
    target: String,
    content_type: String,
    body: String,
}

/// The operations of a server.
#[derive(Default)]
pub(super) struct Table {
    /// The claim is the last one, because it changes the world.
    pub(super) routes: Vec<Route>,
    /// Operations without a route, each with the reason.
    pub(super) left_out: Vec<(String, String)>,
}

impl Table {
    pub(super) fn read(document: &Value) -> anyhow::Result<Table> {
        let mut table = Table::default();
        for (path, methods) in document["paths"].as_object().context("the OpenAPI document has no paths")? {
            for (method, operation) in methods.as_object().into_iter().flatten() {
                let method = method.to_uppercase();
                match Route::new(&method, path, operation) {
                    Ok(route) => {
                        let variants = VARIANTS.map(|variant| route.variant(operation, variant));
                        table.routes.extend([route].into_iter().chain(variants.into_iter().flatten()));
                    }
                    Err(reason) => table.left_out.push((format!("`{method} {path}`"), reason)),
                }
            }
        }
        table.routes.sort_by_key(Route::is_claim);
        Ok(table)
    }
}

impl Route {
    /// # Errors
    /// The reason why the operation cannot be measured.
    fn new(method: &str, path: &str, operation: &Value) -> Result<Route, String> {
        let id = operation["operationId"].as_str().unwrap_or_default();
        let mut target =
            path.replace("/campaigns/{id}", &format!("/campaigns/{CAMPAIGN}")).replace("{user}", USER);
        if target.replace("{code}", "").contains('{') {
            return Err("The worlds have nothing that the path could name".to_owned());
        }
        for parameter in parameters(operation).filter(|parameter| parameter["in"] == "query") {
            match (parameter["name"].as_str().unwrap_or_default(), parameter["required"] == true) {
                ("dry_run", _) => target = with_query(&target, "dry_run=true"),
                ("skip_lines", _) => target = with_query(&target, "skip_lines=0"),
                ("limit", _) => target = with_query(&target, &format!("limit={PAGE}")),
                (name @ ("user" | "find"), true) => target = with_query(&target, &format!("{name}={USER}")),
                (name, true) => return Err(format!("No value is known for `{name}`")),
                (_, false) => {}
            }
        }
        if method != "GET" && id != CLAIM && !READS.contains(&id) && parameter(operation, "dry_run").is_none()
        {
            return Err("A write without `dry_run`".to_owned());
        }
        let (content_type, body) = body(path, operation).ok_or("No body is known")?;
        Ok(Route {
            operation: id.to_owned(),
            is_variant: false,
            is_stream: operation["responses"]["200"]["content"].get("text/event-stream").is_some(),
            method: method.to_owned(),
            target,
            content_type,
            body,
        })
    }

    /// Returns the route with one of [`VARIANTS`], if the operation has this optional parameter.
    fn variant(&self, operation: &Value, (name, value): (&str, &str)) -> Option<Route> {
        parameter(operation, name).filter(|parameter| parameter["required"] != true)?;
        Some(Route {
            is_variant: true,
            target: with_query(&self.target, &format!("{name}={value}")),
            ..self.clone()
        })
    }

    pub(super) fn is_claim(&self) -> bool {
        self.operation == CLAIM
    }

    pub(super) fn name(&self) -> String {
        format!("`{} {}`", self.method, self.target.replace(CAMPAIGN, "{id}").replace(USER, "{user}"))
    }

    pub(super) fn request(&self, world: &mut World) -> String {
        if self.is_claim() {
            return world.new_claim();
        }
        let body = if self.operation == APPLY { &world.definition } else { &self.body };
        http::request(&self.method, &self.target.replace("{code}", &world.code), &self.content_type, body)
    }
}

fn parameters(operation: &Value) -> impl Iterator<Item = &Value> {
    operation["parameters"].as_array().into_iter().flatten()
}

fn parameter<'a>(operation: &'a Value, name: &str) -> Option<&'a Value> {
    parameters(operation).find(|parameter| parameter["name"] == name)
}

fn with_query(target: &str, pair: &str) -> String {
    format!("{target}{}{pair}", if target.contains('?') { '&' } else { '?' })
}

/// Returns content type and body: one that fits the worlds, or else the example of the document.
fn body(path: &str, operation: &Value) -> Option<(String, String)> {
    let Some((content_type, content)) =
        operation["requestBody"]["content"].as_object().and_then(|all| all.iter().next())
    else {
        return Some((JSON.to_owned(), String::new()));
    };
    let body = match path.strip_prefix("/v1/campaigns").map_or(path, |rest| rest.trim_start_matches("/{id}"))
    {
        "" => json!({"id": "new", "stock": 10, "data": {"policy_id": 99}}),
        "/availability" => json!({"user": USER}),
        "/change" => json!({"title": "New"}),
        "/links" | "/links/withdraw" => json!({"link_users": [USER]}),
        "/links/sheet" => json!(USER),
        "/missing-rows" => json!({"decision": "insert"}),
        "/parts/close" | "/parts/pause" | "/parts/resume" => json!({"per": {"store": "s0"}}),
        "/recall" => json!({"recall_reason": "A mistake"}),
        "/reduce" => json!({"units": 1}),
        "/quantity" => json!({"quantity": 10_000_000}),
        "/resume" | "/v1/coupons/{code}/unredeem" => json!({}),
        "/v1/api-keys" => json!({"name": "new", "role": "admin"}),
        "/v1/erasures" => json!({"user": USER}),
        _ => content.get("example")?.clone(),
    };
    Some((content_type.clone(), body.as_str().map_or_else(|| body.to_string(), str::to_owned)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_is_either_walked_without_effect_or_named_as_left_out() {
        let query = |name| json!({"parameters": [{"in": "query", "name": name}]});
        let table = Table::read(&json!({"paths": {
            "/v1/campaigns/{id}/a": {"get": query("lean"), "post": query("dry_run"), "put": {}},
            "/v1/things/{id}": {"get": {}},
        }}))
        .unwrap();
        assert_eq!(
            Vec::from_iter(table.routes.iter().map(Route::name)),
            [
                "`GET /v1/campaigns/{id}/a`",
                "`GET /v1/campaigns/{id}/a?lean=true`",
                "`POST /v1/campaigns/{id}/a?dry_run=true`"
            ]
        );
        let left_out = Vec::from_iter(table.left_out.iter().map(|(name, _)| name));
        assert_eq!(left_out, ["`PUT /v1/campaigns/{id}/a`", "`GET /v1/things/{id}`"]);
    }
}
