//! What the Live screen shows: one response for each moment of an event, and the proof after it.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Instant,
};

use axum::{Json, extract::State};
use dibs_decide::{Campaign, Win};
use dibs_flow::now;
use dibs_model::Rank;
use serde_json::{Value, json};

use super::ops;
use crate::{
    App,
    view::{self, last_win_at, shown},
    wire::{extract::Path, problem::Problem},
};

/// Ranks that are read at once. The decider waits meanwhile.
const RANKS: Rank = 10_000;

/// `GET /v1/campaigns/{id}/live`
pub(crate) async fn show(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Json<Value>, Problem> {
    let mut live = json!({ "now": view::time(now()), "campaign": shown(&app, &id)? });
    let partition = app.flow.partition(&id);
    let (issued, issued_at) = (partition.issuance.issued(&id), partition.issuance.latest_issued_at(&id));
    let waiting = {
        let state = partition.state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        if let Some(at) = campaign.started_at().filter(|at| *at <= now()) {
            live["started_at"] = view::time(at).into();
            if let Some(counts) = app.presses.as_ref().and_then(|presses| presses.counts(&id, at)) {
                let has_all = !app.flow.is_in_cluster();
                live["presses"] =
                    json!({ "people": counts.people, "repeated": counts.repeated, "all_nodes": has_all });
            }
        }
        if let Some(at) = last_win_at(campaign) {
            live["last_win_at"] = view::time(at).into();
        }
        let is_behind = state.next_offset() > partition.issuance.next_offset();
        // Given up coupons stay in the ledger, so the difference can be too small. It is never too large.
        if is_behind { (campaign.live() - campaign.reserved()).saturating_sub(issued) } else { 0 }
    };
    live["watching"] = app.streams.watchers(&id).into();
    live["ledger"] = json!({ "waiting": waiting });
    if let Some(at) = issued_at {
        live["ledger"]["latest_issued_at"] = view::time(at).into();
    }
    if waiting > 0 {
        let rate = app.flow.issue_rate(partition);
        if let Some(rate) = rate {
            live["ledger"]["rate"] = rate.into();
            live["ledger"]["eta_ms"] = (waiting * 1_000 / rate).into();
        }
        live["ledger"]["reason"] = app.ledger.reason(&app).await;
    }
    if let Some(times) = app.answer_times.summary(Instant::now()) {
        let micros = |time: std::time::Duration| time.as_micros() as u64;
        live["answers"] =
            json!({ "count": times.count, "p50_us": micros(times.p50), "p99_us": micros(times.p99) });
    }
    if let Some(proof) = app.proofs.latest(&id) {
        live["proof"] = proof;
    }
    Ok(Json(live))
}

/// The latest proof of each campaign.
#[derive(Default)]
pub(crate) struct Proofs(Mutex<HashMap<String, Value>>);

impl Proofs {
    fn latest(&self, id: &str) -> Option<Value> {
        self.0.lock().expect("no panic while locked").get(id).cloned()
    }
}

/// `POST /v1/campaigns/{id}/proof`: audits the server, and counts the coupons of the campaign.
pub(crate) async fn prove(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Json<Value>, Problem> {
    if app.flow.partition(&id).state().campaign(&id).is_none() {
        return Err(Problem::unknown_campaign(&id));
    }
    let Json(audit) = ops::audit(State(app.clone())).await?;
    let counting = (app.clone(), id.clone());
    let counted = tokio::task::spawn_blocking(move || count(&counting.0, &counting.1));
    let mut proof = counted.await.expect("counting does not panic")?;
    proof["at"] = view::time(now()).into();
    for name in ["exact", "records", "differences"] {
        proof[name] = audit[name].clone();
    }
    app.proofs.0.lock().expect("no panic while locked").insert(id, proof.clone());
    Ok(Json(proof))
}

/// Reads the wins of a campaign in steps, until `read` returns true.
pub(crate) fn read_wins(
    app: &App,
    id: &str,
    mut read: impl FnMut(&Campaign, &mut dyn Iterator<Item = Win<'_>>) -> bool,
) -> Result<(), Problem> {
    let mut next = 1;
    loop {
        let state = app.flow.partition(id).state();
        let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
        let end = campaign.ranks().min(next + RANKS - 1);
        if read(campaign, &mut (next..=end).filter_map(|rank| campaign.win_by_rank(rank)))
            || end == campaign.ranks()
        {
            return Ok(());
        }
        next = end + 1;
    }
}

/// Counts the valid wins of a campaign, those beyond the stock, and those beyond the limit of their user.
fn count(app: &App, id: &str) -> Result<Value, Problem> {
    let (mut won, mut twice, mut stock) = (0_u64, 0_u64, 0);
    read_wins(app, id, |campaign, wins| {
        for win in wins.filter(|win| win.status.is_live()) {
            won += 1;
            let earlier =
                campaign.wins_of(win.user).filter(|other| other.status.is_live() && other.rank < win.rank);
            twice += u64::from(earlier.count() >= campaign.spec().per_user_limit as usize);
        }
        stock = campaign.stock();
        false
    })?;
    Ok(json!({ "won": won, "stock": stock, "over": won.saturating_sub(stock), "twice": twice }))
}
