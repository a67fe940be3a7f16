//! Replaces user ids by aliases, wherever Dibs has stored them (docs/privacy.md).
//!
//! ```text
//! request ─ records ─ topics ─┬─ eraser:  a data folder and its ledger ─┬─ report
//!                    verdicts └─ cluster: the topics in Kafka ──────────┘
//! ```
//!
//! A [`Request`] selects the users. `records` knows what one record becomes, and `topics` which conversion each topic needs.
//! `verdicts` proves that the converted log means the same. `progress` remembers the erasures at the end of the retention period.
//!
//! This crate does not know the configuration of a server, or when it can pause. Its errors are messages for the operator.

mod cluster;
mod eraser;
mod progress;
mod records;
mod report;
mod request;
mod topics;
mod verdicts;

pub use cluster::{ClusterErasure, ClusterSettings, erase_in_cluster};
pub use eraser::{Eraser, OpenLog};
pub use progress::Progress;
pub use records::Erasure;
pub use report::{Erased, RecordCounts, Report};
pub use request::{QUIET_MINUTES, Request};
