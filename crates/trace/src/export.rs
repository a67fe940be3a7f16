//! Sends spans to a collector, as OTLP over HTTP in JSON.

use std::{
    collections::BTreeMap,
    env, io,
    sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel},
    thread,
    time::{Duration, Instant},
};

use percent_encoding::percent_decode_str;
use serde_json::json;

use crate::{Kind, Trace};

/// Spans that wait to be sent. More are left out.
const WAITING: usize = 10_000;
/// Most spans in a request.
const BATCH: usize = 512;
/// Longest wait for more spans.
const PAUSE: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(10);
/// Attempts to send a batch, if the collector is away or asks for another one.
const ATTEMPTS: u32 = 3;
/// How long an ending process waits for its last spans.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Where spans go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Collector {
    /// Address that takes traces.
    pub(crate) url: String,
    /// Headers of each request.
    headers: Vec<(String, String)>,
    /// Attributes of this process, such as `service.name`.
    resource: BTreeMap<String, String>,
}

impl Collector {
    /// Reads the variables that OpenTelemetry defines. `None` if they name no collector.
    pub(crate) fn from_env() -> Option<Collector> {
        Collector::from_variables(|name| env::var(name).ok().filter(|value| !value.is_empty()))
    }

    fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Option<Collector> {
        let is = |name, expected| variable(name).is_some_and(|value| value.eq_ignore_ascii_case(expected));
        if is("OTEL_SDK_DISABLED", "true") || is("OTEL_TRACES_EXPORTER", "none") {
            return None;
        }
        let of_all =
            || Some(format!("{}/v1/traces", variable("OTEL_EXPORTER_OTLP_ENDPOINT")?.trim_end_matches('/')));
        let url = variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT").or_else(of_all)?;
        let headers =
            variable("OTEL_EXPORTER_OTLP_TRACES_HEADERS").or_else(|| variable("OTEL_EXPORTER_OTLP_HEADERS"));
        let mut resource = BTreeMap::from([("service.name".to_owned(), "dibs".to_owned())]);
        resource.extend(pairs(variable("OTEL_RESOURCE_ATTRIBUTES")));
        resource.extend(variable("OTEL_SERVICE_NAME").map(|name| ("service.name".to_owned(), name)));
        Some(Collector { url, headers: pairs(headers), resource })
    }
}

/// Reads `a=1,b=x%20y`. The values are percent-encoded, as in W3C Baggage.
fn pairs(list: Option<String>) -> Vec<(String, String)> {
    let decode = |(name, value): (&str, &str)| {
        (name.trim().to_owned(), percent_decode_str(value.trim()).decode_utf8_lossy().into_owned())
    };
    list.unwrap_or_default().split(',').filter_map(|pair| pair.split_once('=')).map(decode).collect()
}

enum Message {
    Span(String),
    /// The sender is dropped when the earlier spans are sent.
    Flush(Sender<()>),
}

pub(crate) struct Exporter(SyncSender<Message>);

impl Exporter {
    pub(crate) fn start(collector: Collector) -> io::Result<Exporter> {
        let (sender, messages) = sync_channel(WAITING);
        thread::Builder::new().name("dibs-trace".into()).spawn(move || run(&collector, &messages))?;
        Ok(Exporter(sender))
    }

    /// Nothing waits for a collector that is slow or away.
    pub(crate) fn send(&self, span: String) {
        let _ = self.0.try_send(Message::Span(span));
    }

    /// Waits a moment for the spans so far to be sent.
    pub(crate) fn flush(&self) {
        let (sender, sent) = channel();
        let _ = self.0.try_send(Message::Flush(sender));
        let _ = sent.recv_timeout(FLUSH_TIMEOUT);
    }
}

fn run(collector: &Collector, messages: &Receiver<Message>) {
    let agent: ureq::Agent = ureq::Agent::config_builder().timeout_global(Some(TIMEOUT)).build().into();
    let mut is_failing = false;
    while let Ok(first) = messages.recv() {
        let (mut batch, mut flush, deadline) = (Vec::new(), None, Instant::now() + PAUSE);
        let mut next = Some(first);
        while flush.is_none() && batch.len() < BATCH {
            match next.take().or_else(|| messages.try_recv().ok()) {
                Some(Message::Span(span)) => batch.push(span),
                Some(Message::Flush(sender)) => flush = Some(sender),
                None if Instant::now() >= deadline => break,
                // Waiting on the channel would cost each sender a system call to wake this thread.
                None => thread::sleep(PAUSE / 20),
            }
        }
        let sent = if batch.is_empty() { Ok(()) } else { post(&agent, collector, &body(collector, &batch)) };
        // Said once, because it can go on for hours.
        if let Err(error) = &sent
            && !is_failing
        {
            tracing::warn!(%error, url = collector.url, "the collector takes no traces. Dibs sends OTLP over HTTP (usually port 4318), not gRPC");
        }
        is_failing = sent.is_err();
    }
}

/// Sends a batch. Retries after the failures that OTLP calls retryable.
fn post(agent: &ureq::Agent, collector: &Collector, body: &str) -> Result<(), ureq::Error> {
    let mut attempt = 1;
    loop {
        let mut request = agent.post(&collector.url).header("content-type", "application/json");
        for (name, value) in &collector.headers {
            request = request.header(name, value);
        }
        match request.send(body) {
            Err(ureq::Error::StatusCode(429 | 502 | 503 | 504) | ureq::Error::Io(_))
                if attempt < ATTEMPTS =>
            {
                thread::sleep(PAUSE * attempt);
                attempt += 1;
            }
            // Only a connection whose answer was read is used again.
            sent => return sent.map(|mut response| drop(response.body_mut().read_to_vec())),
        }
    }
}

fn body(collector: &Collector, spans: &[String]) -> String {
    let resource: Vec<_> = collector.resource.iter().map(|(name, value)| attribute(name, value)).collect();
    let (resource, version, spans) = (resource.join(","), env!("CARGO_PKG_VERSION"), spans.join(","));
    let scope = format!(r#"{{"scope":{{"name":"dibs","version":"{version}"}},"spans":[{spans}]}}"#);
    format!(r#"{{"resourceSpans":[{{"resource":{{"attributes":[{resource}]}},"scopeSpans":[{scope}]}}]}}"#)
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
        let found = read(&[all, ("OTEL_EXPORTER_OTLP_HEADERS", "a=Basic%201, b=x=y")]).unwrap();
        assert_eq!((&*found.url, &*found.resource["service.name"]), ("http://otel:4318/v1/traces", "dibs"));
        assert_eq!(found.headers, [("a".into(), "Basic 1".into()), ("b".into(), "x=y".into())]);
        let own = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "https://traces/x");
        assert_eq!(read(&[all, own, ("OTEL_SERVICE_NAME", "events")]).unwrap().url, "https://traces/x");
        let resource = ("OTEL_RESOURCE_ATTRIBUTES", "service.name=a,zone=seoul%2C1");
        let resource = read(&[all, resource, ("OTEL_SERVICE_NAME", "events")]).unwrap().resource;
        assert_eq!(resource.into_values().collect::<Vec<_>>(), ["events", "seoul,1"]);
        assert_eq!(read(&[all, ("OTEL_SDK_DISABLED", "true")]), None);
    }
}
