//! The ledger stores issued coupons in a database that a shop can query with SQL.
//!
//! It has one row per coupon, an outbox, checksummed windows and the progress of each partition. It makes no
//! decisions. All of it can be deleted and rebuilt from the log, with the same rows.
//!
//! # Fencing
//!
//! A partition has one writer. [`Ledger::acquire`] increases the epoch of the partition and fences the
//! previous writer. [`Ledger::commit`] is one transaction. It changes nothing unless both the epoch and the
//! next offset match. Therefore a batch with an unknown outcome can be sent again. If it was committed
//! before, the answer is [`LedgerError::Fenced`] and [`held`](LedgerError::Fenced::held) is the end of the
//! batch.
//!
//! # Queries by user or code
//!
//! The table `coupons` has a primary key (campaign_id, rank_no) and one index (log_partition, log_offset).
//! New rows are always at the end of both, which makes inserts cheap.
//!
//! There is no index on `user_id` or `code`, because their values are random and every batch would change
//! pages everywhere in the index. In a test with a million coupons, one such index halved the issuing rate,
//! and two left a quarter of it (docs/decisions/0002). Dibs looks up users and codes in memory. If your own
//! queries need the indexes, create them after the rush. This takes about a second for a million rows:
//!
//! ```sql
//! CREATE INDEX coupons_by_user ON coupons (user_id);
//! CREATE INDEX coupons_by_code ON coupons (code);
//! ```
//!
//! No index has to enforce unique codes. Generated codes are a permutation of the rank, and the import drops
//! duplicates.

mod any;
pub mod audit;
mod batch_rows;
pub mod change;
mod coupon_table;
mod diagnostics;
pub mod error;
mod ledger;
mod metered;
pub mod outbox;
mod priority;
mod remote;
mod rename;
mod rewind;
pub mod rows;
mod server_options;
pub mod sqlite;
mod sums;
mod tail;
mod waiting;

pub use any::AnyLedger;
pub use audit::{WINDOW_OFFSETS, Window, coupon_hash, window_start};
pub use change::{Change, Lease, LedgerBatch, MAX_OFFSET, Renumberings, Repeat, Traces};
pub use coupon_table::{
    CampaignKeys, Checkout, CouponRows, CouponTable, Insertion, KeyRows, OwnRows, Reading, ReferenceProblem,
    RowState, TableComparison, TableKey, UncancelledRows, Usage, Withdrawal,
};
pub use dibs_sql::TransientCause;
pub use error::{LedgerError, OpenError, Poison, Position};
pub use ledger::{Ledger, LedgerFuture};
pub use metered::Metered;
pub use outbox::{EventKind, OutboxRow, Renumbering, event_id};
pub use priority::lower_thread_priority;
pub use remote::{TABLES, clearing_statements, migration_statements};
pub use rename::Renamer;
pub use rewind::Rewind;
pub use rows::{Campaign, CampaignState, ChangeDetails, Counts, Coupon, CouponStatus, Identity};
pub use server_options::ServerOptions;
pub use sqlite::SqliteLedger;
pub use tail::{EARLIER_ROWS, Piece, Pieces, TailChange, Track};
pub use waiting::{Waiting, without_word};
