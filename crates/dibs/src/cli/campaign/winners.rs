//! `dibs campaign winners`: lists all wins of a campaign.

use dibs_api::results::{Winner, WinnerState};

use super::listing::Listing;
use crate::cli::{
    api_client::{ApiClient, encode_segment},
    local_time::local_time,
};

/// Fetches all pages of a campaign's winners, and prints them as a table or as JSON.
pub(super) fn list(api: &ApiClient, id: &str) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/winners?limit=1000", encode_segment(id));
    let mut has_unknown = false;
    let listing = Listing::fetch(api, &path, "winners", |winner: &Winner| {
        has_unknown |= winner.state == WinnerState::Unknown;
        row(winner)
    })?;

    if has_unknown {
        eprintln!(
            "The state `unknown` means that Dibs cannot read from your coupon table whether the coupon is used"
        );
    }
    listing.print(api, &["RANK", "USER", "CODE", "STATE", "WON_AT"])
}

fn row(winner: &Winner) -> Vec<String> {
    let terms = &winner.terms;
    let details: Vec<String> = (terms.choice.iter().flatten().map(|(name, value)| format!("{name}={value}")))
        .chain(terms.round.map(|round| format!("round={round}")))
        .chain(terms.quantity.map(|quantity| format!("quantity={quantity}")))
        .collect();
    let mut row = vec![
        winner.rank.to_string(),
        winner.user.clone(),
        winner.code.clone().unwrap_or_else(|| "-".to_owned()),
        winner.state.name().to_owned(),
        local_time(winner.won_at),
    ];
    row.extend((!details.is_empty()).then(|| details.join(" ")));
    row
}
