//! The health of this node: its readiness, its background tasks, and its findings.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Extension, Json, extract::State};
use dibs_api::{
    Time,
    health::{HealthQuery, NodeHealth, SagaQueue},
};
use dibs_flow::now;
use dibs_saga::CommandQueue;

use super::{
    findings::{self, node},
    readiness::why_not_ready,
};
use crate::{
    RouteState, caller::access::Caller, staff::reports::overview::read_current, table_reader::Demand,
    wire::extract::Query,
};

/// `GET /v1/health`
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    Extension(caller): Extension<Caller>,
    Query(query): Query<HealthQuery>,
) -> Json<NodeHealth> {
    let not_ready = why_not_ready(&app);
    let mut health = NodeHealth { not_ready, ..NodeHealth::default() };
    if query.findings == Some(true) {
        if health.not_ready.is_none() {
            health.saga_queues = list_queues(&app).await;
        }
        let demand = if query.count_rows == Some(false) { Demand::Latest } else { Demand::Report };
        health.findings = findings::find_all(&app, findings::may_see_causes(&caller), demand).await;
        health.used_in_table = app.scan(list_uses).await;
    } else {
        health.findings = findings::find_now(&app).await;
    }

    health.nodes = app.host.machine.running_nodes();
    health.tasks = node::describe_tasks(&app);
    Json(health)
}

/// The uses that the survey has found while it counted the rows. It reads no table.
fn list_uses(app: &RouteState) -> BTreeMap<String, u64> {
    let mut ids = Vec::new();
    for partition in app.flow.partitions() {
        read_current(partition, now(), |campaign, _| ids.push(campaign.id().to_string()));
    }

    let with_uses = |id: String| {
        let used = app.read_campaign(&id, |campaign, _| app.latest_used_units(campaign)).ok()??;
        Some((id, used))
    };
    ids.into_iter().filter_map(with_uses).collect()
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
