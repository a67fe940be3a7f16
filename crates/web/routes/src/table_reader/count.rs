//! Counts the shop's table for the status, the results, the audit and the checks of writes.
//!
//! Scans count the rows of Dibs' coupons. One query then counts all rows with the keys of their campaigns.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use dibs_api::table_rows::TableRows;
use dibs_flow::rows::{CampaignKeys, CouponRows, KeyRows, OwnRows};
use tokio::time::{Instant, timeout};

use super::{
    Demand, IN_RUSH, Uses, WAIT,
    budget::{Query, SEARCH_LIMIT},
    scan::{Scan, Start},
    shared::SharedWork,
};
use crate::{RouteState, host::Unavailable};

/// How long an audit or a survey waits for a count.
const LONG_WAIT: Duration = Duration::from_secs(10);
/// Campaigns whose keys are read while the decider waits.
const KEYS_AT_ONCE: usize = 1_000;

/// Why a count is old or unknown.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum NotCounted {
    /// A later request gets it.
    #[error("{0}")]
    Postponed(String),
    /// It has failed, or pauses because it was slow.
    #[error(transparent)]
    Failed(#[from] Unavailable),
}

/// The counts that run, and their latest results.
#[derive(Default)]
pub(super) struct Counts {
    keys_work: SharedWork,
    undecided_work: SharedWork,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The scans whose campaigns the next query counts.
    wanted: BTreeMap<Arc<str>, Arc<Scan>>,
    /// The scans of the campaigns that share keys with them.
    sharing: BTreeMap<Arc<str>, Arc<Scan>>,
    latest: HashMap<Arc<str>, KeyCount>,
    undecided: BTreeMap<Arc<str>, u64>,
    /// The statement that creates the index which the table lacks.
    missing_index: Option<String>,
}

struct KeyCount {
    start: Start,
    keys: CampaignKeys,
    rows: KeyRows,
}

impl RouteState {
    /// Counts the rows of these campaigns, and leaves out those whose coupons go into no table.
    pub(crate) async fn count_rows(
        self: &Arc<RouteState>,
        ids: Vec<Arc<str>>,
        demand: Demand,
    ) -> (Vec<TableRows>, Result<(), NotCounted>) {
        self.count_rows_since(Instant::now(), ids, demand, LONG_WAIT).await
    }

    /// The uses and the count of one campaign, from the same scan.
    pub(crate) async fn report_on(self: &Arc<RouteState>, id: &str) -> (Uses, Option<TableRows>) {
        let (asked, uses) = self.report_uses(id);
        let (uses, (mut rows, _)) =
            tokio::join!(uses, self.count_rows_since(asked, vec![id.into()], Demand::Report, WAIT));
        (uses, rows.pop())
    }

    /// The latest count of a campaign, without reading the table.
    pub(crate) fn latest_rows(&self, id: &str) -> TableRows {
        self.show_rows(id, Instant::now(), &Ok(()))
    }

    /// The latest number of all rows with these keys of a campaign.
    pub(crate) fn latest_rows_with(&self, id: &str, keys: &CampaignKeys) -> Option<u64> {
        self.count_state().latest.get(id).filter(|count| count.keys == *keys).map(|count| count.rows.all)
    }

    /// The latest number of coupons that a recall cannot cancel.
    pub(crate) fn latest_unreachable(&self, id: &str) -> Option<u64> {
        self.latest_for_recall(id).map(|(rows, _)| rows.unreachable + rows.revived)
    }

    /// The latest number of coupons that a recall has left valid, and whose rows are usable.
    pub(crate) fn latest_usable_after_recall(&self, id: &str) -> Option<u64> {
        self.latest_for_recall(id).filter(|(_, scan)| scan.is_after_recall).map(|(rows, _)| rows.usable)
    }

    /// The latest number of rows that a rebuild has not found, and about which nobody has decided.
    pub(crate) fn latest_undecided(&self, id: &str) -> Option<u64> {
        self.count_state().undecided.get(id).copied()
    }

    /// The present uses of a campaign, and the number of coupons that a recall cannot cancel.
    pub(crate) async fn read_for_recall(self: &Arc<RouteState>, id: &str) -> (Uses, Option<u64>) {
        let asked = Instant::now();
        let uses = self.present_uses_of(id, WAIT).await;
        if !self.reads_rows(id) {
            self.scan_now(id).await;
        }
        let is_present = self.table_reader.scans.latest(id).is_some_and(|scan| scan.start.0 >= asked);
        (uses, self.latest_unreachable(id).filter(|_| is_present))
    }

