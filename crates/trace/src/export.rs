//! Sends spans to a collector, as OTLP over HTTP in JSON.

use std::{
    env, io,
    sync::mpsc::{Receiver, SyncSender, sync_channel},
    thread,
    time::{Duration, Instant},
};

use serde_json::json;

use crate::{Kind, Trace};

/// Spans that wait to be sent. More are left out.
const WAITING: usize = 10_000;
/// Most spans in a request.
const BATCH: usize = 512;
/// Longest wait for more spans.
const PAUSE: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Where spans go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collector {
    /// Address that takes traces.
    pub url: String,
    /// Headers of each request.
    pub headers: Vec<(String, String)>,
    /// Name of this service.
    pub service: String,
}

impl Collector {
    /// Reads the variables that OpenTelemetry defines. `None` if they name no collector.
    pub fn from_env() -> Option<Collector> {
        Collector::from_variables(|name| env::var(name).ok().filter(|value| !value.is_empty()))
    }

    fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Option<Collector> {
        if variable("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return None;
        }
        let of_all =
            || Some(format!("{}/v1/traces", variable("OTEL_EXPORTER_OTLP_ENDPOINT")?.trim_end_matches('/')));
        let url = variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT").or_else(of_all)?;
        let headers =
            variable("OTEL_EXPORTER_OTLP_TRACES_HEADERS").or_else(|| variable("OTEL_EXPORTER_OTLP_HEADERS"));
        let headers = headers.unwrap_or_default();
        let pairs = headers.split(',').filter_map(|pair| pair.split_once('='));
        let headers = pairs.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())).collect();
        let service = variable("OTEL_SERVICE_NAME").unwrap_or_else(|| "dibs".into());
        Some(Collector { url, headers, service })
    }
}

pub(crate) struct Exporter(SyncSender<String>);

impl Exporter {
    pub(crate) fn start(collector: Collector) -> io::Result<Exporter> {
        let (sender, spans) = sync_channel(WAITING);
        thread::Builder::new().name("dibs-trace".into()).spawn(move || run(&collector, &spans))?;
        Ok(Exporter(sender))
    }

    /// Nothing waits for a collector that is slow or away.
    pub(crate) fn send(&self, span: String) {
        let _ = self.0.try_send(span);
    }
}

fn run(collector: &Collector, spans: &Receiver<String>) {
    let agent: ureq::Agent = ureq::Agent::config_builder().timeout_global(Some(TIMEOUT)).build().into();
    let mut is_failing = false;
    while let Ok(first) = spans.recv() {
        let (mut batch, deadline) = (vec![first], Instant::now() + PAUSE);
        loop {
            batch.extend(spans.try_iter().take(BATCH - batch.len()));
            if batch.len() == BATCH || Instant::now() >= deadline {
                break;
            }
            // Waiting on the channel would cost each sender a system call to wake this thread.
            thread::sleep(PAUSE / 20);
        }
        let mut request = agent.post(&collector.url).header("content-type", "application/json");
        for (name, value) in &collector.headers {
            request = request.header(name, value);
        }
        let sent = request.send(body(collector, &batch));
        // Said once, because it can go on for hours.
        if let Err(error) = &sent
            && !is_failing
        {
            tracing::warn!(%error, url = collector.url, "the collector takes no traces");
        }
        is_failing = sent.is_err();
    }
}

fn body(collector: &Collector, spans: &[String]) -> String {
    let (service, version, spans) =
        (attribute("service.name", &collector.service), env!("CARGO_PKG_VERSION"), spans.join(","));
    let scope = format!(r#"{{"scope":{{"name":"dibs","version":"{version}"}},"spans":[{spans}]}}"#);
    format!(r#"{{"resourceSpans":[{{"resource":{{"attributes":[{service}]}},"scopeSpans":[{scope}]}}]}}"#)
}

/// A span as JSON. A tree of values would cost the claim dozens of allocations.
pub(crate) fn span(
    own: &Trace,
    parent: &Trace,
    kind: Kind,
    name: &str,
    (start, end): (u64, u64),
    attributes: &[(&str, &str)],
) -> String {
    let attributes: Vec<_> = attributes.iter().map(|(name, value)| attribute(name, value)).collect();
    format!(
        // 64-bit numbers are texts in OTLP's JSON.
        concat!(
            r#"{{"traceId":"{:032x}","spanId":"{:016x}","parentSpanId":"{:016x}","name":{},"kind":{},"#,
            r#""startTimeUnixNano":"{}","endTimeUnixNano":"{}","attributes":[{}]}}"#
        ),
        own.trace,
        own.span,
        parent.span,
        json!(name),
        kind as u8,
        start,
        end.max(start),
        attributes.join(",")
    )
}

fn attribute(name: &str, value: &str) -> String {
    format!(r#"{{"key":{},"value":{{"stringValue":{}}}}}"#, json!(name), json!(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_variables_name_the_collector() {
        let read = |variables: &[(&str, &str)]| {
            Collector::from_variables(|name| {
                variables.iter().find(|(other, _)| *other == name).map(|(_, value)| (*value).to_owned())
            })
        };
        assert_eq!(read(&[]), None);
        let all = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://otel:4318/");
        let found = read(&[all, ("OTEL_EXPORTER_OTLP_HEADERS", "a=1, b=x=y")]).unwrap();
        assert_eq!((&*found.url, &*found.service), ("http://otel:4318/v1/traces", "dibs"));
        assert_eq!(found.headers, [("a".into(), "1".into()), ("b".into(), "x=y".into())]);
        let own = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "https://traces/x");
        assert_eq!(read(&[all, own, ("OTEL_SERVICE_NAME", "events")]).unwrap().url, "https://traces/x");
        assert_eq!(read(&[all, ("OTEL_SDK_DISABLED", "true")]), None);
    }
}
