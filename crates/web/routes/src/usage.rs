//! The one answer to "is this coupon used?" (docs/decisions/0046).
//!
//! The log has the response, unless the shop uses coupons in its own table. Then the row of each coupon that
//! the log knows as unused decides. Rows also tell which coupons the shop has marked as expired. A row that
//! cannot be read gives [`Usage::Unknown`].

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
    time::Duration,
};

use dibs_decide::{Campaign, Status, Win};
use dibs_flow::{
    now,
    rows::{Checkout, Coupon, Reading, TableComparison, Usage, current_row},
};
use dibs_model::{CampaignSpec, Rank, Timestamp};
use tokio::{
    sync::{AcquireError, OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout, timeout_at},
};

use crate::{RouteState, host::Unavailable, view::WinView};

/// Longest time for which a request waits for the table.
pub(crate) const WAIT: Duration = Duration::from_secs(5);
/// Coupons in one throttled read.
pub(crate) const BATCH: usize = 500;
/// Maximum number of coupons that are read without throttling, because a person waits for them.
const LOOKUP_COUPONS: usize = 100;
/// Maximum number of these reads at a time. With one throttled read, they leave one of the default
/// connections to the issuers.
const LOOKUPS: usize = 2;
/// A scan that takes longer than [`WAIT`] is reused for this multiple of its duration.
const REUSE_FACTOR: u32 = 10;
/// Campaigns whose last scan is kept. A scan has 40 bytes for each win.
const KEPT_SCANS: usize = 4;

/// The limits of reading the shop's table, and the latest scans.
pub(crate) struct TableReads {
    lookups: Arc<Semaphore>,
    batches: Arc<Semaphore>,
    /// By campaign id, least recently used first.
    scanners: Mutex<VecDeque<(String, Arc<CampaignScanner>)>>,
}

impl Default for TableReads {
    fn default() -> TableReads {
        TableReads {
            lookups: Arc::new(Semaphore::new(LOOKUPS)),
            batches: Arc::new(Semaphore::new(1)),
            scanners: Mutex::default(),
        }
    }
}

/// Reads all rows of one campaign.
#[derive(Default)]
struct CampaignScanner {
    /// Held during a scan.
    turn: Arc<tokio::sync::Mutex<()>>,
    /// `None` before the first scan, and after a failed one.
    last: Mutex<Option<Arc<Scan>>>,
}

/// The rows of a campaign.
pub(crate) struct Scan {
    /// By the ordinal of a win, from 1.
    readings: Vec<Reading>,
    at: Timestamp,
    started: Instant,
    took: Duration,
}

impl Scan {
    /// Whether a request of this time needs no new scan.
    fn is_current(&self, asked: Instant) -> bool {
        self.started >= asked || self.took > WAIT && self.started.elapsed() < self.took * REUSE_FACTOR
    }
}

/// The uses of all coupons of a campaign.
pub(crate) enum Uses {
    /// The log has them.
    InLog,
    /// The shop's table has them.
    InTable(Arc<Scan>),
    /// The shop's table has them, and has not been read.
    Unknown,
}

impl Uses {
    /// What the table adds to the log's state of a win.
    pub(crate) fn of(&self, win: &Win<'_>) -> Reading {
        match self {
            _ if win.status != Status::Won => Reading::default(),
            Uses::InLog => Reading::default(),
            // A later win was unused at the time of the scan.
            Uses::InTable(scan) => scan.readings.get(win.ordinal as usize - 1).copied().unwrap_or_default(),
            Uses::Unknown => Reading::UNKNOWN,
        }
    }

    pub(crate) fn read_at(&self) -> Option<Timestamp> {
        match self {
            Uses::InTable(scan) => Some(scan.at),
            Uses::InLog | Uses::Unknown => None,
        }
    }
}

impl TableReads {
    /// Waits until one more query leaves a connection to the issuers. Hold the result while that query runs.
    pub(crate) fn reserve_connection(
        &self,
    ) -> impl Future<Output = Result<OwnedSemaphorePermit, AcquireError>> + use<> {
        self.lookups.clone().acquire_owned()
    }

    fn scanner(&self, id: &str) -> Arc<CampaignScanner> {
        let mut scanners = self.scanners.lock().expect("no panic while locked");
        let known = scanners.iter().position(|(own, _)| own == id).and_then(|index| scanners.remove(index));
        let (id, scanner) = known.unwrap_or_else(|| (id.to_owned(), Arc::default()));
        scanners.push_back((id, scanner.clone()));
        // A scanner that is in use stays, so that a campaign never has two scans at a time.
        while scanners.len() > KEPT_SCANS
            && let Some(idle) = scanners.iter().position(|(_, scanner)| Arc::strong_count(scanner) == 1)
        {
            scanners.remove(idle);
        }
        scanner
    }
}

