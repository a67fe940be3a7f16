//! Finds campaigns that a newer version of Dibs has created. This version reads their `create` as malformed, so it sees neither
//! them nor their coupons.

use dibs_flow::{CLAIMS_TOPIC, places};
use dibs_log::{
    Store,
    records::{Entry, Isolation, RecordError, RecordReader},
};
use dibs_model::RULES;

/// Start of each `create` that Dibs writes.
const CREATE: &[u8] = br#"{"type":"create","rules":"#;

/// Describes the campaign, if the record creates one with newer rules.
pub(super) fn describe(entry: &Entry<'_>) -> Option<String> {
    let rest = entry.value?.strip_prefix(CREATE)?;
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let rules: u32 = str::from_utf8(&rest[..digits]).ok()?.parse().ok().filter(|rules| *rules > RULES)?;
    let campaign = String::from_utf8_lossy(entry.key?);
    Some(format!(
        "the campaign {campaign:?} has rules version {rules}, and this program knows only up to {RULES}. Use a newer version of Dibs"
    ))
}

/// Reads the whole log, and describes the first campaign with newer rules.
pub fn find_campaign(store: &Store) -> Result<Option<String>, RecordError> {
    let mut found = None;
    for place in places(store) {
        let log = store.partition(CLAIMS_TOPIC, place.number).expect("the topic has this partition");
        RecordReader::new(log, 0, Isolation::All)
            .pass_all(|entry| found = found.take().or_else(|| describe(entry)))?;
    }
    Ok(found)
}
