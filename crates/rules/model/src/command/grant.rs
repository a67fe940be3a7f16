//! A coupon that staff issue to one user (docs/decisions/0048).

use serde::{Deserialize, Serialize};

use crate::{ClaimParams, Rank};

/// What a `grant` issues, and why. Its JSON is a format of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// Why staff issue the coupon.
    pub reason: GrantReason,
    /// The unused coupon that is cancelled. The new one gets its units, round and choice, so the other fields
    /// have no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<Rank>,
    /// `None` asks for one unit, without a choice.
    #[serde(rename = "wish", default, skip_serializing_if = "Option::is_none")]
    pub params: Option<ClaimParams>,
    /// Whether the stock and the limits of the choice grow by the units of the coupon. Otherwise it takes
    /// free units.
    #[serde(default)]
    pub adds_unit: bool,
    /// Whether the user may pass people on the waitlist.
    #[serde(default)]
    pub skips_waitlist: bool,
    /// Whether `valid_days` counts from the opening, if that is still to come. The record says so with its
    /// rules version.
    #[serde(skip)]
    pub counts_from_opening: bool,
    /// Whether the added units come on top of the limits, so that their rows still follow them. The record
    /// says so with its rules version, which includes `counts_from_opening`.
    #[serde(skip)]
    pub adds_on_top: bool,
    /// Whether a refund is due if the replaced coupon is cancelled, and no new one can be issued by then. The
    /// record says so with its rules version, which includes `counts_from_opening`.
    #[serde(skip)]
    pub names_refund: bool,
}

/// Why staff issue a coupon. Free text would collect personal data that no erasure finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GrantReason {
    /// A sponsor or an invited guest.
    Sponsor,
    /// Compensation after a complaint.
    Complaint,
    /// Somebody else knows the code of the replaced coupon.
    LeakedCode,
    /// The replaced coupon goes to another user.
    Transfer,
    /// Any other reason.
    Other,
}

impl GrantReason {
    /// All reasons. Snapshots store the index.
    pub const ALL: [GrantReason; 5] = [
        GrantReason::Sponsor,
        GrantReason::Complaint,
        GrantReason::LeakedCode,
        GrantReason::Transfer,
        GrantReason::Other,
    ];

    /// Stable name, as in the log, the events and the API.
    pub fn name(self) -> &'static str {
        match self {
            GrantReason::Sponsor => "sponsor",
            GrantReason::Complaint => "complaint",
            GrantReason::LeakedCode => "leaked_code",
            GrantReason::Transfer => "transfer",
            GrantReason::Other => "other",
        }
    }
}
