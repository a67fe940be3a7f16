//! The winners of a campaign, page by page.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_api::{
    Page, Time,
    claims::CancelReason,
    results::{Winner, WinnerFilter, WinnerPage, WinnerState},
};
use dibs_decide::{Campaign, Status, Win};
use dibs_flow::{
    Spelling, now,
    rows::{Reading, Usage},
};
use dibs_model::{Rank, Timestamp, alias};

use super::live::read_wins;
use crate::{
    RouteState,
    table_reader::Uses,
    view,
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
};

pub(super) fn state_of(campaign: &Campaign, win: &Win<'_>, reading: Reading, now: Timestamp) -> WinnerState {
    match view::status_of(win.status, reading) {
        Status::Queued => WinnerState::Queued,
        Status::Reserved => WinnerState::Held,
        _ if !win.issued => WinnerState::Lapsed,
        Status::Redeemed => WinnerState::Used,
        Status::Cancelled => WinnerState::Cancelled,
        Status::Won if reading.usage == Usage::Unknown => WinnerState::Unknown,
        Status::Won if reading.usage == Usage::Expired => WinnerState::Expired,
        Status::Won if view::valid_until(campaign.valid_until(win), reading).is_none_or(|end| now < end) => {
            WinnerState::Unused
        }
        Status::Won | Status::Expired => WinnerState::Expired,
    }
}

/// Replaces a search for a person by their id in the campaign. A part of an id, or a code, stays.
pub(super) fn with_user_id(app: &RouteState, id: &str, filter: WinnerFilter) -> WinnerFilter {
    let user = app.link_kind(id).and_then(|kind| app.known_user(id, kind, &filter.find));
    WinnerFilter { find: user.unwrap_or(filter.find), ..filter }
}

