//! `dibs status`: health, current campaigns, ledger backlog and problems of a running server.

use std::time::Duration;

use dibs_api::{
    campaigns::{Campaign, CampaignState},
    findings::{Finding, FindingKind},
    health::{NodeHealth, SagaQueue},
};
use serde::Serialize;
use serde_json::json;

use super::{
    api_client::ApiClient,
    campaign,
    local_time::local_time,
    outcome::{Outcome, Refused},
    output::print_body,
    table::format_table,
};

/// A server that does not answer its readiness probe within this time counts as unreachable.
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of lines for one kind of finding. `--json` has all.
const LINES_OF_KIND: usize = 10;

/// The output of `--json`.
#[derive(Serialize)]
struct Status {
    /// Whether the exit code is 0.
    ok: bool,
    /// Whether the server can decide claims.
    ready: bool,
    /// Number of running nodes. Absent unless the log is in a database.
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<u64>,
    /// Log records that the ledger has not processed yet. `None` if unknown.
    backlog: Option<u64>,
    /// Scheduled, open, paused and recently sold-out campaigns. `None` if unknown.
    campaigns: Option<Vec<Campaign>>,
    /// The topics in which commands of sagas wait for their replies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    saga_queues: Vec<SagaQueue>,
    attention: Vec<Finding>,
    /// The findings of the severity `info`. They do not affect `ok`.
    warnings: Vec<Finding>,
}

pub(crate) fn run(api: &ApiClient) -> anyhow::Result<Outcome> {
    let status = fetch(api)?;
    print_body(api, &json!(status), |_| format_status(&status))?;
    Ok(if status.ok { Outcome::Success } else { Outcome::Failure })
}

fn fetch(api: &ApiClient) -> anyhow::Result<Status> {
    let NodeHealth { not_ready, nodes, findings, saga_queues, used_in_table, .. } = fetch_health(api)?;
    let ready = not_ready.is_none();
    let (attention, warnings) = findings.into_iter().partition(Finding::needs_attention);
    let mut status =
        Status { ok: false, ready, nodes, backlog: None, campaigns: None, saga_queues, attention, warnings };
    if !ready {
        return Ok(status);
    }
    let read = || anyhow::Ok((api.get("/v1/ledger")?.into_body()?, campaign::fetch_all(api, None, false)?));
    match read() {
        Ok((ledger, campaigns)) => {
            status.ok = status.attention.is_empty();
            status.backlog = ledger["records_behind"].as_u64();
            let mut current = Vec::from_iter(campaigns.into_iter().filter(is_current));
            for campaign in &mut current {
                if let Some(counts) = &mut campaign.counts {
                    counts.used = counts.used.or(used_in_table.get(campaign.id.as_str()).copied());
                }
            }
            status.campaigns = Some(current);
        }
        Err(error) if error.is::<Refused>() => {
            status.ready = false;
            status.attention.push(FindingKind::NotReady.with(error));
        }
        Err(error) => return Err(error),
    }
    Ok(status)
}

fn fetch_health(api: &ApiClient) -> anyhow::Result<NodeHealth> {
    let probe = api.get_within(Some(PROBE_TIMEOUT), "/readyz")?.into_body();
    match (api.get("/v1/health?findings=true")?.read::<NodeHealth>(), probe) {
        (Ok(health), _) => Ok(health.typed),
        // A server that pauses for an erasure or a failover gives the same response to every request.
        (Err(_), Err(error)) => Ok(NodeHealth {
            not_ready: Some(error.to_string()),
            findings: vec![FindingKind::NotReady.with(error)],
            ..NodeHealth::default()
        }),
        (Err(error), Ok(_)) => Err(error),
    }
}

fn is_current(campaign: &Campaign) -> bool {
    !matches!(campaign.state, CampaignState::Draft | CampaignState::Closed)
}

fn format_status(status: &Status) -> String {
    let health = if status.ready { "ready" } else { "NOT READY" };
    let backlog = match status.backlog {
        Some(0) => "none".to_owned(),
        Some(records) => format!("{records} log records are not in the ledger yet"),
        None => "unknown".to_owned(),
    };
    let campaigns = match status.campaigns.as_deref() {
        Some([]) => {
            "No campaign is running or scheduled. `dibs campaign list` also shows closed ones.\n".to_owned()
        }
        Some(campaigns) => campaign::format_list(campaigns),
        None => "The campaigns are unknown.\n".to_owned(),
    };
    let mut findings =
        format_items("Needs attention", &status.attention) + &format_items("Warnings", &status.warnings);
    if findings.is_empty() {
        findings += "\nNothing needs attention.\n";
    }
    let nodes = status.nodes.map(|nodes| format!("Nodes    {nodes} running\n")).unwrap_or_default();
    let queues = format_queues(&status.saga_queues);
    format!("Server   {health}\nBacklog  {backlog}\n{nodes}\n{campaigns}{queues}{findings}")
}

fn format_queues(queues: &[SagaQueue]) -> String {
    if queues.is_empty() {
        return String::new();
    }
    let row = |SagaQueue { topic, commands, oldest_sent_at, oldest_saga }: &SagaQueue| {
        vec![topic.clone(), commands.to_string(), local_time(oldest_sent_at), oldest_saga.clone()]
    };
    let rows = Vec::from_iter(queues.iter().map(row));
    format!("\n{}", format_table(&["COMMAND_TOPIC", "WAITING", "OLDEST_SENT_AT", "OLDEST_SAGA"], &rows))
}

fn format_items(heading: &str, findings: &[Finding]) -> String {
    let mut lines = Vec::new();
    for alike in findings.chunk_by(|finding, next| finding.kind == next.kind) {
        for finding in alike.iter().take(LINES_OF_KIND) {
            let subject = finding.subject.as_ref().map(|id| format!("{id}: ")).unwrap_or_default();
            lines.push(subject + &local_time(finding));
        }
        if alike.len() > LINES_OF_KIND {
            lines.push(format!(
                "And {} more. --json lists them. [{}]",
                alike.len() - LINES_OF_KIND,
                alike[0].kind.name()
            ));
        }
    }

    // Messages can quote a webhook's response, which must not control the terminal.
    let lines =
        String::from_iter(lines.iter().map(|line| format!("  - {}\n", line.replace(char::is_control, " "))));
    if lines.is_empty() { lines } else { format!("\n{heading}:\n{lines}") }
}
