//! Rejects a write that leaves a campaign with fewer imported codes than it can give out.
//!
//! Only staff can cause that. A claim takes one free unit and one code, and a cancelled coupon returns
//! neither.

use dibs_api::{
    findings::{Finding, FindingKind, Hazard},
    plan::StatementValue,
};
use dibs_decide::{Campaign, CodeNumbers};
use dibs_flow::now;
use dibs_model::{CampaignId, CampaignSpec, CodeSource, Timestamp};

use crate::{
    RouteState,
    wire::problem::{Problem, ProblemType},
};

/// The imported codes of a campaign, and the units that need one.
#[derive(Clone, Copy, Default)]
pub(crate) struct CodeBalance {
    /// Imported codes, without the removed ones.
    pub(crate) codes: u64,
    /// See [`Campaign::promised_codes`].
    pub(crate) promised: u64,
    /// See [`Campaign::free`].
    pub(crate) free: u64,
    /// See [`Campaign::awaits_settlement`]. A restore removes the unused codes, and new ones can follow until
    /// the campaign resumes.
    pub(crate) awaits_settlement: bool,
    /// Whether the campaign gives out imported codes.
    pub(crate) is_imported: bool,
    /// Whether claims or the waitlist can win its free units, now or later.
    pub(crate) is_on_sale: bool,
}

impl CodeBalance {
    fn read(app: &RouteState, id: &CampaignId) -> CodeBalance {
        let listed = app.flow.codes().imported(id);
        let state = app.flow.partition(id.as_str()).state();
        let codes = listed.saturating_sub(state.code_numbers(id.as_str()).map_or(0, CodeNumbers::removed));
        let Some(campaign) = state.campaign(id.as_str()) else {
            return CodeBalance { codes, ..CodeBalance::default() };
        };
        CodeBalance {
            codes,
            promised: campaign.promised_codes(),
            free: campaign.free(),
            awaits_settlement: campaign.awaits_settlement(),
            is_imported: campaign.spec().codes == CodeSource::Imported,
            is_on_sale: is_on_sale(campaign.spec(), Some(campaign)),
        }
    }

    fn missing(&self) -> u64 {
        if !self.is_imported {
            return 0;
        }
        let winnable = if self.is_on_sale && !self.awaits_settlement { self.free } else { 0 };
        (self.promised + winnable).saturating_sub(self.codes)
    }

    fn finding(&self, id: &str) -> Option<Finding> {
        let missing = Some(self.missing()).filter(|missing| *missing > 0)?;
        let detail = format!("{} imported codes, and it needs {}", self.codes, self.codes + missing);
        let value = StatementValue { count: Some(missing), ..StatementValue::default() };
        Some(FindingKind::CodesMissing.with(detail).valued(value).of(id))
    }
}

/// Finds the codes that a campaign lacks. A draft counts as published.
pub(crate) fn find_missing(app: &RouteState, id: &CampaignId) -> Option<Finding> {
    let mut balance = CodeBalance::read(app, id);
    balance.is_on_sale |= app.is_draft(id.as_str());
    balance.finding(id.as_str())
}

/// Whether no claim can win under this definition any more.
pub(crate) fn is_over(spec: &CampaignSpec, now: Timestamp) -> bool {
    !spec.draft && (spec.ends_at().min(spec.validity.until) <= now || spec.have_values_closed(now))
}

/// A draft can get its codes later, and a waitlist can win after the end.
pub(crate) fn is_on_sale(spec: &CampaignSpec, campaign: Option<&Campaign>) -> bool {
    let has_waiting = campaign.is_some_and(|campaign| campaign.waiting() > 0);
    !spec.draft && !campaign.is_some_and(Campaign::is_closed) && (has_waiting || !is_over(spec, now()))
}

/// Fails if a write increases the number of missing codes. `change` applies the write to the balance.
///
/// `accept` has the hazards that the request names, and is `None` if its route has no such field. Returns the
/// one that the campaign then has, for the journal.
pub(crate) fn check_codes(
    app: &RouteState,
    id: &str,
    accept: Option<&[Hazard]>,
    change: impl FnOnce(&mut CodeBalance),
) -> Result<Vec<String>, Problem> {
    let before = CodeBalance::read(app, &CampaignId::new(id).map_err(Problem::invalid)?);
    let mut after = before;
    change(&mut after);

    let Some(finding) = after.finding(id) else { return Ok(Vec::new()) };
    if finding.kind.is_named_in(accept.unwrap_or_default()) {
        return Ok(vec![finding.kind.name().to_owned()]);
    }
    if after.missing() <= before.missing() || finding.kind.is_named_in(&app.host.accepted) {
        return Ok(Vec::new());
    }

    let advice = accept.and(finding.kind.hazard()).map(|hazard| format!("\n{}", hazard.how_to_accept()));
    let cause = match before.awaits_settlement {
        true => {
            "\nA restore has blocked its unassigned codes, because lost winners may have them. The codes must be new."
        }
        false => "",
    };
    let detail = format!("{finding}{cause}{}", advice.unwrap_or_default());
    Err(Problem::new(ProblemType::CodesMissing).detail(detail).with(|members| {
        members.imported = Some(before.codes);
        members.findings = Some(vec![finding]);
    }))
}
