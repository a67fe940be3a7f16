//! What the table of settings says about each of them.

use alloc::{
    borrow::Cow,
    string::{String, ToString},
};

use serde::{Deserialize, Deserializer, de::DeserializeSeed};

use crate::Timestamp;

/// Everything that the log, the API and the command line need to know about a setting.
#[derive(Debug)]
pub struct SettingInfo {
    /// Name in the log and in the API.
    pub name: &'static str,
    /// One or more sentences for `--help`.
    pub help: &'static str,
    /// Type and range of its values.
    pub kind: Kind,
    /// What holds if a `create` leaves it out.
    pub default: Fallback,
    /// Until when `change` can change it.
    pub changes: Changes,
    /// Lowest version of the rules under which it has an effect.
    pub since: u32,
    /// Who sees it in the API.
    pub audience: Audience,
}

/// Type and range of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Yes or no.
    Flag,
    /// A number from the first to the second. The log refuses more than 32 bits as malformed.
    U32(u32, u32),
    /// A number from the first to the second.
    U64(u64, u64),
    /// A number from 0 to this one, or [`Value::UNLIMITED`].
    Rate(u32),
    /// A number from 1 to this one, or [`Value::UNLIMITED`].
    Budget(u64),
    /// A time.
    Time,
    /// A time, or [`Timestamp::NEVER`].
    End,
    /// A string without control characters, with at most so many bytes. It can be empty only if that is its
    /// default.
    Text(usize),
    /// One of these strings.
    OneOf(&'static [&'static str]),
    /// Strings that the log separates by commas.
    Labels,
    /// A flat JSON object. The log has it as a string, which is empty if there is no object.
    Object,
    /// An object or a list, as canonical JSON. The text is empty if there is none.
    Json,
}

impl Kind {
    /// Smallest and largest value of a number.
    pub fn range(self) -> Option<(u64, u64)> {
        match self {
            Kind::U32(min, max) => Some((min.into(), max.into())),
            Kind::U64(min, max) => Some((min, max)),
            Kind::Rate(max) => Some((0, max.into())),
            Kind::Budget(max) => Some((1, max)),
            _ => None,
        }
    }

    /// The value that the API writes as `null`. A change to it removes the setting.
    pub fn null(self) -> Option<Value> {
        match self {
            Kind::End => Some(Value::Time(Timestamp::NEVER)),
            Kind::Rate(_) | Kind::Budget(_) => Some(Value::UNLIMITED),
            _ => None,
        }
    }
}

/// Reads a value as the log has it, without checking its range. `null` is no value.
impl<'de> DeserializeSeed<'de> for Kind {
    type Value = Option<Value>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Option<Value>, D::Error> {
        Ok(match self {
            Kind::Flag => Option::deserialize(from)?.map(Value::Flag),
            Kind::U32(..) | Kind::Rate(_) => {
                Option::<u32>::deserialize(from)?.map(|number| Value::Number(number.into()))
            }
            Kind::U64(..) | Kind::Budget(_) => Option::deserialize(from)?.map(Value::Number),
            Kind::Time | Kind::End => Option::deserialize(from)?.map(|ms| Value::Time(Timestamp(ms))),
            Kind::Json => Option::deserialize(from)?.as_ref().map(Value::json),
            Kind::Text(_) | Kind::OneOf(_) | Kind::Labels | Kind::Object => {
                Option::<String>::deserialize(from)?.map(Value::text)
            }
        })
    }
}

/// The value of a setting. Its variant follows from the [`Kind`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// Yes or no.
    Flag(bool),
    /// A number.
    Number(u64),
    /// A time.
    Time(Timestamp),
    /// A string.
    Text(Cow<'static, str>),
}

impl Value {
    /// A [`Kind::Rate`] or a [`Kind::Budget`] without a limit.
    pub const UNLIMITED: Value = Value::Number(u32::MAX as u64);

    /// Makes the value of a setting of [`Kind::Json`]. Fields are sorted, so that a retry describes the same
    /// campaign.
    pub fn json(json: &serde_json::Value) -> Value {
        let text = json.to_string();
        Value::text(if matches!(&*text, "{}" | "[]") { String::new() } else { text })
    }

    /// Makes a string.
    pub fn text(text: impl Into<String>) -> Value {
        Value::Text(Cow::Owned(text.into()))
    }
}

/// What holds if a `create` leaves a setting out.
#[derive(Debug, PartialEq, Eq)]
pub enum Fallback {
    /// The `create` is invalid.
    Required,
    /// The setting has no value, or gets one from the other settings of its field.
    Unset,
    /// This value. The log and the API leave it out.
    Implied(Value),
    /// This value. The log and the API always state it.
    Stated(Value),
}

impl Fallback {
    /// The default value, if there is one.
    pub fn value(&self) -> Option<&Value> {
        match self {
            Fallback::Required | Fallback::Unset => None,
            Fallback::Implied(value) | Fallback::Stated(value) => Some(value),
        }
    }
}

/// How a setting can change once somebody has won, entered a draw or joined the waitlist. Until then, it can
/// change freely.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Changes {
    /// Not at all, because wins depend on it.
    UntilFirstWin,
    /// Like `UntilFirstWin`, but grants do not depend on it. So they do not count before the opening.
    UntilFirstClaim,
    /// Freely for rounds and values that nobody has. The others keep what is taken
    /// ([`Commitment`](super::Commitment)).
    ByPart,
    /// To any value that the existing wins fit, until an operator closes the campaign.
    DownToTaken,
    /// A protection can only be turned on, also after the campaign is closed.
    OnlyOn,
    /// Future claims can only get more, until an operator closes the campaign.
    OnlyHigher,
    /// Coupons can only get longer, also after the campaign is closed. An object can only get more fields.
    OnlyLonger,
    /// Freely, until an operator closes the campaign.
    UntilClosed,
    /// Freely.
    Always,
}

impl Changes {
    /// The rule in a few words, for the help and the API reference.
    pub fn summary(self) -> Option<&'static str> {
        Some(match self {
            Changes::UntilFirstWin | Changes::UntilFirstClaim => "until the first win",
            Changes::ByPart => "as long as existing wins keep their round and choice",
            Changes::DownToTaken => "as long as the existing wins fit",
            Changes::OnlyOn => "until the first win; then it can only be turned on",
            Changes::OnlyHigher | Changes::OnlyLonger => "until the first win; then it can only grow",
            Changes::UntilClosed => "until you close the campaign",
            Changes::Always => return None,
        })
    }
}

/// Who looks at a campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Audience {
    /// Anybody, customers included.
    Public,
    /// Holders of API keys. They also see what is public.
    Staff,
}
