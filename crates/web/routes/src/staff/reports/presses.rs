//! What a user has pressed.

use std::{ops::Range, sync::Arc};

use axum::{Json, extract::State};
use dibs_api::{
    Page, Time,
    claims::values_of,
    people::{OfUser, PressOfUser, PressesOfUser},
};
use dibs_flow::intake::Subscription;
use dibs_model::{Allotment, Timestamp};
use dibs_presses::PressRecord;

use crate::{
    RouteState,
    customers::presses::within,
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
};

/// Attempts of a page whose `sold_out_at` is searched among the wins.
const MAX_SOLD_OUT_SEARCHES: usize = 20;

/// The cursor is the number of earlier entries.
pub(crate) type PageOfPresses = Page<u32, 0>;

/// `GET /v1/campaigns/{id}/presses?user=U`: a page of a user's attempts ("presses"), with their verdicts.
pub(crate) async fn of_user(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(OfUser { user }): Query<OfUser>,
    Query(page): Query<PageOfPresses>,
) -> Result<Json<PressesOfUser>, Problem> {
    let user = app.named_user(&id, &user)?;
    let period = read_period(&app, &id)?;
    let allotment = app.read_campaign(&id, |campaign, _| campaign.spec().allotment.clone())?;
    let found = match &app.presses {
        Some(presses) => within(presses.reader.of_user(&id, &user, period)).await?,
        None => dibs_presses::UserPresses::default(),
    };

    // The cursor is the position of an attempt in the list, counted from 1.
    let numbered = (1..).zip(&found.presses).skip(page.after.unwrap_or(0) as usize);
    let (presses, next) = page.take(numbered, |(position, _)| *position).map_err(Problem::invalid)?;
    let presses = presses.into_iter().enumerate().map(|(index, (_, press))| PressOfUser {
        at: Time::from_us(press.at_us),
        last_at: Time::from_us(press.last_at_us.unwrap_or(press.at_us)),
        number: press.number,
        verdict: press.verdict.to_string(),
        used_by_other: press.limit_of_others.and_then(|limit| facts_of_limit(&allotment, limit)),
        fact: press.fact.as_deref().map(str::to_owned),
        choice: values_of(&press.choice),
        sold_out_at: if index < MAX_SOLD_OUT_SEARCHES { sold_out_at(&app, &id, press) } else { None },
        count: press.count,
    });

    // With an intake topic, the list is never known to be complete. Its records leave no attempt while they
    // are unread, or if they are invalid.
    let has_intake = Subscription::of(&app.flow, &id).is_some();
    let complete_since = if has_intake { None } else { found.complete_since_us.map(Time::from_us) };
    Ok(Json(PressesOfUser { presses: presses.collect(), complete_since, next }))
}

/// From the creation of a campaign to its end, in µs. Earlier attempts belong to a deleted draft with its id.
pub(super) fn read_period(app: &RouteState, id: &str) -> Result<Range<i64>, Problem> {
    let (created, ends_at) =
        app.read_campaign(id, |campaign, _| (campaign.created(), campaign.summary().closes_at))?;
    let created_at = app.flow.partition(id).time_of(created).unwrap_or(Timestamp(0));
    Ok(created_at.0 * 1_000..ends_at.0.saturating_mul(1_000))
}

/// The facts by which a limit tells persons apart, such as a card.
fn facts_of_limit(allotment: &Allotment, limit: u8) -> Option<Vec<String>> {
    let facts = allotment.limits().get(usize::from(limit))?.persons().iter();
    Some(facts.map(|fact| allotment.persons()[*fact].to_string()).collect())
}

/// When the stock or the limit that has refused an attempt became full.
fn sold_out_at(app: &RouteState, id: &str, press: &PressRecord<'_>) -> Option<Time> {
    if press.verdict != "sold_out" {
        return None;
    }
    let state = app.flow.partition(id).state();
    let campaign = state.campaign(id)?;

    // Neither a limit nor the stock has refused an attempt for a part that staff have ended.
    let is_filled = press.full_limit.is_some() || press.choice.is_empty() || campaign.free() == 0;
    if !is_filled {
        return None;
    }
    campaign.filled_at(press.full_limit, &press.choice, Timestamp(press.at_us / 1_000)).map(Time)
}
