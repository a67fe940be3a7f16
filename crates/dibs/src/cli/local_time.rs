//! Times for people.

use std::sync::LazyLock;

use jiff::{Timestamp, tz::TimeZone};
use regex::{Captures, Regex};

static API_TIME: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]+Z").expect("the pattern is valid"));

/// Writes a time of the API, or each one in a sentence of the server, in the zone of this machine. It stays
/// RFC 3339.
pub(super) fn local_time(text: impl ToString) -> String {
    let localise = |found: &Captures<'_>| {
        let local = found[0].parse::<Timestamp>().ok().map(|time| (time, TimeZone::system().to_offset(time)));
        match local.filter(|(_, offset)| !offset.is_zero()) {
            Some((time, offset)) => time.display_with_offset(offset).to_string(),
            None => found[0].to_owned(),
        }
    };
    API_TIME.replace_all(&text.to_string(), localise).into_owned()
}
