//! What clients did, and what the broker told them.

use std::ops::Range;

/// A record's value. Each record that clients make has a different one.
pub(super) type Value = u64;

/// Everything that the clients of a run saw, in order.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// Ordered by value. The values have no gaps.
    pub(super) batches: Vec<Batch>,
    pub(super) events: Vec<Event>,
    /// The final content of each partition, as a reader of committed records sees it.
    pub(super) end: Vec<Vec<(u64, Item)>>,
}

/// Records that are sent together. A batch may be sent several times.
#[derive(Clone, Debug)]
pub(super) struct Batch {
    pub(super) partition: usize,
    pub(super) values: Range<Value>,
    /// The idempotent producer that sends it, or `None`. The number stands for one producer in one epoch. Its
    /// sequence numbers in a partition follow the order of the values.
    pub(super) producer: Option<usize>,
    pub(super) transaction: Option<usize>,
}

/// One step of a client. Batches are called by their index in [`History::batches`].
#[derive(Clone, Debug)]
pub(super) enum Event {
    /// A client sent a batch, for the first time or again.
    Sent(usize),
    /// The broker acknowledged a batch and named its first offset.
    Acked { batch: usize, base: u64 },
    /// A producer asked for the end of its transaction.
    EndRequested { transaction: usize, commit: bool },
    /// The broker acknowledged the end of a transaction.
    Ended { transaction: usize, commit: bool },
    /// A client asked to delete all records before an offset.
    DeleteRequested { partition: usize, before: u64 },
    /// The broker acknowledged a deletion and named the new start of the log.
    Deleted { partition: usize, start: u64 },
    /// A fetch returned records.
    Fetched(Fetched),
    /// A fetch was rejected because its offset was out of range.
    OutOfRange { partition: usize, from: u64 },
}

/// The response to a fetch.
#[derive(Clone, Debug)]
pub(super) struct Fetched {
    pub(super) partition: usize,
    pub(super) from: u64,
    /// Whether the client asked for committed records only.
    pub(super) committed: bool,
    pub(super) start: u64,
    pub(super) high_watermark: u64,
    pub(super) last_stable: u64,
    /// By offset. A fetch returns whole batches, so the first offsets may be smaller than `from`.
    pub(super) items: Vec<(u64, Item)>,
}

/// What an offset contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Item {
    Record(Value),
    /// A record that the reader must skip because its transaction was aborted.
    Aborted(Value),
    /// The end marker of a transaction.
    Control,
}
