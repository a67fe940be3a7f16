//! One look-up for everything that is known about a customer, by user id, coupon code or order number.

use std::{cmp::Reverse, sync::Arc};

use axum::{Extension, Json, extract::State};
use dibs_model::{CampaignId, Rank, Timestamp, UserId};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{live::read_wins, sagas};
use crate::{
    App,
    caller::access::{Caller, READ_USER},
    shop::coupons::{self, In},
    view::{self, WinView, last_win_at, shown},
    wire::{
        extract::{Peer, Query},
        problem::Problem,
    },
};

/// Most campaigns in a response.
const CAMPAIGNS: usize = 20;
/// Most claims in a response, newest first.
const CLAIMS: usize = 20;
/// Most similar users in a response.
const SIMILAR: usize = 5;

#[derive(Deserialize)]
pub(crate) struct Search {
    find: String,
    campaign: Option<String>,
}

/// What a text names.
struct Found {
    by: &'static str,
    user: String,
    campaign: Option<String>,
    /// The saga of an order number.
    order: Option<Value>,
}

/// `GET /v1/people`: a customer, and what happened to their claims in one campaign.
pub(crate) async fn find(
    caller: Caller,
    Extension(peer): Extension<Peer>,
    State(app): State<Arc<App>>,
    Query(search): Query<Search>,
) -> Result<Json<Value>, Problem> {
    let reads_users = caller.role().is_none_or(|role| READ_USER.contains(&role));
    let found = resolve(&app, &caller, peer, search.find.trim(), reads_users).await?;
    let campaigns = campaigns_of(&app, &found.user);
    // A coupon code shows a till its own campaign, and not the others of the same user.
    let asked = search.campaign.filter(|_| reads_users).or(found.campaign);
    let chosen = asked.or_else(|| Some(campaigns.first()?["id"].as_str()?.to_owned()));
    let mut person = json!({
        "found_by": found.by,
        "user": if reads_users { found.user.clone() } else { mask(&found.user) },
        "campaigns": if reads_users { campaigns } else { Vec::new() },
    });
    let mut orders: Vec<Value> = found.order.into_iter().collect();
    if let Some(id) = chosen {
        for event in add_claims(&app, &id, &found.user, &mut person)? {
            for order in sagas::started_by(&app, &event).await? {
                // The one that was looked for is there already.
                if orders.first().is_none_or(|first| first["id"] != order["id"]) {
                    orders.push(order);
                }
            }
        }
        if reads_users && person["claims"].as_array().is_some_and(Vec::is_empty) {
            let (app, user) = (app.clone(), found.user);
            let similar = tokio::task::spawn_blocking(move || similar_users(&app, &id, &user));
            person["similar"] = similar.await.expect("comparing does not panic").into();
        }
    }
    person["orders"] = orders.into();
    if !reads_users {
        hide_user(&mut person);
    }
    Ok(Json(person))
}

async fn resolve(
    app: &App,
    caller: &Caller,
    peer: Peer,
    text: &str,
    reads_users: bool,
) -> Result<Found, Problem> {
    let anywhere = In::default();
    // Who reads all coupons need not guess their codes, so a mistyped name is no failed guess.
    let coupon = if reads_users {
        coupons::look_up(app, text, &anywhere)
    } else {
        coupons::find(app, caller, peer, text, &anywhere)
    };
    match coupon {
        Ok((id, rank)) => {
            let user = user_of(app, &id, rank);
            return Ok(Found { by: "code", user, campaign: Some(id.as_str().to_owned()), order: None });
        }
        Err(problem) if !reads_users || !problem.is(StatusCode::NOT_FOUND) => return Err(problem),
        Err(_) => {}
    }
    if let Some(order) = sagas::started_by(app, text).await?.into_iter().next()
        && let Some(user) = order["input"]["user"].as_str()
    {
        // The input of a saga can be anything.
        let exists = |id: &&str| app.flow.partition(id).state().campaign(id).is_some();
        let campaign = order["input"]["campaign"].as_str().filter(exists).map(str::to_owned);
        return Ok(Found { by: "order", user: user.to_owned(), campaign, order: Some(order) });
    }
    UserId::check(text).map_err(Problem::invalid)?;
    Ok(Found { by: "user", user: text.to_owned(), campaign: None, order: None })
}

fn user_of(app: &App, id: &CampaignId, rank: Rank) -> String {
    let state = app.flow.partition(id.as_str()).state();
    let win = state.campaign(id.as_str()).and_then(|campaign| campaign.win_by_rank(rank));
    win.expect("a found coupon exists").user.to_owned()
}

