//! Compares a campaign's `data` with the sagas that select campaigns by it.

use dibs_client::batch::{Headers, Record};
use serde_json::{Value, json};

use crate::{Definition, ReplyPattern, reply::has_mark};

/// Returns a field such as `data.saga` by which sagas select campaigns, if `data` has a value there that none
/// of them selects.
pub fn find_unselected_field<'a>(definitions: &'a [Definition], data: &Value) -> Option<&'a str> {
    let event = Record { offset: 0, timestamp: 0, key: None, value: None, headers: Headers::default() };
    let json = json!({"data": data});
    let matches = |pattern: &ReplyPattern| has_mark(&event, &json, pattern);

    let patterns = || definitions.iter().filter_map(|saga| saga.start.as_ref()?.campaigns.as_ref());
    let is_unselected = |pattern: &&ReplyPattern| {
        let has_field = matches(&ReplyPattern { equals: None, ..(*pattern).clone() });
        has_field && !patterns().any(|other| other.field == pattern.field && matches(other))
    };
    patterns().find(is_unselected)?.field.as_deref()
}
