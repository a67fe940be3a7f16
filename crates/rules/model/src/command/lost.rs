//! The fields of the commands that follow a restore (docs/decisions/0029).

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use crate::{Offset, Rank, Terms, Timestamp};

/// The ranks of a campaign that the lost end of a log can have used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostRanks {
    /// The highest of them. New wins get higher ranks.
    pub to: Rank,
    /// Whether the campaign waits for `settle`.
    #[serde(default)]
    pub wait: bool,
}

/// A win of the lost end of a log, as a ledger or a receipt proves it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostWin {
    /// The winner.
    pub user: Box<str>,
    /// Rank of the win.
    pub rank: Rank,
    /// Offset of the claim in the log that was lost. 0 if it is unknown.
    pub offset: Offset,
    /// Time of the claim, in ms since the Unix epoch.
    pub claimed_at: i64,
    /// Whether the win is known to have a coupon. Otherwise it is a reservation, if the campaign has them.
    #[serde(default)]
    pub confirmed: bool,
    /// Whether the stock grows if all units are taken. Otherwise the win is refused.
    #[serde(default)]
    pub may_restock: bool,
    /// Place of its imported code in the list, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code_number: Option<u32>,
    /// Who redeemed the coupon.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<Box<str>>,
    /// When it was redeemed, in ms since the Unix epoch. Counts only together with `by`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redeemed_at: Option<i64>,
    /// Its round, choice and quantity, if it has them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub terms: Option<Terms>,
    /// When its coupon expires, in ms since the Unix epoch. It tells when a queued win was admitted. Its
    /// record states a rules version that includes `counts_from_opening`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coupon_expiry: Option<i64>,
    /// As in a [`Grant`](crate::Grant). A lost win from before the opening was granted.
    #[serde(skip)]
    pub counts_from_opening: bool,
}

impl LostWin {
    /// Number of its units.
    pub fn quantity(&self) -> u32 {
        self.terms.as_ref().map_or(1, |terms| terms.quantity)
    }

    /// Who redeemed the coupon, and when.
    pub fn redemption(&self) -> Option<(&str, Timestamp)> {
        Some((self.by.as_deref()?, Timestamp(self.redeemed_at?)))
    }
}