/// The campaigns in which the user has a place, latest first. Then those that opened last, because a press that came too late
/// leaves no place.
fn campaigns_of(app: &App, user: &str) -> Vec<Value> {
    let mut found = Vec::new();
    for partition in app.flow.partitions() {
        let state = partition.state();
        for campaign in state.campaigns() {
            let own = campaign.load_for(user);
            let claimed = own.and_then(|own| own.wins_of(user).next()).map(|win| win.timestamp);
            let has_place = claimed.is_some() || own.is_some_and(|own| own.position_of(user).is_some());
            let Some(at) =
                claimed.or_else(|| campaign.summary().started_at.filter(|at| *at <= dibs_flow::now()))
            else {
                continue;
            };
            found.push((Reverse((has_place, at)), campaign.id().clone(), campaign.spec().title.clone()));
        }
        // Only the first ones are needed, and there can be thousands.
        found.sort();
        found.truncate(CAMPAIGNS);
    }
    let campaign = |(Reverse((has_place, _)), id, title): (
        Reverse<(bool, Timestamp)>,
        CampaignId,
        Box<str>,
    )| { json!({ "id": id.as_str(), "title": &*title, "has_place": has_place }) };
    found.into_iter().map(campaign).collect()
}

/// Adds a campaign, and the user's claims in it. Returns the ids of the events that issued their coupons.
fn add_claims(app: &App, id: &str, user: &str, person: &mut Value) -> Result<Vec<Box<str>>, Problem> {
    person["campaign"] = shown(app, id)?;
    let partition = app.flow.partition(id);
    let mut wins = Vec::new();
    {
        let state = partition.state();
        let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
        for (name, at) in [("started_at", campaign.started_at()), ("last_win_at", last_win_at(campaign))] {
            if let Some(at) = at {
                person[name] = view::time(at).into();
            }
        }
        if let Some(position) = campaign.position_of(user) {
            person["waitlist_position"] = position.into();
        }
        for win in campaign.wins_of(user).take(CLAIMS) {
            let mut shown = WinView::new(campaign, win);
            shown.api_key = campaign.actor(win.rank).map(Into::into);
            wins.push((shown, win.offset, win.decided, win.rank));
        }
    }
    let (mut claims, mut events) = (Vec::new(), Vec::new());
    for (win, claimed, decided, rank) in wins {
        let shown = win.to_json(&app.flow, partition, None);
        let mut claim: Value = serde_json::from_slice(&shown).expect("our own JSON");
        // Later than the claim if it was confirmed, or came from the waitlist.
        if decided != claimed
            && let Some(at) = partition.time_of(decided)
        {
            claim["decided_at"] = view::time(at).into();
        }
        claims.push(claim);
        events.extend(app.host.as_ref().map(|host| (host.issued_event)(partition.number, decided, rank)));
    }
    person["claims"] = claims.into();
    Ok(events)
}

/// Winners of a campaign whose ids differ from this one by a character.
fn similar_users(app: &App, id: &str, user: &str) -> Vec<String> {
    let mut similar = Vec::new();
    // Without the campaign, nobody is in it.
    let _ = read_wins(app, id, |_, wins| {
        let alike = wins.filter(|win| is_similar(win.user, user)).map(|win| win.user.to_owned());
        similar.extend(alike.take(SIMILAR - similar.len()));
        similar.len() == SIMILAR
    });
    similar
}

/// Whether one character was added, left out, or replaced.
fn is_similar(a: &str, b: &str) -> bool {
    let start = a.bytes().zip(b.bytes()).take_while(|(a, b)| a.eq_ignore_ascii_case(b)).count();
    let (a, b) = (&a.as_bytes()[start..], &b.as_bytes()[start..]);
    let end = a.iter().rev().zip(b.iter().rev()).take_while(|(a, b)| a.eq_ignore_ascii_case(b)).count();
    // One character has up to 4 bytes.
    let rest = a.len().max(b.len()) - end;
    rest <= 1
        || (rest <= 4
            && [a, b].iter().all(|text| text[..text.len() - end].iter().all(|byte| !byte.is_ascii())))
}

/// The beginning of a user id, enough to compare it with one that the customer shows.
fn mask(user: &str) -> String {
    user.chars().take(2).chain("•••".chars()).collect()
}

/// Removes what names the user elsewhere: their name in claims and receipts, and the input of sagas.
fn hide_user(person: &mut Value) {
    let user = person["user"].clone();
    person["orders"] = json!([]);
    for claim in person["claims"].as_array_mut().into_iter().flatten() {
        claim["user"] = user.clone();
        claim.as_object_mut().expect("a claim").remove("receipt");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_similar_if_one_character_differs() {
        for other in ["jiwon88", "jiwoo.88", "jiwo88", "Jiwoo88", "jiwoo88x"] {
            assert!(is_similar(other, "jiwoo88"), "{other}");
        }
        assert!(is_similar("김지우", "김지수") && is_similar("김지", "김지우"));
        for other in ["jiwon89", "minsu", "", "88jiwoo"] {
            assert!(!is_similar(other, "jiwoo88"), "{other}");
        }
    }
}
