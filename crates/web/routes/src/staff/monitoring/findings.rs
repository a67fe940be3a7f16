//! Runs the probes, each of which finds some kinds of the [table](dibs_api::findings::FindingKind).
//!
//! A *survey* runs the probes that need a database, Kafka or a pass over the campaigns. The others run for
//! each request. Those of a definition are in `planning::plan`, because writes need them too.

mod campaign;
pub(crate) mod gauge;
mod messaging;
pub(super) mod node;
mod opening;
mod table_rows;
mod topics;
mod waits;

use std::sync::Arc;

use dibs_api::{
    campaigns::CampaignState,
    findings::{Finding, FindingKind},
};
use dibs_flow::now;
use futures_util::future::join_all;

pub(super) use self::campaign::Subject;
use super::{ledger::SLOW_US, readiness::is_ready};
use crate::{
    RouteState,
    caller::access::{Caller, OPERATE},
    staff::{planning::plan, reports::overview::read_current},
    table_reader::Demand,
};

/// Maximum number of openings that a survey checks. Each queries the database, and follows the page's link.
const OPENINGS: usize = 10;

/// Only operators and admins see why events and records were rejected, as in the routes that list those.
pub(super) fn may_see_causes(caller: &Caller) -> bool {
    caller.role().is_some_and(|role| OPERATE.contains(&role))
}

/// The findings that need no survey.
pub(super) async fn find_now(app: &RouteState) -> Vec<Finding> {
    finish(app, [node::find(app), messaging::find_saga_timeouts(app).await].concat())
}

/// All findings of this node and of its current campaigns.
pub(super) async fn find_all(app: &Arc<RouteState>, may_see_causes: bool, demand: Demand) -> Vec<Finding> {
    let surveyed = if may_see_causes && demand != Demand::Latest {
        gauge::refresh(app, demand).await
    } else {
        survey(app, may_see_causes, demand).await
    };
    finish(app, [find_now(app).await, surveyed].concat())
}

/// The findings of this node and of one campaign. Unlike a survey, it always checks the campaign's opening.
pub(super) async fn find_for(app: &Arc<RouteState>, subject: &Subject, may_see_causes: bool) -> Vec<Finding> {
    let (in_services, in_intake, in_opening, earlier_rows) = tokio::join!(
        find_in_services(app, may_see_causes),
        campaign::find_in_intake(app, subject),
        opening::find(app, subject),
        plan::search_earlier_rows(app, subject.id.as_str(), &subject.spec),
    );
    let mut found = [find_now(app).await, in_services, in_opening].concat();
    found.extend(in_intake);
    found.extend(earlier_rows.map(|found| found.of(subject.id.as_str())));
    found.extend(campaign::find(app, subject));
    found.extend(table_rows::find_in_latest_count(app, subject));

    found.retain(|finding| finding.subject.as_deref().is_none_or(|id| id == subject.id.as_str()));
    finish(app, found)
}

async fn survey(app: &Arc<RouteState>, may_see_causes: bool, demand: Demand) -> Vec<Finding> {
    if !is_ready(app) {
        // Each probe would wait, and then repeat the same cause. Only the database can explain it.
        return Vec::from_iter(find_in_database(app).await);
    }

    let (subjects, mut found) = app.scan(survey_campaigns).await;
    found.extend(find_in_services(app, may_see_causes).await);
    let intakes = join_all(subjects.iter().map(|subject| campaign::find_in_intake(app, subject))).await;
    found.extend(intakes.into_iter().flatten());

    // Each of the other probes would wait for the database, and then repeat its error.
    if found.iter().any(|finding| finding.kind == FindingKind::Database) {
        return finish(app, found);
    }

    let mut scheduled = Vec::from_iter(subjects.iter().filter(|one| one.state == CampaignState::Scheduled));
    scheduled.sort_by_key(|subject| subject.opens_at);
    for subject in scheduled.iter().take(OPENINGS) {
        let in_opening = opening::find(app, subject).await;
        // Behind a lock of the shop's table, each further opening would wait, and repeat the same cause.
        let is_unchecked = in_opening.iter().any(|finding| finding.kind == FindingKind::Unchecked);
        found.extend(in_opening);
        if is_unchecked {
            break;
        }
    }
    if scheduled.len() > OPENINGS {
        found.push(FindingKind::LaterOpenings.with(format!("{} are scheduled", scheduled.len())));
    }

    found.extend(table_rows::count(app, &subjects, demand).await);
    finish(app, found)
}

/// Returns the published campaigns that are not old, and what their states tell.
fn survey_campaigns(app: &RouteState) -> (Vec<Subject>, Vec<Finding>) {
    let mut ids = Vec::new();
    for partition in app.flow.partitions() {
        read_current(partition, now(), |campaign, _| ids.push(campaign.id().clone()));
    }

    // A draft can be deleted meanwhile.
    let subjects = ids.iter().filter_map(|id| Subject::read(app, id.as_str()).ok());
    let subjects = Vec::from_iter(subjects.filter(|subject| !subject.spec.draft));
    let found = subjects.iter().flat_map(|subject| campaign::find(app, subject)).collect();
    (subjects, found)
}

/// Asks the databases, Kafka and the sagas.
async fn find_in_services(app: &Arc<RouteState>, may_see_causes: bool) -> Vec<Finding> {
    let mut found = Vec::from_iter(find_in_database(app).await);
    if !is_ready(app) {
        return found;
    }
    if found.iter().all(|finding| finding.kind != FindingKind::Database) {
        found.extend(messaging::find_refused_events(app, may_see_causes).await);
    }

    let (risks, topics, letters, sagas) = tokio::join!(
        app.host.ledger.find_risks(),
        topics::find_unsafe(app),
        messaging::find_dead_letters(app, may_see_causes),
        messaging::find_in_sagas(app),
    );
    [found, risks, topics, letters, sagas].concat()
}

async fn find_in_database(app: &RouteState) -> Option<Finding> {
    match app.ledger.ping(app).await {
        Err(why) => Some(FindingKind::Database.with(why)),
        Ok(latency_us) if latency_us > SLOW_US => {
            Some(FindingKind::SlowDatabase.with(format!("{} ms", latency_us / 1_000)))
        }
        Ok(_) => None,
    }
}

/// Marks the accepted findings, and puts the most urgent first. A finding of the server that the openings of
/// several campaigns have found stays once.
fn finish(app: &RouteState, mut found: Vec<Finding>) -> Vec<Finding> {
    for finding in &mut found {
        app.apply_acceptance(finding);
    }
    found.sort_by(|a, b| {
        (a.severity, a.kind, &a.subject, &a.message).cmp(&(b.severity, b.kind, &b.subject, &b.message))
    });
    found.dedup_by(|a, b| (&a.subject, &a.message) == (&b.subject, &b.message));
    found
}

/// A finding with a count, both in its message and in its value.
fn counted(kind: FindingKind, count: u64) -> Finding {
    let mut finding = kind.with(count);
    finding.value.count = Some(count);
    finding
}
