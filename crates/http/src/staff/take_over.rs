//! What a log may lack after a restore, and the receipts that prove lost wins.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use dibs_takeover::{CheckedReceipt, ReceiptOutcome, Unsettled, take_back_receipts, unsettled};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{
    App, view,
    wire::problem::Problem,
    write::{Done, Plan, Write, work},
};

/// Longest wait for an issuer that is just starting.
const LEDGER_WAIT: Duration = Duration::from_secs(3);

/// `GET /v1/take-over`
pub(crate) async fn show(State(app): State<Arc<App>>) -> Json<Value> {
    let shown = |Unsettled { id, waits, may_be_missing, withheld, missing_codes }| json!({ "id": id.as_str(), "waits": waits, "may_be_missing": may_be_missing, "withheld": withheld, "missing_codes": missing_codes });
    let mut body = json!({ "campaigns": unsettled(&app.flow).into_iter().map(shown).collect::<Vec<_>>() });
    let latest = app.flow.partitions().iter().map(|p| Some((p, *p.state().restores().next_back()?)));
    let latest: Vec<_> = latest.flatten().collect();
    if let Some((_, restore)) = latest.iter().max_by_key(|(_, restore)| restore.since) {
        body["restored_at"] = view::time(restore.at).into();
        body["complete_until"] = view::time(restore.since).into();
        let is_compared = latest.iter().all(|(partition, _)| partition.issuance.has_started());
        body["ledger_compared"] = is_compared.into();
    }
    Json(body)
}

/// The refusal of a `resume` that does not say how many wins are missing.
pub(super) fn wins_may_be_missing(id: &str, units: u64) -> Problem {
    Problem::new(StatusCode::CONFLICT, "wins_may_be_missing", "The campaign may lack wins since a restore")
        .detail(format!(
            "up to {units} more users may have been told that they won. Say how many coupons stay unsold for them: \
             `dibs campaign resume {id} --missing-wins N`, or missing_wins in the body"
        ))
        .with("may_be_missing", units)
}

/// Refuses to let a campaign continue while the ledger may know wins that the log lacks.
pub(super) async fn check_ledger_is_compared(app: &App, id: &str, units: u64) -> Result<(), Problem> {
    let started = timeout(LEDGER_WAIT, app.flow.partition(id).issuance.reached(0)).await;
    started.map_err(|_| {
        wins_may_be_missing(id, units).detail(
            "the ledger has not been compared yet, and may know more wins. Wait until it answers. To continue without it, restart \
             the server with --missing-wins N",
        )
    })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Receipts {
    receipts: Vec<String>,
    #[serde(default)]
    restock: bool,
}

/// `POST /v1/take-over/receipts`
pub(crate) async fn receipts(write: Arc<Write>) -> Result<Plan, Problem> {
    let request = Arc::new(write.body::<Receipts>()?);
    let step = |is_trial: bool| {
        let (write, request) = (write.clone(), request.clone());
        async move {
            let actor = (!is_trial).then_some(&*write.caller.key);
            let outcomes =
                take_back_receipts(&write.app.flow, &request.receipts, request.restock, actor).await?;
            let recovered =
                outcomes.iter().filter(|(outcome, _)| *outcome == ReceiptOutcome::Recovered).count();
            Ok(Done::new(json!({ "receipts": Value::from_iter(outcomes.into_iter().map(shown_outcome)) }))
                .count(recovered as u64))
        }
    };
    Ok(Plan::new(work("recover", None), step(true), step(false)))
}

fn shown_outcome((outcome, win): CheckedReceipt) -> Value {
    let (name, detail) = match outcome {
        ReceiptOutcome::Recovered => ("recovered", None),
        ReceiptOutcome::Known => ("known", None),
        ReceiptOutcome::Invalid(error) => ("invalid", Some(error.to_string())),
        ReceiptOutcome::UnknownCampaign => (
            "unknown_campaign",
            Some("the campaign is newer than the copy: give the user a coupon of another one".into()),
        ),
        ReceiptOutcome::NotLost => (
            "not_lost",
            Some(
                "the win is real, but no restore has kept its rank free: give the user another coupon".into(),
            ),
        ),
        ReceiptOutcome::SoldOut => (
            "sold_out",
            Some("all coupons are taken, or all within a limit: send it again with restock, and the stock grows if it must".into()),
        ),
    };
    let mut shown =
        win.map_or(json!({}), |win| json!({ "campaign": win.campaign, "user": win.user, "rank": win.rank }));
    shown["outcome"] = name.into();
    if let Some(detail) = detail {
        shown["detail"] = detail.into();
    }
    shown
}
