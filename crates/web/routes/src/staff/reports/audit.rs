//! The audit, which compares the ledger with the log.

use std::{
    mem,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{Json, extract::State};
use dibs_api::operations;
use dibs_audit::Audit;
use tokio::sync::Mutex;

use crate::{
    RouteState,
    wire::problem::{Problem, ProblemType},
};

/// How long an audit waits until the ledger has the records before it.
const LEDGER_WAIT: Duration = Duration::from_secs(2);

/// The latest audit and its start. An audit reads the whole log and has a state of its own, so only one runs
/// at a time.
#[derive(Default)]
pub(crate) struct Audits(Mutex<Option<(Instant, Arc<Audit>)>>);

/// `POST /v1/audit`: decides the whole log again and compares the ledger with it.
pub(crate) async fn audit(State(app): State<Arc<RouteState>>) -> Result<Json<operations::Audit>, Problem> {
    Ok(Json(run_audit(&app).await?.shown()))
}

/// Audits the server. Callers that wait for the same audit share the next one.
pub(crate) async fn run_audit(app: &Arc<RouteState>) -> Result<Arc<Audit>, Problem> {
    let asked_at = Instant::now();
    let mut latest = app.audits.0.lock().await;
    if let Some((_, shared)) = latest.as_ref().filter(|(begun_at, _)| *begun_at >= asked_at) {
        return Ok(shared.clone());
    }

    let begun_at = Instant::now();
    let caught_up = async {
        for partition in app.flow.partitions() {
            let end = partition.state().next_offset();
            partition.issuance.reached(end).await;
        }
    };
    // Otherwise the audit reports what the ledger lacks.
    let _ = tokio::time::timeout(LEDGER_WAIT, caught_up).await;

    match app.host.ledger.audit().await {
        Ok(mut audit) => {
            app.add_other_rows(mem::take(&mut audit.own_rows), &mut audit.table_rows).await;
            Ok(latest.insert((begun_at, Arc::new(audit))).1.clone())
        }
        Err(error) => Err(Problem::new(ProblemType::AuditFailed).detail(error)),
    }
}
