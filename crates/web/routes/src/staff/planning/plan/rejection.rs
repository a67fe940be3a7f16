//! Rejects a write that introduces a hazard, or a mistake that nobody can intend. Existing campaigns, retries
//! and other edits pass, so `accept` needs no storage.

use dibs_api::{
    hazards::{Hazard, how_to_accept},
    plan::{PlanStatement, StatementKind as Kind},
};
use dibs_model::{CampaignSpec, Setting, UnusedCoupons};
use serde_json::json;

use super::{hazards, table};
use crate::{
    RouteState,
    wire::problem::{Problem, ProblemType},
};

/// Fails if the change from `before` to `after` introduces one of these mistakes. `found` has those of
/// `after` that are not accepted. A draft passes, and introduces its mistakes when it is published.
pub(super) async fn check(
    app: &RouteState,
    id: &str,
    before: Option<&CampaignSpec>,
    after: &CampaignSpec,
    found: &[PlanStatement],
) -> Result<(), Problem> {
    let is_rejected = |mistake: &&PlanStatement| mistake.hazard.is_some() || cause(mistake, after).is_some();
    let mut rejected = Vec::from_iter(found.iter().filter(is_rejected));
    if after.draft || rejected.is_empty() {
        return Ok(());
    }

    // A mistake that the published campaign has already is not introduced by this write.
    if let Some(before) = before
        && !before.draft
    {
        let mut earlier = table::find_mistakes(app, id, before).await;
        earlier.extend(hazards::find(app, id, before));
        let keys = |spec| app.host.table_of(spec).and_then(|table| table.key.of_campaign(id, spec));
        rejected.retain(|mistake| match mistake.hazard {
            // Existing rows are a new hazard only if the campaign now writes under other keys of the shop's
            // table.
            Some(Hazard::RowsExist) => keys(before) != keys(after),
            _ => !earlier.iter().any(|old| is_same(old, mistake)),
        });
    }

    explain(&rejected, after).map_or(Ok(()), Err)
}

/// The setting to correct, for a mistake that nobody can intend. `None` for all others.
fn cause(mistake: &PlanStatement, spec: &CampaignSpec) -> Option<Setting> {
    match mistake.kind {
        Kind::NothingToConfirm => Some(Setting::HoldSeconds),
        Kind::DataMissing | Kind::RowsRejected => Some(Setting::Data),
        Kind::KeyRepeats => Some(Setting::PerUserLimit),
        Kind::KeyRepeatsAfterCancel if spec.unused_coupons == UnusedCoupons::Return => {
            Some(Setting::UnusedCoupons)
        }
        Kind::KeyRepeatsAfterCancel => Some(Setting::ClaimAgainAfterCancel),
        _ => None,
    }
}

fn is_same(old: &PlanStatement, new: &PlanStatement) -> bool {
    (old.kind, old.value.field, &old.value.campaign) == (new.kind, new.value.field, &new.value.campaign)
}

/// Lists all rejected mistakes in one problem. It is `hazardous` only if `accept` can let the write pass.
fn explain(rejected: &[&PlanStatement], spec: &CampaignSpec) -> Option<Problem> {
    let items = rejected.iter().map(|mistake| format!("\n  - {}", mistake.text));
    let list = format!("this campaign is not safe:{}", String::from_iter(items));

    if let Some((error, setting)) = rejected.iter().find_map(|mistake| Some((mistake, cause(mistake, spec)?)))
    {
        let problem = Problem::invalid(list).field(setting.name());
        return Some(problem.with(|members| members.mistake = Some(json!(error))));
    }

    let mut hazards = Vec::from_iter(rejected.iter().filter_map(|mistake| mistake.hazard));
    hazards.dedup();
    let detail = format!("{list}\n{}", how_to_accept(*hazards.first()?));
    let names = hazards.iter().map(|hazard| hazard.info().name.to_owned()).collect();
    Some(Problem::new(ProblemType::Hazardous).detail(detail).with(|members| members.hazards = Some(names)))
}
