//! Where records are appended: to the log in the data directory, or to the shared log of a cluster.
//!
//! With a cluster, the data directory has a replica of the log: the same batches at the same offsets. Every
//! step reads the replica, so that only appends differ.

use std::{sync::Arc, time::Duration};

use dibs_log::{AppendError, PartitionLog, batch::Header, records::Entry};
use dibs_model::Offset;
use futures_util::future::BoxFuture;

use super::versions::header_for;

/// The log that the nodes of a cluster share, in Kafka or in a database.
pub trait RemoteLog: Send + Sync {
    /// Sends a record to a partition of `dibs.claims`, after the records of earlier calls. Does not wait.
    /// Records whose fate is unknown are reported by [`crate::Partition::abandon`].
    ///
    /// # Errors
    /// [`AppendError::Full`] or [`AppendError::Closed`]. The record was not sent.
    fn send(
        &self,
        partition: u32,
        key: &[u8],
        value: &[u8],
        headers: &[Header<'_>],
    ) -> Result<(), AppendError>;

    /// Writes a batch to a partition of any topic, and waits until the cluster has it and, for Dibs' own
    /// topics, the replica too. Blocks. After an error the batch may be written or not.
    fn write(&self, topic: &str, partition: u32, batch: Vec<u8>) -> Result<(), RemoteWriteError>;

    /// The offset after the last record that the cluster has now. A node that runs alone gives the end of its
    /// last read, which has all that others have acknowledged. `None` if the cluster does not respond.
    fn end_offset<'a>(&'a self, topic: &'static str, partition: u32) -> BoxFuture<'a, Option<Offset>>;

    /// Whether the cluster has answered recently and the replica is nearly up to date.
    fn is_current(&self) -> bool;

    /// Why the cluster would take no command, if that is known without sending one. Customers can read it.
    fn write_failure(&self) -> Option<&'static str> {
        None
    }

    /// Whether it appends the `outage` records itself.
    fn records_outages(&self) -> bool {
        false
    }
}

/// Why a cluster has not confirmed a batch. It may have written it nevertheless.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RemoteWriteError {
    /// This node is stopping. Another one can repeat the write.
    #[error("the node is stopping")]
    Stopping,
    /// The cluster has rejected the batch, or has not responded. A later try may succeed.
    #[error("{0}")]
    Failed(String),
    /// The cluster has not written the batch, and never takes one of this size.
    #[error("{0}")]
    TooLarge(String),
}

impl RemoteWriteError {
    /// A failure of the cluster.
    pub fn failed(cause: impl ToString) -> RemoteWriteError {
        RemoteWriteError::Failed(cause.to_string())
    }
}

/// Delay before the cluster is asked again.
const RETRY: Duration = Duration::from_millis(100);

/// The offset after the last record that the cluster has now. Retries until the cluster answers.
pub(crate) async fn end_offset(cluster: &dyn RemoteLog, topic: &'static str, partition: u32) -> Offset {
    loop {
        match cluster.end_offset(topic, partition).await {
            Some(end) => return end,
            None => tokio::time::sleep(RETRY).await,
        }
    }
}

/// Identifies a command from its append until it is decided. Tickets of a partition only increase.
pub(crate) type Ticket = u64;

/// Header with the ticket of a record: the process, then the ticket, 8 bytes each.
const TICKET_HEADER: &str = "dibs-ticket";

/// How the tickets of decided records are found.
#[derive(Clone, Copy)]
pub(crate) enum Tickets {
    /// The ticket is the offset.
    Offsets,
    /// A header has the ticket, after this number of the process.
    Headers { process: u64 },
}

impl Tickets {
    /// The ticket of a record, if this process has appended it.
    pub(crate) fn of(self, entry: &Entry<'_>) -> Option<Ticket> {
        let Tickets::Headers { process } = self else { return Some(entry.offset) };
        let value = entry.headers?.iter().find(|h| h.name == TICKET_HEADER)?.value?;
        let (theirs, ticket) = value.split_first_chunk::<8>()?;
        (u64::from_be_bytes(*theirs) == process).then(|| ticket.try_into().map(u64::from_be_bytes).ok())?
    }
}

/// Appends the commands of one partition.
pub(crate) enum Appender {
    Local(Arc<PartitionLog>),
    Remote {
        cluster: Arc<dyn RemoteLog>,
        partition: u32,
        /// Random, because several processes append to the partition.
        process: u64,
        /// The last ticket.
        last: Ticket,
    },
}

impl Appender {
    pub(crate) fn new(log: &Arc<PartitionLog>, cluster: Option<&Arc<dyn RemoteLog>>) -> Appender {
        match cluster {
            None => Appender::Local(log.clone()),
            Some(cluster) => {
                let process = getrandom::u64().expect("the operating system has random bytes");
                Appender::Remote { cluster: cluster.clone(), partition: log.partition(), process, last: 0 }
            }
        }
    }

    pub(crate) fn tickets(&self) -> Tickets {
        match self {
            Appender::Local(_) => Tickets::Offsets,
            Appender::Remote { process, .. } => Tickets::Headers { process: *process },
        }
    }

    /// Appends a command. Returns its ticket.
    pub(crate) fn append(
        &mut self,
        key: &[u8],
        value: &[u8],
        headers: &[Header<'_>],
    ) -> Result<Ticket, AppendError> {
        let marked = header_for(value).map(|header| [headers, &[header]].concat());
        let headers = marked.as_deref().unwrap_or(headers);
        match self {
            Appender::Local(log) => log.append_with(Some(key), Some(value), headers),
            Appender::Remote { cluster, partition, process, last } => {
                let ticket = *last + 1;
                let mut named = [0; 16];
                named[..8].copy_from_slice(&process.to_be_bytes());
                named[8..].copy_from_slice(&ticket.to_be_bytes());
                let own = [Header { name: TICKET_HEADER, value: Some(&named) }];
                let headers: Vec<Header<'_>> = own.iter().chain(headers).copied().collect();
                cluster.send(*partition, key, value, &headers)?;
                *last = ticket;
                Ok(ticket)
            }
        }
    }
}
