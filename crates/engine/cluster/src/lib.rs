//! The log that several nodes of `dibs serve` share: in Apache Kafka, or in the shop's database.
//!
//! Each node copies Dibs' topics into its data directory: the same batches at the same offsets. So the
//! pipeline reads a log in files, as without a cluster, and a restarted node goes on where its replica ends.
//! What the pipeline appends goes to the shared log, and comes back with the replica.
//!
//! `kafka` and `database` both implement [`dibs_flow::RemoteLog`]. They share the `queue` of commands, the
//! `identity` of a replica, and the `barrier` record of an erasure.

mod barrier;
mod database;
mod error;
mod identity;
mod kafka;
mod local;
mod queue;
mod thread;

pub use database::{
    ConvertBatch, Database, DatabaseLog, DatabaseLogConfig, Doubt, LogRewriter, Node, RestoredLog, Returned,
    Tables, Transfer, acknowledge_loss, copy_from_database, copy_to_database, has_open_log, log_tables,
    storage, write_back_folder,
};
pub use error::ClusterError;
pub use identity::copied_id;
pub use kafka::{
    Brokers, Convert, HISTORY_TOPIC, HistoryWriter, INSTALLATION, INSTALLATION_TOPIC, KafkaLog,
    KafkaLogConfig, KafkaTopics, Replaced, bounds, copy_from_cluster, copy_to_cluster, prepare_history,
};
