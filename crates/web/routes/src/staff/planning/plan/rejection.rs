//! Rejects a write that introduces a hazard, or a mistake that nobody can intend. Existing campaigns, retries
//! and other edits pass.

use dibs_api::findings::{Finding, FindingKind as Kind};
use dibs_model::{CampaignSpec, Setting, UnusedCoupons};

use super::find_on_server;
use crate::{
    RouteState,
    wire::problem::{Problem, ProblemType},
};

/// Fails if the change from `before` to `after` introduces a finding that rejects writes. `found` has those
/// of `after`. A draft passes, and introduces its findings when it is published.
pub(super) async fn check(
    app: &RouteState,
    id: &str,
    before: Option<&CampaignSpec>,
    after: &CampaignSpec,
    found: &[Finding],
) -> Result<(), Problem> {
    let mut rejected = Vec::from_iter(found.iter().filter(|finding| finding.rejects_write()).cloned());
    if after.draft || rejected.is_empty() {
        return Ok(());
    }

    // A finding that the published campaign has already is not introduced by this write.
    if let Some(before) = before
        && !before.draft
    {
        let earlier = find_on_server(app, id, before).await;
        let keys = |spec| app.host.table_of(spec).and_then(|table| table.key.of_campaign(id, spec));
        rejected.retain(|finding| match finding.kind {
            // Existing rows are a new hazard only if the campaign now writes under other keys of the shop's
            // table.
            Kind::RowsExist | Kind::RowsUnknown => keys(before) != keys(after),
            // One wrong id does not excuse another.
            Kind::ParentMissing => !earlier.iter().any(|old| old.message == finding.message),
            _ => !earlier.iter().any(|old| is_same(old, finding)),
        });
    }

    if rejected.is_empty() { Ok(()) } else { Err(explain(rejected, after)) }
}

/// The setting to correct, for a mistake that nobody can intend.
fn cause(finding: &Finding, spec: &CampaignSpec) -> Option<Setting> {
    match finding.kind {
        Kind::DataMissing | Kind::RowsRejected | Kind::ParentMissing => Some(Setting::Data),
        Kind::KeyRepeats => Some(Setting::PerUserLimit),
        Kind::KeyRepeatsAfterCancel if spec.unused_coupons == UnusedCoupons::Return => {
            Some(Setting::UnusedCoupons)
        }
        Kind::KeyRepeatsAfterCancel => Some(Setting::ClaimAgainAfterCancel),
        _ => None,
    }
}

fn is_same(old: &Finding, new: &Finding) -> bool {
    (old.kind, &old.value.field, &old.value.campaign) == (new.kind, &new.value.field, &new.value.campaign)
}

/// Lists all rejected findings in one problem. It is `hazardous` only if `accept` can let the write pass.
fn explain(mut rejected: Vec<Finding>, spec: &CampaignSpec) -> Problem {
    rejected.sort_by_key(|finding| finding.kind.hazard().is_some());
    let items = rejected.iter().map(|finding| format!("\n  - {finding}"));
    let list = format!("this campaign is not safe:{}", String::from_iter(items));

    let problem = match (rejected[0].kind.hazard(), cause(&rejected[0], spec)) {
        (Some(first), _) => {
            let hazards = rejected.iter().filter_map(|finding| finding.kind.hazard());
            let mut names = Vec::from_iter(hazards.map(|hazard| hazard.name().to_owned()));
            names.dedup();
            let detail = format!("{list}\n{}", first.how_to_accept());
            Problem::new(ProblemType::Hazardous).detail(detail).with(|members| members.hazards = Some(names))
        }
        (None, Some(setting)) => Problem::invalid(list).field(setting.name()),
        (None, None) => Problem::invalid(list),
    };
    problem.with(|members| members.findings = Some(rejected))
}
