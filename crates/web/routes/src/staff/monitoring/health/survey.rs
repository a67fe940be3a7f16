//! The findings that need the databases, Kafka or a pass over the campaigns. A source that cannot be read is
//! a finding too.

use std::sync::Arc;

use axum::extract::State;
use dibs_api::{
    campaigns::{Campaign, CampaignState},
    health::Finding,
    operations::RefusedCoupons,
};
use dibs_flow::now;
use dibs_http::{LoginHealth, READ_ONLY_LOGIN, UserSource};
use dibs_model::Setting;

use super::{
    kind::{self, Kind, unchecked},
    openings, sagas, table_rows,
};
use crate::{
    RouteState,
    host::DatabaseRisk,
    staff::{
        messaging::{dead_letters, refused_events},
        monitoring::ledger,
        planning::plan,
        reports::overview::read_current,
        running::intake,
    },
    view::with_note,
    wire::problem::Problem,
};

type Messages = Result<Vec<String>, Problem>;

/// Runs all checks, and returns their findings.
///
/// `may_operate` says that the caller is an operator or admin. Only they see rejected events and
/// dead-lettered records, as in the routes that list those.
pub(super) async fn run(app: &Arc<RouteState>, may_operate: bool) -> Vec<Finding> {
    let ledger = ledger::show(State(app.clone())).await.0;
    // If the database is down, the checks that need it are skipped. Each would wait, and then repeat its
    // error.
    let has_database = ledger.reason.error.is_none();
    let outage = ledger.reason.error.map(|error| format!("The ledger's database does not respond: {error}"));
    let campaigns = app.scan(read_campaigns).await;

    let mut findings = Vec::new();
    let mut add = |kind: Kind, messages: Messages| match messages {
        Ok(messages) => findings.extend(messages.into_iter().map(|message| kind.with(message))),
        Err(problem) => findings.push(unchecked(kind, kind.source, problem)),
    };

    add(kind::DATABASE, Ok(Vec::from_iter(outage)));
    add(kind::REFUSED_COUPONS, Ok(Vec::from_iter(ledger.refused.as_ref().map(describe_refused))));
    add(kind::WITHHELD, Ok(campaigns.iter().filter_map(check_withheld).collect()));
    add(kind::QUEUE, Ok(campaigns.iter().filter_map(check_queue).collect()));
    add(kind::UNPAID_COUPONS, Ok(check_payments(app, &campaigns)));
    add(kind::INTAKE, Ok(check_intake(app).await));
    add(kind::DRAW, Ok(check_draws(app)));
    add(kind::CHECK_WARNING, Ok(check_login(app)));

    if may_operate && has_database {
        add(kind::REFUSED_EVENTS, check_events(app).await);
    }

    if may_operate {
        add(kind::DEAD_LETTERS, check_dead_letters(app).await);
    } else {
        let cause = "this needs an API key with the role operator or admin";
        findings.extend(
            [kind::REFUSED_EVENTS, kind::DEAD_LETTERS].map(|kind| unchecked(kind, kind.source, cause)),
        );
    }

    findings.extend(sagas::check(app).await);
    if has_database {
        findings.extend(openings::check(app, &campaigns).await);
        findings.extend(table_rows::check(app, &campaigns).await);
    }
    findings.extend(find_risks(app).await);
    findings
}

pub(super) async fn find_risks(app: &RouteState) -> Vec<Finding> {
    let risks = app.host.ledger.find_risks().await;
    let finding = |risk: DatabaseRisk| {
        let kind = if risk.is_critical { kind::UNSYNCED_COMMITS } else { kind::DATABASE_RISK };
        kind.with(risk.message)
    };
    risks.into_iter().map(finding).collect()
}

fn read_campaigns(app: &RouteState) -> Vec<Campaign> {
    let mut ids = Vec::new();
    for partition in app.flow.partitions() {
        read_current(partition, now(), |campaign, _| ids.push(campaign.id().clone()));
    }
    ids.sort();
    // A draft can be deleted meanwhile.
    ids.iter().filter_map(|id| with_note(app, id.as_str()).ok()).collect()
}

