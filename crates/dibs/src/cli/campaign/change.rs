//! `dibs campaign change`

use anyhow::Context;
use dibs_api::{
    campaigns::Campaign,
    journal::Difference,
    settings::{IN_CHANGE, Settings},
};
use dibs_model::Setting;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    accept::Accept, emergency::DryRunResponse, fetch, send_settings, settings::ChangedSettings,
    single_edits::SingleEdits,
};
use crate::cli::{
    api_client::{ApiClient, encode_segment, now},
    confirm::Confirm,
    differences::{as_written, format_changes},
    outcome::InvalidConfig,
    output::print_body,
    plan,
    preview::Preview,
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

#[derive(Serialize)]
struct Request<'a> {
    #[serde(flatten)]
    settings: Settings<IN_CHANGE>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    unset: &'a [String],
    #[serde(flatten)]
    single_edits: &'a SingleEdits,
}

pub(super) fn run(command: &ChangeCampaign, api: &ApiClient) -> anyhow::Result<()> {
    let ChangeCampaign { id, settings, accept, dry_run, confirm } = command;
    api.follow_test_clock();
    let ChangedSettings { values, daily, unset, single_edits } = settings;
    let mut settings = values.clone();
    if daily.is_given() || settings.contains(Setting::Zone) {
        let definition = fetch(api, id)?.typed.definition;
        let mut definition =
            definition.context("the server shows a definition only to staff. Check the API key")?;
        // The server keeps the other holidays, and rejects their list beside an edit of one.
        if single_edits.has_holidays()
            && let Some(mut rounds) = definition.get(Setting::Rounds).as_object().cloned()
        {
            rounds.remove("except");
            definition.set(Setting::Rounds, rounds.into());
        }
        daily.add_to(&mut settings, &definition).context(InvalidConfig)?;
    }
    if settings.get(Setting::OpensAt) == "now" {
        settings.set(Setting::OpensAt, now().to_string().into());
    }

    // It sends no revision, because the author of --limits or --except has not seen the definition.
    let path = format!("/v1/campaigns/{}/change", encode_segment(id));
    let body = accept.beside(Request { settings, unset, single_edits });
    if *dry_run { print_dry_run(api, &path, &body) } else { send(api, &path, &body, *confirm) }
}

fn print_dry_run(api: &ApiClient, path: &str, body: &impl Serialize) -> anyhow::Result<()> {
    let response = api.post(&format!("{path}?dry_run=true"), None, body)?.read::<Campaign>()?;
    let trial = DryRunResponse::deserialize(&response.json)?.trial;
    let plan = &response.json["plan"];
    let preview = Preview::of(&response.json);

    let changes = select_lines(&trial.changes, plan);

    let mut text = format!("{}: would be {}\n", response.id, describe_result(&changes));
    text += &format_changes(&changes);
    text += &preview.format_rows();
    text.extend(trial.people.map(|people| format!("People affected: {people}.\n")));
    text += &plan::format(plan);

    print_body(api, &json!({"trial": trial, "plan": plan, "preview": response.json["preview"]}), |_| text)?;
    preview.warn(&response.id);
    Ok(())
}

fn send(api: &ApiClient, path: &str, body: &impl Serialize, confirm: Confirm) -> anyhow::Result<()> {
    let (campaign, dry_run) = send_settings(api, path, body, confirm)?;
    let mut changes = DryRunResponse::deserialize(&dry_run)?.trial.changes;

    // A win since the dry run can have changed the result.
    for change in &mut changes {
        change.to = campaign.json.get(&change.field).unwrap_or(&change.to).clone();
    }

    let changes = select_lines(&changes, &dry_run["plan"]);
    let result = describe_result(&changes);
    let rows = Preview::of(&dry_run).format_rows();
    print_body(api, &campaign.json, |_| {
        format!("{}: {result}\n{}{rows}", campaign.id, format_changes(&changes))
    })
}

/// New hours appear round by round, because some rounds keep their old ones.
fn select_lines(changes: &[Difference], plan: &serde_json::Value) -> Vec<Difference> {
    let edits = Vec::<Difference>::deserialize(&plan["edits"]).unwrap_or_default();
    let has_new_hours = edits.iter().any(|edit| edit.field == "rounds.daily");
    if has_new_hours { changes.to_vec() } else { as_written(changes, &edits) }
}

fn describe_result(changes: &[Difference]) -> &'static str {
    if changes.is_empty() { "unchanged" } else { "changed" }
}
