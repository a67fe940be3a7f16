//! Campaigns: list and show them, restock, pause and close them.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State, http::HeaderMap};
use dibs_decide::{Campaign, CampaignChange, ChangeKind};
use dibs_model::{CampaignId, CodeSource, Command, Keys, Verdict, allotment::text_of, campaign::Audience};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    codes,
    draw::OfRound,
    take_over::{check_ledger_is_compared, wins_may_be_missing},
};
use crate::{
    App,
    caller::access::Caller,
    view::{self, shown, with_note},
    wire::{
        extract::{Body, Path, Query, parse, request_key},
        problem::Problem,
    },
};

#[derive(Deserialize)]
pub(crate) struct Page {
    #[serde(default = "fifty")]
    limit: usize,
    after: Option<String>,
    label: Option<String>,
    /// Whether old campaigns are listed too.
    all: Option<bool>,
}

fn fifty() -> usize {
    50
}

/// `GET /v1/campaigns`
pub(crate) async fn list(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    Query(page): Query<Page>,
) -> Result<Json<Value>, Problem> {
    if !(1..=1_000).contains(&page.limit) {
        return Err(Problem::invalid("limit must be 1 to 1000"));
    }
    let is_staff = app.is_staff(&headers).await;
    if page.label.is_some() && !is_staff {
        return Err(
            Problem::key_required().detail("only staff see labels: send an API key that may read users")
        );
    }
    let after = page.after.as_deref().unwrap_or_default();
    let (now, lists_scheduled) = (dibs_flow::now(), app.flow.settings().defaults() < 3);
    let is_listed = |campaign: &&dibs_decide::Listing| {
        let spec = campaign.spec();
        let is_visible = is_staff || spec.has_begun(now) || lists_scheduled && !spec.draft;
        is_visible && page.label.as_deref().is_none_or(|label| spec.has_label(label))
    };
    let all = page.all.unwrap_or_else(|| page.label.is_some() || app.flow.settings().defaults() < 2);
    let mut ids: Vec<CampaignId> = Vec::new();
    for partition in app.flow.partitions() {
        // One more tells whether there is another page.
        let state = partition.state();
        let campaigns: Box<dyn Iterator<Item = _>> = match all {
            true => Box::new(state.campaigns_after(after)),
            false => Box::new(state.current_after(after, now)),
        };
        let found = campaigns.filter(is_listed).take(page.limit + 1);
        ids.extend(found.map(|campaign| campaign.id().clone()));
    }
    ids.sort();
    let has_more = ids.len() > page.limit;
    ids.truncate(page.limit);
    let campaigns: Result<Vec<Value>, Problem> = ids
        .iter()
        .map(|id| if is_staff { with_note(&app, id.as_str()) } else { shown(&app, id.as_str()) })
        .collect();
    let mut body = json!({ "campaigns": campaigns? });
    if let Some(last) = ids.last().filter(|_| has_more) {
        body["next"] = last.as_str().into();
    }
    Ok(Json(body))
}

