//! Rewrites new values so that they keep what a campaign has stored, and the rounds that have begun. A value
//! that cannot be rewritten stays as it is, and the log rejects it.

use std::ops::Range;

use dibs_calendar::{RoundsSetting, daily_schedule};
use dibs_model::{
    CampaignSpec, Rule, Setting, Timestamp, Zone,
    campaign::{SettingValues, Value},
};
use serde_json::Value as Json;

use crate::{Context, Invalid, Obstacle, Stored, merge::key_of_limit, values::as_written};

/// A zone is stored with its offsets, which an update of the time zone database can alter. The same name
/// keeps the stored offsets.
pub(crate) fn keep_zone(values: &mut SettingValues, stored: &Stored) {
    if let Some(zone) = &stored.spec.valid_zone
        && text(&values[&Setting::ValidZone]).map(Zone::name_in) == Some(zone.name())
    {
        values.insert(Setting::ValidZone, Value::text(zone.text()));
    }
}

/// Puts the rounds that have begun before the new ones.
pub(crate) fn keep_rounds(rounds: Value, stored: &Stored, now: Timestamp) -> Value {
    let before = stored.spec.values();
    let new = text(&rounds).and_then(RoundsSetting::from_log);
    let Some((new, old)) = new.zip(RoundsSetting::find(&before)) else { return rounds };

    match changed_rounds(new, &old, &stored.spec, begun_rounds(stored), now) {
        Some(changed) => changed.to_log(),
        None => before[&Setting::Rounds].clone(),
    }
}

/// Rejects a holiday for the day of the open round. That round stays, so people would win on the holiday.
pub(crate) fn check_new_holidays(
    spec: &CampaignSpec,
    stored: &Stored,
    context: Context<'_>,
) -> Result<(), Invalid> {
    let Some(round) = stored.open_round else { return Ok(()) };
    let start = stored.spec.round_start(round);
    let holiday_in = |spec| daily_schedule(spec)?.holiday_at(start.0);

    let stays = spec.round_start(spec.round_at(context.now).max(1)) == start;
    match holiday_in(spec) {
        Some(date) if stays && holiday_in(&stored.spec).is_none() => {
            let close = format!("dibs campaign close-part {} --per round={round}", context.id);
            let why =
                format!("{date} cannot become a holiday while its round is open. End that first: `{close}`");
            Err(Invalid { obstacle: Some(Obstacle::OpenRound), ..Invalid::within(Setting::Rounds, why) })
        }
        _ => Ok(()),
    }
}

/// Lets new limits apply from the next round on.
pub(crate) fn keep_limits(values: &mut SettingValues, stored: &Stored) {
    let before = stored.spec.values();
    if stored.committed_rounds.is_none() || values[&Setting::Limits] == before[&Setting::Limits] {
        return;
    }

    let [new, old] = [&*values, &before].map(|values| as_written(Setting::Limits, &values[&Setting::Limits]));
    if let (Json::Array(new), Json::Array(old)) = (new, old) {
        values.insert(Setting::Limits, Value::json(&in_stored_order(new, &old).into()));
    }

    let begun = begun_rounds(stored);
    if begun > 0
        && let Ok(changed) = CampaignSpec::from_values(stored.spec.rules, values.clone())
        && let Some(limits) = changed.allotment.limits_from_next_round(&stored.spec.allotment, begun)
    {
        values.insert(Setting::Limits, Value::json(&limits));
    }
}

/// The log compares limits by their place, and by the order of their keys.
fn in_stored_order(mut limits: Vec<Json>, stored: &[Json]) -> Vec<Json> {
    let mut ordered = Vec::new();
    for old in stored {
        if let Some(index) = limits.iter().position(|new| key_of_limit(new) == key_of_limit(old)) {
            let mut limit = limits.remove(index);
            limit["per"] = old["per"].clone();
            ordered.push(limit);
        }
    }
    ordered.extend(limits);
    ordered
}

/// The number of rounds that must stay as they are.
fn begun_rounds(stored: &Stored) -> u32 {
    if stored.spec.has(Rule::Corrections) { stored.committed_rounds.unwrap_or(0) } else { 0 }
}

fn text(value: &Value) -> Option<&str> {
    if let Value::Text(text) = value { Some(text) } else { None }
}

/// The rounds to store. `None` if the stored ones stay.
fn changed_rounds(
    mut new: RoundsSetting,
    old: &RoundsSetting,
    stored: &CampaignSpec,
    begun: u32,
    now: Timestamp,
) -> Option<RoundsSetting> {
    if new.midnight_zone.as_deref().map(Zone::name_in) == old.midnight_zone.as_deref().map(Zone::name_in) {
        new.midnight_zone.clone_from(&old.midnight_zone);
    }
    // A new day off must be stored, even if none of the present days is one.
    let has_new_schedule = new.daily.as_ref().zip(old.daily.as_ref()).is_some_and(|(new, old)| new != old);
    if new.is_equivalent(old) && !has_new_schedule {
        return None;
    }

    // If the stored list has no schedule, a request that gives the same times leaves it unchanged.
    let changed = after_begun(new, old, stored, begun, now);
    (old.daily.is_some() || !changed.is_equivalent(old)).then_some(changed)
}

