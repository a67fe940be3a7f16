//! What a user has pressed.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_model::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    App,
    customers::presses::{time, within},
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
};

#[derive(Deserialize)]
pub(crate) struct OfUser {
    user: String,
}

/// `GET /v1/campaigns/{id}/presses?user=U`
pub(crate) async fn of_user(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(OfUser { user }): Query<OfUser>,
) -> Result<Json<Value>, Problem> {
    let user = app.named_user(&id, &user)?;
    let created = {
        let partition = app.flow.partition(&id);
        let offset = partition.state().campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?.created();
        partition.time_of(offset).unwrap_or(Timestamp(0))
    };
    let found = match &app.presses {
        Some(presses) => within(presses.reader.of_user(&id, &user, created.0 * 1_000)).await?,
        None => dibs_presses::UserPresses::default(),
    };
    let presses = found.presses.iter().map(|press| {
        let mut shown = json!({
            "at": time(press.at_us),
            "verdict": press.verdict,
            "count": press.count,
            "last_at": time(press.last_at_us.unwrap_or(press.at_us)),
        });
        if let Some(number) = press.number {
            shown["number"] = number.into();
        }
        shown
    });
    Ok(Json(
        json!({ "presses": presses.collect::<Vec<_>>(), "complete_since": found.complete_since_us.map(time) }),
    ))
}
