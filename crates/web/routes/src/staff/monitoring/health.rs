//! The health of this node: its readiness, its background tasks, and its findings.

use std::sync::Arc;

use axum::{Extension, Json, extract::State};
use dibs_api::{
    Time,
    health::{HealthQuery, NodeHealth, SagaQueue},
};
use dibs_saga::CommandQueue;

use super::{
    findings::{self, node},
    readiness::why_not_ready,
};
use crate::{RouteState, caller::access::Caller, wire::extract::Query};

/// `GET /v1/health`
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    Extension(caller): Extension<Caller>,
    Query(query): Query<HealthQuery>,
) -> Json<NodeHealth> {
    let not_ready = why_not_ready(&app);
    let (findings, saga_queues) = if query.findings == Some(true) {
        let queues = if not_ready.is_none() { list_queues(&app).await } else { Vec::new() };
        (findings::find_all(&app, findings::may_see_causes(&caller)).await, queues)
    } else {
        (findings::find_now(&app).await, Vec::new())
    };

    let nodes = app.host.machine.running_nodes();
    Json(NodeHealth { not_ready, nodes, tasks: node::describe_tasks(&app), findings, saga_queues })
}

/// The topics in which commands wait. None if the sagas cannot be read, which a finding reports.
async fn list_queues(app: &RouteState) -> Vec<SagaQueue> {
    let Some(sagas) = &app.host.sagas else { return Vec::new() };
    let show = |(topic, queue): (String, CommandQueue)| {
        let (sent_at, oldest_saga) = queue.oldest?;
        let oldest_sent_at = Time::from_ms(sent_at.cast_signed());
        Some(SagaQueue { topic, commands: queue.commands, oldest_sent_at, oldest_saga })
    };
    sagas.queues().await.unwrap_or_default().into_iter().filter_map(show).collect()
}
