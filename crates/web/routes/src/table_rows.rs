//! Counts the shop's table for the status, the results, a recall and the audit (docs/decisions/0060).
//!
//! A count has two steps: a scan looks up the row of each coupon, and one query counts the other rows. Each
//! step has its own budget, and none begins in a rush. A request that gets no new count shows the previous
//! one with its time.

mod budget;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use dibs_api::{Time, table_rows::TableRows};
use dibs_flow::{
    now,
    rows::{CampaignKeys, CouponRows, OwnRows, row_with_details},
};
use dibs_model::{Rank, Timestamp};
use tokio::time::{Instant, timeout};

use self::budget::Budget;
use crate::{RouteState, earlier_rows::WAIT, host::Unavailable, usage::BATCH};

/// Campaigns whose keys are read while the decider waits.
const KEYS_AT_ONCE: usize = 1_000;

/// The budgets of the counts, and their latest results.
#[derive(Default)]
pub(crate) struct RowCounts {
    scans: Budget,
    queries: Budget,
    rebuilds: Budget,
    latest: Mutex<Latest>,
}

/// The latest counts, by campaign.
#[derive(Default)]
struct Latest {
    own: HashMap<Arc<str>, (CouponRows, Start)>,
    others: HashMap<Arc<str>, (u64, Start)>,
    undecided: BTreeMap<Arc<str>, u64>,
}

/// When a count began.
#[derive(Clone, Copy)]
struct Start(Instant, Timestamp);

impl Start {
    fn now() -> Start {
        Start(Instant::now(), now())
    }

    /// Its time, if that was before a request.
    fn if_before(self, asked: Instant) -> Option<Time> {
        (self.0 < asked).then_some(Time(self.1))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    OwnRows,
    AllRows,
}

impl RowCounts {
    fn latest(&self) -> MutexGuard<'_, Latest> {
        self.latest.lock().expect("no panic while locked")
    }
}

impl RouteState {
    /// Counts the rows of these campaigns, and leaves out those whose coupons go into no table.
    pub(crate) async fn count_rows(self: &Arc<RouteState>, mut ids: Vec<Arc<str>>) -> Vec<TableRows> {
        ids.retain(|id| self.has_rows_in_table(id));
        let asked = Instant::now();
        let outcome = self.refresh_counts(ids.clone(), Extent::AllRows).await;

        let latest = self.row_counts.latest();
        ids.iter().map(|id| latest.show(id, asked, &outcome)).collect()
    }

    /// Like [`RouteState::count_rows`], without reading the table.
    pub(crate) fn latest_rows(&self, id: &str) -> TableRows {
        self.row_counts.latest().show(id, Instant::now(), &Ok(()))
    }

    /// Like [`RouteState::count_undecided`], without reading the table.
    pub(crate) fn latest_undecided(&self, id: &str) -> Option<u64> {
        self.row_counts.latest().undecided.get(id).copied()
    }

    /// Adds the other rows to the counts of an audit, which has found `own`.
    pub(crate) async fn add_other_rows(
        self: &Arc<RouteState>,
        own: OwnRows,
        all: &mut [TableRows],
        wait: Duration,
    ) {
        let asked = Instant::now();
        let ids = Vec::from_iter(own.campaigns().keys().cloned());
        let outcome = self.refresh_other_rows(own, ids, wait).await;

        let latest = self.row_counts.latest();
        for shown in all {
            latest.add_other_rows(shown, asked, &outcome);
        }
    }

    /// Counts the rows that have the keys of a campaign without wins. `None` if that takes longer than
    /// `wait`.
    pub(crate) async fn count_earlier_rows(
        &self,
        id: &str,
        keys: CampaignKeys,
        wait: Duration,
    ) -> Option<u64> {
        self.check_for_rush().ok()?;
        let mut own = OwnRows::default();
        own.add_campaign(id, Some(keys));

        // The keys are those of a plan, so the result is not stored for the campaign.
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let query = self.query_other_rows(own);
        let count = async move {
            drop(sender.send(query.await?));
            Ok(())
        };
        self.row_counts.queries.run(wait, count).await.ok()?;
        receiver.await.ok()?.remove(id)
    }

    /// Counts the coupons that a recall cannot cancel, and returns the latest such count.
    pub(crate) async fn count_unreachable(self: &Arc<RouteState>, id: &str) -> Option<u64> {
        if self.has_rows_in_table(id)
            && let Err(why) = self.refresh_counts(vec![id.into()], Extent::OwnRows).await
        {
            tracing::debug!(campaign = id, %why, "the rows that a recall cannot find are not counted");
        }
        self.latest_unreachable(id)
    }

