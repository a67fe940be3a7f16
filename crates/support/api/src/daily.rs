//! Rounds at the same local times of each day.
//!
//! The log keeps their schedule beside the list of times, in fields that `decide` ignores. If rounds have begun at other times,
//! the list differs from the schedule. The whole schedule is then in the field `daily`, and responses show it outside of `rounds`.

use dibs_model::{CampaignSpec, Setting, campaign};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

/// The same local times on each day.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DailySchedule {
    /// Local times of each day, such as `10:00`.
    pub daily: Vec<String>,
    /// The time zone, such as `Asia/Seoul`.
    pub zone: String,
    /// The first day, such as `2027-05-01`.
    pub from: String,
    /// Number of calendar days.
    pub days: usize,
    /// The days that have rounds. Absent means all.
    pub weekdays: Option<Vec<String>>,
}

impl DailySchedule {
    /// The schedule that the coming rounds of a campaign follow.
    pub fn of(spec: &CampaignSpec) -> Option<DailySchedule> {
        spec.allotment.rounds()?.first_listed()?;
        let campaign::Value::Text(text) = spec.values().remove(&Setting::Rounds)? else { return None };
        let rounds: Value = serde_json::from_str(&text).ok()?;
        DailySchedule::deserialize(rounds.get("daily").filter(|daily| daily.is_object()).unwrap_or(&rounds))
            .ok()
    }
}
