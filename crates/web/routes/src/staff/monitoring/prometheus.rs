//! Keeps the values that the `metrics` facade reports, and renders them as Prometheus text:
//! <https://prometheus.io/docs/instrumenting/exposition_formats/#text-based-format>

pub(super) mod event_metrics;
mod gauges;

use metrics::SetRecorderError;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle, PrometheusRecorder};

/// Counters and gauges of this process. Each thread counts its own latencies, so no code reports a histogram
/// here, and the recorder needs no upkeep.
#[derive(Clone, Default)]
pub struct Metrics(Option<PrometheusHandle>);

impl Metrics {
    /// Collects everything that this process reports from now on. The default collects nothing.
    ///
    /// # Errors
    /// A process can do this only once.
    pub fn install() -> Result<Metrics, SetRecorderError<PrometheusRecorder>> {
        let recorder = PrometheusBuilder::new().build_recorder();
        let handle = recorder.handle();
        metrics::set_global_recorder(recorder)?;
        Ok(Metrics(Some(handle)))
    }

    /// Returns all values as Prometheus text.
    pub fn render(&self) -> String {
        self.0.as_ref().map(PrometheusHandle::render).unwrap_or_default()
    }
}
