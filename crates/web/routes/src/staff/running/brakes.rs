//! Corrections of a campaign that runs: stop its redemptions, recall its coupons, stop a part of it, and
//! lower what is left.

use std::sync::Arc;

use dibs_api::brakes::{Part, Recall, Reduce};
use dibs_decide::{Campaign, Futility, Status, Win};
use dibs_flow::{
    Work, now,
    rows::{Checkout, Reading, RowState, Usage},
};
use dibs_model::{Brake, Command, Keys, Verdict, limits};
use serde_json::Value;

use super::campaigns::{check_units, keys_of, no_effect, subject, wrong_keys};
use crate::{
    table_reader::Uses,
    wire::{problem::Problem, text::check_text},
    write::{PreparedWrite, Write, difference, work},
};

/// `POST /v1/campaigns/{id}/redemptions/stop`
pub(crate) async fn stop_redemptions(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let host = &write.app.host;
    // A node without the settings cannot tell who uses the coupons.
    let is_redeemed_through_dibs = write.campaign(&write.variable, |campaign| {
        host.coupon_table.is_some() && host.checkout_of(campaign.spec()) == Checkout::Dibs
    })?;
    if !is_redeemed_through_dibs && write.app.flow.partition(&write.variable).state().is_checkout_in_shop() {
        return Err(no_effect(
            "your checkout uses coupons in its own table, where Dibs cannot stop it. Stop them there, or recall them",
        ));
    }
    switch_redemptions(&write, "stop_redemptions", Brake::StopRedemptions).await
}

/// `POST /v1/campaigns/{id}/redemptions/resume`
pub(crate) async fn resume_redemptions(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    switch_redemptions(&write, "resume_redemptions", Brake::ResumeRedemptions).await
}

async fn switch_redemptions(
    write: &Arc<Write>,
    action: &str,
    brake: Brake,
) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let stops = brake == Brake::StopRedemptions;

    let mut work = Work { people: Some(0), ..work(action, Some(id)) };
    if write.campaign(id, Campaign::are_redemptions_stopped)? != stops {
        let is_usable = |campaign: &Campaign, win: &Win<'_>| {
            win.status == Status::Won && campaign.valid_until(win).is_none_or(|end| now() < end)
        };
        let (wins, people) = count(write, is_usable).await?;
        work.count = Some(wins);
        work.people = Some(people);
        work.changes.push(difference("redemptions_stopped", !stops, stops));
    }
    Ok(prepare(write, work, brake))
}

/// `POST /v1/campaigns/{id}/recall`: closes a campaign, and cancels all its unused coupons and reservations.
pub(crate) async fn recall(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let Recall { recall_reason } = write.body()?;
    let reason = check_text("recall_reason", recall_reason.trim().to_owned(), limits::REASON_BYTES)?;
    let (is_closed, is_recalled) =
        write.campaign(id, |campaign| (campaign.is_closed(), campaign.recall_reason().is_some()))?;
    write.campaign(id, |campaign| check_recall(&write, campaign, &reason))??;

    // Count the affected wins and people, for the dry run and the journal.
    let (uses, not_found) = write.app.read_for_recall(id).await;
    if is_recalled {
        write.app.table_reader.note_repair();
    }
    let is_usable = |reading: Reading| reading.usage == Usage::Unused || reading.row == RowState::Refunded;
    let is_recalled_now = |win: &Win<'_>| win.is_unused() && is_usable(uses.of(win));
    let (wins, holders) = count(&write, |_, win| is_recalled_now(win)).await?;
    let (refunds, _) =
        count(&write, |campaign, win| is_recalled_now(win) && campaign.paying_order(win.rank).is_some())
            .await?;
    let sagas = count_sagas(&write, is_recalled_now).await?;
    let people = holders + write.campaign(id, Campaign::waiting_without_unused_win)?;

    // A shop's table that cannot be read must not prevent the recall. The counts are then left out.
    let is_use_unknown = matches!(uses, Uses::Unknown);
    let known = |number| (!is_use_unknown).then_some(number);
    let mut work = Work {
        count: known(wins),
        people: known(people),
        is_use_unknown,
        not_found,
        sagas: sagas.and_then(known),
        refunds: known(refunds),
        ..work("recall", Some(id))
    };
    if !is_recalled {
        work.changes.push(difference("recall_reason", Value::Null, &*reason));
        if !is_closed {
            work.changes.push(difference("closed", false, true));
        }
    }
    Ok(prepare(&write, work, Brake::Recall { reason: reason.into() }))
}

/// Rejects a repeat with another reason, and a recall that would leave every coupon valid, because the shop's
/// table cannot show a cancellation.
fn check_recall(write: &Write, campaign: &Campaign, reason: &str) -> Result<(), Problem> {
    if let Some(first) = campaign.recall_reason().filter(|first| *first != reason) {
        return Err(no_effect(format!(
            "the coupons of this campaign are recalled already. To cancel those that have become usable since, repeat the \
             recall with its reason: {first}"
        )));
    }

    let table =
        write.app.host.table_of(campaign.spec()).filter(|table| !table.lacks_data(&campaign.spec().data));
    let Some(table) = table else { return Ok(()) };
    let Some(obstacle) = table.cancellation_obstacle() else { return Ok(()) };
    let meanwhile = if table.checkout == Checkout::Dibs {
        "close the campaign and stop its redemptions"
    } else {
        "close the campaign"
    };
    Err(no_effect(format!("a recall would cancel no coupon: {obstacle}. Until then, {meanwhile}")))
}

