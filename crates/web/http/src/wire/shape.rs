//! Finds the unknown fields of a request body at all depths. It also removes unset ones, because many
//! serializers write them as `null`.
//!
//! The body's schema tells which keys are fields. The keys of a map, such as `data`, belong to the shop and
//! keep their `null`.

use std::collections::BTreeMap;

use dibs_api::schema::NULL_MEANING;
use serde_json::{Value, value::RawValue};

use super::members::Members;

/// The declared fields of a JSON value, at all depths.
#[derive(Default)]
pub(super) struct Shape {
    fields: BTreeMap<String, Field>,
    /// Whether its schema forbids other fields. A claim's does not, so that it fails alone within its batch.
    is_closed: bool,
    /// The shape of each item of an array, or of each value of a map.
    elements: Option<Box<Shape>>,
}

enum Field {
    /// `null` means that the field is unset.
    Plain(Shape),
    /// The handler needs to see `null`.
    KeepsNull(Shape),
    /// A field of the response. A client with one class for request and response sends it as `null` or `[]`.
    ReadOnly,
}

/// A field that its nested object does not have.
pub(super) struct UnknownField<'s> {
    /// The names and indexes that lead to the object, with dots between them.
    pub(super) place: String,
    pub(super) name: String,
    /// The fields of the object.
    pub(super) accepted: Vec<&'s str>,
}

/// Follows a `$ref` in the OpenAPI document.
pub(super) fn resolve<'d>(document: &'d Value, value: &'d Value) -> &'d Value {
    value["$ref"].as_str().and_then(|to| document.pointer(&to[1..])).unwrap_or(value)
}

impl Shape {
    pub(super) fn read(document: &Value, schema: &Value) -> Shape {
        let schema = resolve(document, schema);
        let shape_with_fields = |schema| Some(Shape::read(document, schema)).filter(Shape::has_fields);
        if let Some(variants) = schema["oneOf"].as_array() {
            return variants.iter().find_map(shape_with_fields).unwrap_or_default();
        }
        let field = |schema: &Value| match (schema.get("readOnly"), schema.get(NULL_MEANING)) {
            (Some(_), _) => Field::ReadOnly,
            (_, Some(_)) => Field::KeepsNull(Shape::read(document, schema)),
            _ => Field::Plain(Shape::read(document, schema)),
        };
        let properties = schema["properties"].as_object().into_iter().flatten();
        let elements = schema.get("items").or_else(|| schema.get("additionalProperties"));
        Shape {
            fields: properties.map(|(name, schema)| (name.clone(), field(schema))).collect(),
            is_closed: schema["additionalProperties"] == false,
            elements: elements.and_then(shape_with_fields).map(Box::new),
        }
    }

    fn has_fields(&self) -> bool {
        !self.fields.is_empty() || self.elements.is_some()
    }

    /// Whether this key and value of an object stand for a field that is not set.
    pub(super) fn is_unset(&self, name: &str, value: &RawValue) -> bool {
        match self.fields.get(name) {
            Some(Field::Plain(_)) => value.get() == "null",
            Some(Field::ReadOnly) => matches!(value.get(), "null" | "[]"),
            Some(Field::KeepsNull(_)) | None => false,
        }
    }

    /// The shape of the value that an object has for this key, if it can contain fields.
    fn shape_at(&self, key: &str) -> Option<&Shape> {
        match self.fields.get(key) {
            Some(Field::Plain(shape) | Field::KeepsNull(shape)) => {
                Some(shape).filter(|shape| shape.has_fields())
            }
            Some(Field::ReadOnly) => None,
            None => self.elements.as_deref(),
        }
    }

    /// Finds an unknown field within the `value` that an object or an array has for `key`. The handler
    /// rejects a value of the wrong type.
    pub(super) fn find_unknown<'s>(&'s self, key: &str, value: &RawValue) -> Option<UnknownField<'s>> {
        let shape = self.shape_at(key)?;
        let within =
            |unknown: UnknownField<'s>| UnknownField { place: format!("{key}.{}", unknown.place), ..unknown };

        if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(value.get()) {
            let mut items = items.into_iter().enumerate();
            return items.find_map(|(index, item)| shape.find_unknown(&index.to_string(), item)).map(within);
        }

        let Members(members) = serde_json::from_str(value.get()).ok()?;
        members.into_iter().find_map(|(name, value)| {
            if shape.is_closed && !shape.fields.contains_key(&name) {
                let accepted = shape.fields.keys().map(String::as_str).collect();
                return Some(UnknownField { place: key.to_owned(), name, accepted });
            }
            shape.find_unknown(&name, value).map(within)
        })
    }

    /// Writes an object without its unset fields. Order, repetitions and numbers stay as they were sent.
    pub(super) fn write_object<'m>(
        &self,
        members: impl Iterator<Item = &'m (String, &'m RawValue)>,
    ) -> String {
        let written = members.filter(|(name, value)| !self.is_unset(name, value)).map(|(name, value)| {
            let value =
                self.shape_at(name).map_or_else(|| value.get().to_owned(), |shape| shape.write(value));
            format!("{}:{value}", Value::from(name.as_str()))
        });
        format!("{{{}}}", Vec::from_iter(written).join(","))
    }

    /// A value of the wrong type stays as it is, and its handler rejects it.
    fn write(&self, value: &RawValue) -> String {
        let json = value.get();
        if self.has_fields()
            && let Ok(Members(members)) = serde_json::from_str(json)
        {
            self.write_object(members.iter())
        } else if let Some(shape) = &self.elements
            && let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(json)
        {
            format!("[{}]", Vec::from_iter(items.into_iter().map(|item| shape.write(item))).join(","))
        } else {
            json.to_owned()
        }
    }
}
