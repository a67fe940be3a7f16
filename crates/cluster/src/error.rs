//! Why a node cannot use a cluster.

use dibs_client::ClientError;

/// Why a node cannot start on a cluster, or cannot erase in it.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// A broker is down, so a new topic would get too few replicas and keep them.
    #[error(
        "{0} cannot be created with 3 replicas, because only 2 brokers answer: start the third one, or create the topics \
         yourself with deploy/create-topics"
    )]
    MissingBroker(String),
    /// The cluster cannot be reached, or refuses a request.
    #[error("the Kafka cluster cannot be used: {0}")]
    Client(#[from] ClientError),
    /// Topics have settings with which the log could lose or change records.
    #[error("these settings of the topics are not safe for Dibs. Change them, then start again:\n{0}")]
    Settings(String),
    /// The topics are not those of the last start.
    #[error(
        "the data folder has a copy of another log ({0}). Start with another --data, or delete the folder if nothing else is \
         in it: the copy is made again from the cluster"
    )]
    OtherLog(String),
    /// The data folder belongs to a node without a cluster.
    #[error(
        "the data folder has a log of its own. Start with another --data; `dibs migrate` copies the log to the cluster"
    )]
    OwnLog,
    /// The cluster has other records than the data folder.
    #[error(
        "{partition} in the cluster differs from the data folder at offset {offset}. Delete Dibs' topics in the cluster if they \
         are not needed, and start again"
    )]
    Different {
        /// Topic and partition.
        partition: String,
        /// The first offset that differs, or the last one that was compared.
        offset: u64,
    },
    /// The copy cannot be written.
    #[error("the copy of the log cannot be written: {0}")]
    Copy(String),
    /// The history that a barrier names is incomplete or damaged.
    #[error(
        "partition {partition} of the log cannot be read at offset {offset}: dibs.history or dibs.claims has lost records. Keep the \
         data folders of the nodes: `dibs migrate` copies their log to new topics"
    )]
    History {
        /// Number of the partition.
        partition: u32,
        /// The first offset that is missing.
        offset: u64,
    },
    /// Records cannot be converted.
    #[error("{0}")]
    Conversion(String),
    /// Only one erasure can run at a time.
    #[error("another erasure is running in the cluster. Try again when it has ended")]
    OtherErasure,
    /// An erasure finds no moment without new records.
    #[error("many people are claiming. Try again when the rush is over")]
    Busy,
    /// The cluster refuses DeleteRecords.
    #[error(
        "the cluster does not delete records: {0}. docs/cluster.md lists the permissions that an erasure needs"
    )]
    Deletion(ClientError),
    /// A thread cannot be started.
    #[error("cannot start a thread: {0}")]
    Thread(#[from] std::io::Error),
}
