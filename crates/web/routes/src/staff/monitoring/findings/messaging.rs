//! The probes of coupon events, dead-letter topics and sagas.

use std::{sync::Arc, time::Duration};

use axum::extract::State;
use dibs_api::{
    Time,
    events::DeadLetterGroup,
    findings::{Finding, FindingKind as Kind},
    sagas::{PausedTopic, Saga, SagaPage, SagaSelection},
};
use dibs_saga::{Trouble, Troubled, runtime::is_start_failure};
use tokio::time::timeout;

use super::counted;
use crate::{
    RouteState,
    staff::messaging::{dead_letters, refused_events, sagas},
    wire::{extract::Query, problem::Problem},
};

/// Maximum number of stuck sagas that their finding names.
const NAMED_SAGAS: usize = 10;
/// How long a saga that has used up its retries is reported, in ms.
const GAVE_UP_REPORT_MS: u64 = 24 * 3_600_000;
/// Longest wait of a scrape for the sagas.
const SCRAPE_WAIT: Duration = Duration::from_secs(1);

pub(super) async fn find_refused_events(app: &Arc<RouteState>, may_see_causes: bool) -> Vec<Finding> {
    let causes = match refused_events::list(State(app.clone())).await {
        Ok(listed) => listed.0.causes,
        Err(problem) => return vec![Kind::RefusedEvents.unchecked(problem)],
    };
    let Some(first) = causes.first() else { return Vec::new() };

    let mut found = counted(Kind::RefusedEvents, causes.iter().map(|cause| cause.count as u64).sum());
    if may_see_causes {
        found.message += &format!(" The receiver responds: {}.", first.reason);
    }
    vec![found]
}

pub(super) async fn find_dead_letters(app: &RouteState, may_see_causes: bool) -> Vec<Finding> {
    let mut found = Vec::new();
    for groups in dead_letters::find_unresolved(app).await {
        match groups {
            Ok(groups) => found.extend(groups.iter().map(|group| describe_letters(group, may_see_causes))),
            Err(problem) => found.push(Kind::DeadLetters.unchecked(problem)),
        }
    }
    found
}

fn describe_letters(letters: &dead_letters::Unresolved, may_see_causes: bool) -> Finding {
    let DeadLetterGroup { topic, cause, message, .. } = &letters.group;
    let mut found = match may_see_causes {
        true => Kind::DeadLetters.with(format!("{topic} ({cause})")),
        false => Kind::DeadLetters.with(topic),
    };
    if let Some(expiry) = letters.expires_at {
        found.message += &format!(" The oldest expires at {expiry}.");
        found.value.at = Some(expiry);
    }
    if is_start_failure(cause) {
        found.fix = match may_see_causes {
            true => format!("The latest one says: {message}."),
            false => "Each of them says how to start its saga.".to_owned(),
        };
    }
    found
}

/// This needs no survey, because its alert must fire before the retries are used up. If the sagas cannot be
/// read, [`find_in_sagas`] says so.
pub(super) async fn find_saga_timeouts(app: &RouteState) -> Vec<Finding> {
    let Some(sagas) = &app.host.sagas else { return Vec::new() };
    let Ok(Ok(queues)) = timeout(SCRAPE_WAIT, sagas.queues()).await else { return Vec::new() };

    let mut found = Vec::new();
    for (topic, queue) in queues {
        let Some(failing) = queue.failing else { continue };
        let Some(first) = failing.first.first() else { continue };
        let since = Time::from_ms(first.since.cast_signed());
        let mut detail = format!("{} in {topic} since {since}", failing.count);

        // The oldest commands are repeated most rarely, so their errors can be out of date.
        let is_named = |latest: &&Trouble| failing.first.iter().any(|named| named.error == latest.error);
        if let Some(Trouble { error, .. }) = queue.latest_failure.as_ref().filter(|latest| !is_named(latest))
        {
            detail += &format!(". The latest error is {error:.200}");
        }
        found.push(Kind::SagaTimeouts.with(detail + &name_sagas(&failing)));
    }
    found
}

/// The first sagas with their steps and their last errors, each as a sentence.
fn name_sagas(sagas: &Troubled) -> String {
    let describe = |Trouble { saga, step, error, .. }: &Trouble| format!(". {saga} at {step} ({error:.200})");
    sagas.first.iter().map(describe).collect()
}

pub(super) async fn find_in_sagas(app: &Arc<RouteState>) -> Vec<Finding> {
    read_sagas(app).await.unwrap_or_else(|problem| vec![Kind::StuckSagas.unchecked(problem)])
}

async fn read_sagas(app: &Arc<RouteState>) -> Result<Vec<Finding>, Problem> {
    let Some(running) = &app.host.sagas else { return Ok(Vec::new()) };
    let stuck = SagaSelection {
        state: Some("needs_attention".into()),
        limit: Some(NAMED_SAGAS),
        ..SagaSelection::default()
    };
    let stuck = sagas::list(State(app.clone()), Query(stuck)).await?.0;

    let mut found = Vec::from_iter(describe_stuck(&stuck));
    for PausedTopic { topic, waiting } in &stuck.paused_topics {
        found.push(Kind::PausedTopic.with(format!("{waiting} for {topic}")));
    }
    for (saga, count) in running.count_overdue().await.map_err(Problem::unavailable)? {
        if count > 0 {
            found.push(Kind::OverdueSagas.with(format!("{count} of {saga}")));
        }
    }

    let since = dibs_flow::now().0.cast_unsigned().saturating_sub(GAVE_UP_REPORT_MS);
    let given_up = running.given_up(since).await.map_err(Problem::unavailable)?;
    if given_up.count > 0 {
        found.push(Kind::SagasGaveUp.with(format!("{}{}", given_up.count, name_sagas(&given_up))));
    }

    let ignored = running.describe_ignored_definitions().await.map_err(Problem::unavailable)?;
    found.extend(ignored.into_iter().map(|why| Kind::SagaFile.with(why)));
    Ok(found)
}

fn describe_stuck(SagaPage { matching, sagas, .. }: &SagaPage) -> Option<Finding> {
    let describe = |saga: &Saga| {
        let step = saga.step.as_ref().map(|step| format!(" at {step}")).unwrap_or_default();
        let error = saga.describe_error().unwrap_or_default();
        format!(". {}{step} ({error:.200})", saga.id)
    };
    let first: String = sagas.iter().map(describe).collect();
    (*matching > 0).then(|| Kind::StuckSagas.with(format!("{matching}{first}")))
}
