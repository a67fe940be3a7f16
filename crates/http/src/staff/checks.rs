//! The checks before an opening: what would make customers wait, or leave them without an answer.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_flow::now;
use dibs_model::{CodeSource, Timestamp};
use serde_json::{Value, json};

use super::codes;
use crate::{
    App,
    caller::user::UserSource,
    view,
    wire::{extract::Path, problem::Problem},
};

/// Free bytes below which a disk could fill up during an event. A million claims take about 200 MB.
const FREE_BYTES: u64 = 1 << 30;
/// Difference between log and clock that customers would notice at the opening, in ms.
const CLOCK_MS: i64 = 1_000;
/// Latency of the database above which coupons are written later than usual, in µs.
const LEDGER_US: u64 = 100_000;

/// `GET /v1/campaigns/{id}/checks`
pub(crate) async fn show(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Json<Value>, Problem> {
    let partition = app.flow.partition(&id);
    let (mut checks, codes_needed, log_time) = {
        let state = partition.state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        let phase = campaign.display_phase_at(now().max(state.now())).name();
        let checks = vec![check(
            "opening",
            !matches!(phase, "paused" | "closed"),
            json!({ "state": phase, "opens_at": view::time(campaign.spec().opens_at) }),
        )];
        let needs_codes = campaign.spec().codes == CodeSource::Imported;
        (checks, needs_codes.then(|| (campaign.id().clone(), campaign.stock())), state.now())
    };
    if let Some((id, stock)) = codes_needed {
        let imported = codes::count(&app, &id);
        checks.push(check("codes", imported >= stock, json!({ "imported": imported, "stock": stock })));
    }
    checks.push(clock(log_time));
    if let Some(host) = &app.host {
        let free = (host.free_bytes)();
        let value = free.as_ref().map_or_else(
            |error| json!({ "error": error.to_string() }),
            |bytes| json!({ "free_bytes": bytes }),
        );
        checks.push(check("disk", free.is_ok_and(|bytes| bytes >= FREE_BYTES), value));
    }
    checks.push(match app.ledger.latency(&app).await {
        Ok(latency) => {
            let micros = latency.as_micros() as u64;
            check("database", micros <= LEDGER_US, json!({ "latency_us": micros }))
        }
        Err(error) => check("database", false, json!({ "error": error })),
    });
    checks.push(claimers(&app));
    let ready = app.flow.partitions().iter().filter(|partition| partition.is_ready()).count();
    let partitions = app.flow.partitions().len();
    checks.push(check(
        "log",
        ready == partitions && !app.flow.is_broken(),
        json!({ "ready": ready, "partitions": partitions }),
    ));
    let refused = app.metrics.gauge("dibs_relay_blocked").unwrap_or(0.0) as u64;
    let failing = app.metrics.gauge("dibs_relay_failing_seconds").unwrap_or(0.0) as u64;
    checks.push(check(
        "events",
        refused == 0 && failing == 0,
        json!({ "refused": refused, "failing_seconds": failing }),
    ));
    let ready = checks.iter().all(|check| check["ok"] == true);
    Ok(Json(json!({ "at": view::time(now()), "ready": ready, "checks": checks })))
}

fn check(name: &str, ok: bool, value: Value) -> Value {
    json!({ "name": name, "ok": ok, "value": value })
}

/// Log time never decreases. After the clock was set back, the log waits for it, and campaigns open by the log.
fn clock(log_time: Timestamp) -> Value {
    let ahead = (log_time.0 - now().0).max(0);
    check("clock", ahead <= CLOCK_MS, json!({ "log_ahead_ms": ahead }))
}

/// Who says which customer claims. All of them are right in some network, so a person must judge it.
fn claimers(app: &App) -> Value {
    let proven_by = match app.users {
        UserSource::Header(_) => "gateway",
        UserSource::Jwt(_) => "jwt",
        UserSource::Body | UserSource::Demo => "request",
    };
    check("claimers", true, json!({ "proven_by": proven_by }))
}
