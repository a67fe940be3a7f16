//! The draw of a campaign. docs/draw.md explains it.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    response::{IntoResponse, Response},
};
use dibs_audit::draw_entries;
use dibs_model::{Command, Verdict};
use hyper::{StatusCode, header};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    App,
    caller::access::Caller,
    view::with_note,
    wire::{
        extract::{Body, Path, parse},
        problem::Problem,
    },
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Draw {
    seed: String,
}

/// `POST /v1/campaigns/{id}/draw`
pub(crate) async fn draw(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Body(body): Body,
) -> Result<Json<Value>, Problem> {
    let Draw { seed } = parse(&body)?;
    let seed = seed.trim().to_lowercase();
    let is_valid = (16..=dibs_model::limits::SEED_BYTES).contains(&seed.len());
    if !is_valid || seed.chars().any(char::is_control) {
        return Err(Problem::invalid("seed must have 16 to 128 bytes: copy the randomness of the beacon"));
    }
    if app.flow.partition(&id).state().campaign(&id).is_none() {
        return Err(Problem::unknown_campaign(&id));
    }
    let command = Command::Draw { seed: seed.into() };
    match app.flow.partition(&id).command(&id, &command, &caller.key).await?.verdict {
        Verdict::Done => with_note(&app, &id).map(Json),
        Verdict::Conflict => Err(Problem::new(StatusCode::CONFLICT, "no_draw", "There is nothing to draw")
            .detail("the campaign has no draw_seconds, or another seed was drawn already")),
        Verdict::NotOpen => {
            Err(Problem::verdict(Verdict::NotOpen).detail("people can still take part in the draw"))
        }
        other => Err(Problem::verdict(other)),
    }
}

/// `GET /v1/campaigns/{id}/draw/entries`: a line for each user who takes part.
pub(crate) async fn entries(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Response, Problem> {
    if app.flow.partition(&id).state().campaign(&id).is_none() {
        return Err(Problem::unknown_campaign(&id));
    }
    let store = app.flow.store().clone();
    let read = tokio::task::spawn_blocking(move || draw_entries(&store, &id));
    let mut entries = read.await.expect("reading does not panic").map_err(Problem::unavailable)?;
    entries.push(String::new());
    Ok(([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], entries.join("\n")).into_response())
}
