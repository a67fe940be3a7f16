//! Progress of issuing.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use dibs_health::{STALL, Task};
use dibs_ledger::{Change, Waiting};
use dibs_model::{CampaignId, Offset, Rank, Timestamp};
use tokio::sync::Notify;

use crate::now;

/// The measured rate is an average over about this time.
const RATE_SECONDS: f64 = 5.0;

/// Why the database has rejected each coupon, by campaign and rank.
type Refusals = BTreeMap<Arc<str>, BTreeMap<Rank, Arc<str>>>;

/// How far a partition's issuer is.
#[derive(Default)]
pub struct Issuance {
    /// Everything below this offset is in the ledger, apart from `refused`.
    next: AtomicU64,
    /// The position that an earlier issuer has reported to the cluster.
    reported: AtomicU64,
    /// Coupons that were written recently, and the seconds that it took. Older ones count less.
    recent: Mutex<(f64, f64)>,
    by_campaign: Mutex<HashMap<CampaignId, Issued>>,
    refused: Mutex<Refusals>,
    moved: Notify,
    /// Tells the issuer that a caller waits for its next transaction.
    pub(crate) awaited: Notify,
    fenced: AtomicBool,
    has_started: AtomicBool,
    /// The health of the issuer, which may run on another node.
    pub(crate) task: Task,
}

/// The coupons of a campaign in the ledger.
#[derive(Clone, Copy, Default)]
struct Issued {
    coupons: u64,
    /// When the latest one was written. `None` if another process wrote it.
    latest_at: Option<Timestamp>,
}

impl Issuance {
    /// Everything below this offset is in the ledger.
    pub fn next_offset(&self) -> Offset {
        self.next.load(Ordering::Acquire)
    }

    /// Notes the position that an earlier issuer has reported to the cluster. Call it before the partition is
    /// assigned.
    pub fn note_reported(&self, position: Offset) {
        self.reported.store(position, Ordering::Release);
    }

    /// The position that the ledger is known to have reached. It has lost commits if it is behind that.
    pub(crate) fn last_position(&self) -> Offset {
        self.next_offset().max(self.reported.load(Ordering::Acquire))
    }

    /// Estimates the time until the ledger has a record, in ms. At least `coupons` are due until then.
    ///
    /// All campaigns of a partition share one queue. The gate keeps most losers out of it, so each record
    /// counts as a coupon.
    pub fn eta_ms(&self, record: Offset, coupons: u64, per_second: u64) -> u64 {
        (record + 1).saturating_sub(self.next_offset()).max(coupons) * 1_000 / per_second
    }

    /// Coupons of a campaign in the ledger. Do not call it with the state locked: it may wait for the issuer,
    /// which runs at a low priority, and the decider would wait too.
    pub fn issued(&self, campaign: &str) -> u64 {
        let refused = self.refusals().get(campaign).map_or(0, BTreeMap::len);
        self.issued_of(campaign).coupons.saturating_sub(refused as u64)
    }

    /// Whether a coupon waits, because the database has rejected its row. The state must not be locked.
    pub fn is_refused(&self, campaign: &str, rank: Rank) -> bool {
        self.refusals().get(campaign).is_some_and(|ranks| ranks.contains_key(&rank))
    }

    /// Number of coupons that wait, because the database has rejected their rows.
    pub fn refused_count(&self) -> u64 {
        self.refusals().values().map(|ranks| ranks.len() as u64).sum()
    }

    /// The first of these coupons, by campaign and rank.
    pub fn refused(&self, limit: usize) -> Vec<Waiting> {
        let refusals = self.refusals();
        let all = refusals.iter().flat_map(|(campaign, ranks)| {
            ranks.iter().map(|(rank, reason)| Waiting {
                campaign: campaign.clone(),
                rank: *rank,
                reason: reason.clone(),
            })
        });
        all.take(limit).collect()
    }

    /// The number of a campaign's coupons whose rows the database rejects, and the first of them.
    pub fn refused_of(&self, campaign: &str) -> Option<(u64, Waiting)> {
        let refusals = self.refusals();
        let (campaign, ranks) = refusals.get_key_value(campaign)?;
        let (rank, reason) = ranks.first_key_value()?;
        Some((
            ranks.len() as u64,
            Waiting { campaign: campaign.clone(), rank: *rank, reason: reason.clone() },
        ))
    }

