//! A saga as the API shows it.

use dibs_api::{
    Time,
    sagas::{self as api, Saga, SagaEvent, SagaStep},
};
use dibs_saga::{Direction, EventKind, History, HistoryEntry, SagaState, Summary};
use serde_json::Value;

pub(crate) fn with_history(found: &History) -> Saga {
    let history = found.entries.iter().map(step).collect();
    let omitted_attempts = (found.omitted_attempts > 0).then_some(found.omitted_attempts);
    Saga {
        input: Some(json_of(&found.input)),
        history: Some(history),
        omitted_attempts,
        ..summary(&found.summary)
    }
}

pub(crate) fn summary(saga: &Summary) -> Saga {
    Saga {
        id: saga.id.clone(),
        saga: saga.saga.clone(),
        version: saga.version,
        state: match saga.state {
            SagaState::Running => api::SagaState::Running,
            SagaState::Retrying => api::SagaState::Retrying,
            SagaState::Compensating => api::SagaState::Compensating,
            SagaState::Completed => api::SagaState::Completed,
            SagaState::Compensated => api::SagaState::Compensated,
            SagaState::NeedsAttention => api::SagaState::NeedsAttention,
        },
        step: saga.step.clone(),
        started_at: Time::from_ms(saga.started as i64),
        changed_at: Time::from_ms(saga.changed as i64),
        error: saga.error.clone(),
        win_expired: saga.has_expired_win.then_some(true),
        unknown_outcome: saga.has_unknown_outcome.then_some(true),
        late_reply: saga.late_reply.as_ref().map(step),
        input: None,
        history: None,
        omitted_attempts: None,
    }
}

/// Converts an entry of a saga's history. The kind of the entry decides whether its text is a service's
/// reply, the reason of a failure, or the name of an operator.
fn step(entry: &HistoryEntry) -> SagaStep {
    let mut reply = None;
    let mut reason = None;
    let mut operator = None;
    match entry.kind {
        _ if entry.text.is_empty() => {}
        EventKind::Done => reply = Some(json_of(&entry.text)),
        EventKind::Refused
        | EventKind::Failed
        | EventKind::GaveUp
        | EventKind::Stopped
        | EventKind::WinCancelled => reason = Some(entry.text.clone()),
        _ => operator = Some(entry.text.clone()),
    }

    let direction = match entry.direction {
        Direction::Execute => api::Direction::Execute,
        Direction::Compensate => api::Direction::Compensate,
    };
    SagaStep {
        at: Time::from_ms(entry.at as i64),
        event: event(entry.kind),
        step: entry.step.clone(),
        direction,
        reply,
        reason,
        operator,
    }
}

fn event(kind: EventKind) -> SagaEvent {
    match kind {
        EventKind::Sent => SagaEvent::Sent,
        EventKind::Held => SagaEvent::Held,
        EventKind::Done => SagaEvent::Done,
        EventKind::Refused => SagaEvent::Refused,
        EventKind::Failed => SagaEvent::Failed,
        EventKind::TimedOut => SagaEvent::TimedOut,
        EventKind::GaveUp => SagaEvent::GaveUp,
        EventKind::Retried => SagaEvent::Retried,
        EventKind::Skipped => SagaEvent::Skipped,
        EventKind::DoneByOperator => SagaEvent::DoneByOperator,
        EventKind::Aborted => SagaEvent::Aborted,
        EventKind::Stopped => SagaEvent::Stopped,
        EventKind::Resumed => SagaEvent::Resumed,
        EventKind::Withheld => SagaEvent::Withheld,
        EventKind::WinCancelled => SagaEvent::WinCancelled,
    }
}

pub(crate) fn json_of(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or(Value::Null)
}
