//! Coupons: look up by code, and list.

use std::{sync::Arc, time::Instant};

use axum::{Extension, Json, extract::State, response::Response};
use dibs_api::{
    Page, Time,
    coupons::{AtStore, CouponOfCampaign, CouponPage, CouponScope, Coupons},
};
use dibs_coupon::CodeScheme;
use dibs_decide::{Campaign, Status, Win};
use dibs_flow::{
    Partition, Spelling,
    rows::{Coupon, Usage},
};
use dibs_model::{CampaignId, Rank, UserId, Verdict};
use hyper::StatusCode;
use metrics::counter;

use super::{guesses::Client, stores};
use crate::{
    RouteState,
    caller::access::Caller,
    downloads,
    view::{self, WinView},
    wire::{
        extract::{Path, Peer, Query},
        problem::{Problem, ProblemType},
        response::json_response,
    },
};

/// The win that a code belongs to. Limits only lookups of codes that do not exist.
pub(crate) fn find(
    app: &RouteState,
    caller: &Caller,
    peer: Peer,
    code: &str,
    within: &CouponScope,
) -> Result<(CampaignId, Rank), Problem> {
    let found = look_up(app, code, within);
    if found.as_ref().is_err_and(|problem| problem.is(ProblemType::UnknownCoupon)) {
        count_guess(app, caller, peer)?;
    }
    found
}

/// Counts the lookup of a code that does not exist. Fails if the caller has tried too many.
fn count_guess(app: &RouteState, caller: &Caller, peer: Peer) -> Result<(), Problem> {
    counter!("dibs_unknown_codes_total", "api_key" => caller.key.to_string()).increment(1);
    app.guesses.count(Client::new(&caller.key, peer.0), Instant::now()).map_err(|wait| {
        let seconds = wait.as_secs() as u32 + 1;
        Problem::new(ProblemType::TooManyGuesses)
            .detail("there is no such coupon, and too many codes that do not exist were looked up")
            .retry_after(seconds)
    })
}

/// Finds the campaign and the rank of a coupon code. No database is needed, because the code contains the
/// rank. `within` can restrict the search to one campaign and to one user's coupons.
pub(crate) fn look_up(
    app: &RouteState,
    code: &str,
    within: &CouponScope,
) -> Result<(CampaignId, Rank), Problem> {
    // Barcode scanners add a line end.
    let code = code.trim();
    let codes = app.flow.codes();
    let is_meant =
        |campaign: &Campaign, rank: Rank| is_coupon_of(app, campaign, rank, within.user.as_deref());

    let mut found = Vec::new();
    if let Some(id) = within.campaign.as_deref() {
        let state = app.flow.partition(id).state();
        if let Some(campaign) = state.campaign(id)
            && let Some(rank) = codes.rank(campaign, code)
            && is_meant(campaign, rank)
        {
            found.push((campaign.id().clone(), rank));
        }
    } else {
        for partition in app.flow.partitions() {
            found.extend(partition.find_code(codes, code, is_meant));
        }
    }

    match found.len() {
        1 => Ok(found.remove(0)),
        0 => Err(Problem::new(ProblemType::UnknownCoupon)),
        _ => {
            let ids = found.iter().map(|(id, _)| id.as_str().into()).collect();
            Err(Problem::new(ProblemType::AmbiguousCode)
                .detail("add ?campaign=ID")
                .with(|members| members.campaigns = Some(ids)))
        }
    }
}

/// Whether a rank has a coupon. If the caller names a user, it must be that user's.
fn is_coupon_of(app: &RouteState, campaign: &Campaign, rank: Rank, user: Option<&str>) -> bool {
    let Some(win) = campaign.win_by_rank(rank).filter(|win| win.issued) else { return false };
    let Some(user) = user else { return true };

    Spelling::new(user).in_campaign(campaign) == win.user
        || app.link_holder(campaign.id().as_str(), user).is_some_and(|holder| holder == win.user)
}

