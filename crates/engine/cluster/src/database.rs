//! PostgreSQL, MySQL or MariaDB as the shared log (docs/decisions/0049).
//!
//! The log is one sequence of encrypted rows, the blocks. A block has the batches that one node appended at
//! once, for any partitions. The database numbers the blocks and stamps them with its time. Every reader
//! derives the same offsets from that order.
//!
//! ```text
//! intake ─ queue ─> follower ─ append ─> DATABASE ─ read ─> follower ─> copy ─> decider, issuer, audit
//!                                           ├── member: which partitions does this node issue?
//!                                           └── presses: the recorded claims of all nodes
//! ```
//!
//! `admission`, `follower`, `member`, `repair` and `restore` know only the interface in `storage`, so the
//! simulator runs them too. `tables` implements it in SQL. `block` is the format, and `reader` gives batches
//! their offsets. `rewriter` replaces the log after an erasure, and `migrate` moves it from or to a data
//! directory. After a restore, `admission` lets the log wait, and `restore` opens it. `tenure` says when a
//! node may append, and when it runs alone.

mod admission;
mod block;
mod budget;
mod copy;
mod durability;
mod follower;
mod intake;
mod log;
mod member;
mod migrate;
mod node;
mod presses;
mod reader;
mod repair;
mod restore;
mod rewriter;
mod schema;
mod session;
pub mod storage;
mod tables;
mod tenure;
mod vitals;
mod witness;
mod writer;

pub use log::{DatabaseLog, DatabaseLogConfig};
pub use migrate::{Transfer, copy_from_database, copy_to_database, write_back_folder};
pub use node::Node;
pub use restore::{Doubt, RestoredLog, acknowledge_loss};
pub use rewriter::{ConvertBatch, LogRewriter};
pub use schema::{has_open_log, log_tables};
pub use session::Database;
pub use tables::Tables;
pub use witness::Returned;
