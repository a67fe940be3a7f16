//! What a row of the shop's table says about its coupon.

use dibs_model::Timestamp;

use super::{placement::Placement, rows::Update, usage::Usage};
use crate::rows::CouponStatus;

/// Whether the shop's table has the row of a coupon.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RowState {
    /// Dibs has not written it yet, need not write it, or cannot look for it.
    #[default]
    NotExpected,
    /// The table has it.
    Found,
    /// The table has it with the status of an unused coupon, and with the trace of a use.
    Refunded,
    /// The table has it as usable, although its coupon is cancelled.
    Revived,
    /// The table has it as used, although its coupon is cancelled.
    Spent,
    /// The shop has deleted it or changed its key, or a rebuild has not found it.
    Missing,
}

/// What the shop's table says about a coupon. The default is that of a coupon which has yet to get its row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// Whether it is used.
    pub usage: Usage,
    /// Whether it has its row.
    pub row: RowState,
    /// The time of the use, if a column has it.
    pub used_at: Option<Timestamp>,
    /// The expiry, if the shop has changed it. It can be [`Timestamp::NEVER`].
    pub valid_until: Option<Timestamp>,
    /// Whether `valid_until` differs only because an extension has skipped the row. The next one can move it.
    pub is_expiry_skipped: bool,
    /// Whether a [withdrawal](crate::Ledger::withdraw) would leave the coupon valid, once the ledger has it.
    pub is_kept: bool,
}

impl Reading {
    /// The reading of a coupon whose row cannot be read.
    pub const UNKNOWN: Reading = Reading {
        usage: Usage::Unknown,
        row: RowState::NotExpected,
        used_at: None,
        valid_until: None,
        is_expiry_skipped: false,
        is_kept: true,
    };

    /// What is known of a coupon whose row was not found.
    pub(super) fn without_row(update: &Update) -> Reading {
        match update.placement {
            Placement::Absent => Reading { is_kept: true, ..Reading::default() },
            // The issuer is about to insert it.
            Placement::Elsewhere { is_movable: true } => Reading::UNKNOWN,
            _ if update.coupon.status == CouponStatus::Cancelled => Reading::UNKNOWN,
            _ => Reading { row: RowState::Missing, ..Reading::UNKNOWN },
        }
    }
}