    fn refusals(&self) -> MutexGuard<'_, Refusals> {
        self.refused.lock().expect("no panic while locked")
    }

    /// Sets the coupons that wait in the ledger.
    pub(crate) fn set_waiting(&self, waiting: Vec<Waiting>) {
        let mut refusals = Refusals::new();
        for Waiting { campaign, rank, reason } in waiting.into_iter().filter(|one| one.rank != Waiting::ALL) {
            refusals.entry(campaign).or_default().insert(rank, reason);
        }
        *self.refusals() = refusals;
    }

    /// Follows the waits that one transaction has begun or ended. Call it before the new offset is published.
    pub(crate) fn update_waiting(&self, changes: &[(Offset, Change)]) {
        for (_, change) in changes {
            match change {
                Change::Waits(Waiting { campaign, rank, reason }) if *rank != Waiting::ALL => {
                    self.refusals().entry(campaign.clone()).or_default().insert(*rank, reason.clone());
                }
                Change::WaitEnded { campaign, rank } => {
                    self.refusals().get_mut(campaign).and_then(|ranks| ranks.remove(rank));
                }
                _ => {}
            }
        }
    }

    /// When this process wrote the latest coupon of a campaign. `None` if another process did. As with
    /// [`Issuance::issued`], the state must not be locked.
    pub fn latest_issued_at(&self, campaign: &str) -> Option<Timestamp> {
        self.issued_of(campaign).latest_at
    }

    fn issued_of(&self, campaign: &str) -> Issued {
        self.by_campaign.lock().expect("no panic while locked").get(campaign).copied().unwrap_or_default()
    }

    /// Coupons per second that this partition writes at present, including waits for limits. `None` before
    /// the first one.
    pub fn rate(&self) -> Option<u64> {
        let (coupons, seconds) = *self.recent.lock().expect("no panic while locked");
        (coupons > 0.0).then(|| ((coupons / seconds.max(0.001)) as u64).max(1))
    }

    /// Forgets the measured rate, because a limit has changed.
    pub(crate) fn reset_rate(&self) {
        *self.recent.lock().expect("no panic while locked") = (0.0, 0.0);
    }

    /// Whether an issuer has found that the ledger follows the log.
    pub fn has_started(&self) -> bool {
        self.has_started.load(Ordering::Acquire)
    }

    /// Whether another issuer has taken over.
    pub fn is_fenced(&self) -> bool {
        self.fenced.load(Ordering::Acquire)
    }

    /// Whether no coupons reach the ledger, for whatever reason.
    pub fn is_stalled(&self) -> bool {
        self.task.failing_for().is_some_and(|duration| duration > STALL)
    }

    /// Waits until an issuer has started, and everything below `offset` is in the ledger.
    pub async fn reached(&self, offset: Offset) {
        loop {
            let mut moved = std::pin::pin!(self.moved.notified());
            moved.as_mut().enable();
            if self.has_started() && self.next_offset() >= offset {
                return;
            }
            moved.await;
        }
    }

    pub(crate) fn set_fenced(&self, fenced: bool) {
        self.fenced.store(fenced, Ordering::Release);
    }

    /// Sets what the ledger has. It has fewer coupons than before if it has lost some.
    pub(crate) fn start(&self, next: Offset, coupons: impl Iterator<Item = (CampaignId, u64)>) {
        let issued = coupons.map(|(id, coupons)| (id, Issued { coupons, latest_at: None }));
        *self.by_campaign.lock().expect("no panic while locked") = issued.collect();
        self.publish(next);
    }

    /// Records how many rows another process has written. This one knows of `decided` coupons.
    pub(crate) fn record_foreign_rows(&self, campaign: &CampaignId, rows: u64, decided: u64) {
        let refused = self.refusals().get(campaign.as_str()).map_or(0, BTreeMap::len);
        let mut issued = self.by_campaign.lock().expect("no panic while locked");
        let known = issued.entry(campaign.clone()).or_default();
        known.coupons = known.coupons.max(decided.min(rows + refused as u64));
    }

    /// Adds what one transaction has written. `campaigns` has an entry for each new coupon, also a rejected
    /// one.
    pub(crate) fn add(&self, next: Offset, campaigns: &[Arc<str>], coupons: u64, took: Duration) {
        {
            let written_at = Some(now());
            let mut issued = self.by_campaign.lock().expect("no panic while locked");
            for campaign in campaigns {
                let id = CampaignId::new(campaign).expect("decided campaigns have valid ids");
                let of_campaign = issued.entry(id).or_default();
                *of_campaign = Issued { coupons: of_campaign.coupons + 1, latest_at: written_at };
            }
        }
        {
            let mut recent = self.recent.lock().expect("no panic while locked");
            let seconds = took.as_secs_f64();
            let kept = (-seconds / RATE_SECONDS).exp();
            *recent = (recent.0 * kept + coupons as f64, recent.1 * kept + seconds);
        }
        self.publish(next);
    }

    pub(crate) fn publish(&self, next: Offset) {
        self.next.store(next, Ordering::Release);
        self.has_started.store(true, Ordering::Release);
        self.task.progress();
        self.moved.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_measured_rate_follows_a_change_within_seconds() {
        let issuance = Issuance::default();
        assert_eq!(issuance.rate(), None);
        let write = |coupons, seconds| {
            (0..seconds).for_each(|_| issuance.add(1, &[], coupons, Duration::from_secs(1)));
            issuance.rate().unwrap()
        };
        assert!((99..=100).contains(&write(100, 60)));
        assert!(write(1_000, 15) > 900);
        assert!(write(100, 30) < 110);
        issuance.reset_rate();
        assert_eq!(issuance.rate(), None);
    }
}
