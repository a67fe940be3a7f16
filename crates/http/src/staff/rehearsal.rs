//! The rehearsal of an opening.

use std::sync::Arc;

use dibs_flow::{Work, now};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::json;

use crate::{
    view,
    wire::problem::Problem,
    write::{Done, Plan, Write, work},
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
pub(crate) async fn rehearse(write: Arc<Write>) -> Result<Plan, Problem> {
    let (app, stock) = (write.app.clone(), write.campaign(&write.variable, dibs_decide::Campaign::stock)?);
    let request: Request = write.body()?;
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
    let mut shown = json!({ "users": request.users, "stock": stock, "at": view::time(now()) });
    let work = Work { count: Some(request.users), ..work("rehearse", Some(&write.variable)) };
    Ok(Plan::checked(work, Done::new(&shown), async move {
        let _running =
            app.rehearsing.try_lock().map_err(|_| refused("another rehearsal is running".to_owned()))?;
        let host = app.host.as_ref().expect("`dibs serve` sets it");
        let result = tokio::select! {
            result = (host.rehearse)(stock, request.users) => result,
            () = app.stopping() => Err("the server stops".to_owned()),
        };
        match result {
            Ok(result) => shown["result"] = json!(result),
            Err(why) => shown["error"] = why.into(),
        }
        shown["at"] = view::time(now()).into();
        Ok(Done::new(shown))
    }))
}
