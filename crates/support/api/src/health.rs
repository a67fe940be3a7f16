//! The health of one node.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{Time, findings::Finding};

/// What works on this node, and what needs attention.
#[skip_serializing_none]
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct NodeHealth {
    /// Why `/readyz` returns 503. Absent if the node is ready.
    pub not_ready: Option<String>,
    /// Number of running nodes, with this one. Absent unless the log is in a database.
    pub nodes: Option<u64>,
    /// Its background tasks, the most urgent kinds first.
    pub tasks: Vec<TaskHealth>,
    /// What is wrong, the most urgent first. With `findings=true`, these are all lines of `dibs status`.
    pub findings: Vec<Finding>,
    /// With `findings=true`: the topics in which commands of sagas wait for their replies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub saga_queues: Vec<SagaQueue>,
    /// With `findings=true`: the used units of each current campaign whose uses are in your coupon table, as
    /// of the latest count of its rows.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub used_in_table: BTreeMap<String, u64>,
}

/// The commands to one topic that wait for their replies.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct SagaQueue {
    /// Name of the topic.
    pub topic: String,
    /// Number of commands.
    pub commands: usize,
    /// When the oldest one was sent.
    pub oldest_sent_at: Time,
    /// ID of its saga.
    pub oldest_saga: String,
}

/// The extent of a health report.
#[derive(Deserialize, JsonSchema)]
pub struct HealthQuery {
    /// Also checks the campaigns, the ledger, sagas and dead-letter topics. This can take several seconds.
    pub findings: Option<bool>,
    /// With `false`, these findings use the latest count of your coupon table, and start no new one.
    pub count_rows: Option<bool>,
}

names! {
    /// A task is `failing` after an error, after 10 s of work without progress, and after it has ended.
    TaskState { Idle = "idle", Working = "working", Failing = "failing" }
}

/// A background task.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct TaskHealth {
    /// Its kind, such as `issuer` or `intake`.
    pub task: String,
    /// What it works on, such as a partition or a campaign.
    pub subject: Option<String>,
    /// Its state. A task that waits for a rate limit is `idle`.
    pub state: TaskState,
    /// Present if it is failing.
    pub failure: Option<TaskFailure>,
}

/// Why a task is failing.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct TaskFailure {
    /// When the failure began.
    pub since: Time,
    /// What it means for the shop.
    pub effect: String,
    /// Its latest cause.
    pub cause: String,
}
