//! The time of the server, and its test clock.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_api::{
    Time,
    operations::{AdvanceClock, Clock, MovedClock},
};
use dibs_flow::{Work, now};
use dibs_model::Timestamp;

use crate::{
    RouteState, TestClock, Unfinished,
    staff::running::take_over::wins_may_be_missing,
    wire::problem::{Problem, ProblemType},
    write::{Done, PreparedWrite, Write, difference, work},
};

/// A `to` that has passed at most so long ago counts as now, in ms. The clock keeps running, and a retry
/// names the same time.
const PASSED_MS: i64 = 60_000;

fn read(app: &RouteState) -> Clock {
    Clock { now: Time(now()), test_clock: app.host.test_clock.is_some(), ahead_ms: dibs_clock::ahead_ms() }
}

fn target(request: &AdvanceClock, now: Timestamp) -> Result<Timestamp, Problem> {
    let target = match (request.seconds, &request.to) {
        (Some(seconds), None) => now.plus_seconds(seconds),
        (None, Some(to)) => Time::parse(to).map_err(Problem::invalid)?,
        _ => return Err(Problem::invalid("send either `seconds` or `to`")),
    };
    if target.0 < now.0 - PASSED_MS {
        let now = Time(now);
        return Err(Problem::invalid(format!(
            "the clock is at {now}, and never goes back. To finish what is due, send {{\"seconds\":0}}. \
             For an earlier time, start a new server with --test-clock-start"
        )));
    }
    if target > TestClock::latest_time() {
        return Err(Problem::invalid("the clock can be at most 100 years ahead"));
    }
    Ok(target)
}

/// `GET /v1/clock`
pub(crate) async fn show(State(app): State<Arc<RouteState>>) -> Json<Clock> {
    Json(read(&app))
}

/// `POST /v1/clock/advance`
pub(crate) async fn advance(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let request: AdvanceClock = write.body()?;
    let app = write.app.clone();
    test_clock(&app)?;
    let from = now();
    let to = target(&request, now())?;

    // No reservation of such a campaign would end.
    if let Some(waiting) = dibs_takeover::unsettled(&app.flow).iter().find(|campaign| campaign.waits) {
        return Err(wins_may_be_missing(waiting.id.as_str(), waiting.may_be_missing));
    }

    let work = Work {
        changes: vec![difference("now", Time(from).to_string(), Time(to).to_string())],
        ..work("advance_clock", None)
    };
    let preview = Done::new(MovedClock { clock: read(&app), waiting_coupons: 0 });
    let effect = async move {
        let moved = move_clock(&app, &request).await?;
        Ok(Done::new(moved).changed(request.seconds != Some(0)))
    };
    Ok(PreparedWrite::checked(work, preview, effect).only_once())
}

fn test_clock(app: &RouteState) -> Result<&TestClock, Problem> {
    app.host.test_clock.as_ref().ok_or_else(|| {
        Problem::new(ProblemType::NoTestClock)
            .detail("start a server for your tests with --test-clock and a new data directory")
    })
}

async fn move_clock(app: &RouteState, request: &AdvanceClock) -> Result<MovedClock, Problem> {
    let clock = test_clock(app)?;
    let _moving = clock.moving.lock().await;
    let target = target(request, now())?;

    let advanced = tokio::select! {
        advanced = clock.work.advance(target) => advanced,
        () = app.stopping() => Err(Unfinished("the server stops".to_owned())),
    };

    match advanced {
        Ok(waiting_coupons) => Ok(MovedClock { clock: read(app), waiting_coupons }),
        Err(why) => {
            let to = Time(target.max(now()));
            let now = Time(now());
            Err(Problem::new(ProblemType::NotFinished)
                .detail(format!(r#"{why}. The clock is at {now}. To continue, send {{"to":"{to}"}}"#)))
        }
    }
}
