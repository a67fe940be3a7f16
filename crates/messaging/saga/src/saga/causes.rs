//! Why a saga is undone, or needs attention. Compensations and outcomes tell the shop.

use std::borrow::Cow;

use serde::Serialize;
use serde_json::{Map, Value};

use super::{
    Saga,
    progress::Status,
    win::{WIN_CANCELLED, WIN_LOST},
};
use crate::stored::{Direction, Event, EventKind, StoredSaga, Task};

/// A reason, as the shop gets it.
#[derive(Default, Serialize)]
pub(crate) struct Cause<'a> {
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    step: Option<&'a str>,
    /// What a rejection says, unless that is a JSON object.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<Cow<'a, str>>,
    /// That object. As a string, it would hide its user ids from an erasure.
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<Map<String, Value>>,
    /// The canceller of the win, or the API key of the operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    by: Option<Cow<'a, str>>,
}

impl Saga {
    /// Why the saga is undone. `None` if it is not.
    pub(crate) fn cause(&self) -> Option<Cause<'_>> {
        let begins_compensation = |event: &Event<'_>| match event.kind {
            EventKind::Aborted | EventKind::WinCancelled => true,
            EventKind::Refused | EventKind::GaveUp => {
                event.task.direction == Direction::Execute && self.progress(event.task).is_stuck()
            }
            _ => false,
        };
        StoredSaga(&self.bytes).events().find(begins_compensation).map(|event| self.explain(event))
    }

    /// Why the saga needs attention. `None` if it does not.
    pub(crate) fn obstacle(&self) -> Option<Cause<'_>> {
        let events = StoredSaga(&self.bytes).events();
        let latest = if self.flags.is_stopped {
            events.filter(|event| event.kind == EventKind::Stopped).last()
        } else {
            let stuck = self.open_tasks().into_iter().find(|task| self.progress(*task).is_stuck())?;
            events.filter(|event| event.task == stuck).last()
        };
        latest.map(|event| self.explain(event))
    }

    /// The steps that an operator has left undone. If the saga is undone, those whose effect has stayed.
    pub(crate) fn skipped_steps(&self) -> Vec<&str> {
        let task = if self.is_failing() { Task::compensate } else { Task::execute };
        let steps = 0..(self.progress.len() / 2) as u8;
        let skipped = steps.filter(|step| self.progress(task(*step)).status == Status::Skipped);
        skipped.map(|step| self.version.step_name(step)).collect()
    }

    fn explain<'a>(&'a self, event: Event<'a>) -> Cause<'a> {
        let text = (!event.text.is_empty()).then(|| String::from_utf8_lossy(event.text));
        let of_saga = |kind| Cause { kind, ..Cause::default() };
        let of_step = |kind| Cause { step: Some(self.version.step_name(event.task.step)), ..of_saga(kind) };

        match event.kind {
            EventKind::Aborted => Cause { by: text, ..of_saga("operator") },
            EventKind::WinCancelled => Cause { by: text, ..of_saga("cancellation") },
            EventKind::Stopped if event.text == WIN_LOST => of_saga("lost_win"),
            EventKind::Stopped => of_saga("expiry"),
            // 0.9.0 has stored a cancellation like a rejection.
            _ if event.text == WIN_CANCELLED => of_saga("cancellation"),
            EventKind::GaveUp if text.is_none() => of_step("retries"),
            EventKind::GaveUp => of_step("no_compensation"),
            _ => match serde_json::from_slice(event.text) {
                Ok(details) => Cause { details: Some(details), ..of_step("rejection") },
                Err(_) => Cause { reason: text, ..of_step("rejection") },
            },
        }
    }
}
