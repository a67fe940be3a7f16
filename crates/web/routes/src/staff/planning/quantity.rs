//! Gives one row of a campaign's table a new quantity, before and after the opening.

use std::sync::Arc;

use dibs_api::quantities::NewQuantity;
use dibs_decide::{Campaign, Futility};
use dibs_flow::{Work, now};
use dibs_model::{
    Brake, Command, Keys, Setting, SpecChange, Timestamp, Verdict, allotment::Part, campaign::Value,
    limits::STOCK,
};

use super::edits::prepare_change;
use crate::{
    quantities::{
        row,
        setting::{Step, can_set, choose_step},
    },
    staff::running::{
        brakes,
        campaigns::{check_codes_for, keys_of, no_effect, subject, wrong_keys},
    },
    wire::problem::Problem,
    write::{PreparedWrite, Write, difference, work},
};

/// What the request means for the campaign at one revision.
struct Reading {
    revision: u64,
    quantity: u64,
    step: Step,
}

/// `POST /v1/campaigns/{id}/quantity`
pub(crate) async fn set(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let NewQuantity { quantity: to, per, accept } = write.body()?;
    let per = keys_of(&per)?;
    let least = u64::from(per.is_empty());
    if !(least..=STOCK).contains(&to) {
        return Err(Problem::invalid(format!("quantity must be {least} to {STOCK}")).field("quantity"));
    }

    let Reading { revision, quantity: from, step } =
        write.campaign(id, |campaign| read(campaign, &per, to))??;
    let mut work = Work { subject: subject(&per), ..work("set_quantity", Some(id)) };
    write.check_idle(revision)?;
    if from == to {
        return Ok(PreparedWrite::idle(work, write.show_campaign(id)?));
    }
    work.changes.push(difference("quantity", from, to));

    let units = from.abs_diff(to);
    let brake = |brake: Brake| write.keyed(id, |key| Command::Brake { brake: brake.clone(), key });
    let command = match step {
        Step::SetStock => {
            let change = SpecChange::new([(Setting::Stock, Value::Number(to))]);
            return prepare_change(write.clone(), change).await;
        }
        Step::Restock => {
            work.accepted_hazards = check_codes_for(&write, units, &accept)?;
            write.keyed(id, |key| Command::Restock { units, key, per: per.clone() })
        }
        Step::Reduce => brake(Brake::Reduce { units, per: per.clone() }),
        Step::Resize(reach) => {
            brake(Brake::Resize { difference: to as i64 - from as i64, per: per.clone(), reach })
        }
    };

    let step = |is_dry_run| {
        let (write, command) = (write.clone(), command.clone());
        async move {
            let id = &write.variable;
            // The difference is right only for the revision that it was computed from.
            let refusal = if is_dry_run {
                write.predict(id, &command)?
            } else {
                Some(write.append_at(id, &command, Some(revision)).await?)
                    .filter(|verdict| !verdict.is_accepted())
            };
            match refusal {
                Some(refusal) => Err(explain(&write, &command, refusal, from)),
                None => write.show_campaign(id),
            }
        }
    };
    Ok(PreparedWrite::new(work, step(true), step(false)).with_preview(&write, command.clone(), per, None))
}

fn read(campaign: &Campaign, per: &Keys, to: u64) -> Result<Reading, Problem> {
    let now = now();
    let part = find_part(campaign, per, now)?;
    if row::is_settled(campaign, part, now) {
        return Err(Problem::verdict(Verdict::Closed).detail("the campaign or this part of it has ended"));
    }

    let forecast = campaign.forecast(now);
    let quantity = forecast.quantity(part).filter(|_| can_set(campaign, &forecast, part, now));
    let Some(quantity) = quantity else {
        let why =
            "this quantity is no number of its own. Name all keys of a limit in per, or change the limits";
        return Err(no_effect(why).field("per"));
    };

    if per.is_empty()
        && let Some(offered) = forecast.quantity_of_limits().filter(|offered| to > *offered)
    {
        return Err(
            no_effect(format!("the limits offer only {offered} units. Raise them first")).field("quantity")
        );
    }
    Ok(Reading {
        revision: campaign.revision(),
        quantity,
        step: choose_step(campaign, part, per, [quantity, to], now),
    })
}

/// The row that these keys name. Unlike a part that is stopped, it can be the value of a fact.
fn find_part(campaign: &Campaign, per: &Keys, now: Timestamp) -> Result<Part, Problem> {
    let allotment = &campaign.spec().allotment;
    let mut part = Part::default();
    for (name, value) in per.iter() {
        let axis = (0..).zip(allotment.axes()).find(|(_, axis)| axis.name() == name);
        match axis {
            Some(_) if part.value.is_some() => return Err(wrong_keys("name the value of only one choice")),
            Some((index, axis)) => {
                part.value = Some((index, axis.part(Some(value)).map_err(|why| wrong_keys(&why))?));
            }
            None => {
                part.round =
                    campaign.part(&Keys::from_iter([(name, value)]), now).map_err(brakes::explain)?.round
            }
        }
    }
    Ok(part)
}

/// The verdict has no details, so the campaign is asked for them.
fn explain(write: &Write, command: &Command<'_>, refusal: Verdict, quantity: u64) -> Problem {
    let Command::Brake { brake, .. } = command else { return Problem::verdict(refusal) };
    match write.campaign(&write.variable, |campaign| campaign.check_brake(brake, now())) {
        Ok(Err(Futility::OnlyLeft(free))) => {
            let least = quantity.saturating_sub(free);
            no_effect(format!("the quantity must stay at least {least}. Only free units can be taken out"))
                .field("quantity")
        }
        Ok(Err(futility)) => brakes::explain(futility),
        _ => Problem::verdict(refusal),
    }
}
