//! Periods count rounds, so a new daily schedule can move them off the days or weeks that they stood for.

use dibs_calendar::daily_schedule;
use dibs_model::{CampaignSpec, allotment::Limit};
use jiff::civil::Date;

/// How the periods of a limit lie on the local calendar.
struct Layout {
    splits_a_day: bool,
    has_several: bool,
    /// Days from the first to the last round of the longest period.
    longest: i32,
}

impl Layout {
    fn of(spec: &CampaignSpec, limit: &Limit) -> Option<Layout> {
        let zone = dibs_calendar::zone(&daily_schedule(spec)?.zone).ok()?;
        let period_and_date = |round| {
            let start = jiff::Timestamp::from_millisecond(spec.round_start(round).0).ok()?;
            Some((limit.period(round), zone.to_datetime(start).date()))
        };
        let rounds: Vec<(u32, Date)> = spec.open_rounds().map(period_and_date).collect::<Option<_>>()?;

        let periods = Vec::from_iter(
            rounds
                .chunk_by(|(period, _), (next, _)| period == next)
                .map(|period| period[0].1..=period[period.len() - 1].1),
        );
        Some(Layout {
            splits_a_day: periods.windows(2).any(|pair| pair[0].end() == pair[1].start()),
            has_several: periods.len() > 1,
            longest: periods.iter().map(|days| (*days.end() - *days.start()).get_days()).max()?,
        })
    }
}

/// Whether a change makes a period begin within a day, or gives unchanged periods another number of days.
pub(super) fn are_shifted(before: &CampaignSpec, after: &CampaignSpec) -> bool {
    let is_per_period = |limit: &Limit| limit.period(1) > 0 && limit.per().iter().all(|key| key != "round");
    let limits = before.allotment.limits().iter().zip(after.allotment.limits());
    limits.filter(|(old, new)| old.per() == new.per() && is_per_period(new)).any(|(old, new)| {
        let has_same_periods = || after.open_rounds().all(|round| old.period(round) == new.period(round));
        let (Some(old), Some(new)) = (Layout::of(before, old), Layout::of(after, new)) else { return false };
        // A single period can be incomplete.
        let is_resized =
            old.has_several && new.longest > old.longest || new.has_several && new.longest < old.longest;
        new.splits_a_day && !old.splits_a_day || is_resized && has_same_periods()
    })
}
