//! Who changed what. The journal has every write of staff. The log of a campaign also has what Kafka clients,
//! earlier releases and the time have done to it, so `changes` and `actions` join both.

use std::{cmp::Reverse, sync::Arc};

use axum::{Json, extract::State};
use dibs_api::{
    Page, Time,
    claims::values_of,
    journal::{
        Action, Actions, CampaignChange, CampaignChanges, ChangedCoupon, Journal, JournalEntry, OfCampaign,
        Signature, WriteOutcome,
    },
};
use dibs_decide::{Campaign, ChangeKind, Win};
use dibs_flow::{Journaled, Outcome, now};
use dibs_model::{CampaignId, Offset, Timestamp, Verdict, alias, limits::CHANGES};

use crate::{
    RouteState, view,
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
    write::shown_work,
};

/// Maximum number of actions in a response.
const MAX_ACTIONS: usize = 100;
/// Actions are shown for a day, in ms.
const DAY: i64 = 86_400_000;
/// The actions that the log of a campaign has too.
const IN_LOG: [&str; 18] = [
    "create",
    "change",
    "restock",
    "pause",
    "resume",
    "close",
    "draw",
    "codes",
    "remove_codes",
    "recover",
    "stop_redemptions",
    "resume_redemptions",
    "recall",
    "pause_part",
    "resume_part",
    "close_part",
    "reduce",
    "set_quantity",
];

async fn read(
    app: &RouteState,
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

fn signature(at: Timestamp, api_key: &str) -> Signature {
    let api_key = (!api_key.is_empty()).then(|| api_key.into());
    Signature { at: Time(at), api_key, request_id: None, outcome: None }
}

/// It tells if nobody knows whether the write has taken effect.
fn signature_of(entry: &Journaled) -> Signature {
    Signature {
        request_id: Some(entry.request_id.clone()),
        outcome: (entry.outcome == Outcome::Unknown).then_some(WriteOutcome::Unknown),
        ..signature(Timestamp(entry.at), &entry.api_key)
    }
}

pub(crate) type PageOfJournal = Page<Offset, 100>;

/// `GET /v1/journal`: a page of the entries, newest first.
pub(crate) async fn list(
    State(app): State<Arc<RouteState>>,
    Query(OfCampaign { campaign }): Query<OfCampaign>,
    Query(page): Query<PageOfJournal>,
) -> Result<Json<Journal>, Problem> {
    let limit = page.limit().map_err(Problem::invalid)?;
    let entries = read(&app, campaign, page.after.unwrap_or(Offset::MAX), limit + 1).await?;
    let (entries, next) = page.take(entries, |(number, _)| *number).map_err(Problem::invalid)?;
    let shown = |(_, entry): (Offset, Journaled)| {
        let Signature { at, api_key, outcome, .. } = signature_of(&entry);
        let outcome = outcome.unwrap_or(WriteOutcome::Done);
        JournalEntry { at, api_key, request_id: entry.request_id, outcome, work: shown_work(entry.work) }
    };
    Ok(Json(Journal { entries: entries.into_iter().map(shown).collect(), next }))
}

/// `GET /v1/campaigns/{id}/changes`: what happened to the campaign, when and with which API key.
pub(crate) async fn changes(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
) -> Result<Json<CampaignChanges>, Problem> {
    let mut entries = read(&app, Some(id.clone()), Offset::MAX, CHANGES).await?;
    // The entries are newest first. Those from a deletion on belong to an earlier draft with the same id.
    if let Some(deletion) = entries.iter().position(|(_, entry)| entry.work.action == "delete_draft") {
        entries.truncate(deletion);
    }
    let entries = Vec::from_iter(entries.into_iter().rev().map(|(_, entry)| entry));

    let state = app.flow.partition(&id).state();
    let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
    let mut changes = Vec::from_iter(campaign.changes().map(|change| with_journal_details(change, &entries)));

    // No command sells a campaign out, so the state does not list it.
    if let Some(at) = campaign.sold_out_at(now()) {
        changes.push(CampaignChange::new(Verdict::SoldOut.name(), signature(at, "")));
    }

    // Add the writes that leave no trace in the campaign's log.
    let of_journal = entries.iter().filter(|entry| is_only_here(entry) && entry.work.action != "rehearse");
    changes.extend(of_journal.map(|entry| shown_entry(&app, campaign, entry)));

    changes.sort_by_key(|change| change.signature.at);
    let first_sold_out_at = campaign.first_sell_out(now()).map(|(at, _)| Time(at));

    let has_acted =
        |name: &str| changes.iter().any(|change| change.signature.api_key.as_deref() == Some(name));
    let keys = app.flow.settings().keys().into_iter();
    let named = keys.filter_map(|key| Some((key.name.to_string(), key.display_name?)));
    let display_names = named.filter(|(name, _)| has_acted(name)).collect();
    Ok(Json(CampaignChanges { changes, first_sold_out_at, display_names }))
}

/// A change in the log, with the fields and the accepted hazards of the write that has sent it.
fn with_journal_details(change: &dibs_decide::CampaignChange, entries: &[Journaled]) -> CampaignChange {
    let mut shown = shown_change(change);
    let has_sent =
        |entry: &&Journaled| entry.offsets.as_ref().is_some_and(|own| own.contains(&change.offset));
    let Some(Journaled { work, .. }) = entries.iter().find(has_sent) else { return shown };

    // A recall closes the campaign too, and only the recall itself shows the fields.
    let is_closing_by_recall = work.action == "recall" && change.kind != ChangeKind::Recall;
    if work.action != "create" && !is_closing_by_recall {
        shown.changes = shown_work(work.clone()).changes;
    }
    if work.action == change.kind.name() {
        shown.accepted_hazards.clone_from(&work.accepted_hazards);
    }
    shown
}

/// Converts a journal entry to a change of the campaign. The journal names a coupon only by its rank, so the
/// user and the code come from the campaign.
fn shown_entry(app: &RouteState, campaign: &Campaign, entry: &Journaled) -> CampaignChange {
    let action = &*entry.work.action;
    let rank = entry.work.subject.as_ref().and_then(|rank| rank.parse().ok());
    let win = rank.and_then(|rank| campaign.win_by_rank(rank));

    // For a grant, also find the new coupon. If the grant is a replacement, `rank` is that of the old coupon.
    // Otherwise the new one is found by the offsets of the write's commands.
    let granted = match (action, rank, &entry.offsets) {
        ("grant", Some(old), _) => campaign.replaced_by(old).and_then(|new| campaign.win_by_rank(new)),
        ("grant", None, Some(offsets)) => campaign.granted_wins().find(|win| offsets.contains(&win.offset)),
        _ => None,
    };
    let cancellation = match &win {
        Some(win) if action == "cancel" => view::cancellation(&app.flow, campaign, win),
        _ => None,
    };

    let coupon = |win: Win<'_>| ChangedCoupon {
        rank: win.rank,
        user: alias::without_entry(win.user).into(),
        code: view::WinView::for_staff(&app.flow, campaign, win).code(&app.flow),
    };
    CampaignChange {
        rank,
        coupons: win.into_iter().chain(granted).map(coupon).collect(),
        cancel_reason: cancellation.map(|cancellation| cancellation.reason.to_string()),
        units: if matches!(action, "make_links" | "withdraw_links") { entry.work.count } else { None },
        changes: shown_work(entry.work.clone()).changes,
        ..CampaignChange::new(action, signature_of(entry))
    }
}

