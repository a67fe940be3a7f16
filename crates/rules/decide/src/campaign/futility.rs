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
    /// The entry deadline of a draw has passed, and its result must not change.
    DrawPending,
    /// The keys match no part or counter. Contains the reason.
    Keys(String),
    /// The part stays paused, because a part that contains it is paused.
    StillPaused,
    /// A round of a draw can only be stopped before it begins.
    DrawHasBegun,
    /// The campaign has too many stopped parts.
    TooManyParts,
    /// The campaign has not opened. Change its definition instead of reducing its stock.
    NotBegun,
    /// At most this many units can be taken out.
    OnlyLeft(u64),
    /// The quantity must stay at least this, because these units are taken.
    Taken(u64),
    /// There are not enough ranks or safe codes for the stock.
    StockLimit,
}

impl Futility {
    pub(super) fn verdict(&self) -> Verdict {
        match self {
            Futility::Ended => Verdict::Closed,
            Futility::Recalled => Verdict::Recalled,
            Futility::DrawPending => Verdict::DrawPending,
            Futility::StockLimit => Verdict::StockLimit,
            Futility::Keys(_) => Verdict::InvalidWish,
            _ => Verdict::Conflict,
        }
    }
}
