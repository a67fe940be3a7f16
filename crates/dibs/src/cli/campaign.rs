//! `dibs campaign`, `dibs claim` and `dibs coupon`: the HTTP API as commands.

pub(super) mod draw_audit;
mod settings;

use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
};

use anyhow::{Context, ensure};
use clap::Subcommand;
use dibs_http::IMPORT_BYTES;
use serde_json::{Value, json};

use self::settings::{ChangedSettings, NewSettings};
use super::{
    api_client::{ApiClient, encode_segment},
    code_file::{CodeFile, CodeFileOptions},
    outcome::Refused,
    table::format_table,
};

/// Largest file with codes. A table can have more columns than the server gets.
const MAX_FILE_BYTES: u64 = 512 << 20;

/// `dibs campaign …`
#[derive(Subcommand)]
pub(crate) enum CampaignCommand {
    /// Create a campaign. It is safe to repeat the same command
    Create(CreateCampaign),
    /// List campaigns
    List {
        /// Only campaigns with this label
        #[arg(long)]
        label: Option<String>,
        /// Also those that have been closed or sold out for 30 days
        #[arg(long)]
        all: bool,
    },
    /// Show a campaign
    Show {
        /// ID of the campaign
        id: String,
    },
    /// Change the plan of a campaign. After it has opened, the conditions under which people have pressed stay
    Change(ChangeCampaign),
    /// Add coupons to the stock of a campaign
    Restock {
        /// ID of the campaign
        id: String,
        /// Number of coupons to add
        units: u64,
        /// Any text that identifies this restock. A retry with the same key adds nothing
        #[arg(long)]
        key: Option<String>,
    },
    /// Draw the order of those who pressed within --draw-seconds. Without options, show the draw and its public value
    Draw {
        /// ID of the campaign
        id: String,
        /// The signature of the beacon's round. It proves that nobody has chosen the seed
        #[arg(long, value_name = "HEX")]
        signature: Option<String>,
        /// The randomness of the beacon's round. Without --signature, the draw is shown as not verified
        #[arg(long, value_name = "VALUE")]
        seed: Option<String>,
    },
    /// Refuse claims until the campaign is resumed
    Pause {
        /// ID of the campaign
        id: String,
    },
    /// Accept claims again after a pause
    Resume {
        /// ID of the campaign
        id: String,
        /// After a restore: how many coupons stay unsold, for wins that the copy lacks. See `dibs take-over show`
        #[arg(long, value_name = "N")]
        missing_wins: Option<u64>,
    },
    /// End a campaign. It cannot be opened again
    Close {
        /// ID of the campaign
        id: String,
    },
    /// List the changes to a campaign, with the time and the API key of each
    Changes {
        /// ID of the campaign
        id: String,
    },
    /// Import coupon codes from a partner. Do this before you create the campaign with --imported-codes
    ImportCodes {
        /// ID of the campaign
        id: String,
        /// File with one code per line or a table, as text, CSV or xlsx, or - for standard input
        file: PathBuf,
        #[command(flatten)]
        options: CodeFileOptions,
    },
    /// Show how many imported codes are used, and list those that no winner has
    Codes {
        /// ID of the campaign
        id: String,
    },
    /// Remove imported codes that no winner has, for example after the import of a wrong file
    RemoveCodes {
        /// ID of the campaign
        id: String,
        /// File with the codes to remove, read as by import-codes, or - for standard input
        #[arg(required_unless_present = "all")]
        file: Option<PathBuf>,
        /// Remove all codes that no winner has
        #[arg(long, conflicts_with = "file")]
        all: bool,
        #[command(flatten)]
        options: CodeFileOptions,
    },
}

/// `dibs campaign create`
#[derive(clap::Args)]
pub(crate) struct CreateCampaign {
    /// ID of the new campaign: letters, digits, dots, hyphens and underscores
    id: String,
    #[command(flatten)]
    settings: NewSettings,
}

/// `dibs campaign change`
#[derive(clap::Args)]
pub(crate) struct ChangeCampaign {
    /// ID of the campaign
    id: String,
    #[command(flatten)]
    settings: ChangedSettings,
}

