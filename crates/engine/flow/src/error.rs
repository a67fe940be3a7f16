//! Errors at the start of the pipeline.

use dibs_keys::WrongSecret;
use dibs_log::records::RecordError;

/// Why the pipeline cannot start.
#[derive(Debug, thiserror::Error)]
pub enum FlowError {
    /// A topic cannot be created.
    #[error("cannot create the topic {0}: {1}")]
    Topic(&'static str, String),
    /// The log cannot be read.
    #[error(transparent)]
    Read(#[from] RecordError),
    /// The log cannot be written.
    #[error("the log cannot be written: {0}")]
    Write(String),
    /// Partitions were added to `dibs.claims` after the first start.
    #[error(
        "dibs.claims had {first} partitions at the first start, and has {now} now: campaigns would belong to other \
         partitions. Restore the topic"
    )]
    Partitions {
        /// Partitions at the first start.
        first: usize,
        /// Partitions now.
        now: usize,
    },
    /// A thread cannot be started.
    #[error("cannot start a thread: {0}")]
    Thread(#[source] std::io::Error),
    /// The secret is not the one that the log was written with.
    #[error(transparent)]
    Secret(#[from] WrongSecret),
}
