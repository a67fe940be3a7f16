//! The campaigns as people look for them: those that open or have opened around now come first.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State};
use dibs_api::{
    Time,
    campaigns::{Campaign, CampaignSearch, CampaignState, CampaignSummary, Overview},
};
use dibs_decide::Listing;
use dibs_flow::{Partition, now};
use dibs_model::{CampaignId, Timestamp};

use crate::{
    RouteState,
    view::{Detail, campaign_state, draw},
    wire::{extract::Query, problem::Problem},
};

/// Campaigns that are read at once. The decider waits meanwhile.
const AT_ONCE: usize = 5_000;

/// Whether people look for something, and so among all campaigns.
fn is_search(search: &CampaignSearch) -> bool {
    !search.find.is_empty() || search.state.is_some() || search.label.is_some() || search.draw.is_some()
}

/// Whether strings, label and draw match. The text to find is in small letters.
fn matches(search: &CampaignSearch, campaign: &Listing, text: &str) -> bool {
    let spec = campaign.spec();
    let texts = [campaign.id().as_str(), &*spec.title, &*spec.labels, &*spec.note];
    search.label.as_deref().is_none_or(|label| spec.has_label(label))
        && search.draw.is_none_or(|wanted| draw::state(spec, campaign.summary()) == Some(wanted))
        && (text.is_empty() || texts.iter().any(|own| own.to_lowercase().contains(text)))
}

/// Reads all campaigns of a partition in steps.
fn read_all(partition: &Partition, mut read: impl FnMut(&Listing, Timestamp)) {
    for from in (0..).step_by(AT_ONCE) {
        let state = partition.state();
        let Some(campaigns) = state.campaigns().get(from..).filter(|rest| !rest.is_empty()) else { return };
        for campaign in campaigns.iter().take(AT_ONCE).filter(|campaign| !campaign.summary().is_deleted) {
            read(campaign, state.now());
        }
    }
}

/// Reads the campaigns of a partition that are not old, in steps. Returns the number of the others.
pub(crate) fn read_current(
    partition: &Partition,
    now: Timestamp,
    mut read: impl FnMut(&Listing, Timestamp),
) -> usize {
    let mut after = String::new();
    let mut count = 0;
    loop {
        let state = partition.state();
        let step: Vec<&Listing> = state.current_after(&after, now).take(AT_ONCE).collect();
        for campaign in &step {
            read(campaign, state.now());
        }

        count += step.len();
        match step.get(AT_ONCE - 1) {
            Some(last) => after = last.id().to_string(),
            None => return state.campaign_count().saturating_sub(count),
        }
    }
}

/// The result of a search.
#[derive(Default)]
struct Matches {
    /// The campaigns in the wanted state, by the distance of their opening from now, in ms.
    found: Vec<(i64, CampaignId)>,
    /// How many match in each state, whichever is wanted.
    states: BTreeMap<&'static str, usize>,
    /// The number of old campaigns that were not searched.
    older: usize,
}

/// Finds the campaigns that match a search, sorted by how close their opening is to now.
fn find_matches(app: &RouteState, search: &CampaignSearch) -> Matches {
    let text = search.find.to_lowercase();
    let now = now();
    let mut result = Matches::default();

    let mut visit = |campaign: &Listing, log_time: Timestamp| {
        if !matches(search, campaign, &text) {
            return;
        }

        let state = shown_state(campaign, now.max(log_time));
        *result.states.entry(state.name()).or_default() += 1;
        if search.state.is_none_or(|wanted| wanted == state) {
            let ms_from_now = campaign.summary().started_at.map_or(i64::MAX, |at| (at.0 - now.0).abs());
            result.found.push((ms_from_now, campaign.id().clone()));
        }
    };
    for partition in app.flow.partitions() {
        if is_search(search) {
            read_all(partition, &mut visit);
        } else {
            // Without a search term or filter, old campaigns are only counted.
            result.older += read_current(partition, now, &mut visit);
        }
    }

    result.found.sort();
    result
}

fn shown_state(campaign: &Listing, now: Timestamp) -> CampaignState {
    match campaign_state(campaign.display_phase_at(now)) {
        CampaignState::Scheduled if campaign.awaits_reopening(now) => CampaignState::Paused,
        CampaignState::Scheduled if is_between_rounds(campaign, now) => CampaignState::Open,
        state => state,
    }
}

/// Staff take such a campaign for a running one, although no claim can win now.
fn is_between_rounds(campaign: &Listing, now: Timestamp) -> bool {
    campaign.load().awaited_opening(now).is_some_and(|opening| opening.round > 1)
}

/// `GET /v1/overview`: a page of the campaigns that match, and the number of them in each state.
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    Query(search): Query<CampaignSearch>,
) -> Result<Json<Overview>, Problem> {
    let limit = search.limit.unwrap_or(50);
    if !(1..=200).contains(&limit) {
        return Err(Problem::invalid("limit must be 1 to 200"));
    }

    let Matches { found, states, older } = find_matches(&app, &search);

    let mut campaigns = Vec::new();
    for (_, id) in found.iter().skip(search.skip).take(limit) {
        campaigns.push(app.show_campaign(id.as_str(), Detail::STAFF)?);
    }

    let summaries =
        campaigns.iter().filter_map(|shown| Some((shown.id.clone(), summary(&app, shown)?))).collect();
    Ok(Json(Overview { matching: found.len(), older, states, campaigns, summaries }))
}

fn summary(app: &RouteState, shown: &Campaign) -> Option<CampaignSummary> {
    let id = &shown.id;
    let offer = app.offer(id);
    let state = app.flow.partition(id).state();
    let campaign = state.campaign(id)?;
    Some(CampaignSummary {
        benefit: offer.benefit(),
        picture: offer.picture().map(str::to_owned),
        started_at: campaign.started_at().map(Time),
    })
}
