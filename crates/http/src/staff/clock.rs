//! The time of the server, and its test clock.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_flow::{Work, now, real_now};
use dibs_model::Timestamp;
use hyper::StatusCode;
use serde::{Deserialize, Serialize};

use super::take_over::wins_may_be_missing;
use crate::{
    Advanced, App, TestClock, view,
    wire::problem::Problem,
    write::{Done, Plan, Write, difference, work},
};

/// Furthest that a test clock goes beyond the real time: 100 years.
const MAX_AHEAD_DAYS: u32 = 36_525;
/// A `to` that has passed at most so long ago counts as now, in ms. The clock keeps running, and a retry names the same time.
const PASSED_MS: i64 = 60_000;

/// The time of the server.
#[derive(Serialize)]
pub(crate) struct Clock {
    now: String,
    test_clock: bool,
    /// How far `now` is ahead of the real time.
    ahead_ms: i64,
}

impl Clock {
    fn read(app: &App) -> Clock {
        Clock {
            now: view::time(now()),
            test_clock: app.test_clock().is_some(),
            ahead_ms: dibs_clock::ahead_ms(),
        }
    }
}

/// How far to move a test clock.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Advance {
    seconds: Option<u32>,
    to: Option<String>,
}

impl Advance {
    fn target(&self, now: Timestamp) -> Result<Timestamp, Problem> {
        let target = match (self.seconds, &self.to) {
            (Some(seconds), None) => now.plus_seconds(seconds),
            (None, Some(to)) => view::parse_time(to).map_err(Problem::invalid)?,
            _ => return Err(Problem::invalid("send either `seconds` or `to`")),
        };
        if target.0 < now.0 - PASSED_MS {
            let now = view::time(now);
            return Err(Problem::invalid(format!(
                "the clock is at {now}, and never goes back. To finish what is due, send {{\"seconds\":0}}"
            )));
        }
        if target > real_now().plus_days(MAX_AHEAD_DAYS) {
            return Err(Problem::invalid("the clock can be at most 100 years ahead"));
        }
        Ok(target)
    }
}

/// A test clock that has moved.
#[derive(Serialize)]
pub(crate) struct MovedClock {
    #[serde(flatten)]
    clock: Clock,
    #[serde(flatten)]
    advanced: Advanced,
}

/// `GET /v1/clock`
pub(crate) async fn show(State(app): State<Arc<App>>) -> Json<Clock> {
    Json(Clock::read(&app))
}

/// `POST /v1/clock/advance`
pub(crate) async fn advance(write: Arc<Write>) -> Result<Plan, Problem> {
    let (request, app): (Advance, _) = (write.body()?, write.app.clone());
    test_clock(&app)?;
    let (from, to) = (now(), request.target(now())?);
    // No reservation of such a campaign would end.
    if let Some(waiting) = dibs_takeover::unsettled(&app.flow).iter().find(|campaign| campaign.waits) {
        return Err(wins_may_be_missing(waiting.id.as_str(), waiting.may_be_missing));
    }
    let work = Work {
        changes: vec![difference("now", view::time(from), view::time(to))],
        ..work("advance_clock", None)
    };
    let preview =
        Done::new(MovedClock { clock: Clock::read(&app), advanced: Advanced { waiting_coupons: 0 } });
    Ok(Plan::checked(work, preview, async move {
        Ok(Done::new(move_clock(&app, &request).await?).changed(request.seconds != Some(0)))
    }))
}

fn test_clock(app: &App) -> Result<&TestClock, Problem> {
    app.test_clock().ok_or_else(|| {
        Problem::new(StatusCode::CONFLICT, "no_test_clock", "The time of this server is real")
            .detail("start a server for your tests with --test-clock and a new data folder")
    })
}

async fn move_clock(app: &App, request: &Advance) -> Result<MovedClock, Problem> {
    let clock = test_clock(app)?;
    let _moving = clock.moving.lock().await;
    let target = request.target(now())?;
    let advanced = tokio::select! {
        advanced = (clock.advance)(target) => advanced,
        () = app.stopping() => Err("the server stops".to_owned()),
    };
    match advanced {
        Ok(advanced) => Ok(MovedClock { clock: Clock::read(app), advanced }),
        Err(why) => {
            let (now, to) = (view::time(now()), view::time(target.max(now())));
            Err(Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "not_finished",
                "Not everything that is due has happened",
            )
            .detail(format!(r#"{why}. The clock is at {now}. To continue, send {{"to":"{to}"}}"#)))
        }
    }
}
