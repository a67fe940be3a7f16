//! Replaces user ids by aliases, wherever Dibs has stored them (docs/privacy.md).
//!
//! ```text
//! request ─ survey ─ records ─ topics ─┬─ eraser:  a data directory and its ledger ─┬─ report
//!                     search  verdicts ├─ cluster: the topics in Kafka ──────────┤
//!                                      └─ database: the log in a database ───────┘
//! ```
//!
//! A [`Request`] selects the users, and `survey` finds what they have in the log. `records` knows what one
//! record becomes, and `topics` which conversion each topic needs. `search` finds the ids that are left, and
//! `files` looks outside the topics. `verdicts` proves that the converted log means the same. `progress`
//! remembers the erasures at the end of the retention period. `online` has the steps that `cluster` and
//! `database` share. `tail` erases in the records that a shared ledger keeps, and on the standby that
//! continues with them.
//!
//! This crate does not know the configuration of a server, or when it can pause. Its errors are messages for
//! the operator.

mod cluster;
mod database;
mod eraser;
mod files;
mod json;
mod online;
mod progress;
mod records;
mod report;
mod request;
mod search;
mod survey;
mod tail;
mod topics;
mod verdicts;

pub use cluster::{ClusterErasure, ClusterSettings, erase_in_cluster};
pub use database::{DatabaseSettings, erase_in_database};
pub use eraser::{Eraser, OpenLog};
pub use progress::Progress;
pub use report::{Erased, RecordCounts, Report, describe_skipped};
pub use request::{QUIET_MINUTES, Request, skipped_campaigns};
pub use tail::LostErasures;
