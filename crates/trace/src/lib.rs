//! Spans of sampled requests, for an OpenTelemetry collector.
//!
//! A caller who samples a request sends the header `traceparent`. It travels with the claim through the log, so the row in the
//! ledger and the event belong to the same trace, also if another node makes them minutes later. Without a collector, all of this
//! costs one comparison.
//!
//! Formats: <https://www.w3.org/TR/trace-context/>, <https://opentelemetry.io/docs/specs/otlp/#otlphttp>.

mod export;
mod recent;

use std::{
    borrow::Cow,
    sync::OnceLock,
    time::{SystemTime, UNIX_EPOCH},
};

use export::{Collector, Exporter};
pub use recent::Recent;

/// Name of the header in requests, records, events and webhooks.
pub const HEADER: &str = "traceparent";

static EXPORTER: OnceLock<Exporter> = OnceLock::new();

tokio::task_local! {
    static CURRENT: Trace;
}

/// A span of a trace: the parent of what follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trace {
    trace: u128,
    span: u64,
}

/// The role of a span, as OTLP numbers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Work inside Dibs.
    Internal = 1,
    /// An answered request.
    Server = 2,
    /// A record or request for other services.
    Producer = 4,
}

/// Sends spans from now on, if OpenTelemetry's variables name a collector. Call it once, and keep the result until the process ends.
///
/// # Errors
/// If the thread cannot be started.
pub fn start_from_env() -> std::io::Result<Tracing> {
    if let Some(collector) = Collector::from_env() {
        tracing::info!(url = collector.url, "sampled requests are traced");
        let _ = EXPORTER.set(Exporter::start(collector)?);
    }
    Ok(Tracing(()))
}

/// Sends the last spans when it is dropped.
pub struct Tracing(());

impl Drop for Tracing {
    fn drop(&mut self) {
        EXPORTER.get().inspect(|exporter| exporter.flush());
    }
}

/// Whether spans are sent.
pub fn is_on() -> bool {
    EXPORTER.get().is_some()
}

/// The span in which this task runs.
pub fn current() -> Option<Trace> {
    if is_on() { CURRENT.try_with(|trace| *trace).ok() } else { None }
}

/// Nanoseconds since the Unix epoch.
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos() as u64
}

/// Answers a request in a span of its own, if its caller samples it. `describe` returns an attribute for the answer.
pub async fn serve<T>(
    parent: Option<Trace>,
    name: &str,
    answer: impl Future<Output = T>,
    describe: impl FnOnce(&T) -> (&'static str, Cow<'static, str>),
) -> T {
    let Some(parent) = parent else { return answer.await };
    let (span, start) = (parent.child(), now());
    // Boxed, so that all other requests have a smaller future.
    let answer = Box::pin(CURRENT.scope(span, answer)).await;
    let (attribute, value) = describe(&answer);
    span.end(parent, Kind::Server, name, start, &[(attribute, &value)]);
    answer
}

impl Trace {
    /// Reads a `traceparent`. `None` if no spans are sent, or if the caller does not sample this request.
    pub fn parse(header: &[u8]) -> Option<Trace> {
        // Most callers send the header with every request, and sample few of them.
        if !is_on() || matches!(header, [b'0', b'0', .., b'0' | b'2']) {
            return None;
        }
        Trace::read(std::str::from_utf8(header).ok()?)
    }

    fn read(text: &str) -> Option<Trace> {
        let mut parts = text.trim().split('-');
        let (version, trace, span, flags) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
        let fits = version.len() == 2 && trace.len() == 32 && span.len() == 16 && flags.len() == 2;
        // Later versions may have more parts.
        if !fits || version == "ff" || (version == "00" && parts.next().is_some()) {
            return None;
        }
        let trace =
            Trace { trace: u128::from_str_radix(trace, 16).ok()?, span: u64::from_str_radix(span, 16).ok()? };
        let is_sampled = u8::from_str_radix(flags, 16).ok()? & 1 == 1;
        (is_sampled && trace.trace != 0 && trace.span != 0).then_some(trace)
    }

    /// The value of the header for what follows.
    pub fn header(&self) -> String {
        format!("00-{:032x}-{:016x}-01", self.trace, self.span)
    }

    /// A new span in the same trace.
    pub fn child(&self) -> Trace {
        Trace { trace: self.trace, span: fastrand::u64(1..) }
    }

    /// Sends this span. `start` is in ns since the Unix epoch.
    pub fn end(&self, parent: Trace, kind: Kind, name: &str, start: u64, attributes: &[(&str, &str)]) {
        if let Some(exporter) = EXPORTER.get() {
            exporter.send(export::span(self, &parent, kind, name, (start, now()), attributes));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sampled_requests_are_traced() {
        let sampled = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let trace = Trace::read(sampled).unwrap();
        assert_eq!(trace.header(), sampled);
        assert_eq!(trace.child().trace, trace.trace);
        for other in [
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00",
            "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-more",
            "ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
            "00-xyz-00f067aa0ba902b7-01",
            "",
        ] {
            assert_eq!(Trace::read(other), None, "{other}");
        }
        assert_eq!(Trace::parse(sampled.as_bytes()), None, "without a collector");
    }
}
