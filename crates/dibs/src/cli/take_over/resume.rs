//! `dibs take-over resume`

use dibs_api::{
    campaigns::Resume,
    operations::{TakeOver, UnsettledCampaign},
};
use serde_json::json;

use crate::cli::{
    api_client::{ApiClient, encode_segment},
    confirm::Confirm,
    outcome::{Outcome, Refused},
    output::print_body,
};

#[derive(clap::Args)]
pub(crate) struct ResumeAll {
    /// Number of units that each campaign withholds for lost wins. Count each win with its quantity
    #[arg(long, value_name = "N")]
    missing_wins: u64,
    #[command(flatten)]
    confirm: Confirm,
}

/// Resumes all campaigns that a restore has paused, and ends the wait of new ones. One that cannot resume
/// does not hold up the others, but makes the outcome a failure.
pub(super) fn run(command: &ResumeAll, api: &ApiClient) -> anyhow::Result<Outcome> {
    let TakeOver { campaigns, awaits_count, .. } = api.get("/v1/take-over")?.read::<TakeOver>()?.typed;
    let mut resumable = Vec::new();
    let mut paused = Vec::new();
    for campaign in campaigns.iter().filter(|campaign| campaign.waits) {
        let id = campaign.id.as_str();
        match find_obstacle(campaign) {
            Some(obstacle) => {
                eprintln!(
                    "{id}: {obstacle}. When it may open, run `dibs campaign resume {id} --missing-wins N`"
                );
                paused.push(id);
            }
            None => resumable.push(id),
        }
    }

    if awaits_count {
        eprintln!(
            "Create lost campaigns again first. After this command, a new campaign sells its whole stock."
        );
    }
    if resumable.is_empty() && awaits_count {
        command.confirm.ask(|| Ok("End the recovery?".into()))?;
    } else if !resumable.is_empty() {
        eprintln!("{}.", Resume::WARNING);
        command.confirm.ask(|| Ok(format!("Resume {}?", resumable.join(", "))))?;
    }

    let request = Resume { at: None, missing_wins: Some(command.missing_wins.into()) };
    let mut resumed = Vec::new();
    for id in resumable {
        match api.post(&format!("/v1/campaigns/{}/resume", encode_segment(id)), None, &request)?.into_body() {
            Ok(campaign) => {
                // Units that were added during the recovery can raise the number.
                if let Some(withheld) =
                    campaign["withheld"].as_u64().filter(|units| *units > command.missing_wins)
                {
                    eprintln!(
                        "{id}: {withheld} units are withheld. `dibs campaign resume {id} --missing-wins N` changes that"
                    );
                }
                resumed.push(id);
            }
            Err(error) if error.is::<Refused>() => {
                eprintln!("{id}: {error}");
                paused.push(id);
            }
            Err(error) => return Err(error),
        }
    }

    if awaits_count {
        api.post("/v1/take-over/finish", None, &json!({}))?.into_body()?;
    }

    print_body(api, &json!({"resumed": resumed, "paused": paused}), |_| {
        let verb = if api.dry_run { "would resume" } else { "resumed" };
        format!("{} campaigns {verb}, {} still paused\n", resumed.len(), paused.len())
    })?;
    Ok(if paused.is_empty() { Outcome::Success } else { Outcome::Failure })
}

/// Why a campaign needs a decision of its own.
fn find_obstacle(campaign: &UnsettledCampaign) -> Option<&'static str> {
    if campaign.paused_by_staff {
        return Some("staff have paused it too");
    }
    (campaign.missing_codes > 0).then_some("it needs new imported codes")
}
