//! Events that their target refuses: why, try one again, then all.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_relay::{RefusedEvents, RelayError, RetriedEvent, Retry};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    App,
    caller::access::Caller,
    wire::{
        extract::{Body, Path, parse},
        problem::Problem,
    },
};

/// Most reasons in a response.
const CAUSES: usize = 50;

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
pub(crate) async fn retry(
    caller: Caller,
    State(app): State<Arc<App>>,
    Body(body): Body,
) -> Result<Json<Value>, Problem> {
    let request: RetryBody = parse(&body)?;
    let selected = match (request.id, request.reason) {
        (Some(id), None) => Retry::Event(id),
        (None, Some(reason)) => Retry::Reason(reason),
        _ => return Err(Problem::invalid("the body must have either id or reason")),
    };
    let count = events(&app)?.retry(&selected).await.map_err(failed)?;
    app.actions.add(&caller, "retry_events", json!({ "count": count }));
    Ok(Json(json!({ "retried": count })))
}

/// `DELETE /v1/refused-events/{id}`: deletes an event without sending it.
pub(crate) async fn skip(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Json<Value>, Problem> {
    if !events(&app)?.skip(&id).await.map_err(failed)? {
        return Err(unknown_event("it was accepted or deleted, or it is being sent again"));
    }
    app.actions.add(&caller, "skip_event", json!({ "subject": id }));
    Ok(Json(json!({ "id": id, "skipped": true })))
}
