//! The waitlist and the entrants of draws, page by page. Unlike the list that a draw publishes, they name
//! users.

pub(crate) mod export;

use std::{str::FromStr, sync::Arc};

use axum::{Json, extract::State};
use dibs_api::{
    Page, Time,
    claims::values_of,
    participants::{DrawResult, Entrant, EntrantFilter, EntrantPage, Participant, Waiter, WaitlistPage},
};
use dibs_decide::Campaign;
use dibs_model::alias;

use crate::{
    RouteState,
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
};

pub(crate) type PageOfParticipants = Page<String, 50>;

/// The last entry that a reader has: its round, and its ticket or user. The API writes it as `ROUND:KEY`.
struct Cursor<Key> {
    round: u32,
    key: Key,
}

impl<Key: FromStr + ToString> Cursor<Key> {
    fn of_page(page: &PageOfParticipants) -> Result<Option<Cursor<Key>>, Problem> {
        let Some(text) = &page.after else { return Ok(None) };
        let invalid = || Problem::invalid("after must be the next of the previous page").field("after");
        Cursor::parse(text).map(Some).ok_or_else(invalid)
    }

    fn parse(text: &str) -> Option<Cursor<Key>> {
        let (round, key) = text.split_once(':')?;
        Some(Cursor { round: round.parse().ok()?, key: key.parse().ok()? })
    }

    fn text(&self) -> String {
        format!("{}:{}", self.round, self.key.to_string())
    }
}

/// `GET /v1/campaigns/{id}/waitlist`: a page of the waitlist, in its order.
pub(crate) async fn waitlist(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(page): Query<PageOfParticipants>,
) -> Result<Json<WaitlistPage>, Problem> {
    let after = Cursor::of_page(&page)?;
    let taken = app.read_campaign(&id, |campaign, _| {
        page.take(waiters_after(campaign, after.as_ref()), |(cursor, _)| cursor.text())
    })?;
    let (rows, next) = taken.map_err(Problem::invalid)?;
    Ok(Json(WaitlistPage { waitlist: rows.into_iter().map(|(_, waiter)| waiter).collect(), next }))
}

/// `GET /v1/campaigns/{id}/draw/entrants`: a page of the entrants, with their results.
pub(crate) async fn entrants(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(filter): Query<EntrantFilter>,
    Query(page): Query<PageOfParticipants>,
) -> Result<Json<EntrantPage>, Problem> {
    let after = Cursor::of_page(&page)?;
    let taken = app.read_campaign(&id, |campaign, _| {
        page.take(entrants_after(campaign, &filter, after.as_ref()), |(cursor, _)| cursor.text())
    })?;
    let (rows, next) = taken.map_err(Problem::invalid)?;
    Ok(Json(EntrantPage { entrants: rows.into_iter().map(|(_, entrant)| entrant).collect(), next }))
}

fn waiters_after(
    campaign: &Campaign,
    after: Option<&Cursor<u64>>,
) -> impl Iterator<Item = (Cursor<u64>, Waiter)> {
    let from = match after {
        None => 0,
        Some(cursor) if cursor.round == campaign.round() => cursor.key.saturating_add(1),
        // The reader's waitlist has ended with its round.
        Some(_) => u64::MAX,
    };
    campaign.waiters_from(from).map(|waiter| {
        let cursor = Cursor { round: waiter.participant.round, key: waiter.ticket };
        (cursor, Waiter { participant: participant(waiter.participant), joined_at: Time(waiter.joined_at) })
    })
}

fn entrants_after(
    campaign: &Campaign,
    filter: &EntrantFilter,
    after: Option<&Cursor<String>>,
) -> impl Iterator<Item = (Cursor<String>, Entrant)> {
    let after = after.map_or((0, ""), |cursor| (cursor.round, &*cursor.key));
    let (round, user) = after.max((filter.round.unwrap_or(0), ""));
    let last_round = filter.round.unwrap_or(u32::MAX);

    let entrants = campaign.entrants_after(round, user);
    let rows = entrants.take_while(move |entrant| entrant.participant.round <= last_round).map(|entrant| {
        let result = match entrant.rank {
            Some(_) => DrawResult::Won,
            None if entrant.is_drawn => DrawResult::Lost,
            None => DrawResult::Pending,
        };
        let round = entrant.participant.round;
        let participant = participant(entrant.participant);
        (Cursor { round, key: participant.user.clone() }, Entrant { participant, result, rank: entrant.rank })
    });
    // The cursor of an erased user can lack the end of the alias, and then sorts before that user.
    rows.skip_while(move |(cursor, _)| (cursor.round, &*cursor.key) == (round, user))
}

fn participant(participant: dibs_decide::Participant<'_>) -> Participant {
    // Up to rules 4, an entry is a plain hash of the id, which would reveal who was erased.
    let reveals_user = alias::draw_entry(participant.user).is_some();
    Participant {
        user: alias::without_entry(participant.user).into(),
        round: (participant.round > 0).then_some(participant.round),
        choice: values_of(&participant.choice),
        quantity: participant.quantity,
        draw_entry: if reveals_user { None } else { participant.draw_entry },
        position: participant.position,
    }
}
