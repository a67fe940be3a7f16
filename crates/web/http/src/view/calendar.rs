//! When a campaign opens and ends, and on which days. The console and the event page only put this into
//! words.

use dibs_api::{Time, plan::CampaignCalendar};
use dibs_calendar::{DailySchedule, daily_schedule};
use dibs_model::{CampaignSpec, Timestamp, limits::ROUNDS};

const DAY_MS: i64 = 86_400_000;
/// Maximum number of openings of one day that a calendar lists.
const LISTED: u32 = 4;

/// Time of the first possible win. `None` for at once.
pub fn first_opening(spec: &CampaignSpec) -> Option<Timestamp> {
    Some(spec.round_start(spec.allotment.rounds().map_or(0, |_| 1)).max(spec.allotment.span().opens_at))
        .filter(|at| *at != Timestamp(0))
}

/// Whether regular rounds have neither a count nor a closing time.
pub fn has_endless_rounds(spec: &CampaignSpec) -> bool {
    spec.closes_at == Timestamp::NEVER && spec.round_count() == ROUNDS
}

/// The end of the claims by `closes_at`, the rounds and the last value.
pub fn planned_end(spec: &CampaignSpec) -> Timestamp {
    let end = if has_endless_rounds(spec) { Timestamp::NEVER } else { spec.ends_at() };
    end.min(spec.allotment.span().claims_end())
}

/// The last round that opens before the closing, and before the coupons expire. Otherwise the first.
fn last_round(spec: &CampaignSpec) -> u32 {
    (*spec.open_rounds().end()).max(1)
}

/// The [`planned_end`], unless rounds before it never open.
fn shown_end(spec: &CampaignSpec) -> Timestamp {
    let last = last_round(spec);
    if has_endless_rounds(spec) || last >= spec.round_at(planned_end(spec)) {
        return planned_end(spec);
    }
    spec.round_end(last).min(spec.validity.until)
}

/// The calendar of a definition.
pub fn of(spec: &CampaignSpec) -> CampaignCalendar {
    let opens_at = first_opening(spec).and_then(Time::if_ever);
    let closes_at = Time::if_ever(shown_end(spec));
    if spec.allotment.rounds().is_none() {
        return CampaignCalendar { opens_at, closes_at, ..CampaignCalendar::default() };
    }

    // The regular rounds of a draft count from its publication, so they have no dates yet.
    if spec.round_start(1) == Timestamp(0) {
        return CampaignCalendar {
            opens_at,
            closes_at: Time::if_ever(spec.closes_at),
            round_count: Some(spec.round_count()).filter(|count| *count < ROUNDS),
            rounds_per_day: count_repeated_rounds(spec),
            ..CampaignCalendar::default()
        };
    }

    let round_count = (!has_endless_rounds(spec)).then(|| last_round(spec));
    let calendar = CampaignCalendar { opens_at, closes_at, round_count, ..CampaignCalendar::default() };
    match daily_schedule(spec) {
        Some(schedule) if schedule.days > 1 => with_schedule(calendar, spec, schedule),
        _ => with_repeated_rounds(calendar, spec),
    }
}

/// Adds the days of a daily schedule. Rounds that have begun can have had other hours.
fn with_schedule(
    calendar: CampaignCalendar,
    spec: &CampaignSpec,
    schedule: DailySchedule,
) -> CampaignCalendar {
    let Ok(zone) = dibs_calendar::zone(&schedule.zone) else { return calendar };
    let day_of = |at: Timestamp| {
        let from = zone.to_datetime(jiff::Timestamp::from_millisecond(at.0).ok()?).date().to_string();
        DailySchedule { from, days: 1, weekdays: None, except: None, ..schedule.clone() }.times().ok()
    };
    let last = spec.round_start(last_round(spec));
    let (Some(first_day), Some(last_day)) = (day_of(spec.round_start(1)), day_of(last)) else {
        return calendar;
    };

    let rounds_per_day = schedule.daily.len() as u32;
    let openings = first_day.starts.iter().copied().map(Time::from_ms);
    let holidays = schedule.split_holidays().0;
    CampaignCalendar {
        rounds_per_day: Some(rounds_per_day),
        daily: (rounds_per_day <= LISTED).then(|| openings.collect()),
        last_opening: Some(Time(last)),
        outlasts_last_day: (calendar.closes_at > Some(Time(last_day.end))).then_some(true),
        holidays: (!holidays.is_empty()).then(|| holidays.iter().map(ToString::to_string).collect()),
        weekdays: schedule.weekdays,
        zone: Some(schedule.zone),
        ..calendar
    }
}

/// Adds the days of regular or listed rounds, if they repeat every 24 hours.
fn with_repeated_rounds(calendar: CampaignCalendar, spec: &CampaignSpec) -> CampaignCalendar {
    let Some(rounds_per_day) = count_repeated_rounds(spec) else { return calendar };

    let openings = (1..=rounds_per_day).filter_map(|round| Time::if_ever(spec.round_start(round)));
    let last = calendar.round_count.and_then(|count| Time::if_ever(spec.round_start(count)));
    let day_after = last.map(|Time(last)| Time(Timestamp(last.0 + DAY_MS)));
    CampaignCalendar {
        rounds_per_day: Some(rounds_per_day),
        daily: (rounds_per_day <= LISTED).then(|| openings.collect()),
        last_opening: last,
        outlasts_last_day: (day_after.is_some() && calendar.closes_at > day_after).then_some(true),
        ..calendar
    }
}

/// The number of rounds that repeat every 24 hours. Regular rounds count only if that is their interval.
fn count_repeated_rounds(spec: &CampaignSpec) -> Option<u32> {
    let is_list = spec.allotment.rounds()?.first_listed().is_some();
    let distance = |from, to| spec.round_start(to).0.saturating_sub(spec.round_start(from).0);
    if !is_list {
        return (distance(1, 2) == DAY_MS).then_some(1);
    }

    let count = spec.round_at(Timestamp::NEVER);
    let per_day = spec.round_at(Timestamp(spec.round_start(1).0.saturating_add(DAY_MS - 1)));
    let has_whole_days = count > per_day && count.is_multiple_of(per_day);
    let repeats = |round| distance(round, round + per_day) == DAY_MS;
    (has_whole_days && (1..=count - per_day).all(repeats)).then_some(per_day)
}
