//! `dibs campaign`: the campaigns of the HTTP API as commands.

mod accept;
mod apply;
mod change;
mod codes;
mod daily;
pub(super) mod draw_audit;
mod emergency;
mod grant;
mod links;
mod list;
mod listing;
mod missing_rows;
mod participants;
mod pauses;
mod quantity;
mod settings;
mod show;
mod single_edits;
mod winners;

use std::path::PathBuf;

use anyhow::Context;
use clap::Subcommand;
use dibs_api::{
    campaigns::{self, Campaign, CampaignPage, DrawSeed, Restock},
    journal::{CampaignChange, CampaignChanges, Signature, WriteOutcome},
    settings::WrittenSettings,
};
use dibs_model::Setting;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(super) use self::list::format_list;
use self::{
    accept::Accept,
    settings::{NewSettings, has_passed},
    show::format_campaign,
};
use super::{
    api_client::{Answer, ApiClient, ApiResponse, encode_segment},
    confirm::Confirm,
    differences::format_changes,
    fields::{by_name, format_fields, parse_pair},
    local_time::local_time,
    outcome::InvalidConfig,
    output::print_body,
    plan,
    preview::Preview,
};

/// `dibs campaign …`
#[derive(Subcommand)]
pub(crate) enum CampaignCommand {
    /// Create a campaign. It is safe to repeat the same command
    Create(CreateCampaign),
    /// Create or update campaigns from JSON or TOML files
    Apply(apply::ApplyFiles),
    /// Make a draft visible to customers. It opens at its opening time
    Publish {
        /// ID of the campaign
        id: String,
        #[command(flatten)]
        accept: Accept,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Delete a draft with its page and its imported codes
    Delete {
        /// ID of the draft
        id: String,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// List campaigns
    List {
        /// Only campaigns with this label
        #[arg(long)]
        label: Option<String>,
        /// Include campaigns that have been closed or sold out for 30 days
        #[arg(long)]
        all: bool,
    },
    /// Show the state, stock, times and settings of a campaign
    Show {
        /// ID of the campaign
        id: String,
    },
    /// List the winners of a campaign, by rank. Includes reservations, and cancelled and expired wins
    Winners {
        /// ID of the campaign
        id: String,
    },
    /// List the waitlist of a campaign, in its order
    Waitlist {
        /// ID of the campaign
        id: String,
    },
    /// List the users who have entered a draw, with their results
    Entrants {
        /// ID of the campaign
        id: String,
        /// Only the draw of this round
        #[arg(long, value_name = "N")]
        round: Option<u32>,
    },
    /// Change the settings of a campaign. Some settings are fixed after its first win
    Change(change::ChangeCampaign),
    Quantity(quantity::QuantityArgs),
    /// Add coupons to the stock of a campaign
    Restock {
        /// ID of the campaign
        id: String,
        /// Number of coupons to add
        units: u64,
        /// Also raise the limits of this choice or round, such as store=gangnam. Repeat the option for more
        /// keys
        #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
        per: Vec<(String, String)>,
        /// Idempotency key. A retry with the same key adds nothing [default: random]
        #[arg(long)]
        key: Option<String>,
        #[command(flatten)]
        accept: Accept,
        #[command(flatten)]
        confirm: Confirm,
    },
    Grant(grant::GrantArgs),
    MissingRows(missing_rows::MissingRowsArgs),
    /// Run or show a campaign's draw (lottery). It orders the claims made within --draw-seconds. Without
    /// options, shows the draw and its public value
    Draw {
        /// ID of the campaign
        id: String,
        /// The signature of the beacon's round. It proves that nobody has chosen the seed
        #[arg(long, value_name = "HEX")]
        signature: Option<String>,
        /// The randomness of the beacon's round. Without --signature, the draw is shown as not verified
        #[arg(long, value_name = "VALUE")]
        seed: Option<String>,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Refuse claims until the campaign is resumed
    Pause {
        /// ID of the campaign
        id: String,
        /// Reopen at this time, such as 2026-07-07T10:00:00+09:00. The event page counts down to it
        #[arg(long, value_name = "TIME")]
        until: Option<dibs_api::Time>,
    },
    /// Continue after a pause or a restore. To reopen an ended campaign, change --closes-at
    Resume {
        /// ID of the campaign
        id: String,
        /// Reopen at this time instead of now, such as 2026-07-07T10:00:00+09:00
        #[arg(long, value_name = "TIME")]
        at: Option<dibs_api::Time>,
        /// After a restore, the number of units to withhold for lost wins. Count each win with its quantity.
        /// See `dibs take-over show`
        #[arg(long, value_name = "N")]
        missing_wins: Option<u64>,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Close a campaign permanently
    Close {
        /// ID of the campaign
        id: String,
        #[command(flatten)]
        confirm: Confirm,
    },
    #[command(flatten)]
    Emergency(emergency::EmergencyCommand),
    #[command(flatten)]
    Link(links::LinkCommand),
    /// Show who changed a campaign, and when
    Changes {
        /// ID of the campaign
        id: String,
    },
    /// Import coupon codes from a partner. Do this before you create the campaign with --imported-codes
    ImportCodes {
        /// ID of the campaign
        id: String,
        /// Text, CSV or xlsx file with codes, or - for standard input
        file: PathBuf,
        #[command(flatten)]
        options: codes::CodeFileArgs,
        /// Accept codes that another campaign has issued or can still issue
        #[arg(long)]
        allow_reuse: bool,
    },
    /// Count imported codes, and list the unassigned ones
    Codes {
        /// ID of the campaign
        id: String,
    },
    /// Remove unassigned codes. Use it after importing a wrong file
    RemoveCodes {
        /// ID of the campaign
        id: String,
        /// File with the codes to remove, or - for standard input. Same formats as import-codes
        #[arg(required_unless_present = "all")]
        file: Option<PathBuf>,
        /// Remove all unassigned codes
        #[arg(long, conflicts_with = "file")]
        all: bool,
        #[command(flatten)]
        options: codes::CodeFileArgs,
        #[command(flatten)]
        accept: Accept,
        #[command(flatten)]
        confirm: Confirm,
    },
}

/// `dibs campaign create`
#[derive(clap::Args)]
pub(crate) struct CreateCampaign {
    /// ID of the new campaign: letters, digits, dots, hyphens and underscores
    id: String,
    #[command(flatten)]
    settings: NewSettings,
    #[command(flatten)]
    accept: Accept,
    #[command(flatten)]
    confirm: Confirm,
}

/// Runs a subcommand of `dibs campaign`.
pub(crate) fn run_campaign(command: &CampaignCommand, api: &ApiClient) -> anyhow::Result<()> {
    // The commands that yield a response all print the campaign. The others print by themselves, and return.
    let response = match command {
        CampaignCommand::Create(command) => return create(api, command),
        CampaignCommand::List { label, all } => {
            let campaigns = fetch_all(api, label.as_deref(), *all)?;
            return print_body(api, &json!(campaigns), |_| format_list(&campaigns));
        }
        CampaignCommand::Apply(files) => return apply::run(files, api),
        CampaignCommand::Publish { id, accept, confirm } => return publish(api, id, accept, *confirm),
        CampaignCommand::Delete { id, confirm } => {
            let path = format!("/v1/campaigns/{}", encode_segment(id));
            let question = || question_about(api, id, "Delete", "It cannot be undone.");
            let draft = confirm.ask_and_send(api, question, |api| api.delete(&path))?.into_body()?;
            return print_body(api, &draft, |_| format!("Deleted the draft {id}.\n"));
        }
        CampaignCommand::Grant(args) => return grant::run(args, api),
        CampaignCommand::MissingRows(args) => return missing_rows::run(args, api),
        CampaignCommand::Show { id } => return print_body(api, &fetch(api, id)?.json, format_campaign),
        CampaignCommand::Winners { id } => return winners::list(api, id),
        CampaignCommand::Waitlist { id } => return participants::list_waitlist(api, id),
        CampaignCommand::Entrants { id, round } => return participants::list_entrants(api, id, *round),
        CampaignCommand::Change(command) => return change::run(command, api),
        CampaignCommand::Quantity(args) => return quantity::run(args, api),
        CampaignCommand::Restock { id, units, per, key, accept, confirm } => {
            let request = Restock { units: *units, per: by_name(per)?, accept: Vec::new() };
            restock(api, id, &request, accept, key.as_deref(), *confirm)?
        }
        // Without a seed or a signature, the command only shows the draw.
        CampaignCommand::Draw { id, seed: None, signature: None, .. } => {
            let draw = fetch(api, id)?.typed.draw;
            let draw = draw.with_context(|| format!("{id} has no draw: create it with --draw-seconds"))?;
            return print_body(api, &json!(draw), format_fields);
        }
        CampaignCommand::Draw { id, seed, signature, confirm } => {
            draw(api, id, &DrawSeed { seed: seed.clone(), signature: signature.clone() }, confirm)?
        }
        CampaignCommand::Pause { id, until } => pauses::pause(api, id, *until)?,
        CampaignCommand::Resume { id, at, missing_wins, confirm } => {
            pauses::resume(api, id, *at, *missing_wins, confirm)?
        }
        CampaignCommand::Close { id, confirm } => {
            let path = format!("/v1/campaigns/{}/close", encode_segment(id));
            let question = || question_about(api, id, "Close", "It cannot be opened again.");
            confirm.ask_and_send(api, question, |api| api.post(&path, None, &json!({})))?
        }
        CampaignCommand::Emergency(command) => return emergency::run(command, api),
        CampaignCommand::Link(command) => return links::run(command, api),
        CampaignCommand::Changes { id } => {
            let path = format!("/v1/campaigns/{}/changes", encode_segment(id));
            let answer = api.get(&path)?.read::<CampaignChanges>()?;
            return print_body(api, &answer.json, |_| answer.changes.iter().map(format_change).collect());
        }
        CampaignCommand::ImportCodes { id, file, options, allow_reuse } => {
            return codes::import(api, id, file, options, *allow_reuse);
        }
        CampaignCommand::Codes { id } => return codes::list(api, id),
        CampaignCommand::RemoveCodes { id, file, options, accept, confirm, .. } => {
            return codes::remove(api, id, file.as_deref(), options, accept, *confirm);
        }
    };
    print_body(api, &response.into_body()?, format_campaign)
}

/// A question that describes the campaign, so that a mistyped id is noticed.
fn question_about(api: &ApiClient, id: &str, verb: &str, warning: &str) -> anyhow::Result<String> {
    Ok(format!("{verb} {}? {warning}", describe(&fetch(api, id)?.typed)))
}

fn draw(api: &ApiClient, id: &str, seed: &DrawSeed, confirm: &Confirm) -> anyhow::Result<ApiResponse> {
    let warning = match seed.signature {
        Some(_) => "A draw happens only once.",
        None => "A draw happens only once. Without --signature, customers see it as not verified.",
    };
    let question = || question_about(api, id, "Draw the winners of", warning);

    let path = format!("/v1/campaigns/{}/draw", encode_segment(id));
    let drawn = confirm.ask_and_send(api, question, |api| api.post(&path, None, seed))?;
    if drawn.body["draw"]["too_late"] == true {
        return Err(super::outcome::Refused(format!("{id}: {}", draw_audit::TOO_LATE)).into());
    }
    Ok(drawn)
}

fn fetch(api: &ApiClient, id: &str) -> anyhow::Result<Answer<Campaign>> {
    api.get(&format!("/v1/campaigns/{}", encode_segment(id)))?.read()
}

fn title_of(campaign: &Campaign) -> &str {
    campaign.settings.get(Setting::Title).as_str().unwrap_or_default()
}

/// Describes a campaign in a confirmation prompt, so that the user notices a wrong ID or server.
fn describe(campaign: &Campaign) -> String {
    let Campaign { id, state, counts, .. } = campaign;
    let won = counts.as_ref().map_or(campaign.won, |counts| counts.won);
    let stock = counts.as_ref().and_then(|counts| counts.quantity).unwrap_or(campaign.stock);
    format!("{id} (\"{}\", {}, {won} of {stock} won)", title_of(campaign), state.name())
}

fn restock(
    api: &ApiClient,
    id: &str,
    request: &Restock,
    accept: &Accept,
    key: Option<&str>,
    confirm: Confirm,
) -> anyhow::Result<ApiResponse> {
    let path = format!("/v1/campaigns/{}/restock", encode_segment(id));
    let body = &accept.beside(request);
    confirm.ask(|| {
        let dry_run = api.post(&format!("{path}?dry_run=true"), key, body)?.read::<Campaign>()?;
        let rows = Preview::of(&dry_run.json).format_for_prompt();
        Ok(format!("{rows}Add {} coupons to {}?", request.units, describe(&dry_run)))
    })?;
    api.post(&path, Some(&key_or_random(key)?), body)
}

/// The idempotency key for a route that needs one. Each run of a command without `--key` counts.
fn key_or_random(key: Option<&str>) -> anyhow::Result<String> {
    match key {
        Some(key) => Ok(key.to_owned()),
        None => Ok(format!(
            "{:016x}",
            getrandom::u64().context("cannot get random bytes from the operating system")?
        )),
    }
}

fn create(api: &ApiClient, command: &CreateCampaign) -> anyhow::Result<()> {
    api.follow_test_clock();
    let mut settings = command.settings.values.clone();
    if settings.get(Setting::OpensAt) == "now" {
        // This is the default. So the command can be repeated.
        settings.remove(Setting::OpensAt);
    }
    command.settings.daily.add_to(&mut settings, &WrittenSettings::default()).context(InvalidConfig)?;

    let opens_at_once = has_passed(settings.time(Setting::OpensAt)) && settings.get(Setting::Draft) != true;
    let body = command.accept.beside(campaigns::CreateCampaign { id: command.id.clone(), settings });
    if opens_at_once {
        command.confirm.ask(|| {
            api.for_dry_run().post("/v1/campaigns", None, &body)?.into_body()?;
            Ok(format!("--opens-at is in the past. Open {} at once?", command.id))
        })?;
    }
    create_or_publish(api, "/v1/campaigns", &body, command.confirm)
}

fn publish(api: &ApiClient, id: &str, accept: &Accept, confirm: Confirm) -> anyhow::Result<()> {
    create_or_publish(api, &format!("/v1/campaigns/{}/publish", encode_segment(id)), accept, confirm)
}

/// Creates or publishes a campaign, and prints it.
fn create_or_publish(
    api: &ApiClient,
    path: &str,
    body: &impl Serialize,
    confirm: Confirm,
) -> anyhow::Result<()> {
    let campaign = if api.dry_run {
        api.post(path, None, body)?.into_body()?
    } else {
        send_settings(api, path, body, confirm)?.0.json
    };
    print_body(api, &campaign, format_campaign)
}

/// Sends settings as a dry run, asks if its preview says so, sends them for real, and prints the warnings.
/// Returns the campaign and the response to the dry run.
fn send_settings(
    api: &ApiClient,
    path: &str,
    body: &impl Serialize,
    confirm: Confirm,
) -> anyhow::Result<(Answer<Campaign>, Value)> {
    // Only a dry run returns the plan. If it fails, the real request reports the error.
    let dry_run = api.post(&format!("{path}?dry_run=true"), None, body)?.into_body().unwrap_or_default();
    let preview = Preview::of(&dry_run);
    let has_asked = preview.needs_confirmation()
        && confirm.ask(|| {
            let campaign = describe(&Campaign::deserialize(&dry_run)?);
            Ok(format!("This changes {campaign}.\n{}Go on?", preview.format_for_prompt()))
        })?;

    let campaign = api.post(path, None, body)?.read::<Campaign>()?;
    if !has_asked {
        preview.warn(&campaign.id);
    }
    plan::warn(&campaign.id, &dry_run["plan"]);
    plan::warn_of_intake(api, &campaign.id);
    Ok((campaign, dry_run))
}

/// Fetches all pages of the list of campaigns.
pub(super) fn fetch_all(
    api: &ApiClient,
    label: Option<&str>,
    with_old: bool,
) -> anyhow::Result<Vec<Campaign>> {
    let mut all = Vec::new();
    let mut after = String::new();
    let label = label.map(|label| format!("&label={}", encode_segment(label))).unwrap_or_default();
    let old = if with_old { "&all=true" } else { "" };
    loop {
        let page =
            api.get(&format!("/v1/campaigns?limit=1000{label}{old}{after}"))?.read::<CampaignPage>()?.typed;
        all.extend(page.campaigns);
        let Some(next) = page.next else { break };
        after = format!("&after={}", encode_segment(&next));
    }
    Ok(all)
}

/// Formats a change as a line: time, API key, change and number of coupons. Its fields follow
/// on their own lines.
fn format_change(change: &CampaignChange) -> String {
    let number = change.units.or(change.imported).or(change.removed).or(change.rank.map(u64::from));
    let mut details = number.map_or(String::new(), |number| format!(" {number}"));
    details.extend(change.per.iter().flatten().map(|(name, value)| format!(", {name}={value}")));
    let shows_fields = matches!(&*change.change, "change" | "page" | "recall" | "grant");
    let fields = if shows_fields { &change.changes[..] } else { &[] };
    let Signature { at, api_key, outcome, .. } = &change.signature;
    if *outcome == Some(WriteOutcome::Unknown) {
        details += " (outcome unknown)";
    }
    let key = api_key.as_deref().unwrap_or("-");
    format!("{}  {key:<16}  {}{details}\n{}", local_time(at), change.change, format_changes(fields))
}
