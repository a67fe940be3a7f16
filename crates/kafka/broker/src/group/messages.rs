//! The input and output of the group state machine.

use bytes::Bytes;
use kafka_protocol::ResponseError;

use super::record::consumer::MemberProtocol;
use crate::record::Record;

/// Identifies a client that waits for a response.
pub(crate) type Token = u64;

/// The time of an input, on both clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Now {
    /// Milliseconds of the monotonic clock, for timeouts.
    pub(crate) mono: u64,
    /// Milliseconds since the Unix epoch, for timestamps.
    pub(crate) wall: i64,
}

/// A JoinGroup request.
#[derive(Clone, Debug, Default)]
pub(crate) struct JoinRequest {
    pub(crate) group: String,
    /// Empty if the member has no id yet.
    pub(crate) member: String,
    pub(crate) instance: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) session_ms: i32,
    pub(crate) rebalance_ms: i32,
    pub(crate) protocol_type: String,
    pub(crate) protocols: Vec<MemberProtocol>,
    /// Whether a new member gets its id in an error response first, and must join again with that id.
    pub(crate) id_first: bool,
    /// Whether the client understands that its leader must not assign.
    pub(crate) can_skip: bool,
    /// The id for a member that has none.
    pub(crate) fresh_id: String,
}

/// The response to a successful JoinGroup request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct JoinAnswer {
    pub(crate) generation: i32,
    pub(crate) protocol_type: Option<String>,
    pub(crate) protocol: Option<String>,
    pub(crate) leader: String,
    pub(crate) skip: bool,
    pub(crate) member: String,
    /// Id, instance id and metadata of all members. Only the leader gets them.
    pub(crate) members: Vec<(String, Option<String>, Bytes)>,
}

/// A SyncGroup request. Only the leader's request has assignments.
#[derive(Clone, Debug, Default)]
pub(crate) struct SyncRequest {
    pub(crate) group: String,
    pub(crate) member: String,
    pub(crate) instance: Option<String>,
    pub(crate) generation: i32,
    pub(crate) protocol_type: Option<String>,
    pub(crate) protocol: Option<String>,
    pub(crate) assignments: Vec<(String, Bytes)>,
}

/// The response to a successful SyncGroup request: the member's assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SyncAnswer {
    pub(crate) protocol_type: Option<String>,
    pub(crate) protocol: Option<String>,
    pub(crate) assignment: Bytes,
}

/// The result of an input.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    /// To be appended, in this order.
    pub(crate) records: Vec<Record>,
    /// To be sent when all records so far are durable.
    pub(crate) answers: Vec<(Token, Answer)>,
}

/// A response that may have to wait for other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Join(Result<JoinAnswer, (ResponseError, String)>),
    Sync(Result<SyncAnswer, ResponseError>),
}
