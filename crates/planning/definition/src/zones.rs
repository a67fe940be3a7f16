//! Time zones as the log has them: with their offsets, because `decide` has no database of zones.

use dibs_calendar::daily_schedule;
use dibs_model::{CampaignSpec, Timestamp, Zone};

/// A zone as the log has it, with its offsets from 2020 to 2070. The last one holds for ever.
pub fn zone_for_log(name: &str) -> Result<String, String> {
    const YEARS: [jiff::Timestamp; 2] =
        [jiff::Timestamp::constant(1_577_836_800, 0), jiff::Timestamp::constant(3_155_760_000, 0)];
    let zone = dibs_calendar::zone(name)?;
    let changes = zone.following(YEARS[0]).take_while(|change| change.timestamp() < YEARS[1]);
    let changes =
        changes.map(|change| (Timestamp(change.timestamp().as_millisecond()), change.offset().seconds()));
    let offsets = [(Timestamp(0), zone.to_offset(YEARS[0]).seconds())].into_iter().chain(changes);
    Ok(Zone::text_of(zone.iana_name().unwrap_or(name), offsets))
}

/// The zone in which the rounds have their dates. `None` unless they are daily.
pub fn zone_of_rounds(spec: &CampaignSpec) -> Option<Zone> {
    Zone::parse(&zone_for_log(&daily_schedule(spec)?.zone).ok()?)
}