    /// Like [`RouteState::count_unreachable`], without reading the table.
    pub(crate) fn latest_unreachable(&self, id: &str) -> Option<u64> {
        // Without a state in the table, a recall needs no row.
        if !self.host.coupon_table.as_ref()?.has_state() {
            return None;
        }
        let (rows, _) = *self.row_counts.latest().own.get(id)?;
        Some(rows.unreachable + rows.revived)
    }

    /// The latest count of the coupons that are not cancelled, and whose rows are usable.
    pub(crate) fn latest_usable(&self, id: &str) -> Option<u64> {
        self.host.coupon_table.as_ref().filter(|table| table.has_state())?;
        Some(self.row_counts.latest().own.get(id)?.0.usable)
    }

    /// Counts the rows that a rebuild has not found and about which nobody has decided, by campaign. Returns
    /// the latest such count, and why it is old.
    pub(crate) async fn count_undecided(
        self: &Arc<RouteState>,
    ) -> (BTreeMap<Arc<str>, u64>, Option<Unavailable>) {
        let app = self.clone();
        let count = async move {
            let undecided = app.host.shop_table.count_undecided_rows(None).await?;
            app.row_counts.latest().undecided = undecided;
            Ok(())
        };
        let outcome = async {
            self.check_for_rush()?;
            self.row_counts.rebuilds.run(WAIT, count).await
        };
        let why_old = outcome.await.err();
        (self.row_counts.latest().undecided.clone(), why_old)
    }

    /// Counts the undecided rows of one campaign again, so that a decision ends their finding at once.
    pub(crate) async fn refresh_undecided(&self, id: &str) {
        // After an error, the next count of all campaigns corrects it.
        if let Ok(undecided) = self.host.shop_table.count_undecided_rows(Some(id)).await {
            let mut latest = self.row_counts.latest();
            latest.undecided.remove(id);
            latest.undecided.extend(undecided);
        }
    }

    fn has_rows_in_table(&self, id: &str) -> bool {
        let Some(table) = &self.host.coupon_table else { return false };
        let state = self.flow.partition(id).state();
        state
            .campaign(id)
            .is_some_and(|campaign| !campaign.spec().draft && !table.lacks_data(&campaign.spec().data))
    }

    fn check_for_rush(&self) -> Result<(), Unavailable> {
        if self.is_in_rush() {
            Err(Unavailable::new("the table is not counted during a rush"))
        } else {
            Ok(())
        }
    }

    async fn refresh_counts(
        self: &Arc<RouteState>,
        ids: Vec<Arc<str>>,
        extent: Extent,
    ) -> Result<(), Unavailable> {
        if ids.is_empty() {
            return Ok(());
        }
        self.check_for_rush()?;

        let app = self.clone();
        let count = async move {
            tokio::select! {
                outcome = app.scan_and_query(ids, extent) => outcome,
                () = app.stopping() => Err(Unavailable::new("the server stops")),
            }
        };
        self.row_counts.scans.run(WAIT, count).await
    }

    async fn scan_and_query(
        self: &Arc<RouteState>,
        ids: Vec<Arc<str>>,
        extent: Extent,
    ) -> Result<(), Unavailable> {
        let mut own = OwnRows::default();
        for id in &ids {
            let start = Start::now();
            self.scan_own_rows(id, &mut own).await?;
            self.row_counts.latest().own.insert(id.clone(), (own.campaigns()[id], start));
        }
        if extent == Extent::OwnRows {
            return Ok(());
        }

        // The rows of a campaign with the same policy are not other rows, however old it is.
        let asked = BTreeSet::from_iter(ids.iter().cloned());
        let keys = Vec::from_iter(ids.iter().filter_map(|id| self.keys_of(id)));
        if let Some(keys) = keys.into_iter().reduce(CampaignKeys::union) {
            for id in self.scan(move |app| app.find_campaigns_with(&keys)).await {
                if !asked.contains(&id) {
                    self.scan_own_rows(&id, &mut own).await?;
                }
            }
        }
        self.refresh_other_rows(own, ids, WAIT).await
    }

    fn keys_of(&self, id: &str) -> Option<CampaignKeys> {
        let state = self.flow.partition(id).state();
        self.host.coupon_table.as_ref()?.key.of_campaign(id, state.campaign(id)?.spec())
    }

