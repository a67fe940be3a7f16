//! One look-up for everything that is known about a customer, by user id, coupon code or order number.

mod till;

use std::{cmp::Reverse, collections::HashMap, sync::Arc};

use axum::{Extension, Json, extract::State};
use dibs_api::{
    Time,
    claims::Win,
    coupons::CouponScope,
    people::{CampaignOfPerson, FoundBy, Person, PersonClaim, PersonInCampaign, PersonLink, PersonSearch},
    sagas::Saga,
};
use dibs_decide::{Campaign, Listing};
use dibs_flow::Spelling;
use dibs_model::{CampaignId, Rank, Timestamp, UserId};

use super::live::read_wins;
use crate::{
    RouteState,
    caller::{access::Caller, person::contact_of},
    customers::presses::within,
    shop::coupons,
    staff::messaging::sagas,
    view::{WinView, last_win_at, shown},
    wire::{
        extract::{Peer, Query},
        problem::{Problem, ProblemType},
    },
};

/// Maximum number of campaigns in a response.
const CAMPAIGNS: usize = 20;
/// Maximum number of claims in a response, newest first.
const CLAIMS: usize = 20;
/// Maximum number of similar users in a response.
const SIMILAR: usize = 5;

/// What a string names.
struct Found {
    by: FoundBy,
    user: String,
    campaign: Option<String>,
    /// The saga of an order number.
    order: Option<Saga>,
}
impl Found {
    fn owner_of(app: &RouteState, by: FoundBy, id: &CampaignId, rank: Rank) -> Found {
        Found { by, user: user_of(app, id, rank), campaign: Some(id.to_string()), order: None }
    }
}

/// `GET /v1/people`: a customer, and what happened to their claims in one campaign.
pub(crate) async fn find(
    caller: Caller,
    Extension(peer): Extension<Peer>,
    State(app): State<Arc<RouteState>>,
    Query(search): Query<PersonSearch>,
) -> Result<Json<Person>, Problem> {
    if caller.reads_users() {
        return find_person(app, search).await.map(Json);
    }
    // A coupon code shows a till its own campaign, and not the others of the same user.
    let (id, rank) = coupons::find(&app, &caller, peer, search.find.trim(), &CouponScope::default())?;
    let user = user_of(&app, &id, rank);
    Ok(Json(till::person(&user, claims_of(&app, id.as_str(), &user).await?)))
}

async fn find_person(app: Arc<RouteState>, search: PersonSearch) -> Result<Person, Problem> {
    let found = resolve(&app, search.find.trim()).await?;
    let pressed = pressed_in(&app, &found.user).await;
    let campaigns = campaigns_of(&app, &found.user, pressed.as_ref().unwrap_or(&HashMap::new()));
    let chosen = search.campaign.or(found.campaign).or_else(|| Some(campaigns.first()?.id.clone()));

    let mut person = Person {
        user_of_order: other_user_of_order(&app, &found.by, &found.user),
        found_by: found.by,
        user: found.user,
        presses_searched: Some(pressed.is_some()),
        has_intake: has_intake(&app).then_some(true),
        campaigns,
        in_campaign: None,
        orders: found.order.into_iter().collect(),
        similar: None,
    };
    if let Some(id) = chosen {
        add_campaign(&app, &mut person, id).await?;
    }
    Ok(person)
}

/// The other customer who may be meant, if a string was taken for a user and is also the number of an order.
fn other_user_of_order(app: &RouteState, found_by: &FoundBy, user: &str) -> Option<String> {
    if !matches!(found_by, FoundBy::User) {
        return None;
    }
    let (id, rank) = win_of_order(app, user)?;
    Some(user_of(app, &id, rank)).filter(|other| other != user)
}

/// Adds a person's claims in one campaign, and the sagas of their wins.
async fn add_campaign(app: &Arc<RouteState>, person: &mut Person, id: String) -> Result<(), Problem> {
    // The alias of an erased user is no valid id, and stays as it is.
    if let Ok(user) = app.named_user(&id, &person.user) {
        person.user = user.into_owned();
    }

    let in_campaign = claims_of(app, &id, &person.user).await?;
    for claim in &in_campaign.claims {
        for order in sagas::of_win(app, &id, claim.details.rank.0).await? {
            // The one that was looked for is there already.
            if person.orders.first().is_none_or(|first| first.id != order.id) {
                person.orders.push(order);
            }
        }
    }

    // Staff may have mistyped the id.
    if in_campaign.claims.is_empty() {
        let user = person.user.clone();
        person.similar = Some(app.scan(move |app| similar_users(app, &id, &user)).await);
    }
    person.in_campaign = Some(in_campaign);
    Ok(())
}

