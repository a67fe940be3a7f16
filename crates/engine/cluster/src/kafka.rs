//! Apache Kafka as the shared log. Kafka replicates it and elects leaders.
//!
//! ```text
//! intake ─ sender ─> KAFKA ─ copier ─> data directory ─> decider, issuer, audit
//!                      ├── ends: is the replica up to date?
//!                      └── member: which partitions does this node issue?
//! ```
//!
//! `history` replaces the beginning of the log by a converted copy, and `renewal` makes the replicas of the
//! nodes again. `brokers` and `intake` also serve a log in a database.

mod brokers;
mod copier;
mod ends;
mod fetch;
mod history;
mod intake;
mod log;
mod member;
mod migrate;
mod renewal;
mod sender;
mod topics;

pub use brokers::{Brokers, INSTALLATION, INSTALLATION_TOPIC};
pub use fetch::bounds;
pub use history::{Convert, HISTORY_TOPIC, HistoryWriter, Replaced};
pub use intake::KafkaTopics;
pub use log::{KafkaLog, KafkaLogConfig};
pub use migrate::{copy_from_cluster, copy_to_cluster};
pub use topics::prepare_history;
