//! The schemas of the document, in the form that client generators understand.

use std::collections::{BTreeMap, BTreeSet};

use dibs_api::{
    journal::Trial, plan::CampaignPlan, problem::Problem, quantities::ChangePreview, schema::without_null,
};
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
    /// The names of the responses to requests that have a dry run.
    written: BTreeSet<String>,
}

impl Schemas {
    pub(super) fn new() -> Schemas {
        let settings = || {
            SchemaSettings::draft2020_12()
                .with(|settings| settings.definitions_path = "/components/schemas".into())
        };
        Schemas {
            requests: settings().for_deserialize().into(),
            answers: settings().for_serialize().into(),
            written: BTreeSet::new(),
        }
    }

    pub(super) fn of_request(&mut self, describe: Describe) -> Value {
        tidy(describe(&mut self.requests).into(), with_maximum)
    }

    pub(super) fn of_answer(&mut self, describe: Describe, kind: RouteKind) -> Value {
        let schema = tidy(describe(&mut self.answers).into(), without_null);
        if kind == RouteKind::Write
            && let Some(name) = name_of(&schema)
        {
            let variants = self.answers.definitions()[name]["anyOf"].as_array().into_iter().flatten();
            self.written.extend(variants.filter_map(name_of).chain([name]).map(String::from));
        }
        schema
    }

    /// A parameter of the query for each field of a type.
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

    /// All named schemas. A type that goes both ways has the schema of a response, with the `null` of a
    /// request.
    pub(super) fn finish(mut self) -> Map<String, Value> {
        // The table of routes names none of these types, so they are added here.
        self.answers.subschema_for::<Problem>();
        let trial = self.answers.subschema_for::<Trial>();
        let plan = self.answers.subschema_for::<CampaignPlan>();
        let preview = self.answers.subschema_for::<ChangePreview>();

        let mut all = self.take_definitions();
        add_plan_and_preview(&mut all, &plan, &preview);
        add_trial(&mut all, self.written, &trial);
        merge_variant_enums(&mut all);
        all
    }

    fn take_definitions(&mut self) -> Map<String, Value> {
        let request_names = Vec::from_iter(self.requests.definitions().keys().cloned());

        // The schema of a response replaces that of a request with the same name.
        let mut all = Map::new();
        for (name, schema) in self.requests.take_definitions(false) {
            all.insert(name, tidy(schema, with_maximum));
        }
        for (name, schema) in self.answers.take_definitions(false) {
            all.insert(name, tidy(schema, without_null));
        }

        for name in request_names {
            let schema = <&mut Schema>::try_from(&mut all[&name]).expect("it was a schema");
            RecursiveTransform(with_null).transform(schema);
        }
        all
    }
}

/// Describes the fields that `write` adds to the JSON of a campaign. The Rust types lack them.
fn add_plan_and_preview(all: &mut Map<String, Value>, plan: &Schema, preview: &Schema) {
    for name in ["Campaign", "Applied"] {
        all[name]["properties"]["plan"] = json!({
            "description": "The definition that would result. Create, apply, change and publish have it in a `dry_run`, and if the shop's table may not hold the coupons.",
            "$ref": plan.get("$ref"), "readOnly": true,
        });
        all[name]["properties"]["preview"] = json!({
            "description": "The rows that would change, and warnings. Only in a `dry_run` that changes the definition, the stock or a part of an existing campaign.",
            "$ref": preview.get("$ref"), "readOnly": true,
        });
    }
}

/// Describes the field that `write` adds to the responses in [`Schemas::written`].
fn add_trial(all: &mut Map<String, Value>, written: BTreeSet<String>, trial: &Schema) {
    for name in written {
        let Some(fields) = all[&name].get_mut("properties") else { continue };
        fields["trial"] = json!({
            "description": "What the request would do. Only present after `dry_run`, which has changed nothing.",
            "$ref": trial.get("$ref"), "readOnly": true,
        });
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

/// Lets each optional field of a request be `null`. Generated Java clients then leave an unset field out.
fn with_null(schema: &mut Schema) {
    let required = schema.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
    let fields = schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten();
    for (_, field) in fields.filter(|(name, _)| !required.contains(&json!(name))) {
        let Some(field) = field.as_object_mut() else { continue };

        // A reference and a single type become lists, so that `null` can join them.
        if let Some(target) = field.remove("$ref") {
            field.insert("oneOf".into(), json!([{ "$ref": target }]));
        }
        if let Some(only @ Value::String(_)) = field.get_mut("type") {
            *only = json!([only]);
        }

        for (keyword, null) in
            [("type", json!("null")), ("enum", Value::Null), ("oneOf", json!({ "type": "null" }))]
        {
            if let Some(Value::Array(values)) = field.get_mut(keyword)
                && !values.contains(&null)
            {
                values.push(null);
            }
        }
    }
}

/// Gives each `oneOf` of objects the field that tells them apart, with the values of all variants.
///
/// OpenAPI Generator's Spring clients merge the variants into one class. Its enum would have only the values
/// of the last variant.
fn merge_variant_enums(all: &mut Map<String, Value>) {
    let variants = all.clone();
    for schema in all.values_mut() {
        let mut enums = BTreeMap::<&String, Vec<&Vec<Value>>>::new();
        for name in schema["oneOf"].as_array().into_iter().flatten().filter_map(name_of) {
            for (name, field) in variants[name]["properties"].as_object().into_iter().flatten() {
                enums.entry(name).or_default().extend(field["enum"].as_array());
            }
        }

        for (name, lists) in enums.into_iter().filter(|(_, lists)| lists.len() > 1) {
            let values = BTreeSet::from_iter(lists.into_iter().flatten().filter_map(Value::as_str));
            schema["properties"][name] =
                json!({ "description": "Tells the variants apart.", "type": "string", "enum": values });
        }
    }
}

/// Applies `first` and the rules for every schema, at all depths.
fn tidy(schema: Value, first: fn(&mut Schema)) -> Value {
    let mut schema = Schema::try_from(schema).expect("it was a schema");
    RecursiveTransform(first).transform(&mut schema);
    RecursiveTransform(adapt_keywords).transform(&mut schema);
    schema.into()
}

/// Rewrites what `schemars` generates and client generators handle badly.
fn adapt_keywords(schema: &mut Schema) {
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
}
