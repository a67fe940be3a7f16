//! The gauge `dibs_findings`: the lines of `dibs status`, counted by kind.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    sync::{Arc, Mutex},
    time::Duration,
};

use dibs_api::findings::{Finding, FindingKind};
use tokio::time::{Instant, sleep};

use super::{find_now, survey};
use crate::{RouteState, staff::monitoring::readiness::is_ready, table_reader::Demand};

/// Pause between the surveys that scrapes start.
const PAUSE: Duration = Duration::from_secs(60);

/// The latest survey. A scrape needs no API key and has a short timeout, so it never waits for one.
#[derive(Default)]
pub(crate) struct LatestSurvey {
    /// Its start, and its findings.
    result: Mutex<(Option<Instant>, Vec<Finding>)>,
    /// Held during a survey that a scrape has started, and during the pause after it.
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// Runs a survey, and updates the gauge. A node that is not ready asks only the database, so the gauge keeps
/// its other findings, and an outage ends no alert.
pub(super) async fn refresh(app: &Arc<RouteState>, demand: Demand) -> Vec<Finding> {
    let (start, is_complete) = (Some(Instant::now()), is_ready(app));
    let findings = survey(app, true, demand).await;
    let mut latest = app.survey.result.lock().expect("no holder panics");
    if latest.0 < start {
        let is_of_database = |kind| [FindingKind::Database, FindingKind::SlowDatabase].contains(&kind);
        latest.0 = start;
        latest.1.retain(|finding| !is_complete && !is_of_database(finding.kind));
        latest.1.extend_from_slice(&findings);
    }
    findings
}

fn find_urgent_kinds(findings: &[Finding]) -> BTreeSet<FindingKind> {
    findings.iter().filter(|finding| finding.needs_attention()).map(|finding| finding.kind).collect()
}

fn refresh_if_due(app: Arc<RouteState>) {
    let Ok(turn) = app.survey.turn.clone().try_lock_owned() else { return };
    tokio::spawn(async move {
        let kinds_before = find_urgent_kinds(&app.survey.result.lock().expect("no holder panics").1);
        let is_complete = is_ready(&app);
        let kinds = tokio::select! {
            findings = refresh(&app, Demand::Scrape) => find_urgent_kinds(&findings),
            () = app.stopping() => return,
        };
        // It would keep the data directory open after a stop.
        drop(app);

        // The next scrape confirms a new finding, so that a single reading raises no alert.
        if is_complete && kinds.is_subset(&kinds_before) {
            sleep(PAUSE).await;
        }
        drop(turn);
    });
}

/// Appends the gauge as Prometheus text.
pub(crate) async fn render(app: &Arc<RouteState>, text: &mut String) {
    refresh_if_due(app.clone());
    let mut findings = find_now(app).await;
    findings.extend_from_slice(&app.survey.result.lock().expect("no holder panics").1);

    let mut counts =
        BTreeMap::from_iter(FindingKind::ALL.iter().map(|kind| ((*kind, kind.info().severity), 0)));
    for finding in findings {
        *counts.entry((finding.kind, finding.severity)).or_default() += 1;
    }

    let metric = "dibs_findings";
    let _ = writeln!(text, "# HELP {metric} Findings of this kind in `dibs status`.\n# TYPE {metric} gauge");
    for ((kind, severity), count) in counts {
        let _ =
            writeln!(text, "{metric}{{kind=\"{}\",severity=\"{}\"}} {count}", kind.name(), severity.name());
    }
}
