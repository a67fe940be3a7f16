//! The one answer to "is this coupon used?" (docs/decisions/0046).
//!
//! The log has the response, unless the shop uses coupons in its own table. Then the row of each coupon that
//! the log knows as unused decides. Rows also tell which coupons the shop has marked as expired. A row that
//! cannot be read gives [`Usage::Unknown`].

use std::sync::Arc;

use dibs_decide::{Campaign, Status, Win};
use dibs_flow::rows::{Checkout, Coupon, Metered, Reading, TableComparison, Usage, current_row};
use tokio::time::timeout;

use super::{
    BATCH, Demand, WAIT,
    budget::Query,
    waiting::{Read, log_failure},
};
use crate::{RouteState, host::Unavailable, view::WinView};

/// Maximum number of coupons that are read outside the budget, because a customer can wait for them.
const LOOKUP_COUPONS: usize = 100;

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

    /// Returns one reading for each result of [`RouteState::coupon_to_read`]. It does not wait for the
    /// lookups of views.
    pub(crate) async fn try_read_uses(
        self: &Arc<RouteState>,
        coupons: &[Option<Coupon>],
        demand: Demand,
    ) -> Result<Vec<Reading>, Unavailable> {
        let asked = Vec::from_iter(coupons.iter().flatten().cloned());
        if (1..=LOOKUP_COUPONS).contains(&asked.len()) {
            let read_rows = self.row_reader();
            let readings = timeout(WAIT, read_rows(asked)).await.map_err(|_| timed_out())?;
            return Ok(self.align_readings(coupons, readings.inspect_err(log_failure)?));
        }

        let mut readings = Vec::new();
        for batch in asked.chunks(BATCH) {
            let comparison = self.compare_batch(batch.to_vec(), demand).await.inspect_err(log_failure)?;
            readings.extend(comparison.readings);
        }
        Ok(self.align_readings(coupons, readings))
    }

    /// Like [`RouteState::try_read_uses`] for a view, within [`WAIT`]. If the table cannot be read, the uses
    /// are unknown.
    pub(crate) async fn read_uses(self: &Arc<RouteState>, coupons: &[Option<Coupon>]) -> Vec<Reading> {
        let read = if (1..=LOOKUP_COUPONS).contains(&coupons.iter().flatten().count()) {
            let asked = coupons.iter().flatten().cloned().collect();
            let readings = self.table_reader.lookups.look_up(asked, self.row_reader()).await;
            readings.map(|readings| self.align_readings(coupons, readings))
        } else {
            timeout(WAIT, self.try_read_uses(coupons, Demand::Now)).await.unwrap_or_else(|_| Err(timed_out()))
        };
        read.unwrap_or_else(|_| unknown(coupons))
    }

    /// Returns one reading for each entry of `coupons`. An entry without a coupon gets the default one.
    fn align_readings(&self, coupons: &[Option<Coupon>], readings: Vec<Reading>) -> Vec<Reading> {
        let mut readings = readings.into_iter().map(|reading| self.beside_log(reading));
        coupons
            .iter()
            .map(|coupon| coupon.as_ref().and_then(|_| readings.next()).unwrap_or_default())
            .collect()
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

    /// Returns a function that reads the rows of coupons outside the budget. Its permit lasts as long as the
    /// query, even if the caller has stopped waiting.
    fn row_reader(&self) -> impl Fn(Vec<Coupon>) -> Read<Reading> + use<> {
        let permits = self.table_reader.urgent_reads.clone();
        let table = self.host.shop_table.clone();
        move |coupons| {
            let permits = permits.clone();
            let table = table.clone();
            Box::pin(async move {
                let permit = permits.acquire_owned().await;
                let read = tokio::spawn(async move {
                    let _permit = permit;
                    table.look_up_rows(coupons).await
                });
                read.await.map_err(Unavailable::new)?
            })
        }
    }

    /// Compares at most [`BATCH`] coupons with their rows.
    pub(super) async fn compare_batch(
        &self,
        coupons: Vec<Coupon>,
        demand: Demand,
    ) -> Result<TableComparison, Unavailable> {
        if coupons.is_empty() {
            return Ok(TableComparison::default());
        }
        let table = self.host.shop_table.clone();
        self.read_within_budget(Query::Coupons, demand, async move { table.read_rows(coupons).await }).await
    }

    pub(super) async fn read_within_budget<T: Send + 'static>(
        &self,
        query: Query,
        demand: Demand,
        read: impl Future<Output = Metered<T>> + Send + 'static,
    ) -> Result<T, Unavailable> {
        let urgent_reads = self.table_reader.urgent_reads.clone();
        let flow = self.flow.clone();
        let read = async move {
            if demand == Demand::Now {
                let _permit = urgent_reads.acquire().await;
                read.await
            } else {
                // The issuers have the same quarter of the time.
                flow.throttle_read(read).await
            }
        };
        self.table_reader.budget.spend(query, demand, self.flow.share_of_database(), read).await
    }

    /// What a row adds to the log. If coupons are used through Dibs, its status can lag behind a redemption,
    /// so only an expiry counts.
    pub(super) fn beside_log(&self, reading: Reading) -> Reading {
        let has_uses = self.host.coupon_table.as_ref().is_some_and(|table| table.checkout == Checkout::Shop);
        if has_uses || reading.usage == Usage::Expired {
            reading
        } else {
            Reading { usage: Usage::Unused, used_at: None, ..reading }
        }
    }
}

/// Logs a read that has taken too long.
fn timed_out() -> Unavailable {
    let error = Unavailable::after(WAIT);
    tracing::debug!(%error, "the coupon table cannot be read, so uses are unknown");
    error
}

/// The readings of coupons whose table cannot be read.
pub(crate) fn unknown(coupons: &[Option<Coupon>]) -> Vec<Reading> {
    coupons
        .iter()
        .map(|coupon| if coupon.is_some() { Reading::UNKNOWN } else { Reading::default() })
        .collect()
}