pub(crate) fn run_campaign(command: &CampaignCommand, api: &ApiClient) -> anyhow::Result<()> {
    let post_action = |id: &str, action: &str| {
        api.post(&format!("/v1/campaigns/{}/{action}", encode_segment(id)), None, &json!({}))
    };
    let response = match command {
        CampaignCommand::Create(create) => {
            let mut body = create.settings.body.clone();
            body["id"] = create.id.as_str().into();
            return send_settings(api, "/v1/campaigns", &body);
        }
        CampaignCommand::List { label, all } => return list_campaigns(api, label.as_deref(), *all),
        CampaignCommand::Show { id } => api.get(&format!("/v1/campaigns/{}", encode_segment(id)))?,
        CampaignCommand::Change(change) => {
            let path = format!("/v1/campaigns/{}/change", encode_segment(&change.id));
            return send_settings(api, &path, &change.settings.body);
        }
        CampaignCommand::Restock { id, units, key } => {
            let path = format!("/v1/campaigns/{}/restock", encode_segment(id));
            api.post(&path, key.as_deref(), &json!({ "units": units }))?
        }
        CampaignCommand::Draw { id, seed: None, signature: None } => {
            let campaign = api.get(&format!("/v1/campaigns/{}", encode_segment(id)))?.into_body()?;
            ensure!(campaign["draw"].is_object(), "{id} has no draw: create it with --draw-seconds");
            return print_body(api, &campaign["draw"], |draw| format_fields(draw, ""));
        }
        CampaignCommand::Draw { id, seed, signature } => {
            let body = json!({ "seed": seed, "signature": signature });
            api.post(&format!("/v1/campaigns/{}/draw", encode_segment(id)), None, &body)?
        }
        CampaignCommand::Pause { id } => post_action(id, "pause")?,
        CampaignCommand::Resume { id, missing_wins: None } => post_action(id, "resume")?,
        CampaignCommand::Resume { id, missing_wins: Some(units) } => api.post(
            &format!("/v1/campaigns/{}/resume", encode_segment(id)),
            None,
            &json!({ "missing_wins": units }),
        )?,
        CampaignCommand::Close { id } => post_action(id, "close")?,
        CampaignCommand::Changes { id } => {
            let path = format!("/v1/campaigns/{}/changes", encode_segment(id));
            return print_body(api, &api.get(&path)?.into_body()?, format_changes);
        }
        CampaignCommand::ImportCodes { id, file, options } => {
            let path = format!("/v1/campaigns/{}/codes", encode_segment(id));
            let codes = read_codes(file, options)?;
            let body = api.post_text(&path, &codes)?.into_body()?;
            return print_body(api, &body, |body| {
                format!("{} codes imported, {} in all\n", body["imported"], body["total"])
            });
        }
        CampaignCommand::Codes { id } => return list_codes(api, id),
        CampaignCommand::RemoveCodes { id, file, options, .. } => {
            let path = format!("/v1/campaigns/{}/codes/remove", encode_segment(id));
            let response = match file {
                Some(file) => api.post_text(&path, &read_codes(file, options)?)?,
                None => api.post_text(&format!("{path}?all=true"), "")?,
            };
            let body = response.into_body()?;
            if body["removed"] == 0 && body["used"] == 0 {
                eprintln!("warning: the list of {id} has no such code. Check the ID of the campaign");
            }
            return print_body(api, &body, |body| {
                format!(
                    "{} codes removed. {} stay, because winners have them\n",
                    body["removed"], body["used"]
                )
            });
        }
    };
    print_body(api, &response.into_body()?, |body| format_fields(body, ""))
}

/// Creates or changes a campaign, and prints it.
fn send_settings(api: &ApiClient, path: &str, body: &Value) -> anyhow::Result<()> {
    let campaign = api.post(path, None, body)?.into_body()?;
    for doubt in settings::doubts(&campaign) {
        eprintln!("warning: {doubt}");
    }
    print_body(api, &campaign, |campaign| format_fields(campaign, ""))
}

