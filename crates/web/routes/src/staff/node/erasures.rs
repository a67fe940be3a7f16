//! Erases a user. The server pauses for it and ends all requests first, so the caller asks for the result
//! afterwards.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_api::operations::{Erasure, ErasureProgress, StartErasure};
use dibs_decide::Status;
use dibs_flow::{Work, rows::CouponTable};
use dibs_model::UserId;
use hyper::StatusCode;

use crate::{
    RouteState,
    wire::{
        extract::Path,
        problem::{Problem, ProblemType},
        request_id,
    },
    write::{Done, PreparedWrite, Write, work},
};

/// `POST /v1/erasures`: queues the erasure of a user, and responds with its id.
pub(crate) async fn start(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let StartErasure { user } = write.body()?;
    UserId::check(&user).map_err(Problem::invalid)?;
    let erasures = &write.app.host.erasures;

    // A retry erases again, unless this node knows that the first erasure runs or has succeeded.
    // `write.first` is the journal entry of an earlier try with the same idempotency key.
    if let Some(first) = &write.first
        && erasures.is_under_way(&first.request_id)
    {
        return Ok(
            PreparedWrite::idle(work("ask_erasure", None), accepted(&first.request_id)).forget_answer()
        );
    }

    // An erasure has the id of the request that began it.
    let id = match &write.first {
        Some(first) if write.is_resumed() => first.request_id.clone(),
        _ => request_id::current(),
    };
    if erasures.is_running() {
        return Err(Problem::new(ProblemType::ErasureRunning));
    }

    let Wins { all, read_from_rows } = count_wins(&write.app, &user);
    let work = Work { count: Some(all), ..work("ask_erasure", None) };
    let warning = write.app.host.coupon_table.as_ref().and_then(CouponTable::erasure_warning);
    let mut preview = Erasure::new("", ErasureProgress::NotStarted);
    if warning.is_some() && read_from_rows > 0 {
        preview.uses_lost = Some(read_from_rows);
        preview.detail = warning.map(str::to_owned);
    }

    let effect = async move {
        let is_queued = write.app.host.erasures.ask(&id, user);
        if is_queued { Ok(accepted(&id)) } else { Err(Problem::new(ProblemType::ErasureRunning)) }
    };
    Ok(PreparedWrite::checked(work, Done::new(preview), effect).forget_answer())
}

fn accepted(id: &str) -> Done {
    Done::new(Erasure::new(id, ErasureProgress::Running)).status(StatusCode::ACCEPTED)
}

/// The wins of a user in all campaigns.
#[derive(Default)]
struct Wins {
    all: u64,
    /// Those whose use only the shop's table knows.
    read_from_rows: u64,
}

fn count_wins(app: &RouteState, user: &str) -> Wins {
    let spelling = dibs_flow::Spelling::new(user);
    let mut wins = Wins::default();
    for partition in app.flow.partitions() {
        let state = partition.state();
        for (campaign, user) in state.campaigns().iter().filter_map(|listing| spelling.load(listing)) {
            for win in campaign.wins_of(user) {
                wins.all += 1;
                wins.read_from_rows +=
                    u64::from(win.status == Status::Won && app.host.reads_rows_of(campaign.spec()));
            }
        }
    }
    wins
}

/// `GET /v1/erasures/{id}`
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
) -> Result<Json<Erasure>, Problem> {
    let unknown = || {
        Problem::new(ProblemType::UnknownErasure).detail(
            "another node has it, or the server was restarted. Erase the user again: that is harmless",
        )
    };
    app.host.erasures.find(&id).map(|erasure| Json(erasure.shown())).ok_or_else(unknown)
}