    /// Counts the rows that have the keys which a write gives a campaign without wins.
    pub(crate) async fn search_rows(
        self: &Arc<RouteState>,
        id: &str,
        keys: CampaignKeys,
        wait: Duration,
    ) -> Result<u64, Unavailable> {
        let mut own = OwnRows::default();
        own.add_campaign(id, Some(keys));
        let counted = timeout(wait, self.query_keys(own, Query::Search, Demand::Now)).await;
        let counts = counted.map_err(|_| self.advise(&Unavailable::after(wait)))??;
        Ok(counts.get(id).map_or(0, |rows| rows.all))
    }

    /// Adds the other rows to the counts of an audit, which has found `own`.
    pub(crate) async fn add_other_rows(self: &Arc<RouteState>, own: OwnRows, all: &mut [TableRows]) {
        let asked = Instant::now();
        let app = self.clone();
        let ids = Vec::from_iter(own.campaigns().keys().cloned());
        let count = async move { app.count_keys(own, ids, Query::CountAll, Demand::Report).await };
        let outcome =
            if all.is_empty() { Ok(()) } else { self.wait_for(Demand::Report, LONG_WAIT, count).await };
        for shown in all {
            self.show_other_rows(shown, asked, &outcome);
        }
    }

    /// Counts the undecided rows of all campaigns. Returns the latest such count, and why it is old.
    pub(crate) async fn count_undecided(
        self: &Arc<RouteState>,
        demand: Demand,
    ) -> (BTreeMap<Arc<str>, u64>, Option<NotCounted>) {
        let asked = Instant::now();
        let app = self.clone();
        let count = async move {
            let table = app.host.shop_table.clone();
            let work = async {
                let read = async move { table.count_undecided_rows(None).await };
                let undecided = app.read_within_budget(Query::Undecided, demand, read).await?;
                app.count_state().undecided = undecided;
                Ok(())
            };
            app.table_reader.counts.undecided_work.run(asked, work).await
        };
        let why_old = self.wait_for(demand, LONG_WAIT, count).await.err();
        (self.count_state().undecided.clone(), why_old)
    }

    /// Reads a campaign again after a repair, so that its findings end at once. After an error, the next
    /// count corrects them.
    pub(crate) async fn refresh_after_repair(self: &Arc<RouteState>, id: &str) {
        self.table_reader.note_repair();
        if let Ok(undecided) = self.host.shop_table.count_undecided_rows(Some(id)).await.result {
            let mut counts = self.count_state();
            counts.undecided.remove(id);
            counts.undecided.extend(undecided);
        }
        self.scan_now(id).await;
    }

    async fn scan_now(self: &Arc<RouteState>, id: &str) {
        if self.has_rows_in_table(id)
            && !matches!(timeout(WAIT, self.scan_campaign(id, Demand::Now)).await, Ok(Ok(())))
        {
            tracing::debug!(campaign = id, "the rows of the campaign are not counted");
        }
    }

