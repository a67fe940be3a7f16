//! Reports whether the steps of sagas get their replies.

use std::sync::Arc;

use axum::extract::State;
use dibs_api::{
    Time,
    health::{Finding, SagaQueue},
    sagas::{PausedTopic, Saga, SagaPage, SagaSelection},
};
use dibs_saga::CommandQueue;

use super::kind::{OVERDUE_SAGAS, SAGA_FILE, SAGA_TIMEOUTS, STUCK_SAGAS, unchecked};
use crate::{
    RouteState,
    staff::messaging::sagas,
    wire::{extract::Query, problem::Problem},
};

/// Maximum number of stuck sagas that their finding names.
const NAMED_SAGAS: usize = 10;

/// If the sagas cannot be read, one finding says so.
pub(super) async fn check(app: &Arc<RouteState>) -> Vec<Finding> {
    let found = find(app).await;
    found.unwrap_or_else(|problem| vec![unchecked(STUCK_SAGAS, STUCK_SAGAS.source, problem)])
}

async fn find(app: &Arc<RouteState>) -> Result<Vec<Finding>, Problem> {
    let stuck = SagaSelection {
        state: Some("needs_attention".into()),
        limit: Some(NAMED_SAGAS),
        ..SagaSelection::default()
    };
    let stuck = sagas::list(State(app.clone()), Query(stuck)).await?.0;
    let Some(sagas) = &app.host.sagas else { return Ok(Vec::new()) };
    let mut findings = Vec::new();

    for (saga, count) in sagas.count_overdue().await.map_err(Problem::unavailable)? {
        let message =
            format!("Sagas that take longer than expected: {count}. See `dibs saga list --saga {saga}`");
        findings.extend((count > 0).then(|| OVERDUE_SAGAS.with(message)));
    }
    for PausedTopic { topic, waiting } in &stuck.paused_topics {
        findings.push(OVERDUE_SAGAS.with(format!(
            "Sagas that wait because {topic} is paused: {waiting}. Continue with `dibs saga resume {topic}`"
        )));
    }
    findings.extend(describe_stuck(&stuck));

    for (topic, queue) in sagas.queues().await.map_err(Problem::unavailable)? {
        for ((saga, step), count) in queue.timed_out {
            findings.push(SAGA_TIMEOUTS.with(format!(
                "Commands of the step {step} of {saga} that get no reply in time: {count}. Check the service that reads \
                 {topic}. To save their retries meanwhile, run `dibs saga pause {topic}`"
            )));
        }
    }

    let ignored = sagas.describe_ignored_definitions().await.map_err(Problem::unavailable)?;
    findings.extend(ignored.into_iter().map(|message| SAGA_FILE.with(message)));
    Ok(findings)
}

fn describe_stuck(SagaPage { matching: count, sagas, .. }: &SagaPage) -> Option<Finding> {
    let describe = |saga: &Saga| {
        let step = saga.step.as_deref().unwrap_or_default();
        let error = saga.describe_error().unwrap_or_default();
        format!(". {} at {step} ({error:.200})", saga.id)
    };
    let first: String = sagas.iter().map(describe).collect();
    let message = format!("Stuck sagas: {count}. See `dibs saga list --state needs_attention`{first}");
    (*count > 0).then(|| STUCK_SAGAS.with(message))
}

/// The topics in which commands wait. None if the sagas cannot be read, which [`check`] reports.
pub(super) async fn list_queues(app: &RouteState) -> Vec<SagaQueue> {
    let Some(sagas) = &app.host.sagas else { return Vec::new() };
    let show = |(topic, queue): (String, CommandQueue)| {
        let (sent_at, oldest_saga) = queue.oldest?;
        let oldest_sent_at = Time::from_ms(sent_at.cast_signed());
        Some(SagaQueue { topic, commands: queue.commands, oldest_sent_at, oldest_saga })
    };
    sagas.queues().await.unwrap_or_default().into_iter().filter_map(show).collect()
}
