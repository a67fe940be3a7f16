//! Who may claim: conditions on the facts of a customer. They are checked before the log.

use alloc::{boxed::Box, collections::BTreeSet, format, string::String, vec::Vec};

use serde_json::Value as Json;

use super::{
    axis::Axis,
    json::{Parsed, object, text_of, word, words},
};
use crate::limits;

/// What one fact must be.
#[derive(Debug)]
pub struct Condition {
    fact: Box<str>,
    test: Test,
}

#[derive(Debug)]
enum Test {
    OneOf(BTreeSet<String>),
    /// A missing fact passes.
    NoneOf(BTreeSet<String>),
    /// A whole number from the first to the second.
    Between(i64, i64),
}

impl Condition {
    /// Name of the fact.
    pub fn fact(&self) -> &str {
        &self.fact
    }

    /// Whether a value passes. Of a list, such as the roles in a token, one item must be allowed, and none may be forbidden.
    pub fn accepts(&self, value: Option<&Json>) -> bool {
        let items = value
            .map_or(&[][..], |value| value.as_array().map_or(core::slice::from_ref(value), Vec::as_slice));
        let mut texts = items.iter().filter_map(text_of);
        match &self.test {
            Test::OneOf(allowed) => texts.any(|text| allowed.contains(text.trim())),
            Test::NoneOf(forbidden) => !texts.any(|text| forbidden.contains(text.trim())),
            Test::Between(min, max) => {
                // A sum of money may come as 30000.0.
                let number_of = |item: &Json| {
                    item.as_f64().or_else(|| Some(item.as_str()?.trim().parse::<i64>().ok()? as f64))
                };
                items.iter().filter_map(number_of).any(|number| (*min as f64..=*max as f64).contains(&number))
            }
        }
    }

    /// The allowed values, if the condition lists them.
    pub(super) fn values(&self) -> Option<&BTreeSet<String>> {
        if let Test::OneOf(allowed) = &self.test { Some(allowed) } else { None }
    }
}

pub(super) fn parse(json: Option<&Json>, choices: &[Axis]) -> Parsed<Vec<Condition>> {
    let Some(json) = json else { return Ok(Vec::new()) };
    let most = limits::CONDITIONS;
    let fields = json.as_object().filter(|fields| fields.len() <= most);
    let fields = fields.ok_or_else(|| format!("expected an object with up to {most} facts"))?;
    let parse = |(fact, test): (&String, &Json)| {
        if matches!(word(fact)?, "user" | "round") || choices.iter().any(|choice| choice.name() == fact) {
            return Err(format!("{fact} is no fact. A fact comes from the token or from your backend"));
        }
        Ok(Condition { fact: fact.as_str().into(), test: parse_test(fact, test)? })
    };
    fields.iter().map(parse).collect()
}

fn parse_test(fact: &str, json: &Json) -> Parsed<Test> {
    let values = |json: &Json| {
        let list = if json.is_array() { json.clone() } else { Json::from([json.clone()]) };
        words(&list, fact, limits::VALUES).map(BTreeSet::from_iter)
    };
    if !json.is_object() {
        return values(json).map(Test::OneOf);
    }
    let fields = object(json, &["min", "max", "not"])?;
    let bound = |name: &str, default: i64| {
        fields
            .get(name)
            .map_or(Some(default), Json::as_i64)
            .ok_or_else(|| format!("{name} of {fact} must be a whole number"))
    };
    match (fields.get("not"), bound("min", i64::MIN)?, bound("max", i64::MAX)?) {
        (Some(forbidden), ..) if fields.len() == 1 => values(forbidden).map(Test::NoneOf),
        (None, min, max) if min > max => Err(format!("min of {fact} is greater than its max")),
        (None, min, max) if !fields.is_empty() => Ok(Test::Between(min, max)),
        _ => Err(format!("{fact} needs either not, or min and max")),
    }
}
