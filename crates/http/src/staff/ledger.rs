//! How far the ledger is behind the log, and why.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{Json, extract::State};
use dibs_flow::Issuance;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::ops::failure;
use crate::App;

/// How long an answer of the database is valid. All consoles share it.
const VALID: Duration = Duration::from_secs(2);
/// Longest wait for the database.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Most refused coupons that an answer lists.
const LISTED: usize = 100;

/// How long the ledger takes for a small question, or why it does not answer.
#[derive(Clone, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Ping {
    LatencyUs(u64),
    Error(String),
}

/// Why coupons wait for the ledger. A wall shows it too.
#[derive(Serialize)]
pub(crate) struct Reason {
    #[serde(flatten)]
    ping: Ping,
    #[serde(skip_serializing_if = "Option::is_none")]
    limited_by: Option<String>,
}

/// The latest answer of the ledger.
#[derive(Default)]
pub(crate) struct LedgerPing(Mutex<Option<(Instant, Ping)>>);

impl LedgerPing {
    /// Asks the ledger a small question, unless its latest answer is still valid.
    pub(crate) async fn ping(&self, app: &App) -> Ping {
        let mut latest = self.0.lock().await;
        if let Some((at, answer)) = &*latest
            && at.elapsed() < VALID
        {
            return answer.clone();
        }
        let Some(host) = &app.host else { return Ping::Error("the server has no ledger".to_owned()) };
        let start = Instant::now();
        let answer = match tokio::time::timeout(TIMEOUT, (host.ping_ledger)()).await {
            Ok(answer) => {
                answer.map_or_else(Ping::Error, |()| Ping::LatencyUs(start.elapsed().as_micros() as u64))
            }
            Err(_) => Ping::Error(format!("no answer within {} s", TIMEOUT.as_secs())),
        };
        *latest = Some((Instant::now(), answer.clone()));
        answer
    }

    /// Why coupons wait for the ledger.
    pub(crate) async fn reason(&self, app: &App) -> Reason {
        let limited_by = app.metrics.active_label("dibs_issue_limit", "limited_by");
        Reason { ping: self.ping(app).await, limited_by }
    }
}

/// `GET /v1/ledger`: how far the ledger is behind the log, and why. Also tells if this node answers no claims.
pub(crate) async fn show(State(app): State<Arc<App>>) -> Json<Value> {
    let (mut records, mut is_stalled, mut is_fenced) = (0, false, false);
    for partition in app.flow.partitions() {
        records += partition.state().next_offset().saturating_sub(partition.issuance.next_offset());
        is_stalled |= partition.issuance.is_stalled();
        is_fenced |= partition.issuance.is_fenced();
    }
    let reason = app.ledger.reason(&app).await;
    let mut shown =
        json!({ "records_behind": records, "stalled": is_stalled, "fenced": is_fenced, "reason": reason });
    let issuances = || app.flow.partitions().iter().map(|partition| &partition.issuance);
    let count: u64 = issuances().map(Issuance::refused_count).sum();
    if count > 0 {
        let first = issuances().flat_map(|issuance| issuance.refused(LISTED)).take(LISTED);
        let first =
            first.map(|one| json!({ "campaign": *one.campaign, "rank": one.rank, "reason": *one.reason }));
        shown["refused"] = json!({ "count": count, "coupons": first.collect::<Vec<_>>() });
    }
    if let Some(failure) = failure(&app) {
        shown["node_failure"] = failure.into();
    }
    Json(shown)
}
