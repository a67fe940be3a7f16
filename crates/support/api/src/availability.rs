//! What a user can claim now, and what they have.

use std::collections::BTreeMap;

use dibs_model::limits;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::{Time, claims::Win, schema::user_id};

/// Maximum number of wins in a response. Each one needs a signature.
pub const LISTED_WINS: usize = 100;

/// The claim that a page offers.
#[derive(JsonSchema)]
pub struct AvailabilityRequest {
    /// As in a claim.
    #[schemars(transform = user_id)]
    pub user: String,
    /// The values that the user has chosen so far. A choice that is left out can have any value.
    pub choice: Option<BTreeMap<String, String>>,
    /// As in a claim.
    #[schemars(range(min = 1, max = limits::PER_USER))]
    pub quantity: Option<u32>,
    /// As in a claim.
    pub facts: Option<BTreeMap<String, Value>>,
}

names! {
    /// Why a user cannot claim now. `waitlisted` means that they already wait, or have entered the draw.
    ClaimRefusal {
        NotOpen = "not_open", Paused = "paused", Closed = "closed", SoldOut = "sold_out", LimitReached = "limit_reached",
        NotEligible = "not_eligible", DrawPending = "draw_pending", Waitlisted = "waitlisted",
    }
}

/// What a page shows to one user.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct Availability {
    /// Whether a new claim would now win, or join the waitlist or the draw.
    pub can_claim: bool,
    /// Whether that claim would only join the waitlist or the draw.
    pub would_wait: bool,
    /// Why the user cannot claim.
    pub refusal: Option<ClaimRefusal>,
    /// Units of the choice that anybody can win now. It is 0 outside the opening times.
    pub remaining: u64,
    /// The next opening with units of the choice. With `limit_reached`, the first one at which that limit has
    /// room. Absent if none is known.
    pub next_opens_at: Option<Time>,
    /// The user's coupons and reservations that count against their limits in the open or the next round,
    /// whatever their choice. At most 100, latest first.
    pub wins: Vec<Win>,
}
