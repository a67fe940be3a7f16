//! The times that the next winner would get. The editor draws its previews from them.

use dibs_api::{Time, plan::PlannedWin};
use dibs_model::{CampaignSpec, Timestamp};

/// `None` if nobody can win any more.
pub(crate) fn next_win(spec: &CampaignSpec, now: Timestamp) -> Option<PlannedWin> {
    let combination = first_open_combination(spec, now);
    let times = spec.allotment.times_of(combination);
    let opening = spec.opening_from(times, now)?;

    let claimed_at = opening.at.max(now);
    let draw_until = spec.draw_end(opening.round).filter(|until| claimed_at < *until);
    let won_at = draw_until.map_or(claimed_at, |until| spec.beacon().round_after(until).at);
    let valid_until = spec.coupon_end(opening.round, won_at).min(times.valid_until);
    let valid_from =
        Time::if_ever(spec.valid_from).max(Some(Time(times.valid_from))).filter(|from| from.0 > won_at);
    // A reservation expires with its coupon at the latest.
    let confirm_by = spec.deadline(opening.round, won_at, spec.hold_seconds).min(valid_until);

    let (choice, _facts) = spec.allotment.keys_of(combination);
    Some(PlannedWin {
        choice: choice.iter().map(|(name, value)| (name.into(), value.into())).collect(),
        claimed_at: Time(claimed_at),
        won_at: Time(won_at),
        draw_until: draw_until.map(Time),
        confirm_by: (spec.hold_seconds > 0).then_some(Time(confirm_by)),
        valid_from,
        valid_until: Time::if_ever(valid_until),
        next_round_at: Time::if_ever(spec.round_start(opening.round + 1)),
    })
}

/// Has the first value of each choice and fact whose own times are not over.
fn first_open_combination(spec: &CampaignSpec, now: Timestamp) -> u32 {
    let allotment = &spec.allotment;
    let mut combination = 0;
    for axis in allotment.axes() {
        let is_open = |(value, _): &(&str, u32)| {
            allotment
                .times_of_value(axis.name(), value)
                .is_none_or(|times| spec.opening_from(times, now).is_some())
        };
        combination += axis.parts().find(is_open).map_or(0, |(_, part)| part);
    }
    combination
}
