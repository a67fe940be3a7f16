//! The times of rounds as people write them. The log has a list in ms, because `decide` knows no time zones.

use dibs_api::rounds::RoundsSetting;
use dibs_model::{CampaignSpec, Timestamp, Zone, campaign};
use serde_json::Value;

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

/// A zone as the log has it, with its offsets from 2020 to 2070. The last one holds for ever.
pub(super) fn zone_for_log(name: &str) -> Result<String, String> {
    const YEARS: [jiff::Timestamp; 2] =
        [jiff::Timestamp::constant(1_577_836_800, 0), jiff::Timestamp::constant(3_155_760_000, 0)];
    let zone = dibs_api::zone(name)?;
    let changes = zone.following(YEARS[0]).take_while(|change| change.timestamp() < YEARS[1]);
    let changes =
        changes.map(|change| (Timestamp(change.timestamp().as_millisecond()), change.offset().seconds()));
    let offsets = [(Timestamp(0), zone.to_offset(YEARS[0]).seconds())].into_iter().chain(changes);
    Ok(Zone::text_of(zone.iana_name().unwrap_or(name), offsets))
}