/// Prints the unused codes one by one, and the counts to standard error.
fn list_codes(api: &ApiClient, id: &str) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/codes?limit=10000", encode_segment(id));
    let mut body = api.get(&path)?.into_body()?;
    let mut codes = Vec::new();
    loop {
        codes.extend(body["codes"].as_array_mut().map(std::mem::take).into_iter().flatten());
        let Some(next) = body["next"].as_u64() else { break };
        body = api.get(&format!("{path}&after={next}"))?.into_body()?;
    }
    eprintln!(
        "{} codes: winners have {}, {} are unused. {} were removed",
        body["total"], body["used"], body["unused"], body["removed"]
    );
    body["codes"] = codes.into();
    let line = |code: &Value| format!("{}\n", code.as_str().unwrap_or_default());
    print_body(api, &body, |body| body["codes"].as_array().into_iter().flatten().map(line).collect())
}

/// Reads the codes in a file, or in the standard input if the path is `-`. Returns one on each line, and tells what it found.
fn read_codes(file: &Path, options: &CodeFileOptions) -> anyhow::Result<String> {
    let is_stdin = file.as_os_str() == "-";
    let reader: Box<dyn Read> = if is_stdin {
        Box::new(std::io::stdin())
    } else {
        Box::new(File::open(file).with_context(|| format!("cannot read {}", file.display()))?)
    };
    let name = if is_stdin { "standard input".into() } else { file.display().to_string() };
    let mut bytes = Vec::new();
    reader.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes).with_context(|| format!("cannot read {name}"))?;
    ensure!(bytes.len() as u64 <= MAX_FILE_BYTES, "{name} has more than {} MiB", MAX_FILE_BYTES >> 20);
    let codes = CodeFile::read(&bytes, options)
        .map_err(|why| Refused(format!("{name}: {why}. Nothing was imported")))?;
    let lines = codes.codes.join("\n");
    let (size, limit) = (lines.len() >> 20, IMPORT_BYTES >> 20);
    ensure!(
        lines.len() <= IMPORT_BYTES,
        "{name} has {size} MiB of codes. Split it into files of at most {limit} MiB"
    );
    eprintln!("{name}: {codes}");
    Ok(lines)
}

/// Prints a list of campaigns. The server returns it in pages.
fn list_campaigns(api: &ApiClient, label: Option<&str>, with_old: bool) -> anyhow::Result<()> {
    let mut all = Vec::new();
    let mut after = String::new();
    let label = label.map(|label| format!("&label={}", encode_segment(label))).unwrap_or_default();
    let old = if with_old { "&all=true" } else { "" };
    loop {
        let page = api.get(&format!("/v1/campaigns?limit=1000{label}{old}{after}"))?.into_body()?;
        all.extend(page["campaigns"].as_array().cloned().unwrap_or_default());
        match page["next"].as_str() {
            Some(next) => after = format!("&after={}", encode_segment(next)),
            None => break,
        }
    }
    print_body(api, &json!(all), |_| {
        let cell = |campaign: &Value, name: &str| match &campaign[name] {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let names = ["id", "state", "stock", "won", "remaining", "issued"];
        let rows: Vec<Vec<String>> =
            all.iter().map(|campaign| names.map(|name| cell(campaign, name)).to_vec()).collect();
        format_table(&names.map(str::to_uppercase).each_ref().map(String::as_str), &rows)
    })
}

/// Formats one change per line: time, API key, change and number of coupons.
fn format_changes(body: &Value) -> String {
    let line = |change: &Value| {
        let text = |name: &str| change[name].as_str().unwrap_or("-").to_owned();
        let number = ["units", "imported", "removed"].iter().find_map(|name| change[name].as_u64());
        let number = number.map_or(String::new(), |n| format!(" {n}"));
        format!("{}  {:<16}  {}{number}\n", text("at"), text("api_key"), text("change"))
    };
    body["changes"].as_array().into_iter().flatten().map(line).collect()
}

/// `dibs claim`
#[derive(clap::Args)]
pub(crate) struct ClaimCommand {
    /// ID of the campaign
    campaign: String,
    /// ID of the user
    user: String,
    /// Any text that identifies this claim. The same key is a retry, and another key is a new claim
    #[arg(long)]
    key: Option<String>,
    #[command(flatten)]
    api: ApiClient,
}

pub(crate) fn run_claim(command: &ClaimCommand) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/claims", encode_segment(&command.campaign));
    let response = command.api.post(&path, command.key.as_deref(), &json!({ "user": command.user }))?;
    print_body(&command.api, &response.into_body()?, |body| format_fields(body, ""))
}

