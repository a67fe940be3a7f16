//! Coupons that staff issue to one user.

use std::collections::BTreeMap;

use dibs_model::limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::{
    Time,
    claims::{GrantReason, Rank},
    schema::user_id,
};

/// Issues a coupon to one user.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GrantCoupon {
    /// The user who gets the coupon, as in a claim.
    #[schemars(transform = user_id)]
    pub user: Value,
    /// Shown in the journal, the results and the event `issued`.
    pub grant_reason: GrantReason,
    /// An unused coupon of this campaign. It is cancelled, and the new one gets its units, round and choice.
    pub replaces_rank: Option<Rank>,
    /// Confirms that the replaced coupon is gone: your coupon table has lost its row, and nobody has used it
    /// or can use it. It has no effect if the row exists.
    pub old_coupon_is_gone: Option<bool>,
    /// Adds the units of the coupon to the stock, and on top of the limits of its choice. Without it, the
    /// coupon takes free units.
    pub add_unit: Option<bool>,
    /// Needed if people on the waitlist are ahead of the user.
    pub skip_waitlist: Option<bool>,
    /// A value for each of the campaign's `choices`.
    pub choice: Option<BTreeMap<String, String>>,
    /// Number of units. The default is 1.
    #[schemars(range(min = 1, max = limits::PER_USER))]
    pub quantity: Option<u32>,
    /// A value for each fact whose values a limit lists, such as a region.
    pub facts: Option<BTreeMap<String, String>>,
}

/// A granted coupon.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct GrantResult {
    /// The new coupon. Absent in a dry run.
    pub coupon: Option<crate::claims::Win>,
    /// When the new coupon expires, also in a dry run. Absent if it never does.
    pub valid_until: Option<Time>,
    /// When the replaced coupon would have expired, with the shop's own change of its row. Absent if it had
    /// no expiry.
    pub replaced_valid_until: Option<Time>,
}
