//! Prints the response to a command.

use std::io::Write;

use dibs_api::journal::Trial;
use serde::Deserialize;
use serde_json::Value;

use super::{api_client::ApiClient, differences::format_changes, plan, preview::Preview};

/// Prints a response as JSON with `--json`, and otherwise with `format`. Dry runs share one format.
pub(super) fn print_body(
    api: &ApiClient,
    body: &Value,
    format: impl FnOnce(&Value) -> String,
) -> anyhow::Result<()> {
    let text = if api.json {
        format!("{body}\n")
    } else if api.dry_run
        && let Some(trial) = format_dry_run(body)
    {
        trial
    } else {
        format(body)
    };
    std::io::stdout().write_all(text.as_bytes())?;
    Ok(())
}

/// Describes the response to a dry run. `None` for any other response.
fn format_dry_run(body: &Value) -> Option<String> {
    let Trial { action, campaign, subject, count, people, refunds, sagas, changes, .. } =
        Trial::deserialize(&body["trial"]).ok()?;
    let mut text = format!("Action: {}", action.replace('_', " "));
    text.extend(campaign.iter().chain(&subject).map(|name| format!(" {name}")));
    text.push('\n');
    text.extend(count.map(|count| format!("  count: {count}\n")));
    text.extend(people.map(|people| format!("  people affected: {people}\n")));
    text.extend(refunds.map(|refunds| format!("  refunds that become due: {refunds}\n")));
    text.extend(sagas.map(|sagas| format!("  sagas that are undone: {sagas}\n")));
    text += &format_changes(&changes);
    text += &Preview::of(body).format_rows();
    Some(text + &plan::format(&body["plan"]))
}
