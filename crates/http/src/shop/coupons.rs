//! Coupons: look up by code, and list.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use axum::{Extension, Json, extract::State, response::Response};
use dibs_decide::{Campaign, Status, Win};
use dibs_flow::Spelling;
use dibs_model::{CampaignId, Rank, UserId, Verdict};
use hyper::StatusCode;
use metrics::counter;
use serde::Deserialize;
use serde_json::Value;

use super::guesses::Client;
use crate::{
    App,
    caller::access::Caller,
    view::{self, WinView},
    wire::{
        extract::{Path, Peer, Query},
        problem::Problem,
        response::json_response,
    },
};

#[derive(Default, Deserialize)]
pub(crate) struct In {
    campaign: Option<String>,
    /// The customer who typed the code. Only coupons of this user are found, so that nobody can guess those of others.
    user: Option<String>,
    #[serde(flatten)]
    others: BTreeMap<String, String>,
}

/// Refuses a field that is unknown and looks like a check. Ignoring it would accept the coupon of anybody.
pub(super) fn refuse_misspelt<'a>(
    unknown: impl IntoIterator<Item = &'a String>,
    known: &str,
) -> Result<(), Problem> {
    const CHECKS: [&str; 9] =
        ["user", "usr", "uesr", "owner", "member", "customer", "account", "order", "campaign"];
    match unknown.into_iter().find(|name| CHECKS.iter().any(|check| name.to_lowercase().contains(check))) {
        Some(name) => Err(Problem::invalid(format!("{name} would be ignored: {known}"))),
        None => Ok(()),
    }
}

/// The win that a code belongs to. Limits only lookups of codes that do not exist.
pub(crate) fn find(
    app: &App,
    caller: &Caller,
    peer: Peer,
    code: &str,
    within: &In,
) -> Result<(CampaignId, Rank), Problem> {
    refuse_misspelt(within.others.keys(), "the query has user and campaign")?;
    let found = look_up(app, code, within);
    if found.as_ref().is_err_and(|p| p.is(StatusCode::NOT_FOUND)) {
        counter!("dibs_unknown_codes_total", "api_key" => caller.key.to_string()).increment(1);
        app.guesses.count(Client::new(&caller.key, peer.0), Instant::now()).map_err(|wait| {
            let seconds = wait.as_secs() as u32 + 1;
            Problem::new(StatusCode::TOO_MANY_REQUESTS, "too_many_guesses", "Too many unknown codes")
                .detail("there is no such coupon, and too many codes that do not exist were looked up")
                .retry_after(seconds)
        })?;
    }
    found
}

/// Finds a code in the campaigns. No table is needed, because the code contains the rank.
pub(crate) fn look_up(app: &App, code: &str, within: &In) -> Result<(CampaignId, Rank), Problem> {
    // Scanners add a line end.
    let code = code.trim();
    let is_meant = |campaign: &Campaign, rank: Rank| {
        let owner = within.user.as_deref().map(Spelling::new);
        let is_of_user =
            |win: &Win<'_>| owner.as_ref().is_none_or(|user| user.in_campaign(campaign) == win.user);
        campaign.win_by_rank(rank).is_some_and(|win| win.issued && is_of_user(&win))
    };
    let mut found = Vec::new();
    match within.campaign.as_deref() {
        Some(id) => {
            let state = app.flow.partition(id).state();
            let codes = app.flow.codes();
            let rank = |campaign| codes.rank(campaign, code).filter(|rank| is_meant(campaign, *rank));
            found.extend(state.campaign(id).and_then(|c| Some((c.id().clone(), rank(c)?))));
        }
        None => {
            for partition in app.flow.partitions() {
                found.extend(partition.find_code(app.flow.codes(), code, is_meant));
            }
        }
    }
    match found.len() {
        1 => Ok(found.remove(0)),
        0 => Err(Problem::new(StatusCode::NOT_FOUND, "unknown_coupon", "There is no such coupon")),
        _ => {
            let ids: Vec<Value> = found.iter().map(|(id, _)| id.as_str().into()).collect();
            Err(Problem::new(StatusCode::CONFLICT, "ambiguous_code", "More than one campaign has this code")
                .detail("add ?campaign=ID")
                .with("campaigns", ids))
        }
    }
}

