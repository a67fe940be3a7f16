//! The pre-launch checks: the findings that concern one campaign, or the server that it runs on.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_api::{
    Time,
    campaigns::CampaignState,
    findings::{Finding, Scope},
    live::CampaignChecks,
    plan::CampaignPlan,
};
use dibs_flow::now;

use super::findings::{self, Subject};
use crate::{
    RouteState,
    caller::access::Caller,
    staff::{planning::plan, running::codes},
    view::calendar,
    wire::{extract::Path, problem::Problem},
};

/// `GET /v1/campaigns/{id}/checks`
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    axum::Extension(caller): axum::Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Json<CampaignChecks>, Problem> {
    let subject = Subject::read(&app, &id)?;
    let findings = findings::find_for(&app, &subject, findings::may_see_causes(&caller)).await;

    let state = subject.state;
    let can_open = matches!(state, CampaignState::Scheduled | CampaignState::Open | CampaignState::SoldOut);
    let ready = can_open && !findings.iter().any(Finding::prevents_opening);

    let mistakes =
        findings.iter().filter(|finding| finding.kind.info().scope == Scope::Plan).cloned().collect();
    let terms = plan::terms_of(&app, &id, &subject.spec);
    let next_win = plan::next_win(&subject.spec, now());
    let plan = CampaignPlan {
        terms,
        mistakes,
        next_win,
        calendar: Some(calendar::of(&subject.spec)),
        edits: Vec::new(),
    };
    Ok(Json(CampaignChecks {
        at: Time(now()),
        ready,
        state,
        findings,
        codes: codes::count(&app, &subject.id),
        plan,
    }))
}
