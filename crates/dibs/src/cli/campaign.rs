//! `dibs campaign`, `dibs claim` and `dibs coupon`: the HTTP API as commands.

use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
};

use anyhow::{Context, ensure};
use clap::Subcommand;
use dibs_http::IMPORT_BYTES;
use serde_json::{Value, json};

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
    /// Draw the order of those who pressed within --draw-seconds. Without a seed, show which public value to use
    Draw {
        /// ID of the campaign
        id: String,
        /// Value that nobody could know before, such as the randomness of a public beacon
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
        /// File with one code per line or a table, as text or CSV, or - for standard input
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
    /// Number of coupons
    #[arg(long)]
    stock: u64,
    /// Title to display [default: the ID]
    #[arg(long)]
    title: Option<String>,
    /// Time of the first possible claim, such as 2026-07-01T12:00:00Z [default: now]
    #[arg(long, value_name = "TIME")]
    opens_at: Option<String>,
    /// Time from which claims are refused, such as 2026-07-02T00:00:00Z [default: never]
    #[arg(long, value_name = "TIME")]
    closes_at: Option<String>,
    /// Maximum number of coupons per user
    #[arg(long, value_name = "N", default_value_t = 1)]
    per_user_limit: u32,
    /// Format of the coupon codes. Each # becomes an unpredictable character [default: ####-####-####]
    #[arg(long, value_name = "PATTERN", conflicts_with = "imported_codes")]
    code_pattern: Option<String>,
    /// Use the imported codes, in the order of their import
    #[arg(long)]
    imported_codes: bool,
    /// Seconds in which the user must confirm a win. After that, another user can win the coupon. 0: no confirmation
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    hold_seconds: u32,
    /// Maximum number of users who wait for a coupon after all are taken
    #[arg(long, value_name = "N", default_value_t = 0)]
    waitlist: u64,
    /// Let a user claim again after a cancelled win
    #[arg(long)]
    claim_again_after_cancel: bool,
    /// Allow only API keys with the role service to confirm wins
    #[arg(long)]
    service_confirms: bool,
    /// Kafka topic with user IDs. Each record in it is a claim, from the creation and opening of the campaign on
    #[arg(long, value_name = "TOPIC")]
    intake_topic: Option<String>,
    /// Format of the user IDs in the intake topic: text, a Java Long (8 bytes) or JSON [default: string]
    #[arg(long, value_name = "FORMAT", requires = "intake_topic", value_parser = ["string", "long", "json"])]
    intake_format: Option<String>,
    /// Also take the claims that are already in the intake topic
    #[arg(long, requires = "intake_topic")]
    intake_from_start: bool,
    /// Seconds after the opening in which it does not matter who is faster. A draw decides. 0: no draw
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    draw_seconds: u32,
    /// Time from which coupons cannot be used any more, such as 2026-09-01T00:00:00+09:00 [default: never]
    #[arg(long, value_name = "TIME")]
    valid_until: Option<String>,
    /// Number of days after the win in which a coupon can be used. 0: no limit
    #[arg(long, value_name = "DAYS", default_value_t = 0)]
    valid_days: u32,
    /// Number of days between the event that reminds of an unused coupon and its end. 0: no event [default: 3]
    #[arg(long, value_name = "DAYS")]
    remind_days: Option<u32>,
    #[command(flatten)]
    about: About,
}

/// What colleagues should know of a campaign.
#[derive(clap::Args)]
struct About {
    /// Note for colleagues. Customers do not see it
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// Label to find the campaign by. Repeat the option for more labels
    #[arg(long = "label", value_name = "TEXT")]
    labels: Option<Vec<String>>,
}

impl About {
    fn add_to(&self, body: &mut Value) {
        if let Some(note) = &self.note {
            body["note"] = note.as_str().into();
        }
        if let Some(labels) = &self.labels {
            // `--label ""` removes all.
            body["labels"] = labels.iter().filter(|label| !label.is_empty()).cloned().collect();
        }
    }
}

/// `dibs campaign change`
#[derive(clap::Args)]
pub(crate) struct ChangeCampaign {
    /// ID of the campaign
    id: String,
    /// New title
    #[arg(long)]
    title: Option<String>,
    /// New number of coupons. Replaces earlier restocks
    #[arg(long)]
    stock: Option<u64>,
    /// New time of the first possible claim, such as 2026-07-01T12:00:00Z
    #[arg(long, value_name = "TIME")]
    opens_at: Option<String>,
    /// New time from which claims are refused, or never
    #[arg(long, value_name = "TIME")]
    closes_at: Option<String>,
    /// New maximum number of coupons per user
    #[arg(long, value_name = "N")]
    per_user_limit: Option<u32>,
    /// New number of seconds in which the user must confirm a win
    #[arg(long, value_name = "SECONDS")]
    hold_seconds: Option<u32>,
    /// New maximum number of users who wait for a coupon
    #[arg(long, value_name = "N")]
    waitlist: Option<u64>,
    /// New number of seconds that take part in the draw
    #[arg(long, value_name = "SECONDS")]
    draw_seconds: Option<u32>,
    /// New time from which coupons cannot be used any more, or never
    #[arg(long, value_name = "TIME")]
    valid_until: Option<String>,
    /// New number of days after the win in which a coupon can be used. 0: no limit
    #[arg(long, value_name = "DAYS")]
    valid_days: Option<u32>,
    /// New number of days between the event that reminds of an unused coupon and its end
    #[arg(long, value_name = "DAYS")]
    remind_days: Option<u32>,
    #[command(flatten)]
    about: About,
}