/// Finds the customer that a search text means. Tries it as a coupon code, as the key of a saga, as the
/// number of an order, and then as a user id.
async fn resolve(app: &RouteState, text: &str) -> Result<Found, Problem> {
    // An unknown code is not counted as a guess here. The text may be a user id, and the caller can read all
    // coupons anyway.
    match coupons::look_up(app, text, &CouponScope::default()) {
        Ok((id, rank)) => return Ok(Found::owner_of(app, FoundBy::Code, &id, rank)),
        Err(problem) if !problem.is(ProblemType::UnknownCoupon) => return Err(problem),
        Err(_) => {}
    }

    if let Some(order) = sagas::started_by(app, text).await?.into_iter().next()
        && let Some(input) = &order.input
        && let Some(user) = input["user"].as_str()
    {
        // The input of a saga can be anything, so check that its campaign exists.
        let exists = |id: &&str| app.flow.partition(id).state().campaign(id).is_some();
        let campaign = input["campaign"].as_str().filter(exists).map(str::to_owned);
        return Ok(Found { by: FoundBy::Order, user: user.to_owned(), campaign, order: Some(order) });
    }

    UserId::check(text).map_err(Problem::invalid)?;
    // A number can be both an order and a user id. A user who has won takes precedence.
    if let Some((id, rank)) = win_of_order(app, text)
        && !has_won(app, text)
    {
        return Ok(Found::owner_of(app, FoundBy::Order, &id, rank));
    }

    // A personal link can have another spelling of the id, such as that of a phone number.
    let includes_lost_links = false;
    let user = match app.link_users(text, includes_lost_links).pop() {
        Some(of_link) if !has_won(app, text) => of_link,
        _ => text.to_owned(),
    };
    Ok(Found { by: FoundBy::User, user, campaign: None, order: None })
}

fn has_intake(app: &RouteState) -> bool {
    let mut partitions = app.flow.partitions().iter();
    partitions.any(|partition| {
        partition.state().campaigns().iter().any(|campaign| campaign.spec().intake.is_some())
    })
}

fn has_won(app: &RouteState, user: &str) -> bool {
    let user = Spelling::new(user);
    app.flow.partitions().iter().any(|partition| {
        partition
            .state()
            .campaigns()
            .iter()
            .filter_map(|campaign| user.load(campaign))
            .any(|(own, user)| own.wins_of(user).next().is_some())
    })
}

/// The latest win that an order has redeemed or confirmed, in the campaigns that are not old.
fn win_of_order(app: &RouteState, order: &str) -> Option<(CampaignId, Rank)> {
    let mut latest = None;
    for partition in app.flow.partitions() {
        let state = partition.state();
        for campaign in state.current_after("", dibs_flow::now()).map(|listing| listing.load()) {
            let used_at = |rank| {
                campaign
                    .redemption(rank)
                    .map(|used| used.at)
                    .or(campaign.win_by_rank(rank).map(|win| win.timestamp))
            };
            latest = latest.max(
                campaign.ranks_of_order(order).map(|rank| (used_at(rank), campaign.id().clone(), rank)).max(),
            );
        }
    }
    latest.map(|(_, id, rank)| (id, rank))
}

fn user_of(app: &RouteState, id: &CampaignId, rank: Rank) -> String {
    let state = app.flow.partition(id.as_str()).state();
    let win = state.campaign(id.as_str()).and_then(|campaign| campaign.win_by_rank(rank));
    win.expect("a found coupon exists").user.to_owned()
}

/// When the user has pressed last in each campaign, in µs. An attempt that came too late leaves nothing in
/// the log.
async fn pressed_in(app: &RouteState, user: &str) -> Option<HashMap<String, i64>> {
    within(app.presses.as_ref()?.reader.campaigns_of([user, Spelling::new(user).canonical()])).await.ok()
}

/// The campaigns in which the user has a place or an attempt, latest first. Then those with an unused link,
/// and those that opened last.
fn campaigns_of(app: &RouteState, given: &str, pressed: &HashMap<String, i64>) -> Vec<CampaignOfPerson> {
    let user = Spelling::new(given);
    let mut found: Vec<(CampaignOfPerson, Timestamp)> = Vec::new();
    for partition in app.flow.partitions() {
        let state = partition.state();
        for listing in state.campaigns().iter().filter(|listing| !listing.spec().draft) {
            let pressed_at = pressed.get(listing.id().as_str()).map(|us| Timestamp(us / 1_000));
            let has_link = app.link_holder(listing.id().as_str(), given).is_some();
            found.extend(describe_part(listing, user.load(listing), pressed_at, has_link));
        }

        // Only the first ones are needed, and there can be thousands.
        found.sort_by_key(|(campaign, at)| {
            let takes_part = campaign.has_place || campaign.has_pressed;
            let has_unused_link = campaign.has_link && !takes_part;
            Reverse((takes_part, has_unused_link, *at))
        });
        found.truncate(CAMPAIGNS);
    }
    found.into_iter().map(|(campaign, _)| campaign).collect()
}

