//! What load balancers and Prometheus poll: liveness, readiness and metrics.

use std::sync::Arc;

use axum::{extract::State, response::IntoResponse};
use dibs_api::Time;
use hyper::header;

use super::readiness::{claim_failure, is_ready};
use crate::{RouteState, wire::problem::Problem};

/// `GET /healthz`: the process runs.
pub(crate) async fn health() -> &'static str {
    "ok\n"
}

/// `GET /readyz`: whether a load balancer should send claims here.
pub(crate) async fn ready(State(app): State<Arc<RouteState>>) -> Result<String, Problem> {
    if app.is_stop_announced() {
        return Err(Problem::not_ready().detail("the node stops soon: ask another node"));
    }

    if is_ready(&app) {
        let test_clock =
            app.host.test_clock.as_ref().map(|_| format!("test clock: {}\n", Time(dibs_flow::now())));
        return Ok(format!("ready\n{}", test_clock.unwrap_or_default()));
    }
    let problem = Problem::not_ready();
    Err(match claim_failure(&app) {
        Some(failure) => problem.detail(failure),
        None => problem,
    })
}

/// `GET /metrics`
pub(crate) async fn metrics(
    State(app): State<Arc<RouteState>>,
    headers: header::HeaderMap,
) -> impl IntoResponse {
    let mut text = app.render_metrics();
    super::findings::gauge::render(&app, &mut text).await;
    super::prometheus::event_metrics::render(&app, app.is_staff(&headers).await, &mut text).await;
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text)
}
