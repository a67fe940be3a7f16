//! PostgreSQL, MySQL or MariaDB as the shared log (docs/decisions/0049).
//!
//! The log is one sequence of encrypted rows, the blocks. A block has the batches that one node appended at once, for any
//! partitions. The database numbers the blocks and stamps them with its time. Every reader derives the same offsets from that order.
//!
//! ```text
//! intake ─ queue ─> follower ─ append ─> DATABASE ─ read ─> follower ─> copy ─> decider, issuer, audit
//!                                           ├── member: which partitions does this node issue?
//!                                           └── presses: the recorded claims of all nodes
//! ```
//!
//! `session` has the connection, and `tables` the statements. `block` is the format, and `reader` gives batches their offsets.
//! `rewriter` replaces the log after an erasure, and `migrate` moves it from or to a data folder.

mod block;
mod copy;
mod follower;
mod intake;
mod log;
mod member;
mod migrate;
mod presses;
mod reader;
mod rewriter;
mod schema;
mod session;
mod tables;
mod writer;

pub use intake::NoIntakeTopics;
pub use log::{DatabaseLog, DatabaseLogConfig};
pub use migrate::{copy_from_database, copy_to_database};
pub use rewriter::{ConvertBatch, LogRewriter};
pub use schema::has_open_log;
pub use session::Database;
