//! Reads the rows of all coupons of a campaign.

use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, Weak},
};

use dibs_api::Time;
use dibs_decide::Status;
use dibs_flow::{
    now,
    rows::{CampaignKeys, Coupon, OwnRows, Reading, TableComparison, Usage, row_with_details},
};
use dibs_model::{Offset, Rank, Timestamp};
use tokio::time::{Instant, timeout};

use super::{BATCH, Demand, IN_RUSH, WAIT, shared::SharedWork};
use crate::{RouteState, host::Unavailable};

/// Campaigns whose readings are kept for later reports. They have 40 bytes for each win.
const KEPT_READINGS: usize = 4;

/// When a read began.
#[derive(Clone, Copy)]
pub(super) struct Start(pub(super) Instant, pub(super) Timestamp);

impl Start {
    pub(super) fn now() -> Start {
        Start(Instant::now(), now())
    }

    /// Its time, if that was before a request.
    pub(super) fn if_before(self, asked: Instant) -> Option<Time> {
        (self.0 < asked).then_some(Time(self.1))
    }
}

/// How many coupons of a campaign have their rows.
pub(super) struct Scan {
    pub(super) start: Start,
    pub(super) rows: OwnRows,
    /// Whether a recall had cancelled all the rows that it could.
    pub(super) is_after_recall: bool,
    pub(super) uses: UseCount,
}

/// The uses that only the shop's table knows.
#[derive(Clone, Copy, Default)]
pub(crate) struct UseCount {
    pub(crate) units: u64,
    /// Whether a row did not tell.
    pub(crate) has_unknown: bool,
}

/// What the row of each coupon says.
pub(crate) struct Readings {
    pub(super) start: Start,
    /// By the ordinal of a win, from 1.
    pub(super) by_win: Vec<Reading>,
}

/// The latest readings of a campaign. Its scans collect them while this exists.
pub(super) type KeptReadings = Mutex<Option<Arc<Readings>>>;

#[derive(Default)]
struct Scanner {
    work: Arc<SharedWork>,
    latest: Option<Arc<Scan>>,
    readings: Weak<KeptReadings>,
}

/// The latest scans.
#[derive(Default)]
pub(super) struct Scans {
    by_campaign: Mutex<HashMap<Arc<str>, Scanner>>,
    /// Least recently used first.
    kept: Mutex<VecDeque<Arc<KeptReadings>>>,
}

impl Scans {
    pub(super) fn latest(&self, id: &str) -> Option<Arc<Scan>> {
        self.by_campaign().get(id)?.latest.clone()
    }

    /// Lets the next scans of a campaign collect its readings.
    pub(super) fn keep_readings(&self, id: &str) -> Arc<KeptReadings> {
        let mut by_campaign = self.by_campaign();
        let scanner = by_campaign.entry(id.into()).or_default();
        let readings = scanner.readings.upgrade().unwrap_or_default();
        scanner.readings = Arc::downgrade(&readings);

        let mut kept = self.kept.lock().expect("no panic while locked");
        kept.retain(|other| !Arc::ptr_eq(other, &readings));
        kept.push_back(readings.clone());
        if kept.len() > KEPT_READINGS {
            kept.pop_front();
        }
        readings
    }

    /// Stores a scan, unless a later one has ended first.
    fn store(&self, id: &str, scan: Scan, by_win: Option<Vec<Reading>>) {
        let start = scan.start;
        let mut by_campaign = self.by_campaign();
        let scanner = by_campaign.entry(id.into()).or_default();
        if scanner.latest.as_ref().is_none_or(|latest| latest.start.0 <= start.0) {
            scanner.latest = Some(Arc::new(scan));
        }

        if let Some((kept, by_win)) = scanner.readings.upgrade().zip(by_win) {
            let mut kept = kept.lock().expect("no panic while locked");
            if kept.as_ref().is_none_or(|latest| latest.start.0 <= start.0) {
                *kept = Some(Arc::new(Readings { start, by_win }));
            }
        }
    }

    fn by_campaign(&self) -> MutexGuard<'_, HashMap<Arc<str>, Scanner>> {
        self.by_campaign.lock().expect("no panic while locked")
    }
}

type Batch = Vec<(Coupon, Option<Unused>)>;

/// A coupon that the log knows as unused.
#[derive(Clone, Copy)]
struct Unused {
    /// The place of its reading.
    index: usize,
    units: u32,
}

/// The coupons of the next wins.
struct Step {
    /// Those that the ledger had when the scan began. Only they are counted.
    written: Batch,
    others: Batch,
    log_end: Offset,
}

impl RouteState {
    /// Scans a campaign, or waits for a scan that begins after `asked`.
    pub(super) async fn share_scan(
        self: &Arc<RouteState>,
        id: &str,
        demand: Demand,
        asked: Instant,
    ) -> Result<(), Unavailable> {
        let work = self.table_reader.scans.by_campaign().entry(id.into()).or_default().work.clone();
        tokio::select! {
            outcome = work.run(asked, self.scan_campaign(id, demand)) => outcome,
            () = self.stopping() => Err(Unavailable::new("the server stops")),
        }
    }

