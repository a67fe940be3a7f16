//! The one reader of the shop's table (docs/decisions/0060).
//!
//! - `lookup` reads the rows of a few coupons, for which somebody waits. It never uses an earlier result.
//!   Those of views share their reads (`waiting`).
//! - `scan` reads the rows of a whole campaign, and `uses` shows what they say about each coupon.
//! - `count` follows the scans with one query for the other rows of all their campaigns.
//!
//! Everything but a small lookup runs within the `budget`. Requests share the work that they wait for
//! (`shared`). If that takes long, a report shows the latest result with its time.

mod budget;
mod count;
mod lookup;
mod scan;
mod shared;
mod uses;
mod waiting;

use std::{sync::Arc, time::Duration};

use dibs_flow::rows::{Coupon, Reading};
use tokio::sync::Semaphore;

use self::{
    budget::Budget,
    count::Counts,
    scan::Scans,
    waiting::{Failures, WaitingLookups},
};
pub(crate) use self::{budget::Demand, count::NotCounted, lookup::unknown, uses::Uses};

/// Longest time for which a request waits for the rows of coupons.
pub(crate) const WAIT: Duration = Duration::from_secs(5);
/// Coupons in one read within the budget.
pub(crate) const BATCH: usize = 500;
/// Maximum number of reads of [`Demand::Now`] at a time. With one other read, they leave one of the default
/// connections to the issuers. The lookups of all views are one of them, so writes keep the other.
const URGENT_READS: usize = 2;
const IN_RUSH: &str = "the table is not counted during a rush";

pub(crate) struct TableReader {
    budget: Arc<Budget>,
    urgent_reads: Arc<Semaphore>,
    lookups: Arc<WaitingLookups<Coupon, Reading>>,
    scans: Scans,
    counts: Counts,
}

impl Default for TableReader {
    fn default() -> TableReader {
        TableReader {
            budget: Arc::default(),
            urgent_reads: Arc::new(Semaphore::new(URGENT_READS)),
            lookups: Arc::default(),
            scans: Scans::default(),
            counts: Counts::default(),
        }
    }
}

impl TableReader {
    /// The recent lookups of views that were answered without their uses.
    pub(crate) fn failed_lookups(&self) -> Option<Failures> {
        self.lookups.recent_failures()
    }

    /// Lets the next scrape read the table, so that the finding which a repair has cured ends.
    pub(crate) fn note_repair(&self) {
        self.budget.end_rest();
    }
}
