//! Events that their target refuses: why, try one again, then all.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_flow::Work;
use dibs_relay::{RefusedEvents, RelayError, RetriedEvent, Retry};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    App,
    wire::{extract::Path, problem::Problem},
    write::{Done, Plan, Write, work},
};

/// Most reasons in a response.
const CAUSES: usize = 50;
/// Most reasons among which a trial looks for its own.
const COUNTED_CAUSES: usize = 100_000;

fn events(app: &App) -> Result<&RefusedEvents, Problem> {
    let unknown = || unknown_event("this server publishes no events: start it without --events off");
    app.host.as_ref().and_then(|host| host.refused_events.as_ref()).ok_or_else(unknown)
}

fn unknown_event(why: &str) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "unknown_event", "There is no such refused event").detail(why)
}

fn failed(error: RelayError) -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "ledger_unavailable",
        "The database with the events does not answer",
    )
    .detail(error)
    .retry_after(2)
}

/// `GET /v1/refused-events`: counts them by reason.
pub(crate) async fn list(State(app): State<Arc<App>>) -> Result<Json<Value>, Problem> {
    let Ok(events) = events(&app) else { return Ok(Json(json!({ "causes": [] }))) };
    let causes = events.causes(CAUSES).await.map_err(failed)?;
    let cause = |cause: dibs_relay::RefusalCause| json!({ "reason": cause.reason, "count": cause.count, "since": cause.since, "event": cause.event });
    Ok(Json(json!({ "causes": causes.into_iter().map(cause).collect::<Vec<_>>() })))
}

/// `GET /v1/refused-events/{id}`: what became of an event.
pub(crate) async fn show(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Json<Value>, Problem> {
    Ok(Json(match events(&app)?.find(&id).await.map_err(failed)? {
        RetriedEvent::Refused(event) => json!({
            "id": event.id, "state": "refused", "key": event.aggregate, "reason": event.reason,
            "attempts": event.attempts, "failed_at": event.failed_at,
        }),
        RetriedEvent::Waiting => json!({ "id": id, "state": "waiting" }),
        RetriedEvent::Gone => json!({ "id": id, "state": "gone" }),
    }))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RetryBody {
    id: Option<String>,
    reason: Option<String>,
}

/// `POST /v1/refused-events`: sends one again, or all with the same reason.
pub(crate) async fn retry(write: Arc<Write>) -> Result<Plan, Problem> {
    let selected = Arc::new(match write.body()? {
        RetryBody { id: Some(id), reason: None } => Retry::Event(id),
        RetryBody { id: None, reason: Some(reason) } => Retry::Reason(reason),
        _ => return Err(Problem::invalid("the body must have either id or reason")),
    });
    events(&write.app)?;
    let step = |is_trial| {
        let (app, selected) = (write.app.clone(), selected.clone());
        async move {
            let count = if is_trial {
                count(&app, &selected).await?
            } else {
                events(&app)?.retry(&selected).await.map_err(failed)?
            };
            Ok(Done::new(json!({ "retried": count })).count(count))
        }
    };
    Ok(Plan::new(work("retry_events", None), step(true), step(false)))
}

/// The number of refused events that a retry would send.
async fn count(app: &App, selected: &Retry) -> Result<u64, Problem> {
    Ok(match selected {
        Retry::Event(id) => {
            matches!(events(app)?.find(id).await.map_err(failed)?, RetriedEvent::Refused(_)).into()
        }
        Retry::Reason(reason) => {
            let causes = events(app)?.causes(COUNTED_CAUSES).await.map_err(failed)?;
            causes.iter().find(|cause| cause.reason == *reason).map_or(0, |cause| cause.count.unsigned_abs())
        }
    })
}

/// `DELETE /v1/refused-events/{id}`: deletes an event without sending it.
pub(crate) async fn skip(write: Arc<Write>) -> Result<Plan, Problem> {
    let gone = || unknown_event("it was accepted or deleted, or it is being sent again");
    let id = write.variable.clone();
    if count(&write.app, &Retry::Event(id.clone())).await? == 0 {
        return Err(gone());
    }
    let [preview, answer] = [false, true].map(|skipped| Done::new(json!({ "id": id, "skipped": skipped })));
    Ok(Plan::checked(Work { subject: Some(id), ..work("skip_event", None) }, preview, async move {
        let is_skipped = events(&write.app)?.skip(&write.variable).await.map_err(failed)?;
        is_skipped.then_some(answer).ok_or_else(gone)
    }))
}