    fn count_state(&self) -> MutexGuard<'_, State> {
        self.table_reader.counts.state.lock().expect("no panic while locked")
    }

    fn latest_for_recall(&self, id: &str) -> Option<(CouponRows, Arc<Scan>)> {
        // Without a state in the table, a recall needs no row.
        self.host.coupon_table.as_ref().filter(|table| table.has_state())?;
        let scan = self.table_reader.scans.latest(id)?;
        Some((scan.rows.campaigns()[id], scan))
    }

    fn has_rows_in_table(&self, id: &str) -> bool {
        let Some(table) = &self.host.coupon_table else { return false };
        let state = self.flow.partition(id).state();
        state
            .campaign(id)
            .is_some_and(|campaign| !campaign.spec().draft && !table.lacks_data(&campaign.spec().data))
    }

    async fn count_rows_since(
        self: &Arc<RouteState>,
        asked: Instant,
        mut ids: Vec<Arc<str>>,
        demand: Demand,
        wait: Duration,
    ) -> (Vec<TableRows>, Result<(), NotCounted>) {
        ids.retain(|id| self.has_rows_in_table(id));
        if ids.is_empty() {
            return (Vec::new(), Ok(()));
        }

        let (app, counted) = (self.clone(), ids.clone());
        let count = async move { app.scan_and_count(&counted, demand, asked).await };
        let outcome = self.wait_for(demand, wait, count).await;
        (ids.iter().map(|id| self.show_rows(id, asked, &outcome)).collect(), outcome)
    }

    /// Starts a count that stores its own result, unless it must be postponed. It goes on for later requests
    /// after `wait`.
    async fn wait_for(
        self: &Arc<RouteState>,
        demand: Demand,
        wait: Duration,
        count: impl Future<Output = Result<(), Unavailable>> + Send + 'static,
    ) -> Result<(), NotCounted> {
        let budget = &self.table_reader.budget;
        if self.is_in_rush() {
            return Err(NotCounted::Postponed(IN_RUSH.to_owned()));
        }
        if demand == Demand::Latest {
            return Err(NotCounted::Postponed("this request has not asked for a count".to_owned()));
        }
        if demand == Demand::Scrape
            && let Some(end) = budget.rests_until()
        {
            budget.check_pause(Query::Count).map_err(|why| self.advise(&why))?;
            return Err(NotCounted::Postponed(format!("the next count is at {end}")));
        }

        let app = self.clone();
        let task = tokio::spawn(async move {
            tokio::select! {
                outcome = count => outcome,
                () = app.stopping() => Err(Unavailable::new("the server stops")),
            }
        });
        let finished = timeout(wait, task).await;
        let still_running = |_| self.advise(&Unavailable::new("the count is still running")).to_string();
        let finished = finished.map_err(still_running).map_err(NotCounted::Postponed)?;
        Ok(finished.map_err(Unavailable::new)??)
    }

    async fn scan_and_count(
        self: &Arc<RouteState>,
        ids: &[Arc<str>],
        demand: Demand,
        asked: Instant,
    ) -> Result<(), Unavailable> {
        let mut wanted = self.share_scans(ids.iter().cloned(), demand, asked).await?;
        let keys = ids.iter().filter_map(|id| self.keys_of(id)).reduce(CampaignKeys::union);
        let Some(keys) = keys else { return Ok(()) };

        // The rows of a campaign with the same policy are not other rows, however old it is.
        let mut sharing = self.scan(move |app| app.find_campaigns_with(&keys)).await;
        sharing.retain(|id| !wanted.contains_key(id));
        let mut sharing = self.share_scans(sharing, demand, asked).await?;

        {
            let mut counts = self.count_state();
            counts.wanted.append(&mut wanted);
            counts.sharing.append(&mut sharing);
        }
        self.table_reader.counts.keys_work.run(Instant::now(), self.count_wanted(demand)).await
    }

    async fn share_scans(
        self: &Arc<RouteState>,
        ids: impl IntoIterator<Item = Arc<str>>,
        demand: Demand,
        asked: Instant,
    ) -> Result<BTreeMap<Arc<str>, Arc<Scan>>, Unavailable> {
        let mut scans = BTreeMap::new();
        for id in ids {
            let since = self.wait_for_issuer(&id, asked).await?;
            self.share_scan(&id, demand, since).await?;
            scans.extend(self.table_reader.scans.latest(&id).map(|scan| (id, scan)));
        }
        Ok(scans)
    }

    /// Returns the earliest start of a scan that may answer a request. Until the issuer has read the ledger's
    /// position, a scan takes no coupon for written, and all their rows would count as other rows.
    async fn wait_for_issuer(&self, id: &str, asked: Instant) -> Result<Instant, Unavailable> {
        let partition = self.flow.partition(id);
        let has_wins = partition.state().campaign(id).is_some_and(|campaign| campaign.ranks() > 0);
        if !has_wins || partition.issuance.has_started() {
            return Ok(asked);
        }

        let started = timeout(LONG_WAIT, partition.issuance.reached(0)).await;
        started.map_err(|_| Unavailable::new("the issuer has not read the ledger yet"))?;
        Ok(Instant::now())
    }

    /// Counts the campaigns of all requests that wait, unless a query has followed their scans already.
    async fn count_wanted(self: &Arc<RouteState>, demand: Demand) -> Result<(), Unavailable> {
        let (wanted, mut scans) = {
            let mut counts = self.count_state();
            let (wanted, sharing) = (std::mem::take(&mut counts.wanted), std::mem::take(&mut counts.sharing));
            let is_counted = |(id, scan): (&Arc<str>, &Arc<Scan>)| {
                counts.latest.get(id).is_some_and(|count| count.start.0 >= scan.start.0)
            };
            if wanted.iter().all(is_counted) {
                return Ok(());
            }
            (wanted, sharing)
        };

        let ids = Vec::from_iter(wanted.keys().cloned());
        scans.extend(wanted);
        let mut own = OwnRows::default();
        for scan in scans.values() {
            own.merge(scan.rows.clone());
        }
        self.count_keys(own, ids, Query::Count, demand).await
    }

    /// The campaigns that have coupons, and whose rows can have one of these keys.
    fn find_campaigns_with(&self, keys: &CampaignKeys) -> BTreeSet<Arc<str>> {
        let mut ids = BTreeSet::new();
        let Some(table) = &self.host.coupon_table else { return ids };
        for partition in self.flow.partitions() {
            let count = partition.state().campaigns().len();
            for from in (0..count).step_by(KEYS_AT_ONCE) {
                let state = partition.state();
                for listing in state.campaigns()[from..].iter().take(KEYS_AT_ONCE) {
                    let id = listing.id().as_str();
                    let shares_keys =
                        || table.key.of_campaign(id, listing.spec()).is_some_and(|own| own.overlaps(keys));
                    if listing.summary().coupons > 0 && shares_keys() {
                        ids.insert(id.into());
                    }
                }
            }
        }
        ids
    }

    /// Counts the rows with the keys of `own`, and stores those of the campaigns `ids`.
    async fn count_keys(
        self: &Arc<RouteState>,
        own: OwnRows,
        ids: Vec<Arc<str>>,
        query: Query,
        demand: Demand,
    ) -> Result<(), Unavailable> {
        let start = Start::now();
        let keys = Vec::from_iter(ids.into_iter().filter_map(|id| Some((own.keys_of(&id)?.clone(), id))));
        if keys.is_empty() {
            return Ok(());
        }

        let counted = self.query_keys(own, query, demand).await?;
        let mut counts = self.count_state();
        for (keys, id) in keys {
            if let Some(&rows) = counted.get(&id) {
                counts.latest.insert(id, KeyCount { start, keys, rows });
            }
        }
        Ok(())
    }

    /// The one query that can read the whole table.
    async fn query_keys(
        self: &Arc<RouteState>,
        own: OwnRows,
        query: Query,
        demand: Demand,
    ) -> Result<BTreeMap<Arc<str>, KeyRows>, Unavailable> {
        let table = self.host.shop_table.clone();
        let limit = (query == Query::Search).then_some(SEARCH_LIMIT);
        let read = async move { table.count_key_rows(own, limit).await };
        let count = self.read_within_budget(query, demand, read);

        // A new index ends the pause of the count, so the count waits for that news. Otherwise the indexes
        // only explain a failure.
        let has_lacked_index = self.count_state().missing_index.is_some();
        let counted = if has_lacked_index {
            self.check_index().await?;
            count.await
        } else {
            tokio::join!(self.check_index(), count).1
        };
        counted.map_err(|why| self.advise(&why))
    }

    /// Notes whether the table has the index for a count.
    async fn check_index(&self) -> Result<(), Unavailable> {
        let missing_index = self.host.shop_table.find_missing_index().await?;
        let has_index = missing_index.is_none();
        let has_lacked_index =
            std::mem::replace(&mut self.count_state().missing_index, missing_index).is_some();
        if has_index && has_lacked_index {
            self.table_reader.budget.reset();
        }
        Ok(())
    }

    /// Names the index that would make a count fast, if the table lacks it.
    fn advise(&self, why: &Unavailable) -> Unavailable {
        match &self.count_state().missing_index {
            Some(create) => Unavailable::new(format!(
                "{why}. Without an index, the query reads the whole table. Create one with `{create}`"
            )),
            None => why.clone(),
        }
    }

    fn show_rows(&self, id: &str, asked: Instant, outcome: &Result<(), NotCounted>) -> TableRows {
        let mut shown = match self.table_reader.scans.latest(id) {
            Some(scan) => TableRows {
                counted_at: scan.start.if_before(asked),
                ..dibs_audit::show_rows(id, scan.rows.campaigns()[id])
            },
            None => TableRows { campaign: id.to_owned(), ..TableRows::default() },
        };
        self.show_other_rows(&mut shown, asked, outcome);
        shown
    }

    /// Adds the latest count of a campaign's other rows. `outcome` is that of the count which was `asked`
    /// for.
    fn show_other_rows(&self, shown: &mut TableRows, asked: Instant, outcome: &Result<(), NotCounted>) {
        if let Some(count) = self.count_state().latest.get(&*shown.campaign) {
            shown.other_rows = Some(count.rows.others);
            shown.counted_at = count.start.if_before(asked).into_iter().chain(shown.counted_at).min();
        }
        shown.not_counted = outcome.as_ref().err().map(NotCounted::to_string);
    }
}
