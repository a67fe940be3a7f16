//! The table of campaigns in `dibs campaign list` and `dibs status`.

use std::io::IsTerminal;

use dibs_api::campaigns::{Campaign, CampaignState};
use dibs_model::Setting;

use super::title_of;
use crate::cli::{
    fields::format_value,
    local_time::local_time,
    preview::{format_count, format_left},
    table::format_table,
};

/// A terminal gets the numbers of the console, or fewer without a key of staff. Programs rely on the columns
/// that a pipe gets.
pub(in crate::cli) fn format_list(campaigns: &[Campaign]) -> String {
    let mut titles = vec!["ID", "STATE", "STOCK", "WON", "REMAINING", "EVER_ISSUED", "OPENS_AT", "TITLE"];
    let mut rows = Vec::from_iter(campaigns.iter().map(row_for_programs));
    if !std::io::stdout().is_terminal() {
        return format_table(&titles, &rows);
    }

    if let Some(rows) = campaigns.iter().map(row_for_people).collect::<Option<Vec<_>>>() {
        return format_table(
            &["ID", "STATE", "QUANTITY", "WON", "USED", "LEFT", "NEXT_OPENING", "TITLE"],
            &rows,
        );
    }

    // This column counts rows of the ledger, cancelled ones too. Beside the others, people misread it.
    let ever_issued = titles.iter().position(|title| *title == "EVER_ISSUED").expect("it is listed above");
    titles.remove(ever_issued);
    rows.iter_mut().for_each(|row| drop(row.remove(ever_issued)));
    format_table(&titles, &rows)
}

fn row_for_people(campaign: &Campaign) -> Option<Vec<String>> {
    let counts = campaign.counts.as_ref()?;
    let next_opening = match (&campaign.next_opening, &campaign.round) {
        (Some(opening), _) => Some(opening.at),
        (None, Some(round)) if campaign.state == CampaignState::Open => round.next_opens_at,
        _ => None,
    };

    Some(vec![
        campaign.id.clone(),
        campaign.state.name().into(),
        format_count(counts.quantity),
        counts.won.to_string(),
        counts.known_uses().map_or("unknown".into(), |used| used.to_string()),
        format_left(counts),
        next_opening.map_or("-".into(), local_time),
        title_of(campaign).into(),
    ])
}

fn row_for_programs(campaign: &Campaign) -> Vec<String> {
    let opens_at = match &campaign.next_opening {
        Some(opening) => local_time(opening.at),
        None => format_value("opens_at", campaign.settings.get(Setting::OpensAt)),
    };

    vec![
        campaign.id.clone(),
        campaign.state.name().into(),
        campaign.stock.to_string(),
        campaign.won.to_string(),
        campaign.remaining.to_string(),
        campaign.issued.to_string(),
        opens_at,
        title_of(campaign).into(),
    ]
}