impl CampaignScanner {
    fn last(&self) -> Option<Arc<Scan>> {
        self.last.lock().expect("no panic while locked").clone()
    }
}

impl RouteState {
    /// The coupon of a win, if its row decides whether it is used or expired.
    pub(crate) fn coupon_to_read(&self, campaign: &Campaign, win: &Win<'_>) -> Option<Coupon> {
        let is_in_table = win.status == Status::Won && self.host.reads_rows_of(campaign.spec());
        if !is_in_table {
            return None;
        }

        let partition = self.flow.partition(campaign.id().as_str()).number;
        current_row(campaign, win.rank, partition, self.flow.codes())
    }

    /// Returns one reading for each result of [`RouteState::coupon_to_read`].
    pub(crate) async fn try_read_uses(
        self: &Arc<RouteState>,
        coupons: &[Option<Coupon>],
    ) -> Result<Vec<Reading>, Unavailable> {
        let asked = Vec::from_iter(coupons.iter().flatten().cloned());
        let mut readings = Vec::new();
        for batch in asked.chunks(BATCH) {
            if asked.len() <= LOOKUP_COUPONS {
                let read = timeout(WAIT, self.read_rows(batch.to_vec(), false)).await;
                readings.extend(read.map_err(|_| timed_out())??);
            } else {
                readings.extend(self.read_rows(batch.to_vec(), true).await?);
            }
        }

        // A coupon that needed no row gets the default reading.
        let mut readings = readings.into_iter();
        Ok(coupons
            .iter()
            .map(|coupon| coupon.as_ref().and_then(|_| readings.next()).unwrap_or_default())
            .collect())
    }

    /// Like [`RouteState::try_read_uses`] within [`WAIT`]. If the table cannot be read, the uses are unknown.
    pub(crate) async fn read_uses(self: &Arc<RouteState>, coupons: &[Option<Coupon>]) -> Vec<Reading> {
        let read = timeout(WAIT, self.try_read_uses(coupons)).await.unwrap_or_else(|_| Err(timed_out()));
        read.unwrap_or_else(|_| unknown(coupons))
    }

    /// Lets wins show their uses. Each comes with the result of [`RouteState::coupon_to_read`].
    pub(crate) async fn show_uses(
        self: &Arc<RouteState>,
        wins: Vec<(WinView, Option<Coupon>)>,
    ) -> Vec<WinView> {
        let (mut wins, coupons): (Vec<_>, Vec<_>) = wins.into_iter().unzip();
        let readings = self.read_uses(&coupons).await;
        for (win, reading) in wins.iter_mut().zip(readings) {
            win.apply_reading(reading);
        }
        wins
    }

    /// Prepares the view of a win for [`RouteState::show_uses`].
    pub(crate) fn view_to_read(
        &self,
        campaign: &Campaign,
        win: &Win<'_>,
        mut view: WinView,
    ) -> (WinView, Option<Coupon>) {
        view.is_checkout_in_shop = self.host.checkout_of(campaign.spec()) == Checkout::Shop;
        (view, self.coupon_to_read(campaign, win))
    }

    /// Compares coupons with their rows. The permit lasts as long as the query, even if the caller has
    /// stopped waiting.
    pub(crate) async fn compare_rows(
        self: &Arc<RouteState>,
        coupons: Vec<Coupon>,
        is_throttled: bool,
    ) -> Result<TableComparison, Unavailable> {
        let limit = if is_throttled { &self.table_reads.batches } else { &self.table_reads.lookups };
        let permit = limit.clone().acquire_owned().await;
        let app = self.clone();
        let read = tokio::spawn(async move {
            let _permit = permit;
            let read = app.host.shop_table.compare_rows(coupons);
            if is_throttled { app.flow.throttle_read(read).await } else { read.await }
        });
        read.await.unwrap_or_else(|error| Err(Unavailable::new(error)))
    }

    async fn read_rows(
        self: &Arc<RouteState>,
        coupons: Vec<Coupon>,
        is_throttled: bool,
    ) -> Result<Vec<Reading>, Unavailable> {
        let comparison = self.compare_rows(coupons, is_throttled).await;
        let TableComparison { readings, .. } = comparison.inspect_err(|error| {
            tracing::warn!(error = error.to_string(), "the coupon table cannot be read, so uses are unknown")
        })?;

        let has_uses = self.host.coupon_table.as_ref().is_some_and(|table| table.checkout == Checkout::Shop);
        Ok(if has_uses { readings } else { readings.into_iter().map(without_use).collect() })
    }

