//! Why the definition of a campaign is invalid.

use alloc::boxed::Box;

use crate::{PatternError, limits};

/// Why a campaign definition is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    /// A number is outside its range.
    #[error("{field} is {value}, it must be {min} to {max}")]
    Range {
        /// Name of the field.
        field: &'static str,
        /// Rejected value.
        value: u64,
        /// Smallest allowed value.
        min: u64,
        /// Largest allowed value.
        max: u64,
    },
    /// A string is empty, too long or has control characters.
    #[error("{problem}")]
    Text {
        /// Name of the field.
        field: &'static str,
        /// What is wrong with it.
        problem: Box<str>,
    },
    /// The setting with this name has no default, and was not given.
    #[error("{0} is missing or out of range")]
    Missing(&'static str),
    /// A setting does not fit the others of its field.
    #[error("{field} {problem}")]
    Combination {
        /// Name of the setting.
        field: &'static str,
        /// What is wrong with it.
        problem: &'static str,
    },
    /// `closes_at` is not later than `opens_at`.
    #[error("closes_at must be later than opens_at")]
    Order,
    /// The name of the intake topic is invalid.
    #[error("intake_topic {0}")]
    Intake(&'static str),
    /// A label is invalid, or there are too many.
    #[error(
        "labels must be up to {} different strings of 1 to {} bytes, without commas and without spaces around them",
        limits::LABELS,
        limits::LABEL_BYTES
    )]
    Labels,
    /// The campaign closes before the draw.
    #[error("closes_at must be at least draw_seconds after opens_at")]
    Draw,
    /// The coupons expire before anybody can win one.
    #[error("valid_until must be later than opens_at")]
    Validity,
    /// A reminder without an end.
    #[error("remind_days needs valid_until or valid_days")]
    Reminder,
    /// The code pattern is invalid or too short for the stock.
    #[error(transparent)]
    Pattern(#[from] PatternError),
}

impl SpecError {
    /// Name of the field that has to change.
    pub fn field(&self) -> &'static str {
        match self {
            SpecError::Range { field, .. }
            | SpecError::Text { field, .. }
            | SpecError::Combination { field, .. }
            | SpecError::Missing(field) => field,
            SpecError::Order => "closes_at",
            SpecError::Draw => "draw_seconds",
            SpecError::Validity => "valid_until",
            SpecError::Reminder => "remind_days",
            SpecError::Labels => "labels",
            SpecError::Intake(_) => "intake_topic",
            SpecError::Pattern(_) => "code_pattern",
        }
    }
}
