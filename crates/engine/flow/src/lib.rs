//! The pipeline from a claim to its coupon. Data flows forward:
//!
//! ```text
//! topic ─ intake ─┐
//! claim ─ line ───┴─ gate ─ append queue ─ LOG ─ decider ─ verdict
//!                                           └─── issuer ── LEDGER
//! ```
//!
//! `partition` has the steps before the log. Start reading at `partition/claims.rs`, then [`decider`] and
//! [`issuer`].
//!
//! [`Flow`] starts everything over a [`Store`](dibs_log::Store) and a ledger. This crate does not know HTTP,
//! the command line or the Kafka protocol.

mod clock;
mod code_import;
mod config;
mod continuity;
pub mod decider;
mod error;
mod flow;
mod input;
pub mod intake;
pub mod issuer;
mod partition;
mod settings;
mod storage;

pub use clock::{Clock, now, real_now};
pub use code_import::{ImportError, RemoveCodesError, RemovedCodes, load_codes};
pub use config::FlowConfig;
pub use continuity::{heartbeat::Heartbeat, identity, tail};
pub use decider::Decider;
pub use dibs_ledger::lower_thread_priority;
pub use error::FlowError;
pub use flow::Flow;
pub use futures_util::future::BoxFuture;
pub use input::{
    borrowed_json::BorrowedJson,
    params::{Asked, Unfit},
    spelling::{Spelling, UserIdError},
};
pub use intake::{LocalTopics, feed};
pub use issuer::{
    IssueError, Issuer, note_earlier_rows, rows,
    throttle::{IssueLimit, Throttle},
    transit::{Publish, PublishedFile},
};
pub use partition::{
    ClaimForm, ClaimOutcome, Partition,
    append_queue::{self, Answer, CommandError},
    gate,
    issuance::Issuance,
    line::{Arrival, Line},
};
pub use settings::{
    Cancellation, Difference, Journaled, KeyError, LinkHolder, Outcome, RequestKey, Settings, SettingsError,
    Work, has_made_links, lost_commits_batch, read_fingerprint, read_shared_value, read_test_clock,
    read_test_clock_start, write_shared_value,
};
pub use storage::{
    batch_writer::WriteError,
    records::{ACTOR_HEADER, BARRIER_HEADER, REVISION_HEADER, USER_MEMBERS},
    remote::{RemoteLog, RemoteWriteError},
    salt::salted_create,
    snapshot::{initial_state, latest_state, remove_snapshots, state_up_to},
    topics::{CLAIMS_TOPIC, CODES_TOPIC, Place, SETTINGS_TOPIC, partition_of, places},
    versions::{OWN_RECORD, check_log_version, check_record_version, command_reader, header_for},
};
