//! Why a definition is rejected.

use dibs_model::{Setting, SpecError};

/// A definition that its author must correct.
#[derive(Debug, thiserror::Error)]
#[error("{detail}")]
pub struct Invalid {
    /// The wrong field, so that a form can show the problem beside it.
    pub field: String,
    /// What is wrong, and what to do.
    pub detail: String,
    /// What stands in the way of a change that is valid in itself.
    pub obstacle: Option<Obstacle>,
    /// The setting that keeps a change from having its effect.
    pub blocked_by: Option<Setting>,
    /// Whether the definition is valid, but only for a campaign with another id.
    pub is_conflict: bool,
}

/// What stands in the way of a valid change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The rules of an earlier release have fixed the setting.
    OlderRules,
    /// Customers would notice nothing.
    NoEffect,
    /// Coupons expire before the new end.
    ExpiresFirst,
    /// A new holiday has a round that takes claims.
    OpenRound,
}

impl Invalid {
    pub(crate) fn new(field: &str, detail: impl ToString) -> Invalid {
        Invalid {
            field: field.into(),
            detail: detail.to_string(),
            obstacle: None,
            blocked_by: None,
            is_conflict: false,
        }
    }

    /// Begins the message with the name of the setting.
    pub(crate) fn within(setting: Setting, why: impl ToString) -> Invalid {
        Invalid::new(setting.name(), format!("{}: {}", setting.name(), why.to_string()))
    }
}

impl From<SpecError> for Invalid {
    fn from(error: SpecError) -> Invalid {
        Invalid::new(error.field(), &error)
    }
}
