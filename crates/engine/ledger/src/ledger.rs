//! The interface that every ledger implements.

use std::time::Duration;

use dibs_model::{Offset, Partition};
use futures_util::future::BoxFuture;

use crate::{
    audit::Window,
    change::{Lease, LedgerBatch},
    coupon_table::{CouponTable, TableComparison, Withdrawal},
    error::LedgerError,
    outbox::OutboxRow,
    rows::{Campaign, Counts, Coupon, Identity},
    tail::{Piece, Pieces, TailChange, Track},
    waiting::Waiting,
};

/// The answer of a ledger. It is boxed, so that the crates that await it need not compile the call.
pub type LedgerFuture<'a, T> = BoxFuture<'a, Result<T, LedgerError>>;

/// A database of coupons. Tasks can share it and call it at the same time.
///
/// Every method can fail with [`LedgerError::Transient`], [`LedgerError::Broken`] or [`LedgerError::Closed`].
/// If the caller drops the future of a write, the write may or may not happen.
pub trait Ledger: Send + Sync + 'static {
    /// Acquires the right to write a partition and fences the previous writer. Every call increases the epoch
    /// by one, starting at 1. A new partition starts at offset 0.
    fn acquire(&self, partition: Partition) -> LedgerFuture<'_, Lease>;

    /// Writes a batch in one transaction: the changes, their outbox rows, the window checksums, the counts
    /// and the next offset. An empty batch (`from` = `to`) only checks the position, and stores its identity.
    ///
    /// # Errors
    ///
    /// [`LedgerError::Fenced`] if the ledger has another epoch or next offset than the batch.
    /// [`LedgerError::Permanent`] with the offset of the record if the database rejects a change. After
    /// [`LedgerError::Transient`] the outcome is unknown: send the same batch again.
    fn commit<'a>(&'a self, batch: &'a LedgerBatch) -> LedgerFuture<'a, ()>;

    /// Reserves the next `duration` for writing coupons, and returns how long to wait for its start. All
    /// processes that write to the same ledger share one schedule.
    fn reserve(&self, duration: Duration) -> LedgerFuture<'_, Duration>;

    /// Returns the next offset of a partition without acquiring it. `None` if the partition was never
    /// acquired.
    fn next_offset(&self, partition: Partition) -> LedgerFuture<'_, Option<Offset>>;

    /// Returns the identity of each partition that has one.
    fn identities(&self) -> LedgerFuture<'_, Vec<Identity>>;

    /// Returns up to `limit` coupons whose claim is at offset `from` or later, by offset. For the next page,
    /// set `from` to the last offset + 1. A claim has at most one coupon.
    fn coupons_claimed(
        &self,
        partition: Partition,
        from: Offset,
        limit: u32,
    ) -> LedgerFuture<'_, Vec<Coupon>>;

    /// Returns up to `limit` campaigns with an id above `after`, by id, and their coupon counts. The first
    /// page has `after` "".
    fn campaigns<'a>(&'a self, after: &'a str, limit: u32) -> LedgerFuture<'a, Vec<(Campaign, Counts)>>;

    /// Returns up to `limit` windows of a partition that start at `from` or later, in order. For the next
    /// page, set `from` to the last `to`. Windows without coupons can be missing.
    fn windows(&self, partition: Partition, from: Offset, limit: u32) -> LedgerFuture<'_, Vec<Window>>;

    /// Returns up to `limit` outbox rows of a partition with an id above `after`, in the order of the log.
    /// The first page has `after` "".
    ///
    /// A row that is committed later never has a lower id, because a partition has one writer that only moves
    /// forward. So a reader never misses a row. The relay deletes rows after it has published them.
    fn outbox<'a>(
        &'a self,
        partition: Partition,
        after: &'a str,
        limit: u32,
    ) -> LedgerFuture<'a, Vec<OutboxRow>>;

    /// Returns all coupons of a partition that wait.
    fn waiting(&self, partition: Partition) -> LedgerFuture<'_, Vec<Waiting>>;

    /// The settings of the shop's table, if it writes one.
    fn table_settings(&self) -> Option<&CouponTable> {
        None
    }

    /// Reads the rows of coupons in the shop's table, and compares them with the coupons. Finds nothing if
    /// there is no such table.
    fn compare_table(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, TableComparison>;

    /// Cancels the rows of these coupons in the shop's table, unless the shop has used them. The coupons have
    /// their cancelled state. It can be repeated, and returns one outcome for each. Without such a table, all
    /// are [`Withdrawal::Postponed`].
    fn withdraw(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, Vec<Withdrawal>>;

    /// Reads from the end of the log that the ledger keeps.
    fn pieces<'a>(&'a self, track: &'a Track, which: Pieces) -> LedgerFuture<'a, Vec<Piece>>;

    /// Changes that end without a lease, in one transaction.
    fn change_tail(&self, track: Track, changes: Vec<TailChange>) -> LedgerFuture<'_, ()>;

    /// Finishes the calls that are waiting and closes the database. Later calls fail with
    /// [`LedgerError::Closed`].
    fn close(&self) -> BoxFuture<'_, ()>;
}