/// `dibs coupon …`
#[derive(Subcommand)]
pub(crate) enum CouponCommand {
    /// Show a coupon
    Show {
        /// Code of the coupon
        code: String,
    },
    /// Mark a coupon as used. Each coupon can be used once
    Redeem {
        /// Code of the coupon
        code: String,
        /// Name of the till, shop or person that accepts the coupon
        #[arg(long)]
        by: String,
        /// Any text that identifies this use. A retry with the same key succeeds again
        #[arg(long)]
        key: Option<String>,
        /// The order that uses the coupon. A retry with the same order succeeds again
        #[arg(long, conflicts_with = "key")]
        order: Option<String>,
    },
    /// Mark a used coupon as unused, for example after a refund
    Unredeem {
        /// Code of the coupon
        code: String,
        /// Only if this order has used it
        #[arg(long)]
        order: Option<String>,
    },
    /// Make an unused coupon invalid for good. Its unit goes to the waitlist, or can be won again
    Cancel {
        /// Code of the coupon
        code: String,
    },
}

pub(crate) fn run_coupon(command: &CouponCommand, api: &ApiClient) -> anyhow::Result<()> {
    let response = match command {
        CouponCommand::Show { code } => api.get(&format!("/v1/coupons/{}", encode_segment(code)))?,
        CouponCommand::Redeem { code, by, key, order } => {
            let path = format!("/v1/coupons/{}/redeem", encode_segment(code));
            api.post(&path, key.as_deref(), &with_order(json!({ "by": by }), order.as_deref()))?
        }
        CouponCommand::Unredeem { code, order } => api.post(
            &format!("/v1/coupons/{}/unredeem", encode_segment(code)),
            None,
            &with_order(json!({}), order.as_deref()),
        )?,
        CouponCommand::Cancel { code } => {
            api.post(&format!("/v1/coupons/{}/cancel", encode_segment(code)), None, &json!({}))?
        }
    };
    print_body(api, &response.into_body()?, |body| format_fields(body, ""))
}

fn with_order(mut body: Value, order: Option<&str>) -> Value {
    order.into_iter().for_each(|order| body["order"] = order.into());
    body
}

/// Prints a response as JSON with `--json`, and otherwise with `format`.
fn print_body(api: &ApiClient, body: &Value, format: impl FnOnce(&Value) -> String) -> anyhow::Result<()> {
    use std::io::Write;
    let text = if api.json { format!("{body}\n") } else { format(body) };
    std::io::stdout().write_all(text.as_bytes())?;
    Ok(())
}

/// Formats a JSON object with one field per line. The fields of nested objects get names such as `claim.offset`.
fn format_fields(body: &Value, prefix: &str) -> String {
    let mut out = String::new();
    for (name, value) in body.as_object().into_iter().flatten() {
        match value {
            Value::Object(_) => out.push_str(&format_fields(value, &format!("{prefix}{name}."))),
            // Without an opening time, it is the beginning of all times.
            Value::String(time) if name == "opens_at" && time.starts_with("1970-01-01T00:00:00") => {
                out.push_str("opens_at           at once\n");
            }
            Value::String(text) => out.push_str(&format!("{:<18} {text}\n", format!("{prefix}{name}"))),
            other => out.push_str(&format!("{:<18} {other}\n", format!("{prefix}{name}"))),
        }
    }
    out
}
