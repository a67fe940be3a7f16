//! Times as the API writes and reads them.

use dibs_model::Timestamp;

/// Formats a time as RFC 3339 in UTC with milliseconds.
pub(crate) fn time(t: Timestamp) -> String {
    jiff::Timestamp::from_millisecond(t.0).map_or_else(|_| "never".into(), |t| format!("{t:.3}"))
}

/// Parses RFC 3339.
pub(crate) fn parse_time(text: &str) -> Result<Timestamp, String> {
    text.parse::<jiff::Timestamp>()
        .map(|t| Timestamp(t.as_millisecond()))
        .map_err(|_| format!("{text:?} is not a time; write it with its zone, as 2026-07-01T21:00:00+09:00 for Korea or 2026-07-01T12:00:00Z for UTC"))
}

/// Finds a time zone by its name.
pub(crate) fn zone(name: &str) -> Result<jiff::tz::TimeZone, String> {
    let zone = if name == "UTC" { Ok(jiff::tz::TimeZone::UTC) } else { jiff::tz::TimeZone::get(name) };
    zone.map_err(|_| format!("the server does not know the zone {name:?}. Use a name such as Asia/Seoul"))
}
