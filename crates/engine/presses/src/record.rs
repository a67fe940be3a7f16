//! The records of the topic.

use std::{borrow::Cow, ops::Range};

use dibs_model::Keys;
use serde::{Deserialize, Serialize};

/// Topic of all answered attempts. The key of a record is the campaign's id.
pub const PRESSES_TOPIC: &str = "dibs.presses";
/// Verdict of attempts after the last coupon.
pub(crate) const TOO_LATE: &str = "sold_out";

/// An attempt, or several attempts of one user with the same answer. The JSON is a format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PressRecord<'a> {
    /// The user.
    #[serde(borrow)]
    pub user: Cow<'a, str>,
    /// The verdict that the user got.
    #[serde(borrow)]
    pub verdict: Cow<'a, str>,
    /// When the (first) attempt arrived, in microseconds since the epoch.
    pub at_us: i64,
    /// Place among the attempts for the coupons of the campaign that this server has answered, from 1. `None`
    /// for attempts that were not in line, such as those before the opening.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// Number of attempts. A later record with the same user, verdict and `at_us` replaces this one.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub count: u64,
    /// When the last attempt arrived, if there were several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_at_us: Option<i64>,
    /// Index of the limit per fact that other users had filled, if that refused the attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit_of_others: Option<u8>,
    /// What the user chose.
    #[serde(default, skip_serializing_if = "Keys::is_empty")]
    pub choice: Keys,
    /// Index of the limit without a person that had no capacity for the attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub full_limit: Option<u8>,
    /// With `not_eligible`: the name of the fact that was missing or not allowed. Its value is not recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fact: Option<Box<str>>,
}

/// Why a token that once proved its user is refused. Its record is no attempt, and tells support why there is
/// none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenRefusal {
    /// The JWT has expired.
    Expired,
    /// The campaign of a personal link is over, and the coupons of its user have ended.
    LinkEnded,
    /// Staff have withdrawn the personal link.
    LinkWithdrawn,
}

impl TokenRefusal {
    const ALL: [TokenRefusal; 3] =
        [TokenRefusal::Expired, TokenRefusal::LinkEnded, TokenRefusal::LinkWithdrawn];

    /// The verdict of its record.
    pub fn name(self) -> &'static str {
        match self {
            TokenRefusal::Expired => "token_expired",
            TokenRefusal::LinkEnded => "link_ended",
            TokenRefusal::LinkWithdrawn => "link_withdrawn",
        }
    }

    pub(crate) fn has_name(verdict: &str) -> bool {
        TokenRefusal::ALL.iter().any(|refusal| refusal.name() == verdict)
    }
}

impl PressRecord<'_> {
    /// Copies what is borrowed.
    pub(crate) fn into_owned(self) -> PressRecord<'static> {
        PressRecord {
            user: self.user.into_owned().into(),
            verdict: self.verdict.into_owned().into(),
            at_us: self.at_us,
            number: self.number,
            count: self.count,
            last_at_us: self.last_at_us,
            limit_of_others: self.limit_of_others,
            choice: self.choice,
            full_limit: self.full_limit,
            fact: self.fact,
        }
    }
}

fn one() -> u64 {
    1
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_one(count: &u64) -> bool {
    *count == 1
}

/// A record without a key: attempts that arrived in this time may be missing. Times are in microseconds since
/// the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Gap {
    pub(crate) missing_from_us: i64,
    pub(crate) missing_until_us: i64,
}

impl Gap {
    /// Since when the attempts of this period are complete, as far as this gap tells.
    pub(crate) fn complete_since_us(self, period: &Range<i64>) -> i64 {
        if self.missing_from_us < period.end { self.missing_until_us } else { period.start }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Consumers of other teams read these records.
    #[test]
    fn the_json_is_stable() {
        let first = PressRecord {
            user: "김".into(),
            verdict: "sold_out".into(),
            at_us: 1_782_907_200_000_123,
            number: Some(7),
            count: 1,
            ..PressRecord::default()
        };
        let text = r#"{"user":"김","verdict":"sold_out","at_us":1782907200000123,"number":7}"#;
        assert_eq!(serde_json::to_string(&first).unwrap(), text);
        assert_eq!(serde_json::from_str::<PressRecord<'_>>(text).unwrap(), first);
        let repeated =
            PressRecord { number: None, count: 17, last_at_us: Some(1_782_907_201_000_000), ..first };
        let text = r#"{"user":"김","verdict":"sold_out","at_us":1782907200000123,"count":17,"last_at_us":1782907201000000}"#;
        assert_eq!(serde_json::to_string(&repeated).unwrap(), text);
        let gap = Gap { missing_from_us: 4, missing_until_us: 5 };
        assert_eq!(serde_json::to_string(&gap).unwrap(), r#"{"missing_from_us":4,"missing_until_us":5}"#);
    }
}
