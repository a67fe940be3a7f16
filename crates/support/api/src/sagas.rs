//! Sagas.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::{Time, format_plain};

names! {
    /// How far a saga has come.
    SagaState {
        Running = "running", Retrying = "retrying", Compensating = "compensating", Completed = "completed",
        Compensated = "compensated", NeedsAttention = "needs_attention",
    }
}

/// One run of a saga.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Saga {
    /// Identifies the run.
    pub id: String,
    /// Name in the definitions.
    pub saga: String,
    /// Version of the definition that the saga started with.
    pub version: u32,
    /// How far it has come.
    pub state: SagaState,
    /// The first step that is not finished. Absent if the saga has ended, or has stopped because its win
    /// has expired or a restore has lost it. `retry` or `compensate` resolves that.
    pub step: Option<String>,
    /// Its start.
    pub started_at: Time,
    /// Time of its latest event.
    pub changed_at: Time,
    /// The last rejection, error or timeout.
    pub error: Option<String>,
    /// `true` if it has stopped because its win has expired. `compensate` resolves that, and so does `retry`
    /// if all steps are done.
    pub win_expired: Option<bool>,
    /// `true` if it needs attention because `step` may have had an effect, and has no compensation. `done` or
    /// `skip` resolves that.
    pub unknown_outcome: Option<bool>,
    /// What the service has replied to that step.
    pub late_reply: Option<SagaStep>,
    /// The JSON that the saga started with. Not in lists.
    pub input: Option<Value>,
    /// Everything that has happened. Not in lists.
    pub history: Option<Vec<SagaStep>>,
    /// Number of attempts that `history` leaves out. Of a command without `retries`, it has the first two and
    /// the latest eight.
    pub omitted_attempts: Option<u64>,
}

impl Saga {
    /// Its last error, or what is known about its unknown outcome.
    pub fn describe_error(&self) -> Option<String> {
        let Some(late) = &self.late_reply else {
            return self
                .unknown_outcome
                .map(|_| "no compensation; the outcome is unknown".into())
                .or(self.error.clone());
        };
        let detail = late.reply.as_ref().map(format_plain).or(late.reason.clone()).unwrap_or_default();
        Some(format!("no compensation; reply: {} {detail}", late.event.name()))
    }
}

names! {
    /// What has happened to a step.
    SagaEvent {
        Sent = "sent", Held = "held", Done = "done", Refused = "refused", Failed = "failed", TimedOut = "timed_out", GaveUp = "gave_up",
        Retried = "retried", Skipped = "skipped", DoneByOperator = "done_by_operator", Aborted = "aborted",
        Stopped = "stopped", Resumed = "resumed", Withheld = "withheld", WinCancelled = "win_cancelled",
    }
}

names! {
    /// Whether a step is done or undone.
    Direction { Execute = "execute", Compensate = "compensate" }
}

/// An entry in the history of a saga.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct SagaStep {
    /// Its time.
    pub at: Time,
    /// What has happened.
    pub event: SagaEvent,
    /// Name of the step.
    pub step: String,
    /// Whether the step is done or undone.
    pub direction: Direction,
    /// The reply of the service.
    pub reply: Option<Value>,
    /// Why the service rejected or failed, why Dibs gave up, or who has cancelled the win.
    pub reason: Option<String>,
    /// Name of the API key that was used.
    pub operator: Option<String>,
}

/// A page of sagas, and the paused topics.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct SagaPage {
    /// Number of matching sagas, from `after` to the end.
    pub matching: usize,
    /// Ordered by their start.
    pub sagas: Vec<Saga>,
    /// Present if more sagas match. Send it as `after`.
    pub next: Option<String>,
    /// Topics whose commands wait.
    pub paused_topics: Vec<PausedTopic>,
}

/// A topic whose commands wait.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct PausedTopic {
    /// Its name.
    pub topic: String,
    /// Number of sagas that wait.
    pub waiting: usize,
}

/// Selects sagas.
#[skip_serializing_none]
#[derive(Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SagaSelection {
    /// Only sagas with this name.
    pub saga: Option<String>,
    /// Only sagas in this state.
    #[schemars(with = "Option<SagaState>")]
    pub state: Option<String>,
    /// Only sagas that wait for this step.
    pub step: Option<String>,
    /// Only sagas whose last error contains this text.
    pub error: Option<String>,
    /// Only sagas that started earlier.
    pub older_than_seconds: Option<u64>,
    /// `next` of the previous response.
    pub after: Option<String>,
    /// Maximum number of sagas. The default is 100.
    #[schemars(range(min = 1, max = SagaSelection::MOST))]
    pub limit: Option<usize>,
}

impl SagaSelection {
    /// Maximum number of sagas in a response.
    pub const MOST: usize = 1_000;
}

names! {
    /// What an operator does.
    SagaAction { Retry = "retry", Skip = "skip", Done = "done", Compensate = "compensate", Pause = "pause", Resume = "resume" }
}

/// An action on one saga or on all that match, or a topic to pause or resume.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("x-filters" = ["id", "topic", "saga", "state", "step", "error", "older_than_seconds"]))]
pub struct SagaCommand {
    /// What to do.
    pub action: SagaAction,
    /// Change only this saga.
    pub id: Option<String>,
    /// For `pause` and `resume`: the topic whose commands wait.
    pub topic: Option<String>,
    /// Only say which sagas would be changed.
    pub dry_run: Option<bool>,
    /// The filters.
    #[serde(flatten)]
    pub selection: SagaSelection,
}
