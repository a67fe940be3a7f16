//! The report of a campaign, and its winners.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{
    Time,
    claims::{CancelReason, GrantReason, Terms},
    quantities::QuantityTable,
    table_rows::TableRows,
};

/// Selects the choice of a report, and the rows of its quantities.
#[derive(Default, Deserialize, JsonSchema)]
pub struct ResultsBy {
    /// Name of a choice. By default, the first one.
    pub by: Option<String>,
    /// What the rows of the quantities are. The default is `rounds`, if the campaign has any.
    pub rows: Option<RowKind>,
    /// The quantities count only this value of the choice.
    pub value: Option<String>,
    /// The quantities count only this round.
    pub round: Option<u32>,
}

names! {
    /// What the rows of a table are.
    RowKind { Rounds = "rounds", Values = "values" }
}

/// Selects how much of a report is sent.
#[derive(Deserialize, JsonSchema)]
pub struct LeanResults {
    /// Leaves out `pressed`, and leaves `rounds` and `steps` empty.
    #[serde(default)]
    pub lean: bool,
}

/// Attempts, wins and redemptions, by round and over time.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct Results {
    /// Time of the report.
    pub at: Time,
    /// When Dibs began to read the uses from the shop's table. Absent if the log has them, or if they are
    /// unknown.
    pub uses_read_at: Option<Time>,
    /// The campaign's rows in your coupon table. Absent without such a table, and with `lean`.
    pub table_rows: Option<TableRows>,
    /// The whole campaign.
    pub total: Tally,
    /// Quantity, won, used and left, including the rounds that are to come.
    pub quantities: QuantityTable,
    /// The latest 20,000 rounds that have begun.
    pub rounds: Vec<Tally>,
    /// The choice of `quantities`.
    pub by: Option<String>,
    /// Units by quarter of an hour, without empty ones.
    pub steps: Vec<ResultStep>,
}

/// Units, by what has become of them.
#[skip_serializing_none]
#[derive(Clone, Default, Serialize, JsonSchema)]
pub struct Tally {
    /// Units of all coupons: the sum of `used`, `unused`, `expired`, `cancelled` and `unknown`.
    pub won: u64,
    /// Are known to be used.
    pub used: u64,
    /// May have been used. The shop's table cannot be read, is still being read, or has no clear row for
    /// them. Absent if there are none.
    pub unknown: Option<u64>,
    /// Can still be used.
    pub unused: u64,
    /// Expired unused.
    pub expired: u64,
    /// Were cancelled.
    pub cancelled: u64,
    /// The part of `won` that staff have granted, including replacements. Absent if there is none.
    pub granted: Option<u64>,
    /// The part of `cancelled` whose units have gone to a replacement, which `won` counts too. Absent if
    /// there is none.
    pub replaced: Option<u64>,
    /// Units of open reservations.
    pub held: u64,
    /// Units of wins that wait for their turn. Absent if there are none.
    pub queued: Option<u64>,
    /// Units of reservations and queued wins that have ended without a coupon.
    pub lapsed: u64,
    /// Time of the latest win.
    pub last_win_at: Option<Time>,
    /// Number of the round.
    pub round: Option<u32>,
    /// Start of the round.
    pub opens_at: Option<Time>,
    /// Distinct users who made an attempt. Absent unless every attempt is recorded.
    pub pressed: Option<u64>,
}

/// A quarter of an hour.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct ResultStep {
    /// Its start.
    pub at: Time,
    /// Units that were won in it.
    pub won: u64,
    /// The part of `won` that is cancelled without a valid replacement. Absent if there is none.
    pub cancelled: Option<u64>,
    /// Units that were used in it. A use in the shop's table counts only if a column has `redeemed_at`.
    pub used: u64,
}

names! {
    /// The state of a win in the list of winners.
    WinnerState { Unused = "unused", Used = "used", Expired = "expired", Cancelled = "cancelled", Held = "held", Lapsed = "lapsed", Unknown = "unknown", Queued = "queued" }
}

/// Selects winners.
#[derive(Deserialize, JsonSchema)]
pub struct WinnerFilter {
    /// A part of a user id, or a whole coupon code.
    #[serde(default)]
    pub find: String,
    /// Only wins in this state.
    pub state: Option<WinnerState>,
    /// Only wins of this round.
    pub round: Option<u32>,
}

/// A page of winners.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct WinnerPage {
    /// Ordered by rank.
    pub winners: Vec<Winner>,
    /// Number of winners on all pages.
    pub matching: u64,
    /// Use as `after` for the next page. Absent on the last page.
    pub next: Option<u32>,
    /// With `state`: when Dibs began to read the uses by which it has filtered. Absent if the log has them.
    pub uses_read_at: Option<Time>,
}

/// A win as staff see it.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Winner {
    /// Identifies the win in its campaign.
    pub rank: u32,
    /// ID of the winner.
    pub user: String,
    /// Absent until the win is confirmed.
    pub code: Option<String>,
    /// `held` is a reservation, and `lapsed` one that has ended without a coupon. `unknown` needs a checkout
    /// in the shop's table.
    pub state: WinnerState,
    /// What was won.
    #[serde(flatten)]
    pub terms: Terms,
    /// The user's line in the public list of the draw. Only present if the claim takes part.
    pub draw_entry: Option<String>,
    /// Time of the win.
    pub won_at: Time,
    /// Time from which the coupon cannot be redeemed any more.
    pub valid_until: Option<Time>,
    /// The order that has paid for it, or for the coupon that it has replaced.
    pub confirming_order: Option<String>,
    /// Time of the redemption.
    pub redeemed_at: Option<Time>,
    /// Name given at redemption.
    pub redeemed_by: Option<String>,
    /// When staff have cancelled it with a reason.
    pub cancelled_at: Option<Time>,
    /// Why staff have cancelled it.
    pub cancel_reason: Option<CancelReason>,
    /// Present if staff have granted it.
    pub grant_reason: Option<GrantReason>,
    /// The coupon that staff have issued in its place.
    pub replaced_by_rank: Option<u32>,
    /// The key that has redeemed or cancelled the coupon.
    pub api_key: Option<String>,
}