fn shown_change(change: &dibs_decide::CampaignChange) -> CampaignChange {
    let mut shown = CampaignChange::new(change.kind.name(), signature(change.at, &change.actor));
    match change.kind {
        ChangeKind::Restock { units } | ChangeKind::Reduce { units } | ChangeKind::Settle { units } => {
            shown.units = Some(units)
        }
        ChangeKind::Recover { wins } => shown.units = Some(wins),
        ChangeKind::Codes { imported } => shown.imported = Some(imported),
        ChangeKind::RemoveCodes { removed } => shown.removed = Some(removed),
        _ => {}
    }
    CampaignChange { per: values_of(&change.per), round_starts_at: change.round_start.map(Time), ..shown }
}

/// `GET /v1/actions`: what people did within the last day.
pub(crate) async fn actions(State(app): State<Arc<RouteState>>) -> Result<Json<Actions>, Problem> {
    let since = Timestamp(now().0 - DAY);
    let entries = read(&app, None, Offset::MAX, MAX_ACTIONS).await?;
    // First the writes that only the journal has. The loop below adds those in the campaigns' logs.
    let of_journal = entries
        .into_iter()
        .map(|(_, entry)| entry)
        .filter(|entry| is_only_here(entry) && entry.at >= since.0);
    let mut actions = Vec::from_iter(of_journal.map(|entry| Action {
        signature: signature_of(&entry),
        action: entry.work.action,
        subject: entry.work.campaign.or(entry.work.subject),
        count: entry.work.count,
    }));

    for partition in app.flow.partitions() {
        let state = partition.state();
        for ((touched_at, _), campaign) in state.touched_after((since, 0)).rev() {
            // Campaigns come in the order of their last change, newest first. Stop if the list is full, and
            // even its oldest action is newer than this campaign's last change.
            if actions.get(MAX_ACTIONS - 1).is_some_and(|oldest| oldest.signature.at.0 > touched_at) {
                break;
            }

            // Openings and ends happen by time, so they are no actions of people.
            let by_people = |kind| !matches!(kind, ChangeKind::Open | ChangeKind::End);
            let changes =
                campaign.load().changes().filter(|change| by_people(change.kind) && change.at >= since);
            actions.extend(changes.map(|change| action_of(campaign.id(), change)));

            actions.sort_by_key(|action| Reverse(action.signature.at));
            actions.truncate(MAX_ACTIONS);
        }
    }

    Ok(Json(Actions { since: Time(since), actions }))
}

fn action_of(campaign: &CampaignId, change: &dibs_decide::CampaignChange) -> Action {
    Action {
        action: change.kind.name().into(),
        signature: signature(change.at, &change.actor),
        subject: Some(campaign.to_string()),
        count: match change.kind {
            ChangeKind::Restock { units: count }
            | ChangeKind::Reduce { units: count }
            | ChangeKind::Codes { imported: count } => Some(count),
            _ => None,
        },
    }
}