    /// The uses of a whole campaign. A scan that outlasts [`WAIT`] goes on for later requests, and this one
    /// gets the previous scan.
    pub(crate) async fn uses_of(self: &Arc<RouteState>, id: &str) -> Uses {
        let reads_rows = self
            .flow
            .partition(id)
            .state()
            .campaign(id)
            .is_some_and(|campaign| self.host.reads_rows_of(campaign.spec()));
        if !reads_rows {
            return Uses::InLog;
        }

        let asked = Instant::now();
        let scanner = self.table_reads.scanner(id);
        if timeout_at(asked + WAIT, self.scan_unless_current(id, &scanner, asked)).await.is_err() {
            tracing::debug!(
                campaign = id,
                "the scan of the coupon table is late, so uses are old or unknown"
            );
        }
        scanner.last().map_or(Uses::Unknown, Uses::InTable)
    }

    /// Waits for a running scan, and starts another one unless that is recent enough for this request.
    async fn scan_unless_current(
        self: &Arc<RouteState>,
        id: &str,
        scanner: &Arc<CampaignScanner>,
        asked: Instant,
    ) {
        let turn = scanner.turn.clone().lock_owned().await;
        if scanner.last().is_some_and(|scan| scan.is_current(asked)) {
            return;
        }

        // The task goes on if the request stops waiting.
        let app = self.clone();
        let scanner = scanner.clone();
        let id = id.to_owned();
        let task = tokio::spawn(async move {
            let _turn = turn;
            let scan = app.scan_rows(&id).await;
            *scanner.last.lock().expect("no panic while locked") = scan.map(Arc::new);
        });

        // An error means that the server stops.
        drop(task.await);
    }

    /// The uses as far as they are known without reading the shop's table.
    pub(crate) fn uses_in_log(&self, spec: &CampaignSpec) -> Uses {
        if self.host.checkout_of(spec) == Checkout::Dibs { Uses::InLog } else { Uses::Unknown }
    }

    /// Like [`RouteState::uses_of`], but an outdated scan counts as unknown.
    pub(crate) async fn current_uses_of(self: &Arc<RouteState>, id: &str) -> Uses {
        let asked = Instant::now();
        match self.uses_of(id).await {
            Uses::InTable(scan) if !scan.is_current(asked) => Uses::Unknown,
            uses => uses,
        }
    }

    /// Reads from the shop's table how each coupon of a campaign is used, in batches. Covers the wins that
    /// exist now. `None` if the table cannot be read.
    async fn scan_rows(self: &Arc<RouteState>, id: &str) -> Option<Scan> {
        let at = now();
        let started = Instant::now();
        let partition = self.flow.partition(id);
        let last_rank: Rank = partition.state().campaign(id)?.ranks();

        let mut readings = Vec::new();
        let mut after = 0;
        while after < last_rank {
            // The decider waits while the state is locked, so the lock ends before the table is read.
            let (ordinals, coupons): (Vec<_>, Vec<_>) = {
                let state = partition.state();
                let campaign = state.campaign(id)?;
                let wins = Vec::from_iter(campaign.wins_after(after).take(BATCH));
                after = wins.last().map_or(last_rank, |win| win.rank);
                wins.iter()
                    .filter_map(|win| Some((win.ordinal as usize, self.coupon_to_read(campaign, win)?)))
                    .unzip()
            };
            if coupons.is_empty() {
                tokio::task::yield_now().await;
                continue;
            }

            let is_throttled = true;
            let of_batch = self.read_rows(coupons, is_throttled).await.ok()?;
            // `readings` is indexed by the ordinal of a win, which counts from 1. Wins without a row get the
            // default.
            for (ordinal, reading) in ordinals.into_iter().zip(of_batch) {
                readings.resize(readings.len().max(ordinal), Reading::default());
                readings[ordinal - 1] = reading;
            }
        }

        Some(Scan { readings, at, started, took: started.elapsed() })
    }
}

/// Logs a read that has taken too long. [`RouteState::read_rows`] logs every other failure.
fn timed_out() -> Unavailable {
    let error = Unavailable::after(WAIT);
    tracing::debug!(%error, "the coupon table cannot be read, so uses are unknown");
    error
}

/// What a row adds to the log if coupons are used through Dibs. Its status can lag behind a redemption, so
/// only an expiry counts.
fn without_use(reading: Reading) -> Reading {
    match reading.usage {
        Usage::Expired => reading,
        _ => Reading { usage: Usage::Unused, used_at: None, ..reading },
    }
}

/// The readings of coupons whose table cannot be read.
pub(crate) fn unknown(coupons: &[Option<Coupon>]) -> Vec<Reading> {
    coupons
        .iter()
        .map(|coupon| if coupon.is_some() { Reading::UNKNOWN } else { Reading::default() })
        .collect()
}
