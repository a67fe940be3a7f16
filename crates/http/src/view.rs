//! Campaigns, wins and times as the API shows them.

pub(crate) mod draw;
pub(crate) mod saga;
mod time;
mod win;

use dibs_decide::Campaign;
use dibs_flow::now;
use dibs_model::{CodeSource, Timestamp};
use serde_json::{Value, json};
pub(crate) use time::{parse_time, time};
pub(crate) use win::WinView;

use crate::{App, wire::problem::Problem};

/// A campaign as JSON. `issued` is the number of its coupons in the ledger.
pub(crate) fn campaign(c: &Campaign, partition: u32, issued: u64, decided: Timestamp) -> Value {
    let spec = c.spec();
    let mut shown = json!({
        "id": c.id().as_str(),
        "title": &*spec.title,
        "state": c.display_phase_at(now().max(decided)).name(),
        "stock": c.stock(),
        "won": c.live(),
        "held": c.reserved(),
        "remaining": c.free(),
        "issued": issued,
        "waitlisted": c.waiting(),
        "opens_at": time(spec.opens_at),
        "per_user_limit": spec.per_user_limit,
        "hold_seconds": spec.hold_seconds,
        "waitlist": spec.waitlist,
        "partition": partition,
        "created_offset": c.created(),
    });
    if spec.claim_again_after_cancel {
        shown["claim_again_after_cancel"] = true.into();
    }
    if spec.service_confirms {
        shown["service_confirms"] = true.into();
    }
    if spec.closes_at != Timestamp::NEVER {
        shown["closes_at"] = time(spec.closes_at).into();
    }
    if spec.validity.until != Timestamp::NEVER {
        shown["valid_until"] = time(spec.validity.until).into();
    }
    for (name, days) in [("valid_days", spec.validity.days), ("remind_days", spec.validity.remind_days)] {
        if days > 0 {
            shown[name] = days.into();
        }
    }
    if let Some(draw) = draw::shown(c) {
        shown["draw"] = draw;
    }
    if !spec.labels.is_empty() {
        shown["labels"] = spec.labels.split(',').collect();
    }
    match &spec.codes {
        CodeSource::Pattern(pattern) => shown["code_pattern"] = pattern.as_str().into(),
        CodeSource::Imported => shown["imported_codes"] = true.into(),
    }
    if let Some(intake) = &spec.intake {
        shown["intake_topic"] = (&*intake.topic).into();
        shown["intake_format"] = intake.format.name().into();
        shown["intake_from_start"] = (!intake.since_opening).into();
    }
    shown
}

/// A campaign as JSON.
pub(crate) fn shown(app: &App, id: &str) -> Result<Value, Problem> {
    let partition = app.flow.partition(id);
    let (issued, stalled) = (partition.issuance.issued(id), partition.issuance.is_stalled());
    let state = partition.state();
    let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
    let mut shown = self::campaign(campaign, partition.number, issued, state.now());
    shown["issuing"] = if stalled { "stalled" } else { "running" }.into();
    Ok(shown)
}

/// A campaign as JSON for staff, with its note.
pub(crate) fn with_note(app: &App, id: &str) -> Result<Value, Problem> {
    let mut campaign = shown(app, id)?;
    let state = app.flow.partition(id).state();
    if let Some(note) = state.campaign(id).map(|c| &*c.spec().note).filter(|note| !note.is_empty()) {
        campaign["note"] = note.into();
    }
    Ok(campaign)
}

/// When the latest win was claimed.
pub(crate) fn last_win_at(campaign: &Campaign) -> Option<Timestamp> {
    campaign.win_by_rank(campaign.ranks()).map(|win| win.timestamp)
}
