//! Recognises the records of a newer Dibs. A reader that skipped one could sell the same coupon again.
//!
//! Such a record starts with `{"type":"…","rules":N`, where N is above [`RULES`], and has the
//! [`OWN_RECORD`] header. Both are a format, because released programs look for them.

use std::sync::Arc;

use dibs_log::{
    PartitionLog, Store,
    batch::Header,
    records::{Entry, RecordError, RecordReader},
};
use dibs_model::{Command, Offset, RULES};

use super::topics::{CLAIMS_TOPIC, places};

/// Header that Dibs adds to each command that states a rules version. The records of other producers lack it.
pub const OWN_RECORD: Header<'static> = Header { name: "dibs-own", value: Some(b"") };

/// Highest rules version that is valid without [`OWN_RECORD`].
pub(crate) const LAST_UNMARKED_RULES: u32 = 9;

/// The rules version that a command of Dibs states after its type.
fn stated_rules(value: &[u8]) -> Option<u32> {
    let rest = value.strip_prefix(br#"{"type":""#)?;
    let rest = rest[rest.iter().position(|byte| *byte == b'"')?..].strip_prefix(br#"","rules":"#)?;
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    str::from_utf8(&rest[..digits]).ok()?.parse().ok()
}

/// The header with which Dibs must append this command, if any.
pub fn header_for(value: &[u8]) -> Option<Header<'static>> {
    stated_rules(value).map(|_| OWN_RECORD)
}

fn is_own(entry: &Entry<'_>) -> bool {
    entry.headers.is_some_and(|headers| headers.iter().any(|header| header.name == OWN_RECORD.name))
}

/// Whether another producer has sent a command that only Dibs may write. Older releases dead-letter it and
/// continue, so it must stay malformed.
pub(crate) fn is_reserved(entry: &Entry<'_>) -> bool {
    // Saves decoding other commands twice. JSON can spell a name with escapes.
    let may_be_reserved = |value: &&[u8]| {
        value.contains(&b'\\') || value.windows(5).any(|word| matches!(word, b"rules" | b"brake" | b"leave"))
    };
    let rules =
        entry.value.filter(may_be_reserved).and_then(|value| Command::decode(value).ok()?.stated_rules());
    rules.is_some_and(|rules| rules > LAST_UNMARKED_RULES) && !is_own(entry)
}

/// Fails for a record of a newer Dibs, with a message for the operator.
pub fn check_record_version(entry: &Entry<'_>) -> Result<(), String> {
    match entry.value.and_then(stated_rules) {
        Some(rules) if rules > RULES && is_own(entry) => Err(format!(
            "a newer Dibs has written this record with rules version {rules}, and this program knows only up to \
             {RULES}. Upgrade Dibs"
        )),
        _ => Ok(()),
    }
}

/// The reader for everything that decides a partition of `dibs.claims`. It fails at the first record of a
/// newer Dibs.
pub fn command_reader(log: Arc<PartitionLog>, from: Offset) -> RecordReader {
    RecordReader::of_all_records(log, from).with_check(check_record_version)
}

/// Reads the whole log, and fails if it has a record of a newer Dibs.
pub fn check_log_version(store: &Store) -> Result<(), RecordError> {
    let mut logs = places(store).filter_map(|place| store.partition(CLAIMS_TOPIC, place.number));
    logs.try_for_each(|log| command_reader(log, 0).pass_all(|_| {}))
}
