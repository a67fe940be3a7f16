//! Finds the problems that `dibs status` reports. A source that cannot be read is a problem too.

use anyhow::Context;
use dibs_api::campaigns::{Campaign, CampaignState};
use dibs_model::Setting;
use serde::Serialize;
use serde_json::Value;

use crate::cli::api_client::{ApiClient, encode_segment};

#[derive(Serialize)]
pub(super) struct Item {
    source: &'static str,
    pub(super) message: String,
}

impl Item {
    pub(super) fn new(source: &'static str, message: &str) -> Item {
        // Messages can quote a webhook's response, which must not control the terminal.
        Item { source, message: message.replace(char::is_control, " ") }
    }
}

type Messages = anyhow::Result<Vec<String>>;

/// `ledger` is the response of `GET /v1/ledger`.
pub(super) fn collect(api: &ApiClient, ledger: &Value, campaigns: &[Campaign]) -> Vec<Item> {
    let sources = [
        ("ledger", Ok(check_ledger(ledger))),
        ("withheld", Ok(campaigns.iter().filter_map(check_withheld).collect())),
        ("queue", Ok(campaigns.iter().filter_map(check_queue).collect())),
        ("intake", check_campaigns(api, "intake_failing=true", "The intake topic fails its check", "show")),
        ("draws", check_campaigns(api, "draw=due", "A draw waits for its seed", "draw")),
        ("events", if is_ledger_away(ledger) { Ok(Vec::new()) } else { check_events(api) }),
        ("sagas", check_sagas(api)),
        ("dead_letters", check_dead_letters(api)),
    ];
    let mut items = Vec::new();
    for (source, messages) in sources {
        match messages {
            Ok(messages) => items.extend(messages.iter().map(|message| Item::new(source, message))),
            Err(error) => items.push(Item::new(source, &format!("Cannot check {source}: {error:#}"))),
        }
    }
    items
}

/// Whether the database does not respond. The checks that need it would each wait, and then repeat that.
pub(super) fn is_ledger_away(ledger: &Value) -> bool {
    check_database(ledger).is_some()
}

pub(super) fn check_database(ledger: &Value) -> Option<Item> {
    let error = ledger["reason"]["error"].as_str()?;
    Some(Item::new("ledger", &format!("The ledger's database does not respond: {error}")))
}

fn check_ledger(ledger: &Value) -> Vec<String> {
    let mut messages = Vec::new();
    if let Some(count) = ledger["refused"]["count"].as_u64() {
        let first = &ledger["refused"]["coupons"][0];
        messages.push(format!(
            "Coupons that the database rejects: {count}. The first is in {}: {}",
            text(&first["campaign"]),
            text(&first["reason"])
        ));
    }
    messages
}

fn check_withheld(campaign: &Campaign) -> Option<String> {
    let units = campaign.withheld.filter(|units| *units > 0 && campaign.state == CampaignState::SoldOut)?;
    Some(format!(
        "{} is sold out, but units are withheld since a restore: {units}. See `dibs take-over show`, or close the campaign",
        campaign.id
    ))
}

fn check_queue(campaign: &Campaign) -> Option<String> {
    let is_held = campaign.settings.get(Setting::PacePerMinute) == 0;
    let queued = campaign.queued.filter(|queued| *queued > 0 && is_held)?;
    let id = &campaign.id;
    Some(format!(
        "Queued winners who wait at a pace of 0: {queued}. Admit them with `dibs campaign change {id} --pace-per-minute N`"
    ))
}

/// Reports the campaigns that match a filter of the overview, and the subcommand that shows details.
fn check_campaigns(api: &ApiClient, filter: &str, problem: &str, command: &str) -> Messages {
    let body = api.get(&format!("/v1/overview?{filter}&limit=200"))?.into_body()?;
    describe(&body["campaigns"], |campaign| {
        format!("{problem}. See `dibs campaign {command} {}`", text(&campaign["id"]))
    })
}

fn check_events(api: &ApiClient) -> Messages {
    let body = api.get("/v1/refused-events")?.into_body()?;
    describe(&body["causes"], |cause| {
        format!("Events that their receiver rejects: {} ({})", cause["count"], text(&cause["reason"]))
    })
}

fn check_sagas(api: &ApiClient) -> Messages {
    let body = api.get("/v1/sagas?state=needs_attention&limit=1")?.into_body()?;
    describe(&body["sagas"], |_| {
        format!("Stuck sagas: {}. See `dibs saga list --state needs_attention`", body["matching"])
    })
}

/// Stops at the first page with unresolved records. Earlier pages can be empty.
fn check_dead_letters(api: &ApiClient) -> Messages {
    let mut query = String::new();
    loop {
        let body = api.get(&format!("/v1/dead-letters{query}"))?.into_body()?;
        let messages = describe(&body["groups"], |group| {
            format!(
                "{} has dead-lettered records ({}). Resolve them in the console",
                text(&group["topic"]),
                text(&group["cause"])
            )
        })?;
        match body["next"].as_str() {
            Some(next) if messages.is_empty() => query = format!("?after={}", encode_segment(next)),
            _ => return Ok(messages),
        }
    }
}

fn describe(list: &Value, message: impl Fn(&Value) -> String) -> Messages {
    Ok(list.as_array().context("the response lacks the expected list")?.iter().map(message).collect())
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
