//! Times for people.

use jiff::{Timestamp, tz::TimeZone};

/// Writes a time of the API in the zone of this machine, still as RFC 3339. Any other text stays.
pub(super) fn local_time(time: impl ToString) -> String {
    let text = time.to_string();
    let local = text.parse::<Timestamp>().ok().map(|time| (time, TimeZone::system().to_offset(time)));
    match local.filter(|(_, offset)| !offset.is_zero()) {
        Some((time, offset)) => time.display_with_offset(offset).to_string(),
        None => text,
    }
}
