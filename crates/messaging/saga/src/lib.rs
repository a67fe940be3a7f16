//! Sagas: steps over Kafka topics, with compensation. Services are ordinary listeners, and need no library.
//!
//! The topic `dibs.sagas` is the log. Starts, replies, the passing of time and operators' commands are its
//! records. A pure state machine reads them, and returns the next commands. Every node computes the same
//! state from them.
//!
//! ```text
//!  events ─> Starter ─┐            ┌─> Machine ─> commands ─> topics of the services
//!  operators ─────────┼─> dibs.sagas                                  │
//!                     └──────────────────────── replies <─────────────┘
//! ```
//!
//! In reading order:
//!
//! - [`Definition`]: what a saga does. `draw` makes a diagram of it, and `selection` compares its start
//!   with a campaign.
//! - [`ReplyRules`]: what a success, a rejection and an error look like. `reply` classifies a reply with
//!   them.
//! - [`LogRecord`]: the records of `dibs.sagas`.
//! - [`Machine`]: all sagas of one partition. `saga` has the rules of one saga, `stored` its bytes, `holds`
//!   the paused topics, and `queues` the commands that wait for a reply. `reply_times` tells which of them
//!   wait for their turn. `failures` has those that wait for a broken service, and `followers` those of a
//!   win. `texts` replaces inputs and replies for an erasure.
//! - [`Replica`]: a machine on a node, which sends commands only while the node runs the partition.
//! - [`runtime`]: reads the log, sends commands, and takes snapshots.
//!
//! The machine has no clock and does no I/O. It accepts any bytes.

mod command;
mod definition;
mod draw;
mod failures;
mod followers;
mod holds;
mod machine;
mod query;
mod queues;
mod record;
mod replica;
mod reply;
mod reply_rules;
mod reply_times;
pub mod runtime;
mod saga;
mod selection;
mod snapshot;
mod stored;
mod table;
mod texts;
mod timeline;
mod version;
mod wins;

pub use command::{Command, Target};
pub use definition::{
    Compensation, Definition, DefinitionError, Name, Period, StartEvent, Step, Topic, parse_definitions,
};
pub use machine::Machine;
pub use query::{
    CommandQueue, Cursor, Filter, History, HistoryEntry, PausedTopic, Summary, Trouble, Troubled,
};
pub use record::{Action, CORRELATION_HEADER, LogRecord, check_id};
pub use replica::Replica;
pub use reply_rules::{ReplyPattern, ReplyProtocol, ReplyRules};
pub use selection::find_unselected_field;
pub use snapshot::SnapshotError;
pub use stored::{Direction, EventKind, Task};
pub use texts::{ConvertText, TextPlace};
pub use wins::{Coupon, CouponState, Follower};

/// The log of all sagas. Services reply to it.
pub const SAGAS_TOPIC: &str = "dibs.sagas";
/// Largest input of a saga, in bytes.
pub const MAX_INPUT: usize = 64 * 1024;
/// Largest reply, in bytes. Later commands contain it.
pub const MAX_REPLY: usize = 16 * 1024;

/// State of a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum SagaState {
    /// Waits for a reply.
    Running,
    /// Repeats a command after an error or a timeout.
    Retrying,
    /// Undoes its steps.
    Compensating,
    /// All steps are done.
    Completed,
    /// All steps are undone.
    Compensated,
    /// A compensation has failed, a step without one has an unknown outcome, or its win has expired or was
    /// lost in a restore. An operator must decide.
    NeedsAttention,
}

impl SagaState {
    /// All states.
    pub const ALL: [SagaState; 6] = [
        SagaState::Running,
        SagaState::Retrying,
        SagaState::Compensating,
        SagaState::Completed,
        SagaState::Compensated,
        SagaState::NeedsAttention,
    ];

    /// Name in the API and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            SagaState::Running => "running",
            SagaState::Retrying => "retrying",
            SagaState::Compensating => "compensating",
            SagaState::Completed => "completed",
            SagaState::Compensated => "compensated",
            SagaState::NeedsAttention => "needs_attention",
        }
    }

    /// The state with a name.
    pub fn parse(name: &str) -> Option<SagaState> {
        SagaState::ALL.into_iter().find(|state| state.name() == name)
    }

    /// Whether nothing more happens.
    pub fn is_final(self) -> bool {
        matches!(self, SagaState::Completed | SagaState::Compensated)
    }
}
