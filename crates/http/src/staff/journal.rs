//! Who changed what. The journal has every write of staff. The log of a campaign also has what Kafka clients, earlier releases and the
//! time have done to it, so `changes` and `actions` join both.

use std::{cmp::Reverse, sync::Arc};

use axum::{Json, extract::State};
use dibs_decide::{CampaignChange, ChangeKind};
use dibs_flow::{Journaled, Outcome, now};
use dibs_model::{Offset, Timestamp, Verdict, limits::CHANGES};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    App, view,
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
};

/// Most actions in a response.
const ACTIONS: usize = 100;
/// Actions are shown for a day, in ms.
const DAY: i64 = 86_400_000;
/// The actions that the log of a campaign has too.
const IN_LOG: [&str; 10] =
    ["create", "change", "restock", "pause", "resume", "close", "draw", "codes", "remove_codes", "recover"];

async fn read(
    app: &App,
    campaign: Option<String>,
    below: Offset,
    limit: usize,
) -> Result<Vec<(Offset, Journaled)>, Problem> {
    app.flow.refresh_settings().await?;
    app.with_settings(move |settings| settings.journal(campaign.as_deref(), below, limit)).await
}

fn is_only_here(entry: &Journaled) -> bool {
    !IN_LOG.contains(&&*entry.work.action)
}

/// Adds the time and the API key.
fn signed(mut shown: Value, at: Timestamp, api_key: &str) -> (Timestamp, Value) {
    shown["at"] = view::time(at).into();
    if !api_key.is_empty() {
        shown["api_key"] = api_key.into();
    }
    (at, shown)
}

/// Like [`signed`], for an entry of the journal. It tells if nobody knows whether the write has taken effect.
fn signed_entry(mut shown: Value, entry: &Journaled) -> (Timestamp, Value) {
    shown["request_id"] = entry.request_id.as_str().into();
    if entry.outcome == Outcome::Unknown {
        shown["outcome"] = json!(entry.outcome);
    }
    signed(shown, Timestamp(entry.at), &entry.api_key)
}

#[derive(Deserialize)]
pub(crate) struct Page {
    campaign: Option<String>,
    after: Option<Offset>,
    limit: Option<usize>,
}

/// `GET /v1/journal`: a page of the entries, newest first.
pub(crate) async fn list(
    State(app): State<Arc<App>>,
    Query(page): Query<Page>,
) -> Result<Json<Value>, Problem> {
    let limit = page.limit.unwrap_or(100);
    if !(1..=1_000).contains(&limit) {
        return Err(Problem::invalid("limit must be 1 to 1000"));
    }
    let mut entries = read(&app, page.campaign, page.after.unwrap_or(Offset::MAX), limit + 1).await?;
    let has_more = entries.len() > limit;
    entries.truncate(limit);
    let shown = |(_, entry): &(Offset, Journaled)| {
        let mut shown = signed_entry(json!(entry.work), entry).1;
        shown["outcome"] = json!(entry.outcome);
        shown
    };
    let mut body = json!({ "entries": Value::from_iter(entries.iter().map(shown)) });
    if let Some((number, _)) = entries.last().filter(|_| has_more) {
        body["next"] = (*number).into();
    }
    Ok(Json(body))
}