/// `GET /v1/campaigns/{id}`
pub(crate) async fn show(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    Path(id): Path<String>,
    Query(OfRound { round }): Query<OfRound>,
) -> Result<Json<Value>, Problem> {
    let audience = if app.is_staff(&headers).await { Audience::Staff } else { Audience::Public };
    view::campaign(&app, &id, audience, round).map(Json)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Restock {
    units: u64,
    #[serde(default)]
    per: BTreeMap<Box<str>, Value>,
}

/// `POST /v1/campaigns/{id}/restock`
pub(crate) async fn restock(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    headers: HeaderMap,
    Body(body): Body,
) -> Result<Json<Value>, Problem> {
    let request: Restock = parse(&body)?;
    if !(1..=dibs_model::limits::STOCK).contains(&request.units) {
        return Err(Problem::invalid(format!("units must be 1 to {}", dibs_model::limits::STOCK)));
    }
    let key = request_key(&headers)?;
    let wrong_keys = |detail: &str| Problem::invalid(format!("per: {detail}")).with("field", "per");
    let per: Option<Keys> = request.per.iter().map(|(name, value)| Some((name, text_of(value)?))).collect();
    let per = per.ok_or_else(|| wrong_keys("each value must be a text or a whole number"))?;
    let codes_needed = {
        let state = app.flow.partition(&id).state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        // A retry adds nothing, so it needs no codes.
        let units = if campaign.restocked(key).is_some() { 0 } else { request.units };
        if units > 0 {
            campaign
                .counters_to_restock(&per, dibs_flow::now().max(state.now()))
                .map_err(|why| wrong_keys(&why))?;
        }
        if units > 0 && !campaign.has_codes_for(units) {
            return Err(Problem::verdict(Verdict::StockLimit).detail(
                "the codes of so many coupons could be guessed: create a campaign with a longer code pattern",
            ));
        }
        let imported = campaign.spec().codes == CodeSource::Imported && units > 0;
        imported.then(|| (campaign.id().clone(), campaign.stock() + units))
    };
    if let Some((id, stock)) = codes_needed {
        codes::check_stock(&app, &id, stock)?;
    }
    let command = Command::Restock { units: request.units, key: key.into(), per: per.clone() };
    let partition = app.flow.partition(&id);
    match app.send(&id, &command, &caller.key).await? {
        Verdict::Restocked { stock } => {
            let earlier = partition.state().campaign(&id).and_then(|campaign| restock_to(campaign, stock));
            match earlier.filter(|(units, keys)| (*units, keys) != (request.units, &per)) {
                Some((units, keys)) => {
                    let keys: String = keys.iter().map(|(name, value)| format!(", {name}={value}")).collect();
                    Err(Problem::key_reused(format!("the restock with this key added {units} units{keys}")))
                }
                None => with_note(&app, &id).map(Json),
            }
        }
        other => Err(Problem::verdict(other)),
    }
}

/// Units and keys of the restock that led to this stock. `None` if the list of changes does not tell.
fn restock_to(campaign: &Campaign, stock: u64) -> Option<(u64, Keys)> {
    let mut reached = campaign.stock();
    for change in campaign.changes().rev() {
        match change.kind {
            ChangeKind::Restock { units } if reached == stock => return Some((units, change.per.clone())),
            ChangeKind::Restock { units } => reached -= units,
            // It may have replaced the stock.
            ChangeKind::Change => return None,
            _ => {}
        }
    }
    None
}

/// `POST /v1/campaigns/{id}/pause`
pub(crate) async fn pause(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Json<Value>, Problem> {
    let key = request_key(&headers)?.into();
    change(&app, &caller, &id, Command::Pause { key }).await
}

/// `POST /v1/campaigns/{id}/resume`
pub(crate) async fn resume(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    headers: HeaderMap,
    Body(body): Body,
) -> Result<Json<Value>, Problem> {
    let key = request_key(&headers)?.into();
    // Programs may send any body here.
    let missing_wins =
        parse::<Value>(&body).ok().and_then(|mut body| body.get_mut("missing_wins").map(Value::take));
    let uncertain = {
        let state = app.flow.partition(&id).state();
        let waiting =
            state.campaign(&id).filter(|campaign| campaign.awaits_settlement() && !campaign.is_closed());
        waiting.map(Campaign::uncertain_units)
    };
    match (missing_wins.filter(|units| !units.is_null()), uncertain) {
        (Some(units), _) => {
            let units = units
                .as_u64()
                .ok_or_else(|| Problem::invalid("missing_wins must be a whole number, 0 or more"))?;
            if app.flow.partition(&id).state().era() == 0 {
                return Err(Problem::invalid(
                    "this log was never restored, so no win is missing: omit missing_wins",
                ));
            }
            if let Some(uncertain) = uncertain {
                check_ledger_is_compared(&app, &id, uncertain).await?;
            }
            drop(change(&app, &caller, &id, Command::Settle { units }).await?);
        }
        (None, Some(units)) => return Err(wins_may_be_missing(&id, units)),
        (None, None) => {}
    }
    change(&app, &caller, &id, Command::Resume { key }).await
}

/// `POST /v1/campaigns/{id}/close`
pub(crate) async fn close(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Json<Value>, Problem> {
    let key = request_key(&headers)?.into();
    change(&app, &caller, &id, Command::Close { key }).await
}

async fn change(app: &App, caller: &Caller, id: &str, command: Command<'_>) -> Result<Json<Value>, Problem> {
    match app.send(id, &command, &caller.key).await? {
        Verdict::Done => with_note(app, id).map(Json),
        other => Err(Problem::verdict(other)),
    }
}

/// `GET /v1/campaigns/{id}/changes`: what happened to the campaign, when and with which API key.
pub(crate) async fn changes(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Json<Value>, Problem> {
    let partition = app.flow.partition(&id);
    let (mut changes, last_coupon) = {
        let state = partition.state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        let last_win = campaign.win_by_rank(campaign.ranks()).filter(|_| campaign.free() == 0);
        let changes: Vec<_> = campaign.changes().map(|change| (change.at, shown_change(change))).collect();
        (changes, last_win.map(|win| win.decided))
    };
    // No command sells a campaign out, so the state does not list it.
    if let Some(at) = last_coupon.and_then(|offset| partition.time_of(offset)) {
        let place = changes.partition_point(|(time, _)| *time <= at);
        changes.insert(place, (at, json!({ "at": view::time(at), "change": Verdict::SoldOut.name() })));
    }
    Ok(Json(json!({ "changes": changes.into_iter().map(|(_, shown)| shown).collect::<Vec<_>>() })))
}

fn shown_change(change: &CampaignChange) -> Value {
    let mut shown = json!({ "at": view::time(change.at), "change": change.kind.name() });
    match change.kind {
        ChangeKind::Restock { units } | ChangeKind::Settle { units } => shown["units"] = units.into(),
        ChangeKind::Recover { wins } => shown["units"] = wins.into(),
        ChangeKind::Codes { imported } => shown["imported"] = imported.into(),
        ChangeKind::RemoveCodes { removed } => shown["removed"] = removed.into(),
        _ => {}
    }
    if !change.per.is_empty() {
        shown["per"] = json!(change.per);
    }
    if !change.actor.is_empty() {
        shown["api_key"] = (&*change.actor).into();
    }
    shown
}
