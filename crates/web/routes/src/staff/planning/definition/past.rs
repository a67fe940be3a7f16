//! Writes new values so that they keep what a campaign has stored, and the rounds that have begun.

use std::ops::Range;

use dibs_api::rounds::RoundsSetting;
use dibs_decide::Campaign;
use dibs_model::{
    CampaignSpec, Rule, Setting, SpecChange, Timestamp, Zone,
    campaign::{SettingValues, Value},
};

/// A campaign before a change.
pub(crate) struct Stored {
    pub(crate) spec: CampaignSpec,
    /// The number of rounds that must stay. `None` while the campaign can change freely.
    pub(crate) committed_rounds: Option<u32>,
}

impl Stored {
    pub(crate) fn new(campaign: &Campaign, now: Timestamp) -> Stored {
        let committed_rounds = campaign.is_committed(now).then(|| campaign.committed_rounds(now));
        Stored { spec: campaign.spec().clone(), committed_rounds }
    }

    /// A campaign that has wins in every round that has begun.
    #[cfg(test)]
    pub(crate) fn with_wins(spec: &CampaignSpec, now: Timestamp) -> Stored {
        Stored { spec: spec.clone(), committed_rounds: spec.has_begun(now).then(|| spec.round_at(now)) }
    }
}

/// Rewrites the requested `values` so that they leave the campaign's past unchanged: its stored time zone,
/// and the times and limits of the rounds that have begun.
///
/// `values` has all settings of a definition, or only those of a change. A value that cannot be rewritten
/// stays as it is, and the log rejects it.
pub(crate) fn keep(values: &mut SettingValues, stored: &Stored, now: Timestamp) {
    let Stored { spec: stored, committed_rounds } = stored;
    let before = stored.values();

    // A zone is stored with its offsets, which an update of the time zone database can alter. If the name is
    // the same, use the stored value, so that an unchanged definition does not count as a change.
    if text(values, Setting::ValidZone).map(Zone::name_in)
        == text(&before, Setting::ValidZone).map(Zone::name_in)
    {
        values.insert(Setting::ValidZone, before[&Setting::ValidZone].clone());
    }

    // The number of rounds that must stay as they are.
    let begun = if stored.has(Rule::Corrections) { committed_rounds.unwrap_or(0) } else { 0 };
    if let (Some(new), Some(old)) = (RoundsSetting::find(values), RoundsSetting::find(&before)) {
        let rounds = match changed_rounds(new, &old, stored, begun, now) {
            Some(changed) => changed.to_log(),
            None => before[&Setting::Rounds].clone(),
        };
        values.insert(Setting::Rounds, rounds);
    }

    // New limits apply only from the next round on.
    if begun > 0 && values.get(&Setting::Limits).is_some_and(|limits| *limits != before[&Setting::Limits]) {
        let changed = SpecChange::new(values.clone()).apply_unchecked(stored);
        let limits = changed
            .ok()
            .and_then(|changed| changed.allotment.limits_from_next_round(&stored.allotment, begun));
        values.extend(limits.map(|limits| (Setting::Limits, Value::json(&limits))));
    }
}

fn text(values: &SettingValues, setting: Setting) -> Option<&str> {
    if let Value::Text(text) = values.get(&setting)? { Some(text) } else { None }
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
    // A weekday that is taken out must be stored, even if none of the present days is one.
    let has_new_schedule = new.daily.as_ref().zip(old.daily.as_ref()).is_some_and(|(new, old)| new != old);
    if new.is_equivalent(old) && !has_new_schedule {
        return None;
    }

    // If the stored list has no schedule, a request that gives the same times leaves it unchanged.
    let changed = after_begun(new, stored, begun, now);
    (old.daily.is_some() || !changed.is_equivalent(old)).then_some(changed)
}

/// Joins two schedules: the stored start times of the rounds that have begun, and then the times in `new`
/// that are still to come. `begun` is the number of rounds that must stay. Returns `new` unchanged if it
/// needs no joining, or cannot be joined.
fn after_begun(mut new: RoundsSetting, stored: &CampaignSpec, begun: u32, now: Timestamp) -> RoundsSetting {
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

    let mut times = past;
    times.extend(given.iter().skip(replaced).filter(|at| **at > cutoff));
    if let Some(today) = local_day(&new, now.0) {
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
