//! The health of this node: its readiness, its background tasks, and all that needs a person.

pub(crate) mod gauge;
mod kind;
mod node;
mod openings;
mod sagas;
mod survey;
mod table_rows;

use std::sync::Arc;

use axum::{Extension, Json, extract::State};
use dibs_api::health::{Finding, HealthQuery, NodeHealth};

use crate::{
    RouteState,
    caller::access::{Caller, OPERATE},
    wire::extract::Query,
};

/// `GET /v1/health`: the readiness and the tasks of this node. With `?findings=true`, it also runs the
/// survey, which has the slower checks of the databases, Kafka and the campaigns.
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    Extension(caller): Extension<Caller>,
    Query(query): Query<HealthQuery>,
) -> Json<NodeHealth> {
    let not_ready = node::why_not_ready(&app);
    let wants_all = query.findings == Some(true);
    let surveyed = match caller.role() {
        // Skip the survey on a node that is not ready. Each check would wait, and then repeat the same cause.
        _ if not_ready.is_some() => Vec::new(),
        _ if !wants_all => survey::find_risks(&app).await,
        Some(role) if OPERATE.contains(&role) => gauge::refresh(&app).await,
        _ => {
            let may_operate = false;
            survey::run(&app, may_operate).await
        }
    };

    let risk_kinds = [kind::DATABASE_RISK.name, kind::UNSYNCED_COMMITS.name];
    let risks = surveyed.iter().filter(|finding| risk_kinds.contains(&finding.kind.as_str()));
    let warnings = risks.map(|risk| risk.message.clone()).collect();

    let tasks = node::describe_tasks(&app);
    let problems = node::find_problems(&app);
    let mut findings =
        [node::describe_failures(not_ready.as_deref(), &tasks), problems.clone(), surveyed].concat();
    // A database that is away comes first, because it explains the failures of several tasks.
    findings.sort_by_key(|finding| finding.kind != kind::DATABASE.name);

    let problems = problems.into_iter().map(|Finding { message, .. }| message).collect();
    let nodes = app.host.machine.running_nodes();
    let saga_queues =
        if wants_all && not_ready.is_none() { sagas::list_queues(&app).await } else { Vec::new() };
    let findings = wants_all.then_some(findings);
    Json(NodeHealth { not_ready, nodes, tasks, problems, warnings, findings, saga_queues })
}
