//! Pauses, resumes and closes a campaign, at once or with a scheduled reopening.

use std::sync::Arc;

use dibs_api::{
    Time,
    campaigns::{Pause, Resume},
};
use dibs_decide::Campaign;
use dibs_flow::now;
use dibs_model::{Command, Timestamp, Verdict};
use dibs_takeover::ranks_of_lost_grants;
use serde_json::json;

use super::{
    campaigns::no_effect,
    codes::balance::check_codes,
    take_over::{check_ledger_is_compared, wins_may_be_missing},
};
use crate::{
    wire::problem::Problem,
    write::{PreparedWrite, Write, difference, work},
};

/// A flag of a campaign, with its name in the journal.
struct Flag {
    name: &'static str,
    read: fn(&Campaign) -> bool,
}

const PAUSED: Flag = Flag { name: "paused", read: is_paused };
const CLOSED: Flag = Flag { name: "closed", read: Campaign::is_closed };

/// `POST /v1/campaigns/{id}/pause`
pub(crate) async fn pause(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let Pause { until } = write.optional_body()?;

    // A pause with an end is a scheduled reopening.
    let command = match until {
        None => write.keyed(id, |key| Command::Pause { key }),
        Some(Time(at)) => {
            write.campaign(id, |campaign| match campaign.awaits_settlement() {
                true => Err(wins_may_be_missing(id, campaign.uncertain_units())),
                false => check_reopening(campaign, "until", at),
            })??;
            write.keyed(id, |key| Command::Resume { key, at: Some(at) })
        }
    };
    switch(&write, "pause", PAUSED, true, vec![command])
}

/// `POST /v1/campaigns/{id}/close`
pub(crate) async fn close(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let command = write.keyed(&write.variable, |key| Command::Close { key });
    switch(&write, "close", CLOSED, true, vec![command])
}

/// `POST /v1/campaigns/{id}/resume`: reopens a paused campaign, at once or at the time `at`.
pub(crate) async fn resume(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let Resume { at, missing_wins } = write.optional_body()?;
    let at = at.map(|Time(at)| at.max(Timestamp(0)));

    // A time that has passed means "at once", because a scheduler may send the time that has just come.
    let future_reopening = at.filter(|at| now() < *at);
    if let Some(at) = future_reopening {
        write.campaign(id, |campaign| check_reopening(campaign, "at", at))??;
        if !write.campaign(id, is_paused)? {
            return Err(no_effect(
                "the campaign is not paused. To stop claims until then, pause it with `until`",
            )
            .field("at"));
        }
    }

    // After a restore, a campaign reopens only when staff have said how many wins are missing.
    let uncertain_units = write.campaign(id, |campaign| {
        (campaign.awaits_settlement() && !campaign.is_closed()).then(|| campaign.uncertain_units())
    })?;
    let awaits_settlement = uncertain_units.is_some();
    let mut commands = match (missing_wins, uncertain_units) {
        (Some(units), _) => settlement(&write, units.as_u64(), awaits_settlement).await?,
        (None, Some(units)) => return Err(wins_may_be_missing(id, units)),
        (None, None) => Vec::new(),
    };

    commands.push(write.keyed(id, |key| Command::Resume { key, at }));
    let stays_paused = future_reopening.is_some();
    switch(&write, "resume", PAUSED, stays_paused, commands)
}

/// The commands that keep the units of missing wins unsold. `units` is `None` if it is no whole number.
async fn settlement(
    write: &Write,
    units: Option<u64>,
    is_awaited: bool,
) -> Result<Vec<Command<'static>>, Problem> {
    let id = &write.variable;
    let partition = write.app.flow.partition(id);
    let units = units.ok_or_else(|| Problem::invalid("missing_wins must be a whole number, 0 or more"))?;
    if partition.state().timeline() == 0 {
        return Err(Problem::invalid("this log was never restored, so no win is missing: omit missing_wins"));
    }

    let lost_ranks = ranks_of_lost_grants(&partition.state(), id);
    if is_awaited || lost_ranks.is_some() {
        let uncertain = write.campaign(id, Campaign::uncertain_units)?;
        check_ledger_is_compared(&write.app, id, uncertain).await?;
    }

    // The first settlement adds to the withheld units, and a later one replaces their number.
    let released = if is_awaited { 0 } else { write.campaign(id, Campaign::withheld)? };
    check_codes(&write.app, id, None, |balance| {
        balance.awaits_settlement = false;
        balance.free = (balance.free + released).saturating_sub(units);
    })?;

    let mut commands = Vec::from_iter(lost_ranks.map(Command::SetAside));
    commands.push(Command::Settle { units, covers_limits: true });
    Ok(commands)
}

fn is_paused(campaign: &Campaign) -> bool {
    campaign.is_paused() || campaign.reopens_at().is_some_and(|at| now() < at)
}

/// Prepares a write that sends `commands`, which set a flag of the campaign, such as "paused", to `value`.
/// Describes their effect for the dry run and the journal.
fn switch(
    write: &Arc<Write>,
    action: &str,
    flag: Flag,
    value: bool,
    commands: Vec<Command<'static>>,
) -> Result<PreparedWrite, Problem> {
    let id = &write.variable;
    let mut work = work(action, Some(id));
    if write.campaign(id, flag.read)? != value {
        work.changes.push(difference(flag.name, !value, value));
    }

    let old_reopening = write.campaign(id, Campaign::reopens_at)?;
    let new_reopening = match commands.last() {
        Some(Command::Resume { at, .. }) => at.filter(|at| now() < *at),
        _ => None,
    };
    if old_reopening != new_reopening {
        work.changes.push(difference(
            "reopens_at",
            json!(old_reopening.map(Time)),
            json!(new_reopening.map(Time)),
        ));
    }

    // After a restore, the journal also gets the number of wins that staff have declared missing.
    work.count = commands.iter().find_map(|command| match command {
        Command::Settle { units, .. } => Some(*units),
        _ => None,
    });
    Ok(PreparedWrite::of_commands(write, work, commands, Problem::verdict))
}

fn check_reopening(campaign: &Campaign, field: &str, at: Timestamp) -> Result<(), Problem> {
    let invalid = |why: &str| Err(Problem::invalid(format!("{field}: {why}")).field(field));
    match campaign.open_from(at) {
        _ if campaign.is_closed() => Err(Problem::verdict(Verdict::Closed)),
        _ if at <= now() => invalid("this time has passed"),
        None => invalid("the campaign has ended by then. First extend closes_at, its rounds or valid_until"),
        Some(_) => Ok(()),
    }
}
