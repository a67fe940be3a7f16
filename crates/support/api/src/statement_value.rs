//! The values in a sentence, so that a page can say it in its own language.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::Time;

/// The values of a statement or a finding. Each field begins with the kinds that have it.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct StatementValue {
    /// `opens`: absent for at once. `rounds`: start of the last one. `closes`, `coupon_end`: absent for no
    /// fixed end. `hold`: `hold_until`. `opening_passed`, `end_passed`: the time that has passed.
    /// `coupons_end_early`, `pace`: the expiry. `dead_letters`: the expiry of the oldest record.
    pub at: Option<Time>,
    /// `rounds`: number of those in which a claim can win. Absent if they have no end. `adjusted`: number
    /// of the changed quantities that the plan does not name. Most findings: what their message counts.
    pub count: Option<u64>,
    /// `units`, `stock_unreachable`: most units that winners can have at a time, with restocks and
    /// reductions. `per_person`: the same for one person. Both are exact for single units and one limit with
    /// choices, and otherwise upper bounds. `restocked`, `redemptions`: their number. `limit_unreachable`:
    /// the maximum of the stricter setting.
    pub units: Option<u64>,
    /// `units`, `stock_unreachable`: the stock without restocks. Absent if there is none.
    /// `stock_below_limits`: the stock with restocks and reductions.
    pub stock: Option<u64>,
    /// `units`, `stock_below_limits`: the sum of all rounds and values, with their restocks and reductions.
    /// Absent if the limits give no sum.
    pub limits_total: Option<u64>,
    /// `limit`, `limit_unreachable`: the keys of the limit.
    pub per: Option<Vec<String>>,
    /// `adjusted`: the value of each key of a row that has its own quantity.
    pub keys: Option<BTreeMap<String, String>>,
    /// `limit`, `limit_unreachable`: its maximum. Absent if that differs by value. `adjusted`: the new
    /// maximum.
    pub max: Option<u32>,
    /// `limit`, `limit_unreachable`: whether it counts wins instead of units.
    pub counts_wins: Option<bool>,
    /// `limit_unreachable`: the stricter setting, which is `stock`, `per_user_limit` or `limits`.
    /// `end_passed`: the setting with the end. `not_enforced`: the setting that a checkout in the shop's
    /// table ignores. `differs_from_file`: the setting that differs.
    pub field: Option<String>,
    /// `rounds`: the dates of `except` among its days. `except_outside`: the others. `date_without_round`:
    /// those dates and times.
    pub dates: Option<Vec<String>>,
    /// `audience`: the facts in `require`.
    pub facts: Option<Vec<String>>,
    /// `data_missing`: the fields of `data` that the shop's table needs.
    pub data_fields: Option<Vec<String>>,
    /// `task`, `vital_task`: the kind of the task. `at` is the start of its failure.
    pub task: Option<String>,
    /// `key_shared`: the other campaign.
    pub campaign: Option<String>,
    /// `per_person`: most units of one claim.
    pub max_quantity: Option<u32>,
    /// `draw`: time to enter. `hold`: time to confirm. `pace`: the wait of the last winner, absent at a pace
    /// of 0. `token_lifetime`: how long tokens should last.
    pub seconds: Option<u64>,
    /// `after_cancel`: whether a cancelled win no longer counts for its owner.
    pub can_win_again: Option<bool>,
    /// `coupon_end`: days after the win, if that comes before `at`.
    pub days: Option<u32>,
    /// `coupon_end`: the zone whose days `days` counts, with the day of the win as the first.
    pub valid_zone: Option<String>,
    /// `coupon_end`: the time before which no coupon can be used.
    pub valid_from: Option<Time>,
    /// `coupon_end`: true if `choice_times` gives some values a validity of their own. `at` is then the
    /// latest expiry.
    pub differs_by_choice: Option<bool>,
    /// `coupon_end`, `hold`: true if it expires with its round.
    pub ends_with_round: Option<bool>,
    /// `extension`, `stay_expired`: expired coupons that the change makes usable again.
    pub usable_again: Option<u64>,
    /// `extension`, `stay_expired`: coupons that stay expired, because they have returned to the stock or the
    /// shop has expired their rows.
    pub stay_expired: Option<u64>,
    /// `extension`, `stay_expired`: expired coupons whose use is unknown. Absent if there are none.
    pub unknown: Option<u64>,
}
