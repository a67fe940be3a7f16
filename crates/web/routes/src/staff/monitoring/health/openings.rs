//! Runs the pre-launch checks of the campaigns that open next.

use std::{collections::BTreeMap, sync::Arc};

use axum::extract::State;
use dibs_api::{
    campaigns::{Campaign, CampaignState},
    health::Finding,
    live::{CampaignCheck, CheckName},
};
use dibs_http::READ_ONLY_LOGIN;

use super::kind::{CHECK_WARNING, FAILED_CHECK, unchecked};
use crate::{RouteState, staff::monitoring::checks, wire::extract::Path};

/// Maximum number of campaigns that are checked. Each check queries the database, and follows the page's
/// link.
const CAMPAIGNS: usize = 10;

/// A check that fails or warns for one cause. A problem of the server appears in the checks of every
/// campaign, and gets only one finding.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Complaint {
    check: &'static str,
    cause: String,
    is_only_warning: bool,
}

impl Complaint {
    fn of(check: &CampaignCheck) -> Complaint {
        Complaint { check: check.name.name(), cause: cause_of(check).to_owned(), is_only_warning: check.ok }
    }

    fn about(self, campaigns: &[&str]) -> Finding {
        let Complaint { check, cause, is_only_warning } = self;
        let (kind, result) = if is_only_warning { (CHECK_WARNING, "warns") } else { (FAILED_CHECK, "fails") };
        kind.with(format!("The pre-launch check `{check}` of {} {result}: {cause}", campaigns.join(", ")))
    }
}

/// Checks the scheduled campaigns that open soonest. Campaigns with the same complaint share one finding.
pub(super) async fn check(app: &Arc<RouteState>, campaigns: &[Campaign]) -> Vec<Finding> {
    let mut scheduled =
        Vec::from_iter(campaigns.iter().filter(|campaign| campaign.state == CampaignState::Scheduled));
    scheduled.sort_by_key(|campaign| campaign.next_opening.as_ref().map(|opening| opening.at));

    // A running campaign needs its second node too, so this does not wait for a scheduled one.
    let mut findings = Vec::new();
    if checks::is_left_alone(app) {
        findings.push(CHECK_WARNING.with(checks::LEFT_ALONE));
    }

    let mut affected = BTreeMap::<Complaint, Vec<&str>>::new();
    for Campaign { id, .. } in scheduled.iter().take(CAMPAIGNS) {
        match checks::show(State(app.clone()), Path(id.clone())).await {
            Ok(found) => {
                for check in found.checks.iter().filter(|check| needs_line(check)) {
                    affected.entry(Complaint::of(check)).or_default().push(id);
                }
            }
            Err(problem) => findings.push(unchecked(FAILED_CHECK, id, problem)),
        }
    }
    findings.extend(affected.into_iter().map(|(complaint, ids)| complaint.about(&ids)));

    if scheduled.len() > CAMPAIGNS {
        findings.push(CHECK_WARNING.with(format!(
            "Only the next {CAMPAIGNS} of {} scheduled campaigns were checked. The console shows the checks of each campaign",
            scheduled.len()
        )));
    }
    findings
}

fn needs_line(check: &CampaignCheck) -> bool {
    use CheckName::{Cancellation, Confirmation, Durability, Nodes, Outbox, Tasks};
    let has_own_kind =
        matches!(check.name, Tasks | Nodes | Durability | Outbox | Confirmation | Cancellation)
            || check.value.error.as_deref() == Some(READ_ONLY_LOGIN);
    !has_own_kind && (!check.ok || check.warning)
}

fn cause_of(check: &CampaignCheck) -> &str {
    check.value.error.as_deref().unwrap_or(match check.name {
        CheckName::Backup => "there is no recent backup. See `dibs backup --help`",
        CheckName::Database => "the ledger's database responds slowly",
        CheckName::Withheld => "stock is withheld since a restore. See `dibs take-over show`",
        CheckName::Login => {
            "no valid token has arrived since the start, or since an invalid one. Sign in on the event page. If this stays, the node has the wrong JWT key or secret"
        }
        CheckName::SignIn => "the event page cannot send customers to your login. Set sign_in_page (docs/event-page.md)",
        _ => "the event's overview in the console explains why",
    })
}
