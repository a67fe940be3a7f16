//! The zones in which rounds have their dates. The log has a zone with its offsets, because `decide` has no
//! database of zones.

use dibs_api::rounds::RoundsSetting;
use dibs_model::{CampaignSpec, Timestamp, When, Zone};
use jiff::civil::{Date, DateTime};

/// A zone as the log has it, with its offsets from 2020 to 2070. The last one holds for ever.
pub(crate) fn zone_for_log(name: &str) -> Result<String, String> {
    const YEARS: [jiff::Timestamp; 2] =
        [jiff::Timestamp::constant(1_577_836_800, 0), jiff::Timestamp::constant(3_155_760_000, 0)];
    let zone = dibs_api::zone(name)?;
    let changes = zone.following(YEARS[0]).take_while(|change| change.timestamp() < YEARS[1]);
    let changes =
        changes.map(|change| (Timestamp(change.timestamp().as_millisecond()), change.offset().seconds()));
    let offsets = [(Timestamp(0), zone.to_offset(YEARS[0]).seconds())].into_iter().chain(changes);
    Ok(Zone::text_of(zone.iana_name().unwrap_or(name), offsets))
}

/// `None` unless the rounds are daily.
pub(crate) fn zone_of_rounds(spec: &CampaignSpec) -> Option<Zone> {
    Zone::parse(&zone_for_log(&RoundsSetting::find(&spec.values())?.daily?.zone).ok()?)
}

/// Reads a local day such as `2027-05-05`, or a local time such as `2027-05-05T14:00`.
pub(crate) fn parse(text: &str) -> Option<When> {
    let since_1970 = |time: DateTime| {
        When::Time(time.duration_since(DateTime::constant(1970, 1, 1, 0, 0, 0, 0)).as_millis() as i64)
    };
    match Date::strptime("%F", text) {
        Ok(date) => Some(since_1970(date.into()).date()),
        Err(_) => DateTime::strptime("%FT%R", text).ok().map(since_1970),
    }
}
