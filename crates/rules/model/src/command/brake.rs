//! The ways to correct a campaign that runs (docs/decisions/0041).

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::{RULES_12, RULES_13};
use crate::{Keys, When, Zone, allotment::Reach, ids::check_text, limits};

/// What a `brake` does. Its JSON is a format of the log.
///
/// A *part* is one value of a choice, one round, or that value in that round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "brake", rename_all = "snake_case")]
pub enum Brake {
    /// Refuses new redemptions.
    StopRedemptions,
    /// Accepts them again.
    ResumeRedemptions,
    /// Closes the campaign, and cancels all unused coupons and reservations.
    Recall {
        /// What customers and tills are told.
        reason: Box<str>,
    },
    /// Refuses the claims for a part until it is resumed.
    PausePart {
        /// The part.
        per: Keys,
    },
    /// Ends the pause of a part.
    ResumePart {
        /// The part.
        per: Keys,
    },
    /// Ends a part for good. Its coupons stay.
    ClosePart {
        /// The part.
        per: Keys,
    },
    /// Takes free units out of the stock. It is the opposite of a `restock`.
    Reduce {
        /// At least 1.
        units: u64,
        /// As in `restock`.
        per: Keys,
    },
    /// Gives a row its own quantity, or the campaign a new stock (docs/decisions/0063).
    SetQuantity {
        /// Including the units that are taken.
        quantity: u64,
        /// The row's values. Without them and without `when`, it is the stock.
        per: Keys,
        /// The row's rounds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        when: Option<When>,
        /// The zone in which the rounds have their dates.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        zone: Option<Zone>,
    },
    /// Takes the own quantity from a row, so that it has that of its limit again.
    FollowLimit {
        /// The row's values. Without them, it is each row of the rounds.
        per: Keys,
        /// The row's rounds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        when: Option<When>,
        /// The zone in which the rounds have their dates.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        zone: Option<Zone>,
    },
    /// Changes a quantity by a difference. Only stored logs have it.
    Resize {
        /// Units to add, or to take out if negative. Only [`Reach::Row`] can add units.
        difference: i64,
        /// As in `restock`.
        per: Keys,
        /// What changes by the difference.
        reach: Reach,
    },
}

impl Brake {
    /// Whether its values are within their limits.
    pub fn is_valid(&self) -> bool {
        match self {
            Brake::Recall { reason } => check_text("reason", reason, limits::REASON_BYTES).is_ok(),
            Brake::Reduce { units, .. } => (1..=limits::STOCK).contains(units),
            Brake::SetQuantity { quantity, .. } => *quantity <= limits::STOCK,
            Brake::Resize { difference, per, reach } => {
                let fits_reach = match reach {
                    Reach::Row => !per.is_empty(),
                    Reach::Stock => *difference < 0,
                };
                fits_reach && (1..=limits::STOCK).contains(&difference.unsigned_abs())
            }
            _ => true,
        }
    }

    /// The rules version that its record states. `None` if every release since the brakes knows it.
    pub fn stated_rules(&self) -> Option<u32> {
        match self {
            Brake::Resize { .. } => Some(11),
            Brake::SetQuantity { .. } => Some(RULES_12),
            Brake::FollowLimit { .. } => Some(RULES_13),
            _ => None,
        }
    }
}
