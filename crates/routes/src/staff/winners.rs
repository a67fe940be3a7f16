//! The winners of a campaign: a page of them, or all of them for Excel.

mod export;

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_api::{
    Page, Time,
    claims::CancelReason,
    results::{Winner, WinnerFilter, WinnerPage, WinnerState},
};
use dibs_decide::{Campaign, Status, Win};
use dibs_flow::{Spelling, now};
use dibs_model::{Rank, Timestamp, alias};

pub(crate) use self::export::{ExportOptions, WORKBOOK, export};
use super::live::read_wins;
use crate::{
    Office, view,
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
};

pub(super) fn state_of(campaign: &Campaign, win: &Win<'_>, now: Timestamp) -> WinnerState {
    match win.status {
        Status::Reserved => WinnerState::Held,
        _ if !win.issued => WinnerState::Lapsed,
        Status::Redeemed => WinnerState::Used,
        Status::Cancelled => WinnerState::Cancelled,
        Status::Won if campaign.valid_until(win).is_none_or(|end| now < end) => WinnerState::Unused,
        Status::Won | Status::Expired => WinnerState::Expired,
    }
}

/// Returns the test for the wins of a campaign.
fn matcher<'c>(
    filter: &'c WinnerFilter,
    app: &Office,
    campaign: &'c Campaign,
    now: Timestamp,
) -> impl Fn(&Win<'_>) -> bool + use<'c> {
    let part = Spelling::new(&filter.find).canonical().as_bytes().to_vec();
    let of_code = app.flow.codes().rank(campaign, filter.find.trim());
    move |win| {
        let has_part = || win.user.as_bytes().windows(part.len()).any(|own| own.eq_ignore_ascii_case(&part));
        (part.is_empty() || of_code == Some(win.rank) || has_part())
            && filter.round.is_none_or(|round| campaign.round_of(win) == round)
            && filter.state.is_none_or(|state| state_of(campaign, win, now) == state)
    }
}

fn winner(app: &Office, campaign: &Campaign, win: &Win<'_>, now: Timestamp) -> Winner {
    let (redemption, cancellation) =
        (campaign.redemption(win.rank), view::cancellation(&app.flow, campaign, win));
    Winner {
        rank: win.rank,
        user: alias::without_entry(win.user).into(),
        code: win.issued.then(|| app.flow.codes().code(campaign, win.rank)).flatten(),
        state: state_of(campaign, win, now),
        terms: campaign.terms(win).into(),
        draw_entry: campaign.draw_entry_of(win),
        won_at: Time(campaign.won_at(win)),
        valid_until: campaign.valid_until(win).filter(|_| win.issued).map(Time),
        redeemed_at: redemption.map(|used| Time(used.at)),
        redeemed_by: redemption.map(|used| used.by.to_string()),
        cancelled_at: cancellation.as_ref().map(|cancellation| Time::from_ms(cancellation.at)),
        cancel_reason: cancellation.and_then(|cancellation| CancelReason::parse(&cancellation.reason)),
        api_key: campaign.actor(win.rank).map(Into::into),
    }
}

pub(crate) type PageOfWinners = Page<Rank, 50>;

/// `GET /v1/campaigns/{id}/winners`
pub(crate) async fn list(
    State(app): State<Arc<Office>>,
    Path(id): Path<String>,
    Query(filter): Query<WinnerFilter>,
    Query(page): Query<PageOfWinners>,
) -> Result<Json<WinnerPage>, Problem> {
    let (limit, after) = (page.limit().map_err(Problem::invalid)?, page.after.unwrap_or(0));
    if filter.find.is_empty() && filter.round.is_none() && filter.state.is_none() {
        let state = app.flow.partition(&id).state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        let (wins, next) = page.take(campaign.wins_after(after), |win| win.rank).map_err(Problem::invalid)?;
        let winners = wins.iter().map(|win| winner(&app, campaign, win, now())).collect();
        return Ok(Json(WinnerPage { winners, matching: campaign.win_count().into(), next }));
    }
    let search = move |app: &Office| {
        let (now, mut winners, mut matching, mut has_more) = (now(), Vec::new(), 0_u64, false);
        read_wins(app, &id, |campaign, wins| {
            for win in wins.filter(matcher(&filter, app, campaign, now)) {
                matching += 1;
                has_more |= winners.len() == limit;
                if win.rank > after && !has_more {
                    winners.push(winner(app, campaign, &win, now));
                }
            }
            false
        })?;
        let next = winners.last().filter(|_| has_more).map(|last| last.rank);
        Ok(Json(WinnerPage { winners, matching, next }))
    };
    app.scan(search).await
}
