//! `dibs campaign waitlist` and `entrants`: list who waits, and who has entered a draw.

use dibs_api::participants::{Entrant, Participant, Waiter};

use super::listing::Listing;
use crate::cli::{
    api_client::{ApiClient, encode_segment},
    local_time::local_time,
};

pub(super) fn list_waitlist(api: &ApiClient, id: &str) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/waitlist?limit=1000", encode_segment(id));
    let listing = Listing::fetch(api, &path, "waitlist", |Waiter { participant, joined_at }| {
        let mut row = vec![or_dash(participant.position), participant.user.clone(), local_time(*joined_at)];
        row.extend(details(participant));
        row
    })?;
    listing.print(api, &["POSITION", "USER", "JOINED_AT"])
}

pub(super) fn list_entrants(api: &ApiClient, id: &str, round: Option<u32>) -> anyhow::Result<()> {
    let round = round.map(|round| format!("&round={round}")).unwrap_or_default();
    let path = format!("/v1/campaigns/{}/draw/entrants?limit=1000{round}", encode_segment(id));
    let listing = Listing::fetch(api, &path, "entrants", |Entrant { participant, result, rank }| {
        let mut row = vec![
            participant.user.clone(),
            or_dash(participant.draw_entry.as_ref()),
            result.name().to_owned(),
            or_dash(*rank),
            or_dash(participant.position),
        ];
        row.extend(details(participant));
        row
    })?;
    listing.print(api, &["USER", "ENTRY", "RESULT", "RANK", "POSITION"])
}

fn details(participant: &Participant) -> Option<String> {
    let choices = participant.choice.iter().flatten();
    let mut details = Vec::from_iter(choices.map(|(name, value)| format!("{name}={value}")));
    details.extend(participant.round.map(|round| format!("round={round}")));
    if participant.quantity > 1 {
        details.push(format!("quantity={}", participant.quantity));
    }
    (!details.is_empty()).then(|| details.join(" "))
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}
