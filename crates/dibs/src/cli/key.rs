//! `dibs key`: manages the API keys of a server.

use std::time::Duration;

use anyhow::Context;
use clap::{Subcommand, builder::PossibleValuesParser};
use dibs_api::keys::{ApiKey, ApiKeys, CreateApiKey};
use dibs_keys::Role;
use serde_json::json;

use super::{
    api_client::{ApiClient, encode_segment, now},
    confirm::Confirm,
    fields::format_fields,
    local_time::local_time,
    output::print_body,
};

/// `dibs key …`
#[derive(Subcommand)]
pub(crate) enum KeyCommand {
    /// Create an API key and print it. It cannot be shown again later
    Create {
        /// Name of the key: letters, digits, dots, hyphens and underscores. The log records it with each
        /// change
        name: String,
        /// What the key may do. A viewer reads; till redeems coupons at a point of sale (POS); service acts
        /// for any user; backend does both; support helps single customers; operator manages campaigns; admin
        /// does everything
        #[arg(long, value_parser = PossibleValuesParser::new(Role::ALL.map(Role::name)))]
        role: String,
        /// Time until the key expires, such as 12h or 90d [default: never]
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
        expires_in: Option<Duration>,
    },
    /// List the names, roles and expiry times of all API keys
    List,
    /// Revoke an API key. Requests with it are rejected from now on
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
            let keys = api.get("/v1/api-keys")?.read::<ApiKeys>()?.typed.api_keys;
            if api.json { println!("{}", json!(keys)) } else { print_keys(&keys) }
        }
        KeyCommand::Revoke { name, confirm } => {
            let path = format!("/v1/api-keys/{}", encode_segment(name));
            let question = || Ok(format!("Revoke the key {name}? Programs that use it stop working."));
            let body = confirm.ask_and_send(api, question, |api| api.delete(&path))?.into_body()?;
            print_body(api, &body, |_| format!("revoked {name}\n"))?;
        }
    }
    Ok(())
}

fn create(api: &ApiClient, name: &str, role: &str, expires_in: Option<Duration>) -> anyhow::Result<()> {
    let mut request =
        CreateApiKey { name: name.into(), role: role.into(), expires_at: None, display_name: None };
    if let Some(duration) = expires_in {
        api.follow_test_clock();
        let at = now().checked_add(duration).ok().context("--expires-in is too long")?;
        request.expires_at = Some(format!("{at:.3}"));
    }
    let created = api.post("/v1/api-keys", None, &request)?.read::<ApiKey>()?;
    if api.json || api.dry_run {
        print_body(api, &created.json, format_fields)?;
    } else {
        // Scripts save standard output as the key, so the note goes to stderr.
        println!("{}", created.key.as_ref().context("the server has sent no key")?);
        eprintln!("Save this key now: it cannot be shown again. Name: {name}, role: {role}");
    }
    Ok(())
}

fn print_keys(keys: &[ApiKey]) {
    let width = keys.iter().map(|key| key.name.len()).max().unwrap_or(0).max(4);
    println!("{:<width$}  {:<8}  {:<29}  {:<29}  CREATED BY", "NAME", "ROLE", "CREATED", "EXPIRES");
    for key in keys {
        let [created, expires] =
            [key.created_at, key.expires_at].map(|time| time.map_or("-".into(), local_time));
        let creator = key.created_by.as_deref().filter(|name| !name.is_empty()).unwrap_or("-");
        println!("{:<width$}  {:<8}  {created:<29}  {expires:<29}  {creator}", key.name, key.role.name());
    }
}