/// Returns the test for the wins of a campaign. It leaves out the state, which can need the shop's table.
pub(super) fn matcher<'c>(
    filter: &'c WinnerFilter,
    app: &RouteState,
    campaign: &'c Campaign,
) -> impl Fn(&Win<'_>) -> bool + use<'c> {
    let part = Spelling::new(&filter.find).canonical().as_bytes().to_vec();
    let of_code = app.flow.codes().rank(campaign, filter.find.trim());
    move |win| {
        let has_part = || win.user.as_bytes().windows(part.len()).any(|own| own.eq_ignore_ascii_case(&part));
        (part.is_empty() || of_code == Some(win.rank) || has_part())
            && filter.round.is_none_or(|round| campaign.round_of(win) == round)
    }
}

pub(super) fn winner(
    app: &RouteState,
    campaign: &Campaign,
    win: &Win<'_>,
    reading: Reading,
    now: Timestamp,
) -> Winner {
    let redemption = campaign.redemption(win.rank);
    let cancellation = view::cancellation(&app.flow, campaign, win);
    let valid_until = if win.issued { view::valid_until(campaign.valid_until(win), reading) } else { None };

    Winner {
        rank: win.rank,
        user: alias::without_entry(win.user).into(),
        code: win.issued.then(|| app.flow.codes().code(campaign, win.rank)).flatten(),
        state: state_of(campaign, win, reading, now),
        terms: campaign.terms(win).into(),
        draw_entry: campaign.draw_entry_of(win),
        won_at: Time(campaign.won_at(win)),
        valid_until: valid_until.map(Time),
        confirming_order: campaign.paying_order(win.rank).map(Into::into),
        redeemed_at: redemption.map(|used| used.at).or(reading.used_at).map(Time),
        redeemed_by: redemption.map(|used| used.by.to_string()),
        cancelled_at: cancellation.as_ref().map(|cancellation| Time::from_ms(cancellation.at)),
        cancel_reason: cancellation.and_then(|cancellation| CancelReason::parse(&cancellation.reason)),
        grant_reason: campaign.granted(win.rank).map(|grant| grant.reason.into()),
        replaced_by_rank: campaign.replaced_by(win.rank),
        api_key: campaign.actor(win.rank).map(Into::into),
    }
}

pub(crate) type PageOfWinners = Page<Rank, 50>;

/// `GET /v1/campaigns/{id}/winners`: a page of the winners that match a filter, ordered by rank.
pub(crate) async fn list(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(filter): Query<WinnerFilter>,
    Query(page): Query<PageOfWinners>,
) -> Result<Json<WinnerPage>, Problem> {
    let filter = with_user_id(&app, &id, filter);
    let limit = page.limit().map_err(Problem::invalid)?;
    let after = page.after.unwrap_or(0);

    // Whether a coupon is used can be in the shop's table. A filter by state needs that for all coupons,
    // and can get an earlier scan. The states on the page are always the present ones.
    let uses = if filter.state.is_some() { Some(Arc::new(app.uses_of(&id).await)) } else { None };
    let has_filter = !filter.find.is_empty() || filter.round.is_some() || filter.state.is_some();
    let Selection { ranks, matching, next } = if has_filter {
        let id = id.clone();
        let uses = uses.clone();
        app.scan(move |app| search(app, &id, &filter, uses.as_deref(), after, limit)).await?
    } else {
        select_all(&app, &id, &page)?
    };

    let coupons = map_wins(&app, &id, &ranks, |campaign, win| app.coupon_to_read(campaign, win));
    let mut readings = app.read_uses(&coupons).await.into_iter();
    let winners = map_wins(&app, &id, &ranks, |campaign, win| {
        winner(&app, campaign, win, readings.next().unwrap_or_default(), now())
    });
    let uses_read_at = uses.and_then(|uses| uses.read_at());
    Ok(Json(WinnerPage { winners, matching, next, uses_read_at }))
}

/// The wins of one page.
struct Selection {
    ranks: Vec<Rank>,
    /// The number of wins on all pages.
    matching: u64,
    next: Option<Rank>,
}

/// Without a filter, only the wins of the page are read.
fn select_all(app: &RouteState, id: &str, page: &PageOfWinners) -> Result<Selection, Problem> {
    app.read_campaign(id, |campaign, _| {
        let ranks = campaign.wins_after(page.after.unwrap_or(0)).map(|win| win.rank);
        let (ranks, next) = page.take(ranks, |rank| *rank).map_err(Problem::invalid)?;
        Ok(Selection { ranks, matching: campaign.win_count().into(), next })
    })?
}

/// Finds up to `limit` matching ranks above `after`. Goes through all wins, because the response tells how
/// many match in total.
fn search(
    app: &RouteState,
    id: &str,
    filter: &WinnerFilter,
    uses: Option<&Uses>,
    after: Rank,
    limit: usize,
) -> Result<Selection, Problem> {
    let now = now();
    let mut ranks = Vec::new();
    let mut matching = 0;
    let mut has_more = false;

    read_wins(app, id, |campaign, wins| {
        let has_state = |win: &Win<'_>| match (filter.state, uses) {
            (Some(state), Some(uses)) => state_of(campaign, win, uses.of(win), now) == state,
            _ => true,
        };
        for win in wins.filter(matcher(filter, app, campaign)).filter(has_state) {
            matching += 1;
            if ranks.len() == limit {
                has_more = true;
            } else if win.rank > after {
                ranks.push(win.rank);
            }
        }
        // Never stop early.
        false
    })?;

    let next = if has_more { ranks.last().copied() } else { None };
    Ok(Selection { ranks, matching, next })
}

/// Converts the wins with these ranks. The decider waits meanwhile.
pub(super) fn map_wins<T>(
    app: &RouteState,
    id: &str,
    ranks: &[Rank],
    mut convert: impl FnMut(&Campaign, &Win<'_>) -> T,
) -> Vec<T> {
    let state = app.flow.partition(id).state();
    let Some(campaign) = state.campaign(id) else { return Vec::new() };
    ranks.iter().filter_map(|rank| campaign.win_by_rank(*rank)).map(|win| convert(campaign, &win)).collect()
}
