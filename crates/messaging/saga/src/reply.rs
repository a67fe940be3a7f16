//! Decides whether a reply is a success, a rejection or an error.

use std::borrow::Cow;

use dibs_client::batch::Record;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    MAX_REPLY,
    reply_rules::{ReplyPattern, ReplyRules},
};

/// Has the exception of a NestJS handler. The reply itself is empty.
const NEST_ERROR_HEADER: &str = "kafka_nest-err";
/// Marks the last reply of a NestJS handler to a command.
const NEST_DISPOSED_HEADER: &str = "kafka_nest-is-disposed";
/// Longest reason of a rejection or an error that is kept, in characters.
const MAX_REASON: usize = 300;

/// How a partition reads replies. A record of the log changes it, so the replies before that record keep
/// their outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum RulesVersion {
    /// Reads only top-level fields and the declared headers. `false` equals nothing.
    #[default]
    V1,
    /// Also reads the headers of NestJS, objects that were serialised twice, nested fields and `false`.
    V2,
    /// A declared rejection takes precedence over the default error. A pattern with `equals` gives the whole
    /// reply as the reason.
    V3,
    /// A step with an unknown outcome and no compensation waits for an operator, and keeps its late replies.
    V4,
    /// A command's timeout starts again when an earlier command to its topic gets its first reply.
    V5,
    /// A cancellation undoes a saga at any time, and a saga can wait without a limit.
    V6,
}

impl RulesVersion {
    pub(crate) const LATEST: RulesVersion = RulesVersion::V6;
}

/// How a service answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome<'a> {
    /// The reply is JSON or empty, because later commands contain it.
    Done(Cow<'a, [u8]>),
    Refused(String),
    Failed(String),
}

/// Whether any record has a pattern. `json` is its value.
pub(crate) fn has_mark(record: &Record<'_>, json: &Value, pattern: &ReplyPattern) -> bool {
    Reply::new(record, RulesVersion::LATEST).find(pattern, json).is_some()
}

/// A reply of a service.
pub(crate) struct Reply<'a> {
    record: &'a Record<'a>,
    body: &'a [u8],
    version: RulesVersion,
}

