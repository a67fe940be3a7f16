//! Exports the result of the latest comparison as Prometheus text.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
    time::{SystemTime, UNIX_EPOCH},
};

use dibs_reconcile::Report;

use crate::cli::metrics_listener;

const LAST_SUCCESS: &str = "\
    # HELP dibs_reconcile_last_success_seconds Time of the latest complete comparison, in seconds since 1970.\n\
    # TYPE dibs_reconcile_last_success_seconds gauge\n\
    dibs_reconcile_last_success_seconds";

/// The text of `/metrics`.
#[derive(Clone)]
pub(super) struct Metrics(Arc<Mutex<String>>);

impl Metrics {
    /// Serves the metrics in the background.
    pub(super) async fn serve(address: SocketAddr) -> anyhow::Result<Metrics> {
        // The alert needs the series even if no comparison ever succeeds.
        let metrics = Metrics(Arc::new(Mutex::new(format!("{LAST_SUCCESS} 0\n"))));
        let text = metrics.0.clone();
        let render = move || text.lock().unwrap_or_else(PoisonError::into_inner).clone();
        metrics_listener::serve(address, render).await?;
        Ok(metrics)
    }

    pub(super) fn set(&self, report: &Report) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs());
        let text = format!(
            "# HELP dibs_reconcile_differences Number of keys that differ.\n\
             # TYPE dibs_reconcile_differences gauge\n\
             dibs_reconcile_differences {}\n\
             {LAST_SUCCESS} {now}\n",
            report.differences.len()
        );
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = text;
    }
}
