//! Erases a user. The server pauses for it and ends all requests first, so the caller asks for the result afterwards.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_model::UserId;
use hyper::StatusCode;
use serde::Deserialize;

use crate::{
    App,
    host::{Erasure, ErasureQueue},
    wire::{
        extract::{Body, Path, parse},
        problem::Problem,
    },
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    user: String,
}

fn queue(app: &App) -> Result<&ErasureQueue, Problem> {
    app.host.as_ref().map(|host| &*host.erasures).ok_or_else(Problem::no_such_route)
}

/// `POST /v1/erasures`
pub(crate) async fn start(
    State(app): State<Arc<App>>,
    Body(body): Body,
) -> Result<(StatusCode, Json<Erasure>), Problem> {
    let Request { user } = parse(&body)?;
    UserId::check(&user).map_err(Problem::invalid)?;
    let busy = || Problem::new(StatusCode::CONFLICT, "erasure_running", "Another erasure has not ended yet");
    Ok((StatusCode::ACCEPTED, Json(queue(&app)?.ask(user).ok_or_else(busy)?)))
}

/// `GET /v1/erasures/{id}`
pub(crate) async fn show(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Json<Erasure>, Problem> {
    let unknown = || {
        Problem::new(StatusCode::NOT_FOUND, "unknown_erasure", "This server does not know the erasure")
            .detail(
                "another node has it, or the server was restarted. Erase the user again: that is harmless",
            )
    };
    queue(&app)?.find(&id).map(Json).ok_or_else(unknown)
}