/// Describes how a user takes part in a campaign. Also returns the time by which the user's campaigns are
/// sorted. Returns `None` if the campaign has not opened, and the user has no win, attempt or link in it.
///
/// `with_user` is the loaded campaign and the user's id in it. `pressed_at` is the time of the user's
/// attempt.
fn describe_part(
    listing: &Listing,
    with_user: Option<(&Campaign, &str)>,
    pressed_at: Option<Timestamp>,
    has_link: bool,
) -> Option<(CampaignOfPerson, Timestamp)> {
    let won_at =
        with_user.and_then(|(campaign, user)| campaign.wins_of(user).next()).map(|win| win.timestamp);
    let is_waiting = |(campaign, user): (&Campaign, &str)| {
        campaign.position_of(user).is_some() || campaign.draw_entry(user).is_some()
    };

    // Personal links are sent before the opening, so a future campaign concerns a user who has one.
    let started_at = || listing.summary().started_at.filter(|at| has_link || *at <= dibs_flow::now());
    let at = won_at.max(pressed_at).or_else(started_at)?;

    let campaign = CampaignOfPerson {
        id: listing.id().to_string(),
        title: listing.spec().title.to_string(),
        opens_at: Time(listing.spec().opens_at),
        has_place: won_at.is_some() || with_user.is_some_and(is_waiting),
        has_pressed: pressed_at.is_some(),
        has_link,
    };
    Some((campaign, at))
}

/// What a user has in one campaign.
async fn claims_of(app: &Arc<RouteState>, id: &str, user: &str) -> Result<PersonInCampaign, Problem> {
    let public = shown(app, id)?;
    let partition = app.flow.partition(id);

    let mut wins = Vec::new();
    let mut decision_offsets = Vec::new();
    let mut found = {
        let state = partition.state();
        let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
        for win in campaign.wins_of(user).take(CLAIMS) {
            // A win that was confirmed, or came from the waitlist, was decided by a later record than its
            // claim.
            decision_offsets.push((win.decided != win.offset).then_some(win.decided));
            wins.push(app.view_to_read(campaign, &win, WinView::for_staff(&app.flow, campaign, win)));
        }

        PersonInCampaign {
            campaign: public,
            started_at: campaign.started_at().map(Time),
            last_win_at: last_win_at(campaign),
            first_sold_out_at: campaign.first_sell_out(dibs_flow::now()).map(|(at, _)| Time(at)),
            waitlist_position: campaign.position_of(user),
            draw_entry: campaign.draw_entry(user),
            link: link_of(app, id, user),
            claims: Vec::new(),
        }
    };

    // Read the shop's table only after the state's lock is released, because the decider waits for that lock.
    for (win, decided) in app.show_uses(wins).await.into_iter().zip(decision_offsets) {
        let Win { details, receipt } = win.to_type(&app.flow, partition);
        let decided_at = decided.and_then(|offset| partition.time_of(offset)).map(Time);
        found.claims.push(PersonClaim { details, receipt: Some(receipt), decided_at });
    }
    Ok(found)
}

fn link_of(app: &RouteState, campaign: &str, user: &str) -> Option<PersonLink> {
    app.link_kind(campaign)?;
    let holder = app.link_holder(campaign, user);
    let withdrawn_at =
        holder.as_ref().map(|user| app.links_withdrawn_at(campaign, user)).filter(|at| *at > 0);
    Some(PersonLink { exists: holder.is_some(), withdrawn_at: withdrawn_at.map(|at| Time(Timestamp(at))) })
}

/// Winners of a campaign whose ids differ from this one by a character, or spell the same person. Similar
/// phone numbers are other people.
fn similar_users(app: &RouteState, id: &str, user: &str) -> Vec<String> {
    let contact = contact_of(user);
    let is_phone = contact.is_some() && !user.contains('@');
    let is_alike = |other: &str| {
        other != user && contact.is_some() && contact_of(other) == contact
            || !is_phone && is_similar(other, user)
    };

    // Without the campaign, nobody is in it.
    let mut similar = Vec::<String>::new();
    let _ = read_wins(app, id, |_, wins| {
        for win in wins.filter(|win| is_alike(win.user)) {
            if similar.len() < SIMILAR && !similar.iter().any(|listed| listed == win.user) {
                similar.push(win.user.to_owned());
            }
        }
        similar.len() == SIMILAR
    });
    similar
}

/// Whether one character was added, left out, or replaced.
fn is_similar(left: &str, right: &str) -> bool {
    let is_same = |(left, right): &(&u8, &u8)| left.eq_ignore_ascii_case(right);

    // Cuts off what both have at their start and at their end.
    let prefix = left.as_bytes().iter().zip(right.as_bytes()).take_while(is_same).count();
    let left = &left.as_bytes()[prefix..];
    let right = &right.as_bytes()[prefix..];
    let suffix = left.iter().rev().zip(right.iter().rev()).take_while(is_same).count();
    let left = &left[..left.len() - suffix];
    let right = &right[..right.len() - suffix];

    // One character has up to 4 bytes.
    let different = left.len().max(right.len());
    different <= 1 || (different <= 4 && left.iter().chain(right).all(|byte| !byte.is_ascii()))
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
