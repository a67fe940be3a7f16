//! The winners of a campaign: a page of them, or all of them for Excel.

mod export;

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_decide::{Campaign, Status, Win};
use dibs_flow::{Spelling, now};
use dibs_model::{Rank, Terms, Timestamp, alias};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Value, json};

pub(crate) use self::export::export;
use super::live::read_wins;
use crate::{
    App, view,
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
};

/// What has become of a win, as staff say it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    Unused,
    Used,
    Expired,
    Cancelled,
    /// A reservation.
    Held,
    /// A reservation that has ended without a coupon.
    Lapsed,
}

impl Outcome {
    pub(super) fn of(campaign: &Campaign, win: &Win<'_>, now: Timestamp) -> Outcome {
        match win.status {
            Status::Reserved => Outcome::Held,
            _ if !win.issued => Outcome::Lapsed,
            Status::Redeemed => Outcome::Used,
            Status::Cancelled => Outcome::Cancelled,
            Status::Won if campaign.valid_until(win).is_none_or(|end| now < end) => Outcome::Unused,
            Status::Won | Status::Expired => Outcome::Expired,
        }
    }
}

/// Which winners are meant.
#[derive(Deserialize)]
pub(crate) struct Filter {
    /// A part of a user id, or a whole coupon code.
    #[serde(default)]
    find: String,
    state: Option<Outcome>,
    round: Option<u32>,
}

impl Filter {
    /// Returns the test for the wins of a campaign.
    fn matcher<'c>(
        &'c self,
        app: &App,
        campaign: &'c Campaign,
        now: Timestamp,
    ) -> impl Fn(&Win<'_>) -> bool + use<'c> {
        let part = Spelling::new(&self.find).canonical().as_bytes().to_vec();
        let of_code = app.flow.codes().rank(campaign, self.find.trim());
        move |win| {
            let has_part =
                || win.user.as_bytes().windows(part.len()).any(|own| own.eq_ignore_ascii_case(&part));
            (part.is_empty() || of_code == Some(win.rank) || has_part())
                && self.round.is_none_or(|round| campaign.round_of(win) == round)
                && self.state.is_none_or(|state| Outcome::of(campaign, win, now) == state)
        }
    }
}

/// A row of the list.
#[derive(Serialize)]
struct Winner {
    rank: Rank,
    user: Box<str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<String>,
    state: Outcome,
    #[serde(flatten)]
    terms: Option<Terms>,
    won_at: Time,
    #[serde(skip_serializing_if = "Option::is_none")]
    valid_until: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    redeemed_at: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    redeemed_by: Option<Box<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cancelled_at: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cancel_reason: Option<Box<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    api_key: Option<Box<str>>,
}

#[derive(Clone, Copy)]
struct Time(Timestamp);

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&view::time(self.0))
    }
}

impl Winner {
    fn new(app: &App, campaign: &Campaign, win: &Win<'_>, now: Timestamp) -> Winner {
        let (redemption, cancellation) =
            (campaign.redemption(win.rank), view::cancellation(&app.flow, campaign, win));
        Winner {
            rank: win.rank,
            user: alias::without_entry(win.user).into(),
            code: win.issued.then(|| app.flow.codes().code(campaign, win.rank)).flatten(),
            state: Outcome::of(campaign, win, now),
            terms: campaign.terms(win),
            won_at: Time(campaign.won_at(win)),
            valid_until: campaign.valid_until(win).filter(|_| win.issued).map(Time),
            redeemed_at: redemption.map(|used| Time(used.at)),
            redeemed_by: redemption.map(|used| used.by.clone()),
            cancelled_at: cancellation.as_ref().map(|cancellation| Time(Timestamp(cancellation.at))),
            cancel_reason: cancellation.map(|cancellation| cancellation.reason),
            api_key: campaign.actor(win.rank).map(Into::into),
        }
    }
}

#[derive(Deserialize)]
pub(crate) struct Page {
    #[serde(default)]
    after: Rank,
    limit: Option<usize>,
}

/// `GET /v1/campaigns/{id}/winners`
pub(crate) async fn list(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(filter): Query<Filter>,
    Query(Page { after, limit }): Query<Page>,
) -> Result<Json<Value>, Problem> {
    let limit = Some(limit.unwrap_or(50)).filter(|limit| (1..=1_000).contains(limit));
    let limit = limit.ok_or_else(|| Problem::invalid("limit must be 1 to 1000"))?;
    let search = move || {
        let (now, mut winners, mut matching, mut has_more) = (now(), Vec::new(), 0_u64, false);
        read_wins(&app, &id, |campaign, wins| {
            for win in wins.filter(filter.matcher(&app, campaign, now)) {
                matching += 1;
                has_more |= winners.len() == limit;
                if win.rank > after && !has_more {
                    winners.push(Winner::new(&app, campaign, &win, now));
                }
            }
            false
        })?;
        let mut body = json!({ "winners": winners, "matching": matching });
        if let Some(last) = winners.last().filter(|_| has_more) {
            body["next"] = last.rank.into();
        }
        Ok(Json(body))
    };
    tokio::task::spawn_blocking(search).await.expect("searching does not panic")
}
