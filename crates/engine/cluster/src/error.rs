//! Why a node cannot use a cluster.

use std::fmt::Display;

use dibs_client::ClientError;
use dibs_sql::SqlError;

/// Why a node cannot start on a cluster, or cannot erase in it.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// A broker is down, so a new topic would get too few replicas and keep them.
    #[error(
        "{0} cannot be created with 3 replicas, because only 2 brokers answer: start the third one, or create the topics \
         yourself with deploy/create-topics"
    )]
    MissingBroker(String),
    /// The cluster cannot be reached, or rejects a request.
    #[error("the Kafka cluster cannot be used: {0}")]
    Client(#[from] ClientError),
    /// The brokers have the fingerprint of another secret.
    #[error(
        "these Kafka brokers belong to an installation with another secret. All nodes of one installation need the same \
         --secret-file. A second installation, such as staging, needs brokers of its own, which `dibs broker` can be. Never give \
         it the secret of the first: it would run its sagas, and give out its coupons. If the first one is gone for good, delete \
         its topics and consumer groups (docs/database-log.md#sagas-and-intake-topics)"
    )]
    OtherInstallation,
    /// Topics have settings with which they could lose or change records.
    #[error("these settings of the topics are not safe for Dibs. Change them, then start again:\n  {}", .0.join("\n  "))]
    Settings(Vec<String>),
    /// The topics are not those of the last start.
    #[error(
        "the data directory has a replica of another log ({0}). Start with another --data, or delete the folder if nothing else is \
         in it: the replica is made again from the cluster"
    )]
    OtherLog(String),
    /// The data directory belongs to a node without a cluster.
    #[error(
        "the data directory has a log of its own. Start with another --data; `dibs migrate` copies the log to the cluster"
    )]
    OwnLog,
    /// The cluster has other records than the data directory.
    #[error(
        "{partition} in the cluster differs from the data directory at offset {offset}. Delete Dibs' topics in the cluster if they \
         are not needed, and start again"
    )]
    Different {
        /// Topic and partition.
        partition: String,
        /// The first offset that differs, or the last one that was compared.
        offset: u64,
    },
    /// The replica cannot be written.
    #[error("the replica of the log cannot be written: {0}")]
    Copy(String),
    /// The replica is damaged, or has a record of a newer Dibs.
    #[error(transparent)]
    Unreadable(dibs_log::records::RecordError),
    /// The history that a barrier names is incomplete or damaged.
    #[error(
        "partition {partition} of the log cannot be read at offset {offset}: dibs.history or dibs.claims has lost records. Keep the \
         data directories of the nodes: `dibs migrate` copies their log to new topics"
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
    /// The cluster rejects DeleteRecords.
    #[error(
        "the cluster does not delete records: {0}. docs/cluster.md lists the permissions that an erasure needs"
    )]
    Deletion(ClientError),
    /// The database with the log cannot be reached, or rejects a statement.
    #[error(transparent)]
    Database(#[from] SqlError),
    /// The tables of the log cannot be created.
    #[error("the tables of the log cannot be created (`dibs schema` prints them for an administrator): {0}")]
    Tables(SqlError),
    /// A new log would be in a database that can lose commits.
    #[error(
        "the database can lose acknowledged wins: {0}. After a crash, Dibs would give a code to a second person. To keep these \
         settings on purpose, add --accept unsynced_commits"
    )]
    UnsyncedCommits(String),
    /// The database has no tables of a log.
    #[error(
        "{0} has no log of Dibs. Check the URL; `dibs migrate` copies a log from a data directory to a database"
    )]
    NoLog(String),
    /// The tables were written by a later release.
    #[error("the log in the database has format {0}, which needs a newer version of Dibs")]
    NewerFormat(i64),
    /// The first block cannot be decrypted.
    #[error(
        "the log in the database was written with another secret. All nodes of one installation need the same --secret-file. \
         If this database is a copy, as in staging, never use the secret of the original: testers would win its codes. Start a new \
         installation instead, with ?schema=NAME (PostgreSQL) or ?prefix=NAME_ (MySQL) in the URL"
    )]
    OtherSecret,
    /// A later block cannot be decrypted or decoded.
    #[error(
        "the row with stream {stream} and number {number} in log_blocks cannot be decrypted. Check that --secret-file is that of \
         the other nodes. If it is, the row was changed, so the log cannot be read"
    )]
    Damaged {
        /// The row's stream.
        stream: i64,
        /// The row's number.
        number: i64,
    },
    /// A single server has the log.
    #[error(
        "the log belongs to a single server: its move to this database is not finished, or it was moved back. To use this database \
         instead, stop that server, and run `dibs migrate --from DIR --to URL`"
    )]
    Migrating,
    /// The data directory has records that the database lacks.
    #[error("the database has lost commits: it lacks records that this node has read")]
    LostCommits,
    /// A starting node finds the log sealed, or in another place.
    #[error(
        "the database was restored or has moved, so its log may lack wins, and waits. Start every node with the data directory that \
         it has used: each writes back what the database lacks. Then run `dibs take-over declare --missing-wins 0` with the --config \
         or the variables of a node. If the database has only moved, as in a failover, use --moved instead (docs/disaster-recovery.md)"
    )]
    Waits,
    /// An operator calls a sealed log only moved.
    #[error(
        "the database has not only moved: a node has found that it lacked records. Nothing was changed. Use --missing-wins instead"
    )]
    NotMoved,
    /// A node has sealed the log, and may still complete it.
    #[error(
        "the database has lost commits, and the log is sealed until a node has written them back. If this lasts, start every node \
         with its data directory, and run `dibs take-over declare` with the settings of a node (docs/disaster-recovery.md)"
    )]
    Incomplete,
    /// The log is sealed until an operator declares a restore.
    #[error(
        "the database has lost commits that cannot be written back, so the log is sealed. Some coupons may have two winners. To \
         continue without the lost wins, run `dibs take-over declare` with the settings of a node (docs/disaster-recovery.md)"
    )]
    Diverged,
    /// A migration finds records in the database that its data directory lacks.
    #[error(
        "the log in the database has records that the data directory lacks, so nothing was copied. Use a database or a schema \
         without a log"
    )]
    NoPrefix,
    /// A replica has records that the log does not take.
    #[error(
        "the data directory has records that the log lacks, and the log has gone on without them. Unless it is the directory of a \
         test, WINS ARE MISSING, so pause the campaigns that are open. Keep this directory, and start its node with an empty one \
         (docs/disaster-recovery.md)"
    )]
    Forked,
    /// A migration into a folder finds records there that the database lacks.
    #[error("the folder has records that the log in the database lacks. Copy to an empty folder")]
    UsedFolder,
    /// A block was appended while batches with fixed offsets were being copied.
    #[error(
        "another process writes to the log in the database. Run this again in a moment. If it lasts, stop all nodes"
    )]
    OtherWriter,
    /// A thread cannot be started.
    #[error("cannot start a thread: {0}")]
    Thread(#[from] std::io::Error),
}

impl ClusterError {
    pub(crate) fn copy(why: impl Display) -> ClusterError {
        ClusterError::Copy(why.to_string())
    }
}