/// The view of a win, and its coupon if the shop's table decides whether it is used.
fn staff_view(app: &RouteState, caller: &Caller, id: &CampaignId, rank: Rank) -> (WinView, Option<Coupon>) {
    let state = app.flow.partition(id.as_str()).state();
    let campaign = state.campaign(id.as_str()).expect("a found campaign exists");
    let win = campaign.win_by_rank(rank).expect("a found win exists");
    let mut view = WinView::for_staff(&app.flow, campaign, win);
    if !caller.reads_users() {
        view.confirming_order = None;
    }
    app.view_to_read(campaign, &win, view)
}

/// A win as the log has it.
pub(super) fn shown(
    app: &RouteState,
    caller: &Caller,
    id: &CampaignId,
    rank: Rank,
    verdict: Option<Verdict>,
) -> Vec<u8> {
    staff_view(app, caller, id, rank).0.to_json(&app.flow, app.flow.partition(id.as_str()), verdict)
}

/// `GET /v1/coupons/{code}`
pub(crate) async fn show(
    caller: Caller,
    Extension(peer): Extension<Peer>,
    State(app): State<Arc<RouteState>>,
    Path(code): Path<String>,
    Query(within): Query<CouponScope>,
    Query(at): Query<AtStore>,
) -> Result<Response, Problem> {
    let (id, rank) = find(&app, &caller, peer, &code, &within)?;
    stores::check(&app, &id, rank, &at)?;
    let win = app.show_uses(vec![staff_view(&app, &caller, &id, rank)]).await.remove(0);
    Ok(json_response(StatusCode::OK, win.to_json(&app.flow, app.flow.partition(id.as_str()), None)))
}

/// The cursor is the campaign and the rank of a coupon.
pub(crate) type PageOfUser = Page<String, 0>;

/// `GET /v1/users/{user}/coupons`: the user's coupons and reservations in all campaigns.
pub(crate) async fn of_user(
    caller: Caller,
    State(app): State<Arc<RouteState>>,
    Path(user): Path<String>,
    Query(page): Query<PageOfUser>,
) -> Result<Json<Coupons>, Problem> {
    let user = caller.user(user);
    UserId::check(&user).map_err(Problem::invalid)?;
    let mut wins = wins_of_user(&app, &caller, &user);

    let start = match &page.after {
        Some(after) => {
            let last = wins.iter().position(|win| win.cursor == *after);
            last.ok_or_else(|| Problem::invalid("after must be the next of a response").field("after"))? + 1
        }
        None => 0,
    };
    // Ended reservations have no view. They can serve as a cursor above, but are not listed.
    let listed = wins.drain(start..).filter_map(|win| Some((win.cursor, (win.partition, win.view?))));
    let (listed, next) = page.take(listed, |(cursor, _)| cursor.clone()).map_err(Problem::invalid)?;

    let (partitions, views): (Vec<_>, Vec<_>) = listed.into_iter().map(|(_, win)| win).unzip();
    let views = app.show_uses(views).await;
    let coupons =
        views.iter().zip(partitions).map(|(view, partition)| view.to_type(&app.flow, partition)).collect();
    Ok(Json(Coupons { coupons, next }))
}

/// A win in the list of a user.
struct WinOfUser<'a> {
    cursor: String,
    partition: &'a Partition,
    /// `None` for a reservation that has ended. It is no longer listed, and still serves as a cursor.
    view: Option<(WinView, Option<Coupon>)>,
}