impl ChangeCampaign {
    fn to_json(&self) -> Value {
        let mut body = json!({
            "title": self.title, "stock": self.stock, "opens_at": self.opens_at, "per_user_limit": self.per_user_limit,
            "hold_seconds": self.hold_seconds, "waitlist": self.waitlist, "valid_days": self.valid_days,
            "remind_days": self.remind_days, "draw_seconds": self.draw_seconds,
        });
        for (name, time) in [("closes_at", &self.closes_at), ("valid_until", &self.valid_until)] {
            if let Some(time) = time {
                body[name] = Some(time.as_str()).filter(|time| *time != "never").into();
            }
        }
        self.about.add_to(&mut body);
        body
    }
}

impl CreateCampaign {
    fn to_json(&self) -> Value {
        let mut body = json!({
            "id": self.id, "stock": self.stock, "per_user_limit": self.per_user_limit,
            "hold_seconds": self.hold_seconds, "waitlist": self.waitlist,
        });
        let optional = [
            ("title", &self.title),
            ("opens_at", &self.opens_at),
            ("closes_at", &self.closes_at),
            ("code_pattern", &self.code_pattern),
            ("intake_topic", &self.intake_topic),
            ("intake_format", &self.intake_format),
            ("valid_until", &self.valid_until),
        ];
        for (name, value) in optional {
            if let Some(value) = value {
                body[name] = value.as_str().into();
            }
        }
        for (name, number) in [("valid_days", self.valid_days), ("draw_seconds", self.draw_seconds)] {
            if number > 0 {
                body[name] = number.into();
            }
        }
        if let Some(days) = self.remind_days {
            body["remind_days"] = days.into();
        }
        self.about.add_to(&mut body);
        if self.imported_codes {
            body["imported_codes"] = true.into();
        }
        for (name, value) in [
            ("intake_from_start", self.intake_from_start),
            ("claim_again_after_cancel", self.claim_again_after_cancel),
            ("service_confirms", self.service_confirms),
        ] {
            if value {
                body[name] = true.into();
            }
        }
        body
    }
}

pub(crate) fn run_campaign(command: &CampaignCommand, api: &ApiClient) -> anyhow::Result<()> {
    let post_action = |id: &str, action: &str| {
        api.post(&format!("/v1/campaigns/{}/{action}", encode_segment(id)), None, &json!({}))
    };
    let response = match command {
        CampaignCommand::Create(create) => api.post("/v1/campaigns", None, &create.to_json())?,
        CampaignCommand::List { label, all } => return list_campaigns(api, label.as_deref(), *all),
        CampaignCommand::Show { id } => api.get(&format!("/v1/campaigns/{}", encode_segment(id)))?,
        CampaignCommand::Change(change) => {
            let path = format!("/v1/campaigns/{}/change", encode_segment(&change.id));
            api.post(&path, None, &change.to_json())?
        }
        CampaignCommand::Restock { id, units, key } => {
            let path = format!("/v1/campaigns/{}/restock", encode_segment(id));
            api.post(&path, key.as_deref(), &json!({ "units": units }))?
        }
        CampaignCommand::Draw { id, seed: Some(seed) } => {
            api.post(&format!("/v1/campaigns/{}/draw", encode_segment(id)), None, &json!({ "seed": seed }))?
        }
        CampaignCommand::Draw { id, seed: None } => {
            let campaign = api.get(&format!("/v1/campaigns/{}", encode_segment(id)))?.into_body()?;
            ensure!(campaign["draw"].is_object(), "{id} has no draw: create it with --draw-seconds");
            return print_body(api, &campaign["draw"], |draw| format_fields(draw, ""));
        }
        CampaignCommand::Pause { id } => post_action(id, "pause")?,
        CampaignCommand::Resume { id } => post_action(id, "resume")?,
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
            return print_body(api, &response.into_body()?, |body| {
                format!(
                    "{} codes removed. {} stay, because winners have them\n",
                    body["removed"], body["used"]
                )
            });
        }
    };
    print_body(api, &response.into_body()?, |body| format_fields(body, ""))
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
    },
    /// Mark a used coupon as unused, for example after a refund
    Unredeem {
        /// Code of the coupon
        code: String,
    },
}

pub(crate) fn run_coupon(command: &CouponCommand, api: &ApiClient) -> anyhow::Result<()> {
    let response = match command {
        CouponCommand::Show { code } => api.get(&format!("/v1/coupons/{}", encode_segment(code)))?,
        CouponCommand::Redeem { code, by, key } => {
            let path = format!("/v1/coupons/{}/redeem", encode_segment(code));
            api.post(&path, key.as_deref(), &json!({ "by": by }))?
        }
        CouponCommand::Unredeem { code } => {
            api.post(&format!("/v1/coupons/{}/unredeem", encode_segment(code)), None, &json!({}))?
        }
    };
    print_body(api, &response.into_body()?, |body| format_fields(body, ""))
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
