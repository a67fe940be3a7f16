//! What a node needs from the database: append, read, seal and members. `tables` implements it in SQL, and
//! the simulator in memory.
//!
//! A stream is a sequence of blocks, numbered from 0 without gaps. All times are those of the database, in
//! ms.

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::ClusterError;

/// Time without a renewal after which a node counts as dead.
pub const LEASE_MS: i64 = 4_000;

/// The result of one call.
pub type StorageFuture<'a, T> = BoxFuture<'a, Result<T, ClusterError>>;

/// One connection to the database of a log.
///
/// Each statement is atomic, and each call has a time limit. After [`ClusterError::Database`], a write may
/// have happened, or may happen later.
pub trait LogStorage: Send {
    /// Describes the log. `None` if the database has none.
    fn find_head(&mut self) -> StorageFuture<'_, Option<Head>>;

    /// Returns false if the placement is not possible, or if a block with this tag is stored already.
    fn append<'a>(&'a mut self, block: &'a NewBlock, placement: Placement) -> StorageFuture<'a, bool>;

    /// Reads the blocks `after..=last`, without the content of `after`. Fails on a read-only server, which
    /// may be a former primary.
    fn read(&mut self, stream: i64, after: i64, last: i64) -> StorageFuture<'_, Page>;

    /// Appends a block [`Placement::Behind`] a known one, and then reads the blocks `known..=last`, in one
    /// round trip. The read's snapshot must begin after the append has ended. An earlier snapshot could miss
    /// a seal that precedes the block.
    fn append_and_read<'a>(
        &'a mut self,
        block: &'a NewBlock,
        known: BlockId,
        last: i64,
    ) -> StorageFuture<'a, Page>;

    /// Creates a stream with its empty first block, unless it exists.
    fn ensure_stream(&mut self, stream: i64) -> StorageFuture<'_, ()>;

    /// Reads where the log is, and where its head remembers it.
    fn find_places(&mut self) -> StorageFuture<'_, Places>;

    /// Lets the head remember a place.
    fn store_place(&mut self, place: Place) -> StorageFuture<'_, ()>;

    /// Seals or opens the log. Returns false if its state is not `from`.
    fn change_state(&mut self, from: LogState, to: LogState) -> StorageFuture<'_, bool>;

    /// Records that a stream has replaced the log. Any reader of the last block may do so.
    fn record_replacement(&mut self, old: i64, new: i64) -> StorageFuture<'_, ()>;

    /// Reads the leases, including expired ones.
    fn members(&mut self) -> StorageFuture<'_, Vec<Lease>>;

    /// Writes a lease, as durably as a block. A node whose lease has expired joins again, as the newest one.
    fn renew<'a>(&'a mut self, node: i64, report: &'a str) -> StorageFuture<'a, ()>;

    /// Ends a lease, and leaves a last report.
    fn leave<'a>(&'a mut self, node: i64, report: &'a str) -> StorageFuture<'a, ()>;

    /// Deletes a lease. Returns false if it was renewed or deleted meanwhile.
    fn remove<'a>(&'a mut self, lease: &'a Lease) -> StorageFuture<'a, bool>;
}

/// What describes a log.
#[derive(Clone, Copy, Debug)]
pub struct Head {
    /// Identifies the installation.
    pub log_id: Uuid,
    /// Number of partitions of `dibs.claims`.
    pub partitions: u32,
    /// The stream that has the log. It can end in a block that names the next one.
    pub stream: i64,
    /// Whether the log is sealed.
    pub state: LogState,
    /// When this was read.
    pub now_ms: i64,
}

impl Head {
    /// Whether the log is sealed, or in a place for which nobody has vouched.
    pub(super) fn waits_in(self, places: Places) -> bool {
        self.state.ensure_open().is_err() || places.has_changed()
    }
}

/// A *place* identifies the server and the log's table in it. A dump, a new server or a recovery to a point
/// in time changes it, and no write does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SavedPlace")]
pub struct Place {
    /// Its formula is a stored format.
    pub hash: i64,
    /// `@@server_id` of MySQL and MariaDB. A replica or a snapshot of MariaDB can have the hash of its
    /// original. `None` for PostgreSQL, and in a place that release 0.8.0 has stored.
    pub server_id: Option<i64>,
}

/// A place in the file or the report of a data directory. Release 0.8.0 has saved only the hash.
#[derive(Deserialize)]
#[serde(untagged)]
enum SavedPlace {
    Hash(i64),
    Whole { hash: i64, server_id: Option<i64> },
}

impl From<SavedPlace> for Place {
    fn from(saved: SavedPlace) -> Place {
        match saved {
            SavedPlace::Hash(hash) => Place { hash, server_id: None },
            SavedPlace::Whole { hash, server_id } => Place { hash, server_id },
        }
    }
}

impl Place {
    /// Whether this is a place that was stored earlier. One without a server id fits every server.
    pub fn matches(self, stored: Place) -> bool {
        self.hash == stored.hash && stored.server_id.is_none_or(|id| Some(id) == self.server_id)
    }
}

