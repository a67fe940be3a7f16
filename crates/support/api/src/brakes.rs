//! What staff correct while a campaign runs.

use std::collections::BTreeMap;

use dibs_model::limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::schema::ONE_LINE;

/// Takes back all unused coupons.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Recall {
    /// The message for customers and points of sale. At most 500 bytes.
    #[schemars(length(min = 1, max = limits::REASON_BYTES), pattern(ONE_LINE))]
    pub recall_reason: String,
}

/// A part of a campaign.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Part {
    /// The value of one choice, `round`, or both, such as `{"store":"gangnam"}`.
    pub per: BTreeMap<String, Value>,
}

/// Fewer coupons.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reduce {
    /// Number of free units to take out.
    #[schemars(range(min = 1, max = limits::STOCK))]
    pub units: u64,
    /// As in a restock. The limits that it would raise shrink.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub per: BTreeMap<String, Value>,
}

names! {
    /// Whether a part can be resumed.
    PartState { Paused = "paused", Closed = "closed" }
}

/// A part that is paused or has ended.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct StoppedPart {
    /// The value of one choice, `round`, or both.
    pub per: BTreeMap<String, String>,
    /// Whether it can be resumed.
    pub state: PartState,
}

/// The recall of a campaign.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Recalled {
    /// The message for customers and points of sale.
    pub reason: String,
    /// Number of wins that it has yet to reach. Points of sale (POS) reject them already.
    pub pending: u64,
    /// For staff: number of coupons that it cannot cancel, because your coupon table lacks their rows, has
    /// an undeclared status, or has made them usable again. They may still be usable. Absent unless the rows
    /// were counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_found: Option<u64>,
}