fn describe_refused(RefusedCoupons { count, coupons }: &RefusedCoupons) -> String {
    let first = coupons
        .first()
        .map(|first| format!(". The first is in {}, rank {}: {}", first.campaign, first.rank, first.reason));
    format!("Coupons that the database rejects: {count}{}", first.unwrap_or_default())
}

fn check_withheld(campaign: &Campaign) -> Option<String> {
    let units = campaign.withheld.filter(|units| *units > 0 && campaign.state == CampaignState::SoldOut)?;
    Some(format!(
        "{} is sold out, but units are withheld since a restore: {units}. See `dibs take-over show`, or close the campaign",
        campaign.id
    ))
}

fn check_queue(campaign: &Campaign) -> Option<String> {
    let is_held = campaign.settings.get(Setting::PacePerMinute) == 0;
    let queued = campaign.queued.filter(|queued| *queued > 0 && is_held)?;
    let id = &campaign.id;
    Some(format!(
        "Queued winners who wait at a pace of 0: {queued}. Admit them with `dibs campaign change {id} --pace-per-minute N`"
    ))
}

/// Finds the paid campaigns whose customers can confirm or cancel by themselves. Some shops intend that.
fn check_payments(app: &RouteState, campaigns: &[Campaign]) -> Vec<String> {
    let mut messages = Vec::new();
    for Campaign { id, .. } in campaigns {
        let state = app.flow.partition(id).state();
        let mistakes = state.campaign(id).map(|campaign| plan::find_unpaid_paths(app, campaign.spec()));
        messages.extend(mistakes.into_iter().flatten().map(|mistake| format!("{id}: {}", mistake.text)));
    }
    messages
}

async fn check_intake(app: &RouteState) -> Vec<String> {
    let mut ids = Vec::from_iter(intake::fetch_failing(app).await.into_keys());
    ids.sort();
    ids.iter().map(|id| format!("The intake topic fails its check. See `dibs campaign show {id}`")).collect()
}

fn check_draws(app: &RouteState) -> Vec<String> {
    let mut ids = Vec::new();
    for partition in app.flow.partitions() {
        ids.extend(partition.state().due_draws(now()).map(|(campaign, _)| campaign.id().clone()));
    }
    ids.iter().map(|id| format!("A draw waits for its seed. See `dibs campaign draw {id}`")).collect()
}

/// Only warnings: everybody can send an invalid token, and the others may be intended.
fn check_login(app: &RouteState) -> Vec<String> {
    let mut warnings = Vec::new();
    if matches!(&app.users, UserSource::Jwt(verifier) if verifier.health() == LoginHealth::Unverified) {
        warnings.push(
            "The login is untested, because the latest JWT had an invalid signature. Sign in on the event page. \
             If this stays, the node has the wrong JWT key or secret"
                .to_owned(),
        );
    }
    if app.is_backend_only() && app.users.is_login() {
        warnings.push(format!("Customers cannot claim: {READ_ONLY_LOGIN}"));
    }
    for (campaign, claims, cause) in app.partly_rejected_campaigns() {
        warnings.push(format!("Invalid claims of signed-in customers in {campaign}: {claims}. {cause}"));
    }
    warnings
}

async fn check_events(app: &Arc<RouteState>) -> Messages {
    let causes = refused_events::list(State(app.clone())).await?.0.causes.into_iter();
    Ok(causes
        .map(|cause| format!("Events that their receiver rejects: {} ({})", cause.count, cause.reason))
        .collect())
}

async fn check_dead_letters(app: &RouteState) -> Messages {
    let groups = dead_letters::find_unresolved(app).await?.into_iter();
    let advice = if app.host.has_kafka { "Resolve them in the console" } else { "The console lists them" };
    Ok(groups
        .map(|group| format!("{} has dead-lettered records ({}). {advice}", group.topic, group.cause))
        .collect())
}
