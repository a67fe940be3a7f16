//! Apache Kafka as the log of `dibs serve`.
//!
//! Kafka replicates the log and elects leaders. Each node copies Dibs' topics into its data folder: the same batches at the
//! same offsets. So the pipeline reads a log in files, as without a cluster, and a restarted node goes on where its copy
//! ends. Only what the pipeline appends goes to Kafka, and comes back with the copy.
//!
//! ```text
//! intake ─ sender ─> KAFKA ─ copier ─> data folder ─> decider, issuer, audit
//!                      ├── ends: is the copy up to date?
//!                      └── member: which partitions does this node issue?
//! ```
//!
//! `gate` counts the nodes in Redis, so that they share the limit of claims in flight. `redis` keeps its connection.
//!
//! `history` replaces the beginning of the log by a converted copy, and `renewal` makes the copies of the nodes again.

mod copier;
mod ends;
mod error;
mod fetch;
mod gate;
mod history;
mod identity;
mod intake;
mod log;
mod member;
mod migrate;
mod redis;
mod renewal;
mod sender;
mod topics;

pub use error::ClusterError;
pub use fetch::bounds;
pub use gate::SharedGate;
pub use history::{Convert, HISTORY_TOPIC, HistoryWriter, Replaced};
pub use intake::KafkaTopics;
pub use log::{KafkaLog, KafkaLogConfig};
pub use migrate::{copy_from_cluster, copy_to_cluster};
pub use topics::prepare_history;
