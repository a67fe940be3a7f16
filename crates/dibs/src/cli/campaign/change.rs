//! `dibs campaign change`

use std::io::IsTerminal;

use anyhow::Context;
use dibs_api::{campaigns::Campaign, journal::Trial};
use dibs_model::Setting;
use serde::Deserialize;
use serde_json::json;

use super::{
    accept::Accept,
    confirm_opening, describe,
    emergency::DryRunResponse,
    fetch, send_settings,
    settings::{ChangedSettings, has_passed},
    show::format_campaign,
};
use crate::cli::{
    api_client::{ApiClient, encode_segment, now},
    confirm::Confirm,
    differences::format_changes,
    outcome::InvalidConfig,
    output::print_body,
    plan,
};

/// `dibs campaign change`
#[derive(clap::Args)]
pub(crate) struct ChangeCampaign {
    /// ID of the campaign
    id: String,
    #[command(flatten)]
    settings: ChangedSettings,
    #[command(flatten)]
    accept: Accept,
    /// Show what would change and the resulting plan, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: Confirm,
}

pub(super) fn run(command: &ChangeCampaign, api: &ApiClient) -> anyhow::Result<()> {
    let ChangeCampaign { id, settings, accept, dry_run, confirm } = command;
    api.follow_test_clock();
    let daily = &settings.daily;
    let mut settings = settings.values.clone();
    if daily.is_given() {
        daily.add_to(&mut settings, &fetch(api, id)?.json).context(InvalidConfig)?;
    }
    if settings.get(Setting::OpensAt) == "now" {
        settings.set(Setting::OpensAt, now().to_string().into());
    }
    let path = format!("/v1/campaigns/{}/change", encode_segment(id));
    if *dry_run {
        let answer =
            api.post(&format!("{path}?dry_run=true"), None, &accept.beside(&settings))?.read::<Campaign>()?;
        let (trial, plan) = (DryRunResponse::deserialize(&answer.json)?.trial, &answer.json["plan"]);
        let people = trial.people.map_or(String::new(), |people| format!("People affected: {people}.\n"));
        let text = format_changes(&trial.changes) + &people + &plan::format(plan);
        print_body(api, &json!({"trial": trial, "plan": plan}), |_| {
            format!("{id}: nothing was changed\n{text}")
        })?;
        warn_of_kept_terms(&answer, &trial);
        return Ok(());
    }
    let [opens, ends] =
        [Setting::OpensAt, Setting::ClosesAt].map(|setting| has_passed(settings.time(setting)));
    let campaign = (opens || ends).then(|| fetch(api, id)).transpose()?;
    if let Some(campaign) = campaign.filter(|campaign| campaign.settings.get(Setting::Draft) != true) {
        if ends {
            confirm
                .ask(|| Ok(format!("--closes-at is in the past. End {} at once?", describe(&campaign))))?;
        } else {
            confirm_opening(&campaign, *confirm)?;
        }
    }
    let (campaign, dry_run) = send_settings(api, &path, &accept.beside(&settings))?;
    let Ok(DryRunResponse { mut trial }) = DryRunResponse::deserialize(&dry_run) else {
        return print_body(api, &campaign.json, format_campaign);
    };
    // A win since the dry run can have changed the result.
    for change in &mut trial.changes {
        change.to = campaign.json.get(&change.field).unwrap_or(&change.to).clone();
    }
    let result = if trial.changes.is_empty() { "unchanged" } else { "changed" };
    print_body(api, &campaign.json, |json| match std::io::stdout().is_terminal() {
        true => format!("{id}: {result}\n{}", format_changes(&trial.changes)),
        // Programs read the whole campaign.
        false => format_campaign(json),
    })?;
    warn_of_kept_terms(&campaign, &trial);
    Ok(())
}

/// Warns if a change does not apply to existing reservations, or to a round that has wins.
fn warn_of_kept_terms(campaign: &Campaign, trial: &Trial) {
    let Campaign { id, held, won, round, .. } = campaign;
    let is_changed = |setting: Setting| trial.changes.iter().any(|change| change.field == setting.name());
    if *held > 0 && (is_changed(Setting::HoldSeconds) || is_changed(Setting::OfferSeconds)) {
        eprintln!(
            "warning: {id}: Open reservations ({held}) keep their deadlines. Your backend can extend each of them."
        );
    }
    if *won > 0 && round.is_some() && is_changed(Setting::Limits) {
        eprintln!(
            "warning: {id}: A round or period that has wins keeps its max. Change it with restock or reduce."
        );
    }
}
