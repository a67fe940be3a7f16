//! A saga as the API shows it.

use dibs_model::Timestamp;
use dibs_saga::{EventKind, History, HistoryEntry, Summary};
use serde_json::{Value, json};

pub(crate) fn with_history(found: &History) -> Value {
    let mut shown = summary(&found.summary);
    shown["input"] = json_of(&found.input);
    shown["history"] = found.entries.iter().map(entry).collect();
    shown
}

pub(crate) fn summary(saga: &Summary) -> Value {
    let mut shown = json!({
        "id": saga.id,
        "saga": saga.saga,
        "version": saga.version,
        "state": saga.state.name(),
        "started_at": time(saga.started),
        "changed_at": time(saga.changed),
    });
    if let Some(step) = &saga.step {
        shown["step"] = step.as_str().into();
    }
    if let Some(error) = &saga.error {
        shown["error"] = error.as_str().into();
    }
    shown
}

fn entry(entry: &HistoryEntry) -> Value {
    let mut shown = json!({
        "at": time(entry.at),
        "event": entry.kind.name(),
        "step": entry.step,
        "direction": entry.direction.name(),
    });
    if !entry.text.is_empty() {
        match entry.kind {
            EventKind::Done => shown["reply"] = json_of(&entry.text),
            EventKind::Refused | EventKind::Failed => shown["reason"] = entry.text.as_str().into(),
            _ => shown["operator"] = entry.text.as_str().into(),
        }
    }
    shown
}

pub(crate) fn json_of(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or(Value::Null)
}

fn time(ms: u64) -> String {
    super::time::time(Timestamp(ms as i64))
}
