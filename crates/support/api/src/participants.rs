//! The users on a waitlist, and the entrants of a draw.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::Time;

/// A user on the waitlist or in a draw.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Participant {
    /// ID of the user. It begins with `erased:` if the user was erased.
    pub user: String,
    /// Round of the claim. Only in a campaign with rounds.
    pub round: Option<u32>,
    /// A string for each choice of the campaign.
    pub choice: Option<BTreeMap<String, String>>,
    /// Number of units that the user has claimed.
    pub quantity: u32,
    /// The user's line in the public list of the draw. Only present if the claim takes part.
    pub draw_entry: Option<String>,
    /// Position among those who wait for the same choice, from 1. Absent until a draw has decided the order,
    /// and if the user no longer waits.
    pub position: Option<u64>,
}

/// A claim on the waitlist.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Waiter {
    /// Who waits, and for what.
    #[serde(flatten)]
    pub participant: Participant,
    /// Time of the claim.
    pub joined_at: Time,
}

/// A page of the waitlist.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct WaitlistPage {
    /// In the order in which they get units.
    pub waitlist: Vec<Waiter>,
    /// Use as `after` for the next page. Absent on the last page.
    pub next: Option<String>,
}

names! {
    /// What an entry of a draw has led to.
    DrawResult { Pending = "pending", Won = "won", Lost = "lost" }
}

/// An entry of a draw, with its result.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Entrant {
    /// Who has entered, and for what.
    #[serde(flatten)]
    pub participant: Participant,
    /// `pending` until the draw. `lost` becomes `won` if the user gets a unit from the waitlist. `won` stays
    /// if that win is cancelled or expires.
    pub result: DrawResult,
    /// Identifies the win in the list of winners.
    pub rank: Option<u32>,
}

/// Selects entrants.
#[derive(Deserialize, JsonSchema)]
pub struct EntrantFilter {
    /// Only the draw of this round.
    pub round: Option<u32>,
}

/// A page of entrants.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct EntrantPage {
    /// Ordered by round, and then by user id.
    pub entrants: Vec<Entrant>,
    /// Use as `after` for the next page. Absent on the last page.
    pub next: Option<String>,
}
