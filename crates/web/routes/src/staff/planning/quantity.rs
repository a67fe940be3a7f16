//! Gives one row of a campaign's table its own quantity, or lets it follow its limit again.

use std::sync::Arc;

use dibs_api::quantities::NewQuantity;
use dibs_calendar::Moment;
use dibs_decide::{Campaign, Futility};
use dibs_flow::{Work, now};
use dibs_model::{Brake, Command, Keys, Timestamp, Verdict, When, Zone, allotment::Part, limits::STOCK};

use crate::{
    quantities::row,
    staff::running::{
        brakes,
        campaigns::{check_codes_for, keys_of, no_effect, subject, wrong_keys},
    },
    wire::problem::Problem,
    write::{PreparedWrite, Write, difference, work},
};

/// The row that a request names.
struct Row {
    values: Keys,
    when: Option<When>,
    zone: Option<Zone>,
}

/// What a request does to its row.
struct Effect {
    before: u64,
    after: u64,
    /// By how much the stock rises.
    added_units: u64,
}

/// `POST /v1/campaigns/{id}/quantity`
pub(crate) async fn set(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let NewQuantity { quantity, follow_limit, per, date, accept } = write.body()?;
    let per = keys_of(&per)?;
    if quantity.is_some() == follow_limit {
        return Err(Problem::invalid("send either quantity, or \"follow_limit\": true").field("quantity"));
    }
    let least = u64::from(per.is_empty() && date.is_none());
    if quantity.is_some_and(|quantity| !(least..=STOCK).contains(&quantity)) {
        return Err(Problem::invalid(format!("quantity must be {least} to {STOCK}")).field("quantity"));
    }

    let zone = write.campaign(id, |campaign| dibs_definition::zone_of_rounds(campaign.spec()))?;
    let row = Row::parse(&per, date.as_deref(), zone)?;
    let brake = row.brake(quantity);

    let named = per.iter().chain(date.as_deref().map(|date| ("date", date))).collect();
    let mut work = Work { subject: subject(&named), ..work("set_quantity", Some(id)) };
    // The round of a retry may have ended since.
    let command = write.keyed(id, |key| Command::Brake { brake: brake.clone(), key });
    if write.campaign(id, |campaign| campaign.is_retry(&command).is_none())? {
        let Effect { before, after, added_units } = write.campaign(id, |campaign| match quantity {
            Some(quantity) => row.check(campaign, quantity),
            None => row.check_following(campaign),
        })??;
        work.changes.extend((before != after).then(|| difference("quantity", before, after)));
        if added_units > 0 {
            work.accepted_hazards = check_codes_for(&write, added_units, &accept)?;
        }
    }
    Ok(brakes::prepare_with_preview(&write, work, brake, row.values))
}

impl Row {
    fn parse(per: &Keys, date: Option<&str>, zone: Option<Zone>) -> Result<Row, Problem> {
        let invalid_date = |why: &str| Problem::invalid(format!("date: {why}")).field("date");
        let when =
            match (per.get("round"), date) {
                (None, None) => None,
                (Some(round), None) => {
                    Some(When::Number(round.parse().map_err(|_| wrong_keys("round must be a number"))?))
                }
                (Some(_), Some(_)) => return Err(invalid_date("name either a date or a round")),
                (None, Some(_)) if zone.is_none() => {
                    return Err(invalid_date(
                        "only daily rounds have a zone and dates. Name the round's number in per",
                    ));
                }
                (None, Some(date)) => Some(Moment::parse(date).map(Moment::when).ok_or_else(|| {
                    invalid_date("expected 2027-05-05, or 2027-05-05T14:00 without an offset")
                })?),
            };
        Ok(Row { values: per.iter().filter(|(name, _)| *name != "round").collect(), when, zone })
    }

    /// Without a quantity, the row follows its limit.
    fn brake(&self, quantity: Option<u64>) -> Brake {
        let per = self.values.clone();
        let zone = self.zone.clone();
        match quantity {
            Some(quantity) => Brake::SetQuantity { quantity, per, when: self.when, zone },
            None => Brake::FollowLimit { per, when: self.when, zone },
        }
    }

