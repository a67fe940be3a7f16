//! The rehearsal of an opening.

use std::sync::Arc;

use dibs_api::{
    Time,
    live::{Rehearsal, Rehearse},
};
use dibs_flow::{Work, now};

use crate::{
    wire::problem::{Problem, ProblemType},
    write::{Done, Plan, Write, work},
};

/// A rehearsal must not slow down an opening, so none begins within this time before one.
const QUIET_SECONDS: u32 = 120;

/// `POST /v1/campaigns/{id}/rehearsal`
pub(crate) async fn rehearse(write: Arc<Write>) -> Result<Plan, Problem> {
    let (app, stock) = (write.app.clone(), write.campaign(&write.variable, dibs_decide::Campaign::stock)?);
    let Rehearse { users } = write.body()?;
    if !(1..=Rehearse::USERS).contains(&users) {
        return Err(Problem::invalid(format!("users must be 1 to {}", Rehearse::USERS)));
    }
    let refused = |why: String| Problem::new(ProblemType::NoRehearsalNow).detail(why);
    if let Some(next) = app.flow.next_opening(QUIET_SECONDS) {
        return Err(refused(format!("the campaign {:?} opens within {QUIET_SECONDS} s", next.as_str())));
    }
    let shown = move |result, error| Done::new(Rehearsal { at: Time(now()), users, stock, result, error });
    let work = Work { count: Some(users), ..work("rehearse", Some(&write.variable)) };
    Ok(Plan::checked(work, shown(None, None), async move {
        let _running =
            app.rehearsing.try_lock().map_err(|_| refused("another rehearsal is running".to_owned()))?;
        let result = tokio::select! {
            result = (app.host.rehearse)(stock, users) => result,
            () = app.stopping() => Err("the server stops".to_owned()),
        };
        Ok(result.map_or_else(|why| shown(None, Some(why)), |result| shown(Some(result), None)))
    }))
}
