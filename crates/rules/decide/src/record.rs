//! Records of the log, as input of the rules.

use dibs_model::{Offset, Timestamp};

/// One record of a partition.
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    /// Offset in the partition. Offsets must increase but can have gaps, as in Kafka.
    pub offset: Offset,
    /// Append time, set by the log.
    pub timestamp: Timestamp,
    /// Record key: the campaign id.
    pub key: Option<&'a [u8]>,
    /// Record value: the command as JSON.
    pub value: Option<&'a [u8]>,
    /// Name of the API key that sent the command. Empty if unknown. It never changes a verdict.
    pub actor: &'a str,
    /// The [revision](crate::Campaign::revision) that the command expects. `None` accepts any.
    pub revision: Option<u64>,
}

impl<'a> Record<'a> {
    /// A record that names no sender and expects no revision.
    pub fn new(offset: Offset, timestamp: Timestamp, key: &'a [u8], value: &'a [u8]) -> Record<'a> {
        Record { offset, timestamp, key: Some(key), value: Some(value), actor: "", revision: None }
    }
}

/// Offset, time and sender of the command that is being applied.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub(crate) offset: Offset,
    pub(crate) now: Timestamp,
    /// Name of the API key. Empty if unknown.
    pub(crate) actor: &'a str,
    pub(crate) revision: Option<u64>,
    /// See [`crate::State::is_checkout_in_shop`].
    pub(crate) is_checkout_in_shop: bool,
    /// See [`crate::State::timeline`].
    pub(crate) timeline: u32,
    /// The time of the latest restore.
    pub(crate) restored_at: Option<Timestamp>,
    /// Whether the waitlist is served to the winners of a draw. Their wins do not count as offers.
    pub(crate) is_draw: bool,
}
