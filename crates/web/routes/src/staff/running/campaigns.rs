//! Campaigns: list, show and restock them.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State, http::HeaderMap, response::IntoResponse};
use dibs_api::{
    Page,
    campaigns::{CampaignFilter, CampaignPage, Lean, OfRound, Restock},
    findings::Hazard,
};
use dibs_decide::{Campaign, Phase};
use dibs_definition::{Stored, in_dates};
use dibs_flow::Work;
use dibs_model::{CampaignId, Command, Keys, Verdict, allotment::text_of, campaign::Audience, limits::STOCK};
use serde_json::Value;

use super::{codes::balance::check_codes, intake};
use crate::{
    RouteState,
    view::Detail,
    wire::{
        extract::{Path, Query},
        problem::{Problem, ProblemType},
    },
    write::{PreparedWrite, Write, difference, etag, work},
};

pub(crate) type PageOfCampaigns = Page<String, 50>;

/// `GET /v1/campaigns`
pub(crate) async fn list(
    State(app): State<Arc<RouteState>>,
    headers: HeaderMap,
    Query(filter): Query<CampaignFilter>,
    Query(page): Query<PageOfCampaigns>,
) -> Result<Json<CampaignPage>, Problem> {
    let limit = page.limit().map_err(Problem::invalid)?;
    let is_staff = app.is_staff(&headers).await;
    if filter.label.is_some() && !is_staff {
        return Err(
            Problem::key_required().detail("only staff see labels: send an API key that may read users")
        );
    }

    let after = page.after.as_deref().unwrap_or_default();
    // One more tells whether there is another page.
    let ids = find_ids(&app, &filter, is_staff, after, limit + 1);
    let (ids, next) = page.take(ids, CampaignId::to_string).map_err(Problem::invalid)?;

    let detail = if is_staff { Detail::STAFF } else { Detail::PUBLIC };
    let campaigns = ids.iter().map(|id| app.show_campaign(id.as_str(), detail)).collect::<Result<_, _>>()?;
    Ok(Json(CampaignPage { campaigns, next }))
}

/// Returns the sorted ids of the campaigns that the caller may list, from the id `after` on. It takes at most
/// `limit` from each partition.
fn find_ids(
    app: &RouteState,
    filter: &CampaignFilter,
    is_staff: bool,
    after: &str,
    limit: usize,
) -> Vec<CampaignId> {
    let lists_old = filter.all.unwrap_or(filter.label.is_some());

    let now = dibs_flow::now();
    let is_listed = |campaign: &&dibs_decide::Listing| {
        let spec = campaign.spec();
        let is_visible = is_staff || spec.has_begun(now);
        is_visible && filter.label.as_deref().is_none_or(|label| spec.has_label(label))
    };

    let mut ids = Vec::new();
    for partition in app.flow.partitions() {
        let state = partition.state();
        let campaigns: Box<dyn Iterator<Item = _>> = if lists_old {
            Box::new(state.campaigns_after(after))
        } else {
            Box::new(state.current_after(after, now))
        };
        ids.extend(campaigns.filter(is_listed).take(limit).map(|campaign| campaign.id().clone()));
    }
    ids.sort();
    ids
}

/// `GET /v1/campaigns/{id}`
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    headers: HeaderMap,
    Path(id): Path<String>,
    Query(OfRound { round }): Query<OfRound>,
    Query(Lean { lean }): Query<Lean>,
) -> Result<impl IntoResponse, Problem> {
    let audience = if app.is_staff(&headers).await { Audience::Staff } else { Audience::Public };
    // The revision comes first, so that it is never newer than what the caller sees.
    let revision = app.flow.partition(&id).state().campaign(&id).map_or(0, Campaign::revision);
    // The intake status comes before the counts, so that they include the wins of all accepted records.
    let intake = if audience == Audience::Staff { intake::fetch_status(&app, &id).await } else { None };
    let mut campaign = app.show_campaign(&id, Detail { audience, draw_of: round, is_lean: lean })?;
    campaign.intake = intake;
    if campaign.definition.is_some() {
        // The conversion visits each round, so the decider must not wait for it.
        let stored = app.read_campaign(&id, Stored::new)?;
        campaign.definition_in_dates = in_dates(&stored).map(|dated| dated.into_settings().collect());
    }
    Ok((etag(revision), Json(campaign)))
}