impl<'a> Reply<'a> {
    pub(crate) fn new(record: &'a Record<'a>, version: RulesVersion) -> Reply<'a> {
        Reply { record, body: record.value.unwrap_or_default().trim_ascii(), version }
    }

    /// Whether the reply only says that a NestJS handler has ended. It is the result of a void handler, but
    /// it also follows the values of an `Observable`.
    pub(crate) fn is_end_of_stream(&self) -> bool {
        self.body.is_empty()
            && self.nest_header(NEST_DISPOSED_HEADER).is_some()
            && self.nest_header(NEST_ERROR_HEADER).is_none()
    }

    /// Classifies the reply. Every sign of a failure takes precedence over the pattern of success.
    pub(crate) fn outcome(&self, rules: &ReplyRules) -> Outcome<'a> {
        if self.body.len() > MAX_REPLY {
            return Outcome::Failed(format!("the reply has more than {MAX_REPLY} bytes"));
        }

        // A body that is no JSON counts only if the definition names it. It is then stored as a string.
        let (json, stored) = match self.parse() {
            Ok(json) => (json, Cow::Borrowed(self.body)),
            Err(_) if self.is_declared_body(rules) => {
                let json = Value::from(String::from_utf8_lossy(self.body));
                let stored = json.to_string().into_bytes();
                (json, stored.into())
            }
            Err(error) => {
                return match &rules.success {
                    Some(success) => mismatch(success, &format!("no JSON: {}", self.body_in_one_line())),
                    None => Outcome::Failed(format!("the reply is not JSON: {error}")),
                };
            }
        };

        let refusal = rules.refused.as_ref().and_then(|pattern| self.reason(pattern, &json));
        let error = rules.error.as_ref().and_then(|pattern| self.reason(pattern, &json));

        // A reply that matches both patterns is an error. The exception is a definition that declares its own
        // pattern for refusals and leaves the one for errors at its default. Then the declared pattern wins.
        let is_refusal_first = self.version >= RulesVersion::V3 && rules.declares_only_refusal();
        let is_error_overridden = is_refusal_first && refusal.is_some();
        if let Some(reason) = error
            && !is_error_overridden
        {
            return Outcome::Failed(shorten(&reason));
        }
        if let Some(reason) = refusal {
            return Outcome::Refused(shorten(&reason));
        }
        // A NestJS handler reports its exception in a header.
        if let Some(exception) = self.nest_header(NEST_ERROR_HEADER) {
            return Outcome::Failed(shorten(&format!("{NEST_ERROR_HEADER}: {exception}")));
        }

        match &rules.success {
            Some(success) if self.find(success, &json).is_none() => {
                mismatch(success, &self.describe(success, &json))
            }
            _ => Outcome::Done(stored),
        }
    }

    fn parse(&self) -> serde_json::Result<Value> {
        if self.body.is_empty() {
            return Ok(Value::Null);
        }
        let json: Value = serde_json::from_slice(self.body)?;

        // A JSON serialiser behind a JSON converter wraps the object in a string.
        if self.version >= RulesVersion::V2
            && let Some(text) = json.as_str()
            && let Ok(object) = serde_json::from_str(text)
        {
            return Ok(Value::Object(object));
        }
        Ok(json)
    }

    fn is_declared_body(&self, rules: &ReplyRules) -> bool {
        let marks = [&rules.success, &rules.refused, &rules.error].into_iter().flatten();
        marks.filter_map(|pattern| pattern.body.as_ref()).any(|body| body.as_bytes() == self.body)
    }

    /// Returns the reason of a failure, if the reply has its pattern. A value that the definition prescribes
    /// explains nothing.
    fn reason(&self, pattern: &ReplyPattern, json: &Value) -> Option<String> {
        let value = self.find(pattern, json)?;
        let is_prescribed = self.version >= RulesVersion::V3 && pattern.equals.is_some();
        Some(if is_prescribed && !self.body.is_empty() { self.describe(pattern, json) } else { value })
    }

    /// Returns the matching value, if the reply has the pattern.
    fn find(&self, pattern: &ReplyPattern, json: &Value) -> Option<String> {
        if let Some(body) = &pattern.body {
            return (body.as_bytes() == self.body || json.as_str() == Some(body)).then(|| body.clone());
        }
        let value = match &pattern.header {
            Some(name) => self.header(name)?.into_owned(),
            None => match self.field(pattern.field.as_ref()?, json)? {
                Value::Null => return None,
                Value::Bool(false) if pattern.equals.is_none() || self.version == RulesVersion::V1 => {
                    return None;
                }
                Value::String(text) => text.clone(),
                other => other.to_string(),
            },
        };
        pattern.equals.as_ref().map_or(!value.is_empty(), |expected| value == *expected).then_some(value)
    }

    fn field<'j>(&self, name: &str, json: &'j Value) -> Option<&'j Value> {
        match json.get(name) {
            None if self.version >= RulesVersion::V2 => name.split('.').try_fold(json, Value::get),
            found => found,
        }
    }

    fn header(&self, name: &str) -> Option<Cow<'a, str>> {
        let header = self.record.headers.iter().find(|header| header.name == name)?;
        Some(String::from_utf8_lossy(header.value.unwrap_or_default()))
    }

    fn nest_header(&self, name: &str) -> Option<Cow<'a, str>> {
        if self.version >= RulesVersion::V2 { self.header(name) } else { None }
    }

    /// Says what the reply has instead of a pattern. Its JSON is not escaped, so that an erasure finds the
    /// user fields.
    fn describe(&self, pattern: &ReplyPattern, json: &Value) -> String {
        let body = match json {
            _ if self.body.is_empty() => "an empty reply".to_owned(),
            json => json.to_string(),
        };
        match pattern.header.as_ref().map(|name| self.header(name)) {
            Some(Some(value)) => format!("{} with {body}", Value::from(value)),
            Some(None) => format!("no such header with {body}"),
            None => body,
        }
    }

    fn body_in_one_line(&self) -> String {
        String::from_utf8_lossy(self.body).replace(char::is_control, " ").replace('\u{feff}', "<BOM>")
    }
}

fn mismatch(success: &ReplyPattern, found: &str) -> Outcome<'static> {
    Outcome::Failed(shorten(&format!("expected {success}, got {found}")))
}

fn shorten(reason: &str) -> String {
    reason.chars().take(MAX_REASON).collect()
}
