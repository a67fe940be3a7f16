//! The plan in the response to a dry run.

use dibs_api::{campaigns::Campaign, plan::CampaignPlan};
use serde::Deserialize;
use serde_json::Value;

use crate::cli::{
    api_client::{ApiClient, encode_segment},
    local_time::local_time,
};

/// The sentences of its terms and of its findings, with local times. A response without a plan has none.
fn sentences(plan: &Value) -> (Vec<String>, Vec<String>) {
    let CampaignPlan { terms, mistakes, .. } = CampaignPlan::deserialize(plan).unwrap_or_default();
    (terms.iter().map(|term| local_time(&term.text)).collect(), mistakes.iter().map(local_time).collect())
}

/// The whole plan as indented lines.
pub(crate) fn format(plan: &Value) -> String {
    let (terms, findings) = sentences(plan);
    let terms = terms.iter().map(|term| format!("  - {term}\n"));
    terms.chain(findings.iter().map(|finding| format!("  warning: {finding}\n"))).collect()
}

/// Prints the findings to standard error.
pub(super) fn warn(id: &str, plan: &Value) {
    for finding in sentences(plan).1 {
        eprintln!("warning: {id}: {finding}");
    }
}

/// Prints the problem of an intake topic. The write has succeeded, so a failed lookup is not an error.
pub(super) fn warn_of_intake(api: &ApiClient, id: &str) {
    let path = format!("/v1/campaigns/{}?lean=true", encode_segment(id));
    let Ok(campaign) = api.get(&path).and_then(|response| response.read::<Campaign>()) else { return };
    if let Some(problem) = campaign.intake.as_ref().and_then(|intake| intake.problem.as_ref()) {
        eprintln!("warning: {id}: {problem}");
    }
}
