//! The uses of all coupons of a campaign, for reports and for the checks of writes.

use std::{sync::Arc, time::Duration};

use dibs_api::Time;
use dibs_decide::{Status, Win};
use dibs_flow::rows::{Checkout, Reading};
use dibs_model::CampaignSpec;
use tokio::time::{Instant, timeout};

use super::{
    Demand, WAIT,
    scan::{KeptReadings, Readings, UseCount},
};
use crate::RouteState;

/// The uses of all coupons of a campaign.
#[derive(Clone)]
pub(crate) enum Uses {
    /// The log has them.
    InLog,
    /// The shop's table has them. `asked` is the time of the request.
    InTable { readings: Arc<Readings>, asked: Instant },
    /// The shop's table has them, and has not been read.
    Unknown,
}

impl Uses {
    fn latest(kept: &KeptReadings, asked: Instant) -> Uses {
        let readings = kept.lock().expect("no panic while locked").clone();
        readings.map_or(Uses::Unknown, |readings| Uses::InTable { readings, asked })
    }

    /// What the table adds to the log's state of a win.
    pub(crate) fn of(&self, win: &Win<'_>) -> Reading {
        match self {
            _ if win.status != Status::Won => Reading::default(),
            Uses::InLog => Reading::default(),
            // A later win was unused at the time of the scan.
            Uses::InTable { readings, .. } => {
                readings.by_win.get(win.ordinal as usize - 1).copied().unwrap_or_default()
            }
            Uses::Unknown => Reading::UNKNOWN,
        }
    }

    pub(crate) fn read_at(&self) -> Option<Time> {
        match self {
            Uses::InTable { readings, .. } => Some(Time(readings.start.1)),
            Uses::InLog | Uses::Unknown => None,
        }
    }

    /// The same, if that was before the request.
    pub(crate) fn read_earlier_at(&self) -> Option<Time> {
        match self {
            Uses::InTable { readings, asked } => readings.start.if_before(*asked),
            Uses::InLog | Uses::Unknown => None,
        }
    }
}

impl RouteState {
    /// The uses for a report. A scan that outlasts [`WAIT`] goes on for later requests, and this one gets the
    /// previous scan.
    pub(crate) async fn uses_of(self: &Arc<RouteState>, id: &str) -> Uses {
        self.report_uses(id).1.await
    }

    /// Begins [`RouteState::uses_of`]. A count that was asked for at the returned time shares its scan.
    pub(super) fn report_uses(self: &Arc<RouteState>, id: &str) -> (Instant, impl Future<Output = Uses>) {
        let kept = self.reads_rows(id).then(|| self.table_reader.scans.keep_readings(id));
        let asked = Instant::now();

        let (app, id) = (self.clone(), id.to_owned());
        let uses = async move {
            let Some(kept) = kept else { return Uses::InLog };
            let scan = tokio::spawn(async move { app.share_scan(&id, Demand::Report, asked).await });
            if timeout(WAIT, scan).await.is_err() {
                tracing::debug!("the scan of the coupon table is late, so uses are old or unknown");
            }
            Uses::latest(&kept, asked)
        };
        (asked, uses)
    }

    /// The uses for a write, from a scan of its own. They are unknown if that fails, or outlasts `wait`.
    pub(crate) async fn present_uses_of(self: &Arc<RouteState>, id: &str, wait: Duration) -> Uses {
        if !self.reads_rows(id) {
            return Uses::InLog;
        }

        let kept = self.table_reader.scans.keep_readings(id);
        let asked = Instant::now();
        match timeout(wait, self.scan_campaign(id, Demand::Now)).await {
            Ok(Ok(())) => Uses::latest(&kept, asked),
            _ => Uses::Unknown,
        }
    }

    /// The uses that the latest scan of a campaign has found.
    pub(crate) fn latest_uses(&self, id: &str) -> Option<UseCount> {
        Some(self.table_reader.scans.latest(id)?.uses)
    }

    /// The uses as far as they are known without reading the shop's table.
    pub(crate) fn uses_in_log(&self, spec: &CampaignSpec) -> Uses {
        if self.host.checkout_of(spec) == Checkout::Dibs { Uses::InLog } else { Uses::Unknown }
    }

    pub(super) fn reads_rows(&self, id: &str) -> bool {
        let state = self.flow.partition(id).state();
        state.campaign(id).is_some_and(|campaign| self.host.reads_rows_of(campaign.spec()))
    }
}