/// Where a log is, and where its head remembers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Places {
    /// Where the log is.
    pub current: Place,
    /// Where it was when somebody last vouched for it. `None` for a new log, or one of an earlier release.
    pub stored: Option<Place>,
}

impl Places {
    /// Whether the log may have lost records on its way here.
    pub fn has_changed(self) -> bool {
        self.stored.is_some_and(|stored| !self.current.matches(stored))
    }
}

/// A node answers only from blocks that it has read together with the state `Open`. The other states seal the
/// log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogState {
    /// Nodes use the log.
    Open {
        /// An operator has given up the commits that were lost before this time. It is positive.
        restored_ms: i64,
    },
    /// A single server has the log: its move here is not finished, or it was moved back.
    Moved,
    /// The database has lost commits.
    Incomplete {
        /// Only a replica with this many records can complete the log. It is positive.
        records: i64,
    },
}

impl LogState {
    /// An open log without a declared restore.
    pub const OPEN: LogState = LogState::Open { restored_ms: 1 };
    /// No replica can complete the log, so an operator must declare a restore.
    pub const DIVERGED: LogState = LogState::Incomplete { records: i64::MAX };

    /// An operator has begun to declare a restore, so no node may open the log.
    pub(super) const DECLARING: LogState = LogState::Incomplete { records: i64::MAX - 1 };

    /// The seal of a replica with this many records.
    pub(super) fn needing(records: u64) -> LogState {
        LogState::Incomplete { records: records.max(1).cast_signed() }
    }

    pub(super) fn ensure_open(self) -> Result<(), ClusterError> {
        match self {
            LogState::Open { .. } => Ok(()),
            LogState::Moved => Err(ClusterError::Migrating),
            LogState::DIVERGED => Err(ClusterError::Diverged),
            LogState::Incomplete { .. } => Err(ClusterError::Incomplete),
        }
    }
}

/// Identifies a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockId {
    /// Its place in the stream.
    pub number: i64,
    /// Random and unique. A repeated append has the same one, so it cannot be stored twice.
    pub tag: i64,
}

/// A stored block.
#[derive(Clone, Debug)]
pub struct Block {
    /// Its number and tag.
    pub id: BlockId,
    /// When its append had all locks. The commit can be much later.
    pub written_ms: i64,
    /// The decrypted bytes.
    pub content: Vec<u8>,
}

/// The result of one read, from one snapshot.
pub struct Page {
    /// In the order of their numbers.
    pub blocks: Vec<Block>,
    /// Whether the log was sealed.
    pub state: LogState,
    /// The time of the read.
    pub now_ms: i64,
}

/// A block that can be appended.
#[derive(Clone)]
pub struct NewBlock {
    /// The stream that gets it.
    pub stream: i64,
    /// See [`BlockId::tag`].
    pub tag: i64,
    /// The bytes before encryption.
    pub content: Vec<u8>,
    /// From this time on, the block is not appended.
    pub deadline_ms: i64,
}

impl NewBlock {
    /// A block with a new tag, and without a deadline.
    pub fn new(stream: i64, content: &[u8]) -> NewBlock {
        NewBlock { stream, tag: random_id(), content: content.to_vec(), deadline_ms: i64::MAX }
    }
}

/// Where a block is appended.
#[derive(Clone, Copy)]
pub enum Placement {
    /// At the end, if the stream still has this block.
    Behind(BlockId),
    /// Directly after this block, if that is the last one.
    NextTo(BlockId),
}

/// The lease of a node.
#[derive(Clone, Debug)]
pub struct Lease {
    /// Random for each start.
    pub node: i64,
    /// Since when the lease has not expired.
    pub joined_ms: i64,
    /// The last renewal. 0 after the node has left.
    pub seen_ms: i64,
    /// When the lease was read.
    pub now_ms: i64,
    /// What the node tells the others: `NAME:NUMBER`, separated by spaces.
    pub report: String,
}

impl Lease {
    pub(super) fn has_expired(&self) -> bool {
        self.now_ms - self.seen_ms >= LEASE_MS
    }

    pub(super) fn reported(&self, name: &str) -> Option<i64> {
        self.report.split(' ').find_map(|entry| entry.strip_prefix(name)?.strip_prefix(':')?.parse().ok())
    }
}

/// Fails if the database has no log.
pub(super) async fn read_head(storage: &mut dyn LogStorage) -> Result<Head, ClusterError> {
    storage.find_head().await?.ok_or_else(|| ClusterError::NoLog("the database".into()))
}

/// A random id for a row.
pub(super) fn random_id() -> i64 {
    (getrandom::u64().expect("the operating system has random bytes") >> 1).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_that_was_saved_without_a_server_id_matches_every_server() {
        let here = Place { hash: 7, server_id: Some(2) };
        let saved = |json: &str| serde_json::from_str::<Place>(json).unwrap();
        assert_eq!(saved(&serde_json::to_string(&here).unwrap()), here);
        assert!(here.matches(saved("7")));
        assert!(!here.matches(saved("8")));
        assert!(!here.matches(Place { server_id: Some(1), ..here }));
    }
}