/// Joins two schedules: the stored start times of the rounds that have begun, and then the times in `new`
/// that are still to come. `begun` is the number of rounds that must stay. Returns `new` unchanged if it
/// needs no joining, or cannot be joined.
fn after_begun(
    mut new: RoundsSetting,
    old: &RoundsSetting,
    stored: &CampaignSpec,
    begun: u32,
    now: Timestamp,
) -> RoundsSetting {
    if begun == 0 {
        return new;
    }
    let given = new.starts.clone().unwrap_or_default();
    let past = Vec::from_iter((1..=stored.round_at(now)).map(|round| stored.round_start(round).0));

    // If the latest round has no participants, or the campaign has ended, the new list may open a round at
    // once. It is then taken as it is, provided that it begins with the rounds that must stay.
    let can_begin_late = stored.has(Rule::Replanning) && stored.draw_seconds == 0;
    let has_ended = now >= stored.ends_at();
    let is_latest_round_empty = (begun as usize) < past.len();
    let is_idle = is_latest_round_empty || has_ended;
    let committed = &past[..past.len().min(begun as usize)];
    if can_begin_late && is_idle && given.starts_with(committed) {
        return new;
    }

    let Some(replaced) = count_replaced(&new, &given, &past, stored, now) else { return new };

    // New times count from now on. For an ended campaign, they count from its end. Otherwise, extending it
    // would reopen the last round before that end.
    let cutoff = if can_begin_late && has_ended { stored.ends_at().0 - 1 } else { now.0 };

    // A day off that is taken back has had no round, so it gets all its times.
    let today = local_day(&new, now.0);
    let day_off = today.as_ref().filter(|today| !has_ended && was_day_off(old, today));
    let cutoff = day_off.map_or(cutoff, |today| cutoff.min(today.start - 1));

    let mut times = past;
    times.extend(given.iter().skip(replaced).filter(|at| **at > cutoff));
    if let Some(today) = today {
        keep_today(&mut times, &given, stored, &today);
    }

    if times != given {
        new.move_starts(times);
    }
    new
}

/// Returns how many of the requested start times (`given`) to skip, because the rounds that have begun
/// (`past`) take their place. Returns `None` if the lists cannot be joined.
fn count_replaced(
    new: &RoundsSetting,
    given: &[i64],
    past: &[i64],
    stored: &CampaignSpec,
    now: Timestamp,
) -> Option<usize> {
    let latest = *past.last()?;
    if given.is_empty() {
        return None;
    }

    // Rounds that are not daily can be joined only if the request names no new time in the past.
    let Some(day) = local_day(new, latest) else {
        let rewrites_past = given.iter().any(|at| *at <= now.0 && past.binary_search(at).is_err());
        return if rewrites_past { None } else { Some(0) };
    };

    // For daily rounds, skip the days before the latest round. On its day, skip one requested time for each
    // round that has begun: a day that has had its round at 10:00 gets no other one at 11:00. Nothing of that
    // day is skipped if all its requested times were scheduled already.
    let Range { start, end } = positions_in(given, &day);
    let is_scheduled = |at: &i64| stored.round_start(stored.round_at(Timestamp(*at)).max(1)).0 == *at;
    if given[start..end].iter().all(is_scheduled) {
        Some(start)
    } else {
        Some(end.min(start + positions_in(past, &day).len()))
    }
}

/// Whether neither the stored schedule nor the stored list has a round on a day.
fn was_day_off(old: &RoundsSetting, day: &Range<i64>) -> bool {
    let scheduled = old.daily.as_ref().and_then(|schedule| schedule.times().ok());
    scheduled.zip(old.starts.as_ref()).is_some_and(|(scheduled, listed)| {
        positions_in(&scheduled.starts, day).is_empty() && positions_in(listed, day).is_empty()
    })
}

/// Restores the stored times of today, if it would lose a round because its new time has passed.
fn keep_today(times: &mut Vec<i64>, given: &[i64], stored: &CampaignSpec, today: &Range<i64>) {
    let [before, last] = [today.start, today.end].map(|time| stored.round_at(Timestamp(time - 1)));
    let planned = Vec::from_iter((before + 1..=last).map(|round| stored.round_start(round).0));
    let kept = positions_in(times, today);
    if kept.len() < planned.len().min(positions_in(given, today).len()) {
        times.splice(kept, planned);
    }
}

/// The positions of a day's times in a sorted list.
fn positions_in(times: &[i64], day: &Range<i64>) -> Range<usize> {
    times.partition_point(|at| *at < day.start)..times.partition_point(|at| *at < day.end)
}

/// The local day of a time, in ms. `None` unless the rounds are daily.
fn local_day(rounds: &RoundsSetting, at: i64) -> Option<Range<i64>> {
    rounds.daily.as_ref()?.day_of(at)
}
