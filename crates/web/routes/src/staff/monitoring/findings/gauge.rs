//! The gauge `dibs_findings`: the lines of `dibs status`, counted by kind.

use std::{
    fmt::Write,
    sync::{Arc, Mutex},
    time::Duration,
};

use dibs_api::health::Finding;
use tokio::time::{Instant, sleep};

use super::{kind, node, survey};
use crate::{RouteState, staff::monitoring::readiness::is_ready};

/// Pause between the surveys that scrapes start. An alert on their findings waits longer, so that it needs
/// two of them.
const PAUSE: Duration = Duration::from_secs(60);

/// The latest survey. A scrape needs no API key and has a short timeout, so it never waits for one.
#[derive(Default)]
pub(crate) struct LatestSurvey {
    /// Its start, and its findings.
    result: Mutex<(Option<Instant>, Vec<Finding>)>,
    /// Held during a survey that a scrape has started, and during the pause after it.
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// Runs a complete survey, and updates the gauge.
pub(super) async fn refresh(app: &Arc<RouteState>) -> Vec<Finding> {
    let start = Some(Instant::now());
    let findings = survey::run(app, true).await;
    let mut latest = app.survey.result.lock().expect("no holder panics");
    if latest.0 < start {
        *latest = (start, findings.clone());
    }
    findings
}

fn refresh_if_due(app: Arc<RouteState>) {
    let Ok(turn) = app.survey.turn.clone().try_lock_owned() else { return };
    tokio::spawn(async move {
        tokio::select! {
            _ = refresh(&app) => {}
            () = app.stopping() => {}
        }
        // It would keep the data directory open after a stop.
        drop(app);
        sleep(PAUSE).await;
        drop(turn);
    });
}

/// Appends the gauge as Prometheus text. A node that is not ready keeps its latest survey, so that an outage
/// ends no alert.
pub(crate) fn render(app: &Arc<RouteState>, text: &mut String) {
    if is_ready(app) {
        refresh_if_due(app.clone());
    }
    let mut findings = node::find_all(app);
    findings.extend_from_slice(&app.survey.result.lock().expect("no holder panics").1);
    let metric = "dibs_findings";
    let _ = writeln!(text, "# HELP {metric} Lines of this kind in `dibs status`.\n# TYPE {metric} gauge");
    for kind::Kind { name, severity, .. } in kind::ALL {
        let count = findings.iter().filter(|finding| finding.kind == *name).count();
        let _ = writeln!(text, "{metric}{{kind=\"{name}\",severity=\"{}\"}} {count}", severity.name());
    }
}
