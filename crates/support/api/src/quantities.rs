//! How many units a campaign offers, and how many are won, used and left. Every screen prints these numbers.

use std::collections::BTreeMap;

use dibs_model::limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::{Time, findings::Hazard};

/// The units of a campaign, or of some of its rounds and values.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Counts {
    /// What the limits offer, or its own quantity. For a whole campaign, it is at most the stock.
    /// Absent for a round or a value that has no limit of its own.
    pub quantity: Option<u64>,
    /// Units of the coupons that are not cancelled. Expired coupons count, even if they have returned to the
    /// stock.
    pub won: u64,
    /// Units of reservations and queued wins. They are neither won nor left.
    pub pending: u64,
    /// The part of `won` that is known to be used. Absent if the uses are unknown, as with a partner's codes
    /// of which none is redeemed here. Only the results read the uses from the shop's table.
    pub used: Option<u64>,
    /// Units that can still be won, now or later, if none comes back.
    pub left: u64,
    /// Whether `left` is only an upper bound, as with one limit per round and another per store.
    pub left_is_bound: bool,
}

names! {
    /// The state of a row.
    RowState { Scheduled = "scheduled", Open = "open", Paused = "paused", SoldOut = "sold_out", Over = "over", Ended = "ended" }
}

/// One round, one value, one value in one round, or the whole campaign.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct QuantityRow {
    /// Number of the round. Absent for all rounds.
    pub round: Option<u32>,
    /// A value of the choice `by`. Absent for all values.
    pub value: Option<String>,
    /// When its claims begin. Absent for a draft that opens when it is published.
    pub opens_at: Option<Time>,
    /// When its claims end. Absent if they do not.
    pub closes_at: Option<Time>,
    /// `open` from its opening on, while it has units left. `over` if it has passed without selling out.
    /// `ended` if staff have ended its round or its value.
    pub state: RowState,
    /// Whether its claims have ended.
    pub is_past: bool,
    /// Its units.
    #[serde(flatten)]
    pub counts: Counts,
    /// Units of cancelled coupons without a replacement, and of reservations that have lapsed.
    pub released: u64,
    /// The part of `released` that never was a coupon, such as an unpaid reservation.
    #[serde(default)]
    pub lapsed: u64,
    /// When it first sold out. It stays when a unit comes back.
    pub first_sold_out_at: Option<Time>,
    /// The part of `quantity` that nobody has claimed. Only in the states `over` and `ended`, and not for a
    /// round that began after the campaign had sold out.
    pub unclaimed: Option<u64>,
    /// The `per` with which `restock` and `reduce` change its quantity. Absent if they cannot.
    pub per: Option<BTreeMap<String, String>>,
    /// Whether it has a number of its own that is less than the sum of its parts. The route `quantity` sets
    /// that number, and names the row by its `round` and `value`.
    #[serde(default)]
    pub can_change: bool,
    /// Whether staff have given it its own quantity, so that a new limit leaves it alone. For a round whose
    /// limit counts by value, it says so of any row in that round. `follow_limit` of the route `quantity`
    /// ends that.
    #[serde(default)]
    pub has_own_quantity: bool,
}

/// All rounds of one value or of their sum, or all values of one round or of their sum.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct QuantityTable {
    /// Rounds by time, or values in the order of the definition. Without rounds and choices, it has one row.
    pub rows: Vec<QuantityRow>,
    /// Number of rounds without a row. A table has the latest 20,000 that have begun, and the next 1,000.
    pub omitted_rounds: u32,
    /// All rows together, including omitted ones.
    pub total: QuantityRow,
    /// Whether the rows share the stock or a limit, so that their `left` adds up to more than the total's.
    pub rows_share_units: bool,
}

/// The new quantity of one row.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewQuantity {
    /// Including the units that are taken. A round or a value with 0 does not open. Required without
    /// `follow_limit`.
    #[schemars(range(max = limits::STOCK))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quantity: Option<u64>,
    /// In place of `quantity`: the row loses its own quantity, and has that of its limit again. A round or a
    /// date alone means each row in it, unless a limit counts by round alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follow_limit: bool,
    /// The row's value, its round, or both, such as `{"store":"gangnam"}` or `{"round":3}`. Without it and
    /// without `date`, the request sets the stock.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub per: BTreeMap<String, Value>,
    /// In place of `round`, for daily rounds: a local day such as `2027-05-05`, which means each of its
    /// rounds, or the start of one round, such as `2027-05-05T14:00`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date: Option<String>,
    /// Hazards that this write may introduce.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<Hazard>,
}

/// What a write would do to the quantities of a campaign.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ChangePreview {
    /// The choice whose values the rows name.
    pub by: Option<String>,
    /// The rounds whose rows would change. If the write names a value, they are that value's.
    pub rounds: Vec<RowChange>,
    /// The same for each value, over all rounds.
    pub values: Vec<RowChange>,
    /// The whole campaign, even if it stays as it is.
    pub total: RowChange,
    /// Effects that the caller may not expect.
    pub warnings: Vec<ChangeWarning>,
    /// The campaign's `adjusted` after the write.
    pub adjusted: Option<AdjustedLimits>,
}

/// A row before and after a write.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct RowChange {
    /// Absent for a new row.
    pub before: Option<QuantityRow>,
    /// Absent for a row that the write removes.
    pub after: Option<QuantityRow>,
}

/// An effect of a write that its caller may not expect.
#[skip_serializing_none]
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct ChangeWarning {
    /// What it is about. Later versions can add kinds.
    pub kind: WarningKind,
    /// The warning in English. Its wording can change.
    pub text: String,
    /// Whether a person should confirm the write first, because it is hard to undo.
    pub needs_confirmation: bool,
    /// `round_keeps_quantity`: the units that can still be won in the open round.
    /// `reservations_keep_deadlines`: the reserved units. `stock_holds_back`: the sum of the rows.
    /// `rows_keep_quantities`: the number of those rows.
    pub units: Option<u64>,
    /// `period_keeps_limit`: the time from which the new limit applies.
    pub at: Option<Time>,
}

names! {
    /// `first_round_skipped`: the first round that was still to come would be in the past.
    /// `round_keeps_quantity`: new limits apply only after the open round.
    /// `period_keeps_limit`: a new limit per week or another period applies only from the next one on.
    /// `stock_holds_back`: the rows add up to more than the stock.
    /// `rows_keep_quantities`: new limits leave the rows with their own quantity as they are.
    /// `open_overnight`: a day gets 0, but the round of the day before stays open into it.
    WarningKind {
        OpensNow = "opens_now", EndsNow = "ends_now", FirstRoundSkipped = "first_round_skipped",
        RoundKeepsQuantity = "round_keeps_quantity", ReservationsKeepDeadlines = "reservations_keep_deadlines",
        StockHoldsBack = "stock_holds_back", RowsKeepQuantities = "rows_keep_quantities", OpenOvernight = "open_overnight",
        PeriodKeepsLimit = "period_keeps_limit",
    }
}

/// The limits of a campaign with the own quantities of its rows.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct AdjustedLimits {
    /// In the form of the setting `limits`. Rounds that are over keep the numbers of the definition.
    pub limits: Value,
    /// The same without what holds for one round or period only.
    pub lasting_limits: Value,
    /// The stock, but at most the sum of the rows under `lasting_limits`.
    pub lasting_stock: u64,
}
