//! The schemas of the document, in the form that client generators understand.

use std::collections::BTreeMap;

use dibs_api::{journal::Trial, plan::CampaignPlan, problem::Problem, schema::without_null};
use schemars::{
    Schema, SchemaGenerator,
    generate::SchemaSettings,
    transform::{RecursiveTransform, Transform},
};
use serde_json::{Map, Value, json};

use crate::route::{Describe, RouteKind};

const PLACE: &str = "#/components/schemas/";

/// Collects the named schemas.
pub(super) struct Schemas {
    requests: SchemaGenerator,
    answers: SchemaGenerator,
    /// The answers to requests with a body, by name, and whether one of these requests has a trial.
    written: BTreeMap<String, bool>,
}

impl Schemas {
    pub(super) fn new() -> Schemas {
        let settings = || {
            SchemaSettings::draft2020_12()
                .with(|settings| settings.definitions_path = "/components/schemas".into())
        };
        let (requests, answers) = (settings().for_deserialize().into(), settings().for_serialize().into());
        Schemas { requests, answers, written: BTreeMap::new() }
    }

    pub(super) fn of_request(&mut self, describe: Describe) -> Value {
        tidy(describe(&mut self.requests).into(), with_maximum)
    }

    pub(super) fn of_answer(&mut self, describe: Describe, kind: RouteKind) -> Value {
        let schema = tidy(describe(&mut self.answers).into(), without_null);
        if let Some(name) = name_of(&schema).filter(|_| !matches!(kind, RouteKind::Read | RouteKind::Free)) {
            let variants = self.answers.definitions()[name]["anyOf"].as_array().into_iter().flatten();
            for name in variants.filter_map(name_of).chain([name]) {
                *self.written.entry(name.into()).or_default() |= kind == RouteKind::Write;
            }
        }
        schema
    }

    /// A parameter of the query for each member of a type.
    pub(super) fn parameters(&mut self, describe: Describe) -> Vec<Value> {
        let mut schema = describe(&mut self.requests);
        without_null(&mut schema);
        let mut schema = tidy(schema.into(), with_maximum);
        let required = schema["required"].as_array().cloned().unwrap_or_default();
        let members = schema["properties"].as_object_mut().map(std::mem::take).unwrap_or_default();
        let parameter = |(name, mut schema): (String, Value)| {
            let description = schema.as_object_mut().and_then(|schema| schema.remove("description"));
            let required = required.contains(&json!(name));
            json!({ "in": "query", "name": name, "description": description, "required": required, "schema": schema })
        };
        members.into_iter().map(parameter).collect()
    }

    /// All named schemas. A type that goes both ways has the schema of an answer.
    pub(super) fn finish(mut self) -> Map<String, Value> {
        self.answers.subschema_for::<Problem>();
        let trial = self.answers.subschema_for::<Trial>();
        let plan = self.answers.subschema_for::<CampaignPlan>();
        let requests = self
            .requests
            .take_definitions(false)
            .into_iter()
            .map(|(name, schema)| (name, tidy(schema, with_maximum)));
        let answers = self
            .answers
            .take_definitions(false)
            .into_iter()
            .map(|(name, schema)| (name, tidy(schema, without_null)));
        let mut all = Map::from_iter(requests.chain(answers));
        for name in ["Campaign", "Applied"] {
            all[name]["properties"]["plan"] = json!({
                "description": "The definition that would result. Only present after `dry_run` of create, apply, change and publish.",
                "$ref": plan.get("$ref"), "readOnly": true,
            });
        }
        for (name, has_trial) in self.written {
            let Some(members) = all[&name].get_mut("properties") else { continue };
            members["ignored"] = json!({
                "description": "Names of the request that Dibs does not know. `Prefer: handling=strict` refuses them.",
                "type": "array", "items": { "type": "string" }, "readOnly": true,
            });
            if has_trial {
                members["trial"] = json!({
                    "description": "What the request would do. Only present after `dry_run`, which has changed nothing.",
                    "$ref": trial.get("$ref"), "readOnly": true,
                });
            }
        }
        all
    }
}

fn name_of(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.strip_prefix(PLACE)
}

fn with_maximum(schema: &mut Schema) {
    if schema.get("format").is_some_and(|format| format == "uint32") && schema.get("maximum").is_none() {
        schema.insert("maximum".into(), u32::MAX.into());
    }
}

/// Applies `first` and the rules for every schema, at all depths.
fn tidy(schema: Value, first: fn(&mut Schema)) -> Value {
    let mut schema = Schema::try_from(schema).expect("it was a schema");
    RecursiveTransform(first).transform(&mut schema);
    RecursiveTransform(|schema: &mut Schema| {
        let Some(keywords) = schema.as_object_mut() else { return };
        // Rust's widths are no formats of OpenAPI.
        keywords.retain(|keyword, value| {
            keyword != "format" || !value.as_str().is_some_and(|name| name.contains("int"))
        });
        if let Some(Value::String(text)) = keywords.get_mut("description") {
            *text = text.replace('\n', " ");
        }
        // No value fits two variants, and generators make better types of `oneOf`.
        if let Some(variants) = keywords.remove("anyOf") {
            keywords.insert("oneOf".into(), variants);
        }
        if let Some(closed) = keywords.remove("unevaluatedProperties") {
            keywords.insert("additionalProperties".into(), closed);
        }
        if let Some(any @ Value::Bool(true)) = keywords.get_mut("additionalProperties") {
            *any = json!({});
        }
    })
    .transform(&mut schema);
    schema.into()
}
