//! Ids, offsets and timestamps.

use alloc::{boxed::Box, string::String};
use core::fmt;

use crate::limits;

/// Position of a record in its partition, and so the order of arrival. Kafka's 64-bit offset, never negative
/// here.
pub type Offset = u64;
/// Number of a partition within its topic.
pub type Partition = u32;
/// Position of a winner in the order of wins, from 1. A rank is never reused, even if the win is cancelled or
/// expires. Otherwise two users could get the same coupon code.
pub type Rank = u32;

/// Milliseconds since the Unix epoch. Always the append time of the log, never the time of a client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub i64);

/// A day of 24 hours, in milliseconds.
pub(crate) const DAY_MS: i64 = 86_400_000;

impl Timestamp {
    /// The revision that something gets by a change at this time.
    pub fn next_revision(self, revision: u64) -> u64 {
        self.0.max(0).cast_unsigned().max(revision + 1)
    }

    /// Later than every real time. Means that a campaign never closes.
    pub const NEVER: Timestamp = Timestamp(i64::MAX);

    /// Adds seconds. The result is at most [`Timestamp::NEVER`].
    pub fn plus_seconds(self, seconds: u32) -> Timestamp {
        Timestamp(self.0.saturating_add(i64::from(seconds) * 1_000))
    }

    /// Adds days of 24 hours. The result is at most [`Timestamp::NEVER`].
    pub fn plus_days(self, days: u32) -> Timestamp {
        Timestamp(self.0.saturating_add(i64::from(days) * DAY_MS))
    }
}

/// Why a string is not a valid id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// The text is empty.
    #[error("{what} is empty")]
    Empty {
        /// Name of the id type.
        what: &'static str,
    },
    /// The text is longer than its limit.
    #[error("{what} is {len} bytes long, at most {max} are allowed")]
    TooLong {
        /// Name of the id type.
        what: &'static str,
        /// Length of the text, in bytes.
        len: usize,
        /// Longest allowed length, in bytes.
        max: usize,
    },
    /// The text contains a forbidden character.
    #[error("{what} has the character {found:?}; allowed are {allowed}")]
    Character {
        /// Name of the id type.
        what: &'static str,
        /// First forbidden character.
        found: char,
        /// Description of the allowed characters.
        allowed: &'static str,
    },
}

macro_rules! text_id {
    ($(#[$doc:meta])* $name:ident, $check:expr) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Box<str>);

        impl $name {
            /// Validates and copies the text.
            pub fn new(text: &str) -> Result<Self, IdError> {
                Self::check(text)?;
                Ok(Self(text.into()))
            }

            /// Validates the text without copying it.
            pub fn check(text: &str) -> Result<(), IdError> {
                let check: fn(&str) -> Result<(), IdError> = $check;
                check(text)
            }

            /// The id as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl core::str::FromStr for $name {
            type Err = IdError;
            fn from_str(text: &str) -> Result<Self, IdError> {
                Self::new(text)
            }
        }

        impl TryFrom<String> for $name {
            type Error = IdError;
            fn try_from(text: String) -> Result<Self, IdError> {
                Self::check(&text)?;
                Ok(Self(text.into_boxed_str()))
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                &self.0
            }
        }

        impl core::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }
    };
}

text_id!(
    /// Id of a campaign: 1 to 64 ASCII letters, digits, `.`, `_` and `-`, not starting with `.` or `-`. It is
    /// used as a record key, a path segment and a metric label.
    CampaignId,
    |text| check_name("campaign id", text, limits::CAMPAIGN_ID_BYTES)
);

text_id!(
    /// Name of an API key. Same format as [`CampaignId`].
    KeyName,
    |text| check_name("name of an API key", text, limits::KEY_NAME_BYTES)
);

text_id!(
    /// Id of a user: 1 to 128 bytes of UTF-8 without control characters. Dibs does not interpret it.
    UserId,
    |text| {
        check_length("user id", text, limits::USER_ID_BYTES)?;
        check_no_control("user id", text)
    }
);

text_id!(
    /// Idempotency key (`Idempotency-Key`) that tells a retry from a new request of the same user. At most 64
    /// bytes of UTF-8 without control characters. Empty by default.
    IdempotencyKey,
    |text| {
        if text.is_empty() {
            return Ok(());
        }
        check_length("idempotency key", text, limits::REQUEST_KEY_BYTES)?;
        check_no_control("idempotency key", text)
    }
);

/// Checks a name that must be safe in paths, record keys and metric labels.
fn check_name(what: &'static str, text: &str, max: usize) -> Result<(), IdError> {
    check_length(what, text, max)?;
    let bad = |(i, c): &(usize, char)| {
        !(c.is_ascii_alphanumeric() || *c == '_' || (*i > 0 && (*c == '-' || *c == '.')))
    };
    match text.char_indices().find(bad) {
        None => Ok(()),
        Some((_, found)) => Err(IdError::Character {
            what,
            found,
            allowed: "ASCII letters, digits, '_', and after the first character also '-' and '.'",
        }),
    }
}

/// Checks that a string has 1 to `max` bytes and no control characters.
pub(crate) fn check_text(what: &'static str, text: &str, max: usize) -> Result<(), IdError> {
    check_length(what, text, max)?;
    check_no_control(what, text)
}

fn check_length(what: &'static str, text: &str, max: usize) -> Result<(), IdError> {
    match text.len() {
        0 => Err(IdError::Empty { what }),
        len if len > max => Err(IdError::TooLong { what, len, max }),
        _ => Ok(()),
    }
}

fn check_no_control(what: &'static str, text: &str) -> Result<(), IdError> {
    // Fast path: almost every id is printable ASCII and needs no decoding.
    if text.bytes().all(|b| (0x20..0x7f).contains(&b)) {
        return Ok(());
    }
    match text.chars().find(|c| c.is_control()) {
        None => Ok(()),
        Some(found) => {
            Err(IdError::Character { what, found, allowed: "all of Unicode but control characters" })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn campaign_id_is_a_safe_path_segment() {
        for good in ["a", "summer-2026", "A_1.b", "0"] {
            assert!(CampaignId::new(good).is_ok(), "{good}");
        }
        for bad in ["", "-a", ".a", "a/b", "a b", "여름", "a\n", &"x".repeat(65)] {
            assert!(CampaignId::new(bad).is_err(), "{bad}");
        }
        assert_eq!(
            CampaignId::new("a/b").unwrap_err().to_string(),
            "campaign id has the character '/'; allowed are ASCII letters, digits, '_', and after the first \
             character also '-' and '.'"
        );
    }

    #[test]
    fn user_id_is_any_text_without_control_characters() {
        for good in ["1", "김철수", "a/b", "a b", "u@example.com"] {
            assert!(UserId::new(good).is_ok(), "{good}");
        }
        for bad in ["", "a\0", "a\u{85}", &"x".repeat(129)] {
            assert!(UserId::new(bad).is_err(), "{bad:?}");
        }
        assert!(IdempotencyKey::new("").is_ok());
    }
}
