//! The probes that read the state of one campaign.

use dibs_api::{
    campaigns::CampaignState,
    findings::{Finding, FindingKind as Kind},
};
use dibs_decide::Campaign;
use dibs_flow::now;
use dibs_http::UserSource;
use dibs_model::{CampaignId, CampaignSpec, Timestamp};

use super::{counted, waits};
use crate::{
    RouteState,
    staff::{
        planning::plan,
        running::{codes::balance, intake},
    },
    view,
    wire::problem::Problem,
};

/// What the probes need of a campaign. It is a copy, because the decider waits while the state is locked.
pub(crate) struct Subject {
    pub(crate) id: CampaignId,
    pub(crate) spec: CampaignSpec,
    pub(crate) state: CampaignState,
    /// The next opening, or the latest one if there is no other.
    pub(super) opens_at: Timestamp,
    pub(super) will_draw: bool,
    pub(super) has_wins: bool,
    /// Whether a recall has cancelled all the rows that it can.
    pub(super) is_recalled: bool,
}

impl Subject {
    pub(crate) fn read(app: &RouteState, id: &str) -> Result<Subject, Problem> {
        let is_recalled = view::with_note(app, id)?.recall.is_some_and(|recall| recall.pending == 0);
        app.read_campaign(id, |campaign, now| {
            let spec = campaign.spec();
            let round = spec.round_to_claim(campaign.after_pause(now));
            let draws_each_round = spec.allotment.rounds().is_some() && spec.draw_seconds > 0;
            Subject {
                id: campaign.id().clone(),
                spec: spec.clone(),
                state: view::campaign_state(campaign.display_phase_at(now)),
                opens_at: campaign.after_pause(spec.round_start(round)),
                will_draw: (campaign.awaits_draw() || draws_each_round) && !campaign.is_closed(),
                has_wins: campaign.ranks() > 0,
                is_recalled,
            }
        })
    }
}

/// Runs the probes of a campaign that ask no other system.
pub(super) fn find(app: &RouteState, subject: &Subject) -> Vec<Finding> {
    let id = subject.id.as_str();
    let mut found = Vec::from_iter(find_refused_coupons(app, id));
    found.extend(balance::find_missing(app, &subject.id));
    found.extend(app.read_campaign(id, |campaign, _| find_held_queue(campaign)).unwrap_or_default());

    // A draft can look closed, if its end has passed.
    if subject.state != CampaignState::Closed || subject.spec.draft {
        found.extend(plan::find_in_definition(app, id, &subject.spec));
        found.extend(app.read_campaign(id, |campaign, _| find_withheld(campaign)).unwrap_or_default());
        found.extend(waits::find(app, id));
        found.extend(find_in_page(app, subject));
    }
    found.into_iter().map(|finding| finding.of(id)).collect()
}

fn find_refused_coupons(app: &RouteState, id: &str) -> Option<Finding> {
    let (count, first) = app.flow.partition(id).issuance.refused_of(id)?;
    let mut found = counted(Kind::RefusedCoupons, count);
    found.message += &format!(" The first is rank {}: {}.", first.rank, first.reason);
    Some(found)
}

fn find_held_queue(campaign: &Campaign) -> Option<Finding> {
    let is_held = campaign.spec().pace_per_minute == Some(0) && campaign.queued() > 0;
    is_held.then(|| counted(Kind::Queue, campaign.queued()))
}

fn find_withheld(campaign: &Campaign) -> Option<Finding> {
    let units = Some(campaign.withheld()).filter(|units| *units > 0)?;
    Some(counted(
        if units >= campaign.uncertain_units() { Kind::Withheld } else { Kind::SomeWithheld },
        units,
    ))
}

/// Whether customers can claim on the event page, with their login or with a personal link.
pub(super) fn has_page_for_customers(app: &RouteState, id: &str, spec: &CampaignSpec) -> bool {
    !app.is_backend_only() && (!app.keeps_customers_out(spec) || app.link_kind(id).is_some())
}

/// Only a page that has texts is in use.
fn find_in_page(app: &RouteState, Subject { id, spec, .. }: &Subject) -> Vec<Finding> {
    let mut found = Vec::new();
    if !has_page_for_customers(app, id.as_str(), spec) || app.flow.settings().page(id.as_str()).1.is_none() {
        return found;
    }

    if matches!(app.users, UserSource::Link) && spec.allotment.needs_facts() {
        found.push(Kind::FactsUnknown.found());
    }
    if spec.hold_seconds > 0 && app.offer(id.as_str()).pay.is_none() {
        found.push(Kind::NoPayPage.found());
    }
    found
}

/// The draws whose entries have closed.
pub(super) fn find_due_draws(app: &RouteState) -> Vec<Finding> {
    let mut found = Vec::new();
    for partition in app.flow.partitions() {
        let state = partition.state();
        found.extend(
            state.due_draws(now()).map(|(campaign, _)| Kind::Draw.found().of(campaign.id().as_str())),
        );
    }
    found
}

pub(super) async fn find_in_intake(app: &RouteState, Subject { id, .. }: &Subject) -> Option<Finding> {
    let status = intake::fetch_status(app, id.as_str()).await?;
    let kind = if status.is_failing() { Kind::Intake } else { Kind::IntakeDoubt };
    Some(kind.with(status.problem?).of(id.as_str()))
}
