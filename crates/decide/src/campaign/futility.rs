//! The reasons for which an emergency control is refused.

use alloc::string::String;

use dibs_model::Verdict;

/// Why an emergency control cannot have its effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Futility {
    /// The campaign or the part has ended.
    Ended,
    /// Its coupons are recalled.
    Recalled,
    /// The attempts for a draw have ended, and its result must not change.
    DrawPending,
    /// The keys name nothing that it could change. Contains the reason.
    Keys(String),
    /// A wider pause holds the part.
    StillPaused,
    /// A round of a draw can only be stopped before it begins.
    DrawHasBegun,
    /// The campaign has too many stopped parts.
    TooManyParts,
    /// Before the opening, the definition says how much there is.
    NotBegun,
    /// At most this many units can be taken out.
    OnlyLeft(u64),
}

impl Futility {
    pub(super) fn verdict(&self) -> Verdict {
        match self {
            Futility::Ended => Verdict::Closed,
            Futility::Recalled => Verdict::Recalled,
            Futility::DrawPending => Verdict::DrawPending,
            Futility::Keys(_) => Verdict::InvalidWish,
            _ => Verdict::Conflict,
        }
    }
}