/// Returns the wins of a user in all campaigns that the caller may see. `given` is the user id as the caller
/// has spelt it.
fn wins_of_user<'a>(app: &'a RouteState, caller: &Caller, given: &str) -> Vec<WinOfUser<'a>> {
    // The same person may have won through a personal link, under another spelling of the id. For example,
    // links normalise phone numbers. `link_user` is that spelling, if it differs.
    let may_have_links = caller.is_shop() && app.flow.settings().has_link_kinds();
    let includes_lost_links = false;
    let link_user = if may_have_links { app.link_users(given, includes_lost_links).pop() } else { None };
    let user = caller.spelling(given);
    let link_user =
        link_user.as_deref().map(Spelling::exact).filter(|other| other.canonical() != user.canonical());

    let mut wins = Vec::new();
    for partition in app.flow.partitions() {
        let state = partition.state();
        for listing in state.campaigns().iter().filter(|listing| caller.may_enter(listing.id().as_str())) {
            let by_link = match &link_user {
                Some(other) if app.link_holder(listing.id().as_str(), user.canonical()).is_some() => {
                    other.load(listing)
                }
                _ => None,
            };
            for (campaign, user) in user.load(listing).into_iter().chain(by_link) {
                let start = wins.len();
                wins.extend(
                    campaign.wins_of(user).map(|win| list_win(app, caller, partition, campaign, win)),
                );
                // `wins_of` yields the newest win first, and the list has the oldest first.
                wins[start..].reverse();
            }
        }
    }
    wins
}

fn list_win<'a>(
    app: &RouteState,
    caller: &Caller,
    partition: &'a Partition,
    campaign: &Campaign,
    win: Win<'_>,
) -> WinOfUser<'a> {
    let is_listed = win.issued || win.status.is_pending();
    let view =
        is_listed.then(|| app.view_to_read(campaign, &win, WinView::for_caller(caller, campaign, win)));
    WinOfUser { cursor: format!("{}:{}", campaign.id(), win.rank), partition, view }
}

pub(crate) type PageOfCampaign = Page<Rank, 100>;

/// `GET /v1/campaigns/{id}/coupons`: a page of all coupons, in the order of their ranks.
pub(crate) async fn of_campaign(
    caller: Caller,
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(page): Query<PageOfCampaign>,
) -> Result<Json<CouponPage>, Problem> {
    let limit = page.limit().map_err(Problem::invalid)?;
    let mut last_rank = page.after.unwrap_or(0);

    let mut coupons = Vec::new();
    let mut code_numbers = Vec::new();
    let mut rows_to_read = Vec::new();
    let (scheme, highest_rank) = {
        let state = app.flow.partition(&id).state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        for win in campaign.wins_after(last_rank).take(limit) {
            last_rank = win.rank;
            if win.issued {
                code_numbers.push(campaign.code_number(win.rank));
                rows_to_read.push(app.coupon_to_read(campaign, &win));
                coupons.push(listed_without_code(campaign, &win));
            }
        }
        (CodeScheme::of(campaign).into_owned(), campaign.ranks())
    };

    // Compute the codes only after the state's lock is released, because the decider waits for that lock.
    for (coupon, number) in coupons.iter_mut().zip(code_numbers) {
        coupon.code = number.and_then(|number| app.flow.codes().code_of(&scheme, number));
    }

    // The shop's table may have spent a coupon that is unused in the log.
    for (coupon, reading) in coupons.iter_mut().zip(app.read_uses(&rows_to_read).await) {
        if coupon.state == view::win_state(Status::Won) {
            coupon.state = view::win_state(view::status_of(Status::Won, reading));
            coupon.use_unknown = (reading.usage == Usage::Unknown).then_some(true);
        }
    }

    // The journal records who has downloaded codes.
    let is_first_page = page.after.is_none();
    downloads::record_list(&app, &caller, downloads::WINNERS, &id, coupons.len(), is_first_page).await;
    Ok(Json(CouponPage { coupons, next: (last_rank < highest_rank).then_some(last_rank) }))
}

fn listed_without_code(campaign: &Campaign, win: &Win<'_>) -> CouponOfCampaign {
    CouponOfCampaign {
        campaign: campaign.id().to_string(),
        rank: win.rank,
        user: dibs_model::alias::without_entry(win.user).into(),
        code: None,
        state: view::win_state(win.status),
        use_unknown: None,
        claimed_at: Time(win.timestamp),
        draw_entry: campaign.draw_entry_of(win),
        terms: campaign.terms(win).into(),
    }
}