    /// Reads the rows of the wins that exist now, and stores the result.
    pub(super) async fn scan_campaign(
        self: &Arc<RouteState>,
        id: &str,
        demand: Demand,
    ) -> Result<(), Unavailable> {
        let scans = &self.table_reader.scans;
        let start = Start::now();
        let wants_readings = scans.by_campaign().get(id).is_some_and(|own| own.readings.strong_count() > 0);
        let partition = self.flow.partition(id);
        let ledger_end = partition.issuance.next_offset();
        let (last_rank, is_after_recall) = partition.state().campaign(id).map_or((0, false), |campaign| {
            (campaign.ranks(), campaign.recall_reason().is_some() && campaign.wins_to_recall() == 0)
        });

        let mut rows = OwnRows::default();
        rows.add_campaign(id, self.keys_of(id));
        let mut by_win = Vec::new();
        let mut uses = UseCount::default();
        let mut after = 0;
        while after < last_rank {
            let is_wanted_in_rush = demand == Demand::Now || demand == Demand::Report && wants_readings;
            if !is_wanted_in_rush && self.is_in_rush() {
                return Err(Unavailable::new(IN_RUSH));
            }

            let step = self.next_step(id, &mut after, last_rank, ledger_end);
            let found = self.compare_written(id, &step, ledger_end, demand).await?;
            rows.merge(found.own_rows);
            self.count_uses(&mut uses, &step.written, &found.readings);
            if wants_readings {
                self.add_readings(&mut by_win, &step.written, found.readings);
                // A rebuilt ledger has yet to reach rows that are in use.
                let found = self.compare_batch(coupons_of(&step.others), demand).await?;
                self.add_readings(&mut by_win, &step.others, found.readings);
            }
            tokio::task::yield_now().await;
        }

        scans.store(id, Scan { start, rows, is_after_recall, uses }, wants_readings.then_some(by_win));
        Ok(())
    }

    pub(super) fn keys_of(&self, id: &str) -> Option<CampaignKeys> {
        let state = self.flow.partition(id).state();
        self.host.coupon_table.as_ref()?.key.of_campaign(id, state.campaign(id)?.spec())
    }

    /// Copies the next coupons, because the decider waits while the state is locked. Moves `after` on.
    fn next_step(&self, id: &str, after: &mut Rank, last_rank: Rank, ledger_end: Offset) -> Step {
        let partition = self.flow.partition(id);
        let mut coupons = Vec::new();
        let log_end = {
            let state = partition.state();
            let first = std::mem::replace(after, last_rank);
            if let Some(campaign) = state.campaign(id) {
                for win in campaign.wins_after(first).take_while(|win| win.rank <= last_rank).take(BATCH) {
                    *after = win.rank;
                    let unused = (win.status == Status::Won)
                        .then(|| Unused { index: win.ordinal as usize - 1, units: campaign.quantity(&win) });
                    let coupon = row_with_details(campaign, win.rank, partition.number, self.flow.codes());
                    coupons.extend(coupon.map(|coupon| (coupon, unused, win.decided)));
                }
            }
            state.next_offset()
        };

        let mut step = Step { written: Vec::new(), others: Vec::new(), log_end };
        for (coupon, unused, decided) in coupons {
            if decided < ledger_end && !partition.issuance.is_refused(id, coupon.rank) {
                step.written.push((coupon, unused));
            } else if unused.is_some() {
                step.others.push((coupon, unused));
            }
        }
        step
    }

    async fn compare_written(
        self: &Arc<RouteState>,
        id: &str,
        step: &Step,
        ledger_end: Offset,
        demand: Demand,
    ) -> Result<TableComparison, Unavailable> {
        let found = self.compare_batch(coupons_of(&step.written), demand).await?;
        let has_revived = found.own_rows.campaigns().values().any(|rows| rows.revived + rows.spent > 0);
        if !has_revived || ledger_end >= step.log_end {
            return Ok(found);
        }

        // A row looks revived until the issuer has written its cancellation.
        let written = timeout(WAIT, self.flow.partition(id).issuance.reached(step.log_end)).await;
        written.map_err(|_| Unavailable::new("the ledger is behind the log"))?;
        self.compare_batch(coupons_of(&step.written), demand).await
    }

    fn count_uses(&self, uses: &mut UseCount, batch: &Batch, readings: &[Reading]) {
        for ((_, unused), reading) in batch.iter().zip(readings) {
            let Some(unused) = unused else { continue };
            match self.beside_log(*reading).usage {
                Usage::Used => uses.units += u64::from(unused.units),
                Usage::Unknown => uses.has_unknown = true,
                _ => {}
            }
        }
    }

    fn add_readings(&self, by_win: &mut Vec<Reading>, batch: &Batch, readings: Vec<Reading>) {
        for ((_, unused), reading) in batch.iter().zip(readings) {
            if let Some(Unused { index, .. }) = *unused {
                by_win.resize(by_win.len().max(index + 1), Reading::default());
                by_win[index] = self.beside_log(reading);
            }
        }
    }
}

fn coupons_of(batch: &Batch) -> Vec<Coupon> {
    batch.iter().map(|(coupon, _)| coupon.clone()).collect()
}
