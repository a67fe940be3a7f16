//! The table of campaigns in `dibs campaign list` and `dibs status`.

use dibs_api::campaigns::{Campaign, CampaignState};

use super::title_of;
use crate::cli::{
    local_time::local_time,
    preview::{format_count, format_left},
    table::format_table,
};

/// Formats the numbers that the console shows.
pub(in crate::cli) fn format_list(campaigns: &[Campaign]) -> String {
    let rows = Vec::from_iter(campaigns.iter().map(row));
    format_table(&["ID", "STATE", "QUANTITY", "WON", "USED", "LEFT", "NEXT_OPENING", "TITLE"], &rows)
}

fn row(campaign: &Campaign) -> Vec<String> {
    let next_opening = match (&campaign.next_opening, &campaign.round) {
        (Some(opening), _) => Some(opening.at),
        (None, Some(round)) if campaign.state == CampaignState::Open => round.next_opens_at,
        _ => None,
    };
    let [quantity, won, used, left] = match &campaign.counts {
        Some(counts) => [
            format_count(counts.quantity),
            counts.won.to_string(),
            format_count(counts.used),
            format_left(counts),
        ],
        // Only staff get the counts.
        None => [campaign.stock.to_string(), "-".into(), "-".into(), campaign.remaining.to_string()],
    };

    vec![
        campaign.id.clone(),
        campaign.state.name().into(),
        quantity,
        won,
        used,
        left,
        next_opening.map_or("-".into(), local_time),
        title_of(campaign).into(),
    ]
}