/// `GET /v1/campaigns/{id}/changes`: what happened to the campaign, when and with which API key.
pub(crate) async fn changes(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Json<Value>, Problem> {
    let entries = read(&app, Some(id.clone()), Offset::MAX, CHANGES).await?;
    let partition = app.flow.partition(&id);
    let (logged, last_coupon) = {
        let state = partition.state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        let last_win = campaign.win_by_rank(campaign.ranks()).filter(|_| campaign.free() == 0);
        (Vec::from_iter(campaign.changes().cloned()), last_win.map(|win| win.decided))
    };
    let entries = || entries.iter().rev().map(|(_, entry)| entry);
    let with_details = |mut shown: Value, entry: &Journaled| {
        if !entry.work.changes.is_empty() && entry.work.action != "create" {
            shown["changes"] = json!(entry.work.changes);
        }
        shown
    };
    let of_log = logged.iter().map(|change| {
        let entry =
            entries().find(|entry| entry.offsets.as_ref().is_some_and(|own| own.contains(&change.offset)));
        let shown = entry.into_iter().fold(shown_change(change), with_details);
        signed(shown, change.at, &change.actor)
    });
    let of_journal =
        entries().filter(|entry| is_only_here(entry) && entry.work.action != "rehearse").map(|entry| {
            let mut shown = json!({ "change": entry.work.action });
            if let Some(rank) = entry.work.subject.as_ref().and_then(|rank| rank.parse::<u32>().ok()) {
                shown["rank"] = rank.into();
            }
            signed_entry(with_details(shown, entry), entry)
        });
    // No command sells a campaign out, so the state does not list it.
    let sold_out = last_coupon.and_then(|offset| partition.time_of(offset));
    let sold_out = sold_out.map(|at| signed(json!({ "change": Verdict::SoldOut.name() }), at, ""));
    let mut changes: Vec<_> = of_log.chain(sold_out).chain(of_journal).collect();
    changes.sort_by_key(|(at, _)| *at);
    Ok(Json(json!({ "changes": Value::from_iter(changes.into_iter().map(|(_, shown)| shown)) })))
}

fn shown_change(change: &CampaignChange) -> Value {
    let mut shown = json!({ "change": change.kind.name() });
    match change.kind {
        ChangeKind::Restock { units } | ChangeKind::Settle { units } => shown["units"] = units.into(),
        ChangeKind::Recover { wins } => shown["units"] = wins.into(),
        ChangeKind::Codes { imported } => shown["imported"] = imported.into(),
        ChangeKind::RemoveCodes { removed } => shown["removed"] = removed.into(),
        _ => {}
    }
    if !change.per.is_empty() {
        shown["per"] = json!(change.per);
    }
    shown
}

/// `GET /v1/actions`: what people did within the last day.
pub(crate) async fn actions(State(app): State<Arc<App>>) -> Result<Json<Value>, Problem> {
    let since = Timestamp(now().0 - DAY);
    let entries = read(&app, None, Offset::MAX, ACTIONS).await?;
    let of_journal =
        entries.iter().map(|(_, entry)| entry).filter(|entry| is_only_here(entry) && entry.at >= since.0);
    let mut actions: Vec<_> = of_journal
        .map(|entry| {
            let subject = entry.work.campaign.as_deref().or(entry.work.subject.as_deref());
            signed_entry(shown_action(&entry.work.action, subject, entry.work.count), entry)
        })
        .collect();
    for partition in app.flow.partitions() {
        let state = partition.state();
        for ((touched_at, _), campaign) in state.touched_after((since, 0)).rev() {
            // All changes of the other campaigns are older.
            if actions.get(ACTIONS - 1).is_some_and(|(at, _)| *at > touched_at) {
                break;
            }
            // Nobody opens or ends a campaign: its time comes.
            let by_people = |kind| !matches!(kind, ChangeKind::Open | ChangeKind::End);
            for change in
                campaign.load().changes().filter(|change| by_people(change.kind) && change.at >= since)
            {
                let count = match change.kind {
                    ChangeKind::Restock { units: count } | ChangeKind::Codes { imported: count } => {
                        Some(count)
                    }
                    _ => None,
                };
                actions.push(signed(
                    shown_action(change.kind.name(), Some(campaign.id().as_str()), count),
                    change.at,
                    &change.actor,
                ));
            }
            actions.sort_by_key(|(at, _)| Reverse(*at));
            actions.truncate(ACTIONS);
        }
    }
    Ok(Json(
        json!({ "since": view::time(since), "actions": Value::from_iter(actions.into_iter().map(|(_, shown)| shown)) }),
    ))
}

fn shown_action(action: &str, subject: Option<&str>, count: Option<u64>) -> Value {
    let members = [
        ("action", Some(action.into())),
        ("subject", subject.map(Value::from)),
        ("count", count.map(Value::from)),
    ];
    members.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}