    /// The campaigns that have coupons, and whose rows can have one of these keys.
    fn find_campaigns_with(&self, keys: &CampaignKeys) -> Vec<Arc<str>> {
        let Some(table) = &self.host.coupon_table else { return Vec::new() };
        let mut ids = Vec::new();
        for partition in self.flow.partitions() {
            let count = partition.state().campaigns().len();
            for from in (0..count).step_by(KEYS_AT_ONCE) {
                let state = partition.state();
                for listing in state.campaigns()[from..].iter().take(KEYS_AT_ONCE) {
                    let id = listing.id().as_str();
                    let shares_keys =
                        || table.key.of_campaign(id, listing.spec()).is_some_and(|own| own.overlaps(keys));
                    if listing.summary().coupons > 0 && shares_keys() {
                        ids.push(id.into());
                    }
                }
            }
        }
        ids
    }

    /// Looks up the row of each coupon of a campaign that the ledger has, and adds the results to `own`.
    async fn scan_own_rows(self: &Arc<RouteState>, id: &str, own: &mut OwnRows) -> Result<(), Unavailable> {
        own.add_campaign(id, self.keys_of(id));
        let partition = self.flow.partition(id);
        let ledger_end = partition.issuance.next_offset();

        let mut after: Rank = 0;
        loop {
            self.check_for_rush()?;
            // The decider waits while the state is locked, so the lock ends before the table is read.
            let (mut coupons, log_end) = {
                let state = partition.state();
                let Some(campaign) = state.campaign(id) else { return Ok(()) };
                let wins = Vec::from_iter(campaign.wins_after(after).take(BATCH));
                let Some(last) = wins.last() else { return Ok(()) };
                after = last.rank;

                let written = wins.iter().filter(|win| win.decided < ledger_end);
                let rows = written.filter_map(|win| {
                    row_with_details(campaign, win.rank, partition.number, self.flow.codes())
                });
                (Vec::from_iter(rows), state.next_offset())
            };
            coupons.retain(|coupon| !partition.issuance.is_refused(id, coupon.rank));

            let is_throttled = true;
            let mut found = self.compare_rows(coupons.clone(), is_throttled).await?.own_rows;
            // A row looks revived until the issuer has written its cancellation.
            if ledger_end < log_end && found.campaigns().values().any(|rows| rows.revived > 0) {
                let written = timeout(WAIT, partition.issuance.reached(log_end)).await;
                written.map_err(|_| Unavailable::new("the ledger is behind the log"))?;
                found = self.compare_rows(coupons, is_throttled).await?.own_rows;
            }
            own.merge(found);
        }
    }

    /// Counts the other rows, and stores those of the campaigns `ids`.
    async fn refresh_other_rows(
        self: &Arc<RouteState>,
        own: OwnRows,
        ids: Vec<Arc<str>>,
        wait: Duration,
    ) -> Result<(), Unavailable> {
        if !own.has_keys() {
            return Ok(());
        }
        self.check_for_rush()?;

        let app = self.clone();
        let count = async move {
            let start = Start::now();
            let others = app.query_other_rows(own).await?;
            let counted = ids.into_iter().filter_map(|id| Some((id.clone(), (*others.get(&id)?, start))));
            app.row_counts.latest().others.extend(counted);
            Ok(())
        };
        self.row_counts.queries.run(wait, count).await
    }

    fn query_other_rows(
        &self,
        own: OwnRows,
    ) -> impl Future<Output = Result<BTreeMap<Arc<str>, u64>, Unavailable>> + use<> {
        let connection = self.table_reads.reserve_connection();
        let table = self.host.shop_table.clone();
        async move {
            let _connection = connection.await;
            table.count_other_rows(own).await
        }
    }
}

impl Latest {
    fn show(&self, id: &str, asked: Instant, outcome: &Result<(), Unavailable>) -> TableRows {
        let mut shown = match self.own.get(id) {
            Some((rows, start)) => {
                TableRows { counted_at: start.if_before(asked), ..dibs_audit::show_rows(id, *rows) }
            }
            None => TableRows { campaign: id.to_owned(), ..TableRows::default() },
        };
        self.add_other_rows(&mut shown, asked, outcome);
        shown
    }

    /// Adds the latest count of a campaign's other rows. `outcome` is that of the count which was `asked`
    /// for.
    fn add_other_rows(&self, shown: &mut TableRows, asked: Instant, outcome: &Result<(), Unavailable>) {
        if let Some((others, start)) = self.others.get(&*shown.campaign) {
            shown.other_rows = Some(*others);
            shown.counted_at = start.if_before(asked).into_iter().chain(shown.counted_at).min();
        }
        shown.not_counted = outcome.as_ref().err().map(Unavailable::to_string);
    }
}
