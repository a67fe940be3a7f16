//! One event of an outbox.

use dibs_trace::{ERROR_TYPE, HEADER, Kind, Trace};
use serde_json::{Map, Value};

/// A row of an outbox table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Event {
    /// Id that consumers see. It stays the same if the event is published again.
    pub id: String,
    /// Type of the aggregate, such as `order`. Empty if the table has none.
    pub aggregate_type: String,
    /// What the event is about, such as the id of an order. Events of one aggregate are delivered in order.
    pub aggregate: String,
    /// Type of the event, such as `paid`. Never empty.
    pub kind: String,
    /// Topic that the row names.
    pub topic: Option<String>,
    /// Time that the row names, in the form of RFC 3339.
    pub time: Option<String>,
    /// The trace to which the event belongs.
    pub trace: Option<Trace>,
    /// Content. `None` is a tombstone in Kafka.
    pub payload: Option<Vec<u8>>,
    /// Text of the row's own headers.
    pub(crate) headers: Option<String>,
    /// Size of the payload in bytes, as the database tells.
    pub(crate) size: usize,
    pub(crate) row: RowId,
}

impl Event {
    /// Names and values of the row's own headers. The error is the reason to reject the event.
    pub(crate) fn own_headers(&self) -> Result<Map<String, Value>, String> {
        let headers: Result<Option<_>, _> = self.headers.as_deref().map_or(Ok(None), serde_json::from_str);
        headers.map(Option::unwrap_or_default).map_err(|_| {
            "the headers are not a JSON object. --columns headers=- sends events without them".to_owned()
        })
    }
}

/// Finds the trace of a row: in its column, or as the field `traceparent` of its payload.
pub(crate) fn find_trace(column: Option<&str>, payload: Option<&[u8]>) -> Option<Trace> {
    if !dibs_trace::is_on() {
        return None;
    }
    if let Some(text) = column {
        // Debezium's column has Java properties.
        let property = |name| {
            Some(
                text.lines()
                    .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))?
                    .replace("\\=", "=")
                    .replace("\\:", ":"),
            )
        };
        return Trace::find(|name| property(name).or_else(|| (name == HEADER).then(|| text.to_owned())));
    }
    // The search is much faster than parsing every payload.
    let payload = std::str::from_utf8(payload?).ok().filter(|payload| payload.contains(HEADER))?;
    let payload: Value = serde_json::from_str(payload).ok()?;
    Trace::find(|name| payload.get(name)?.as_str())
}

/// The delivery of an event in its trace.
pub(crate) struct Delivery {
    parent: Trace,
    own: Trace,
    start: u64,
}

impl Delivery {
    /// Begins the span of a delivery: the parent of what consumers do.
    pub(crate) fn begin(parent: Trace) -> Delivery {
        Delivery { own: parent.child(), parent, start: dibs_trace::now() }
    }

    /// Names and values of its headers.
    pub(crate) fn headers(&self) -> Vec<(&'static str, String)> {
        self.own.headers()
    }

    /// Sends the span. `error` says why the delivery failed.
    pub(crate) fn end(&self, kind: &str, id: &str, error: Option<&str>) {
        let mut attributes = vec![("messaging.message.id", id)];
        attributes.extend(error.map(|error| (ERROR_TYPE, error)));
        self.own.end(&self.parent, Kind::Producer, &format!("publish {kind}"), self.start, &attributes);
    }
}

/// A row of the table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RowId {
    /// The column with the id, as a string.
    pub(crate) id: String,
    /// Changes with the row: its place in PostgreSQL (`ctid`), or else a hash. Empty if rows never change.
    pub(crate) version: String,
}

/// What became of an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Delivered,
    /// The target rejects this event. Contains the reason.
    Refused(String),
    /// Not sent, or the target may not have it.
    Skipped,
}
