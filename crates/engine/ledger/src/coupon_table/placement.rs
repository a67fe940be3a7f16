//! What the ledger remembers about the row of a coupon (docs/decisions/0046).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The JSON in the column `written` of `placed_coupons`. All values are digests.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Written {
    /// The table and the names of its key.
    pub(super) place: String,
    /// The table alone. Empty in a record of an earlier release.
    #[serde(default)]
    pub(super) table: String,
    /// Whether the log knows every use of the row, so that another table can get the coupon too.
    pub(super) is_movable: bool,
    /// The generated id of the row.
    pub(super) id: Option<String>,
    /// By the names of the remembered columns.
    pub(super) columns: BTreeMap<String, String>,
    /// The expiry that Dibs wrote before an extension skipped the row.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) skipped_expiry: Option<String>,
}

impl Written {
    /// The record of a coupon that was cancelled before it had a row.
    pub(super) fn without_row() -> Written {
        Written::default()
    }

    pub(super) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("it has only strings")
    }
}

/// Why Dibs leaves a coupon without a row. A row that comes back is the coupon's own again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Absence {
    /// A rebuild has found no row. The shop may have deleted it, or it was never written.
    Undecided,
    /// An operator has decided that it stays away.
    LeftOut,
    /// Staff have confirmed that the coupon is neither used nor usable. It can be cancelled without a row.
    Gone,
}

impl Absence {
    pub(super) const ALL: [Absence; 3] = [Absence::Undecided, Absence::LeftOut, Absence::Gone];

    /// Its value in the column `written`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Absence::Undecided => "undecided",
            Absence::LeftOut => "left out",
            Absence::Gone => "gone",
        }
    }
}

/// What `placed_coupons` says about a coupon.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Placement {
    /// It has got no row, as far as this ledger knows. Earlier releases listed only coupons that the shop
    /// could use by itself.
    Absent,
    /// It was cancelled before it had a row. Any row with its key belongs to another coupon.
    Never,
    /// It has no row, although it may have had one.
    Missing(Absence),
    /// It has got a row from an earlier release.
    Unrecorded,
    /// It has got a row in another table, or one that may lack the values of the present key.
    Elsewhere { is_movable: bool },
    /// It has got this row.
    Here(Written),
}

impl Placement {
    /// Whether a missing row must be inserted. Inserting a row that the shop has deleted could let the coupon
    /// be spent twice.
    ///
    /// Example: the shop uses rank 7, and moves its row to an archive table.
    /// A later rewrite of the campaign's coupons must not insert rank 7 again as unused.
    pub(super) fn needs_row(&self) -> bool {
        matches!(self, Placement::Absent | Placement::Elsewhere { is_movable: true })
    }

    /// Whether the ledger knows of a row that the coupon has had.
    pub(super) fn knows_row(&self) -> bool {
        matches!(self, Placement::Unrecorded | Placement::Elsewhere { .. } | Placement::Here(_))
    }

    pub(super) fn written(&self) -> Option<&Written> {
        match self {
            Placement::Here(written) => Some(written),
            _ => None,
        }
    }
}
