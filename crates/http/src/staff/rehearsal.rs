//! The rehearsal of an opening.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_flow::now;
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    App,
    caller::access::Caller,
    view,
    wire::{
        extract::{Body, Path, parse},
        problem::Problem,
    },
};

/// Most users of a rehearsal. It uses the processors of the server.
const USERS: u64 = 1_000_000;
/// A rehearsal must not slow down an opening, so none begins within this time before one.
const QUIET_SECONDS: u32 = 120;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    users: u64,
}

/// `POST /v1/campaigns/{id}/rehearsal`
pub(crate) async fn rehearse(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Body(body): Body,
) -> Result<Json<Value>, Problem> {
    let stock = {
        let state = app.flow.partition(&id).state();
        state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?.stock()
    };
    let request: Request = parse(&body)?;
    if !(1..=USERS).contains(&request.users) {
        return Err(Problem::invalid(format!("users must be 1 to {USERS}")));
    }
    let refused = |why: String| {
        Problem::new(StatusCode::CONFLICT, "no_rehearsal_now", "A rehearsal would disturb something")
            .detail(why)
    };
    if let Some(next) = app.flow.next_opening(QUIET_SECONDS) {
        return Err(refused(format!("the campaign {:?} opens within {QUIET_SECONDS} s", next.as_str())));
    }
    let _running =
        app.rehearsing.try_lock().map_err(|_| refused("another rehearsal is running".to_owned()))?;
    let host = app.host.as_ref().expect("`dibs serve` sets it");
    let mut shown = json!({ "users": request.users, "stock": stock });
    match (host.rehearse)(stock, request.users).await {
        Ok(result) => shown["result"] = serde_json::to_value(result).expect("a result is JSON"),
        Err(why) => shown["error"] = why.into(),
    }
    shown["at"] = view::time(now()).into();
    app.actions.add(&caller, "rehearse", json!({ "subject": id, "count": request.users }));
    Ok(Json(shown))
}
