//! What a definition declares about the replies of a service.

use std::{fmt, sync::LazyLock};

use serde::{Deserialize, Deserializer, Serialize, de::Error};
use serde_json::Value;

/// What applies where a definition declares nothing.
pub(crate) static DEFAULT_RULES: LazyLock<ReplyRules> = LazyLock::new(|| {
    let field = |name: &str| Some(ReplyPattern { field: Some(name.to_owned()), ..ReplyPattern::default() });
    ReplyRules { refused: field("refused"), error: field("error"), ..ReplyRules::default() }
});

/// How a service replies. A compensation inherits each missing entry from its step, and a step from its saga.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplyRules {
    /// Marks a success. With it, a reply without any pattern is an error. Without it, such a reply is a
    /// success.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub success: Option<ReplyPattern>,
    /// Marks a business rejection: the saga is compensated.
    pub refused: Option<ReplyPattern>,
    /// Marks an error: the command is repeated.
    pub error: Option<ReplyPattern>,
    /// How the service reads where its reply goes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<ReplyProtocol>,
}

impl ReplyRules {
    /// Fills the missing entries from `outer`.
    pub(crate) fn or(self, outer: &ReplyRules) -> ReplyRules {
        ReplyRules {
            success: self.success.or_else(|| outer.success.clone()),
            refused: self.refused.or_else(|| outer.refused.clone()),
            error: self.error.or_else(|| outer.error.clone()),
            protocol: self.protocol.or(outer.protocol),
        }
    }

    /// Whether the rejection differs from its default, and the error does not. A stored definition includes
    /// the defaults.
    pub(crate) fn declares_only_refusal(&self) -> bool {
        self.refused != DEFAULT_RULES.refused && self.error == DEFAULT_RULES.error
    }

    /// Checks that each pattern names exactly one part of a reply.
    pub(crate) fn validate(&self) -> Result<(), String> {
        for (name, pattern) in
            [("success", &self.success), ("refused", &self.refused), ("error", &self.error)]
        {
            let Some(pattern) = pattern else { continue };
            if [&pattern.field, &pattern.header, &pattern.body].into_iter().flatten().count() != 1 {
                return Err(format!("{name} needs exactly one of field, header and body"));
            }
            if pattern.body.is_some() && pattern.equals.is_some() {
                return Err(format!(
                    "{name} has body and equals. The body is the whole value, so remove equals"
                ));
            }
        }
        Ok(())
    }
}

/// The request-reply convention of a service. Both use the same header names, and neither reads the other's
/// partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReplyProtocol {
    /// Spring's `@SendTo`: the partition has 4 bytes, big-endian.
    #[default]
    Spring,
    /// NestJS's `@MessagePattern`: the partition is a decimal number.
    NestJs,
}

impl ReplyProtocol {
    /// Encodes the value of the header `kafka_replyPartition`.
    pub(crate) fn encode_partition(self, partition: i32) -> Vec<u8> {
        match self {
            ReplyProtocol::Spring => partition.to_be_bytes().into(),
            ReplyProtocol::NestJs => partition.to_string().into(),
        }
    }
}

/// A field, a header or the whole body of a reply.
///
/// Without `equals`, every value counts except `null`, `false` and an empty string.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = r#"a table such as { field = "status", equals = "OK" }"#)]
pub struct ReplyPattern {
    /// Name of a field of the JSON object, or a path such as `result.status`.
    pub field: Option<String>,
    /// Name of a header.
    pub header: Option<String>,
    /// The value that the field or header must have.
    #[serde(deserialize_with = "scalar_as_string")]
    pub equals: Option<String>,
    /// The whole reply, which may be empty or plain text.
    #[serde(deserialize_with = "scalar_as_string", skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
}

/// Values are compared as strings, because headers have no types.
fn scalar_as_string<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        scalar @ (Value::Bool(_) | Value::Number(_)) => Ok(Some(scalar.to_string())),
        _ => Err(D::Error::custom("expected one string, number or boolean")),
    }
}

impl fmt::Display for ReplyPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.header, &self.field, self.body.as_deref().unwrap_or_default()) {
            (Some(name), ..) => write!(f, "header {name}")?,
            (_, Some(name), _) => write!(f, "field {name}")?,
            (.., "") => f.write_str("an empty reply")?,
            (.., body) => write!(f, "body {body}")?,
        }
        self.equals.iter().try_for_each(|value| write!(f, " = {value}"))
    }
}
