//! What a campaign has read from its intake topic.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

names! {
    /// The most serious finding about an intake topic.
    IntakeState {
        Ok = "ok", Ended = "ended", Unreadable = "unreadable", Overlap = "overlap", NoTopic = "no_topic", AllInvalid = "all_invalid",
        SomeInvalid = "some_invalid", NoMatch = "no_match", LatestInvalid = "latest_invalid",
    }
}

/// What a campaign has read with its current intake settings. The counts are absent if Kafka does not
/// respond.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct IntakeStatus {
    /// The most serious finding. `problem` explains each state except `ok` and `ended`.
    pub state: IntakeState,
    /// What is wrong, and what to do.
    pub problem: Option<String>,
    /// Sum of `accepted`, `skipped` and `dead_lettered`.
    pub read: Option<u64>,
    /// Records that became claims, whether they won or not.
    pub accepted: Option<u64>,
    /// Records of other campaigns, or from before the opening.
    pub skipped: Option<u64>,
    /// Invalid records, which are copied to `<topic>-dlt`.
    pub dead_lettered: Option<u64>,
    /// Records that wait in the topic. Absent after the end of the campaign.
    pub lag: Option<u64>,
    /// Those of them that wait for a paused store or round. Absent if there are none.
    pub held: Option<u64>,
    /// The latest invalid record, and what is wrong with it.
    pub last_error: Option<String>,
    /// Another campaign that takes the same records.
    pub overlaps_with: Option<String>,
    /// If the topic does not exist: an existing one with a similar name.
    pub similar_topic: Option<String>,
}

impl IntakeStatus {
    /// Whether claims are lost, delayed or taken twice. A missing topic alone is no failure, because
    /// producers can create it.
    pub fn is_failing(&self) -> bool {
        matches!(
            self.state,
            IntakeState::Unreadable
                | IntakeState::Overlap
                | IntakeState::AllInvalid
                | IntakeState::LatestInvalid
        ) || self.similar_topic.is_some()
    }
}

/// Why a request from an intake topic has lost.
#[skip_serializing_none]
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Rejection {
    /// `sold_out`, `not_open`, `closed`, `limit_reached`, `not_eligible`, or `invalid_wish` for a wrong
    /// choice or quantity.
    pub verdict: String,
    /// When Dibs processed the request. Absent with `closed` if the campaign has ended, and reads no more
    /// requests.
    pub at: Option<crate::Time>,
}