/// Counts some wins, and their owners.
async fn count(write: &Write, is_meant: impl Fn(&Campaign, &Win<'_>) -> bool) -> Result<(u64, u64), Problem> {
    let mut wins = 0;
    let mut people = 0;
    let add = |campaign: &Campaign, win: &Win<'_>| {
        if is_meant(campaign, win) {
            wins += 1;
            people += u64::from(!campaign.wins_before(win).any(|own| is_meant(campaign, &own)));
        }
    };
    write.visit_wins(add).await?;
    Ok((wins, people))
}

/// Counts the sagas that the cancellation of some wins undoes. `None` without sagas, or if they cannot be
/// read, which must not prevent a recall.
async fn count_sagas(write: &Write, is_meant: impl Fn(&Win<'_>) -> bool) -> Result<Option<u64>, Problem> {
    let Some(sagas) = &write.app.host.sagas else { return Ok(None) };

    // A saga can name a coupon that this one has replaced.
    let mut ranks = Vec::new();
    let add = |campaign: &Campaign, win: &Win<'_>| {
        if is_meant(win) {
            ranks.extend(campaign.with_replaced_ranks(win.rank));
        }
    };
    write.visit_wins(add).await?;
    Ok(sagas.count_undoable(&write.variable, &ranks).await.ok())
}

/// `POST /v1/campaigns/{id}/parts/pause`
pub(crate) async fn pause_part(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    stop_part(&write, "pause_part", |per| Brake::PausePart { per })
}

/// `POST /v1/campaigns/{id}/parts/resume`
pub(crate) async fn resume_part(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    stop_part(&write, "resume_part", |per| Brake::ResumePart { per })
}

/// `POST /v1/campaigns/{id}/parts/close`
pub(crate) async fn close_part(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    stop_part(&write, "close_part", |per| Brake::ClosePart { per })
}

fn stop_part(write: &Arc<Write>, action: &str, brake: fn(Keys) -> Brake) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let per = keys_of(&write.body::<Part>()?.per)?;
    let people = write
        .campaign(id, |campaign| campaign.part(&per, now()).map_or(0, |part| campaign.waiting_for(part)))?;
    let work = Work { subject: subject(&per), people: Some(people), ..work(action, Some(id)) };
    Ok(prepare_with_preview(write, work, brake(per.clone()), per))
}

/// `POST /v1/campaigns/{id}/reduce`
pub(crate) async fn reduce(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let Reduce { units, per } = write.body()?;
    check_units(units)?;
    let per = keys_of(&per)?;
    write.require_key()?;

    let stock = write.campaign(id, Campaign::stock)?;
    let changes = vec![difference("stock", stock, stock.saturating_sub(units))];
    // Only free units go, so nobody loses a coupon or a place.
    let work = Work {
        subject: subject(&per),
        count: Some(units),
        people: Some(0),
        changes,
        ..work("reduce", Some(id))
    };
    Ok(prepare_with_preview(&write, work, Brake::Reduce { units, per: per.clone() }, per))
}

pub(crate) fn prepare_with_preview(write: &Arc<Write>, work: Work, brake: Brake, per: Keys) -> PreparedWrite {
    let command = command_of(write, &brake);
    prepare(write, work, brake).with_preview(write, command, per)
}

fn command_of(write: &Write, brake: &Brake) -> Command<'static> {
    write.keyed(&write.variable, |key| Command::Brake { brake: brake.clone(), key })
}

fn prepare(write: &Arc<Write>, work: Work, brake: Brake) -> PreparedWrite {
    let command = command_of(write, &brake);
    let asking = write.clone();
    PreparedWrite::of_commands(write, work, vec![command], move |refusal| {
        // The verdict has no details, so the campaign is asked for them.
        let checked = asking.campaign(&asking.variable, |campaign| campaign.check_brake(&brake, now()));
        match (refusal, checked) {
            (
                Verdict::Conflict | Verdict::InvalidWish | Verdict::Closed | Verdict::Recalled,
                Ok(Err(futility)),
            ) => explain(futility),
            (Verdict::Conflict | Verdict::InvalidWish, _) => {
                no_effect("the campaign has changed meanwhile. Look at it, and ask again")
            }
            _ => Problem::verdict(refusal),
        }
    })
}

/// Explains why an emergency control would have no effect.
pub(crate) fn explain(futility: Futility) -> Problem {
    match futility {
        Futility::Ended => {
            Problem::verdict(Verdict::Closed).detail("the campaign or this part of it has ended for good")
        }
        Futility::Recalled => {
            no_effect("the coupons of this campaign are recalled already. Create a new campaign")
        }
        Futility::DrawPending => Problem::verdict(Verdict::DrawPending),
        Futility::Keys(why) => wrong_keys(&why),
        Futility::StillPaused => no_effect("the whole round or the whole value is paused. Resume that"),
        Futility::DrawHasBegun => {
            no_effect("people have entered the draw of this round. Pause the campaign instead")
        }
        Futility::TooManyParts => no_effect(format!(
            "a campaign can have {} stopped parts. Resume some, or close the campaign",
            limits::STOPPED_PARTS
        )),
        Futility::NotBegun => {
            no_effect("the campaign has not opened. Change its stock or its limits instead")
        }
        Futility::Taken(units) => {
            no_effect(format!("the quantity must stay at least {units}. Only free units can be taken out"))
                .field("quantity")
        }
        Futility::StockLimit => Problem::verdict(Verdict::StockLimit),
        Futility::OnlyLeft(0) => {
            no_effect("no free unit can be taken out. To stop claims, close the campaign or the part")
                .field("units")
        }
        Futility::OnlyLeft(units) => {
            no_effect(format!("at most {units} free units can be taken out")).field("units")
        }
    }
}
