//! How far a campaign has read a partition, and what it has found there.
//!
//! The counts are stored with the offset. So they survive a restart, count no record twice, and are the same
//! on every node.

use std::collections::BTreeMap;

use dibs_model::Offset;
use serde::{Deserialize, Serialize};

/// Longest stored error message. Kafka's `offset.metadata.max.bytes` allows 4,096 bytes for a whole
/// [`Progress`].
const MESSAGE_BYTES: usize = 400;
/// Maximum number of held choices in a stored position, for the same reason.
const HELD_CHOICES: usize = 64;

/// The position of a campaign in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// All claims before this offset are answered.
    pub next: Offset,
    /// What was found up to there.
    pub progress: Progress,
}

/// What is stored beside an offset. Its JSON is a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The intake settings under which the records were read. An offset without them is valid for any
    /// settings.
    pub(super) settings: Option<String>,
    /// The [timeline](dibs_decide::Restore::timeline) of the log that has the claims.
    #[serde(default)]
    pub(super) timeline: u32,
    pub(super) counts: Counts,
    pub(super) last_error: Option<RecordError>,
    /// Invalid records since the last accepted one.
    #[serde(default)]
    pub(super) invalid_in_a_row: u64,
    /// Timestamp of the last accepted record in ms.
    pub(super) accepted_at: Option<i64>,
    /// Why reading has stopped here.
    pub(super) failure: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) held: Option<Held>,
}

/// How far a partition is read beyond the claims that wait for a paused part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Held {
    /// All other claims before this offset are answered.
    pub(super) until: Offset,
    /// The counts up to there.
    pub(super) counts: Counts,
    /// Number of held claims.
    pub(super) claims: u64,
    /// The offset of the first held claim, by the hash of its choice. Without it, all claims count as held.
    pub(super) first: Option<BTreeMap<u32, Offset>>,
}

impl Progress {
    /// Encodes it as one line.
    pub fn encode(&self) -> String {
        let mut stored = self.clone();
        if let Some(held) = &mut stored.held {
            held.first.take_if(|first| first.len() > HELD_CHOICES);
        }
        serde_json::to_string(&stored).expect("it has only strings and numbers")
    }

    /// Decodes a line. Earlier releases and Kafka's tools store an offset without one.
    pub fn decode(line: &str) -> Progress {
        serde_json::from_str(line).unwrap_or_default()
    }
}

/// Numbers of records by their outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Records that became claims, whatever their verdict.
    pub accepted: u64,
    /// Records of other campaigns, or from before the opening.
    pub skipped: u64,
    /// Invalid records.
    pub dead_lettered: u64,
}

/// Why a record was dead-lettered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordError {
    /// Timestamp of the record in ms.
    pub(super) timestamp: i64,
    /// The record, as `topic-partition@offset`.
    pub record: String,
    /// What is wrong with it.
    pub message: String,
}

/// Shortens a message for a [`Progress`]. It may quote a record, so control characters are replaced.
pub(super) fn shorten(message: &str) -> String {
    message[..message.floor_char_boundary(MESSAGE_BYTES)].replace(char::is_control, " ")
}
