//! `dibs key`: manages the API keys of a server.

use std::time::Duration;

use anyhow::Context;
use clap::{Subcommand, builder::PossibleValuesParser};
use dibs_keys::Role;
use serde_json::{Value, json};

use super::{
    api_client::{ApiClient, encode_segment, now},
    confirm::Confirm,
    local_time::local_time,
};

/// `dibs key …`
#[derive(Subcommand)]
pub(crate) enum KeyCommand {
    /// Create an API key and print it. It cannot be shown again later
    Create {
        /// Name of the key: letters, digits, dots, hyphens and underscores. The log records it with each change
        name: String,
        /// Permissions: viewer reads; till redeems coupons; service acts for any user; backend does both; operator manages campaigns;
        /// admin does everything
        #[arg(long, value_parser = PossibleValuesParser::new(Role::ALL.map(Role::name)))]
        role: String,
        /// Time until the key expires, such as 12h or 90d [default: never]
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
        expires_in: Option<Duration>,
    },
    /// List the names, roles and expiry times of all API keys
    List,
    /// Revoke an API key. Requests with it are refused from now on
    Revoke {
        /// Name of the key
        name: String,
        #[command(flatten)]
        confirm: Confirm,
    },
}

pub(crate) fn run(command: &KeyCommand, api: &ApiClient) -> anyhow::Result<()> {
    match command {
        KeyCommand::Create { name, role, expires_in } => create(api, name, role, *expires_in)?,
        KeyCommand::List => {
            let body = api.get("/v1/api-keys")?.into_body()?;
            if api.json {
                println!("{}", body["api_keys"]);
            } else {
                print_keys(body["api_keys"].as_array().map_or(&[], Vec::as_slice));
            }
        }
        KeyCommand::Revoke { name, confirm } => {
            confirm.ask(|| Ok(format!("Revoke the key {name}? Programs that use it stop working.")))?;
            let body = api.delete(&format!("/v1/api-keys/{}", encode_segment(name)))?.into_body()?;
            if api.json {
                println!("{body}");
            } else {
                println!("revoked {name}");
            }
        }
    }
    Ok(())
}

fn create(api: &ApiClient, name: &str, role: &str, expires_in: Option<Duration>) -> anyhow::Result<()> {
    let mut body = json!({ "name": name, "role": role });
    if let Some(duration) = expires_in {
        api.follow_test_clock();
        let at = now().checked_add(duration).ok().context("--expires-in is too long")?;
        body["expires_at"] = format!("{at:.3}").into();
    }
    let created = api.post("/v1/api-keys", None, &body)?.into_body()?;
    if api.json {
        println!("{created}");
    } else {
        // Scripts save standard output as the key, so the note goes to stderr.
        println!("{}", text(&created, "key"));
        eprintln!("Save this key now: it cannot be shown again. Name: {name}, role: {role}");
    }
    Ok(())
}

fn print_keys(keys: &[Value]) {
    let width = keys.iter().map(|k| text(k, "name").len()).max().unwrap_or(0).max(4);
    println!("{:<width$}  {:<8}  {:<29}  {:<29}  CREATED BY", "NAME", "ROLE", "CREATED", "EXPIRES");
    for key in keys {
        let or_dash = |name| Some(text(key, name)).filter(|t| !t.is_empty()).unwrap_or("-");
        println!(
            "{:<width$}  {:<8}  {:<29}  {:<29}  {}",
            text(key, "name"),
            text(key, "role"),
            local_time(or_dash("created_at")),
            local_time(or_dash("expires_at")),
            or_dash("created_by"),
        );
    }
}

fn text<'v>(value: &'v Value, name: &str) -> &'v str {
    value[name].as_str().unwrap_or_default()
}
