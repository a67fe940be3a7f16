//! What several schemas have in common.

use dibs_model::limits;
use schemars::Schema;
use serde_json::{Value, json};

/// A string without control characters.
pub const ONE_LINE: &str = r"^[^\u0000-\u001f\u007f-\u009f]*$";

/// Keyword of a request field in which `null` differs from absence. Its value says how.
pub const NULL_MEANING: &str = "x-null-meaning";
/// Keyword of a request that lists the fields which narrow it. If it has some of them, one must have a value.
pub const FILTERS: &str = "x-filters";
/// Keyword of an operation that takes further query parameters, whose names a campaign defines.
pub const OTHER_PARAMETERS: &str = "x-other-parameters";
/// Keyword that lists all types of a value. Several in `type` would become an empty class in OpenAPI
/// Generator's Spring clients.
pub const ACCEPTED_TYPES: &str = "x-accepted-types";

/// Limits a string to the name of a campaign or an API key.
pub fn identifier(schema: &mut Schema) {
    limit_text(schema, limits::CAMPAIGN_ID_BYTES, "^[A-Za-z0-9_][A-Za-z0-9_.-]*$");
}

/// Limits a value to the name of an order.
pub fn order_number(schema: &mut Schema) {
    schema.insert("type".into(), "string".into());
    schema.insert(ACCEPTED_TYPES.into(), json!(["string", "integer"]));
    schema.insert("minLength".into(), 1.into());
    schema.insert("maxLength".into(), limits::ORDER_BYTES.into());
}

/// Limits a value to the name of an order that pays for a win.
pub fn payment_number(schema: &mut Schema) {
    order_number(schema);
    schema.insert("maxLength".into(), limits::PAYMENT_BYTES.into());
}

/// Limits a string to a user id.
pub fn user_id(schema: &mut Schema) {
    limit_text(schema, limits::USER_ID_BYTES, ONE_LINE);
}

fn limit_text(schema: &mut Schema, bytes: usize, pattern: &str) {
    schema.insert("minLength".into(), 1.into());
    schema.insert("maxLength".into(), bytes.into());
    schema.insert("pattern".into(), pattern.into());
}

/// Says that the optional fields of an object are absent, and never `null`.
pub fn without_null(schema: &mut Schema) {
    let required = schema.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
    let members = schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten();
    for (_, member) in members.filter(|(name, _)| !required.contains(&json!(name))) {
        let Some(member) = member.as_object_mut() else { continue };
        for (keyword, null) in
            [("type", json!("null")), ("enum", Value::Null), ("anyOf", json!({ "type": "null" }))]
        {
            if let Some(Value::Array(values)) = member.get_mut(keyword) {
                values.retain(|value| *value != null);
            }
        }
        member.retain(|keyword, value| keyword != "default" || !value.is_null());
        if let Some([only]) = member.get("type").and_then(Value::as_array).map(Vec::as_slice) {
            member.insert("type".into(), only.clone());
        }
        if let Some([Value::Object(only)]) = member.get("anyOf").and_then(Value::as_array).cloned().as_deref()
        {
            member.remove("anyOf");
            member.extend(only.clone());
        }
    }
}