/// `POST /v1/campaigns/{id}/restock`
pub(crate) async fn restock(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let Restock { units, per, accept } = write.body()?;
    check_units(units)?;
    let per = keys_of(&per)?;
    write.require_key()?;

    let command = write.keyed(id, |key| Command::Restock { units, key, per: per.clone() });
    let mut work = Work { subject: subject(&per), count: Some(units), ..work("restock", Some(id)) };
    // A retry adds nothing, so it needs no codes.
    if write.campaign(id, |campaign| campaign.is_retry(&command).is_none())? {
        write.campaign(id, |campaign| check_units_can_be_won(campaign, &per))??;
        work.accepted_hazards = check_codes_for(&write, units, &accept)?;
    }

    let stock = write.campaign(id, Campaign::stock)?;
    work.changes.push(difference("stock", stock, stock + units));
    Ok(PreparedWrite::of_commands(&write, work, vec![command.clone()], Problem::verdict)
        .with_preview(&write, command, per))
}

pub(super) fn check_units(units: u64) -> Result<(), Problem> {
    if !(1..=STOCK).contains(&units) {
        return Err(Problem::invalid(format!("units must be 1 to {STOCK}")));
    }
    Ok(())
}

pub(crate) fn keys_of(per: &BTreeMap<String, Value>) -> Result<Keys, Problem> {
    let per: Option<Keys> = per.iter().map(|(name, value)| Some((name, text_of(value)?))).collect();
    per.ok_or_else(|| wrong_keys("each value must be a string or a whole number"))
}

pub(crate) fn no_effect(why: impl ToString) -> Problem {
    Problem::new(ProblemType::NoEffect).detail(why)
}

pub(crate) fn wrong_keys(detail: &str) -> Problem {
    Problem::invalid(format!("per: {detail}")).field("per")
}

/// Rejects more units than the campaign has codes for. Returns the hazards that the request had to accept.
pub(crate) fn check_codes_for(write: &Write, units: u64, accept: &[Hazard]) -> Result<Vec<String>, Problem> {
    if !write.campaign(&write.variable, |campaign| campaign.has_codes_for(units))? {
        return Err(Problem::verdict(Verdict::StockLimit).detail(
            "the codes of so many coupons could be guessed: create a campaign with a longer code pattern",
        ));
    }
    check_codes(&write.app, &write.variable, Some(accept), |balance| balance.free += units)
}

/// Rejects keys that no limit has, units that would open a day with 0, and units that nobody could win.
fn check_units_can_be_won(campaign: &Campaign, per: &Keys) -> Result<(), Problem> {
    let now = dibs_flow::now();
    let raised = campaign.counters_to_restock(per, now).map_err(|why| wrong_keys(&why))?;
    if let Some(round) = campaign.round_opened_by_restock(per, &raised, now) {
        return Err(wrong_keys(&format!(
            "the units would go to round {round}, and open it although its quantity is 0. Name the round that \
             should get them"
        )));
    }

    let is_running = campaign.spec().has_begun(now) && campaign.display_phase_at(now) != Phase::Closed;
    if !is_running {
        return Ok(());
    }

    if campaign.has_ended_for(per, now) {
        return Err(no_effect("this part of the campaign has ended for good").field("per"));
    }
    if let Some(keys) = campaign.limit_against_restock(&raised, now) {
        let keys = keys.join(", ");
        let why = format!("the limit per {keys} leaves no room for more units. Name its keys in per");
        return Err(no_effect(why).field("per"));
    }
    Ok(())
}

/// The keys of a part, as the journal names them.
pub(crate) fn subject(per: &Keys) -> Option<String> {
    (!per.is_empty())
        .then(|| Vec::from_iter(per.iter().map(|(name, value)| format!("{name}={value}"))).join(", "))
}