    /// Rejects a quantity that the log would, or that nobody could win.
    fn check(&self, campaign: &Campaign, quantity: u64) -> Result<Effect, Problem> {
        let now = now();
        let rounds = campaign.rounds_to_set(self.when, self.zone.as_ref(), now).map_err(brakes::explain)?;
        let effect = campaign.check_quantity(quantity, &self.values, &rounds).map_err(|futility| {
            match (futility, self.longer_period(campaign)) {
                (Futility::Keys(_), Some(key)) => wrong_keys(&format!(
                    "the limit counts per {key}, so a round has no quantity of its own. Write the date into the \
                     max of that limit, with set_limits (--set-limit)"
                )),
                (other, _) => brakes::explain(other),
            }
        })?;

        let forecast = campaign.forecast(now);
        let mut before = quantity;
        for round in rounds {
            let part = self.open_part(campaign, round, now)?;
            let own = row::own_number(campaign, part).or_else(|| forecast.quantity(part)).unwrap_or(quantity);
            if let Some(sum) = forecast.sum_of_rows(part).filter(|sum| quantity > *sum) {
                return Err(no_effect(format!("its rows add up to only {sum} units. Raise them first"))
                    .field("quantity"));
            }
            if own != quantity {
                before = own;
            }
        }
        Ok(Effect { before, after: quantity, added_units: effect.stock.saturating_sub(campaign.stock()) })
    }

    /// The period of a limit that has this row's keys, if the row has a date and that period several rounds.
    fn longer_period<'c>(&self, campaign: &'c Campaign) -> Option<&'c str> {
        self.when.and_then(When::local_times)?;
        let allotment = &campaign.spec().allotment;
        let mut limits =
            allotment.limits().iter().filter(|limit| !limit.is_personal() && !limit.is_per_round());
        let limit = limits.find(|limit| limit.period(1) > 0 && limit.axes().count() == self.values.len())?;
        allotment.period_key(limit)
    }

    /// Rejects a return to the limit that the log would. The effect adds up the rows that change.
    fn check_following(&self, campaign: &Campaign) -> Result<Effect, Problem> {
        let now = now();
        let rounds = campaign.rounds_to_set(self.when, self.zone.as_ref(), now).map_err(brakes::explain)?;
        let effect = campaign.check_following(&self.values, &rounds).map_err(|futility| match futility {
            Futility::Taken(units) => no_effect(format!(
                "{units} units are taken, which is more than the limit gives. Raise the limit first"
            ))
            .field("follow_limit"),
            other => brakes::explain(other),
        })?;
        for round in rounds {
            self.open_part(campaign, round, now)?;
        }

        let counters = effect.counters.iter().copied();
        Ok(Effect {
            before: counters.clone().map(|counter| campaign.max_of(counter)).sum(),
            after: counters
                .map(|counter| campaign.quantities().without_own_of(campaign.spec(), counter))
                .sum(),
            added_units: effect.stock.saturating_sub(campaign.stock()),
        })
    }

    /// The row in one round, unless its claims have ended.
    fn open_part(&self, campaign: &Campaign, round: u32, now: Timestamp) -> Result<Part, Problem> {
        let part = Part { round, value: self.value_in(campaign)? };
        if row::is_settled(campaign, part, now) {
            return Err(Problem::verdict(Verdict::Closed).detail("the campaign or this part of it has ended"));
        }
        Ok(part)
    }

    /// Its value as a [`Part`] has it. Unlike a part that is stopped, it can be the value of a fact.
    fn value_in(&self, campaign: &Campaign) -> Result<Option<(u8, u32)>, Problem> {
        if self.values.len() > 1 {
            return Err(wrong_keys("name the value of only one choice"));
        }
        let mut axes = (0..).zip(campaign.spec().allotment.axes());
        Ok(axes.find_map(|(index, axis)| Some((index, axis.part(self.values.get(axis.name())).ok()?))))
    }
}
