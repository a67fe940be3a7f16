//! The times of rounds as people write them. The log has a list in ms, because `decide` knows no time zones.

use dibs_api::rounds::RoundsSetting;
use dibs_model::{CampaignSpec, Timestamp, campaign};
use serde_json::Value;

use crate::quantities::dates::zone_for_log;

/// Converts the rounds of a request, and returns the `closes_at` that they imply. The model checks the rest.
pub(super) fn for_log(
    rounds: Value,
    stored: Option<&CampaignSpec>,
) -> Result<(campaign::Value, Option<Timestamp>), String> {
    let Value::Object(fields) = rounds else { return Ok((campaign::Value::json(&rounds), None)) };

    let mut rounds = RoundsSetting::from_api(fields)?;
    // Rounds that are stored without an end keep that, so that an unchanged file changes nothing.
    let stored = stored.and_then(|spec| RoundsSetting::find(&spec.values()));
    if rounds.lasts_through_days_off() && !stored.is_some_and(|stored| stored.lasts_through_days_off()) {
        rounds.midnight_zone = rounds.daily.as_ref().map(|schedule| schedule.zone.clone());
    }

    if let Some(zone) = &mut rounds.midnight_zone {
        *zone = zone_for_log(zone)?;
    }
    Ok((rounds.to_log(), rounds.default_closing()))
}