pub(super) fn shown(app: &App, id: &CampaignId, rank: Rank, verdict: Option<Verdict>) -> Vec<u8> {
    let partition = app.flow.partition(id.as_str());
    let win = {
        let state = partition.state();
        let campaign = state.campaign(id.as_str()).expect("a found campaign exists");
        WinView::for_staff(&app.flow, campaign, campaign.win_by_rank(rank).expect("a found win exists"))
    };
    win.to_json(&app.flow, partition, verdict)
}

/// `GET /v1/coupons/{code}`
pub(crate) async fn show(
    caller: Caller,
    Extension(peer): Extension<Peer>,
    State(app): State<Arc<App>>,
    Path(code): Path<String>,
    Query(within): Query<In>,
) -> Result<Response, Problem> {
    let (id, rank) = find(&app, &caller, peer, &code, &within)?;
    Ok(json_response(StatusCode::OK, shown(&app, &id, rank, None)))
}

/// `GET /v1/users/{user}/coupons`: the user's coupons and reservations in all campaigns.
pub(crate) async fn of_user(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(user): Path<String>,
) -> Result<Json<Value>, Problem> {
    let user = caller.user(user);
    UserId::check(&user).map_err(Problem::invalid)?;
    let user = caller.spelling(&user);
    let mut coupons = Vec::new();
    for partition in app.flow.partitions() {
        let mut wins = Vec::new();
        for (campaign, user) in partition.state().campaigns().iter().filter_map(|c| user.load(c)) {
            let from = wins.len();
            let held = campaign.wins_of(user).filter(|w| w.issued || w.status == Status::Reserved);
            wins.extend(held.map(|win| WinView::new(campaign, win)));
            // Oldest first.
            wins[from..].reverse();
        }
        for win in wins {
            let shown = win.to_json(&app.flow, partition, None);
            coupons.push(serde_json::from_slice::<Value>(&shown).expect("our own JSON"));
        }
    }
    Ok(Json(serde_json::json!({ "coupons": coupons })))
}

#[derive(Deserialize)]
pub(crate) struct Page {
    after: Option<Rank>,
    limit: Option<Rank>,
}

/// `GET /v1/campaigns/{id}/coupons`: a page of all coupons, in the order of their ranks.
pub(crate) async fn of_campaign(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(page): Query<Page>,
) -> Result<Json<Value>, Problem> {
    let limit = page.limit.unwrap_or(100);
    if !(1..=1_000).contains(&limit) {
        return Err(Problem::invalid("limit must be 1 to 1000"));
    }
    let after = page.after.unwrap_or(0);
    let mut last = after;
    let (mut coupons, mut code_numbers) = (Vec::new(), Vec::new());
    let (campaign, codes, era, ranks) = {
        let state = app.flow.partition(&id).state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        for win in campaign.wins_after(after).take(limit as usize) {
            last = win.rank;
            if win.issued {
                code_numbers.push(campaign.code_number(win.rank));
                let mut coupon = serde_json::json!({
                    "campaign": id, "rank": win.rank, "user": dibs_model::alias::without_entry(win.user), "state": win.status.name(),
                    "claimed_at": view::time(win.timestamp),
                });
                if let Some(entry) = campaign.draw_entry_of(&win) {
                    coupon["draw_entry"] = entry.into();
                }
                if let (Value::Object(terms), Some(fields)) =
                    (serde_json::json!(campaign.terms(&win)), coupon.as_object_mut())
                {
                    fields.extend(terms);
                }
                coupons.push(coupon);
            }
        }
        (campaign.id().clone(), campaign.spec().codes.clone(), campaign.era(), campaign.ranks())
    };
    // The codes are computed after the state was released, because the decider needs it.
    for (coupon, number) in coupons.iter_mut().zip(code_numbers) {
        let code = number.and_then(|number| app.flow.codes().code_of(&campaign, &codes, era, number));
        if let Some(code) = code {
            coupon["code"] = code.to_string().into();
        }
    }
    let mut body = serde_json::json!({ "coupons": coupons });
    if last < ranks {
        body["next"] = last.into();
    }
    Ok(Json(body))
}
