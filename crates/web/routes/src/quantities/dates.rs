//! The local dates and times that name rounds.

use dibs_model::When;
use jiff::civil::{Date, DateTime};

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
